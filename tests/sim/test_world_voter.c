/* What a voter says: only what it would ack, and what it still knows after a loss of power. */
#include "world_support.h"

#include "peer/peer.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "volume/quorum/voter/quorum_voter.h"
#include "volume/quorum/writer/quorum_writer.h"

#define SIZE 100000 /* does not travel in the delta */

static const struct replica_volume_state *state_of(const struct test_three *three, size_t node)
{
    return replica_volume_state(world_volume(three->world, node, &three->volume));
}

/* Node 2 hears of no delta from anybody, later only of those that are minted from then on. */
static int keep_from_two(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const bool *later = context;
    (void)from;
    if (to != 2)
        return 0;
    return module == GOSSIP_MODULE_REPLICATION ||
                   (module == GOSSIP_MODULE_QUORUM && type == QUORUM_REPLICATE && !*later)
               ? 1
               : 0;
}

/* A delta that builds on another, which a voter lacks, is no more than stored by it. */
static void nothing_is_held_without_its_causes(void **state)
{
    size_t stored = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct test_three three;
        struct world *world;
        bool later = false, minted;
        test_three_default(&three, seed, 3);
        world = three.world;
        world_network_set_filter(world, keep_from_two, &later);
        test_publish(&three, 0, "first", "cause");
        assert_int_equal(world_view_reload(world, 1, &three.views[1]), 0);
        later = true;
        minted = state_of(&three, 2)->stored.n > 0; /* it was the first's coordinator itself */
        test_put_text(world, 1, &three.views[1], "second", "effect");
        (void)world_view_commit_start(world, 1, &three.views[1]);
        world_run_for(world, 1500);
        if (state_of(&three, 2)->stored.n > 0 && !minted) /* else the second has the first's coordinator */
            stored++;
        if (!minted)
            assert_int_equal(state_of(&three, 2)->held.n, 0);
        test_converge(world, 60000);
        test_three_end(&three);
    }
    assert_true(stored >= 3);
}

struct watch {
    size_t from; /* of the first outcome */
};

static int see_outcome(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    struct watch *watch = context;
    (void)to;
    if (module == GOSSIP_MODULE_QUORUM && type == QUORUM_OUTCOME && watch->from == WORLD_NODE_NONE)
        watch->from = from;
    return 0;
}

static bool is_seen(void *context)
{
    return ((const struct watch *)context)->from != WORLD_NODE_NONE;
}

/* Power is lost at the coordinator right as its word leaves: the next life knows what that one said. */
static void an_outcome_is_not_forgotten(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct watch watch = {.from = WORLD_NODE_NONE};
        struct test_three three;
        struct world *world;
        test_three_default(&three, seed, 4);
        world = three.world;
        world_network_set_filter(world, see_outcome, &watch);
        test_put_text(world, 3, &three.views[3], "file", "content");
        (void)world_view_commit_start(world, 3, &three.views[3]);
        assert_true(world_run_until(world, is_seen, &watch, 10000));
        world_node_crash(world, watch.from, false);
        world_node_boot(world, watch.from);
        assert_int_equal(state_of(&three, watch.from)->committed.n, 1);
        test_converge(world, 60000);
        test_three_end(&three);
    }
}

static bool has_stored_delta(void *context)
{
    return state_of(context, 0)->stored.n > 0;
}

/* A power failure can keep a delta and lose the data that it carries. The only voter has to take that data from the delta,
 * because the writer never returns. Each seed loses other writes. */
static void carried_data_outlives_its_writer_and_a_power_failure(void **state)
{
    enum { VOTER, WRITER };
    static uint8_t bytes[1099]; /* too large for an entry, and small enough for the delta */
    size_t kept_n = 0;
    (void)state;
    test_fill(bytes, sizeof bytes, 5);

    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct world_options options;
        struct test_three three;
        world_options_default(&options);
        options.seed = seed;
        options.nodes = 2;
        options.founders = 1;
        test_three_begin(&three, &options);
        struct world *world = three.world;

        /* The data arrives with the proposal, and its sync must not end before the delta is stored. */
        world_disk_set(world, VOTER, &(struct world_disk){.sync = {.min_ms = 500, .max_ms = 500}});
        assert_int_equal(world_edit_put(world, WRITER, &three.views[WRITER], "file", bytes, sizeof bytes), 0);
        (void)world_view_commit_start(world, WRITER, &three.views[WRITER]);
        assert_true(world_run_until(world, has_stored_delta, &three, 10000));
        world_node_crash(world, WRITER, false /* lose_nothing */);
        world_disk_wipe(world, WRITER);
        world_node_crash(world, VOTER, false /* lose_nothing */);
        world_node_boot(world, VOTER);
        kept_n += has_stored_delta(&three);

        test_publish(&three, VOTER, "next", "text");
        test_three_end(&three);
    }
    assert_true(kept_n > 0);
}

/* Node 1 gets no bytes. Deltas go to it alone, and what a voter says of those that it holds, or how a commit
 * ended, nobody hears. */
