/* Parents of a live path are live, also in a view: a reload that removes a directory must not hide the files that the view
 * has written there. */
#include "view/view.h"

#include "replica/error.h"

/* Returns 1 if the overlay record at a key is a live path that the view shows. */
static int check_record(struct replica_view *view, const uint8_t *key, size_t n)
{
    const size_t before = 1 + REPLICA_ID_SIZE;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct view_record record;
    int rv;
    if (~replica_u64_decode(key + n - 8) <= view->floor)
        return 0;
    rv = map_key_parse_target(key + before, n - before - MAP_VERSION_SIZE, text, &name);
    if (rv != 0)
        return rv;
    view_record_init(&record);
    rv = view_record_find(view, &name, &record);
    if (rv == 0)
        rv = !record.tombstone;
    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int scan_records(struct replica_view *view, struct replica_kv_cursor *cursor,
                        const struct map_key *prefix)
{
    const uint8_t *key;
    size_t n;
    int rv = 0;
    for (replica_kv_cursor_seek(cursor, prefix->bytes, prefix->size);
         rv == 0 && replica_kv_cursor_within(cursor, prefix->bytes, prefix->size, MAP_VERSION_SIZE, &key, &n);
         replica_kv_cursor_next(cursor))
        rv = check_record(view, key, n);
    return rv;
}

/* A key has the parent's path, a NUL and the name. With a slash in place of the NUL, the prefix covers all deeper paths. */
static int has_below(void *context, struct replica_path dir, bool *ret_has)
{
    struct replica_view *view = context;
    struct replica_kv_cursor *cursor;
    struct map_key prefix;
    int rv = replica_kv_cursor_open(view->views->log, &cursor);
    if (rv != 0)
        return rv;
    map_key_start(&prefix, 'x', &view->info.options.id);
    map_key_append_path(&prefix, dir, (struct replica_path){"", 0});
    rv = scan_records(view, cursor, &prefix);
    prefix.bytes[prefix.size - 1] = '/';
    if (rv == 0)
        rv = scan_records(view, cursor, &prefix);
    *ret_has = rv > 0;
    return replica_kv_cursor_end(&cursor, rv > 0 ? 0 : rv);
}

struct replica_map view_below_map(struct replica_view *view)
{
    struct replica_map map = view_map(view);
    map.has_below = has_below;
    map.context = view;
    return map;
}
