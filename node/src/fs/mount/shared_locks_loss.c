/* A mount loses its locks if the arbiter revokes its session, if the commit of a release fails, or if its node restarts. Its
 * uncommitted files then move into a new directory, which is committed, and their open descriptors fail. */
#include "fs/mount/shared_locks.h"

#include "fs/mount/state.h"
#include "platform/process/log.h"
#include "replica/view_aside.h"
#include "replica/view_shared.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define ASIDE_PREFIX "lost+found-"

/* The mount can end while an order is being carried out. NULL: it has. */
static struct mount_shared_locks *take_up_order(struct mount_shared_locks *locks)
{
    struct node_mount *mount = locks->mount;
    const bool has_ended = mount->shared_locks != locks;
    locks->is_serving = false;
    if (has_ended)
        free(locks);
    mounts_let_go(mount);
    return has_ended ? NULL : locks;
}

static void on_served(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct mount_shared_locks *locks = final ? take_up_order(context) : NULL;
    (void)result;
    (void)n;
    if (locks != NULL)
        gossip_lock_continue(&locks->recovery, code);
}

static void report_loss(struct mount_shared_locks *locks)
{
    const int code = locks->recovery.code;
    const time_t now = time(NULL);
    char date[32];
    struct tm parts;
    strftime(date, sizeof date, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &parts));
    snprintf(locks->aside, sizeof locks->aside, ASIDE_PREFIX "%s-%08x", date,
             (uint32_t)gossip_mix(replica_u64_decode(locks->mount->origin.view.bytes) ^ node_now_ms()));
    locks->is_lost = true;
    locks->aside_n = 0;
    node_log(NODE_LOG_ERROR, "locks_lost",
             "path=\"%s\" error=%s text=\"the mount has lost its file locks, because %s; commits fail with "
             "EIO until "
             "all programs have released these locks, and uncommitted files are then kept in %s\"",
             locks->mount->path, replica_error_symbol(code),
             code == REPLICA_E_CANCELLED ? "its node was restarted"
             : code == REPLICA_E_EXPIRED ? "their lease has ended"
                                         : "a commit has failed",
             locks->aside);
}

/* A further write would put the file back at its path. */
static int fail_descriptors(struct node_mount *mount, struct replica_view *view)
{
    struct mount_writable files;
    int rv = mount_shared_files_hold(mount, &files);
    if (rv != 0)
        return rv;
    for (size_t i = 0; i < files.n && rv == 0; i++) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_path path;
        bool is_uncommitted = false;
        if (mount_inodes_path(&mount->inodes, files.inodes[i], NULL, text, &path) == 0)
            rv = replica_view_shared_is_uncommitted(view, path, &is_uncommitted);
        if (is_uncommitted) {
            files.inodes[i]->is_set_aside = true;
            mount_inodes_names_unlink(&mount->inodes, files.inodes[i]);
        }
    }
    mount_inodes_leave_writable(&mount->inodes, &files);
    mount_state_commit(mount);
    return rv;
}

static int move_changes(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct mount_shared_locks *locks = context;
    if (locks->mount->shared_locks != locks)
        return REPLICA_E_CANCELLED;
    if (!replica_view_aside_is_possible(view))
        return REPLICA_E_BUSY;
    const int rv = fail_descriptors(locks->mount, view);
    return rv != 0 ? rv
                   : replica_view_aside_move(view, (struct replica_path){locks->aside, strlen(locks->aside)},
                                             log, &locks->aside_n);
}

static void request_move(void *context)
{
    struct mount_shared_locks *locks = context;
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_EDIT,
                                                .view = locks->mount->origin.view,
                                                .edit = move_changes,
                                                .context = locks,
                                                .durable = true};
    node_request(locks->mount->node, &request, on_served, locks);
}

static void report_recovery(struct mount_shared_locks *locks)
{
    locks->is_lost = false;
    if (locks->aside_n == 0)
        node_log(NODE_LOG_INFO, "locks_recovered", "path=\"%s\" files=0", locks->mount->path);
    else
        node_log(NODE_LOG_WARNING, "locks_recovered",
                 "path=\"%s\" files=%zu text=\"files that were written under the lost locks are kept in "
                 "%s/%s; compare "
                 "them with the originals, and then delete that directory\"",
                 locks->mount->path, locks->aside_n, locks->mount->path, locks->aside);
}

static void serve_recovery(struct gossip_lock_call *call, enum gossip_lock_order order)
{
    struct mount_shared_locks *locks = (struct mount_shared_locks *)call;
    struct node_mount *mount = locks->mount;
    if (order == GOSSIP_LOCK_DONE) {
        report_recovery(locks);
        return;
    }
    if (order == GOSSIP_LOCK_REPORT_LOSS)
        report_loss(locks);
    if (order == GOSSIP_LOCK_REPORT_LOSS || mount->options.read_only) {
        gossip_lock_continue(call, 0);
        return;
    }
    locks->is_serving = true;
    mounts_keep(mount);
    if (order == GOSSIP_LOCK_PUBLISH_ALL)
        node_request(mount->node,
                     &(struct gossip_peer_request){
                         .kind = GOSSIP_PEER_PUBLISH, .view = mount->origin.view, .path = {locks->aside, 0}},
                     on_served, locks);
    else if (!node_mounts_flush(mount->mounts, &mount->origin.view, request_move, locks))
        request_move(locks);
}

static void report_restored(struct node_mount *mount)
{
    struct replica_buffer keys = {0};
    pthread_mutex_lock(&mount->locks.mutex);
    for (size_t i = 0; i < MOUNT_LOCKS_BUCKETS; i++)
        REPLICA_LIST_EACH (struct mount_lock, lock, &mount->locks.buckets[i], link)
            (void)replica_buffer_append(&keys, &lock->key, sizeof lock->key);
    pthread_mutex_unlock(&mount->locks.mutex);
    for (size_t at = 0; at < keys.size; at += sizeof(uint64_t)) {
        struct gossip_lock_call call = {0}; /* It gives nothing up, so it does not run. */
        memcpy(&call.lock.key, keys.data + at, sizeof call.lock.key);
        (void)mount_shared_locks_report(mount, &call);
    }
    replica_buffer_close(&keys);
}

void mount_shared_locks_loss_watch(struct node_mount *mount)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    struct mount_shared_locks *locks =
        mount->options.shared && view != NULL ? calloc(1, sizeof *locks) : NULL;
    if (locks == NULL)
        return;
    locks->mount = mount;
    locks->recovery.serve = serve_recovery;
    locks->is_lost = locks->began_lost =
        mount->locks.n > 0 || replica_view_info(view)->options.flags & REPLICA_VIEW_LOCKED;
    if (gossip_lock_open(mount_shared_locks_core(mount), &mount->origin.view, locks->is_lost,
                         &locks->recovery) != 0) {
        free(locks);
        return;
    }
    mount->shared_locks = locks;
    report_restored(mount);
}

void mount_shared_locks_loss_end(struct node_mount *mount)
{
    struct mount_shared_locks *locks = mount->shared_locks;
    if (locks == NULL)
        return;
    gossip_lock_close(mount_shared_locks_core(mount), &mount->origin.view);
    mount_shared_locks_abandon(mount);
    mount->shared_locks = NULL;
    if (!locks->is_serving)
        free(locks);
}
