/* The contents under lease at a voter. A lease keeps the data, but not the versions: these expire as usual. So the path of an
 * expired version is saved here, for error messages and for purges.
 *
 *   UNEXAMINED ──▶ MISSING ──▶ FETCHING ──▶ SETTLED
 *       ▲ └───────────────────────────────────▲ │
 *       └───────────────────────────────────────┘ a version expires, or a lease is renewed on data that the store lacks
 *
 * A voter lacks the data if the file had been replaced before that voter joined, or if its copy was damaged. */
#include "retention/retention.h"

#include "replica/mutant.h"
#include "replica/origin.h"
#include "replica/scan.h"
#include "retention/handover.h"
#include "transfer/swarm_holder.h"
#include "volume/quorum/voter/quorum_cover.h"

#include <assert.h>
#include <stdlib.h>

#define EXAMINED_PER_STEP 50
#define FETCHES_MAX       16
#define TEND_MS           20
#define STALLED_MS        10000

#define KEY_PREFIX "Op"
#define KEY_SIZE   (2 + REPLICA_ID_SIZE + REPLICA_CONTENT_ID_SIZE)

static uint64_t hash_leased(const struct retention_leased *leased, const struct replica_content_id *content)
{
    return replica_table_hash(leased->seed, content->root, sizeof content->root);
}

struct leased_file *retention_leased_files_find(const struct gossip_retention *retention,
                                                const struct replica_id *volume,
                                                const struct replica_content_id *content)
{
    const struct retention_leased *leased = &retention->leased;
    REPLICA_TABLE_MATCHES (struct leased_file, file, &leased->files, slot, hash_leased(leased, content))
        if (replica_content_id_equal(&file->content, content) &&
            (volume == NULL || replica_id_equal(&file->volume, volume)))
            return file;
    return NULL;
}

bool retention_leased_files_is_firm(const struct gossip_retention *retention,
                                    const struct replica_content_id *content)
{
    const struct retention_leased *leased = &retention->leased;

    REPLICA_TABLE_MATCHES (struct leased_file, file, &leased->files, slot, hash_leased(leased, content))
        if (file->firm_n > 0 && replica_content_id_equal(&file->content, content))
            return true;
    return false;
}

static void move_file(struct retention_leased *leased, struct leased_file *file, enum leased_state state)
{
    replica_list_remove(&leased->queues[file->state], &file->link);
    replica_list_append(&leased->queues[state], &file->link);
    file->state = state;
}

static bool needs_no_fetch(const struct gossip_retention *retention, const struct leased_file *file)
{
    return replica_contents_origin_is(&file->content) ||
           replica_contents_state(retention->contents, &file->content) >= REPLICA_CONTENTS_FILLED;
}

/* Whether a renewal makes the voter look for the data again. The bucket can lose data too, but a search of its catalog
 * is too slow to repeat for each holder of a file. */
static bool is_examination_due(const struct gossip_retention *retention, const struct leased_file *file)
{
    if (file->state != LEASED_SETTLED || needs_no_fetch(retention, file))
        return false;
    if (!file->is_left_to_bucket)
        return true;
    return retention->leased.clock_ms >= file->examined_ms + LEASE_RENEW_MS / 2 &&
           !REPLICA_MUTANT(LEASE_OF_LOST_OBJECT);
}

int retention_leased_files_take(struct gossip_retention *retention, const struct replica_id *volume,
                                const struct replica_content_id *content, struct leased_file **ret_file)
{
    struct retention_leased *leased = &retention->leased;
    struct leased_file *file = retention_leased_files_find(retention, volume, content);
    if (file == NULL) {
        if (leased->files.n == LEASED_FILES_MAX)
            return REPLICA_E_NOSPACE;
        file = calloc(1, sizeof *file);
        if (file == NULL ||
            replica_table_add(&leased->files, &file->slot, hash_leased(leased, content)) != 0) {
            free(file);
            return REPLICA_E_NOMEM;
        }
        file->volume = *volume;
        file->content = *content;
    }
    if (file->leases_n++ == 0 || is_examination_due(retention, file))
        move_file(leased, file, LEASED_UNEXAMINED);
    *ret_file = file;
    return 0;
}

