/* patch: the records in which a tree of a tag differs from another one, its *base*. A node that has the base as a complete layer
 * (replica/partial.h) rebuilds the slices of the new tree from it.
 *
 * A patch is a sequence of *parts* in the order of their keys. A part is empty, or has the id of the base and a slice with only the
 * records that differ. A record without a value removes its key. Keys between the parts are unchanged.
 *
 * A copied tree has a new version of every entry. Its unchanged records therefore take their commit from the last record that the
 * patch has given. Pure. */
#ifndef REPLICA_PATCH_H
#define REPLICA_PATCH_H

#include "replica/partial.h"

/* The state of either side. Caller-owned, and zero at first. */
struct replica_patch {
    struct replica_version last;   /* that the patch has given */
    struct replica_buffer records; /* the receiver's current part … */
    size_t offset;                 /* … of which it has used so much */
    struct replica_slice_key done,
        to; /* It has rebuilt all keys before the first, and the part ends at the second. */
};
/* Leaves the patch zeroed. */
void replica_patch_close(struct replica_patch *patch);

/* Checks that the snapshot's tag has named both trees within the history. Errors: as replica_slice_give. */
int replica_patch_check(const struct replica_volume *volume, const struct replica_slice_snapshot *snapshot,
                        const struct replica_id *base);
/* Appends the part that begins at *position, in the section of names, and moves that to its end. Errors: the same. */
int replica_patch_give(struct replica_patch *patch, const struct replica_volume *volume,
                       const struct replica_slice_snapshot *snapshot, const struct replica_id *base,
                       struct replica_slice_key *position, struct replica_buffer *part, size_t *reads);

bool replica_patch_needs_part(const struct replica_patch *patch);
/* Copies the next part, which is untrusted. Errors: MALFORMED, NOMEM. */
int replica_patch_take(struct replica_patch *patch, const struct replica_id *base, const uint8_t *part,
                       size_t n);
/* Rebuilds the next slice of `tree`, which is as untrusted as the part. It borrows from `records`, which is empty at first.
 * Errors: MALFORMED, IO, NOMEM. */
int replica_patch_rebuild(struct replica_patch *patch, struct replica_kv *log,
                          const struct replica_partial *base, const struct replica_id *tree,
                          struct replica_buffer *records, size_t *reads, struct replica_slice *ret_slice);

#endif
