/* Compares two trees depth first. Each directory on the current path is a level with one page of names for each tree,
 * and the two pages are merged like sorted lists. Equal entries are recognized by their encoding. */
#include "versions/tree/tree.h"

#include "replica/error.h"
#include "replica/identity.h"
#include "replica/map_time.h"
#include "replica/tag.h"
#include "view/view_times.h"

#include <assert.h>
#include <stdlib.h>

enum { BEFORE, AFTER, SIDES };

struct level {
    size_t dir_n; /* The directory is this prefix of the comparison's path. */
    struct tree_page pages[SIDES];
};

struct replica_tree_compare {
    struct tree_side sides[SIDES];
    struct level *levels; /* Those from `depth` to levels_n keep their memory for reuse. */
    size_t depth, levels_n, levels_capacity;
    struct tree_page found[SIDES];   /* the results of lookups */
    char path[REPLICA_PATH_MAX + 1]; /* the path that was compared last */
    size_t path_n;
    bool has_started, is_at_alias, visits_derived;
};

/* What one tree has at the current path. item is NULL if it has nothing. */
struct match {
    const struct tree_page *page;
    const struct tree_item *item;
};

struct visitor {
    replica_tree_visit_fn visit;
    void *context;
};

static struct match head_of(const struct tree_page *page)
{
    return (struct match){page, page->next < page->n ? &page->items[page->next] : NULL};
}

static bool is_directory(struct match match)
{
    return match.item != NULL && match.item->kind == REPLICA_KIND_DIRECTORY;
}

struct replica_path tree_compare_path(const struct replica_tree_compare *compare)
{
    return (struct replica_path){compare->path, compare->path_n};
}

/* Enters the current path if it is a directory in either tree. */
static int descend(struct replica_tree_compare *compare, const struct match matches[SIDES])
{
    const bool is_present[SIDES] = {is_directory(matches[BEFORE]), is_directory(matches[AFTER])};
    struct level *level;
    if (!is_present[BEFORE] && !is_present[AFTER])
        return 0;
    if (compare->depth == compare->levels_n) {
        if (replica_grow(&compare->levels, compare->levels_n, &compare->levels_capacity, sizeof *level) != 0)
            return REPLICA_E_NOMEM;
        memset(&compare->levels[compare->levels_n++], 0, sizeof *level);
    }
    level = &compare->levels[compare->depth++];
    level->dir_n = compare->path_n;
    for (size_t side = 0; side < SIDES; side++)
        tree_page_start(&level->pages[side], is_present[side]);
    return 0;
}

static int look_up(struct replica_tree_compare *compare, size_t side, struct match *ret_match)
{
    int rv = tree_page_look_up(&compare->found[side], &compare->sides[side], tree_compare_path(compare));
    *ret_match = head_of(&compare->found[side]);
    return rv;
}

static int look_up_both(struct replica_tree_compare *compare, struct match ret_matches[SIDES])
{
    int rv = look_up(compare, BEFORE, &ret_matches[BEFORE]);
    return rv != 0 ? rv : look_up(compare, AFTER, &ret_matches[AFTER]);
}

/* The name fits, since the tree that has it has a path at least as long. */
static void set_path(struct replica_tree_compare *compare, size_t dir_n, struct replica_path name)
{
    assert(dir_n + (dir_n > 0) + name.size <= REPLICA_PATH_MAX);
    if (dir_n > 0)
        compare->path[dir_n++] = '/';
    memcpy(compare->path + dir_n, name.text, name.size);
    compare->path_n = dir_n + name.size;
}

/* Rebuilds the levels as they were after `position` had been compared. */
static int resume(struct replica_tree_compare *compare, struct replica_path position)
{
    compare->has_started = true;
    for (size_t depth = 0;; depth++) {
        struct match matches[SIDES];
        struct replica_path name;
        int rv = look_up_both(compare, matches);
        if (rv == 0)
            rv = descend(compare, matches);
        if (rv != 0 || compare->depth == depth || !replica_path_shift(&position, &name))
            return rv;
        set_path(compare, compare->path_n, name);
        for (size_t side = 0; side < SIDES && rv == 0; side++)
            rv = tree_page_skip_to(&compare->levels[depth].pages[side], &compare->sides[side],
                                   tree_compare_path(compare));
        if (rv != 0 || replica_tag_is_reserved(name))
            return rv;
    }
}

