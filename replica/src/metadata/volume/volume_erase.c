/* What is left of a volume that is gone for good. References begin with the content that they name, so each is found by its
 * version. Need records are left to their sweep (replica/need.h). */
#include "metadata/map/map.h"
#include "replica/error.h"
#include "replica/history.h"

#include <string.h>

#define RECORDS_MAX 300 /* looked at in one step */

static int erase_reference(const struct replica_map *map, const struct replica_scan *scan,
                           struct replica_kv_batch *pending)
{
    struct replica_version version = {0};
    const int rv = map_version_decode(scan->value, scan->value_n, &version);
    if (rv == 0 && scan->rest_n >= MAP_VERSION_SIZE)
        map_reference_forget(map, scan->key, scan->key_n, &version, pending);
    replica_version_close(&version);
    return rv == REPLICA_E_CORRUPT ? 0 : rv; /* whatever it was is gone */
}

int replica_volume_erase_map(struct replica_kv *kv, const struct replica_id *volume,
                             struct replica_buffer *position, size_t *reads, struct replica_kv_batch *map)
{
    const struct replica_map erased = {.kv = kv, .volume = *volume};
    size_t left = RECORDS_MAX;
    int rv = 0;
    for (const char *tag = "defghjmntx" /* ascending */; rv == 0 && *tag != '\0'; tag++) {
        struct map_key prefix;
        map_key_start(&prefix, *tag, volume);
        struct replica_scan scan =
            MAP_SCAN(kv, prefix, 0, .position = position, .left = &left, .reads = reads);
        while (replica_scan_next(&scan)) {
            if (*tag == 'e' || *tag == 'f')
                scan.rv = erase_reference(&erased, &scan, map);
            replica_kv_batch_delete(map, scan.key, scan.key_n);
        }
        rv = replica_scan_end(&scan);
    }
    return rv;
}

int replica_volume_erase_log(struct replica_kv *kv, const struct replica_id *volume,
                             struct replica_buffer *position, size_t *reads, struct replica_kv_batch *log)
{
    struct map_key prefix;
    size_t left = RECORDS_MAX;
    map_key_start(&prefix, 'v', volume);
    struct replica_scan records =
        MAP_SCAN(kv, prefix, 0, .position = position, .left = &left, .reads = reads);
    return replica_scan_delete(&records, log);
}