static void free_file(struct retention_leased *leased, struct leased_file *file)
{
    replica_list_remove(&leased->queues[file->state], &file->link);
    replica_table_remove(&leased->files, &file->slot);
    free(file->path);
    free(file);
}

static void path_key(const struct leased_file *file, uint8_t ret_key[KEY_SIZE])
{
    memcpy(ret_key, KEY_PREFIX, 2);
    memcpy(ret_key + 2, file->volume.bytes, REPLICA_ID_SIZE);
    replica_content_id_encode(&file->content, ret_key + 2 + REPLICA_ID_SIZE);
}

void retention_leased_files_release(struct gossip_retention *retention, struct leased_file *file,
                                    struct gossip_update *update)
{
    uint8_t key[KEY_SIZE];
    assert(file->leases_n > 0);
    if (--file->leases_n > 0)
        return;
    path_key(file, key);
    if (file->path != NULL || file->is_ambiguous)
        replica_kv_batch_delete(&update->log, key, sizeof key);
    if (file->state == LEASED_FETCHING)
        gossip_update_note(update, GOSSIP_NOTE_UNWANT, &file->volume, NULL, &file->content);
    if (file->is_expired || file->path != NULL)
        retention_reclaim_note_leftover(retention, &file->volume, &file->content);
    free_file(&retention->leased, file);
}

void retention_leased_files_close(struct retention_leased *leased)
{
    REPLICA_TABLE_EACH (struct leased_file, file, &leased->files, slot)
        free_file(leased, file);
    replica_table_close(&leased->files);
}

/* Paths */

/* Returns whether the file has changed. Without memory for the path, it counts as ambiguous. */
static bool merge_path(struct leased_file *file, struct lease_path path)
{
    const size_t n = path.n < LEASE_PATH_MAX ? path.n : LEASE_PATH_MAX;
    const bool was_ambiguous = file->is_ambiguous, is_first = file->path == NULL && n > 0;
    if (is_first && (file->path = calloc(n + 1, 1)) != NULL)
        memcpy(file->path, path.text + (path.n - n), n);
    file->is_ambiguous = was_ambiguous || path.is_ambiguous || file->path == NULL || path.n == 0 ||
                         strlen(file->path) != path.n || memcmp(file->path, path.text, n) != 0;
    return is_first || file->is_ambiguous != was_ambiguous;
}

void retention_leased_files_note_path(struct gossip_retention *retention, struct leased_file *file,
                                      struct lease_path path, struct gossip_update *update)
{
    uint8_t key[KEY_SIZE];

    /* The backlogs see to the data of live versions only. From now on the catalog decides, and it may be long before this
     * voter can consult it. */
    file->is_left_to_bucket = false;
    if (file->state == LEASED_SETTLED)
        move_file(&retention->leased, file, LEASED_UNEXAMINED);
    update->again = true;

    if (!merge_path(file, path))
        return;
    const char *text = file->path != NULL ? file->path : "";
    const struct lease_path merged = {text, strlen(text), file->is_ambiguous};
    path_key(file, key);
    RECORD_PUT(update, key, sizeof key, leased_wire_path, &merged);
}

int retention_leased_files_load_paths(struct gossip_retention *retention)
{
    struct replica_scan scan = REPLICA_SCAN(retention->log, KEY_PREFIX, 2, .rest_min = KEY_SIZE - 2);
    while (replica_scan_next(&scan)) {
        struct replica_content_id content;
        struct replica_id volume;
        struct lease_path path;
        memcpy(volume.bytes, scan.rest, REPLICA_ID_SIZE);
        replica_content_id_decode(scan.rest + REPLICA_ID_SIZE, &content);
        struct leased_file *file = retention_leased_files_find(retention, &volume, &content);
        if (REPLICA_DECODE(scan.value, scan.value_n, leased_wire_path, &path) != 0)
            scan.rv = REPLICA_E_CORRUPT;
        else if (file != NULL)
            (void)merge_path(file, path);
    }
    return replica_scan_end(&scan);
}

