/* A *release* is a tree that a tag has named. Its name is the tree's id in hex, which no tag can have.
 *
 * A replica can keep releases beyond the retention. At a *kept place*, sweeps spare the records and the data of tags, so all
 * tags stay readable as they were at that place. The volume's own history expires as usual. Pure. */
#ifndef REPLICA_RELEASE_H
#define REPLICA_RELEASE_H

#include "replica/slice.h"

#define REPLICA_RELEASES_MAX 1024 /* that a replica keeps */

struct replica_release {
    struct replica_id tree;
    char tag[REPLICA_TAG_NAME_MAX + 1];
};
void replica_release_code(struct replica_codec *c, struct replica_release *release);

/* Finds a place at which the tag names the tree: the newest one in the history, or else a kept one. With needs_data, no sweep
 * has given up the data of that place. *reads grows. Errors: EXPIRED, CORRUPT, IO, NOMEM. */
int replica_release_find_place(const struct replica_volume *volume, const struct replica_release *release,
                               bool needs_data, size_t *reads, uint64_t *ret_seq);
/* Describes a release for a partial layer. Errors: the same. */
int replica_release_describe(const struct replica_volume *volume, const struct replica_release *release,
                             size_t *reads, struct replica_slice_snapshot *ret_snapshot);

/* Keeps a place that was found with needs_data, once for each call. The caller stores its places in the log, and keeps them
 * again after a restart. Errors: LIMIT, NOMEM. */
int replica_release_keep_place(struct replica_volume *volume, uint64_t seq);
void replica_release_drop_place(struct replica_volume *volume, uint64_t seq);

#endif
