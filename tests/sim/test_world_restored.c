/* All voters go back to an older snapshot while a cache survives. The cache follows them and keeps its former
 * state in a rescue. A lying voter cannot make a healthy cache do that: the oracles fail any other world in
 * which a rescue is opened. */
/* Labels: slow */
#include "change_support.h"

#include "cluster/control/control.h"
#include "peer/peer.h"
#include "replica/merkle.h"
#include "volume/replication/activity.h"
#include "volume/replication/rescue.h"

#include <stdio.h>

#define VOTERS 3
#define CACHE  3 /* node */
#define SEEDS  5

static void take_snapshot(struct world *world)
{
    world_run_for(world, 3000);
    for (size_t i = 0; i < VOTERS; i++)
        world_disk_keep(world, i);
}

/* The first `started` voters run again, from the snapshot. */
static void restore(struct world *world, size_t started)
{
    world_expect_lost_history(world);
    for (size_t i = 0; i < VOTERS; i++)
        world_node_crash(world, i, false);
    for (size_t i = 0; i < started; i++) {
        world_disk_roll_back(world, i);
        world_node_boot(world, i);
    }
}

/* The cache has two commits of the first voter that the snapshot lacks. */
static void diverge(struct test_three *three)
{
    test_publish(three, 0, "changed", "after the snapshot");
    test_publish(three, 0, "only/file", "after the snapshot");
    test_see(three, CACHE, "only/file", "after the snapshot");
    world_run_for(three->world, 1000);
}

static void begin_diverged(struct test_three *three, uint64_t seed)
{
    test_three_default(three, seed, VOTERS + 1);
    test_publish(three, 0, "changed", "in the snapshot");
    take_snapshot(three->world);
    diverge(three);
}

static void publish_others(struct test_three *three, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char path[32];
        snprintf(path, sizeof path, "new%u", i);
        test_publish(three, 0, i < 2 ? path : "only/file", "of the restored voters");
    }
}

static const struct replica_view_options *rescue_of(struct world *world, const struct replica_id *volume)
{
    return rescue_find(gossip_peer_views(world_peer(world, CACHE)), volume);
}

static void expect_same_state(const struct test_three *three, size_t one, size_t other)
{
    const struct replica_volume *volume = world_volume(three->world, one, &three->volume);
    const struct replica_volume_state *a = replica_volume_state(volume),
                                      *b = replica_volume_state(
                                          world_volume(three->world, other, &three->volume));
    uint8_t hash[REPLICA_HASH_SIZE];
    assert_true(replica_vector_equal(&a->applied, &b->applied));
    assert_int_equal(replica_map_state_hash(replica_volume_map(volume), a->applied_seq, hash), 0);
    assert_memory_equal(hash, b->totals.state_hash, sizeof hash);
    assert_memory_equal(hash, a->totals.state_hash, sizeof hash);
}

/* The cache has the voters' state, goes on with them, and has kept its own. */
static void expect_followed(struct test_three *three)
{
    struct replica_id rescue;
    test_publish(three, CACHE, "last", "of the cache");
    test_see(three, 0, "last", "of the cache");
    test_see(three, CACHE, "last", "of the cache");
    expect_same_state(three, CACHE, 0);
    test_expect_text(three->world, CACHE, &three->views[CACHE], "changed", "in the snapshot");
    assert_non_null(rescue_of(three->world, &three->volume));
    rescue = rescue_of(three->world, &three->volume)->id;
    test_expect_text(three->world, CACHE, &rescue, "changed", "after the snapshot");
    test_expect_text(three->world, CACHE, &rescue, "only/file", "after the snapshot");
    test_three_end(three);
}

/* The voters have made no commits since, fewer, as many, or more. The first reload shows their state. */
static void a_reload_follows_the_voters(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4 * SEEDS; i++) {
        struct test_three three;
        begin_diverged(&three, 1 + i);
        world_node_crash(three.world, CACHE, true);
        restore(three.world, VOTERS);
        publish_others(&three, i % 4);
        world_run_for(three.world, 2000);
        world_node_boot(three.world, CACHE);
        test_see(&three, CACHE, "changed", "in the snapshot");
        expect_followed(&three);
    }
}

