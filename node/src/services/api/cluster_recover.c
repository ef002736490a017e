/* cluster.recover: makes this node the cluster's only voter (gossip/takeover.h). */
#include "services/api/methods.h"

#include "gossip/takeover.h"

static const char *const ACTIONS[] = {[GOSSIP_TAKEOVER_HEALTHY] = "healthy",
                                      [GOSSIP_TAKEOVER_TAKEN] = "recovered",
                                      [GOSSIP_TAKEOVER_ELSEWHERE] = "unavailable"};

static void pack_volume(struct api_call *call, struct gossip_takeover_volume taken, struct api_pack *out)
{
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &taken.id);
    api_pack_map(out, NULL);
    api_pack_cstr(out, "name", volume != NULL ? volume->name : "");
    api_pack_bool(out, "deleted", volume == NULL || volume->deleted);
    api_pack_cstr(out, "bucket", volume != NULL ? volume->bucket.address : "");
    api_pack_cstr(out, "state", ACTIONS[taken.action]);
    api_pack_uint(out, "last_commit_ms", taken.last_commit_ms);
    api_pack_uint(out, "lost_commits", taken.lost);
    api_pack_uint(out, "incomplete_commits", taken.incomplete);
    api_pack_end(out);
}

static void reply_taken_over(struct api_call *call)
{
    const struct gossip_takeover report = API_ANSWER(call, struct gossip_takeover);
    api_pack_list(&call->result, "lost_voters");
    for (size_t i = 0; i < report.lost.n; i++)
        api_pack_store_name(&call->result, NULL, gossip_peer_member(api_peer(call)), &report.lost.stores[i]);
    api_pack_end(&call->result);
    api_pack_list(&call->result, "volumes");
    for (size_t at = sizeof report; at < call->answer_n; at += sizeof(struct gossip_takeover_volume))
        pack_volume(call,
                    GOSSIP_ANSWER(struct gossip_takeover_volume, call->answer + at, call->answer_n - at),
                    &call->result);
    api_pack_end(&call->result);
    api_call_reply(call);
}

void api_cluster_recover(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_TAKE_OVER};
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("dry_run", &request.dry_run)) != 0)
            return;
        API_AWAIT(call, api_request_need(call, &request, NULL));
        reply_taken_over(call);
    }
}
