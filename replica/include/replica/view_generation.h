/* view_generation: a view's changes are written in numbered generations (replica_view_info.generation). A commit begins a
 * new one, but so do the rename of a directory and a large number of changes. Pure. */
#ifndef REPLICA_VIEW_GENERATION_H
#define REPLICA_VIEW_GENERATION_H

#include "replica/view.h"

/* Whether that generation is neither part of a commit nor discarded. A commit that fails makes it dirty again. */
bool replica_view_generation_is_dirty(const struct replica_view *view, uint64_t generation);

#endif
