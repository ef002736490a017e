/* Whether the mount's exclusive fcntl locks cover only a part of a file. Other nodes may write to the rest meanwhile. */
#include "fs/mount/locks/shared_locks.h"

static bool is_exclusive_range(const struct mount_lock *lock, uint64_t key)
{
    return lock->key == key && !lock->is_flock && lock->type == F_WRLCK;
}

bool mount_shared_locks_parts_exist(struct node_mount *mount, const struct mount_inode *inode)
{
    const uint64_t key = mount_lock_key(mount, inode);
    bool exist = false;
    pthread_mutex_lock(&mount->locks.mutex);
    REPLICA_LIST_EACH (struct mount_lock, lock, mount_locks_of(&mount->locks, key), link)
        exist |= is_exclusive_range(lock, key) && (lock->first > 0 || lock->last < INT64_MAX);
    pthread_mutex_unlock(&mount->locks.mutex);
    return exist;
}
