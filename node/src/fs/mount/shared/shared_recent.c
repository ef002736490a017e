/* What was looked up a moment ago. The kernel looks a name up, checks the file's permissions and opens it, in three requests.
 *
 * The second needs no refresh if the same thread has just made the first. The third must succeed even if another thread's
 * refresh has replaced the file meanwhile, because the kernel repeats a call after ESTALE only once.
 *
 * The tables are direct-mapped, and a collision costs only a refresh or that repetition. Any thread. */
#include "fs/mount/shared/shared.h"
#include "fs/mount/snapshot/shown.h"

#include <stdlib.h>
#include <string.h>

#define THREADS_MAX 1024
#define REPEAT_MS   30000 /* after ESTALE, in which a thread's open counts as the repetition */
#define FILES_MAX   251   /* a prime, since the hashes of bytes are all odd */

struct recent_file {
    uint64_t bytes; /* mount_found.bytes; 0: the slot is empty */
    uint64_t size;
    int64_t mtime_ns;
    struct replica_blob blob;
    uint8_t data[REPLICA_INLINE_MAX];
};

struct mount_recent {
    _Atomic uint64_t lookups[THREADS_MAX];
    _Atomic uint64_t repeats_until_ms[THREADS_MAX];
    struct recent_file files[FILES_MAX]; /* under the lock of inodes */
};

struct mount_recent *mount_shared_recent_new(void)
{
    return calloc(1, sizeof(struct mount_recent));
}

/* All threads outside the mount's PID namespace have the id 0. */
static _Atomic uint64_t *lookup_of(fuse_req_t req, const struct mount_inode *inode, uint64_t *ret_mark)
{
    const struct node_mount *mount = fuse_req_userdata(req);
    const uint32_t thread = (uint32_t)fuse_req_ctx(req)->pid;
    *ret_mark = inode->number ^ thread;
    return &mount->shared.recent->lookups[thread % THREADS_MAX];
}

void mount_shared_recent_note_lookup(fuse_req_t req, const struct mount_inode *inode)
{
    uint64_t mark;
    _Atomic uint64_t *slot = lookup_of(req, inode, &mark);
    atomic_store(slot, mark);
}

bool mount_shared_recent_take_lookup(fuse_req_t req, const struct mount_inode *inode)
{
    uint64_t mark;
    _Atomic uint64_t *slot = lookup_of(req, inode, &mark);
    return atomic_exchange(slot, 0) == mark;
}

void mount_shared_recent_note_file(struct node_mount *mount, uint64_t bytes,
                                   const struct replica_entry *entry)
{
    if (entry->kind != REPLICA_KIND_FILE || entry->blob.kind == REPLICA_BLOB_DRAFT)
        return;
    struct recent_file *file = &mount->shared.recent->files[bytes % FILES_MAX];
    pthread_mutex_lock(&mount->inodes.lock);
    file->bytes = bytes;
    file->size = entry->size;
    file->mtime_ns = entry->mtime_ns;
    file->blob = entry->blob;
    file->blob.data = file->data;
    if (entry->blob.kind == REPLICA_BLOB_INLINE && entry->blob.size > 0)
        memcpy(file->data, entry->blob.data, entry->blob.size);
    pthread_mutex_unlock(&mount->inodes.lock);
}

bool mount_shared_recent_note_repetition(fuse_req_t req)
{
    const struct node_mount *mount = fuse_req_userdata(req);
    const uint32_t thread = (uint32_t)fuse_req_ctx(req)->pid;
    const uint64_t now_ms = node_now_ms();
    return atomic_exchange(&mount->shared.recent->repeats_until_ms[thread % THREADS_MAX],
                           now_ms + REPEAT_MS) > now_ms;
}

bool mount_shared_recent_tolerates_race(fuse_req_t req, struct mount_inode *inode)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct stat status;
    if (!mount->options.shared || !mount_shared_recent_note_repetition(req))
        return false;
    mount_attributes_stat(mount, inode, &status);
    return S_ISREG(status.st_mode) && status.st_size == 0;
}

bool mount_shared_recent_find_file(struct node_mount *mount, const struct mount_inode *inode,
                                   struct replica_version *version)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct recent_file *file = &mount->shared.recent->files[inode->found.bytes % FILES_MAX];
    replica_buffer_clear(&version->bytes);
    const bool is_found = file->bytes != 0 && file->bytes == inode->found.bytes &&
                          replica_buffer_append(&version->bytes, file->data, sizeof file->data) == 0;
    if (is_found) {
        version->entry = (struct replica_entry){
            .kind = REPLICA_KIND_FILE, .blob = file->blob, .size = file->size, .mtime_ns = file->mtime_ns};
        version->entry.blob.data = version->bytes.data;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_found;
}
