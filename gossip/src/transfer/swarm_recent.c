#include "transfer/swarm_recent.h"

#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/origin.h"
#include "replica/scan.h"
#include "replica/span.h"
#include "runtime/running.h"

#include <assert.h>
#include <stdlib.h>

#define COMMON_MIN   3  /* Fewer common values may be those of a header. */
#define CHECKS_MAX   24 /* candidates of one search, each of which costs a few reads */
#define EXPIRIES_MAX 16 /* in one step, each of which costs a read */
#define WORDS        (REPLICA_SKETCH_MAX / 64)

struct recent_value {
    struct replica_slot slot; /* The high half of its hash is the value. */
    struct recent_file *file;
};

static uint64_t hash_value(const struct swarm_recent *recent, uint32_t value)
{
    return (uint64_t)value << 32 | (uint32_t)gossip_mix(recent->seed ^ value);
}

static struct recent_volume *volume_of_id(const struct swarm_recent *recent, const struct replica_id *id)
{
    REPLICA_LIST_EACH (struct recent_volume, volume, &recent->volumes, link)
        if (replica_id_equal(&volume->id, id) || REPLICA_MUTANT(USE_ANY_BASE))
            return volume;
    return NULL;
}

/* Entries */

struct recent_file *swarm_recent_find(const struct gossip_swarm *swarm, const struct replica_id *volume,
                                      const struct replica_content_id *content)
{
    if (swarm->differences.recent == NULL)
        return NULL;
    REPLICA_TABLE_MATCHES (struct recent_file, file, &swarm->differences.recent->files, slot,
                           replica_u64_decode(content->root))
        if (replica_content_id_equal(&file->content, content) &&
            (volume == NULL || replica_id_equal(&file->volume->id, volume)))
            return file;
    return NULL;
}

static void renew_file(struct swarm_recent *recent, struct recent_file *file)
{
    file->renewed_ms = recent->running->time.now_ms;
    replica_list_remove(&recent->expiries, &file->expiry);
    replica_list_append(&recent->expiries, &file->expiry);
}

static struct recent_file *insert_file(struct swarm_recent *recent, const struct replica_id *id,
                                       const struct replica_content_id *content, uint64_t seq)
{
    struct recent_volume *known = volume_of_id(recent, id),
                         *volume = known != NULL ? known : calloc(1, sizeof *volume);
    struct recent_file *file = volume == NULL ? NULL : malloc(sizeof *file);
    if (file != NULL)
        *file = (struct recent_file){.volume = volume, .content = *content, .seq = seq};
    if (file == NULL ||
        replica_table_add(&recent->files, &file->slot, replica_u64_decode(content->root)) != 0) {
        free(known == NULL ? volume : NULL);
        free(file);
        return NULL;
    }
    if (known == NULL) {
        volume->id = *id;
        replica_list_append(&recent->volumes, &volume->link);
    }
    struct replica_link *older = volume->files.first;
    while (older != NULL && REPLICA_ITEM(older, struct recent_file, link)->seq > seq)
        older = older->next;
    replica_list_insert(&volume->files, older, &file->link);
    recent->seq = replica_max(recent->seq, seq);
    renew_file(recent, file);
    return file;
}

static void drop_file(struct swarm_recent *recent, struct recent_file *file)
{
    for (size_t i = 0; i < file->values_n; i++)
        replica_table_remove(&recent->values, &file->values[i].slot);
    replica_table_remove(&recent->files, &file->slot);
    replica_list_remove(&recent->uncommitted, &file->uncommitted);
    replica_list_remove(&recent->expiries, &file->expiry);
    replica_list_remove(&file->volume->files, &file->link);
    if (file->volume->files.n == 0) {
        replica_list_remove(&recent->volumes, &file->volume->link);
        free(file->volume);
    }
    free(file->values);
    free(file);
}

static void drop_oldest(struct swarm_recent *recent)
{
    struct replica_list most = {0};
    REPLICA_LIST_EACH (const struct recent_volume, volume, &recent->volumes, link)
        most = volume->files.n > most.n ? volume->files : most;
    struct recent_file *oldest = REPLICA_ITEM(replica_list_last(&most), struct recent_file, link);
    assert(oldest != NULL);
    if (recent->running->failed == 0)
        replica_sketch_save(&recent->running->update->log, &oldest->content, NULL);
    drop_file(recent, oldest);
}

static bool is_recorded(const struct gossip_swarm *swarm, const struct replica_content_id *content)
{
    const bool has_root = replica_merkle_pages(content->length) > 1;
    return replica_contents_has(
        swarm->contents, content,
        (struct replica_piece){has_root ? REPLICA_PIECE_ROOT : REPLICA_PIECE_PAGE, 0});
}

