#include "replica/journal.h"

#include <string.h>

size_t replica_journal_database_size(struct replica_path path)
{
    static const char *const SUFFIXES[] = {"-journal", "-wal", "-shm"};

    for (size_t i = 0; i < sizeof SUFFIXES / sizeof SUFFIXES[0]; i++) {
        const size_t n = strlen(SUFFIXES[i]);
        if (path.size > n && memcmp(path.text + path.size - n, SUFFIXES[i], n) == 0)
            return path.size - n;
    }
    return 0;
}
