#include "fs/mount/snapshot/changes.h"

#include "fs/mount/inodes/inodes_ctime.h"
#include "fs/mount/resume/records.h"
#include "fs/mount/snapshot/shown.h"
#include "fs/mount/snapshot/versions.h"
#include "replica/error.h"
#include "replica/tag_store.h"
#include "replica/tree.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#define PATHS_MAX            100000 /* whose times a mount remembers; they take about 4 MiB */
#define DIRECTORIES_SIZE_MAX ((size_t)16 << 20)
#define NAMES_PER_STEP       1000 /* between checks whether the mount has ended */

/* The key is the hash of a path. For a file with hard links, the hash of its data is a key too, because a change of one name changes
 * the ctime of all. */
struct changed_key {
    uint64_t key;
    int64_t at_ns;
};

struct mount_comparison {
    struct node_job job;
    struct node_mount *mount; /* kept by the reload */
    void (*done)(void *context);
    void *context;
    struct replica_id from, to;  /* the trees; zero: the comparison has failed */
    uint64_t from_ms;            /* when the root of the first was written */
    struct replica_buffer keys;  /* It stops growing beyond PATHS_MAX. */
    struct replica_set parents;  /* the keys of the directories whose names change … */
    struct replica_buffer names; /* … and one such path for each, with a NUL */
};

static uint64_t key_of_path(const struct node_mount *mount, struct replica_path path)
{
    uint64_t key;
    crypto_shorthash((uint8_t *)&key, (const uint8_t *)path.text, path.size, mount->origin.view.bytes);
    return key;
}

static struct replica_id tree_in(const struct replica_view_options *view)
{
    struct replica_id tree = {{0}};
    (void)replica_tag_of_tree(view->sub, &tree, &(struct replica_path){0});
    return tree;
}

/* The writer's clock may be ahead. */
static int64_t past_ns(uint64_t time_ms)
{
    const int64_t now_ns = mount_inodes_now_ns();
    return time_ms < (uint64_t)now_ns / 1000000 ? (int64_t)time_ms * 1000000 : now_ns;
}

static void forget_comparison(struct node_mount *mount)
{
    struct mount_comparison *comparison = mount->changes.comparison;
    if (comparison == NULL)
        return;
    replica_buffer_close(&comparison->keys);
    replica_set_close(&comparison->parents);
    replica_buffer_close(&comparison->names);
    free(comparison);
    mount->changes.comparison = NULL;
}

void mount_changes_close(struct node_mount *mount)
{
    forget_comparison(mount);
    replica_set_close(&mount->changes.times);
}

/* Comparing, on a worker */

static void add_key(struct mount_comparison *comparison, uint64_t key)
{
    if (comparison->keys.size / sizeof key <= PATHS_MAX)
        (void)replica_buffer_append(&comparison->keys, &key, sizeof key);
}

static int add_parent(struct mount_comparison *comparison, struct replica_path path)
{
    struct replica_path parent, name;
    replica_path_split(path, &parent, &name);
    const uint64_t key = key_of_path(comparison->mount, parent);
    if (replica_set_find(&comparison->parents, &key) != NULL)
        return 0;
    if (comparison->names.size > DIRECTORIES_SIZE_MAX ||
        REPLICA_SET_ADD(&comparison->parents, uint64_t, &key) == NULL)
        return REPLICA_E_NOMEM;
    add_key(comparison, key);
    (void)replica_buffer_append(&comparison->names, path.text, path.size);
    return replica_buffer_append(&comparison->names, "", 1);
}

static int add_change(void *context, const struct replica_tree_change *change)
{
    struct mount_comparison *comparison = context;
    const struct replica_version *sides[] = {change->before, change->after};
    size_t directories = 0;
    for (size_t i = 0; i < 2; i++) {
        const enum replica_kind kind = sides[i] == NULL ? 0 : sides[i]->entry.kind;
        directories += kind == REPLICA_KIND_DIRECTORY;
        if (kind == REPLICA_KIND_FILE && !replica_id_is_zero(&sides[i]->object))
            add_key(comparison,
                    mount_attributes_hash_blob(&comparison->mount->origin.volume, &sides[i]->entry.blob));
    }
    if (change->after != NULL)
        add_key(comparison, key_of_path(comparison->mount, change->path));
    return change->path.size == 0 || directories == 2 ? 0 : add_parent(comparison, change->path);
}

