#include "bucket/check/bucket_id_set.h"

#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

#define CAPACITY_MIN 64

void bucket_id_set_clear(struct bucket_id_set *set)
{
    free(set->slots);
    *set = (struct bucket_id_set){.slots = NULL};
}

static struct replica_id *find_slot(const struct bucket_id_set *set, const struct replica_id *id)
{
    size_t at;
    memcpy(&at, id->bytes, sizeof at);
    for (;; at++) {
        struct replica_id *slot = &set->slots[at & (set->capacity - 1)];
        if (replica_id_is_zero(slot) || replica_id_equal(slot, id))
            return slot;
    }
}

static int double_capacity(struct bucket_id_set *set)
{
    struct bucket_id_set larger = *set;
    larger.capacity = set->capacity == 0 ? CAPACITY_MIN : 2 * set->capacity;
    larger.slots = calloc(larger.capacity, sizeof *larger.slots);
    if (larger.slots == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < set->capacity; i++)
        if (!replica_id_is_zero(&set->slots[i]))
            *find_slot(&larger, &set->slots[i]) = set->slots[i];
    free(set->slots);
    *set = larger;
    return 0;
}

int bucket_id_set_add(struct bucket_id_set *set, const struct replica_id *id)
{
    if (bucket_id_set_has(set, id))
        return REPLICA_E_EXISTS;
    if (set->n == BUCKET_ID_SET_MAX)
        return REPLICA_E_TOOBIG;
    if (2 * set->n >= set->capacity && double_capacity(set) != 0)
        return REPLICA_E_NOMEM;
    *find_slot(set, id) = *id;
    set->has_zero = set->has_zero || replica_id_is_zero(id);
    set->n++;
    return 0;
}

bool bucket_id_set_has(const struct bucket_id_set *set, const struct replica_id *id)
{
    return replica_id_is_zero(id) ? set->has_zero : set->n > 0 && !replica_id_is_zero(find_slot(set, id));
}

struct replica_id bucket_id_set_key(const struct replica_content_id *content)
{
    struct replica_id key;
    replica_u64_encode(content->length, key.bytes + REPLICA_ID_SIZE - 8);
    for (size_t i = 0; i < REPLICA_ID_SIZE; i++)
        key.bytes[i] = i < REPLICA_ID_SIZE - 8 ? content->root[i] : content->root[i] ^ key.bytes[i];
    return key;
}
