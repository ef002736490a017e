/* view_undo: takes uncommitted changes back.
 *
 * Which records go depends on the reason: generations (here and view_shared.c), a file (view_revert.c), missing data (view_lost.c),
 * or a power loss (view_salvage.c). Each deletes them with view_record_delete, and ends with view_undo_end.
 * Errors: CORRUPT, IO, NOMEM. */
#ifndef REPLICA_SRC_VIEW_UNDO_H
#define REPLICA_SRC_VIEW_UNDO_H

#include "view/view.h"

/* Undoes the dirty generations up to `high`, and leaves what was written later as the view shows it. No commit may be in flight,
 * and no change tentative. The log kv must show the pending batch. */
int view_undo_up_to(struct replica_view *view, uint64_t high, struct replica_kv_batch *log);
/* Forgets the directory that is on its way, if there is one. Its rename begins again. The caller saves the view. */
int view_undo_stage(struct replica_view *view, struct replica_kv_batch *log);
/* Drops all that was derived from the records, and tells the view's readers that it has changed without a call of theirs. */
void view_undo_end(struct replica_view *view);

#endif
