/* view_sub: the sub-path that a view was requested with. It differs from the view's root (options.sub) if it led through
 * symbolic links. It is stored with the view, because the links may have moved when the view is attached again.
 * The root of a tag's view lies in the tag's tree (replica/tag.h), and changes when a reload finds that the tag has moved.
 * Pure. */
#ifndef REPLICA_VIEW_SUB_H
#define REPLICA_VIEW_SUB_H

#include "replica/view.h"

/* Call this in the step that opens the view. sub is canonical, and is copied. */
void replica_view_sub_set_requested(struct replica_view *view, struct replica_path sub,
                                    struct replica_kv_batch *log);
/* The result is borrowed from the view. */
struct replica_path replica_view_sub_requested(const struct replica_view *view);
/* Whether sub is the requested sub-path, or the root that it led to. */
bool replica_view_sub_matches(const struct replica_view *view, struct replica_path sub);

/* The view's root as users know it: within the tag, for the view of a tag. Borrowed from options. */
struct replica_path replica_view_sub_shown(const struct replica_view_options *options);

/* Moves the root of a tag's view into the tree that the tag names at `snapshot`; other views stay as they are. The caller
 * must call replica_view_reload with that snapshot in the same step, which stores both. Errors: NOTFOUND (the tag was
 * deleted), CONFLICT (the requested sub-path leads elsewhere in that tree), CORRUPT, IO, NOMEM. The view is then unchanged. */
int replica_view_sub_follow_tag(struct replica_view *view, uint64_t snapshot, bool *ret_moved);

#endif
