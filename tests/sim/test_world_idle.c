/* The expiry of implicit volumes (gossip/idle.h). The test is each node's shell. */
#include "world_support.h"

#include "gossip/idle.h"
#include "replica/merkle.h"

enum { VOTERS = 3, CACHE = VOTERS, NODES };
enum { FLOOR_MS = 60000, PERIOD_MS = 3 * FLOOR_MS, LONG_MS = 2 * PERIOD_MS, TICK_MS = 1000, SLICE_MS = 50 };
enum { PROPOSALS_MAX = 256, RACES = 12 };
enum { PASS, DROP };

#define NAME "s3-b-0123abcd"

static struct world *world;
static struct replica_id volume;
static uint64_t tick_ms;

static struct shell {
    struct gossip_idle idle;
    bool holds_deletions; /* as if they were on their way to the leader of the control log */
    struct proposal {
        struct gossip_control_request request;
        bool is_sent;
    } proposals[PROPOSALS_MAX];
    size_t proposals_n;
} shells[NODES];

static void propose(void *context, const struct gossip_control_request *request)
{
    struct shell *shell = context;

    assert_true(shell->proposals_n < PROPOSALS_MAX);
    shell->proposals[shell->proposals_n] = (struct proposal){.request = *request};
    shell->proposals[shell->proposals_n++].request.name = NAME;
}

static void start_shell(size_t node)
{
    struct gossip_idle *idle = &shells[node].idle;

    *idle = (struct gossip_idle){.peer = world_peer(world, node),
                                 .options = {PERIOD_MS, FLOOR_MS, GOSSIP_VOLUMES_MAX},
                                 .seed = world_now(world) << 32 | node << 24,
                                 .propose = propose,
                                 .context = &shells[node]};
    assert_int_equal(gossip_idle_serve(idle), 0);
}

static void crash(size_t node)
{
    gossip_idle_close(&shells[node].idle);
    shells[node].idle.peer = NULL;
    world_node_crash(world, node, false);
}

static void boot(size_t node)
{
    world_node_boot(world, node);
    start_shell(node);
}

static void send_proposals(size_t node)
{
    struct shell *shell = &shells[node];

    for (struct proposal *each = shell->proposals; each < shell->proposals + shell->proposals_n; each++) {
        if (each->is_sent || (shell->holds_deletions && each->request.kind == GOSSIP_CONTROL_DELETE))
            continue;
        each->is_sent = true;
        (void)world_cluster_control(world, node, &each->request);
    }
}

/* The simulator's shell does not step for a call that begins between steps, but membership soon makes it. */
static void run_for(uint64_t ms)
{
    for (const uint64_t end_ms = world_now(world) + ms; world_now(world) < end_ms;) {
        const bool ticks = world_now(world) >= tick_ms;

        if (ticks)
            tick_ms = world_now(world) + TICK_MS;
        for (size_t node = 0; node < NODES; node++) {
            if (shells[node].idle.peer == NULL)
                continue;
            if (ticks)
                gossip_idle_tick(&shells[node].idle, world_now(world));
            send_proposals(node);
        }
        world_run_for(world, SLICE_MS);
        test_sound(world);
    }
}

static const struct gossip_volume *record_on(size_t node)
{
    return gossip_control_volume(gossip_peer_control(world_peer(world, node)), &volume);
}

static size_t voter_at(size_t position)
{
    for (size_t node = 0; node < VOTERS; node++) {
        const struct replica_id store = world_store(world, node);

        if (replica_id_equal(&store, &record_on(CACHE)->configuration.voters[position]))
            return node;
    }
    abort();
}

static int call(size_t node, struct gossip_peer_request request)
{
    return world_call_wait(world, world_call_request(world, node, &request));
}

static void begin_world(uint64_t seed, uint32_t features)
{
    const struct gossip_control_request create = {
        .kind = GOSSIP_CONTROL_CREATE,
        .name = NAME,
        .features = features,
        .settings.origin = {.kind = GOSSIP_ORIGIN_S3, .url = "s3://b"}};
    struct world_options options;

    world_options_default(&options);
    options.seed = seed;
    options.nodes = NODES;
    world = test_world(&options);
    assert_true(world_cluster_begin(world, 30000));

    tick_ms = 0;
    memset(shells, 0, sizeof shells);
    for (size_t node = 0; node < NODES; node++)
        start_shell(node);
    assert_int_equal(world_call_wait(world, world_cluster_control(world, 0, &create)), 0);
    assert_int_equal(world_cluster_create(world, 0, NAME, &volume), 0);
}

static int set_up(void **state)
{
    (void)state;
    begin_world(1, GOSSIP_IDLE_DISPOSABLE);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    for (size_t node = 0; node < NODES; node++)
        gossip_idle_close(&shells[node].idle);
    world_destroy(&world);
    return 0;
}

