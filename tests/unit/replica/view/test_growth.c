/* No operation is quadratic: with ten times the entries, versions, links, tags or removed names, it does at most 15 times the work.
 *
 * Each *shape* fills a volume with N of one thing, and all operations then run on it in turn. An operation either handles all N
 * things once, or does one small thing N times. Work is counted in keys: those that Remora reads, and the deleted or overwritten
 * ones that LevelDB passes on the way. REMORA_TRACE=1 prints the table. */
/* Labels: no-mutants full-sanitized */
#include "scratch_support.h"
#include "view_fixture.h"

#include "replica/history.h"
#include "replica/kv_leveldb.h"
#include "replica/purge_plan.h"
#include "replica/reclaim.h"
#include "replica/tag_edit.h"
#include "replica/tree.h"
#include "replica/view_reader.h"
#include "replica/view_replaced.h"
#include "replica/view_unfinished.h"
#include "view/view.h"

#include <leveldb/c.h>
#include <time.h>

#define SMALL      30
#define LARGE      (10 * SMALL)
#define GROWTH_MAX 15

#define PAGE 20 /* names, records or targets in one call */

/* Counting. A database that stays in its write buffer is never compacted, so nothing runs on another thread. */

static uint64_t keys_read, keys_passed;

int __real_replica_kv_get(struct replica_kv *kv, const void *key, size_t n, struct replica_buffer *ret_value);
void __real_replica_kv_cursor_seek(struct replica_kv_cursor *cursor, const void *key, size_t n);
void __real_replica_kv_cursor_next(struct replica_kv_cursor *cursor);
leveldb_t *__real_leveldb_open(leveldb_options_t *options, const char *path, char **ret_message);

int __wrap_replica_kv_get(struct replica_kv *kv, const void *key, size_t n, struct replica_buffer *ret_value)
{
    keys_read++;
    return __real_replica_kv_get(kv, key, n, ret_value);
}

void __wrap_replica_kv_cursor_seek(struct replica_kv_cursor *cursor, const void *key, size_t n)
{
    keys_read++;
    __real_replica_kv_cursor_seek(cursor, key, n);
}

void __wrap_replica_kv_cursor_next(struct replica_kv_cursor *cursor)
{
    keys_read++;
    __real_replica_kv_cursor_next(cursor);
}

/* An iterator recognizes each old record of a key by comparing the key with itself. */
static int compare_keys(void *state, const char *a, size_t a_n, const char *b, size_t b_n)
{
    const int order = replica_bytes_compare(a, a_n, b, b_n);
    (void)state;
    keys_passed += order == 0;
    return order;
}

static const char *name_comparator(void *state)
{
    (void)state;
    return "leveldb.BytewiseComparator";
}

static void keep_state(void *state)
{
    (void)state;
}

static leveldb_comparator_t *comparator;

leveldb_t *__wrap_leveldb_open(leveldb_options_t *options, const char *path, char **ret_message)
{
    leveldb_options_set_comparator(options, comparator);
    return __real_leveldb_open(options, path, ret_message);
}

/* Cursors notice deleted keys by the time that they take. Here each takes 4 µs, so that small numbers behave like large ones. */
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    const uint64_t us = 4 * keys_passed;
    (void)clock;
    *ret_time = (struct timespec){.tv_sec = (time_t)(us / 1000000), .tv_nsec = (long)(us % 1000000 * 1000)};
    return 0;
}

/* The scene: a volume with the file "top/file", and a writer's view of it */

struct scene {
    struct fixture *fixture;
    unsigned n;
    struct replica_view *view;
    struct replica_view *walked; /* that view, or a reader of it */
    struct replica_view *behind; /* NULL, or a view that shows what the shape has replaced or removed since */
    uint64_t numbers;            /* for ids */
    char directory[SCRATCH_PATH_SIZE];
};

static struct replica_kv *open_database(const struct scene *scene, const char *name)
{
    char path[2 * SCRATCH_PATH_SIZE];
    const struct replica_kv_leveldb_options options = {
        .path = path, .write_buffer_size = 256 << 20, .cache_size = 1 << 20, .open_files_max = 64};
    struct replica_kv *kv;

