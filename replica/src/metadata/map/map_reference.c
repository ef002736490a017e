/* From a content to the versions that name it. Each kept version that does has a record `r`, whose key begins
 * with the content: so whether one may go, and who has it, takes one seek. */
#include "metadata/map/map.h"

#include "replica/error.h"
#include "replica/tag_store.h"

#include <assert.h>
#include <string.h>

/* The key by which a content finds the version that names it. False: that version names no content. */
static bool reference_key(const struct replica_map *map, const uint8_t *target, size_t n,
                          const struct replica_version *version, struct map_key *ret_key)
{
    const struct replica_entry *entry = &version->entry;
    uint8_t content[REPLICA_CONTENT_ID_SIZE], bytes[REPLICA_STAMP_SIZE];
    if (entry->kind != REPLICA_KIND_FILE || entry->blob.kind != REPLICA_BLOB_CONTENT)
        return false;
    replica_content_id_encode(&entry->blob.content, content);
    replica_stamp_encode(&version->stamp, bytes);
    ret_key->size = 0;
    map_key_append(ret_key, "r", 1);
    map_key_append(ret_key, content, sizeof content);
    map_key_append(ret_key, map->volume.bytes, sizeof map->volume.bytes);
    map_key_append(ret_key, target, n);
    map_key_append(ret_key, "", 1);
    map_key_append(ret_key, bytes, sizeof bytes);
    if (version->tombstone) { /* the removal of an object may keep a newer entry than it had */
        replica_stamp_encode(&version->base, bytes);
        map_key_append(ret_key, bytes, sizeof bytes);
    }
    return true;
}

void map_reference_put(const struct replica_map *map, const struct replica_apply *apply,
                       const struct replica_op *op, const struct replica_target_name *name,
                       struct replica_kv_batch *pending)
{
    const struct replica_version version = {
        .stamp = apply->stamp, .base = op->base, .tombstone = op->tombstone, .entry = op->entry};
    struct map_key target = {.size = 0}, key;
    map_key_append_target(&target, name);
    if (reference_key(map, target.bytes, target.size, &version, &key))
        replica_kv_batch_put(pending, key.bytes, key.size, "", 0);
}

void map_reference_forget(const struct replica_map *map, const uint8_t *key, size_t n,
                          const struct replica_version *version, struct replica_kv_batch *pending)
{
    const size_t head = 1 + REPLICA_ID_SIZE;
    struct map_key reference;
    assert(n >= head + MAP_VERSION_SIZE);
    if (reference_key(map, key + head, n - head - MAP_VERSION_SIZE, version, &reference))
        replica_kv_batch_delete(pending, reference.bytes, reference.size);
}

int map_reference_is_kept(const struct replica_map *map, const uint8_t *key, size_t n,
                          const struct replica_version *version, bool *ret_is_kept)
{
    const size_t head = 1 + REPLICA_ID_SIZE;
    struct map_key reference;
    assert(n >= head + MAP_VERSION_SIZE);
    *ret_is_kept = false;
    return reference_key(map, key + head, n - head - MAP_VERSION_SIZE, version, &reference)
               ? map_key_exists(map, &reference, ret_is_kept)
               : 0;
}

int map_reference_exists(struct replica_kv *kv, char prefix, const struct replica_id *volume,
                         const struct replica_content_id *content, bool *ret_exists)
{
    uint8_t key[1 + REPLICA_CONTENT_ID_SIZE + REPLICA_ID_SIZE] = {(uint8_t)prefix};
    size_t n = 1 + REPLICA_CONTENT_ID_SIZE;
    replica_content_id_encode(content, key + 1);
    if (volume != NULL) {
        memcpy(key + n, volume->bytes, REPLICA_ID_SIZE);
        n += REPLICA_ID_SIZE;
    }
    return replica_kv_has_prefix(kv, key, n, ret_exists);
}

int replica_map_refers(struct replica_kv *kv, const struct replica_id *volume,
                       const struct replica_content_id *content, bool *ret_refers)
{
    return map_reference_exists(kv, 'r', volume, content, ret_refers);
}

