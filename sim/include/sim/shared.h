/* shared: the calls that a shared mount makes on its view, in a world (sim/world.h). Each returns at once. */
#ifndef SIM_SHARED_H
#define SIM_SHARED_H

#include "sim/world.h"

#define WORLD_SHARED_MODE 0644 /* of a new file */

/* An entry that one of these makes has the call's token as its owner. */
enum world_change {
    WORLD_MKDIR,
    WORLD_CREATE, /* with O_EXCL */
    WORLD_CHMOD,  /* toggles the owner's permission to execute */
    WORLD_REMOVE,
    /* The following have a second path. */
    WORLD_LINK,
    WORLD_RENAME,
    WORLD_RENAME_NOREPLACE,
    WORLD_RENAME_WHOLE, /* A directory moves by a graft, like a large one. */
    WORLD_EXCHANGE,
};

/* world_view_opened gives the view. */
struct world_call *world_shared_open_start(struct world *world, size_t node, const struct replica_id *volume);
struct world_call *world_shared_refresh_start(struct world *world, size_t node,
                                              const struct replica_id *view);
/* close(2). The path "" stands for all files. */
struct world_call *world_shared_publish_start(struct world *world, size_t node, const struct replica_id *view,
                                              const char *path, bool appends);
/* to: NULL without a second path. */
struct world_call *world_shared_change_start(struct world *world, size_t node, const struct replica_id *view,
                                             enum world_change change, const char *path, const char *to);
/* Creates a file or replaces its data, through a draft. Its directory must exist. With `rebases`, the view's earlier writes
 * of the file are reverted in the same step, and the call fails with STALE unless the committed file has the size
 * `rebases` points to. */
struct world_call *world_shared_write_start(struct world *world, size_t node, const struct replica_id *view,
                                            const char *path, const void *bytes, size_t n,
                                            const size_t *rebases);
/* How many paths the answer of a publication or a change reports. */
size_t world_shared_lost(const struct world_call *call);

#endif
