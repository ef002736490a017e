/* hollow: files that have a size but no bytes, for worlds that move more data than fits into memory.
 *
 * The shipped peer commits, uploads and fetches a hollow file like any other, and its chunks take their time
 * on the links and at the bucket. Nothing is hashed, written or verified. A world needs
 * world_options.has_hollow_files for them, and then has these limits:
 *   - Its views have no drafts, so all of its files are hollow.
 *   - Hollow files take no space, are never evicted, and are gone when their node stops.
 *   - Their chunks are neither lost nor doubled on a link. */
#ifndef SIM_HOLLOW_H
#define SIM_HOLLOW_H

#include "sim/world.h"

/* Puts a new file of more than one chunk into the root of a view, and offers it as `remora put` does. The
 * node must be running. Returns the code of the edit. */
int world_hollow_put(struct world *world, size_t node, const struct replica_id *view, const char *name,
                     uint64_t size);
/* Fetches all of the file that the view shows under that name. NULL: it shows no hollow file there. */
struct world_call *world_hollow_fetch_start(struct world *world, size_t node, const struct replica_id *view,
                                            const char *name);

#endif
