/* The parts of an image that carry the times of directories (replica/map_time.h). Release 0.7 refuses their items, so they follow
 * the part that calls itself the last one. A taker that knows them learns from the image's description that it has to go on. */
#include "versions/image/image.h"

#include "replica/error.h"
#include "replica/map_time.h"

#include <assert.h>

bool image_times_exist(const struct replica_volume *volume)
{
    struct map_key prefix;
    bool exists = false;

    /* After an error, giving the parts fails too. */
    map_key_start(&prefix, 't', &volume->state.id);
    return replica_kv_has_prefix(volume->map.kv, prefix.bytes, prefix.size, &exists) != 0 || exists;
}

/* Adds the directory of the scan's record, unless all its times are newer than apply_seq, and skips its other records. */
static int give_directory(const struct replica_volume *volume, uint64_t apply_seq, struct replica_scan *scan,
                          struct image_part *part)
{
    struct replica_directory_time time;
    struct replica_buffer value = {0};
    struct replica_path dir;
    struct map_key next;

    int rv = map_time_parse_key(scan->key, scan->key_n, &dir);
    if (rv == 0)
        rv = replica_map_time_get(&volume->map, dir, apply_seq, &time);
    if (rv != 0)
        return rv;

    if (time.order != 0) {
        REPLICA_ENCODE(&value, replica_op_code_time, &time);
        image_give_add(part, &(struct image_item){.kind = POSITION_TIMES,
                                                  .suffix = (const uint8_t *)dir.text,
                                                  .suffix_n = dir.size,
                                                  .value = value.data,
                                                  .value_n = value.size});
        part->items.failed |= value.failed;
        replica_buffer_close(&value);
    }

    /* The keys of this directory go on with 00. */
    map_key_set(&next, scan->key, 1 + REPLICA_ID_SIZE + dir.size);
    map_key_append(&next, "\x01", 1);
    replica_scan_seek(scan, next.bytes, next.size);
    return image_give_go_on(part, POSITION_TIMES, next.bytes + 1 + REPLICA_ID_SIZE, dir.size + 1);
}

int image_times_give(const struct replica_volume *volume, uint64_t apply_seq, const uint8_t *from,
                     size_t from_n, struct image_part *part, size_t *reads)
{
    size_t left = REPLICA_IMAGE_PART_ITEMS / 2; /* Each directory takes three seeks. */
    struct map_key first;

    map_key_start(&first, 't', &volume->state.id);
    map_key_append(&first, from, from_n);
    struct replica_scan scan = MAP_SCAN_FROM(volume->map.kv, first, 1 + REPLICA_ID_SIZE, MAP_VERSION_SIZE,
                                             .left = &left, .reads = reads);
    while (replica_scan_next(&scan)) {
        if (image_give_is_full(part))
            scan.rv = REPLICA_E_AGAIN;
        else
            scan.rv = give_directory(volume, apply_seq, &scan, part);
    }
    return replica_scan_end(&scan);
}

int image_times_take(const struct replica_volume *volume, const struct image_item *item, bool replaces,
                     struct replica_kv_batch *map)
{
    const struct replica_path dir = {(const char *)item->suffix, item->suffix_n};
    struct replica_directory_time time;
    assert(item->kind == POSITION_TIMES);
    assert(volume->image_seq != 0);

    if (!replica_path_is_canonical(dir.text, dir.size) ||
        REPLICA_DECODE(item->value, item->value_n, replica_op_code_time, &time) != 0)
        return REPLICA_E_MALFORMED;
    if (!replaces)
        return map_time_raise(&volume->map, dir, MAP_TIME_OF_ENTRY, volume->image_seq, time, map);

    /* The history that is given up may have later times, from either source. */
    map_time_put(&volume->map, dir, MAP_TIME_OF_ENTRY, volume->image_seq, time, map);
    map_time_put(&volume->map, dir, MAP_TIME_OF_NAMES, volume->image_seq, time, map);
    return 0;
}
