/* Every target's newest version, in bounded pieces: for whoever must hold what it names. */
#include "metadata/map/map.h"

#include "replica/error.h"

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
        version.entry.blob.kind == REPLICA_BLOB_CONTENT && version.entry.blob.content.length > 0) {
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
    struct replica_kv_cursor *cursor;
    struct map_key prefix;
    int rv = replica_kv_cursor_open(map->kv, &cursor);
    assert(max > 0); /* else no call comes any further */
    if (rv != 0)
        return rv;
    map_key_start(&prefix, 'e', &map->volume);
    if (position->size == 0)
        replica_kv_cursor_seek(cursor, prefix.bytes, prefix.size);
    else
        replica_kv_cursor_seek(cursor, position->data, position->size);
    for (size_t i = 0; rv == 0 && replica_kv_cursor_valid(cursor); i++) {
        const uint8_t *key, *value;
        size_t n, value_n;
        struct map_key next = {.size = 0};
        (*reads)++;
        replica_kv_cursor_key(cursor, &key, &n);
        if (n < prefix.size + MAP_VERSION_SIZE || n > sizeof next.bytes ||
            memcmp(key, prefix.bytes, prefix.size) != 0)
            break;
        if (i == max) {
            rv = REPLICA_E_AGAIN;
            break;
        }
        map_key_append(&next, key,
                       n - MAP_VERSION_SIZE); /* versions go on with 00 and their place, the newest first */
        map_key_append(&next, "\x01", 1);
        replica_kv_cursor_value(cursor, &value, &value_n);
        rv = visit_target(map, key + prefix.size, n - prefix.size - MAP_VERSION_SIZE, value, value_n, visit,
                          context);
        if (rv != 0)
            break;
        replica_buffer_clear(position);
        rv = replica_buffer_append(position, next.bytes, next.size);
        replica_kv_cursor_seek(cursor, next.bytes, next.size);
    }
    return replica_kv_cursor_end(&cursor, rv);
}
