/* Conditional commits (gossip/src/volume/quorum/voter/quorum_sequencer.c). The oracles check that no two rivals win, and that a
 * loser's node shows the winner. */
#include "change_support.h"
#include "tag_support.h"

#include "peer/peer.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "sim/condition.h"
#include "volume/quorum/voter/quorum_voter.h"
#include "volume/quorum/writer/quorum_writer.h"

#include <stdio.h>

#define WRITER 3 /* the two caches */
#define RIVAL  4
#define NODES  5

#define MINUTE_MS 60000

enum { PASS, DROP, HOLD };

/* A filter for up to three kinds of messages. */
struct rule {
    size_t from, to; /* or ANY */
    uint8_t type; /* of the module quorum; 0: the rule is unused; REPLICATION: all messages of that module */
    int verdict;
};
#define ANY         SIZE_MAX
#define REPLICATION UINT8_MAX

struct cluster {
    struct test_three three;
    struct world *world;
    struct rule rules[3];
};

static int apply_rules(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const struct cluster *cluster = context;
    for (const struct rule *rule = cluster->rules; rule < cluster->rules + 3; rule++)
        if (rule->type != 0 && (rule->from == ANY || rule->from == from) &&
            (rule->to == ANY || rule->to == to) &&
            (rule->type == REPLICATION ? module == GOSSIP_MODULE_REPLICATION
                                       : module == GOSSIP_MODULE_QUORUM && type == rule->type))
            return rule->verdict;
    return PASS;
}

static void begin_with(struct cluster *cluster, const struct world_options *options)
{
    *cluster = (struct cluster){.world = NULL};
    test_three_begin(&cluster->three, options);
    cluster->world = cluster->three.world;
    test_publish(&cluster->three, 0, "file", "first");
    world_run_for(cluster->world, 3000);
    world_network_set_filter(cluster->world, apply_rules, cluster);
}

static void begin(struct cluster *cluster, uint64_t seed, size_t nodes, size_t candidates)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = nodes;
    options.candidates = candidates;
    begin_with(cluster, &options);
}

static void clear_rules(struct cluster *cluster)
{
    memset(cluster->rules, 0, sizeof cluster->rules);
}

static void end(struct cluster *cluster)
{
    clear_rules(cluster);
    world_network_release(cluster->world);
    test_converge(cluster->world, MINUTE_MS);
    test_three_end(&cluster->three);
}

/* The node of a voter, as the writer knows it. Voter 0 is the sequencer. */
static size_t voter(const struct cluster *cluster, size_t index)
{
    const struct replica_id *store = &test_configuration(&cluster->three, WRITER)->voters[index];
    for (size_t node = 0;; node++) {
        const struct replica_id here = world_store(cluster->world, node);
        if (replica_id_equal(&here, store))
            return node;
    }
}

static struct world_call *start_claim(struct cluster *cluster, size_t node, const char *name,
                                      enum world_claim how)
{
    struct world_call *call =
        world_condition_claim_start(cluster->world, node, &cluster->three.views[node], name, how);
    assert_non_null(call);
    return call;
}

static int await(struct cluster *cluster, struct world_call *call)
{
    const int code = world_call_wait(cluster->world, call);
    test_sound(cluster->world);
    return code;
}

static int claim(struct cluster *cluster, size_t node, const char *name, enum world_claim how)
{
    return await(cluster, start_claim(cluster, node, name, how));
}

static int commit_if(struct cluster *cluster, size_t node, enum replica_condition_kind kind)
{
    return await(cluster,
                 world_condition_commit_start(cluster->world, node, &cluster->three.views[node], kind));
}

static void put(struct cluster *cluster, size_t node, const char *path, const char *text)
{
    test_put_text(cluster->world, node, &cluster->three.views[node], path, text);
}

static void reload(struct cluster *cluster, size_t node)
{
    assert_int_equal(world_view_reload(cluster->world, node, &cluster->three.views[node]), 0);
}

/* Runs until the node's only commit asks to be minted. */
static const struct commit *await_minting(struct cluster *cluster, size_t node)
{
    const struct gossip_quorum *quorum = &world_peer(cluster->world, node)->quorum;
    for (int ms = 0; quorum->commits_n == 0 || quorum->commits[0]->phase != COMMIT_MINTING; ms++) {
        assert_true(ms < MINUTE_MS);
        world_run_for(cluster->world, 1);
    }
    return quorum->commits[0];
}

