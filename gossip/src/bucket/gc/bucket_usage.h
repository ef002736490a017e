/* A scan of a volume's locations, content by content, and the rule by which a location is needed. The collector and the
 * voters' audit share both. */
#ifndef GOSSIP_SRC_BUCKET_USAGE_H
#define GOSSIP_SRC_BUCKET_USAGE_H

#include "bucket/bucket.h"

/* The locations of one content, ordered by their first slot. They may be only some of them, which makes more of them seem
 * needed, and never fewer. The visitor may reorder them, and set is_retired for those that are about to be retired. */
struct bucket_group {
    struct replica_location *locations;
    size_t n;
};

/* Caller-owned. A zeroed struct is at the beginning. */
struct bucket_usage {
    struct replica_buffer position;
    struct bucket_group group;
    size_t capacity;
    uint64_t resume_ms;
};
/* Frees the memory, and goes back to the beginning. */
void bucket_usage_close(struct bucket_usage *usage);

/* A positive result pauses the scan after this group. */
typedef int bucket_usage_fn(void *context, struct bucket_group *group);
/* Continues the scan in the newest state, within half of the step's budget, and at most once a millisecond so that
 * commits overtake it. Returns AGAIN until it has ended. */
int bucket_usage_scan(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                      struct bucket_usage *usage, bucket_usage_fn *visit, void *context);

/* Whether anything of the volume on this node references the group's content: a version, a view or a commit in flight. */
int bucket_usage_is_referenced(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                               const struct bucket_group *group, bool *ret_is);
/* Whether locations that are not retired replace that one. A claim may be false, so it replaces only claims of the same
 * store. */
bool bucket_usage_is_replaced(const struct bucket_group *group, const struct replica_location *location);
/* Whether later locations, retired or not, have all slots of that one. It never permits a deletion. */
bool bucket_usage_is_duplicate(const struct bucket_group *group, const struct replica_location *location);

/* What has to be uploaded to move a location out of the object of that part. A voter vouches for the new location, so only
 * verified parts can stay as its prefix. */
struct replica_extent bucket_usage_moved_extent(const struct replica_location *location, uint32_t part);
uint64_t bucket_usage_moved_bytes(const struct replica_location *location, uint32_t part);

#endif
