/* What view_select.c, view_merge.c and identity_writes.c share. */
#ifndef REPLICA_SRC_VIEW_SELECT_H
#define REPLICA_SRC_VIEW_SELECT_H

#include "view/view_change.h"

/* Whether the change is a write on which no other record depends. */
bool view_select_may_stay(const struct view_change *change);

/* Merges a change that the commit takes with the snapshot, and writes missing directories into generation `high`.
 * *ret_stays: the change has diverged, and must stay out of the commit. */
int view_merge(struct view_change *change, uint64_t high, bool *ret_stays);
/* Gives `ours` each attribute of theirs that it has not changed since the ancestor. It may borrow their extended attributes. */
void view_merge_attributes(struct replica_entry *ours, const struct replica_entry *ancestor,
                           const struct replica_entry *theirs);
/* The version on which the change is based. Its entry has kind 0 if that is unknown. */
int view_merge_find_ancestor(const struct view_change *change, struct replica_version *ancestor);

#endif
