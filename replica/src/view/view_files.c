#include "replica/view_files.h"

#include "view/view.h"

int replica_view_files(const struct replica_view *view, struct replica_path path,
                       struct replica_buffer *position, size_t max, size_t *reads, replica_map_file_fn visit,
                       void *context)
{
    const struct replica_map map = view_map(view);
    const int rv = replica_view_snapshot_check(view);
    return rv != 0
               ? rv
               : map_files_at(&map, view->info.options.snapshot, path, position, max, reads, visit, context);
}

int replica_view_files_names(const struct replica_view *view, const struct replica_content_id *content,
                             replica_map_name_fn visit, void *context)
{
    const struct replica_map map = view_map(view);
    const uint64_t snapshot = view->info.options.snapshot;
    const int rv = map_reference_names_at(view->views->map, 'r', &map, snapshot, content, visit, context);
    if (rv != 0 || !(view->info.options.flags & REPLICA_VIEW_LAYERED))
        return rv;
    return map_reference_names_at(view->views->log, 'Z', &map, snapshot, content, visit, context);
}
