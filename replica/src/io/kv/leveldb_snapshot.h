/* leveldb_snapshot: snapshots of a kv that do not use LevelDB's own, which can revive deleted records (leveldb_split.h).
 *
 * An iterator also shows a frozen state, but does not affect compactions. It cannot be shared or cloned, so a snapshot opens
 * a few at its creation, its *pins*, and its readers take turns on them. A pin has no Bloom filter, and steps over every
 * deletion that follows a missing key. Reads therefore use the live database, without a lock, if no later write can have
 * changed their result. Pins keep replaced tables on the disk. Any thread may call these functions. */
#ifndef REPLICA_KV_LEVELDB_SNAPSHOT_H
#define REPLICA_KV_LEVELDB_SNAPSHOT_H

#include "replica/kv.h"
#include "replica/list.h"

#include <pthread.h>

#define LEVELDB_STRIPES 16384 /* A few thousand writes leave most of them untouched. */

/* Returns the error that an open cursor has met, or 0. */
typedef int leveldb_cursor_error_fn(struct replica_kv_cursor *cursor);

struct leveldb_snapshots {
    struct replica_kv *live;
    leveldb_cursor_error_fn *cursor_error;
    pthread_mutex_t
        write_lock; /* Keeps writes away while the pins of a snapshot are opened. It is taken first. */
    pthread_mutex_t list_lock; /* Protects the list and the reference counts. */
    struct replica_list open;  /* the oldest first */
    _Atomic uint64_t epoch;    /* It rises before each write. */
    /* The epoch of the last write, by the hash of the whole key, and by that of its tag and its volume or view. */
    _Atomic uint64_t by_key[LEVELDB_STRIPES], by_owner[LEVELDB_STRIPES];
};

/* The struct must be zeroed. `live` is borrowed. */
void leveldb_snapshot_init(struct leveldb_snapshots *all, struct replica_kv *live,
                           leveldb_cursor_error_fn *cursor_error);
void leveldb_snapshot_close(struct leveldb_snapshots *all);

/* Every write to the database lies between these two calls. */
void leveldb_snapshot_begin_write(struct leveldb_snapshots *all, const struct replica_kv_batch *batch);
void leveldb_snapshot_end_write(struct leveldb_snapshots *all);

/* As replica_kv_snapshot. */
int leveldb_snapshot_new(struct leveldb_snapshots *all, struct replica_kv **ret_snapshot);

/* Begins an epoch, and returns it. Only snapshots from before it can pin the tables that are obsolete now. */
uint64_t leveldb_snapshot_begin_epoch(struct leveldb_snapshots *all);
bool leveldb_snapshot_exists_before(struct leveldb_snapshots *all, uint64_t epoch);

#endif
