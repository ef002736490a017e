/* Scattered reads get leaves from a volume's own bucket, and never believe the bucket
 * (gossip/src/transfer/leaves_bucket.h). */
#include "bucket_support.h"

#include "bucket/bucket.h"
#include "peer/peer.h"
#include "replica/object_head.h"
#include "transfer/leaves.h"
#include "world/scattered.h"

#include <stdio.h>

#define MIB       REPLICA_CHUNK_SIZE
#define LEAF      REPLICA_LEAF_SIZE
#define PAGE      ((uint64_t)4096)
#define FILE_SIZE (9 * MIB + 2 * LEAF + 1000)
#define SOMEWHERE (1 * MIB + 5 * LEAF) /* in the first object, which also has the chunk ids */
#define ELSEWHERE (6 * MIB + 9 * LEAF)

enum { VOTERS = 3, WRITER = VOTERS, READER, NODES };

struct fixture {
    struct test_bucket test;
    struct world *world;
    uint8_t *bytes;
    struct replica_content_id content;

    struct gossip_leaves_read read;
    bool is_pending, is_served;
};

/* Files */

/* Only the bucket has the file afterwards, and the writer, of which no voter knows as a source. */
static void publish_file(struct fixture *f, const char *path, uint64_t seed)
{
    struct test_three *three = &f->test.three;

    test_fill(f->bytes, FILE_SIZE, seed);
    f->content = test_bucket_publish(&f->test, WRITER, path, FILE_SIZE, seed);
    world_run_for(f->world, 2000 /* ms */);
    assert_int_equal(world_view_reload(f->world, READER, &three->views[READER]), 0);
}

static struct fixture *new_fixture(void **state)
{
    struct fixture *f = *state = calloc(1, sizeof *f);

    assert_non_null(f);
    f->bytes = malloc(FILE_SIZE);
    assert_non_null(f->bytes);
    return f;
}

static int with_file(void **state)
{
    struct fixture *f = new_fixture(state);

    test_bucket_default(&f->test, 1 /* seed */, NODES);
    f->world = f->test.three.world;
    publish_file(f, "f", 1 /* seed */);
    return 0;
}

static int with_encrypted_file(void **state)
{
    struct fixture *f = new_fixture(state);

    f->world = test_bucket_encrypted(&f->test, 1 /* seed */);
    publish_file(f, "f", 1 /* seed */);
    return 0;
}

static int with_nothing(void **state)
{
    struct fixture *f = new_fixture(state);

    test_bucket_default(&f->test, 1 /* seed */, NODES);
    f->world = f->test.three.world;
    return 0;
}

/* Buckets keep the objects of releases before 0.6, which have no leaf ids. */
static int with_old_object(void **state)
{
    (void)with_nothing(state);
    struct fixture *f = *state;
    struct gossip_bucket *writer = world_peer(f->world, WRITER)->bucket;

    writer->options.omits_leaf_ids = true;
    publish_file(f, "old", 1 /* seed */);
    writer->options.omits_leaf_ids = false;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    test_bucket_end(&f->test);
    free(f->bytes);
    free(f);
    return 0;
}

/* Reading */

static void check_bytes(struct gossip_leaves_read *read, const uint8_t *bytes)
{
    struct fixture *f = read->context;

    f->is_pending = false;
    f->is_served = bytes != NULL;
    if (bytes != NULL)
        assert_true(memcmp(bytes, f->bytes + read->offset, read->n) == 0);
}

static bool has_ended(void *context)
{
    const struct fixture *f = context;
    return !f->is_pending;
}

/* Returns whether leaves have served the read. If so, they had the right bytes. */
static bool read_at(struct fixture *f, size_t node, uint64_t offset, uint64_t n)
{
    f->read = (struct gossip_leaves_read){.volume = f->test.three.volume,
                                          .content = f->content,
                                          .offset = offset,
                                          .n = n,
                                          .done = check_bytes,
                                          .context = f};
    f->is_pending = true;
    if (scattered_start(f->world, node, &f->read) != GOSSIP_LEAVES_ACCEPTED)
        return false;

    assert_true(world_run_until(f->world, has_ended, f, 3100 /* ms */));
    return f->is_served;
}

