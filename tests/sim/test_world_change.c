/* Changes of a volume's voters, while it is written and read: gossip/configuration.h draws the phases. */
#include "change_support.h"

#include "volume/quorum/quorum.h"

#define SIZE 100000 /* does not travel in the delta */

/* Other stores take the volume over, bytes and all; the former ones can go. */
static void others_take_over(void **state)
{
    static const size_t next[] = {3, 4, 5};
    static uint8_t bytes[SIZE];
    (void)state;
    test_fill(bytes, sizeof bytes, 1);
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct test_three three;
        struct replica_buffer read;
        test_change_begin(&three, seed, 6);
        assert_int_equal(world_edit_put(three.world, 0, &three.views[0], "file", bytes, sizeof bytes), 0);
        assert_int_equal(world_view_commit(three.world, 0, &three.views[0]), 0);
        test_change_ask(&three, 1, next, 3);
        for (size_t i = 3; i < 6; i++) /* for the control log goes with the others */
            test_change_await(&three, i, 2, GOSSIP_PHASE_FINAL);
        assert_int_equal(test_configuration(&three, 3)->minting, 2);
        for (size_t i = 0; i < 3; i++)
            world_node_crash(three.world, i, false);
        assert_int_equal(world_view_reload(three.world, 4, &three.views[4]), 0);
        replica_buffer_init(&read);
        assert_int_equal(world_view_read(three.world, 4, &three.views[4], "file", &read), 0);
        assert_int_equal(read.size, sizeof bytes);
        assert_memory_equal(read.data, bytes, sizeof bytes);
        replica_buffer_close(&read);
        test_publish(&three, 5, "after", "the change");
        test_converge(three.world, 120000);
        test_three_end(&three);
    }
}

static void copy_slowly(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->quorum.learn_bytes_per_s = SIZE;
}

/* The next voters leave room for readers: a file a second here. */
static void the_next_copy_at_a_bounded_rate(void **state)
{
    static uint8_t bytes[SIZE];
    (void)state;
    for (int bounded = 0; bounded < 2; bounded++) {
        struct test_roles roles;
        struct world_options options;
        struct test_three three;
        uint64_t began_ms;
        world_options_default(&options);
        options.nodes = options.candidates = 6;
        options.configure = bounded ? copy_slowly : NULL;
        test_three_begin(&three, &options);
        for (uint64_t i = 0; i < 10; i++) {
            char path[2] = {(char)('a' + i), '\0'};
            test_fill(bytes, sizeof bytes, i);
            assert_int_equal(world_edit_put(three.world, 0, &three.views[0], path, bytes, sizeof bytes), 0);
        }
        assert_int_equal(world_view_commit(three.world, 0, &three.views[0]), 0);
        roles = test_roles_of(&three, 6);
        for (size_t i = 0; i < 3; i++) /* The rate bounds the copy of what a next voter has applied. */
            assert_int_equal(world_view_reload(three.world, roles.others[i], &three.views[roles.others[i]]),
                             0);
        began_ms = world_now(three.world);
        test_change_ask(&three, 1, roles.others, 3);
        test_change_await(&three, 3, 2, GOSSIP_PHASE_FINAL);
        assert_int_equal(world_now(three.world) - began_ms >= 9000, bounded);
        test_three_end(&three);
    }
}

/* Nodes 1 and 4 are brought no deltas: what one has forgotten stays forgotten, and the other has never heard
 * of it. */
static int keep_deltas_from_them(void *context, size_t from, size_t to, enum gossip_module module,
                                 uint8_t type)
{
    (void)context;
    (void)from;
    (void)type;
    return (to == 1 || to == 4) && module == GOSSIP_MODULE_REPLICATION;
}

/* Voters 0 and 1 have acked a commit of which 2 never heard. Then the disk of 1 goes back to before it. */
static void forget(struct test_three *three, uint64_t seed)
{
    test_three_default(three, seed, 5);
    world_network_set_filter(three->world, keep_deltas_from_them, NULL);
    world_link_isolate(three->world, 2);
    world_disk_keep(three->world, 1);
    test_publish(three, 3, "file", "text");
    world_run_for(three->world, 2000);
    world_node_crash(three->world, 1, false);
    world_disk_roll_back(three->world, 1);
}