static uint64_t count_stored(const struct cluster *cluster, size_t node)
{
    return replica_vector_count(
        &replica_volume_state(world_volume(cluster->world, node, &cluster->three.volume))->stored);
}

static void await_stored(struct cluster *cluster, size_t node, uint64_t n)
{
    for (int ms = 0; count_stored(cluster, node) < n; ms++) {
        assert_true(ms < MINUTE_MS);
        world_run_for(cluster->world, 1);
    }
}

static void expect_one_winner(struct cluster *cluster, struct world_call **calls, size_t n)
{
    size_t winners = 0;
    for (size_t i = 0; i < n; i++) {
        const int code = await(cluster, calls[i]);
        assert_true(code == 0 || code == REPLICA_E_CONFLICT);
        winners += code == 0;
    }
    assert_int_equal(winners, 1);
}

/* Races */

static void one_of_many_rivals_wins(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct world_call *calls[NODES];
        struct cluster cluster;
        begin(&cluster, seed, NODES, 0);
        for (int round = 0; round < 4;
             round++) { /* The file is created, replaced, removed, and created again. */
            for (size_t node = 0; node < NODES; node++)
                calls[node] =
                    start_claim(&cluster, node, "lock", round == 2 ? WORLD_CLAIM_REMOVE : WORLD_CLAIM_WRITE);
            expect_one_winner(&cluster, calls, NODES);
        }
        end(&cluster);
    }
}

static int make_directory(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    return replica_view_write_parents(view, (struct replica_path){"out/x", 5}, 0, 0, 0, log);
}

static void ranks_on_64_nodes_make_one_directory_within_two_seconds(void **state)
{
    enum { MANY = 64, RANKS = 512 };
    static struct replica_id views[RANKS];
    static struct world_call *calls[RANKS];
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, MANY, 0);
    for (size_t rank = 0; rank < RANKS; rank++)
        calls[rank] = world_view_open_start(cluster.world, rank % MANY, &cluster.three.volume);
    for (size_t rank = 0; rank < RANKS; rank++) {
        assert_int_equal(await(&cluster, calls[rank]), 0);
        views[rank] = world_view_opened(calls[rank]);
        calls[rank] = world_edit_start(cluster.world, rank % MANY, &views[rank], make_directory, NULL);
    }
    for (size_t rank = 0; rank < RANKS; rank++)
        assert_int_equal(await(&cluster, calls[rank]), 0);
    const uint64_t began_ms = world_now(cluster.world);
    for (size_t rank = 0; rank < RANKS; rank++)
        calls[rank] =
            world_condition_commit_start(cluster.world, rank % MANY, &views[rank], REPLICA_CONDITION_TREE);
    expect_one_winner(&cluster, calls, RANKS);
    print_message("%d ranks: %llu ms\n", RANKS, (unsigned long long)(world_now(cluster.world) - began_ms));
    assert_in_range(world_now(cluster.world) - began_ms, 0, 2000);
    test_three_end(&cluster.three);
}

/* With equal delays, the two kinds of commits take the same rounds. */
static void a_condition_costs_no_round(void **state)
{
    struct world_options options;
    struct cluster cluster;
    uint64_t took_ms[2];
    (void)state;
    world_options_default(&options);
    options.nodes = NODES;
    options.link = (struct world_link){.delay = {20, 20, 0}};
    options.disk.sync = (struct world_delay){2, 2, 0};
    begin_with(&cluster, &options);
    for (int is_conditional = 0; is_conditional < 2; is_conditional++) {
        put(&cluster, WRITER, "new", is_conditional ? "1" : "0");
        const uint64_t began_ms = world_now(cluster.world);
        assert_int_equal(is_conditional
                             ? commit_if(&cluster, WRITER, REPLICA_CONDITION_TREE)
                             : world_view_commit(cluster.world, WRITER, &cluster.three.views[WRITER]),
                         0);
        took_ms[is_conditional] = world_now(cluster.world) - began_ms;
        assert_true(
            is_conditional ==
            (world_peer(cluster.world, voter(&cluster, 0))->table.items[0]->voting->sequencer != NULL));
        world_run_for(cluster.world, 1000);
    }
    assert_in_range(took_ms[1], 0, took_ms[0] + 10 /* less than one message */);
    end(&cluster);
}

