#include "bucket/gc/bucket_shares.h"

#include "replica/merkle.h"

#include <stdlib.h>

#define SHARES_MAX (1u << 19) /* chunks, in 72 MiB of memory; further ones are uploaded for each content */

struct bucket_share {
    struct replica_id old_place;
    struct replica_id object; /* zero: the chunk is not traced yet */
    uint32_t offset, size;
    struct replica_hash chunk_id;
};

void bucket_shares_clear(struct bucket_shares *shares)
{
    replica_set_close(&shares->set);
    shares->has_repeats = false;
}

/* Sets the key of a slot, and finds its entry. The key is zero if the slot is no stored chunk of a large file. */
static struct bucket_share *find_share(const struct bucket_shares *shares,
                                       const struct replica_location *location, uint32_t slot,
                                       struct replica_id *ret_place)
{
    const struct replica_extent *extent = &location->extent;
    *ret_place = (struct replica_id){{0}};
    if (extent->is_hole || extent->prefix.n > 0 || extent->content.length <= REPLICA_CHUNK_SIZE ||
        replica_extent_piece(extent->content.length, slot).kind != REPLICA_PIECE_CHUNK)
        return NULL;
    *ret_place = location->object;
    /* The last chunks of several versions may begin at the same offset. */
    const struct replica_extent chunk = replica_extent_part(extent, slot, 1);
    replica_u64_encode(replica_extent_size(&chunk) << 32 | chunk.offset, ret_place->bytes + 8);
    return replica_set_find(&shares->set, ret_place);
}

bool bucket_shares_repeats(struct bucket_shares *shares, const struct replica_location *location,
                           uint32_t slot)
{
    struct replica_id place;
    const bool repeats = find_share(shares, location, slot, &place) != NULL;
    if (!repeats && !replica_id_is_zero(&place) && shares->set.n < SHARES_MAX)
        (void)REPLICA_SET_ADD(&shares->set, struct bucket_share, &place);
    shares->has_repeats |= repeats;
    return repeats;
}

/* A walk over the noted chunks of one content */

struct walk {
    struct gossip_bucket *bucket;
    const struct replica_content_id *content;
    const struct replica_location **homes; /* for each slot, a verified location that stays, or NULL */
    struct replica_buffer ids;             /* of `page`; empty if this store lacks them */
    uint32_t page;
    struct replica_op_list *edits; /* NULL while tracing */
    struct replica_location link;  /* the next edit, unless it has no slots */
};

/* NULL: it is not in this store. */
static const uint8_t *find_chunk_id(struct walk *walk, uint32_t slot)
{
    const uint32_t chunk = replica_extent_piece(walk->content->length, slot).index;
    if (walk->page != chunk / REPLICA_PAGE_CHUNKS) {
        walk->page = chunk / REPLICA_PAGE_CHUNKS;
        walk->bucket->update->reads++;
        if (replica_contents_read_ids(walk->bucket->contents, walk->content, walk->page, &walk->ids) != 0)
            replica_buffer_clear(&walk->ids);
    }
    return walk->ids.size == 0 ? NULL
                               : walk->ids.data + (size_t)(chunk % REPLICA_PAGE_CHUNKS) * REPLICA_HASH_SIZE;
}

static uint32_t measure_chunk(const struct walk *walk, uint32_t slot)
{
    return replica_merkle_chunk_size(walk->content->length,
                                     replica_extent_piece(walk->content->length, slot).index);
}

static void trace_chunk(struct walk *walk, struct bucket_share *share, uint32_t slot)
{
    const struct replica_location *home = walk->homes[slot];
    const uint8_t *id =
        home == NULL || home->extent.is_hole || home->extent.prefix.n > 0 ? NULL : find_chunk_id(walk, slot);
    if (id == NULL)
        return;
    share->object = home->object;
    share->offset = (uint32_t)replica_extent_part(&home->extent, slot, 1).offset;
    share->size = measure_chunk(walk, slot);
    memcpy(share->chunk_id.bytes, id, REPLICA_HASH_SIZE);
}

static int add_link(const struct walk *walk)
{
    return walk->link.extent.count == 0 ? 0 : replica_catalog_edit_add_location(walk->edits, &walk->link);
}

/* The old locations may be false claims, so only equal ids show that the chunks are the same. */
static int link_chunk(struct walk *walk, const struct bucket_share *share, uint32_t slot)
{
    struct replica_extent *extent = &walk->link.extent;
    const uint8_t *id =
        walk->homes[slot] != NULL || replica_id_is_zero(&share->object) ? NULL : find_chunk_id(walk, slot);
    int rv = 0;
    if (id == NULL || share->size != measure_chunk(walk, slot) ||
        memcmp(id, share->chunk_id.bytes, REPLICA_HASH_SIZE) != 0)
        return 0;
    if (!replica_id_equal(&walk->link.object, &share->object) || extent->first + extent->count != slot ||
        extent->offset + replica_extent_size(extent) != share->offset) {
        rv = add_link(walk);
        walk->link.object = share->object;
        *extent = (struct replica_extent){.content = *walk->content, .first = slot, .offset = share->offset};
    }
    extent->count++;
    walk->homes[slot] = &walk->link;
    return rv;
}

static int walk_location(struct walk *walk, struct bucket_shares *shares,
                         const struct replica_location *location)
{
    int rv = 0;
    for (uint32_t slot = location->extent.first;
         rv == 0 && slot < location->extent.first + location->extent.count; slot++) {
        struct replica_id place;
        struct bucket_share *share = find_share(shares, location, slot, &place);
        if (share == NULL)
            continue;
        if (walk->edits == NULL)
            trace_chunk(walk, share, slot);
        else
            rv = link_chunk(walk, share, slot);
    }
    return rv;
}

static int walk_group(struct walk *walk, struct bucket_shares *shares, const struct bucket_group *group)
{
    const struct replica_location *const end = group->locations + group->n;
    int rv = 0;
    walk->content = &group->locations[0].extent.content;
    walk->page = UINT32_MAX;
    walk->homes = calloc(replica_extent_slots(walk->content->length), sizeof(struct replica_location *));
    if (walk->homes == NULL)
        return REPLICA_E_NOMEM;
    for (const struct replica_location *at = group->locations; at < end; at++)
        for (uint32_t i = 0; i < at->extent.count && replica_catalog_is_verified(NULL, at); i++)
            walk->homes[at->extent.first + i] = at;
    for (const struct replica_location *at = group->locations; rv == 0 && at < end; at++)
        if (at->is_retired)
            rv = walk_location(walk, shares, at);
    replica_buffer_close(&walk->ids);
    free(walk->homes);
    return rv != 0 ? rv : add_link(walk);
}

int bucket_shares_trace(struct gossip_bucket *bucket, struct bucket_shares *shares,
                        const struct bucket_group *group)
{
    return walk_group(&(struct walk){.bucket = bucket}, shares, group);
}

int bucket_shares_link(struct gossip_bucket *bucket, struct bucket_shares *shares,
                       const struct bucket_group *group, struct replica_op_list *edits)
{
    return walk_group(&(struct walk){.bucket = bucket, .edits = edits}, shares, group);
}
