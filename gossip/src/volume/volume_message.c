#include "volume/volume_message.h"

int volume_message_open(const struct gossip_message *message, size_t fields_min, size_t fields_max,
                        struct replica_pack_reader *ret_reader, struct replica_id *ret_volume)
{
    size_t n;
    replica_pack_reader_init(ret_reader, message->payload, message->size);
    replica_pack_read_array(ret_reader, fields_max, &n);
    replica_pack_read_id(ret_reader, ret_volume);
    return ret_reader->failed || n < fields_min ? REPLICA_E_MALFORMED : 0;
}

void volume_message_begin(struct replica_codec *c, struct replica_id *volume)
{
    replica_codec_begin_up_to(c, VOLUME_MESSAGE_FIELDS_MAX);
    replica_codec_id(c, volume);
}

void volume_message_send(struct gossip_update *update, const struct replica_id *stores, gossip_seat_set which,
                         enum gossip_module module, uint8_t type, struct replica_buffer *payload,
                         bool durable)
{
    for (size_t i = 0; which >> i != 0; i++)
        if (which >> i & 1)
            gossip_update_send(update, &stores[i], module, type, payload, durable);
    replica_buffer_close(payload);
}
