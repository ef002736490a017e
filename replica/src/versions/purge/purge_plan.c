#include "replica/purge_plan.h"

#include "replica/condition.h"
#include "versions/purge/purge.h"
#include "view/view.h"

#include <assert.h>
#include <stdlib.h>

struct replica_purge_plan {
    struct replica_id volume;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    bool includes_equal;
    unsigned repeats;
    uint64_t seq; /* the snapshot of the first round */
    /* The link objects that the path has referenced, and the bytes and origins of its versions. */
    struct purge_digests found;
    struct purge_digests
        erased; /* the data of versions that the first round has erased without seeing them */
    struct replica_purge_totals totals;
};

static bool contains(const struct purge_digests *digests, struct replica_id id)
{
    return purge_digest_find(digests, id) != NULL;
}

static int insert(struct purge_digests *digests, struct replica_id id)
{
    return digests->set.n >= REPLICA_PURGE_DIGESTS_MAX
               ? REPLICA_E_TOOBIG
               : purge_digest_add(digests, (struct purge_digest){.id = id});
}

/* Visits all versions of the paths or of the link objects, the winners first. */
static int each_version(const struct replica_map *map, enum replica_target target,
                        int (*visit)(void *context, const struct purge_item *item), void *context)
{
    struct purge_scan scan = {.kv = map->kv, .visit = visit, .context = context};
    struct map_key position = {.size = 0};
    int rv = 0;
    for (const char *prefix = "ef"; rv == 0 && *prefix != '\0'; prefix++) {
        map_key_start(&scan.prefix, *prefix, &map->volume);
        map_key_append(&scan.prefix, target == REPLICA_TARGET_PATH ? "\x01" : "", 1);
        rv = purge_scan_some(&scan, &position, SIZE_MAX);
    }
    return rv;
}

static bool is_whiteout(const struct purge_item *item)
{
    return replica_tag_store_has_path(item->name.path) &&
           replica_tag_store_is_whiteout(&item->version->entry);
}

/* The path as users see it. False: the version is bookkeeping. */
static bool locate(const struct purge_item *item, char *ret_text, struct replica_path *ret_path)
{
    return !is_whiteout(item) && replica_tag_store_shown_path(item->name.path, ret_text, ret_path);
}

static bool is_within(const struct replica_purge_plan *plan, struct replica_path path)
{
    return replica_bytes_compare(path.text, path.size, plan->path.text, plan->path.size) == 0 ||
           replica_path_is_below(path, plan->path);
}

/* Collecting */

static int collect_entry(struct replica_purge_plan *plan, const struct purge_item *item)
{
    const struct replica_entry *entry = &item->version->entry;
    const struct replica_id bytes = purge_digest_of_bytes(entry);
    int rv;
    if (entry->kind == REPLICA_KIND_LINK)
        return insert(&plan->found, purge_digest_of_object(&entry->object));
    if (entry->kind == 0 || entry->kind == REPLICA_KIND_DIRECTORY)
        return 0;
    plan->totals.versions += !item->version->tombstone && !replica_tag_is_target(&item->name);
    plan->totals.bytes += contains(&plan->found, bytes) ? 0 : entry->size;
    rv = insert(&plan->found, bytes);
    return rv != 0 ? rv : insert(&plan->found, purge_digest_of_origin(entry));
}

static int collect_path(void *context, const struct purge_item *item)
{
    struct replica_purge_plan *plan = context;
    struct replica_path path;
    char text[REPLICA_PATH_MAX + 1];
    if (!locate(item, text, &path) || !is_within(plan, path))
        return 0;
    plan->totals.is_known = true;
    if (path.size > plan->path.size || item->version->entry.kind == REPLICA_KIND_DIRECTORY)
        plan->totals.is_directory = true;
    return collect_entry(plan, item);
}

static int collect_object(void *context, const struct purge_item *item)
{
    struct replica_purge_plan *plan = context;
    return contains(&plan->found, purge_digest_of_object(&item->name.object)) ? collect_entry(plan, item) : 0;
}

static int collect(struct replica_purge_plan *plan, const struct replica_map *map)
{
    const int rv = each_version(map, REPLICA_TARGET_PATH, collect_path, plan);
    return rv != 0 ? rv : each_version(map, REPLICA_TARGET_OBJECT, collect_object, plan);
}

