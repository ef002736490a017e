/* Nodes of releases before 0.3 are refused, and the commits in their journals end well after their upgrade. */
#include "tag_support.h"

#include "peer/peer.h"
#include "replica/error.h"
#include "replica/tag.h"
#include "volume/quorum/writer/quorum_writer.h"

enum { OLD_VOTER = 2, WRITER = 3, RIVAL = 4, NODES = 5 };
enum { PASS, DROP };

static size_t outdated; /* the node that runs release 0.2 from its next start on */

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    if (node == outdated) {
        options->self.features = GOSSIP_VOLUME_FEATURES;
        options->member.required_features = 0;
    }
}

static void begin(struct test_three *three)
{
    struct world_options options;
    world_options_default(&options);
    options.nodes = NODES;
    options.configure = configure;
    outdated = WORLD_NODE_NONE;
    test_three_begin(three, &options);
    test_publish(three, 0, "file", "first");
}

static void restart(struct test_three *three, size_t node, bool is_outdated)
{
    outdated = is_outdated ? node : WORLD_NODE_NONE;
    world_node_crash(three->world, node, true);
    world_node_boot(three->world, node);
    world_run_for(three->world, 10000);
}

static bool refuses(struct test_three *three, size_t node, size_t other)
{
    const struct replica_id store = world_store(three->world, other);
    return gossip_member_outdated_find(world_peer(three->world, node)->member, &store) != NULL;
}

static void an_outdated_cache_gets_nothing_until_it_is_upgraded(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three);
    restart(&three, WRITER, true);
    assert_true(refuses(&three, 0, WRITER));
    test_put_text(three.world, WRITER, &three.views[WRITER], "own", "text");
    assert_int_equal(world_view_reload(three.world, WRITER, &three.views[WRITER]), REPLICA_E_UNAVAILABLE);
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), REPLICA_E_UNAVAILABLE);
    restart(&three, WRITER, false);
    assert_false(refuses(&three, 0, WRITER));
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
    test_see(&three, RIVAL, "own", "text");
    test_three_end(&three);
}

/* After their restart, the other voters do not know its release, and must not take it for an obstacle. */
static void an_outdated_voter_counts_as_offline(void **state)
{
    const struct gossip_control_request enable = {
        .kind = GOSSIP_CONTROL_SET, .name = "models", .features = GOSSIP_VOLUME_FEATURES};
    struct test_three three;
    (void)state;
    begin(&three);
    for (size_t node = 0; node < NODES; node++)
        world_node_crash(three.world, node, true);
    outdated = OLD_VOTER;
    for (size_t node = 0; node < NODES; node++)
        world_node_boot(three.world, node);
    world_run_for(three.world, 15000);
    assert_true(refuses(&three, 0, OLD_VOTER));
    assert_int_equal(world_call_wait(three.world, world_cluster_control(three.world, 0, &enable)), 0);
    assert_int_equal(test_tag_change(&three, WRITER, REPLICA_TAG_CREATE), 0);
    test_publish(&three, WRITER, "file", "second");
    restart(&three, OLD_VOTER, false);
    test_see(&three, OLD_VOTER, "file", "second");
    test_three_end(&three);
}

/* Tags that release 0.2 has begun to create */

static int drop_prepare(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)to;
    return from == WRITER && module == GOSSIP_MODULE_QUORUM && type == QUORUM_PREPARE ? DROP : PASS;
}

static struct commit *await_preparing(struct test_three *three, const struct replica_id *view)
{
    for (int ms = 0; ms < 10000; ms++, world_run_for(three->world, 1)) {
        struct commit *commit = quorum_writer_find(&world_peer(three->world, WRITER)->quorum, view);
        if (commit != NULL && commit->phase == COMMIT_PREPARING)
            return commit;
    }
    fail();
    return NULL;
}

/* Starts a creation, and takes its condition out of the proposal and the journal before any voter has seen it. */
static struct world_call *start_without_condition(struct test_three *three, struct test_tagging *ret_tagging)
{
    struct replica_buffer proposal = {0};
    struct replica_kv_batch batch = {0};
    struct replica_delta delta;
    test_tag_prepare(three, WRITER, REPLICA_TAG_CREATE, ret_tagging);
    world_network_set_filter(three->world, drop_prepare, NULL);
    struct world_call *call = test_tag_start(three, WRITER, ret_tagging);
    struct commit *commit = await_preparing(three, &ret_tagging->view);
    world_run_for(three->world, 100);
    assert_int_equal(replica_delta_decode(commit->proposal.data, commit->proposal.size, &delta), 0);
    delta.conditions_size = 0;
    replica_delta_pack(&proposal, &delta);
    replica_buffer_close(&commit->proposal);
    replica_buffer_clear(&commit->conditions);
    commit->proposal = proposal;
    assert_int_equal(replica_view_commit_journal(world_view_find(three->world, WRITER, &ret_tagging->view),
                                                 proposal.data, proposal.size, &batch),
                     0);
    assert_int_equal(replica_kv_write(world_peer(three->world, WRITER)->log, &batch), 0);
    replica_kv_batch_close(&batch);
    return call;
}

static void a_new_creation_of_a_tag_needs_a_condition(void **state)
{
    struct test_tagging tagging;
    struct test_three three;
    (void)state;
    begin(&three);
    struct world_call *call = start_without_condition(&three, &tagging);
    world_network_set_filter(three.world, NULL, NULL);
    assert_int_equal(world_call_wait(three.world, call), REPLICA_E_REFUSED);
    test_three_end(&three);
}

static int stamp_commit(void *hlc, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_stamp stamp = {*(const uint64_t *)hlc, replica_view_info(view)->commit_id};
    return replica_view_commit_stamp(view, &stamp, log);
}

static struct replica_id find_tree(struct test_three *three)
{
    const struct replica_volume *volume = world_volume(three->world, 0, &three->volume);
    struct replica_id tree;
    assert_int_equal(
        replica_tag_find(replica_volume_map(volume), replica_volume_state(volume)->applied_seq, "t", &tree),
        0);
    return tree;
}

static void a_stamped_creation_in_the_journal_ends_and_displaces_no_rival(void **state)
{
    (void)state;
    for (int has_rival = 0; has_rival < 2; has_rival++) {
        struct test_tagging tagging;
        struct test_three three;
        begin(&three);
        (void)start_without_condition(&three, &tagging);
        uint64_t hlc = replica_volume_state(world_volume(three.world, 0, &three.volume))->hlc_high + 1;
        assert_int_equal(world_edit(three.world, WRITER, &tagging.view, stamp_commit, &hlc), 0);
        world_node_crash(three.world, WRITER, true);
        world_network_set_filter(three.world, NULL, NULL);
        struct replica_id rival = {{0}};
        if (has_rival) {
            assert_int_equal(test_tag_change(&three, RIVAL, REPLICA_TAG_CREATE), 0);
            world_run_for(three.world, 2000);
            rival = find_tree(&three);
        }
        world_node_boot(three.world, WRITER);
        world_run_for(three.world, 20000);
        assert_int_equal(world_peer(three.world, WRITER)->quorum.commits_n, 0);
        const struct replica_id tree = find_tree(&three);
        assert_int_equal(replica_id_equal(&tree, &rival), has_rival);
        test_three_end(&three);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_outdated_cache_gets_nothing_until_it_is_upgraded),
        cmocka_unit_test(an_outdated_voter_counts_as_offline),
        cmocka_unit_test(a_new_creation_of_a_tag_needs_a_condition),
        cmocka_unit_test(a_stamped_creation_in_the_journal_ends_and_displaces_no_rival),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
