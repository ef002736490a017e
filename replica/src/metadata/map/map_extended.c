#include "replica/map_extended.h"

#include "metadata/map/map.h"

#define KEY_HEAD (1 + REPLICA_ID_SIZE)

static void make_mark_key(const struct replica_map *map, const struct replica_target_name *name, uint64_t seq,
                          struct map_key *ret_key)
{
    map_key_start(ret_key, 'g', &map->volume);
    map_key_append_target(ret_key, name);
    map_key_append_inverted(ret_key, seq);
}

static void make_queue_key(const struct map_key *mark, uint64_t replaced_seq, struct map_key *ret_key)
{
    uint8_t seq[8];
    replica_u64_encode(replaced_seq, seq);
    map_key_set(ret_key, mark->bytes, KEY_HEAD);
    ret_key->bytes[0] = 'h';
    map_key_append(ret_key, seq, sizeof seq);
    map_key_append(ret_key, mark->bytes + KEY_HEAD, mark->size - KEY_HEAD - MAP_VERSION_SIZE);
}

static bool has_content(bool is_removed, const struct replica_entry *entry)
{
    return !is_removed && entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_CONTENT;
}

bool map_extended_put(const struct replica_map *map, const struct replica_apply *apply,
                      const struct replica_op *op, const struct replica_version *before,
                      struct replica_kv_batch *pending)
{
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    struct map_key mark, queued;
    if (!op->extends || !has_content(op->tombstone, &op->entry) ||
        !has_content(before->tombstone, &before->entry) || op->entry.size <= before->entry.size ||
        replica_stamp_compare(&op->base, &before->stamp) != 0)
        return false;
    make_mark_key(map, &name, before->apply_seq, &mark);
    make_queue_key(&mark, apply->apply_seq, &queued);
    replica_kv_batch_put(pending, mark.bytes, mark.size, "", 0);
    replica_kv_batch_put(pending, queued.bytes, queued.size, "", 0);
    return true;
}

static void mark_key_of(const uint8_t *key, size_t n, struct map_key *ret_key)
{
    map_key_set(ret_key, key, n);
    ret_key->bytes[0] = 'g';
}

int map_extended_is(const struct replica_map *map, const uint8_t *key, size_t n, bool *ret_is)
{
    struct map_key mark;
    mark_key_of(key, n, &mark);
    return map_key_exists(map, &mark, ret_is);
}

void map_extended_forget(const uint8_t *key, size_t n, uint64_t replaced_seq,
                         struct replica_kv_batch *pending)
{
    struct map_key mark, queued;
    mark_key_of(key, n, &mark);
    make_queue_key(&mark, replaced_seq, &queued);
    replica_kv_batch_delete(pending, mark.bytes, mark.size);
    replica_kv_batch_delete(pending, queued.bytes, queued.size);
}

int replica_map_extended_any(const struct replica_map *map, bool *ret_any)
{
    struct map_key prefix;
    map_key_start(&prefix, 'g', &map->volume);
    return replica_kv_has_prefix(map->kv, prefix.bytes, prefix.size, ret_any);
}

/* The queue */

/* Moves *seq to the version before it. Errors: NOTFOUND (there is none, or it has no content). */
static int step_back(const struct replica_map *map, const struct replica_target_name *name, uint64_t *seq,
                     struct replica_content_id *ret_content)
{
    struct replica_version version;
    replica_version_init(&version);
    int rv = replica_map_get(map, name, *seq - 1, &version);
    if (rv == 0 && !has_content(version.tombstone, &version.entry))
        rv = REPLICA_E_NOTFOUND;
    *seq = version.apply_seq;
    *ret_content = version.entry.blob.content;
    replica_version_close(&version);
    return rv;
}

/* Versions that differ only in their attributes have no mark, and are passed over. */
static int list_earlier(const struct replica_map *map, const struct replica_target_name *name, uint64_t seq,
                        struct replica_extended *extended)
{
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < REPLICA_EXTENDED_EARLIER_MAX; i++) {
        struct map_key mark;
        bool is_extended = false;
        rv = step_back(map, name, &seq, &extended->earlier[extended->earlier_n]);
        make_mark_key(map, name, seq, &mark);
        if (rv == 0)
            rv = map_key_exists(map, &mark, &is_extended);
        extended->earlier_n += is_extended;
    }
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A content that is current under another name is skipped, so that it stays whole for its readers. */
static int visit_queued(const struct replica_map *map, const struct replica_scan *record,
                        replica_extended_fn *visit, void *context)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_extended extended = {.earlier_n = 0};
    struct replica_target_name name;
    uint64_t seq = replica_u64_decode(record->rest);
    bool is_current = false;
    int rv = map_key_parse_target(record->rest + sizeof seq, record->rest_n - sizeof seq, text, &name);
    if (rv == 0)
        rv = step_back(map, &name, &seq, &extended.content);
    if (rv == 0)
        rv = map_reference_is_current(map, &extended.content, &is_current);
    if (rv == 0)
        rv = list_earlier(map, &name, seq, &extended);
    if (rv != 0 || is_current)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    return visit(context, &extended);
}

int replica_map_extended_take(const struct replica_map *map, uint64_t apply_seq, size_t max,
                              replica_extended_fn *visit, void *context)
{
    struct replica_kv_batch taken;
    struct map_key prefix;
    replica_kv_batch_init(&taken);
    map_key_start(&prefix, 'h', &map->volume);
    struct replica_scan scan = MAP_SCAN(map->kv, prefix, sizeof apply_seq + 1);
    while (replica_scan_next(&scan) && replica_u64_decode(scan.rest) <= apply_seq) {
        const int rv = taken.count == max ? REPLICA_E_AGAIN : visit_queued(map, &scan, visit, context);
        if (rv == 0)
            replica_kv_batch_delete(&taken, scan.key, scan.key_n);
        scan.rv = rv == REPLICA_E_BUSY ? 0 : rv;
    }
    const int scanned = replica_scan_end(&scan),
              written = taken.count == 0 ? 0 : replica_kv_write(map->kv, &taken);
    replica_kv_batch_close(&taken);
    return written != 0 ? written : scanned;
}
