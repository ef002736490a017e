/* leveldb_sync: makes the log files of a LevelDB database durable, and remembers how far they are.
 *
 * LevelDB changes log files without syncing the old one, so a sync covers all that exist, the oldest first: a
 * loss of power in between must not keep a later batch without an earlier one.
 *
 * After each sync the file SYNCED in the database's directory tells how long each log file was. This is what
 * tells a batch that was torn by a loss of power, and that nobody was promised, from damage to one that had
 * been made durable (leveldb_tail.h). SYNCED is written after the sync and is not synced itself, since that
 * would double the time of every commit. The kernel is told to write it out at once, and the next sync of
 * anything on that disk makes it durable. So after a loss of power it may be one sync behind, never ahead.
 *
 * LevelDB makes a new MANIFEST each time that it opens a database. SYNCED names the one that it belongs to:
 * an earlier release, which keeps no SYNCED, may have written to the database since. */
#ifndef REPLICA_KV_LEVELDB_SYNC_H
#define REPLICA_KV_LEVELDB_SYNC_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define LEVELDB_LOGS_MAX 16 /* log files that exist at once: the current one and those being compacted */
#define LEVELDB_SYNCED   "SYNCED"

struct leveldb_synced {
    uint64_t manifest; /* the number of the MANIFEST in use then */
    size_t n;
    struct {
        uint64_t number; /* of the log file; they rise */
        uint64_t size;   /* all batches before this offset are durable */
    } logs[LEVELDB_LOGS_MAX];
};

struct leveldb_sync {
    int failed; /* The first error of a sync. The kernel reports a lost write only once, so it is final. */
    pthread_mutex_t lock; /* one sync at a time */
    int directory;        /* the database's; owned */
    int synced;           /* SYNCED, and the lock on it; owned */
    uint64_t manifest;
    size_t n;
    struct leveldb_sync_log {
        uint64_t number;
        uint64_t whole; /* the end of the last whole batch when the latest sync began */
        int fd;
    } logs[LEVELDB_LOGS_MAX]; /* the oldest first */
};

void leveldb_sync_init(struct leveldb_sync *sync);
void leveldb_sync_close(struct leveldb_sync *sync);

/* Opens the directory, and locks SYNCED until the close: whoever else has the database open may be writing
 * what looks torn. LevelDB's own lock cannot be looked at: closing the file would end it if this process
 * holds it. Errors: BUSY, IO, NOSPACE. */
int leveldb_sync_claim(struct leveldb_sync *sync, const char *path);
/* Claimed. Errors: NOTFOUND (it says nothing, as in a database of an earlier release, or is damaged); IO. */
int leveldb_sync_read(const struct leveldb_sync *sync, struct leveldb_synced *ret_synced);
/* Once LevelDB has opened the database, with the MANIFEST of this number. Errors: IO, NOSPACE. */
int leveldb_sync_begin(struct leveldb_sync *sync, uint64_t manifest);

/* Every batch whose write returned before this call began is durable. Any thread. Errors: IO, NOSPACE,
 * CORRUPT (the database was removed). */
int leveldb_sync_all(struct leveldb_sync *sync);

/* Visits the log files of a database's directory, in no order, until visit says something else than 0, which
 * is returned. Errors: IO, NOSPACE. */
int leveldb_sync_each_log(int directory, int (*visit)(void *context, const char *name, uint64_t number),
                          void *context);

#endif
