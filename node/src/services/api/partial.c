/* A method waits for the whole view, unless this file knows that it needs less. Parameters are only peeked at here: the method
 * itself refuses bad ones. */
#include "services/api/partial.h"

#include "gossip/partial.h"
#include "replica/number.h"

#include <stdlib.h>
#include <string.h>

enum need { NEED_ALL, NEED_NOTHING, NEED_ENTRY, NEED_TARGET, NEED_PAGE };

/* Such a view has no changes, so a plain commit publishes nothing. */
static const struct {
    const char *method;
    enum need need;
} NEEDS[] = {
    {"view.close", NEED_NOTHING},   {"view.reload", NEED_NOTHING},      {"view.commit", NEED_NOTHING},
    {"view.cancel", NEED_NOTHING},  {"view.group_state", NEED_NOTHING}, {"view.group_leave", NEED_NOTHING},
    {"view.list", NEED_NOTHING},    {"view.attach", NEED_NOTHING},      {"mount.create", NEED_NOTHING},
    {"mount.remove", NEED_NOTHING}, {"fs.release", NEED_NOTHING},       {"fs.stat", NEED_ENTRY},
    {"fs.list", NEED_PAGE},         {"fs.read", NEED_TARGET},           {"fs.open", NEED_TARGET},
    {"fs.hold", NEED_TARGET},       {"fs.verify", NEED_TARGET},         {"fs.fetch", NEED_TARGET},
    {"view.times", NEED_NOTHING},   {"view.report", NEED_NOTHING},
};

static enum need need_of(const struct api_call *call)
{
    for (size_t i = 0; i < sizeof NEEDS / sizeof *NEEDS; i++)
        if (strcmp(NEEDS[i].method, call->method->name) == 0)
            return NEEDS[i].need;
    return NEED_ALL;
}

/* NULL: the parameter names no view that lacks anything, or none that the caller may use. */
static struct replica_view *peek_view(struct api_call *call, const char *key)
{
    struct replica_pack_reader value;
    struct replica_id id;
    if (!api_params_find(call, key, &value) || REPLICA_READ(&value, replica_codec_id, &id) != 0)
        return NULL;
    struct replica_view *view = api_view(call, &id);
    return !gossip_partial_is_whole(api_peer(call), view) && api_view_owner_allows(call, view) ? view : NULL;
}

static struct replica_path peek_text(const struct api_call *call, const char *key)
{
    struct replica_pack_reader value;
    struct replica_path text = {"", 0};
    const uint8_t *bytes;
    if (!api_params_find(call, key, &value))
        return text;
    if (replica_pack_peek(&value) != REPLICA_PACK_BIN)
        (void)replica_pack_read_str(&value, SIZE_MAX, &text.text, &text.size);
    else if (replica_pack_read_bin(&value, SIZE_MAX, &bytes, &text.size) == 0)
        text.text = (const char *)bytes;
    return value.failed ? (struct replica_path){"", 0} : text;
}

static bool lacks_read(struct api_call *call, struct replica_view *view, const struct replica_view_read *read)
{
    struct replica_slice_key missed;
    return !gossip_partial_has_names(api_peer(call), view) &&
           replica_view_partial_lacks(view, read, &(size_t){0}, &missed);
}

/* The request's paths lie in the call. */
static bool find_lack(struct api_call *call, struct gossip_peer_request *ret_request)
{
    struct replica_view *view = peek_view(call, "view");
    struct replica_view_read *read = &ret_request->read;
    struct replica_pack_reader value;
    uint64_t limit = API_ENTRIES_MAX;
    if (view == NULL && (view = peek_view(call, "source")) == NULL)
        return false;
    const enum need need = peek_text(call, "at").size > 0 ? NEED_ALL : need_of(call);
    const struct replica_path path = peek_text(call, "path");
    *ret_request = (struct gossip_peer_request){.kind = GOSSIP_PEER_NAMES,
                                                .view = replica_view_info(view)->options.id,
                                                .needs_whole = need == NEED_ALL};
    if (need == NEED_ALL || need == NEED_NOTHING)
        return need == NEED_ALL;
    char *text = (char *)replica_buffer_reserve(&call->awaited_path, REPLICA_PATH_MAX + 1);
    if (text == NULL || replica_path_canonicalize(path.text, path.size, text, &read->path.size) != 0)
        return false;
    if (api_params_find(call, "follow", &value))
        (void)replica_pack_read_bool(&value, &read->follows);
    if (api_params_find(call, "limit", &value))
        (void)replica_pack_read_uint(&value, UINT32_MAX, &limit);
    read->path.text = text;
    read->after = peek_text(call, "after");
    read->after.size = replica_min(read->after.size, REPLICA_NAME_MAX);
    read->follows |= need == NEED_TARGET;
    read->names_max = need == NEED_PAGE ? replica_min(limit, API_ENTRIES_MAX) : 0;
    return lacks_read(call, view, read);
}

bool api_partial_is_lacking(struct api_call *call)
{
    struct gossip_peer_request request;
    return find_lack(call, &request);
}

void api_partial_await(struct api_call *call)
{
    struct gossip_peer_request request;
    API_TASK (call) {
        while (find_lack(call, &request))
            API_AWAIT(call, api_request_need(call, &request, NULL));
    }
}

bool api_partial_await_read(struct api_call *call, const struct replica_view_read *read)
{
    if (!lacks_read(call, api_call_view(call), read))
        return false;
    api_request_need(
        call, &(struct gossip_peer_request){.kind = GOSSIP_PEER_NAMES, .view = call->view_id, .read = *read},
        NULL);
    return true;
}
