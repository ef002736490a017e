/* Caches that omit the trees of tags (replica/lean.h). */
#ifndef SIM_LEAN_H
#define SIM_LEAN_H

#include "sim/world.h"

/* Makes a node that has attached the volume get and keep the trees, as a command for tags does. Returns whether it still lacks them. */
bool world_lean_want_trees(struct world *world, size_t node, const struct replica_id *volume);

#endif
