/* Turns the differences between a target (before) and a source (after) into ops on the target.
 *
 * An op replaces the version that the map stores, which is not always the one that is shown. A directory that is shown
 * only because of its contents gets an entry of its own even if it is equal, since those contents may be removed.
 * That op also replaces a file that is shown under an alias, so the target's aliases count as missing. */
#include "versions/tree/tree.h"

#include "replica/error.h"
#include "replica/identity.h"

#include <assert.h>
#include <stdlib.h>

struct replica_tree_copy {
    struct replica_tree_compare *compare;
    struct replica_op_list *ops;
    const struct replica_view *target; /* NULL: an empty volume */
    char root[REPLICA_PATH_MAX + 1];   /* of the target, in its volume */
    size_t root_n;
    bool merges;
    struct replica_id seed;
    struct tree_links links;
    struct replica_buffer xattrs; /* of the last op */
};

/* What the target's map stores at a path. */
struct stored {
    struct replica_stamp stamp; /* zero: nothing, or a tombstone */
    enum replica_kind kind;
};

static int find_stored(const struct replica_view *view, struct replica_path full, struct stored *ret_stored)
{
    const struct replica_target_name name = view_name_of(full);
    const struct replica_map map = view_map(view);
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_map_get(&map, &name, view->info.options.snapshot, &version);
    *ret_stored = rv == 0 && !version.tombstone ? (struct stored){version.stamp, version.entry.kind}
                                                : (struct stored){.kind = 0};
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static bool is_directory(const struct replica_version *version)
{
    return version != NULL && version->entry.kind == REPLICA_KIND_DIRECTORY;
}

static struct tree_link link_of(const struct replica_version *target)
{
    return target == NULL ? (struct tree_link){.target_links = 0}
                          : (struct tree_link){.target = target->object, .target_links = target->links};
}

/* Adds an op that replaces `target` (may be NULL) by a directory or by nothing. */
static int add_unlinking(struct replica_tree_copy *copy, const struct replica_op *op,
                         const struct replica_version *target)
{
    struct tree_link link = link_of(target);
    int rv = replica_op_list_add(copy->ops, op);
    link.is_removed = true;
    return rv != 0 || replica_id_is_zero(&link.target) ? rv : tree_links_add(&copy->links, link, NULL);
}

static int add_file(struct replica_tree_copy *copy, const struct replica_op *op,
                    const struct replica_version *source, const struct replica_version *target, bool is_equal)
{
    struct tree_link link = link_of(target);
    if (source->entry.kind == REPLICA_KIND_FILE && source->entry.blob.kind == REPLICA_BLOB_DRAFT)
        return REPLICA_E_BUSY;
    if (copy->target == NULL || (copy->target->info.options.flags & REPLICA_VIEW_NO_LINKS) == 0)
        link.source = source->object;
    link.is_equal = is_equal;
    if (!replica_id_is_zero(&link.source) || !replica_id_is_zero(&link.target))
        return tree_links_add(&copy->links, link, op);
    return is_equal ? 0 : replica_op_list_add(copy->ops, op);
}

/* Returns an error if the source must not replace the target. */
static int check_kinds(const struct replica_tree_copy *copy, struct replica_path full,
                       const struct replica_version *source, const struct replica_version *target)
{
    if (full.size == 0 && !is_directory(source))
        return REPLICA_E_ISDIR;
    if (target == NULL || is_directory(source) == is_directory(target) || !copy->merges)
        return 0;
    return is_directory(target) ? REPLICA_E_ISDIR : REPLICA_E_NOTDIR;
}

/* The original may still exist under another name, unless the copy replaces it. */
static bool replaces_original(const struct replica_version *source, const struct replica_version *target)
{
    return target != NULL && replica_id_is_zero(&target->object) && replica_id_is_zero(&source->object) &&
           replica_identity_of(&target->entry) == replica_identity_of(&source->entry);
}

/* op has its path and base. */
static int add_change(struct replica_tree_copy *copy, const struct tree_visit *visit, struct replica_op *op,
                      enum replica_kind stored_kind)
{
    const struct replica_version *source = visit->change.after,
                                 *target = visit->is_before_alias ? NULL : visit->change.before;
    const bool is_equal = visit->is_equal && target != NULL;
    if (source == NULL) {
        op->tombstone = true;
        if (stored_kind == REPLICA_KIND_DIRECTORY)
            op->entry = visit->change.before->entry;
        return stored_kind == 0 ? 0 : add_unlinking(copy, op, target);
    }
    op->entry = source->entry;
    if (copy->target != NULL && !replaces_original(source, target) &&
        replica_identity_renew(&op->entry, &copy->seed, op->path, &copy->xattrs) != 0)
        return REPLICA_E_NOMEM;
    if (!is_directory(source))
        return add_file(copy, op, source, target, is_equal);
    if (is_directory(target) && copy->merges)
        return 0;
    if (copy->target == NULL && op->path.size == 0 && replica_stamp_is_zero(&source->stamp))
        return 0; /* Every volume has the default root. */
    if (is_equal && (stored_kind == REPLICA_KIND_DIRECTORY || op->path.size == 0))
        return 0;
    return add_unlinking(copy, op, target);
}

static int visit_change(void *context, const struct replica_tree_change *change)
{
    const struct tree_visit *visit = (const struct tree_visit *)change;
    struct replica_tree_copy *copy = context;
    struct replica_op op = {.target = REPLICA_TARGET_PATH};
    struct stored stored = {.kind = 0};
    char text[REPLICA_PATH_MAX + 1];
    int rv;
    if (change->after == NULL && copy->merges)
        return REPLICA_TREE_SKIP;
    if (replica_path_join((struct replica_path){copy->root, copy->root_n}, change->path, text, &op.path) != 0)
        return REPLICA_E_LIMIT;
    rv = check_kinds(copy, op.path, change->after, change->before);
    if (rv == 0 && visit->is_before_derived)
        rv = find_stored(copy->target, op.path, &stored);
    else if (change->before != NULL)
        stored = (struct stored){change->before->stamp, change->before->entry.kind};
    op.base = stored.stamp;
    return rv != 0 ? rv : add_change(copy, visit, &op, stored.kind);
}

/* Writes the entry of a directory above the target unless the map has one. */
static int add_parent(struct replica_tree_copy *copy, struct replica_path dir,
                      const struct replica_entry *entry)
{
    struct replica_op op = {.target = REPLICA_TARGET_PATH, .path = dir};
    const struct replica_map map = view_map(copy->target);
    struct replica_version shown;
    struct stored stored;
    int rv = find_stored(copy->target, dir, &stored);
    if (rv != 0 || stored.kind == REPLICA_KIND_DIRECTORY)
        return rv;
    replica_version_init(&shown);
    rv = replica_map_lookup(&map, dir, copy->target->info.options.snapshot, &shown);
    op.entry = rv == 0 ? shown.entry : *entry;
    if (rv == 0 && !is_directory(&shown))
        rv = REPLICA_E_NOTDIR;
    else if (stored.kind == 0 && (rv == 0 || rv == REPLICA_E_NOTFOUND)) /* A file under an alias stays. */
        rv = replica_op_list_add(copy->ops, &op);
    replica_version_close(&shown);
    return rv;
}

static int add_parents(struct replica_tree_copy *copy, const struct replica_entry *entry)
{
    int rv = 0;
    assert(entry->kind == REPLICA_KIND_DIRECTORY);
    for (size_t i = 0; i < copy->root_n && rv == 0; i++)
        if (copy->root[i] == '/')
            rv = add_parent(copy, (struct replica_path){copy->root, i}, entry);
    return rv;
}

int replica_tree_copy_new(const struct replica_tree_copy_options *options, struct replica_op_list *ops,
                          struct replica_tree_copy **ret_copy)
{
    struct replica_tree_copy *copy;
    struct replica_path root = {"", 0};
    int rv;
    assert(options->target.apply_seq == 0);
    assert(options->target.view != NULL || options->target.path.size == 0);
    if (options->target.view != NULL && view_has_overlay(options->target.view))
        return REPLICA_E_INVALID;
    copy = calloc(1, sizeof *copy);
    if (copy == NULL)
        return REPLICA_E_NOMEM;
    copy->ops = ops;
    copy->target = options->target.view;
    copy->merges = options->merges;
    copy->seed = options->seed;
    rv = copy->target == NULL
             ? 0
             : replica_path_join(copy->target->info.options.sub, options->target.path, copy->root, &root);
    copy->root_n = root.size;
    if (rv == 0 && options->parent != NULL)
        rv = add_parents(copy, options->parent);
    if (rv == 0)
        rv = replica_tree_compare_new(&options->target, &options->source, (struct replica_path){"", 0},
                                      &copy->compare);
    if (rv != 0) {
        free(copy);
        return rv;
    }
    tree_compare_visit_derived(copy->compare);
    *ret_copy = copy;
    return 0;
}

void replica_tree_copy_destroy(struct replica_tree_copy **copy)
{
    if (*copy == NULL)
        return;
    replica_tree_compare_destroy(&(*copy)->compare);
    tree_links_close(&(*copy)->links);
    replica_buffer_close(&(*copy)->xattrs);
    free(*copy);
    *copy = NULL;
}

int replica_tree_copy_step(struct replica_tree_copy *copy, size_t max)
{
    int rv = replica_tree_compare_step(copy->compare, max, visit_change, copy);
    return rv != 0 ? rv : tree_links_finish(&copy->links, copy->target, &copy->seed, copy->ops);
}

struct replica_path replica_tree_copy_path(const struct replica_tree_copy *copy)
{
    return tree_compare_path(copy->compare);
}
