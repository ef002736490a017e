/* A resumable scan over the records that hold entries: `e` and `f` of the map, `z` of layers, and `x` of overlays. */
#include "versions/purge/purge.h"

static int visit_record(const struct purge_scan *scan, struct purge_item item)
{
    const size_t head = scan->prefix.bytes[0] == 'z' ? 2 * PURGE_KEY_HEAD : PURGE_KEY_HEAD;
    char text[REPLICA_PATH_MAX + 1];
    int rv = map_key_parse_target(item.key + head, item.key_n - head - MAP_VERSION_SIZE, text, &item.name);
    item.number = ~replica_u64_decode(item.key + item.key_n - 8);
    if (rv == 0 && item.version != NULL) {
        rv = map_version_decode(item.value, item.value_n, item.version);
        item.version->apply_seq = item.number;
    }
    return rv != 0 ? rv : scan->visit(scan->context, &item);
}

int purge_scan_some(const struct purge_scan *scan, struct map_key *position, size_t max)
{
    const struct map_key *prefix = &scan->prefix;
    struct replica_version version;
    struct purge_item item = {.version = prefix->bytes[0] == 'x' ? NULL : &version};
    struct replica_kv_cursor *cursor;
    int rv = replica_kv_cursor_open(scan->kv, &cursor);
    if (rv != 0)
        return rv;
    if (position->size < prefix->size || memcmp(position->bytes, prefix->bytes, prefix->size) != 0)
        *position = *prefix;
    replica_version_init(&version);
    replica_kv_cursor_seek(cursor, position->bytes, position->size);
    position->size = 0;
    while (rv == 0 && replica_kv_cursor_within(cursor, prefix->bytes, prefix->size, MAP_VERSION_SIZE,
                                               &item.key, &item.key_n)) {
        replica_kv_cursor_value(cursor, &item.value, &item.value_n);
        if (item.key_n > sizeof position->bytes)
            rv = REPLICA_E_CORRUPT;
        else if ((rv = max-- == 0 ? REPLICA_E_AGAIN : visit_record(scan, item)) != 0)
            map_key_append(position, item.key, item.key_n);
        else
            replica_kv_cursor_next(cursor);
    }
    replica_version_close(&version);
    return replica_kv_cursor_end(&cursor, rv);
}
