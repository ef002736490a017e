/* A view may move a file whose bytes its node never had: they are others' to keep, for as long as history is. */
#include "change_support.h"

#include "peer/peer.h"
#include "replica/error.h"
#include "replica/history.h"
#include "volume/quorum/quorum.h"
#include "volume/quorum/writer/quorum_writer.h"

#define SIZE    100000 /* does not travel in a delta record */
#define NODES   8
#define MOVER   3     /* a cache */
#define READER  4     /* another one */
#define PASS_MS 61000 /* of collection */

static void begin(struct test_three *three, uint64_t seed, bool forgets)
{
    struct world_options options;
    static uint8_t bytes[SIZE];
    world_options_default(&options);
    options.seed = seed;
    options.nodes = options.candidates = NODES;
    options.configure = forgets ? test_forget_soon : NULL;
    test_three_begin(three, &options);
    test_fill(bytes, sizeof bytes, seed);
    assert_int_equal(world_edit_put(three->world, 0, &three->views[0], "old", bytes, sizeof bytes), 0);
    assert_int_equal(world_view_commit(three->world, 0, &three->views[0]), 0);
    assert_int_equal(world_view_reload(three->world, MOVER, &three->views[MOVER]), 0);
}

static int rename_now(struct test_three *three, size_t node, const char *from, const char *to)
{
    return world_call_wait(three->world,
                           world_edit_rename_start(three->world, node, &three->views[node], from, to));
}

static void expect_bytes(struct test_three *three, size_t node, const char *path, uint64_t seed)
{
    static uint8_t expected[SIZE];
    struct replica_buffer bytes;
    replica_buffer_init(&bytes);
    test_fill(expected, sizeof expected, seed);
    assert_int_equal(world_view_read(three->world, node, &three->views[node], path, &bytes), 0);
    assert_int_equal(bytes.size, sizeof expected);
    assert_memory_equal(bytes.data, expected, sizeof expected);
    replica_buffer_close(&bytes);
}

/* A node that starts again takes what it has no bytes of for lost with the power: not what others have. */
static void a_moved_file_outlives_a_restart(void **state)
{
    (void)state;
    for (int lose_nothing = 0; lose_nothing <= 1; lose_nothing++) {
        struct test_three three;
        uint64_t seed = 1 + (uint64_t)lose_nothing;
        begin(&three, seed, false);
        assert_int_equal(rename_now(&three, MOVER, "old", "new"), 0);
        world_run_for(three.world, 1000);
        world_node_crash(three.world, MOVER, lose_nothing);
        world_node_boot(three.world, MOVER);
        world_run_for(three.world, 1000);
        assert_int_equal(world_view_commit(three.world, MOVER, &three.views[MOVER]), 0);
        assert_int_equal(world_view_reload(three.world, READER, &three.views[READER]), 0);
        expect_bytes(&three, READER, "new", seed);
        test_converge(three.world, 60000);
        test_three_end(&three);
    }
}

/* A file that was replaced so long ago that nobody has it any more cannot be moved: the commit says so by
 * name, once, and what was there is there again. All else that the view has written is published. */
static void what_is_past_does_not_move(void **state)
{
    struct test_three three;
    struct replica_buffer none;
    (void)state;
    begin(&three, 3, true);
    test_publish(&three, 0, "old", "newer");
    assert_int_equal(world_view_reload(three.world, 0, &three.views[0]),
                     0); /* until then its view has both */
    world_run_for(three.world, 4 * PASS_MS);
    assert_int_equal(rename_now(&three, MOVER, "old", "new"), 0);
    test_put_text(three.world, MOVER, &three.views[MOVER], "other", "text");
    assert_int_equal(world_view_commit(three.world, MOVER, &three.views[MOVER]), REPLICA_E_STALE);
    assert_int_equal(world_view_commit(three.world, MOVER, &three.views[MOVER]), 0);
    test_see(&three, READER, "old", "newer");
    test_expect_text(three.world, READER, &three.views[READER], "other", "text");
    replica_buffer_init(&none);
    assert_int_equal(world_view_read(three.world, READER, &three.views[READER], "new", &none),
                     REPLICA_E_NOTFOUND);
    replica_buffer_close(&none);
    test_converge(three.world, 60000);
    test_three_end(&three);
}

/* A rename is conditional, so its writer asks the sequencer to mint it. */
static int no_mint(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)to;
    return from == MOVER && module == GOSSIP_MODULE_QUORUM &&
           (type == QUORUM_MINT || type == QUORUM_SEQUENCE);
}

/* Three that have no seat yet. */
static void choose_next(const struct test_three *three, size_t ret_next[3])
{
    size_t n = 0;
    for (size_t node = 0; node < NODES && n < 3; node++) {
        struct replica_id store = world_store(three->world, node);
        if (node != MOVER && !gossip_configuration_has_seat(test_configuration(three, node), &store))
            ret_next[n++] = node;
    }
    assert_int_equal(n, 3);
}

/* A voter that still has the ids of that time would know for certain that the commit has expired. */
static void expect_forgotten(const struct test_three *three, const size_t voters[3])
{
    const uint64_t hlc = world_peer(three->world, MOVER)->quorum.commits[0]->stamp.hlc;

    for (size_t i = 0; i < 3; i++) {
        const struct replica_volume *volume = world_volume(three->world, voters[i], &three->volume);
        assert_true(replica_volume_history_may_be_forgotten(volume, hlc));
    }
}

/* The same once the commit has its stamp, and may have been minted: it ends when the floor has passed it. */
static void nor_does_what_was_stamped(void **state)
{
    struct test_three three;
    size_t next[3];
    (void)state;
    begin(&three, 4, true);
    assert_int_equal(rename_now(&three, MOVER, "old", "new"), 0);
    world_network_set_filter(three.world, no_mint, NULL);
    assert_int_equal(world_view_commit(three.world, MOVER, &three.views[MOVER]), REPLICA_E_INDETERMINATE);
    world_link_isolate(three.world, MOVER);
    test_publish(&three, 0, "old", "newer");
    assert_int_equal(world_view_reload(three.world, 0, &three.views[0]), 0);
    choose_next(&three, next);
    test_change_ask(&three, 1, next, 3);
    test_change_await(&three, next[0], 2, GOSSIP_PHASE_FINAL);
    test_publish(&three, 0, "later", "text"); /* A voter may not sweep again before its next checkpoint. */
    world_run_for(three.world, 5 * PASS_MS);
    expect_forgotten(&three, next);
    world_network_set_filter(three.world, NULL, NULL);
    world_link_rejoin(three.world, MOVER);
    world_run_for(three.world, PASS_MS);
    /* The voters have forgotten the commit's id by now, so its fate is reported as unknown first. */
    assert_int_equal(world_view_commit(three.world, MOVER, &three.views[MOVER]), REPLICA_E_INDETERMINATE);
    assert_int_equal(world_view_commit(three.world, MOVER, &three.views[MOVER]), REPLICA_E_STALE);
    test_publish(&three, MOVER, "other", "text");
    test_converge(three.world, 60000);
    test_see(&three, READER, "old", "newer");
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_moved_file_outlives_a_restart),
        cmocka_unit_test(what_is_past_does_not_move),
        cmocka_unit_test(nor_does_what_was_stamped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
