/* key.record: stores the receipt of a new token, for key.list. The caller has signed the credential itself,
 * so access to the socket alone never yields a key. */
#include "services/api/methods.h"

#include "backends/credential/invited.h"
#include "backends/store/store.h"
#include "daemon/revocation/exclusion.h"
#include "daemon/revocation/revoker.h"

#include <stdlib.h>

struct recording {
    int directory;
    const uint8_t *receipt; /* borrowed from the call */
    size_t size;
};

/* Returns 0, or answers the call. */
static int read_recording(struct api_call *call, struct recording *recording)
{
    struct node *node = api_node(call->api);
    struct node_lineage lineage;
    if (API_PARAMS(call, API_BIN("receipt", &recording->receipt, &recording->size, API_REQUIRED)) != 0)
        return REPLICA_E_INVALID;

    if (node_invited_check(recording->receipt, recording->size, &lineage) != 0)
        return api_call_fail(call, REPLICA_E_INVALID, "the receipt is damaged");
    if (!node_keyring_accepts(node_get_keyring(node), &lineage.keys[0].id))
        return api_call_fail(call, REPLICA_E_DENIED, "the issuer's key belongs to another cluster");
    if (node_revoked_covers(node_revoker_set(node_get_revoker(node)), &lineage) ||
        node_exclusion_reason(node) != NULL)
        return api_call_fail(call, REPLICA_E_DENIED, "the issuer's credential was revoked or has expired");

    recording->directory = node_get_store(node)->directory;
    return 0;
}

static int store_receipt(struct api_call *call)
{
    const struct recording *recording = call->state;

    return node_invited_add(recording->directory, recording->receipt, recording->size);
}

void api_key_record(struct api_call *call)
{
    struct recording *recording = api_call_state(call, sizeof *recording, free);
    API_TASK (call) {
        if (read_recording(call, recording) != 0)
            return;

        API_AWAIT(call, api_job(call, store_receipt));
        if (call->code != 0)
            api_call_fail(call, call->code, "the token cannot be recorded: %s",
                          replica_error_text(call->code));
        else
            api_call_reply_nil(call);
    }
}
