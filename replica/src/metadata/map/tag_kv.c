/* A cursor is OUTSIDE, where it passes every call on; at the ROOT of a generation; or BELOW that root. A seek chooses among
 * the three, and a cursor that leaves the root or the tree continues OUTSIDE.
 *
 * At a given place, a path has the version of the newest record of its group that is live there, and not above the
 * generation. That version dates from the last change to this record or to one of those that were passed over. */
#include "replica/tag_kv.h"

#include "metadata/map/tag_store.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define ROOT_END  (TAG_STORE_KEY_HEAD + REPLICA_TAG_ROOT_SIZE) /* in a key */
#define SLASH_AT  (sizeof REPLICA_TAG_TREES - 1)               /* before the id, in the path of a root */
#define MOVES_MAX 8 /* over the rest of a group; they cost about as much as one seek */

struct tree_position {
    struct replica_id volume, tree;
    uint64_t root_seq;    /* the oldest place of the root; 0: not read yet */
    struct map_key group; /* the prefix of the stored keys that `key` derives from */
    struct map_key key;
    struct replica_version version; /* BELOW: its bytes are the value */
};

struct tag_cursor {
    struct replica_kv_cursor cursor;
    struct replica_kv_cursor *stored;
    enum { OUTSIDE, ROOT, BELOW } where;
    struct tree_position *at; /* Few cursors enter a tree, so it is allocated then. */
    int error;
};

static void seek_stored(struct tag_cursor *cursor, const struct map_key *key)
{
    replica_kv_cursor_seek(cursor->stored, key->bytes, key->size);
}

static bool is_within(const struct tag_cursor *cursor, const struct map_key *prefix, const uint8_t **ret_key,
                      size_t *ret_n)
{
    return replica_kv_cursor_within(cursor->stored, prefix->bytes, prefix->size, 8, ret_key, ret_n);
}

static uint64_t place_in(const uint8_t *key, size_t n)
{
    return ~replica_u64_decode(key + n - 8);
}

static void leave_tree(struct tag_cursor *cursor)
{
    struct map_key *after = &cursor->at->key;
    after->size = ROOT_END;
    map_key_append(after, "0", 1); /* the byte after the slash */
    cursor->where = OUTSIDE;
    seek_stored(cursor, after);
}

/* The root */

static void root_prefix(const struct tree_position *at, struct map_key *ret_prefix)
{
    const struct replica_tag_path path = replica_tag_store_path_in(REPLICA_TAG_STORE_ROOTS, &at->tree);
    map_key_start(ret_prefix, 'e', &at->volume);
    map_key_append_target(ret_prefix, &(struct replica_target_name){.path = replica_tag_path_of(&path)});
    map_key_append(ret_prefix, "", 1);
}

static void show_root(struct tag_cursor *cursor)
{
    const uint8_t *key;
    size_t n;
    cursor->at->key.size = ROOT_END;
    if (is_within(cursor, &cursor->at->group, &key, &n))
        map_key_append_inverted(&cursor->at->key, place_in(key, n));
    else
        leave_tree(cursor);
}

static void seek_root(struct tag_cursor *cursor, const uint8_t *rest, size_t n)
{
    struct map_key key;
    root_prefix(cursor->at, &cursor->at->group);
    map_key_set(&key, cursor->at->group.bytes, cursor->at->group.size - 1);
    map_key_append(&key, rest, n <= MAP_VERSION_SIZE ? n : MAP_VERSION_SIZE + 1);
    seek_stored(cursor, &key);
    show_root(cursor);
}

static void read_root_seq(struct tag_cursor *cursor)
{
    struct map_key prefix;
    const uint8_t *key;
    size_t n;
    root_prefix(cursor->at, &prefix);
    cursor->at->root_seq = UINT64_MAX;
    for (seek_stored(cursor, &prefix); is_within(cursor, &prefix, &key, &n);
         replica_kv_cursor_next(cursor->stored))
        cursor->at->root_seq = place_in(key, n);
}

/* Below the root */

/* Goes to the newest record of the group that the generation may show. */
static void seek_generation(struct tag_cursor *cursor)
{
    struct map_key *group = &cursor->at->group;
    tag_store_key_append_number(group, ~replica_tag_store_generation(&cursor->at->tree));
    seek_stored(cursor, group);
    group->size -= REPLICA_TAG_STORE_DIGITS;
}

/* From that record on, finds the version at seq, and appends its place to the key. */
static void show_version(struct tag_cursor *cursor, uint64_t seq)
{
    struct tree_position *at = cursor->at;
    const uint8_t *key, *value;
    uint32_t removed = 0;
    uint64_t since = 0;
    bool is_live = false;
    size_t n;
    for (; !is_live && cursor->error == 0 && is_within(cursor, &at->group, &key, &n);
         replica_kv_cursor_next(cursor->stored)) {
        const uint32_t generation = tag_store_key_generation(&at->group, key, n);
        const uint64_t place = place_in(key, n);
        if (generation == 0 || generation == removed || place > seq)
            continue;
        replica_kv_cursor_value(cursor->stored, &value, &n);
        cursor->error = map_version_decode(value, n, &at->version);
        since = place > since ? place : since;
        is_live = !at->version.tombstone;
        removed = generation;
    }
    map_key_append_inverted(&at->key, since);
    if (is_live && !replica_tag_store_is_whiteout(&at->version.entry))
        return;
    replica_buffer_clear(&at->version.bytes);
    map_version_pack(&at->version.bytes, &(struct replica_apply){.apply_seq = 0},
                     &(struct replica_op){.tombstone = true});
    if (at->version.bytes.failed)
        cursor->error = REPLICA_E_NOMEM;
}

