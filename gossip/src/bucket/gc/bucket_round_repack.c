/* Repacking: what is still needed from the objects that are retired, or about to be, is uploaded again. It passes through the
 * archiver's store, so it is verified on the way. */
#include "bucket/gc/bucket_round.h"

#include "replica/backlog.h"
#include "replica/merkle.h"
#include "replica/mutant.h"

#include <stdlib.h>

#define MOVING_MAX 16384 /* locations of one upload */
#define SPLITS_MAX 128   /* in one round, because nothing can be read during an outage */

static bool is_leaving(const struct bucket_tally *tally)
{
    return tally != NULL && (tally->fate == BUCKET_FATE_REPACK || tally->fate == BUCKET_FATE_WAITS ||
                             tally->fate == BUCKET_FATE_AUDIT);
}

/* The number of parts before the first one whose object is leaving. */
static uint32_t count_staying(const struct bucket_round *round, const struct replica_location *location)
{
    uint32_t n = 0;
    while (n < replica_catalog_parts(location) &&
           !is_leaving(bucket_census_find_part(&round->census, location, n)))
        n++;
    return n;
}

/* Whether this shard has to take care of the location, because its object or its content is leaving. */
static bool is_to_move(const struct bucket_round *round, const struct bucket_group *group,
                       const struct replica_location *location)
{
    return count_staying(round, location) < replica_catalog_parts(location) ||
           (location->is_retired && is_leaving(bucket_census_find_content(&round->census, group)));
}

/* An object whose data could not be moved is not retired, so that commits can go on using it. */
static void keep_object(struct bucket_round *round, const struct replica_location *location)
{
    for (uint32_t part = 0; part < replica_catalog_parts(location); part++) {
        struct bucket_tally *tally = bucket_census_find_part(&round->census, location, part);
        if (tally != NULL && tally->fate == BUCKET_FATE_REPACK)
            tally->fate = BUCKET_FATE_STAYS;
    }
}

static bool is_missing(const struct bucket_round *round, const struct replica_location *location)
{
    return bucket_census_is_missing(&round->census, location);
}

/* Marks the locations that are leaving as retired. *ret_is_affected: there are some, and the content is referenced. A
 * missing object replaces no other one, and its repair is left to a check. */
static int mark_leaving(const struct bucket_round *round, struct bucket_group *group, bool *ret_is_affected)
{
    *ret_is_affected = false;
    for (size_t i = 0; i < group->n; i++)
        if (is_to_move(round, group, &group->locations[i]) || is_missing(round, &group->locations[i]))
            *ret_is_affected = group->locations[i].is_retired = true;
    return *ret_is_affected ? bucket_usage_is_referenced(round->bucket, round->volume, group, ret_is_affected)
                            : 0;
}

static int add_moving(struct bucket_round *round, const struct replica_id *object,
                      struct replica_extent extent)
{
    if (replica_grow(&round->moving, round->moving_n, &round->moving_capacity, sizeof *round->moving) != 0)
        return REPLICA_E_NOMEM;
    round->moving[round->moving_n++] = (struct replica_location){.extent = extent, .object = *object};
    return 0;
}

static int move_prefixed(struct bucket_round *round, const struct replica_location *location)
{
    const uint32_t staying = count_staying(round, location),
                   part = staying < location->extent.prefix.n ? staying : location->extent.prefix.n;
    const struct replica_id object = replica_catalog_part(location, part).object;
    return add_moving(round, &object, bucket_usage_moved_extent(location, part));
}

/* Uploading the ids of a chunk's page brings them into this store. *next_page: earlier ones are being uploaded. */
static int move_ids(struct bucket_round *round, const struct replica_location *location, uint32_t slot,
                    uint32_t *next_page)
{
    struct replica_extent ids = {.content = location->extent.content, .count = 1};
    const uint32_t page = replica_extent_piece(ids.content.length, slot).index / REPLICA_PAGE_CHUNKS;
    if (page < *next_page)
        return 0;
    *next_page = page + 1;
    ids.first = replica_extent_slot(ids.content.length, (struct replica_piece){REPLICA_PIECE_PAGE, page});
    return add_moving(round, &location->object, ids);
}

/* Leaves out the chunks that another content uploads (bucket_shares.h). */
static int move_unshared(struct bucket_round *round, const struct replica_location *location,
                         uint32_t *next_page)
{
    const uint32_t end = location->extent.first + location->extent.count;
    int rv = 0;
    for (uint32_t first = location->extent.first, slot = first; rv == 0 && first < end; first = ++slot) {
        while (slot < end && !bucket_shares_repeats(&round->shares, location, slot))
            slot++;
        if (slot > first)
            rv = add_moving(round, &location->object,
                            replica_extent_part(&location->extent, first, slot - first));
        if (rv == 0 && slot < end)
            rv = move_ids(round, location, slot, next_page);
    }
    return rv;
}

int bucket_round_repack_share(void *context, struct bucket_group *group)
{
    struct bucket_round *round = context;
    bool is_affected;
    int rv = mark_leaving(round, group, &is_affected);
    if (rv == 0 && is_affected)
        rv = round->stage == ROUND_TRACING
                 ? bucket_shares_trace(round->bucket, &round->shares, group)
                 : bucket_shares_link(round->bucket, &round->shares, group, &round->edits);
    return rv != 0 ? rv : round->edits.op_count >= ROUND_EDITS_MAX;
}

