/* Subscriptions: a node that follows a volume applies every commit promptly, and commits do not pay for it. */
#include "change_support.h"
#include "trials.h"

#include "replica/error.h"

#define PUSH      4 /* types of replication messages */
#define SUBSCRIBE 8

#define NODES 12
/* Four hops and two syncs at their slowest. Digests alone need ten times as long. */
#define PROMPT_MS 80
#define SETTLE_MS 1500 /* A follower has found a voter that answers by then. */

struct scene {
    struct world *world;
    struct replica_id volume, view; /* The view is the writer's. */
    size_t nodes, writer, first_follower;
    uint64_t commits;
    /* for the filter */
    size_t subscribed[NODES], pushed[NODES];
    bool drops_pushes;
};

static int filter(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    struct scene *scene = context;
    (void)from;
    if (module != GOSSIP_MODULE_REPLICATION)
        return 0;
    scene->subscribed[to] += type == SUBSCRIBE;
    scene->pushed[to] += type == PUSH;
    return type == PUSH && scene->drops_pushes && to >= scene->first_follower;
}

static struct world_call *follow(struct scene *scene, size_t node)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_FOLLOW, .volume = scene->volume};
    return world_call_request(scene->world, node, &request);
}

static void follow_all(struct scene *scene)
{
    for (size_t i = scene->first_follower; i < scene->nodes; i++) {
        (void)world_view_open_start(scene->world, i, &scene->volume);
        assert_int_equal(world_call_code(follow(scene, i)), WORLD_PENDING);
    }
    world_run_for(scene->world, SETTLE_MS);
}

/* Nodes 0 to 2 vote, and node 3 writes. The first `encrypted` nodes have encrypted storage. */
static void begin(struct scene *scene, const struct world_options *options, size_t encrypted)
{
    const size_t voters[] = {0, 1, 2};
    struct gossip_control_request request = {.kind = GOSSIP_CONTROL_VOTERS, .name = "models", .voters_n = 3};
    *scene = (struct scene){
        .world = test_world(options), .nodes = options->nodes, .writer = 3, .first_follower = 4};
    for (size_t i = 0; i < encrypted; i++) {
        const struct gossip_principal principal = {.role = i < 3 ? GOSSIP_ROLE_VOTER : GOSSIP_ROLE_CACHE,
                                                   .every_volume = true,
                                                   .is_encrypted = true};
        world_set_principal(scene->world, i, &principal);
    }
    for (size_t i = 0; i < options->nodes; i++)
        world_node_boot(scene->world, i);
    assert_true(world_cluster_begin(scene->world, 60000));
    assert_int_equal(world_cluster_create(scene->world, 0, "models", &scene->volume), 0);
    for (size_t i = 0; i < 3; i++)
        request.voters[i] = world_store(scene->world, voters[i]);
    if (options->candidates > 3) {
        assert_int_equal(world_call_wait(scene->world, world_cluster_control(scene->world, 0, &request)), 0);
        world_run_for(scene->world, 10000);
    }
    assert_int_equal(world_view_open(scene->world, scene->writer, &scene->volume, &scene->view), 0);
}

static void begin_small(struct scene *scene, size_t candidates)
{
    struct world_options options;
    world_options_default(&options);
    options.nodes = NODES;
    options.candidates = candidates;
    begin(scene, &options, 0);
    world_network_set_filter(scene->world, filter, scene);
}

static void end(struct scene *scene)
{
    test_sound(scene->world);
    world_destroy(&scene->world);
}

/* Returns how long the commit took. */
static uint64_t commit(struct scene *scene)
{
    struct test_many file = {.n = 1, .round = (unsigned)++scene->commits};
    uint64_t from_ms;
    assert_int_equal(world_edit(scene->world, scene->writer, &scene->view, test_put_many, &file), 0);
    from_ms = world_now(scene->world);
    assert_int_equal(world_view_commit(scene->world, scene->writer, &scene->view), 0);
    return world_now(scene->world) - from_ms;
}