/* No delta can be committed, so whatever waits for one is never minted. */
static void commits_on_other_paths_do_not_wait(void **state)
{
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 0);
    test_publish(&cluster.three, 0, "dir/file", "first");
    for (size_t node = 0; node < NODES; node++) {
        char path[16];
        reload(&cluster, node);
        snprintf(path, sizeof path, "dir/%zu", node == RIVAL ? WRITER : node);
        put(&cluster, node, path, "new");
    }
    const uint64_t before = count_stored(&cluster, voter(&cluster, 0));
    struct world_call *calls[NODES];
    cluster.rules[0] = (struct rule){ANY, ANY, QUORUM_HELD, DROP};
    for (size_t node = 0; node < NODES; node++)
        calls[node] = world_condition_commit_start(cluster.world, node, &cluster.three.views[node],
                                                   REPLICA_CONDITION_TREE);
    world_run_for(cluster.world, 1000);
    assert_int_equal(count_stored(&cluster, voter(&cluster, 0)), before + NODES - 1);
    /* The rival may still be lost, so nobody is refused yet. */
    assert_int_equal(world_call_code(calls[WRITER]), WORLD_PENDING);
    assert_int_equal(world_call_code(calls[RIVAL]), WORLD_PENDING);
    clear_rules(&cluster);
    expect_one_winner(&cluster, &calls[WRITER], 2);
    end(&cluster);
}

static void a_directory_is_removed_or_filled_but_not_both(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct world_call *calls[2];
        struct cluster cluster;
        begin(&cluster, seed, NODES, 0);
        test_publish(&cluster.three, 0, "dir/old", "first");
        reload(&cluster, WRITER);
        reload(&cluster, RIVAL);
        assert_int_equal(world_edit_remove(cluster.world, WRITER, &cluster.three.views[WRITER], "dir/old"),
                         0);
        assert_int_equal(world_edit_remove(cluster.world, WRITER, &cluster.three.views[WRITER], "dir"), 0);
        put(&cluster, RIVAL, "dir/new", "new");
        for (size_t i = 0; i < 2; i++) {
            const size_t node = WRITER + (i + seed) % 2;
            calls[i] = world_condition_commit_start(cluster.world, node, &cluster.three.views[node],
                                                    REPLICA_CONDITION_TREE);
        }
        expect_one_winner(&cluster, calls, 2);
        end(&cluster);
    }
}

static void a_large_commit_is_checked_to_its_last_op(void **state)
{
    struct test_many many = {.n = 3000};
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 0);
    assert_int_equal(world_edit(cluster.world, WRITER, &cluster.three.views[WRITER], test_put_many, &many),
                     0);
    put(&cluster, WRITER, "z/z", "mine");
    assert_int_equal(commit_if(&cluster, WRITER, REPLICA_CONDITION_UNCHANGED), 0);
    reload(&cluster, RIVAL);
    test_publish(&cluster.three, RIVAL, "z/z", "theirs");
    many = (struct test_many){.n = 3000, .round = 1};
    assert_int_equal(world_edit(cluster.world, WRITER, &cluster.three.views[WRITER], test_put_many, &many),
                     0);
    put(&cluster, WRITER, "z/z", "mine again");
    struct world_call *call = world_condition_commit_start(
        cluster.world, WRITER, &cluster.three.views[WRITER], REPLICA_CONDITION_UNCHANGED);
    assert_int_equal(await(&cluster, call), REPLICA_E_CONFLICT);
    assert_non_null(memmem(world_call_answer(call)->data, world_call_answer(call)->size, "/z/z", 4));
    end(&cluster);
}

/* The sequencer has missed that commit, and the loser's node too. */
static void a_plain_commit_that_returned_counts(void **state)
{
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 0);
    const size_t sequencer = voter(&cluster, 0);
    cluster.rules[0] = (struct rule){ANY, sequencer, QUORUM_REPLICATE, DROP};
    cluster.rules[1] = (struct rule){ANY, sequencer, REPLICATION, DROP};
    cluster.rules[2] = (struct rule){RIVAL, sequencer, QUORUM_PREPARE, DROP};
    put(&cluster, WRITER, "lock", "mine");
    test_publish(&cluster.three, RIVAL, "lock", "theirs");
    struct world_call *call = world_condition_commit_start(
        cluster.world, WRITER, &cluster.three.views[WRITER], REPLICA_CONDITION_UNCHANGED);
    world_run_for(cluster.world, 1000);
    clear_rules(&cluster);
    assert_int_equal(await(&cluster, call), REPLICA_E_CONFLICT);
    end(&cluster);
}

