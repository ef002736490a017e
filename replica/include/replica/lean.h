/* A *lean* replica has all of a volume except the trees of its tags. Only caches are lean.
 *
 *   no record of a tree ──replica_lean_begin──▸ lean ──a whole image is adopted: the *fill*──▸ whole
 *
 * Its log may have *stripped* deltas, whose op lists lack the trees. The fill covers all of them, so a whole replica never
 * applies or serves one. docs/internals/protocol-images.md has the design. Pure. */
#ifndef REPLICA_LEAN_H
#define REPLICA_LEAN_H

#include "replica/volume.h"

/* Whether a lean replica omits the target. It keeps the tags' pointers, the purges and the catalog. */
bool replica_lean_omits(const struct replica_target_name *name);
/* Whether the map has any version of such a target. A failed read counts as one. */
bool replica_lean_finds_trees(const struct replica_map *map);
/* The totals that a lean replica has at the same vector. */
struct replica_totals replica_lean_totals(const struct replica_totals *totals);

/* The map must have no trees. A lean replica stays as it is. */
void replica_lean_begin(struct replica_volume *volume, struct replica_kv_batch *log);

/* Appends the ops that a lean replica applies. False: the list has to be sent as it is, because it has no trees, is invalid,
 * or the rest would not fit into a record. */
bool replica_lean_strip_ops(const uint8_t *ops, size_t n, struct replica_buffer *out);
/* Appends the stripped record of a delta, with these ops. */
void replica_lean_pack_delta(struct replica_buffer *out, const struct replica_delta *delta,
                             const struct replica_buffer *ops);

#endif
