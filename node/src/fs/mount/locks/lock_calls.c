/* The kernel's requests about locks. A request that must wait stays in a list, and is answered by the thread that frees its
 * range. In a read-only mount all fcntl locks are shared ones, so the kernel keeps those itself, and no close is flushed.
 * A shared mount passes its requests on to shared_locks.c, even if it is read-only. */
#include "fs/mount/calls/opened.h"
#include "fs/mount/calls/operations.h"
#include "fs/mount/edits/closer.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/locks/lock_owner.h"
#include "fs/mount/locks/shared_locks.h"
#include "fs/mount/resume/state.h"
#include "replica/list.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>

#define CYCLE_MAX 10 /* waiters in a deadlock that is still detected, as in Linux */

struct mount_lock_waiter {
    struct replica_link link;
    fuse_req_t req;
    struct mount_lock wanted;
};

/* Waiters; the mutex is held */

static void end_waiter(struct mount_locks *locks, struct mount_lock_waiter *gone, int error)
{
    replica_list_remove(&locks->waiters, &gone->link);
    fuse_reply_err(gone->req, error);
    free(gone);
}

static struct mount_lock_waiter *find_grantable(struct mount_locks *locks, uint64_t key)
{
    REPLICA_LIST_EACH (struct mount_lock_waiter, waiter, &locks->waiters, link)
        if (waiter->wanted.key == key && mount_locks_conflict(locks, &waiter->wanted) == NULL)
            return waiter;
    return NULL;
}

/* A granted lock may downgrade one that blocks an earlier waiter, so the search starts again. */
static void grant_waiters(struct node_mount *mount, uint64_t key)
{
    struct mount_lock_waiter *waiter;
    /* A grant can weaken a lock, so each search starts at the oldest waiter. */
    while ((waiter = find_grantable(&mount->locks, key)) != NULL)
        end_waiter(&mount->locks, waiter, mount_state_change_locks(mount, RECORD_LOCK, &waiter->wanted));
}

static bool would_deadlock(struct mount_locks *locks, const struct mount_lock *wanted)
{
    const struct mount_lock *blocker = mount_locks_conflict(locks, wanted);
    for (int i = 0; i < CYCLE_MAX && blocker != NULL && blocker->owner != wanted->owner; i++) {
        const struct mount_lock_waiter *waiter = NULL;
        REPLICA_LIST_EACH (struct mount_lock_waiter, other, &locks->waiters, link)
            if (waiter == NULL && !other->wanted.is_flock && other->wanted.owner == blocker->owner)
                waiter = other;
        blocker = waiter == NULL ? NULL : mount_locks_conflict(locks, &waiter->wanted);
    }
    return blocker != NULL && blocker->owner == wanted->owner;
}

/* Returns 0 if the request is waiting now, else an errno. */
static int add_waiter(struct mount_locks *locks, fuse_req_t req, const struct mount_lock *wanted)
{
    struct mount_lock_waiter *waiter;
    if (fuse_req_interrupted(req))
        return EINTR;
    if (!wanted->is_flock && would_deadlock(locks, wanted) &&
        mount_lock_owner_is_process(locks, fuse_req_ctx(req)->pid, wanted->owner, true))
        return EDEADLK;
    waiter = malloc(sizeof *waiter);
    if (waiter == NULL)
        return ENOLCK;
    *waiter = (struct mount_lock_waiter){.req = req, .wanted = *wanted};
    replica_list_append(&locks->waiters, &waiter->link);
    return 0;
}

/* Any signal ends the wait. The kernel restarts the call if the signal's disposition says so. */
static void interrupt_waiter(fuse_req_t req, void *context)
{
    struct mount_locks *locks = context;
    pthread_mutex_lock(&locks->mutex);
    REPLICA_LIST_EACH (struct mount_lock_waiter, waiter, &locks->waiters, link)
        if (waiter->req == req)
            end_waiter(locks, waiter, EINTR);
    pthread_mutex_unlock(&locks->mutex);
}

void mount_lock_calls_abandon(struct node_mount *mount)
{
    REPLICA_LIST_EACH (struct mount_lock_waiter, gone, &mount->locks.waiters, link) {
        replica_list_remove(&mount->locks.waiters, &gone->link);
        fuse_reply_none(gone->req);
        free(gone);
    }
}

/* Requests */

/* Takes the mutex. close(2) returns before the node has the release, but a lock that it has ended must not be in the way of the
 * next call. */
static void enter_table(struct node_mount *mount, const struct mount_lock *wanted)
{
    pthread_mutex_lock(&mount->locks.mutex);
    if (wanted->type == F_UNLCK || !mount_locks_may_be_released(&mount->locks, wanted))
        return;
    pthread_mutex_unlock(&mount->locks.mutex);
    mount_barrier_wait(mount);
    pthread_mutex_lock(&mount->locks.mutex);
}

static void pass_on(fuse_req_t req, fuse_ino_t number, enum mount_lock_action action,
                    const struct mount_lock *wanted)
{
    struct node_mount *mount = fuse_req_userdata(req);
    if (mount->locks.n > 0 && wanted->type != F_UNLCK && action != MOUNT_LOCK_WAIT)
        mount_barrier_wait(
            mount); /* As in enter_table; another inode may have the key that this one will get. */
    mount_shared_locks_request(mount, req, number, action, wanted);
}

static bool has_locks(struct node_mount *mount, uint64_t key)
{
    pthread_mutex_lock(&mount->locks.mutex);
    const bool has = mount_locks_has_key(&mount->locks, key);
    pthread_mutex_unlock(&mount->locks.mutex);
    return has;
}

