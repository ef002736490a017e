/* view_seen: a record remembers the file that its view showed before the change.
 *
 * A commit needs that file to tell what its view has changed (replica/view_reconcile.h). The record's base only names it. After a
 * reload, no snapshot keeps that version, and the history may lack it: it expires, and a node that catches up by a copy of the map never gets it.
 * Only edits and appends store that file. A save or a removal does not depend on it.
 *
 * A revived directory has no base at all, so its record keeps the entry with which it was shown. */
#ifndef REPLICA_SRC_VIEW_SEEN_H
#define REPLICA_SRC_VIEW_SEEN_H

#include "view/view.h"

/* Replaces inline data by its content id, so that the entry keeps none of the file's bytes. The attributes are borrowed. */
struct replica_entry view_seen_without_data(const struct replica_entry *file);
/* Sets record->trace.seen for a record that has its base. beneath: what the overlay has at the target. If that is NULL, `in_snapshot`
 * is the base. The record borrows from them. */
void view_seen_set(const struct replica_view *view, const struct view_record *beneath,
                   const struct replica_entry *in_snapshot, struct view_record *record);
/* Finds the file that the frozen commit changes at a target. Its stamp has only the commit.
 * Errors: NOTFOUND (no record has stored one), CORRUPT, IO, NOMEM. */
int view_seen_find(const struct replica_view *view, const struct replica_target_name *name,
                   struct replica_version *ret_seen);

/* Whether a change without a base has revived a directory (view_record_revive), and perhaps edited it. */
static inline bool view_seen_is_revival(const struct replica_entry *entry, const struct entry_intent *intent)
{
    return entry->kind == REPLICA_KIND_DIRECTORY && intent->kind == ENTRY_EDIT;
}

#endif