struct recent_file *swarm_recent_add(struct gossip_swarm *swarm, const struct replica_id *volume,
                                     const struct replica_content_id *content)
{
    struct swarm_recent *recent = swarm->differences.recent;
    struct recent_file *file = swarm_recent_find(swarm, volume, content);
    if (file != NULL)
        file->is_saved = file->is_saved && is_recorded(swarm, content);
    if (file != NULL || recent == NULL || content->length <= REPLICA_CHUNK_SIZE || replica_span_is(content) ||
        replica_contents_origin_is(content))
        return file;
    if (recent->files.n == SWARM_RECENT_MAX)
        drop_oldest(recent);
    return insert_file(recent, volume, content, recent->seq + 1);
}

/* The log needs no change, because the store deletes a content's sketch together with the content. */
void swarm_recent_expire(struct gossip_swarm *swarm)
{
    struct swarm_recent *recent = swarm->differences.recent;
    if (recent == NULL || recent->running->failed != 0)
        return;
    assert(recent->expiries.n == recent->files.n);

    for (size_t i = 0; i < EXPIRIES_MAX && recent->expiries.n > 0; i++) {
        struct recent_file *file = REPLICA_ITEM(recent->expiries.first, struct recent_file, expiry);
        if (recent->running->time.now_ms < file->renewed_ms + swarm->options.recent_ms)
            return;

        swarm->update->reads++;
        const bool is_stored =
            replica_contents_state(swarm->contents, &file->content) != REPLICA_CONTENTS_ABSENT;
        if (is_stored || swarm_fetch_find(swarm, &file->content) != NULL)
            renew_file(recent, file);
        else
            drop_file(recent, file);
    }
}

void swarm_recent_set_sketch(struct gossip_swarm *swarm, struct recent_file *file,
                             const struct replica_sketch *sketch)
{
    struct swarm_recent *recent = swarm->differences.recent;
    if (sketch->n == 0 || file->values != NULL ||
        (file->values = calloc(sketch->n, sizeof *file->values)) == NULL)
        return;
    file->is_saved = false;
    for (size_t i = 0; i < sketch->n && replica_table_add(&recent->values, &file->values[i].slot,
                                                          hash_value(recent, sketch->values[i])) == 0;
         i++)
        file->values[file->values_n++].file = file;
}

void swarm_recent_get_sketch(const struct recent_file *file, struct replica_sketch *ret_sketch)
{
    ret_sketch->n = file->values_n;
    for (size_t i = 0; i < file->values_n; i++)
        ret_sketch->values[i] = (uint32_t)(file->values[i].slot.hash >> 32);
}

/* The log */

void swarm_recent_save(struct gossip_swarm *swarm, struct recent_file *file)
{
    if (file == NULL || file->is_saved || swarm->differences.recent->running->failed != 0 ||
        !is_recorded(swarm, &file->content))
        return;
    struct replica_sketch_record record = {.volume = file->volume->id, .seq = file->seq};
    swarm_recent_get_sketch(file, &record.sketch);
    replica_sketch_save(&swarm->differences.recent->running->update->log, &file->content, &record);
    file->is_saved = true;
}

/* A record is only a hint, so an invalid one is ignored. */
static void load_file(struct gossip_swarm *swarm, const struct replica_scan *scan)
{
    struct replica_sketch_record record = {0};
    struct replica_content_id content;
    replica_content_id_decode(scan->rest, &content);
    if (REPLICA_DECODE(scan->value, scan->value_n, replica_sketch_code_record, &record) != 0 ||
        record.seq == 0 || content.length <= REPLICA_CHUNK_SIZE || content.length > REPLICA_CONTENT_SIZE_MAX)
        return;
    struct recent_file *file = insert_file(swarm->differences.recent, &record.volume, &content, record.seq);
    if (file == NULL)
        return;
    swarm_recent_set_sketch(swarm, file, &record.sketch);
    file->is_saved = true;
}

int swarm_recent_open(struct gossip_swarm *swarm, struct replica_kv *log,
                      const struct gossip_running *running, uint64_t seed)
{
    const struct replica_sketch_key key = replica_sketch_key(&SWARM_ANY_CONTENT);
    struct replica_scan scan =
        REPLICA_SCAN(log, key.prefix, sizeof key.prefix, .rest_min = sizeof key.content);
    struct swarm_recent *recent = swarm->differences.recent = malloc(sizeof *recent);
    if (recent == NULL)
        return REPLICA_E_NOMEM;
    *recent = (struct swarm_recent){.running = running, .seed = seed};
    while (recent->files.n < SWARM_RECENT_MAX && replica_scan_next(&scan))
        load_file(swarm, &scan);
    return replica_scan_end(&scan);
}

