/* Every target's newest version, in bounded pieces: for whoever must hold what it names. */
#include "metadata/map/map.h"

#include "replica/error.h"
#include "replica/origin.h"

#include <assert.h>
#include <string.h>

/* Whether a removed object is shown, by a name that its remover had not seen. target: a target-key. */
static int is_linked(const struct replica_map *map, const uint8_t *target, size_t n, bool *ret_linked)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    int rv = map_key_parse_target(target, n, text, &name);
    return rv != 0 ? rv : map_show_has_link(map, &name.object, MAP_NOW, ret_linked);
}

static int visit_target(const struct replica_map *map, const uint8_t *target, size_t target_n,
                        const uint8_t *value, size_t n, replica_map_walk_fn visit, void *context)
{
    struct replica_version version;
    bool shown = true;
    int rv;
    replica_version_init(&version);
    rv = map_version_decode(value, n, &version);
    if (rv == 0 && version.entry.kind == REPLICA_KIND_FILE &&
        version.entry.blob.kind == REPLICA_BLOB_CONTENT && version.entry.blob.content.length > 0 &&
        !replica_origin_is_entry(&version.entry)) {
        rv = version.tombstone ? is_linked(map, target, target_n, &shown) : 0;
        if (rv == 0 && shown)
            rv = visit(context, &version.entry.blob.content);
    }
    replica_version_close(&version);
    return rv;
}

int replica_map_walk(const struct replica_map *map, struct replica_buffer *position, size_t max,
                     size_t *reads, replica_map_walk_fn visit, void *context)
{
    struct map_key prefix, next;
    assert(max > 0); /* else no call comes any further */
    map_key_start(&prefix, 'e', &map->volume);
    struct replica_scan scan = MAP_SCAN(map->kv, prefix, MAP_VERSION_SIZE, .from = position->data,
                                        .from_n = position->size, .left = &max, .reads = reads);
    while (replica_scan_next(&scan) && scan.key_n <= sizeof next.bytes) {
        map_key_set(&next, scan.key, scan.key_n - MAP_VERSION_SIZE);
        map_key_append(&next, "\x01", 1); /* versions go on with 00 and their place, the newest first */
        scan.rv = visit_target(map, scan.rest, scan.rest_n - MAP_VERSION_SIZE, scan.value, scan.value_n,
                               visit, context);
        if (scan.rv != 0)
            return replica_scan_end(&scan);
        replica_buffer_clear(position);
        scan.rv = replica_buffer_append(position, next.bytes, next.size);
        replica_scan_seek(&scan, next.bytes, next.size);
    }
    ++*reads; /* the last seek */
    return replica_scan_end(&scan);
}
