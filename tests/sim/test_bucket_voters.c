/* What a voter holds of a volume with a bucket: coverage, the backlog, and eviction. */
#include "bucket_support.h"
#include "change_support.h"

#include "bucket/backlog/bucket_backlog.h"
#include "peer/peer.h"
#include "replica/backlog.h"

#include <stdio.h>

#define VOTERS      3
#define WRITER      4
#define LIAR        5
#define NODES       6
#define SMALL       20000  /* bytes; goes to the voters */
#define LARGE       300000 /* bytes; goes to the bucket */
#define CAPACITY    (2 * 1024 * 1024)
#define DEADLINE_MS 60000
#define HOUR_MS     (3600 * 1000)

static void configure_small_voters(void *context, size_t node, struct gossip_peer_options *options)
{
    test_bucket_configure(context, node, options);
    options->contents_limit = node < VOTERS ? CAPACITY : 0;
}

static struct world_options options_of(uint64_t seed)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = NODES;
    options.founders = VOTERS;
    return options;
}

/* One of the first four nodes has no seat, and may get one. */
static void begin_with_spare(struct test_bucket *test, struct world_options options,
                             size_t ret_voters[VOTERS], size_t *ret_spare)
{
    struct test_roles roles;
    options.candidates = VOTERS + 1;
    test_bucket_begin(test, &options);
    roles = test_roles_of(&test->three, VOTERS + 1);
    memcpy(ret_voters, roles.voters, sizeof roles.voters);
    *ret_spare = roles.others[0];
}

static const struct replica_volume *replica_of(struct test_bucket *test, size_t node)
{
    return world_volume(test->three.world, node, &test->three.volume);
}

static bool is_in_backlog(struct test_bucket *test, size_t node, const struct replica_content_id *content)
{
    bool has;
    assert_int_equal(replica_backlog_has(replica_of(test, node), content, &has), 0);
    return has;
}

static bool is_archived(struct test_bucket *test, const struct replica_content_id *content)
{
    for (size_t node = 0; node < VOTERS; node++)
        if (world_node_is_up(test->three.world, node) &&
            (!test_bucket_covers(test, node, content, replica_catalog_is_verified) ||
             is_in_backlog(test, node, content)))
            return false;
    return true;
}

static void await_archived(struct test_bucket *test, const struct replica_content_id *content)
{
    for (unsigned ms = 0; ms < DEADLINE_MS && !is_archived(test, content); ms += 50)
        world_run_for(test->three.world, 50);
    test_sound(test->three.world);
    assert_true(is_archived(test, content));
}

static size_t find_archiver(struct test_bucket *test)
{
    for (size_t node = 0;; node++) {
        const struct replica_id store = world_store(test->three.world, node);
        if (replica_id_equal(&store, &test_configuration(&test->three, WRITER)->voters[0]))
            return node;
    }
}

static int release_cache(struct test_bucket *test, size_t node)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELEASE};
    return world_call_wait(test->three.world, world_call_request(test->three.world, node, &request));
}

static int remember_location(void *context, const struct replica_location *location)
{
    *(struct replica_location *)context = *location;
    return 0;
}

static struct replica_location location_of(struct test_bucket *test, size_t node,
                                           const struct replica_content_id *content)
{
    struct replica_location location = {.is_retired = true};
    size_t reads = 0;
    assert_int_equal(replica_catalog_locations(replica_volume_map(replica_of(test, node)),
                                               replica_volume_state(replica_of(test, node))->applied_seq,
                                               content, &reads, remember_location, &location),
                     0);
    assert_false(location.is_retired);
    return location;
}

static void retire_object(struct test_bucket *test, size_t voter, struct replica_id object)
{
    struct replica_op_list list = {.op_count = 0};
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .volume = test->three.volume, .ops = &list};
    assert_int_equal(replica_catalog_edit_retire(&list, &object), 0);
    assert_int_equal(replica_op_list_finish(&list), 0);
    assert_int_equal(
        world_call_wait(test->three.world, world_call_request(test->three.world, voter, &request)), 0);
    replica_op_list_close(&list);
    world_run_for(test->three.world, 500);
}

