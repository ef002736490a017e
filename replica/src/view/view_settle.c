/* The drafts of a commit become contents. */
#include "view/view.h"

#include "replica/error.h"

#include <assert.h>

bool view_settle_includes(const struct replica_view *view, uint64_t generation)
{
    return view_record_is_frozen(view, generation) && generation != view->stage;
}

/* Whether what was there went elsewhere, too, with its directory, after that generation. */
static bool was_moved(const struct replica_view *view, const uint8_t *target, size_t n, uint64_t generation)
{
    char text[REPLICA_PATH_MAX + 1], moved[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    if (view->grafts_n == 0 || map_key_parse_target(target, n, text, &name) != 0 ||
        name.target != REPLICA_TARGET_PATH)
        return false;
    for (size_t i = 0; i < view->grafts_n; i++) {
        struct replica_path path = name.path;
        if (view->grafts[i]->generation > generation &&
            view_graft_follow(view->grafts[i], moved, &path) != REPLICA_E_NOTFOUND)
            return true;
    }
    return false;
}

/* What was written since, after a commit that did not happen, takes its place in this one: its bytes are
 * nobody's business any more. */
static int is_superseded(const struct replica_view *view, const uint8_t *target, size_t target_n,
                         uint64_t generation, bool *ret_superseded)
{
    struct replica_kv_cursor *cursor;
    struct map_key overlay;
    const uint8_t *key;
    size_t n;
    int rv = replica_kv_cursor_open(view->views->log, &cursor);
    if (rv != 0)
        return rv;
    map_key_start(&overlay, 'x', &view->info.options.id);
    map_key_append(&overlay, target, target_n);
    *ret_superseded = false;
    for (replica_kv_cursor_seek(cursor, overlay.bytes, overlay.size);
         !*ret_superseded &&
         replica_kv_cursor_within(cursor, overlay.bytes, overlay.size, MAP_VERSION_SIZE, &key, &n) &&
         n == overlay.size + MAP_VERSION_SIZE && ~replica_u64_decode(key + n - 8) > generation;
         replica_kv_cursor_next(cursor)) /* the newest first */
        *ret_superseded = view_settle_includes(view, ~replica_u64_decode(key + n - 8));
    return replica_kv_cursor_close(&cursor);
}

int replica_view_settle_next(struct replica_view *view, uint64_t after, uint64_t *ret_draft)
{
    struct replica_kv_cursor *cursor;
    bool superseded = false;
    const uint8_t *key;
    size_t n;
    uint8_t number[8];
    struct map_key prefix;
    size_t head;
    int rv = replica_kv_cursor_open(view->views->log, &cursor), found = REPLICA_E_NOTFOUND;
    if (rv != 0)
        return rv;
    map_key_start(&prefix, 'D', &view->info.options.id);
    head = prefix.size;
    replica_u64_encode(after + 1, number);
    map_key_append(&prefix, number, sizeof number);
    for (replica_kv_cursor_seek(cursor, prefix.bytes, prefix.size);
         found != 0 && replica_kv_cursor_within(cursor, prefix.bytes, head, 8 + MAP_VERSION_SIZE, &key, &n);
         replica_kv_cursor_next(cursor)) {
        uint64_t generation = replica_u64_decode(key + n - 8);
        if (!view_settle_includes(view, generation))
            continue;
        found = is_superseded(view, key + head + 8, n - head - 8 - MAP_VERSION_SIZE, generation, &superseded);
        if (found != 0)
            break;
        found = REPLICA_E_NOTFOUND;
        if (superseded && !was_moved(view, key + head + 8, n - head - 8 - MAP_VERSION_SIZE, generation))
            continue;
        *ret_draft = replica_u64_decode(key + head);
        found = 0;
    }
    rv = replica_kv_cursor_close(&cursor);
    return rv != 0 ? rv : found;
}

/* Rewrites the overlay record that a `D` key leads to. */
static int settle_record(struct replica_view *view, const uint8_t *target, size_t n, uint64_t generation,
                         const struct replica_blob *blob, uint64_t size, const int64_t *mtime_ns,
                         struct replica_kv_batch *log)
{
    struct view_record record;
    struct map_key overlay, key;
    int rv;
    map_key_start(&overlay, 'x', &view->info.options.id);
    map_key_append(&overlay, target, n);
    key = overlay;
    map_key_append_inverted(&key, generation);
    view_record_init(&record);
    rv = view_record_indexed(view, &overlay, generation, &record);
    if (rv == 0) {
        view_index(view, &overlay, generation, &record.entry, false, log);
        record.entry.blob = *blob;
        record.entry.size = size;
        if (mtime_ns != NULL)
            record.entry.mtime_ns = *mtime_ns;
        REPLICA_RECORD_PUT(log, key.bytes, key.size, view_record_code, &record);
        view_index(view, &overlay, generation, &record.entry, true, log);
    }
    view_record_close(&record);
    return rv;
}

int replica_view_settle(struct replica_view *view, uint64_t draft, const struct replica_blob *blob,
                        uint64_t size, const int64_t *mtime_ns, struct replica_kv_batch *log)
{
    struct replica_kv_cursor *cursor;
    const uint8_t *key;
    size_t n;
    uint8_t number[8];
    struct map_key prefix;
    int rv = replica_kv_cursor_open(view->views->log, &cursor);
    assert(blob->kind != REPLICA_BLOB_DRAFT);
    if (rv != 0)
        return rv;
    map_key_start(&prefix, 'D', &view->info.options.id);
    replica_u64_encode(draft, number);
    map_key_append(&prefix, number, sizeof number);
    for (replica_kv_cursor_seek(cursor, prefix.bytes, prefix.size);
         rv == 0 && replica_kv_cursor_within(cursor, prefix.bytes, prefix.size, MAP_VERSION_SIZE, &key, &n);
         replica_kv_cursor_next(cursor))
        rv = settle_record(view, key + prefix.size, n - prefix.size - MAP_VERSION_SIZE,
                           replica_u64_decode(key + n - 8), blob, size, mtime_ns, log);
    return replica_kv_cursor_end(&cursor, rv);
}