/* Makes the group at the stored cursor the current one. False: there is none, and the cursor has left the tree. */
static bool enter_group(struct tag_cursor *cursor)
{
    struct tree_position *at = cursor->at;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_tag_record record;
    struct replica_path parent, name;
    const uint8_t *key;
    size_t n;
    tag_store_key_start(&at->group, &at->volume, TAG_STORE_PATH(REPLICA_TAG_STORE_RECORDS));
    for (;; replica_kv_cursor_next(cursor->stored)) {
        if (!is_within(cursor, &at->group, &key, &n)) {
            leave_tree(cursor);
            return false;
        }
        if (tag_store_key_parse(key, n, text, &record))
            break;
    }
    map_key_set(&at->group, key, n - TAG_STORE_KEY_TAIL);
    replica_path_split(record.path, &parent, &name);
    at->key.size = ROOT_END;
    map_key_append(&at->key, "/", parent.size > 0);
    map_key_append(&at->key, parent.text, parent.size);
    map_key_append(&at->key, "", 1);
    map_key_append(&at->key, name.text, name.size);
    if (record.generation > replica_tag_store_generation(&at->tree))
        seek_generation(cursor);
    return true;
}

static void next_group(struct tag_cursor *cursor)
{
    struct map_key *group = &cursor->at->group;
    const uint8_t *key;
    size_t n;
    for (size_t moves = 0; is_within(cursor, group, &key, &n); moves++) {
        if (moves == MOVES_MAX) {
            group->bytes[group->size - 1] = 1;
            seek_stored(cursor, group);
            break;
        }
        replica_kv_cursor_next(cursor->stored);
    }
    if (enter_group(cursor))
        show_version(cursor, UINT64_MAX);
}

/* Versions that were replaced before the root was written are those of earlier generations, and are left out. */
static void next_below(struct tag_cursor *cursor)
{
    struct tree_position *at = cursor->at;
    const uint64_t place = place_in(at->key.bytes, at->key.size);
    const bool moves = at->root_seq == 0;
    if (moves)
        read_root_seq(cursor);
    if (moves || place > at->root_seq)
        seek_generation(cursor);
    at->key.size -= MAP_VERSION_SIZE;
    if (place > at->root_seq)
        show_version(cursor, place - 1);
    else
        next_group(cursor);
}

/* The lowest "PARENT 00 NAME" that can have a version at or after a key. rest follows the root in that key. */
static struct replica_path name_sought(const uint8_t *rest, size_t n)
{
    if (n == 0)
        return (struct replica_path){"", 1};
    if (rest[0] != 0 && (rest[0] != '/' || n == 1 || rest[1] == 0))
        return (struct replica_path){"\x01", 1}; /* after the names in the root */
    const char *text = (const char *)rest + (rest[0] == '/'), *end = (const char *)rest + n;
    const char *nul = memchr(text, 0, (size_t)(end - text));
    if (nul != NULL)
        nul = memchr(nul + 1, 0, (size_t)(end - nul - 1));
    return (struct replica_path){text, (size_t)((nul != NULL ? nul : end) - text)};
}

static void seek_below(struct tag_cursor *cursor, const uint8_t *key, size_t n)
{
    struct tree_position *at = cursor->at;
    const struct replica_path name = name_sought(key + ROOT_END, n - ROOT_END);
    uint8_t place[8] = {0};
    tag_store_key_group(&at->group, &at->volume, name.text, name.size);
    seek_stored(cursor, &at->group);
    if (!enter_group(cursor))
        return;
    const size_t place_at = at->key.size + 1;
    if (n > place_at && memcmp(key, at->key.bytes, at->key.size) == 0)
        memcpy(place, key + place_at, n - place_at < sizeof place ? n - place_at : sizeof place);
    show_version(cursor, place_in(place, sizeof place));
    if (replica_bytes_compare(at->key.bytes, at->key.size, key, n) < 0)
        next_below(cursor);
}

/* The kv */

/* Whether a key is that of the root of a generation, or lies below that root. */
static bool find_tree(const uint8_t *key, size_t n, struct replica_id *ret_tree)
{
    char text[REPLICA_TAG_ROOT_SIZE];
    struct replica_path root = {text, sizeof text}, below;
    if (n < ROOT_END || key[0] != 'e' || key[TAG_STORE_KEY_HEAD - 1] != 1 ||
        (n > ROOT_END && key[ROOT_END] > '/'))
        return false;
    memcpy(text, key + TAG_STORE_KEY_HEAD, sizeof text);
    if (text[SLASH_AT] == '\0')
        text[SLASH_AT] = '/';
    return replica_tag_store_is_virtual(root) && replica_tag_of_tree(root, ret_tree, &below);
}