int replica_tree_compare_new(const struct replica_tree *before, const struct replica_tree *after,
                             struct replica_path position, struct replica_tree_compare **ret_compare)
{
    struct replica_tree_compare *compare;
    int rv;
    if (!replica_path_is_canonical(position.text, position.size))
        return REPLICA_E_INVALID;
    compare = calloc(1, sizeof *compare);
    if (compare == NULL)
        return REPLICA_E_NOMEM;
    rv = tree_page_side_init(&compare->sides[BEFORE], before);
    if (rv == 0)
        rv = tree_page_side_init(&compare->sides[AFTER], after);
    if (rv == 0 && position.size > 0)
        rv = resume(compare, position);
    if (rv != 0) {
        replica_tree_compare_destroy(&compare);
        return rv;
    }
    *ret_compare = compare;
    return 0;
}

void replica_tree_compare_destroy(struct replica_tree_compare **compare)
{
    struct replica_tree_compare *gone = *compare;
    if (gone == NULL)
        return;
    for (size_t side = 0; side < SIDES; side++) {
        for (size_t i = 0; i < gone->levels_n; i++)
            tree_page_close(&gone->levels[i].pages[side]);
        tree_page_close(&gone->found[side]);
        if (gone->sides[side].snapshot != NULL)
            view_link_counts_close(&gone->sides[side].snapshot->link_counts);
        free(gone->sides[side].snapshot);
    }
    free(gone->levels);
    free(gone);
    *compare = NULL;
}

void tree_compare_visit_derived(struct replica_tree_compare *compare)
{
    compare->visits_derived = true;
}

bool replica_tree_compare_position(const struct replica_tree_compare *compare,
                                   struct replica_path *ret_position)
{
    *ret_position = tree_compare_path(compare);
    return compare->path_n > 0 && !compare->is_at_alias;
}

/* One path */

static int decode(struct match match, struct replica_version *ret_version)
{
    struct replica_pack_reader reader;
    *ret_version = (struct replica_version){
        .stamp = match.item->stamp, .object = match.item->object, .links = match.item->links};
    replica_pack_reader_init(&reader, tree_item_entry(match.page, match.item), match.item->entry_n);
    return replica_entry_read(&reader, &ret_version->entry) == 0 ? 0 : REPLICA_E_CORRUPT;
}

/* Directories are compared and copied with the mtimes that users see. */
static int show_mtime(const struct tree_side *side, struct replica_path path, struct replica_version *version)
{
    const struct replica_map map = view_map(side->view);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;
    assert(version->entry.kind == REPLICA_KIND_DIRECTORY);

    int rv = replica_path_join((struct replica_path){side->root, side->root_n}, path, text, &full);
    if (rv != 0 || replica_tag_is_reserved(full))
        return rv;

    /* A side that stands in for an earlier state has no overlay, and must not find the notes of its view. */
    if (view_has_overlay(side->view))
        rv = view_times_show(side->view, full, version);
    else
        rv = replica_map_time_get(&map, full, side->view->info.options.snapshot, &version->time);
    version->entry.mtime_ns = replica_version_mtime_ns(version);
    return rv;
}

static int report(const struct replica_tree_compare *compare, const struct match matches[SIDES],
                  struct visitor visitor)
{
    const struct tree_item *before = matches[BEFORE].item;
    struct tree_visit visit = {.change.path = tree_compare_path(compare),
                               .is_before_derived = before != NULL && before->is_derived,
                               .is_before_alias = before != NULL && before->alias_n > 0};
    struct replica_version versions[SIDES];

    for (size_t side = 0; side < SIDES; side++) {
        if (matches[side].item == NULL)
            continue;
        int rv = decode(matches[side], &versions[side]);
        if (rv == 0 && versions[side].entry.kind == REPLICA_KIND_DIRECTORY)
            rv = show_mtime(&compare->sides[side], visit.change.path, &versions[side]);
        if (rv != 0)
            return rv;
    }

    visit.change.before = before != NULL ? &versions[BEFORE] : NULL;
    visit.change.after = matches[AFTER].item != NULL ? &versions[AFTER] : NULL;
    if (visit.change.before != NULL && visit.change.after != NULL)
        visit.is_equal = replica_entry_equal(&versions[BEFORE].entry, &versions[AFTER].entry) ||
                         replica_identity_is_copy(&versions[BEFORE].entry, &versions[AFTER].entry);
    return visit.is_equal && !compare->visits_derived ? 0 : visitor.visit(visitor.context, &visit.change);
}

static int compare_path(struct replica_tree_compare *compare, const struct match matches[SIDES],
                        struct visitor visitor)
{
    const struct tree_item *before = matches[BEFORE].item, *after = matches[AFTER].item;
    const bool has_same_bytes = before != NULL && after != NULL && before->entry_n == after->entry_n &&
                                memcmp(tree_item_entry(matches[BEFORE].page, before),
                                       tree_item_entry(matches[AFTER].page, after), before->entry_n) == 0;
    int rv = 0;

