/* Giving up an image: what it has written into the map so far lies at its own place in the order, behind all
 * that is shown, and goes from there. Only once that is durable the log says that none has begun. */
#include "versions/image/image.h"

#include "replica/error.h"

#include <assert.h>
#include <string.h>

#define RECORDS_MAX 500 /* of the map, looked at in one step */

/* A version that is removed takes its reference to a content with it. */
static int forget_reference(const struct replica_volume *volume, const uint8_t *key, size_t n,
                            const uint8_t *value, size_t value_n, struct replica_kv_batch *map)
{
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = map_version_decode(value, value_n, &version);
    if (rv == 0)
        map_reference_forget(&volume->map, key, n, &version, map);
    replica_version_close(&version);
    return rv;
}

/* Removes one record of the map if it belongs to what is cleared. Keys of versions and counts end with their
 * place in the order, inverted. */
static int clear_record(const struct replica_volume *volume, struct replica_kv_cursor *cursor,
                        const uint8_t *key, size_t n, struct replica_kv_batch *map)
{
    const size_t head = 1 + REPLICA_ID_SIZE;
    const uint8_t *value;
    size_t value_n;
    int rv = 0;
    if (n < head + MAP_VERSION_SIZE || ~replica_u64_decode(key + n - 8) < volume->image_seq)
        return 0;
    replica_kv_cursor_value(cursor, &value, &value_n);
    if (key[0] == 'e')
        rv = forget_reference(volume, key, n, value, value_n, map);
    replica_kv_batch_delete(map, key, n);
    return rv;
}

int replica_image_clear(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *map)
{
    static const char PREFIXES[] = {'d', 'e', 'n'}; /* in order */
    struct replica_kv_cursor *cursor;
    size_t left = RECORDS_MAX;
    int rv = replica_kv_cursor_open(volume->map.kv, &cursor);
    assert(volume->image_seq != 0);
    if (rv != 0)
        return rv;
    for (size_t i = 0; i < sizeof PREFIXES && rv == 0 && left > 0; i++) {
        struct map_key prefix;
        const uint8_t *key;
        size_t n;
        map_key_start(&prefix, PREFIXES[i], &volume->state.id);
        if (volume->clearing.size > 0 && volume->clearing.bytes[0] > (uint8_t)PREFIXES[i])
            continue;
        if (volume->clearing.size == 0 || volume->clearing.bytes[0] != (uint8_t)PREFIXES[i])
            volume->clearing = prefix;
        for (replica_kv_cursor_seek(cursor, volume->clearing.bytes, volume->clearing.size);
             rv == 0 && left > 0 && replica_kv_cursor_within(cursor, prefix.bytes, prefix.size, 0, &key, &n);
             replica_kv_cursor_next(cursor), left--) {
            rv = clear_record(volume, cursor, key, n, map);
            volume->clearing.size = 0;
            map_key_append(&volume->clearing, key, n);
        }
    }
    *reads += RECORDS_MAX - left;
    rv = replica_kv_cursor_end(&cursor, rv);
    if (rv != 0)
        return rv;
    if (left == 0)
        return REPLICA_E_AGAIN;
    volume->clearing.size = 0;
    replica_volume_mark_map(volume, volume->image_seq - 1, map);
    return 0;
}

void replica_image_drop(struct replica_volume *volume, struct replica_kv_batch *log)
{
    struct replica_log_key key = replica_log_key_image(&volume->state.id);
    replica_kv_batch_delete(log, key.bytes, key.size);
    volume->image_seq = 0;
}
