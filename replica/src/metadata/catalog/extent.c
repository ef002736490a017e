#include "replica/extent.h"

#include "metadata/catalog/catalog.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/number.h"
#include "replica/pack.h"

#include <assert.h>
#include <stdlib.h>

#define MAGIC            "remora object"
#define VERSION          1
#define VERSION_PREFIXES 2 /* Only an index that needs it has this version. */
#define VERSION_LEAF_IDS 3 /* It has one more item, the size of the head, and may have prefixes. */
#define PART_SIZE        (REPLICA_ID_SIZE + 8)
#define INDEX_ITEMS      3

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

uint64_t replica_extent_prefix_size(const struct replica_prefix *prefix)
{
    uint64_t size = 0;
    for (uint32_t i = 0; i < prefix->n; i++)
        size += prefix->parts[i].size;
    return size;
}

uint64_t replica_extent_size(const struct replica_extent *extent)
{
    const uint64_t length = extent->content.length;
    if (extent->is_hole)
        return 0;
    return bytes_before(length, extent->first + extent->count) - bytes_before(length, extent->first) -
           replica_extent_prefix_size(&extent->prefix);
}

static bool is_prefix_sound(const struct replica_extent *extent)
{
    const struct replica_prefix *prefix = &extent->prefix;
    for (const struct replica_object_range *part = prefix->parts; part < prefix->parts + prefix->n; part++)
        if (part->size == 0 || replica_id_is_zero(&part->object) ||
            (uint64_t)part->offset + part->size > REPLICA_OBJECT_INDEX_MAX + REPLICA_OBJECT_DATA_MAX)
            return false;
    return !extent->is_hole && extent->first + 1 == replica_extent_slots(extent->content.length) &&
           replica_extent_prefix_size(prefix) < extent->content.length % REPLICA_CHUNK_SIZE;
}