    snprintf(path, sizeof path, "%s/%s", scene->directory, name);
    assert_int_equal(replica_kv_leveldb_open(&options, &kv, NULL), 0);
    return kv;
}

static const struct replica_volume_state *state_of(const struct scene *scene)
{
    return replica_volume_state(scene->fixture->volume);
}

static const struct replica_map *map_of(const struct scene *scene)
{
    return replica_volume_map(scene->fixture->volume);
}

static struct replica_view *open_latest(struct scene *scene)
{
    return open_view(scene->fixture, ++scene->numbers, "", 0);
}

static void close_view(struct scene *scene, struct replica_view *view)
{
    int rv;
    do
        rv = done(scene->fixture, replica_view_close(view, PAGE, &scene->fixture->log));
    while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
}

/* The result stays valid during the next call. */
static const char *numbered(const char *prefix, unsigned number)
{
    static char texts[2][64];
    static unsigned calls;
    char *text = texts[calls++ % 2];

    snprintf(text, sizeof texts[0], "%s%u", prefix, number);
    return text;
}

/* Files with the same number have the same data. */
static void put_data(struct scene *scene, const char *path, unsigned number)
{
    struct replica_entry entry = support_content_file(1, 1000);

    memcpy(entry.blob.content.root, &number, sizeof number);
    assert_int_equal(
        done(scene->fixture, replica_view_put(scene->view, support_path(path), &entry, &scene->fixture->log)),
        0);
}

/* As a mount does in the background */
static void commit_changes(struct scene *scene)
{
    struct fixture *fixture = scene->fixture;
    const struct replica_id id = support_id(2, ++fixture->commits);

    const int rv = done(fixture, replica_view_unfinished_freeze(scene->view, REPLICA_COMMIT_TIMER, &id,
                                                                fixture->commits, &fixture->log));
    if (rv == REPLICA_E_NOTFOUND)
        return;
    assert_int_equal(rv, 0);
    publish(fixture, scene->view);
}

static void commit_and_reload(struct scene *scene)
{
    commit_changes(scene);
    reload(scene->fixture, scene->view);
}

static void edit_tag(struct scene *scene, const char *name, enum replica_tag_action action)
{
    const struct replica_actor actor = support_actor(1, 1);
    struct replica_view *base = open_latest(scene);
    const struct replica_tag_edit_options options = {.base = base,
                                                     .source = action == REPLICA_TAG_DELETE ? NULL : base,
                                                     .action = action,
                                                     .name = name,
                                                     .tree = support_id(8, ++scene->numbers),
                                                     .list_size = REPLICA_DELTA_INLINE_MAX / 2,
                                                     .is_shared = true,
                                                     .contents = scene->fixture->contents};
    struct replica_tag_edit *edit;
    assert_int_equal(replica_tag_edit_new(&options, &edit), 0);

    for (bool has_ops = true; has_ops;) {
        struct replica_op_list ops = {0};
        int rv;
        do
            rv = replica_tag_edit_step(edit, PAGE, &ops);
        while (rv == REPLICA_E_AGAIN);
        assert_int_equal(rv, 0);

        has_ops = ops.op_count > 0;
        if (has_ops) {
            apply_list(scene->fixture, &ops);
            const struct replica_stamp stamp = {state_of(scene)->hlc_high,
                                                support_id(2, scene->fixture->commits)};
            const struct replica_dot dot = {actor, replica_vector_get(&state_of(scene)->applied, &actor)};
            replica_tag_edit_note_commit(edit, &stamp, &dot);
        }
        replica_op_list_close(&ops);
    }

    replica_tag_edit_destroy(&edit);
    close_view(scene, base);
}

/* Expires all history that the writer's view does not show. */
static void sweep(struct scene *scene)
{
    struct fixture *fixture = scene->fixture;
    const uint64_t seq = replica_view_oldest_seq(scene->view);
    const struct replica_vector applied = state_of(scene)->applied;
    size_t reads = 0;
    int rv;

    replica_volume_checkpoint_take(fixture->volume);
    assert_int_equal(replica_volume_checkpoint_write(fixture->volume, &fixture->log), 0);
    replica_volume_history_set_floor(fixture->volume, state_of(scene)->hlc_high, &applied, &fixture->log);
    assert_true(replica_volume_sweep_begin(fixture->volume, seq, seq, UINT64_MAX, &fixture->log));
    support_apply(fixture->log_kv, &fixture->log);

    do {
        rv = done(fixture, replica_volume_sweep(fixture->volume, &reads, &fixture->log, &fixture->map));
        support_apply(fixture->map_kv, &fixture->map);
    } while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
}

