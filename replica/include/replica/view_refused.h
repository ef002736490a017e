/* view_refused: the abandoned files of which the node has refused a write (replica/view_unfinished.h).
 *
 * The program of such a file lives on, and may remove its last checkpoint in the belief that the next one is saved. In a
 * volume with a quota, all trailing removals therefore wait for a *refused* file (replica/view_removals.h). They have no time
 * limit, and finished changes pass them. The wait ends in one of these ways:
 *
 *   - The file is saved again or removed, or a commit is explicit. The removals are committed.
 *   - Later saves *replace* the removed files, and need their space. The removals are committed with them. They replace them if they
 *     are half as large as the largest one. Smaller changes that need the space are refused by the voters, and kept.
 *   - The file is set aside. The removals are undone.
 *
 * A volume may be too full even to create the file, or its directory. Removals then wait for that *refused name* in the same
 * way, until it is created or they are replaced. The end of the mount undoes them. The name is forgotten if another one fits while no
 * removal waits.
 *
 * Without a quota, it is a disk that is full, and only a committed removal can free that.
 *
 * Paths are relative to the view. The log kv must show the pending batch (replica/transaction.h).
 * Errors: CORRUPT, IO, NOMEM. Pure. */
#ifndef REPLICA_VIEW_REFUSED_H
#define REPLICA_VIEW_REFUSED_H

#include "replica/path_set.h"
#include "replica/view.h"

/* The file has got the mark TORN because of a refusal. Errors: also NOTFOUND (it is clean). */
int replica_view_refused_note(struct replica_view *view, struct replica_path path,
                              struct replica_kv_batch *log);
/* Adds the paths of the refused files, and the former paths of those that were set aside. Errors: also LIMIT. */
int replica_view_refused_list(struct replica_view *view, struct replica_path_set *paths);
/* Adds the refused name, if removals wait for one. Errors: also LIMIT. */
int replica_view_refused_list_name(struct replica_view *view, struct replica_path_set *paths);
/* Adds the paths whose removals wait for a refused file or name, up to REPLICA_VIEW_UNFINISHED_NAMED_MAX. */
int replica_view_refused_list_removals(struct replica_view *view, struct replica_path_set *paths);

#endif
