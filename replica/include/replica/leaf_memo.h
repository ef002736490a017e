/* leaf_memo: keeps the leaf ids of chunks that were written on this node, until their upload needs them.
 *
 * A chunk's id is the hash of its leaf ids, so these are a by-product of hashing it. An object has them
 * in its head (replica/object_head.h). Without the memo, an upload would have to hash each chunk again.
 *
 * The key is the chunk's id, so an entry is never out of date, whatever happens to the file. The memo is only
 * in memory, and may forget any entry. Part of the file back end. Any thread may call every function. */
#ifndef REPLICA_LEAF_MEMO_H
#define REPLICA_LEAF_MEMO_H

#include "replica/contents.h"
#include "replica/leaf_ids.h"

struct replica_leaf_memo;

/* Errors: NOMEM. */
int replica_leaf_memo_new(struct replica_leaf_memo **ret_memo);
void replica_leaf_memo_destroy(struct replica_leaf_memo **memo);                   /* *memo may be NULL */
struct replica_leaf_memo *replica_leaf_memo_of(struct replica_contents *contents); /* borrowed */

/* As replica_merkle_chunk, and remembers the leaf ids. ret_leaves is NULL unless an upload takes them now. */
void replica_leaf_memo_hash(struct replica_leaf_memo *memo, const void *data, size_t n,
                            struct replica_hash *ret_id, struct replica_leaf_ids *ret_leaves);
/* False: the memo does not have the chunk with that id. */
bool replica_leaf_memo_find(struct replica_leaf_memo *memo, const struct replica_hash *id,
                            struct replica_leaf_ids *ret_leaves);

#endif