/* Proposals that are made by hand */

struct proposal {
    struct gossip_principal from;
    struct replica_op_list ops;
    struct replica_vector deps;
    enum replica_supply supply;
    uint64_t age_ms;
    bool has_stamp;
};

/* It comes from a cache, and depends on all that the node has applied. */
static struct proposal new_proposal(struct test_bucket *test, size_t node)
{
    return (struct proposal){.from = world_peer(test->three.world, WRITER)->principal,
                             .deps = replica_volume_state(replica_of(test, node))->applied};
}

static void add_file(struct proposal *proposal, const struct replica_content_id *content)
{
    const struct replica_op op = {.target = REPLICA_TARGET_PATH,
                                  .path = {"copy", 4},
                                  .supply = proposal->supply,
                                  .entry = {.kind = REPLICA_KIND_FILE,
                                            .size = content->length,
                                            .blob = {.kind = REPLICA_BLOB_CONTENT, .content = *content}}};
    assert_int_equal(replica_op_list_add(&proposal->ops, &op), 0);
}

/* Returns the code of a refusal, 0 for READY, or AGAIN for PENDING. The ops are consumed. */
static int propose_to(struct test_bucket *test, size_t node, struct proposal *proposal)
{
    static uint8_t proposals_n;
    const struct gossip_configuration *configuration = test_configuration(&test->three, node);
    struct replica_buffer record = {.size = 0}, payload = {.size = 0};
    struct world_heard heard = {.type = 0};
    struct replica_pack_reader reader;
    uint64_t verdict = 0;
    int64_t code = 0;
    size_t n;
    assert_int_equal(replica_op_list_finish(&proposal->ops), 0);
    replica_delta_pack(&record, &(struct replica_delta){
                                    .volume = test->three.volume,
                                    .commit = {{7, ++proposals_n}},
                                    .deps = proposal->deps,
                                    .node = proposal->from.store,
                                    .time_ms = world_time(test->three.world, node).wall_ms - proposal->age_ms,
                                    .op_count = proposal->ops.op_count,
                                    .ops = proposal->ops.bytes.data,
                                    .ops_size = proposal->ops.bytes.size,
                                    .tag = proposal->ops.tag});
    replica_pack_array(&payload, 6);
    replica_pack_id(&payload, &test->three.volume);
    replica_pack_uint(&payload, configuration->epoch);
    replica_pack_uint(&payload, configuration->phase);
    replica_pack_bin(&payload, record.data, record.size);
    replica_pack_uint(&payload, COMMIT_PLAIN);
    replica_pack_bool(&payload, proposal->has_stamp);
    assert_true(world_say(test->three.world, node, &proposal->from, GOSSIP_MODULE_QUORUM, QUORUM_PREPARE,
                          &payload, &heard) > 0);
    assert_int_equal(heard.type, QUORUM_PREPARED);
    replica_pack_reader_init(&reader, heard.payload.data, heard.payload.size);
    replica_pack_read_array(&reader, SIZE_MAX, &n);
    for (int i = 0; i < 4 /* volume, commit, epoch, phase */; i++)
        replica_pack_skip(&reader);
    replica_pack_read_uint(&reader, UINT8_MAX, &verdict);
    assert_int_equal(replica_pack_read_int(&reader, &code), 0);
    replica_buffer_close(&heard.payload);
    replica_buffer_close(&payload);
    replica_buffer_close(&record);
    replica_op_list_close(&proposal->ops);
    return verdict == QUORUM_VERDICT_PENDING ? REPLICA_E_AGAIN : (int)code;
}

static int propose_copy(struct test_bucket *test, size_t node, const struct replica_content_id *content)
{
    struct proposal proposal = new_proposal(test, node);
    add_file(&proposal, content);
    return propose_to(test, node, &proposal);
}

/* Coverage */

