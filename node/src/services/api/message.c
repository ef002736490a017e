#include "services/api/message.h"

#include "client/json.h"
#include "services/api/feature.h"

#include <stdio.h>
#include <string.h>

static bool has_explicit_message(struct api_call *call)
{
    struct replica_pack_reader value;
    const char *text;
    size_t n;
    return api_params_find(call, "message", &value) &&
           replica_pack_read_str(&value, SIZE_MAX, &text, &n) == 0 && n > 0;
}

/* It may quote a path, so it is cut to its valid beginning rather than refused. */
static int read_default(struct api_call *call, const char **ret_text, size_t *ret_n)
{
    const int code = API_PARAMS(call, API_TEXT("default_message", ret_text, ret_n));
    if (*ret_n > REPLICA_MESSAGE_MAX)
        *ret_n = REPLICA_MESSAGE_MAX;
    while (code == 0 && !json_is_text(*ret_text, *ret_n))
        --*ret_n;
    return code;
}

int api_message_read(struct api_call *call, struct replica_message *ret_message)
{
    const char *text = "";
    size_t n = 0;
    int code = API_PARAMS(call, API_TEXT("message", &text, &n));
    if (code == 0 && n == 0)
        code = read_default(call, &text, &n);
    if (code != 0)
        return code;
    if (n > REPLICA_MESSAGE_MAX || !json_is_text(text, n))
        return api_call_fail(
            call, REPLICA_E_INVALID,
            "a commit message must be UTF-8 text of at most %d bytes, without a NUL; nothing was committed",
            REPLICA_MESSAGE_MAX);
    memcpy(ret_message->text, text, n);
    ret_message->text[n] = '\0';
    return 0;
}

void api_message_require(struct api_call *call)
{
    if (has_explicit_message(call))
        api_feature_require(call, GOSSIP_FEATURE_VERSIONS);
}

void api_message_pack_user(struct api_pack *out, const struct replica_user *user)
{
    char number[sizeof "4294967295"] = "";
    api_pack_uint_or_nil(out, "uid", user->is_known, user->uid);
    if (user->is_known)
        snprintf(number, sizeof number, "%u", (unsigned)user->uid);
    api_pack_cstr(out, "user", user->name[0] != '\0' ? user->name : number);
}
