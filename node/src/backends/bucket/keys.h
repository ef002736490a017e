/* keys: the bucket keys of this node, and which key an order uses. For the loop's thread.
 *
 *   bucket key (in the file) ─┬─▸ the volume's data key      ──▸ the key of an object below data/
 *                             └─▸ the volume's metadata key  ──▸ the key of any other object
 *
 * Caches get only the data key, so they cannot forge a recovery point. No key depends on the cluster key. */
#ifndef NODE_BUCKET_KEYS_H
#define NODE_BUCKET_KEYS_H

#include "backends/bucket/cipher.h"
#include "backends/store/key_file.h"
#include "gossip/bucket.h"
#include "platform/s3/error.h"

/* Whether the object with that key is encrypted in the order's volume. */
bool node_bucket_keys_covers(const struct gossip_bucket_order *order, const char *key);
/* The bucket key with that id, borrowed from the file. NULL: the file lacks it. */
const uint8_t *node_bucket_keys_by_id(const struct node_key_file *file, const struct replica_id *id);
/* Sets ret_secret if the order needs a key. It borrows from the order. For KEY_ID, only the id is set. Cause: NO_KEY. */
int node_bucket_keys_find(const struct node_key_file *file, const struct gossip_bucket_order *order,
                          struct node_bucket_secret *ret_secret, struct s3_error *ret_error);

#endif