/* Voters commit what a writer has uploaded without fetching it. A new voter learns it in the same way. */
static void claims_count_without_bytes(void **state)
{
    struct test_bucket test;
    struct replica_content_id content;
    size_t voters[VOTERS], spare;
    (void)state;
    begin_with_spare(&test, options_of(1 /* seed */), voters, &spare);
    content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    voters[2] = spare;
    test_change_ask(&test.three, voters[0], voters, VOTERS);
    test_change_await(&test.three, spare, 2 /* epoch */, GOSSIP_PHASE_FINAL);
    test_bucket_publish(&test, WRITER, "b", SMALL, 2 /* seed */);
    for (size_t node = 0; node <= VOTERS; node++) {
        assert_false(test_bucket_node_has(&test, node, &content));
        assert_false(is_in_backlog(&test, node, &content));
    }
    test_bucket_end(&test);
}

/* A writer that has not seen a claim does not rely on it. */
static void only_claims_within_the_dependencies_count(void **state)
{
    struct test_bucket test;
    struct replica_content_id content;
    struct proposal earlier;
    (void)state;
    test_bucket_default(&test, 2 /* seed */, NODES);
    earlier = new_proposal(&test, 0);
    content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    world_run_for(test.three.world, 500);
    assert_int_equal(propose_copy(&test, 0, &content), 0);
    add_file(&earlier, &content);
    assert_int_equal(propose_to(&test, 0, &earlier), REPLICA_E_AGAIN);
    test_bucket_end(&test);
}

/* WRITER has claimed the content, and all proposals depend on that claim. */
static void the_supply_decides_which_claims_count(void **state)
{
    static const struct {
        size_t from;
        enum replica_supply supply;
        int verdict;
    } CASES[] = {
        {LIAR, REPLICA_SUPPLY_UNSAID, 0},
        {LIAR, REPLICA_SUPPLY_NONE, 0},
        {LIAR, REPLICA_SUPPLY_UPLOADED, REPLICA_E_AGAIN},
        {WRITER, REPLICA_SUPPLY_UPLOADED, 0},
        {WRITER, REPLICA_SUPPLY_SENT, REPLICA_E_AGAIN},
    };
    struct test_bucket test;
    (void)state;

    test_bucket_default(&test, 2 /* seed */, NODES);
    const struct replica_content_id content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    world_run_for(test.three.world, 500);

    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        struct proposal proposal = new_proposal(&test, 0);
        proposal.from = world_peer(test.three.world, CASES[i].from)->principal;
        proposal.supply = CASES[i].supply;
        add_file(&proposal, &content);
        assert_int_equal(propose_to(&test, 0, &proposal), CASES[i].verdict);
    }
    test_bucket_end(&test);
}

static void a_retired_object_does_not_count(void **state)
{
    struct test_bucket test;
    struct replica_content_id content;
    (void)state;
    test_bucket_default(&test, 3 /* seed */, NODES);
    content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    world_run_for(test.three.world, 500);
    assert_int_equal(propose_copy(&test, 1, &content), 0);
    retire_object(&test, 0, location_of(&test, 0, &content).object);
    assert_int_equal(propose_copy(&test, 1, &content), REPLICA_E_AGAIN);
    test_bucket_end(&test);
}

static int withhold_commits(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)type;
    return from != to && to == *(const size_t *)context && module == GOSSIP_MODULE_REPLICATION;
}

/* A new seat is silent until its audit has ended. */
static bool is_voting(struct test_bucket *test, size_t node)
{
    return attached_volume_find(&world_peer(test->three.world, node)->table, &test->three.volume)->voting !=
           NULL;
}