static bool all_have_applied(const struct scene *scene)
{
    for (size_t i = scene->first_follower; i < scene->nodes; i++)
        if (replica_volume_state(world_volume(scene->world, i, &scene->volume))->applied_seq < scene->commits)
            return false;
    return true;
}

static uint64_t await_followers(struct scene *scene)
{
    uint64_t waited_ms = 0;
    for (; !all_have_applied(scene); waited_ms++) {
        assert_true(waited_ms < 30000);
        world_run_for(scene->world, 1);
    }
    return waited_ms;
}

static void expect_prompt_commits(struct scene *scene)
{
    for (int i = 0; i < 20; i++) {
        (void)commit(scene);
        assert_in_range(await_followers(scene), 0, PROMPT_MS);
        world_run_for(scene->world, 300);
    }
}

/* The commits span more than a lease. */
static void followers_get_every_commit_promptly(void **state)
{
    struct scene scene;
    (void)state;
    begin_small(&scene, 0);
    follow_all(&scene);
    expect_prompt_commits(&scene);
    end(&scene);
}

static void a_voter_follows_without_a_subscription(void **state)
{
    struct scene scene;
    (void)state;
    begin_small(&scene, 0);
    scene.first_follower = 0;
    scene.nodes = 3;
    follow_all(&scene);
    expect_prompt_commits(&scene);
    assert_int_equal(scene.subscribed[0] + scene.subscribed[1] + scene.subscribed[2], 0);
    end(&scene);
}

static void without_digests(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    if (node > 3)
        options->replication.digest_ms = 1000000;
}

/* The next push shows the gap, and after the last commit the answer to a renewal does. */
static void a_lost_push_is_repaired(void **state)
{
    struct world_options options;
    struct scene scene;
    (void)state;
    world_options_default(&options);
    options.nodes = NODES;
    options.configure = without_digests;
    begin(&scene, &options, 0);
    world_network_set_filter(scene.world, filter, &scene);
    follow_all(&scene);
    for (int is_last = 0; is_last < 2; is_last++) {
        scene.drops_pushes = true;
        (void)commit(&scene);
        world_run_for(scene.world, PROMPT_MS);
        assert_false(all_have_applied(&scene));
        scene.drops_pushes = false;
        if (!is_last)
            (void)commit(&scene);
        assert_in_range(await_followers(&scene), 0, 2 * PROMPT_MS + (is_last ? 1000 /* a renewal */ : 0));
    }
    end(&scene);
}

static void followers_leave_a_dead_voter_and_return_to_it(void **state)
{
    struct scene scene;
    size_t dead = 0;
    (void)state;
    begin_small(&scene, 0);
    follow_all(&scene);
    for (size_t i = 1; i < 3; i++)
        dead = scene.subscribed[i] > scene.subscribed[dead] ? i : dead;
    world_node_crash(scene.world, dead, false);
    world_run_for(scene.world, 1000 /* a renewal */ + 250 /* its timeout */ + PROMPT_MS);
    expect_prompt_commits(&scene);
    world_node_boot(scene.world, dead);
    world_run_for(scene.world, 15000);
    scene.subscribed[dead] = 0;
    expect_prompt_commits(&scene);
    assert_true(scene.subscribed[dead] > 0);
    end(&scene);
}

/* The new voters were followers themselves. */
static void followers_move_to_new_voters(void **state)
{
    const size_t next[] = {4, 5, 6};
    struct test_three three;
    struct scene scene;
    (void)state;
    begin_small(&scene, 7);
    follow_all(&scene);
    three = (struct test_three){.world = scene.world, .volume = scene.volume};
    test_change_ask(&three, 0, next, 3);
    test_change_await(&three, 0, test_configuration(&three, 0)->epoch, GOSSIP_PHASE_FINAL);
    world_run_for(scene.world, SETTLE_MS);
    memset(scene.subscribed, 0, sizeof scene.subscribed);
    expect_prompt_commits(&scene);
    assert_int_equal(scene.subscribed[0] + scene.subscribed[1] + scene.subscribed[2], 0);
    end(&scene);
}

static void no_random_pushes(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->replication.fanout = 0;
}

