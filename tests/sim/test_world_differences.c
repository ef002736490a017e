/* Which bases are found and allowed, and what happens when one is lost. */
#include "world_support.h"

#include "gossip/bases.h"
#include "gossip/permits.h"
#include "peer/peer.h"
#include "transfer/swarm_recent.h"
#include "transfer/swarm_wire.h"
#include "world/inside.h"

#include <stdio.h>

#define SMALL 100000
#define LARGE (REPLICA_CHUNK_SIZE + SMALL)
#define LONG  (20 * REPLICA_CHUNK_SIZE)

enum { VOTER, TRAINER, SERVER, NODES };

static struct test_three t;
static uint8_t weights[LONG];

static int begin(void **state)
{
    struct world_options options;
    (void)state;
    world_options_default(&options);
    options.nodes = NODES;
    options.founders = 1;
    test_three_begin(&t, &options);
    test_fill(weights, LARGE, 1);
    return 0;
}

static int end(void **state)
{
    (void)state;
    test_sound(t.world);
    test_three_end(&t);
    return 0;
}

static struct gossip_swarm_status status_of(size_t node)
{
    struct gossip_swarm_status status;
    gossip_swarm_status(gossip_peer_swarm(world_peer(t.world, node)), &status);
    return status;
}

static struct replica_content_id publish_in(const struct replica_id *view, const char *path, size_t n)
{
    struct replica_content_id id;
    for (size_t i = 0; i < n; i += 200)
        weights[i]++;
    assert_int_equal(world_edit_put(t.world, TRAINER, view, path, weights, n), 0);
    assert_int_equal(world_view_commit(t.world, TRAINER, view), 0);
    assert_int_equal(replica_contents_ingest(world_peer(t.world, TRAINER)->contents, weights, n, &id), 0);
    return id;
}

static struct replica_content_id publish(const char *path, size_t n)
{
    return publish_in(&t.views[TRAINER], path, n);
}

/* Returns the bytes that have travelled to the server. */
static uint64_t load(const char *path, size_t n)
{
    const uint64_t before = status_of(SERVER).received_bytes;
    struct replica_buffer bytes = {0};
    assert_int_equal(world_view_reload(t.world, SERVER, &t.views[SERVER]), 0);
    assert_int_equal(world_view_read(t.world, SERVER, &t.views[SERVER], path, &bytes), 0);
    assert_int_equal(replica_bytes_compare(bytes.data, bytes.size, weights, n), 0);
    replica_buffer_close(&bytes);
    return status_of(SERVER).received_bytes - before;
}

static void bases_are_found_by_name(void **state)
{
    static const char *const PATHS[][2] = {{"model", "model"},
                                           {"step-9.pt", "step-10.pt"},
                                           {"a/step-9/model", "a/step-10/model"},
                                           {"b/9/actor/rank-0/model", "b/10/actor/rank-0/model"},
                                           {"c/9/model-9", "c/10/model-10"}};
    (void)state;
    for (size_t i = 0; i < sizeof PATHS / sizeof *PATHS; i++) {
        test_fill(weights, LARGE, 2 + i);
        publish(PATHS[i][0], LARGE);
        assert_true(load(PATHS[i][0], LARGE) >= LARGE);
        const uint64_t before = status_of(VOTER).received_bytes;
        assert_int_equal(world_edit_remove(t.world, TRAINER, &t.views[TRAINER], PATHS[i][0]), 0);
        publish(PATHS[i][1], LARGE);
        assert_in_range(status_of(VOTER).received_bytes - before, 1, LARGE / 100);
        assert_in_range(load(PATHS[i][1], LARGE), 1, LARGE / 100);
    }
}

static void a_base_is_found_among_many_directories(void **state)
{
    char path[32];
    (void)state;
    for (unsigned step = 100; step < 300; step++) {
        snprintf(path, sizeof path, "step-%u00/done", step);
        test_put_text(t.world, TRAINER, &t.views[TRAINER], path, "yes");
    }
    publish("step-30000/model", LARGE);
    load("step-30000/model", LARGE);
    publish("step-30100/model", LARGE);
    assert_in_range(load("step-30100/model", LARGE), 1, LARGE / 100);
}