static struct world_bucket_traffic traffic(const struct fixture *f)
{
    return world_bucket_traffic(f->world, READER);
}

/* Objects */

struct object {
    char path[WORLD_BUCKET_PATH_SIZE];
    struct replica_buffer body;
    uint8_t *chunk;                  /* the one that was looked for */
    struct replica_leaf_ids *leaves; /* its ids in the head */
};

static uint8_t *find_bytes(const struct replica_buffer *body, const void *bytes, size_t n)
{
    for (size_t at = 0; at + n <= body->size; at++)
        if (body->data[at] == *(const uint8_t *)bytes && memcmp(body->data + at, bytes, n) == 0)
            return body->data + at;
    return NULL;
}

/* Reads the object that has the byte at that offset of the file, which must lie in a full chunk. */
static void load_object(struct fixture *f, uint64_t offset, struct object *ret_object)
{
    const uint8_t *chunk = f->bytes + offset / MIB * MIB;
    struct replica_leaf_ids leaves;

    *ret_object = (struct object){0};
    for (size_t i = 0; ret_object->chunk == NULL; i++) {
        const struct world_object *listed = world_bucket_object(f->test.bucket, TEST_BUCKET_DATA, i);
        assert_non_null(listed);

        snprintf(ret_object->path, sizeof ret_object->path, "%s", listed->path);
        assert_true(world_bucket_read(f->test.bucket, ret_object->path, &ret_object->body));
        ret_object->chunk = find_bytes(&ret_object->body, chunk, MIB);
    }

    (void)replica_merkle_leaves(chunk, MIB, leaves.ids);
    ret_object->leaves = (struct replica_leaf_ids *)find_bytes(&ret_object->body, &leaves, sizeof leaves);
    assert_non_null(ret_object->leaves);
}

static void store_object(struct fixture *f, struct object *object)
{
    world_bucket_write(f->test.bucket, object->path, object->body.data, object->body.size);
    replica_buffer_close(&object->body);
}

/* Healthy buckets */

static void a_read_downloads_one_leaf_and_the_ids_only_once(void **state)
{
    struct fixture *f = *state;

    assert_true(read_at(f, READER, SOMEWHERE + 1, PAGE));
    assert_int_equal(traffic(f).requests[GOSSIP_BUCKET_GET], 3 /* the leaf, the head and the chunk ids */);
    assert_in_range(traffic(f).received_bytes, LEAF, LEAF + 2000);

    assert_true(read_at(f, READER, SOMEWHERE - MIB, PAGE));
    assert_int_equal(traffic(f).requests[GOSSIP_BUCKET_GET], 4);

    assert_true(read_at(f, READER, ELSEWHERE, PAGE));
    assert_int_equal(traffic(f).requests[GOSSIP_BUCKET_GET], 6);
    assert_int_equal(traffic(f).requests[GOSSIP_BUCKET_FETCH], 0);
}

static void reads_cross_objects_and_reach_the_end(void **state)
{
    struct fixture *f = *state;

    assert_true(read_at(f, READER, 4 * MIB - LEAF - 1, 2 * LEAF));
    assert_true(read_at(f, READER, FILE_SIZE - 2000, 2000));
}

static void a_voter_reads_leaves_with_its_own_credentials(void **state)
{
    struct fixture *f = *state;

    assert_true(read_at(f, 0, SOMEWHERE, PAGE));
    assert_true(read_at(f, 0, ELSEWHERE, PAGE));
    assert_in_range(world_bucket_traffic(f->world, 0).received_bytes, 2 * LEAF, 3 * LEAF);
}

static void an_edited_file_uses_the_leaf_ids_of_the_objects_that_it_inherits(void **state)
{
    struct fixture *f = *state;
    struct test_three *three = &f->test.three;
    const uint64_t sent_before = world_bucket_traffic(f->world, WRITER).sent_bytes;

    f->bytes[ELSEWHERE] ^= 1;
    replica_merkle_content(f->bytes, FILE_SIZE, &f->content);
    assert_int_equal(world_edit_put(f->world, WRITER, &three->views[WRITER], "f", f->bytes, FILE_SIZE), 0);
    assert_int_equal(world_view_commit(f->world, WRITER, &three->views[WRITER]), 0);
    assert_int_equal(world_view_reload(f->world, READER, &three->views[READER]), 0);
    assert_true(world_bucket_traffic(f->world, WRITER).sent_bytes < sent_before + 2 * MIB);

    assert_true(read_at(f, READER, SOMEWHERE, PAGE));
    assert_true(read_at(f, READER, ELSEWHERE, PAGE));
}