static int leave_it_stored(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const bool *alone = context;
    if (module == GOSSIP_MODULE_SWARM && (from == 1 || to == 1))
        return 1;
    if (module == GOSSIP_MODULE_REPLICATION)
        return 1;
    if (module == GOSSIP_MODULE_QUORUM && type == QUORUM_REPLICATE && to != 1)
        return 1;
    return *alone && (from == 3 || to == 3) && from != 1 && to != 1 ? 1 : 0;
}

/* A delta came by replication, its bytes did not: that voter does not call its id known. The writer, which
 * was killed and asks again, hears of it alone. */
static void what_is_only_stored_is_not_known(void **state)
{
    static uint8_t bytes[SIZE];
    (void)state;
    test_fill(bytes, sizeof bytes, 7);
    for (uint64_t seed = 1; seed <= 10; seed++) {
        const struct gossip_quorum *quorum;
        struct test_three three;
        struct world *world;
        bool alone = false;
        test_three_default(&three, seed, 4);
        world = three.world;
        world_network_set_filter(world, leave_it_stored, &alone);
        assert_int_equal(world_edit_put(world, 3, &three.views[3], "file", bytes, sizeof bytes), 0);
        (void)world_view_commit_start(world, 3, &three.views[3]);
        world_run_for(world, 2000);
        assert_true(state_of(&three, 1)->stored.n > 0);
        assert_int_equal(state_of(&three, 1)->held.n, 0);
        alone = true;
        world_node_crash(world, 3, true);
        world_node_boot(world, 3);
        world_run_for(world, 5000);
        quorum = &world_peer(world, 3)->quorum;
        assert_int_equal(quorum->commits_n, 1);
        assert_int_equal(quorum->commits[0]->phase, COMMIT_PREPARING);
        assert_true(quorum->commits[0]->answers[0].any || quorum->commits[0]->answers[1].any ||
                    quorum->commits[0]->answers[2].any);
        test_converge(world, 120000);
        test_three_end(&three);
    }
}

struct doubt {
    bool began;  /* node 1 has begun to ask what it may have forgotten */
    size_t told; /* what it has said of proposals since */
};

/* Node 1 gets no bytes before that, and no answers after. */
static int leave_it_in_doubt(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    struct doubt *doubt = context;
    if (!doubt->began)
        return module == GOSSIP_MODULE_SWARM && (from == 1 || to == 1) ? 1 : 0;
    doubt->told += from == 1 && module == GOSSIP_MODULE_QUORUM && type == QUORUM_PREPARED;
    return to == 1 && module == GOSSIP_MODULE_QUORUM && type == QUORUM_HEARD ? 1 : 0;
}

/* A voter that asks others what it may have forgotten prepares nothing meanwhile, though the bytes come in for
 * which it waited: the stamp that it would name may be too low. */
static void who_may_have_forgotten_is_not_ready(void **state)
{
    static uint8_t bytes[SIZE];
    (void)state;
    test_fill(bytes, sizeof bytes, 9);
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct doubt doubt = {.began = false};
        struct attached_voting *voting;
        struct replica_content_id id;
        struct test_three three;
        struct world *world;
        test_three_default(&three, seed, 4);
        world = three.world;
        world_network_set_filter(world, leave_it_in_doubt, &doubt);
        assert_int_equal(world_edit_put(world, 3, &three.views[3], "file", bytes, sizeof bytes), 0);
        (void)world_view_commit_start(world, 3, &three.views[3]);
        world_run_for(world, 2000);
        voting = attached_volume_find(&world_peer(world, 1)->table, &three.volume)->voting;
        assert_int_equal(voting->prepares_n, 1);
        quorum_amnesia_check_all_again(&world_peer(world, 1)->quorum, world_time(world, 1));
        doubt.began = true;
        world_run_for(world, 20000);
        replica_merkle_content(bytes, sizeof bytes, &id);
        assert_int_equal(replica_contents_state(world_peer(world, 1)->contents, &id),
                         REPLICA_CONTENTS_COMPLETE);
        assert_true(voting->is_checking);
        assert_int_equal(doubt.told, 0);
        world_network_set_filter(world, NULL, NULL);
        test_converge(world, 60000);
        test_three_end(&three);
    }
}

static int keep_bytes(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    (void)to;
    (void)type;
    return module == GOSSIP_MODULE_SWARM ? 1 : 0;
}

static int keep_from_minting(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    (void)to;
    return module == GOSSIP_MODULE_QUORUM && type == QUORUM_MINT ? 2 : 0;
}

static bool all_are_ready(void *context)
{
    const struct test_three *three = context;
    const struct gossip_quorum *quorum = &world_peer(three->world, 3)->quorum;
    size_t ready = 0;
    for (size_t i = 0; quorum->commits_n == 1 && i < 3; i++)
        ready += quorum->commits[0]->answers[i].ready;
    return ready == 3;
}

