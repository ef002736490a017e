/* Finds data that has moved far, or into another base, by the anchors of the chunk (replica/sketch.h).
 *
 * The *index* of a base is a sequence of u64: the number of chunks that it covers, and then a hash table. A slot has an anchor's
 * offset below 24 bits of its hash. The greater value wins a collision, which thins out the anchors of a large base evenly. */
#include "data/difference/difference.h"

#define OFFSET_BITS     40
#define SLOTS_PER_CHUNK 1024
/* Chunks that are indexed for one encoded chunk. More would delay it beyond the deadline of its request. */
#define INDEXED_MAX 128

_Static_assert((REPLICA_CONTENT_SIZE_MAX - 1) >> OFFSET_BITS == 0, "every offset fits");

static uint8_t *slot_of(uint8_t *index, size_t size, uint64_t hash)
{
    return index + 8 * (1 + (hash >> 32) % (size / 8 - 1));
}

static void index_chunk(const struct replica_difference_chunk *chunk, uint8_t *buffer, uint8_t *index,
                        size_t size)
{
    const uint64_t start = chunk->index * REPLICA_CHUNK_SIZE;
    struct replica_anchors anchors;
    if (chunk->read(chunk->context, &chunk->content, start, buffer, difference_size(chunk)) != 0)
        return;
    replica_sketch_find_anchors(buffer, difference_size(chunk), &anchors);
    for (size_t i = 0; i < anchors.n; i++) {
        uint8_t *slot = slot_of(index, size, anchors.hashes[i]);
        replica_u64_encode(replica_max(replica_u64_decode(slot),
                                       anchors.hashes[i] << OFFSET_BITS | (start + anchors.offsets[i])),
                           slot);
    }
}

/* Extends the index within the budget, and returns its size. The streams of the changes are still unused, and serve as buffers. */
static size_t load_index(struct replica_difference_coder *coder, struct replica_difference_chunk base,
                         uint32_t *budget)
{
    const uint32_t chunks = replica_merkle_chunks(base.content.length), before = *budget;
    const size_t size = replica_min((uint64_t)chunks * SLOTS_PER_CHUNK * 8, REPLICA_CHUNK_SIZE);
    uint8_t *index = coder->streams[DIFFERENCE_GAPS];
    if (base.indexes == NULL || base.indexes->take(base.indexes, &base.content, index) != size)
        memset(index, 0, size);
    for (base.index = (uint32_t)replica_u64_decode(index); base.index < chunks && *budget != 0;
         base.index++, --*budget)
        index_chunk(&base, coder->streams[DIFFERENCE_VALUES], index, size);
    replica_u64_encode(base.index, index);
    if (base.indexes != NULL) {
        base.indexes->give(base.indexes, &base.content, index, *budget == before ? 0 : size);
        coder->places.is_incomplete |= base.index < chunks;
    }
    return size;
}

void difference_locate(struct replica_difference_coder *coder, const struct replica_difference_chunk *chunk,
                       const struct replica_bases *bases)
{
    struct difference_places *places = &coder->places;
    const struct replica_anchors *anchors = &places->anchors;
    struct replica_difference_chunk base = *chunk;
    uint32_t budget = INDEXED_MAX;
    if (places->are_known)
        return;
    *places = (struct difference_places){.are_known = true};
    replica_sketch_find_anchors(coder->actual, difference_size(chunk), &places->anchors);
    for (size_t b = 0; b < bases->matched && anchors->n > 0; b++) {
        base.content = bases->ids[b];
        const size_t size = load_index(coder, base, &budget);
        for (size_t i = 0; i < anchors->n; i++) {
            const uint64_t slot = replica_u64_decode(
                               slot_of(coder->streams[DIFFERENCE_GAPS], size, anchors->hashes[i])),
                           offset = slot ^ anchors->hashes[i] << OFFSET_BITS;
            if (places->bases[i] != NULL || slot == 0 || offset >= base.content.length)
                continue;
            places->bases[i] = &bases->ids[b];
            places->shifts[i] =
                (int64_t)offset - (int64_t)(chunk->index * REPLICA_CHUNK_SIZE + anchors->offsets[i]);
        }
    }
}