static void stamps_follow_the_order_of_decisions(void **state)
{
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 0);
    assert_int_equal(claim(&cluster, RIVAL, "other", WORLD_CLAIM_WRITE), 0);
    put(&cluster, WRITER, "both", "late");
    put(&cluster, RIVAL, "both", "early");
    cluster.rules[0] = (struct rule){WRITER, ANY, QUORUM_SEQUENCE, DROP};
    struct world_call *late = world_condition_commit_start(
        cluster.world, WRITER, &cluster.three.views[WRITER], REPLICA_CONDITION_ORDERED);
    (void)await_minting(&cluster, WRITER);
    assert_int_equal(commit_if(&cluster, RIVAL, REPLICA_CONDITION_UNCHANGED), 0);
    clear_rules(&cluster);
    assert_int_equal(await(&cluster, late), 0);
    test_see(&cluster.three, RIVAL, "both", "late");
    put(&cluster, WRITER, "both", "later"); /* The writer's view has learnt the real stamp. */
    assert_int_equal(commit_if(&cluster, WRITER, REPLICA_CONDITION_UNCHANGED), 0);
    end(&cluster);
}

/* Writers that are lost */

/* The holder of a fence sleeps with a stamped commit, and restarts after the fence has been replaced. */
static void a_fenced_writer_cannot_commit_after_its_return(void **state)
{
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 0);
    assert_int_equal(claim(&cluster, WRITER, "fence", WORLD_CLAIM_WRITE), 0);
    cluster.rules[0] = (struct rule){WRITER, ANY, QUORUM_SEQUENCE, DROP};
    (void)start_claim(&cluster, WRITER, "fence", WORLD_CLAIM_GUARD);
    (void)await_minting(&cluster, WRITER);
    world_run_for(cluster.world, 200);
    world_node_crash(cluster.world, WRITER, true);
    reload(&cluster, RIVAL);
    const uint64_t began_ms = world_now(cluster.world);
    assert_int_equal(claim(&cluster, RIVAL, "fence", WORLD_CLAIM_WRITE), 0);
    assert_in_range(world_now(cluster.world) - began_ms, 0, 1000);
    const uint64_t stored = count_stored(&cluster, RIVAL);
    clear_rules(&cluster);
    world_node_boot(cluster.world, WRITER);
    test_converge(cluster.world, MINUTE_MS);
    assert_int_equal(count_stored(&cluster, RIVAL), stored);
    end(&cluster);
}

static struct world_call *vanish_while_tagging(struct cluster *cluster)
{
    struct test_tagging tagging;
    test_tag_prepare(&cluster->three, WRITER, REPLICA_TAG_CREATE, &tagging);
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = tagging.view, .ops = &tagging.ops, .timeout_ms = UINT32_MAX};
    cluster->rules[0] = (struct rule){WRITER, ANY, QUORUM_SEQUENCE, DROP};
    struct world_call *call = world_call_request(cluster->world, WRITER, &request);
    replica_op_list_close(&tagging.ops);
    (void)await_minting(cluster, WRITER);
    world_link_isolate(cluster->world, WRITER);
    clear_rules(cluster);
    return call;
}

/* The control log forgets its outcomes meanwhile, which must not matter. */
static void a_dead_rival_blocks_no_tag(void **state)
{
    struct gossip_control_request filler = {.kind = GOSSIP_CONTROL_DECIDE, .attempt = {{0xf1}}};
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 0);
    struct world_call *lost = vanish_while_tagging(&cluster);
    assert_int_equal(test_tag_change(&cluster.three, RIVAL, REPLICA_TAG_CREATE), 0);
    for (uint64_t i = 0; i < 1100 /* more outcomes than the log remembers */; i++) {
        replica_u64_encode(i, &filler.attempt.bytes[8]);
        filler.base = gossip_control_index(gossip_peer_control(world_peer(cluster.world, 0)));
        assert_int_equal(await(&cluster, world_cluster_control(cluster.world, 0, &filler)), 0);
    }
    world_link_rejoin(cluster.world, WRITER);
    assert_int_equal(await(&cluster, lost), REPLICA_E_CONFLICT);
    end(&cluster);
}

