/* Where the pieces of a content lie in the bucket. A cached list may be out of date. That is harmless, because objects
 * never change, and the caller drops the list when an object has failed. */
#include "bucket/read/bucket_read.h"

#include "bucket/read/bucket_origin.h"
#include "replica/merkle.h"
#include "replica/origin.h"
#include "volume/quorum/partial/quorum_partial.h"

#include <stdlib.h>

/* A shorter list is read from the map each time, so that small files do not displace the lists of large ones. */
#define CACHED_LOCATIONS_MIN 8

static int add_location(void *context, const struct replica_location *location)
{
    struct bucket_located *located = context;
    /* The store learns of holes from their PAGE, but a content of one chunk has none. */
    if (location->extent.is_hole && location->extent.content.length > REPLICA_CHUNK_SIZE)
        return 0;
    if (replica_grow(&located->locations, located->n, &located->capacity, sizeof *location) != 0)
        return REPLICA_E_NOMEM;
    located->locations[located->n++] = *location;
    return 0;
}

static bool is_avoided(const struct bucket_avoided *avoided, const struct replica_id *object)
{
    for (size_t i = 0; avoided != NULL && i < avoided->n; i++)
        if (replica_id_equal(&avoided->objects[i], object))
            return true;
    return false;
}

static int score(const struct replica_location *location)
{
    return 2 * !location->is_retired + replica_id_is_zero(&location->claimant);
}

/* Of equals the older one, because any writer can add a false claim to an object after the true one. */
static bool is_better(const struct replica_location *location, const struct replica_location *best)
{
    return score(location) != score(best) ? score(location) > score(best)
                                          : replica_stamp_compare(&location->stamp, &best->stamp) < 0;
}

static int choose(const struct bucket_located *located, uint32_t slot, const struct bucket_avoided *avoided,
                  struct replica_location *ret_location)
{
    const struct replica_location *best = NULL;
    for (size_t i = 0; i < located->n && located->locations[i].extent.first <= slot; i++) {
        const struct replica_location *location = &located->locations[i];
        if (slot - location->extent.first < location->extent.count &&
            !is_avoided(avoided, &location->object) && (best == NULL || is_better(location, best)))
            best = location;
    }
    if (best == NULL)
        return REPLICA_E_NOTFOUND;
    *ret_location = *best;
    return 0;
}

static struct bucket_located *find_cached(struct bucket_locator *locator, const struct replica_id *volume,
                                          const struct replica_content_id *content)
{
    for (size_t i = 0; i < BUCKET_LOCATE_CACHED; i++) {
        struct bucket_located *located = &locator->cached[i];
        if (located->used > 0 && replica_content_id_equal(&located->content, content) &&
            replica_id_equal(&located->volume, volume))
            return located;
    }
    return NULL;
}

/* Swaps the scratch list with the least recently used one. */
static void cache_scratch(struct bucket_locator *locator)
{
    struct bucket_located *oldest = &locator->cached[0], replaced;
    for (size_t i = 1; i < BUCKET_LOCATE_CACHED; i++)
        if (locator->cached[i].used < oldest->used)
            oldest = &locator->cached[i];
    replaced = *oldest;
    *oldest = locator->scratch;
    oldest->used = ++locator->uses;
    locator->scratch = replaced;
}

/* A new cache reads the catalog in the layer that has named the content. */
static int read_locations(struct gossip_bucket *bucket, const struct replica_volume *replica,
                          struct bucket_located *located)
{
    struct partial_layer *layer =
        quorum_partial_data_lacks_catalog(bucket->quorum, &located->volume)
            ? quorum_partial_data_layer(bucket->quorum, &located->volume, &located->content)
            : NULL;
    const struct replica_map map =
        layer != NULL ? quorum_partial_data_catalog(bucket->quorum, layer) : *replica_volume_map(replica);
    const int rv = replica_catalog_locations(&map, located->seq, &located->content, &bucket->update->reads,
                                             add_location, located);
    return rv == REPLICA_E_UNAVAILABLE ? REPLICA_E_NOTFOUND : rv;
}

int bucket_locate(struct gossip_bucket *bucket, struct bucket_locator *locator,
                  const struct replica_id *volume, const struct replica_content_id *content, uint32_t slot,
                  const struct bucket_avoided *avoided, struct replica_location *ret_location)
{
    const struct bucket_volume *found = bucket_find(bucket, volume);
    struct bucket_located *cached = find_cached(locator, volume, content), *scratch = &locator->scratch;
    const struct replica_volume *replica;
    int rv;
    if (replica_contents_origin_is(content))
        return bucket_origin_locate(bucket, volume, content, ret_location);
    if (found == NULL)
        return REPLICA_E_NOTFOUND;
    replica = bucket_replica(bucket, found);
    scratch->seq = replica_volume_state(replica)->applied_seq;
    if (cached != NULL) {
        cached->used = ++locator->uses;
        rv = choose(cached, slot, avoided, ret_location);
        if (rv == 0 || cached->seq == scratch->seq)
            return rv;
        cached->used = 0;
    }
    scratch->volume = *volume;
    scratch->content = *content;
    scratch->n = 0;
    rv = read_locations(bucket, replica, scratch);
    if (rv != 0)
        return rv;
    rv = choose(scratch, slot, avoided, ret_location);
    if (scratch->n >= CACHED_LOCATIONS_MIN)
        cache_scratch(locator);
    return rv;
}

void bucket_locate_forget(struct bucket_locator *locator, const struct replica_content_id *content)
{
    for (size_t i = 0; i < BUCKET_LOCATE_CACHED; i++)
        if (replica_content_id_equal(&locator->cached[i].content, content))
            locator->cached[i].used = 0;
}

void bucket_locate_close(struct bucket_locator *locator)
{
    for (size_t i = 0; i < BUCKET_LOCATE_CACHED; i++)
        free(locator->cached[i].locations);
    free(locator->scratch.locations);
}