/* Walking a tree as programs do */

struct listing {
    struct listed {
        char name[32];
        bool is_directory;
    } items[4 * LARGE];
    size_t n;
};

static int add_listed(void *context, struct replica_path name, const struct replica_version *version)
{
    struct listing *listing = context;
    assert_true(listing->n < sizeof listing->items / sizeof listing->items[0]);

    struct listed *item = &listing->items[listing->n++];
    snprintf(item->name, sizeof item->name, "%.*s", (int)name.size, name.text);
    item->is_directory = version->entry.kind == REPLICA_KIND_DIRECTORY;
    return 0;
}

typedef void visit_fn(struct scene *scene, const char *path);

/* Visits all below the path, each directory after its contents. The path is changed meanwhile. */
static void walk_below(struct scene *scene, char path[REPLICA_PATH_MAX], visit_fn *visit)
{
    struct listing *listing = malloc(sizeof *listing);
    const size_t size = strlen(path);
    size_t reads = 0;
    assert_non_null(listing);

    listing->n = 0;
    for (bool has_more = true; has_more;) {
        const char *after = listing->n == 0 ? "" : listing->items[listing->n - 1].name;
        assert_int_equal(replica_view_list(scene->walked, support_path(path), support_path(after), PAGE,
                                           &reads, &has_more, add_listed, listing),
                         0);
    }

    for (size_t i = 0; i < listing->n; i++) {
        snprintf(path + size, REPLICA_PATH_MAX - size, "/%s", listing->items[i].name);
        if (listing->items[i].is_directory)
            walk_below(scene, path, visit);
        visit(scene, path);
    }
    path[size] = '\0';
    free(listing);
}

static void walk(struct scene *scene, struct replica_view *view, visit_fn *visit)
{
    char path[REPLICA_PATH_MAX] = "top";

    scene->walked = view;
    walk_below(scene, path, visit);
}

static void stat_path(struct scene *scene, const char *path)
{
    struct replica_version version = {0};

    assert_int_equal(replica_view_lookup(scene->walked, support_path(path), &version), 0);
    replica_version_close(&version);
}

static void list_and_stat(struct scene *scene)
{
    struct replica_view_picture *picture;
    struct replica_view *reader;

    assert_int_equal(replica_view_picture_new(scene->view, &picture), 0);
    assert_int_equal(replica_view_reader_new(picture, &reader), 0);
    walk(scene, reader, stat_path);
    replica_view_reader_destroy(&reader);
    replica_view_picture_destroy(&picture);
}

/* As a mount does it: in a new picture, of which it takes one after each edit. */
static int look_up(struct scene *scene, const char *path)
{
    struct replica_version version = {0};
    struct replica_view_picture *picture;
    struct replica_view *reader;

    assert_int_equal(replica_view_picture_new(scene->view, &picture), 0);
    assert_int_equal(replica_view_reader_new(picture, &reader), 0);
    const int rv = replica_view_lookup(reader, support_path(path), &version);

    replica_version_close(&version);
    replica_view_reader_destroy(&reader);
    replica_view_picture_destroy(&picture);
    return rv;
}

static void remove_path(struct scene *scene, const char *path)
{
    assert_int_equal(remove_at(scene->fixture, scene->view, path), 0);
}

/* Shapes. *Own* changes are committed, but the view has not been reloaded since. */

static void uncommitted_files(struct scene *scene)
{
    for (unsigned i = 0; i < scene->n; i++)
        put_data(scene, numbered("top/a", i), i);
}

static void files(struct scene *scene)
{
    uncommitted_files(scene);
    commit_and_reload(scene);
}

