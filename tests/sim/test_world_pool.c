/* The pins of pools: who may set them, which nodes get them, and what their data yields to. */
#include "world_support.h"

#include "gossip/cache.h"
#include "gossip/open_files.h"
#include "peer/peer.h"
#include "replica/contents_store.h"
#include "replica/merkle.h"
#include "world/inside.h"

#include <stdio.h>

enum { VOTER, GPU, OTHER, NODES };

#define FILE_BYTES  100000
#define CACHE_FILES 10 /* that fit into the cache of GPU */
#define SPREAD_MS   3000

static struct test_three three;
static bool is_voter_old;
static const struct replica_content_id *open_file; /* on GPU; NULL: none */

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;

    if (node == GPU)
        options->self.pools = "big,gpu";
    if (node == OTHER)
        options->self.pools = "cpu";
    if (node == VOTER && is_voter_old)
        options->self.features &= ~GOSSIP_FEATURE_POOL_PINS;
}

static void restart(size_t node)
{
    world_node_crash(three.world, node, true);
    world_node_boot(three.world, node);
    world_run_for(three.world, SPREAD_MS);
}

static int begin(void **state)
{
    struct world_options options;
    (void)state;

    is_voter_old = false;
    open_file = NULL;
    world_options_default(&options);
    options.nodes = NODES;
    options.founders = 1;
    options.configure = configure;
    test_three_begin(&three, &options);

    world_disk_set_cache_size(three.world, GPU, CACHE_FILES * FILE_BYTES + FILE_BYTES / 2);
    restart(GPU);
    return 0;
}

static int end(void **state)
{
    (void)state;
    test_three_end(&three);
    return 0;
}

static int change(size_t node, bool removes, const char *pool, const char *path)
{
    struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET, .name = "models", .settings.pool_change.removes = removes};

    assert_int_equal(
        gossip_pool_pins_add(&request.settings.pool_change.pins, &(struct gossip_pool_pin){pool, "", path}),
        0);
    const int rv = world_call_wait(three.world, world_cluster_control(three.world, node, &request));
    world_run_for(three.world, SPREAD_MS);
    test_sound(three.world);
    return rv;
}

static void pin(const char *pool, const char *path)
{
    assert_int_equal(change(VOTER, false, pool, path), 0);
}

static void unpin(const char *pool, const char *path)
{
    assert_int_equal(change(VOTER, true, pool, path), 0);
}

static size_t pins_of(size_t node)
{
    return gossip_peer_pins(world_peer(three.world, node));
}

static const struct gossip_volume *record_of(size_t node)
{
    return gossip_control_volume(gossip_peer_control(world_peer(three.world, node)), &three.volume);
}

/* Who gets a pin */

static void a_pin_reaches_the_nodes_of_its_pool_also_after_an_absence(void **state)
{
    struct gossip_member_record member;
    (void)state;

    world_node_crash(three.world, GPU, false);
    pin("gpu", "llama");
    pin("big", "llama");
    assert_int_equal(pins_of(VOTER), 0);
    assert_int_equal(pins_of(OTHER), 0);

    /* The others know the pools of a node that is offline. */
    const struct replica_id store = world_store(three.world, GPU);
    assert_true(gossip_member_find(gossip_peer_member(world_peer(three.world, OTHER)), &store, &member));
    assert_string_equal(member.pools, "big,gpu");

    world_node_boot(three.world, GPU);
    world_run_for(three.world, SPREAD_MS);
    assert_int_equal(pins_of(GPU), 1);

    /* From then on it protects the data from its first step, without any other node. */
    world_link_isolate(three.world, GPU);
    world_node_crash(three.world, GPU, true);
    world_node_boot(three.world, GPU);
    assert_int_equal(pins_of(GPU), 1);
    world_link_rejoin(three.world, GPU);

    unpin("gpu", "");
    assert_int_equal(pins_of(GPU), 1);
    unpin("big", "");
    assert_int_equal(pins_of(GPU), 0);
}

