#include "sim/condition.h"

#include "replica/error.h"
#include "world/inside.h"

#include <stdlib.h>
#include <string.h>

static struct world_call *commit_under(struct world *world, size_t node, const struct replica_id *view,
                                       const struct replica_condition *condition,
                                       const struct replica_op_list *ops)
{
    struct replica_buffer list = {0};
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = *view, .ops = ops, .conditions = &list};
    if (replica_condition_add(&list, condition) != 0)
        abort();
    struct world_call *call = world_view_ask(world, node, CALL_COMMIT, &request);
    replica_buffer_close(&list);
    return call;
}

struct world_call *world_condition_commit_start(struct world *world, size_t node,
                                                const struct replica_id *view,
                                                enum replica_condition_kind kind)
{
    return commit_under(world, node, view, &(struct replica_condition){.kind = kind}, NULL);
}

struct world_call *world_condition_claim_start(struct world *world, size_t node, const struct replica_id *id,
                                               const char *name, enum world_claim claim)
{
    static const char GUARDED[] = "guarded";
    const struct replica_view *view = world_view_find(world, node, id);
    const struct replica_view_info *info = view == NULL ? NULL : replica_view_info(view);
    const struct replica_volume *volume =
        info == NULL ? NULL : world_volume(world, node, &info->options.volume);
    struct replica_condition condition = {.kind = REPLICA_CONDITION_ABSENT,
                                          .name.path = {name, strlen(name)}};
    struct replica_op op = {.path = condition.name.path};
    struct replica_op_list ops = {.op_count = 0};
    struct replica_version version = {0};
    if (volume == NULL || info->dirty > 0 || info->commit != REPLICA_COMMIT_NONE ||
        replica_volume_state(volume)->map_lost)
        return NULL;
    const bool is_known = replica_map_get(replica_volume_map(volume), &condition.name,
                                          replica_volume_state(volume)->applied_seq, &version) == 0;
    const struct replica_stamp seen = is_known ? version.stamp : (struct replica_stamp){0};
    if (is_known && !version.tombstone) {
        condition.kind = REPLICA_CONDITION_VERSION;
        condition.stamp = op.base = seen;
        op.tombstone = claim == WORLD_CLAIM_REMOVE;
    }
    replica_version_close(&version);
    if (claim == WORLD_CLAIM_GUARD)
        op = (struct replica_op){.path = {GUARDED, strlen(GUARDED)}};
    if (!op.tombstone)
        op.entry =
            (struct replica_entry){.kind = REPLICA_KIND_FILE, .mode = 0600, .blob.kind = REPLICA_BLOB_INLINE};
    if (replica_op_list_add(&ops, &op) != 0 || replica_op_list_finish(&ops) != 0)
        abort();
    struct world_call *call = commit_under(world, node, id, &condition, &ops);
    replica_op_list_close(&ops);
    call->path = strdup(name);
    call->oracle.claimed = seen;
    return call;
}