int replica_purge_plan_new(struct replica_view *view, struct replica_path path, bool includes_equal,
                           struct replica_purge_plan **ret_plan)
{
    const struct replica_map map = view_volume_map(view);
    struct replica_purge_plan *plan = calloc(1, sizeof *plan);
    int rv;
    assert(path.size > 0);
    assert(path.size <= REPLICA_PATH_MAX);
    if (plan == NULL)
        return REPLICA_E_NOMEM;
    plan->volume = map.volume;
    plan->seq = view->info.options.snapshot;
    plan->includes_equal = includes_equal;
    memcpy(plan->text, path.text, path.size);
    plan->path = (struct replica_path){plan->text, path.size};
    rv = collect(plan, &map);
    if (rv != 0)
        replica_purge_plan_destroy(&plan);
    else
        *ret_plan = plan;
    return rv;
}

static bool purges_path(const struct replica_purge_plan *plan)
{
    return plan->repeats <= 1;
}

int replica_purge_plan_add_erased(struct replica_purge_plan *plan, const struct replica_volume *volume)
{
    int rv = 0;
    assert(replica_id_equal(&volume->state.id, &plan->volume));
    REPLICA_SET_EACH (const struct purge_unrecorded, data, &volume->purge.unrecorded)
        if (rv == 0 && data->seq > plan->seq)
            rv = insert(&plan->erased, data->digest);
    return rv;
}

static int collect_copy(void *context, const struct purge_item *item)
{
    struct replica_purge_plan *plan = context;
    return contains(&plan->erased, purge_digest_of_data(&item->version->entry)) ? collect_entry(plan, item)
                                                                                : 0;
}

static int collect_late_copies(struct replica_purge_plan *plan, const struct replica_map *map)
{
    const int rv = each_version(map, REPLICA_TARGET_PATH, collect_copy, plan);
    return rv != 0 ? rv : each_version(map, REPLICA_TARGET_OBJECT, collect_copy, plan);
}

int replica_purge_plan_repeat(struct replica_purge_plan *plan, struct replica_view *view)
{
    const struct replica_map map = view_volume_map(view);
    assert(replica_id_equal(&map.volume, &plan->volume));
    plan->repeats++;
    const int rv = purges_path(plan) ? collect(plan, &map) : 0;
    return rv != 0 || plan->erased.set.n == 0 ? rv : collect_late_copies(plan, &map);
}

void replica_purge_plan_destroy(struct replica_purge_plan **plan)
{
    if (*plan == NULL)
        return;
    replica_set_close(&(*plan)->found.set);
    replica_set_close(&(*plan)->erased.set);
    free(*plan);
    *plan = NULL;
}

struct replica_purge_totals replica_purge_plan_totals(const struct replica_purge_plan *plan)
{
    return plan->totals;
}

/* Building */

struct purge_tag {
    struct replica_id tree;
    char name[REPLICA_TAG_NAME_MAX + 1];
};

struct purge_build {
    const struct replica_purge_plan *plan;
    struct replica_map map;
    bool is_home; /* The volume is the plan's own. */
    replica_purge_sharer_fn *visit;
    void *context;
    struct replica_op_list *ops;
    struct purge_digests recorded; /* for the new records */
    struct purge_digests affected; /* link objects with the data in any version; visited sharers */
    struct purge_digests removed;  /* the link objects whose current version has it */
    struct purge_digests equal;    /* as `affected`, for what stays */
    uint64_t earlier_n;            /* about how many digests the volume's records have */
    bool removes_path;
    struct map_newest newest;
    struct purge_tag *tags;
    size_t tags_n, tags_capacity;
};

/* Whether everything at a path is purged, whatever its data. */
static bool is_purged_path(const struct purge_build *build, struct replica_path path)
{
    return build->is_home && purges_path(build->plan) && is_within(build->plan, path);
}

static bool is_winner(struct purge_build *build, const struct purge_item *item)
{
    return item->key[0] == 'e' && map_newest_is(&build->newest, item->key, item->key_n, MAP_NOW);
}

