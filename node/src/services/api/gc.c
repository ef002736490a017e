/* node.gc: lets go of contents that this node need not hold. */
#include "services/api/methods.h"

void api_gc(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELEASE};
    struct gossip_released released;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("dry_run", &request.dry_run)) != 0)
            return;
        API_AWAIT(call, api_request_need(call, &request, NULL));
        released = API_ANSWER(call, struct gossip_released);
        api_pack_uint(&call->result, "contents", released.contents);
        api_pack_uint(&call->result, "bytes", released.bytes);
        api_pack_uint(&call->result, "alone", released.alone_bytes);
        api_call_reply(call);
    }
}
