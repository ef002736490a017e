/* early: files whose data leaves a simulated node before their commit. It needs world_options.sends_early. */
#ifndef SIM_EARLY_H
#define SIM_EARLY_H

#include "sim/world.h"

#define WORLD_SPAN_CHUNKS 2

/* A program writes these bytes to a new draft, and keeps it open. The next put on that node continues the draft: it changes the
 * size, and rewrites the chunks that differ. Errors: those of a draft's write. */
int world_early_write(struct world *world, size_t at, const struct replica_id *view, const void *bytes,
                      size_t n);
/* The bytes that the copies of streams take on the disk of a running node. */
uint64_t world_early_bytes(const struct world *world, size_t node);

#endif
