/* A request goes through up to three calls of the core:
 *
 *   release   only a flock that changes to exclusive: as on Linux, two holders that both convert must not wait for each other
 *   acquire   unless the request gives something up
 *   report    the table has changed */
#include "fs/mount/locks/shared_locks.h"

#include "fs/mount/kernel/interrupt.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/resume/state.h"
#include "fs/mount/snapshot/shown.h"
#include "platform/process/log.h"

#include <errno.h>
#include <stdlib.h>

#define POLL_MS  100                 /* for signals */
#define PATH_KEY ((uint64_t)1 << 63) /* marks the keys that mean the same on all nodes */

struct lock_request {
    struct gossip_lock_call call;
    struct replica_link link;
    struct node_mount *mount;  /* kept */
    struct mount_inode *inode; /* held */
    fuse_req_t req;            /* NULL: nobody waits */
    enum mount_lock_action action;
    struct mount_lock wanted;
    bool is_converting, is_resent;
    bool had_part;   /* mount_shared_locks_parts_exist, before the request changed the table */
    bool is_serving; /* An order is being carried out. */
    struct mount_shared_waiter waiter;
    struct mount_interrupt interrupt;
    struct node_timer *timer;
    struct node_post post;
};

static void free_request(struct lock_request *request)
{
    struct node_mount *mount = request->mount;
    if (replica_list_is_linked(&request->link))
        replica_list_remove(&mount->shared_locks->requests, &request->link);
    node_loop_timer_destroy(&request->timer);
    mount_inodes_leave(&mount->inodes, request->inode);
    free(request);
    mounts_let_go(mount);
}

static void end_request(struct lock_request *request, int error)
{
    if (request->req != NULL && request->action == MOUNT_LOCK_FLUSH && error == 0)
        mount_shared_calls_flush(request->req, request->inode->number, request->wanted.handle);
    else if (request->req != NULL)
        fuse_reply_err(request->req, error);
    free_request(request);
}

/* The table */

static struct gossip_lock core_lock_of(const struct mount_lock *lock)
{
    return (struct gossip_lock){.key = lock->key,
                                .owner = lock->owner,
                                .first = lock->first,
                                .last = lock->last,
                                .pid = lock->pid > 0 ? (uint32_t)lock->pid : 0,
                                .is_exclusive = lock->type == F_WRLCK,
                                .is_flock = lock->is_flock};
}

static int change_table(struct node_mount *mount, enum mount_record_kind kind, const struct mount_lock *lock)
{
    pthread_mutex_lock(&mount->locks.mutex);
    const int error = mount_state_change_locks(mount, kind, lock);
    pthread_mutex_unlock(&mount->locks.mutex);
    return error;
}

int mount_shared_locks_report(struct node_mount *mount, struct gossip_lock_call *call)
{
    struct replica_buffer held = {0};
    pthread_mutex_lock(&mount->locks.mutex);
    REPLICA_LIST_EACH (struct mount_lock, lock, mount_locks_of(&mount->locks, call->lock.key), link) {
        const struct gossip_lock item = core_lock_of(lock);
        (void)replica_buffer_append(&held, &item, sizeof item);
    }
    pthread_mutex_unlock(&mount->locks.mutex);
    const int rv = held.failed
                       ? REPLICA_E_NOMEM
                       : gossip_lock_hold(mount_shared_locks_core(mount), &mount->origin.view, call,
                                          (const void *)held.data, held.size / sizeof(struct gossip_lock));
    replica_buffer_close(&held);
    return rv;
}

/* The type of the owner's lock that covers the range, or F_UNLCK. */
static int own_type(struct node_mount *mount, const struct mount_lock *wanted)
{
    int type = F_UNLCK;
    pthread_mutex_lock(&mount->locks.mutex);
    REPLICA_LIST_EACH (struct mount_lock, held, mount_locks_of(&mount->locks, wanted->key), link)
        if (held->owner == wanted->owner && held->is_flock == wanted->is_flock &&
            held->first <= wanted->first && held->last >= wanted->last)
            type = held->type;
    pthread_mutex_unlock(&mount->locks.mutex);
    return type;
}