/* A node gets a seat while its map lacks a retirement. */
static void a_new_seat_distrusts_its_map(void **state)
{
    struct test_bucket test;
    struct replica_content_id content;
    size_t voters[VOTERS], spare;
    (void)state;
    begin_with_spare(&test, options_of(4 /* seed */), voters, &spare);
    content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    assert_int_equal(world_view_reload(test.three.world, spare, &test.three.views[spare]), 0);
    world_network_set_filter(test.three.world, withhold_commits, &spare);
    retire_object(&test, voters[0], location_of(&test, spare, &content).object);
    voters[2] = spare;
    test_change_ask(&test.three, voters[0], voters, VOTERS);
    test_change_await(&test.three, spare, 2 /* epoch */, GOSSIP_PHASE_LEARNING);
    for (unsigned ms = 0; ms < DEADLINE_MS && !is_voting(&test, spare); ms += 50)
        world_run_for(test.three.world, 50);
    assert_true(test_bucket_covers(&test, spare, &content, replica_catalog_is_usable));
    assert_int_equal(propose_copy(&test, spare, &content), REPLICA_E_AGAIN);
    world_network_set_filter(test.three.world, NULL, NULL);
    test_bucket_end(&test);
}

/* A voter that was cut off waits for data that no peer can send it. The archiver's locations end the wait. */
static void a_waiting_closure_sees_new_locations(void **state)
{
    struct test_bucket test;
    struct replica_content_id content;
    size_t slow;
    (void)state;
    test_bucket_default(&test, 5 /* seed */, NODES);
    slow = (find_archiver(&test) + 1) % VOTERS;
    world_disk_fill(test.three.world, slow, true);
    world_bucket_set_reachable(test.three.world, WRITER, false);
    content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    await_archived(&test, &content);
    world_run_for(test.three.world, 1000);
    assert_false(test_bucket_node_has(&test, slow, &content));
    assert_true(replica_vector_covers(&replica_volume_state(replica_of(&test, slow))->held,
                                      &replica_volume_state(replica_of(&test, WRITER))->applied));
    world_disk_fill(test.three.world, slow, false);
    test_bucket_end(&test);
}

static int propose_mark(struct test_bucket *test, size_t writer, uint64_t age_ms, bool has_stamp)
{
    struct proposal proposal = new_proposal(test, 0);
    proposal.from = world_peer(test->three.world, writer)->principal;
    proposal.age_ms = age_ms;
    proposal.has_stamp = has_stamp;
    assert_int_equal(replica_catalog_edit_mark(&proposal.ops), 0);
    return propose_to(test, 0, &proposal);
}

/* They do so in commits of their own, which must be recent. */
static void only_voters_write_the_catalog(void **state)
{
    struct test_bucket test;
    struct proposal proposal;
    (void)state;
    test_bucket_default(&test, 6 /* seed */, NODES);
    assert_int_equal(propose_mark(&test, WRITER, 0 /* ms */, false), REPLICA_E_DENIED);
    assert_int_equal(propose_mark(&test, WRITER, 0 /* ms */, true), REPLICA_E_DENIED);
    assert_int_equal(propose_mark(&test, 1, HOUR_MS, false), 0);
    assert_int_equal(propose_mark(&test, 1, HOUR_MS + 1, false), REPLICA_E_EXPIRED);
    assert_int_equal(propose_mark(&test, 1, HOUR_MS + 1, true), 0);

    proposal = new_proposal(&test, 0);
    assert_int_equal(replica_catalog_edit_mark(&proposal.ops), 0);
    proposal.ops.tag.action = REPLICA_TAG_PART;
    assert_int_equal(propose_to(&test, 0, &proposal), REPLICA_E_READONLY);

    proposal.from = world_peer(test.three.world, 1)->principal;
    assert_int_equal(replica_catalog_edit_mark(&proposal.ops), 0);
    add_file(&proposal, &(struct replica_content_id){.length = LARGE});
    assert_int_equal(propose_to(&test, 0, &proposal), REPLICA_E_READONLY);
    test_bucket_end(&test);
}

static void a_fenced_volume_refuses_proposals(void **state)
{
    const struct gossip_control_request fence = {
        .kind = GOSSIP_CONTROL_SET, .name = "models", .settings.bucket.is_fenced = true};
    struct test_bucket test;
    struct replica_content_id content;
    (void)state;
    test_bucket_default(&test, 7 /* seed */, NODES);
    content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    assert_int_equal(world_call_wait(test.three.world, world_cluster_control(test.three.world, 0, &fence)),
                     0);
    assert_int_equal(propose_copy(&test, 0, &content), REPLICA_E_READONLY);
    test_bucket_end(&test);
}

