/* tag_kv: a map's kv in which each generation of replica/tag_store.h looks like a copied tree.
 *
 * Only a seek to the root of a generation, or to a key below it, enters that tree. A scan of the whole map therefore sees
 * the stored entries alone. The tree has only versions, and no counts or references. It is meaningful only at the places
 * at which its root is live. Paths of other generations appear as tombstones, which bounds the work of each move. Pure. */
#ifndef REPLICA_TAG_KV_H
#define REPLICA_TAG_KV_H

#include "replica/kv.h"

/* It passes gets and writes on, and has neither sync nor snapshot. Caller-owned, and needs no closing. */
struct replica_tag_kv {
    struct replica_kv kv;
    struct replica_kv *map; /* borrowed */
};
/* Returns &tags->kv. */
struct replica_kv *replica_tag_kv_init(struct replica_tag_kv *tags, struct replica_kv *map);
/* The `map` of a kv that replica_tag_kv_init has returned. */
struct replica_kv *replica_tag_kv_base(const struct replica_kv *kv);

#endif
