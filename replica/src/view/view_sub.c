#include "replica/view_sub.h"

#include "replica/resolve.h"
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

struct replica_path replica_view_sub_requested(const struct replica_view *view)
{
    return view->requested_sub_n > 0 ? (struct replica_path){view->requested_sub, view->requested_sub_n}
                                     : replica_view_sub_shown(&view->info.options);
}

bool replica_view_sub_matches(const struct replica_view *view, struct replica_path sub)
{
    return is_same(sub, replica_view_sub_shown(&view->info.options)) ||
           is_same(sub, replica_view_sub_requested(view));
}

struct replica_path replica_view_sub_shown(const struct replica_view_options *options)
{
    struct replica_path below;
    struct replica_id tree;
    return replica_tag_of_tree(options->sub, &tree, &below) ? below : options->sub;
}

/* A new view of that tree must have the same root, or the two would show different files as one release. */
static int check_root(const struct replica_view *view, uint64_t snapshot, struct replica_path tree)
{
    const struct replica_map map = view_map(view);
    struct replica_resolved root = {.links = 0};
    struct replica_path sub = replica_view_sub_requested(view);
    char text[REPLICA_PATH_MAX + 1];
    if (sub.size == 0)
        return 0;
    int rv = replica_path_join(tree, sub, text, &sub);
    if (rv == 0)
        rv = replica_resolve_sub(&map, snapshot, sub, &root);
    if (rv != 0)
        return root.reason[0] != '\0' ? REPLICA_E_CONFLICT : rv;
    (void)replica_tag_of_tree(root.path, &(struct replica_id){{0}}, &sub);
    return is_same(sub, replica_view_sub_shown(&view->info.options)) ? 0 : REPLICA_E_CONFLICT;
}

int replica_view_sub_follow_tag(struct replica_view *view, uint64_t snapshot, bool *ret_moved)
{
    const struct replica_view_options *options = &view->info.options;
    const struct replica_id layer = options->partial;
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
    if (memcmp(view->sub, root.text, root.size) == 0)
        return 0;
    rv = check_root(view, snapshot, replica_tag_path_of(&root));
    *ret_moved = rv == 0;
    if (rv == 0)
        memcpy(view->sub, root.text, root.size);
    else
        view->info.options.partial = layer;
    return rv;
}
