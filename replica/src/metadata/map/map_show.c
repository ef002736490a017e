/* What users see of the merged state: revived directories, aliases, link objects. */
#include "metadata/map/map.h"

#include "replica/error.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define ALIAS_MARK   ".remora-"
#define ALIAS_SUFFIX (sizeof ALIAS_MARK - 1 + 8)

void map_show_default_directory(struct replica_version *version)
{
    replica_version_close(version);
    version->entry.kind = REPLICA_KIND_DIRECTORY;
    version->entry.mode = 0755;
    version->links = 1;
}

static void make_alias(struct replica_path name, const struct replica_stamp *stamp,
                       char ret_name[REPLICA_NAME_MAX + 1])
{
    size_t keep = name.size < REPLICA_NAME_MAX - ALIAS_SUFFIX ? name.size : REPLICA_NAME_MAX - ALIAS_SUFFIX;
    memcpy(ret_name, name.text, keep);
    snprintf(ret_name + keep, ALIAS_SUFFIX + 1, ALIAS_MARK "%02x%02x%02x%02x", stamp->commit.bytes[0],
             stamp->commit.bytes[1], stamp->commit.bytes[2], stamp->commit.bytes[3]);
}

static bool looks_like_alias(struct replica_path name)
{
    return name.size > ALIAS_SUFFIX &&
           memcmp(name.text + name.size - ALIAS_SUFFIX, ALIAS_MARK, sizeof ALIAS_MARK - 1) == 0;
}

int map_show_each_link(const struct replica_map *map, const struct replica_id *object, uint64_t seq,
                       int (*visit)(void *context, const struct replica_target_name *name), void *context)
{
    struct map_newest newest = {.found = {.size = 0}};
    struct map_key prefix;
    map_key_start(&prefix, 'n', &map->volume);
    map_key_append(&prefix, object->bytes, sizeof object->bytes);
    struct replica_scan scan = MAP_SCAN(map->kv, prefix, MAP_VERSION_SIZE);
    while (map_newest_next(&newest, &scan, seq)) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;
        if (scan.value_n != 1 || scan.value[0] != 1)
            continue;
        scan.rv = map_key_parse_target(scan.rest, scan.rest_n - MAP_VERSION_SIZE, text, &name);
        if (scan.rv == 0)
            scan.rv = visit(context, &name);
    }
    return replica_scan_end(&scan);
}

int map_show_each_former_link(const struct replica_map *map, const struct replica_id *object, uint64_t seq,
                              map_former_link_fn visit, void *context)
{
    struct map_newest newest = {.found = {.size = 0}};
    struct map_key prefix;

    map_key_start(&prefix, 'n', &map->volume);
    map_key_append(&prefix, object->bytes, sizeof object->bytes);
    struct replica_scan scan = MAP_SCAN(map->kv, prefix, MAP_VERSION_SIZE);
    while (map_newest_next(&newest, &scan, seq)) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;

        if (scan.value_n != 1 || scan.value[0] != 0)
            continue;
        scan.rv = map_key_parse_target(scan.rest, scan.rest_n - MAP_VERSION_SIZE, text, &name);
        if (scan.rv == 0)
            scan.rv = visit(context, &name, ~map_key_number(&scan));
    }
    return replica_scan_end(&scan);
}

int map_show_count_links(const struct replica_map *map, const struct replica_id *object, uint64_t seq,
                         uint32_t *ret_n)
{
    struct map_newest newest = {.found = {.size = 0}};
    struct map_key prefix;
    map_key_start(&prefix, 'n', &map->volume);
    map_key_append(&prefix, object->bytes, sizeof object->bytes);
    struct replica_scan scan = MAP_SCAN(map->kv, prefix, MAP_VERSION_SIZE);
    *ret_n = 0;
    while (*ret_n < MAP_LINKS_MAX && map_newest_next(&newest, &scan, seq)) {
        if (scan.value_n == 8) { /* A partial layer has the number, and perhaps not all names. */
            *ret_n = (uint32_t)replica_u64_decode(scan.value);
            break;
        }
        *ret_n += scan.value_n == 1 && scan.value[0] == 1;
    }
    return replica_scan_end(&scan);
}

