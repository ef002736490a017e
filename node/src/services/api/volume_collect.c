/* volume.gc: runs a round of garbage collection in a volume's bucket. */
#include "services/api/methods.h"

#include "gossip/bucket.h"

static void on_collected(struct api_call *call, void *context, int code, const uint8_t *result, size_t size)
{
    static const char *const KEYS[GOSSIP_BUCKET_COLLECTED_ITEMS] = {
        "retired_objects", "deleted_objects", "deleted_bytes", "repacked_bytes", "waiting_bytes"};
    struct replica_pack_reader reader;
    struct replica_buffer reply;
    size_t items;
    (void)context;
    if (!api_call_enter_answer(call, code, result, size, SIZE_MAX, &reader, &items))
        return;
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, GOSSIP_BUCKET_COLLECTED_ITEMS);
    for (size_t i = 0; i < GOSSIP_BUCKET_COLLECTED_ITEMS; i++) {
        uint64_t number = 0;
        replica_pack_read_uint(&reader, UINT64_MAX, &number);
        api_pack_uint(&reply, KEYS[i], number);
    }
    api_call_reply(call, &reply);
}

void api_volume_collect(struct api_call *call)
{
    static const struct gossip_bucket_request COLLECT = {.kind = GOSSIP_BUCKET_COLLECT};
    const struct gossip_volume *volume;
    if (api_params_get_volume(call, "name", &volume) == 0)
        api_request(call,
                    &(struct gossip_peer_request){
                        .kind = GOSSIP_PEER_BUCKET, .volume = volume->id, .bucket = &COLLECT},
                    on_collected, NULL);
}
