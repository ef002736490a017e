#include "replica/view_partial.h"

#include "replica/resolve.h"
#include "view/view.h"

#include <assert.h>

bool replica_view_partial_uses(const struct replica_view *view, const struct replica_id *layer)
{
    return replica_id_equal(&view->info.options.partial, layer) &&
           (replica_view_is_partial(&view->info.options) || replica_view_oldest_seq(view) == 0);
}

int view_partial_follow_tag(struct replica_view *view, uint64_t snapshot, struct replica_id *ret_tree)
{
    struct replica_view_options *options = &view->info.options;
    const struct replica_map map = view_volume_map(view);
    struct replica_path below;
    struct replica_id shown;
    int rv = replica_tag_find(&map, snapshot, options->version.text, ret_tree);
    if (rv == 0)
        options->partial = (struct replica_id){{0}};
    if (rv != REPLICA_E_NOTFOUND || !replica_view_is_partial(options) ||
        (rv = replica_slice_find_tree(&map, snapshot, options->version.text, ret_tree)) != 0)
        return rv;
    rv = replica_partial_find_tree(view->views->log, &map, snapshot, options->version.text, ret_tree,
                                   &options->partial);
    return rv == REPLICA_E_NOTFOUND && replica_tag_of_tree(options->sub, &shown, &below) &&
                   replica_id_equal(&shown, ret_tree)
               ? 0
               : rv;
}

struct probe {
    struct replica_view *view;
    const struct replica_view_read *read;
    struct replica_resolved resolved;
    struct replica_version version;
};

static int probe_child(void *context, struct replica_path name, const struct replica_version *version)
{
    struct probe *probe = context;
    struct replica_resolved target;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    if (probe->read->follows_children && version->entry.kind == REPLICA_KIND_SYMLINK &&
        replica_path_join(probe->resolved.path, name, text, &path) == 0)
        (void)replica_resolve_in_view(probe->view, path, &target, &probe->version);
    return probe->view->partial.missed->size > 0;
}

/* Any other error is left to the read itself. */
bool replica_view_partial_lacks(struct replica_view *view, const struct replica_view_read *read,
                                size_t *reads, struct replica_slice_key *ret_key)
{
    bool has_more;
    if (!replica_view_is_partial(&view->info.options))
        return false;
    struct probe probe = {.view = view, .read = read, .resolved.path = read->path};
    ret_key->size = 0;
    view->partial.missed = ret_key;
    *reads += 3;
    const int rv = read->follows ? replica_resolve_in_view(view, read->path, &probe.resolved, &probe.version)
                                 : replica_view_lookup(view, read->path, &probe.version);
    if (rv == 0 && read->names_max > 0)
        (void)replica_view_list(view, probe.resolved.path, read->after, read->names_max, reads, &has_more,
                                probe_child, &probe);
    view->partial.missed = NULL;
    replica_version_close(&probe.version);
    return ret_key->size > 0;
}

void replica_view_partial_move(struct replica_view *view, uint64_t snapshot,
                               const struct replica_vector *vector, struct replica_kv_batch *log)
{
    assert(replica_view_is_partial(&view->info.options));
    view->info.options.snapshot = snapshot;
    view->info.options.vector = *vector;
    view_lookup_forget_all(view);
    view_save(view, log);
}