static void is_another_store_now(struct test_three *three, const struct replica_id *before)
{
    const struct replica_id now = world_store(three->world, 1);
    test_sound(three->world);
    assert_false(replica_id_equal(before, &now));
    test_converge(three->world, 120000);
    test_three_end(three);
}

/* It hears of that from the one that it told, votes no more, and is another store from then on: so the voter
 * that never heard of the commit finds no majority, and nobody reloads without it. */
static void who_forgot_votes_no_more(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct test_three three;
        struct replica_id before;
        forget(&three, seed);
        before = world_store(three.world, 1);
        world_node_boot(three.world, 1);
        world_run_for(three.world, 5000);
        world_link_isolate(three.world, 0);
        world_link_rejoin(three.world, 2);
        (void)world_view_reload(three.world, 4, &three.views[4]);
        is_another_store_now(&three, &before);
    }
}

/* The voter that never heard of it answers first. */
static void who_forgot_waits_for_who_may_know(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct test_three three;
        struct replica_id before;
        forget(&three, seed);
        before = world_store(three.world, 1);
        world_link_isolate(three.world, 0);
        world_link_rejoin(three.world, 2);
        world_node_boot(three.world, 1);
        (void)world_view_reload_start(three.world, 4, &three.views[4]);
        world_run_for(three.world, 1500 /* ms, of the 2000 that it waits */);
        world_link_rejoin(three.world, 0);
        world_run_for(three.world, 5000);
        is_another_store_now(&three, &before);
    }
}

/* Node 4 asks the other two alone. */
static int keep_answers_of_who_knows(void *context, size_t from, size_t to, enum gossip_module module,
                                     uint8_t type)
{
    (void)context;
    (void)type;
    return from == 0 && to == 4 && module == GOSSIP_MODULE_QUORUM;
}

static int keep_deltas_and_answers(void *context, size_t from, size_t to, enum gossip_module module,
                                   uint8_t type)
{
    return keep_deltas_from_them(context, from, to, module, type) ||
           keep_answers_of_who_knows(context, from, to, module, type);
}

/* Whether the one commit was minted by that node. */
static bool is_minted_by(const struct test_three *three, size_t node)
{
    const struct gossip_peer *peer = world_peer(three->world, node);
    const struct replica_volume *volume = gossip_peer_volume(peer, &three->volume);
    const struct replica_id store = world_store(three->world, node);
    return replica_id_equal(&replica_volume_state(volume)->stored.entries[0].actor.store, &store);
}

/* The one that it told has started again, too, and does not know any more that it was told anything; but it has
 * what that was about. */
static void what_nobody_remembers_is_waited_for(void **state)
{
    unsigned tried = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct world_call *reload;
        struct test_three three;
        forget(&three, seed);
        if (!is_minted_by(&three, 0)) { /* else node 1 knows by its own numbers */
            world_destroy(&three.world);
            continue;
        }
        tried++;
        world_node_crash(three.world, 0, false);
        world_node_boot(three.world, 0);
        world_link_rejoin(three.world, 2);
        world_network_set_filter(three.world, keep_deltas_and_answers, NULL);
        world_node_boot(three.world, 1);
        reload = world_view_reload_start(three.world, 4, &three.views[4]);
        world_run_for(three.world, 900);
        world_network_set_filter(three.world, keep_answers_of_who_knows, NULL);
        assert_int_equal(world_call_wait(three.world, reload), 0);
        test_expect_text(three.world, 4, &three.views[4], "file", "text");
        world_network_set_filter(three.world, NULL, NULL);
        test_converge(three.world, 120000);
        test_three_end(&three);
    }
    assert_true(tried > 5);
}