/* Old messages */

struct recording {
    struct replica_buffer prepare, sequence;
};

static void record_commit(struct cluster *cluster, struct recording *ret_recording)
{
    const struct commit *commit = await_minting(cluster, WRITER);
    const struct quorum_prepare prepare = {.epoch = commit->epoch,
                                           .phase = commit->config_phase,
                                           .record = commit->proposal.data,
                                           .record_n = commit->proposal.size};
    const struct quorum_sequence sequence = {.commit = commit->id,
                                             .epoch = commit->epoch,
                                             .phase = commit->config_phase,
                                             .ticket = commit->stamp.hlc};
    *ret_recording = (struct recording){.prepare.size = 0};
    VOLUME_ENCODE(&ret_recording->prepare, &commit->volume, quorum_wire_prepare, &prepare);
    VOLUME_ENCODE(&ret_recording->sequence, &commit->volume, quorum_wire_sequence, &sequence);
}

static void replay_commit(struct cluster *cluster, size_t node, struct recording *recording)
{
    const struct gossip_principal *writer = &world_peer(cluster->world, WRITER)->quorum.self;
    const uint64_t stored = count_stored(cluster, node);
    (void)world_say(cluster->world, node, writer, GOSSIP_MODULE_QUORUM, QUORUM_PREPARE, &recording->prepare,
                    NULL);
    assert_int_equal(world_say(cluster->world, node, writer, GOSSIP_MODULE_QUORUM, QUORUM_SEQUENCE,
                               &recording->sequence, NULL),
                     1);
    assert_int_equal(count_stored(cluster, node), stored);
    replica_buffer_close(&recording->prepare);
    replica_buffer_close(&recording->sequence);
}

static void only_the_sequencer_decides(void **state)
{
    struct recording recording;
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 0);
    cluster.rules[0] = (struct rule){WRITER, ANY, QUORUM_SEQUENCE, DROP};
    (void)start_claim(&cluster, WRITER, "lock", WORLD_CLAIM_WRITE);
    record_commit(&cluster, &recording);
    replay_commit(&cluster, voter(&cluster, 1), &recording);
    end(&cluster);
}

/* The file is absent again when the loser's messages arrive a second time. */
static void a_refusal_is_final(void **state)
{
    (void)state;
    for (int restarts = 0; restarts < 2; restarts++) {
        struct recording recording;
        struct cluster cluster;
        begin(&cluster, 1, NODES, 0);
        const size_t sequencer = voter(&cluster, 0);
        assert_int_equal(claim(&cluster, RIVAL, "other", WORLD_CLAIM_WRITE), 0);
        cluster.rules[0] = (struct rule){WRITER, ANY, QUORUM_SEQUENCE, DROP};
        struct world_call *loser = start_claim(&cluster, WRITER, "lock", WORLD_CLAIM_WRITE);
        record_commit(&cluster, &recording);
        assert_int_equal(claim(&cluster, RIVAL, "lock", WORLD_CLAIM_WRITE), 0);
        clear_rules(&cluster);
        assert_int_equal(await(&cluster, loser), REPLICA_E_CONFLICT);
        assert_int_equal(claim(&cluster, RIVAL, "lock", WORLD_CLAIM_REMOVE), 0);
        if (restarts) {
            world_node_crash(cluster.world, sequencer, false);
            world_node_boot(cluster.world, sequencer);
        }
        world_run_for(cluster.world, 3000);
        replay_commit(&cluster, sequencer, &recording);
        end(&cluster);
    }
}