bool mount_shared_locks_has_part(struct node_mount *mount, const struct mount_inode *inode)
{
    if (mount->shared_locks == NULL)
        return false;
    bool has_part = mount_shared_locks_parts_exist(mount, inode);
    REPLICA_LIST_EACH (struct lock_request, request, &mount->shared_locks->requests, link)
        has_part |= request->inode == inode && request->had_part;
    return has_part;
}

static bool is_key_in_use(const struct lock_request *request, uint64_t key)
{
    struct node_mount *mount = request->mount;
    pthread_mutex_lock(&mount->locks.mutex);
    bool is_used = mount_locks_has_key(&mount->locks, key);
    pthread_mutex_unlock(&mount->locks.mutex);
    REPLICA_LIST_EACH (struct lock_request, other, &mount->shared_locks->requests, link)
        is_used |= other->inode == request->inode;
    return is_used;
}

/* A file keeps its key while it has locks, even if it is renamed or removed. One that has lost its name before its first lock can
 * be locked only in this mount. */
static uint64_t choose_key(const struct lock_request *request)
{
    struct node_mount *mount = request->mount;
    struct mount_inode *inode = request->inode;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    pthread_mutex_lock(&mount->inodes.lock);
    uint64_t key = inode->lock_key;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (request->action == MOUNT_LOCK_FLUSH || (key & PATH_KEY && is_key_in_use(request, key)))
        return key;
    if (mount_inodes_path(&mount->inodes, inode, NULL, text, &path) == 0)
        key = gossip_lock_key(mount->options.sub, path) | PATH_KEY;
    else if (!(key & PATH_KEY))
        key = gossip_mix(key ^ replica_u64_decode(mount->origin.view.bytes)) | PATH_KEY;
    mount_inodes_lineage_set_key(&mount->inodes, inode, key);
    return key;
}

/* Results */

static int errno_of(const struct lock_request *request, int code)
{
    const char *reason =
        code == REPLICA_E_LIMIT ? "the mount has 1,024 locks and waiting requests already"
        : code == REPLICA_E_DENIED
            ? "this node's credential does not allow it; an exclusive lock needs write permission"
        : code == REPLICA_E_UNAVAILABLE
            ? "no voter has granted or refused the lock in time; see `remora volume info`"
            : replica_error_text(code);
    if (code == 0)
        return 0;
    if (request->call.mode == 0 || code == REPLICA_E_STALE) /* The loss has been logged. */
        return EIO;
    if (code == REPLICA_E_BUSY || code == REPLICA_E_REFUSED)
        return code == REPLICA_E_BUSY ? EAGAIN : EDEADLK;
    if (code != REPLICA_E_CANCELLED)
        node_log(NODE_LOG_WARNING, "lock_failed", "path=\"%s\" error=%s text=\"%s\"", request->mount->path,
                 replica_error_symbol(code), reason);
    return ENOLCK;
}

static void answer_test(struct lock_request *request)
{
    const struct gossip_lock *held = &request->call.lock;
    struct flock found = {.l_type = F_UNLCK};
    if (request->call.code == REPLICA_E_BUSY)
        found = (struct flock){.l_type = held->is_exclusive ? F_WRLCK : F_RDLCK,
                               .l_start = (off_t)held->first,
                               .l_len = held->last == INT64_MAX ? 0 : (off_t)(held->last - held->first + 1),
                               .l_pid = (pid_t)held->pid};
    if (request->req != NULL)
        fuse_reply_lock(request->req, &found);
    free_request(request);
}

static void acquire_lock(struct lock_request *request)
{
    struct node_mount *mount = request->mount;
    request->call.lock = core_lock_of(&request->wanted);
    request->call.mode = request->action == MOUNT_LOCK_WAIT  ? GOSSIP_LOCK_WAIT
                         : request->action == MOUNT_LOCK_TRY ? GOSSIP_LOCK_TRY
                                                             : GOSSIP_LOCK_TEST;
    const int rv = gossip_lock_acquire(mount_shared_locks_core(mount), &mount->origin.view, &request->call);
    if (rv != 0)
        end_request(request, errno_of(request, rv));
}