/* The successor deletes a retired object, and the fenced volume can no longer record that loss. */
static void a_fenced_volume_does_not_wait_for_a_deleted_object(void **state)
{
    const struct gossip_control_request fence = {
        .kind = GOSSIP_CONTROL_SET, .name = "models", .settings.bucket.is_fenced = true};
    struct test_bucket test;
    size_t voters[VOTERS], spare;
    (void)state;

    begin_with_spare(&test, options_of(1 /* seed */), voters, &spare);
    struct world *world = test.three.world;
    const struct replica_content_id content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    world_run_for(world, 500);
    world_node_crash(world, WRITER, true);
    for (size_t node = 0; node <= VOTERS; node++)
        world_bucket_set_reachable(world, node, false);
    retire_object(&test, voters[0], location_of(&test, voters[0], &content).object);

    assert_int_equal(world_call_wait(world, world_cluster_control(world, 0, &fence)), 0);
    assert_true(
        world_bucket_remove(test.bucket, world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0)->path));
    for (size_t node = 0; node <= VOTERS; node++)
        world_bucket_set_reachable(world, node, true);

    voters[2] = spare;
    test_change_ask(&test.three, voters[0], voters, VOTERS);
    test_change_await(&test.three, spare, 2 /* epoch */, GOSSIP_PHASE_FINAL);
    assert_true(gossip_configuration_is_voter(test_configuration(&test.three, spare),
                                              &world_peer(world, spare)->quorum.self.store));
    assert_false(test_bucket_node_has(&test, spare, &content));
    test_bucket_end(&test);
}

/* The backlog */

/* Small commits go to the voters, and from there into one object, in the order of their paths. */
static void the_archiver_packs_small_commits(void **state)
{
    static const char *const PATHS[] = {"d/b", "e/a", "d/a", "z"};
    struct replica_content_id contents[4];
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 8 /* seed */, NODES);
    for (size_t i = 0; i < 4; i++)
        contents[i] = test_bucket_put(&test, WRITER, PATHS[i], SMALL / 4, i);
    assert_int_equal(world_view_commit(test.three.world, WRITER, &test.three.views[WRITER]), 0);
    assert_true(is_in_backlog(&test, 0, &contents[0]));
    await_archived(&test, &contents[0]);
    assert_int_equal(world_bucket_count(test.bucket, TEST_BUCKET_DATA), 1);
    assert_true(location_of(&test, 0, &contents[3]).extent.offset <
                location_of(&test, 0, &contents[2]).extent.offset);
    assert_true(location_of(&test, 0, &contents[2]).extent.offset <
                location_of(&test, 0, &contents[0]).extent.offset);
    assert_true(location_of(&test, 0, &contents[0]).extent.offset <
                location_of(&test, 0, &contents[1]).extent.offset);
    test_bucket_end(&test);
}

/* A volume that gets a bucket later uploads its files and its history. Then the voters may evict them. */
static void existing_data_is_archived(void **state)
{
    const struct world_options options = options_of(9 /* seed */);
    struct test_bucket test;
    struct replica_content_id old, current;
    (void)state;
    test_bucket_begin_without(&test, &options);
    old = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    current = test_bucket_publish(&test, WRITER, "a", LARGE, 2 /* seed */);
    test_bucket_attach(test.three.world, "models", TEST_BUCKET);
    await_archived(&test, &current);
    await_archived(&test, &old);
    assert_int_equal(release_cache(&test, 1), 0);
    assert_false(test_bucket_node_has(&test, 1, &old));
    assert_false(test_bucket_node_has(&test, 1, &current));
    test_bucket_end(&test);
}

static int refuse_data_of_voters(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    return node < WRITER && order->operation == GOSSIP_BUCKET_PUT && order->extents_n > 0 ? REPLICA_E_DENIED
                                                                                          : WORLD_BUCKET_PASS;
}

