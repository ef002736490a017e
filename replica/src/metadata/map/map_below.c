/* What lives below a path. Names of one directory lie together, and so do those that are deeper; how many
 * live names a directory has is kept beside them, so that most questions need not look at names at all. */
#include "metadata/map/map.h"

#include "replica/error.h"
#include "replica/tag.h"

#include <string.h>

/* A removed one has its last entry as long as a name leads to it. */
static int object_is_shown(const struct replica_map *map, const struct replica_id *object, uint64_t seq,
                           bool *ret_shown)
{
    struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = *object};
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_map_get(map, &name, seq, &version);
    *ret_shown = rv == 0 && version.entry.kind != 0;
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Visits the targets under a prefix that are live at seq; EXHAUSTED after that many keys. */
#define EXHAUSTED 2
static int visit_live(const struct replica_map *map, const struct map_key *prefix, uint64_t seq,
                      size_t keys_max, map_live_fn visit, void *context)
{
    const size_t head = 1 + REPLICA_ID_SIZE;
    struct map_newest newest = {.found = {.size = 0}};
    struct replica_version version = {0};
    struct replica_scan scan = MAP_SCAN(map->kv, *prefix, MAP_VERSION_SIZE, .left = &keys_max);
    while (map_newest_next(&newest, &scan, seq)) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;
        int rv = map_version_decode(scan.value, scan.value_n, &version);
        bool live = rv == 0 && !version.tombstone;
        if (live && version.entry.kind == REPLICA_KIND_LINK)
            rv = object_is_shown(map, &version.entry.object, seq, &live);
        if (rv == 0 && live)
            rv = map_key_parse_target(scan.key + head, scan.key_n - head - MAP_VERSION_SIZE, text, &name);
        scan.rv = rv == 0 && live ? visit(context, &name) : rv;
    }
    replica_version_close(&version);
    if (scan.rv == REPLICA_E_AGAIN && keys_max == 0)
        scan.rv = EXHAUSTED;
    return replica_scan_end(&scan);
}

/* The names of a directory, or (end '/') all that is deeper. */
static void below_prefix(const struct replica_map *map, struct replica_path path, char end,
                         struct map_key *ret_prefix)
{
    map_key_start(ret_prefix, 'e', &map->volume);
    map_key_append(ret_prefix, "\x01", 1);
    map_key_append(ret_prefix, path.text, path.size);
    map_key_append(ret_prefix, &end, 1);
}

int map_below_knows(const struct replica_map *map, struct replica_path dir, bool *ret_knows)
{
    struct map_key prefix;
    int rv;
    below_prefix(map, dir, '\0', &prefix);
    rv = replica_kv_has_prefix(map->kv, prefix.bytes, prefix.size, ret_knows);
    if (rv != 0 || *ret_knows)
        return rv;
    below_prefix(map, dir, '/', &prefix);
    prefix.size -= dir.size == 0; /* all is deeper than the root */
    return replica_kv_has_prefix(map->kv, prefix.bytes, prefix.size, ret_knows);
}

int map_below_each(const struct replica_map *map, struct replica_path path, uint64_t seq, map_live_fn visit,
                   void *context)
{
    static const char ends[2] = {'\0', '/'}; /* children, then what is deeper */
    int rv = 0;
    for (size_t i = 0; i < 2 && rv == 0; i++) {
        struct map_key prefix;
        below_prefix(map, path, ends[i], &prefix);
        rv = visit_live(map, &prefix, seq, SIZE_MAX, visit, context);
    }
    return rv;
}

static int found_one(void *context, const struct replica_target_name *name)
{
    (void)context;
    (void)name;
    return 1;
}

/* Keys of one directory that are looked through for a live name where its count says that there is one. Only
 * if all live names are links of objects that are gone is there none after all: beyond this, the count is
 * believed. */
#define HAS_KEYS_MAX 1000

/* What is counted is there, unless it is a name of an object that is gone. */
static int check_counted(const struct replica_map *map, struct replica_path dir, uint64_t seq, bool *ret_has)
{
    struct map_key prefix;
    int rv;
    below_prefix(map, dir, '\0', &prefix);
    rv = visit_live(map, &prefix, seq, HAS_KEYS_MAX, found_one, NULL);
    *ret_has = rv > 0;
    return rv > 0 ? 0 : rv;
}