/* The refusal of the first ticket arrives after the second ticket has been minted. */
static void a_late_refusal_is_ignored(void **state)
{
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 0);
    const size_t sequencer = voter(&cluster, 0);
    assert_int_equal(claim(&cluster, RIVAL, "other", WORLD_CLAIM_WRITE), 0);
    cluster.rules[0] = (struct rule){WRITER, ANY, QUORUM_SEQUENCE, HOLD};
    cluster.rules[1] = (struct rule){ANY, WRITER, QUORUM_CONFLICT, HOLD};
    struct world_call *call = start_claim(&cluster, WRITER, "lock", WORLD_CLAIM_WRITE);
    (void)await_minting(&cluster, WRITER);
    assert_int_equal(claim(&cluster, RIVAL, "lock", WORLD_CLAIM_WRITE), 0);
    cluster.rules[0].verdict = DROP;
    world_network_release(cluster.world);
    world_run_for(cluster.world, 100);
    assert_int_equal(claim(&cluster, RIVAL, "lock", WORLD_CLAIM_REMOVE), 0);
    cluster.rules[0] = (struct rule){ANY, WRITER, QUORUM_OUTCOME, DROP};
    cluster.rules[1] = (struct rule){ANY, WRITER, REPLICATION, DROP};
    await_stored(&cluster, sequencer, count_stored(&cluster, sequencer) + 1);
    world_network_release(cluster.world);
    world_run_for(cluster.world, 100);
    clear_rules(&cluster);
    assert_int_equal(await(&cluster, call), 0);
    end(&cluster);
}

/* Other sequencers */

/* The sequencer can neither catch up nor be deposed, so it keeps asking the writer to prepare again. */
static void a_commit_times_out_behind_a_lagging_sequencer(void **state)
{
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 0);
    const size_t sequencer = voter(&cluster, 0);
    cluster.rules[0] = (struct rule){ANY, sequencer, QUORUM_REPLICATE, DROP};
    cluster.rules[1] = (struct rule){ANY, sequencer, REPLICATION, DROP};
    cluster.rules[2] = (struct rule){RIVAL, sequencer, QUORUM_PREPARE, DROP};
    put(&cluster, WRITER, "lock", "mine");
    test_publish(&cluster.three, RIVAL, "other", "theirs");
    cluster.rules[2] = (struct rule){ANY, ANY, QUORUM_DEPOSE, DROP};
    struct world_call *call = world_condition_commit_start(
        cluster.world, WRITER, &cluster.three.views[WRITER], REPLICA_CONDITION_UNCHANGED);
    world_run_for(cluster.world, 2 * MINUTE_MS);
    clear_rules(&cluster);
    assert_int_equal(await(&cluster, call), REPLICA_E_INDETERMINATE);
    end(&cluster);
}

static void a_dead_sequencer_is_replaced(void **state)
{
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 0);
    const size_t dead = voter(&cluster, 0);
    world_node_crash(cluster.world, dead, false);
    const uint64_t began_ms = world_now(cluster.world);
    struct world_call *calls[] = {start_claim(&cluster, WRITER, "lock", WORLD_CLAIM_WRITE),
                                  start_claim(&cluster, RIVAL, "lock", WORLD_CLAIM_WRITE)};
    expect_one_winner(&cluster, calls, 2);
    print_message("failover: %llu ms\n", (unsigned long long)(world_now(cluster.world) - began_ms));
    assert_in_range(world_now(cluster.world) - began_ms, 0, 15000);
    assert_int_equal(test_configuration(&cluster.three, WRITER)->voters_n, 3);
    assert_int_equal(voter(&cluster, 1), dead);
    assert_int_equal(claim(&cluster, WRITER, "other", WORLD_CLAIM_WRITE), 0);
    world_node_boot(cluster.world, dead);
    end(&cluster);
}

/* It has minted the first rival, and nobody else has that dot when it is deposed. */
static void the_dot_of_a_deposed_sequencer_never_counts(void **state)
{
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 0);
    const size_t deposed = voter(&cluster, 0);
    cluster.rules[0] = (struct rule){deposed, ANY, QUORUM_REPLICATE, DROP};
    struct world_call *first = start_claim(&cluster, WRITER, "lock", WORLD_CLAIM_WRITE);
    await_stored(&cluster, deposed, count_stored(&cluster, deposed) + 1);
    world_link_isolate(cluster.world, deposed);
    world_link_isolate(cluster.world, WRITER);
    assert_int_equal(claim(&cluster, RIVAL, "lock", WORLD_CLAIM_WRITE), 0);
    clear_rules(&cluster);
    world_link_rejoin(cluster.world, deposed);
    world_link_rejoin(cluster.world, WRITER);
    assert_int_equal(await(&cluster, first), REPLICA_E_CONFLICT);
    end(&cluster);
}

