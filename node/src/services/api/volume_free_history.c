/* volume.free_history: all voters of a volume free its history now. */
#include "services/api/methods.h"

#include "gossip/space.h"

struct voter {
    struct replica_id store;
    bool has_answered;
    uint64_t bytes;
    struct gossip_space_holders holders;
};

static void pack_node(struct api_call *call, struct api_pack *out, const char *key, bool is_known,
                      const struct replica_id *store)
{
    if (api_pack_has(out, key, is_known))
        api_pack_store_name(out, key, gossip_peer_member(api_peer(call)), store);
}

static void pack_voter(struct api_call *call, struct api_pack *out, const struct voter *voter)
{
    api_pack_map(out, NULL);
    pack_node(call, out, "node", true, &voter->store);
    api_pack_bool(out, "answered", voter->has_answered);
    api_pack_uint(out, "bytes", voter->bytes);
    api_pack_uint(out, "shown", voter->holders.shown_bytes);
    pack_node(call, out, "viewer", voter->holders.shown_bytes > 0, &voter->holders.viewer);
    api_pack_uint(out, "lost", voter->holders.lost_bytes);
    api_pack_end(out);
}

/* False: the call has been answered. */
static bool is_success(struct api_call *call, const struct voter *voters, size_t n)
{
    bool has_answer = false;
    for (size_t i = 0; i < n; i++) {
        const struct gossip_space_holders *holders = &voters[i].holders;
        char name[GOSSIP_NAME_MAX + 1];
        has_answer = has_answer || voters[i].has_answered;
        if (holders->obstacle == GOSSIP_SPACE_NO_OBSTACLE)
            continue;
        gossip_member_name(gossip_peer_member(api_peer(call)), &holders->obstacle_node, name);
        if (holders->obstacle == GOSSIP_SPACE_OLDER_NODE)
            api_call_fail(call, REPLICA_E_REFUSED,
                          "the history cannot be freed: node %s runs an older version and may be reading it; "
                          "upgrade or stop that node",
                          name);
        else
            api_call_fail(
                call, REPLICA_E_UNAVAILABLE,
                "not all of the history was freed: node %s has not reported which versions it reads; "
                "try again, or stop that node",
                name);
        return false;
    }
    if (!has_answer)
        api_call_fail(call, REPLICA_E_UNAVAILABLE, "no voter of the volume has answered; try again");
    return has_answer;
}

static void reply_freed(struct api_call *call)
{
    struct voter voters[GOSSIP_SEATS_MAX];
    struct replica_pack_reader reader;
    uint64_t most = 0;
    size_t items;
    replica_pack_reader_init(&reader, call->answer, call->answer_n);
    replica_pack_read_array(&reader, 4 * GOSSIP_SEATS_MAX, &items);
    for (size_t i = 0; i < items / 4; i++) {
        voters[i] = (struct voter){.bytes = 0};
        replica_pack_read_id(&reader, &voters[i].store);
        replica_pack_read_bool(&reader, &voters[i].has_answered);
        replica_pack_read_uint(&reader, UINT64_MAX, &voters[i].bytes);
        (void)REPLICA_READ(&reader, gossip_space_code_holders, &voters[i].holders);
        most = voters[i].bytes > most ? voters[i].bytes : most;
    }
    if (!is_success(call, voters, items / 4))
        return;
    api_pack_uint(&call->result, "bytes", most);
    api_pack_list(&call->result, "voters");
    for (size_t i = 0; i < items / 4; i++)
        pack_voter(call, &call->result, &voters[i]);
    api_pack_end(&call->result);
    api_call_reply(call);
}

/* False: the call has been answered. */
static bool are_voters_upgraded(struct api_call *call, const struct gossip_volume *volume)
{
    struct gossip_member_record record;
    struct gossip_seats seats;
    gossip_configuration_seats(&volume->configuration, &seats);
    for (size_t i = 0; i < seats.n; i++)
        if (gossip_member_find(gossip_peer_member(api_peer(call)), &seats.stores[i], &record) &&
            (record.features & GOSSIP_FEATURE_VERSIONS) == 0) {
            api_call_fail(call, REPLICA_E_REFUSED,
                          "the history cannot be freed: voter %s runs an older version; upgrade it first",
                          record.name);
            return false;
        }
    return true;
}

void api_volume_free_history(struct api_call *call)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_FREE_HISTORY, .volume = call->volume_id};
    API_TASK (call) {
        if (!are_voters_upgraded(call, api_call_volume(call)))
            return;
        /* The voters wait for the commits that this node has, so that everything deleted before the call counts. */
        API_AWAIT(call, api_volume_refresh(call, GOSSIP_RELOAD_QUORUM));
        if (call->code == REPLICA_E_UNAVAILABLE)
            api_call_fail(call, call->code,
                          "no majority of the volume's voters answered in time; nothing was freed");
        else if (call->code != 0)
            api_volume_refresh_fail(call);
        if (call->code != 0)
            return;
        API_AWAIT(call, api_request_need(call, &request, NULL));
        reply_freed(call);
    }
}
