/* volume.free_history: all voters of a volume free its history now. volume.break_lease: they stop keeping the part of it that
 * one node has open. */
#include "services/api/members.h"
#include "services/api/methods.h"

#include "gossip/space.h"

#include <assert.h>
#include <stdlib.h>

static void pack_node(struct api_call *call, struct api_pack *out, const char *key, bool is_known,
                      const struct replica_id *store)
{
    if (api_pack_has(out, key, is_known))
        api_pack_store_name(out, key, gossip_peer_member(api_peer(call)), store);
}

static void pack_voter(struct api_call *call, struct api_pack *out, const struct gossip_space_voter *voter)
{
    api_pack_map(out, NULL);
    pack_node(call, out, "node", true, &voter->store);
    api_pack_bool(out, "answered", voter->has_answered);
    api_pack_uint(out, "bytes", voter->bytes);
    api_pack_uint(out, "shown", voter->holders.shown_bytes);
    pack_node(call, out, "viewer", voter->holders.shown_bytes > 0, &voter->holders.viewer);
    api_pack_uint(out, "lost", voter->holders.lost_bytes);
    api_pack_uint(out, "leased", voter->holders.leased.bytes);
    api_pack_cstr(out, "reader", voter->holders.leased.node);
    api_pack_cstr(out, "leased_path", voter->holders.leased.path);
    api_pack_end(out);
}

/* False: the call has been answered. */
static bool is_success(struct api_call *call, const struct gossip_space_voter *voters, size_t n)
{
    bool has_answer = false;
    for (size_t i = 0; i < n; i++) {
        const struct gossip_space_holders *holders = &voters[i].holders;
        char name[GOSSIP_NAME_MAX + 1];
        has_answer = has_answer || voters[i].has_answered;
        if (holders->obstacle == GOSSIP_SPACE_NO_OBSTACLE)
            continue;
        gossip_member_name(gossip_peer_member(api_peer(call)), &holders->obstacle_node, name);
        api_call_fail(call, REPLICA_E_UNAVAILABLE,
                      "not all of the history was freed: node %s has not reported which versions it reads; "
                      "try again, or stop that node",
                      name);
        return false;
    }
    if (!has_answer)
        api_call_fail(call, REPLICA_E_UNAVAILABLE, "no storage node of the volume has answered; try again");
    return has_answer;
}

static void reply_freed(struct api_call *call)
{
    struct gossip_space_voter voters[GOSSIP_SEATS_MAX];
    const size_t n = call->answer_n / sizeof *voters;
    uint64_t most = 0;
    assert(call->answer_n <= sizeof voters);
    memcpy(voters, call->answer, call->answer_n);
    for (size_t i = 0; i < n; i++)
        most = voters[i].bytes > most ? voters[i].bytes : most;
    if (!is_success(call, voters, n))
        return;
    api_pack_uint(&call->result, "bytes", most);
    api_pack_list(&call->result, "voters");
    for (size_t i = 0; i < n; i++)
        pack_voter(call, &call->result, &voters[i]);
    api_pack_end(&call->result);
    api_call_reply(call);
}

void api_volume_free_history(struct api_call *call)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_FREE_HISTORY, .volume = call->volume_id};
    API_TASK (call) {
        if (api_need_full_credential(call, "freeing the history") != 0)
            return;

        /* The voters wait for the commits that this node has, so that everything deleted before the call counts. */
        API_AWAIT(call, api_volume_refresh(call, GOSSIP_RELOAD_QUORUM));
        if (call->code == REPLICA_E_UNAVAILABLE)
            api_call_fail(call, call->code,
                          "no majority of the volume's storage nodes answered in time; nothing was freed");
        else if (call->code != 0)
            api_volume_refresh_fail(call);
        if (call->code != 0)
            return;
        API_AWAIT(call, api_request_need(call, &request, NULL));
        reply_freed(call);
    }
}

static void reply_broken(struct api_call *call, const char *holder)
{
    struct gossip_space_voter voters[GOSSIP_SEATS_MAX];
    const size_t n = call->answer_n / sizeof *voters;
    uint64_t most = 0;
    assert(call->answer_n <= sizeof voters);
    memcpy(voters, call->answer, call->answer_n);
    for (size_t i = 0; i < n; i++)
        most = voters[i].bytes > most ? voters[i].bytes : most;
    if (!is_success(call, voters, n))
        return;
    if (most == 0 && !api_members_has(call, holder)) {
        api_call_fail(call, REPLICA_E_NOTFOUND,
                      "node %s is unknown, and holds no lease; `remora cluster members` lists the nodes",
                      holder);
        return;
    }
    if (most == 0) {
        api_call_fail(call, REPLICA_E_NOTFOUND, "node %s holds no lease on open files in the volume %s",
                      holder, call->volume_name);
        return;
    }
    api_pack_uint(&call->result, "leases", most);
    api_pack_list(&call->result, "voters");
    for (size_t i = 0; i < n; i++) {
        api_pack_map(&call->result, NULL);
        pack_node(call, &call->result, "node", true, &voters[i].store);
        api_pack_bool(&call->result, "answered", voters[i].has_answered);
        api_pack_end(&call->result);
    }
    api_pack_end(&call->result);
    api_call_reply(call);
}

void api_volume_free_history_break_lease(struct api_call *call)
{
    char *holder = api_call_state(call, GOSSIP_NAME_MAX + 1, free);
    API_TASK (call) {
        if (API_PARAMS(call, API_NAME("node", holder, GOSSIP_NAME_MAX + 1, API_REQUIRED)) != 0)
            return;
        if (holder[0] == '\0') {
            api_call_fail(call, REPLICA_E_INVALID,
                          "volume.break_lease: `node` must be the name or the id of a node");
            return;
        }
        API_AWAIT(call, api_request_need(call,
                                         &(struct gossip_peer_request){.kind = GOSSIP_PEER_BREAK_LEASES,
                                                                       .volume = call->volume_id,
                                                                       .path = {holder, strlen(holder)}},
                                         NULL));
        reply_broken(call, holder);
    }
}
