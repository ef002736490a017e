/* Keys, records, raw reads. */
#include "metadata/map/map.h"

#include "metadata/entry.h"
#include "replica/error.h"
#include "replica/number.h"

#include <assert.h>
#include <string.h>

void map_key_set(struct map_key *key, const void *data, size_t n)
{
    key->size = 0;
    map_key_append(key, data, n);
}

void map_key_append(struct map_key *key, const void *data, size_t n)
{
    assert(key->size + n <= sizeof key->bytes);
    if (n > 0)
        memcpy(key->bytes + key->size, data, n);
    key->size += n;
}

void map_key_start(struct map_key *key, char prefix, const struct replica_id *volume)
{
    key->size = 0;
    map_key_append(key, &prefix, 1);
    map_key_append(key, volume->bytes, sizeof volume->bytes);
}

void map_key_append_inverted(struct map_key *key, uint64_t seq)
{
    uint8_t bytes[9] = {0};
    replica_u64_encode(~seq, bytes + 1);
    map_key_append(key, bytes, sizeof bytes);
}

void map_key_append_path(struct map_key *key, struct replica_path parent, struct replica_path name)
{
    map_key_append(key, "\x01", 1);
    map_key_append(key, parent.text, parent.size);
    map_key_append(key, "", 1);
    map_key_append(key, name.text, name.size);
}

void map_key_append_target(struct map_key *key, const struct replica_target_name *name)
{
    struct replica_path parent, last;
    if (name->target == REPLICA_TARGET_OBJECT) {
        map_key_append(key, "", 1);
        map_key_append(key, name->object.bytes, sizeof name->object.bytes);
        return;
    }
    replica_path_split(name->path, &parent, &last);
    map_key_append_path(key, parent, last);
}