static void compare_trees(struct mount_comparison *comparison, struct replica_view *before,
                          struct replica_view *after)
{
    const struct replica_path root = {"", 0};
    const struct replica_tree trees[] = {{.view = before, .path = root}, {.view = after, .path = root}};
    struct replica_tree_compare *compare;
    struct replica_version version = {0};
    int rv = replica_tree_compare_new(&trees[0], &trees[1], root, &compare);
    if (rv != 0)
        return;
    add_key(comparison,
            key_of_path(comparison->mount, (struct replica_path){"@current", strlen("@current")}));
    do
        rv = replica_tree_compare_step(compare, NAMES_PER_STEP, add_change, comparison);
    while (rv == REPLICA_E_AGAIN && !atomic_load(&comparison->mount->is_closed));
    replica_tree_compare_destroy(&compare);
    if (rv != 0 || comparison->keys.failed || comparison->names.failed)
        return;
    comparison->from = tree_in(&replica_view_info(before)->options);
    comparison->to = tree_in(&replica_view_info(after)->options);
    if (replica_view_lookup(before, root, &version) == 0)
        comparison->from_ms = version.time_ms;
    replica_version_close(&version);
}

static void run_comparison(struct node_job *job)
{
    struct mount_comparison *comparison = (struct mount_comparison *)job;
    struct node_mount *mount = comparison->mount;
    struct mount_reader before, after;
    if (mount_picture_read_at(mount, &mount->inodes.root, NULL, false, &before) != 0)
        return;
    if (mount_picture_read_at(mount, &mount->inodes.root, NULL, true, &after) == 0) {
        compare_trees(comparison, before.view, after.view);
        mount_picture_read_end(&after);
    }
    mount_picture_read_end(&before);
}

static void end_comparison(struct node_job *job)
{
    struct mount_comparison *comparison = (struct mount_comparison *)job;
    forget_comparison(comparison->mount);
    comparison->mount->changes.comparison = comparison;
    comparison->done(comparison->context);
}

bool mount_changes_find(struct node_mount *mount, void (*done)(void *context), void *context)
{
    struct mount_comparison *comparison = mount->mounts->is_stopped ? NULL : malloc(sizeof *comparison);
    if (comparison == NULL)
        return false;
    *comparison = (struct mount_comparison){.job = {.run = run_comparison, .done = end_comparison},
                                            .mount = mount,
                                            .done = done,
                                            .context = context};
    node_workers_submit(node_get_workers(mount->node), &comparison->job);
    return true;
}

/* The journal */

/* Saves the state, with the times from since_ns on. 0 replaces all that were saved before. */
static void save_times(struct node_mount *mount, int64_t since_ns)
{
    const struct mount_changes *changes = &mount->changes;
    struct mount_journal *journal = &mount->inodes.journal;
    const struct record_move move = {
        .tree = changes->tree, .others_ns = changes->others_ns, .keeps_times = since_ns != 0};

    mount_journal_append(journal, RECORD_MOVE, &move, sizeof move, NULL, 0);

    REPLICA_SET_EACH (const struct changed_key, changed, &changes->times) {
        const struct record_changed record = {.key = changed->key, .at_ns = changed->at_ns};
        if (changed->at_ns >= since_ns)
            mount_journal_append(journal, RECORD_CHANGED, &record, sizeof record, NULL, 0);
    }
}

void mount_changes_write_all(struct node_mount *mount)
{
    if (mount->changes.others_ns != 0 || mount->changes.times.n > 0)
        save_times(mount, 0);
}

static int restore_move(struct mount_changes *changes, struct mount_record *from)
{
    struct record_move record;
    if (!mount_journal_shift(from, &record, sizeof record))
        return REPLICA_E_CORRUPT;

    changes->tree = record.tree;
    changes->others_ns = record.others_ns;
    if (record.keeps_times == 0)
        replica_set_close(&changes->times);
    return 0;
}

static int restore_changed(struct mount_changes *changes, struct mount_record *from)
{
    struct record_changed record;
    if (!mount_journal_shift(from, &record, sizeof record))
        return REPLICA_E_CORRUPT;

    struct changed_key *changed = REPLICA_SET_ADD(&changes->times, struct changed_key, &record.key);
    if (changed == NULL)
        return REPLICA_E_NOMEM;

    changed->at_ns = record.at_ns;
    return 0;
}