/* A writer does not upload a content that it already sees in the volume. */
static int drop_deltas_to_liar(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    (void)type;
    return to == LIAR && module == GOSSIP_MODULE_REPLICATION;
}

/* The voters hold a content by its bytes, and cannot upload it. Then a liar claims the same content. */
static struct replica_content_id publish_and_lie(struct test_bucket *test)
{
    struct replica_content_id content;
    world_bucket_set_filter(test->three.world, refuse_data_of_voters, NULL);
    world_bucket_set_reachable(test->three.world, WRITER, false);
    world_bucket_set_liar(test->three.world, LIAR, true);
    world_network_set_filter(test->three.world, drop_deltas_to_liar, NULL);
    content = test_bucket_publish(test, WRITER, "honest", LARGE, 1 /* seed */);
    world_network_set_filter(test->three.world, NULL, NULL);
    test_bucket_publish(test, LIAR, "lie", LARGE, 1 /* seed */);
    world_run_for(test->three.world, 1000);
    assert_true(test_bucket_covers(test, LIAR, &content, replica_catalog_is_usable));
    return content;
}

/* The backlog also survives a loss of power. */
static void a_claim_frees_no_counted_bytes(void **state)
{
    struct test_bucket test;
    struct replica_content_id content;
    (void)state;
    test_bucket_default(&test, 10 /* seed */, NODES);
    content = publish_and_lie(&test);
    world_node_crash(test.three.world, 1, false);
    world_node_boot(test.three.world, 1);
    world_run_for(test.three.world, 3000);
    for (size_t node = 0; node < VOTERS; node++) {
        assert_int_equal(release_cache(&test, node), 0);
        assert_true(test_bucket_node_has(&test, node, &content));
    }
    world_bucket_set_filter(test.three.world, NULL, NULL);
    await_archived(&test, &content);
    test_bucket_end(&test);
}

static int lose_bucket_questions(void *asker, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)to, (void)type;
    return from == *(const size_t *)asker && module == GOSSIP_MODULE_BUCKET;
}

static void replace_a_voter_with_a_backlog(struct world_options options, bool has_handover)
{
    struct test_bucket test;
    struct replica_content_id content;
    size_t voters[VOTERS], spare;
    begin_with_spare(&test, options, voters, &spare);
    content = publish_and_lie(&test);
    assert_int_equal(world_view_reload(test.three.world, spare, &test.three.views[spare]), 0);
    if (!has_handover)
        world_network_set_filter(test.three.world, lose_bucket_questions, &spare);
    voters[2] = spare;
    test_change_ask(&test.three, voters[0], voters, VOTERS);
    test_change_await(&test.three, spare, 2 /* epoch */, GOSSIP_PHASE_FINAL);
    assert_true(test_bucket_node_has(&test, spare, &content));
    assert_true(is_in_backlog(&test, spare, &content));
    world_network_set_filter(test.three.world, NULL, NULL);
    world_bucket_set_filter(test.three.world, NULL, NULL);
    test_bucket_end(&test);
}

static void a_new_voter_fetches_the_backlog(void **state)
{
    struct world_options options = options_of(11 /* seed */);
    (void)state;

    replace_a_voter_with_a_backlog(options, true);

    /* If no voter lists its backlog, the new one must distrust the claim by itself. */
    replace_a_voter_with_a_backlog(options, false);
}

static struct bucket_backlog_status backlog_of(struct test_bucket *test, size_t node)
{
    struct gossip_bucket *bucket = world_peer(test->three.world, node)->bucket;
    return bucket_backlog_status(bucket, bucket->volumes[0]);
}