void swarm_recent_close(struct gossip_swarm *swarm)
{
    struct swarm_recent *recent = swarm->differences.recent;
    if (recent == NULL)
        return;
    REPLICA_TABLE_EACH (struct recent_file, file, &recent->files, slot)
        drop_file(recent, file);
    replica_table_close(&recent->files);
    replica_table_close(&recent->values);
    free(recent);
}

/* Matching. From the newest entry on, each becomes a base if it has values that no newer one has. So a shard whose boundaries have
 * moved gets all of its predecessors, and not many versions of the largest one. */

struct matching {
    struct recent_match match;
    uint64_t covered[WORDS];
    size_t scores[REPLICA_BASES_MAX], checks, found;
};

/* Sets `common` in the volume's entries, and returns how many have any. */
static size_t mark_common(const struct swarm_recent *recent, const struct recent_volume *volume,
                          const struct recent_query *query)
{
    size_t marked = 0;
    for (uint32_t i = 0; i < query->sketch->n; i++)
        REPLICA_TABLE_MATCHES (const struct recent_value, value, &recent->values, slot,
                               hash_value(recent, query->sketch->values[i])) {
            struct recent_file *file = value->file;
            if (file->volume != volume || file == query->file ||
                (query->wants_older && file->seq > query->file->seq))
                continue;
            marked += replica_is_zero((const uint8_t *)file->common, sizeof file->common);
            swarm_bit_set(file->common, i, true);
        }
    return marked;
}

static void rank_base(struct matching *matching, const struct replica_content_id *content, size_t score)
{
    struct replica_bases *bases = &matching->match.bases;
    if (bases->n == REPLICA_BASES_MAX && matching->scores[bases->n - 1] >= score)
        return;
    bases->matched = bases->n = replica_min(bases->n + 1, REPLICA_BASES_MAX);
    size_t at = bases->n - 1;
    for (; at > 0 && matching->scores[at - 1] < score; at--) {
        matching->scores[at] = matching->scores[at - 1];
        bases->ids[at] = bases->ids[at - 1];
    }
    matching->scores[at] = score;
    bases->ids[at] = *content;
}

static void consider_file(const struct gossip_swarm *swarm, const struct recent_query *query,
                          struct recent_file *file, struct matching *matching)
{
    const size_t common = swarm_bit_count(file->common, REPLICA_SKETCH_MAX);
    size_t fresh = 0;
    for (size_t i = 0; i < WORDS; i++)
        fresh += (size_t)__builtin_popcountll(file->common[i] & ~matching->covered[i]);
    /* An older version has a few fresh values by chance. One that training was resumed from has more. */
    if (16 * fresh <= common) {
        if (query->supersedes && !file->is_superseded && 4 * common >= file->values_n &&
            matching->checks++ < CHECKS_MAX) {
            file->is_superseded = true;
            swarm->directory.superseded(swarm->directory.context, &file->content);
        }
        return;
    }
    if (common >= COMMON_MIN && matching->match.likely.length == 0)
        matching->match.likely = file->content;
    const enum replica_contents_state state = matching->checks++ < CHECKS_MAX
                                                  ? replica_contents_state(swarm->contents, &file->content)
                                                  : REPLICA_CONTENTS_ABSENT;
    if (state == REPLICA_CONTENTS_ABSENT ||
        !(swarm->directory.belongs(swarm->directory.context, query->volume, &file->content) ||
          REPLICA_MUTANT(USE_ANY_BASE)))
        return;
    rank_base(matching, &file->content, 4 * common + fresh);
    matching->found += fresh;
    for (size_t i = 0; i < WORDS && state >= REPLICA_CONTENTS_FILLED; i++)
        matching->covered[i] |= file->common[i];
}

struct recent_match swarm_recent_match(const struct gossip_swarm *swarm, struct recent_query query)
{
    const struct recent_volume *volume = volume_of_id(swarm->differences.recent, query.volume);
    struct matching matching = {0};
    if (volume == NULL)
        return matching.match;
    size_t left = mark_common(swarm->differences.recent, volume, &query);
    for (const struct replica_link *link = volume->files.first; left > 0; link = link->next) {
        struct recent_file *file = REPLICA_ITEM(link, struct recent_file, link);
        assert(file != NULL);
        if (replica_is_zero((const uint8_t *)file->common, sizeof file->common))
            continue;
        consider_file(swarm, &query, file, &matching);
        memset(file->common, 0, sizeof file->common);
        left--;
    }
    if (matching.found < COMMON_MIN)
        return (struct recent_match){.likely = matching.match.likely};
    matching.match.likely = matching.match.bases.ids[0];
    matching.match.covered = swarm_bit_count(matching.covered, REPLICA_SKETCH_MAX);
    return matching.match;
}