    /* Equal bytes save the decoding. Other bytes prove nothing, because a stored entry ends with the time of its
     * write, and a listed one does not. */
    if (!has_same_bytes || before->kind == REPLICA_KIND_DIRECTORY ||
        (compare->visits_derived && (before->is_derived || after->is_derived)))
        rv = report(compare, matches, visitor);
    if (rv != 0)
        return rv == REPLICA_TREE_SKIP ? 0 : rv;
    return descend(compare, matches);
}

static int compare_roots(struct replica_tree_compare *compare, struct visitor visitor)
{
    struct match matches[SIDES];
    int rv = look_up_both(compare, matches);
    compare->has_started = true;
    if (rv != 0 || (matches[BEFORE].item == NULL && matches[AFTER].item == NULL))
        return rv;
    return compare_path(compare, matches, visitor);
}

/* An alias is listed out of order, so the merge does not pair it with an ordinary file of the same name in the other
 * tree, such as its copy. That pair is compared at the position of the alias. Only matches[side] has an item.
 * *ret_skips: that item is the ordinary file. */
static int pair_alias(struct replica_tree_compare *compare, struct match matches[SIDES], size_t side,
                      bool *ret_skips)
{
    int rv;
    if (matches[side].item->alias_n == 0)
        return is_directory(matches[side])
                   ? 0
                   : tree_page_is_alias(&compare->sides[!side], tree_compare_path(compare), ret_skips);
    rv = look_up(compare, !side, &matches[!side]);
    if (is_directory(matches[!side]))
        matches[!side].item = NULL;
    return rv;
}

/* The order of a listing: by key, and an alias after the name that it stands for. */
static int compare_heads(struct match a, struct match b)
{
    struct replica_path left, right;
    int order;
    if (a.item == NULL || b.item == NULL)
        return a.item == NULL ? 1 : -1;
    left = tree_item_key(a.page, a.item);
    right = tree_item_key(b.page, b.item);
    order = replica_bytes_compare(left.text, left.size, right.text, right.size);
    return order != 0 ? order
                      : replica_bytes_compare(left.text + left.size, a.item->alias_n, right.text + right.size,
                                              b.item->alias_n);
}

/* Compares the next name of a level whose pages are filled, or leaves the level. */
static int compare_next(struct replica_tree_compare *compare, struct level *level, struct visitor visitor)
{
    struct match matches[SIDES] = {head_of(&level->pages[BEFORE]), head_of(&level->pages[AFTER])};
    const int order = compare_heads(matches[BEFORE], matches[AFTER]);
    const size_t first = order <= 0 ? BEFORE : AFTER;
    struct replica_path name;
    bool skips;
    int rv = 0;
    if (matches[first].item == NULL) {
        compare->depth--;
        return 0;
    }
    name = tree_item_name(matches[first].page, matches[first].item);
    skips = replica_tag_is_reserved(name);
    set_path(compare, level->dir_n, name);
    compare->is_at_alias = matches[first].item->alias_n > 0;
    level->pages[BEFORE].next += order <= 0;
    level->pages[AFTER].next += order >= 0;
    if (order != 0)
        matches[!first].item = NULL;
    if (!skips && order != 0 && level->pages[!first].is_present)
        rv = pair_alias(compare, matches, first, &skips);
    return rv != 0 || skips ? rv : compare_path(compare, matches, visitor);
}

/* Does one unit of work, and adds its cost in names to *spent. */
static int advance(struct replica_tree_compare *compare, size_t *spent, struct visitor visitor)
{
    struct level *level = &compare->levels[compare->depth - 1];
    for (size_t side = 0; side < SIDES; side++) {
        struct tree_page *page = &level->pages[side];
        if (page->next == page->n && page->has_more) {
            size_t skipped = 0;
            int rv = tree_page_fill(page, &compare->sides[side],
                                    (struct replica_path){compare->path, level->dir_n}, &skipped);
            *spent += skipped;
            return rv;
        }
    }
    ++*spent;
    return compare_next(compare, level, visitor);
}

int replica_tree_compare_step(struct replica_tree_compare *compare, size_t max, replica_tree_visit_fn visit,
                              void *context)
{
    const struct visitor visitor = {visit, context};
    size_t spent = !compare->has_started;
    int rv = compare->has_started ? 0 : compare_roots(compare, visitor);
    assert(max > 0);
    while (rv == 0 && compare->depth > 0 && spent < max)
        rv = advance(compare, &spent, visitor);
    for (size_t side = 0; side < SIDES; side++)
        rv = tree_page_side_pause(&compare->sides[side], rv);
    return rv == 0 && compare->depth > 0 ? REPLICA_E_AGAIN : rv;
}