static void an_idle_cache_follows_the_voters(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4 * SEEDS; i++) {
        struct test_three three;
        begin_diverged(&three, 100 + i);
        world_link_isolate(three.world, CACHE);
        restore(three.world, VOTERS);
        publish_others(&three, i % 4);
        world_link_rejoin(three.world, CACHE);
        world_run_for(three.world, 60000);
        expect_same_state(&three, CACHE, 0);
        expect_followed(&three);
    }
}

static int cut_off_last_voter(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)type;
    return from != CACHE && to == VOTERS - 1 &&
           (module == GOSSIP_MODULE_QUORUM || module == GOSSIP_MODULE_REPLICATION);
}

/* The cache applies a commit of the new history that the last voter's image does not know. */
static void the_rescue_is_not_misled_by_a_lagging_voter(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2 * SEEDS; i++) {
        struct test_three three;
        begin_diverged(&three, 150 + i);
        world_node_crash(three.world, CACHE, true);
        restore(three.world, VOTERS);
        world_run_for(three.world, 5000);
        world_network_set_filter(three.world, cut_off_last_voter, NULL);
        test_publish(&three, 1, "only/file", "of the restored voters");
        world_node_boot(three.world, CACHE);
        world_run_for(three.world, 20000);
        world_network_set_filter(three.world, NULL, NULL);
        expect_followed(&three);
    }
}

static void the_volume_was_empty_in_the_snapshot(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 200, VOTERS + 1);
    take_snapshot(three.world);
    diverge(&three);
    restore(three.world, VOTERS);
    assert_int_equal(world_view_reload(three.world, CACHE, &three.views[CACHE]), 0);
    assert_int_equal(replica_volume_state(world_volume(three.world, CACHE, &three.volume))->totals.inodes, 0);
    test_publish(&three, 0, "changed", "in the snapshot");
    expect_followed(&three);
}

/* Power is lost after each of the writes with which the cache follows. */
static void a_crash_while_following_loses_nothing(void **state)
{
    (void)state;
    for (uint64_t write = 1; write <= 10; write++) {
        struct test_three three;
        begin_diverged(&three, 300 + write);
        restore(three.world, VOTERS);
        world_node_crash_at_write(three.world, CACHE, write);
        world_run_for(three.world, 30000);
        world_node_crash_at_write(three.world, CACHE, 0);
        if (!world_node_is_up(three.world, CACHE))
            world_node_boot(three.world, CACHE);
        test_see(&three, CACHE, "changed", "in the snapshot");
        expect_followed(&three);
    }
}

/* Commits 70,000 bytes that depend on the seed, and returns their content id. */
static struct replica_content_id publish_large(struct test_three *three, size_t node, uint64_t seed)
{
    static uint8_t bytes[70000];
    struct replica_content_id content;
    test_fill(bytes, sizeof bytes, seed);
    replica_merkle_content(bytes, sizeof bytes, &content);
    assert_int_equal(world_edit_put(three->world, node, &three->views[node], "large", bytes, sizeof bytes),
                     0);
    assert_int_equal(world_view_commit(three->world, node, &three->views[node]), 0);
    return content;
}

/* The image has several parts. The replaced data stays for as long as the rescue, although history is
 * forgotten. The version that is current again keeps its data when its older record is forgotten. */
static void a_rescue_outlasts_history_until_it_is_closed(void **state)
{
    struct test_many kept = {.n = 1000}, lost = {.n = 2000, .round = 1};
    struct gossip_peer_request close = {.kind = GOSSIP_PEER_VIEW_CLOSE};
    struct replica_content_id current, replaced;
    struct world_options options;
    struct test_three three;
    (void)state;
    world_options_default(&options);
    options.seed = 340;
    options.nodes = VOTERS + 1;
    options.configure = test_forget_soon;
    test_three_begin(&three, &options);
    assert_int_equal(world_edit(three.world, 0, &three.views[0], test_put_many, &kept), 0);
    current = publish_large(&three, 0, 1);
    take_snapshot(three.world);
    assert_int_equal(world_edit(three.world, 0, &three.views[0], test_put_many, &lost), 0);
    assert_int_equal(world_view_commit(three.world, 0, &three.views[0]), 0);
    replaced = publish_large(&three, CACHE, 2);
    diverge(&three);
    restore(three.world, VOTERS);
    test_see(&three, CACHE, "tree/d0/some-file-with-a-name-0", "0 of 0");
    expect_same_state(&three, CACHE, 0);
    world_run_for(three.world, 20 * TEST_SHORT_MS);
    close.view = rescue_of(three.world, &three.volume)->id;
    test_expect_text(three.world, CACHE, &close.view, "tree/d9/some-file-with-a-name-1999", "1999 of 1");
    assert_true(gossip_peer_names(world_peer(three.world, CACHE), &replaced));
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, CACHE, &close)), 0);
    world_run_for(three.world, 20 * TEST_SHORT_MS);
    assert_false(gossip_peer_names(world_peer(three.world, CACHE), &replaced));
    assert_true(gossip_peer_names(world_peer(three.world, CACHE), &current));
    expect_same_state(&three, CACHE, 0);
    test_three_end(&three);
}

