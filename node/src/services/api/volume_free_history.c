/* volume.free_history: all voters of a volume free its history now. */
#include "services/api/methods.h"

#include "gossip/space.h"

struct voter {
    struct replica_id store;
    bool has_answered;
    uint64_t bytes;
    struct gossip_space_holders holders;
};

static void pack_node(struct api_call *call, struct replica_buffer *out, const char *key, bool is_known,
                      const struct replica_id *store)
{
    api_pack_key(out, key);
    if (is_known)
        api_pack_store_name(out, gossip_peer_member(api_peer(call)), store);
    else
        replica_pack_nil(out);
}

static void pack_voter(struct api_call *call, struct replica_buffer *out, const struct voter *voter)
{
    replica_pack_map(out, 6);
    pack_node(call, out, "node", true, &voter->store);
    api_pack_bool(out, "answered", voter->has_answered);
    api_pack_uint(out, "bytes", voter->bytes);
    api_pack_uint(out, "shown", voter->holders.shown_bytes);
    pack_node(call, out, "viewer", voter->holders.shown_bytes > 0, &voter->holders.viewer);
    api_pack_uint(out, "lost", voter->holders.lost_bytes);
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

static void on_freed(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct voter voters[GOSSIP_SEATS_MAX];
    struct replica_pack_reader reader;
    struct replica_buffer reply;
    uint64_t most = 0;
    size_t items;
    (void)context;
    if (!api_call_enter_answer(call, code, result, n, 4 * GOSSIP_SEATS_MAX, &reader, &items))
        return;
    for (size_t i = 0; i < items / 4; i++) {
        voters[i] = (struct voter){.bytes = 0};
        replica_pack_read_id(&reader, &voters[i].store);
        replica_pack_read_bool(&reader, &voters[i].has_answered);
        replica_pack_read_uint(&reader, UINT64_MAX, &voters[i].bytes);
        gossip_space_read_holders(&reader, &voters[i].holders);
        most = voters[i].bytes > most ? voters[i].bytes : most;
    }
    if (!is_success(call, voters, items / 4))
        return;
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 2);
    api_pack_uint(&reply, "bytes", most);
    api_pack_key(&reply, "voters");
    replica_pack_array(&reply, items / 4);
    for (size_t i = 0; i < items / 4; i++)
        pack_voter(call, &reply, &voters[i]);
    api_call_reply(call, &reply);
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

/* The voters wait for the commits that this node has, so that everything deleted before the call counts. */
static void on_refreshed(struct api_call *call, int code)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_FREE_HISTORY,
                                          .volume = *api_volume_refresh_of(call)};
    if (code == REPLICA_E_UNAVAILABLE)
        api_call_fail(call, code, "no majority of the volume's voters answered in time; nothing was freed");
    else if (code != 0)
        api_volume_refresh_fail(call, code);
    else
        api_request(call, &request, on_freed, NULL);
}

void api_volume_free_history(struct api_call *call)
{
    const struct gossip_volume *volume;
    if (api_params_get_volume(call, "name", &volume) == 0 && are_voters_upgraded(call, volume))
        api_volume_refresh(call, volume, GOSSIP_RELOAD_QUORUM, on_refreshed);
}