/* A voter does not fetch a version that was replaced, so it could never upload it. */
static void absent_history_is_no_backlog(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 12 /* seed */, NODES);
    world_bucket_set_filter(test.three.world, refuse_data_of_voters, NULL);
    const struct replica_content_id old = test_bucket_publish(&test, WRITER, "a", SMALL, 1 /* seed */);
    test_bucket_publish(&test, WRITER, "a", SMALL, 2 /* seed */);
    world_run_for(test.three.world, 2000);
    assert_int_equal(backlog_of(&test, 0).contents, 2);
    assert_int_equal(replica_contents_remove(world_peer(test.three.world, 0)->contents, &old), 0);
    test_publish(&test.three, WRITER, "b", "inline");
    world_run_for(test.three.world, 2000);
    assert_int_equal(backlog_of(&test, 0).contents, 1);
    world_bucket_set_filter(test.three.world, NULL, NULL);
    await_archived(&test, &old);
    test_bucket_end(&test);
}

/* The record is left from a proposal that was given up. Its writer has then uploaded the data itself. */
static void absent_claimed_data_is_no_backlog(void **state)
{
    struct test_bucket test;
    struct replica_kv_batch log;
    (void)state;
    test_bucket_default(&test, 12 /* seed */, NODES);
    const struct replica_content_id content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    world_run_for(test.three.world, 2000);
    replica_kv_batch_init(&log);
    replica_backlog_add(replica_of(&test, 0), &content, &log);
    assert_int_equal(replica_kv_write(world_peer(test.three.world, 0)->log, &log), 0);
    replica_kv_batch_close(&log);
    const struct replica_content_id other = test_bucket_publish(&test, WRITER, "b", SMALL, 2 /* seed */);
    await_archived(&test, &other);
    assert_true(is_in_backlog(&test, 0, &content));
    assert_int_equal(backlog_of(&test, 0).bytes, 0);
    test_bucket_end(&test);
}

/* An archiver that cannot reach the bucket backs off and says why. Another voter uploads instead. */
static void another_voter_helps_a_stalled_archiver(void **state)
{
    struct test_bucket test;
    struct replica_content_id content;
    size_t archiver;
    (void)state;
    test_bucket_default(&test, 12 /* seed */, NODES);
    archiver = find_archiver(&test);
    world_bucket_set_filter(test.three.world, refuse_data_of_voters, NULL);
    content = test_bucket_publish(&test, WRITER, "a", SMALL, 1 /* seed */);
    world_run_for(test.three.world, 10000);
    assert_int_equal(backlog_of(&test, archiver).code, REPLICA_E_DENIED);
    assert_int_equal(backlog_of(&test, archiver).bytes, SMALL);
    world_bucket_set_reachable(test.three.world, archiver, false);
    world_bucket_set_filter(test.three.world, NULL, NULL);
    await_archived(&test, &content);
    world_bucket_set_reachable(test.three.world, archiver, true);
    assert_int_equal(backlog_of(&test, archiver).bytes, 0);
    test_bucket_end(&test);
}

/* Eviction */

/* Commits that go through the voters wait for the archiver instead of failing, and cost no history. */
static void voters_take_more_than_their_capacity(void **state)
{
    struct world_options options = options_of(13 /* seed */);
    struct test_bucket test;
    struct replica_content_id first;
    bool is_kept;
    (void)state;
    options.configure = configure_small_voters;
    test_bucket_begin(&test, &options);
    for (size_t node = 0; node < VOTERS; node++)
        world_disk_set_cache_size(test.three.world, node, CAPACITY);
    world_bucket_set_credentials(test.three.world, WRITER, false);
    world_bucket_set_reachable(test.three.world, WRITER, false);
    first = test_bucket_publish(&test, WRITER, "a", CAPACITY / 3, 0 /* seed */);
    for (uint64_t seed = 1; seed < 9; seed++)
        test_bucket_publish(&test, WRITER, "a", CAPACITY / 3, seed);
    for (size_t node = 0; node < VOTERS; node++) {
        assert_false(test_bucket_node_has(&test, node, &first));
        assert_int_equal(replica_map_refers(world_peer(test.three.world, node)->map, NULL, &first, &is_kept),
                         0);
        assert_true(is_kept);
    }
    test_bucket_see(&test, 0, "a", CAPACITY / 3, 8 /* seed */);
    test_bucket_end(&test);
}

