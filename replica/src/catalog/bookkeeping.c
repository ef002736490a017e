#include "replica/bookkeeping.h"

#include "catalog/catalog.h"
#include "volume/volume.h"

#include <string.h>

int catalog_count_entries(const struct replica_volume *volume, size_t *reads, uint64_t *ret_n)
{
    static const char *const DIRECTORIES[] = {CATALOG_OBJECTS, CATALOG_LOCATIONS, CATALOG_RETIRED};
    uint64_t all = 0;
    for (size_t i = 0; i < sizeof DIRECTORIES / sizeof DIRECTORIES[0]; i++) {
        const struct replica_path directory = {DIRECTORIES[i], strlen(DIRECTORIES[i])};
        uint64_t n;
        const int rv = replica_map_children(&volume->map, directory, volume->state.applied_seq, &n);
        ++*reads;
        if (rv != 0)
            return rv;
        all += n;
    }
    *ret_n = all;
    return 0;
}

uint64_t replica_bookkeeping_inodes_without(const struct replica_volume *volume)
{
    const uint64_t inodes = volume->state.totals.inodes;
    size_t reads = 0;
    uint64_t n;
    return !volume->state.map_lost && catalog_count_entries(volume, &reads, &n) == 0 && n <= inodes
               ? inodes - n
               : inodes;
}

uint64_t replica_bookkeeping_last_commit_seq(const struct replica_volume *volume)
{
    const uint64_t applied_seq = volume->state.applied_seq;
    return volume->catalog_run.last_seq == applied_seq ? volume->catalog_run.after_seq : applied_seq;
}
