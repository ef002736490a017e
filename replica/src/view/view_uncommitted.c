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
