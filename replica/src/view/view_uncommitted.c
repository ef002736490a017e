#include "replica/view_uncommitted.h"

#include "view/view.h"

int replica_view_uncommitted_each(struct replica_view *view,
                                  int (*visit)(void *context, const struct replica_content_id *content),
                                  void *context)
{
    struct view_record record;
    struct map_key prefix;
    view_record_init(&record);
    map_key_start(&prefix, 'x', &view->info.options.id);
    struct replica_scan scan = MAP_SCAN(view->views->log, prefix, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan)) {
        if (!view_record_is_uncommitted(view, ~map_key_number(&scan)))
            continue;
        scan.rv = view_record_decode(scan.value, scan.value_n, &record);
        if (scan.rv == 0 && !record.tombstone && record.entry.kind == REPLICA_KIND_FILE &&
            record.entry.blob.kind == REPLICA_BLOB_CONTENT)
            scan.rv = visit(context, &record.entry.blob.content);
    }
    view_record_close(&record);
    return replica_scan_end(&scan);
}

struct path_walk {
    struct replica_view *view;
    int (*visit)(void *context, struct replica_path path, bool is_directory);
    void *context;
};

/* A name that was created and removed again, as that of a temporary file, is no change. */
static bool is_change(const struct view_record *record)
{
    return !record->tombstone || record->base_generation != 0 || !replica_stamp_is_zero(&record->base);
}

/* A write to a file with hard links repeats its name, so objects need no visit. A target is visited when the scan of the
 * index comes to its newest record. */
static int visit_path(const struct path_walk *walk, const struct replica_scan *scan)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct view_record record = {0};

    int rv = map_key_parse_target(scan->rest + 8, scan->rest_n - 8, text, &name);
    if (rv != 0 || name.target != REPLICA_TARGET_PATH)
        return rv;

    rv = view_record_find(walk->view, &name, &record);
    if (rv == 0 && record.generation == replica_u64_decode(scan->rest) && is_change(&record))
        rv = walk->visit(walk->context, name.path, record.entry.kind == REPLICA_KIND_DIRECTORY);

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int replica_view_uncommitted_each_path(struct replica_view *view, size_t max,
                                       int (*visit)(void *context, struct replica_path path,
                                                    bool is_directory),
                                       void *context)
{
    const struct path_walk walk = {.view = view, .visit = visit, .context = context};
    const uint64_t low =
        view->info.commit != REPLICA_COMMIT_NONE ? view->frozen.low : view->generations.dirty_low;
    struct map_key first;

    view_index_generation_key(view, low, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, first.size - 8, 8, .left = &max);
    while (replica_scan_next(&scan))
        scan.rv = visit_path(&walk, &scan);
    return replica_scan_end(&scan);
}
