/* A round's census: the catalog's objects and retirements, the bucket's listing, and the use of each object. */
#include "bucket/gc/bucket_round.h"

#include "bucket/format/bucket_page.h"
#include "replica/hlc.h"

#include <stdio.h>

#define SCAN_RECORDS_MAX 2000
static int add_object(void *context, const struct replica_object *object)
{
    struct bucket_tally *tally;
    const int rv = bucket_census_add(context, &object->id, &tally);
    if (rv == 0 && tally != NULL)
        *tally = (struct bucket_tally){
            .id = object->id, .size = object->size, .index_size = object->index_size, .is_registered = true};
    return rv;
}

static int add_retirement(void *context, const struct replica_id *object, const struct replica_stamp *stamp)
{
    struct bucket_tally *tally;
    const int rv = bucket_census_add(context, object, &tally);
    if (rv == 0 && tally != NULL)
        tally->retired_hlc = stamp->hlc;
    return rv;
}

static int scan_catalog(struct bucket_round *round)
{
    const struct replica_volume *replica = bucket_replica(round->bucket, round->volume);
    const struct replica_map *map = replica_volume_map(replica);
    const uint64_t seq = replica_volume_state(replica)->applied_seq;
    size_t *reads = &round->bucket->update->reads;
    const int rv = round->stage == ROUND_OBJECTS
                       ? replica_catalog_scan_objects(map, seq, &round->position, SCAN_RECORDS_MAX, reads,
                                                      add_object, &round->census)
                       : replica_catalog_scan_retired(map, seq, &round->position, SCAN_RECORDS_MAX, reads,
                                                      add_retirement, &round->census);
    if (rv == 0)
        bucket_round_enter(round, round->stage + 1);
    return rv == 0 ? REPLICA_E_AGAIN : rv;
}

/* Listing */

/* An object with any other name is not Remora's, and is left alone. */
static int add_listed(void *context, const struct gossip_bucket_listed *entry)
{
    struct bucket_round *round = context;
    struct bucket_tally *tally;
    struct replica_id id;
    int rv;
    if (!bucket_page_parse_object(entry->key, &id))
        return 0;
    rv = bucket_census_add(&round->census, &id, &tally);
    if (rv != 0 || tally == NULL)
        return rv;
    tally->is_listed = true;
    if (!tally->is_registered)
        tally->size = entry->size;
    round->volume->needs_repair |= tally->size != entry->size && tally->retired_hlc == 0;
    return 0;
}

static int on_page(struct gossip_bucket *bucket, void *context, const struct bucket_answer *page)
{
    const struct bucket_answer malformed = {.code = REPLICA_E_IO, .reason = BUCKET_PAGE_MALFORMED};
    struct bucket_round *round = context;
    bool has_more = true;
    const int rv = page->code == 0 ? bucket_page_read(page, round->listed, add_listed, round, &has_more) : 0;
    (void)bucket;
    round->is_scanned = !has_more;
    if (!bucket_round_hear(round, rv == REPLICA_E_MALFORMED ? &malformed : page))
        bucket_round_enter(round, ROUND_DONE);
    return rv == REPLICA_E_NOMEM ? rv : 0; /* The next step notices a full census. */
}

static int list_objects(struct bucket_round *round)
{
    char prefix[sizeof REPLICA_CATALOG_DATA + 2 * sizeof round->census.shard];
    struct gossip_bucket_order *order;
    if (round->census.tallies.n == BUCKET_CENSUS_MAX)
        return REPLICA_E_TOOBIG;
    if (round->is_scanned) {
        bucket_round_enter(round, ROUND_COUNTING);
        return REPLICA_E_AGAIN;
    }
    snprintf(prefix, sizeof prefix, REPLICA_CATALOG_DATA "%.*x", (int)round->census.digits,
             round->census.shard);
    order = bucket_call_new_order(GOSSIP_BUCKET_LIST, bucket_entry(round->bucket, round->volume), prefix);
    if (order != NULL)
        memcpy(order->other_key, round->listed, sizeof order->other_key);
    round->is_waiting = true;
    return bucket_call_shell(round->bucket, order, on_page, round);
}

/* Counting */

static void note_missing(const struct bucket_round *round, const struct bucket_group *group)
{
    for (const struct replica_location *at = group->locations; at < group->locations + group->n; at++)
        if (bucket_census_is_missing(&round->census, at) &&
            (!at->is_retired || !bucket_usage_is_replaced(group, at)))
            round->volume->needs_repair = true;
}

static int count_group(void *context, struct bucket_group *group)
{
    struct bucket_round *round = context;
    bool is_referenced;
    int rv = bucket_usage_is_referenced(round->bucket, round->volume, group, &is_referenced);
    if (rv == 0 && is_referenced)
        note_missing(round, group);
    if (rv == 0 && is_referenced && round->mode == BUCKET_COLLECT_RETIRE_ALL)
        rv = bucket_ranges_add(&round->ranges, &round->census, group);
    return rv != 0 ? rv : bucket_census_count(&round->census, group, is_referenced, round->young_ms);
}

static uint64_t before(uint64_t time, uint64_t period)
{
    return time > period ? time - period : 0;
}

static uint64_t find_grace_hlc(const struct bucket_round *round)
{
    if (round->mode != BUCKET_COLLECT_USUAL)
        return round->mode == BUCKET_COLLECT_DELETE_ALL ? UINT64_MAX : 0;
    return replica_hlc_from_ms(before(round->bucket->time.wall_ms, round->bucket->options.grace_ms));
}

static void restrict_evacuation(struct bucket_round *round)
{
    REPLICA_SET_EACH (struct bucket_tally, tally, &round->census.tallies)
        tally->fate = BUCKET_FATE_STAYS;
    for (size_t i = 0; i < round->only_n; i++) {
        struct bucket_tally *tally = bucket_census_find(&round->census, &round->only[i]);
        if (tally != NULL && tally->retired_hlc != 0)
            tally->fate = BUCKET_FATE_WAITS;
    }
}

static int count_use(struct bucket_round *round)
{
    const struct gossip_bucket *bucket = round->bucket;
    const uint64_t floor = replica_volume_state(bucket_replica(bucket, round->volume))->floor;
    const int rv = bucket_usage_scan(round->bucket, round->volume, &round->usage, count_group, round);
    if (rv != 0)
        return rv;
    round->volume->needs_repair |= round->volume->has_failed_repair;
    bucket_census_decide(&round->census, bucket->options.object_bytes,
                         (struct bucket_census_times){
                             .young_ms = round->young_ms,
                             .grace_hlc = find_grace_hlc(round),
                             .final_hlc = before(floor, replica_hlc_from_ms(bucket->options.final_ms))});
    if (round->mode == BUCKET_COLLECT_RETIRE_ALL)
        bucket_ranges_decide(&round->ranges, &round->census);
    if (round->only != NULL)
        restrict_evacuation(round);
    bucket_round_enter(round, ROUND_REPACKING);
    return REPLICA_E_AGAIN;
}

int bucket_round_count(struct bucket_round *round)
{
    if (round->stage == ROUND_LISTING)
        return list_objects(round);
    return round->stage == ROUND_COUNTING ? count_use(round) : scan_catalog(round);
}
