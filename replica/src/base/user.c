#include "replica/user.h"

#include <string.h>

#define USER_ITEMS 2

struct replica_user replica_user_make(uint32_t uid, const char *name, size_t name_size)
{
    struct replica_user user = {.is_known = true, .uid = uid};
    bool is_valid = name_size > 0 && name_size <= REPLICA_USER_NAME_MAX;
    for (size_t i = 0; i < name_size && is_valid; i++)
        is_valid = name[i] > ' ' && name[i] <= '~';
    if (is_valid)
        memcpy(user.name, name, name_size);
    return user;
}

void replica_user_pack(struct replica_buffer *out, const struct replica_user *user)
{
    if (!user->is_known) {
        replica_pack_nil(out);
        return;
    }
    replica_pack_array(out, USER_ITEMS);
    replica_pack_uint(out, user->uid);
    replica_pack_cstr(out, user->name);
}

struct replica_user replica_user_read(struct replica_pack_reader *reader)
{
    struct replica_pack_reader item = *reader;
    size_t items, name_size;
    const char *name;
    uint64_t uid;
    replica_pack_skip(reader);
    replica_pack_read_array(&item, SIZE_MAX, &items);
    replica_pack_read_uint(&item, UINT32_MAX, &uid);
    replica_pack_read_str(&item, SIZE_MAX, &name, &name_size);
    if (item.failed || items < USER_ITEMS)
        return (struct replica_user){.is_known = false};
    return replica_user_make((uint32_t)uid, name, name_size);
}

void replica_user_code(struct replica_codec *c, struct replica_user *user)
{
    if (replica_codec_count(c, 1))
        *user = replica_user_read(c->reader);
    else
        replica_user_pack(c->out, user);
}
