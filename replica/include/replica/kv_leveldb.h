/* The LevelDB back end of kv. Not pure.
 *
 * write applies a batch without a sync; sync makes durable every log file that existed when it began: LevelDB
 * switches log files without syncing the old one, so its own sync=true on a later, empty write would not
 * cover them. After a loss of power the database has every batch that a sync covered, and of the others a
 * prefix: what was torn is dropped when it is opened. Damage to what a sync had covered is CORRUPT. */
#ifndef REPLICA_KV_LEVELDB_H
#define REPLICA_KV_LEVELDB_H

#include "replica/kv.h"
#include "replica/space_reserve.h"

struct replica_kv_leveldb_options {
    const char *path;         /* a directory, made if absent; borrowed for the call */
    size_t write_buffer_size; /* bytes before a memtable is written out */
    size_t cache_size;        /* bytes of block cache */
    int open_files_max;       /* descriptors LevelDB may keep */
    bool short_lived;         /* most records go soon: compressing them is not worth the time */
    const struct replica_space_reserve *reserve; /* borrowed, outlives the database; may be NULL */
};

/* Opens or creates. ret_message (may be NULL) receives a malloc'ed text on failure, returned to the caller.
 * Errors: BUSY (another process holds it), CORRUPT, IO, NOSPACE, NOMEM. */
int replica_kv_leveldb_open(const struct replica_kv_leveldb_options *options, struct replica_kv **ret_kv,
                            char **ret_message);

/* What opening it left out: batches that were being written when the power was lost, or the process ended.
 * No sync had covered them. */
struct replica_kv_leveldb_dropped {
    uint64_t log;   /* the number of the log file that was cut; later ones were removed */
    uint64_t at;    /* where */
    uint64_t bytes; /* 0: nothing was dropped */
};
const struct replica_kv_leveldb_dropped *replica_kv_leveldb_dropped(const struct replica_kv *kv);

/* Bytes of memory in its memtables and its block cache: they fill up with use, to twice write_buffer_size and
 * to cache_size. Any thread. */
uint64_t replica_kv_leveldb_memory(const struct replica_kv *kv);

/* Compacts a database that is smaller than its write buffer, if enough was written since the last compaction. LevelDB keeps
 * every overwritten and deleted record, in memory and in its log file, until the buffer is full, which takes hours under a
 * light load. A call may rewrite the whole database, so call it only every few minutes. Any thread. */
void replica_kv_leveldb_tidy(struct replica_kv *kv);

/* Makes all that can be read durable, even after a write has failed. Any thread. Errors: those of this or an earlier sync. */
int replica_kv_leveldb_sync_readable(struct replica_kv *kv);

/* Whether a call on it has met damage since it was opened. Any thread. */
bool replica_kv_leveldb_is_damaged(const struct replica_kv *kv);

/* A *wipe* durably removes from the database's files every value that was deleted or overwritten before its beginning. The
 * MANIFEST may still quote keys. A wipe rewrites all tables, while other threads may use the database. Keys of
 * REPLICA_KV_KEY_MAX bytes are reserved for it. One thread wipes at a time.
 *
 * Each call continues for a bounded time, and returns 1 until the wipe is complete. Errors: AGAIN (a snapshot or a cursor
 * pins old tables: continue later), BUSY (concurrent writes have spoilt several attempts: begin again), NOSPACE, CORRUPT, IO,
 * NOMEM. */
void replica_kv_leveldb_begin_wipe(struct replica_kv *kv);
int replica_kv_leveldb_continue_wipe(struct replica_kv *kv);

#endif