static int found_link(void *context, const struct replica_target_name *name)
{
    (void)context;
    (void)name;
    return 1;
}

int map_show_has_link(const struct replica_map *map, const struct replica_id *object, uint64_t seq,
                      bool *ret_has)
{
    int rv = map_show_each_link(map, object, seq, found_link, NULL);
    *ret_has = rv > 0;
    return rv > 0 ? 0 : rv;
}

/* A name of a link object is shown with the object's entry, also where somebody removed the object without
 * having seen this name. Errors: NOTFOUND: the object has no entry. */
static int show_link(const struct replica_map *map, struct replica_kv_cursor *cursor, uint64_t seq,
                     struct replica_version *version)
{
    struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = version->entry.object};
    struct replica_stamp stamp = version->stamp;
    const uint64_t name_seq = version->apply_seq;
    uint32_t links = 1;
    int rv = map->omits_link_counts ? 0 : map_show_count_links(map, &name.object, seq, &links);
    if (rv == 0)
        rv = map_get_at(map, cursor, &name, seq, version);
    if (rv == 0 && version->entry.kind == 0)
        rv = REPLICA_E_NOTFOUND;
    if (rv != 0)
        return rv;
    if (version->tombstone)
        version->stamp = version->base; /* of the entry that it keeps */
    version->tombstone = false;
    if (replica_stamp_compare(&stamp, &version->stamp) > 0)
        version->stamp = stamp;
    version->object = name.object;
    version->name_seq = name_seq;
    version->links = links;
    return 0;
}

/* What is shown under path itself (parents not considered). count: as map_below_has_next has it, or NULL.
 * aliased: the version is not the one shown under the name, but under its alias. Errors: NOTFOUND. */
static int show(const struct replica_map *map, struct replica_kv_cursor *cursor, struct replica_path path,
                uint64_t seq, struct map_key *count, struct replica_version *version, bool *ret_aliased)
{
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH, .path = path};
    bool below;
    int rv = map_get_at(map, cursor, &name, seq, version), found = rv;
    *ret_aliased = false;
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    if (found == 0 && !version->tombstone && version->entry.kind == REPLICA_KIND_DIRECTORY)
        return 0;
    if (path.size == 0) { /* the root is always there */
        map_show_default_directory(version);
        return 0;
    }
    rv = count == NULL ? map_below_has(map, cursor, path, seq, &below)
                       : map_below_has_next(map, cursor, path, seq, count, &below);
    if (rv != 0)
        return rv;
    if (found == 0 && !version->tombstone) {
        *ret_aliased = below;
        rv = version->entry.kind == REPLICA_KIND_LINK ? show_link(map, cursor, seq, version) : 0;
        if (rv != REPLICA_E_NOTFOUND)
            return rv;
        *ret_aliased = false; /* the object is gone: only the directory is shown, if there is one */
        found = rv;
    }
    if (!below && found == 0 && version->entry.kind == REPLICA_KIND_DIRECTORY && map->has_below != NULL &&
        (rv = map->has_below(map->context, path, &below)) != 0)
        return rv;
    if (!below)
        return REPLICA_E_NOTFOUND;
    if (found != 0 || version->entry.kind != REPLICA_KIND_DIRECTORY)
        map_show_default_directory(version);
    version->tombstone = false;
    return 0;
}

/* Whether the name is that of a non-directory which is shown under this alias; version is then what the alias
 * shows. */
static int stands_for(const struct replica_map *map, struct replica_kv_cursor *cursor,
                      struct replica_path dir, struct replica_path name, struct replica_path alias,
                      uint64_t seq, struct replica_version *version)
{
    char text[REPLICA_PATH_MAX + 1], made[REPLICA_NAME_MAX + 1];
    struct replica_path path;
    bool aliased;
    int rv = replica_path_join(dir, name, text, &path);
    if (rv == 0)
        rv = show(map, cursor, path, seq, NULL, version, &aliased);
    if (rv != 0 || !aliased)
        return rv == 0 || rv == REPLICA_E_TOOBIG ? REPLICA_E_NOTFOUND : rv;
    make_alias(name, &version->stamp, made);
    return strlen(made) == alias.size && memcmp(made, alias.text, alias.size) == 0 ? 0 : REPLICA_E_NOTFOUND;
}