static int add_removal(struct purge_build *build, const struct purge_item *item)
{
    struct replica_op op = {.target = item->name.target,
                            .path = item->name.path,
                            .object = item->name.object,
                            .base = item->version->stamp,
                            .tombstone = true};
    if (item->version->entry.kind == REPLICA_KIND_DIRECTORY)
        op.entry = item->version->entry;
    return replica_op_list_add(build->ops, &op);
}

static int remove_from_index(struct purge_build *build, struct replica_tag_record record)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH};
    struct replica_version version = {0};
    record.is_index = true;
    int rv = replica_tag_store_record_path(&record, text, &name.path);
    if (rv == 0)
        rv = replica_map_get(&build->map, &name, MAP_NOW, &version);
    if (rv == 0 && !version.tombstone)
        rv = replica_op_list_add(
            build->ops, &(struct replica_op){.path = name.path, .base = version.stamp, .tombstone = true});
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The named paths lose all their records in shared tags. Elsewhere a tombstone would uncover an older record. */
static int remove_name(struct purge_build *build, const struct purge_item *item)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_tag_record record;
    struct replica_op op = {.path = item->name.path, .base = item->version->stamp};
    if (!replica_tag_store_record_of(op.path, text, &record) || record.is_index)
        return add_removal(build, item);
    op.tombstone = is_purged_path(build, record.path);
    if (!op.tombstone && replica_tag_store_is_whiteout(&item->version->entry))
        return 0;
    if (!op.tombstone)
        op.entry = replica_tag_store_whiteout();
    const int rv = replica_op_list_add(build->ops, &op);
    return rv == 0 && op.tombstone ? remove_from_index(build, record) : rv;
}

/* A further round writes a record only if it has found a digest. So a tag's entry without data, such as a symbolic link, gives that
 * of its encoded path. */
static int record_version(struct purge_build *build, const struct purge_item *item)
{
    const enum replica_kind kind = item->version->entry.kind;
    struct replica_id digest = purge_digest_of_data(&item->version->entry), tree;
    struct replica_path encoded;
    if (replica_id_is_zero(&digest) && kind != REPLICA_KIND_DIRECTORY && kind != REPLICA_KIND_LINK &&
        replica_tag_store_has_path(item->name.path) && replica_tag_of_tree(item->name.path, &tree, &encoded))
        digest = purge_digest_of_path(encoded);
    return insert(&build->recorded, digest);
}

/* The entry has the bytes of a purged version. */
static bool is_derived(const struct purge_build *build, const struct replica_entry *entry)
{
    return build->plan->includes_equal || (build->is_home && entry->blob.kind == REPLICA_BLOB_CONTENT) ||
           contains(&build->plan->found, purge_digest_of_origin(entry)) ||
           contains(&build->recorded, purge_digest_of_data(entry));
}

static int record_copy(void *context, const struct purge_item *item)
{
    struct purge_build *build = context;
    const struct replica_entry *entry = &item->version->entry;
    struct replica_path path = {"", 0};
    char text[REPLICA_PATH_MAX + 1];
    if (!contains(&build->plan->found, purge_digest_of_bytes(entry)) ||
        (item->name.target == REPLICA_TARGET_PATH && !locate(item, text, &path)))
        return 0;
    return is_within(build->plan, path) || is_derived(build, entry)
               ? insert(&build->recorded, purge_digest_of_data(entry))
               : 0;
}

/* A pass erases every version with recorded data. That data must therefore be known before any file is said to stay. */
static int record_copies(struct purge_build *build)
{
    const int rv = each_version(&build->map, REPLICA_TARGET_OBJECT, record_copy, build);
    return rv != 0 ? rv : each_version(&build->map, REPLICA_TARGET_PATH, record_copy, build);
}

static int build_object(void *context, const struct purge_item *item)
{
    struct purge_build *build = context;
    const struct replica_id object = purge_digest_of_object(&item->name.object);
    const bool is_current = is_winner(build, item),
               is_named = build->is_home && contains(&build->plan->found, object);
    int rv;
    if (item->version->entry.kind == 0 ||
        (!is_named && !contains(&build->plan->found, purge_digest_of_bytes(&item->version->entry))))
        return 0;
    if (!is_named && !is_derived(build, &item->version->entry))
        return insert(&build->equal, object);
    rv = insert(&build->recorded, purge_digest_of_data(&item->version->entry));
    if (rv == 0 && is_named)
        rv = insert(&build->recorded, object);
    if (rv == 0)
        rv = insert(&build->affected, object);
    if (rv == 0 && is_current)
        rv = insert(&build->removed, object);
    return rv == 0 && is_current && !item->version->tombstone ? add_removal(build, item) : rv;
}