int map_key_exists(const struct replica_map *map, const struct map_key *key, bool *ret_exists)
{
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(map->kv, key->bytes, key->size, &value);
    replica_buffer_close(&value);
    *ret_exists = rv == 0;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int map_key_parse_target(const uint8_t *bytes, size_t n, char ret_text[REPLICA_PATH_MAX + 1],
                         struct replica_target_name *ret_name)
{
    const uint8_t *split;
    size_t parent_n, name_n;
    memset(ret_name, 0, sizeof *ret_name);
    if (n == 1 + REPLICA_ID_SIZE && bytes[0] == 0) {
        ret_name->target = REPLICA_TARGET_OBJECT;
        memcpy(ret_name->object.bytes, bytes + 1, REPLICA_ID_SIZE);
        return 0;
    }
    if (n < 2 || bytes[0] != 1 || (split = memchr(bytes + 1, 0, n - 1)) == NULL)
        return REPLICA_E_CORRUPT;
    parent_n = (size_t)(split - (bytes + 1));
    name_n = n - 2 - parent_n;
    if (parent_n + 1 + name_n > REPLICA_PATH_MAX)
        return REPLICA_E_CORRUPT;
    memcpy(ret_text, bytes + 1, parent_n);
    ret_name->path.text = ret_text;
    ret_name->path.size = parent_n;
    if (parent_n > 0)
        ret_text[ret_name->path.size++] = '/';
    memcpy(ret_text + ret_name->path.size, split + 1, name_n);
    ret_name->path.size += name_n;
    return 0;
}

#define OLDER_MAX 8 /* steps of a cursor, which cost about as much as a seek */

void map_key_pass_older(struct replica_scan *scan, size_t *older_n)
{
    struct map_key next;

    if (++*older_n < OLDER_MAX || scan->key_n > sizeof next.bytes)
        return;

    map_key_set(&next, scan->key, scan->key_n - MAP_VERSION_SIZE);
    map_key_append(&next, "\x01", 1); /* Versions go on with 00. */
    replica_scan_seek(scan, next.bytes, next.size);
}

bool map_newest_is(struct map_newest *newest, const uint8_t *key, size_t n, uint64_t seq)
{
    const size_t about = n - 8; /* bytes before the place */
    assert(n >= MAP_VERSION_SIZE);
    if (~replica_u64_decode(key + about) > seq)
        return false;
    if (about == newest->found.size && memcmp(key, newest->found.bytes, about) == 0)
        return false; /* it had been superseded by then */
    newest->found.size = 0;
    map_key_append(&newest->found, key, about);
    return true;
}

bool map_newest_next(struct map_newest *newest, struct replica_scan *scan, uint64_t seq)
{
    while (replica_scan_next(scan) && scan->key_n <= sizeof newest->found.bytes)
        if (map_newest_is(newest, scan->key, scan->key_n, seq))
            return true;
    return false;
}

void replica_version_init(struct replica_version *version)
{
    memset(version, 0, sizeof *version);
    replica_buffer_init(&version->bytes);
}

void replica_version_close(struct replica_version *version)
{
    replica_buffer_close(&version->bytes);
    replica_version_init(version);
}

/* Earlier releases refuse a version with further items, but skip those at the end of its entry. */
static void code_entry_with_time(struct replica_codec *c, struct replica_version *version)
{
    struct entry_mark mark = {0};

    if (!replica_codec_is_decoding(c) && version->written_ms != version->time_ms)
        mark.trace.intent.written_ms = version->written_ms;
    entry_code_with_mark(c, &version->entry, &mark);

    if (replica_codec_is_decoding(c))
        version->written_ms =
            mark.trace.intent.written_ms != 0 ? mark.trace.intent.written_ms : version->time_ms;
}

static void code_version(struct replica_codec *c, struct replica_version *version)
{
    replica_codec_begin(c);
    replica_codec_bool(c, &version->tombstone);
    replica_codec_stamp(c, &version->stamp);
    replica_codec_stamp(c, &version->base);
    replica_codec_id(c, &version->node);
    replica_codec_uint(c, &version->time_ms, UINT64_MAX);
    code_entry_with_time(c, version);
    replica_codec_end_exact(c);
}

void map_version_pack(struct replica_buffer *out, const struct replica_apply *apply,
                      const struct replica_op *op)
{
    /* A removal has no entry, so its only time is that of the write. */
    const uint64_t written_ms = apply->time_ms - replica_min(op->age_ms, apply->time_ms);
    const struct replica_version version = {.tombstone = op->tombstone,
                                            .stamp = apply->stamp,
                                            .base = op->base,
                                            .node = apply->node,
                                            .time_ms = op->tombstone ? written_ms : apply->time_ms,
                                            .written_ms = written_ms,
                                            .entry = op->entry};
    assert(op->tombstone || op->entry.kind != 0);
    REPLICA_ENCODE(out, code_version, &version);
}

int map_version_decode(const uint8_t *data, size_t n, struct replica_version *version)
{
    replica_buffer_clear(&version->bytes);
    if (replica_buffer_append(&version->bytes, data, n) != 0)
        return REPLICA_E_NOMEM;
    version->lost = false;
    memset(&version->object, 0, sizeof version->object);
    version->links = 1;
    version->time = (struct replica_directory_time){0};
    return REPLICA_RECORD_DECODE(version->bytes.data, n, code_version, version);
}

int map_get_at(const struct replica_map *map, struct replica_kv_cursor *cursor,
               const struct replica_target_name *name, uint64_t seq, struct replica_version *ret_version)
{
    struct map_key key;
    const uint8_t *at, *value;
    size_t prefix, n, value_n;
    map_key_start(&key, 'e', &map->volume);
    map_key_append_target(&key, name);
    prefix = key.size + 1;
    map_key_append_inverted(&key, seq);
    replica_kv_cursor_seek(cursor, key.bytes, key.size);
    if (!replica_kv_cursor_within(cursor, key.bytes, prefix, 8, &at, &n) || n != key.size)
        return REPLICA_E_NOTFOUND;
    ret_version->apply_seq = ~replica_u64_decode(at + prefix);
    replica_kv_cursor_value(cursor, &value, &value_n);
    return map_version_decode(value, value_n, ret_version);
}

int replica_map_get(const struct replica_map *map, const struct replica_target_name *name, uint64_t apply_seq,
                    struct replica_version *ret_version)
{
    struct replica_kv_cursor *cursor;
    int rv = replica_kv_cursor_open(map->kv, &cursor);
    if (rv != 0)
        return rv;
    rv = map_get_at(map, cursor, name, apply_seq, ret_version);
    return replica_kv_cursor_end(&cursor, rv);
}
