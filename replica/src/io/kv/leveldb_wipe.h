/* leveldb_wipe: makes deleted and overwritten values disappear from the files of a LevelDB database.
 *
 * CompactRange alone does not do that (db/db_impl.cc in LevelDB 1.23):
 *   - It keeps what a snapshot can see. An iterator keeps the old tables, which only a later compaction deletes.
 *   - It rewrites a table of the deepest level only if a higher table overlaps it. A memtable can be written straight to that
 *     level, with a value and its deletion side by side.
 *   - Its request to write out the memtable is lost if it is grouped with the write of another thread.
 *   - It reports no errors.
 *   - It may rewrite a whole level in one compaction. All databases share one background thread, so their writers then stall.
 * So a wipe compacts one *slice* of the keys at a time. It deletes an unused key at each end of the slice, to overlap all of its
 * tables, and checks the result by the numbers of the files. */
#ifndef REPLICA_KV_LEVELDB_WIPE_H
#define REPLICA_KV_LEVELDB_WIPE_H

#include "replica/kv.h"

#include <leveldb/c.h>
#include <pthread.h>

struct leveldb_wipe {
    /* Protects the next three. A wipe starts a new generation, and waits for the snapshots of earlier ones. */
    pthread_mutex_t lock;
    uint64_t generation;
    size_t snapshots, earlier_snapshots;
    /* Of the thread that wipes: */
    uint64_t first_clean; /* Files with lower numbers have to go; 0: it is not known yet. */
    unsigned passes;      /* over all slices, that have ended */
    bool is_rewritten;
    uint8_t position[REPLICA_KV_KEY_MAX]; /* the start of the next slice */
};
void leveldb_wipe_init(struct leveldb_wipe *wipe);
void leveldb_wipe_close(struct leveldb_wipe *wipe);

/* Call the first before a snapshot is created, and the second with its result after the snapshot is released. */
uint64_t leveldb_wipe_add_snapshot(struct leveldb_wipe *wipe);
void leveldb_wipe_remove_snapshot(struct leveldb_wipe *wipe, uint64_t generation);

/* As in replica/kv_leveldb.h. kv, db and directory are the same database, and are borrowed. */
void leveldb_wipe_begin(struct leveldb_wipe *wipe);
int leveldb_wipe_continue(struct leveldb_wipe *wipe, struct replica_kv *kv, leveldb_t *db, int directory);

#endif