static int note_tag(void *context, struct replica_path name, const struct replica_version *pointer)
{
    struct purge_build *build = context;
    struct purge_tag tag = {.name = ""};
    if (!replica_tag_name_is_valid(name) || !replica_tag_pointer_read(&pointer->entry, &tag.tree))
        return 0;
    memcpy(tag.name, name.text, name.size);
    const int rv = replica_grow(&build->tags, build->tags_n, &build->tags_capacity, sizeof tag);
    if (rv == 0)
        build->tags[build->tags_n++] = tag;
    return rv;
}

static int list_tags(struct purge_build *build)
{
    const struct replica_path dir = {REPLICA_TAG_POINTERS, strlen(REPLICA_TAG_POINTERS)};
    size_t reads = 0;
    bool more;
    const int rv = replica_map_list(&build->map, dir, (struct replica_path){"", 0}, MAP_NOW, SIZE_MAX, &reads,
                                    &more, note_tag, build);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Reports an entry of a tree, or a record, for each tag that shows it. A tree without a tag is incomplete or deleted. */
static int report_in_tags(struct purge_build *build, struct replica_path path,
                          struct replica_purge_sharer sharer)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_tag_record record = {.generation = 0};
    struct replica_path below;
    struct replica_id tree;
    uint32_t end = 0;
    const int rv = replica_tag_store_record_of(path, text, &record)
                       ? replica_tag_store_find_end(&build->map, MAP_NOW, &record, &end)
                       : 0;
    if (rv != 0 || !replica_tag_of_tree(path, &tree, &below))
        return rv;
    for (size_t i = 0; i < build->tags_n; i++) {
        const uint32_t generation = replica_tag_store_generation(&build->tags[i].tree);
        sharer.tag = build->tags[i].name;
        if (replica_id_equal(&build->tags[i].tree, &tree) ||
            (generation >= record.generation && generation < end))
            build->visit(build->context, &sharer);
    }
    return 0;
}

static int report_sharer(struct purge_build *build, const struct purge_item *item,
                         struct replica_purge_sharer sharer)
{
    const struct replica_id name = purge_digest_of_path(item->name.path);
    struct purge_digests *visited = sharer.stays ? &build->equal : &build->affected;
    if (replica_tag_is_reserved(item->name.path))
        return sharer.is_current ? report_in_tags(build, item->name.path, sharer) : 0;
    if (contains(visited, name))
        return 0;
    sharer.tag = "";
    build->visit(build->context, &sharer);
    return insert(visited, name);
}

