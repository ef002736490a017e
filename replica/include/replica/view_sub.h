/* view_sub: the sub-path that a view was requested with. It differs from the view's root (options.sub) if it led through
 * symbolic links. It is stored with the view, because the links may have moved when the view is attached again. Pure. */
#ifndef REPLICA_VIEW_SUB_H
#define REPLICA_VIEW_SUB_H

#include "replica/view.h"

/* Call this in the step that opens the view. sub is canonical, and is copied. */
void replica_view_sub_set_requested(struct replica_view *view, struct replica_path sub,
                                    struct replica_kv_batch *log);
/* Whether sub is the requested sub-path, or the root that it led to. */
bool replica_view_sub_matches(const struct replica_view *view, struct replica_path sub);

#endif