/* The last node may have removed the lock from the table, and died before the commit. */
static bool may_hide_loss(const struct lock_request *request)
{
    const struct mount_shared_locks *locks = request->mount->shared_locks;
    return request->action != MOUNT_LOCK_FLUSH && request->wanted.type == F_UNLCK &&
           (locks->is_lost || (request->is_resent && locks->began_lost));
}

static void end_report(struct lock_request *request, int code)
{
    const bool goes_on = request->is_converting && code == 0 && request->req != NULL;
    request->is_converting = false;
    if (goes_on)
        acquire_lock(request);
    else
        end_request(request, errno_of(request, code));
}

static void report_table(struct lock_request *request)
{
    request->call.lock.key = request->wanted.key;
    request->call.mode = 0;
    const int rv = mount_shared_locks_report(request->mount, &request->call);
    if (rv != REPLICA_E_AGAIN)
        end_report(request, rv == 0 && may_hide_loss(request) ? REPLICA_E_STALE : rv);
}

/* If the lock does not enter the table, the report gives it back. */
static void set_lock(struct lock_request *request, enum mount_record_kind kind, const struct mount_lock *lock)
{
    request->had_part = mount_shared_locks_parts_exist(request->mount, request->inode);
    const int error = change_table(request->mount, kind, lock);
    if (error != 0 && request->req != NULL) {
        fuse_reply_err(request->req, error);
        request->req = NULL;
    }
    report_table(request);
}

static void finish_call(struct lock_request *request)
{
    const int code = request->call.code;
    if (request->call.mode == 0)
        end_report(request, code);
    else if (request->call.mode == GOSSIP_LOCK_TEST && (code == 0 || code == REPLICA_E_BUSY))
        answer_test(request);
    else if (code != 0)
        end_request(request, errno_of(request, code));
    else if (request->req == NULL)
        report_table(request);
    else
        set_lock(request, RECORD_LOCK, &request->wanted);
}

/* Orders */

static void end_order(struct mount_shared_waiter *waiter, int code)
{
    struct lock_request *request = waiter->context;
    const bool is_refresh = request->call.mode != 0;
    request->is_serving = false;
    if (!replica_list_is_linked(&request->link))
        free_request(request);
    else if (is_refresh && request->req == NULL)
        gossip_lock_continue(&request->call, REPLICA_E_CANCELLED);
    else if (is_refresh &&
             (code == REPLICA_E_BUSY || code == REPLICA_E_REFUSED)) /* These would mean a conflict. */
        gossip_lock_continue(&request->call, REPLICA_E_IO);
    else
        gossip_lock_continue(&request->call, code);
}

static void update_file(struct mount_shared_waiter *waiter, int code)
{
    struct lock_request *request = waiter->context;
    waiter->done = end_order;
    if (code != 0 || !replica_list_is_linked(&request->link))
        end_order(waiter, code);
    else
        mount_shared_files_update(request->mount, request->inode, waiter);
}

static void serve_order(struct gossip_lock_call *call, enum gossip_lock_order order)
{
    struct lock_request *request = (struct lock_request *)call;
    request->waiter = (struct mount_shared_waiter){
        .done = order == GOSSIP_LOCK_REFRESH ? update_file : end_order, .context = request};
    request->is_serving = order != GOSSIP_LOCK_DONE;
    if (order == GOSSIP_LOCK_DONE)
        finish_call(request);
    else if (order == GOSSIP_LOCK_REFRESH)
        mount_shared_refresh(request->mount, &request->waiter);
    else if (order == GOSSIP_LOCK_PUBLISH_FILE)
        mount_shared_files_publish(request->mount, request->inode, &request->waiter);
    else
        mount_shared_locks_publish_all(request->mount, &request->waiter);
}

