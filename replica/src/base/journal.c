#include "replica/journal.h"

#include <assert.h>
#include <string.h>

#define INDEX_SUFFIX  "-shm"
#define DUCKDB_SUFFIX ".wal"

/* Returns the length of the path before the suffix, or 0. */
static size_t size_before(struct replica_path path, const char *suffix)
{
    const size_t n = strlen(suffix);
    return path.size > n && memcmp(path.text + path.size - n, suffix, n) == 0 ? path.size - n : 0;
}

size_t replica_journal_database_size(struct replica_path path)
{
    return size_before(path, DUCKDB_SUFFIX) > 0 ? 0 : replica_journal_owner_size(path);
}

const char *replica_journal_suffix(size_t kind)
{
    static const char SUFFIXES[REPLICA_JOURNAL_KINDS][REPLICA_JOURNAL_SUFFIX_MAX + 1] = {"-journal", "-wal",
                                                                                         DUCKDB_SUFFIX};
    assert(kind < REPLICA_JOURNAL_KINDS);
    return SUFFIXES[kind];
}

bool replica_journal_is_index(struct replica_path path)
{
    return size_before(path, INDEX_SUFFIX) > 0;
}

size_t replica_journal_owner_size(struct replica_path path)
{
    size_t size = size_before(path, INDEX_SUFFIX);

    for (size_t kind = 0; kind < REPLICA_JOURNAL_KINDS && size == 0; kind++)
        size = size_before(path, replica_journal_suffix(kind));
    return size;
}
