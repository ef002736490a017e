#include "bucket_support.h"

#include "gossip/bucket_check.h"
#include "peer/peer.h"
#include "replica/merkle.h"

#define BEGIN_MS 60000

void test_bucket_configure(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->bucket.direct_bytes = TEST_BUCKET_DIRECT_BYTES;
    options->bucket.object_bytes = TEST_BUCKET_OBJECT_BYTES;
    options->bucket.url_ms = TEST_BUCKET_URL_MS;
    options->bucket.archive_ms = TEST_BUCKET_ARCHIVE_MS;
    options->bucket.owner_ms = TEST_BUCKET_OWNER_MS;
    options->bucket.collect_ms = TEST_BUCKET_COLLECT_MS;
    options->bucket.grace_ms = TEST_BUCKET_GRACE_MS;
}

/* Clusters */

void test_bucket_begin_without(struct test_bucket *test, const struct world_options *given)
{
    struct world_options options = *given;
    struct world_bucket_options bucket_options;
    struct test_three *three = &test->three;
    world_bucket_options_default(&bucket_options);
    if (options.bucket == NULL)
        options.bucket = world_bucket_new(&bucket_options);
    if (options.configure == NULL)
        options.configure = test_bucket_configure;
    *test = (struct test_bucket){.three.world = test_world(&options), .bucket = options.bucket};
    assert_true(world_cluster_begin(three->world, BEGIN_MS));
    assert_int_equal(world_cluster_create(three->world, 0, "models", &three->volume), 0);
    assert_int_equal(world_cluster_enable_features(three->world, 0, "models"), 0);
    for (size_t i = 0; i < options.nodes && i < TEST_NODES_MAX; i++)
        assert_int_equal(world_view_open(three->world, i, &three->volume, &three->views[i]), 0);
    test_sound(three->world);
}

void test_bucket_attach(struct world *world, const char *name, const char *address)
{
    const int rv = world_cluster_set_bucket(world, 0, name, address);
    test_sound(world);
    assert_int_equal(rv, 0);
}

void test_bucket_begin(struct test_bucket *test, const struct world_options *options)
{
    test_bucket_begin_without(test, options);
    test_bucket_attach(test->three.world, "models", TEST_BUCKET);
}

static struct world_options default_options(uint64_t seed, size_t nodes)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = nodes;
    options.configure = test_bucket_configure;
    return options;
}

void test_bucket_default(struct test_bucket *test, uint64_t seed, size_t nodes)
{
    const struct world_options options = default_options(seed, nodes);
    test_bucket_begin(test, &options);
}

struct world *test_bucket_encrypted(struct test_bucket *test, uint64_t seed)
{
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET,
        .name = "models",
        .settings = {
            .safeguards_on = GOSSIP_SAFEGUARD_AUDIT,
            .bucket = {.address = TEST_BUCKET, .encryption = {.key = {{TEST_BUCKET_KEY}}, .salt = {{7}}}}}};
    const struct world_options options = default_options(seed, 5);
    test_bucket_begin_without(test, &options);
    struct world *world = test->three.world;
    for (size_t voter = 0; voter < 3; voter++)
        world_bucket_set_key(world, voter, request.settings.bucket.encryption.key);
    assert_int_equal(world_call_wait(world, world_cluster_control(world, 0, &request)), 0);
    world_run_for(world, 3000 /* ms */);
    return world;
}

struct world *test_bucket_other_cluster(struct test_bucket *test, uint64_t seed, size_t nodes)
{
    struct world_options options = default_options(seed, nodes);
    options.bucket = test->bucket;
    struct world *world = test_world(&options);
    assert_true(world_cluster_begin(world, BEGIN_MS));
    return world;
}

void test_bucket_end(struct test_bucket *test)
{
    if (test->three.world != NULL)
        test_three_end(&test->three);
    world_bucket_destroy(&test->bucket);
}

/* Files */

static uint8_t *fill(size_t n, uint64_t seed)
{
    uint8_t *bytes = malloc(n + 1);
    assert_non_null(bytes);
    test_fill(bytes, n, seed);
    return bytes;
}

struct replica_content_id test_bucket_put(struct test_bucket *test, size_t node, const char *path, size_t n,
                                          uint64_t seed)
{
    struct replica_content_id content;
    uint8_t *bytes = fill(n, seed);
    const int rv = world_edit_put(test->three.world, node, &test->three.views[node], path, bytes, n);
    replica_merkle_content(bytes, n, &content);
    free(bytes);
    test_sound(test->three.world);
    assert_int_equal(rv, 0);
    return content;
}

struct replica_content_id test_bucket_publish(struct test_bucket *test, size_t node, const char *path,
                                              size_t n, uint64_t seed)
{
    const struct replica_content_id content = test_bucket_put(test, node, path, n, seed);
    const int rv = world_view_commit(test->three.world, node, &test->three.views[node]);
    test_sound(test->three.world);
    assert_int_equal(rv, 0);
    return content;
}

void test_bucket_see(struct test_bucket *test, size_t node, const char *path, size_t n, uint64_t seed)
{
    struct test_three *three = &test->three;
    struct replica_buffer bytes;
    uint8_t *expected = fill(n, seed);
    replica_buffer_init(&bytes);
    int rv = world_view_reload(three->world, node, &three->views[node]);
    if (rv == 0)
        rv = world_view_read(three->world, node, &three->views[node], path, &bytes);
    test_sound(three->world);
    assert_int_equal(rv, 0);
    assert_int_equal(bytes.size, n);
    assert_true(n == 0 || memcmp(bytes.data, expected, n) == 0);
    replica_buffer_close(&bytes);
    free(expected);
}

bool test_bucket_covers(struct test_bucket *test, size_t node, const struct replica_content_id *content,
                        replica_catalog_filter_fn *counts)
{
    struct replica_volume *volume = world_volume(test->three.world, node, &test->three.volume);
    size_t reads = 0;
    bool covers = false;
    assert_non_null(volume);
    const struct replica_map *map = replica_volume_map(volume);
    assert_int_equal(replica_catalog_covers(map, replica_volume_state(volume)->applied_seq, content, &reads,
                                            counts, NULL, &covers),
                     0);
    return covers;
}

bool test_bucket_node_has(struct test_bucket *test, size_t node, const struct replica_content_id *content)
{
    return replica_contents_state(world_peer(test->three.world, node)->contents, content) >=
           REPLICA_CONTENTS_FILLED;
}

uint64_t test_bucket_verify(struct test_bucket *test)
{
    static uint8_t checks_n;
    struct gossip_bucket_check check = {.id = {{1, ++checks_n}}, .repairs = true, .path = {"", 0}};
    const struct gossip_bucket_request bucket = {.kind = GOSSIP_BUCKET_CHECK, .check = &check};
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_BUCKET, .volume = test->three.volume, .bucket = &bucket};
    struct gossip_bucket_check_page page = {.is_last = false};
    for (; !page.is_last; check.page++) {
        struct world_call *call = world_call_request(test->three.world, 0, &request);
        assert_int_equal(world_call_wait(test->three.world, call), 0);
        struct replica_pack_reader reader = {.data = world_call_answer(call)->data,
                                             .size = world_call_answer(call)->size};
        assert_int_equal(gossip_bucket_check_read_page(&reader, &page), 0);
    }
    return page.bad_objects;
}
