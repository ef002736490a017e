#include "replica/origin_plan.h"

#include "replica/merkle.h"
#include "replica/tree.h"

#include <assert.h>
#include <stdlib.h>

#define STEP_NAMES 65536
#define NS_PER_MS  1000000

struct origin_item {
    struct replica_slot slot;
    struct replica_stamp base; /* of the volume's entry, or zero */
    uint64_t size, modified_ms;
    bool is_directory;
    bool needs_op;
    uint16_t path_n;
    char text[]; /* the path and the version, each with a NUL */
};

static struct origin_item *find_item(const struct replica_origin_plan *plan, struct replica_path path)
{
    REPLICA_TABLE_MATCHES (struct origin_item, item, &plan->table, slot,
                           replica_table_hash(plan->seed, path.text, path.size))
        if (replica_bytes_compare(item->text, item->path_n, path.text, path.size) == 0)
            return item;
    return NULL;
}

/* version: NULL for a directory. Returns NULL if there is no memory. */
static struct origin_item *append_item(struct replica_origin_plan *plan, struct replica_path path,
                                       const char *version)
{
    const size_t text_n = path.size + (version != NULL ? strlen(version) : 0) + 2;
    struct origin_item *item = calloc(1, sizeof *item + text_n);
    if (item == NULL ||
        replica_grow(&plan->items, plan->n, &plan->capacity, sizeof(struct origin_item *)) != 0 ||
        replica_table_add(&plan->table, &item->slot, replica_table_hash(plan->seed, path.text, path.size)) !=
            0) {
        free(item);
        return NULL;
    }
    item->is_directory = version == NULL;
    item->needs_op = true;
    item->path_n = (uint16_t)path.size;
    memcpy(item->text, path.text, path.size);
    const char *stored = version != NULL ? version : "";
    memcpy(item->text + path.size + 1, stored, strlen(stored) + 1);
    plan->text_bytes += text_n;
    return plan->items[plan->n++] = item;
}

void replica_origin_plan_close(struct replica_origin_plan *plan)
{
    while (plan->n > 0)
        free(plan->items[--plan->n]);
    free(plan->items);
    plan->items = NULL;
    replica_table_close(&plan->table);
}

/* Adding */

static const char HIDDEN[] = "is hidden by a directory of the same name";

static int skip_key(struct replica_origin_plan *plan, const char *key, const char *reason)
{
    plan->counts.skipped++;
    plan->skip(plan->context, key, reason);
    return 0;
}

static const char *find_problem(const struct replica_origin_key *key, struct replica_path path)
{
    if (path.size > REPLICA_ORIGIN_KEY_MAX)
        return "is longer than 1024 bytes";
    if (path.size == 0 || !replica_path_is_canonical(path.text, path.size))
        return "is not a path: a component is empty, '.', '..', or longer than 255 bytes";
    if (replica_tag_has_reserved_name(path))
        return "has a reserved name";
    if (key->size > REPLICA_CONTENT_SIZE_MAX)
        return "is larger than 1 TiB";
    if (key->size > 0 && !replica_origin_is_version(key->version))
        return "has no usable ETag, so its versions cannot be told apart";
    return NULL;
}

static void drop_file(struct replica_origin_plan *plan, struct origin_item *item)
{
    replica_table_remove(&plan->table, &item->slot);
    item->needs_op = false;
    plan->counts.objects--;
}

/* Some tools mark a directory with an empty object of its name, which is not worth a report. */
static int add_directory(struct replica_origin_plan *plan, struct replica_path path)
{
    struct origin_item *item = find_item(plan, path);
    if (item != NULL && item->is_directory)
        return 0;
    if (item != NULL && item->size > 0)
        skip_key(plan, item->text, HIDDEN);
    if (item != NULL)
        drop_file(plan, item);
    return append_item(plan, path, NULL) != NULL ? 0 : REPLICA_E_NOMEM;
}

static int add_object(struct replica_origin_plan *plan, const struct replica_origin_key *key,
                      struct replica_path path)
{
    struct origin_item *item = find_item(plan, path);
    if (item != NULL && item->is_directory)
        return key->size > 0 ? skip_key(plan, key->key, HIDDEN) : 0;
    if (item != NULL)
        drop_file(plan, item);
    if ((item = append_item(plan, path, key->size > 0 ? key->version : "empty")) == NULL)
        return REPLICA_E_NOMEM;
    item->size = key->size;
    item->modified_ms = key->modified_ms <= INT64_MAX / NS_PER_MS ? key->modified_ms : 0;
    plan->counts.objects++;
    return 0;
}