static void a_pin_rests_while_its_volume_is_deleted(void **state)
{
    struct gossip_control_request request = {.kind = GOSSIP_CONTROL_DELETE, .name = "models"};
    (void)state;

    pin("gpu", "llama");
    assert_int_equal(world_call_wait(three.world, world_cluster_control(three.world, GPU, &request)), 0);
    assert_int_equal(pins_of(GPU), 0);

    request.kind = GOSSIP_CONTROL_UNDELETE;
    assert_int_equal(world_call_wait(three.world, world_cluster_control(three.world, GPU, &request)), 0);
    assert_int_equal(pins_of(GPU), 1);
}

static void a_cache_cannot_change_the_pins_of_a_pool(void **state)
{
    (void)state;

    three.world->lies = true; /* An honest node checks its credential before it proposes this. */
    assert_int_equal(change(OTHER, false, "gpu", "llama"), REPLICA_E_DENIED);
    assert_int_equal(pins_of(GPU), 0);

    pin("gpu", "llama");
    assert_int_equal(change(GPU, true, "gpu", "llama"), REPLICA_E_DENIED);
    assert_int_equal(pins_of(GPU), 1);
}

static void a_volume_needs_current_voters_only_while_it_has_pins(void **state)
{
    (void)state;

    pin("gpu", "llama");
    assert_int_equal(record_of(OTHER)->features, GOSSIP_FEATURE_POOL_PINS);
    unpin("gpu", "llama");
    assert_int_equal(record_of(OTHER)->features, 0);

    is_voter_old = true;
    restart(VOTER);
    assert_int_equal(change(VOTER, false, "gpu", "llama"), REPLICA_E_REFUSED);
}

/* What its data yields to */

struct files {
    struct replica_content_id contents[CACHE_FILES];
    size_t n;
};

static struct files commit_files(const char *directory, size_t n)
{
    static uint8_t bytes[FILE_BYTES];
    static uint64_t seed;
    struct files files = {.n = n};

    for (size_t i = 0; i < n; i++) {
        char path[32];

        snprintf(path, sizeof path, "%s/%zu", directory, i);
        test_fill(bytes, sizeof bytes, ++seed);
        replica_merkle_content(bytes, sizeof bytes, &files.contents[i]);
        assert_int_equal(world_edit_put(three.world, VOTER, &three.views[VOTER], path, bytes, sizeof bytes),
                         0);
    }
    assert_int_equal(world_view_commit(three.world, VOTER, &three.views[VOTER]), 0);
    assert_int_equal(world_view_reload(three.world, GPU, &three.views[GPU]), 0);
    return files;
}

static int ask(struct gossip_peer_request request)
{
    request.volume = three.volume;
    return world_call_wait(three.world, world_call_request(three.world, GPU, &request));
}

enum fetcher { READER, POOL };

/* Returns the first error. */
static int fetch(const struct files *files, enum fetcher fetcher)
{
    int rv = 0;

    for (size_t i = 0; i < files->n && rv == 0; i++) {
        rv = ask((struct gossip_peer_request){.kind = GOSSIP_PEER_FETCH,
                                              .content = files->contents[i],
                                              .is_warm = fetcher == POOL,
                                              .is_for_pool = fetcher == POOL});
        /* Only then can the file be evicted. */
        assert_int_equal(replica_contents_sync(world_peer(three.world, GPU)->contents), 0);
    }
    return rv;
}

static size_t count_local(const struct files *files)
{
    size_t n = 0;

    for (size_t i = 0; i < files->n; i++)
        if (replica_contents_state(world_peer(three.world, GPU)->contents, &files->contents[i]) >=
            REPLICA_CONTENTS_FILLED)
            n++;
    return n;
}

static uint64_t yields(void)
{
    return gossip_cache_status(world_peer(three.world, GPU)).pool_yields;
}