/* A purge has no digest of the data of a version that had expired. Such a file stays only if it is known by another path. */
int retention_leased_files_judge(const struct gossip_retention *retention, const struct replica_id *volume,
                                 const struct replica_purge_pass *pass, struct leased_file *file,
                                 struct gossip_update *update)
{
    const bool is_suspect =
        replica_id_equal(&file->volume, volume) &&
        replica_purge_state(attached_volume_replica(retention->table, volume))->needs_wipe &&
        (file->path == NULL || file->is_ambiguous ||
         replica_purge_pass_has_path(pass, (struct replica_path){file->path, strlen(file->path)}));
    bool refers = true;
    if (file->is_purged || (!is_suspect && !replica_purge_pass_has_content(pass, &file->content)))
        return 0;
    const int rv = replica_map_refers(retention->map, &file->volume, &file->content, &refers);
    update->reads++;
    file->is_purged = rv == 0 && !refers;
    return rv;
}

/* Data */

int retention_leased_files_may_confirm(const struct gossip_retention *retention,
                                       const struct leased_file *file, struct gossip_update *update,
                                       bool *ret_may)
{
    *ret_may = file->is_left_to_bucket || needs_no_fetch(retention, file);
    if (*ret_may || retention_kept_with_bucket(retention, &file->volume) == NULL)
        return 0;

    /* A new file has not been examined yet, but the data of a version is left to the bucket in any case. */
    update->reads++;
    return replica_map_refers(retention->map, &file->volume, &file->content, ret_may);
}

/* Sets file->is_left_to_bucket. With a bucket, the voters' backlogs see to the data of all versions. */
static int must_fetch(const struct gossip_retention *retention, struct leased_file *file, bool *ret_must)
{
    int rv = 0;

    file->is_left_to_bucket = false;
    *ret_must = gossip_control_has_seat(retention->control, &file->volume, &retention->self) &&
                !needs_no_fetch(retention, file) && !file->is_purged && !REPLICA_MUTANT(LEASE_WITHOUT_DATA);
    if (!*ret_must || retention_kept_with_bucket(retention, &file->volume) == NULL)
        return 0;

    if (file->is_expired)
        rv = retention_kept_is_in_bucket(retention, &file->volume, &file->content, &file->is_left_to_bucket);
    else
        file->is_left_to_bucket = true;
    *ret_must = !file->is_left_to_bucket;
    return rv;
}

static bool can_examine(const struct gossip_retention *retention, const struct leased_file *file)
{
    const struct attached_volume *attached = retention_kept_with_bucket(retention, &file->volume);
    return !retention_handover_is_behind(retention, &file->volume) &&
           (attached == NULL || quorum_cover_is_trusted(retention->quorum, attached) ||
            !gossip_control_has_seat(retention->control, &file->volume, &retention->self));
}

static int examine_leased(struct gossip_retention *retention, struct leased_file *file,
                          struct gossip_update *update)
{
    bool refers = false, is_missing = false;
    if (!can_examine(retention, file)) {
        move_file(&retention->leased, file, LEASED_UNEXAMINED);
        return 0;
    }
    int rv = replica_map_refers(retention->map, &file->volume, &file->content, &refers);
    update->reads += 4;
    file->is_expired = !refers;
    file->examined_ms = retention->leased.clock_ms;
    if (rv == 0)
        rv = must_fetch(retention, file, &is_missing);
    file->is_lacking = file->is_lacking && is_missing;
    move_file(&retention->leased, file, is_missing ? LEASED_MISSING : LEASED_SETTLED);
    return rv;
}