/* Since the snapshot the voters were restarted, so the cache knows them by a later generation. */
static void the_voters_were_restarted_after_the_snapshot(void **state)
{
    (void)state;
    for (unsigned i = 0; i < SEEDS; i++) {
        struct test_three three;
        begin_diverged(&three, 350 + i);
        for (size_t restart = 0; restart < 3 * VOTERS; restart++) {
            world_node_crash(three.world, restart % VOTERS, true);
            world_node_boot(three.world, restart % VOTERS);
            world_run_for(three.world, 5000);
        }
        restore(three.world, VOTERS);
        world_run_for(three.world, 60000);
        test_see(&three, CACHE, "changed", "in the snapshot");
        expect_followed(&three);
    }
}

/* The cache has applied deltas of voters that the restored cluster never had. */
static void the_voters_were_changed_after_the_snapshot(void **state)
{
    static const size_t ONE[] = {0};
    (void)state;
    for (unsigned i = 0; i < SEEDS; i++) {
        struct test_three three;
        test_three_default(&three, 370 + i, VOTERS + 1);
        test_publish(&three, 0, "changed", "in the snapshot");
        take_snapshot(three.world);
        test_change_ask(&three, 0, ONE, 1);
        test_change_await(&three, CACHE, 2, GOSSIP_PHASE_FINAL);
        diverge(&three);
        restore(three.world, VOTERS);
        world_run_for(three.world, 60000);
        test_see(&three, CACHE, "changed", "in the snapshot");
        expect_followed(&three);
    }
}

/* The third voter may still have the commits, so the cache waits for it, but not for ever. */
static void an_absent_voter_is_waited_for(void **state)
{
    struct test_three three;
    (void)state;
    begin_diverged(&three, 400);
    restore(three.world, VOTERS - 1);
    world_run_for(three.world, DISSENT_ABSENT_MS - 1000);
    assert_true(gossip_peer_is_diverged(world_peer(three.world, CACHE), &three.volume));
    assert_null(rescue_of(three.world, &three.volume));
    world_run_for(three.world, DISSENT_ABSENT_MS);
    test_see(&three, CACHE, "changed", "in the snapshot");
    expect_followed(&three);
}

/* The control log has fewer entries than the cache's copy, as many, or more. */
static void a_volume_that_is_younger_than_the_snapshot_is_rescued(void **state)
{
    static const char *const NAMES[] = {"a", "b", "c", "d", "later"};
    (void)state;
    for (size_t created = 0; created <= 5; created++) {
        struct replica_id later, view, other;
        struct test_three three;
        const struct gossip_control *control;
        begin_diverged(&three, 500 + created);
        assert_int_equal(world_cluster_create(three.world, 0, "unused", &other), 0);
        assert_int_equal(world_cluster_create(three.world, 0, "unused2", &other), 0);
        assert_int_equal(world_cluster_create(three.world, 0, "later", &later), 0);
        assert_int_equal(world_view_open(three.world, CACHE, &later, &view), 0);
        test_put_text(three.world, CACHE, &view, "file", "of a later volume");
        assert_int_equal(world_view_commit(three.world, CACHE, &view), 0);
        world_run_for(three.world, 1000);
        world_node_crash(three.world, CACHE, true);
        restore(three.world, VOTERS);
        world_run_for(three.world, 10000);
        for (size_t i = 0; i < created; i++)
            assert_int_equal(world_cluster_create(three.world, 0, NAMES[i], &other), 0);
        world_node_boot(three.world, CACHE);
        world_run_for(three.world, 30000);
        control = gossip_peer_control(world_peer(three.world, CACHE));
        assert_int_equal(gossip_control_volumes(control), 1 + created);
        assert_null(gossip_control_volume(control, &later));
        assert_non_null(rescue_of(three.world, &later));
        view = rescue_of(three.world, &later)->id;
        test_expect_text(three.world, CACHE, &view, "file", "of a later volume");
        expect_followed(&three);
    }
}

