/* The hard links of a copy, which can be decided only when all names are known.
 *
 * The names of one source object form a group, and an ordinary source file is a group by itself. A group is kept, and
 * needs no ops, if the target already has all of its names with the same entry, as one file that no other kept group
 * shares. Every other group is written: a single name as an ordinary file, several names as links of a new object. A
 * target object that loses all of its names is removed. */
#include "versions/tree/tree.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

#define NAMES_MAX 1000000 /* 80 MB of memory, and more names than one commit can change */

int tree_links_add(struct tree_links *links, struct tree_link link, const struct replica_op *op)
{
    int rv;
    assert(link.is_removed == (op == NULL));
    if (links->n == NAMES_MAX)
        return REPLICA_E_TOOBIG;
    link.offset = links->files.bytes.size;
    rv = replica_grow(&links->items, links->n, &links->capacity, sizeof link);
    if (rv == 0 && op != NULL)
        rv = replica_op_list_add(&links->files, op);
    link.size = links->files.bytes.size - link.offset;
    if (rv == 0)
        links->items[links->n++] = link;
    return rv;
}

void tree_links_close(struct tree_links *links)
{
    free(links->items);
    replica_op_list_close(&links->files);
}

static int compare_sources(const void *left, const void *right)
{
    const struct tree_link *a = left, *b = right;
    const int order = replica_id_compare(&a->source, &b->source);
    return order != 0 ? order : (a->offset > b->offset) - (a->offset < b->offset);
}

static int compare_targets(const void *left, const void *right)
{
    const struct tree_link *a = left, *b = right;
    const int order = replica_id_compare(&a->target, &b->target);
    return order != 0 ? order : (a->group > b->group) - (a->group < b->group);
}

/* Numbers the groups, and marks those that could be kept. */
static void form_groups(struct tree_link *items, size_t n)
{
    qsort(items, n, sizeof *items, compare_sources);
    for (size_t first = 0, end; first < n; first = end) {
        const struct tree_link head = items[first];
        bool is_kept = head.is_equal;
        for (end = first + 1; end < n && !replica_id_is_zero(&head.source) &&
                              replica_id_equal(&items[end].source, &head.source);
             end++)
            is_kept = is_kept && items[end].is_equal && !replica_id_is_zero(&head.target) &&
                      replica_id_equal(&items[end].target, &head.target);
        for (size_t i = first; i < end; i++) {
            items[i].group = first;
            items[i].group_n = end - first;
            items[i].is_kept = is_kept;
        }
    }
}

static int remove_object(const struct replica_view *view, const struct replica_id *object,
                         struct replica_op_list *ops)
{
    const struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = *object};
    struct replica_op op = {.target = REPLICA_TARGET_OBJECT, .object = *object, .tombstone = true};
    const struct replica_map map = view_map(view);
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_map_get(&map, &name, view->info.options.snapshot, &version);
    op.base = version.stamp;
    if (rv == 0 && !version.tombstone)
        rv = replica_op_list_add(ops, &op);
    replica_version_close(&version);
    return rv;
}

/* Leaves each target object to at most one kept group, and removes those that have no names left. */
static int assign_objects(struct tree_link *items, size_t n, const struct replica_view *view,
                          struct replica_op_list *ops)
{
    int rv = 0;
    qsort(items, n, sizeof *items, compare_targets);
    for (size_t first = 0, end; first < n && rv == 0; first = end) {
        const struct tree_link head = items[first];
        size_t owner = SIZE_MAX;
        end = first + 1;
        if (replica_id_is_zero(&head.target))
            continue;
        for (end = first; end < n && replica_id_equal(&items[end].target, &head.target); end++) {
            if (items[end].is_kept && owner == SIZE_MAX)
                owner = items[end].group;
            items[end].is_kept = items[end].group == owner;
        }
        if (owner == SIZE_MAX && end - first == head.target_links && head.target_links < MAP_LINKS_MAX)
            rv = remove_object(view, &head.target, ops);
    }
    return rv;
}

static struct replica_id object_of_group(const struct replica_id *seed, size_t group)
{
    struct replica_id object = *seed;
    replica_u64_encode(replica_u64_decode(seed->bytes + 8) + group, object.bytes + 8);
    object.bytes[0] |= 1; /* Zero means no object. */
    return object;
}

/* is_first: the name is the first of its group, and also writes the object. */
static int write_name(const struct tree_links *links, const struct tree_link *link, bool is_first,
                      const struct replica_id *seed, struct replica_op_list *ops)
{
    struct replica_op name,
        object = {.target = REPLICA_TARGET_OBJECT, .object = object_of_group(seed, link->group)};
    struct replica_pack_reader reader;
    int rv;
    replica_pack_reader_init(&reader, links->files.bytes.data + link->offset, link->size);
    rv = replica_op_read(&reader, &name);
    if (rv == 0 && link->group_n > 1) {
        object.entry = name.entry;
        name.entry = (struct replica_entry){.kind = REPLICA_KIND_LINK, .object = object.object};
        rv = is_first ? replica_op_list_add(ops, &object) : 0;
    }
    return rv != 0 ? rv : replica_op_list_add(ops, &name);
}

int tree_links_finish(struct tree_links *links, const struct replica_view *target,
                      const struct replica_id *seed, struct replica_op_list *ops)
{
    struct tree_link *items = links->items;
    int rv;
    if (links->n == 0)
        return 0;
    form_groups(items, links->n);
    rv = assign_objects(items, links->n, target, ops);
    qsort(items, links->n, sizeof *items, compare_sources);
    for (size_t i = 0; i < links->n && rv == 0; i++)
        if (!items[i].is_kept && !items[i].is_removed)
            rv = write_name(links, &items[i], i == 0 || items[i - 1].group != items[i].group, seed, ops);
    links->n = 0;
    return rv;
}
