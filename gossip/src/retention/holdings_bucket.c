/* The walk visits the locations, and then the objects, so that every piece which it has counted lies in an object that it
 * counts too, unless that object was deleted in between. */
#include "retention/holdings.h"

#include "replica/catalog.h"
#include "replica/number.h"

#include <assert.h>

#define PIECES_PER_READ 8
#define PAUSE           1 /* A visitor's result, after which the next scan visits its entry again. */

static void count_range(const struct holdings_bucket *walk, struct replica_object_range range)
{
    /* An object's id begins with ten random bytes. */
    const struct replica_shared_chunk piece = {.file = replica_u64_decode(range.object.bytes),
                                               .chunk = range.offset,
                                               .bytes = range.size,
                                               .is_own = true};

    walk->count_piece(walk->context, &piece);
}

static int visit_location(void *context, const struct replica_location *location)
{
    struct holdings_bucket *walk = context;
    const struct replica_extent *extent = &location->extent;

    if (walk->reads >= GOSSIP_STEP_READS_MAX)
        return PAUSE;
    if (location->is_retired || extent->is_hole)
        return 0;

    if (!replica_content_id_equal(&walk->content, &extent->content)) {
        const int rv = walk->begin_content(walk->context, &extent->content, &walk->reads);
        if (rv != 0)
            return rv;
        walk->content = extent->content;
    }

    /* An edited file inherits any of the slots of its earlier version, and a grown one the start of its last chunk. */
    for (uint32_t i = 0; i < extent->prefix.n; i++)
        count_range(walk, extent->prefix.parts[i]);
    for (uint32_t i = 0; i < extent->count; i++) {
        const struct replica_extent slot = replica_extent_part(extent, extent->first + i, 1);

        count_range(walk, (struct replica_object_range){.object = location->object,
                                                        .offset = (uint32_t)slot.offset,
                                                        .size = (uint32_t)replica_extent_size(&slot)});
    }
    walk->reads += extent->count / PIECES_PER_READ;
    return 0;
}

static int visit_object(void *context, const struct replica_object *object)
{
    struct holdings_bucket *walk = context;
    const uint64_t index_size = replica_min(object->index_size, object->size);

    walk->index_bytes += index_size;
    walk->data_bytes += object->size - index_size;
    return 0;
}

int retention_holdings_bucket_continue(struct holdings_bucket *walk, const struct replica_volume *replica)
{
    const struct replica_map *map = replica_volume_map(replica);
    const uint64_t seq = replica_volume_state(replica)->applied_seq;

    assert(walk->begin_content != NULL);
    assert(walk->count_piece != NULL);

    walk->reads = 0;
    if (walk->has_seen_locations)
        return replica_catalog_scan_objects(map, seq, &walk->position, GOSSIP_STEP_READS_MAX, &walk->reads,
                                            visit_object, walk);

    const int rv = replica_catalog_scan_locations(map, seq, &walk->position, GOSSIP_STEP_READS_MAX,
                                                  &walk->reads, visit_location, walk);
    if (rv < 0)
        return rv;
    if (rv != PAUSE) {
        walk->has_seen_locations = true;
        replica_buffer_clear(&walk->position);
    }
    return REPLICA_E_AGAIN;
}

void retention_holdings_bucket_close(struct holdings_bucket *walk)
{
    replica_buffer_close(&walk->position);
}
