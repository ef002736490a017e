#include "replica/bookkeeping.h"

#include "metadata/catalog/catalog.h"
#include "metadata/volume/volume.h"
#include "replica/catalog_lock.h"
#include "replica/origin.h"

#include <string.h>

int bookkeeping_count_entries(const struct replica_volume *volume, size_t *reads, uint64_t *ret_n)
{
    static const char *const DIRECTORIES[] = {CATALOG_OBJECTS, CATALOG_LOCATIONS,     CATALOG_RETIRED,
                                              CATALOG_LOST,    REPLICA_CATALOG_LOCKS, REPLICA_PURGE_RECORDS};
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
    struct replica_origin_listing listing;
    const int rv = replica_origin_listing(&volume->map, volume->state.applied_seq, &listing);
    if (rv == 0)
        *ret_n = all + (listing.stamp.hlc != 0);
    return rv;
}

uint64_t replica_bookkeeping_inodes_without(const struct replica_volume *volume)
{
    const uint64_t inodes = volume->state.totals.inodes;
    size_t reads = 0;
    uint64_t n;
    return !volume->state.map_lost && bookkeeping_count_entries(volume, &reads, &n) == 0 && n <= inodes
               ? inodes - n
               : inodes;
}

void volume_bookkeeping_note(struct replica_volume *volume, const struct replica_delta *delta)
{
    struct volume_bookkeeping *known = &volume->bookkeeping;
    const uint64_t seq = volume->state.applied_seq;
    uint8_t *byte = &known->is_catalog[seq % VOLUME_BOOKKEEPING_PLACES / 8];
    const uint8_t bit = (uint8_t)(1u << seq % 8);
    if (known->known_seq != seq - 1)
        *known = (struct volume_bookkeeping){.last_commit_seq = seq - 1};
    known->known_seq = seq;
    if (delta->tag.action == REPLICA_TAG_CATALOG) {
        *byte |= bit;
        return;
    }
    *byte &= (uint8_t)~bit;
    known->last_commit_seq = seq;
    volume->state.last_commit_ms = delta->time_ms;
}

uint64_t replica_bookkeeping_last_commit_seq(const struct replica_volume *volume)
{
    const uint64_t applied_seq = volume->state.applied_seq;
    return volume->bookkeeping.known_seq == applied_seq ? volume->bookkeeping.last_commit_seq : applied_seq;
}

uint64_t replica_bookkeeping_commits_since(const struct replica_volume *volume, uint64_t apply_seq)
{
    const struct volume_bookkeeping *known = &volume->bookkeeping;
    const uint64_t last_seq = replica_bookkeeping_last_commit_seq(volume);
    uint64_t n = last_seq > apply_seq ? last_seq - apply_seq : 0;
    if (known->known_seq != volume->state.applied_seq)
        return n;
    for (uint64_t seq = last_seq; seq > apply_seq && known->known_seq - seq < VOLUME_BOOKKEEPING_PLACES;
         seq--)
        n -= known->is_catalog[seq % VOLUME_BOOKKEEPING_PLACES / 8] >> seq % 8 & 1u;
    return n;
}