/* A name that was cut: it begins with what is left of it. */
static int find_cut(const struct replica_map *map, struct replica_kv_cursor *cursor, struct replica_path dir,
                    struct replica_path alias, uint64_t seq, struct replica_version *version,
                    char ret_base[REPLICA_NAME_MAX + 1], size_t *ret_n)
{
    struct map_key key;
    size_t head, last_n = 0;
    int rv = REPLICA_E_NOTFOUND;
    assert(alias.size > ALIAS_SUFFIX);
    map_key_start(&key, 'e', &map->volume);
    map_key_append_path(&key, dir, (struct replica_path){"", 0});
    head = key.size;
    map_key_append(&key, alias.text, alias.size - ALIAS_SUFFIX);
    struct replica_scan scan = MAP_SCAN(map->kv, key, MAP_VERSION_SIZE);
    while (rv == REPLICA_E_NOTFOUND && replica_scan_next(&scan)) {
        const size_t n = scan.key_n - head - MAP_VERSION_SIZE;
        if (n > REPLICA_NAME_MAX || (n == last_n && memcmp(ret_base, scan.key + head, n) == 0))
            continue;
        memcpy(ret_base, scan.key + head, n);
        last_n = *ret_n = n;
        rv = stands_for(map, cursor, dir, (struct replica_path){ret_base, n}, alias, seq, version);
    }
    return replica_scan_end(&scan) != 0 ? scan.rv : rv;
}

static int find_alias(const struct replica_map *map, struct replica_kv_cursor *cursor,
                      struct replica_path dir, struct replica_path alias, uint64_t seq,
                      struct replica_version *version, char ret_base[REPLICA_NAME_MAX + 1], size_t *ret_n)
{
    int rv;
    if (!looks_like_alias(alias))
        return REPLICA_E_NOTFOUND;
    *ret_n = alias.size - ALIAS_SUFFIX;
    memcpy(ret_base, alias.text, *ret_n);
    rv = stands_for(map, cursor, dir, (struct replica_path){ret_base, *ret_n}, alias, seq, version);
    if (rv == REPLICA_E_NOTFOUND && alias.size == REPLICA_NAME_MAX)
        rv = find_cut(map, cursor, dir, alias, seq, version, ret_base, ret_n);
    return rv;
}

int map_show_alias_base(const struct replica_map *map, struct replica_path dir, struct replica_path alias,
                        uint64_t seq, char ret_base[REPLICA_NAME_MAX + 1], size_t *ret_n)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_kv_cursor *cursor;
    struct replica_version version;
    struct replica_path path;
    bool aliased;
    int rv;
    if (!looks_like_alias(alias))
        return REPLICA_E_NOTFOUND;
    rv = replica_kv_cursor_open(map->kv, &cursor);
    if (rv != 0)
        return rv;
    replica_version_init(&version);
    rv = replica_path_join(dir, alias, text, &path);
    if (rv == 0)
        rv = show(map, cursor, path, seq, NULL, &version, &aliased);
    if (rv == REPLICA_E_NOTFOUND)
        rv = find_alias(map, cursor, dir, alias, seq, &version, ret_base, ret_n);
    else if (rv == 0)
        rv = REPLICA_E_NOTFOUND; /* a name of its own */
    replica_version_close(&version);
    return replica_kv_cursor_end(&cursor, rv);
}

