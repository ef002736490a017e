/* What nodes serve of an audited volume, and what they report to their auditors (gossip/access.h). */
#include "world_support.h"

#include "gossip/access.h"

enum {
    VOTERS = 3,
    CACHE = 3,
    NODES = 4,
    LARGE = 70000 /* bytes: they do not travel with the commit */
};

static struct fixture {
    struct test_three three;
    char name[GOSSIP_VOLUME_NAME_MAX + 1], large[LARGE + 1];
    bool is_full[VOTERS];
    unsigned of_cache[GOSSIP_ACCESS_REQUEST + 1], denied;
} fixture;

static int count_access(void *is_full, const struct gossip_volume *volume, const struct gossip_access *access)
{
    const struct replica_id cache = world_store(fixture.three.world, CACHE);
    assert_string_equal(volume->name, fixture.name);
    if (*(bool *)is_full)
        return REPLICA_E_NOSPACE;
    fixture.of_cache[access->kind] += replica_id_equal(access->peer, &cache);
    fixture.denied += access->is_denied;
    return 0;
}

static void change_settings(size_t node, struct gossip_settings settings)
{
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET, .name = fixture.name, .settings = settings};
    struct world *world = fixture.three.world;
    assert_int_equal(world_call_wait(world, world_cluster_control(world, node, &request)), 0);
}

static struct test_three *begin(void)
{
    struct test_three *three = &fixture.three;
    struct world_options options;
    world_options_default(&options);
    options.nodes = NODES;
    memset(&fixture, 0, sizeof fixture);
    memset(fixture.large, 'x', LARGE);
    test_three_begin(three, &options);
    strcpy(fixture.name,
           gossip_control_volume(gossip_peer_control(world_peer(three->world, 0)), &three->volume)->name);
    for (size_t i = 0; i < VOTERS; i++)
        gossip_peer_set_auditor(world_peer(three->world, i), count_access, &fixture.is_full[i]);
    change_settings(0, (struct gossip_settings){.safeguards_on = GOSSIP_SAFEGUARD_AUDIT});
    world_run_for(three->world, 5000);
    return three;
}

static void requests_are_reported_while_the_volume_is_audited(void **state)
{
    struct test_three *three = begin();
    (void)state;
    test_publish(three, 0, "large", fixture.large);
    test_see(three, CACHE, "large", fixture.large);
    test_publish(three, CACHE, "small", "text");
    change_settings(CACHE, (struct gossip_settings){.has_frees_history = true});
    change_settings(0, (struct gossip_settings){.safeguards_off = GOSSIP_SAFEGUARD_AUDIT});
    world_run_for(three->world, 5000);
    assert_true(fixture.of_cache[GOSSIP_ACCESS_METADATA] > 0 && fixture.of_cache[GOSSIP_ACCESS_DATA] > 0);
    assert_true(fixture.of_cache[GOSSIP_ACCESS_COMMIT] >= 2 && fixture.of_cache[GOSSIP_ACCESS_REQUEST] > 0);
    fixture.of_cache[GOSSIP_ACCESS_COMMIT] = 0;
    test_publish(three, CACHE, "small", "again");
    assert_int_equal(fixture.of_cache[GOSSIP_ACCESS_COMMIT], 0);
    test_three_end(three);
}

static void a_majority_of_logs_is_needed_and_no_change_is_lost(void **state)
{
    struct test_three *three = begin();
    (void)state;
    for (size_t full = 0; full < VOTERS; full++) {
        memset(fixture.is_full, 0, sizeof fixture.is_full);
        fixture.is_full[full] = true;
        fixture.large[full] = 'y';
        test_publish(three, 0, "large", fixture.large);
        test_see(three, CACHE, "large", fixture.large);
    }
    fixture.is_full[0] = true;
    test_put_text(three->world, CACHE, &three->views[CACHE], "draft", "kept");
    assert_int_equal(world_view_commit(three->world, CACHE, &three->views[CACHE]), REPLICA_E_IO);
    assert_int_equal(world_view_reload(three->world, CACHE, &three->views[CACHE]), REPLICA_E_IO);
    fixture.is_full[0] = false;
    assert_int_equal(world_view_commit(three->world, CACHE, &three->views[CACHE]), 0);
    test_see(three, 2, "draft", "kept");
    test_three_end(three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_are_reported_while_the_volume_is_audited),
        cmocka_unit_test(a_majority_of_logs_is_needed_and_no_change_is_lost),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
