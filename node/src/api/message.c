#include "api/message.h"

#include "api/feature.h"
#include "client/json.h"

#include <stdio.h>
#include <string.h>

int api_message_read(struct api_call *call, struct replica_message *ret_message)
{
    const char *text = "";
    size_t n = 0;
    const int code = api_params_get_text(call, "message", false, &text, &n);
    if (code != 0)
        return code;
    if (n > REPLICA_MESSAGE_MAX || !json_is_text(text, n)) {
        api_call_fail(
            call, REPLICA_E_INVALID,
            "a commit message must be UTF-8 text of at most %d bytes, without a NUL; nothing was committed",
            REPLICA_MESSAGE_MAX);
        return REPLICA_E_INVALID;
    }
    memcpy(ret_message->text, text, n);
    ret_message->text[n] = '\0';
    return 0;
}

void api_message_require(struct api_call *call, const struct replica_id *volume,
                         const struct replica_message *message, void (*then)(struct api_call *call))
{
    const struct gossip_volume *found = gossip_control_volume(gossip_peer_control(api_peer(call)), volume);
    if (message->text[0] == '\0')
        then(call);
    else if (found == NULL)
        api_call_fail(call, REPLICA_E_DELETED, "the view's volume no longer exists");
    else
        api_feature_require(call, found, GOSSIP_FEATURE_VERSIONS, then);
}

void api_message_pack_user(struct replica_buffer *out, const struct replica_user *user)
{
    char number[sizeof "4294967295"] = "";
    api_pack_key(out, "uid");
    if (user->is_known) {
        replica_pack_uint(out, user->uid);
        snprintf(number, sizeof number, "%u", (unsigned)user->uid);
    } else {
        replica_pack_nil(out);
    }
    api_pack_cstr(out, "user", user->name[0] != '\0' ? user->name : number);
}
