/* leveldb_tail: the end of a database's log files after a loss of power.
 *
 * Pages reach a disk in any order, so what no sync had covered may be torn: cut off, full of zeros, or
 * without its beginning. LevelDB refuses some of this as damage, and passes over the rest in silence, keeping
 * later batches without earlier ones. So before LevelDB opens a database its log files are read through, and
 * cut after the last batch before which none is missing. SYNCED (leveldb_sync.h) proves that nobody was
 * promised what is dropped. */
#ifndef REPLICA_KV_LEVELDB_TAIL_H
#define REPLICA_KV_LEVELDB_TAIL_H

#include "io/kv/leveldb_manifest.h"
#include "io/kv/leveldb_sync.h"
#include "replica/kv_leveldb.h"

/* The database is claimed, and not open. Does nothing where no SYNCED belongs to this MANIFEST. Errors:
 * CORRUPT (what is damaged or missing had been synced; nothing is changed), IO, NOMEM. */
int leveldb_tail_mend(const struct leveldb_sync *sync, const struct leveldb_manifest *manifest,
                      struct replica_kv_leveldb_dropped *ret_dropped);

#endif
