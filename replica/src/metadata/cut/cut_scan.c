/* Scans a map target by target. Most targets have one version and cost no seek. */
#include "metadata/cut/cut.h"

#include "replica/error.h"
#include "replica/tag.h"

#include <string.h>

static void seek(struct cut_scan *scan, const void *target, size_t n, const void *tail, size_t tail_n)
{
    struct map_key key;
    map_key_set(&key, scan->prefix.bytes, scan->prefix.size);
    map_key_append(&key, target, n);
    map_key_append(&key, tail, tail_n);
    replica_scan_seek(&scan->records, key.bytes, key.size);
    replica_scan_next(&scan->records);
    scan->seeks++;
}

/* The keys of a target's versions continue with 00, so 01 sorts after all of them. */
static void seek_after(struct cut_scan *scan, const uint8_t *target, size_t n)
{
    seek(scan, target, n, "\x01", n > 0);
}

static bool is_at_item(const struct cut_scan *scan)
{
    const struct map_key *target = &scan->item.target;
    return scan->records.key != NULL &&
           replica_bytes_compare(scan->records.rest, scan->records.rest_n - MAP_VERSION_SIZE, target->bytes,
                                 target->size) == 0;
}

/* Tags can hold many times the entries of the volume's own tree, so one seek passes over all of them. */
static void skip_tag_trees(struct cut_scan *scan)
{
    static const char TREES[] = "\x01" REPLICA_TAG_TREES "/";
    if (scan->records.key != NULL && scan->records.rest_n - MAP_VERSION_SIZE >= sizeof TREES - 1 &&
        memcmp(scan->records.rest, TREES, sizeof TREES - 1) == 0)
        seek(scan, TREES, sizeof TREES - 2, "0" /* the byte after the slash */, 1);
}

int cut_scan_open(struct cut_scan *scan, const struct replica_map *map, uint64_t seq, const uint8_t *after,
                  size_t n)
{
    map_key_start(&scan->prefix, 'e', &map->volume);
    scan->records = (struct replica_scan)MAP_SCAN(map->kv, scan->prefix, MAP_VERSION_SIZE);
    scan->seq = seq;
    scan->seeks = 0;
    replica_version_init(&scan->item.version);
    seek_after(scan, after, n);
    return scan->records.rv;
}

/* Reads the version that the current target had at scan->seq, and moves to the next target. */
static int read_version(struct cut_scan *scan)
{
    struct cut_item *item = &scan->item;
    if (~map_key_number(&scan->records) > scan->seq) {
        struct map_key place = {.size = 0};
        map_key_append_inverted(&place, scan->seq);
        seek(scan, item->target.bytes, item->target.size, place.bytes, place.size);
    }
    scan->has_version = is_at_item(scan);
    if (!scan->has_version)
        return 0;
    item->version.apply_seq = ~map_key_number(&scan->records);
    const int rv = map_version_decode(scan->records.value, scan->records.value_n, &item->version);
    if (replica_scan_next(&scan->records) && is_at_item(scan))
        seek_after(scan, item->target.bytes, item->target.size);
    return rv;
}

int cut_scan_next(struct cut_scan *scan)
{
    struct cut_item *item = &scan->item;
    skip_tag_trees(scan);
    if (scan->records.key == NULL)
        return REPLICA_E_NOTFOUND;
    const size_t n = scan->records.rest_n - MAP_VERSION_SIZE;
    if (n > REPLICA_CUT_POSITION_MAX ||
        map_key_parse_target(scan->records.rest, n, item->text, &item->name) != 0)
        return REPLICA_E_CORRUPT;
    map_key_set(&item->target, scan->records.rest, n);
    return read_version(scan);
}

int cut_scan_close(struct cut_scan *scan, int rv)
{
    replica_version_close(&scan->item.version);
    return replica_scan_end(&scan->records) != 0 ? scan->records.rv : rv;
}
