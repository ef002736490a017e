/* The head of a bucket's object: its leaf ids lie within it, and belong to chunks that follow it. */
#include "replica/object_head.h"

#include <assert.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static void read_head(const uint8_t *data, size_t size)
{
    struct replica_head_chunk *chunks;
    size_t n;

    if (replica_object_head_read(data, size, &chunks, &n) != 0)
        return;

    assert(n > 0);
    assert(n * sizeof chunks->leaves < size);
    assert(chunks[0].offset > n * sizeof chunks->leaves);
    for (size_t i = 1; i < n; i++)
        assert(chunks[i].offset > chunks[i - 1].offset);
    free(chunks);
}

/* Whatever extents an index may list, their head is read back with the same offsets. */
static void pack_head(struct replica_extent *extents, size_t n, enum replica_head_layout layout)
{
    struct replica_buffer head = {0};
    struct replica_head_chunk *chunks;
    struct replica_extent first;
    size_t chunks_n;

    const struct replica_head_sizes sizes = replica_object_head_pack(extents, n, layout, &head);
    if (sizes.leaf_ids > 0) {
        const size_t rest = sizes.head - head.size;
        memset(replica_buffer_reserve(&head, rest), 0, rest);

        assert(replica_object_head_read(head.data, sizes.head, &chunks, &chunks_n) == 0);
        assert(chunks_n * sizeof chunks->leaves == sizes.leaf_ids);
        assert(replica_object_head_next(extents, n, &(struct replica_head_cursor){0}, &first));
        assert(chunks[0].offset == first.offset);
        assert(layout != REPLICA_HEAD_ALIGNED || first.offset % REPLICA_LEAF_SIZE == 0);
        free(chunks);
    }
    replica_buffer_close(&head);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct replica_extent *extents;
    size_t extents_n;

    read_head(data, n);

    if (replica_extent_index_read(data, n, &extents, &extents_n) == 0) {
        pack_head(extents, extents_n, REPLICA_HEAD_LEAF_IDS);
        pack_head(extents, extents_n, REPLICA_HEAD_ALIGNED);
        free(extents);
    }
    return 0;
}
