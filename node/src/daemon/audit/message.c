#include "daemon/audit/message.h"

#include "replica/codec.h"

static void code_message(struct replica_codec *c, struct audit_message *message)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &message->seq, AUDIT_SEQ_MAX);
    replica_codec_id(c, &message->store);
    replica_codec_bin(c, &message->bytes, &message->size, SIZE_MAX);
    replica_codec_end(c);
}

void audit_message_pack(const struct audit_message *message, struct replica_buffer *out)
{
    REPLICA_ENCODE(out, code_message, message);
}

static bool has_one_map(const struct audit_message *message)
{
    struct replica_pack_reader reader;
    replica_pack_reader_init(&reader, message->bytes, message->size);
    return replica_pack_peek(&reader) == REPLICA_PACK_MAP && replica_pack_skip(&reader) == 0 &&
           replica_pack_reader_finish(&reader) == 0;
}

bool audit_message_read(uint8_t type, const uint8_t *payload, size_t n, struct audit_message *ret_message)
{
    struct audit_message message = {.type = type};
    struct replica_pack_reader reader = {.data = payload, .size = n};
    if (REPLICA_READ(&reader, code_message, &message) != 0 || type < AUDIT_MESSAGE_HEAD ||
        type > AUDIT_MESSAGE_NODES ||
        (type == AUDIT_MESSAGE_HEAD && (message.seq == 0 || message.size != REPLICA_HASH_SIZE)) ||
        ((type == AUDIT_MESSAGE_HEADS || type == AUDIT_MESSAGE_NODES) && !has_one_map(&message)))
        return false;
    *ret_message = message;
    return true;
}
