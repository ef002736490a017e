/* view_writes: connects the record of a file's writes (replica/writes.h) with the commits of a shared view. Pure. */
#ifndef REPLICA_VIEW_WRITES_H
#define REPLICA_VIEW_WRITES_H

#include "replica/view.h"
#include "replica/volume.h"
#include "replica/writes.h"

/* Any commit may take a file's writes, also one that nobody has requested for that file. */
struct replica_view_writes_hook {
    /* The frozen commit has this op of a file. The owner of the file's record calls replica_view_writes_take. */
    void (*take)(struct replica_view_writes_hook *hook, struct replica_view *view,
                 const struct replica_op *op, struct replica_buffer *out);
    /* Returns the id that the directory had at the view's snapshot, or 0. A trace asks after that snapshot is lost
     * (replica/identity.h). The path is relative to the view. The function may be NULL. */
    uint64_t (*find_directory_id)(struct replica_view_writes_hook *hook, struct replica_view *view,
                                  struct replica_path path);
};

/* The hook is borrowed; NULL removes it. */
void replica_view_writes_set_hook(struct replica_views *views, struct replica_view_writes_hook *hook);
/* The draft that has the writes after that op, or 0. Errors: CORRUPT, IO, NOMEM. */
int replica_writes_view_find_draft(struct replica_view *view, const struct replica_op *op,
                                   uint64_t *ret_draft);
/* Notes which writes the commit has, and encodes them into `out`. A failure marks `out`, and fails the commit. */
void replica_view_writes_take(struct replica_view *view, const struct replica_op *op,
                              struct replica_writes *writes, struct replica_buffer *out);
/* Forgets the writes of a commit that has succeeded. Call this before the other functions. Returns true if the record has changed. */
bool replica_view_writes_settle(const struct replica_view *view, const struct replica_volume *volume,
                                struct replica_writes *writes);

/* The part of a file's history that our truncations have not seen. */
struct replica_view_writes_history {
    const struct replica_volume *volume;
    struct replica_path path;
    /* The result, whose items the caller frees: one write for the version that they saw, and all later ones. Those that no op lists are UNKNOWN. */
    struct replica_writes theirs;
};
/* If `ours` has no truncation, the result is empty, or one TRUNCATE for a leftover that our writes replace.
 * Errors: CORRUPT, IO, NOMEM. */
int replica_view_writes_read(struct replica_view *view, const struct replica_writes *ours,
                             struct replica_view_writes_history *history);

#endif
