/* What the files of this folder share, and their hook in op lists. */
#ifndef REPLICA_SRC_WRITES_H
#define REPLICA_SRC_WRITES_H

#include "replica/view_writes.h"

/* Errors of both: NOMEM. */
int writes_push(struct replica_writes *writes, struct replica_write write);
/* Fills the empty `out` with what is left of the first n writes after their truncations. These come first, in rising order. */
int writes_reduce(const struct replica_writes *writes, size_t n, struct replica_writes *out);

/* As replica_op_pack for an op of the view's frozen commit, with its times, and the writes that the hook knows. Errors:
 * CORRUPT, IO, NOMEM. */
int writes_view_pack_op(struct replica_view *view, struct replica_op op, struct replica_buffer *ops);

#endif
