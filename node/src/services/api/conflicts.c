/* node.conflicts: the paths at which this node and another writer have replaced each other's versions. */
#include "services/api/methods.h"

#include "daemon/shell/node_conflicts.h"

static void pack_conflict(struct api_call *call, const struct gossip_volume *volume,
                          const struct node_conflict *conflict)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct api_pack *out = &call->page;

    api_pack_map(out, NULL);
    api_pack_cstr(out, "volume", volume->name);
    api_pack_cstr(out, "path", conflict->path);
    api_pack_uint(out, "seq", conflict->apply_seq);
    api_pack_uint(out, "time_ms", conflict->time_ms);
    api_pack_hex(out, "commit", conflict->lost_commit.bytes, REPLICA_ID_SIZE);
    api_pack_store_name(out, "loser", member, &conflict->loser);
    api_pack_store_name(out, "winner", member, &conflict->winner);
    if (conflict->copy[0] != '\0')
        api_pack_cstr(out, "copy", conflict->copy);
    if (conflict->is_leftovers)
        api_pack_bool(out, "leftovers", true);
    api_pack_end(out);
}

void api_conflicts(struct api_call *call)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    const struct replica_list *conflicts = node_conflicts_list(api_node(call->api));
    bool more = false;

    REPLICA_LIST_EACH (const struct node_conflict, conflict, conflicts, link) {
        const struct gossip_volume *volume = gossip_control_volume(control, &conflict->volume);
        if (volume == NULL || volume->deleted || !api_may(call, volume->name, NODE_RIGHT_READ))
            continue;

        more = api_pack_is_full(&call->page, NODE_CONFLICTS_MAX);
        if (more)
            break;
        pack_conflict(call, volume, conflict);
    }
    api_call_reply_page(call, "conflicts", more);
}