/* A voter heals its backlog, but not what it has only cached. */
static void only_the_backlog_is_healed(void **state)
{
    struct test_bucket test;
    struct replica_content_id cached, counted;
    (void)state;
    test_bucket_default(&test, 14 /* seed */, NODES);
    cached = test_bucket_publish(&test, WRITER, "a", SMALL, 1 /* seed */);
    await_archived(&test, &cached);
    world_bucket_set_filter(test.three.world, refuse_data_of_voters, NULL);
    counted = test_bucket_publish(&test, WRITER, "b", SMALL, 2 /* seed */);
    world_run_for(test.three.world, 500);
    world_disk_damage_content(test.three.world, 1, &cached);
    world_disk_damage_content(test.three.world, 1, &counted);
    world_run_for(test.three.world, 2000);
    assert_false(test_bucket_node_has(&test, 1, &cached));
    assert_true(test_bucket_node_has(&test, 1, &counted));
    world_bucket_set_filter(test.three.world, NULL, NULL);
    test_bucket_end(&test);
}

/* One of them may retire the object. */
static void no_location_counts_before_the_dependencies_are_applied(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 15 /* seed */, NODES);
    const struct replica_content_id content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    world_run_for(test.three.world, 500);
    world_link_isolate(test.three.world, 1);
    retire_object(&test, 0, location_of(&test, 0, &content).object);
    struct proposal proposal = new_proposal(&test, 0);
    add_file(&proposal, &content);
    assert_true(test_bucket_covers(&test, 1, &content, replica_catalog_is_usable));
    assert_int_equal(propose_to(&test, 1, &proposal), REPLICA_E_AGAIN);
    test_bucket_end(&test);
}

/* The bucket is so slow that the upload outlasts every voter's pause. */
static void a_backlog_is_uploaded_once_after_an_outage(void **state)
{
    struct world_options options = options_of(16 /* seed */);
    struct world_bucket_options slow;
    struct test_bucket test;
    (void)state;
    world_bucket_options_default(&slow);
    slow.bytes_per_s = LARGE / 10;
    options.bucket = world_bucket_new(&slow);
    test_bucket_begin(&test, &options);
    world_run_for(test.three.world, 1000);
    world_bucket_faults(test.bucket)->is_down = true;
    const struct replica_content_id content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    world_run_for(test.three.world, 10000);
    world_bucket_faults(test.bucket)->is_down = false;
    await_archived(&test, &content);
    world_run_for(test.three.world, 10000);
    assert_int_equal(world_bucket_count(test.bucket, TEST_BUCKET_DATA), 1);
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(claims_count_without_bytes),
        cmocka_unit_test(only_claims_within_the_dependencies_count),
        cmocka_unit_test(the_supply_decides_which_claims_count),
        cmocka_unit_test(a_retired_object_does_not_count),
        cmocka_unit_test(a_new_seat_distrusts_its_map),
        cmocka_unit_test(a_waiting_closure_sees_new_locations),
        cmocka_unit_test(only_voters_write_the_catalog),
        cmocka_unit_test(a_fenced_volume_refuses_proposals),
        cmocka_unit_test(a_fenced_volume_does_not_wait_for_a_deleted_object),
        cmocka_unit_test(the_archiver_packs_small_commits),
        cmocka_unit_test(existing_data_is_archived),
        cmocka_unit_test(a_claim_frees_no_counted_bytes),
        cmocka_unit_test(a_new_voter_fetches_the_backlog),
        cmocka_unit_test(absent_history_is_no_backlog),
        cmocka_unit_test(absent_claimed_data_is_no_backlog),
        cmocka_unit_test(another_voter_helps_a_stalled_archiver),
        cmocka_unit_test(voters_take_more_than_their_capacity),
        cmocka_unit_test(only_the_backlog_is_healed),
        cmocka_unit_test(no_location_counts_before_the_dependencies_are_applied),
        cmocka_unit_test(a_backlog_is_uploaded_once_after_an_outage),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