/* Data that was written again after its object had been retired is in the backlog, which uploads it anyway. */
static int is_left_to_backlog(const struct bucket_round *round, const struct bucket_group *group,
                              bool *ret_is)
{
    const struct replica_content_id *content = &group->locations[0].extent.content;
    *ret_is = false;
    if (round->mode != BUCKET_COLLECT_USUAL ||
        replica_contents_state(round->bucket->contents, content) < REPLICA_CONTENTS_FILLED)
        return 0;
    round->bucket->update->reads++;
    return replica_backlog_has(bucket_replica(round->bucket, round->volume), content, ret_is);
}

static int select_group(void *context, struct bucket_group *group)
{
    struct bucket_round *round = context;
    uint32_t next_page = 0;
    bool is_affected, is_in_backlog = false;
    int rv = mark_leaving(round, group, &is_affected);
    if (rv == 0 && is_affected && !REPLICA_MUTANT(REPACK_BESIDE_BACKLOG))
        rv = is_left_to_backlog(round, group, &is_in_backlog);
    for (size_t i = 0; rv == 0 && is_affected && i < group->n; i++) {
        struct replica_location *location = &group->locations[i];
        if (!is_to_move(round, group, location) || bucket_usage_is_replaced(group, location))
            continue;
        if (is_missing(round, location) || is_in_backlog) {
            keep_object(round, location);
            continue;
        }
        if (location->extent.prefix.n > 0)
            rv = move_prefixed(round, location);
        else
            rv = round->mode == BUCKET_COLLECT_RETIRE_ALL || round->mode == BUCKET_COLLECT_EVACUATE
                     ? move_unshared(round, location, &next_page)
                     : add_moving(round, &location->object, location->extent);
        /* Its verified copy will replace the duplicates that follow. */
        *location = (struct replica_location){.extent = location->extent};
    }
    return rv != 0 ? rv : round->moving_n >= MOVING_MAX;
}

/* Neighbours in an old object stay neighbours. */
static int compare_places(const void *a, const void *b)
{
    const struct replica_location *x = a, *y = b;
    const int order = replica_id_compare(&x->object, &y->object);
    return order != 0 ? order : (x->extent.offset > y->extent.offset) - (x->extent.offset < y->extent.offset);
}

/* The boundary between two objects near the middle of the current part; 0: the part has one object. */
static size_t find_middle(const struct bucket_round *round)
{
    const size_t middle = (round->moving_at + round->moving_end) / 2;
    size_t found = 0;
    for (size_t i = round->moving_at + 1; i < round->moving_end && (found == 0 || i <= middle); i++)
        if (!replica_id_equal(&round->moving[i - 1].object, &round->moving[i].object))
            found = i;
    return found;
}

static int upload_part(struct bucket_round *round, size_t end);

/* An upload fails as a whole. If it could not read some data, it is halved until the damaged object is alone. */
static int on_uploaded(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_round *round = context;
    const bool is_success = bucket_round_hear(round, answer);
    const bool may_split = answer->code == REPLICA_E_ABSENT && round->splits++ < SPLITS_MAX;
    const size_t middle = may_split ? find_middle(round) : 0;
    (void)bucket;
    if (middle > 0)
        return upload_part(round, middle);
    for (; round->moving_at < round->moving_end; round->moving_at++)
        if (is_success)
            round->totals.repacked_bytes += replica_extent_size(&round->moving[round->moving_at].extent);
        else
            keep_object(round, &round->moving[round->moving_at]);
    if (round->moving_at < round->moving_n)
        return upload_part(round, round->moving_n);
    round->moving_n = round->moving_at = 0;
    return 0;
}

static int upload_part(struct bucket_round *round, size_t end)
{
    struct bucket_plan plan = {.spans = NULL};
    for (size_t i = round->moving_at; i < end; i++) {
        const struct replica_extent *extent = &round->moving[i].extent;
        if (bucket_upload_add_span(
                &plan, (struct bucket_span){extent->content, extent->first, extent->count}) != 0 ||
            bucket_upload_add_prefix(&plan, &extent->content, &extent->prefix) != 0) {
            bucket_upload_close_plan(&plan);
            return REPLICA_E_NOMEM;
        }
    }
    round->moving_end = end;
    round->is_waiting = true;
    return bucket_upload_run(round->bucket, round->volume, &plan, on_uploaded, round);
}

static int upload_moving(struct bucket_round *round)
{
    qsort(round->moving, round->moving_n, sizeof *round->moving, compare_places);
    return upload_part(round, round->moving_n);
}

static bool has_work(const struct bucket_census *census)
{
    REPLICA_SET_EACH (const struct bucket_tally, tally, &census->tallies)
        if (is_leaving(tally) && tally->has_locations)
            return true;
    return false;
}

int bucket_round_repack(struct bucket_round *round)
{
    const bool is_first = round->usage.capacity == 0;
    int rv = 0;
    if (!round->is_scanned && (!is_first || has_work(&round->census)))
        rv = bucket_usage_scan(round->bucket, round->volume, &round->usage, select_group, round);
    if (rv != 0 && rv != REPLICA_E_AGAIN)
        return rv;
    round->is_scanned = rv == 0;
    if (round->moving_n >= MOVING_MAX || (round->is_scanned && round->moving_n > 0))
        return upload_moving(round);
    if (round->is_scanned)
        bucket_round_enter(round, round->shares.has_repeats ? ROUND_TRACING : ROUND_RETIRING);
    return REPLICA_E_AGAIN;
}
