/* Views that may open before their node has the map (replica/view_partial.h). */
#ifndef SIM_PARTIAL_H
#define SIM_PARTIAL_H

#include "sim/world.h"

/* Like world_view_open_start. tag: NULL for a writable view of the volume's own tree. */
struct world_call *world_partial_open_start(struct world *world, size_t node, const struct replica_id *volume,
                                            const char *tag);
/* Waits until the view can look up a path and list it; with NULL, until any operation can use the view. */
struct world_call *world_partial_await_start(struct world *world, size_t node, const struct replica_id *view,
                                             const char *path);
/* The oracle: each read of the view either shows exactly its snapshot, or fails for lack of a slice. It ignores a view that is
 * missing or has been written to. */
void world_partial_check(struct world *world, size_t node, const struct replica_id *view);

#endif
