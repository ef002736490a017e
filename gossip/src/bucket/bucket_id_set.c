#include "bucket/bucket_id_set.h"

#include "replica/error.h"

void bucket_id_set_clear(struct bucket_id_set *set)
{
    replica_set_close(&set->set);
}

int bucket_id_set_add(struct bucket_id_set *set, const struct replica_id *id)
{
    if (bucket_id_set_has(set, id))
        return REPLICA_E_EXISTS;
    if (set->set.n == BUCKET_ID_SET_MAX)
        return REPLICA_E_TOOBIG;
    return REPLICA_SET_ADD(&set->set, struct replica_id, id) == NULL ? REPLICA_E_NOMEM : 0;
}

bool bucket_id_set_has(const struct bucket_id_set *set, const struct replica_id *id)
{
    return replica_set_find(&set->set, id) != NULL;
}

struct replica_id bucket_id_set_key(const struct replica_content_id *content)
{
    struct replica_id key;
    replica_u64_encode(content->length, key.bytes + REPLICA_ID_SIZE - 8);
    for (size_t i = 0; i < REPLICA_ID_SIZE; i++)
        key.bytes[i] = i < REPLICA_ID_SIZE - 8 ? content->root[i] : content->root[i] ^ key.bytes[i];
    return key;
}

const struct replica_id *bucket_id_set_find_object(const struct bucket_id_set *set,
                                                   const struct replica_location *location)
{
    const struct replica_prefix *prefix = &location->extent.prefix;
    for (uint32_t i = 0; i < prefix->n; i++)
        if (bucket_id_set_has(set, &prefix->parts[i].object))
            return &prefix->parts[i].object;
    return bucket_id_set_has(set, &location->object) ? &location->object : NULL;
}
