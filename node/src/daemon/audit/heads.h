/* The heads that a voter keeps of the nodes' audit logs, in its log database (docs/internals/storage-format.md).
 *
 * A stored head is never replaced, so a node that rewrites its log cannot make the voter forget the old chain.
 * Errors: IO, CORRUPT, NOMEM. */
#ifndef NODE_AUDIT_HEADS_H
#define NODE_AUDIT_HEADS_H

#include "daemon/audit/line.h"
#include "replica/kv.h"

#define AUDIT_HEADS_PAGE 1000 /* items in one answer, which takes the loop about a millisecond */
#define AUDIT_HEAD_SIZE  (8 + REPLICA_HASH_SIZE + 8) /* in a page: seq u64, hash, time u64 */

struct audit_heads_entry {
    struct replica_id store;
    const char *node;
    struct audit_head head;
    uint64_t time_ms; /* by the voter's clock */
};
int audit_heads_add(struct replica_kv *kv, const struct audit_heads_entry *entry,
                    struct replica_kv_batch *batch);
/* Deletes a page of the heads that arrived before before_ms, and forgets the stores that have no others. Each call continues after
 * the store *position, and advances it in a circle. */
int audit_heads_expire(struct replica_kv *kv, uint64_t before_ms, struct replica_id *position,
                       struct replica_kv_batch *batch);

/* These append the results of the API methods audit.heads and audit.nodes. */
int audit_heads_pack_page(struct replica_kv *kv, const struct replica_id *store, uint64_t after,
                          uint32_t keep_days, struct replica_buffer *out);
int audit_heads_pack_nodes(struct replica_kv *kv, const struct replica_id *after, struct replica_buffer *out);

#endif