static void directories(struct scene *scene)
{
    for (unsigned i = 0; i < scene->n; i++) {
        char path[80];
        snprintf(path, sizeof path, "top/a%u/file", i);
        assert_int_equal(mkdir_at(scene->fixture, scene->view, numbered("top/a", i)), 0);
        put_data(scene, path, i);
    }
    commit_and_reload(scene);
}

static void own_depth(struct scene *scene)
{
    char path[REPLICA_PATH_MAX] = "top";

    for (unsigned i = 0; i < scene->n; i++) {
        memcpy(path + strlen(path), "/a", sizeof "/a");
        assert_int_equal(mkdir_at(scene->fixture, scene->view, path), 0);
    }
    commit_changes(scene);
}

static void depth(struct scene *scene)
{
    own_depth(scene);
    commit_and_reload(scene);
}

static void own_versions(struct scene *scene)
{
    for (unsigned i = 0; i < scene->n; i++) {
        put_data(scene, "top/file", i);
        commit_changes(scene);
    }
}

/* A listing costs the same however many versions a file has. */
static void listed_versions(struct scene *scene)
{
    for (unsigned i = 0; i < scene->n; i++) {
        put_data(scene, "top/file", i);
        commit_changes(scene);
        list_and_stat(scene);
    }
}

static void versions(struct scene *scene)
{
    own_versions(scene);
    commit_and_reload(scene);
}

static void uncommitted_links(struct scene *scene)
{
    for (unsigned i = 0; i < scene->n; i++)
        assert_int_equal(link_at(scene->fixture, scene->view, "top/file", numbered("top/a", i)), 0);
}

static void links(struct scene *scene)
{
    uncommitted_links(scene);
    commit_and_reload(scene);
}

static void linked_pairs(struct scene *scene)
{
    uncommitted_files(scene);
    for (unsigned i = 0; i < scene->n; i++)
        assert_int_equal(link_at(scene->fixture, scene->view, numbered("top/a", i), numbered("top/b", i)), 0);
    commit_and_reload(scene);
}

static void tags(struct scene *scene)
{
    for (unsigned i = 0; i < scene->n; i++) {
        put_data(scene, "top/file", i);
        commit_changes(scene);
        edit_tag(scene, numbered("v", i), REPLICA_TAG_CREATE);
    }
    commit_and_reload(scene);
}

static void remove_numbered(struct scene *scene)
{
    scene->behind = open_latest(scene);
    for (unsigned i = 0; i < scene->n; i++)
        remove_path(scene, numbered("top/a", i));
}

static void uncommitted_removals(struct scene *scene)
{
    files(scene);
    remove_numbered(scene);
}

static void removed_files(struct scene *scene)
{
    uncommitted_removals(scene);
    commit_and_reload(scene);
}

static void expired_files(struct scene *scene)
{
    removed_files(scene);
    close_view(scene, scene->behind);
    scene->behind = NULL;
    sweep(scene);
}

static void removed_copies(struct scene *scene)
{
    for (unsigned i = 0; i < scene->n; i++)
        put_data(scene, numbered("top/a", i), 7 /* the same data */);
    commit_and_reload(scene);
    remove_numbered(scene);
    commit_and_reload(scene);
}

static void removed_links(struct scene *scene)
{
    links(scene);
    remove_numbered(scene);
    commit_and_reload(scene);
}

/* Saves a checkpoint as a directory, and keeps the last two. */
static void save_checkpoint(struct scene *scene, unsigned step)
{
    char path[80];

    snprintf(path, sizeof path, "top/tmp-%u/model", step);
    assert_int_equal(mkdir_at(scene->fixture, scene->view, numbered("top/tmp-", step)), 0);
    put_data(scene, path, step);
    assert_int_equal(
        rename_at(scene->fixture, scene->view, numbered("top/tmp-", step), numbered("top/a", step)), 0);

    if (step >= 2) {
        snprintf(path, sizeof path, "top/a%u/model", step - 2);
        remove_path(scene, path);
        remove_path(scene, numbered("top/a", step - 2));
    }
    commit_changes(scene);
}

static void own_checkpoints(struct scene *scene)
{
    for (unsigned step = 0; step < scene->n; step++)
        save_checkpoint(scene, step);
}

