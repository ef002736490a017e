/* What is left of a volume that is gone for good. References, and what commits need, begin with the content
 * that they name. A reference is found by its version; the others are few, so all of them are looked at. */
#include "metadata/map/map.h"
#include "replica/error.h"
#include "replica/history.h"

#include <string.h>

#define RECORDS_MAX 300 /* looked at in one step */

struct erasing {
    struct replica_map map;
    struct replica_kv_cursor *cursor;
    struct replica_buffer *position; /* the record looked at last */
    struct replica_kv_batch *pending;
    size_t left;
};

typedef int (*erase_fn)(struct erasing *erasing, const uint8_t *key, size_t n);

static int go_to(struct replica_buffer *position, const void *key, size_t n)
{
    replica_buffer_clear(position);
    return replica_buffer_append(position, key, n);
}

/* All records under a prefix. A position beyond it says that an earlier pass has erased them. */
static int erase_prefix(struct erasing *erasing, const void *prefix, size_t prefix_n, erase_fn erase)
{
    struct replica_buffer *position = erasing->position;
    int order = position->size < prefix_n ? -1 : memcmp(position->data, prefix, prefix_n);
    const uint8_t *key;
    size_t n;
    int rv = order < 0 ? go_to(position, prefix, prefix_n) : 0;
    if (rv != 0 || order > 0)
        return rv;
    replica_kv_cursor_seek(erasing->cursor, position->data, position->size);
    for (; rv == 0 && replica_kv_cursor_within(erasing->cursor, prefix, prefix_n, 0, &key, &n);
         replica_kv_cursor_next(erasing->cursor)) {
        if (erasing->left == 0)
            return REPLICA_E_AGAIN;
        erasing->left--;
        rv = erase(erasing, key, n);
        if (rv == 0)
            rv = go_to(position, key, n);
    }
    return rv;
}

static int erase_record(struct erasing *erasing, const uint8_t *key, size_t n)
{
    replica_kv_batch_delete(erasing->pending, key, n);
    return 0;
}

static int erase_version(struct erasing *erasing, const uint8_t *key, size_t n)
{
    const size_t head = 1 + REPLICA_ID_SIZE;
    struct replica_version version;
    const uint8_t *value;
    size_t value_n;
    int rv;
    replica_version_init(&version);
    replica_kv_cursor_value(erasing->cursor, &value, &value_n);
    rv = map_version_decode(value, value_n, &version);
    if (rv == 0 && n >= head + MAP_VERSION_SIZE)
        map_reference_forget(&erasing->map, key, n, &version, erasing->pending);
    replica_version_close(&version);
    replica_kv_batch_delete(erasing->pending, key, n);
    return rv == REPLICA_E_CORRUPT ? 0 : rv; /* whatever it was is gone */
}

static int erase_need(struct erasing *erasing, const uint8_t *key, size_t n)
{
    const size_t head = 1 + REPLICA_CONTENT_ID_SIZE;
    if (n >= head + REPLICA_ID_SIZE && memcmp(key + head, erasing->map.volume.bytes, REPLICA_ID_SIZE) == 0)
        replica_kv_batch_delete(erasing->pending, key, n);
    return 0;
}

static int erase_begin(struct erasing *erasing, struct replica_kv *kv, const struct replica_id *volume,
                       struct replica_buffer *position, struct replica_kv_batch *pending)
{
    *erasing = (struct erasing){
        .map = {.kv = kv, .volume = *volume}, .position = position, .pending = pending, .left = RECORDS_MAX};
    return replica_kv_cursor_open(kv, &erasing->cursor);
}

int replica_volume_erase_map(struct replica_kv *kv, const struct replica_id *volume,
                             struct replica_buffer *position, size_t *reads, struct replica_kv_batch *map)
{
    static const struct {
        char tag;
        erase_fn erase;
    } RECORDS[] = {{'d', erase_record}, {'e', erase_version}, {'f', erase_version}, {'j', erase_record},
                   {'m', erase_record}, {'n', erase_record},  {'x', erase_record}}; /* in order */
    struct erasing erasing;
    int rv = erase_begin(&erasing, kv, volume, position, map);
    if (rv != 0)
        return rv;
    for (size_t i = 0; i < sizeof RECORDS / sizeof RECORDS[0] && rv == 0; i++) {
        struct map_key prefix;
        map_key_start(&prefix, RECORDS[i].tag, volume);
        rv = erase_prefix(&erasing, prefix.bytes, prefix.size, RECORDS[i].erase);
    }
    *reads += RECORDS_MAX - erasing.left;
    return replica_kv_cursor_end(&erasing.cursor, rv);
}

int replica_volume_erase_log(struct replica_kv *kv, const struct replica_id *volume,
                             struct replica_buffer *position, size_t *reads, struct replica_kv_batch *log)
{
    uint8_t prefix[1 + REPLICA_ID_SIZE] = {'v'};
    struct erasing erasing;
    int rv = erase_begin(&erasing, kv, volume, position, log);
    if (rv != 0)
        return rv;
    memcpy(prefix + 1, volume->bytes, REPLICA_ID_SIZE);
    rv = erase_prefix(&erasing, "q", 1, erase_need);
    if (rv == 0)
        rv = erase_prefix(&erasing, prefix, sizeof prefix, erase_record);
    *reads += RECORDS_MAX - erasing.left;
    return replica_kv_cursor_end(&erasing.cursor, rv);
}