/* Requests */

/* Any signal ends the wait for a lock, and the kernel restarts the call if the signal's disposition says so. */
static void poll_signals(void *context)
{
    struct lock_request *request = context;
    const bool is_waiting = request->call.mode == GOSSIP_LOCK_WAIT && !request->is_serving;
    if (request->req == NULL)
        return;
    if (is_waiting && fuse_req_interrupted(request->req) && gossip_lock_cancel(&request->call)) {
        end_request(request, EINTR);
    } else if (!mount_interrupt_poll(&request->interrupt, request->req)) {
        node_loop_timer_set(request->timer, node_now_ms() + POLL_MS);
    } else {
        fuse_reply_err(request->req, EINTR);
        request->req = NULL;
        if (gossip_lock_cancel(&request->call))
            free_request(request);
    }
}

static void begin_change(struct lock_request *request)
{
    struct mount_lock unlock = request->wanted;
    const int type = request->wanted.type, own = own_type(request->mount, &request->wanted);
    unlock.type = F_UNLCK;
    request->is_converting = request->wanted.is_flock && own == F_RDLCK && type == F_WRLCK;
    if (request->is_converting)
        set_lock(request, RECORD_LOCK, &unlock);
    else if (type == F_UNLCK || (own == F_WRLCK && type == F_RDLCK))
        set_lock(request, RECORD_LOCK, &request->wanted);
    else
        acquire_lock(request);
}

static void start_request(void *context)
{
    struct lock_request *request = context;
    struct node_mount *mount = request->mount;
    if (mount->shared_locks == NULL) {
        if (request->req != NULL && (mount->mounts->is_stopped || mount->state == MOUNT_GONE)) {
            fuse_reply_none(request->req);
            request->req = NULL;
        }
        end_request(request, request->action == MOUNT_LOCK_FLUSH ? 0 : ENOLCK);
        return;
    }
    if (request->action != MOUNT_LOCK_RELEASED)
        request->wanted.key = choose_key(request);
    replica_list_append(&mount->shared_locks->requests, &request->link);
    if (request->req != NULL &&
        node_loop_timer_new(node_get_loop(mount->node), poll_signals, request, &request->timer) == 0)
        node_loop_timer_set(request->timer, node_now_ms() + POLL_MS);
    if (request->action == MOUNT_LOCK_RELEASED)
        report_table(request);
    else if (request->action == MOUNT_LOCK_FLUSH)
        set_lock(request, RECORD_FLUSH, &request->wanted);
    else if (request->action == MOUNT_LOCK_TEST)
        acquire_lock(request);
    else
        begin_change(request);
}

void mount_shared_locks_request(struct node_mount *mount, fuse_req_t req, fuse_ino_t number,
                                enum mount_lock_action action, const struct mount_lock *lock)
{
    struct lock_request *request = malloc(sizeof *request);
    struct mount_inode *inode = request == NULL ? NULL : mount_inodes_use(&mount->inodes, number);
    if (inode == NULL) {
        if (req != NULL)
            fuse_reply_err(req, ENOLCK);
        free(request);
        return;
    }
    *request = (struct lock_request){.call.serve = serve_order,
                                     .mount = mount,
                                     .inode = inode,
                                     .req = req,
                                     .action = action,
                                     .wanted = *lock,
                                     .is_resent = mount_is_resent,
                                     .post = {.call = start_request, .context = request}};
    mounts_keep(mount);
    node_loop_post(node_get_loop(mount->node), &request->post);
}

void mount_shared_locks_abandon(struct node_mount *mount)
{
    REPLICA_LIST_EACH (struct lock_request, request, &mount->shared_locks->requests, link) {
        replica_list_remove(&mount->shared_locks->requests, &request->link);
        node_loop_timer_destroy(&request->timer);
        if (request->req != NULL)
            fuse_reply_none(request->req);
        request->req = NULL;
        if (!request->is_serving)
            free_request(request);
    }
}
