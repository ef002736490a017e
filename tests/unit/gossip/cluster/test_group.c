/* Cache groups in membership: who is a member, and who owns which stripe. */
#include "member_support.h"

#include "gossip/group.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define STRIPES 8000
#define GIB     ((uint64_t)1 << 30)

static const struct replica_content_id CONTENT = {.root = {1, 2, 3}, .length = 32 * GIB};

static void boot(struct member_net *net, size_t i, const char *group, uint64_t weight)
{
    const char *join = member_net_address(0);
    struct gossip_member_record record = member_net_record(i, 1);
    struct gossip_member_event start = {.kind = GOSSIP_MEMBER_EVENT_START};
    record.group = group;
    record.weight = weight;
    member_net_boot_as(net, i, &record, &join, 1);
    assert_int_equal(member_net_step(net, i, &start), 0);
}

static struct gossip_group_rank rank(const struct member_net *net, size_t viewer, uint32_t stripe)
{
    return gossip_group_rank(net->nodes[viewer].member, &CONTENT, stripe * GOSSIP_GROUP_STRIPE);
}

static bool is_node(struct replica_id store, size_t node)
{
    const struct replica_id id = member_net_store(node);
    return replica_id_equal(&store, &id);
}

/* Nodes of other groups, or of none, own nothing here. */
static void members_agree_on_owners_and_share_by_weight(void **state)
{
    static const uint64_t WEIGHTS[] = {GIB, GIB, 2 * GIB, 4 * GIB};
    uint32_t owned[4] = {0};
    struct member_net net;
    (void)state;
    member_net_init(&net, 1);
    for (size_t i = 0; i < 4; i++)
        boot(&net, i, "train", WEIGHTS[i]);
    boot(&net, 4, "serve", GIB);
    boot(&net, 5, NULL, GIB);
    member_net_run(&net, 10000);
    assert_int_equal(gossip_group_size(net.nodes[0].member), 4);
    assert_int_equal(gossip_group_capacity(net.nodes[0].member), 8 * GIB);
    assert_int_equal(gossip_group_size(net.nodes[4].member), 1);
    assert_int_equal(gossip_group_size(net.nodes[5].member), 0);
    for (uint32_t stripe = 0; stripe < STRIPES; stripe++) {
        const struct gossip_group_rank expected = rank(&net, 0, stripe);
        const uint32_t last = (stripe + 1) * GOSSIP_GROUP_STRIPE - 1;
        for (size_t i = 0; i < 4; i++) {
            const struct gossip_group_rank seen = rank(&net, i, stripe);
            assert_memory_equal(&seen, &expected, sizeof seen);
            assert_int_equal(gossip_group_is_foreign(net.nodes[i].member, &CONTENT, last),
                             !is_node(seen.owner, i));
            owned[i] += is_node(seen.owner, i);
        }
        assert_false(gossip_group_is_foreign(net.nodes[4].member, &CONTENT, last));
        assert_false(gossip_group_is_foreign(net.nodes[5].member, &CONTENT, last));
    }
    for (size_t i = 0; i < 4; i++) {
        const uint64_t share = STRIPES * WEIGHTS[i] / (8 * GIB);
        assert_in_range(owned[i], share * 9 / 10, share * 11 / 10);
    }
    member_net_close(&net);
}

/* The deputy of a stripe that has moved is its previous owner, and owns it again after the new member's death. */
static void a_member_that_joins_or_dies_moves_only_its_share(void **state)
{
    static struct replica_id before[STRIPES];
    uint32_t moved = 0;
    struct member_net net;
    (void)state;
    member_net_init(&net, 2);
    for (size_t i = 0; i < 19; i++)
        boot(&net, i, "train", GIB);
    member_net_run(&net, 10000);
    for (uint32_t stripe = 0; stripe < STRIPES; stripe++)
        before[stripe] = rank(&net, 0, stripe).owner;

    boot(&net, 19, "train", GIB);
    member_net_run(&net, 10000);
    for (uint32_t stripe = 0; stripe < STRIPES; stripe++) {
        const struct gossip_group_rank now = rank(&net, 19, stripe);
        moved += is_node(now.owner, 19);
        assert_true(replica_id_equal(is_node(now.owner, 19) ? &now.deputy : &now.owner, &before[stripe]));
    }
    assert_in_range(moved, STRIPES / 25, STRIPES / 16);

    member_net_kill(&net, 19);
    member_net_run(&net, 60000);
    for (uint32_t stripe = 0; stripe < STRIPES; stripe++) {
        const struct gossip_group_rank now = rank(&net, 1, stripe);
        assert_true(replica_id_equal(&now.owner, &before[stripe]));
    }
    member_net_close(&net);
}

/* Returns the weight that a description with these last two fields has. */
static uint32_t weight_with(const char *group, int64_t weight_mib)
{
    const struct replica_id store = member_net_store(1);
    const struct description *about;
    struct gossip_directory *directory;
    struct replica_buffer bytes;
    uint32_t result;
    replica_buffer_init(&bytes);
    replica_pack_array(&bytes, 8);
    replica_pack_uint(&bytes, 1 /* generation */);
    replica_pack_uint(&bytes, 0 /* roles */);
    replica_pack_cstr(&bytes, "name");
    replica_pack_cstr(&bytes, "zone");
    replica_pack_cstr(&bytes, member_net_address(1));
    replica_pack_cstr(&bytes, "version");
    if (group == NULL)
        replica_pack_nil(&bytes);
    else
        replica_pack_cstr(&bytes, group);
    replica_pack_int(&bytes, weight_mib);
    assert_int_equal(gossip_directory_new(&directory), 0);
    assert_int_equal(directory_take(directory, &store, bytes.data, bytes.size, &about), 0);
    result = about->weight_mib;
    assert_string_equal(about->group, result > 0 ? group : "");
    directory_release(directory, about);
    gossip_directory_destroy(&directory);
    replica_buffer_close(&bytes);
    return result;
}

static void invalid_group_fields_mean_no_group(void **state)
{
    (void)state;
    assert_int_equal(weight_with("train", GOSSIP_WEIGHT_MIB_MAX), GOSSIP_WEIGHT_MIB_MAX);
    assert_int_equal(weight_with("train", GOSSIP_WEIGHT_MIB_MAX + 1), 0);
    assert_int_equal(weight_with("train", 0), 0);
    assert_int_equal(weight_with("train", -1), 0);
    assert_int_equal(weight_with("\033[2J", 1), 0);
    assert_int_equal(weight_with(NULL, 1), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(members_agree_on_owners_and_share_by_weight),
        cmocka_unit_test(a_member_that_joins_or_dies_moves_only_its_share),
        cmocka_unit_test(invalid_group_fields_mean_no_group),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