static void the_leaves_of_an_encrypted_object_are_whole_segments(void **state)
{
    struct fixture *f = *state;

    for (uint64_t offset = 0; offset < 9 * MIB; offset += MIB) {
        struct object object;

        load_object(f, offset, &object);
        assert_int_equal((size_t)(object.chunk - object.body.data) % LEAF, 0);
        replica_buffer_close(&object.body);
    }
    assert_true(read_at(f, READER, SOMEWHERE, PAGE));
}

static void an_object_without_leaf_ids_is_read_in_chunks(void **state)
{
    struct fixture *f = *state;

    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
    assert_int_equal(traffic(f).requests[GOSSIP_BUCKET_GET], 0);
    test_bucket_see(&f->test, READER, "old", FILE_SIZE, 1 /* seed */);

    publish_file(f, "new", 2 /* seed */);
    assert_true(read_at(f, READER, SOMEWHERE, PAGE));
}

static int count_packs(void *context, size_t node, const struct gossip_bucket_order *order)
{
    size_t *packs = context, small_n = 0;

    (void)node;
    for (size_t i = 0; order->operation == GOSSIP_BUCKET_PUT && i < order->extents_n; i++)
        small_n += order->extents[i].content.length < MIB;
    if (small_n > 0) {
        assert_int_equal(order->leaf_ids_size, 0);
        ++*packs;
    }
    return WORLD_BUCKET_PASS;
}

static void the_small_files_between_large_ones_share_one_object_without_leaf_ids(void **state)
{
    static const char *const NAMES[] = {"a", "b", "c", "d", "e"};
    struct fixture *f = *state;
    struct test_three *three = &f->test.three;
    size_t packs = 0;

    for (size_t i = 0; i < 5; i++)
        test_bucket_put(&f->test, WRITER, NAMES[i], i % 2 == 0 ? LEAF : 4 * MIB + LEAF, i /* seed */);
    world_bucket_set_filter(f->world, count_packs, &packs);
    assert_int_equal(world_view_commit(f->world, WRITER, &three->views[WRITER]), 0);
    world_bucket_set_filter(f->world, NULL, NULL);

    assert_int_equal(packs, 1);
    for (size_t i = 0; i < 5; i++)
        test_bucket_see(&f->test, READER, NAMES[i], i % 2 == 0 ? LEAF : 4 * MIB + LEAF, i /* seed */);
}

static void a_check_accepts_objects_with_and_without_leaf_ids(void **state)
{
    struct fixture *f = *state;

    publish_file(f, "new", 2 /* seed */);

    assert_int_equal(test_bucket_verify(&f->test), 0);
}

/* Damage and lies */

static void damage_head(struct fixture *f, bool hits_index)
{
    struct object object;

    load_object(f, SOMEWHERE, &object);
    if (hits_index)
        object.body.data[2] ^= 1; /* in "remora object" */
    else
        object.leaves->ids[15].bytes[31] ^= 1;
    store_object(f, &object);
}

static void expect_repaired(struct fixture *f)
{
    world_run_for(f->world, 30000 /* ms */);
    assert_int_equal(world_view_reload(f->world, READER, &f->test.three.views[READER]), 0);

    /* The archiver has cached the data, and would serve it itself. */
    for (size_t node = 0; node < VOTERS; node++)
        (void)replica_contents_remove(world_peer(f->world, node)->contents, &f->content);
    const uint64_t received_before = traffic(f).received_bytes;
    assert_true(read_at(f, READER, SOMEWHERE, PAGE));
    assert_true(traffic(f).received_bytes >= received_before + LEAF);
    assert_int_equal(test_bucket_verify(&f->test), 0);
}

