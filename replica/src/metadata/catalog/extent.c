#include "replica/extent.h"

#include "metadata/catalog/catalog.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/number.h"
#include "replica/pack.h"

#include <assert.h>
#include <stdlib.h>

#define MAGIC       "remora object"
#define VERSION     1
#define INDEX_ITEMS 3

static uint32_t root_slots(uint64_t length)
{
    return replica_merkle_pages(length) > 1;
}

/* The slots before the first chunk. */
static uint32_t id_slots(uint64_t length)
{
    return replica_merkle_chunks(length) > 1 ? root_slots(length) + replica_merkle_pages(length) : 0;
}

uint32_t replica_extent_slots(uint64_t length)
{
    return id_slots(length) + replica_merkle_chunks(length);
}

struct replica_piece replica_extent_piece(uint64_t length, uint32_t slot)
{
    assert(slot < replica_extent_slots(length));
    if (slot >= id_slots(length))
        return (struct replica_piece){REPLICA_PIECE_CHUNK, slot - id_slots(length)};
    if (slot >= root_slots(length))
        return (struct replica_piece){REPLICA_PIECE_PAGE, slot - root_slots(length)};
    return (struct replica_piece){REPLICA_PIECE_ROOT, 0};
}

uint32_t replica_extent_slot(uint64_t length, struct replica_piece piece)
{
    if (piece.kind == REPLICA_PIECE_ROOT)
        return 0;
    return piece.index + (piece.kind == REPLICA_PIECE_PAGE ? root_slots(length) : id_slots(length));
}

/* The total size of the slots before that one. */
static uint64_t bytes_before(uint64_t length, uint32_t slot)
{
    const uint64_t ids = id_slots(length), roots = root_slots(length),
                   id_slots_before = replica_min(slot, ids);
    uint64_t hashes = 0;
    if (id_slots_before > 0)
        hashes = roots * replica_merkle_pages(length) +
                 replica_min((id_slots_before - roots) * REPLICA_PAGE_CHUNKS, replica_merkle_chunks(length));
    return hashes * REPLICA_HASH_SIZE + replica_min((slot - id_slots_before) * REPLICA_CHUNK_SIZE, length);
}

uint64_t replica_extent_size(const struct replica_extent *extent)
{
    const uint64_t length = extent->content.length;
    if (extent->is_hole)
        return 0;
    return bytes_before(length, extent->first + extent->count) - bytes_before(length, extent->first);
}

bool replica_extent_is_sound(const struct replica_extent *extent)
{
    const uint64_t length = extent->content.length;
    if (length > REPLICA_CONTENT_SIZE_MAX || extent->count == 0 ||
        (uint64_t)extent->first + extent->count > replica_extent_slots(length))
        return false;
    if (extent->is_hole)
        return extent->first >= id_slots(length) && extent->offset == 0;
    return replica_extent_size(extent) <= REPLICA_OBJECT_DATA_MAX &&
           extent->offset <= REPLICA_OBJECT_INDEX_MAX + REPLICA_OBJECT_DATA_MAX - replica_extent_size(extent);
}

struct replica_extent replica_extent_part(const struct replica_extent *extent, uint32_t first, uint32_t count)
{
    const uint64_t length = extent->content.length;
    struct replica_extent part = *extent;
    assert(first >= extent->first);
    assert(first + count <= extent->first + extent->count);
    part.first = first;
    part.count = count;
    if (!part.is_hole)
        part.offset += bytes_before(length, first) - bytes_before(length, extent->first);
    return part;
}

/* Returns the size of the object. */
static uint64_t set_offsets(struct replica_extent *extents, size_t n, uint64_t index_size)
{
    uint64_t offset = index_size;
    for (size_t i = 0; i < n; i++) {
        extents[i].offset = extents[i].is_hole ? 0 : offset;
        offset += replica_extent_size(&extents[i]);
    }
    return offset;
}

void extent_code(struct replica_codec *c, struct replica_extent *extent)
{
    replica_codec_content_id(c, &extent->content);
    replica_codec_uint(c, &extent->first, UINT32_MAX);
    replica_codec_uint(c, &extent->count, UINT32_MAX);
    replica_codec_bool(c, &extent->is_hole);
}

static void code_index_item(struct replica_codec *c, struct replica_extent *extent)
{
    replica_codec_begin(c);
    extent_code(c, extent);
    replica_codec_end_exact(c);
}

uint64_t replica_extent_index_pack(struct replica_extent *extents, size_t n, struct replica_buffer *out)
{
    assert(out->size == 0);
    assert(n <= REPLICA_OBJECT_EXTENTS_MAX);
    replica_pack_array(out, INDEX_ITEMS);
    replica_pack_cstr(out, MAGIC);
    replica_pack_uint(out, VERSION);
    replica_pack_array(out, n);
    for (size_t i = 0; i < n; i++)
        REPLICA_ENCODE(out, code_index_item, &extents[i]);
    return set_offsets(extents, n, out->size);
}

int replica_extent_index_read(const uint8_t *data, size_t size, struct replica_extent **ret_extents,
                              size_t *ret_n)
{
    struct replica_pack_reader reader;
    struct replica_extent *extents;
    const char *magic;
    size_t items, magic_n, n, read = 0;
    uint64_t version;
    replica_pack_reader_init(&reader, data, replica_min(size, REPLICA_OBJECT_INDEX_MAX));
    replica_pack_read_array(&reader, SIZE_MAX, &items);
    replica_pack_read_str(&reader, sizeof MAGIC, &magic, &magic_n);
    replica_pack_read_uint(&reader, UINT64_MAX, &version);
    if (reader.failed || replica_bytes_compare(magic, magic_n, MAGIC, sizeof MAGIC - 1) != 0)
        return REPLICA_E_MALFORMED;
    if (version != VERSION)
        return REPLICA_E_VERSION;
    if (items != INDEX_ITEMS || replica_pack_read_array(&reader, REPLICA_OBJECT_EXTENTS_MAX, &n) != 0 ||
        n == 0)
        return REPLICA_E_MALFORMED;
    extents = calloc(n, sizeof *extents);
    if (extents == NULL)
        return REPLICA_E_NOMEM;
    while (read < n && REPLICA_READ(&reader, code_index_item, &extents[read]) == 0 &&
           replica_extent_is_sound(&extents[read]))
        read++;
    if (read < n || set_offsets(extents, n, reader.offset) - reader.offset > REPLICA_OBJECT_DATA_MAX) {
        free(extents);
        return REPLICA_E_MALFORMED;
    }
    *ret_extents = extents;
    *ret_n = n;
    return 0;
}