/* What travels in the record needs no disk before a voter is ready for it; what it fetched does. */
static void only_what_was_fetched_is_synced_first(void **state)
{
    const struct world_disk slow = {.sync = {.min_ms = 3000, .max_ms = 3000}};
    static uint8_t bytes[SIZE];
    (void)state;
    test_fill(bytes, sizeof bytes, 11);
    for (uint64_t size = 1000; size <= SIZE; size += SIZE - 1000) {
        struct test_three three;
        struct world *world;
        struct world_call *call;
        test_three_default(&three, 1, 4);
        world = three.world;
        assert_int_equal(world_edit_put(world, 3, &three.views[3], "file", bytes, size), 0);
        for (size_t i = 0; i < 3; i++)
            world_disk_set(world, i, &slow);
        call = world_view_commit_start(world, 3, &three.views[3]);
        assert_int_equal(world_run_until(world, all_are_ready, &three, 2500), size == 1000);
        for (size_t i = 0; i < 3; i++)
            world_disk_set(world, i, NULL);
        assert_int_equal(world_call_wait(world, call), 0);
        test_converge(world, 120000);
        test_three_end(&three);
    }
}

/* Bytes that were here when a voter said so, and are damaged since: it acks nothing that needs them until
 * they are whole again. */
static void what_is_damaged_is_not_acked(void **state)
{
    static uint8_t bytes[SIZE];
    struct replica_content_id content;
    (void)state;
    test_fill(bytes, sizeof bytes, 9);
    replica_merkle_content(bytes, sizeof bytes, &content);
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct world_options options;
        struct test_three three;
        struct world *world;
        struct world_call *call;
        world_options_default(&options);
        options.seed = seed;
        options.nodes = 4;
        /* If a voter's READY overtook its PENDING, the writer would go on with the other two, and not ask it again. */
        options.link.in_order = true;
        test_three_begin(&three, &options);
        world = three.world;
        world_network_set_filter(world, keep_from_minting, NULL);
        assert_int_equal(world_edit_put(world, 3, &three.views[3], "file", bytes, sizeof bytes), 0);
        call = world_view_commit_start(world, 3, &three.views[3]);
        assert_true(world_run_until(world, all_are_ready, &three, 10000));
        world_run_for(world, 100);
        for (size_t i = 0; i < 3; i++)
            world_disk_damage_content(world, i, &content);
        world_network_set_filter(world, keep_bytes, NULL);
        world_network_release(world);
        world_run_for(world, 5000);
        test_sound(world);
        assert_int_equal(world_call_code(call), WORLD_PENDING);
        world_network_set_filter(world, NULL, NULL);
        assert_int_equal(world_call_wait(world, call), 0);
        test_converge(world, 120000);
        test_three_end(&three);
    }
}

static enum gossip_member_state seen_from(const struct test_three *three, size_t viewer, size_t node)
{
    struct replica_id store = world_store(three->world, node);
    struct gossip_member_record record;
    assert_true(gossip_member_find(gossip_peer_member(world_peer(three->world, viewer)), &store, &record));
    return record.state;
}

static size_t voters_at(const struct test_three *three, size_t node)
{
    const struct gossip_control *control = gossip_peer_control(world_peer(three->world, node));
    return gossip_control_volume(control, &three->volume)->configuration.voters_n;
}

/* One that is stopped is known to be away at once, keeps its seat, and votes again in its next life. */
static void who_leaves_keeps_its_seat(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++)
        for (size_t node = 0; node < 3; node++) {
            size_t a = (node + 1) % 3, b = (node + 2) % 3;
            struct test_three three;
            test_three_default(&three, seed, 3);
            test_publish(&three, node, "before", "1");
            world_node_leave(three.world, node);
            world_run_for(three.world, 200);
            assert_int_equal(seen_from(&three, a, node), GOSSIP_MEMBER_LEFT);
            assert_int_equal(seen_from(&three, b, node), GOSSIP_MEMBER_LEFT);
            test_publish(&three, a, "meanwhile", "2");
            world_run_for(three.world, 15000);
            assert_int_equal(seen_from(&three, a, node), GOSSIP_MEMBER_LEFT);
            assert_int_equal(voters_at(&three, a), 3);
            world_node_boot(three.world, node);
            world_run_for(three.world, 5000);
            assert_int_equal(seen_from(&three, a, node), GOSSIP_MEMBER_ALIVE);
            world_node_crash(three.world, a, false); /* so that its vote is needed */
            test_publish(&three, b, "again", "3");
            world_node_boot(three.world, a);
            test_converge(three.world, 60000);
            test_three_end(&three);
        }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_leaves_keeps_its_seat),
        cmocka_unit_test(nothing_is_held_without_its_causes),
        cmocka_unit_test(an_outcome_is_not_forgotten),
        cmocka_unit_test(carried_data_outlives_its_writer_and_a_power_failure),
        cmocka_unit_test(what_is_only_stored_is_not_known),
        cmocka_unit_test(what_is_damaged_is_not_acked),
        cmocka_unit_test(who_may_have_forgotten_is_not_ready),
        cmocka_unit_test(only_what_was_fetched_is_synced_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
