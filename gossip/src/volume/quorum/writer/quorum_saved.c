#include "volume/quorum/writer/quorum_saved.h"

#include "replica/view_written.h"

static uint64_t *count_of_view(struct quorum_saved *saved, const struct replica_id *view)
{
    for (size_t i = 0; i < QUORUM_SAVED_VIEWS; i++)
        if (replica_id_equal(&saved->views[i], view))
            return &saved->bytes[i];
    return NULL;
}

void quorum_saved_add(struct quorum_saved *saved, struct replica_views *views,
                      const struct replica_content_id *content, uint64_t bytes)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    const struct replica_view *view = replica_view_written_find(views, NULL, content, text, &path);
    bool is_uncommitted = false;
    uint64_t *count;
    if (view == NULL || replica_view_table_needs(views, content, &is_uncommitted) != 0 || !is_uncommitted)
        return;
    count = count_of_view(saved, &replica_view_info(view)->options.id);
    if (count != NULL) {
        *count += bytes;
        return;
    }
    saved->views[saved->next] = replica_view_info(view)->options.id;
    saved->bytes[saved->next] = bytes;
    saved->next = (saved->next + 1) % QUORUM_SAVED_VIEWS;
}

uint64_t quorum_saved_take(struct quorum_saved *saved, const struct replica_id *view)
{
    uint64_t *count = count_of_view(saved, view);
    const uint64_t bytes = count == NULL ? 0 : *count;
    if (count != NULL)
        *count = 0;
    return bytes;
}
