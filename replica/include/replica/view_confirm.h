/* view_confirm: an explicit commit is in the log even if a background commit has already published its changes.
 *
 * After a killed save, users restore the last explicit commit. If a faster timer could hide that commit, they would restore an
 * older one. So the view then commits an empty op list, its *confirmation*. Pure. */
#ifndef REPLICA_VIEW_CONFIRM_H
#define REPLICA_VIEW_CONFIRM_H

#include "replica/view.h"
#include "replica/volume.h"

/* Whether the view's last commit was a background commit, or may have been because the log lacks it. `volume` is the view's
 * replica, and may be NULL. */
bool replica_view_confirm_is_due(const struct replica_view *view, const struct replica_volume *volume);

/* The view's last commit, which has just succeeded, was explicit. This only serves advice, so it is kept in memory. */
void replica_view_confirm_note_explicit(struct replica_view *view);
/* Finds that commit, to which a user can return. Errors: NOTFOUND (there is none, or the view has not committed since). */
int replica_view_confirm_find_restore_point(const struct replica_view *view, struct replica_id *ret_commit,
                                            uint64_t *ret_time_ms);

#endif