static void set_lock(fuse_req_t req, fuse_ino_t number, const struct mount_lock *wanted, bool waits)
{
    struct node_mount *mount = fuse_req_userdata(req);
    int error;
    if (mount->options.shared) {
        pass_on(req, number, waits ? MOUNT_LOCK_WAIT : MOUNT_LOCK_TRY, wanted);
        return;
    }
    if (waits) /* Before the request is in the list: libfuse may call the function at once, and uses req afterwards. */
        fuse_req_interrupt_func(req, interrupt_waiter, &mount->locks);
    enter_table(mount, wanted);
    error = mount_state_change_locks(mount, RECORD_LOCK, wanted);
    waits = waits && error == EAGAIN;
    if (waits)
        error = add_waiter(&mount->locks, req, wanted);
    grant_waiters(mount, wanted->key);
    pthread_mutex_unlock(&mount->locks.mutex);
    if (!waits || error != 0)
        fuse_reply_err(req, error);
}

static struct mount_lock range_of(fuse_req_t req, fuse_ino_t number, const struct fuse_file_info *info,
                                  const struct flock *lock)
{
    return (struct mount_lock){.key = mount_lock_key(fuse_req_userdata(req), mount_file_inode(req, number)),
                               .owner = info->lock_owner,
                               .handle = info->fh,
                               .first = (uint64_t)lock->l_start,
                               .last = lock->l_len == 0 ? INT64_MAX
                                                        : (uint64_t)lock->l_start + (uint64_t)lock->l_len - 1,
                               .type = lock->l_type,
                               .pid = lock->l_pid};
}

void mount_lock_calls_on_setlk(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info,
                               struct flock *lock, int waits)
{
    const struct mount_lock wanted = range_of(req, number, info, lock);
    set_lock(req, number, &wanted, waits);
}

void mount_lock_calls_on_getlk(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info,
                               struct flock *lock)
{
    struct node_mount *mount = fuse_req_userdata(req);
    const struct mount_lock wanted = range_of(req, number, info, lock), *held;
    struct flock found = {.l_type = F_UNLCK};
    if (mount->options.shared) {
        pass_on(req, number, MOUNT_LOCK_TEST, &wanted);
        return;
    }
    enter_table(mount, &wanted);
    held = mount_locks_conflict(&mount->locks, &wanted);
    if (held != NULL)
        found = (struct flock){.l_type = (short)held->type,
                               .l_start = (off_t)held->first,
                               .l_len = held->last == INT64_MAX ? 0 : (off_t)(held->last - held->first + 1),
                               .l_pid = held->pid};
    pthread_mutex_unlock(&mount->locks.mutex);
    fuse_reply_lock(req, &found);
}

void mount_lock_calls_on_flock(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info, int operation)
{
    const struct node_mount *mount = fuse_req_userdata(req);
    const struct flock whole = {.l_type = operation & LOCK_EX   ? F_WRLCK
                                          : operation & LOCK_SH ? F_RDLCK
                                                                : F_UNLCK};
    struct mount_lock wanted = range_of(req, number, info, &whole);
    wanted.owner = wanted.handle;
    wanted.is_flock = true;
    wanted.pid = fuse_req_ctx(req)->pid;
    wanted.may_be_released = mount->options.read_only;
    set_lock(req, number, &wanted, !(operation & LOCK_NB));
}

/* In a shared mount, the locks go before the commit, which may fail or be interrupted. Their release commits the file itself. */
void mount_lock_calls_on_flush(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    mount_closer_note_flush(mount, info->fh, fuse_req_ctx(req)->pid);
    mount_lock_owner_note_close(&mount->locks, info->lock_owner);
    if (mount->locks.n > 0) {
        const struct mount_lock closed = {.key = mount_lock_key(mount, mount_file_inode(req, number)),
                                          .owner = info->lock_owner,
                                          .handle = info->fh};
        if (mount->options.shared && has_locks(mount, closed.key)) {
            mount_saves_note_unlock(mount, fuse_req_ctx(req)->pid);
            mount_shared_locks_request(mount, req, number, MOUNT_LOCK_FLUSH, &closed);
            return;
        }
        pthread_mutex_lock(&mount->locks.mutex);
        (void)mount_state_change_locks(mount, RECORD_FLUSH, &closed);
        grant_waiters(mount, closed.key);
        pthread_mutex_unlock(&mount->locks.mutex);
    }
    if (mount->options.shared)
        mount_shared_calls_flush(req, number, info->fh);
    else if (!mount->options.read_only)
        mount_saves_flush(req, mount_file_inode(req, number), info);
    else /* After ENOSYS, kernels before 5.16, which ignore FOPEN_NOFLUSH, send no further flush either. */
        fuse_reply_err(req, ENOSYS);
}

void mount_lock_calls_release(struct node_mount *mount, const struct mount_inode *inode, uint64_t handle)
{
    if (mount->locks.n == 0)
        return;
    const struct mount_lock closed = {.key = mount_lock_key(mount, inode), .handle = handle};
    pthread_mutex_lock(&mount->locks.mutex);
    if (mount->options.shared && mount_locks_has_key(&mount->locks, closed.key)) {
        mount->locks.releases++;
        mount_state_save_session(mount);
        mount_shared_locks_request(mount, NULL, inode->number, MOUNT_LOCK_RELEASED, &closed);
    }
    (void)mount_state_change_locks(mount, RECORD_RELEASE, &closed);
    grant_waiters(mount, closed.key);
    pthread_mutex_unlock(&mount->locks.mutex);
}