static void pinned_data_stays_while_anything_else_can_be_evicted(void **state)
{
    const struct files model = commit_files("model", CACHE_FILES - 2),
                       scan = commit_files("scan", CACHE_FILES);
    (void)state;

    pin("gpu", "model");
    assert_int_equal(fetch(&model, POOL), 0);
    assert_int_equal(fetch(&scan, READER), 0);
    assert_int_equal(fetch(&scan, READER), 0);
    assert_int_equal(count_local(&model), model.n);
    assert_int_equal(yields(), 0);

    unpin("gpu", "model");
    assert_int_equal(fetch(&scan, POOL), 0);
    assert_int_equal(count_local(&model), 0);
}

static void pinned_data_yields_to_a_read_and_a_write_unless_the_node_has_pinned_it_too(void **state)
{
    const struct files own = commit_files("model/own", CACHE_FILES - 2), model = commit_files("model", 2);
    const struct files other = commit_files("other", 1);
    int rv = 0;
    (void)state;

    pin("gpu", "model");
    assert_int_equal(ask((struct gossip_peer_request){.kind = GOSSIP_PEER_PIN, .path = {"model/own", 9}}), 0);
    assert_int_equal(fetch(&own, POOL), 0);
    assert_int_equal(fetch(&model, POOL), 0);

    assert_int_equal(fetch(&other, READER), 0);
    assert_int_equal(count_local(&model), 1);
    assert_true(yields() > 0);

    for (int i = 0; i < 20 && rv != REPLICA_E_NOSPACE; i++)
        rv = ask((struct gossip_peer_request){
            .kind = GOSSIP_PEER_MAKE_SPACE, .bytes = FILE_BYTES, .is_write = true});
    assert_int_equal(rv, REPLICA_E_NOSPACE);
    assert_int_equal(count_local(&model), 0);
    assert_int_equal(count_local(&own), own.n);
}

static void list_open_files(void *context, gossip_open_file_fn *visit, void *peer)
{
    (void)context;

    if (open_file != NULL)
        visit(peer, &(struct gossip_open_file){.volume = three.volume, .content = *open_file});
}

static void the_fetch_of_a_pin_displaces_neither_an_open_file_nor_another_pin(void **state)
{
    const struct files served = commit_files("served", 1), old = commit_files("old", CACHE_FILES - 2);
    const struct files next = commit_files("next", 2);
    (void)state;

    gossip_open_files_set_lister(gossip_open_files_of(world_peer(three.world, GPU)), list_open_files, NULL);
    open_file = &served.contents[0];
    assert_int_equal(fetch(&served, READER), 0);
    pin("gpu", "old");
    pin("gpu", "next");
    assert_int_equal(fetch(&old, POOL), 0);

    assert_int_equal(fetch(&next, POOL), REPLICA_E_NOSPACE);
    assert_int_equal(count_local(&served), 1);
    assert_int_equal(count_local(&old), old.n);
    assert_int_equal(yields(), 0);

    open_file = NULL;
    world_run_for(three.world, SPREAD_MS);
    assert_int_equal(fetch(&next, POOL), 0);
    assert_int_equal(count_local(&served), 0);
    assert_int_equal(count_local(&old), old.n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_pin_reaches_the_nodes_of_its_pool_also_after_an_absence, begin,
                                        end),
        cmocka_unit_test_setup_teardown(a_pin_rests_while_its_volume_is_deleted, begin, end),
        cmocka_unit_test_setup_teardown(a_cache_cannot_change_the_pins_of_a_pool, begin, end),
        cmocka_unit_test_setup_teardown(a_volume_needs_current_voters_only_while_it_has_pins, begin, end),
        cmocka_unit_test_setup_teardown(pinned_data_stays_while_anything_else_can_be_evicted, begin, end),
        cmocka_unit_test_setup_teardown(
            pinned_data_yields_to_a_read_and_a_write_unless_the_node_has_pinned_it_too, begin, end),
        cmocka_unit_test_setup_teardown(the_fetch_of_a_pin_displaces_neither_an_open_file_nor_another_pin,
                                        begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
