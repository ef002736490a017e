/* Repacking: what is still needed from the objects that are retired, or about to be, is uploaded again. It passes through the
 * archiver's store, so it is verified on the way. */
#include "bucket/gc/bucket_round.h"

#include <stdlib.h>

#define MOVING_MAX 16384 /* locations of one upload */

static bool is_leaving(const struct bucket_tally *tally)
{
    return tally != NULL && (tally->fate == BUCKET_FATE_REPACK || tally->fate == BUCKET_FATE_WAITS ||
                             tally->fate == BUCKET_FATE_AUDIT);
}

/* Whether this shard has to take care of the location, because its object or its content is leaving. */
static bool is_to_move(const struct bucket_round *round, const struct bucket_group *group,
                       const struct replica_location *location)
{
    return is_leaving(bucket_census_find(&round->census, &location->object)) ||
           (location->is_retired && is_leaving(bucket_census_find_content(&round->census, group)));
}

static int select_group(void *context, struct bucket_group *group)
{
    struct bucket_round *round = context;
    bool has_leaving = false, is_referenced = false;
    int rv;
    for (size_t i = 0; i < group->n; i++)
        if (is_to_move(round, group, &group->locations[i]))
            has_leaving = group->locations[i].is_retired = true;
    rv = has_leaving ? bucket_usage_is_referenced(round->bucket, round->volume, group, &is_referenced) : 0;
    for (size_t i = 0; rv == 0 && is_referenced && i < group->n; i++) {
        struct replica_location *location = &group->locations[i];
        if (!is_to_move(round, group, location) || bucket_usage_is_replaced(group, location))
            continue;
        rv = replica_grow(&round->moving, round->moving_n, &round->moving_capacity, sizeof *location);
        if (rv == 0)
            round->moving[round->moving_n++] = *location;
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

/* An object whose data could not be moved is not retired, so that commits can go on using it. */
static int on_uploaded(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_round *round = context;
    const bool is_success = bucket_round_hear(round, answer);
    (void)bucket;
    for (size_t i = 0; i < round->moving_n; i++) {
        struct bucket_tally *tally = bucket_census_find(&round->census, &round->moving[i].object);
        if (is_success)
            round->totals.repacked_bytes += replica_extent_size(&round->moving[i].extent);
        else if (tally != NULL && tally->fate == BUCKET_FATE_REPACK)
            tally->fate = BUCKET_FATE_STAYS;
    }
    round->moving_n = 0;
    return 0;
}

static int upload_moving(struct bucket_round *round)
{
    struct bucket_span *spans = calloc(round->moving_n, sizeof *spans);
    int rv;
    if (spans == NULL)
        return REPLICA_E_NOMEM;
    qsort(round->moving, round->moving_n, sizeof *round->moving, compare_places);
    for (size_t i = 0; i < round->moving_n; i++) {
        const struct replica_extent *extent = &round->moving[i].extent;
        spans[i] =
            (struct bucket_span){.content = extent->content, .first = extent->first, .count = extent->count};
    }
    round->is_waiting = true;
    rv = bucket_upload_start(round->bucket, round->volume, spans, round->moving_n, on_uploaded, round);
    free(spans);
    return rv;
}

static bool has_work(const struct bucket_census *census)
{
    for (size_t i = 0; i < census->capacity; i++)
        if (is_leaving(&census->tallies[i]) && census->tallies[i].has_locations)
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
        bucket_round_enter(round, ROUND_RETIRING);
    return REPLICA_E_AGAIN;
}