static void a_check_repairs_leaf_ids(void **state)
{
    struct fixture *f = *state;

    damage_head(f, false /* hits_index */);
    assert_int_equal(test_bucket_verify(&f->test), 1);
    expect_repaired(f);
}

static void a_check_repairs_the_index_before_leaf_ids(void **state)
{
    struct fixture *f = *state;

    damage_head(f, true /* hits_index */);
    assert_int_equal(test_bucket_verify(&f->test), 1);
    expect_repaired(f);
}

static void a_reader_reports_damaged_leaf_ids(void **state)
{
    struct fixture *f = *state;

    damage_head(f, false /* hits_index */);
    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
    expect_repaired(f);
}

static void a_reader_reports_a_damaged_index(void **state)
{
    struct fixture *f = *state;

    damage_head(f, true /* hits_index */);
    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
    expect_repaired(f);
}

static void a_damaged_leaf_is_refused(void **state)
{
    struct fixture *f = *state;
    struct object object;

    load_object(f, SOMEWHERE, &object);
    object.chunk[SOMEWHERE % MIB] ^= 1;
    store_object(f, &object);

    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
    assert_true(read_at(f, READER, ELSEWHERE, PAGE));
}

static void damaged_leaf_ids_cost_only_their_chunk(void **state)
{
    struct fixture *f = *state;
    struct object object;

    load_object(f, SOMEWHERE, &object);
    memset(object.leaves, 0, sizeof *object.leaves);
    store_object(f, &object);

    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
    assert_true(read_at(f, READER, SOMEWHERE - MIB, PAGE));
    test_bucket_see(&f->test, READER, "f", FILE_SIZE, 1 /* seed */);
}

static void a_damaged_index_leaves_the_file_to_chunks(void **state)
{
    struct fixture *f = *state;

    damage_head(f, true /* hits_index */);
    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
    test_bucket_see(&f->test, READER, "f", FILE_SIZE, 1 /* seed */);
}

static void a_missing_or_short_object_affects_only_its_own_reads(void **state)
{
    struct fixture *f = *state;
    struct object object;

    load_object(f, 4 * MIB, &object);
    assert_true(world_bucket_remove(f->test.bucket, object.path));
    assert_false(read_at(f, READER, 4 * MIB + LEAF, PAGE));

    object.body.size = (size_t)(object.chunk - object.body.data) + 10 * LEAF + 1;
    store_object(f, &object);
    assert_false(read_at(f, READER, 4 * MIB + 10 * LEAF, PAGE));

    assert_true(read_at(f, READER, SOMEWHERE, PAGE));
}

static void forged_leaf_ids_are_refused(void **state)
{
    struct fixture *f = *state;
    struct object object;

    load_object(f, SOMEWHERE, &object);
    object.chunk[SOMEWHERE % MIB] ^= 1;
    (void)replica_merkle_leaves(object.chunk, MIB, object.leaves->ids);
    store_object(f, &object);

    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
}

static void forged_chunk_ids_are_refused(void **state)
{
    struct fixture *f = *state;
    struct replica_hash id;
    struct object object;

    load_object(f, SOMEWHERE, &object);
    replica_merkle_chunk(object.chunk, MIB, &id);
    struct replica_hash *in_page = (struct replica_hash *)find_bytes(&object.body, &id, sizeof id);
    assert_non_null(in_page);

    object.chunk[SOMEWHERE % MIB] ^= 1;
    (void)replica_merkle_leaves(object.chunk, MIB, object.leaves->ids);
    replica_merkle_chunk(object.chunk, MIB, in_page);
    store_object(f, &object);

    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
}

/* Faults */

static void wrong_ids_are_not_kept(void **state)
{
    struct fixture *f = *state;
    struct object object;

    load_object(f, SOMEWHERE, &object);
    const uint64_t at = (uint64_t)((uint8_t *)object.leaves - object.body.data);
    replica_buffer_close(&object.body);

    assert_true(world_bucket_flip(f->test.bucket, object.path, at));
    assert_false(read_at(f, READER, SOMEWHERE, PAGE));

    assert_true(world_bucket_flip(f->test.bucket, object.path, at));
    assert_true(read_at(f, READER, SOMEWHERE + 9 * LEAF, PAGE));
}

