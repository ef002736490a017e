/* Images travel through the swarm, and new nodes get them whatever happens to a bundle. */
#include "rights_support.h"

#include "gossip/purge.h"
#include "peer/peer.h"
#include "sim/partial.h"
#include "sim/purge.h"
#include "sim/tag.h"
#include "tag_support.h"
#include "volume/replication/bundle.h"
#include "volume/replication/image.h"
#include "volume/volume_message.h"

#define FILES  300
#define SECRET "the inline data of a purged file"

struct scene {
    struct test_three three;
    struct world *world;
    uint32_t bundle_bytes;
    bool blocks_swarm;
    unsigned parts; /* that voters have sent themselves */
    size_t voter;   /* that has last answered about a bundle */
};

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)node;
    options->replication.bundle_bytes = ((struct scene *)context)->bundle_bytes;
    options->quorum.partial_inodes_min = 0;
    options->replication.log_bytes = 10000; /* The first commit leaves the log. */
}

static int filter(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    struct scene *scene = context;
    (void)to;
    scene->parts += module == GOSSIP_MODULE_REPLICATION && type == MESSAGE_IMAGE_PART;
    if (module == GOSSIP_MODULE_REPLICATION && type == MESSAGE_BUNDLE)
        scene->voter = from;
    return scene->blocks_swarm && module == GOSSIP_MODULE_SWARM;
}

/* The caches have not opened the volume. */
static void begin(struct scene *scene, size_t caches, unsigned files)
{
    struct test_three *three = &scene->three;
    struct world_options options;
    *scene = (struct scene){.bundle_bytes = files > FILES ? 1 << 20 : 1000};
    world_options_default(&options);
    options.nodes = CACHE + caches;
    options.commit_timeout_ms = 30000;
    options.configure = configure;
    options.context = scene;
    scene->world = three->world = test_world(&options);
    assert_true(world_cluster_begin(scene->world, 30000));
    assert_int_equal(world_cluster_create(scene->world, 0, VOLUME, &three->volume), 0);
    assert_int_equal(world_cluster_enable_features(scene->world, 0, VOLUME), 0);
    assert_int_equal(world_view_open(scene->world, 0, &three->volume, &three->views[0]), 0);
    assert_int_equal(
        world_edit(scene->world, 0, &three->views[0], test_put_many, &(struct test_many){.n = files}), 0);
    test_publish(three, 0, WORLD_SECRET, SECRET);
    world_run_for(scene->world, 10000);
    world_network_set_filter(scene->world, filter, scene);
}

static void end(struct scene *scene)
{
    test_converge(scene->world, 60000);
    test_three_end(&scene->three);
}

static struct bundle *bundle_of(const struct scene *scene, size_t node)
{
    return REPLICA_ITEM(world_peer(scene->world, node)->replication.bundles.first, struct bundle, link);
}

static uint64_t stored_bytes(const struct scene *scene, size_t node)
{
    struct replica_contents_totals totals;
    replica_contents_totals(world_peer(scene->world, node)->contents, &totals);
    return totals.bytes;
}

static void await_open(struct scene *scene, size_t node, struct world_call *open)
{
    assert_int_equal(world_call_wait(scene->world, open), 0);
    scene->three.views[node] = world_view_opened(open);
    test_expect_text(scene->world, node, &scene->three.views[node], "tree/d7/some-file-with-a-name-7",
                     "7 of 0");
}

static void open_volume(struct scene *scene, size_t node)
{
    await_open(scene, node, world_view_open_start(scene->world, node, &scene->three.volume));
}

/* The cache has a manifest, and cannot fetch the segments. */
static struct world_call *open_blocked(struct scene *scene)
{
    struct world_call *open = world_view_open_start(scene->world, CACHE, &scene->three.volume);
    scene->blocks_swarm = true;
    world_run_for(scene->world, 2000);
    assert_int_equal(bundle_of(scene, CACHE)->phase, BUNDLE_FETCHING);
    return open;
}

static void purge(struct scene *scene)
{
    test_see(&scene->three, 0, WORLD_SECRET, SECRET);
    assert_int_equal(world_call_wait(scene->world, world_purge_start(scene->world, 0, &scene->three.views[0],
                                                                     WORLD_SECRET)),
                     0);
}

