/* view_shared: what a view with REPLICA_VIEW_SHARED needs beyond replica/view.h (docs/internals/protocol-shared.md).
 *
 * A *write* is an uncommitted record that only creates a file or changes it in place. A commit may leave writes out
 * (replica/view_select.h). It takes all other records, because later records may depend on them.
 *
 * A *tentative* change has generations of its own, so that it can be undone:
 *
 *   none ──begin──▸ tentative ──its commit is done, or has nothing to publish──▸ none, and the change stays
 *                       └──────undo, also by a restart before the stamp────────▸ none, and the view is as it was
 *
 * Nothing else may edit the view meanwhile. The log kv must show the pending batch (replica/transaction.h). Pure. */
#ifndef REPLICA_VIEW_SHARED_H
#define REPLICA_VIEW_SHARED_H

#include "replica/path_set.h"
#include "replica/view.h"

/* view may be NULL. */
static inline bool replica_view_shared_is_enabled(const struct replica_view *view)
{
    return view != NULL && replica_view_info(view)->options.flags & REPLICA_VIEW_SHARED;
}

/* All edits until the next selection form the tentative change. No commit may be in flight. */
void replica_view_shared_begin(struct replica_view *view, struct replica_kv_batch *log);
bool replica_view_shared_is_tentative(const struct replica_view *view);
/* Keeps the tentative change, if there is one: its selection has had nothing to commit. */
void replica_view_shared_keep(struct replica_view *view, struct replica_kv_batch *log);
/* How many tentative changes have been kept since the view was loaded. */
uint64_t replica_view_shared_kept(const struct replica_view *view);
/* Undoes the tentative change, if there is one. No commit may be in flight. Errors: CORRUPT, IO, NOMEM. */
int replica_view_shared_undo(struct replica_view *view, struct replica_kv_batch *log);
/* The whole paths of the directories that the tentative change has replaced by other directories. Its ops do not tell
 * that from a change of their attributes. Borrowed until the next change of the view. */
const struct replica_path_set *replica_view_shared_replaced(const struct replica_view *view);

/* Whether the path or its link object has a change that is not committed yet. Errors: CORRUPT, IO, NOMEM. */
int replica_view_shared_is_uncommitted(struct replica_view *view, struct replica_path path, bool *ret_is);
/* Visits the paths, or the link objects, that have dirty records, some of them more than once. Paths are relative to the
 * view. A non-zero result ends the walk and is returned. Errors: CORRUPT, IO, NOMEM. */
int replica_view_shared_each_dirty(struct replica_view *view, enum replica_target target,
                                   int (*visit)(void *context, const struct replica_target_name *name),
                                   void *context);
/* What the view would show at path without its uncommitted changes. Errors: as replica_view_lookup. */
int replica_view_shared_lookup_committed(struct replica_view *view, struct replica_path path,
                                         struct replica_version *ret_version);
/* Forgets the dirty records of the path and of its link object. Errors: BUSY (the view is tentative, or the commit in
 * flight has the file), CORRUPT, IO, NOMEM. */
int replica_view_shared_revert(struct replica_view *view, struct replica_path path,
                               struct replica_kv_batch *log);

#endif
