#include "bucket/gc/bucket_usage.h"

#include "replica/coverage.h"
#include "replica/mutant.h"
#include "retention/retention.h"

#include <stdlib.h>

#define SCAN_RECORDS_MAX 100   /* in one call; each may cost a lookup of references */
#define GROUP_MAX        65536 /* locations; three times those of the largest content */
#define REFERENCE_READS  4

void bucket_usage_close(struct bucket_usage *usage)
{
    replica_buffer_close(&usage->position);
    free(usage->group.locations);
    *usage = (struct bucket_usage){.capacity = 0};
}

struct grouping {
    struct bucket_usage *usage;
    bucket_usage_fn *visit;
    void *context;
};

static int end_group(const struct grouping *grouping)
{
    struct bucket_group *group = &grouping->usage->group;
    const int rv = group->n == 0 ? 0 : grouping->visit(grouping->context, group);
    group->n = 0;
    return rv;
}

static int add_to_group(void *context, const struct replica_location *location)
{
    const struct grouping *grouping = context;
    struct bucket_group *group = &grouping->usage->group;
    int rv = 0;
    if (group->n == GROUP_MAX ||
        (group->n > 0 &&
         !replica_content_id_equal(&group->locations[0].extent.content, &location->extent.content)))
        rv = end_group(grouping);
    if (rv == 0)
        rv = replica_grow(&group->locations, group->n, &grouping->usage->capacity, sizeof *location);
    if (rv == 0)
        group->locations[group->n++] = *location;
    return rv;
}

int bucket_usage_scan(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                      struct bucket_usage *usage, bucket_usage_fn *visit, void *context)
{
    const struct replica_volume *replica = bucket_replica(bucket, volume);
    struct grouping grouping = {.usage = usage, .visit = visit, .context = context};
    int rv = REPLICA_E_AGAIN;
    if (bucket->time.now_ms < usage->resume_ms)
        return rv;
    usage->resume_ms = bucket->time.now_ms + 1;
    while (rv == REPLICA_E_AGAIN && bucket->update->reads < GOSSIP_STEP_READS_MAX / 2)
        rv = replica_catalog_scan_locations(
            replica_volume_map(replica), replica_volume_state(replica)->applied_seq, &usage->position,
            SCAN_RECORDS_MAX, &bucket->update->reads, add_to_group, &grouping);
    if (rv != 0)
        return rv > 0 ? REPLICA_E_AGAIN : rv;
    rv = end_group(&grouping);
    return rv > 0 ? 0 : rv;
}

int bucket_usage_is_referenced(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                               const struct bucket_group *group, bool *ret_is)
{
    const struct replica_content_id *content = &group->locations[0].extent.content;
    struct retention_verdict verdict = {
        .caller = RETENTION_BY_BUCKET, .content = *content, .volume = &volume->id};
    int rv;
    bucket->update->reads += REFERENCE_READS;
    if (REPLICA_MUTANT(BUCKET_DELETE_WHAT_IS_PREPARED))
        return replica_map_refers(bucket->map, &volume->id, content, ret_is);
    rv = retention_reasons_find(bucket->retention, &verdict);
    *ret_is = verdict.reasons != 0;
    return rv;
}

/* `counts` gets the location as its context. */
static bool is_spanned(const struct bucket_group *group, struct replica_location location,
                       bool (*counts)(void *context, const struct replica_location *other))
{
    struct replica_coverage walk = {.next = location.extent.first,
                                    .end = location.extent.first + location.extent.count,
                                    .counts = counts,
                                    .context = &location};
    for (size_t i = 0; i < group->n; i++)
        if (replica_coverage_add(&walk, &group->locations[i]) != 0)
            break;
    return walk.next == walk.end;
}

static bool may_replace(void *context, const struct replica_location *other)
{
    const struct replica_location *location = context;
    return !other->is_retired &&
           (replica_id_is_zero(&other->claimant) || replica_id_equal(&other->claimant, &location->claimant) ||
            REPLICA_MUTANT(BUCKET_REPLACE_BY_CLAIM));
}

bool bucket_usage_is_replaced(const struct bucket_group *group, const struct replica_location *location)
{
    return is_spanned(group, *location, may_replace);
}

static bool is_later(void *context, const struct replica_location *other)
{
    const struct replica_location *location = context;
    if (other->stamp.hlc != location->stamp.hlc)
        return other->stamp.hlc > location->stamp.hlc;
    return replica_id_compare(&other->object, &location->object) > 0;
}

bool bucket_usage_is_duplicate(const struct bucket_group *group, const struct replica_location *location)
{
    return is_spanned(group, *location, is_later);
}

struct replica_extent bucket_usage_moved_extent(const struct replica_location *location, uint32_t part)
{
    struct replica_extent extent = location->extent;
    extent.prefix.n = replica_id_is_zero(&location->claimant) ? part : 0;
    return extent;
}

uint64_t bucket_usage_moved_bytes(const struct replica_location *location, uint32_t part)
{
    const struct replica_extent extent = bucket_usage_moved_extent(location, part);
    return replica_extent_size(&extent);
}
