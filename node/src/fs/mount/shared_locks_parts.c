/* Which bytes of a file the mount's exclusive fcntl locks cover. Other nodes may write to the rest meanwhile. */
#include "fs/mount/shared_locks.h"

static uint64_t key_of(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const uint64_t key = inode->lock_key;
    pthread_mutex_unlock(&mount->inodes.lock);
    return key;
}

static bool is_exclusive_range(const struct mount_lock *lock, uint64_t key)
{
    return lock->key == key && !lock->is_flock && lock->type == F_WRLCK;
}

bool mount_shared_locks_parts_exist(struct node_mount *mount, const struct mount_inode *inode)
{
    const uint64_t key = key_of(mount, inode);
    bool exist = false;
    pthread_mutex_lock(&mount->locks.mutex);
    REPLICA_LIST_EACH (struct mount_lock, lock, mount_locks_bucket(&mount->locks, key), link)
        exist |= is_exclusive_range(lock, key) && (lock->first > 0 || lock->last < INT64_MAX);
    pthread_mutex_unlock(&mount->locks.mutex);
    return exist;
}

bool mount_shared_locks_parts_cover(struct node_mount *mount, const struct mount_inode *inode,
                                    uint64_t offset, uint64_t n)
{
    const uint64_t key = key_of(mount, inode);
    uint64_t at = offset, before;
    pthread_mutex_lock(&mount->locks.mutex);
    do {
        before = at;
        REPLICA_LIST_EACH (struct mount_lock, lock, mount_locks_bucket(&mount->locks, key), link)
            if (is_exclusive_range(lock, key) && lock->first <= at && lock->last >= at)
                at = lock->last + 1;
    } while (at > before && at < offset + n);
    pthread_mutex_unlock(&mount->locks.mutex);
    return at >= offset + n;
}