static void checkpoints(struct scene *scene)
{
    own_checkpoints(scene);
    commit_and_reload(scene);
}

#define ROW(function)                                                                                        \
    {                                                                                                        \
#function, function                                                                                  \
    }

struct row {
    const char *name;
    void (*run)(struct scene *scene);
};

static const struct row SHAPES[] = {
    ROW(uncommitted_files),
    ROW(files),
    ROW(directories),
    ROW(own_depth),
    ROW(depth),
    ROW(own_versions),
    ROW(listed_versions),
    ROW(versions),
    ROW(uncommitted_links),
    ROW(links),
    ROW(linked_pairs),
    ROW(tags),
    ROW(uncommitted_removals),
    ROW(removed_files),
    ROW(expired_files),
    ROW(removed_copies),
    ROW(removed_links),
    ROW(own_checkpoints),
    ROW(checkpoints),
};

/* Operations */

/* In descending order, in which each seek begins below the deleted keys that the last one has crossed. */
static void miss_n_names(struct scene *scene)
{
    for (unsigned i = scene->n; i > 0; i--)
        assert_int_equal(look_up(scene, numbered("top/a0-", 1000 + i)), REPLICA_E_NOTFOUND);
}

static void stat_between_n_writes(struct scene *scene)
{
    for (unsigned i = 0; i < scene->n; i++) {
        put_data(scene, numbered("other", i), LARGE + i);
        assert_int_equal(look_up(scene, "top/file"), 0);
    }
}

static void create_and_remove_n_files(struct scene *scene)
{
    for (unsigned i = 0; i < scene->n; i++) {
        put_data(scene, numbered("top/a0-", i), LARGE + i);
        remove_path(scene, numbered("top/a0-", i));
    }
}

static int ignore_version(void *context, const struct replica_version *version)
{
    (void)context;
    (void)version;
    return 0;
}

static void read_history(struct scene *scene)
{
    assert_int_equal(replica_map_history(map_of(scene), support_path("top/file"), ignore_version, NULL), 0);
    assert_int_equal(lost_versions(scene->fixture), 0);
}

static int ignore_content(void *context, const struct replica_content_id *content)
{
    (void)context;
    (void)content;
    return 0;
}

static void walk_contents(struct scene *scene)
{
    struct replica_buffer position = {0};
    size_t reads = 0;
    int rv;

    do
        rv = replica_map_walk(map_of(scene), &position, PAGE, &reads, ignore_content, NULL);
    while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
    replica_buffer_close(&position);
}

static int ignore_file(void *context, struct replica_path path, const struct replica_entry *entry)
{
    (void)context;
    (void)path;
    (void)entry;
    return 0;
}

static void walk_files(struct scene *scene)
{
    struct replica_buffer position = {0};
    size_t reads = 0;
    int rv;

    do
        rv = replica_map_files(map_of(scene), support_path(""), &position, PAGE, &reads, ignore_file, NULL);
    while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
    replica_buffer_close(&position);
}

static void ignore_replaced(void *context, const struct replica_content_id *content)
{
    (void)context;
    (void)content;
}

static void find_replaced(struct scene *scene)
{
    struct replica_view *view = scene->behind != NULL ? scene->behind : scene->view;
    struct replica_view_replaced_walk position = {0};
    int rv;

    do
        rv = replica_view_replaced_walk(&position, view, map_of(scene), PAGE, &(size_t){0}, ignore_replaced,
                                        NULL);
    while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
    replica_view_replaced_close(&position);
}

static int ignore_change(void *context, const struct replica_tree_change *change)
{
    (void)context;
    (void)change;
    return 0;
}

static void compare_with_first_commit(struct scene *scene)
{
    const struct replica_tree first = {scene->view, support_path(""), 1 /* apply_seq */};
    const struct replica_tree last = {scene->view, support_path(""), 0};
    struct replica_tree_compare *compare;
    int rv;

    assert_int_equal(replica_tree_compare_new(&first, &last, support_path(""), &compare), 0);
    do
        rv = replica_tree_compare_step(compare, PAGE, ignore_change, NULL);
    while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
    replica_tree_compare_destroy(&compare);
}

static void ignore_sharer(void *context, const struct replica_purge_sharer *sharer)
{
    (void)context;
    (void)sharer;
}

