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

/* Removes one record of the map if it belongs to what is cleared. Keys of versions, counts and times end with their
 * place in the order, inverted. */
static int clear_record(const struct replica_volume *volume, const struct replica_scan *scan,
                        struct replica_kv_batch *map)
{
    int rv = 0;
    if (scan->rest_n < MAP_VERSION_SIZE || ~map_key_number(scan) < volume->image_seq)
        return 0;
    if (scan->key[0] == 'e')
        rv = forget_reference(volume, scan->key, scan->key_n, scan->value, scan->value_n, map);
    replica_kv_batch_delete(map, scan->key, scan->key_n);
    return rv;
}

int replica_image_clear(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *map)
{
    struct replica_buffer *at = &volume->clearing;
    struct map_key prefix;
    size_t left = RECORDS_MAX;
    assert(volume->image_seq != 0);
    for (const char *tag = "dent" /* ascending */; *tag != '\0'; tag++) {
        map_key_start(&prefix, *tag, &volume->state.id);
        struct replica_scan scan =
            MAP_SCAN(volume->map.kv, prefix, 0, .position = at, .left = &left, .reads = reads);
        while (replica_scan_next(&scan))
            scan.rv = clear_record(volume, &scan, map);
        if (replica_scan_end(&scan) != 0)
            return scan.rv;
    }
    replica_buffer_close(at);
    replica_volume_mark_map(volume, volume->image_seq - 1, map);
    return 0;
}

void replica_image_drop(struct replica_volume *volume, struct replica_kv_batch *log)
{
    struct replica_log_key key = replica_log_key_image(&volume->state.id);
    replica_kv_batch_delete(log, key.bytes, key.size);
    volume->image_seq = 0;
}
