/* node.gc: lets go of contents that this node need not hold. */
#include "services/api/methods.h"

struct gossip_released api_gc_released(const struct api_call *call)
{
    struct replica_pack_reader reader = api_call_enter_answer(call);
    struct gossip_released released;
    replica_pack_read_uint(&reader, UINT64_MAX, &released.contents);
    replica_pack_read_uint(&reader, UINT64_MAX, &released.bytes);
    replica_pack_read_uint(&reader, UINT64_MAX, &released.seat_bytes);
    replica_pack_read_uint(&reader, UINT64_MAX, &released.pin_bytes);
    replica_pack_read_uint(&reader, UINT64_MAX, &released.use_bytes);
    replica_pack_read_uint(&reader, UINT64_MAX, &released.alone_bytes);
    return released;
}

void api_gc(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELEASE};
    struct gossip_released released;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("dry_run", &request.dry_run)) != 0)
            return;
        API_AWAIT(call, api_request_need(call, &request, NULL));
        released = api_gc_released(call);
        api_pack_uint(&call->result, "contents", released.contents);
        api_pack_uint(&call->result, "bytes", released.bytes);
        api_pack_uint(&call->result, "alone", released.alone_bytes);
        api_call_reply(call);
    }
}
