/* Records the changes of a file that its next commit will publish. */
#include "fs/mount/locks/shared_locks.h"
#include "fs/mount/shared/shared_files.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/view_select.h"

#include <assert.h>
#include <stdlib.h>

/* Lock held. NULL: no memory. */
static struct mount_unpublished *add_file(struct node_mount *mount, struct mount_inode *inode)
{
    struct mount_unpublished *file = malloc(sizeof *file);
    if (file == NULL)
        return NULL;
    *file = (struct mount_unpublished){.mount = mount, .inode = inode, .since_ms = node_now_ms()};
    replica_list_append(&mount->shared.unpublished, &file->link);
    inode->unpublished = file;
    inode->users++;
    return file;
}

int mount_shared_files_begin_write(struct node_mount *mount, struct mount_inode *inode, enum mount_write kind)
{
    struct mount_unpublished *file;
    int rv = 0;
    pthread_mutex_lock(&mount->inodes.lock);
    file = inode->unpublished;
    if (kind == MOUNT_WRITE_ATTRIBUTES && (file == NULL || inode->writers == 0))
        rv = REPLICA_E_NOTFOUND;
    else if (file == NULL && (file = add_file(mount, inode)) == NULL)
        rv = REPLICA_E_NOMEM;
    if (rv == 0)
        file->writes_begun++;
    if (rv == 0 && kind == MOUNT_WRITE_ATTRIBUTES)
        file->attributes_begun = file->writes_begun;
    if (rv == 0 && (kind == MOUNT_WRITE_DATA || kind == MOUNT_WRITE_APPEND))
        file->has_other_writes = true;
    if (rv == 0 && (kind == MOUNT_WRITE_DATA || kind == MOUNT_WRITE_RANGE) && !inode->is_overwritten) {
        inode->is_overwritten = true;
        mount_inodes_saved_update(&mount->inodes, inode);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    return rv;
}

void mount_shared_files_end_write(struct node_mount *mount, struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    assert(inode->unpublished->writes_ended < inode->unpublished->writes_begun);
    inode->unpublished->writes_ended++;
    inode->unpublished->written_ms = node_now_ms();
    pthread_mutex_unlock(&mount->inodes.lock);
}

int mount_shared_files_begin_range(struct node_mount *mount, struct mount_inode *inode,
                                   struct mount_shared_range range)
{
    const int rv = mount_shared_files_begin_write(mount, inode, MOUNT_WRITE_RANGE);
    if (rv != 0)
        return rv;
    pthread_mutex_lock(&mount->inodes.lock);
    struct mount_unpublished *file = inode->unpublished;
    if (!file->has_other_writes && !mount_shared_ranges_begin_write(&file->ranges, range))
        file->has_other_writes = true;
    pthread_mutex_unlock(&mount->inodes.lock);
    return 0;
}

void mount_shared_files_end_range(struct node_mount *mount, struct mount_inode *inode,
                                  struct mount_shared_range range)
{
    pthread_mutex_lock(&mount->inodes.lock);
    if (!inode->unpublished->has_other_writes)
        mount_shared_ranges_end_write(&inode->unpublished->ranges, range);
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_shared_files_end_write(mount, inode);
}

void mount_shared_files_note_overlap(struct node_mount *mount, struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    inode->unpublished->has_overlap = true;
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Lock held. */
static bool has_only_ranges(const struct mount_unpublished *file)
{
    return file != NULL && !file->has_other_writes && file->inode->is_overwritten;
}

int mount_shared_files_copy_ranges(struct node_mount *mount, const struct mount_inode *inode,
                                   struct mount_shared_ranges *copy)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const int rv = has_only_ranges(inode->unpublished)
                       ? mount_shared_ranges_copy(&inode->unpublished->ranges, copy)
                       : REPLICA_E_NOTFOUND;
    pthread_mutex_unlock(&mount->inodes.lock);
    return rv;
}

/* Without memory, a sweep commits the file. */
void mount_shared_files_adopt(struct node_mount *mount, struct mount_inode *inode, enum mount_write kind)
{
    if (mount_shared_files_begin_write(mount, inode, kind) != 0)
        return;
    pthread_mutex_lock(&mount->inodes.lock);
    inode->may_merge = inode->found.draft || inode->found.apply_seq == 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_shared_files_end_write(mount, inode);
}

static bool only_appends(struct node_mount *mount, const struct mount_inode *inode)
{
    bool appends;
    pthread_mutex_lock(&mount->inodes.lock);
    appends = inode->unpublished != NULL && !inode->is_overwritten;
    pthread_mutex_unlock(&mount->inodes.lock);
    return appends;
}

bool mount_shared_files_can_merge(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const bool can =
        inode->unpublished != NULL && (!inode->is_overwritten || has_only_ranges(inode->unpublished));
    pthread_mutex_unlock(&mount->inodes.lock);
    return can;
}

bool mount_shared_files_must_merge(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_unpublished *file = inode->unpublished;
    pthread_mutex_unlock(&mount->inodes.lock);
    return file != NULL && (file->must_merge || mount_shared_locks_has_part(mount, inode));
}

/* Other writes hide nothing that will last, because they win when the file is closed. */
bool mount_shared_files_is_hiding(struct node_mount *mount, struct mount_inode *inode)
{
    struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    if (view == NULL || !only_appends(mount, inode) ||
        mount_lookup_locate(mount, inode, NULL, text, &path) != 0)
        return false;
    const int rv = replica_view_select_base(view, path, NULL);
    return rv == 0 || rv == REPLICA_E_BUSY;
}

bool mount_shared_files_is_due(struct node_mount *mount, const struct mount_inode *inode, bool is_urgent)
{
    bool is_due;
    pthread_mutex_lock(&mount->inodes.lock);
    is_due = inode->unpublished != NULL && (is_urgent || inode->writers == 0);
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_due;
}
