/* The leaf ids in the head of a bucket's object, and the memo from which an upload takes them. */
#include "replica_support.h"

#include "replica/error.h"
#include "replica/leaf_memo.h"
#include "replica/object_head.h"

#include <stdlib.h>

#define MIB  REPLICA_CHUNK_SIZE
#define LEAF REPLICA_LEAF_SIZE
#define IDS  sizeof(struct replica_leaf_ids)

static struct replica_extent extent_of(uint64_t length, uint32_t first, uint32_t count)
{
    return (struct replica_extent){
        .content = {.root = {1}, .length = length}, .first = first, .count = count};
}

/* Completes the head with leaf ids whose first byte is their number, from 1. */
static void fill_head(struct replica_buffer *head, struct replica_head_sizes sizes)
{
    const size_t rest = sizes.head - head->size;

    memset(replica_buffer_reserve(head, rest), 0, rest);
    head->size = sizes.head;
    for (size_t i = 0; i < sizes.leaf_ids / IDS; i++)
        head->data[sizes.head - sizes.leaf_ids + i * IDS] = (uint8_t)(i + 1);
}

static void only_the_stored_chunks_of_large_contents_have_leaf_ids(void **state)
{
    const uint64_t large = 5 * MIB + 100;
    struct replica_extent extents[] = {
        extent_of(REPLICA_LEAF_IDS_SMALL_MAX, 1, 1),
        extent_of(large, 0, 3), /* its PAGE, and two chunks */
        extent_of(large, 3, 3), /* a hole */
        extent_of(large, 6, 1), /* its short last chunk */
        extent_of(large, 6, 1), /* the same, with a prefix */
    };
    struct replica_buffer head = {0};
    struct replica_head_chunk *chunks;
    struct replica_extent *read;
    size_t n;

    (void)state;
    extents[2].is_hole = true;
    extents[4].prefix = (struct replica_prefix){.n = 1, .parts = {{.object = {{1}}, .size = 60}}};

    const struct replica_head_sizes sizes =
        replica_object_head_pack(extents, 5, REPLICA_HEAD_LEAF_IDS, &head);
    assert_int_equal(sizes.leaf_ids, 3 * IDS);
    assert_int_equal(sizes.object, sizes.head + MIB + 6 * REPLICA_HASH_SIZE + 2 * MIB + 100 + 40);

    assert_int_equal(replica_extent_index_read(head.data, head.size, &read, &n), 0);
    assert_int_equal(read[0].offset, sizes.head);
    assert_int_equal(read[4].offset, sizes.object - 40);
    free(read);

    fill_head(&head, sizes);
    assert_int_equal(replica_object_head_read(head.data, head.size, &chunks, &n), 0);
    assert_int_equal(n, 3);
    for (size_t i = 0; i < n; i++) {
        assert_int_equal(chunks[i].offset, sizes.head + MIB + 6 * REPLICA_HASH_SIZE + i * MIB);
        assert_int_equal(chunks[i].leaves.ids[0].bytes[0], i + 1);
    }
    free(chunks);

    for (size_t cut = 0; cut < head.size; cut++)
        assert_int_equal(replica_object_head_read(head.data, cut, &chunks, &n), REPLICA_E_MALFORMED);
    replica_buffer_close(&head);
}

static void an_aligned_head_ends_as_early_as_it_can(void **state)
{
    (void)state;

    for (uint64_t small = 1; small < 2 * LEAF; small += 61) {
        struct replica_extent extents[] = {extent_of(small, 0, 1), extent_of(9 * MIB, 1, 8)};
        struct replica_buffer head = {0};

        const struct replica_head_sizes sizes =
            replica_object_head_pack(extents, 2, REPLICA_HEAD_ALIGNED, &head);
        assert_int_equal(extents[1].offset % LEAF, 0);
        assert_in_range(sizes.head - head.size - sizes.leaf_ids, 0, LEAF + 4);
        replica_buffer_close(&head);
    }
}

static void assert_only_index(struct replica_extent *extents, size_t n, enum replica_head_layout layout)
{
    struct replica_buffer head = {0}, index = {0};
    struct replica_head_chunk *chunks;

    const struct replica_head_sizes sizes = replica_object_head_pack(extents, n, layout, &head);
    assert_int_equal(sizes.leaf_ids, 0);
    assert_int_equal(sizes.object, replica_extent_index_pack(extents, n, &index));
    assert_int_equal(sizes.head, index.size);
    assert_memory_equal(head.data, index.data, index.size);
    assert_int_equal(replica_object_head_read(head.data, head.size, &chunks, &n), REPLICA_E_ABSENT);

    replica_buffer_close(&head);
    replica_buffer_close(&index);
}

