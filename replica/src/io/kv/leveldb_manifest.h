/* leveldb_manifest: which log file a LevelDB database goes on from, as its MANIFEST says.
 *
 * LevelDB looks for the tables that its MANIFEST names, but not for that log file. So it takes an older
 * MANIFEST among newer files for whole: what was written out as tables since is not read, and removed. It
 * lets go of a file only once a MANIFEST that does without it is synced: while they belong together, all that
 * the MANIFEST names is there.
 *
 * The same rule tells what a loss of power does to the last record of a MANIFEST, which LevelDB refuses as
 * damage. If everything that the records before it name is still there, that record had never been synced,
 * and the database is whole without it. */
#ifndef REPLICA_KV_LEVELDB_MANIFEST_H
#define REPLICA_KV_LEVELDB_MANIFEST_H

#include <stdbool.h>
#include <stdint.h>

#define LEVELDB_NAME_MAX 64

struct leveldb_manifest {
    char name[LEVELDB_NAME_MAX]; /* "": there is none, as in a new database */
    uint64_t number;             /* in its name */
    uint64_t log;                /* 0: it names none */
    uint64_t end;                /* of its last whole record … */
    uint64_t size;               /* … beyond which there is more, if it is torn */
};

/* Reads the MANIFEST open as fd (borrowed) as far as its records are whole. Errors: IO, NOMEM. */
int leveldb_manifest_read(int fd, struct leveldb_manifest *ret_manifest);

/* Finds and reads that of the database in this directory, and looks for its log file. What else is damaged
 * is LevelDB's to say. Errors: CORRUPT (the log file is missing), IO, NOMEM. */
int leveldb_manifest_check(int directory, struct leveldb_manifest *ret_manifest);

/* Leaves out the torn end, if there is one, for LevelDB to try. Errors: IO, NOSPACE. */
int leveldb_manifest_shorten(int directory, const struct leveldb_manifest *manifest);
/* After LevelDB has tried: if it found the database whole, the torn end goes; else it is put back. So is one
 * that a start had left out that was then cut off. */
void leveldb_manifest_settle(int directory, const struct leveldb_manifest *manifest, bool whole);

#endif
