/* quota: the *usage* of a volume, and whether a proposal would take it over a quota.
 *
 * The usage depends only on the tree that users see. Each file, directory and symbolic link uses its size, but at least
 * REPLICA_QUOTA_ENTRY_MIN, and each further name of a file uses that minimum. The root, tags, history and the files that
 * were set aside use nothing. The usage is one of the running totals of the map (map/map_usage.h), so a check reads only
 * the targets of the proposal. Pure. */
#ifndef REPLICA_QUOTA_H
#define REPLICA_QUOTA_H

#include "replica/volume.h"

/* Empty files and directories take space in the map, so a job must not create them without end. */
#define REPLICA_QUOTA_ENTRY_MIN 4096
/* 1 EiB. Sums of usages and quotas then fit into an int64_t. */
#define REPLICA_QUOTA_MAX ((uint64_t)1 << 60)

/* The usage of an entry of that size. */
static inline uint64_t replica_quota_of_size(uint64_t size)
{
    return size > REPLICA_QUOTA_ENTRY_MIN ? size : REPLICA_QUOTA_ENTRY_MIN;
}
/* Whether the target lies in a directory with a name of replica_view_aside_name, or is one. */
bool replica_quota_is_set_aside(const struct replica_target_name *name);
/* The usage of an entry that is shown at that target. */
uint64_t replica_quota_of_entry(const struct replica_target_name *name, const struct replica_entry *entry);
/* The usage of what is shown of the target at that place of the map. Errors: CORRUPT, IO, NOMEM. */
int replica_quota_of_target(const struct replica_map *map, const struct replica_target_name *name,
                            uint64_t apply_seq, size_t *reads, uint64_t *ret_usage);

/* The usage of the applied state. While the totals are uncounted, it is an estimate. */
uint64_t replica_quota_usage(const struct replica_volume *volume);
/* Counts a piece of the map if the totals are uncounted, as they are after an upgrade or an image. Commits may be applied
 * between the calls. AGAIN until 0. Errors: BUSY (a commit is being applied; call again later), CORRUPT, IO, NOMEM. */
int replica_quota_count(struct replica_volume *volume, size_t *reads);
/* Makes the totals uncounted. Commits then take fewer reads, until the next count begins. */
void replica_quota_forget(struct replica_volume *volume);

/* Caller-owned; zero it at first. */
struct replica_quota_check {
    size_t offset;
    int64_t growth;
    bool is_exact;  /* Otherwise nothing is read, and all that is written counts as new. */
    uint64_t seq;   /* of the state with which an exact pass compares */
    uint64_t usage; /* of that state */
};
/* Checks an op list (borrowed, the same at each call) against the applied state. A list that does not grow the volume
 * always passes. Looks at no more than max ops per call: AGAIN until 0. is_current: the volume has applied all
 * commits that have to be counted.
 * Errors: BUSY (the list writes something, and is_current is false; call again later), QUOTA, MALFORMED, CORRUPT, IO,
 * NOMEM. */
int replica_quota_check(struct replica_quota_check *check, const struct replica_volume *volume,
                        uint64_t quota, bool is_current, const uint8_t *list, size_t n, size_t max,
                        size_t *reads);

#endif
