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
    struct replica_version version = {0};
    if (position->size < prefix->size || memcmp(position->bytes, prefix->bytes, prefix->size) != 0)
        *position = *prefix;
    struct replica_scan records = MAP_SCAN_FROM(scan->kv, *position, prefix->size, MAP_VERSION_SIZE);
    position->size = 0;
    while (replica_scan_next(&records)) {
        const struct purge_item item = {records.key, records.value, records.key_n, records.value_n,
                                        .version = prefix->bytes[0] == 'x' ? NULL : &version};
        if (item.key_n > sizeof position->bytes)
            records.rv = REPLICA_E_CORRUPT;
        else if ((records.rv = max-- == 0 ? REPLICA_E_AGAIN : visit_record(scan, item)) != 0)
            map_key_set(position, item.key, item.key_n);
    }
    replica_version_close(&version);
    return replica_scan_end(&records);
}