/* As a command does before it gets the volume. Returns whether its node still has the volume then. */
static bool use(size_t node, bool keeps)
{
    while (!gossip_idle_use(&shells[node].idle, &volume, keeps, world_now(world)))
        run_for(SLICE_MS);
    return !record_on(node)->deleted;
}

static void expect_live_for(uint64_t ms)
{
    run_for(ms);
    assert_false(record_on(0)->deleted);
}

static void expect_deleted_after(uint64_t ms)
{
    run_for(ms);
    assert_true(record_on(0)->deleted);
}

static struct replica_id open_view(size_t node)
{
    struct replica_id view;

    assert_int_equal(world_view_open(world, node, &volume, &view), 0);
    return view;
}

static void close_view(size_t node, struct replica_id view)
{
    assert_int_equal(call(node, (struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_CLOSE, .view = view}),
                     0);
}

/* What expires */

static void a_volume_expires_one_period_after_its_last_use(void **state)
{
    (void)state;
    expect_live_for(PERIOD_MS / 2);
    assert_true(use(CACHE, false));
    expect_live_for(PERIOD_MS - 2 * TICK_MS);
    expect_deleted_after(FLOOR_MS / 2);
}

static void a_crowded_registry_shortens_the_period(void **state)
{
    (void)state;
    for (size_t node = 0; node < NODES; node++)
        shells[node].idle.options.crowded_n = 1;
    expect_live_for(FLOOR_MS - 2 * TICK_MS);
    expect_deleted_after(FLOOR_MS / 2);
}

static void a_volume_of_0_4_stays(void **state)
{
    tear_down(state);
    begin_world(1, 0 /* features */);
    expect_live_for(LONG_MS);
}

static void a_mounted_volume_stays(void **state)
{
    const struct replica_id view = open_view(CACHE);

    (void)state;
    expect_live_for(LONG_MS);
    close_view(CACHE, view);
    expect_deleted_after(LONG_MS);
}

static void a_pinned_volume_stays(void **state)
{
    struct gossip_peer_request pin = {.kind = GOSSIP_PEER_PIN, .volume = volume, .path = {"", 0}};

    (void)state;
    assert_int_equal(call(CACHE, pin), 0);
    expect_live_for(LONG_MS);
    pin.kind = GOSSIP_PEER_UNPIN;
    assert_int_equal(call(CACHE, pin), 0);
    expect_deleted_after(LONG_MS);
}

static void a_tagged_volume_stays(void **state)
{
    const struct replica_id view = open_view(0);

    (void)state;
    assert_int_equal(world_call_wait(world, world_tag_start(world, 0, &view, "t", REPLICA_TAG_MOVE, 1)), 0);
    close_view(0, view);
    expect_live_for(LONG_MS);
}

/* The reader may not change the registry, and no node remembers its use. */
static void a_volume_that_was_used_by_name_stays(void **state)
{
    struct gossip_principal reader = {
        .role = GOSSIP_ROLE_CACHE, .volumes_n = 1, .volumes[0].read_only = true};
    struct replica_hash hash;

    (void)state;
    replica_merkle_hash_bytes(NAME, strlen(NAME), &hash);
    memcpy(reader.volumes[0].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    world_set_principal(world, CACHE, &reader);
    assert_true(use(CACHE, true));

    for (size_t node = 0; node < NODES; node++) {
        crash(node);
        boot(node);
    }
    expect_live_for(LONG_MS);
}

static void a_stranger_keeps_no_volume(void **state)
{
    (void)state;
    world_set_principal(world, CACHE, &(struct gossip_principal){.role = GOSSIP_ROLE_CACHE});
    (void)use(CACHE, true);
    expect_deleted_after(LONG_MS);
}

/* The node resumes its mount when it returns. */
static void a_volume_stays_while_a_reader_is_offline(void **state)
{
    const struct replica_id view = open_view(CACHE);

    (void)state;
    run_for(5000);
    crash(CACHE);
    expect_live_for(LONG_MS);
    boot(CACHE);
    expect_live_for(LONG_MS);
    close_view(CACHE, view);
    expect_deleted_after(LONG_MS);
}

/* Races */

static bool has_proposed_deletion(const struct shell *shell)
{
    for (size_t i = 0; i < shell->proposals_n; i++)
        if (shell->proposals[i].request.kind == GOSSIP_CONTROL_DELETE)
            return true;
    return false;
}

/* Returns the shell of the first voter, which holds the deletion back. */
static struct shell *await_consent(void)
{
    struct shell *first = &shells[voter_at(0)];

    first->holds_deletions = true;
    for (uint64_t ms = 0; !has_proposed_deletion(first); ms += SLICE_MS) {
        assert_true(ms < LONG_MS);
        run_for(SLICE_MS);
    }
    return first;
}

static void a_use_stops_a_deletion_that_is_under_way(void **state)
{
    struct shell *first = await_consent();

    (void)state;
    assert_true(use(CACHE, false));
    first->holds_deletions = false;
    expect_live_for(FLOOR_MS);
    expect_deleted_after(PERIOD_MS);
}

static void a_restarted_voter_assumes_that_it_has_consented(void **state)
{
    struct shell *first = await_consent();

    (void)state;
    for (size_t node = 0; node < VOTERS; node++) {
        crash(node);
        boot(node);
    }
    run_for(10000);

    assert_true(use(CACHE, false));
    first->holds_deletions = false;
    expect_live_for(FLOOR_MS);
}

static int drop_copies(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)from, (void)type;
    if (to == CACHE && module == GOSSIP_MODULE_CONTROL && world_now(world) < *(const uint64_t *)context)
        return DROP;
    return PASS;
}