int map_show_each_alias(const struct replica_map *map, struct replica_path path, uint64_t seq,
                        map_live_fn visit, void *context)
{
    char alias[REPLICA_NAME_MAX + 1], text[REPLICA_PATH_MAX + 1];
    struct replica_target_name found = {.target = REPLICA_TARGET_PATH};
    struct replica_version version = {0};
    struct replica_kv_cursor *cursor;
    struct replica_path dir, name;
    struct map_key key;
    bool aliased = false;
    int rv = replica_kv_cursor_open(map->kv, &cursor);
    if (rv == 0)
        rv = replica_kv_cursor_end(&cursor, show(map, cursor, path, seq, NULL, &version, &aliased));
    replica_path_split(path, &dir, &name);
    make_alias(name, &version.stamp, alias);
    replica_version_close(&version);
    name = (struct replica_path){alias, strlen(alias)};
    if (rv == 0 && aliased && replica_path_join(dir, name, text, &found.path) == 0)
        rv = visit(context, &found);
    name.size -= ALIAS_SUFFIX - strlen(ALIAS_MARK);
    map_key_start(&key, 'e', &map->volume);
    const size_t head = key.size;
    map_key_append_path(&key, dir, name);
    struct replica_scan scan = MAP_SCAN(map->kv, key, MAP_VERSION_SIZE, .rv = rv);
    while (replica_scan_next(&scan))
        if ((scan.rv = map_key_parse_target(scan.key + head, scan.key_n - head - MAP_VERSION_SIZE, text,
                                            &found)) == 0)
            scan.rv = visit(context, &found);
    return replica_scan_end(&scan);
}

/* Nothing is shown under this path. Why, is told by the lowest of its parents that is shown: NOTFOUND below a
 * directory, NOTDIR below anything else */
static int why_not(const struct replica_map *map, struct replica_kv_cursor *cursor, struct replica_path path,
                   uint64_t seq, struct replica_version *scratch)
{
    struct replica_path name;
    while (path.size > 0) {
        bool aliased;
        int rv;
        replica_path_split(path, &path, &name);
        rv = show(map, cursor, path, seq, NULL, scratch, &aliased);
        if (rv == 0)
            return aliased || scratch->entry.kind == REPLICA_KIND_DIRECTORY ? REPLICA_E_NOTFOUND
                                                                            : REPLICA_E_NOTDIR;
        if (rv != REPLICA_E_NOTFOUND)
            return rv;
    }
    return REPLICA_E_NOTFOUND;
}

/* Errors: NOTFOUND. */
static int find(const struct replica_map *map, struct replica_kv_cursor *cursor, struct replica_path path,
                uint64_t seq, struct replica_version *ret_version)
{
    char base[REPLICA_NAME_MAX + 1];
    struct replica_path parent, name;
    bool aliased = false;
    size_t n;
    int rv = show(map, cursor, path, seq, NULL, ret_version, &aliased);
    if (rv == 0 && aliased)
        map_show_default_directory(ret_version);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    replica_path_split(path, &parent, &name);
    return find_alias(map, cursor, parent, name, seq, ret_version, base, &n);
}

int map_show_find(const struct replica_map *map, struct replica_path path, uint64_t seq,
                  struct replica_version *ret_version)
{
    struct replica_kv_cursor *cursor;
    int rv = replica_kv_cursor_open(map->kv, &cursor);
    return rv != 0 ? rv : replica_kv_cursor_end(&cursor, find(map, cursor, path, seq, ret_version));
}

int replica_map_lookup(const struct replica_map *map, struct replica_path path, uint64_t apply_seq,
                       struct replica_version *ret_version)
{
    struct replica_kv_cursor *cursor;
    int rv = replica_kv_cursor_open(map->kv, &cursor);
    if (rv != 0)
        return rv;
    rv = find(map, cursor, path, apply_seq, ret_version);
    if (rv == REPLICA_E_NOTFOUND)
        rv = why_not(map, cursor, path, apply_seq, ret_version);
    return replica_kv_cursor_end(&cursor, rv);
}