/* Other views must not keep the cache from following, nor get a lost volume erased. */
static void a_full_view_table_does_not_prevent_a_rescue(void **state)
{
    struct gossip_peer_request open = {.kind = GOSSIP_PEER_VIEW_OPEN, .mode = GOSSIP_RELOAD_LOCAL};
    struct replica_id later, view;
    struct gossip_peer_request close = {.kind = GOSSIP_PEER_VIEW_CLOSE};
    struct test_three three;
    (void)state;
    begin_diverged(&three, 550);
    assert_int_equal(world_cluster_create(three.world, 0, "later", &later), 0);
    assert_int_equal(world_view_open(three.world, CACHE, &later, &close.view), 0);
    test_put_text(three.world, CACHE, &close.view, "file", "of a later volume");
    assert_int_equal(world_view_commit(three.world, CACHE, &close.view), 0);
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, CACHE, &close)), 0);
    open.volume = three.volume;
    open.view_options = (struct replica_view_options){
        .volume = three.volume, .sub = {"", 0}, .flags = REPLICA_VIEW_READ_ONLY};
    while (replica_view_table_count(gossip_peer_views(world_peer(three.world, CACHE))) < REPLICA_VIEWS_MAX)
        assert_int_equal(world_call_wait(three.world, world_call_request(three.world, CACHE, &open)), 0);
    restore(three.world, VOTERS);
    world_run_for(three.world, 30000);
    world_node_crash(three.world, CACHE, true);
    world_node_boot(three.world, CACHE);
    assert_int_equal(replica_view_table_count(gossip_peer_views(world_peer(three.world, CACHE))),
                     REPLICA_VIEWS_MAX + 2 /* rescues */);
    world_run_for(three.world, 1000);
    view = rescue_of(three.world, &later)->id;
    test_expect_text(three.world, CACHE, &view, "file", "of a later volume");
    expect_followed(&three);
}

/* The commit is checked in several steps, and the view has been reloaded since the rewind. */
static void a_long_commit_adds_the_directories_that_the_rewind_removed(void **state)
{
    struct test_many many = {.n = 2000};
    struct test_three three;
    (void)state;
    begin_diverged(&three, 560);
    test_put_text(three.world, CACHE, &three.views[CACHE], "only/draft", "not committed yet");
    assert_int_equal(world_edit(three.world, CACHE, &three.views[CACHE], test_put_many, &many), 0);
    restore(three.world, VOTERS);
    test_see(&three, CACHE, "changed", "in the snapshot");
    assert_int_equal(world_view_commit(three.world, CACHE, &three.views[CACHE]), 0);
    test_see(&three, 0, "only/draft", "not committed yet");
    expect_followed(&three);
}

static bool cache_votes(const struct test_three *three)
{
    const struct replica_id store = world_store(three->world, CACHE);
    return gossip_configuration_is_voter(test_configuration(three, 0), &store);
}

static void begin_with_candidate(struct test_three *three, uint64_t seed)
{
    static const size_t FOUNDERS[] = {0, 1, 2};
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = options.candidates = VOTERS + 1;
    test_three_begin(three, &options);
    if (cache_votes(three)) {
        test_change_ask(three, 0, FOUNDERS, VOTERS);
        test_change_await(three, CACHE, 2, GOSSIP_PHASE_FINAL);
    }
    test_publish(three, 0, "changed", "in the snapshot");
    take_snapshot(three->world);
    diverge(three);
}

static int hide_volumes(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)type;
    return (from == CACHE || to == CACHE) &&
           (module == GOSSIP_MODULE_REPLICATION || module == GOSSIP_MODULE_QUORUM);
}

