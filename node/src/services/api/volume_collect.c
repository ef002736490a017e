/* volume.gc: runs a round of garbage collection in a volume's bucket. */
#include "services/api/methods.h"

#include "gossip/bucket.h"

static void reply_collected(struct api_call *call)
{
    static const char *const KEYS[GOSSIP_BUCKET_COLLECTED_ITEMS] = {
        "retired_objects", "deleted_objects", "deleted_bytes", "repacked_bytes", "waiting_bytes"};
    struct replica_pack_reader reader = api_call_enter_answer(call);
    for (size_t i = 0; i < GOSSIP_BUCKET_COLLECTED_ITEMS; i++) {
        uint64_t number = 0;
        replica_pack_read_uint(&reader, UINT64_MAX, &number);
        api_pack_uint(&call->result, KEYS[i], number);
    }
    api_call_reply(call);
}

void api_volume_collect(struct api_call *call)
{
    static const struct gossip_bucket_request COLLECT = {.kind = GOSSIP_BUCKET_COLLECT};
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_BUCKET, .volume = call->volume_id, .bucket = &COLLECT};
    API_TASK (call) {
        API_AWAIT(call, api_request_need(call, &request, NULL));
        reply_collected(call);
    }
}