struct listing {
    const struct replica_map *map;
    struct replica_path dir;
    uint64_t seq;
    size_t max, shown, looks, *reads;
    struct map_place *place;
    bool more;       /* an alias did not fit any more */
    bool alias_seen; /* of the name in hand */
    map_list_fn visit;
    void *context;
    struct replica_kv_cursor *inner; /* for shown reads, beside the scan */
    struct map_key count;            /* of the next directory that has names: see map_below_has_next */
    char parent[REPLICA_NAME_MAX];   /* the next name that has names below it */
    size_t parent_n;                 /* 0: there is none */
};

static int list_alias(struct listing *listing, struct replica_path name,
                      const struct replica_version *version)
{
    char alias[REPLICA_NAME_MAX + 1];
    if (listing->shown == listing->max) {
        listing->more = true;
        return 0;
    }
    make_alias(name, &version->stamp, alias);
    listing->shown++;
    listing->alias_seen = true;
    return listing->visit(listing->context, name, (struct replica_path){alias, strlen(alias)}, version);
}

/* Shows one name (unless only its alias is wanted), and its alias right behind it. */
static int list_name(struct listing *listing, struct replica_path name, bool alias_only)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    struct replica_version version, directory;
    bool aliased = false;
    int rv = replica_path_join(listing->dir, name, text, &path);
    if (rv != 0)
        return 0; /* longer than a path can be: nobody made it */
    replica_version_init(&version);
    replica_version_init(&directory);
    rv = show(listing->map, listing->inner, path, listing->seq, &listing->count, &version, &aliased);
    *listing->reads += 3;
    if (rv == 0 && !alias_only) {
        map_show_default_directory(&directory);
        listing->shown++;
        rv = listing->visit(listing->context, name, name, aliased ? &directory : &version);
    }
    if (rv == 0 && aliased)
        rv = list_alias(listing, name, &version);
    replica_version_close(&directory);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* rv: of showing the name; if it was stopped, its alias may be next. */
static void set_place(struct listing *listing, struct replica_path name, int rv)
{
    assert(name.size <= REPLICA_NAME_MAX);
    memcpy(listing->place->name, name.text, name.size);
    listing->place->n = name.size;
    listing->place->passed = listing->alias_seen || (rv == 0 && !listing->more);
    listing->alias_seen = false;
}

/* Shows the next name, if the page has room for it. */
static int list_next(struct listing *listing, struct replica_path name)
{
    listing->more |= listing->shown >= listing->max || listing->looks == 0;
    if (listing->more)
        return 0;
    listing->looks--;
    const int rv = list_name(listing, name, false);
    set_place(listing, name, rv);
    if (rv == 0 && replica_bytes_compare(name.text, name.size, listing->parent, listing->parent_n) == 0)
        listing->parent_n =
            map_below_next_parent(listing->map, listing->inner, listing->dir,
                                  (struct replica_path){listing->place->name, name.size}, listing->parent);
    return rv;
}

/* A directory has no version if its tombstone was swept, and a writer that never saw the removal has put files into it. This
 * shows those before `end`, or all of them if it is empty. */
static int list_implied(struct listing *listing, struct replica_path end)
{
    int rv = 0;
    while (
        rv == 0 && !listing->more && listing->parent_n > 0 &&
        (end.size == 0 || replica_bytes_compare(listing->parent, listing->parent_n, end.text, end.size) < 0))
        rv = list_next(listing, (struct replica_path){listing->parent, listing->parent_n});
    return rv;
}

static int list_names(struct listing *listing, struct replica_path after, bool *ret_more)
{
    struct map_key key;
    char last[REPLICA_NAME_MAX + 1];
    size_t prefix, last_n = SIZE_MAX, older_n = 0;
    map_key_start(&key, 'e', &listing->map->volume);
    map_key_append_path(&key, listing->dir, (struct replica_path){"", 0});
    prefix = key.size;
    map_key_append(&key, after.text, after.size);
    if (after.size > 0)
        map_key_append(&key, "\x01", 1); /* behind every version of it: a version's next byte is 00 */
    listing->parent_n =
        map_below_next_parent(listing->map, listing->inner, listing->dir, after, listing->parent);
    struct replica_scan scan = MAP_SCAN_FROM(listing->map->kv, key, prefix, MAP_VERSION_SIZE);
    while (!listing->more && replica_scan_next(&scan)) {
        const size_t n = scan.rest_n - MAP_VERSION_SIZE;
        if (n == 0 || n > REPLICA_NAME_MAX)
            continue;
        if (n == last_n && memcmp(scan.rest, last, n) == 0) {
            map_key_pass_older(&scan, &older_n);
            continue;
        }
        older_n = 0;
        memcpy(last, scan.rest, n);
        last_n = n;
        scan.rv = list_implied(listing, (struct replica_path){last, n});
        if (scan.rv == 0)
            scan.rv = list_next(listing, (struct replica_path){last, n});
    }
    if (replica_scan_end(&scan) == 0)
        scan.rv = list_implied(listing, (struct replica_path){"", 0});
    *ret_more = listing->more;
    return scan.rv;
}

