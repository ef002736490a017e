/* The versions of a target lie together in the map, the newest first, so each record's successor is the record before it.
 *
 * A snapshot of another node is a version vector, not a place in this node's order. It shows a version if it covers the
 * commit that wrote the version, and not the commit that replaced it here. It may also cover a concurrent commit that
 * replaced the version, so the test errs on the side of keeping. */
#include "replica/reclaim.h"

#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/tag.h"

#include <stdlib.h>
#include <string.h>

#define KEY_HEAD         (1 + REPLICA_ID_SIZE)
#define SCAN_READS_MAX   400 /* in one call, which leaves most of a step to commits */
#define RECORDS_PER_READ 4   /* Stepping a cursor is cheaper than a seek, */
#define SHOWN_PER_READ   16  /* and so is comparing vectors. */

/* Snapshots */

/* In the order of precedence. */
enum protection { UNPROTECTED, LAST_RESORT, LATER, LEASED, SHOWN };

/* A commit whose id has been forgotten has no dots. */
static int read_dots(const struct replica_volume *volume, const struct replica_id *commit,
                     struct volume_known *ret_known)
{
    const int rv = volume_ids_read(volume, commit, ret_known);
    if (rv == REPLICA_E_NOTFOUND)
        ret_known->n = 0;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static bool covers(const struct replica_vector *vector, const struct volume_known *commit)
{
    for (size_t i = 0; i < commit->n; i++)
        if (replica_vector_covers_dot(vector, &commit->dots[i]))
            return true;
    return false;
}

/* The commits between which a version was current. */
struct lifetime {
    struct volume_known written, replaced;
    const struct replica_stamp *written_stamp, *replaced_stamp;
    const struct replica_id *writer;
};

static bool is_own(const struct replica_shown *shown, const struct replica_stamp *stamp)
{
    for (size_t i = 0; i < shown->own_n; i++)
        if (memcmp(shown->own + i * REPLICA_ID_SIZE, stamp->commit.bytes, REPLICA_ID_SIZE) == 0)
            return true;
    return false;
}

static bool shows_as_own(const struct replica_shown *shown, const struct lifetime *lifetime)
{
    return shown->kind == REPLICA_SHOWN_WITH_OWN && replica_id_equal(lifetime->writer, &shown->node) &&
           (!shown->is_own_complete || is_own(shown, lifetime->written_stamp)) &&
           !is_own(shown, lifetime->replaced_stamp);
}

static enum protection protection_by(const struct replica_shown *shown, const struct lifetime *lifetime)
{
    const bool has_version = lifetime->written.n == 0 || covers(&shown->vector, &lifetime->written);
    if (shown->kind == REPLICA_SHOWN_CUT)
        return replica_stamp_compare(lifetime->written_stamp, &shown->stamp) <= 0 &&
                       replica_stamp_compare(&shown->stamp, lifetime->replaced_stamp) < 0
                   ? SHOWN
                   : UNPROTECTED;
    if (shown->kind == REPLICA_SHOWN_UP_TO)
        return has_version ? SHOWN : UNPROTECTED;
    if (covers(&shown->vector, &lifetime->replaced))
        return UNPROTECTED;
    if (shown->kind == REPLICA_SHOWN_SOON)
        return lifetime->replaced.n > 0 ? LATER : UNPROTECTED;
    if (has_version || shown->kind == REPLICA_SHOWN_SINCE)
        return SHOWN;
    return shows_as_own(shown, lifetime) ? LAST_RESORT : UNPROTECTED;
}

struct verdict {
    enum protection protection;
    struct replica_id viewer; /* the node whose view gives that protection */
    size_t shown;             /* that view in the scope */
};

/* The removal of an object keeps the entry of an earlier commit, which its base names. */
static const struct replica_stamp *written_stamp(const struct replica_version *version)
{
    return version->tombstone ? &version->base : &version->stamp;
}

static bool is_leased(const struct replica_reclaim_scope *scope, const struct replica_content_id *content)
{
    return scope->is_leased != NULL && scope->is_leased(scope->context, content);
}

static int find_protection(const struct replica_volume *volume, const struct replica_reclaim_scope *scope,
                           const struct replica_reclaim_candidate *candidate,
                           const struct replica_version *version, size_t *reads, struct verdict *ret_verdict)
{
    struct lifetime lifetime = {.written_stamp = written_stamp(version),
                                .replaced_stamp = &candidate->successor,
                                .writer = &version->node};
    struct verdict verdict = {.protection = candidate->replaced_seq > scope->seq ? LATER : UNPROTECTED};
    int rv = read_dots(volume, &lifetime.written_stamp->commit, &lifetime.written);
    if (rv == 0)
        rv = read_dots(volume, &candidate->successor.commit, &lifetime.replaced);
    if (rv != 0)
        return rv;
    *reads += 2 + scope->shown_n / SHOWN_PER_READ;
    if (verdict.protection == UNPROTECTED && lifetime.written.n > 0 &&
        !covers(scope->held, &lifetime.written))
        verdict.protection = LAST_RESORT;
    if (is_leased(scope, &candidate->content))
        verdict.protection = LEASED;
    for (size_t i = 0; i < scope->shown_n && verdict.protection < SHOWN; i++) {
        const enum protection protection = protection_by(&scope->shown[i], &lifetime);
        if (protection > verdict.protection)
            verdict = (struct verdict){protection, scope->shown[i].node, i};
    }
    *ret_verdict = verdict;
    return 0;
}

/* Candidates */

static int compare_candidates(const void *a, const void *b)
{
    const struct replica_reclaim_candidate *one = a, *two = b;
    if (one->is_last_resort != two->is_last_resort)
        return (int)one->is_last_resort - (int)two->is_last_resort;
    if (one->goes_first != two->goes_first)
        return (int)two->goes_first - (int)one->goes_first;

    const int order = replica_stamp_compare(&one->successor, &two->successor);
    return order != 0 ? order : replica_bytes_compare(one->key, one->key_size, two->key, two->key_size);
}

static void keep_candidates(struct replica_reclaim *reclaim, size_t n)
{
    while (reclaim->n > n)
        free(reclaim->candidates[--reclaim->n].key);
}

void replica_reclaim_sort(struct replica_reclaim *reclaim)
{
    if (reclaim->n > 0)
        qsort(reclaim->candidates, reclaim->n, sizeof *reclaim->candidates, compare_candidates);
    reclaim->has_more = reclaim->has_more || reclaim->n > REPLICA_RECLAIM_CANDIDATES;
    keep_candidates(reclaim, REPLICA_RECLAIM_CANDIDATES);
}

static int add_candidate(struct replica_reclaim *reclaim, struct replica_reclaim_candidate candidate,
                         const uint8_t *key, size_t n)
{
    if (reclaim->n == 2 * REPLICA_RECLAIM_CANDIDATES)
        replica_reclaim_sort(reclaim);
    if (replica_grow(&reclaim->candidates, reclaim->n, &reclaim->capacity, sizeof candidate) != 0)
        return REPLICA_E_NOMEM;
    candidate.key = malloc(n);
    if (candidate.key == NULL)
        return REPLICA_E_NOMEM;
    memcpy(candidate.key, key, n);
    candidate.key_size = n;
    reclaim->candidates[reclaim->n++] = candidate;
    return 0;
}

void replica_reclaim_rewind(struct replica_reclaim *reclaim)
{
    replica_buffer_clear(&reclaim->key);
    replica_map_current_close(&reclaim->current);
}

void replica_reclaim_close(struct replica_reclaim *reclaim)
{
    keep_candidates(reclaim, 0);
    free(reclaim->candidates);
    replica_buffer_close(&reclaim->key);
    replica_buffer_close(&reclaim->value);
    replica_map_current_close(&reclaim->current);
    *reclaim = (struct replica_reclaim){0};
}

/* Scanning */

struct scan {
    struct replica_reclaim *reclaim;
    const struct replica_volume *volume;
    const struct replica_reclaim_scope *scope;
    size_t reads;
    /* The record in hand */
    const uint8_t *key;
    size_t key_size;
    struct replica_version version, successor;
    uint64_t replaced_seq;
};

static uint64_t seq_of(const uint8_t *key, size_t n)
{
    return ~replica_u64_decode(key + n - 8);
}

/* A version is not lost if its successor was written on top of it, or if its target has had no conflict. Anything else
 * counts as lost here, because the exact answer needs all versions of the target. */
static int may_be_lost(struct scan *scan, bool *ret_is_lost)
{
    struct map_key mark;
    *ret_is_lost = false;
    if (scan->version.tombstone || replica_stamp_compare(&scan->successor.base, &scan->version.stamp) == 0)
        return 0;
    map_key_start(&mark, 'x', &scan->volume->state.id);
    map_key_append(&mark, scan->key + KEY_HEAD, scan->key_size - KEY_HEAD - MAP_VERSION_SIZE);
    scan->reads++;
    return map_key_exists(&scan->volume->map, &mark, ret_is_lost);
}

/* A name that was added concurrently keeps a removed object visible, for a time that its own records do not give. */
static int has_outlived_removal(struct scan *scan, bool *ret_has)
{
    struct replica_id object;
    *ret_has = false;
    if (!scan->version.tombstone || scan->key_size != KEY_HEAD + 1 + REPLICA_ID_SIZE + MAP_VERSION_SIZE)
        return 0;
    memcpy(object.bytes, scan->key + KEY_HEAD + 1, REPLICA_ID_SIZE);
    scan->reads++;
    return map_show_has_link(&scan->volume->map, &object, scan->replaced_seq, ret_has);
}

/* Whether releasing the version could free any data. AGAIN: the next call of the scan returns to this record. */
static int holds_data(struct scan *scan, bool *ret_holds)
{
    const struct replica_map *map = &scan->volume->map;
    bool stays = false;
    int rv = map_reference_is_kept(map, scan->key, scan->key_size, &scan->version, ret_holds);
    scan->reads++;
    if (rv != 0 || !*ret_holds)
        return rv;
    rv = replica_map_current_has(&scan->reclaim->current, map, &scan->version.entry.blob.content,
                                 &scan->reads, &stays);
    if (rv == 0 && !stays)
        rv = has_outlived_removal(scan, &stays);
    *ret_holds = !stays;
    return rv;
}

static bool is_in_tag(const struct scan *scan)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    return map_key_parse_target(scan->key + KEY_HEAD, scan->key_size - KEY_HEAD - MAP_VERSION_SIZE, text,
                                &name) == 0 &&
           replica_tag_is_target(&name);
}

