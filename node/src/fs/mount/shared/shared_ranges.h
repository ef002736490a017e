/* shared_ranges: the bytes of a file that were written at offsets and are not committed yet. Other nodes may commit other
 * ranges of the file meanwhile, so these are copied onto their version (shared_append.c). The caller serializes the calls. */
#ifndef NODE_MOUNT_SHARED_RANGES_H
#define NODE_MOUNT_SHARED_RANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MOUNT_SHARED_RANGES_MAX 65536 /* of a file */

/* An empty range only says that the file is at least that long. */
struct mount_shared_range {
    uint64_t offset, end;
    uint64_t changed; /* mount_shared_ranges.changes at its last write */
    enum { RANGE_WRITING, RANGE_WRITTEN, RANGE_COMMITTING } state;
    bool is_mapped; /* whole pages of a mapping, of which only some bytes may have been stored */
};

/* It starts zeroed. `items` is for free(3). */
struct mount_shared_ranges {
    struct mount_shared_range *items;
    size_t n, capacity;
    uint64_t changes; /* rises when a write begins or ends */
    uint64_t copied;  /* its value at the last copy */
};

/* These bracket a write. Returns false if there is no room for the range. */
bool mount_shared_ranges_begin_write(struct mount_shared_ranges *ranges, struct mount_shared_range range);
void mount_shared_ranges_end_write(struct mount_shared_ranges *ranges, struct mount_shared_range written);
/* Replaces `copy`. Errors: NOMEM. */
int mount_shared_ranges_copy(struct mount_shared_ranges *ranges, struct mount_shared_ranges *copy);
/* A commit that succeeds forgets the ranges that were written before it began, because their locks may end then. */
void mount_shared_ranges_begin_commit(struct mount_shared_ranges *ranges);
void mount_shared_ranges_committed(struct mount_shared_ranges *ranges);

#endif
