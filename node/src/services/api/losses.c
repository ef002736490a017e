/* node.losses: the uncommitted files that this node has found destroyed when it started. */
#include "services/api/methods.h"

#include "daemon/shell/node_losses.h"

static void pack_loss(struct api_pack *out, const struct gossip_volume *volume, const struct node_loss *loss)
{
    api_pack_map(out, NULL);
    api_pack_cstr(out, "volume", volume->name);
    api_pack_uint(out, "files", loss->files_n);
    api_pack_uint(out, "undone", loss->undone_n);

    api_pack_list(out, "paths");
    for (size_t i = 0; i < loss->paths.n && out->bytes.size < API_REPLY_MAX; i++) {
        const struct replica_path path = replica_path_set_at(&loss->paths, i);
        api_pack_str(out, NULL, path.text, path.size);
    }
    api_pack_end(out);
    api_pack_end(out);
}

void api_losses(struct api_call *call)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));

    REPLICA_LIST_EACH (const struct node_loss, loss, node_losses_list(api_node(call->api)), link) {
        const struct gossip_volume *volume = gossip_control_volume(control, &loss->volume);
        if (volume != NULL && !volume->deleted && api_may(call, volume->name, NODE_RIGHT_READ))
            pack_loss(&call->page, volume, loss);
    }

    api_pack_page(&call->result, "losses", &call->page);
    api_call_reply(call);
}
