/* The catalog of a bucket, and the extents and indexes of its objects. */
#include "replica/catalog.h"
#include "replica/merkle.h"
#include "store_fixture.h"

#include <stdlib.h>

#define MIB ((uint64_t)1 << 20)

static struct replica_extent extent_of(uint64_t length, uint32_t first, uint32_t count)
{
    return (struct replica_extent){
        .content = {.root = {7}, .length = length}, .first = first, .count = count};
}

/* Extents */

static uint64_t piece_size(uint64_t length, struct replica_piece piece)
{
    if (piece.kind == REPLICA_PIECE_CHUNK)
        return replica_merkle_chunk_size(length, piece.index);
    return (uint64_t)REPLICA_HASH_SIZE * (piece.kind == REPLICA_PIECE_ROOT
                                              ? replica_merkle_pages(length)
                                              : replica_merkle_page_chunks(length, piece.index));
}

/* On both sides of each size at which a content gains a page or a root. */
static void test_each_slot_is_one_piece(void **state)
{
    static const struct {
        uint64_t length;
        uint32_t slots;
    } CASES[] = {{0, 0}, {1, 1}, {MIB, 1}, {MIB + 1, 3}, {1024 * MIB, 1025}, {1024 * MIB + 1, 1028}};
    (void)state;
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        const uint64_t length = CASES[i].length;
        assert_int_equal(replica_extent_slots(length), CASES[i].slots);
        for (uint32_t slot = 0; slot < CASES[i].slots; slot++) {
            const struct replica_piece piece = replica_extent_piece(length, slot);
            const struct replica_extent extent = extent_of(length, slot, 1);
            assert_int_equal(replica_extent_slot(length, piece), slot);
            assert_int_equal(replica_extent_size(&extent), piece_size(length, piece));
        }
    }
}

static void test_a_part_of_an_extent_follows_the_slots_before_it(void **state)
{
    struct replica_extent whole = extent_of(3 * MIB, 0, 4);
    (void)state;
    whole.offset = 100;
    assert_int_equal(replica_extent_part(&whole, 2, 1).offset, 100 + 3 * REPLICA_HASH_SIZE + MIB);
}

static void test_unsound_extents_are_recognized(void **state)
{
    struct replica_extent extents[] = {
        extent_of(100 * MIB, 1, 65), extent_of(100 * MIB, 100, 2),
        extent_of(MIB, 0, 0),        extent_of(REPLICA_CONTENT_SIZE_MAX + 1, 0, 1),
        extent_of(MIB, 0, 1),        extent_of(2 * MIB, 0, 1)};
    struct replica_extent largest = extent_of(100 * MIB, 1, 64);
    (void)state;
    extents[4].offset = REPLICA_OBJECT_INDEX_MAX + REPLICA_OBJECT_DATA_MAX - MIB + 1;
    extents[5].is_hole = true; /* of chunk ids */
    for (size_t i = 0; i < sizeof extents / sizeof extents[0]; i++)
        assert_false(replica_extent_is_sound(&extents[i]));
    assert_true(replica_extent_is_sound(&largest));
}

static void test_an_index_is_read_whole_or_not_at_all(void **state)
{
    struct replica_extent extents[] = {extent_of(3 * MIB, 0, 2), extent_of(3 * MIB, 2, 1),
                                       extent_of(500, 0, 1)},
                          *read;
    struct replica_buffer index = {.size = 0};
    uint64_t size;
    size_t n;
    (void)state;
    extents[1].is_hole = true;
    size = replica_extent_index_pack(extents, 3, &index);
    assert_int_equal(size, index.size + 3 * REPLICA_HASH_SIZE + MIB + 500);
    assert_int_equal(replica_extent_index_read(index.data, index.size, &read, &n), 0);
    assert_int_equal(n, 3);
    assert_int_equal(read[0].offset, index.size);
    assert_true(read[1].is_hole);
    assert_int_equal(read[2].offset, size - 500);
    free(read);
    for (size_t cut = 0; cut < index.size; cut++)
        assert_int_equal(replica_extent_index_read(index.data, cut, &read, &n), REPLICA_E_MALFORMED);
    index.data[2 + strlen("remora object")] = 4;
    assert_int_equal(replica_extent_index_read(index.data, index.size, &read, &n), REPLICA_E_VERSION);
    replica_buffer_close(&index);
}

