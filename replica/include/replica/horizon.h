/* horizon: how far back a volume's history can be restored.
 *
 * A node may still have the record of an old version after the voters have deleted its data. A horizon says which
 * versions these are. It consists of stamps, because nodes apply concurrent commits in different orders: a version is
 * beyond the horizon if the version that replaced it is stamped at or below it. Pure. */
#ifndef REPLICA_HORIZON_H
#define REPLICA_HORIZON_H

#include "replica/volume.h"

struct replica_horizon {
    uint64_t expired_hlc;   /* applies to all versions */
    uint64_t freed_hlc;     /* at least expired_hlc; does not apply to lost versions (replica/reclaim.h) */
    uint64_t history_bytes; /* the size of the history that is left */
};

/* The horizon of the data on this store, which a voter reports to other nodes. */
struct replica_horizon replica_volume_horizon_own(const struct replica_volume *volume);
/* This voter has fetched only the current state of the volume, so it may lack the data of all history so far. */
void replica_volume_horizon_skip_history(struct replica_volume *volume, struct replica_kv_batch *log);
/* The volume's highest hlc when that last happened; 0: never. */
uint64_t replica_volume_horizon_skipped(const struct replica_volume *volume);
/* Records what the voters have reported, until the next report or restart. It also moves replica_volume_whole_from.
 * Errors: CORRUPT, IO, NOMEM. */
int replica_volume_horizon_adopt(struct replica_volume *volume, struct replica_horizon voters, size_t *reads);

/* The horizon as far as this node knows it. The tree that consists of all commits up to a stamp has all its data if that
 * stamp's hlc is at least freed_hlc. */
struct replica_horizon replica_volume_horizon(const struct replica_volume *volume);
/* Whether a version that a walk of the history has returned can still be restored. Errors: CORRUPT, IO, NOMEM. */
int replica_volume_horizon_keeps(const struct replica_volume *volume, const struct replica_version *version,
                                 bool *ret_keeps);
/* Whether an image has skipped commits that have not expired yet. A walk of the history then misses their versions. */
bool replica_volume_horizon_lacks_versions(const struct replica_volume *volume);

#endif