/* The command then creates a new volume. */
static void a_node_with_an_old_registry_waits_until_it_knows_of_the_deletion(void **state)
{
    uint64_t until_ms = UINT64_MAX;

    (void)state;
    world_network_set_filter(world, drop_copies, &until_ms);
    expect_deleted_after(LONG_MS);
    assert_false(record_on(CACHE)->deleted);

    until_ms = world_now(world) + 10000;
    assert_false(use(CACHE, false));
    world_network_set_filter(world, NULL, NULL);
}

static int pass_uses_to_one(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)from;
    if (module == GOSSIP_MODULE_REPLICATION && type == GOSSIP_IDLE_USE && to != *(const size_t *)context)
        return DROP;
    return PASS;
}

static void the_confirmation_of_any_voter_suffices(void **state)
{
    size_t last = voter_at(VOTERS - 1);

    (void)state;
    world_network_set_filter(world, pass_uses_to_one, &last);
    (void)open_view(CACHE);
    expect_live_for(LONG_MS);
    world_network_set_filter(world, NULL, NULL);
}

static void a_use_does_not_wait_long_for_dead_voters(void **state)
{
    (void)state;
    for (size_t node = 0; node < VOTERS; node++)
        crash(node);

    const uint64_t began_ms = world_now(world);
    assert_true(use(CACHE, false));
    assert_in_range(world_now(world) - began_ms, 0, 5000);
    assert_true(gossip_idle_use(&shells[CACHE].idle, &volume, false, world_now(world)));
}

/* A command begins at some moment around the deletion, while messages are lost, doubled and late, and while a
 * voter may restart. It either learns of the deletion, or gets a volume that it can open and keep. */
static void no_mount_fails_because_of_an_expiry(void **state)
{
    unsigned mounts = 0;

    for (uint64_t seed = 1; seed <= RACES; seed++) {
        struct gossip_random random;

        gossip_random_init(&random, seed, 0);
        tear_down(state);
        begin_world(seed, GOSSIP_IDLE_DISPOSABLE);
        struct shell *first = await_consent();
        world_link_set_faults(world, 10 /* % lost */, 10 /* % doubled */, 20 /* % late */);
        if (seed % 3 == 0) {
            const size_t node = gossip_random_below(&random, VOTERS);

            crash(node);
            boot(node);
        }

        /* Either side may have a head start. */
        const bool is_use_first = seed % 2 == 0;
        if (is_use_first)
            (void)gossip_idle_use(&shells[CACHE].idle, &volume, false, world_now(world));
        else
            first->holds_deletions = false;
        run_for(gossip_random_below(&random, 1000));
        first->holds_deletions = false;
        if (!use(CACHE, false))
            continue;

        world_link_heal(world);
        expect_live_for(FLOOR_MS / 2);
        (void)open_view(CACHE);
        mounts++;
    }
    assert_in_range(mounts, 1, RACES - 1);
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_volume_expires_one_period_after_its_last_use),
        TEST(a_crowded_registry_shortens_the_period),
        TEST(a_volume_of_0_4_stays),
        TEST(a_mounted_volume_stays),
        TEST(a_pinned_volume_stays),
        TEST(a_tagged_volume_stays),
        TEST(a_volume_that_was_used_by_name_stays),
        TEST(a_stranger_keeps_no_volume),
        TEST(a_volume_stays_while_a_reader_is_offline),
        TEST(a_use_stops_a_deletion_that_is_under_way),
        TEST(a_restarted_voter_assumes_that_it_has_consented),
        TEST(a_node_with_an_old_registry_waits_until_it_knows_of_the_deletion),
        TEST(the_confirmation_of_any_voter_suffices),
        TEST(a_use_does_not_wait_long_for_dead_voters),
        TEST(no_mount_fails_because_of_an_expiry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