/* The catalog */

static void commit(struct store *store, struct replica_op_list *list)
{
    static struct replica_delta delta;
    struct replica_buffer record = {.size = 0};
    assert_int_equal(replica_op_list_finish(list), 0);
    assert_int_equal(list->tag.action, REPLICA_TAG_CATALOG);
    store->seq++;
    delta = (struct replica_delta){.volume = support_id(9, 9),
                                   .commit = support_id(4, store->seq),
                                   .stamp_hlc = store->seq,
                                   .dot = {support_actor(1, 1), store->seq},
                                   .ops = list->bytes.data,
                                   .ops_size = list->bytes.size};
    replica_delta_pack(&record, &delta);
    assert_int_equal(replica_volume_store(store->volume, record.data, record.size, &store->log), 0);
    store_commit_all(store);
    store_apply_all(store);
    replica_buffer_close(&record);
    replica_op_list_close(list);
}

/* Of a content with five slots. */
static struct replica_location location_of(uint64_t object, uint32_t first, uint32_t count)
{
    return (struct replica_location){.extent = extent_of(4 * MIB, first, count),
                                     .object = support_id(8, object)};
}

static void add_location(struct store *store, struct replica_location location)
{
    struct replica_op_list list = {.op_count = 0};
    assert_int_equal(replica_catalog_edit_add_location(&list, &location), 0);
    commit(store, &list);
}

static bool covers(struct store *store, uint64_t seq, replica_catalog_filter_fn *counts)
{
    const struct replica_content_id content = location_of(1, 0, 1).extent.content;
    size_t reads = 0;
    bool is_covered;
    assert_int_equal(replica_catalog_covers(replica_volume_map(store->volume), seq, &content, &reads, counts,
                                            NULL, &is_covered),
                     0);
    return is_covered;
}

/* Locations cover a content only without a gap. Claims, retired objects and other contents with a like root do not fill one. */
static void test_coverage(void **state)
{
    struct replica_location claim = location_of(3, 2, 1), other = location_of(4, 2, 1);
    struct replica_op_list list = {.op_count = 0};
    struct store store;
    (void)state;
    store_open(&store);
    claim.claimant = support_id(2, 2);
    other.extent.content.root[REPLICA_HASH_SIZE - 1] = 1;
    add_location(&store, location_of(1, 3, 2));
    add_location(&store, location_of(2, 0, 2));
    add_location(&store, other);
    assert_false(covers(&store, store.seq, replica_catalog_is_usable));
    add_location(&store, claim);
    assert_true(covers(&store, store.seq, replica_catalog_is_usable));
    assert_false(covers(&store, store.seq, replica_catalog_is_verified));
    add_location(&store, location_of(3, 1, 3));
    assert_true(covers(&store, store.seq, replica_catalog_is_verified));
    assert_int_equal(replica_catalog_edit_retire(&list, &claim.object), 0);
    commit(&store, &list);
    assert_false(covers(&store, store.seq, replica_catalog_is_usable));
    assert_true(covers(&store, store.seq - 1, replica_catalog_is_usable));
    store_close(&store);
}

static int count_location(void *context, const struct replica_location *location)
{
    assert_true(location->is_retired);
    ++*(size_t *)context;
    return 0;
}

static int count_object(void *context, const struct replica_object *object)
{
    assert_int_equal(object->size, 1000);
    ++*(size_t *)context;
    return 0;
}

