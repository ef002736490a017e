/* The index of an object, which comes from a bucket, and a location, which comes from a writer. What is accepted lies within
 * an object, and is packed to something that reads the same. */
#include "replica/catalog.h"

#include <assert.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static void check_extent(const struct replica_extent *extent)
{
    const uint32_t slot = extent->first + extent->count - 1;
    const struct replica_extent last = replica_extent_part(extent, slot, 1);
    const uint64_t end = extent->offset + replica_extent_size(extent);
    assert(replica_extent_is_sound(&last));
    assert(extent->prefix.n == 0 || (extent->count == 1 && end > extent->offset));
    assert(last.offset + replica_extent_size(&last) == end);
    assert(end <= REPLICA_OBJECT_INDEX_MAX + REPLICA_OBJECT_DATA_MAX);
    assert(replica_extent_slot(extent->content.length, replica_extent_piece(extent->content.length, slot)) ==
           slot);
}

static void read_index(const uint8_t *data, size_t size)
{
    struct replica_buffer packed = {.size = 0};
    struct replica_extent *extents, *again;
    size_t n, again_n;
    if (replica_extent_index_read(data, size, &extents, &n) != 0)
        return;
    for (size_t i = 0; i < n; i++)
        check_extent(&extents[i]);
    (void)replica_extent_index_pack(extents, n, &packed);
    assert(replica_extent_index_read(packed.data, packed.size, &again, &again_n) == 0);
    assert(again_n == n);
    assert(again[n - 1].offset == extents[n - 1].offset);
    free(extents);
    free(again);
    replica_buffer_close(&packed);
}

static void read_location(const uint8_t *data, size_t size)
{
    struct replica_op_list list = {.op_count = 0};
    struct replica_pack_reader reader;
    struct replica_location location, again;
    struct replica_op op;
    replica_pack_reader_init(&reader, data, size);
    if (replica_catalog_read_location(&reader, &location) != 0)
        return;
    check_extent(&location.extent);
    assert(replica_catalog_edit_add_location(&list, &location) == 0);
    replica_pack_reader_init(&reader, list.bytes.data, list.bytes.size);
    assert(replica_op_read(&reader, &op) == 0);
    assert(replica_catalog_has_path(op.path));
    replica_pack_reader_init(&reader, op.entry.blob.data, op.entry.blob.size);
    assert(replica_catalog_read_location(&reader, &again) == 0);
    assert(again.extent.offset == location.extent.offset);
    assert(memcmp(&again.extent.prefix, &location.extent.prefix, sizeof again.extent.prefix) == 0);
    replica_op_list_close(&list);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    read_index(data, n);
    read_location(data, n);
    return 0;
}
