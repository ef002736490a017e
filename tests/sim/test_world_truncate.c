/* Logs are short, so whoever was away gets an image, though he has something already: his views, drafts and
 * commits stay, and in the end all agree. */
#include "world_support.h"

#include "replica/error.h"
#include "trials.h"
#include "volume/quorum/quorum.h"

#include <stdio.h>

#define CACHE     3    /* node: the only one that is no voter */
#define LOG_BYTES 4000 /* some ten commits */
#define PATHS     40

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->replication.log_bytes = LOG_BYTES;
    options->replication.floor_ms = 2000;
    options->replication.history_ms = 4000;
    options->replication.history_min_ms = 1000;
}

static void begin(struct test_three *three, uint64_t seed)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = CACHE + 1;
    options.configure = configure;
    test_three_begin(three, &options);
}

/* Commits that write, and each third one removes what an earlier one wrote. */
static void commit_some(struct test_three *three, size_t node, unsigned from, unsigned to)
{
    for (unsigned number = from; number < to; number++) {
        char path[32], text[16];
        snprintf(path, sizeof path, "d%u/f%u", number % 5, number % PATHS);
        snprintf(text, sizeof text, "%u", number);
        if (number >= PATHS && number % 3 == 0)
            (void)world_edit_remove(three->world, node, &three->views[node], path);
        else
            test_publish(three, node, path, text);
    }
}

static const struct replica_volume_state *state_of(const struct test_three *three, size_t node)
{
    return replica_volume_state(world_volume(three->world, node, &three->volume));
}

/* A cache that was cut off for longer than the log reaches back comes home with a draft and an open view. */
static void who_was_away_takes_an_image(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= trials(4); seed++) {
        struct test_three three;
        begin(&three, seed);
        commit_some(&three, 0, 0, 12);
        test_publish(&three, CACHE, "own", "mine");
        assert_int_equal(world_view_reload(three.world, CACHE, &three.views[CACHE]), 0);
        test_put_text(three.world, CACHE, &three.views[CACHE], "draft", "not committed yet");
        world_link_isolate(three.world, CACHE);
        commit_some(&three, 0, 12, 120);
        world_run_for(three.world, 5000);
        assert_true(state_of(&three, 0)->log_bytes <= LOG_BYTES);
        assert_true(state_of(&three, 0)->base_seq > 80);
        world_link_rejoin(three.world, CACHE);
        world_run_for(three.world, 10000);
        assert_true(replica_vector_equal(&state_of(&three, CACHE)->applied, &state_of(&three, 0)->applied));
        assert_true(state_of(&three, CACHE)->applied_seq < 40); /* one place for all that it missed */
        test_expect_text(three.world, CACHE, &three.views[CACHE], "d1/f11", "11"); /* as it was */
        test_expect_text(three.world, CACHE, &three.views[CACHE], "own", "mine");
        test_expect_text(three.world, CACHE, &three.views[CACHE], "draft", "not committed yet");
        test_see(&three, CACHE, "d1/f11", "91");
        assert_int_equal(world_view_commit(three.world, CACHE, &three.views[CACHE]), 0);
        commit_some(&three, 1, 120, 125);
        test_converge(three.world, 120000);
        test_three_end(&three);
    }
}

/* … and loses power at each of its writes in turn on the way. */
static void an_image_for_who_has_something_survives_crashes(void **state)
{
    struct test_three three;
    unsigned number = 12;
    (void)state;
    begin(&three, 9);
    commit_some(&three, 0, 0, number);
    for (uint64_t k = 1; k <= trials(14); k++) {
        world_link_isolate(three.world, CACHE);
        commit_some(&three, 0, number, number + 30);
        number += 30;
        world_run_for(three.world, 2000);
        world_link_rejoin(three.world, CACHE);
        world_node_crash_at_write(three.world, CACHE, k);
        world_run_for(three.world, 4000);
        test_sound(three.world);
        if (!world_node_is_up(three.world, CACHE))
            world_node_boot(three.world, CACHE);
        world_node_crash_at_write(three.world, CACHE, 0);
        if (k % 2 == 0)
            assert_int_equal(world_view_reload(three.world, CACHE, &three.views[CACHE]), 0);
    }
    test_converge(three.world, 120000);
    test_three_end(&three);
}

static int drop_mints(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    (void)to;
    return module == GOSSIP_MODULE_QUORUM && type == QUORUM_MINT;
}

/* What was removed is forgotten everywhere once all voters have promised to mint nothing that old. A commit
 * whose requests to mint were lost for so long is refused, its drafts stay, and the next commit has them. */
static void a_commit_below_the_floor_is_refused(void **state)
{
    struct world_call *call;
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_COMMIT, .timeout_ms = 600000};
    struct test_three three;
    (void)state;
    begin(&three, 3);
    commit_some(&three, 0, 0, 20);
    test_put_text(three.world, CACHE, &three.views[CACHE], "d0/f0", "old");
    world_network_set_filter(three.world, drop_mints, NULL);
    request.view = three.views[CACHE];
    call = world_call_request(three.world, CACHE, &request);
    world_run_for(three.world, 1000);
    world_network_set_filter(three.world, NULL, NULL);
    world_link_isolate(three.world, CACHE);
    assert_int_equal(world_edit_remove(three.world, 0, &three.views[0], "d0/f0"), 0);
    assert_int_equal(world_view_commit(three.world, 0, &three.views[0]), 0);
    commit_some(&three, 0, 21, 39);
    world_run_for(three.world, 30000);
    for (size_t node = 0; node < CACHE; node++) /* else their views still show it */
        assert_int_equal(world_view_reload(three.world, node, &three.views[node]), 0);
    commit_some(&three, 0, 39, 40);
    world_run_for(three.world, 30000);
    for (size_t node = 0; node < CACHE; node++) {
        struct replica_target_name name = {.target = REPLICA_TARGET_PATH, .path = {"d0/f0", 5}};
        struct replica_version version;
        replica_version_init(&version);
        assert_int_equal(replica_map_get(replica_volume_map(world_volume(three.world, node, &three.volume)),
                                         &name, UINT64_MAX - 1, &version),
                         REPLICA_E_NOTFOUND); /* not even that it was removed */
        replica_version_close(&version);
    }
    world_link_rejoin(three.world, CACHE);
    assert_int_equal(world_call_wait(three.world, call),
                     REPLICA_E_INDETERMINATE); /* Its id would be forgotten. */
    test_expect_text(three.world, CACHE, &three.views[CACHE], "d0/f0", "old");
    assert_int_equal(world_view_commit(three.world, CACHE, &three.views[CACHE]), 0);
    test_see(&three, 1, "d0/f0", "old");
    test_converge(three.world, 120000);
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_was_away_takes_an_image),
        cmocka_unit_test(an_image_for_who_has_something_survives_crashes),
        cmocka_unit_test(a_commit_below_the_floor_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