/* One of three is dead, and another starts again: the volume waits for the dead one, and not for long. */
static void one_is_dead_and_another_starts(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct world_options options;
        struct test_three three;
        struct world_call *commit;
        world_options_default(&options);
        options.seed = seed;
        options.commit_timeout_ms = 10000;
        test_three_begin(&three, &options);
        world_node_crash(three.world, 0, false);
        world_node_crash(three.world, 1, false);
        test_put_text(three.world, 2, &three.views[2], "file", "text");
        world_node_boot(three.world, 1);
        commit = world_view_commit_start(three.world, 2, &three.views[2]);
        world_run_for(three.world, 1900);
        assert_int_equal(world_call_code(commit), WORLD_PENDING);
        world_run_for(three.world, 4000 /* ms: the writer asks again after up to half of it */);
        assert_int_equal(world_call_code(commit), 0);
        test_converge(three.world, 120000);
        test_three_end(&three);
    }
}

static bool has_another_identity(void *context)
{
    const struct test_three *three = context;
    const struct replica_id a = world_store(three->world, 1), b = world_store(three->world, 3);
    return !replica_id_equal(&a, &b);
}

/* Somebody starts a node with a copy of a voter's disk, while that voter runs. They hear of each other at
 * once: the copy is another store from then on, and the original is reached again. */
static void twins_part(void **state)
{
    unsigned tried = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct world_options options;
        struct test_three three;
        struct replica_id before, one;
        world_options_default(&options);
        options.seed = seed;
        options.nodes = options.candidates = 4;
        test_three_begin(&three, &options);
        before = world_store(three.world, 1);
        one = world_store(three.world, 3);
        if (gossip_configuration_is_voter(test_configuration(&three, 0), &one)) {
            test_three_end(&three);
            continue; /* the one that is to be a copy */
        }
        tried++;
        test_publish(&three, 0, "before", "1");
        world_run_for(three.world, 2000);
        world_node_crash(three.world, 3, true);
        world_disk_clone(three.world, 1, 3);
        world_node_boot(three.world, 3);
        if (!world_run_until(three.world, has_another_identity, &three, 3000)) {
            test_sound(three.world);
            fail_msg("seed %llu: they are one still", (unsigned long long)seed);
        }
        one = world_store(three.world, 1);
        assert_true(replica_id_equal(&one, &before));
        world_run_for(three.world, 5000);
        test_publish(&three, 0, "after", "2");
        test_converge(three.world, 120000);
        test_three_end(&three);
    }
    assert_true(tried >= 3);
}

static int keep_volumes_from_it(void *context, size_t from, size_t to, enum gossip_module module,
                                uint8_t type)
{
    (void)from;
    (void)type;
    return to == *(const size_t *)context && module == GOSSIP_MODULE_REPLICATION;
}

/* So many changes that the first ones' actors are no longer in the cut. Returns the last epoch. */
static uint64_t change_until_forgotten(struct test_three *three)
{
    static const size_t nexts[][3] = {{0, 1, 2}, {1, 2, 3}};
    uint64_t epoch = 1;
    while (test_configuration(three, 0)->cut.since == 0) {
        epoch++;
        test_change_ask(three, 1, nexts[epoch % 2], 3);
        for (size_t i = 0; i < 4; i++)
            test_change_await(three, i, epoch, GOSSIP_PHASE_FINAL);
        test_publish(three, 0, "between", "changes");
    }
    return epoch;
}

/* Voters have changed often, and somebody who has nothing yet is to vote: the first that it gets of the
 * volume is a commit under way. */
static void a_commit_meets_an_empty_learner(void **state)
{
    static const size_t next[] = {0, 1, 5};
    size_t newcomer = 5;
    struct test_three three;
    uint64_t epoch;
    (void)state;
    test_change_begin(&three, 1, 6);
    epoch = change_until_forgotten(&three) + 1;
    world_node_crash(three.world, 5, true);
    world_disk_wipe(three.world, 5);
    world_node_boot(three.world, 5);
    world_run_for(three.world, 5000);
    world_network_set_filter(three.world, keep_volumes_from_it, &newcomer);
    test_change_ask(&three, 1, next, 3);
    test_change_await(&three, 5, epoch, GOSSIP_PHASE_LEARNING);
    for (unsigned i = 0; i < 5; i++) {
        test_publish(&three, 0, "meanwhile", "learning");
        world_run_for(three.world, 300);
    }
    test_sound(three.world);
    world_network_set_filter(three.world, NULL, NULL);
    test_change_await(&three, 5, epoch, GOSSIP_PHASE_FINAL);
    test_converge(three.world, 120000);
    test_three_end(&three);
}

