/* What apps change through the API in a view that is mounted. The kernel sees nothing of that, so it is told: of names and
 * attributes before the app has its answer (cache.h), and of the bytes of a file as pages.c describes. */
#include "fs/mount/calls/opened.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/resume/state.h"
#include "fs/mount/snapshot/shown.h"

#include <assert.h>
#include <string.h>

/* Names and attributes */

struct edited {
    struct node_mount *mount;
    struct replica_buffer numbers;
    bool has_path; /* An edit such as a hold changes none. */
};

static int add_path(void *context, struct replica_path path)
{
    struct edited *edited = context;
    edited->has_path = true;
    mount_inodes_names_reloaded(&edited->mount->inodes, &path, false);
    mount_inodes_cached_path(&edited->mount->inodes, path, &edited->numbers);
    return 0;
}

/* NULL: the kernel knows nothing of that view. */
static struct node_mount *find_told(const struct node_mounts *mounts, const struct replica_id *view)
{
    struct node_mount *mount = mounts == NULL || mounts->is_stopped ? NULL : mounts_find_view(mounts, view);
    return mount == NULL || mount->picture == NULL || mount->state == MOUNT_OPENING ? NULL : mount;
}

void node_mounts_edited(struct node_mounts *mounts, const struct replica_id *view)
{
    struct node_mount *mount = find_told(mounts, view);
    if (mount == NULL)
        return;
    assert(!mount->is_edited);      /* A step carries out one edit. */
    mount_stale_find(mount, false); /* Only what this edit removes may count as unlinked afterwards. */
    mount->is_edited = true;
    mount_inodes_ctime_touch(&mount->inodes, NULL);
    mount_cache_begin_change(mount);
}

static void split_name(struct replica_path path, struct replica_path *ret_parent,
                       char ret_name[REPLICA_NAME_MAX + 1])
{
    struct replica_path name;
    replica_path_split(path, ret_parent, &name);
    memcpy(ret_name, name.text, name.size);
    ret_name[name.size] = '\0';
}

static void declare_renaming(struct node_mount *mount)
{
    const struct mount_renaming *renaming = &mount->renaming;
    const struct record_intent intent = {
        .kind = MOUNT_INTENT_API_RENAME, .parent = renaming->from->number, .target = renaming->to->number};
    mount_intent_declare(mount, &intent, renaming->name, renaming->new_name);
}

/* Programs that have the file open go on writing to it under its new name. The picture does not show the rename yet. */
void node_mounts_renamed(struct node_mounts *mounts, const struct replica_id *view, struct replica_path from,
                         struct replica_path to)
{
    struct node_mount *mount = find_told(mounts, view);
    struct replica_path from_in, to_in;
    if (mount == NULL || (from.size == to.size && memcmp(from.text, to.text, to.size) == 0))
        return;
    split_name(from, &from_in, mount->renaming.name);
    split_name(to, &to_in, mount->renaming.new_name);
    mount->renaming.from = mount_lookup_path(mount, from_in);
    mount->renaming.to = mount_lookup_path(mount, to_in);
    if (mount->renaming.from != NULL && mount->renaming.to != NULL)
        declare_renaming(mount);
}

/* A directory may become visible at its new place by a step that writes no record for any path. */
static void end_renaming(struct edited *edited, struct mount_inode **directory, const char *name)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    if (*directory == NULL)
        return;
    if (mount_inodes_path(&edited->mount->inodes, *directory, name, text, &path) == 0)
        (void)add_path(edited, path);
    mount_inodes_leave(&edited->mount->inodes, *directory);
    *directory = NULL;
}

void mount_edited_tell(struct node_mount *mount, const struct replica_kv_batch *log)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    struct edited edited = {.mount = mount};
    assert(mount->is_edited);
    mount->is_edited = false;
    replica_buffer_init(&edited.numbers);
    end_renaming(&edited, &mount->renaming.from, mount->renaming.name);
    end_renaming(&edited, &mount->renaming.to, mount->renaming.new_name);
    if (log != NULL && view != NULL) {
        (void)replica_view_reader_each_path(log, replica_view_info(view), add_path, &edited);
        mount_stale_find(mount, true);
    }

    /* The view leaves it to the mount to say when a draft is finished (replica/view_removals.h). */
    if (edited.has_path) {
        pthread_mutex_lock(&mount->inodes.lock);
        mount->saves.has_finished_change = true;
        pthread_mutex_unlock(&mount->inodes.lock);
    }
    mount_cache_end_change(mount, &edited.numbers);
    replica_buffer_close(&edited.numbers);
}

/* Bytes */

void node_mounts_written(struct node_mounts *mounts, const struct replica_id *view, struct replica_path path,
                         uint64_t number)
{
    struct node_mount *mount = find_told(mounts, view);
    struct replica_buffer numbers;
    struct mount_inode *inode;
    if (mount == NULL)
        return;
    mount_cache_begin_change(mount);
    replica_buffer_init(&numbers);
    inode = number != 0 ? mount_inodes_use(&mount->inodes, number) : mount_inodes_find(&mount->inodes, path);
    if (inode != NULL) {
        pthread_mutex_lock(&mount->inodes.lock);
        mount_inodes_cached_suspend(inode);
        pthread_mutex_unlock(&mount->inodes.lock);
        mount_inodes_ctime_touch(&mount->inodes, inode);
        mount_pages_drop(mount, inode);
        mount_state_commit(mount);
        (void)replica_buffer_append(&numbers, &inode->number, sizeof inode->number);
        mount_inodes_leave(&mount->inodes, inode);
    }
    mount_cache_end_change(mount, &numbers);
    replica_buffer_close(&numbers);
}
