/* Which targets a lean replica omits, in the map and in op lists. */
#include "metadata/map/lean.h"

#include "replica/tag.h"

#include <string.h>

#define BYTES(text)                                                                                          \
    {                                                                                                        \
        text, sizeof(text) - 1                                                                               \
    }
#define BELOW(directory) BYTES("\x01" directory "\0"), BYTES("\x01" directory "/")

/* Prefixes of target-keys. The first is that of replica_tag_object. */
static const struct replica_path RANGES[] = {BYTES("\x00\x5f\x0c\x9a\xe1\xb7\xd3"),
                                             BELOW(REPLICA_TAG_PENDING), BELOW(REPLICA_TAG_TREES)};
#define RANGES_N (sizeof RANGES / sizeof RANGES[0])

/* Returns the size of the prefix that the target-key has, or 0. */
static size_t match_range(const uint8_t *target, size_t n)
{
    for (size_t i = 0; i < RANGES_N; i++)
        if (n >= RANGES[i].size && memcmp(target, RANGES[i].text, RANGES[i].size) == 0)
            return RANGES[i].size;
    return 0;
}

static void start_range(const struct replica_map *map, size_t i, struct map_key *ret_prefix)
{
    map_key_start(ret_prefix, 'e', &map->volume);
    map_key_append(ret_prefix, RANGES[i].text, RANGES[i].size);
}

bool replica_lean_omits(const struct replica_target_name *name)
{
    struct map_key key;
    if (!replica_tag_is_target(name))
        return false;
    key.size = 0;
    map_key_append_target(&key, name);
    return match_range(key.bytes, key.size) > 0;
}

bool lean_skip_trees(struct replica_scan *scan)
{
    const size_t n = match_range(scan->rest, scan->rest_n);
    struct map_key after;
    if (n == 0)
        return false;
    map_key_set(&after, scan->key, scan->prefix_n + n);
    after.bytes[after.size - 1]++;
    replica_scan_seek(scan, after.bytes, after.size);
    return true;
}

bool replica_lean_finds_trees(const struct replica_map *map)
{
    for (size_t i = 0; i < RANGES_N; i++) {
        struct map_key prefix;
        start_range(map, i, &prefix);
        struct replica_scan scan = MAP_SCAN(map->kv, prefix, 0);
        const bool is_found = replica_scan_next(&scan);
        if (replica_scan_end(&scan) != 0 || is_found)
            return true;
    }
    return false;
}

static int count_range(const struct replica_map *map, size_t i, uint64_t seq, struct replica_totals *totals)
{
    const size_t head = 1 + REPLICA_ID_SIZE;
    struct map_newest newest = {.found = {.size = 0}};
    struct replica_version version = {0};
    struct map_key prefix;
    start_range(map, i, &prefix);
    struct replica_scan scan = MAP_SCAN(map->kv, prefix, MAP_VERSION_SIZE);
    while (map_newest_next(&newest, &scan, seq)) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;
        scan.rv = map_key_parse_target(scan.key + head, scan.key_n - head - MAP_VERSION_SIZE, text, &name);
        if (scan.rv == 0)
            scan.rv = map_version_decode(scan.value, scan.value_n, &version);
        if (scan.rv == 0 && !version.tombstone)
            map_apply_count(totals, &name, &version.stamp, &version.entry, true);
    }
    replica_version_close(&version);
    return replica_scan_end(&scan);
}

int lean_count_trees(const struct replica_map *map, uint64_t seq, struct replica_totals *totals)
{
    struct replica_totals trees = {0};
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < RANGES_N; i++)
        rv = count_range(map, i, seq, &trees);
    totals->trees = trees.trees;
    return rv;
}

struct replica_totals replica_lean_totals(const struct replica_totals *totals)
{
    struct replica_totals lean = *totals;
    map_apply_subtract_trees(&lean);
    return lean;
}

struct stripping {
    struct replica_buffer *out;
    bool has_trees;
};

static int keep_op(void *context, const struct replica_op *op)
{
    struct stripping *stripping = context;
    if (replica_lean_omits(&(struct replica_target_name){op->target, op->path, op->object}))
        stripping->has_trees = true;
    else
        replica_op_pack(stripping->out, op);
    return stripping->out->failed || stripping->out->size > REPLICA_DELTA_INLINE_MAX;
}

bool replica_lean_strip_ops(const uint8_t *ops, size_t n, struct replica_buffer *out)
{
    struct stripping stripping = {.out = out};
    return replica_ops_each(ops, n, keep_op, &stripping) == 0 && stripping.has_trees;
}

void replica_lean_pack_delta(struct replica_buffer *out, const struct replica_delta *delta,
                             const struct replica_buffer *ops)
{
    struct replica_delta stripped = *delta;
    stripped.ops = ops->size > 0 ? ops->data : (const uint8_t *)"";
    stripped.ops_size = ops->size;
    stripped.carried_n = stripped.conditions_size = 0;
    replica_delta_pack(out, &stripped);
}