static void a_temporary_name_has_candidates(void **state)
{
    static const char PATH[] = "tmp-checkpoint-10/.tmpA1b2";
    const struct replica_content_id base = publish("checkpoint-9/model", LARGE);
    struct replica_content_id found[GOSSIP_BASES_PROBED_MAX];
    (void)state;
    assert_int_equal(gossip_bases_find(world_peer(t.world, TRAINER), &t.volume,
                                       (struct replica_path){PATH, sizeof PATH - 1}, 0, found,
                                       GOSSIP_BASES_PROBED_MAX),
                     1);
    assert_true(replica_content_id_equal(found, &base));
}

static void a_server_that_missed_ten_appends_gets_one_difference(void **state)
{
    (void)state;
    publish("log", SMALL);
    load("log", SMALL);
    for (size_t i = 1; i <= 11; i++)
        publish("log", SMALL + 100 * i);
    assert_in_range(status_of(VOTER).received_bytes, SMALL, SMALL + 11 * 400);
    assert_in_range(load("log", SMALL + 1100), 1100, 1500);
}

static int evict_once_asked(void *base, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    struct replica_evicted evicted;
    (void)to;
    if (from == SERVER && module == GOSSIP_MODULE_SWARM && type == SWARM_ASK)
        (void)replica_contents_evict(world_peer(t.world, SERVER)->contents, base, REPLICA_RANGE_ALL, true,
                                     &evicted);
    return 0;
}

static void the_base_is_evicted_after_the_request(void **state)
{
    static struct replica_content_id base;
    (void)state;
    base = publish("model", SMALL);
    load("model", SMALL);
    publish("model", SMALL);
    world_network_set_filter(t.world, evict_once_asked, &base);
    assert_int_equal(load("model", SMALL), SMALL);
    assert_int_equal(status_of(SERVER).failed_differences, 1);
}

static void a_damaged_base_costs_one_attempt(void **state)
{
    (void)state;
    publish("model", SMALL);
    load("model", SMALL);
    publish("model", SMALL);
    assert_true(world_disk_damage(t.world, SERVER, WORLD_DAMAGE_FLIP, 1));
    assert_int_equal(load("model", SMALL), SMALL);
    assert_int_equal(status_of(SERVER).failed_differences, 1);
    assert_int_equal(status_of(SERVER).bad_pieces, 0);
}

static int lose_permits(void *permits, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)from, (void)to, (void)module, (void)type;
    if (status_of(SERVER).failed_differences < 3)
        gossip_permits_expire(permits, UINT64_MAX);
    return 0;
}

/* Unlike a damaged base, this one stays in the store. */
static void an_unusable_base_is_not_named_again(void **state)
{
    (void)state;
    publish("model", SMALL);
    load("model", SMALL);
    publish("model", SMALL);
    world_network_set_filter(t.world, lose_permits, &t.world->nodes[SERVER].permits);
    assert_int_equal(load("model", SMALL), SMALL);
    assert_int_equal(status_of(SERVER).failed_differences, 1);
}

static void only_the_chunks_whose_differences_failed_travel_whole(void **state)
{
    (void)state;
    test_fill(weights, LONG, 1);
    publish("model", LONG);
    load("model", LONG);
    publish("model", LONG);
    assert_true(world_disk_damage(t.world, SERVER, WORLD_DAMAGE_FLIP, 1));
    assert_in_range(load("model", LONG), REPLICA_CHUNK_SIZE, 2 * REPLICA_CHUNK_SIZE);
    assert_int_equal(status_of(SERVER).failed_differences, 1);
}

/* Returns the bytes that the voter saves when the server names that base. */
static uint64_t ask(struct replica_content_id content, struct replica_content_id base)
{
    const struct swarm_ask element = {
        .common = {.volume = t.volume, .content = content, .bases = {.n = 1, .ids = {base}}},
        .has_runs = true,
        .runs_n = 1,
        .runs = {{.kind = REPLICA_PIECE_CHUNK}}};
    const uint64_t before = status_of(VOTER).saved_sent_bytes;
    struct replica_buffer payload = {0};
    replica_pack_array(&payload, 1);
    REPLICA_ENCODE(&payload, swarm_wire_ask, &element);
    world_say(t.world, VOTER, &world_peer(t.world, SERVER)->principal, GOSSIP_MODULE_SWARM, SWARM_ASK,
              &payload, NULL);
    world_run_for(t.world, 100);
    replica_buffer_close(&payload);
    return status_of(VOTER).saved_sent_bytes - before;
}