static void cancel(struct scene *scene, size_t node, const struct world_call *call)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_CANCEL, .token = world_call_token(call)};
    const struct gossip_peer_event event = {
        .kind = GOSSIP_PEER_EVENT_REQUEST, .time = world_time(scene->world, node), .request = &request};
    struct gossip_update update;
    gossip_update_init(&update);
    assert_int_equal(gossip_peer_step(world_peer(scene->world, node), &event, &update), 0);
    gossip_update_close(&update);
}

static void pushes_end_with_the_lease(void **state)
{
    struct world_call *call;
    struct world_options options;
    struct scene scene;
    (void)state;
    world_options_default(&options);
    options.nodes = 4;
    options.configure = no_random_pushes;
    begin(&scene, &options, 0);
    world_network_set_filter(scene.world, filter, &scene);
    call = follow(&scene, scene.writer);
    world_run_for(scene.world, SETTLE_MS);
    assert_true(scene.pushed[scene.writer] > 0);
    cancel(&scene, scene.writer, call);
    world_run_for(scene.world, 5000 /* still renewed */ + 5000 /* the lease */ + 3000);
    scene.pushed[scene.writer] = 0;
    (void)commit(&scene);
    world_run_for(scene.world, SETTLE_MS);
    assert_int_equal(scene.pushed[scene.writer], 0);
    end(&scene);
}

static void only_a_reader_may_subscribe(void **state)
{
    struct gossip_principal stranger = {.store = {{7}}, .role = GOSSIP_ROLE_CACHE};
    struct replica_buffer payload;
    struct scene scene;
    (void)state;
    begin_small(&scene, 0);
    (void)commit(&scene);
    assert_int_equal(world_call_code(follow(&scene, NODES - 1)), REPLICA_E_NOTFOUND); /* It has no view. */
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 1);
    assert_int_equal(
        world_say(scene.world, 0, &stranger, GOSSIP_MODULE_REPLICATION, SUBSCRIBE, &payload, NULL), 0);
    replica_pack_id(&payload, &scene.volume);
    assert_int_equal(
        world_say(scene.world, 0, &stranger, GOSSIP_MODULE_REPLICATION, SUBSCRIBE, &payload, NULL), 0);
    assert_int_equal(gossip_peer_malformed(world_peer(scene.world, 0)), 2);
    stranger.every_volume = true;
    test_introduce(scene.world, 0, &stranger, &scene.volume);
    assert_int_equal(
        world_say(scene.world, 0, &stranger, GOSSIP_MODULE_REPLICATION, SUBSCRIBE, &payload, NULL), 1);
    assert_int_equal(
        world_say(scene.world, scene.writer, &stranger, GOSSIP_MODULE_REPLICATION, SUBSCRIBE, &payload, NULL),
        0);
    replica_buffer_close(&payload);
    end(&scene);
}

#define COMMITS 20

/* Each commit starts when the one before has returned, while its pushes are still under way. */
static uint64_t commit_many(struct scene *scene)
{
    uint64_t total_ms = 0;
    for (int i = 0; i < COMMITS; i++)
        total_ms += commit(scene);
    return total_ms;
}

static uint64_t sent_by(const struct scene *scene, size_t node)
{
    return world_network_traffic(scene->world, node)->sent[GOSSIP_MODULE_REPLICATION].messages;
}

/* Every node has a gigabit link, and each message takes 50 µs at each end besides. A voter that pushed a commit to all of
 * its subscribers at once would be busy for longer than a commit takes. The short runs have 300 followers. */
