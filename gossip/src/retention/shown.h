/* What a view shows, for the two polls: that of shown.c, which protects data, and that of viewers.c, which names its holders.
 * reclaim.h declares the rest of shown.c. */
#ifndef GOSSIP_SRC_SHOWN_H
#define GOSSIP_SRC_SHOWN_H

#include "replica/codec.h"
#include "replica/reclaim.h"
#include "replica/view.h"

/* The view's snapshot, without its own commits. */
struct replica_shown retention_shown_snapshot(const struct replica_view_options *options);
/* The earlier states that the view's changes reference. Returns false if i is beyond the last one. */
bool retention_shown_basis(const struct replica_view *view, size_t i, struct replica_shown *ret_shown);
/* Whether the list has the same states, from whichever node. */
bool retention_shown_is_listed(const struct replica_shown *list, size_t n, const struct replica_shown *entry);
/* Two items. A decoded value has no node, and borrows from the input. */
void retention_shown_code(struct replica_codec *c, struct replica_shown *shown);

#endif