static int classify(struct scan *scan)
{
    const struct replica_version *version = &scan->version, *successor = &scan->successor;
    const bool shares = !successor->tombstone && map_apply_keeps_bytes(&version->entry, &successor->entry);
    const uint64_t bytes = version->tombstone || shares ? 0 : version->entry.size;
    struct replica_reclaim *reclaim = scan->reclaim;
    struct replica_reclaim_candidate candidate = {.volume = scan->volume->state.id,
                                                  .content = version->entry.blob.content,
                                                  .successor = successor->stamp,
                                                  .replaced_seq = scan->replaced_seq,
                                                  .is_counted = bytes > 0 && !is_in_tag(scan)};
    struct verdict verdict;
    bool is_lost;
    int rv = may_be_lost(scan, &is_lost);
    if (rv != 0 || (is_lost && !REPLICA_MUTANT(FREE_LOST_VERSIONS))) {
        reclaim->lost_bytes += bytes;
        return rv;
    }
    rv = find_protection(scan->volume, scan->scope, &candidate, version, &scan->reads, &verdict);
    if (rv != 0)
        return rv;
    if (is_leased(scan->scope, &candidate.content)) {
        reclaim->leased_bytes += is_in_tag(scan) ? 0 : bytes;
        if (candidate.content.length > reclaim->leased.length)
            reclaim->leased = candidate.content;
    }
    if (verdict.protection == SHOWN) {
        if (reclaim->note_shown != NULL)
            reclaim->note_shown(reclaim->context, &candidate.content, verdict.shown);
        reclaim->shown_bytes += bytes;
        reclaim->viewer = verdict.viewer;
    } else if (verdict.protection == LATER) {
        reclaim->later_bytes += bytes;
    } else if (verdict.protection != LEASED) {
        const bool is_viewed = !replica_id_is_zero(&verdict.viewer);
        if (is_viewed && reclaim->shown_bytes == 0)
            reclaim->viewer = verdict.viewer;
        reclaim->free_bytes += bytes;
        reclaim->own_bytes += is_viewed ? bytes : 0;
        candidate.is_last_resort = verdict.protection == LAST_RESORT;
        candidate.goes_first = scan->scope->goes_first;
        rv = add_candidate(reclaim, candidate, scan->key, scan->key_size);
    }
    return rv;
}

