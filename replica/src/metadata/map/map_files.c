/* The files at a path and below it: for whoever keeps what a path names. */
#include "metadata/map/map.h"

#include "replica/error.h"
#include "replica/tag.h"

#include <assert.h>
#include <string.h>

/* What a name leads to: of a link its object's version. *ret_is: it exists, and is a file or a symbolic link. */
static int follow_to_file(const struct replica_map *map, uint64_t seq, struct replica_kv_cursor *cursor,
                          struct replica_version *version, bool *ret_is)
{
    int rv = 0;
    *ret_is = !version->tombstone;
    if (*ret_is && version->entry.kind == REPLICA_KIND_LINK) {
        struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = version->entry.object};
        rv = map_get_at(map, cursor, &name, seq, version); /* a removed one is shown by this name still */
    }
    *ret_is = *ret_is && rv == 0 &&
              (version->entry.kind == REPLICA_KIND_FILE || version->entry.kind == REPLICA_KIND_SYMLINK);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int visit_path(const struct replica_map *map, uint64_t seq, struct replica_kv_cursor *cursor,
                      struct replica_path path, replica_map_file_fn visit, void *context)
{
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH, .path = path};
    struct replica_version version;
    bool is = false;
    int rv;
    replica_version_init(&version);
    rv = map_get_at(map, cursor, &name, seq, &version);
    if (rv == 0)
        rv = follow_to_file(map, seq, cursor, &version, &is);
    if (rv == 0 && is)
        rv = visit(context, path, &version.entry);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Names below a directory are keyed by their parent: the directory itself, which 00 follows, or one that goes
 * on with a slash. Between the two lie those of its neighbours, as "a-b" beside "a". */
enum place { BEFORE, WITHIN, BEHIND, RESERVED };

static enum place place_of(const struct map_key *base, bool root, const uint8_t *key, size_t n)
{
    if (n < base->size + MAP_VERSION_SIZE || memcmp(key, base->bytes, base->size) != 0)
        return BEHIND;
    if (root && n >= base->size + sizeof REPLICA_TAG_HOME &&
        memcmp(key + base->size, REPLICA_TAG_HOME "/", sizeof REPLICA_TAG_HOME) == 0)
        return RESERVED;
    if (root || key[base->size] == 0 || key[base->size] == '/')
        return WITHIN;
    return key[base->size] < '/' ? BEFORE : BEHIND;
}

/* One name at the cursor, which is then at the next one; position: there. */
static int visit_at(const struct replica_map *map, uint64_t seq, struct replica_kv_cursor *cursor,
                    struct replica_buffer *position, replica_map_file_fn visit, void *context)
{
    char text[REPLICA_PATH_MAX + 1];
    const size_t head = 1 + REPLICA_ID_SIZE;
    struct replica_target_name name;
    struct map_key next = {.size = 0};
    const uint8_t *key;
    size_t n;
    int rv;
    replica_kv_cursor_key(cursor, &key, &n);
    if (n > sizeof next.bytes)
        return REPLICA_E_CORRUPT;
    map_key_append(&next, key, n - MAP_VERSION_SIZE);
    rv = map_key_parse_target(next.bytes + head, next.size - head, text, &name);
    if (rv == 0)
        rv = visit_path(map, seq, cursor, name.path, visit, context);
    if (rv != 0)
        return rv;
    map_key_append(&next, "\x01", 1); /* versions go on with 00 and their place */
    replica_buffer_clear(position);
    rv = replica_buffer_append(position, next.bytes, next.size);
    replica_kv_cursor_seek(cursor, next.bytes, next.size);
    return rv;
}

int map_files_at(const struct replica_map *map, uint64_t seq, struct replica_path path,
                 struct replica_buffer *position, size_t max, size_t *reads, replica_map_file_fn visit,
                 void *context)
{
    struct replica_kv_cursor *cursor;
    struct map_key base;
    size_t looked_at = 0;
    int rv = replica_kv_cursor_open(map->kv, &cursor);
    assert(max > 0); /* else no call comes any further */
    if (rv != 0)
        return rv;
    map_key_start(&base, 'e', &map->volume);
    map_key_append(&base, "\x01", 1);
    map_key_append(&base, path.text, path.size);
    if (position->size == 0 && path.size > 0) {
        /* A file may have others below it: two writers did not know of each other. */
        rv = visit_path(map, seq, cursor, path, visit, context);
        (*reads) += 2;
        looked_at++;
    }
    if (rv == 0 && position->size == 0)
        rv = replica_buffer_append(position, base.bytes, base.size);
    if (rv == 0)
        replica_kv_cursor_seek(cursor, position->data, position->size);
    for (; rv == 0 && replica_kv_cursor_valid(cursor); looked_at++) {
        const uint8_t *key;
        enum place place;
        size_t n;
        replica_kv_cursor_key(cursor, &key, &n);
        place = place_of(&base, path.size == 0, key, n);
        if (place == BEHIND)
            break;
        (*reads) += 2;
        if (looked_at >= max) {
            rv = REPLICA_E_AGAIN;
        } else if (place == WITHIN) {
            rv = visit_at(map, seq, cursor, position, visit, context);
        } else {
            struct map_key below = base;
            const char *next = place == RESERVED ? REPLICA_TAG_HOME "0" : "/"; /* "0" follows "/". */
            map_key_append(&below, next, strlen(next));
            replica_buffer_clear(position);
            rv = replica_buffer_append(position, below.bytes, below.size);
            replica_kv_cursor_seek(cursor, below.bytes, below.size);
        }
    }
    return replica_kv_cursor_end(&cursor, rv);
}

int replica_map_files(const struct replica_map *map, struct replica_path path,
                      struct replica_buffer *position, size_t max, size_t *reads, replica_map_file_fn visit,
                      void *context)
{
    return map_files_at(map, MAP_NOW, path, position, max, reads, visit, context);
}

int replica_map_files_seek(const struct replica_map *map, struct replica_path path,
                           struct replica_buffer *position)
{
    struct map_key key;
    map_key_start(&key, 'e', &map->volume);
    map_key_append_target(&key, &(struct replica_target_name){.target = REPLICA_TARGET_PATH, .path = path});
    replica_buffer_clear(position);
    return replica_buffer_append(position, key.bytes, key.size);
}