static void peers_carry_the_bytes_although_one_dies_and_one_is_damaged(void **state)
{
    enum { CACHES = 16 };
    struct world_call *opens[CACHE + CACHES];
    struct scene scene;
    uint64_t from_peers = 0;
    (void)state;
    begin(&scene, CACHES, 12000 /* files */);
    open_volume(&scene, CACHE);
    assert_true(world_disk_damage(scene.world, CACHE, WORLD_DAMAGE_FLIP, 1));
    for (size_t node = 0; node < CACHE + CACHES; node++) {
        world_link_set_bandwidth(scene.world, node, 10 << 20, 10 << 20);
        opens[node] = world_view_open_start(scene.world, node, &scene.three.volume);
    }
    world_run_for(scene.world, 400);
    world_node_crash(scene.world, CACHE + 1, false);
    for (size_t node = CACHE + 2; node < CACHE + CACHES; node++)
        await_open(&scene, node, opens[node]);
    for (size_t node = CACHE + 2; node < CACHE + CACHES; node++) {
        struct gossip_swarm_status swarm;
        gossip_swarm_status(gossip_peer_swarm(world_peer(scene.world, node)), &swarm);
        from_peers += swarm.sent_bytes;
    }
    assert_int_equal(scene.parts, 0);
    assert_true(from_peers > CACHES / 4 * bundle_of(&scene, CACHE + 2)->bytes);
    test_three_end(&scene.three);
}

static void a_bundle_is_reused_amid_commits_and_then_expires(void **state)
{
    struct scene scene;
    (void)state;
    begin(&scene, 5 /* caches */, FILES);
    for (size_t node = CACHE; node < CACHE + 5; node++) {
        const char text[] = {(char)('0' + node), '\0'};
        test_publish(&scene.three, 0, "newest", text);
        open_volume(&scene, node);
        test_expect_text(scene.world, node, &scene.three.views[node], "newest", text);
        assert_int_equal(world_peer(scene.world, scene.voter)->replication.bundles.n, 1);
    }
    assert_int_equal(scene.parts, 0);
    world_run_for(scene.world, BUNDLE_LEASE_MS - 10000);
    assert_true(stored_bytes(&scene, CACHE + 4) >= bundle_of(&scene, CACHE + 4)->bytes);
    world_run_for(scene.world, 15000);
    for (size_t node = 0; node < CACHE + 5; node++)
        assert_int_equal(stored_bytes(&scene, node), 0);
    end(&scene);
}

static void the_voter_of_a_bundle_never_returns(void **state)
{
    struct scene scene;
    (void)state;
    begin(&scene, 1, FILES);
    struct world_call *open = open_blocked(&scene);
    world_node_crash(scene.world, scene.voter, false);
    scene.blocks_swarm = false;
    await_open(&scene, CACHE, open);
    test_three_end(&scene.three);
}

static void voters_send_the_parts_if_the_swarm_delivers_nothing(void **state)
{
    struct scene scene;
    (void)state;
    begin(&scene, 1, FILES);
    await_open(&scene, CACHE, open_blocked(&scene));
    assert_true(scene.parts > 0);
    end(&scene);
}

static void voters_send_the_parts_if_either_side_is_full(void **state)
{
    (void)state;
    for (int is_cache = 0; is_cache <= 1; is_cache++) {
        struct scene scene;
        begin(&scene, 1, FILES);
        for (size_t node = 0; node <= CACHE; node++)
            world_disk_fill(scene.world, node, (node == CACHE) == is_cache);
        open_volume(&scene, CACHE);
        assert_true(scene.parts > 0);
        end(&scene);
    }
}

static void a_bundle_yields_its_space_to_a_write(void **state)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_MAKE_SPACE, .bytes = 1, .is_write = true};
    struct scene scene;
    (void)state;
    begin(&scene, 1, FILES);
    open_volume(&scene, CACHE);
    assert_int_equal(world_call_wait(scene.world, world_call_request(scene.world, scene.voter, &request)),
                     REPLICA_E_BUSY);
    world_run_for(scene.world, 100);
    assert_int_equal(stored_bytes(&scene, scene.voter), 0);
    end(&scene);
}

static void a_purge_erases_earlier_bundles_and_spares_later_ones(void **state)
{
    struct scene scene;
    (void)state;
    begin(&scene, 2, FILES);
    open_volume(&scene, CACHE);
    purge(&scene);
    world_run_for(scene.world, 30000);
    open_volume(&scene, CACHE + 1);
    world_run_for(scene.world, 30000);
    for (size_t node = 0; node <= CACHE + 1; node++) {
        assert_int_equal(gossip_purge_progress(world_peer(scene.world, node), &scene.three.volume),
                         GOSSIP_PURGE_DONE);
        assert_false(world_purge_finds(scene.world, node, SECRET, strlen(SECRET)));
    }
    assert_non_null(bundle_of(&scene, CACHE + 1));
    end(&scene);
}

static void a_purge_overtakes_the_fetch_of_a_bundle(void **state)
{
    struct scene scene;
    (void)state;
    begin(&scene, 1, FILES);
    struct world_call *open = open_blocked(&scene);
    purge(&scene);
    scene.blocks_swarm = false;
    await_open(&scene, CACHE, open);
    end(&scene);
}