static bool has_minted(const struct test_three *three, size_t node)
{
    const struct replica_vector *stored =
        &replica_volume_state(world_volume(three->world, node, &three->volume))->stored;
    const struct replica_id store = world_store(three->world, node);
    for (size_t i = 0; i < stored->n; i++)
        if (replica_id_equal(&stored->entries[i].actor.store, &store))
            return true;
    return false;
}

/* A disk goes back to before its store had a seat. When it hears of the seat again, it is a voter that has
 * minted already. */
static void who_forgot_its_seat_votes_no_more(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct test_three three;
        struct test_roles roles;
        size_t node;
        test_change_begin(&three, seed, 6);
        world_run_for(three.world, 2000);
        roles = test_roles_of(&three, 6);
        node = roles.others[0];
        world_disk_keep(three.world, node);
        test_change_ask(&three, roles.voters[0], (size_t[]){roles.voters[0], roles.voters[1], node}, 3);
        test_change_await(&three, node, 2, GOSSIP_PHASE_FINAL);
        world_run_for(three.world, 1000);
        test_publish(&three, node, "before", "1");
        assert_true(has_minted(&three, node));
        world_node_crash(three.world, node, false);
        world_disk_roll_back(three.world, node);
        world_network_set_filter(three.world, keep_volumes_from_it, &node);
        world_node_boot(three.world, node);
        test_put_text(three.world, node, &three.views[node], "after", "2");
        (void)world_view_commit_start(three.world, node, &three.views[node]);
        world_run_for(three.world, 5000);
        test_sound(three.world);
        world_network_set_filter(three.world, NULL, NULL);
        test_converge(three.world, 120000);
        test_three_end(&three);
    }
}

static void part(struct world *world, size_t n, size_t one, size_t other,
                 void (*link)(struct world *, size_t, size_t))
{
    for (size_t i = 0; i < n; i++)
        if (i != one && i != other) {
            link(world, one, i), link(world, i, one);
            link(world, other, i), link(world, i, other);
        }
}

/* A disk goes back to before its volume's voters changed. For a while the store hears only of one that was away
 * since then, and knows no better. */
static void who_forgot_a_change_asks_again(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 2; seed++) {
        struct test_three three;
        struct test_roles roles;
        size_t node, away;
        test_change_begin(&three, seed, 6);
        world_run_for(three.world, 3000);
        roles = test_roles_of(&three, 6);
        node = roles.voters[0];
        away = roles.voters[2];
        world_disk_keep(three.world, node);
        world_node_crash(three.world, away, false);
        test_change_ask(&three, roles.voters[1], (size_t[]){node, roles.voters[1], roles.others[0]}, 3);
        test_change_await(&three, node, 2, GOSSIP_PHASE_FINAL);
        world_run_for(three.world, 1000);
        test_publish(&three, node, "before", "1");
        world_run_for(three.world, 1000);
        world_node_crash(three.world, node, false);
        world_disk_roll_back(three.world, node);
        part(three.world, 6, node, away, world_link_cut);
        world_node_boot(three.world, away);
        world_node_boot(three.world, node);
        world_run_for(three.world, 5000);
        part(three.world, 6, node, away, world_link_mend);
        world_network_set_filter(three.world, keep_volumes_from_it, &node);
        test_change_await(&three, node, 2, GOSSIP_PHASE_FINAL);
        test_put_text(three.world, node, &three.views[node], "after", "2");
        (void)world_view_commit_start(three.world, node, &three.views[node]);
        world_run_for(three.world, 8000);
        test_sound(three.world);
        world_network_set_filter(three.world, NULL, NULL);
        test_converge(three.world, 120000);
        test_three_end(&three);
    }
}

