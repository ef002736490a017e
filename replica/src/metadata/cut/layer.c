/* The keys of layers, their references, and erasing them. */
#include "metadata/cut/layer.h"

#include "replica/error.h"
#include "replica/origin.h"

#include <string.h>

#define HEAD        (1 + REPLICA_ID_SIZE) /* A prefix and an id: of a view in the log, of a volume in the map. */
#define RECORDS_MAX 300                   /* Records that are erased in one step. */

void layer_key(const struct replica_id *view, const void *map_key, size_t n, struct map_key *ret_key)
{
    map_key_start(ret_key, 'z', view);
    map_key_append(ret_key, map_key, n);
}

bool layer_reference_key(const struct replica_id *view, const uint8_t *key, size_t n,
                         const struct replica_version *version, struct map_key *ret_key)
{
    uint8_t content[REPLICA_CONTENT_ID_SIZE];
    if (version->entry.kind != REPLICA_KIND_FILE || version->entry.blob.kind != REPLICA_BLOB_CONTENT)
        return false;
    replica_content_id_encode(&version->entry.blob.content, content);
    ret_key->size = 0;
    map_key_append(ret_key, "Z", 1);
    map_key_append(ret_key, content, sizeof content);
    map_key_append(ret_key, key + 1, n - 1 - 8); /* without the prefix and the place */
    map_key_append(ret_key, view->bytes, sizeof view->bytes);
    return true;
}

int replica_layer_refers(struct replica_kv *log, const struct replica_id *volume,
                         const struct replica_content_id *content, bool *ret_refers)
{
    return map_reference_exists(log, 'Z', volume, content, ret_refers);
}

int replica_layer_each_volume(struct replica_kv *log, const struct replica_content_id *content,
                              int (*visit)(void *context, const struct replica_id *volume), void *context)
{
    return map_reference_owners(log, 'Z', content, visit, context);
}

/* reference: the key of a record Z, from its volume on. Returns 1 if its version has the content's object. */
static int read_origin(struct replica_kv *log, const uint8_t *reference, size_t n,
                       const struct replica_content_id *content, struct replica_origin_object *ret_object)
{
    struct replica_version version = {0};
    struct replica_id volume, view;
    struct map_key key;
    if (n > 2 * REPLICA_ID_SIZE + MAP_TARGET_MAX + 1)
        return REPLICA_E_CORRUPT;
    memcpy(volume.bytes, reference, REPLICA_ID_SIZE);
    memcpy(view.bytes, reference + n - REPLICA_ID_SIZE, REPLICA_ID_SIZE);
    layer_key(&view, "e", 1, &key);
    map_key_append(&key, reference, n - REPLICA_ID_SIZE);
    struct replica_scan scan = MAP_SCAN(log, key, 0);
    while (replica_scan_next(&scan))
        if ((scan.rv = map_version_decode(scan.value, scan.value_n, &version)) == 0)
            scan.rv = replica_origin_object_of(&volume, &version.entry, ret_object) &&
                      replica_content_id_equal(&version.entry.blob.content, content);
    replica_version_close(&version);
    return replica_scan_end(&scan);
}

int replica_layer_find_origin(struct replica_kv *log, const struct replica_id *volume,
                              const struct replica_content_id *content,
                              struct replica_origin_object *ret_object)
{
    uint8_t prefix[1 + REPLICA_CONTENT_ID_SIZE + REPLICA_ID_SIZE] = {'Z'};
    replica_content_id_encode(content, prefix + 1);
    memcpy(prefix + 1 + REPLICA_CONTENT_ID_SIZE, volume->bytes, REPLICA_ID_SIZE);
    struct replica_scan scan = REPLICA_SCAN(log, prefix, sizeof prefix, .rest_min = REPLICA_ID_SIZE);
    while (replica_scan_next(&scan))
        scan.rv =
            read_origin(log, scan.rest - REPLICA_ID_SIZE, scan.rest_n + REPLICA_ID_SIZE, content, ret_object);
    const int rv = replica_scan_end(&scan);
    return rv > 0 ? 0 : rv == 0 ? REPLICA_E_NOTFOUND : rv;
}

int replica_layer_next(struct replica_kv *log, const struct replica_id *after, struct replica_id *ret_view)
{
    struct map_key first;
    layer_key(after, LAYER_FENCE LAYER_FENCE, 2, &first);
    struct replica_scan scan = MAP_SCAN_FROM(log, first, 1, REPLICA_ID_SIZE);
    return replica_scan_first(&scan, ret_view->bytes);
}

static int erase_reference(const struct replica_id *view, const struct replica_scan *scan,
                           struct replica_kv_batch *log)
{
    struct replica_version version = {0};
    struct map_key reference;
    int rv;
    if (scan->rest[0] != 'e' || scan->rest_n < HEAD + MAP_VERSION_SIZE ||
        scan->rest_n > HEAD + MAP_TARGET_MAX + MAP_VERSION_SIZE)
        return 0;
    rv = map_version_decode(scan->value, scan->value_n, &version);
    if (rv == 0 && layer_reference_key(view, scan->rest, scan->rest_n, &version, &reference))
        replica_kv_batch_delete(log, reference.bytes, reference.size);
    replica_version_close(&version);
    return rv;
}

int replica_layer_erase(struct replica_kv *kv, const struct replica_id *view, struct replica_buffer *position,
                        size_t *reads, struct replica_kv_batch *log)
{
    struct map_key prefix;
    size_t left = RECORDS_MAX;
    layer_key(view, "", 0, &prefix);
    struct replica_scan scan = MAP_SCAN(kv, prefix, 1, .position = position, .left = &left, .reads = reads);
    while (replica_scan_next(&scan)) {
        scan.rv = erase_reference(view, &scan, log);
        replica_kv_batch_delete(log, scan.key, scan.key_n);
    }
    if (scan.rv == 0)
        replica_buffer_clear(position);
    return replica_scan_end(&scan);
}