int replica_origin_plan_add(struct replica_origin_plan *plan, const struct replica_origin_key *key)
{
    const struct replica_path path = {key->key, strlen(key->key)};
    assert(key->version != NULL || key->size == 0);
    const char *problem = find_problem(key, path);
    int rv = 0;
    if (problem != NULL)
        return skip_key(plan, key->key, problem);
    for (size_t i = 0; rv == 0 && i < path.size; i++)
        if (path.text[i] == '/')
            rv = add_directory(plan, (struct replica_path){path.text, i});
    if (rv == 0)
        rv = key->version == NULL ? add_directory(plan, path) : add_object(plan, key, path);
    return plan->n > REPLICA_ORIGIN_NAMES_MAX || plan->text_bytes > REPLICA_ORIGIN_TEXT_BYTES_MAX
               ? REPLICA_E_TOOBIG
               : rv;
}

/* Comparing */

static void describe_object(const struct replica_origin_plan *plan, const struct origin_item *item,
                            struct replica_origin_object *ret_object)
{
    const char *version = item->text + item->path_n + 1;
    memcpy(ret_object->key, item->text, strlen(item->text) + 1);
    memcpy(ret_object->version, version, strlen(version) + 1);
    memcpy(ret_object->revision, plan->revision, sizeof plan->revision);
    ret_object->size = item->size;
}

static bool is_current(const struct replica_origin_plan *plan, const struct origin_item *item,
                       const struct replica_entry *entry)
{
    struct replica_origin_object object;
    if (item->is_directory || entry->kind == REPLICA_KIND_DIRECTORY)
        return item->is_directory && entry->kind == REPLICA_KIND_DIRECTORY;
    describe_object(plan, item, &object);
    return item->size == 0 ? entry->size == 0
                           : replica_origin_matches(&plan->volume, &object, &entry->blob.content);
}

static int compare_entry(void *context, const struct replica_tree_change *change)
{
    struct replica_origin_plan *plan = context;
    const struct replica_entry *entry = &change->before->entry;
    struct origin_item *item = find_item(plan, change->path);
    const bool was_file = entry->kind != REPLICA_KIND_DIRECTORY,
               is_file = item != NULL && !item->is_directory;
    if (change->path.size == 0)
        return 0;
    if (item != NULL)
        item->needs_op = !is_current(plan, item, entry);
    else if ((item = append_item(plan, change->path, was_file ? "" : NULL)) == NULL)
        return REPLICA_E_NOMEM;
    item->base = change->before->stamp;
    plan->counts.added -= was_file && is_file;
    plan->counts.changed += was_file && is_file && item->needs_op;
    plan->counts.removed += was_file && !is_file;
    return 0;
}

int replica_origin_plan_compare(struct replica_origin_plan *plan, struct replica_view *view)
{
    const struct replica_path root = {"", 0};
    struct replica_tree_compare *compare;
    int rv = replica_tree_compare_new(&(struct replica_tree){.view = view, .path = root},
                                      &(struct replica_tree){.path = root}, root, &compare);
    if (rv != 0)
        return rv;
    plan->listed_n = plan->n;
    plan->counts.added = plan->counts.objects;
    do
        rv = replica_tree_compare_step(compare, STEP_NAMES, compare_entry, plan);
    while (rv == REPLICA_E_AGAIN);
    replica_tree_compare_destroy(&compare);
    return rv;
}

/* Ops */

static int make_op(const struct replica_origin_plan *plan, size_t index, struct replica_buffer *bytes,
                   struct replica_op *ret_op)
{
    const struct origin_item *item = plan->items[index];
    const int64_t mtime_ns =
        (int64_t)(item->modified_ms != 0 ? item->modified_ms : plan->time_ms) * NS_PER_MS;
    struct replica_origin_object object;
    *ret_op = (struct replica_op){
        .path = {item->text, item->path_n}, .base = item->base, .tombstone = index >= plan->listed_n};
    if (item->is_directory)
        ret_op->entry =
            (struct replica_entry){.kind = REPLICA_KIND_DIRECTORY, .mode = 0755, .mtime_ns = mtime_ns};
    if (item->is_directory || ret_op->tombstone)
        return 0;
    describe_object(plan, item, &object);
    return replica_origin_entry(&plan->volume, &object, mtime_ns, bytes, &ret_op->entry);
}

/* Removals come first, and in reverse, so that no name outlives its directory. */
int replica_origin_plan_take(struct replica_origin_plan *plan, size_t size, struct replica_op_list *ops)
{
    const size_t removed_n = plan->n - plan->listed_n;
    struct replica_buffer bytes = {0};
    struct replica_op op;
    int rv = 0;
    for (; plan->taken_n < plan->n; plan->taken_n++) {
        const size_t index =
            plan->taken_n < removed_n ? plan->n - 1 - plan->taken_n : plan->taken_n - removed_n;
        if (!plan->items[index]->needs_op)
            continue;
        rv = ops->bytes.size >= size ? REPLICA_E_AGAIN : make_op(plan, index, &bytes, &op);
        if (rv != 0 || (rv = replica_op_list_add(ops, &op)) != 0)
            break;
    }
    replica_buffer_close(&bytes);
    return rv;
}
