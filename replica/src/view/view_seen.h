/* view_seen: a record remembers the file that its view showed before the change.
 *
 * A commit needs that file to tell what its view has changed (replica/view_reconcile.h). The record's base only names it. After a
 * reload, no snapshot keeps that version, and the history may lose it: by expiry, or because an image has skipped it. */
#ifndef REPLICA_SRC_VIEW_SEEN_H
#define REPLICA_SRC_VIEW_SEEN_H

#include "view/view.h"

/* The file with the id of its data in place of inline bytes, so that a purge has nothing to erase in it. Its attributes are borrowed. */
struct replica_entry view_seen_without_data(const struct replica_entry *file);
/* Sets record->trace.seen for a record that has its base. beneath: what the overlay has at the target. If that is NULL, `in_snapshot`
 * is the base. The record borrows from them. */
void view_seen_set(const struct replica_view *view, const struct view_record *beneath,
                   const struct replica_entry *in_snapshot, struct view_record *record);
/* Finds the file that is the base of an op of the frozen commit.
 * Errors: NOTFOUND (the base is no file, or a graft has made the op), CORRUPT, IO, NOMEM. */
int view_seen_find(const struct replica_view *view, const struct replica_op *op,
                   struct replica_version *ret_seen);

#endif