/* One comes back and copies what it has missed; before it is done, one of the two others goes. */
static void one_comes_back_and_another_goes(void **state)
{
    static uint8_t large[8000000];
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct test_three three;
        struct world_call *reload;
        test_three_default(&three, seed, 3);
        world_run_for(three.world, 11000);
        test_fill(large, sizeof large, seed);
        world_node_crash(three.world, 2, false);
        assert_int_equal(world_edit_put(three.world, 0, &three.views[0], "large", large, sizeof large), 0);
        assert_int_equal(world_view_commit(three.world, 0, &three.views[0]), 0);
        for (size_t i = 0; i < 3; i++)
            world_link_set_bandwidth(three.world, i, 1000000, 1000000);
        world_node_boot(three.world, 2);
        world_run_for(three.world, 3000);
        world_node_crash(three.world, 0, false);
        reload = world_view_reload_start(three.world, 1, &three.views[1]);
        world_run_for(three.world, 25000);
        assert_int_equal(world_call_code(reload), 0);
        test_three_end(&three);
    }
}

/* The node stores deltas, but does not learn that they are committed. */
static int withhold_commits(void *node, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)from;
    return to == *(size_t *)node &&
           (module == GOSSIP_MODULE_REPLICATION ||
            (module == GOSSIP_MODULE_QUORUM && type != QUORUM_PREPARE && type != QUORUM_REPLICATE));
}

static int count_proposal(void *n, const uint8_t *record, size_t size)
{
    (void)record, (void)size;
    ++*(size_t *)n;
    return 0;
}

static size_t count_proposals(const struct test_three *three, size_t node)
{
    size_t n = 0;
    assert_int_equal(
        replica_volume_proposal_each(world_volume(three->world, node, &three->volume), count_proposal, &n),
        0);
    return n;
}

/* Applying a delta removes its proposal. This voter misses the delta's cause, loses its seat, and gets both in an image. */
static void a_former_voter_releases_the_proposals_that_an_image_replaces(void **state)
{
    struct world_options options;
    struct test_three three;
    (void)state;
    world_options_default(&options);
    options.nodes = options.candidates = 4;
    options.configure = test_forget_soon;
    test_three_begin(&three, &options);
    struct test_roles roles = test_roles_of(&three, 4);
    size_t former = roles.voters[2];
    world_link_isolate(three.world, former);
    test_publish(&three, roles.voters[0], "cause", "text");
    world_network_set_filter(three.world, withhold_commits, &former);
    test_see(&three, roles.voters[1], "cause", "text");
    world_link_rejoin(three.world, former);
    test_publish(&three, roles.voters[1], "effect", "text");
    roles.voters[2] = roles.others[0];
    test_change_ask(&three, roles.voters[0], roles.voters, 3);
    test_change_await(&three, former, 2, GOSSIP_PHASE_FINAL);
    world_run_for(three.world, 10 * TEST_SHORT_MS);
    assert_int_equal(count_proposals(&three, former), 1);
    world_network_set_filter(three.world, NULL, NULL);
    test_see(&three, former, "effect", "text");
    world_run_for(three.world, 5000);
    assert_int_equal(count_proposals(&three, former), 0);
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(others_take_over),
        cmocka_unit_test(the_next_copy_at_a_bounded_rate),
        cmocka_unit_test(a_commit_meets_an_empty_learner),
        cmocka_unit_test(who_forgot_votes_no_more),
        cmocka_unit_test(who_forgot_waits_for_who_may_know),
        cmocka_unit_test(who_forgot_its_seat_votes_no_more),
        cmocka_unit_test(who_forgot_a_change_asks_again),
        cmocka_unit_test(one_comes_back_and_another_goes),
        cmocka_unit_test(what_nobody_remembers_is_waited_for),
        cmocka_unit_test(one_is_dead_and_another_starts),
        cmocka_unit_test(twins_part),
        cmocka_unit_test(a_former_voter_releases_the_proposals_that_an_image_replaces),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
