/* leveldb_wipe: makes deleted and overwritten values disappear from the files of a LevelDB database.
 *
 * CompactRange alone does not do that (db/db_impl.cc in LevelDB 1.23):
 *   - An iterator or a snapshot keeps the old tables, which only a later compaction deletes.
 *   - It rewrites a table of the deepest level only if a higher table overlaps it. A memtable can be written straight to that
 *     level, with a value and its deletion side by side.
 *   - Its request to write out the memtable is lost if it is grouped with the write of another thread.
 *   - It reports no errors.
 *   - It may rewrite a whole level in one compaction. All databases share one background thread, so their writers then stall.
 * So a wipe compacts one *slice* of the keys at a time. It writes an unused key, a *bound*, at each end of the slice, to overlap
 * all of its tables, and checks the result by the numbers of the files. */
#ifndef REPLICA_KV_LEVELDB_WIPE_H
#define REPLICA_KV_LEVELDB_WIPE_H

#include "io/kv/leveldb_snapshot.h"

#include <leveldb/c.h>

#define LEVELDB_BOUND_SIZE REPLICA_KV_KEY_MAX /* No record has such a key, and cursors skip it. */

/* A zeroed struct is a wipe at its beginning. */
struct leveldb_wipe {
    uint64_t first_clean;                 /* Files with lower numbers have to go; 0: it is not known yet. */
    unsigned passes;                      /* over all slices, that have ended */
    uint64_t rewritten_epoch;             /* of the snapshots; 0: old tables are still in use */
    uint8_t position[REPLICA_KV_KEY_MAX]; /* the start of the next slice */
};

/* As in replica/kv_leveldb.h. The last three belong to one database, and are borrowed. */
int leveldb_wipe_continue(struct leveldb_wipe *wipe, struct leveldb_snapshots *snapshots, leveldb_t *db,
                          int directory);

#endif