static int count_retired(void *context, const struct replica_id *object, const struct replica_stamp *stamp)
{
    (void)object;
    assert_int_equal(stamp->hlc, 1);
    ++*(size_t *)context;
    return 0;
}

/* Each scan finds that many entries, three at a time. */
static void assert_entries(struct store *store, size_t expected)
{
    const struct replica_map *map = replica_volume_map(store->volume);
    for (int kind = 0; kind < 3; kind++) {
        struct replica_buffer at = {.size = 0};
        size_t reads = 0, n = 0;
        int rv;
        do
            rv = kind == 0
                     ? replica_catalog_scan_locations(map, store->seq, &at, 3, &reads, count_location, &n)
                 : kind == 1
                     ? replica_catalog_scan_objects(map, store->seq, &at, 3, &reads, count_object, &n)
                     : replica_catalog_scan_retired(map, store->seq, &at, 3, &reads, count_retired, &n);
        while (rv == REPLICA_E_AGAIN);
        assert_int_equal(rv, 0);
        assert_int_equal(n, expected);
        replica_buffer_close(&at);
    }
}

static void test_scans_find_each_live_entry_once(void **state)
{
    const struct replica_location first = location_of(1, 0, 1);
    struct replica_op_list list = {.op_count = 0};
    struct replica_object object;
    struct store store;
    (void)state;
    store_open(&store);
    for (uint64_t i = 1; i <= 10; i++) {
        const struct replica_location location = location_of(i, 0, 1);
        assert_int_equal(replica_catalog_edit_add_location(&list, &location), 0);
        assert_int_equal(
            replica_catalog_edit_add_object(&list, &(struct replica_object){location.object, 1000, 60}), 0);
        assert_int_equal(replica_catalog_edit_retire(&list, &location.object), 0);
    }
    assert_int_equal(replica_op_list_add(&list, &(struct replica_op){.path = support_path(REPLICA_CATALOG_HOME
                                                                                          "/locations/bad"),
                                                                     .entry = support_file("bad")}),
                     0);
    commit(&store, &list);
    assert_entries(&store, 10);
    assert_int_equal(replica_catalog_edit_remove_location(&list, &first), 0);
    assert_int_equal(replica_catalog_edit_remove_object(&list, &first.object), 0);
    assert_int_equal(replica_catalog_edit_forget_retired(&list, &first.object), 0);
    commit(&store, &list);
    assert_entries(&store, 9);
    assert_int_equal(replica_catalog_object(replica_volume_map(store.volume), 2, &first.object, &object),
                     REPLICA_E_NOTFOUND);
    assert_int_equal(replica_catalog_object(replica_volume_map(store.volume), 1, &first.object, &object), 0);
    assert_int_equal(object.index_size, 60);
    store_close(&store);
}

static void test_an_object_id_has_its_time(void **state)
{
    const struct replica_id random = support_id(0xab, 0),
                            id = replica_catalog_object_id(&random, 0x0123456789ab);
    char key[REPLICA_CATALOG_KEY_SIZE];
    (void)state;
    assert_int_equal(replica_catalog_object_ms(&id), 0x0123456789ab);
    replica_catalog_object_key(&id, key);
    assert_string_equal(key, "data/0000000000000000abab0123456789ab");
    assert_true(replica_catalog_has_path(support_path(REPLICA_CATALOG_HOME "/objects")));
    assert_false(replica_catalog_has_path(support_path(REPLICA_CATALOG_HOME "s/objects")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_slot_is_one_piece),
        cmocka_unit_test(test_a_part_of_an_extent_follows_the_slots_before_it),
        cmocka_unit_test(test_unsound_extents_are_recognized),
        cmocka_unit_test(test_an_index_is_read_whole_or_not_at_all),
        cmocka_unit_test(test_coverage),
        cmocka_unit_test(test_scans_find_each_live_entry_once),
        cmocka_unit_test(test_an_object_id_has_its_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
