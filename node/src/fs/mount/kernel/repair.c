#include "fs/mount/kernel/repair.h"

#include "daemon/shell/node_service.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/resume/state.h"
#include "fs/mount/snapshot/shown.h"
#include "platform/process/log.h"
#include "replica/array.h"

#include <assert.h>
#include <stdlib.h>

/* Stamps are exact, but only whole copies of the same content have comparable ones. */
static bool may_be_evicted(const struct mount_inode *inode, const struct replica_contents_copy *copy)
{
    if (inode->paged.stamp != 0 && inode->paged.bytes == (uint32_t)inode->found.bytes && !inode->found.draft)
        return inode->paged.stamp != (uint32_t)copy->stamp;
    return inode->paged.evictions == UINT64_MAX || copy->evicted > inode->paged.evictions;
}

/* Pages were read on the strength of a check, and must not outlast it. */
static void expire_pages(struct mount_inode *inode, const struct replica_contents_copy *copy)
{
    const uint32_t expiry_s = (uint32_t)(copy->trusted_until_ms / 1000);
    const bool is_first = inode->pages_expiry_s == 0;
    const bool has_expired = !is_first && copy->now_ms / 1000 >= inode->pages_expiry_s;

    if (has_expired)
        inode->pages = PAGES_OLD;

    /* Pages that stay keep their expiry, although the copy may have been checked again. */
    if (is_first || has_expired || expiry_s < inode->pages_expiry_s)
        inode->pages_expiry_s = expiry_s;
}

void mount_repair_check_copy(struct mount_inode *inode, const struct replica_contents_copy *copy)
{
    if (inode->copy == 0 && copy->is_unverified) {
        expire_pages(inode, copy);
        if (may_be_evicted(inode, copy))
            inode->pages = PAGES_OLD;
    }
    inode->paged.bytes = (uint32_t)inode->found.bytes;
    inode->paged.stamp = (uint32_t)copy->stamp;
    inode->paged.evictions = copy->evictions;
}

/* The journal has all three fields, so the next node knows this too. */
bool mount_repair_has_damaged_backing(const struct mount_inode *inode)
{
    return inode->copy != 0 && inode->standing == MOUNT_STALE && inode->pages == PAGES_OLD;
}

static void retire_inode(struct node_mount *mount, struct mount_inode *inode)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path = {"", 0};
    (void)mount_inodes_path(&mount->inodes, inode, NULL, text, &path);
    node_log(NODE_LOG_WARNING, "damaged_file_open",
             "path=\"%s/%.*s\" text=\"programs that have this file open or mapped keep reading its damaged "
             "copy; restart them\"",
             mount->path, (int)path.size, path.text);
    mount_inodes_names_make_stale(&mount->inodes, inode, false);
}

static void discard_bytes(struct node_mount *mount, uint64_t number)
{
    struct mount_inode *inode = mount_inodes_use(&mount->inodes, number);
    bool has_backing;
    if (inode == NULL)
        return;
    pthread_mutex_lock(&mount->inodes.lock);
    has_backing = inode->copy != 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (has_backing)
        retire_inode(mount, inode);
    mount_pages_drop(mount, inode);
    mount_inodes_leave(&mount->inodes, inode);
}

/* The change makes the kernel drop the names of the retired inodes. */
static void repair_mount(struct node_mount *mount, const struct replica_content_id *contents, size_t n)
{
    uint64_t hashes[NODE_DAMAGED_MAX];
    struct replica_buffer numbers = {0};
    for (size_t i = 0; i < n; i++)
        hashes[i] = mount_attributes_hash_blob(
            &mount->origin.volume,
            &(struct replica_blob){.kind = REPLICA_BLOB_CONTENT, .content = contents[i]});
    qsort(hashes, n, sizeof *hashes, replica_array_by_u64);
    atomic_fetch_add(&mount->inodes.damages, 1);
    mount_inodes_cached_bytes(&mount->inodes, hashes, n, &numbers);
    if (numbers.size > 0) {
        mount_cache_begin_change(mount);
        for (size_t i = 0; i < numbers.size / sizeof(uint64_t); i++)
            discard_bytes(mount, ((const uint64_t *)(const void *)numbers.data)[i]);
        mount_state_commit(mount);
        mount_cache_end_change(mount, &numbers);
    }
    replica_buffer_close(&numbers);
}

void mount_repair_note_damage(struct node_mounts *mounts, const struct replica_content_id *contents, size_t n)
{
    assert(n <= NODE_DAMAGED_MAX);
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link)
        if (!mounts->is_stopped && mount->picture != NULL && mount->state != MOUNT_OPENING)
            repair_mount(mount, contents, n);
}