static void tag_cursor_seek(struct replica_kv_cursor *base, const void *sought, size_t n)
{
    struct tag_cursor *cursor = (struct tag_cursor *)base;
    const uint8_t *key = sought;
    struct replica_id tree;
    cursor->where = OUTSIDE;
    if (!find_tree(key, n, &tree)) {
        replica_kv_cursor_seek(cursor->stored, key, n);
        return;
    }
    if (cursor->at == NULL && (cursor->at = calloc(1, sizeof *cursor->at)) == NULL) {
        cursor->error = REPLICA_E_NOMEM;
        return;
    }
    if (memcmp(cursor->at->key.bytes, key, ROOT_END) != 0)
        cursor->at->root_seq = 0;
    cursor->at->tree = tree;
    memcpy(cursor->at->volume.bytes, key + 1, REPLICA_ID_SIZE);
    map_key_set(&cursor->at->key, key, ROOT_END);
    cursor->where = key[TAG_STORE_KEY_HEAD + SLASH_AT] == '/' ? BELOW : ROOT;
    if (cursor->where == ROOT)
        seek_root(cursor, key + ROOT_END, n - ROOT_END);
    else
        seek_below(cursor, key, n);
}

static void tag_cursor_next(struct replica_kv_cursor *base)
{
    struct tag_cursor *cursor = (struct tag_cursor *)base;
    if (cursor->where == BELOW) {
        next_below(cursor);
        return;
    }
    replica_kv_cursor_next(cursor->stored);
    if (cursor->where == ROOT)
        show_root(cursor);
}

static bool tag_cursor_valid(const struct replica_kv_cursor *base)
{
    const struct tag_cursor *cursor = (const struct tag_cursor *)base;
    return cursor->error == 0 && (cursor->where != OUTSIDE || replica_kv_cursor_valid(cursor->stored));
}

static void tag_cursor_key(const struct replica_kv_cursor *base, const uint8_t **ret_key, size_t *ret_n)
{
    const struct tag_cursor *cursor = (const struct tag_cursor *)base;
    if (cursor->where == OUTSIDE) {
        replica_kv_cursor_key(cursor->stored, ret_key, ret_n);
        return;
    }
    *ret_key = cursor->at->key.bytes;
    *ret_n = cursor->at->key.size;
}

static void tag_cursor_value(const struct replica_kv_cursor *base, const uint8_t **ret_value, size_t *ret_n)
{
    const struct tag_cursor *cursor = (const struct tag_cursor *)base;
    if (cursor->where != BELOW) {
        replica_kv_cursor_value(cursor->stored, ret_value, ret_n);
        return;
    }
    *ret_value = cursor->at->version.bytes.data;
    *ret_n = cursor->at->version.bytes.size;
}

static int tag_cursor_open(struct replica_kv *kv, struct replica_kv_cursor **ret_cursor)
{
    struct tag_cursor *cursor = malloc(sizeof *cursor);
    if (cursor == NULL)
        return REPLICA_E_NOMEM;
    *cursor = (struct tag_cursor){.cursor.kv = kv};
    const int rv = replica_kv_cursor_open(replica_tag_kv_base(kv), &cursor->stored);
    if (rv == 0)
        *ret_cursor = &cursor->cursor;
    else
        free(cursor);
    return rv;
}

static int tag_cursor_close(struct replica_kv_cursor *base)
{
    struct tag_cursor *cursor = (struct tag_cursor *)base;
    const int rv = replica_kv_cursor_end(&cursor->stored, cursor->error);
    if (cursor->at != NULL)
        replica_version_close(&cursor->at->version);
    free(cursor->at);
    free(cursor);
    return rv;
}

static int tag_get(struct replica_kv *kv, const void *key, size_t n, struct replica_buffer *ret_value)
{
    return replica_kv_get(replica_tag_kv_base(kv), key, n, ret_value);
}

static int tag_write(struct replica_kv *kv, const struct replica_kv_batch *batch)
{
    return replica_kv_write(replica_tag_kv_base(kv), batch);
}

struct replica_kv *replica_tag_kv_init(struct replica_tag_kv *tags, struct replica_kv *map)
{
    static const struct replica_kv_ops OPS = {.get = tag_get,
                                              .write = tag_write,
                                              .cursor_open = tag_cursor_open,
                                              .cursor_seek = tag_cursor_seek,
                                              .cursor_next = tag_cursor_next,
                                              .cursor_valid = tag_cursor_valid,
                                              .cursor_key = tag_cursor_key,
                                              .cursor_value = tag_cursor_value,
                                              .cursor_close = tag_cursor_close};
    *tags = (struct replica_tag_kv){.kv = {.ops = &OPS}, .map = map};
    return &tags->kv;
}

struct replica_kv *replica_tag_kv_base(const struct replica_kv *kv)
{
    assert(kv->ops->get == tag_get);
    return ((const struct replica_tag_kv *)kv)->map;
}
