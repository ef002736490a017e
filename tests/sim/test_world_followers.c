/* The poll behind `remora tag --wait` (gossip/followers.h). Each cache has one mount, which the test describes. */
#include "tag_support.h"

#include "gossip/followers.h"
#include "replica/merkle.h"

enum { VOTERS = 3, FIRST = VOTERS, SECOND, NODES };

static struct test_three three;
static struct gossip_followers followers[NODES];
static struct followers_mount mounts[NODES];
static struct followers_poll poll;

static bool next_mount(void *context, size_t *cursor, struct followers_mount *ret_mount)
{
    *ret_mount = *(const struct followers_mount *)context;
    return (*cursor)++ == 0 && ret_mount->path != NULL;
}

static void call(size_t node, const struct gossip_peer_request *request)
{
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, node, request)), 0);
}

static void mount_tag(size_t node)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_VIEW_OPEN,
        .view_options = {.volume = three.volume,
                         .sub = {"", 0},
                         .flags = REPLICA_VIEW_READ_ONLY,
                         .label = "mount",
                         .version = {.kind = REPLICA_VIEW_TAG, .text = "t"}}};
    call(node, &request);
    const struct replica_view *view = replica_view_find_label(followers[node].views, &three.volume, "mount");
    mounts[node] = (struct followers_mount){
        .view = replica_view_info(view)->options.id, .path = "/models", .problem = ""};
}

static void reload_mount(size_t node)
{
    call(node, &(struct gossip_peer_request){.kind = GOSSIP_PEER_RELOAD, .view = mounts[node].view});
}

/* Both mounts show the tag's former tree. */
static int set_up(void **state)
{
    (void)state;
    memset(mounts, 0, sizeof mounts);
    test_three_default(&three, 1 /* seed */, NODES);
    for (size_t node = 0; node < NODES; node++) {
        const struct gossip_peer *peer = world_peer(three.world, node);
        followers[node] = (struct gossip_followers){gossip_peer_rpc(peer), gossip_peer_views(peer),
                                                    next_mount, &mounts[node]};
        gossip_followers_serve(&followers[node]);
    }
    test_publish(&three, 0, "file", "first");
    assert_int_equal(test_tag_change(&three, 0, REPLICA_TAG_CREATE), 0);
    mount_tag(FIRST);
    mount_tag(SECOND);
    test_publish(&three, 0, "file", "second");
    assert_int_equal(test_tag_change(&three, 0, REPLICA_TAG_MOVE), 0);
    assert_int_equal(world_view_reload(three.world, 0, &three.views[0]), 0);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    gossip_rpc_close(&poll.call);
    test_three_end(&three);
    return 0;
}

static bool has_ended(void *context)
{
    (void)context;
    return !gossip_rpc_is_running(&poll.call);
}

static void run_poll(size_t node, const char *tag)
{
    static uint64_t polls;
    const struct replica_volume *volume = world_volume(three.world, 0, &three.volume);
    const struct replica_id id = gossip_rpc_id(++polls);
    struct replica_id tree;
    assert_int_equal(
        replica_tag_find(replica_volume_map(volume), replica_volume_state(volume)->applied_seq, "t", &tree),
        0);
    gossip_rpc_close(&poll.call);
    assert_int_equal(gossip_followers_poll(followers[node].rpc, &poll, &id, &three.volume, tag, &tree), 0);
    assert_true(world_run_until(three.world, has_ended, NULL, 10000));
    test_sound(three.world);
}

static const struct gossip_rpc_target *target_of(size_t node)
{
    const struct replica_id store = world_store(three.world, node);
    return gossip_rpc_find(&poll.call, &store);
}

static const struct followers_report *expect_report(size_t node, uint32_t switched, uint32_t pending,
                                                    enum followers_state worst)
{
    const struct followers_report *report = target_of(node)->answer;
    assert_non_null(report);
    assert_int_equal(report->switched, switched);
    assert_int_equal(report->pending, pending);
    assert_int_equal(report->state, worst);
    return report;
}

static void a_mount_is_pending_until_it_shows_the_tree(void **state)
{
    (void)state;
    reload_mount(SECOND);
    run_poll(0, "t");
    expect_report(0, 0, 0, FOLLOWERS_SWITCHED);
    expect_report(SECOND, 1, 0, FOLLOWERS_SWITCHED);
    assert_string_equal(expect_report(FIRST, 0, 1, FOLLOWERS_BEHIND)->path, "/models");

    mounts[FIRST].problem = "no space";
    run_poll(0, "t");
    assert_string_equal(expect_report(FIRST, 0, 1, FOLLOWERS_STALLED)->problem, "no space");
    mounts[FIRST].is_warming = true;
    run_poll(0, "t");
    assert_string_equal(expect_report(FIRST, 0, 1, FOLLOWERS_WARMING)->problem, "");

    run_poll(0, "another");
    expect_report(FIRST, 0, 0, FOLLOWERS_SWITCHED);
    reload_mount(FIRST);
    run_poll(FIRST, "t");
    expect_report(FIRST, 1, 0, FOLLOWERS_SWITCHED);
}

static int drop_reports(void *left, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)to;
    if (from != FIRST || module != GOSSIP_MODULE_REPLICATION || type != GOSSIP_FOLLOWERS_REPORT ||
        *(unsigned *)left == 0)
        return 0;
    --*(unsigned *)left;
    return 1;
}

static void a_live_node_that_does_not_answer_is_silent_and_a_dead_one_is_offline(void **state)
{
    unsigned drops = 2;
    (void)state;
    world_node_crash(three.world, SECOND, true);
    world_run_for(three.world, 60000);
    world_network_set_filter(three.world, drop_reports, &drops);
    run_poll(0, "t");
    expect_report(FIRST, 0, 1, FOLLOWERS_BEHIND);
    assert_int_equal(target_of(SECOND)->state, GOSSIP_RPC_OFFLINE);
    drops = 1000;
    run_poll(0, "t");
    assert_int_equal(target_of(FIRST)->state, GOSSIP_RPC_SILENT);
    world_network_set_filter(three.world, NULL, NULL);
}

/* The others see the new credential at once. */
static void limit_credential(size_t node, const char *volume, bool read_only)
{
    struct gossip_principal principal = {
        .role = GOSSIP_ROLE_CACHE, .volumes_n = 1, .volumes[0].read_only = read_only};
    struct replica_hash hash;
    replica_merkle_hash_bytes(volume, strlen(volume), &hash);
    memcpy(principal.volumes[0].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    world_set_principal(three.world, node, &principal);
}

static void only_writers_are_told_and_only_readers_are_believed(void **state)
{
    (void)state;
    limit_credential(SECOND, "models", true);
    run_poll(SECOND, "t");
    assert_string_equal(expect_report(FIRST, 0, 0, FOLLOWERS_SWITCHED)->path, "");
    run_poll(0, "t");
    expect_report(SECOND, 0, 1, FOLLOWERS_BEHIND);
    limit_credential(SECOND, "other", false);
    run_poll(0, "t");
    expect_report(SECOND, 0, 0, FOLLOWERS_SWITCHED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_mount_is_pending_until_it_shows_the_tree, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_live_node_that_does_not_answer_is_silent_and_a_dead_one_is_offline,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_writers_are_told_and_only_readers_are_believed, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
