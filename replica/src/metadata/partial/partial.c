/* The description of a partial layer, and the ranges that it has. */
#include "metadata/partial/partial.h"

#include <string.h>

static void code_layer(struct replica_codec *c, struct replica_partial *layer)
{
    replica_codec_begin(c);
    replica_codec_id(c, &layer->volume);
    replica_slice_code_snapshot(c, &layer->snapshot);
    replica_codec_uint(c, &layer->used, UINT64_MAX);
    replica_codec_end(c);
}

void replica_partial_save(const struct replica_partial *layer, struct replica_kv_batch *log)
{
    struct map_key key;
    layer_key(&layer->id, "a", 1, &key);
    REPLICA_RECORD_PUT(log, key.bytes, key.size, code_layer, layer);
    layer_key(&layer->id, LAYER_FENCE, 1, &key);
    replica_kv_batch_put(log, key.bytes, key.size, "", 0);
}

void replica_partial_drop(const struct replica_partial *layer, struct replica_kv_batch *log)
{
    struct map_key key;
    layer_key(&layer->id, "a", 1, &key);
    replica_kv_batch_delete(log, key.bytes, key.size);
}

int replica_partial_next(struct replica_kv *log, struct replica_partial *layer)
{
    struct replica_buffer value = {0};
    struct map_key key;
    int rv;
    while ((rv = replica_layer_next(log, &layer->id, &layer->id)) == 0) {
        layer_key(&layer->id, "a", 1, &key);
        rv = replica_kv_get(log, key.bytes, key.size, &value);
        if (rv != REPLICA_E_NOTFOUND)
            break;
    }
    if (rv == 0)
        rv = REPLICA_RECORD_DECODE(value.data, value.size, code_layer, layer);
    replica_buffer_close(&value);
    return rv;
}

int replica_partial_find_tree(struct replica_kv *log, const struct replica_map *map, uint64_t apply_seq,
                              const char *tag, const struct replica_id *tree, struct replica_id *ret_layer)
{
    struct replica_partial layer = {0};
    struct replica_slice_key gap;
    uint64_t purges_n;
    int rv = replica_map_children(map, PURGE_RECORDS, apply_seq, &purges_n);
    while (rv == 0 && (rv = replica_partial_next(log, &layer)) == 0)
        if (replica_id_equal(&layer.volume, &map->volume) && replica_id_equal(&layer.snapshot.tree, tree) &&
            strcmp(layer.snapshot.tag, tag) == 0 && layer.snapshot.purges_n >= purges_n &&
            (rv = replica_partial_find_gap(log, &layer.id, &gap)) == REPLICA_E_NOTFOUND) {
            *ret_layer = layer.id;
            return 0;
        }
    return rv;
}

/* Ranges */

static void range_key(const struct replica_id *layer, const struct replica_slice_key *end,
                      struct map_key *ret_key)
{
    layer_key(layer, "s", 1, ret_key);
    map_key_append(ret_key, end->bytes, end->size);
}

static int copy_key(const uint8_t *bytes, size_t n, struct replica_slice_key *ret_key)
{
    if (n == 0 || n > sizeof ret_key->bytes)
        return REPLICA_E_CORRUPT;
    memcpy(ret_key->bytes, bytes, n);
    ret_key->size = n;
    return 0;
}

int partial_find_range(struct replica_kv_cursor *cursor, const struct replica_id *layer,
                       const struct replica_slice_key *key, struct partial_range *ret_range)
{
    const size_t head = PARTIAL_HEAD + 1;
    const uint8_t *to, *from;
    size_t to_n, from_n;
    struct map_key after;
    range_key(layer, key, &after);
    map_key_append(&after, "", 1);
    replica_kv_cursor_seek(cursor, after.bytes, after.size);
    if (!replica_kv_cursor_within(cursor, after.bytes, head, 1, &to, &to_n))
        return REPLICA_E_UNAVAILABLE;
    replica_kv_cursor_value(cursor, &from, &from_n);
    if (replica_bytes_compare(from, from_n, key->bytes, key->size) > 0)
        return REPLICA_E_UNAVAILABLE;
    const int rv = copy_key(from, from_n, &ret_range->from);
    return rv != 0 ? rv : copy_key(to + head, to_n - head, &ret_range->to);
}

int partial_put_range(struct replica_kv *kv, const struct replica_id *layer, struct partial_range *range,
                      struct replica_kv_batch *log)
{
    struct replica_slice_key *from = &range->from, *to = &range->to;
    struct map_key key;
    range_key(layer, from, &key);
    struct replica_scan scan = MAP_SCAN_FROM(kv, key, PARTIAL_HEAD + 1, 1);
    while (replica_scan_next(&scan) &&
           replica_bytes_compare(scan.value, scan.value_n, to->bytes, to->size) <= 0) {
        if (replica_bytes_compare(scan.value, scan.value_n, from->bytes, from->size) < 0)
            scan.rv = copy_key(scan.value, scan.value_n, from);
        if (scan.rv == 0 && replica_bytes_compare(scan.rest, scan.rest_n, to->bytes, to->size) > 0)
            scan.rv = copy_key(scan.rest, scan.rest_n, to);
        replica_kv_batch_delete(log, scan.key, scan.key_n);
    }
    if (replica_scan_end(&scan) != 0)
        return scan.rv;
    range_key(layer, to, &key);
    replica_kv_batch_put(log, key.bytes, key.size, from->bytes, from->size);
    return 0;
}

static int look_up_range(struct replica_kv *log, const struct replica_id *layer,
                         const struct replica_slice_key *key, struct partial_range *ret_range)
{
    struct replica_kv_cursor *cursor;
    const int rv = replica_kv_cursor_open(log, &cursor);
    return rv != 0 ? rv : replica_kv_cursor_end(&cursor, partial_find_range(cursor, layer, key, ret_range));
}

int replica_partial_find_gap(struct replica_kv *log, const struct replica_id *layer,
                             struct replica_slice_key *ret_key)
{
    struct partial_range range = {.to = {1, {REPLICA_SLICE_COUNTS}}};
    const int rv = look_up_range(log, layer, &range.to, &range);
    if (rv != 0 && rv != REPLICA_E_UNAVAILABLE)
        return rv;
    *ret_key = range.to;
    return range.to.bytes[0] > REPLICA_SLICE_NAMES ? REPLICA_E_NOTFOUND : 0;
}
