/* volume.gc: runs a round of garbage collection in a volume's bucket. */
#include "services/api/methods.h"

#include "gossip/bucket.h"

static void reply_collected(struct api_call *call)
{
    struct replica_pack_reader reader = {.data = call->answer, .size = call->answer_n};
    struct gossip_bucket_collected collected;
    (void)REPLICA_READ(&reader, gossip_bucket_collect_code, &collected);
    api_pack_uint(&call->result, "retired_objects", collected.retired_objects);
    api_pack_uint(&call->result, "deleted_objects", collected.deleted_objects);
    api_pack_uint(&call->result, "deleted_bytes", collected.deleted_bytes);
    api_pack_uint(&call->result, "repacked_bytes", collected.repacked_bytes);
    api_pack_uint(&call->result, "waiting_bytes", collected.waiting_bytes);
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