static int scan_record(struct scan *scan, const uint8_t *value, size_t n)
{
    const struct replica_buffer *before = &scan->reclaim->key, *newer = &scan->reclaim->value;
    const bool is_newest =
        before->size != scan->key_size || memcmp(before->data, scan->key, scan->key_size - 8) != 0;
    bool holds;
    int rv;
    if (is_newest && scan->key[KEY_HEAD] != 0) /* The key of an object begins with 0. */
        return 0;
    rv = map_version_decode(value, n, &scan->version);
    if (rv != 0 || (is_newest && !scan->version.tombstone))
        return rv;
    /* The removal of an object references the object's data too, and counts as its own successor. */
    scan->replaced_seq =
        scan->version.tombstone ? seq_of(scan->key, scan->key_size) : seq_of(before->data, before->size);
    rv = scan->version.tombstone ? map_version_decode(value, n, &scan->successor)
                                 : map_version_decode(newer->data, newer->size, &scan->successor);
    if (rv == 0)
        rv = holds_data(scan, &holds);
    return rv != 0 || !holds ? rv : classify(scan);
}

static int remember_record(struct scan *scan, const uint8_t *value, size_t n)
{
    struct replica_reclaim *reclaim = scan->reclaim;
    replica_buffer_clear(&reclaim->key);
    replica_buffer_clear(&reclaim->value);
    replica_buffer_append(&reclaim->key, scan->key, scan->key_size);
    replica_buffer_append(&reclaim->value, value, n);
    return reclaim->key.failed || reclaim->value.failed ? REPLICA_E_NOMEM : 0;
}