/* Where a target-key ends that other bytes follow; 0: nowhere. */
static size_t target_size(const uint8_t *target, size_t n)
{
    const uint8_t *end;
    if (n > 1 + REPLICA_ID_SIZE && target[0] == 0)
        return 1 + REPLICA_ID_SIZE;
    end = n > 1 ? memchr(target + 1, 0, n - 1) : NULL; /* behind the parent; then behind the name */
    if (end != NULL)
        end = memchr(end + 1, 0, n - (size_t)(end + 1 - target));
    return end == NULL ? 0 : (size_t)(end - target);
}

int map_reference_each(const struct replica_map *map, const struct replica_content_id *content,
                       int (*visit)(void *context, struct replica_path path), void *context)
{
    uint8_t prefix[1 + REPLICA_CONTENT_ID_SIZE + REPLICA_ID_SIZE + 1] = {'r'}, before[MAP_TARGET_MAX];
    struct replica_scan scan = REPLICA_SCAN(map->kv, prefix, sizeof prefix);
    size_t before_n = 0;
    replica_content_id_encode(content, prefix + 1);
    memcpy(prefix + 1 + REPLICA_CONTENT_ID_SIZE, map->volume.bytes, REPLICA_ID_SIZE);
    prefix[sizeof prefix - 1] = 1; /* paths, not objects */
    while (replica_scan_next(&scan)) {
        const uint8_t *target = scan.rest - 1;
        const size_t n = target_size(target, scan.rest_n + 1);
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;
        if (n == 0 || n > sizeof before) {
            scan.rv = REPLICA_E_CORRUPT;
        } else if (n != before_n || memcmp(before, target, n) != 0) {
            before_n = n;
            memcpy(before, target, n);
            scan.rv = map_key_parse_target(target, n, text, &name);
            if (scan.rv == 0)
                scan.rv = visit(context, name.path);
        }
    }
    return replica_scan_end(&scan);
}

#define TAG_NAMES_MAX 32 /* paths in tags that are passed over in search of an ordinary one */

struct naming {
    const struct replica_map *map;
    char *text;
    size_t n;
};

static int copy_name(void *context, struct replica_path path)
{
    struct naming *naming = context;
    assert(path.size <= REPLICA_PATH_MAX);
    memcpy(naming->text, path.text, path.size);
    naming->text[path.size] = '\0';
    return 1;
}

static int take_name(void *context, struct replica_path path)
{
    struct naming *naming = context;
    const int rv = replica_tag_store_each_name(naming->map, MAP_NOW, path, copy_name, naming);
    return rv < 0 ? rv : ++naming->n > TAG_NAMES_MAX || !replica_tag_is_reserved(path);
}

int replica_map_reference_any_name(const struct replica_map *map, const struct replica_content_id *content,
                                   char *ret_text)
{
    struct naming naming = {.map = map, .text = ret_text};
    const int rv = map_reference_each(map, content, take_name, &naming);
    return rv < 0 ? rv : naming.n > 0 ? 0 : REPLICA_E_NOTFOUND;
}

int map_reference_owners(struct replica_kv *kv, char prefix, const struct replica_content_id *content,
                         int (*visit)(void *context, const struct replica_id *owner), void *context)
{
    uint8_t seek[1 + REPLICA_CONTENT_ID_SIZE + REPLICA_ID_SIZE + 1] = {(uint8_t)prefix};
    const size_t head = 1 + REPLICA_CONTENT_ID_SIZE;
    struct replica_scan scan = REPLICA_SCAN(kv, seek, head, .rest_min = REPLICA_ID_SIZE);
    replica_content_id_encode(content, seek + 1);
    seek[head + REPLICA_ID_SIZE] = 0xff; /* past every target-key: they begin with 00 or 01 */
    while (replica_scan_next(&scan)) {
        struct replica_id owner;
        memcpy(owner.bytes, scan.rest, REPLICA_ID_SIZE);
        scan.rv = visit(context, &owner);
        memcpy(seek + head, owner.bytes, REPLICA_ID_SIZE);
        replica_scan_seek(&scan, seek, sizeof seek);
    }
    return replica_scan_end(&scan);
}