/* The next directory below path that ever had names, by its counts: a walk over them takes as many steps as
 * there are directories, however many names they have. at: where the walk goes on; prefix, as begin_deeper
 * makes it, at first. ret_dir points into it. */
static bool next_deeper(struct replica_kv_cursor *cursor, const struct map_key *prefix, struct map_key *at,
                        struct replica_path *ret_dir)
{
    const size_t head = 1 + REPLICA_ID_SIZE;
    const uint8_t *key;
    size_t n;
    replica_kv_cursor_seek(cursor, at->bytes, at->size);
    if (!replica_kv_cursor_within(cursor, prefix->bytes, prefix->size, MAP_VERSION_SIZE, &key, &n) ||
        n > sizeof at->bytes)
        return false;
    at->size = 0;
    map_key_append(at, key, n - MAP_VERSION_SIZE);
    *ret_dir = (struct replica_path){(const char *)at->bytes + head, at->size - head};
    map_key_append(at, "\x01", 1); /* behind all its counts: they go on with 00 */
    return true;
}

static struct map_key begin_deeper(const struct replica_map *map, struct replica_path path)
{
    struct map_key prefix;
    map_key_start(&prefix, 'd', &map->volume);
    map_key_append(&prefix, path.text, path.size);
    map_key_append(&prefix, "/", 1);
    return prefix;
}

static int has_live(const struct replica_map *map, struct replica_kv_cursor *cursor, struct replica_path dir,
                    uint64_t seq, bool *ret_has)
{
    uint64_t count;
    const int rv = map_apply_children_at(map, cursor, dir, seq, &count);
    *ret_has = false;
    return rv == 0 && count > 0 ? check_counted(map, dir, seq, ret_has) : rv;
}

/* at: as for next_deeper. AGAIN: *subdirectories_left is used up. */
static int has_below(const struct replica_map *map, struct replica_kv_cursor *cursor,
                     struct replica_path path, uint64_t seq, struct map_key *at, size_t *subdirectories_left,
                     bool *ret_has)
{
    const struct map_key prefix = begin_deeper(map, path);
    struct replica_path dir;
    int rv = has_live(map, cursor, path, seq, ret_has);
    if (at->size == 0)
        *at = prefix;
    for (; rv == 0 && !*ret_has; --*subdirectories_left) {
        if (*subdirectories_left == 0)
            return REPLICA_E_AGAIN;
        if (!next_deeper(cursor, &prefix, at, &dir))
            break;
        rv = has_live(map, cursor, dir, seq, ret_has);
    }
    return rv;
}

int map_below_has(const struct replica_map *map, struct replica_kv_cursor *cursor, struct replica_path path,
                  uint64_t seq, bool *ret_has)
{
    struct map_key at;
    at.size = 0;
    return has_below(map, cursor, path, seq, &at, &(size_t){SIZE_MAX}, ret_has);
}

int map_below_search(const struct replica_map *map, struct replica_path path, uint64_t seq,
                     struct replica_buffer *position, size_t *subdirectories_left, bool *ret_has)
{
    struct replica_kv_cursor *cursor;
    struct map_key at = {.size = 0};
    int rv = replica_kv_cursor_open(map->kv, &cursor);
    if (rv != 0)
        return rv;
    if (position->size > 0)
        map_key_append(&at, position->data, position->size);
    rv = replica_kv_cursor_end(&cursor, has_below(map, cursor, path, seq, &at, subdirectories_left, ret_has));
    replica_buffer_close(position);
    if (rv == REPLICA_E_AGAIN && replica_buffer_append(position, at.bytes, at.size) != 0)
        return REPLICA_E_NOMEM;
    return rv;
}

int map_below_count(const struct replica_map *map, struct replica_path path, uint64_t seq, uint64_t max,
                    uint64_t *n)
{
    struct map_key prefix = begin_deeper(map, path), at = prefix;
    struct replica_kv_cursor *cursor;
    struct replica_path dir;
    uint64_t count;
    int rv = replica_kv_cursor_open(map->kv, &cursor);
    if (rv != 0)
        return rv;
    rv = map_apply_children_at(map, cursor, path, seq, &count);
    if (rv == 0)
        *n += count;
    while (rv == 0 && *n <= max && next_deeper(cursor, &prefix, &at, &dir)) {
        rv = map_apply_children_at(map, cursor, dir, seq, &count);
        if (rv == 0)
            *n += count + 1; /* each directory costs a look */
    }
    return replica_kv_cursor_end(&cursor, rv);
}

