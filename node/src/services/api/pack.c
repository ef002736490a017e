/* Replies are maps: a key, then its value. */
#include "services/api/call.h"

void api_pack_key(struct replica_buffer *out, const char *key)
{
    replica_pack_cstr(out, key);
}

void api_pack_uint(struct replica_buffer *out, const char *key, uint64_t value)
{
    api_pack_key(out, key);
    replica_pack_uint(out, value);
}

void api_pack_int(struct replica_buffer *out, const char *key, int64_t value)
{
    api_pack_key(out, key);
    replica_pack_int(out, value);
}

void api_pack_bool(struct replica_buffer *out, const char *key, bool value)
{
    api_pack_key(out, key);
    replica_pack_bool(out, value);
}

void api_pack_cstr(struct replica_buffer *out, const char *key, const char *text)
{
    api_pack_key(out, key);
    replica_pack_cstr(out, text);
}

void api_pack_id(struct replica_buffer *out, const char *key, const struct replica_id *id)
{
    api_pack_key(out, key);
    replica_pack_id(out, id);
}

void api_pack_store_name(struct replica_buffer *out, const struct gossip_member *member,
                         const struct replica_id *store)
{
    char name[GOSSIP_NAME_MAX + 1];
    gossip_member_name(member, store, name);
    replica_pack_cstr(out, name);
}

void api_pack_copy(struct replica_buffer *out, struct replica_pack_reader *reader)
{
    size_t from = reader->offset;
    if (replica_pack_skip(reader) == 0)
        replica_buffer_append(out, reader->data + from, reader->offset - from);
    else
        replica_pack_nil(out);
}
