/* cluster.recover: makes this node the cluster's only voter (gossip/takeover.h). */
#include "services/api/methods.h"

#include "gossip/takeover.h"

static const char *const ACTIONS[] = {[GOSSIP_TAKEOVER_HEALTHY] = "healthy",
                                      [GOSSIP_TAKEOVER_TAKEN] = "recovered",
                                      [GOSSIP_TAKEOVER_ELSEWHERE] = "unavailable"};

static void pack_volume(struct api_call *call, struct replica_pack_reader *reader, struct replica_buffer *out)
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
    replica_pack_map(out, 7);
    api_pack_cstr(out, "name", volume != NULL ? volume->name : "");
    api_pack_bool(out, "deleted", volume == NULL || volume->deleted);
    api_pack_cstr(out, "bucket", volume != NULL ? volume->bucket.address : "");
    api_pack_cstr(out, "state", ACTIONS[number]);
    for (size_t i = 0; i < sizeof NUMBERS / sizeof NUMBERS[0]; i++) {
        replica_pack_read_uint(reader, UINT64_MAX, &number);
        api_pack_uint(out, NUMBERS[i], number);
    }
}

static void on_taken_over(struct api_call *call, void *context, int code, const uint8_t *result, size_t size)
{
    struct replica_pack_reader reader;
    struct replica_buffer reply;
    size_t n;
    (void)context;
    if (!api_call_enter_answer(call, code, result, size, 2, &reader, &n))
        return;
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 2);
    api_pack_key(&reply, "lost_voters");
    replica_pack_read_array(&reader, GOSSIP_SEATS_MAX, &n);
    replica_pack_array(&reply, n);
    for (; n > 0; n--) {
        struct replica_id store = {{0}};
        replica_pack_read_id(&reader, &store);
        api_pack_store_name(&reply, gossip_peer_member(api_peer(call)), &store);
    }
    api_pack_key(&reply, "volumes");
    replica_pack_read_array(&reader, GOSSIP_VOLUMES_MAX, &n);
    replica_pack_array(&reply, n);
    for (; n > 0; n--)
        pack_volume(call, &reader, &reply);
    api_call_reply(call, &reply);
}

void api_cluster_recover(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_TAKE_OVER};
    if (api_params_get_bool(call, "dry_run", &request.dry_run) == 0)
        api_request(call, &request, on_taken_over, NULL);
}
