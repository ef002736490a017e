#include "tag_support.h"

#include "gossip/purge.h"
#include "replica/error.h"
#include "sim/lean.h"

void test_tag_prepare(struct test_three *three, size_t node, enum replica_tag_action action,
                      struct test_tagging *ret_tagging)
{
    struct replica_tag_edit_options options = {
        .action = action, .name = "t", .list_size = REPLICA_TAG_LIST_SIZE};
    struct replica_tag_edit *edit;
    *ret_tagging = (struct test_tagging){.ops = {.op_count = 0}};
    (void)world_lean_want_trees(three->world, node, &three->volume);
    assert_int_equal(world_view_open(three->world, node, &three->volume, &ret_tagging->view), 0);
    options.base = world_view_find(three->world, node, &ret_tagging->view);
    options.source = action == REPLICA_TAG_DELETE ? NULL : options.base;
    options.tree = ret_tagging->view;
    assert_int_equal(replica_tag_edit_new(&options, &edit), 0);
    while (replica_tag_edit_step(edit, 100, &ret_tagging->ops) == REPLICA_E_AGAIN)
        continue;
    replica_tag_edit_destroy(&edit);
    ret_tagging->ops.purges_n = gossip_purge_count_in_view(world_peer(three->world, node), options.base);
}

struct world_call *test_tag_start(struct test_three *three, size_t node, struct test_tagging *tagging)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = tagging->view, .ops = &tagging->ops};
    struct world_call *call = world_call_request(three->world, node, &request);
    replica_op_list_close(&tagging->ops);
    return call;
}

int test_tag_commit(struct test_three *three, size_t node, struct test_tagging *tagging)
{
    return world_call_wait(three->world, test_tag_start(three, node, tagging));
}

int test_tag_change(struct test_three *three, size_t node, enum replica_tag_action action)
{
    struct test_tagging tagging;
    test_tag_prepare(three, node, action, &tagging);
    return test_tag_commit(three, node, &tagging);
}