/* A clone has replaced the purged version, perhaps by an edit of it. */
static int report_successor(struct purge_build *build, const struct purge_item *item)
{
    const struct replica_purge_sharer sharer = {.path = item->name.path, .is_current = true, .stays = true};
    struct replica_version winner;
    int rv;
    if (contains(&build->affected, purge_digest_of_path(sharer.path)))
        return 0;
    replica_version_init(&winner);
    rv = replica_map_get(&build->map, &item->name, MAP_NOW, &winner);
    if (rv == 0 && !winner.tombstone)
        rv = report_sharer(build, item, sharer);
    replica_version_close(&winner);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int build_path(void *context, const struct purge_item *item)
{
    struct purge_build *build = context;
    const struct replica_entry *entry = &item->version->entry;
    const bool is_link = entry->kind == REPLICA_KIND_LINK;
    const struct replica_id data =
        is_link ? purge_digest_of_object(&entry->object) : purge_digest_of_bytes(entry);
    struct replica_purge_sharer sharer = {.is_current = is_winner(build, item)};
    char text[REPLICA_PATH_MAX + 1];
    bool is_named, has_data;
    int rv;
    if (replica_purge_has_path(item->name.path))
        build->earlier_n += entry->xattrs_size / REPLICA_ID_SIZE;
    if (is_whiteout(item))
        return sharer.is_current ? remove_name(build, item) : 0;
    if (item->version->tombstone || !locate(item, text, &sharer.path))
        return 0;
    is_named = is_purged_path(build, sharer.path);
    has_data = contains(is_link ? &build->affected : &build->plan->found, data);
    sharer.stays = is_link ? !has_data && contains(&build->equal, data)
                           : has_data && !is_within(build->plan, sharer.path) && !is_derived(build, entry);
    if (!is_named && (sharer.stays || !has_data))
        return sharer.stays ? report_sharer(build, item, sharer) : 0;
    if (!is_named && is_link && !contains(&build->removed, data))
        sharer.is_current = false;
    rv = record_version(build, item);
    if (rv == 0 && sharer.is_current)
        rv = remove_name(build, item);
    else if (rv == 0 && !is_named && is_within(build->plan, item->name.path))
        rv = report_successor(build, item);
    if (rv == 0 && (!is_named || replica_tag_is_reserved(item->name.path)))
        return report_sharer(build, item, sharer);
    if (sharer.is_current && sharer.path.size == build->plan->path.size)
        build->removes_path = true;
    return rv;
}

/* The path gets a tombstone even if it has one, so that a write with an earlier stamp that is still in flight loses. */
static int add_path(struct purge_build *build)
{
    const struct replica_op op = {.path = build->plan->path, .tombstone = true};
    const int rv = insert(&build->recorded, purge_digest_of_path(op.path));
    return rv != 0 || build->removes_path || build->plan->totals.is_directory
               ? rv
               : replica_op_list_add(build->ops, &op);
}

int replica_purge_plan_build(const struct replica_purge_plan *plan, struct replica_view *view,
                             const struct replica_id *id, replica_purge_sharer_fn *visit, void *context,
                             struct replica_op_list *ops)
{
    struct purge_build build = {.plan = plan,
                                .map = view_volume_map(view),
                                .is_home = replica_id_equal(&view->info.options.volume, &plan->volume),
                                .visit = visit,
                                .context = context,
                                .ops = ops};
    int rv = build.is_home ? 0 : record_copies(&build);
    if (rv == 0)
        rv = list_tags(&build);
    if (rv == 0)
        rv = each_version(&build.map, REPLICA_TARGET_OBJECT, build_object, &build);
    if (rv == 0)
        rv = each_version(&build.map, REPLICA_TARGET_PATH, build_path, &build);
    if (rv == 0 && is_purged_path(&build, plan->path) &&
        (plan->repeats == 0 || build.recorded.set.n > 0 || ops->op_count > 0))
        rv = add_path(&build);
    if (rv == 0 && build.recorded.set.n > 0 &&
        build.earlier_n + build.recorded.set.n > REPLICA_PURGE_DIGESTS_MAX)
        rv = REPLICA_E_LIMIT;
    if (rv == 0)
        rv = purge_digest_write(&build.recorded, id, ops);
    replica_set_close(&build.recorded.set);
    replica_set_close(&build.affected.set);
    replica_set_close(&build.equal.set);
    replica_set_close(&build.removed.set);
    free(build.tags);
    return rv;
}

static int writes_whiteout(void *context, const struct replica_op *op)
{
    (void)context;
    return replica_tag_store_is_whiteout(&op->entry);
}

int replica_purge_plan_add_conditions(const struct replica_view *view, const struct replica_op_list *ops,
                                      struct replica_buffer *conditions)
{
    const struct replica_map map = view_volume_map(view);
    struct replica_condition condition = {
        .name.path = {REPLICA_TAG_STORE_ROLLBACK, strlen(REPLICA_TAG_STORE_ROLLBACK)}};
    struct replica_version version = {0};
    int rv = replica_ops_each(ops->bytes.data, ops->bytes.size, writes_whiteout, NULL);
    if (rv <= 0)
        return rv;
    /* The map may have a part of a later commit, so only the snapshot proves that the plan has seen a rollback. */
    rv = replica_map_get(&map, &condition.name, view->info.options.snapshot, &version);
    condition.kind = rv == 0 && !version.tombstone ? REPLICA_CONDITION_VERSION : REPLICA_CONDITION_ABSENT;
    condition.stamp = version.stamp;
    replica_version_close(&version);
    return rv == 0 || rv == REPLICA_E_NOTFOUND ? replica_condition_add(conditions, &condition) : rv;
}