int replica_map_reference_volumes(struct replica_kv *kv, const struct replica_content_id *content,
                                  int (*visit)(void *context, const struct replica_id *volume), void *context)
{
    return map_reference_owners(kv, 'r', content, visit, context);
}

/* The names of a content */

struct names {
    const struct replica_map *map;
    uint64_t seq;
    const struct replica_content_id *content;
    replica_map_name_fn visit;
    void *context;
};

static int visit_link(void *context, const struct replica_target_name *name)
{
    const struct names *names = context;
    return replica_tag_store_each_name(names->map, names->seq, name->path, names->visit, names->context);
}

/* Whether the newest version of a target has these bytes; then its names are visited. */
static int visit_target(struct names *names, const struct replica_target_name *name)
{
    struct replica_version version;
    bool has;
    int rv;
    replica_version_init(&version);
    rv = replica_map_get(names->map, name, names->seq, &version);
    has = rv == 0 && version.entry.kind == REPLICA_KIND_FILE &&
          version.entry.blob.kind == REPLICA_BLOB_CONTENT &&
          replica_content_id_equal(&version.entry.blob.content, names->content);
    if (has && name->target == REPLICA_TARGET_OBJECT)
        rv = map_show_each_link(names->map, &name->object, names->seq, visit_link, names);
    else if (has && !version.tombstone)
        rv = visit_link(names, name);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* position and left: as a scan has them, for targets; both may be NULL. */
static int visit_targets(struct replica_kv *kv, char prefix, struct names *names,
                         struct replica_buffer *position, size_t *left)
{
    struct map_key at;
    uint8_t id[REPLICA_CONTENT_ID_SIZE];
    replica_content_id_encode(names->content, id);
    map_key_set(&at, &prefix, 1);
    map_key_append(&at, id, sizeof id);
    map_key_append(&at, names->map->volume.bytes, REPLICA_ID_SIZE);
    struct replica_scan scan = MAP_SCAN(kv, at, 0, .position = position, .left = left);
    while (replica_scan_next(&scan)) {
        const size_t n = target_size(scan.rest, scan.rest_n);
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;
        scan.rv = n == 0 || n > MAP_TARGET_MAX ? REPLICA_E_CORRUPT
                                               : map_key_parse_target(scan.rest, n, text, &name);
        if (scan.rv != 0)
            break;
        map_key_set(&at, scan.key, scan.prefix_n + n);
        map_key_append(&at, "\x01", 1); /* behind all versions of that target: they go on with 00 */
        scan.rv = visit_target(names, &name);
        replica_scan_seek(&scan, at.bytes, at.size);
    }
    return replica_scan_end(&scan);
}

int map_reference_names_at(struct replica_kv *kv, char prefix, const struct replica_map *map, uint64_t seq,
                           const struct replica_content_id *content, replica_map_name_fn visit, void *context)
{
    struct names names = {.map = map, .seq = seq, .content = content, .visit = visit, .context = context};
    return visit_targets(kv, prefix, &names, NULL, NULL);
}

int replica_map_reference_current_names(const struct replica_map *map,
                                        const struct replica_content_id *content, replica_map_name_fn visit,
                                        void *context)
{
    return map_reference_names_at(map->kv, 'r', map, MAP_NOW, content, visit, context);
}

static int stop_at_name(void *context, struct replica_path path)
{
    (void)context;
    (void)path;
    return 1;
}

int map_reference_search(const struct replica_map *map, const struct replica_content_id *content,
                         struct replica_buffer *position, size_t *targets_left, bool *ret_is_current)
{
    struct names names = {.map = map, .seq = MAP_NOW, .content = content, .visit = stop_at_name};
    const int rv = visit_targets(map->kv, 'r', &names, position, targets_left);
    *ret_is_current = rv > 0;
    return rv > 0 ? 0 : rv;
}

int map_reference_is_current(const struct replica_map *map, const struct replica_content_id *content,
                             bool *ret_is_current)
{
    return map_reference_search(map, content, NULL, NULL, ret_is_current);
}