static void a_head_without_leaf_ids_is_the_index_of_earlier_releases(void **state)
{
    static struct replica_extent last_chunks[600];
    struct replica_extent small = extent_of(3 * MIB, 0, 4), large = extent_of(9 * MIB, 0, 4);

    (void)state;
    assert_only_index(&small, 1, REPLICA_HEAD_ALIGNED);
    assert_only_index(&large, 1, REPLICA_HEAD_INDEX_ONLY);

    for (size_t i = 0; i < 600; i++)
        last_chunks[i] = extent_of(9 * MIB + 1, 10, 1);
    assert_only_index(last_chunks, 600 /* Their ids exceed the limit of a head. */, REPLICA_HEAD_LEAF_IDS);
}

static void leaf_ids_are_found_by_their_place_and_proven(void **state)
{
    static const uint8_t data[LEAF + 100] = {7};
    struct replica_head_chunk listed = {.offset = 1000, .size = sizeof data};
    struct replica_extent chunk = extent_of(5 * MIB + sizeof data, 6, 1);
    const struct replica_leaf_ids *leaves;
    struct replica_hash id;

    (void)state;
    chunk.offset = listed.offset;
    replica_merkle_chunk(data, sizeof data, &id);
    (void)replica_merkle_leaves(data, sizeof data, listed.leaves.ids);
    assert_int_equal(replica_object_head_prove(&listed, 1, &chunk, &id, &leaves), 0);
    assert_ptr_equal(leaves, &listed.leaves);

    listed.leaves.ids[1].bytes[0] ^= 1;
    assert_int_equal(replica_object_head_prove(&listed, 1, &chunk, &id, &leaves), REPLICA_E_MISMATCH);

    /* An earlier version of a growing file is no damage. */
    chunk.content.length--;
    assert_int_equal(replica_object_head_prove(&listed, 1, &chunk, &id, &leaves), REPLICA_E_NOTFOUND);

    /* A whole chunk is always listed. */
    chunk.first--;
    assert_int_equal(replica_object_head_prove(&listed, 1, &chunk, &id, &leaves), REPLICA_E_MISMATCH);
}

/* The memo */

static struct replica_hash hash_number(struct replica_leaf_memo *memo, uint32_t number)
{
    struct replica_hash id;

    replica_leaf_memo_hash(memo, &number, sizeof number, &id, NULL);
    return id;
}

static void the_memo_yields_the_leaf_ids_of_a_chunk(void **state)
{
    static uint8_t chunk[3 * LEAF + 1] = {7};
    struct replica_leaf_ids expected = {0}, found;
    struct replica_hash id, expected_id;
    struct replica_leaf_memo *memo;

    (void)state;
    assert_int_equal(replica_leaf_memo_new(&memo), 0);
    replica_merkle_chunk(chunk, sizeof chunk, &expected_id);
    assert_int_equal(replica_merkle_leaves(chunk, sizeof chunk, expected.ids), 4);
    assert_false(replica_leaf_memo_find(memo, &expected_id, &found));

    replica_leaf_memo_hash(memo, chunk, sizeof chunk, &id, NULL);
    assert_memory_equal(&id, &expected_id, sizeof id);
    assert_true(replica_leaf_memo_find(memo, &id, &found));
    assert_memory_equal(&found, &expected, sizeof found);
    replica_leaf_memo_destroy(&memo);
}

static void the_memo_is_small_until_an_upload_uses_it(void **state)
{
    struct replica_leaf_memo *memo;
    struct replica_leaf_ids found;

    (void)state;
    assert_int_equal(replica_leaf_memo_new(&memo), 0);

    for (unsigned round = 0; round < 2; round++) {
        const uint32_t limit = round == 0 ? 1024 : 32768, start = round * 100000;
        const struct replica_hash first = hash_number(memo, start), second = hash_number(memo, start + 1);

        for (uint32_t i = 2; i <= limit; i++)
            (void)hash_number(memo, start + i);
        assert_false(replica_leaf_memo_find(memo, &first, &found));
        assert_true(replica_leaf_memo_find(memo, &second, &found));
    }
    replica_leaf_memo_destroy(&memo);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_stored_chunks_of_large_contents_have_leaf_ids),
        cmocka_unit_test(an_aligned_head_ends_as_early_as_it_can),
        cmocka_unit_test(a_head_without_leaf_ids_is_the_index_of_earlier_releases),
        cmocka_unit_test(leaf_ids_are_found_by_their_place_and_proven),
        cmocka_unit_test(the_memo_yields_the_leaf_ids_of_a_chunk),
        cmocka_unit_test(the_memo_is_small_until_an_upload_uses_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
