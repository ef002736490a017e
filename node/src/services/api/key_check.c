/* key.check: whether a credential would let a node of this cluster use a volume. Programs that act for others ask this. */
#include "gossip/scope.h"
#include "services/api/methods.h"

#include "backends/credential/credential.h"
#include "backends/credential/revoked.h"
#include "daemon/revocation/revoker.h"

#include <stdlib.h>

#define FETCH_TIMEOUT_MS 30000
#define FETCH_POLL_MS    5

struct checking {
    char volume[GOSSIP_VOLUME_NAME_MAX + 1];
    bool read_only;
    struct node_keyring *given;
    struct gossip_rpc_call fetch;
    uint64_t epoch; /* of the control log's voters that `fetch` asks */
    uint64_t until_ms;
};

static void free_checking(void *state)
{
    struct checking *checking = state;
    gossip_rpc_close(&checking->fetch);
    node_keyring_destroy(&checking->given);
    free(checking);
}

/* Returns why the first key of `given` has no access, or NULL. */
static const char *find_objection(struct node *node, const struct node_keyring *given, const char *volume,
                                  bool read_only)
{
    const struct node_lineage *lineage = node_keyring_lineage(given, 0);
    const uint64_t expires_ms = node_keyring_expires(given);
    struct gossip_principal principal;
    node_keyring_principal(given, &principal);
    if (!node_keyring_accepts(node_get_keyring(node), &lineage->keys[0].id))
        return "belongs to another cluster";
    if (expires_ms != 0 && expires_ms <= node_wall_ms())
        return "has expired";
    if (node_revoked_covers(node_revoker_set(node_get_revoker(node)), lineage))
        return "was revoked";

    /* A credential can name a volume that does not exist yet. */
    const struct gossip_volume *entry =
        gossip_control_volume_by_name(gossip_peer_control(node_get_peer(node)), volume);
    const bool covers_origin = entry != NULL && gossip_scope_covers(&principal, entry, false);
    if (!covers_origin && !gossip_principal_may(&principal, volume, false))
        return "does not cover it";
    return read_only || gossip_principal_may(&principal, volume, true) ? NULL : "may only read it";
}

/* Returns false if it has failed the call. */
static bool check_given(struct api_call *call, const struct checking *checking)
{
    const char *objection =
        find_objection(api_node(call->api), checking->given, checking->volume, checking->read_only);
    if (objection != NULL)
        api_call_fail(call, REPLICA_E_DENIED, "volume %s: the credential %s", checking->volume, objection);
    return objection == NULL;
}

/* Returns 0, or answers the call. */
static int read_checking(struct api_call *call, struct checking *checking)
{
    char *message = NULL;
    const char *text;
    size_t n;
    if (API_PARAMS(call, API_TEXT("key", &text, &n, API_REQUIRED),
                   API_NAME("name", checking->volume, sizeof checking->volume, API_REQUIRED),
                   API_BOOL("read_only", &checking->read_only)) != 0)
        return REPLICA_E_INVALID;
    if (node_keyring_parse(text, n, &checking->given, &message) == 0)
        return 0;
    api_call_fail(call, REPLICA_E_DENIED, "%s", message != NULL ? message : "the key cannot be read");
    free(message);
    return REPLICA_E_DENIED;
}

/* A node that was away may learn only now that the voters have changed. Returns false if it has failed the call. */
static bool ask_current_voters(struct api_call *call, struct checking *checking)
{
    const struct gossip_revocation *revocation = gossip_peer_revocation(api_peer(call));
    const uint64_t epoch = gossip_control_members(revocation->rpc->control)->epoch;

    if (checking->fetch.n > 0 && checking->epoch == epoch)
        return true;

    gossip_rpc_close(&checking->fetch);
    checking->epoch = epoch;
    checking->fetch = (struct gossip_rpc_call){.id = node_keyring_lineage(checking->given, 0)->keys[0].id};
    if (gossip_revocation_fetch(revocation, &checking->fetch) == 0)
        return true;

    api_call_fail(call, REPLICA_E_NOMEM, NULL);
    return false;
}

/* A node that is new or was away lacks revocations, so it fetches them before it accepts a credential. */
void api_key_check(struct api_call *call)
{
    const struct gossip_revocation *revocation = gossip_peer_revocation(api_peer(call));
    struct checking *checking = api_call_state(call, sizeof *checking, free_checking);
    API_TASK (call) {
        if (api_params_await_cluster(call) != 0 || read_checking(call, checking) != 0 ||
            !check_given(call, checking))
            return;
        checking->until_ms = node_now_ms() + (call->timeout_ms != 0 ? call->timeout_ms : FETCH_TIMEOUT_MS);
        if (!ask_current_voters(call, checking))
            return;
        while (!gossip_revocation_has_fetched(revocation, &checking->fetch)) {
            if (node_now_ms() >= checking->until_ms) {
                api_call_fail(
                    call, REPLICA_E_UNAVAILABLE,
                    "no majority of the control log's members has told whether the credential was revoked");
                return;
            }
            API_AWAIT(call, api_task_sleep(call, FETCH_POLL_MS));
            if (!ask_current_voters(call, checking))
                return;
        }
        if (check_given(call, checking))
            api_call_reply_nil(call);
    }
}
