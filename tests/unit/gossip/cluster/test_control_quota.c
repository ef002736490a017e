/* Quotas in the registry. */
#include "control_support.h"
#include "replica/merkle.h"
#include "replica/quota.h"

#define SPREAD_MS 5000

enum { CACHE = 3 };

static int set(struct control_net *net, size_t node, struct gossip_settings settings)
{
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET, .name = "a", .settings = settings};
    return control_net_await(net, node, &request)->code;
}

static int set_quota(struct control_net *net, size_t node, uint64_t quota)
{
    return set(net, node, (struct gossip_settings){.has_quota = true, .quota = quota});
}

/* The volume "a" has the largest quota. */
static void begin(struct control_net *net)
{
    control_net_init(net, 1);
    control_net_cluster(net, 3 /* founders */, 1);
    control_net_boot_all(net);
    assert_true(control_net_run_until(net, control_net_agreed, 20000));

    assert_int_equal(control_net_ask(net, 0, GOSSIP_CONTROL_CREATE, "a", NULL), 0);
    assert_int_equal(set_quota(net, 0, REPLICA_QUOTA_MAX + 1), REPLICA_E_INVALID);
    assert_int_equal(set_quota(net, 0, REPLICA_QUOTA_MAX), 0);
    control_net_run(net, SPREAD_MS);
}

static void other_settings_leave_the_quota_alone(void **state)
{
    struct control_net *net = *state;
    begin(net);

    assert_int_equal(set(net, 1, (struct gossip_settings){.safeguards_on = GOSSIP_SAFEGUARD_AUDIT}), 0);
    control_net_run(net, SPREAD_MS);
    for (size_t i = 0; i < net->n; i++)
        assert_int_equal(gossip_control_volume_by_name(net->nodes[i].control, "a")->quota, REPLICA_QUOTA_MAX);
}

static void a_writer_cannot_escape_the_quota(void **state)
{
    struct control_net *net = *state;
    struct gossip_principal *writer = &net->nodes[CACHE].principal;
    begin(net);

    /* Not even a cache's credential for all volumes may change it. */
    writer->role = GOSSIP_ROLE_CACHE;
    assert_int_equal(set_quota(net, CACHE, 0 /* none */), REPLICA_E_DENIED);

    writer->every_volume = false;
    writer->volumes_n = 2;
    for (size_t i = 0; i < writer->volumes_n; i++) {
        struct replica_hash hash;
        replica_merkle_hash_bytes(i == 0 ? "a" : "b", 1, &hash);
        memcpy(writer->volumes[i].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    }
    assert_int_equal(set_quota(net, CACHE, 0 /* none */), REPLICA_E_DENIED);
    assert_int_equal(control_net_ask(net, CACHE, GOSSIP_CONTROL_DELETE, "a", NULL), REPLICA_E_DENIED);
    assert_int_equal(control_net_ask(net, CACHE, GOSSIP_CONTROL_RENAME, "a", "b"), REPLICA_E_DENIED);
    assert_int_equal(set(net, CACHE, (struct gossip_settings){.has_history = true, .history_ms = 60000}), 0);

    assert_int_equal(set_quota(net, 0, 0 /* none */), 0);
    assert_int_equal(control_net_ask(net, CACHE, GOSSIP_CONTROL_RENAME, "a", "b"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CONTROL_TEST(other_settings_leave_the_quota_alone),
        CONTROL_TEST(a_writer_cannot_escape_the_quota),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
