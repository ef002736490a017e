/* node.gc: lets go of contents that this node need not hold. */
#include "services/api/methods.h"

static void on_released(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct replica_pack_reader reader;
    struct replica_buffer reply;
    uint64_t count, bytes, others, alone;
    size_t items;
    (void)context;
    if (!api_call_enter_answer(call, code, result, n, GOSSIP_RELEASED_ITEMS, &reader, &items))
        return;
    replica_pack_read_uint(&reader, UINT64_MAX, &count);
    replica_pack_read_uint(&reader, UINT64_MAX, &bytes);
    for (int i = 0; i < 3; i++) /* what stays for reasons that do not pass */
        replica_pack_read_uint(&reader, UINT64_MAX, &others);
    replica_pack_read_uint(&reader, UINT64_MAX, &alone);
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 3);
    api_pack_uint(&reply, "contents", count);
    api_pack_uint(&reply, "bytes", bytes);
    api_pack_uint(&reply, "alone", alone);
    api_call_reply(call, &reply);
}

void api_gc(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELEASE};
    if (api_params_get_bool(call, "dry_run", &request.dry_run) == 0)
        api_request(call, &request, on_released, NULL);
}