static void a_thousand_followers_do_not_slow_commits(void **state)
{
    const size_t followers = trials(getenv("REMORA_TEST_LONG") != NULL ? 1000 : 300);
    uint64_t alone_ms, followed_ms, lag_ms, sent[3];
    struct world_options options;
    struct scene scene;
    (void)state;
    world_options_default(&options);
    options.nodes = 4 + followers;
    options.link = (struct world_link){.delay = {.min_ms = 0, .max_ms = 0}, .in_order = true};
    options.disk.sync = (struct world_delay){.min_ms = 1, .max_ms = 1};
    begin(&scene, &options, 0);
    for (size_t i = 0; i < options.nodes; i++) {
        world_link_set_bandwidth(scene.world, i, 125000000, 125000000);
        world_link_set_message_cost(scene.world, i, 50);
    }
    alone_ms = commit_many(&scene);
    follow_all(&scene);
    for (size_t i = 0; i < 3; i++)
        sent[i] = sent_by(&scene, i);
    followed_ms = commit_many(&scene);
    lag_ms = await_followers(&scene);
    print_message(
        "%d commits: %llu ms alone, %llu ms with %zu followers, which have the last one after %llu ms\n",
        COMMITS, (unsigned long long)alone_ms, (unsigned long long)followed_ms, followers,
        (unsigned long long)lag_ms);
    assert_true(followed_ms * 100 <= alone_ms * 110);
    assert_in_range(lag_ms, 0, PROMPT_MS);
    for (size_t i = 0; i < 3; i++) /* The voters share the work. */
        assert_true(sent_by(&scene, i) - sent[i] >= followers);
    end(&scene);
}

/* Subscriptions and the list of recent readers outlast the change of the setting. */
static void pushes_skip_plain_nodes_once_encryption_is_required(void **state)
{
    const struct gossip_control_request require = {.kind = GOSSIP_CONTROL_SET,
                                                   .name = "models",
                                                   .settings.safeguards_on =
                                                       GOSSIP_SAFEGUARD_ENCRYPTED_STORAGE};
    const struct gossip_principal plain = {.store = {{7}}, .role = GOSSIP_ROLE_CACHE, .every_volume = true};
    const size_t encrypted = 6;
    struct replica_buffer payload;
    struct world_options options;
    struct scene scene;
    (void)state;
    world_options_default(&options);
    options.nodes = NODES;
    begin(&scene, &options, encrypted);
    follow_all(&scene);
    assert_int_equal(world_call_wait(scene.world, world_cluster_control(scene.world, 0, &require)), 0);
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 1);
    replica_pack_id(&payload, &scene.volume);
    assert_int_equal(world_say(scene.world, 0, &plain, GOSSIP_MODULE_REPLICATION, SUBSCRIBE, &payload, NULL),
                     0);
    replica_buffer_close(&payload);
    world_run_for(scene.world, PROMPT_MS);
    (void)commit(&scene);
    world_run_for(scene.world, 10000);
    for (size_t i = scene.first_follower; i < NODES; i++)
        assert_int_equal(replica_volume_state(world_volume(scene.world, i, &scene.volume))->applied_seq,
                         i < encrypted);
    assert_int_equal(world_view_open(scene.world, NODES - 1, &scene.volume, &scene.view), REPLICA_E_DENIED);

    /* A voter that returns on a plain disk stores nothing more, and the other two commit without it. */
    world_node_crash(scene.world, 2, true);
    world_set_principal(scene.world, 2,
                        &(struct gossip_principal){.role = GOSSIP_ROLE_VOTER, .every_volume = true});
    world_node_boot(scene.world, 2);
    world_run_for(scene.world, 10000);
    (void)commit(&scene);
    world_run_for(scene.world, 10000);
    assert_false(
        replica_vector_covers(&replica_volume_state(world_volume(scene.world, 2, &scene.volume))->stored,
                              &replica_volume_state(world_volume(scene.world, 0, &scene.volume))->stored));
    end(&scene);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(followers_get_every_commit_promptly),
        cmocka_unit_test(a_voter_follows_without_a_subscription),
        cmocka_unit_test(a_lost_push_is_repaired),
        cmocka_unit_test(followers_leave_a_dead_voter_and_return_to_it),
        cmocka_unit_test(followers_move_to_new_voters),
        cmocka_unit_test(pushes_end_with_the_lease),
        cmocka_unit_test(only_a_reader_may_subscribe),
        cmocka_unit_test(pushes_skip_plain_nodes_once_encryption_is_required),
        cmocka_unit_test(a_thousand_followers_do_not_slow_commits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
