#include "replica/view_written.h"

#include "view/view.h"

struct replica_view *replica_view_written_find(struct replica_views *views, const struct replica_id *volume,
                                               const struct replica_content_id *content, char *ret_text,
                                               struct replica_path *ret_path)
{
    uint8_t prefix[1 + REPLICA_CONTENT_ID_SIZE] = {'X'};
    size_t left = REPLICA_VIEWS_VISITED_MAX;
    struct replica_scan scan = REPLICA_SCAN(views->log, prefix, sizeof prefix,
                                            .rest_min = REPLICA_ID_SIZE + MAP_VERSION_SIZE, .left = &left);
    struct replica_view *found = NULL;
    replica_content_id_encode(content, prefix + 1);
    while (found == NULL && replica_scan_next(&scan)) {
        struct replica_target_name name;
        struct replica_id id;
        memcpy(id.bytes, scan.rest, sizeof id.bytes);
        struct replica_view *view = replica_view_find(views, &id);
        if (view != NULL && (volume == NULL || replica_id_equal(&view->info.options.volume, volume)) &&
            map_key_parse_target(scan.rest + REPLICA_ID_SIZE, scan.rest_n - scan.rest_min, ret_text, &name) ==
                0 &&
            name.target == REPLICA_TARGET_PATH) {
            found = view;
            *ret_path = name.path;
        }
    }
    (void)replica_scan_end(&scan);
    return found;
}