bool replica_extent_is_sound(const struct replica_extent *extent)
{
    const uint64_t length = extent->content.length;
    if (length > REPLICA_CONTENT_SIZE_MAX || extent->count == 0 ||
        (uint64_t)extent->first + extent->count > replica_extent_slots(length) ||
        (extent->prefix.n > 0 && !is_prefix_sound(extent)))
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

void extent_code_prefix(struct replica_codec *c, struct replica_prefix *prefix)
{
    uint8_t packed[REPLICA_PREFIX_PARTS_MAX * PART_SIZE];
    const uint8_t *bytes = packed;
    size_t size = 0;
    if (!replica_codec_has_more(c, prefix->n > 0))
        return;
    for (uint32_t i = 0; i < prefix->n; i++, size += PART_SIZE) {
        memcpy(packed + size, prefix->parts[i].object.bytes, REPLICA_ID_SIZE);
        replica_u64_encode((uint64_t)prefix->parts[i].offset << 32 | prefix->parts[i].size,
                           packed + size + REPLICA_ID_SIZE);
    }
    replica_codec_bin(c, &bytes, &size, sizeof packed);
    if (!replica_codec_is_decoding(c) || !replica_codec_require(c, size > 0 && size % PART_SIZE == 0))
        return;
    for (prefix->n = 0; prefix->n < size / PART_SIZE; prefix->n++, bytes += PART_SIZE) {
        const uint64_t range = replica_u64_decode(bytes + REPLICA_ID_SIZE);
        prefix->parts[prefix->n] =
            (struct replica_object_range){.offset = (uint32_t)(range >> 32), .size = (uint32_t)range};
        memcpy(prefix->parts[prefix->n].object.bytes, bytes, REPLICA_ID_SIZE);
    }
}

static uint64_t choose_version(const struct replica_extent *extents, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (extents[i].prefix.n > 0)
            return VERSION_PREFIXES;
    return VERSION;
}

static size_t count_items(uint64_t version)
{
    return version == VERSION_LEAF_IDS ? INDEX_ITEMS + 1 : INDEX_ITEMS;
}

static void code_index_item(struct replica_codec *c, struct replica_extent *extent)
{
    replica_codec_begin(c);
    extent_code(c, extent);
    extent_code_prefix(c, &extent->prefix);
    replica_codec_end_exact(c);
}

static void pack_index(struct replica_extent *extents, size_t n, uint64_t version, struct replica_buffer *out)
{
    assert(out->size == 0);
    assert(n <= REPLICA_OBJECT_EXTENTS_MAX);

    replica_pack_array(out, count_items(version));
    replica_pack_cstr(out, MAGIC);
    replica_pack_uint(out, version);
    replica_pack_array(out, n);
    for (size_t i = 0; i < n; i++)
        REPLICA_ENCODE(out, code_index_item, &extents[i]);
}

uint64_t replica_extent_index_pack(struct replica_extent *extents, size_t n, struct replica_buffer *out)
{
    pack_index(extents, n, choose_version(extents, n), out);
    return set_offsets(extents, n, out->size);
}

uint64_t extent_index_pack_with_head(struct replica_extent *extents, size_t n, uint64_t head_size,
                                     struct replica_buffer *out)
{
    assert(head_size <= REPLICA_OBJECT_INDEX_MAX);

    pack_index(extents, n, VERSION_LEAF_IDS, out);
    replica_pack_uint(out, head_size);
    return set_offsets(extents, n, head_size);
}

/* Reads what follows the number of extents. False: it is malformed. */
static bool read_extents(struct replica_pack_reader *reader, uint64_t version, struct extent_index *index)
{
    for (size_t i = 0; i < index->n; i++)
        if (REPLICA_READ(reader, code_index_item, &index->extents[i]) != 0 ||
            !replica_extent_is_sound(&index->extents[i]))
            return false;

    if (version == VERSION_LEAF_IDS) {
        if (replica_pack_read_uint(reader, REPLICA_OBJECT_INDEX_MAX, &index->head_size) != 0 ||
            index->head_size <= reader->offset)
            return false;
    } else {
        if (version != choose_version(index->extents, index->n))
            return false;
        index->head_size = reader->offset;
    }

    index->size = reader->offset;
    const uint64_t object_size = set_offsets(index->extents, index->n, index->head_size);
    return object_size - index->head_size <= REPLICA_OBJECT_DATA_MAX;
}

int extent_index_read(const uint8_t *data, size_t size, struct extent_index *ret_index)
{
    struct replica_pack_reader reader;
    struct extent_index index = {0};
    const char *magic;
    size_t items, magic_n;
    uint64_t version;

    replica_pack_reader_init(&reader, data, replica_min(size, REPLICA_OBJECT_INDEX_MAX));
    replica_pack_read_array(&reader, SIZE_MAX, &items);
    replica_pack_read_str(&reader, sizeof MAGIC, &magic, &magic_n);
    replica_pack_read_uint(&reader, UINT64_MAX, &version);
    if (reader.failed || replica_bytes_compare(magic, magic_n, MAGIC, sizeof MAGIC - 1) != 0)
        return REPLICA_E_MALFORMED;
    if (version < VERSION || version > VERSION_LEAF_IDS)
        return REPLICA_E_VERSION;
    if (items != count_items(version) ||
        replica_pack_read_array(&reader, REPLICA_OBJECT_EXTENTS_MAX, &index.n) != 0 || index.n == 0)
        return REPLICA_E_MALFORMED;

    index.extents = calloc(index.n, sizeof *index.extents);
    if (index.extents == NULL)
        return REPLICA_E_NOMEM;
    if (!read_extents(&reader, version, &index)) {
        free(index.extents);
        return REPLICA_E_MALFORMED;
    }

    *ret_index = index;
    return 0;
}

int replica_extent_index_read(const uint8_t *data, size_t size, struct replica_extent **ret_extents,
                              size_t *ret_n)
{
    struct extent_index index;

    const int rv = extent_index_read(data, size, &index);
    if (rv != 0)
        return rv;

    *ret_extents = index.extents;
    *ret_n = index.n;
    return 0;
}
