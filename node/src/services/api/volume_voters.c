/* Voters by hand, and a node that leaves for good. */
#include "services/api/methods.h"

#include <stdlib.h>
#include <string.h>

struct choice {
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    struct gossip_control_request request;
};

/* 0, or the call is answered. *ret_given: whether there are any. */
static int read_voters(struct api_call *call, struct gossip_control_request *request, bool *ret_given)
{
    struct replica_pack_reader reader;
    size_t n;
    *ret_given = api_params_find(call, "voters", &reader);
    if (!*ret_given)
        return 0;
    if (replica_pack_read_array(&reader, GOSSIP_VOTERS_MAX, &n) != 0 || n % 2 == 0) {
        api_call_fail(call, REPLICA_E_INVALID,
                      "an odd number of nodes must vote, because a majority is needed: 1, 3, 5, 7 or 9");
        return REPLICA_E_INVALID;
    }
    for (size_t i = 0; i < n; i++) {
        const char *text;
        size_t size;
        if (replica_pack_read_str(&reader, GOSSIP_NAME_MAX, &text, &size) != 0) {
            api_call_fail(call, REPLICA_E_INVALID, "voters must be given by name or store id");
            return REPLICA_E_INVALID;
        }
        if (api_params_find_member(call, text, size, &request->voters[i]) != 0)
            return REPLICA_E_INVALID;
        for (size_t j = 0; j < i; j++)
            if (replica_id_equal(&request->voters[i], &request->voters[j])) {
                api_call_fail(call, REPLICA_E_INVALID, "%.*s is named twice", (int)size, text);
                return REPLICA_E_INVALID;
            }
    }
    request->voters_n = n;
    return 0;
}

static void on_begun(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct choice *choice = call->state;
    (void)context;
    if (code == REPLICA_E_REFUSED && n == 0) /* by the log: somebody else was first */
        api_call_fail(call, code,
                      "the voters of this volume are already changing; wait until that change is complete");
    else if (code == REPLICA_E_DENIED)
        api_call_fail(call, code, "this node's credential may not change the volume \"%s\"", choice->name);
    else if (code != 0)
        api_call_fail_answer(call, choice->name, code, result, n);
    else
        api_volume_reply(call,
                         gossip_control_volume_by_name(gossip_peer_control(api_peer(call)), choice->name));
}

void api_volume_voters(struct api_call *call)
{
    const struct gossip_volume *volume;
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_CONTROL};
    struct choice *choice;
    bool given;
    if (api_params_get_volume(call, "name", &volume) != 0 || read_voters(call, &request.control, &given) != 0)
        return;
    if (!given) {
        api_volume_reply(call, volume);
        return;
    }
    if (!api_is_own(call)) {
        api_call_fail(call, REPLICA_E_DENIED, "only the node's own user may change the voters");
        return;
    }
    choice = api_call_new_state(call, sizeof *choice, free);
    if (choice == NULL)
        return;
    memcpy(choice->name, volume->name, sizeof choice->name);
    request.control.kind = GOSSIP_CONTROL_VOTERS;
    request.control.name = choice->name;
    api_request(call, &request, on_begun, NULL);
}

/* Once nothing counts on this node any more, it stops. */
static void on_leaving(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct replica_pack_reader reader;
    struct replica_buffer reply;
    const char *text = "";
    size_t items, size = 0;
    bool stuck = false;
    (void)context;
    if (!api_call_enter_answer(call, code, result, n, 2, &reader, &items))
        return;
    replica_pack_read_str(&reader, API_DATA_MAX, &text, &size);
    replica_pack_read_bool(&reader, &stuck);
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 2);
    api_pack_key(&reply, "waiting");
    replica_pack_str(&reply, text, size);
    api_pack_bool(&reply, "stuck", stuck);
    api_call_reply(call, &reply);
    if (size == 0 && !reader.failed)
        node_shutdown(api_node(call->api));
}

void api_cluster_leave(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_CONTROL,
                                          .control = {.kind = GOSSIP_CONTROL_LEAVE}};
    api_request(call, &request, on_leaving, NULL);
}
