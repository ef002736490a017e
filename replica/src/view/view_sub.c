#include "replica/view_sub.h"

#include "view/view.h"

#include <assert.h>
#include <string.h>

static bool is_same(struct replica_path a, struct replica_path b)
{
    return replica_bytes_compare(a.text, a.size, b.text, b.size) == 0;
}

void replica_view_sub_set_requested(struct replica_view *view, struct replica_path sub,
                                    struct replica_kv_batch *log)
{
    assert(sub.size <= REPLICA_PATH_MAX);
    if (is_same(sub, replica_view_sub_shown(&view->info.options)))
        return;
    memcpy(view->requested_sub, sub.text, sub.size);
    view->requested_sub_n = sub.size;
    view_save(view, log);
}

bool replica_view_sub_matches(const struct replica_view *view, struct replica_path sub)
{
    const struct replica_path requested = {view->requested_sub, view->requested_sub_n};
    return is_same(sub, replica_view_sub_shown(&view->info.options)) ||
           (requested.size > 0 && is_same(sub, requested));
}

struct replica_path replica_view_sub_shown(const struct replica_view_options *options)
{
    struct replica_path below;
    struct replica_id tree;
    return replica_tag_of_tree(options->sub, &tree, &below) ? below : options->sub;
}

int replica_view_sub_follow_tag(struct replica_view *view, uint64_t snapshot, bool *ret_moved)
{
    const struct replica_view_options *options = &view->info.options;
    struct replica_tag_path root;
    struct replica_id tree;
    int rv;
    *ret_moved = false;
    if (options->version.kind != REPLICA_VIEW_TAG)
        return 0;
    rv = view_partial_follow_tag(view, snapshot, &tree);
    if (rv != 0)
        return rv;
    root = replica_tag_tree_path(&tree); /* The roots of all trees have the same length. */
    *ret_moved = memcmp(view->sub, root.text, root.size) != 0;
    memcpy(view->sub, root.text, root.size);
    return 0;
}
