/* shared_diff: the bytes that other nodes have changed between two versions of a file, applied to bytes of this node (a
 * three-way merge). A version counts as zeros beyond its end. Any thread. */
#ifndef NODE_MOUNT_SHARED_DIFF_H
#define NODE_MOUNT_SHARED_DIFF_H

#include "fs/files/files.h"

struct mount_shared_diff {
    struct node_file *before, *after; /* owned */
    uint64_t removed;                 /* bytes at the end of `before` that this node has truncated */
};

/* Bytes of this node, and what their comparison has found. */
struct mount_shared_bytes {
    char *data;
    size_t n;
    uint64_t offset;
    /* The bytes are pages of a mapping, so those that equal `before` were not stored. They get their value in `after`. */
    bool is_mapped;
    bool overlaps; /* is set if both sides have given a byte different values; this node's value stays */
};

/* Errors: AGAIN (`ret_missing` has the file, which is borrowed, and the range to fetch), IO, NOMEM. */
int mount_shared_diff_apply(const struct mount_shared_diff *diff, struct mount_shared_bytes *bytes,
                            struct node_file_fetching *ret_missing);
void mount_shared_diff_close(struct mount_shared_diff *diff);

#endif
