#include "fs/mount/calls/read_around.h"

#include "fs/mount/calls/opened.h"

#include <fcntl.h>
#include <unistd.h>

#define INIT_ASYNC_READ (1u << 0) /* Linux always offers it, unlike the sandboxes that imitate its FUSE. */
/* So many reads of single pages are more than a scattered read needs of its declined window. */
#define PAGE_READS_MAX 256

/* A program waits for the read of a single folio, whose size is a power of two, and which is aligned to
 * it. */
static bool may_be_one_folio(size_t size, uint64_t offset)
{
    uint64_t folio_size = 1;

    while (folio_size < size)
        folio_size *= 2;
    return offset % folio_size == 0;
}

bool mount_read_around_may_decline(struct node_mount *mount, const struct mount_inode *inode, size_t size,
                                   uint64_t offset, const struct fuse_file_info *info)
{
    /* Only a read that bypasses the page cache names a lock owner (fuse_send_read in fs/fuse/file.c). */
    if (info->lock_owner != 0 || (info->flags & O_DIRECT) != 0 || may_be_one_folio(size, offset))
        return false;
    if (mount->options.shared) /* Such a mount keeps track of the pages that the kernel has. */
        return false;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool may_decline = inode->writers == 0 && (mount->saved.init.body.flags & INIT_ASYNC_READ) != 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    return may_decline;
}

void mount_read_around_note_declined(struct mount_inode *inode)
{
    atomic_store(&inode->page_reads_left, PAGE_READS_MAX);
}

/* The leaves see only misses, so they cannot tell that a stored file is being read page by page. */
void mount_read_around_note_read(struct node_mount *mount, struct mount_inode *inode, size_t size)
{
    uint16_t left = atomic_load(&inode->page_reads_left);

    if (left == 0 || size > (size_t)getpagesize())
        return;

    /* A read that loses a race is not counted. */
    if (atomic_compare_exchange_strong(&inode->page_reads_left, &left, (uint16_t)(left - 1)) && left == 1)
        mount_pages_drop(mount, inode);
}
