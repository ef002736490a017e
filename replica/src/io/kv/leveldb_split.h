/* leveldb_split: protects the stores of earlier releases from a defect of LevelDB 1.23.
 *
 * A compaction keeps both a deletion and the old value while one of LevelDB's snapshots can see that value. If a table ends
 * between the two, the key is *split*. A later compaction can take the first table alone and drop the deletion, which revives
 * the value. A second deletion overlaps both tables, and so removes the value for good. */
#ifndef REPLICA_KV_LEVELDB_SPLIT_H
#define REPLICA_KV_LEVELDB_SPLIT_H

#include "replica/kv.h"

/* Adds to the batch a deletion of each split key that has no value now. `tables` is the property leveldb.sstables, and is
 * overwritten. Errors: CORRUPT, IO, NOMEM. */
int leveldb_split_find(struct replica_kv *kv, char *tables, struct replica_kv_batch *repairs);

#endif
