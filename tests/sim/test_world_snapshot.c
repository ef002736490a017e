/* A view whose snapshot an image has replaced fails until it reloads, and keeps its changes. */
#include "world_support.h"

#include "peer/peer.h"
#include "volume/replication/image.h"

enum { CACHE = 3, NODES };

static void keep_no_log(void *context, size_t node, struct gossip_peer_options *options)
{
    if (node != CACHE || context != NULL)
        options->replication.log_bytes = 1;
}

static void begin(struct test_three *three, bool truncates_cache)
{
    struct world_options options;
    world_options_default(&options);
    options.nodes = NODES;
    options.configure = keep_no_log;
    options.context = truncates_cache ? three : NULL;
    test_three_begin(three, &options);
}

static void restart_cache(struct test_three *three)
{
    world_node_crash(three->world, CACHE, true);
    world_node_boot(three->world, CACHE);
    world_run_for(three->world, 30000);
}

/* The view has the uncommitted file "own", and has not seen "later". */
static void expect_lost_snapshot(struct test_three *three)
{
    struct replica_buffer bytes = {0};
    for (size_t i = 0; i < 2; i++) {
        restart_cache(three);
        assert_int_equal(world_view_read(three->world, CACHE, &three->views[CACHE], "later", &bytes),
                         REPLICA_E_EXPIRED);
    }
    test_see(three, CACHE, "later", "2");
    assert_int_equal(world_view_commit(three->world, CACHE, &three->views[CACHE]), 0);
    test_see(three, 0, "own", "3");
}

static void a_lost_map_fails_views_until_they_reload(void **state)
{
    uint8_t position[1 + REPLICA_ID_SIZE] = {'m'};
    struct replica_kv_batch batch;
    struct replica_id current;
    struct test_three three;
    (void)state;
    begin(&three, true);
    test_publish(&three, 0, "first", "1");
    test_see(&three, CACHE, "first", "1");
    test_put_text(three.world, CACHE, &three.views[CACHE], "own", "3");
    test_publish(&three, 0, "later", "2");
    assert_int_equal(world_view_open(three.world, CACHE, &three.volume, &current), 0);
    world_run_for(three.world, 30000);
    memcpy(position + 1, three.volume.bytes, REPLICA_ID_SIZE);
    replica_kv_batch_init(&batch);
    replica_kv_batch_delete(&batch, position, sizeof position);
    assert_int_equal(replica_kv_write(world_peer(three.world, CACHE)->map, &batch), 0);
    replica_kv_batch_close(&batch);
    expect_lost_snapshot(&three);
    test_expect_text(three.world, CACHE, &current, "later", "2"); /* The image equals its snapshot. */
    test_three_end(&three);
}

static int find_op_list(void *context, uint64_t apply_seq, bool committed, const struct replica_delta *delta)
{
    (void)apply_seq;
    (void)committed;
    *(struct replica_content_id *)context = delta->ops_content;
    return delta->ops == NULL;
}

static void a_failed_replay_fails_views_until_they_reload(void **state)
{
    struct replica_content_id ops;
    struct test_three three;
    (void)state;
    begin(&three, false);
    assert_int_equal(
        world_edit(three.world, CACHE, &three.views[CACHE], test_put_many, &(struct test_many){.n = 3000}),
        0);
    test_publish(&three, CACHE, "first", "1");
    test_see(&three, CACHE, "first", "1");
    test_put_text(three.world, CACHE, &three.views[CACHE], "own", "3");
    test_publish(&three, 0, "later", "2");
    world_run_for(three.world, 30000);
    assert_int_equal(
        replica_volume_commits(world_volume(three.world, CACHE, &three.volume), 0, 10, find_op_list, &ops),
        1);
    for (size_t node = 0; node < NODES; node++)
        world_disk_damage_content(three.world, node, &ops);
    expect_lost_snapshot(&three);
    test_three_end(&three);
}

static int rename_whole(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    return replica_view_rename(view, (struct replica_path){"tree", 4}, (struct replica_path){"moved", 5}, 0,
                               log);
}

/* Drops all parts of images, and all offers after the first part. */
static int break_image(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    bool *has_begun = context;
    (void)from;
    if (to != CACHE || module != GOSSIP_MODULE_REPLICATION)
        return 0;
    *has_begun |= type == MESSAGE_IMAGE_PART;
    return *has_begun && (type == MESSAGE_IMAGE_PART || type == MESSAGE_IMAGE_OFFER);
}

/* The op list turns up again, so the log fills the place that the image would have taken. */
static void a_rename_outlasts_an_image_that_is_given_up(void **state)
{
    static uint8_t list[1 << 20];
    struct replica_content_id ops;
    struct test_three three;
    bool has_begun = false;
    size_t n;
    (void)state;
    begin(&three, false);
    struct world *world = three.world;
    assert_int_equal(
        world_edit(world, CACHE, &three.views[CACHE], test_put_many, &(struct test_many){.n = 3000}), 0);
    test_publish(&three, CACHE, "first", "1");
    test_publish(&three, CACHE, "tree/second", "2");
    test_see(&three, CACHE, "tree/second", "2");
    assert_int_equal(world_edit(world, CACHE, &three.views[CACHE], rename_whole, NULL), 0);
    world_run_for(world, 30000);
    assert_int_equal(
        replica_volume_commits(world_volume(world, CACHE, &three.volume), 0, 10, find_op_list, &ops), 1);
    assert_int_equal(replica_contents_read(world_peer(world, CACHE)->table.contents, &ops, 0, list,
                                           (size_t)ops.length, &n),
                     0);
    for (size_t node = 0; node < NODES; node++)
        world_disk_damage_content(world, node, &ops);
    world_network_set_filter(world, break_image, &has_begun);
    restart_cache(&three);
    assert_true(has_begun);
    assert_int_equal(replica_contents_ingest(world_peer(world, CACHE)->table.contents, list, n, &ops), 0);
    assert_int_equal(replica_contents_sync(world_peer(world, CACHE)->table.contents), 0);
    restart_cache(&three);
    world_network_set_filter(world, NULL, NULL);
    assert_int_equal(world_view_commit(world, CACHE, &three.views[CACHE]), 0);
    test_see(&three, 0, "moved/second", "2");
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_map_fails_views_until_they_reload),
        cmocka_unit_test(a_failed_replay_fails_views_until_they_reload),
        cmocka_unit_test(a_rename_outlasts_an_image_that_is_given_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
