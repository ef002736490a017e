/* journal: recognizes SQLite's journals by their names. A database is only consistent with its journal of the
 * same instant, so a commit must not leave out a change of either. Pure. */
#ifndef REPLICA_JOURNAL_H
#define REPLICA_JOURNAL_H

#include "replica/path.h"

/* Returns the length of the database's path, with which `path` begins, or 0 if `path` is no journal. */
size_t replica_journal_database_size(struct replica_path path);

/* The journals that have data of their database, including that of DuckDB. */
#define REPLICA_JOURNAL_KINDS      3
#define REPLICA_JOURNAL_SUFFIX_MAX 8
const char *replica_journal_suffix(size_t kind);
/* Whether the path is that of SQLite's index of its write-ahead log, which SQLite rebuilds when it opens a database. */
bool replica_journal_is_index(struct replica_path path);
/* As replica_journal_database_size, for all these files. */
size_t replica_journal_owner_size(struct replica_path path);

#endif
