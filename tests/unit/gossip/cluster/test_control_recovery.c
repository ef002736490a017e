/* The members of the control log let only a full credential end the chance of recovery. */
#include "control_support.h"

#define SPREAD_MS 5000
#define DAY_MS    (24ull * 3600 * 1000)

enum { CACHE = 3 };

static int set(struct control_net *net, size_t node, struct gossip_settings settings)
{
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET, .name = "a", .settings = settings};
    const int code = control_net_await(net, node, &request)->code;

    control_net_run(net, SPREAD_MS);
    return code;
}

static int set_history(struct control_net *net, size_t node, uint64_t history_ms)
{
    return set(net, node, (struct gossip_settings){.has_history = true, .history_ms = history_ms});
}

static int set_freeing(struct control_net *net, size_t node, bool frees)
{
    return set(net, node, (struct gossip_settings){.has_frees_history = true, .frees_history = frees});
}

/* The cache has a credential for all volumes, and has created the volume "a". */
static void begin(struct control_net *net)
{
    control_net_init(net, 1);
    control_net_cluster(net, 3 /* founders */, 1);
    control_net_boot_all(net);
    assert_true(control_net_run_until(net, control_net_agreed, 20000));

    net->nodes[CACHE].principal.role = GOSSIP_ROLE_CACHE;
    assert_int_equal(control_net_ask(net, CACHE, GOSSIP_CONTROL_CREATE, "a", NULL), 0);
    control_net_run(net, SPREAD_MS);
}

static void a_cache_can_only_lengthen_the_history(void **state)
{
    struct control_net *net = *state;
    begin(net);
    assert_int_equal(set_history(net, 0, 2 * DAY_MS), 0);

    assert_int_equal(set_history(net, CACHE, 2 * DAY_MS - 1), REPLICA_E_DENIED);
    assert_int_equal(set_history(net, CACHE, GOSSIP_HISTORY_DEFAULT), REPLICA_E_DENIED);
    assert_int_equal(set_history(net, CACHE, 2 * DAY_MS), 0);
    assert_int_equal(set_history(net, CACHE, 3 * DAY_MS), 0);
    assert_int_equal(set_history(net, CACHE, 2 * DAY_MS), REPLICA_E_DENIED);

    assert_int_equal(set_history(net, 0, 0), 0);
}

static void a_cache_cannot_change_what_a_full_voter_frees(void **state)
{
    struct control_net *net = *state;
    begin(net);

    for (int frees = 0; frees <= 1; frees++) {
        assert_int_equal(set_freeing(net, 0, frees), 0);
        assert_int_equal(set_freeing(net, CACHE, !frees), REPLICA_E_DENIED);
        assert_int_equal(set_freeing(net, CACHE, frees), 0);
    }
}

static void what_a_cache_deletes_can_be_undeleted(void **state)
{
    struct control_net *net = *state;
    begin(net);
    const struct gossip_control_request freeing = {
        .kind = GOSSIP_CONTROL_FREE,
        .name = "a",
        .erased = gossip_control_volume_by_name(net->nodes[CACHE].control, "a")->id};

    assert_int_equal(control_net_ask(net, CACHE, GOSSIP_CONTROL_RENAME, "a", GOSSIP_PVC_PREFIX "a"),
                     REPLICA_E_DENIED);
    assert_int_equal(control_net_ask(net, CACHE, GOSSIP_CONTROL_DELETE, "a", NULL), 0);
    assert_int_equal(control_net_await(net, CACHE, &freeing)->code, REPLICA_E_DENIED);

    assert_int_equal(control_net_ask(net, 0, GOSSIP_CONTROL_UNDELETE, "a", NULL), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CONTROL_TEST(a_cache_can_only_lengthen_the_history),
        CONTROL_TEST(a_cache_cannot_change_what_a_full_voter_frees),
        CONTROL_TEST(what_a_cache_deletes_can_be_undeleted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