/* The cache is given a seat before it has noticed anything. No voter takes its deltas. */
static void a_new_seat_does_not_spread_its_history(void **state)
{
    static const size_t NEXT[] = {0, 1, CACHE};
    (void)state;
    for (unsigned i = 0; i < 4 * SEEDS; i++) {
        struct test_three three;
        begin_with_candidate(&three, 600 + i);
        restore(three.world, VOTERS);
        world_network_set_filter(three.world, hide_volumes, NULL);
        publish_others(&three, i % 4);
        world_run_for(three.world, 15000);
        test_change_ask(&three, 0, NEXT, VOTERS);
        world_run_for(three.world, i * 300); /* the change is in any of its phases */
        world_network_set_filter(three.world, NULL, NULL);
        world_run_for(three.world, 60000);
        test_see(&three, 1, "changed", "in the snapshot");
        test_see(&three, CACHE, "changed", "in the snapshot");
        assert_true(cache_votes(&three));
        expect_followed(&three);
    }
}

/* Only the cache's own digests pass, and it does not learn of its seat. */
static int hide_seat(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    return to == CACHE && (module == GOSSIP_MODULE_CONTROL || hide_volumes(context, from, to, module, type));
}

static int hide_seat_and_volumes(void *context, size_t from, size_t to, enum gossip_module module,
                                 uint8_t type)
{
    return hide_seat(context, from, to, module, type) || hide_volumes(context, from, to, module, type);
}

/* The cache begins its audit only when it learns of its seat, so it sends digests until then. */
static void a_digest_of_a_learner_commits_nothing(void **state)
{
    static const size_t NEXT[] = {0, 1, CACHE};
    struct test_three three;
    (void)state;
    begin_with_candidate(&three, 650);
    restore(three.world, VOTERS);
    world_network_set_filter(three.world, hide_seat_and_volumes, NULL);
    world_run_for(three.world, 15000);
    test_change_ask(&three, 0, NEXT, VOTERS);
    world_network_set_filter(three.world, hide_seat, NULL);
    world_run_for(three.world, 5000);
    for (size_t voter = 0; voter < VOTERS; voter++) {
        const struct replica_volume_state *has =
            replica_volume_state(world_volume(three.world, voter, &three.volume));
        assert_true(replica_vector_covers(&has->held, &has->committed));
    }
    world_network_set_filter(three.world, NULL, NULL);
    world_run_for(three.world, 60000);
    test_see(&three, CACHE, "changed", "in the snapshot");
    assert_true(cache_votes(&three));
    expect_followed(&three);
}

/* Lies */

#define LIAR    1
#define LAGGING 2

/* The lagging voter gets no deltas, and the cache hears only what the test says in the liar's name. */
static int isolate_liar(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    if (from == LIAR && to == CACHE)
        return module != GOSSIP_MODULE_MEMBER;
    return to == LAGGING && from != CACHE &&
           (module == GOSSIP_MODULE_REPLICATION || (module == GOSSIP_MODULE_QUORUM && type != QUORUM_HEARD));
}

/* The liar says that it holds nothing, and has another state at the cache's vector. */
static void tell_lie(const struct test_three *three)
{
    const struct gossip_principal liar = {
        .store = world_store(three->world, LIAR), .role = GOSSIP_ROLE_VOTER, .every_volume = true};
    const struct replica_volume_state *here =
        replica_volume_state(world_volume(three->world, CACHE, &three->volume));
    const struct audit_fingerprint own = audit_fingerprint_of(&here->applied, &here->totals);
    const struct attached_volume *attached =
        attached_volume_find(&world_peer(three->world, CACHE)->table, &three->volume);
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 9);
    replica_pack_id(&payload, &three->volume);
    replica_pack_uint(&payload, attached->audit.round != 0 ? attached->audit.round : 1);
    replica_pack_uint(&payload, 1 /* epoch */);
    replica_pack_uint(&payload, GOSSIP_PHASE_FINAL);
    replica_vector_pack(&payload, &(struct replica_vector){.n = 0});
    replica_vector_pack(&payload, &(struct replica_vector){.n = 0});
    replica_proof_pack(&payload, &(struct replica_proof){{0}});
    replica_pack_uint(&payload, own.vector);
    replica_pack_uint(&payload, own.state + 1);
    (void)world_say(three->world, CACHE, &liar, GOSSIP_MODULE_QUORUM, QUORUM_HELD, &payload, NULL);
    replica_buffer_close(&payload);
}

