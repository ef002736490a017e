/* view_unseen: finds directories that a view has renamed or removed although other writers have committed files in them.
 *
 * A commit removes only the names that its view showed, so such files stay at their old paths. The view remembers the
 * topmost directories that its commit removes, and they are checked against the map once the commit is applied. All of
 * this is in memory, and a restart forgets it. Pure. */
#ifndef REPLICA_VIEW_UNSEEN_H
#define REPLICA_VIEW_UNSEEN_H

#include "replica/view.h"
#include "replica/volume.h"

#define REPLICA_VIEW_UNSEEN_MAX                                                                              \
    256 /* directories that are checked per commit, and that wait to be reported */
/* Subdirectories that are examined below all of them together: a few milliseconds. */
#define REPLICA_VIEW_UNSEEN_SUBDIRECTORIES_MAX 1000

/* Checks the directories that the view's last commit removed, and forgets them. visit gets the whole path of each one
 * in which the volume still has files. Nothing is found if the volume has not applied the commit yet. Errors: CORRUPT,
 * IO, NOMEM. */
int replica_view_unseen_check(struct replica_view *view, const struct replica_volume *volume,
                              void (*visit)(void *context, struct replica_path directory), void *context);

/* Appends to out, as an array, the directories that were found since the last call, and forgets them. */
void replica_view_unseen_report(struct replica_view *view, struct replica_buffer *out);

/* Counts the commits that the volume has applied and the view does not show. A view shows its own commits at once,
 * but only the newest REPLICA_VIEW_OWN_MAX are in memory, so older ones count until it reloads. */
uint64_t replica_view_unseen_commits(const struct replica_view *view, const struct replica_volume *volume);

#endif
