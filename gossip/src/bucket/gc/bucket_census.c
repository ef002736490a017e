#include "bucket/gc/bucket_census.h"

#include "bucket/write/bucket_register.h"
#include "replica/hlc.h"

#include <stdlib.h>

/* With less than this share in use an object is sparse, and sparse objects are repacked once their waste exceeds
 * WASTE_PERCENT of all data in use. The bucket thus holds at most 1 / 0.85 + 0.1 = 1.28 times that data. */
#define USED_PERCENT  85
#define WASTE_PERCENT 10
/* Objects below 1/16 of the usual size are merged once there are so many, because each costs readers a request. */
#define SMALL_SHARE 16
#define SMALL_MIN   64

void bucket_census_clear(struct bucket_census *census)
{
    replica_set_close(&census->tallies);
}

/* The table */

struct bucket_tally *bucket_census_find(const struct bucket_census *census, const struct replica_id *id)
{
    return replica_set_find(&census->tallies, id);
}

int bucket_census_add(struct bucket_census *census, const struct replica_id *id,
                      struct bucket_tally **ret_tally)
{
    const uint64_t shard =
        census->digits == 0 ? 0 : replica_u64_decode(id->bytes) >> (64 - 4 * census->digits);
    struct bucket_tally *tally = bucket_census_find(census, id);
    if (tally == NULL && shard == census->shard && !replica_id_is_zero(id)) {
        if (census->tallies.n == BUCKET_CENSUS_MAX)
            return REPLICA_E_TOOBIG;
        tally = REPLICA_SET_ADD(&census->tallies, struct bucket_tally, id);
        if (tally == NULL)
            return REPLICA_E_NOMEM;
    }
    *ret_tally = tally;
    return 0;
}

struct bucket_tally *bucket_census_find_content(const struct bucket_census *census,
                                                const struct bucket_group *group)
{
    const struct replica_id id = replica_catalog_content_id(&group->locations[0].extent.content);
    return bucket_census_find(census, &id);
}

struct bucket_tally *bucket_census_find_part(const struct bucket_census *census,
                                             const struct replica_location *location, uint32_t part)
{
    const struct replica_id object = replica_catalog_part(location, part).object;
    return bucket_census_find(census, &object);
}

/* The catalog is scanned before the bucket is listed, so a new object does not seem to be missing. */
bool bucket_census_is_missing(const struct bucket_census *census, const struct replica_location *location)
{
    for (uint32_t part = 0; part < replica_catalog_parts(location); part++) {
        const struct bucket_tally *tally = bucket_census_find_part(census, location, part);
        if (tally != NULL && tally->is_registered && !tally->is_listed)
            return true;
    }
    return false;
}

/* Counting */

/* Verified locations come first. The object breaks ties, so that all contents of duplicate packs prefer the same pack. */
static int compare_preference(const void *a, const void *b)
{
    const struct replica_location *x = a, *y = b;
    int order = replica_id_compare(&x->claimant, &y->claimant);
    if (order == 0)
        order = (x->extent.first > y->extent.first) - (x->extent.first < y->extent.first);
    return order != 0 ? order : replica_id_compare(&x->object, &y->object);
}

static void mark_slots(uint8_t *marks, const struct replica_extent *extent)
{
    memset(marks + extent->first, 1, extent->count);
}

static bool is_usable(const struct bucket_census *census, const struct replica_location *location)
{
    return !location->is_retired && !bucket_census_is_missing(census, location);
}

static void count_location(struct bucket_census *census, const struct replica_location *location,
                           bool is_used)
{
    for (uint32_t part = 0; part < replica_catalog_parts(location); part++) {
        struct bucket_tally *tally = bucket_census_find_part(census, location, part);
        if (tally == NULL)
            continue;
        tally->has_locations = true;
        tally->used_n += is_used;
        tally->used_bytes += is_used ? bucket_usage_moved_bytes(location, part) : 0;
    }
}

/* Chooses a location for the first unmarked slot of `from`: that of the same claimant which reaches furthest. This greedy rule
 * covers the content with the fewest locations, even if its copies are split at different slots. NULL: `from` adds nothing. */
static const struct replica_location *choose(const struct bucket_census *census, const uint8_t *marks,
                                             const struct replica_location *from,
                                             const struct replica_location *end)
{
    const uint8_t *gap = memchr(marks + from->extent.first, 0, from->extent.count);
    const struct replica_location *best = from;
    if (gap == NULL || !is_usable(census, from))
        return NULL;
    for (const struct replica_location *at = from + 1;
         at < end && marks + at->extent.first <= gap && replica_id_equal(&at->claimant, &from->claimant);
         at++)
        if (at->extent.first + at->extent.count > best->extent.first + best->extent.count &&
            is_usable(census, at))
            best = at;
    return best;
}

static int count_cover(struct bucket_census *census, struct bucket_group *group)
{
    const struct replica_location *const end = group->locations + group->n;
    uint8_t *marks = calloc(replica_extent_slots(group->locations[0].extent.content.length), 1);
    if (marks == NULL)
        return REPLICA_E_NOMEM;
    qsort(group->locations, group->n, sizeof group->locations[0], compare_preference);
    for (const struct replica_location *at = group->locations; at < end; at++) {
        const struct replica_location *chosen = choose(census, marks, at, end);
        count_location(census, at, false);
        if (chosen != NULL) {
            mark_slots(marks, &chosen->extent);
            count_location(census, chosen, true);
        }
    }
    free(marks);
    return 0;
}

static int count_objects(struct bucket_census *census, struct bucket_group *group, bool is_referenced)
{
    if (is_referenced && group->n > 1)
        return count_cover(census, group);
    for (size_t i = 0; i < group->n; i++)
        count_location(census, &group->locations[i],
                       is_referenced && is_usable(census, &group->locations[i]));
    return 0;
}