static void plan_purge(struct scene *scene)
{
    const struct replica_id id = support_id(3, 1);
    struct replica_view *view = open_latest(scene);
    struct replica_op_list ops = {0};
    struct replica_purge_plan *plan;

    assert_int_equal(replica_purge_plan_new(view, support_path("top"), true, &plan), 0);
    assert_int_equal(replica_purge_plan_build(plan, view, &id, ignore_sharer, NULL, &ops), 0);

    replica_op_list_close(&ops);
    replica_purge_plan_destroy(&plan);
    close_view(scene, view);
}

static void free_history(struct scene *scene)
{
    struct fixture *fixture = scene->fixture;
    const struct replica_reclaim_scope scope = {.seq = UINT64_MAX, .held = &state_of(scene)->applied};
    struct replica_reclaim reclaim = {0};
    size_t reads = 0;
    bool is_referenced;
    int rv;

    do
        rv = replica_reclaim_scan(&reclaim, fixture->volume, &scope, &reads);
    while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);

    replica_reclaim_sort(&reclaim);
    for (size_t i = 0; i < reclaim.n; i++) {
        const struct replica_reclaim_candidate *candidate = &reclaim.candidates[i];

        rv =
            replica_reclaim_release(fixture->volume, candidate, &scope, &reads, &fixture->log, &fixture->map);
        assert_true(done(fixture, rv) == 0 || rv == REPLICA_E_NOTFOUND);
        support_apply(fixture->map_kv, &fixture->map);
        assert_int_equal(replica_map_refers(fixture->map_kv, NULL, &candidate->content, &is_referenced), 0);
    }
    replica_reclaim_close(&reclaim);
}

static void create_tag(struct scene *scene)
{
    edit_tag(scene, "best", REPLICA_TAG_CREATE);
}

static void move_tag(struct scene *scene)
{
    edit_tag(scene, "best", REPLICA_TAG_MOVE);
}

static void delete_tag(struct scene *scene)
{
    edit_tag(scene, "best", REPLICA_TAG_DELETE);
}

static void thaw_forgotten_commit(struct scene *scene)
{
    struct fixture *fixture = scene->fixture;

    put_data(scene, "top/forgotten", 0);
    assert_int_equal(freeze(fixture, scene->view), 0);
    assert_int_equal(done(fixture, replica_view_commit_join(scene->view, "attempt", 7, &fixture->log)), 0);
    assert_int_equal(
        done(fixture, replica_view_commit_note_forgotten(scene->view, 0 /* hlc */, &fixture->log)), 0);
    assert_int_equal(done(fixture, replica_view_commit_thaw(scene->view, &fixture->log)), 0);
}

static void commit_n_times(struct scene *scene)
{
    for (unsigned i = 0; i < scene->n; i++) {
        put_data(scene, "top/log", LARGE + i);
        commit_changes(scene);
    }
}

static void commit_and_reload_n_times(struct scene *scene)
{
    for (unsigned i = 0; i < scene->n; i++) {
        put_data(scene, numbered("top/a0-", i), LARGE + i);
        commit_and_reload(scene);
    }
}

/* Until the next reload, a directory of either size then moves name by name. */
static void use_half_of_the_grafts(struct scene *scene)
{
    for (unsigned i = 0; i <= VIEW_GRAFTS_MAX / 2; i++) {
        assert_int_equal(mkdir_at(scene->fixture, scene->view, "empty"), 0);
        assert_int_equal(remove_whole_at(scene->fixture, scene->view, "empty"), 0);
    }
    commit_changes(scene);
}

static void rename_by_names(struct scene *scene)
{
    assert_int_equal(rename_by(scene->fixture, scene->view, "top", "tip", LARGE /* names in one call */), 0);
}

static void rename_back_whole(struct scene *scene)
{
    assert_int_equal(rename_by(scene->fixture, scene->view, "tip", "top", 0 /* at once */), 0);
}

static void restart_node(struct scene *scene)
{
    scene->view = recover(scene->fixture, scene->view);
    scene->behind = NULL;
}

static void remove_all(struct scene *scene)
{
    walk(scene, scene->view, remove_path);
    remove_path(scene, "top");
}