static int scan_records(struct scan *scan)
{
    const struct replica_buffer *last = &scan->reclaim->key;
    struct map_key prefix;
    size_t n = 0;
    map_key_start(&prefix, 'e', &scan->volume->state.id);
    struct replica_scan records = MAP_SCAN(scan->volume->map.kv, prefix, 1 + MAP_VERSION_SIZE,
                                           .from = last->data, .from_n = last->size);
    while (replica_scan_next(&records)) {
        scan->key = records.key;
        scan->key_size = records.key_n;
        if (replica_bytes_compare(last->data, last->size, scan->key, scan->key_size) == 0)
            continue;
        if (scan->reads >= SCAN_READS_MAX) {
            records.rv = REPLICA_E_AGAIN;
            break;
        }
        scan->reads += ++n % RECORDS_PER_READ == 0;
        records.rv = scan_record(scan, records.value, records.value_n);
        if (records.rv == 0)
            records.rv = remember_record(scan, records.value, records.value_n);
    }
    return replica_scan_end(&records);
}

int replica_reclaim_scan(struct replica_reclaim *reclaim, const struct replica_volume *volume,
                         const struct replica_reclaim_scope *scope, size_t *reads)
{
    struct scan scan = {.reclaim = reclaim, .volume = volume, .scope = scope};
    const int rv = scan_records(&scan);
    replica_version_close(&scan.version);
    replica_version_close(&scan.successor);
    *reads += 1 + scan.reads;
    if (rv == 0)
        replica_reclaim_rewind(reclaim);
    return rv;
}

/* Releasing */

static void subtract(uint64_t *total, uint64_t bytes)
{
    *total = *total > bytes ? *total - bytes : 0;
}

