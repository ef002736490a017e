/* cluster.recover: makes this node the cluster's only voter (gossip/takeover.h). */
#include "services/api/methods.h"

#include "gossip/takeover.h"

static const char *const ACTIONS[] = {[GOSSIP_TAKEOVER_HEALTHY] = "healthy",
                                      [GOSSIP_TAKEOVER_TAKEN] = "recovered",
                                      [GOSSIP_TAKEOVER_ELSEWHERE] = "unavailable"};

static void pack_volume(struct api_call *call, struct replica_pack_reader *reader, struct api_pack *out)
{
    static const char *const NUMBERS[] = {"last_commit_ms", "lost_commits", "incomplete_commits"};
    const struct gossip_volume *volume;
    struct replica_id id = {{0}};
    uint64_t number = 0;
    size_t items;
    replica_pack_read_array(reader, GOSSIP_TAKEOVER_VOLUME_ITEMS, &items);
    replica_pack_read_id(reader, &id);
    replica_pack_read_uint(reader, GOSSIP_TAKEOVER_ELSEWHERE, &number);
    volume = gossip_control_volume(gossip_peer_control(api_peer(call)), &id);
    api_pack_map(out, NULL);
    api_pack_cstr(out, "name", volume != NULL ? volume->name : "");
    api_pack_bool(out, "deleted", volume == NULL || volume->deleted);
    api_pack_cstr(out, "bucket", volume != NULL ? volume->bucket.address : "");
    api_pack_cstr(out, "state", ACTIONS[number]);
    for (size_t i = 0; i < sizeof NUMBERS / sizeof NUMBERS[0]; i++) {
        replica_pack_read_uint(reader, UINT64_MAX, &number);
        api_pack_uint(out, NUMBERS[i], number);
    }
    api_pack_end(out);
}

static void reply_taken_over(struct api_call *call)
{
    struct replica_pack_reader reader = api_call_enter_answer(call);
    size_t n;
    replica_pack_read_array(&reader, GOSSIP_SEATS_MAX, &n);
    api_pack_list(&call->result, "lost_voters");
    for (; n > 0; n--) {
        struct replica_id store = {{0}};
        replica_pack_read_id(&reader, &store);
        api_pack_store_name(&call->result, NULL, gossip_peer_member(api_peer(call)), &store);
    }
    api_pack_end(&call->result);
    replica_pack_read_array(&reader, GOSSIP_VOLUMES_MAX, &n);
    api_pack_list(&call->result, "volumes");
    for (; n > 0; n--)
        pack_volume(call, &reader, &call->result);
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