int mount_changes_restore(struct node_mount *mount, struct mount_record *record)
{
    if (record->kind == RECORD_MOVE)
        return restore_move(&mount->changes, record);
    return restore_changed(&mount->changes, record);
}

/* Showing */

/* False: there is no space for them. */
static bool remember_times(struct mount_changes *changes, int64_t now_ns)
{
    const struct mount_comparison *comparison = changes->comparison;
    const uint64_t *keys = (const void *)comparison->keys.data;
    const size_t n = comparison->keys.size / sizeof *keys;
    if (changes->others_ns == 0 && replica_tag_store_generation(&comparison->from) == 0)
        changes->others_ns = past_ns(comparison->from_ms);
    for (size_t i = 0; i < n; i++) {
        struct changed_key *changed = REPLICA_SET_ADD(&changes->times, struct changed_key, &keys[i]);
        if (changed == NULL || changes->times.n > PATHS_MAX)
            return false;
        changed->at_ns = now_ns;
    }
    return n <= PATHS_MAX;
}

static void show_move(struct node_mount *mount, const struct replica_id *tree, int64_t now_ns)
{
    struct mount_changes *changes = &mount->changes;
    const struct mount_comparison *comparison = changes->comparison;
    const bool is_known = comparison != NULL && replica_id_equal(&comparison->from, &changes->tree) &&
                          replica_id_equal(&comparison->to, tree);
    const bool keeps_times = is_known && remember_times(changes, now_ns);
    if (!keeps_times) {
        replica_set_close(&changes->times);
        changes->others_ns = now_ns;
    }

    changes->tree = *tree;
    pthread_mutex_lock(&mount->inodes.lock);
    save_times(mount, keeps_times ? now_ns : 0);
    pthread_mutex_unlock(&mount->inodes.lock);

    if (!is_known)
        mount_inodes_names_reloaded(&mount->inodes, NULL, true);
    for (size_t at = 0; is_known && at < comparison->names.size;) {
        const char *text = (const char *)comparison->names.data + at;
        const struct replica_path path = {text, strlen(text)};
        mount_inodes_names_reloaded(&mount->inodes, &path, true);
        at += path.size + 1;
    }
    forget_comparison(mount);
}

void mount_changes_show(struct node_mount *mount, const struct replica_view_options *view)
{
    struct mount_inodes *inodes = &mount->inodes;
    const struct replica_id tree = tree_in(view);
    const bool is_first = replica_id_is_zero(&mount->changes.tree),
               is_same = replica_id_equal(&tree, &mount->changes.tree);
    if (inodes->reloads_n == 0 || view->snapshot != mount->snapshot)
        mount_inodes_ctime_snapshot(inodes, view->snapshot, is_same);
    if (is_first)
        mount->changes.others_ns = inodes->reloads[inodes->reloads_n - 1].at_ns;
    else if (!is_same)
        show_move(mount, &tree, inodes->reloads[inodes->reloads_n - 1].at_ns);
    mount->changes.tree = tree;
}

void mount_changes_set_ctime(struct node_mount *mount, struct replica_path path, uint64_t commit_ms,
                             struct mount_found *found)
{
    const struct replica_path within = mount_versions_strip(mount, path);
    const uint64_t keys[] = {key_of_path(mount, within), found->object != 0 ? found->bytes : 0};
    char shown[2 * REPLICA_ID_SIZE + 1];
    pthread_mutex_lock(&mount->lock);
    int64_t ctime_ns = mount->changes.others_ns;
    for (size_t i = 0; i < 2; i++) {
        const struct changed_key *changed = replica_set_find(&mount->changes.times, &keys[i]);
        if (changed != NULL && changed->at_ns > ctime_ns)
            ctime_ns = changed->at_ns;
    }
    /* Without any times, others_ns is that of a move that counts for all paths. */
    const bool is_deployed =
        ctime_ns > mount->changes.others_ns || (ctime_ns != 0 && mount->changes.times.n == 0);
    replica_id_format(&mount->changes.tree, shown);
    pthread_mutex_unlock(&mount->lock);
    const bool is_current = within.size < path.size && memcmp(path.text + 1, shown, sizeof shown - 1) == 0;
    found->apply_seq = is_deployed && is_current ? MOUNT_SEQ_OF_DEPLOY : MOUNT_SEQ_OF_TAG;
    found->ctime_ns = ctime_ns != 0 ? ctime_ns : past_ns(commit_ms);
}
