#include "replica/space.h"

#include "replica/disk.h"
#include "replica/mutant.h"
#include "replica/number.h"

#define RESERVES_TO_RECOVER 2 /* With this many times its size free, the reserve can be made. */
/* The headroom is this part of the space that contents may take on the disk … */
#define HEADROOM_PART 16
#define HEADROOM_MAX  (1024 * REPLICA_SPACE_UNIT) /* … and at most what a fast writer writes in a second. */
/* Eviction keeps this many inodes free, but at most this part of all inodes. */
#define INODES_KEPT      64
#define INODES_KEPT_PART 4
/* Releasing bytes may wait for the next sync up to this part of the capacity. */
#define RELEASING_PART 16

/* At the critical level, eviction aims at the free space that ends that level. */
static uint64_t data_floor(const struct replica_space *space)
{
    if (REPLICA_MUTANT(GRANT_THE_FLOOR))
        return 0;
    return space->level == REPLICA_SPACE_CRITICAL
               ? replica_max(space->floor, RESERVES_TO_RECOVER * space->reserve)
               : space->floor;
}

static uint64_t floor_of(const struct replica_space *space, enum replica_space_class class)
{
    return class == REPLICA_SPACE_LOG ? space->reserve / 2 : data_floor(space);
}

uint64_t replica_space_held(const struct replica_space *space)
{
    return space->stored + space->reserved;
}

uint64_t replica_space_spare(const struct replica_space *space)
{
    return replica_excess(space->available, data_floor(space));
}

/* Inodes */

static uint64_t lacking_inodes(const struct replica_space *space)
{
    const uint64_t kept =
        replica_min(INODES_KEPT, REPLICA_DISK_INODES_MIN + space->inodes / INODES_KEPT_PART);
    return space->inodes == 0 ? 0 : replica_excess(kept, space->free_inodes);
}

bool replica_space_is_low_on_inodes(const struct replica_space *space)
{
    return lacking_inodes(space) > 0;
}

bool replica_space_is_out_of_inodes(const struct replica_space *space)
{
    return space->inodes > 0 && space->free_inodes < REPLICA_DISK_INODES_MIN;
}

/* The estimate is one content of average size for each inode. Small contents share a file, so it may be too low; then the
 * next round evicts more. */
static uint64_t bytes_for_inodes(const struct replica_space *space)
{
    const uint64_t on_disk = space->stored - space->writing,
                   average = replica_max(REPLICA_SPACE_UNIT, on_disk / (space->contents + 1));
    return replica_min(on_disk, replica_excess(lacking_inodes(space) * average, space->releasing));
}

/* Claims */

/* The log cannot wait for a sync, so it does not count on releasing bytes. */
uint64_t replica_space_lacking_disk(const struct replica_space *space, enum replica_space_class class,
                                    uint64_t bytes)
{
    return replica_excess(floor_of(space, class) + bytes,
                          space->available + (class == REPLICA_SPACE_LOG ? 0 : space->releasing));
}

uint64_t replica_space_lacking_capacity(const struct replica_space *space, enum replica_space_class class,
                                        uint64_t bytes)
{
    const bool counts = class == REPLICA_SPACE_CACHE || (class == REPLICA_SPACE_COMMIT && !space->is_cache);
    return counts && space->capacity > 0 ? replica_excess(replica_space_held(space) + bytes, space->capacity)
                                         : 0;
}

uint64_t replica_space_lacking_to_reserve(const struct replica_space *space, uint64_t bytes)
{
    const uint64_t promised = REPLICA_MUTANT(RESERVE_TWICE) ? 0 : space->reserved + space->copying;
    return replica_max(replica_space_lacking_disk(space, REPLICA_SPACE_CACHE, promised + bytes),
                       replica_space_lacking_capacity(space, REPLICA_SPACE_CACHE, bytes));
}

uint64_t replica_space_lacking(const struct replica_space *space, const struct replica_space_claim *claim,
                               uint64_t headroom)
{
    const uint64_t of_disk = replica_space_lacking_disk(space, claim->class, claim->disk_bytes),
                   of_capacity =
                       claim->capacity_bytes > 0
                           ? replica_space_lacking_capacity(space, claim->class, claim->capacity_bytes)
                           : 0,
                   of_inodes = replica_space_is_out_of_inodes(space) ? bytes_for_inodes(space) : 0;
    return replica_max(of_disk > 0 ? of_disk + headroom : 0, replica_max(of_capacity, of_inodes));
}

bool replica_space_should_reclaim(const struct replica_space *space, enum replica_space_class class,
                                  uint64_t bytes)
{
    return space->releasing > 0 &&
           (space->available < floor_of(space, class) + bytes ||
            (space->capacity > 0 && space->releasing > space->capacity / RELEASING_PART));
}

bool replica_space_needs_sync(const struct replica_space *space)
{
    return (space->level == REPLICA_SPACE_CRITICAL && space->available < data_floor(space)) ||
           (replica_space_is_out_of_inodes(space) && space->releasing > 0);
}

/* Levels */

bool replica_space_can_make_reserve(const struct replica_space *space)
{
    return space->available >= RESERVES_TO_RECOVER * space->reserve;
}

enum replica_space_level replica_space_next_level(const struct replica_space *space, bool was_released)
{
    if (space->level == REPLICA_SPACE_CRITICAL)
        return space->available >= data_floor(space) ? REPLICA_SPACE_NORMAL : REPLICA_SPACE_CRITICAL;
    if (was_released || replica_space_lacking_disk(space, REPLICA_SPACE_LOG, 0) > 0)
        return REPLICA_SPACE_CRITICAL;
    return replica_space_lacking_disk(space, REPLICA_SPACE_DRAFT, 0) > 0 ? REPLICA_SPACE_LOW
                                                                         : REPLICA_SPACE_NORMAL;
}

/* Limits */

uint64_t replica_space_disk_limit(const struct replica_space *space)
{
    return replica_excess(space->stored - space->writing + space->available + space->releasing,
                          data_floor(space));
}

static uint64_t within_capacity(const struct replica_space *space, uint64_t bytes)
{
    return space->capacity > 0 ? replica_min(space->capacity, bytes) : bytes;
}

uint64_t replica_space_limit(const struct replica_space *space)
{
    return within_capacity(space, replica_space_disk_limit(space));
}

/* With a low floor, cached data alone would lead to the critical level without the second term. */
uint64_t replica_space_headroom(const struct replica_space *space)
{
    return replica_min(replica_space_disk_limit(space) / HEADROOM_PART, HEADROOM_MAX) +
           replica_excess(space->reserve, data_floor(space));
}

uint64_t replica_space_target(const struct replica_space *space)
{
    const uint64_t target = within_capacity(
        space, replica_excess(replica_space_disk_limit(space), replica_space_headroom(space)));
    return replica_space_is_low_on_inodes(space)
               ? replica_min(target, replica_space_held(space) - bytes_for_inodes(space))
               : target;
}
