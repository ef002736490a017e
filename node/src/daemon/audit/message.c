#include "daemon/audit/message.h"

#include "replica/pack.h"

#define FIELDS 3 /* A later version may add more. */

void audit_message_pack(const struct audit_message *message, struct replica_buffer *out)
{
    replica_pack_array(out, FIELDS);
    replica_pack_uint(out, message->seq);
    replica_pack_id(out, &message->store);
    replica_pack_bin(out, message->bytes, message->size);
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
    struct replica_pack_reader reader;
    size_t fields;
    replica_pack_reader_init(&reader, payload, n);
    replica_pack_read_array(&reader, n, &fields);
    replica_pack_read_uint(&reader, AUDIT_SEQ_MAX, &message.seq);
    replica_pack_read_id(&reader, &message.store);
    replica_pack_read_bin(&reader, n, &message.bytes, &message.size);
    if (reader.failed || fields < FIELDS || type < AUDIT_MESSAGE_HEAD || type > AUDIT_MESSAGE_NODES ||
        (type == AUDIT_MESSAGE_HEAD && (message.seq == 0 || message.size != REPLICA_HASH_SIZE)) ||
        ((type == AUDIT_MESSAGE_HEADS || type == AUDIT_MESSAGE_NODES) && !has_one_map(&message)))
        return false;
    *ret_message = message;
    return true;
}