/* Goes on after a name or an alias. */
static int list_after(struct listing *listing, bool *ret_more)
{
    char base[REPLICA_NAME_MAX + 1], text[REPLICA_NAME_MAX + 1];
    struct replica_path after = {text, listing->place->n};
    size_t n;
    int rv;
    assert(listing->place->n <= REPLICA_NAME_MAX);
    memcpy(text, listing->place->name, after.size);
    if (after.size == 0 || listing->place->passed)
        return list_names(listing, after, ret_more);
    rv = map_show_alias_base(listing->map, listing->dir, after, listing->seq, base, &n);
    if (rv == 0)
        return list_names(listing, (struct replica_path){base, n}, ret_more);
    if (rv == REPLICA_E_NOTFOUND) { /* its alias may be next */
        rv = list_name(listing, after, true);
        set_place(listing, after, rv);
    }
    return rv != 0 ? rv : list_names(listing, after, ret_more);
}

int map_show_list_keyed(const struct replica_map *map, struct replica_path dir, struct map_place *place,
                        uint64_t apply_seq, size_t max, size_t looks, size_t *reads, bool *ret_more,
                        map_list_fn visit, void *context)
{
    struct listing listing = {.map = map,
                              .dir = dir,
                              .seq = apply_seq,
                              .max = max,
                              .looks = looks,
                              .place = place,
                              .reads = reads,
                              .visit = visit,
                              .context = context};
    struct replica_version version;
    int rv;
    assert(looks > 0); /* else it says for ever that there is more */
    replica_version_init(&version);
    rv = map_show_find(map, dir, apply_seq, &version);
    if (rv == 0 && version.entry.kind != REPLICA_KIND_DIRECTORY)
        rv = REPLICA_E_NOTDIR;
    replica_version_close(&version);
    if (rv == 0)
        rv = replica_kv_cursor_open(map->kv, &listing.inner);
    return rv != 0 ? rv : replica_kv_cursor_end(&listing.inner, list_after(&listing, ret_more));
}

struct plain {
    int (*visit)(void *context, struct replica_path name, const struct replica_version *version);
    void *context;
};

static int visit_plain(void *context, struct replica_path key, struct replica_path name,
                       const struct replica_version *version)
{
    const struct plain *plain = context;
    (void)key;
    return plain->visit(plain->context, name, version);
}

int replica_map_list(const struct replica_map *map, struct replica_path dir, struct replica_path after,
                     uint64_t apply_seq, size_t max, size_t *reads, bool *ret_more,
                     int (*visit)(void *context, struct replica_path name,
                                  const struct replica_version *version),
                     void *context)
{
    struct plain plain = {visit, context};
    struct map_place place = {.n = after.size};
    struct replica_version version;
    int rv;
    if (after.size > REPLICA_NAME_MAX)
        return REPLICA_E_INVALID;
    if (after.size > 0)
        memcpy(place.name, after.text, after.size);
    rv =
        map_show_list_keyed(map, dir, &place, apply_seq, max, SIZE_MAX, reads, ret_more, visit_plain, &plain);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    replica_version_init(&version);
    rv = replica_map_lookup(map, dir, apply_seq, &version); /* why not */
    replica_version_close(&version);
    return rv;
}
