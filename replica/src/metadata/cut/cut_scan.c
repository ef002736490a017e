/* Scans a map target by target. Most targets have one version and cost no seek. */
#include "metadata/cut/cut.h"

#include "replica/error.h"
#include "replica/tag.h"

#include <string.h>

#define HEAD (1 + REPLICA_ID_SIZE) /* The prefix of a key, and the volume. */

static void seek(struct cut_scan *scan, const void *target, size_t n, const void *tail, size_t tail_n)
{
    struct map_key key;
    map_key_start(&key, 'e', &scan->map->volume);
    map_key_append(&key, target, n);
    map_key_append(&key, tail, tail_n);
    replica_kv_cursor_seek(scan->cursor, key.bytes, key.size);
    scan->seeks++;
}

/* The keys of a target's versions continue with 00, so 01 sorts after all of them. */
static void seek_after(struct cut_scan *scan, const uint8_t *target, size_t n)
{
    seek(scan, target, n, "\x01", n > 0);
}

/* Returns false at the end of the volume's versions. */
static bool get_target(const struct cut_scan *scan, const uint8_t **ret_target, size_t *ret_n,
                       uint64_t *ret_seq)
{
    struct map_key prefix;
    const uint8_t *key;
    size_t n;
    map_key_start(&prefix, 'e', &scan->map->volume);
    if (!replica_kv_cursor_within(scan->cursor, prefix.bytes, HEAD, MAP_VERSION_SIZE, &key, &n))
        return false;
    *ret_target = key + HEAD;
    *ret_n = n - HEAD - MAP_VERSION_SIZE;
    *ret_seq = ~replica_u64_decode(key + n - 8);
    return true;
}

static bool is_at_item(const struct cut_scan *scan, uint64_t *ret_seq)
{
    const uint8_t *target;
    size_t n;
    return get_target(scan, &target, &n, ret_seq) && n == scan->item.target.size &&
           memcmp(target, scan->item.target.bytes, n) == 0;
}

/* Tags can hold many times the entries of the volume's own tree, so one seek passes over all of them. */
static void skip_tag_trees(struct cut_scan *scan)
{
    static const char TREES[] = "\x01" REPLICA_TAG_TREES "/";
    const uint8_t *target;
    uint64_t seq;
    size_t n;
    if (get_target(scan, &target, &n, &seq) && n >= sizeof TREES - 1 &&
        memcmp(target, TREES, sizeof TREES - 1) == 0)
        seek(scan, TREES, sizeof TREES - 2, "0" /* the byte after the slash */, 1);
}

int cut_scan_open(struct cut_scan *scan, const struct replica_map *map, uint64_t seq, const uint8_t *after,
                  size_t n)
{
    const int rv = replica_kv_cursor_open(map->kv, &scan->cursor);
    if (rv != 0)
        return rv;
    scan->map = map;
    scan->seq = seq;
    scan->seeks = 0;
    replica_version_init(&scan->item.version);
    seek_after(scan, after, n);
    return 0;
}

/* Reads the version that the current target had at scan->seq, and leaves the cursor at the next target. */
static int read_version(struct cut_scan *scan, uint64_t seq)
{
    struct cut_item *item = &scan->item;
    const uint8_t *value;
    size_t n;
    int rv;
    if (seq > scan->seq) {
        struct map_key place = {.size = 0};
        map_key_append_inverted(&place, scan->seq);
        seek(scan, item->target.bytes, item->target.size, place.bytes, place.size);
    }
    scan->has_version = is_at_item(scan, &item->version.apply_seq);
    if (!scan->has_version)
        return 0;
    replica_kv_cursor_value(scan->cursor, &value, &n);
    rv = map_version_decode(value, n, &item->version);
    replica_kv_cursor_next(scan->cursor);
    if (is_at_item(scan, &seq))
        seek_after(scan, item->target.bytes, item->target.size);
    return rv;
}

int cut_scan_next(struct cut_scan *scan)
{
    struct cut_item *item = &scan->item;
    const uint8_t *target;
    uint64_t seq;
    size_t n;
    skip_tag_trees(scan);
    if (!get_target(scan, &target, &n, &seq))
        return REPLICA_E_NOTFOUND;
    if (n > REPLICA_CUT_POSITION_MAX || map_key_parse_target(target, n, item->text, &item->name) != 0)
        return REPLICA_E_CORRUPT;
    item->target.size = 0;
    map_key_append(&item->target, target, n);
    return read_version(scan, seq);
}

int cut_scan_close(struct cut_scan *scan, int rv)
{
    replica_version_close(&scan->item.version);
    return replica_kv_cursor_end(&scan->cursor, rv);
}
