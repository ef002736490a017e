/* An owner's locks on a file never overlap, and adjacent ones of one type are merged. */
#include "fs/mount/locks/locks.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

void mount_locks_init(struct mount_locks *locks)
{
    memset(locks, 0, sizeof *locks);
    pthread_mutex_init(&locks->mutex, NULL);
}

static struct replica_list *find_list(struct mount_locks *locks, uint64_t key)
{
    struct mount_locked_file *file = replica_set_find(&locks->files, &key);
    return file == NULL ? NULL : &file->locks;
}

const struct replica_list *mount_locks_of(struct mount_locks *locks, uint64_t key)
{
    static const struct replica_list none;
    const struct replica_list *list = find_list(locks, key);
    return list == NULL ? &none : list;
}

static void forget_if_unlocked(struct mount_locks *locks, uint64_t key)
{
    if (!mount_locks_has_key(locks, key))
        (void)replica_set_remove(&locks->files, &key);
}

static void remove_lock(struct mount_locks *locks, struct mount_lock *gone)
{
    replica_list_remove(find_list(locks, gone->key), &gone->link);
    locks->n--;
    free(gone);
}

/* memory: taken. */
static void insert_lock(struct mount_locks *locks, struct mount_lock *memory, const struct mount_lock *lock)
{
    *memory = *lock;
    memory->link = (struct replica_link){0};
    replica_list_prepend(find_list(locks, lock->key), &memory->link);
    locks->n++;
}

void mount_locks_close(struct mount_locks *locks)
{
    REPLICA_SET_EACH (struct mount_locked_file, file, &locks->files)
        REPLICA_LIST_EACH (struct mount_lock, held, &file->locks, link)
            remove_lock(locks, held);
    replica_set_close(&locks->files);
    pthread_mutex_destroy(&locks->mutex);
}

static bool is_same_kind(const struct mount_lock *a, const struct mount_lock *b)
{
    return a->is_flock == b->is_flock;
}

static bool overlaps(const struct mount_lock *a, const struct mount_lock *b)
{
    return a->first <= b->last && b->first <= a->last;
}

/* Of several conflicts, the one that begins first is reported. */
const struct mount_lock *mount_locks_conflict(struct mount_locks *locks, const struct mount_lock *wanted)
{
    const struct mount_lock *conflict = NULL;
    if (wanted->type == F_UNLCK)
        return NULL;
    REPLICA_LIST_EACH (struct mount_lock, held, mount_locks_of(locks, wanted->key), link)
        if (is_same_kind(held, wanted) && held->owner != wanted->owner && overlaps(held, wanted) &&
            (held->type == F_WRLCK || wanted->type == F_WRLCK) &&
            (conflict == NULL || held->first <= conflict->first))
            conflict = held;
    return conflict;
}

/* Takes the range out of the owner's locks, and extends `wanted` over its neighbours of the same type. A lock that is cut in
 * two takes *spare. Offsets are below 2^63, so adding 1 does not overflow. */
static void clear_range(struct mount_locks *locks, struct mount_lock *wanted, struct mount_lock **spare)
{
    const struct mount_lock range = *wanted;
    REPLICA_LIST_EACH (struct mount_lock, held, mount_locks_of(locks, range.key), link) {
        struct mount_lock tail = *held;
        const bool is_own = is_same_kind(held, &range) && held->owner == range.owner;
        if (is_own && held->type == range.type && held->first <= range.last + 1 &&
            range.first <= held->last + 1) {
            wanted->first = held->first < wanted->first ? held->first : wanted->first;
            wanted->last = held->last > wanted->last ? held->last : wanted->last;
            remove_lock(locks, held);
            continue;
        }
        if (is_own && held->first >= range.first && held->last <= range.last) {
            remove_lock(locks, held);
            continue;
        }
        if (!is_own || !overlaps(held, &range))
            continue;
        tail.first = range.last + 1;
        if (held->first >= range.first) {
            held->first = tail.first;
            continue;
        }
        held->last = range.first - 1;
        /* A lock that had the whole range inside was the owner's only one there. */
        if (tail.last > range.last) {
            insert_lock(locks, *spare, &tail);
            *spare = NULL;
            return;
        }
    }
}

int mount_locks_set(struct mount_locks *locks, const struct mount_lock *wanted)
{
    struct mount_lock lock = *wanted, *memory, *spare;
    const bool conflicts = mount_locks_conflict(locks, wanted) != NULL;
    if (conflicts && !lock.is_flock)
        return EAGAIN;
    if (conflicts)
        lock.type = F_UNLCK;
    memory = malloc(sizeof *memory);
    spare = malloc(sizeof *spare);
    if (memory == NULL || spare == NULL ||
        locks->n >= (lock.type == F_UNLCK ? 2 : 1) * (size_t)MOUNT_LOCKS_MAX ||
        REPLICA_SET_ADD(&locks->files, struct mount_locked_file, &lock.key) == NULL) {
        free(memory);
        free(spare);
        return ENOLCK;
    }
    clear_range(locks, &lock, &spare);
    free(spare);
    if (lock.type == F_UNLCK)
        free(memory);
    else
        insert_lock(locks, memory, &lock);
    forget_if_unlocked(locks, lock.key);
    return conflicts ? EAGAIN : 0;
}

void mount_locks_flush(struct mount_locks *locks, uint64_t key, uint64_t owner, uint64_t handle)
{
    REPLICA_LIST_EACH (struct mount_lock, held, mount_locks_of(locks, key), link) {
        held->may_be_released |= held->handle == handle;
        if (!held->is_flock && held->owner == owner)
            remove_lock(locks, held);
    }
    forget_if_unlocked(locks, key);
}

void mount_locks_release(struct mount_locks *locks, uint64_t key, uint64_t handle)
{
    REPLICA_LIST_EACH (struct mount_lock, held, mount_locks_of(locks, key), link)
        if (held->handle == handle)
            remove_lock(locks, held);
    forget_if_unlocked(locks, key);
}

void mount_locks_lose(struct mount_locks *locks)
{
    REPLICA_SET_EACH (struct mount_locked_file, file, &locks->files)
        REPLICA_LIST_EACH (struct mount_lock, held, &file->locks, link)
            held->is_lost = true;
}

bool mount_locks_may_be_released(struct mount_locks *locks, const struct mount_lock *wanted)
{
    REPLICA_LIST_EACH (struct mount_lock, held, mount_locks_of(locks, wanted->key), link)
        if (is_same_kind(held, wanted) && held->handle != wanted->handle && held->may_be_released)
            return true;
    return false;
}

bool mount_locks_has_key(struct mount_locks *locks, uint64_t key)
{
    return mount_locks_of(locks, key)->n > 0;
}