static void an_unreachable_bucket_delays_only_one_read(void **state)
{
    struct fixture *f = *state;

    world_bucket_set_reachable(f->world, READER, false);
    assert_false(read_at(f, READER, SOMEWHERE, PAGE));

    const uint64_t began_ms = world_now(f->world);
    assert_false(read_at(f, READER, ELSEWHERE, PAGE));
    assert_int_equal(world_now(f->world), began_ms);
}

static int hold_heads(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    (void)node;
    return order->operation == GOSSIP_BUCKET_GET && order->offset == 0 ? WORLD_BUCKET_HOLD_RESULT
                                                                       : WORLD_BUCKET_PASS;
}

static void a_stalled_head_delays_only_one_read(void **state)
{
    struct fixture *f = *state;

    assert_true(read_at(f, READER, ELSEWHERE, PAGE));
    world_bucket_set_filter(f->world, hold_heads, NULL);
    assert_false(read_at(f, READER, SOMEWHERE, PAGE));

    world_bucket_set_filter(f->world, NULL, NULL);
    assert_true(read_at(f, READER, SOMEWHERE - MIB, PAGE));

    world_bucket_release(f->world);
    world_run_for(f->world, 1000 /* ms */);
    assert_true(read_at(f, READER, SOMEWHERE + MIB, PAGE));
}

static void reads_end_with_the_right_bytes_or_none_under_faults(void **state)
{
    struct fixture *f = *state;
    struct gossip_random random;
    unsigned served = 0;

    gossip_random_init(&random, 1, 1);
    *world_bucket_faults(f->test.bucket) =
        (struct world_bucket_faults){.error_percent = 3, .cut_percent = 3, .wrong_percent = 15};

    for (unsigned round = 0; round < 8; round++) {
        for (unsigned i = 0; i < 6; i++)
            served += read_at(f, READER, 1 + gossip_random_below(&random, FILE_SIZE - PAGE), PAGE);

        /* The restart ends any pause, and happens while downloads are under way. */
        f->read.offset = SOMEWHERE;
        (void)scattered_start(f->world, READER, &f->read);
        world_run_for(f->world, gossip_random_below(&random, 60 /* ms */));
        world_node_crash(f->world, READER, false);
        world_node_boot(f->world, READER);
        world_run_for(f->world, 3000 /* ms */);
    }

    *world_bucket_faults(f->test.bucket) = (struct world_bucket_faults){0};
    assert_in_range(served, 5, 8 * 6 - 5);
}

#define TEST(name, setup) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_read_downloads_one_leaf_and_the_ids_only_once, with_file),
        TEST(reads_cross_objects_and_reach_the_end, with_file),
        TEST(a_voter_reads_leaves_with_its_own_credentials, with_file),
        TEST(an_edited_file_uses_the_leaf_ids_of_the_objects_that_it_inherits, with_file),
        TEST(the_leaves_of_an_encrypted_object_are_whole_segments, with_encrypted_file),
        TEST(an_object_without_leaf_ids_is_read_in_chunks, with_old_object),
        TEST(the_small_files_between_large_ones_share_one_object_without_leaf_ids, with_nothing),
        TEST(a_check_accepts_objects_with_and_without_leaf_ids, with_old_object),
        TEST(a_check_repairs_leaf_ids, with_file),
        TEST(a_check_repairs_the_index_before_leaf_ids, with_file),
        TEST(a_reader_reports_damaged_leaf_ids, with_file),
        TEST(a_reader_reports_a_damaged_index, with_file),
        TEST(a_damaged_leaf_is_refused, with_file),
        TEST(damaged_leaf_ids_cost_only_their_chunk, with_file),
        TEST(a_damaged_index_leaves_the_file_to_chunks, with_file),
        TEST(a_missing_or_short_object_affects_only_its_own_reads, with_file),
        TEST(forged_leaf_ids_are_refused, with_file),
        TEST(forged_chunk_ids_are_refused, with_file),
        TEST(wrong_ids_are_not_kept, with_file),
        TEST(an_unreachable_bucket_delays_only_one_read, with_file),
        TEST(a_stalled_head_delays_only_one_read, with_file),
        TEST(reads_end_with_the_right_bytes_or_none_under_faults, with_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
