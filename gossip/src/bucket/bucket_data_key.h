/* The data key of an encrypted volume, on nodes that are not its voters.
 *
 *   DATA_KEY   nothing → the key
 *
 * The shell of a voter derives the key from its key file. Any other node asks the voters when its first order needs the
 * key, and keeps it in memory while the volume is attached. The registry never has a secret. */
#ifndef GOSSIP_SRC_BUCKET_DATA_KEY_H
#define GOSSIP_SRC_BUCKET_DATA_KEY_H

#include "bucket/bucket.h"

extern const struct bucket_part bucket_data_key_part;

/* Takes an order that has its token, and passes it to the shell, with the data key if it needs that. If no voter supplies
 * the key, the order's call fails. Errors: NOMEM. */
int bucket_data_key_send_order(struct gossip_bucket *bucket, struct gossip_bucket_order *order);
/* BUCKET_METHOD_DATA_KEY */
bucket_method_fn bucket_data_key_serve;

/* Whether the volume's bucket is encrypted. A request for a presigned URL says so, because a voter of 0.7 refuses it otherwise. */
bool bucket_data_key_is_needed(const struct gossip_bucket *bucket, const struct replica_id *volume);

#endif