/* Together with a voter that really lacks the last commit, the liar is a majority. */
static void a_liar_and_a_lagging_voter_change_nothing(void **state)
{
    struct test_three three;
    bool disputed = false;
    (void)state;
    test_three_default(&three, 700, VOTERS + 1);
    test_publish(&three, 0, "file", "first");
    world_run_for(three.world, 3000);
    world_network_set_filter(three.world, isolate_liar, NULL);
    test_publish(&three, 0, "file", "second");
    world_run_for(three.world, 20000);
    for (uint64_t ms = 0; ms < 3 * DISSENT_ABSENT_MS; ms += 100) {
        tell_lie(&three);
        world_run_for(three.world, 100);
        disputed = disputed || gossip_peer_is_diverged(world_peer(three.world, CACHE), &three.volume);
    }
    assert_true(disputed);
    world_network_set_filter(three.world, NULL, NULL);
    test_see(&three, CACHE, "file", "second");
    assert_null(rescue_of(three.world, &three.volume));
    test_converge(three.world, 60000);
    test_three_end(&three);
}

enum ring {
    RING_HOLDS, /* A delta also tells what its sender knows to be committed, so all have to leave before one arrives. */
    RING_PASSES,
    RING_STALLS, /* The voters hear nothing more about commits. */
};

/* A voter's deltas reach only the next voter. */
static int send_in_a_ring(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const enum ring *ring = context;
    if (from == CACHE || to == CACHE ||
        (module != GOSSIP_MODULE_QUORUM && module != GOSSIP_MODULE_REPLICATION))
        return 0;
    if (*ring == RING_STALLS || module == GOSSIP_MODULE_REPLICATION)
        return 1;
    if (type != QUORUM_REPLICATE)
        return 0;
    if (to != (from + 1) % VOTERS)
        return 1;
    return *ring == RING_HOLDS ? 2 : 0;
}

/* Each commit is held by another majority, so no voter has all that the cache has applied. */
static void voters_that_lack_different_commits_have_lost_nothing(void **state)
{
    static const char *const paths[VOTERS] = {"first", "second", "third"};
    struct world_call *commits[VOTERS];
    struct test_three three;
    enum ring ring = RING_HOLDS;
    (void)state;
    test_three_default(&three, 750, VOTERS + 1);
    world_run_for(three.world, 3000);

    for (size_t i = 0; i < VOTERS; i++)
        test_put_text(three.world, i, &three.views[i], paths[i], "committed");
    world_network_set_filter(three.world, send_in_a_ring, &ring);
    for (size_t i = 0; i < VOTERS; i++)
        commits[i] = world_view_commit_start(three.world, i, &three.views[i]);
    world_run_for(three.world, 200);
    ring = RING_PASSES;
    world_network_release(three.world);
    for (size_t i = 0; i < VOTERS; i++)
        assert_int_equal(world_call_wait(three.world, commits[i]), 0);
    ring = RING_STALLS;

    for (uint64_t ms = 0; ms < 2 * DISSENT_ABSENT_MS; ms += 100) {
        world_run_for(three.world, 100);
        assert_false(gossip_peer_is_diverged(world_peer(three.world, CACHE), &three.volume));
    }
    const struct attached_volume *attached =
        attached_volume_find(&world_peer(three.world, CACHE)->table, &three.volume);
    assert_int_equal(replica_volume_state(attached->volume)->applied.n, VOTERS);
    assert_int_not_equal(attached->audit.round, 0);
    assert_null(rescue_of(three.world, &three.volume));
    for (size_t i = 0; i < VOTERS; i++) {
        const struct replica_volume_state *voter =
            replica_volume_state(world_volume(three.world, i, &three.volume));
        struct replica_vector known = voter->held;
        assert_int_equal(replica_vector_join(&known, &voter->committed), 0);
        assert_int_equal(known.n, VOTERS - 1);
    }

    world_network_set_filter(three.world, NULL, NULL);
    test_converge(three.world, 60000);
    test_three_end(&three);
}

/* After one audit has outvoted the liar, the same lie starts no other audit, for which reloads would wait. */
static void a_repeated_lie_raises_no_new_doubt(void **state)
{
    const struct attached_volume *attached;
    struct test_three three;
    (void)state;
    test_three_default(&three, 710, VOTERS + 1);
    test_publish(&three, 0, "file", "first");
    test_see(&three, CACHE, "file", "first");
    world_run_for(three.world, 3000);
    world_network_set_filter(three.world, isolate_liar, NULL);
    attached = attached_volume_find(&world_peer(three.world, CACHE)->table, &three.volume);
    tell_lie(&three);
    assert_true(attached->audit.doubted);
    world_run_for(three.world, 20000);
    assert_false(attached->audit.doubted);
    tell_lie(&three);
    assert_false(attached->audit.doubted);
    world_network_set_filter(three.world, NULL, NULL);
    test_three_end(&three);
}