/* A content with a single location has inherited nothing, and that location goes with its object. */
static int count_content(struct bucket_census *census, const struct bucket_group *group, bool is_referenced,
                         uint64_t young_ms)
{
    const struct replica_content_id *content = &group->locations[0].extent.content;
    const struct replica_id id = replica_catalog_content_id(content);
    struct bucket_tally *tally = bucket_census_find(census, &id);
    bool is_garbage = !is_referenced && group->n > 1 && replica_extent_slots(content->length) > 1;
    for (size_t i = 0; i < group->n; i++) {
        const uint64_t hlc = group->locations[i].stamp.hlc;
        is_garbage = is_garbage && replica_hlc_to_ms(hlc) < young_ms;
        if (tally != NULL && hlc < tally->retired_hlc)
            tally->has_locations = true;
    }
    return is_garbage ? bucket_census_add(census, &id, &tally) : 0;
}

/* Another voter may reference a content that this one does not. Its audit releases a retired copy only while an unretired
 * copy exists, so retiring that one too early would keep both. */
static int note_replacements(struct bucket_census *census, const struct bucket_group *group)
{
    const struct replica_location *const end = group->locations + group->n;
    uint8_t *marks = calloc(replica_extent_slots(group->locations[0].extent.content.length), 1);
    uint64_t hlc = 0;
    if (marks == NULL)
        return REPLICA_E_NOMEM;
    for (const struct replica_location *at = group->locations; at < end; at++)
        for (uint32_t part = 0; part < replica_catalog_parts(at); part++) {
            const struct bucket_tally *tally = bucket_census_find_part(census, at, part);
            if (tally == NULL || tally->retired_hlc == 0)
                continue;
            mark_slots(marks, &at->extent);
            hlc = tally->retired_hlc > hlc ? tally->retired_hlc : hlc;
        }
    for (const struct replica_location *at = group->locations; at < end; at++)
        for (uint32_t part = 0; !at->is_retired && part < replica_catalog_parts(at); part++) {
            struct bucket_tally *tally = bucket_census_find_part(census, at, part);
            if (tally != NULL && tally->replaced_hlc < hlc &&
                memchr(marks + at->extent.first, 1, at->extent.count) != NULL)
                tally->replaced_hlc = hlc;
        }
    free(marks);
    return 0;
}

int bucket_census_count(struct bucket_census *census, struct bucket_group *group, bool is_referenced,
                        uint64_t young_ms)
{
    int rv = count_content(census, group, is_referenced, young_ms);
    if (rv == 0 && !is_referenced && group->n > 1)
        rv = note_replacements(census, group);
    return rv != 0 ? rv : count_objects(census, group, is_referenced);
}

/* Deciding */

bool bucket_census_is_sparse(const struct bucket_tally *tally, uint64_t used_bytes)
{
    return used_bytes * 100 < (tally->size - tally->index_size) * USED_PERCENT;
}

/* Versions that share bytes count them once each, so an object that they would multiply is never sparse. */
static bool is_sparse(const struct bucket_tally *tally)
{
    return bucket_census_is_sparse(tally, tally->used_bytes);
}

/* A pack of tiny files is full long before it is large. */
static bool is_small(const struct bucket_tally *tally, uint64_t object_bytes)
{
    return tally->size < object_bytes / SMALL_SHARE && tally->used_bytes <= tally->size &&
           tally->used_n < BUCKET_REGISTER_LOCATIONS_MAX / SMALL_SHARE;
}

/* Classifies an object by its retirement, age and references. A referenced object is kept in this pass. */
static enum bucket_fate first_fate(const struct bucket_tally *tally, struct bucket_census_times times)
{
    if (tally->retired_hlc > times.grace_hlc)
        return BUCKET_FATE_WAITS;
    if (tally->retired_hlc != 0 && (tally->is_listed || tally->is_registered || tally->has_locations))
        return BUCKET_FATE_AUDIT;
    if (tally->retired_hlc != 0)
        return tally->retired_hlc <= times.final_hlc ? BUCKET_FATE_FORGET : BUCKET_FATE_STAYS;
    if (tally->used_n > 0 || tally->replaced_hlc > times.grace_hlc ||
        replica_catalog_object_ms(&tally->id) >= times.young_ms)
        return BUCKET_FATE_STAYS;
    /* A duplicate counts as unused, but the location that is preferred may be a false claim. */
    return tally->has_locations ? BUCKET_FATE_REPACK : BUCKET_FATE_RETIRE;
}

static bool may_repack(const struct bucket_tally *tally, struct bucket_census_times times)
{
    return tally->used_n > 0 && tally->is_registered && tally->retired_hlc == 0 &&
           replica_catalog_object_ms(&tally->id) < times.young_ms;
}

void bucket_census_decide(struct bucket_census *census, uint64_t object_bytes,
                          struct bucket_census_times times)
{
    uint64_t used = 0, waste = 0, small_n = 0;
    REPLICA_SET_EACH (struct bucket_tally, tally, &census->tallies) {
        tally->fate = first_fate(tally, times);
        used += tally->used_bytes < tally->size ? tally->used_bytes : tally->size;
        waste += may_repack(tally, times) && is_sparse(tally) ? tally->size - tally->used_bytes : 0;
        small_n += may_repack(tally, times) && is_small(tally, object_bytes);
    }
    REPLICA_SET_EACH (struct bucket_tally, tally, &census->tallies) {
        if (may_repack(tally, times) && ((waste * 100 > used * WASTE_PERCENT && is_sparse(tally)) ||
                                         (small_n >= SMALL_MIN && is_small(tally, object_bytes))))
            tally->fate = BUCKET_FATE_REPACK;
    }
}