static void read_whole_tag(struct scene *scene, size_t node)
{
    struct world_call *open = world_partial_open_start(scene->world, node, &scene->three.volume, "t");
    assert_int_equal(world_call_wait(scene->world, open), 0);
    const struct replica_id view = world_view_opened(open);
    assert_int_equal(
        world_call_wait(scene->world, world_partial_await_start(scene->world, node, &view, NULL)), 0);
    world_partial_check(scene->world, node, &view);
    await_open(scene, node, open);
}

/* The second reader gets nothing from the swarm. A purge reaches the bundle although its node has no map. */
static void a_tag_comes_as_a_bundle_or_else_in_slices(void **state)
{
    (void)state;
    for (int is_shared = 0; is_shared <= 1; is_shared++) {
        struct scene scene;
        begin(&scene, 2, FILES);
        if (is_shared)
            assert_int_equal(world_tag_enable_shared(scene.world, 0, VOLUME), 0);
        test_see(&scene.three, 0, WORLD_SECRET, SECRET);
        assert_int_equal(world_call_wait(scene.world, world_tag_start(scene.world, 0, &scene.three.views[0],
                                                                      "t", REPLICA_TAG_CREATE, 1)),
                         0);
        read_whole_tag(&scene, CACHE);
        assert_int_equal(bundle_of(&scene, CACHE)->subject.kind, BUNDLE_TREE);
        assert_int_equal(bundle_of(&scene, CACHE)->phase, BUNDLE_READY);
        scene.blocks_swarm = true;
        read_whole_tag(&scene, CACHE + 1);
        scene.blocks_swarm = false;
        purge(&scene);
        world_run_for(scene.world, 40000);
        assert_false(world_purge_finds(scene.world, CACHE, SECRET, strlen(SECRET)));
        end(&scene);
    }
}

/* Whether the cache takes a request for its bundle's first chunk, from a reader of one volume who names another or the same. */
static bool is_served(const struct scene *scene, const char *readable, const struct replica_id *named)
{
    const struct gossip_principal reader = test_rights_principal(GOSSIP_ROLE_CACHE, readable, true);
    struct replica_buffer ask = {0};
    const uint64_t malformed = gossip_peer_malformed(world_peer(scene->world, CACHE));
    replica_pack_array(&ask, 1);
    replica_pack_array(&ask, 3);
    replica_pack_id(&ask, named);
    replica_pack_content_id(&ask, &bundle_of(scene, CACHE)->manifest.segments[0]);
    replica_pack_array(&ask, 1);
    replica_pack_uint(&ask, REPLICA_PIECE_CHUNK);
    const size_t refusals =
        world_say(scene->world, CACHE, &reader, GOSSIP_MODULE_SWARM, 4 /* ASK */, &ask, NULL);
    replica_buffer_close(&ask);
    return refusals == 0 && gossip_peer_malformed(world_peer(scene->world, CACHE)) == malformed;
}

static void only_readers_of_its_volume_get_a_bundle(void **state)
{
    const struct gossip_principal stranger = test_rights_principal(GOSSIP_ROLE_CACHE, ANOTHER, true);
    const struct bundle_question question = {.subject.kind = BUNDLE_LEAN_IMAGE};
    struct replica_buffer payload = {0};
    struct replica_id another, view;
    struct scene scene;
    (void)state;
    begin(&scene, 1, FILES);
    open_volume(&scene, CACHE);
    assert_int_equal(world_cluster_create(scene.world, 0, ANOTHER, &another), 0);
    assert_int_equal(world_view_open(scene.world, CACHE, &another, &view), 0);
    assert_false(is_served(&scene, ANOTHER, &another));
    assert_false(is_served(&scene, ANOTHER, &scene.three.volume));
    assert_true(is_served(&scene, VOLUME, &scene.three.volume));
    VOLUME_ENCODE(&payload, &scene.three.volume, bundle_wire_question, &question);
    assert_int_equal(world_say(scene.world, scene.voter, &stranger, GOSSIP_MODULE_REPLICATION,
                               MESSAGE_BUNDLE_ASK, &payload, NULL),
                     0);
    replica_buffer_close(&payload);
    test_three_end(&scene.three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(peers_carry_the_bytes_although_one_dies_and_one_is_damaged),
        cmocka_unit_test(a_bundle_is_reused_amid_commits_and_then_expires),
        cmocka_unit_test(the_voter_of_a_bundle_never_returns),
        cmocka_unit_test(voters_send_the_parts_if_the_swarm_delivers_nothing),
        cmocka_unit_test(voters_send_the_parts_if_either_side_is_full),
        cmocka_unit_test(a_bundle_yields_its_space_to_a_write),
        cmocka_unit_test(a_purge_erases_earlier_bundles_and_spares_later_ones),
        cmocka_unit_test(a_purge_overtakes_the_fetch_of_a_bundle),
        cmocka_unit_test(a_tag_comes_as_a_bundle_or_else_in_slices),
        cmocka_unit_test(only_readers_of_its_volume_get_a_bundle),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