/* Outdated answers */

enum fate { PASS, DROP, HOLD };

static int hold_answers(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)from;
    return to == CACHE && module == GOSSIP_MODULE_QUORUM && type == QUORUM_HELD ? HOLD : PASS;
}

/* The cache audits as often as it may, and every answer waits while further commits and phases of the change pass. */
static void audit_during_change(struct test_three *three, const size_t next[VOTERS], uint64_t delay_ms)
{
    struct attached_volume *attached =
        attached_volume_find(&world_peer(three->world, CACHE)->table, &three->volume);
    const uint64_t epoch = test_configuration(three, 0)->epoch, round = attached->audit.round;

    test_change_ask(three, 0, next, VOTERS);
    for (uint64_t ms = 0; ms < 10000; ms += delay_ms) {
        struct world_call *commits[VOTERS];

        attached->audit.doubted = true;
        attached->audit.rest_until_ms = 0;
        activity_mark(attached);
        for (size_t i = 0; i < VOTERS; i++) {
            test_put_text(three->world, i, &three->views[i], (char[]){(char)('a' + i), 0}, "committed");
            commits[i] = world_view_commit_start(three->world, i, &three->views[i]);
        }

        world_run_for(three->world, delay_ms);
        world_network_release(three->world);
        for (size_t i = 0; i < VOTERS; i++)
            assert_int_equal(world_call_wait(three->world, commits[i]), 0);
    }
    test_change_await(three, CACHE, epoch + 1, GOSSIP_PHASE_FINAL);
    assert_int_not_equal(attached->audit.round, round);
}

static void expect_undisputed(void *context, size_t node)
{
    const struct test_three *three = context;
    if (node == CACHE && three->world != NULL)
        assert_false(gossip_peer_is_diverged(world_peer(three->world, CACHE), &three->volume));
}

/* All voters are replaced, and then return. */
static void a_change_of_voters_disputes_nothing(void **state)
{
    static const size_t FOUNDERS[] = {0, 1, 2}, OTHERS[] = {4, 5, 6};
    (void)state;
    for (unsigned i = 0; i < SEEDS; i++) {
        struct world_options options;
        struct test_three three;
        world_options_default(&options);
        options.seed = 760 + i;
        options.nodes = options.candidates = 2 * VOTERS + 1;
        options.after_step = expect_undisputed;
        options.context = &three;
        test_three_begin(&three, &options);
        if (cache_votes(&three)) {
            test_change_ask(&three, 0, FOUNDERS, VOTERS);
            test_change_await(&three, CACHE, 2, GOSSIP_PHASE_FINAL);
        }

        world_network_set_filter(three.world, hold_answers, NULL);
        audit_during_change(&three, OTHERS, 100 << i);
        audit_during_change(&three, FOUNDERS, 100 << i);

        world_network_set_filter(three.world, NULL, NULL);
        world_network_release(three.world);
        test_converge(three.world, 60000);
        test_three_end(&three);
    }
}

#define ELECTION_MS                                                                                          \
    10000 /* It gives the cache the time to ask each member before the member misses its leader. */

/* The leader of the control log commits an entry, and only the cache hears of that. */
struct untold_commit {
    struct world *world;
    size_t leader;
    uint64_t commit_index; /* before that entry */
    bool may_elect;        /* The other members can elect a leader, which then cannot commit. */
    bool holds_answers;    /* to the cache */
};

static struct gossip_control_status control_status_of(struct world *world, size_t node)
{
    struct gossip_control_status status;
    gossip_control_status(gossip_peer_control(world_peer(world, node)), &status);
    return status;
}

static bool is_leader(struct world *world, size_t node)
{
    const struct replica_id store = world_store(world, node), leader = control_status_of(world, node).leader;
    return replica_id_equal(&leader, &store);
}