/* The first rival is committed only by the cut, and the successor's disk is slow to apply it. */
static void a_new_sequencer_waits_for_the_cut(void **state)
{
    static const struct world_disk slow = {.sync = {1500, 1500, 0}};
    static const size_t voters[] = {5, 6, 7};
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, 8, 8);
    test_change_ask(&cluster.three, 0, voters, 3);
    test_change_await(&cluster.three, WRITER, 2, GOSSIP_PHASE_FINAL);
    test_change_await(&cluster.three, RIVAL, 2, GOSSIP_PHASE_FINAL);
    world_run_for(cluster.world, 5000);
    cluster.rules[0] = (struct rule){ANY, ANY, QUORUM_HELD, DROP};
    (void)start_claim(&cluster, WRITER, "lock", WORLD_CLAIM_WRITE);
    await_stored(&cluster, 6, count_stored(&cluster, 6) + 1);
    world_run_for(cluster.world, 100);
    world_node_crash(cluster.world, WRITER, true);
    struct world_call *second = start_claim(&cluster, RIVAL, "lock", WORLD_CLAIM_WRITE);
    (void)await_minting(&cluster, RIVAL);
    test_change_await(&cluster.three, 0, 3,
                      GOSSIP_PHASE_SEALED); /* The sequencer cannot answer, and is deposed. */
    const struct replica_id *next = &test_configuration(&cluster.three, 0)->next[0];
    for (size_t node = 5; node < 8; node++)
        if (replica_id_equal(&world_peer(cluster.world, node)->self, next))
            world_disk_set(cluster.world, node, &slow);
    assert_int_equal(await(&cluster, second), REPLICA_E_CONFLICT);
    for (size_t node = 5; node < 8; node++)
        world_disk_set(cluster.world, node, NULL);
    world_node_boot(cluster.world, WRITER);
    end(&cluster);
}

/* The new voter never arrives, so that change would go on for minutes. */
static void a_sequencer_is_replaced_while_a_new_voter_learns(void **state)
{
    struct cluster cluster;
    static const size_t voters[] = {0, 1, 2}, next[] = {0, 1, 5};
    (void)state;
    begin(&cluster, 1, 6, 6);
    test_change_ask(&cluster.three, 0, voters, 3);
    world_run_for(cluster.world, 10000);
    world_link_isolate(cluster.world, 5);
    test_change_ask(&cluster.three, 0, next, 3);
    world_run_for(cluster.world, 3000);
    assert_int_equal(test_configuration(&cluster.three, WRITER)->phase, GOSSIP_PHASE_LEARNING);
    const size_t dead = voter(&cluster, 0);
    world_node_crash(cluster.world, dead, false);
    assert_int_equal(claim(&cluster, WRITER, "lock", WORLD_CLAIM_WRITE), 0);
    world_node_boot(cluster.world, dead);
    end(&cluster);
}

static void one_rival_wins_while_all_voters_change(void **state)
{
    struct cluster cluster;
    struct test_roles roles;
    (void)state;
    begin(&cluster, 1, 7, 7);
    roles = test_roles_of(&cluster.three, 7);
    test_change_ask(&cluster.three, 0, roles.others, 3);
    for (int round = 0; test_configuration(&cluster.three, 0)->minting == 1 || round < 10; round++) {
        struct world_call *calls[7];
        for (size_t node = 0; node < 7; node++)
            calls[node] = start_claim(&cluster, node, "lock", WORLD_CLAIM_WRITE);
        expect_one_winner(&cluster, calls, 7);
    }
    end(&cluster);
}

