/* purge_bucket: a voter's durable note of the purges (replica/purge.h) for which the volume's bucket was wiped. Pure. */
#ifndef REPLICA_PURGE_BUCKET_H
#define REPLICA_PURGE_BUCKET_H

#include "replica/volume.h"

/* Identifies what this replica has erased so far. It changes with each purge, and when a late commit is erased. */
struct replica_id replica_purge_bucket_goal(const struct replica_volume *volume);

/* The goal of the last complete wipe; zero: there was none. Errors: CORRUPT, IO, NOMEM. */
int replica_purge_bucket_load(const struct replica_volume *volume, struct replica_id *ret_goal);
void replica_purge_bucket_save(const struct replica_volume *volume, const struct replica_id *goal,
                               struct replica_kv_batch *log);

#endif
