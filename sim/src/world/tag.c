/* Tags of a view's tree. */
#include "world/inside.h"

#include "replica/error.h"
#include "replica/tag_edit.h"

#define ENTRIES_AT_ONCE 1000

struct world_call *world_tag_start(struct world *world, size_t node, const struct replica_id *id,
                                   const char *name, enum replica_tag_action action, uint64_t tree)
{
    struct replica_view *view = world_view_find(world, node, id);
    struct replica_op_list ops = {.op_count = 0};
    struct replica_tag_edit_options options = {.base = view,
                                               .source = action == REPLICA_TAG_DELETE ? NULL : view,
                                               .action = action,
                                               .name = name,
                                               .list_size = REPLICA_TAG_LIST_SIZE};
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = *id, .ops = &ops, .timeout_ms = world->options.commit_timeout_ms};
    struct replica_tag_edit *edit;
    int rv = REPLICA_E_AGAIN;
    replica_u64_encode(tree, options.tree.bytes);
    if (view == NULL || replica_view_info(view)->dirty > 0 ||
        replica_view_info(view)->commit != REPLICA_COMMIT_NONE || replica_tag_edit_new(&options, &edit) != 0)
        return NULL;
    while (rv == REPLICA_E_AGAIN)
        rv = replica_tag_edit_step(edit, ENTRIES_AT_ONCE, &ops);
    replica_tag_edit_destroy(&edit);
    struct world_call *call = rv == 0 ? world_call_request(world, node, &request) : NULL;
    replica_op_list_close(&ops);
    return call;
}