static int keep_commit_untold(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const struct untold_commit *untold = context;

    if (module != GOSSIP_MODULE_CONTROL || from == CACHE)
        return PASS;
    if (to == CACHE)
        return untold->holds_answers ? HOLD : PASS;
    if (world_node_is_up(untold->world, untold->leader))
        return control_status_of(untold->world, untold->leader).commit_index > untold->commit_index ? DROP
                                                                                                    : PASS;
    return untold->may_elect && type != CONTROL_APPENDED ? PASS : DROP;
}

static bool has_successor(void *context)
{
    const struct untold_commit *untold = context;
    return is_leader(untold->world, (untold->leader + 1) % VOTERS) ||
           is_leader(untold->world, (untold->leader + 2) % VOTERS);
}

/* The leader dies before the other members learn that it has committed a new volume. They tell the cache that they lack the
 * volume, and their later answers are delayed until the cache has waited long enough for the dead member. */
static void outdate_answers_of_members(bool may_elect)
{
    struct test_three three;
    test_three_default(&three, 770, VOTERS + 1);
    for (size_t i = 0; i < VOTERS; i++)
        world_peer(three.world, i)->control->options.election_ms = ELECTION_MS;
    world_run_for(three.world, 3000);

    struct untold_commit untold = {.world = three.world, .may_elect = may_elect};
    while (!is_leader(three.world, untold.leader))
        untold.leader++;
    untold.commit_index = control_status_of(three.world, untold.leader).commit_index;
    world_network_set_filter(three.world, keep_commit_untold, &untold);

    const struct gossip_control *copy = gossip_peer_control(world_peer(three.world, CACHE));
    assert_int_equal(world_call_wait(three.world, world_cluster_create_start(three.world, CACHE, "later")),
                     0);
    assert_non_null(gossip_control_volume_by_name(copy, "later"));
    world_node_crash(three.world, untold.leader, true);
    if (may_elect)
        assert_true(world_run_until(three.world, has_successor, &untold, 6 * ELECTION_MS));
    world_run_for(three.world, ELECTION_MS * 3 / 4);

    untold.holds_answers = true;
    world_run_for(three.world, DISSENT_ABSENT_MS);
    untold.holds_answers = false;
    world_network_release(three.world);
    world_run_for(three.world, 1000);
    assert_non_null(gossip_control_volume_by_name(copy, "later"));

    world_network_set_filter(three.world, NULL, NULL);
    world_node_boot(three.world, untold.leader);
    test_converge(three.world, 20 * ELECTION_MS);
    test_three_end(&three);
}

static void outdated_answers_of_followers_lose_no_volume(void **state)
{
    (void)state;
    outdate_answers_of_members(false /* may elect */);
}

static void outdated_answers_of_a_new_leader_lose_no_volume(void **state)
{
    (void)state;
    outdate_answers_of_members(true /* may elect */);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_digest_of_a_learner_commits_nothing),
        cmocka_unit_test(a_reload_follows_the_voters),
        cmocka_unit_test(an_idle_cache_follows_the_voters),
        cmocka_unit_test(the_rescue_is_not_misled_by_a_lagging_voter),
        cmocka_unit_test(the_volume_was_empty_in_the_snapshot),
        cmocka_unit_test(a_crash_while_following_loses_nothing),
        cmocka_unit_test(a_rescue_outlasts_history_until_it_is_closed),
        cmocka_unit_test(the_voters_were_restarted_after_the_snapshot),
        cmocka_unit_test(the_voters_were_changed_after_the_snapshot),
        cmocka_unit_test(an_absent_voter_is_waited_for),
        cmocka_unit_test(a_volume_that_is_younger_than_the_snapshot_is_rescued),
        cmocka_unit_test(a_full_view_table_does_not_prevent_a_rescue),
        cmocka_unit_test(a_long_commit_adds_the_directories_that_the_rewind_removed),
        cmocka_unit_test(a_new_seat_does_not_spread_its_history),
        cmocka_unit_test(a_liar_and_a_lagging_voter_change_nothing),
        cmocka_unit_test(voters_that_lack_different_commits_have_lost_nothing),
        cmocka_unit_test(a_repeated_lie_raises_no_new_doubt),
        cmocka_unit_test(a_change_of_voters_disputes_nothing),
        cmocka_unit_test(outdated_answers_of_followers_lose_no_volume),
        cmocka_unit_test(outdated_answers_of_a_new_leader_lose_no_volume),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