/* The first count of a directory at or behind `from`; where the counts end if there is none. */
static void find_count(struct replica_kv_cursor *cursor, const struct map_key *from, struct map_key *ret_key)
{
    const uint8_t *key = (const uint8_t *)"e";
    size_t n = 1;
    replica_kv_cursor_seek(cursor, from->bytes, from->size);
    if (replica_kv_cursor_valid(cursor))
        replica_kv_cursor_key(cursor, &key, &n);
    ret_key->size = 0;
    map_key_append(ret_key, key, n < sizeof ret_key->bytes ? n : sizeof ret_key->bytes);
}

int map_below_has_next(const struct replica_map *map, struct replica_kv_cursor *cursor,
                       struct replica_path path, uint64_t seq, struct map_key *count, bool *ret_has)
{
    struct map_key key;
    map_key_start(&key, 'd', &map->volume);
    map_key_append(&key, path.text, path.size);
    if (replica_bytes_compare(count->bytes, count->size, key.bytes, key.size) < 0)
        find_count(cursor, &key, count);
    map_key_append(&key, "0", 1); /* what follows on '/': behind all that is below path */
    *ret_has = false;
    if (replica_bytes_compare(count->bytes, count->size, key.bytes, key.size) >= 0)
        return 0;
    return map_below_has(map, cursor, path, seq, ret_has);
}

/* The name that follows the directory's prefix in the first count from `name` and `suffix` on; empty if there is none. It is
 * borrowed from the cursor. */
static struct replica_path seek_parent(struct replica_kv_cursor *cursor, const struct map_key *prefix,
                                       struct replica_path name, char suffix)
{
    struct map_key from;
    const uint8_t *key;
    size_t n, end = prefix->size;
    map_key_set(&from, prefix->bytes, prefix->size);
    map_key_append(&from, name.text, name.size);
    map_key_append(&from, &suffix, 1);
    replica_kv_cursor_seek(cursor, from.bytes, from.size);
    if (!replica_kv_cursor_within(cursor, prefix->bytes, prefix->size, MAP_VERSION_SIZE, &key, &n))
        return (struct replica_path){"", 0};
    while (end < n - MAP_VERSION_SIZE && key[end] != '/')
        end++;
    n = end - prefix->size;
    return (struct replica_path){(const char *)key + prefix->size,
                                 n <= REPLICA_NAME_MAX && end < sizeof from.bytes ? n : 0};
}

/* Keys are not in the order of names: the counts below "a" follow those of "a.b", because '.' is lower than '/'. */
size_t map_below_next_parent(const struct replica_map *map, struct replica_kv_cursor *cursor,
                             struct replica_path dir, struct replica_path after,
                             char ret_name[REPLICA_NAME_MAX])
{
    struct map_key prefix = begin_deeper(map, dir);
    if (replica_tag_is_reserved(dir) || dir.size + after.size > REPLICA_PATH_MAX)
        return 0;
    prefix.size -= dir.size == 0;
    struct replica_path name = seek_parent(cursor, &prefix, after, '\x01');
    while (name.size > 0 && (replica_bytes_compare(name.text, name.size, after.text, after.size) <= 0 ||
                             (dir.size == 0 && replica_tag_is_reserved(name))))
        name = seek_parent(cursor, &prefix, name, '/' + 1);
    memcpy(ret_name, name.text, name.size);
    for (size_t n = 1; n < name.size; n++) {
        if ((uint8_t)ret_name[n] > '/' || replica_bytes_compare(ret_name, n, after.text, after.size) <= 0)
            continue;
        const struct replica_path shorter =
            seek_parent(cursor, &prefix, (struct replica_path){ret_name, n}, '/');
        if (replica_bytes_compare(shorter.text, shorter.size, ret_name, n) == 0 &&
            (dir.size > 0 || !replica_tag_is_reserved(shorter)))
            return n;
    }
    return name.size;
}
