/* Revocations spread by pushes and by comparisons. A node's set is a bit mask of credentials under one cluster key. */
#include "world_support.h"

#include "gossip/revocation.h"

#define ROOMY_MS 60000
enum { NODES = 8, LAST = NODES - 1, CREDENTIALS = 32 };

static const struct replica_id KEY = {{0xff}};
static struct test_three three;
static struct set {
    uint32_t revoked;
    bool is_disk_full;
} sets[NODES];

static const struct replica_id *key_at(void *set, size_t index)
{
    (void)set;
    return index == 0 ? &KEY : NULL;
}

static bool accepts(void *set, const struct replica_id *key)
{
    (void)set;
    return replica_id_equal(key, &KEY);
}

static size_t count(void *set)
{
    return (size_t)__builtin_popcount(((struct set *)set)->revoked);
}

static struct replica_id digest(void *set, const struct replica_id *key)
{
    (void)key;
    return gossip_rpc_id(((struct set *)set)->revoked);
}

static size_t pack(void *set, const struct replica_id *key, const struct replica_id *credential,
                   struct replica_buffer *out)
{
    struct set chosen = {.revoked = ((struct set *)set)->revoked &
                                    (credential == NULL ? ~0u : 1u << credential->bytes[0])};
    (void)key;
    replica_pack_array(out, count(&chosen));
    for (unsigned i = 0; i < CREDENTIALS; i++)
        if (chosen.revoked >> i & 1)
            replica_pack_uint(out, i);
    return count(&chosen);
}

static int merge(void *set, struct replica_pack_reader *list)
{
    uint64_t credential;
    size_t n;
    assert_int_equal(replica_pack_read_array(list, CREDENTIALS, &n), 0);
    while (n-- > 0) {
        assert_int_equal(replica_pack_read_uint(list, CREDENTIALS - 1, &credential), 0);
        ((struct set *)set)->revoked |= 1u << credential;
    }
    return 0;
}

static bool is_stored(void *context, const struct replica_id *credential)
{
    const struct set *set = context;
    return (set->revoked >> credential->bytes[0] & 1) && !set->is_disk_full;
}

static const struct gossip_revocation_set SET = {key_at, accepts, count, digest, pack, merge, is_stored};

static struct gossip_revocation *revocation_of(size_t node)
{
    return gossip_peer_revocation(world_peer(three.world, node));
}

static int set_up(void **state)
{
    (void)state;
    memset(sets, 0, sizeof sets);
    test_three_default(&three, 1 /* seed */, NODES);
    for (size_t node = 0; node < NODES; node++)
        gossip_revocation_attach(revocation_of(node), &SET, &sets[node]);
    world_run_for(three.world, 10000);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    test_three_end(&three);
    return 0;
}

static bool all_agree(void *expected)
{
    for (size_t node = 0; node < NODES; node++)
        if (world_node_is_up(three.world, node) && sets[node].revoked != *(uint32_t *)expected)
            return false;
    return true;
}

static bool is_always_needed(void *context, const struct replica_id *store)
{
    (void)context, (void)store;
    return true;
}

static void a_push_is_repeated_until_each_node_has_stored_it(void **state)
{
    struct gossip_revocation_push push = {.call.id = {{5}}, .is_needed = is_always_needed};
    (void)state;
    sets[0].revoked = 1 << 5;
    sets[LAST].is_disk_full = true;
    world_link_set_faults(three.world, 20 /* % lost */, 10 /* % doubled */, 0);
    for (size_t node = 1; node < NODES; node++) {
        const struct replica_id store = world_store(three.world, node);
        assert_non_null(gossip_rpc_add(&push.call, &store));
    }
    gossip_revocation_push(revocation_of(0), &push);
    world_run_for(three.world, 20000);
    assert_true(all_agree(&sets[0].revoked));
    assert_int_equal(push.call.awaited_n, 1);
    sets[LAST].is_disk_full = false;
    world_run_for(three.world, 20000);
    assert_false(gossip_rpc_is_running(&push.call));
    gossip_rpc_close(&push.call);
}

static void sets_merge_after_a_partition_without_any_voter(void **state)
{
    uint32_t both = 1 << 1 | 1 << 2;
    (void)state;
    for (size_t voter = 0; voter < 3; voter++)
        world_node_crash(three.world, voter, false);
    world_link_isolate(three.world, LAST);
    sets[3].revoked = 1 << 1;
    sets[LAST].revoked = 1 << 2;
    world_run_for(three.world, 20000);
    assert_int_equal(sets[4].revoked, 1 << 1);
    world_link_rejoin(three.world, LAST);
    assert_true(world_run_until(three.world, all_agree, &both, 5 * ROOMY_MS));
}

static int watch_messages(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    unsigned *counts = context;
    (void)from;
    if ((int)module != GOSSIP_MODULE_REVOCATION)
        return 0;
    counts[type]++;
    return to == LAST && type == GOSSIP_REVOCATION_DIGEST;
}

/* No digest reaches it, so it has to ask. */
static void a_node_that_was_away_asks_a_voter_and_equal_sets_cost_only_digests(void **state)
{
    unsigned counts[GOSSIP_REVOCATION_STORED + 1] = {0};
    uint32_t revoked = 1 << 7;
    (void)state;
    world_network_set_filter(three.world, watch_messages, counts);
    world_run_for(three.world, 10000);
    assert_int_equal(counts[GOSSIP_REVOCATION_DIGEST], 0);
    world_node_crash(three.world, LAST, false);
    sets[0].revoked = revoked;
    assert_true(world_run_until(three.world, all_agree, &revoked, ROOMY_MS));
    world_node_boot(three.world, LAST);
    gossip_revocation_attach(revocation_of(LAST), &SET, &sets[LAST]);
    assert_true(world_run_until(three.world, all_agree, &revoked, 5000));
    world_run_for(three.world, 2000);
    counts[GOSSIP_REVOCATION_LIST] = 0;
    world_run_for(three.world, 10000);
    assert_int_equal(counts[GOSSIP_REVOCATION_LIST], 0);
    world_network_set_filter(three.world, NULL, NULL);
}

static void a_fetch_needs_the_lists_of_a_majority_even_if_they_are_equal(void **state)
{
    struct gossip_rpc_call fetch = {.id = *key_at(NULL, 0)};
    (void)state;
    world_link_isolate(three.world, 0);
    world_link_isolate(three.world, 1);
    assert_int_equal(gossip_revocation_fetch(revocation_of(LAST), &fetch), 0);
    world_run_for(three.world, 2000);
    assert_false(gossip_revocation_has_fetched(revocation_of(LAST), &fetch));
    world_link_rejoin(three.world, 1);
    world_run_for(three.world, 20000);
    assert_true(gossip_revocation_has_fetched(revocation_of(LAST), &fetch));
    gossip_rpc_close(&fetch);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_push_is_repeated_until_each_node_has_stored_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(sets_merge_after_a_partition_without_any_voter, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_node_that_was_away_asks_a_voter_and_equal_sets_cost_only_digests,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_fetch_needs_the_lists_of_a_majority_even_if_they_are_equal, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
