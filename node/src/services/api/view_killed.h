/* view_killed: names the files of killed programs (replica/view_unfinished.h) in the API's answers. Loop only. */
#ifndef NODE_API_VIEW_KILLED_H
#define NODE_API_VIEW_KILLED_H

#include "services/api/pack.h"

#include "replica/view_unfinished.h"

/* Adds the list `waiting_removals` to a row of view.list or mount.list, unless it is empty. */
void api_view_killed_pack_removals(struct api_pack *out, struct replica_view *view);
/* Adds that list, `abandoned`, `torn`, `refused`, `unfinished_paths` and `overwritten`, and the map `restore_point`, to a row of
 * view.list, unless they are empty. */
void api_view_killed_pack(struct api_pack *out, struct replica_view *view);
/* Adds the lists `partial` and `omitted` to the answer of a commit, unless they are empty. `abandoned` are the
 * files that the view had before that commit. `aside` is the directory that the commit has made for them, or "". */
void api_view_killed_pack_commit(struct api_pack *out, struct replica_view *view,
                                 const struct replica_path_set *abandoned, bool may_take, const char *aside);

#endif
