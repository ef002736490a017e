#include "fs/mount/kernel/listings.h"

#include "fs/mount/kernel/cache.h"
#include "platform/process/lock.h"

#include <assert.h>
#include <stdlib.h>

/* A writable mount gives a file another inode number after its commit, which a cached listing would not show. */
static bool caches_listings(const struct node_mount *mount)
{
    return mount->options.read_only && !mount->options.shared;
}

/* Lock held. Without memory, the handle stays an ordinary one. */
static void add_lister(struct mount_handle *handle, uint64_t term)
{
    struct mount_inode *directory = handle->inode;
    assert(handle->is_directory);

    if (directory->listed == NULL && (directory->listed = calloc(1, sizeof *directory->listed)) == NULL)
        return;
    directory->listed->listers++;
    handle->is_lister = true;
    handle->term = term;
}

bool mount_listings_are_in_use(const struct mount_inode *directory)
{
    return directory->listed != NULL && directory->listed->listers > 0;
}

void mount_listings_open(struct node_mount *mount, struct mount_handle *handle, struct fuse_file_info *info)
{
    struct replica_buffer position = {0};
    bool has_pages = false;

    if (!caches_listings(mount))
        return;

    pthread_mutex_lock(&mount->inodes.lock);
    const uint64_t term = mount_cache_term(mount);
    const bool may_list = term != 0 && !mount_listings_are_in_use(handle->inode);
    if (may_list)
        add_lister(handle, term);
    const bool is_lister = may_list && handle->is_lister;
    const struct mount_listed *listed = handle->inode->listed;
    if (is_lister && listed->term == term)
        has_pages = replica_buffer_append(&position, listed->position.data, listed->position.size) == 0;
    pthread_mutex_unlock(&mount->inodes.lock);

    if (has_pages)
        mount_handles_set_position(mount, handle, &position);

    /* Any other handle reads from the node, and leaves the pages to the lister. */
    info->cache_readdir = is_lister;
    info->keep_cache = !is_lister || has_pages;
}

void mount_listings_end(struct node_mount *mount, struct mount_handle *handle, bool is_whole)
{
    if (!handle->is_lister)
        return;

    pthread_mutex_lock(&mount->inodes.lock);
    struct mount_listed *listed = handle->inode->listed;
    replica_buffer_close(&listed->position);
    replica_buffer_init(&listed->position);
    const bool stays =
        is_whole && handle->term != 0 && handle->term == mount_cache_term(mount) &&
        !handle->position.failed &&
        replica_buffer_append(&listed->position, handle->position.data, handle->position.size) == 0;
    listed->term = stays ? handle->term : 0;
    pthread_mutex_unlock(&mount->inodes.lock);

    /* This cannot block: only the lister locks the pages, and it is waiting for the reply. */
    if (!stays)
        (void)fuse_lowlevel_notify_inval_inode(mount->session, handle->inode->number, 0, 0 /* all pages */);
}

void mount_listings_restore(struct node_mount *mount, struct mount_handle *handle)
{
    assert(node_lock_is_held(&mount->inodes.lock));

    if (caches_listings(mount))
        add_lister(handle, 0 /* It is unknown. */);
}

void mount_listings_close(struct mount_handle *handle)
{
    if (!handle->is_lister)
        return;

    assert(handle->inode->listed->listers > 0);
    handle->inode->listed->listers--;
}
