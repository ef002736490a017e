/* key.check: whether a credential would let a node of this cluster use a volume. Programs that act for others ask this. */
#include "services/api/methods.h"

#include "backends/credential/credential.h"
#include "backends/credential/revoked.h"
#include "daemon/revocation/revoker.h"

#include <stdlib.h>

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
    if (!gossip_principal_may(&principal, volume, false))
        return "does not cover it";
    return read_only || gossip_principal_may(&principal, volume, true) ? NULL : "may only read it";
}

void api_key_check(struct api_call *call)
{
    char volume[GOSSIP_VOLUME_NAME_MAX + 1], *message = NULL;
    struct node_keyring *given = NULL;
    const char *text, *objection;
    bool read_only = false;
    size_t n;
    if (API_PARAMS(call, API_TEXT("key", &text, &n, API_REQUIRED),
                   API_NAME("name", volume, sizeof volume, API_REQUIRED),
                   API_BOOL("read_only", &read_only)) != 0)
        return;
    if (node_keyring_parse(text, n, &given, &message) != 0) {
        api_call_fail(call, REPLICA_E_DENIED, "%s", message != NULL ? message : "the key cannot be read");
        free(message);
        return;
    }
    objection = find_objection(api_node(call->api), given, volume, read_only);
    node_keyring_destroy(&given);
    if (objection != NULL)
        api_call_fail(call, REPLICA_E_DENIED, "volume %s: the credential %s", volume, objection);
    else
        api_call_reply_nil(call);
}
