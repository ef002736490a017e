/* cluster.forget: records that the disks of offline nodes are gone for good (gossip/readers.h). */
#include "services/api/members.h"
#include "services/api/methods.h"

#include "gossip/readers.h"

#include <stdlib.h>
#include <string.h>

#define FORGET_POLL_MS 10

/* Returns 0, or answers the call and returns the code. */
static int read_criteria(struct api_call *call, struct gossip_readers_forget *forget)
{
    struct replica_pack_reader reader = {0};
    if (API_PARAMS(call, API_UINT("dead_for_ms", &forget->dead_for_ms, INT64_MAX,
                                  .is_given = &forget->has_dead_for)) != 0)
        return REPLICA_E_INVALID;
    if (api_params_find(call, "nodes", &reader) &&
        replica_pack_read_array(&reader, GOSSIP_READERS_NAMES_MAX, &forget->names_n) != 0)
        return api_call_fail(call, REPLICA_E_INVALID, "nodes must be a list of at most %d names or store ids",
                             GOSSIP_READERS_NAMES_MAX);
    for (size_t i = 0; i < forget->names_n; i++) {
        const char *text;
        size_t size;
        if (replica_pack_read_str(&reader, GOSSIP_NAME_MAX, &text, &size) != 0 || size == 0 ||
            memchr(text, '\0', size) != NULL)
            return api_call_fail(call, REPLICA_E_INVALID, "nodes must be given by name or store id");
        memcpy(forget->names[i], text, size);
    }
    if (forget->names_n == 0 && !forget->has_dead_for)
        return api_call_fail(call, REPLICA_E_INVALID, "give nodes, dead_for_ms, or both");
    return 0;
}

static bool has_seat_anywhere(const struct gossip_readers_forget *forget, const struct replica_id *store)
{
    return gossip_rpc_find(&forget->call, store) != NULL;
}

/* Lists the names that no forgotten node has: those that belong to an online node, or those that belong to none. */
static void pack_unmatched(struct api_pack *out, const char *key, const struct gossip_readers_forget *forget,
                           bool is_online)
{
    api_pack_list(out, key);
    for (size_t i = 0; i < forget->names_n; i++) {
        size_t named = 0, forgotten = 0;
        for (size_t k = 0; k < forget->matches_n; k++) {
            const bool is_named = gossip_readers_forget_is_named(&forget->matches[k], forget->names[i]);
            named += is_named;
            forgotten += is_named && forget->matches[k].is_forgotten;
        }
        if (forgotten == 0 && (named > 0) == is_online)
            api_pack_cstr(out, NULL, forget->names[i]);
    }
    api_pack_end(out);
}

static void pack_not_members(struct api_call *call, const struct gossip_readers_forget *forget)
{
    api_pack_list(&call->result, "not_members");
    for (size_t i = 0; i < forget->names_n; i++) {
        const char *name = forget->names[i];
        bool is_known = strcmp(name, GOSSIP_READERS_GAP) == 0 || api_members_has(call, name);
        for (size_t k = 0; !is_known && k < forget->matches_n; k++)
            is_known = gossip_readers_forget_is_named(&forget->matches[k], name);
        if (!is_known)
            api_pack_cstr(&call->result, NULL, name);
    }
    api_pack_end(&call->result);
}

static void reply_forgotten(struct api_call *call, const struct gossip_readers_forget *forget)
{
    struct api_pack *out = &call->result;
    api_pack_list(out, "forgotten");
    for (size_t i = 0; i < forget->matches_n; i++) {
        const struct gossip_reader *reader = &forget->matches[i];
        if (!reader->is_forgotten)
            continue;
        api_pack_map(out, NULL);
        api_pack_cstr(out, "node", reader->name);
        api_pack_hex(out, "store", reader->store.bytes, sizeof reader->store.bytes);
        api_pack_bool(out, "voter", has_seat_anywhere(forget, &reader->store));
        api_pack_end(out);
    }
    api_pack_end(out);
    pack_unmatched(out, "online", forget, true);
    pack_unmatched(out, "unknown", forget, false);
    pack_not_members(call, forget);
    api_pack_list(out, "unreached");
    for (size_t i = 0; i < forget->call.n; i++)
        if (gossip_readers_forget_has_missed(forget, &forget->call.targets[i]))
            api_pack_store_name(out, NULL, gossip_peer_member(api_peer(call)),
                                &forget->call.targets[i].store);
    api_pack_end(out);
    api_call_reply(call);
}

static void free_forget(void *state)
{
    gossip_readers_forget_close(state);
    free(state);
}

static void start_forgetting(struct api_call *call, struct gossip_readers_forget *forget)
{
    struct replica_id id;
    struct gossip_principal own;
    api_random_id(&id);
    node_keyring_principal(node_get_keyring(api_node(call->api)), &own);
    if (own.role != GOSSIP_ROLE_VOTER)
        api_call_fail(call, REPLICA_E_DENIED,
                      "this node's credential may not forget nodes; run the command on a storage node");
    else if (read_criteria(call, forget) == 0 &&
             gossip_readers_forget_start(gossip_peer_rpc(api_peer(call)), &id, forget) != 0)
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
}

void api_cluster_forget(struct api_call *call)
{
    struct gossip_readers_forget *forget = api_call_state(call, sizeof *forget, free_forget);
    API_TASK (call) {
        API_AWAIT(call, start_forgetting(call, forget));
        while (gossip_rpc_is_running(&forget->call))
            API_AWAIT(call, api_task_sleep(call, FORGET_POLL_MS));
        reply_forgotten(call, forget);
    }
}
