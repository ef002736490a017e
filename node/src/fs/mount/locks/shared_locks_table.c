/* A lock claims the path and the id of its file. The id covers renames and hard links. The path covers files without a committed
 * id. */
#include "fs/mount/locks/shared_locks.h"

#include "fs/mount/calls/handles.h"
#include "fs/mount/resume/state.h"
#include "replica/error.h"

#define SHARED_KEY ((uint64_t)1 << 63) /* marks the keys that mean the same on all nodes */

struct gossip_lock mount_shared_locks_table_convert(const struct mount_lock *lock)
{
    return (struct gossip_lock){.key = lock->key == lock->id ? lock->path_key : lock->key,
                                .id = lock->id,
                                .owner = lock->owner,
                                .first = lock->first,
                                .last = lock->last,
                                .pid = lock->pid > 0 ? (uint32_t)lock->pid : 0,
                                .is_exclusive = lock->type == F_WRLCK,
                                .is_flock = lock->is_flock,
                                .is_id_final = lock->key == lock->id,
                                .is_lost = lock->is_lost};
}

void mount_shared_locks_table_list(struct node_mount *mount, uint64_t key, struct replica_buffer *held)
{
    REPLICA_LIST_EACH (struct mount_lock, lock, mount_locks_of(&mount->locks, key), link) {
        const struct gossip_lock item = mount_shared_locks_table_convert(lock);
        (void)replica_buffer_append(held, &item, sizeof item);
    }
}

static bool copy_name(struct node_mount *mount, struct mount_lock *lock)
{
    pthread_mutex_lock(&mount->locks.mutex);
    const struct mount_lock *held =
        REPLICA_ITEM(mount_locks_of(&mount->locks, lock->key)->first, struct mount_lock, link);
    const bool is_locked = held != NULL;
    lock->is_lost = is_locked && held->is_lost;
    if (is_locked) {
        lock->path_key = held->path_key;
        lock->id = held->id;
    }
    pthread_mutex_unlock(&mount->locks.mutex);
    return is_locked;
}

/* Whether the key is an id under which the table has the locks of another file. Two files get one id if they had the
 * same path and data before their first writes. */
static bool is_key_taken(struct node_mount *mount, const struct mount_inode *inode, uint64_t key)
{
    bool is_taken = false;

    /* A handle releases its locks before it is freed, so the mutex keeps it. */
    pthread_mutex_lock(&mount->locks.mutex);
    const struct mount_lock *held =
        REPLICA_ITEM(mount_locks_of(&mount->locks, key)->first, struct mount_lock, link);
    const struct mount_handle *handle = NULL;
    if (held != NULL && held->key == held->id)
        handle = mount_handles_find(mount, held->handle);

    if (handle != NULL && handle->inode != inode) {
        pthread_mutex_lock(&mount->inodes.lock);
        is_taken = inode->found.object == 0 || inode->found.object != handle->inode->found.object;
        pthread_mutex_unlock(&mount->inodes.lock);
    }
    pthread_mutex_unlock(&mount->locks.mutex);

    return is_taken;
}

/* A file keeps its keys while it has locks. A file without an id claims the number that will become its id. */
bool mount_shared_locks_table_name(struct node_mount *mount, struct mount_inode *inode, bool is_committed,
                                   struct mount_lock *lock)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    lock->key = mount_lock_key(mount, inode);
    if (!is_key_taken(mount, inode, lock->key) && copy_name(mount, lock))
        return true;
    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_final = inode->found.identity != 0 && is_committed;
    lock->id = (inode->found.number != 0 ? inode->found.number : inode->number) | SHARED_KEY;
    pthread_mutex_unlock(&mount->inodes.lock);
    lock->path_key = mount_inodes_path(&mount->inodes, inode, NULL, text, &path) == 0
                         ? gossip_lock_key(mount->options.sub, path) | SHARED_KEY
                         : lock->id;
    lock->key = is_final ? lock->id : lock->path_key;

    /* Under one key, an unlock or close of either file would end the process's locks on both. The claim keeps the
     * id, so it still meets those of other nodes. */
    if (is_key_taken(mount, inode, lock->key))
        lock->key = gossip_mix(inode->number) | SHARED_KEY;

    mount_inodes_lineage_set_key(&mount->inodes, inode, lock->key);
    return copy_name(mount, lock);
}

bool mount_shared_locks_table_is_left_behind(struct node_mount *mount, struct mount_inode *inode)
{
    if (mount->locks.n == 0)
        return false;

    struct mount_lock lock = {.key = mount_lock_key(mount, inode)};
    if (!copy_name(mount, &lock) || lock.key == lock.id)
        return false;

    pthread_mutex_lock(&mount->inodes.lock);
    const uint64_t id = inode->found.identity;
    const bool has_links = inode->found.links > 1;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (id == 0 || (id | SHARED_KEY) == lock.id)
        return false;

    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    if (has_links || mount_inodes_path(&mount->inodes, inode, NULL, text, &path) != 0)
        return true;
    return (gossip_lock_key(mount->options.sub, path) | SHARED_KEY) != lock.path_key;
}

int mount_shared_locks_table_guard_switch(struct node_mount *mount, struct mount_inode *inode)
{
    /* Uncommitted writes would be lost with the inode. */
    if (mount_shared_files_is_due(mount, inode, true) ||
        !mount_shared_locks_table_is_left_behind(mount, inode))
        return 0;

    /* With the same id, the file's next inode would inherit the lock (inodes_lineage.c). */
    pthread_mutex_lock(&mount->inodes.lock);
    inode->found.identity = 0;
    pthread_mutex_unlock(&mount->inodes.lock);

    mount_inodes_names_make_stale(&mount->inodes, inode, false);
    return REPLICA_E_STALE;
}

void mount_shared_locks_table_save(struct node_mount *mount, int releases)
{
    pthread_mutex_lock(&mount->locks.mutex);
    mount->locks.session = gossip_lock_session(mount_shared_locks_core(mount), &mount->origin.view);
    mount->locks.releases += releases;
    mount_state_save_session(mount);
    pthread_mutex_unlock(&mount->locks.mutex);
    mount_state_commit(mount);
}

void mount_shared_locks_table_mark_lost(struct node_mount *mount)
{
    mount_shared_locks_table_save(mount, 0);
    pthread_mutex_lock(&mount->locks.mutex);
    (void)mount_state_change_locks(mount, RECORD_LOSS, &(struct mount_lock){0});
    pthread_mutex_unlock(&mount->locks.mutex);
}

bool mount_shared_locks_table_refuses_writes(struct node_mount *mount, const struct mount_inode *inode)
{
    bool refuses = false;
    if (!mount->options.shared || mount->locks.n == 0)
        return false;
    const uint64_t key = mount_lock_key(mount, inode);
    pthread_mutex_lock(&mount->locks.mutex);
    REPLICA_LIST_EACH (struct mount_lock, lock, mount_locks_of(&mount->locks, key), link) {
        refuses = lock->is_lost && lock->type == F_RDLCK;
        if (!refuses)
            break;
    }
    pthread_mutex_unlock(&mount->locks.mutex);
    return refuses;
}