static void note_released(struct replica_volume *volume, const struct replica_reclaim_candidate *candidate,
                          uint64_t bytes, struct replica_kv_batch *log)
{
    struct volume_horizon *horizon = &volume->horizon;
    subtract(&volume->state.totals.history_bytes, bytes);
    subtract(&volume->job.totals.history_bytes, bytes);
    subtract(&volume->sweep_history_before, bytes);
    if (candidate->successor.hlc <= horizon->freed_hlc && candidate->replaced_seq <= horizon->freed_seq)
        return;
    if (candidate->successor.hlc > horizon->freed_hlc)
        horizon->freed_hlc = candidate->successor.hlc;
    if (candidate->replaced_seq > horizon->freed_seq)
        horizon->freed_seq = candidate->replaced_seq;
    volume_horizon_write(volume, log);
}

/* Errors: NOTFOUND (the record or its reference is gone), CORRUPT, IO, NOMEM. */
static int read_candidate(const struct replica_volume *volume,
                          const struct replica_reclaim_candidate *candidate,
                          struct replica_version *ret_version)
{
    struct replica_buffer value;
    bool is_kept = false;
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(volume->map.kv, candidate->key, candidate->key_size, &value);
    if (rv == 0)
        rv = map_version_decode(value.data, value.size, ret_version);
    replica_buffer_close(&value);
    if (rv == 0)
        rv = map_reference_is_kept(&volume->map, candidate->key, candidate->key_size, ret_version, &is_kept);
    return rv == 0 && !is_kept ? REPLICA_E_NOTFOUND : rv;
}

int replica_reclaim_release(struct replica_volume *volume, const struct replica_reclaim_candidate *candidate,
                            const struct replica_reclaim_scope *scope, size_t *reads,
                            struct replica_kv_batch *log, struct replica_kv_batch *map)
{
    struct replica_version version;
    struct verdict verdict;
    bool is_extended = false;
    int rv;
    replica_version_init(&version);
    *reads += 3;
    rv = read_candidate(volume, candidate, &version);
    if (rv == 0)
        rv = find_protection(volume, scope, candidate, &version, reads, &verdict);
    if (rv == 0 && verdict.protection > (candidate->is_last_resort ? LAST_RESORT : UNPROTECTED))
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        rv = map_extended_is(&volume->map, candidate->key, candidate->key_size, &is_extended);
    if (rv == 0) {
        map_reference_forget(&volume->map, candidate->key, candidate->key_size, &version, map);
        note_released(volume, candidate, candidate->is_counted && !is_extended ? version.entry.size : 0, log);
    }
    replica_version_close(&version);
    return rv;
}

struct unreferenced {
    void (*visit)(void *context, const struct replica_id *volume, const struct replica_content_id *content,
                  struct replica_path path);
    void *context;
};

static int visit_change(void *context, const uint8_t *key, size_t key_n, const uint8_t *value, size_t n)
{
    const struct unreferenced *unreferenced = context;
    struct replica_content_id content;
    struct replica_id volume;
    struct replica_target_name name;
    char text[REPLICA_PATH_MAX + 1];
    (void)n;
    if (value != NULL || key_n <= KEY_HEAD + REPLICA_CONTENT_ID_SIZE || key[0] != 'r')
        return 0;
    replica_content_id_decode(key + 1, &content);
    memcpy(volume.bytes, key + 1 + REPLICA_CONTENT_ID_SIZE, REPLICA_ID_SIZE);
    const uint8_t *target = key + KEY_HEAD + REPLICA_CONTENT_ID_SIZE;
    const size_t rest = key_n - KEY_HEAD - REPLICA_CONTENT_ID_SIZE;
    if (target[0] == 0 || rest <= 1 + REPLICA_STAMP_SIZE ||
        map_key_parse_target(target, rest - 1 - REPLICA_STAMP_SIZE, text, &name) != 0)
        name.path = (struct replica_path){"", 0};
    unreferenced->visit(unreferenced->context, &volume, &content, name.path);
    return 0;
}

void replica_reclaim_each_unreferenced(const struct replica_kv_batch *map,
                                       void (*visit)(void *context, const struct replica_id *volume,
                                                     const struct replica_content_id *content,
                                                     struct replica_path path),
                                       void *context)
{
    struct unreferenced unreferenced = {visit, context};
    (void)replica_kv_batch_each(map, visit_change, &unreferenced);
}
