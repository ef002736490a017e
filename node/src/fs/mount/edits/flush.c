/* Before a commit the kernel sends what programs wrote through mapped files: all other writes come to the node as
 * they are made. syncfs(2) is no help, since it returns before all has arrived. */
#include "fs/mount/calls/opened.h"
#include "fs/mount/edits/closer.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/kernel/interrupt.h"
#include "fs/mount/kernel/notifier.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/snapshot/shown.h"

#include "daemon/shell/node_confirm.h"
#include "platform/process/log.h"
#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void send_all(struct node_mount *mount, const struct mount_writable *files)
{
    /* A later mount at the path has other files under the same numbers. */
    const bool has_path = mount->options.fd < 0 && !mount->outlives_path;
    uint64_t numbers[MOUNT_NOTIFIER_SYNC_MAX];
    struct replica_buffer notices;
    replica_buffer_init(&notices);
    for (size_t i = 0; i < files->n;) {
        size_t n = 0;
        while (i < files->n && n < MOUNT_NOTIFIER_SYNC_MAX)
            numbers[n++] = files->inodes[i++]->number;
        mount_notifier_add_sync(&notices, has_path ? mount->path : "", numbers, n);
        mount_session_notify(mount, &notices);
    }
    replica_buffer_close(&notices);
}

void mount_flush_pages(struct node_mount *mount)
{
    struct mount_writable files;
    if (mount_inodes_hold_writable(&mount->inodes, &files) != 0)
        return;
    send_all(mount, &files);
    mount_inodes_leave_writable(&mount->inodes, &files);
}

/* Before a commit */

struct flush {
    struct node_job job;
    struct node_mount *mount;
    struct mount_writable files;
    void (*done)(void *context);
    void *context;
};

static void run_flush(struct node_job *job)
{
    const struct flush *flush = (struct flush *)job;
    struct node_mount *mount = flush->mount;

    send_all(mount, &flush->files);

    /* The files that a leaving program has just closed must not count as being saved (holds.c). */
    if ((mount->options.temporary || mount->is_lent) && mount_session_enter(mount)) {
        mount_barrier_drain(mount);
        mount_session_leave(mount);
    }
}

static void flushed(struct node_job *job)
{
    struct flush *flush = (struct flush *)job;
    mount_inodes_leave_writable(&flush->mount->inodes, &flush->files);
    flush->done(flush->context);
    mounts_let_go(flush->mount);
    free(flush);
}

bool node_mounts_flush(struct node_mounts *mounts, const struct replica_id *view, void (*done)(void *context),
                       void *context)
{
    struct node_mount *mount = mounts->is_stopped ? NULL : mounts_find_view(mounts, view);
    struct flush *flush = mount == NULL ? NULL : calloc(1, sizeof *flush);
    if (flush == NULL || mount_inodes_hold_writable(&mount->inodes, &flush->files) != 0 ||
        flush->files.n == 0) {
        if (flush != NULL)
            free(flush->files.inodes);
        free(flush);
        return false;
    }
    flush->job = (struct node_job){.run = run_flush, .done = flushed};
    flush->mount = mount;
    flush->done = done;
    flush->context = context;
    mounts_keep(mount);
    node_workers_submit(node_get_app_workers(mount->node), &flush->job);
    return true;
}

/* fsync(2) of a directory. A signal ends the wait but not the commit, which other callers may share and which the next
 * background commit would repeat anyway. */

struct commit {
    struct mount_wait wait;
    bool is_root;
    pid_t
        owner; /* Not 0: this thread has files open in the mount, as a database has, and means only its own. */
    unsigned confirmations; /* that were requested */
};

/* fsync(2) can say no more than an errno. */
static void log_refusal(const struct node_mount *mount, int code, const uint8_t *result, size_t n)
{
    char reason[MOUNT_REASON_MAX];
    node_request_reason(code, result, n, reason, sizeof reason);
    node_log(NODE_LOG_WARNING, "sync_failed", "path=\"%s\" error=%s text=\"%s\"", mount->path,
             replica_error_symbol(code), reason);
}

static void committed(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct commit *commit = context;
    if (!final)
        return;
    if (code != 0 && code != REPLICA_E_CANCELLED)
        log_refusal(commit->wait.mount, code, result, n);
    if (code == 0 && commit->is_root && commit->wait.req != NULL)
        code = node_mounts_refused(commit->wait.mount->mounts, &commit->wait.mount->origin.view, NULL, 0);
    if (code == 0 && commit->is_root && commit->wait.req == NULL)
        node_log(NODE_LOG_INFO, "sync_interrupted",
                 "path=\"%s\" text=\"a signal interrupted the program's fsync of the mount; the node has "
                 "completed it\"",
                 commit->wait.mount->path);
    mount_wait_end(&commit->wait, mount_attributes_errno(code));
    free(commit);
}

static void begin_commit(struct mount_wait *wait);

static void confirmed(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct commit *commit = context;
    (void)result;
    (void)n;

    if (final && code == REPLICA_E_BUSY)
        begin_commit(&commit->wait);
    else
        committed(commit, 0, NULL, 0, final);
}

static void published(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct commit *commit = context;
    struct node_mount *mount = commit->wait.mount;
    const struct gossip_committed answer = GOSSIP_ANSWER(struct gossip_committed, result, n);

    if (!final || code != 0 || commit->confirmations == NODE_CONFIRM_TRIES_MAX ||
        !node_confirm_is_due(mount->node, &mount->origin.view, &answer)) {
        committed(commit, code, result, n, final);
        return;
    }

    struct gossip_peer_request request = node_confirm_request(&mount->origin.view);
    commit->confirmations++;
    node_request(mount->node, &request, confirmed, commit);
}

static int change_nothing(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    (void)view;
    (void)log;
    return 0;
}

/* Databases sync the directory that they lie in. So this publishes only where commits need not be asked for, and never
 * while a set of files is held together; else what is there becomes durable here. */
static void begin_commit(struct mount_wait *wait)
{
    struct commit *commit = (struct commit *)wait;
    struct node_mount *mount = wait->mount;
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_COMMIT,
                                          .view = mount->origin.view,
                                          .is_automatic = true,
                                          .cause = REPLICA_COMMIT_SYNC};
    if (mount->options.read_only) {
        committed(commit, 0, NULL, 0, true);
        return;
    }
    if (!commit->is_root ||
        (view != NULL && (replica_view_info(view)->options.flags & (REPLICA_VIEW_AUTO | REPLICA_VIEW_HELD)) !=
                             REPLICA_VIEW_AUTO)) {
        request.kind = GOSSIP_PEER_VIEW_EDIT;
        request.edit = change_nothing;
        request.durable = true;
        node_request(mount->node, &request, committed, commit);
        return;
    }

    if (commit->owner != 0) {
        mount_saves_note_own_sync(mount, commit->owner);
        request.cause = REPLICA_COMMIT_OWN_SYNC;
    }
    node_request(mount->node, &request, published, commit);
}

void mount_flush_directory(fuse_req_t req, bool is_root)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct commit *commit = calloc(1, sizeof *commit);
    if (commit == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    commit->is_root = is_root && !mount->options.shared; /* That would publish other programs' open files. */
    if (commit->is_root && mount_closer_has_files(mount, fuse_req_ctx(req)->pid))
        commit->owner = fuse_req_ctx(req)->pid;
    mount_wait_begin(&commit->wait, req, begin_commit);
}
