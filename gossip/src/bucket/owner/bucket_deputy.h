/* An archiver can seem alive and do nothing: its store may have failed, or it may not reach the bucket. The other voters
 * therefore ask it every owner_ms whether it does its duty, and pass it over while it does not. */
#ifndef GOSSIP_SRC_BUCKET_DEPUTY_H
#define GOSSIP_SRC_BUCKET_DEPUTY_H

#include "bucket/bucket.h"

/* Whether this node passes the voter over. volume may be NULL. */
bool bucket_deputy_passes_over(const struct bucket_volume *volume, const struct replica_id *voter);

/* BUCKET_METHOD_DUTY: → nothing; an empty array while this voter's first check of the bucket has not ended; or IO with the
 * reason why it cannot archive. */
bucket_method_fn bucket_deputy_method;
extern const struct bucket_part bucket_deputy_part;

#endif
