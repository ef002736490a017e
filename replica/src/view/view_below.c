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
    if (~replica_u64_decode(key + n - 8) <= view->generations.floor)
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

static int scan_records(struct replica_view *view, const struct map_key *prefix)
{
    struct replica_scan scan = MAP_SCAN(view->views->log, *prefix, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan))
        scan.rv = check_record(view, scan.key, scan.key_n);
    return replica_scan_end(&scan);
}

/* A key has the parent's path, a NUL and the name. With a slash in place of the NUL, the prefix covers all deeper paths. */
static int has_below(void *context, struct replica_path dir, bool *ret_has)
{
    struct replica_view *view = context;
    struct map_key prefix;
    int rv;
    map_key_start(&prefix, 'x', &view->info.options.id);
    map_key_append_path(&prefix, dir, (struct replica_path){"", 0});
    rv = scan_records(view, &prefix);
    prefix.bytes[prefix.size - 1] = '/';
    if (rv == 0)
        rv = scan_records(view, &prefix);
    *ret_has = rv > 0;
    return rv > 0 ? 0 : rv;
}

struct replica_map view_below_map(struct replica_view *view)
{
    struct replica_map map = view_map(view);
    map.has_below = has_below;
    map.context = view;
    return map;
}
