/* rewind: a replica gives up its own history and continues with the history of the volume's voters.
 *
 * This is needed when all voters were restored from an older snapshot. The replica takes an image that
 * replaces its state instead of being merged with it. The image is written at the next apply_seq like any
 * other, so open views keep their snapshots. A target that the image lacks gets a tombstone with the lowest
 * stamp, which loses to every later commit. The caller first opens a *rescue*, a read-only view of the state
 * that is given up.
 *
 * Who decides to rewind: docs/internals/protocol-volumes.md, "Diverged histories". Pure. */
#ifndef REPLICA_REWIND_H
#define REPLICA_REWIND_H

#include "replica/image.h"

/* Whether a replacing image can begin now. */
bool replica_rewind_can_begin(const struct replica_volume *volume);

/* Forgets the known commit ids, whose dots will mean other commits. To be called after replica_image_begin
 * and before the first part, with progress->rescue set. Does a bounded piece per call: AGAIN until 0. Errors:
 * IO. */
int replica_rewind_forget_ids(struct replica_volume *volume, struct replica_image_progress *progress,
                              size_t *reads, struct replica_kv_batch *log);

/* Before the difference was noticed, deltas of the voters' history may have been applied on top of this
 * replica's. After the last part, this goes back over the deltas whose commits the image knows, and keeps the
 * contents that they replaced. *seq is the applied_seq at first. In the end it is the place of the last
 * commit that the voters lack, or applied_seq again if the log or the map does not reach back that far. Does
 * a bounded piece per call: AGAIN until 0. Errors: CORRUPT, IO, NOMEM. */
int replica_rewind_find_last_own(struct replica_volume *volume, const struct replica_id *rescue,
                                 uint64_t *seq, size_t *reads, struct replica_kv_batch *log);

/* How far the completion of an op list has come. Zero at first. */
struct replica_rewind_completion {
    size_t offset;                 /* The ops before it have been checked. */
    struct replica_buffer missing; /* ops to be added: unsorted, with repetitions */
};

/* A view that was written to before a rewind may have changes in a directory, or link to a file, that the
 * rewind has removed. That remains so after a reload. This adds the entries of such directories and files to
 * the sorted op list of its commit, and raises *op_count. Checks a bounded piece of the list per call: AGAIN
 * until 0. Errors: CORRUPT, IO, NOMEM. */
int replica_rewind_complete_ops(const struct replica_volume *volume,
                                struct replica_rewind_completion *completion, struct replica_buffer *ops,
                                uint64_t *op_count);
/* Frees its memory, and makes it zero again. */
void replica_rewind_completion_close(struct replica_rewind_completion *completion);

#endif