static void miss_top(struct scene *scene)
{
    assert_int_equal(look_up(scene, "top"), REPLICA_E_NOTFOUND);
}

static void close_writer(struct scene *scene)
{
    close_view(scene, scene->view);
}

/* In this order. Those that follow a change of the view's state are repeated. */
static const struct row OPERATIONS[] = {
    ROW(miss_n_names),
    ROW(list_and_stat),
    ROW(stat_between_n_writes),
    ROW(list_and_stat),
    ROW(create_and_remove_n_files),
    ROW(find_replaced),
    ROW(compare_with_first_commit),
    ROW(thaw_forgotten_commit),
    ROW(commit_changes),
    ROW(read_history),
    ROW(walk_contents),
    ROW(walk_files),
    ROW(plan_purge),
    ROW(free_history),
    ROW(create_tag),
    ROW(commit_n_times),
    ROW(use_half_of_the_grafts),
    ROW(rename_by_names),
    ROW(commit_changes),
    ROW(rename_back_whole),
    ROW(list_and_stat),
    ROW(restart_node),
    ROW(commit_and_reload),
    ROW(move_tag),
    ROW(commit_and_reload_n_times),
    ROW(remove_all),
    ROW(commit_and_reload),
    ROW(miss_top),
    ROW(delete_tag),
    ROW(free_history),
    ROW(sweep),
    ROW(close_writer),
};
#define OPERATIONS_N (sizeof OPERATIONS / sizeof OPERATIONS[0])

/* The table */

static uint64_t count_work(const struct row *row, struct scene *scene)
{
    const uint64_t before = keys_read + keys_passed;
    row->run(scene);
    return keys_read + keys_passed - before;
}

/* The first number is for the shape itself. */
static void measure(const struct row *shape, unsigned n, uint64_t ret_work[1 + OPERATIONS_N])
{
    struct scene scene = {.n = n};

    scratch_make(scene.directory);
    scene.fixture = fixture_new(open_database(&scene, "log"), open_database(&scene, "map"));
    scene.view = open_view(scene.fixture, ++scene.numbers, "", REPLICA_VIEW_AUTO);
    assert_int_equal(mkdir_at(scene.fixture, scene.view, "top"), 0);
    put_data(&scene, "top/file", 2 * LARGE);
    commit_and_reload(&scene);

    /* Each edit of a tag reads all tags. That is linear, as the operations show, but N of them are not. */
    ret_work[0] = count_work(shape, &scene);
    if (shape->run == tags)
        ret_work[0] /= n;
    for (size_t i = 0; i < OPERATIONS_N; i++)
        ret_work[1 + i] = count_work(&OPERATIONS[i], &scene);

    teardown(&(void *){scene.fixture});
    scratch_remove(scene.directory);
}

static void work_grows_linearly(void **state)
{
    const struct row *shape = *state;
    uint64_t small[1 + OPERATIONS_N], large[1 + OPERATIONS_N];
    size_t failures = 0;

    measure(shape, SMALL, small);
    measure(shape, LARGE, large);

    for (size_t i = 0; i <= OPERATIONS_N; i++) {
        const bool is_too_much = large[i] > GROWTH_MAX * small[i];
        if (is_too_much || getenv("REMORA_TRACE") != NULL)
            print_message("%2zu %-26s %8llu %9llu%s\n", i, i == 0 ? shape->name : OPERATIONS[i - 1].name,
                          (unsigned long long)small[i], (unsigned long long)large[i],
                          is_too_much ? " too much" : "");
        failures += is_too_much;
    }
    assert_int_equal(failures, 0);
}

int main(void)
{
    struct CMUnitTest tests[sizeof SHAPES / sizeof SHAPES[0]];

    for (size_t i = 0; i < sizeof tests / sizeof tests[0]; i++)
        tests[i] = (struct CMUnitTest){
            .name = SHAPES[i].name, .test_func = work_grows_linearly, .initial_state = (void *)&SHAPES[i]};

    comparator = leveldb_comparator_create(NULL, keep_state, compare_keys, name_comparator);
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    leveldb_comparator_destroy(comparator);
    return failed;
}
