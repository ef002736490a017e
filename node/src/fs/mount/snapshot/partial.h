/* A mount whose view was opened before this node had all names (gossip/partial.h).
 *
 * Only lookups and listings can need a missing range, because every other request is about an inode that one of them has found.
 * They wait on the loop, where a signal ends the wait, and are then handled again. The kernel never gets a negative or short
 * answer for lack of a range. */
#ifndef NODE_MOUNT_PARTIAL_H
#define NODE_MOUNT_PARTIAL_H

#include "fs/mount/inside.h"

struct mount_partial_request {
    fuse_ino_t directory;
    char name[REPLICA_NAME_MAX + 1]; /* that is looked up, or after which the listing continues */
    size_t names_max;                /* of the listing's page; 0: it is a lookup */
    bool is_release;                 /* The name is that of a release which the mount lacks (versions.h). */
    /* The other arguments of a listing */
    size_t size;
    off_t offset;
    struct fuse_file_info info;
    bool is_plus;
};
/* Any thread. Takes over a request whose read has failed with UNAVAILABLE. */
void mount_partial_defer(fuse_req_t req, const struct mount_partial_request *request);

/* Loop only. The options of the mount's view if that reads a partial layer, or NULL. */
const struct replica_view_options *mount_partial_view(const struct node_mount *mount);
/* Loop only. Whether the replica has not reached the view yet, so that no reload can move it. */
bool mount_partial_is_ahead(const struct node_mount *mount);
/* Loop only, when the snapshot has changed. Whether the view has only left its layer for the same tree in the map. */
bool mount_partial_has_settled(const struct node_mount *mount);

#endif
