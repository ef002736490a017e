/* journal: recognizes SQLite's journals by their names. A database is only consistent with its journal of the
 * same instant, so a commit must not leave out a change of either. Pure. */
#ifndef REPLICA_JOURNAL_H
#define REPLICA_JOURNAL_H

#include "replica/path.h"

/* Returns the length of the database's path, with which `path` begins, or 0 if `path` is no journal. */
size_t replica_journal_database_size(struct replica_path path);

#endif