/* Without a majority that can answer, it may be this node that is cut off, and the change of voters has to wait anyway. */
static bool may_be_on_a_voter(const struct gossip_retention *retention, const struct leased_file *file)
{
    const struct gossip_volume *volume = gossip_control_volume(retention->control, &file->volume);
    if (volume == NULL || !gossip_configuration_has_seat(&volume->configuration, &retention->self))
        return false;
    size_t lacking_n = 0;
    for (size_t i = 0; i < volume->configuration.voters_n; i++) {
        const struct replica_id *voter = &volume->configuration.voters[i];
        const bool can_answer = retention_handover_can_answer(retention, voter);
        if (can_answer && swarm_holder_may_have(retention->swarm, &file->content, voter))
            return true;
        lacking_n += can_answer || replica_id_equal(voter, &retention->self);
    }
    return lacking_n <= volume->configuration.voters_n / 2 && !REPLICA_MUTANT(LEASED_DATA_GIVEN_UP_ALONE);
}

static void watch_fetch(struct gossip_retention *retention, struct leased_file *file, uint64_t now_ms,
                        struct gossip_update *update)
{
    const enum replica_contents_state state = replica_contents_state(retention->contents, &file->content);
    const uint64_t present = replica_contents_part(retention->contents, &file->content).present;
    if (present != file->present)
        file->progress_ms = now_ms;
    file->present = present;
    if (state < REPLICA_CONTENTS_FILLED &&
        (now_ms < file->progress_ms + STALLED_MS || may_be_on_a_voter(retention, file)))
        return;

    file->is_lacking = state < REPLICA_CONTENTS_FILLED;
    if (file->is_lacking)
        gossip_update_note(update, GOSSIP_NOTE_UNWANT, &file->volume, NULL, &file->content);
    move_file(&retention->leased, file, LEASED_SETTLED);
}

static struct leased_file *first_in(const struct retention_leased *leased, enum leased_state state)
{
    return REPLICA_ITEM(leased->queues[state].first, struct leased_file, link);
}

static void fetch_some(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct retention_leased *leased = &retention->leased;
    struct leased_file *next;
    REPLICA_LIST_EACH (struct leased_file, file, &leased->queues[LEASED_FETCHING], link)
        watch_fetch(retention, file, now_ms, update);
    while (leased->queues[LEASED_FETCHING].n < FETCHES_MAX &&
           (next = first_in(leased, LEASED_MISSING)) != NULL) {
        next->progress_ms = now_ms;
        move_file(leased, next, LEASED_FETCHING);
        gossip_update_note(update, GOSSIP_NOTE_WANT, &next->volume, NULL, &next->content);
    }
}

int retention_leased_files_tend(struct gossip_retention *retention, uint64_t now_ms,
                                struct gossip_update *update)
{
    struct retention_leased *leased = &retention->leased;
    const struct replica_list *unexamined = &leased->queues[LEASED_UNEXAMINED];
    int rv = 0;
    if (leased->queues[LEASED_SETTLED].n == leased->files.n)
        return 0;
    if (now_ms >= leased->tend_ms && retention_kept_is_known_of_seats(retention)) {
        for (size_t left = unexamined->n < EXAMINED_PER_STEP ? unexamined->n : EXAMINED_PER_STEP;
             rv == 0 && left > 0 && update->reads < GOSSIP_STEP_READS_MAX / 2; left--)
            rv = examine_leased(retention, first_in(leased, LEASED_UNEXAMINED), update);
        fetch_some(retention, now_ms, update);
    }
    if (now_ms >= leased->tend_ms)
        leased->tend_ms = now_ms + TEND_MS;
    gossip_update_wake(update, leased->tend_ms);
    return rv;
}

uint64_t retention_leased_files_lacking(const struct gossip_retention *retention,
                                        const struct replica_id *volume)
{
    uint64_t bytes = 0;
    for (enum leased_state state = LEASED_UNEXAMINED; state < LEASED_STATES; state++)
        REPLICA_LIST_EACH (struct leased_file, file, &retention->leased.queues[state], link)
            if (replica_id_equal(&file->volume, volume) && !file->is_lacking && !file->is_left_to_bucket)
                bytes += 1 + file->content.length - (state == LEASED_FETCHING ? file->present : 0);
    return bytes;
}