/* The first commit has its majority when the sequencer has minted a second one, which a loss of power could still take. */
static void an_outcome_waits_until_the_dots_that_it_names_are_durable(void **state)
{
    const struct world_disk slow = {.sync = {100, 100}}, slowest = {.sync = {400, 400}};
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1, NODES, 3);
    const size_t sequencer = voter(&cluster, 0);
    const uint64_t stored_n = count_stored(&cluster, sequencer);
    cluster.rules[0] = (struct rule){RIVAL, sequencer, QUORUM_SEQUENCE, HOLD};
    struct world_call *second = start_claim(&cluster, RIVAL, "second", WORLD_CLAIM_WRITE);
    (void)await_minting(&cluster, RIVAL);
    struct world_call *first = start_claim(&cluster, WRITER, "first", WORLD_CLAIM_WRITE);
    await_stored(&cluster, sequencer, stored_n + 1);
    world_disk_set(cluster.world, voter(&cluster, 1), &slow);
    world_disk_set(cluster.world, voter(&cluster, 2), &slow);
    await_stored(&cluster, voter(&cluster, 1), stored_n + 1);
    world_disk_set(cluster.world, sequencer, &slowest);
    clear_rules(&cluster);
    world_network_release(cluster.world);
    await_stored(&cluster, sequencer, stored_n + 2);
    world_run_for(cluster.world, 300);
    const struct replica_volume *volume = world_volume(cluster.world, sequencer, &cluster.three.volume);
    assert_int_equal(replica_vector_count(&replica_volume_state(volume)->committed), stored_n + 1);
    assert_int_equal(world_peer(cluster.world, WRITER)->quorum.commits_n, 1);
    assert_int_equal(world_peer(cluster.world, WRITER)->quorum.commits[0]->phase, COMMIT_MINTING);
    assert_int_equal(await(&cluster, first), 0);
    assert_int_equal(await(&cluster, second), 0);
    end(&cluster);
}

static void a_stamped_commit_ends_if_its_data_is_lost(void **state)
{
    static uint8_t bytes[100000];
    struct replica_content_id content;
    struct cluster cluster;
    (void)state;
    begin(&cluster, 1 /* seed */, NODES, 0);
    const struct replica_id *view = &cluster.three.views[WRITER];
    test_fill(bytes, sizeof bytes, 1);
    replica_merkle_content(bytes, sizeof bytes, &content);
    assert_int_equal(world_edit_put(cluster.world, WRITER, view, "large", bytes, sizeof bytes), 0);
    cluster.rules[0] = (struct rule){WRITER, ANY, QUORUM_SEQUENCE, DROP};
    (void)world_condition_commit_start(cluster.world, WRITER, view, REPLICA_CONDITION_UNCHANGED);
    world_run_for(cluster.world, 500);
    assert_int_equal(replica_view_info(world_view_find(cluster.world, WRITER, view))->commit,
                     REPLICA_COMMIT_STAMPED);
    for (size_t node = 0; node <= WRITER; node++) {
        world_disk_damage_content(cluster.world, node, &content);
        world_node_crash(cluster.world, node, true);
    }
    clear_rules(&cluster);
    for (size_t node = 0; node <= WRITER; node++)
        world_node_boot(cluster.world, node);
    world_run_for(cluster.world, 2 * MINUTE_MS);
    assert_int_equal(replica_view_info(world_view_find(cluster.world, WRITER, view))->commit,
                     REPLICA_COMMIT_NONE);
    end(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_of_many_rivals_wins),
        cmocka_unit_test(ranks_on_64_nodes_make_one_directory_within_two_seconds),
        cmocka_unit_test(a_condition_costs_no_round),
        cmocka_unit_test(commits_on_other_paths_do_not_wait),
        cmocka_unit_test(a_directory_is_removed_or_filled_but_not_both),
        cmocka_unit_test(a_large_commit_is_checked_to_its_last_op),
        cmocka_unit_test(a_plain_commit_that_returned_counts),
        cmocka_unit_test(stamps_follow_the_order_of_decisions),
        cmocka_unit_test(a_fenced_writer_cannot_commit_after_its_return),
        cmocka_unit_test(a_dead_rival_blocks_no_tag),
        cmocka_unit_test(only_the_sequencer_decides),
        cmocka_unit_test(a_refusal_is_final),
        cmocka_unit_test(a_late_refusal_is_ignored),
        cmocka_unit_test(a_commit_times_out_behind_a_lagging_sequencer),
        cmocka_unit_test(a_dead_sequencer_is_replaced),
        cmocka_unit_test(the_dot_of_a_deposed_sequencer_never_counts),
        cmocka_unit_test(a_new_sequencer_waits_for_the_cut),
        cmocka_unit_test(a_sequencer_is_replaced_while_a_new_voter_learns),
        cmocka_unit_test(one_rival_wins_while_all_voters_change),
        cmocka_unit_test(an_outcome_waits_until_the_dots_that_it_names_are_durable),
        cmocka_unit_test(a_stamped_commit_ends_if_its_data_is_lost),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