static void a_base_of_another_volume_is_ignored(void **state)
{
    const struct replica_content_id old = publish("model", SMALL), new = publish("model", SMALL);
    struct replica_id volume, view;
    (void)state;
    assert_int_equal(world_cluster_create(t.world, TRAINER, "secret", &volume), 0);
    assert_int_equal(world_view_open(t.world, TRAINER, &volume, &view), 0);
    assert_int_equal(ask(new, publish_in(&view, "model", SMALL)), 0);
    assert_in_range(ask(new, old), SMALL / 2, SMALL);
}

static void only_named_bases_are_permitted(void **state)
{
    const struct gossip_permits *permits = &t.world->nodes[SERVER].permits;
    const struct replica_id voter = world_store(t.world, VOTER), trainer = world_store(t.world, TRAINER);
    const struct replica_content_id other = publish("other", SMALL), old = publish("model", SMALL);
    (void)state;
    load("model", SMALL);
    const struct replica_content_id new = publish("model", SMALL);
    load("model", SMALL);
    assert_true(gossip_permits_allow(permits, &voter, &new, &old));
    assert_false(gossip_permits_allow(permits, &voter, &new, &other));
    assert_false(gossip_permits_allow(permits, &voter, &other, &old));
    assert_false(gossip_permits_allow(permits, &trainer, &new, &old));
    world_run_for(t.world, GOSSIP_PERMIT_MS + 5000);
    assert_int_equal(permits->table.n, 0);
}

/* Sketches. Each content is offered before its writer can serve it, as a slow put does. */

static struct replica_content_id offer_in(const struct replica_id *volume, const struct replica_id *view,
                                          const char *path)
{
    struct replica_content_id id;
    const struct gossip_peer_request offer = {
        .kind = GOSSIP_PEER_OFFER, .volume = *volume, .offered = &id, .offered_n = 1};
    for (size_t i = (size_t)path[0]; i < LARGE; i += 200)
        weights[i]++;
    replica_merkle_content(weights, LARGE, &id);
    assert_int_equal(world_edit_put(t.world, TRAINER, view, path, weights, LARGE), 0);
    assert_int_equal(world_call_wait(t.world, world_call_request(t.world, TRAINER, &offer)), 0);
    assert_int_equal(world_view_commit(t.world, TRAINER, view), 0);
    return id;
}

static struct replica_content_id offer(const char *path)
{
    return offer_in(&t.volume, &t.views[TRAINER], path);
}

static void a_late_server_finds_its_base_by_contents_after_restarts(void **state)
{
    (void)state;
    offer("a/1/2/3/4/model");
    load("a/1/2/3/4/model", LARGE);
    offer("b/5/6/7/8/weights");
    world_run_for(t.world, 5000);
    for (size_t node = 0; node < NODES; node++) {
        world_node_crash(t.world, node, true);
        world_node_boot(t.world, node);
    }
    world_run_for(t.world, 5000);
    offer("c/9/8/7/6/shard");
    assert_in_range(status_of(VOTER).received_bytes, 1, LARGE / 50);
    assert_in_range(load("c/9/8/7/6/shard", LARGE), 1, LARGE / 50);
}

static void a_sketch_matches_nothing_in_another_volume(void **state)
{
    struct replica_id volume, view;
    struct replica_sketch sketch;
    const struct gossip_peer *voter = world_peer(t.world, VOTER);
    (void)state;
    assert_int_equal(world_cluster_create(t.world, TRAINER, "secret", &volume), 0);
    assert_int_equal(world_view_open(t.world, TRAINER, &volume, &view), 0);
    const struct replica_content_id secret = offer_in(&volume, &view, "model");
    swarm_recent_get_sketch(swarm_recent_find(voter->swarm, NULL, &secret), &sketch);
    assert_int_equal(gossip_bases_match(voter, &volume, &sketch).length, LARGE);
    assert_int_equal(gossip_bases_match(voter, &t.volume, &sketch).length, 0);
    offer("model");
    assert_int_equal(status_of(VOTER).saved_received_bytes, 0);
    assert_int_equal(status_of(TRAINER).whole_bytes[REPLICA_WHOLE_RECEIVER_LACKS_BASE], 0);
}

static void a_missing_base_is_counted_and_leaves_no_record(void **state)
{
    const struct replica_content_id first = offer("a");
    const struct replica_sketch_key key = replica_sketch_key(&first);
    const struct gossip_peer *trainer = world_peer(t.world, TRAINER);
    struct replica_buffer value = {0};
    (void)state;
    world_run_for(t.world, 5000);
    assert_int_equal(replica_contents_remove(trainer->contents, &first), 0);
    assert_int_equal(replica_kv_get(trainer->log, &key, sizeof key, &value), REPLICA_E_NOTFOUND);
    offer("b");
    assert_int_equal(status_of(TRAINER).whole_bytes[REPLICA_WHOLE_SENDER_LACKS_BASE], LARGE);
    load("b", LARGE);
    assert_int_equal(status_of(VOTER).whole_bytes[REPLICA_WHOLE_RECEIVER_LACKS_BASE], LARGE);
}

static void only_the_sketches_of_absent_contents_expire(void **state)
{
    const uint32_t lifetime_ms = 60000;
    const struct gossip_peer *trainer = world_peer(t.world, TRAINER);
    (void)state;
    trainer->swarm->options.recent_ms = lifetime_ms;
    const struct replica_content_id early = offer("a");
    const struct replica_content_id late = offer("b");

    world_run_for(t.world, 5000);
    assert_int_equal(replica_contents_remove(trainer->contents, &early), 0);
    world_run_for(t.world, lifetime_ms / 2);
    assert_non_null(swarm_recent_find(trainer->swarm, NULL, &early));

    world_run_for(t.world, lifetime_ms);
    assert_null(swarm_recent_find(trainer->swarm, NULL, &early));
    assert_non_null(swarm_recent_find(trainer->swarm, NULL, &late));

    assert_int_equal(replica_contents_remove(trainer->contents, &late), 0);
    world_run_for(t.world, lifetime_ms);
    assert_null(swarm_recent_find(trainer->swarm, NULL, &late));
}

static void a_busy_volume_displaces_only_its_own_sketches(void **state)
{
    const struct replica_content_id kept = offer("model");
    const struct gossip_swarm *swarm = world_peer(t.world, TRAINER)->swarm;
    static struct replica_content_id ids[SWARM_RECENT_MAX];
    struct gossip_peer_request many = {.kind = GOSSIP_PEER_OFFER, .volume = {{1}}, .offered_n = 64};
    (void)state;
    for (size_t i = 0; i < SWARM_RECENT_MAX; i++) {
        replica_u64_encode(i, ids[i].root);
        ids[i].length = LARGE;
    }
    for (many.offered = ids; many.offered < ids + SWARM_RECENT_MAX; many.offered += many.offered_n)
        assert_int_equal(world_call_wait(t.world, world_call_request(t.world, TRAINER, &many)), 0);
    assert_non_null(swarm_recent_find(swarm, NULL, &kept));
    assert_null(swarm_recent_find(swarm, NULL, &ids[0]));
    assert_non_null(swarm_recent_find(swarm, NULL, &ids[1]));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(bases_are_found_by_name),
        TEST(a_base_is_found_among_many_directories),
        TEST(a_temporary_name_has_candidates),
        TEST(a_server_that_missed_ten_appends_gets_one_difference),
        TEST(the_base_is_evicted_after_the_request),
        TEST(a_damaged_base_costs_one_attempt),
        TEST(an_unusable_base_is_not_named_again),
        TEST(only_the_chunks_whose_differences_failed_travel_whole),
        TEST(a_base_of_another_volume_is_ignored),
        TEST(only_named_bases_are_permitted),
        TEST(a_late_server_finds_its_base_by_contents_after_restarts),
        TEST(a_sketch_matches_nothing_in_another_volume),
        TEST(a_missing_base_is_counted_and_leaves_no_record),
        TEST(only_the_sketches_of_absent_contents_expire),
        TEST(a_busy_volume_displaces_only_its_own_sketches),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
