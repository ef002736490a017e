/* How a mount ends. The arrows have the names of the functions that move it, all on the loop:
 *
 *   OPENING ──begun──▸ LIVE ──leave──▸ LEAVING ──detached──▸ DETACHED ──mount_end_noticed──▸ GONE
 *                       └──mount_end_noticed: somebody else has unmounted it──▸ GONE
 *
 * In OPENING and LEAVING a worker may be at its session, and nobody else ends that. A DETACHED one has no
 * path any more; it ends when its last file is closed, or when its path is mounted again: then it is LEAVING
 * once more, until the next one has ended its session (take_former in begin.c). A temporary one ends only
 * with its last file (temporary.h). One that is GONE is in no list; late answers may hold it.
 *
 * A view that no mount shows and that holds nothing is closed (mounts.c). */
#include "fs/mount/calls/opened.h"
#include "fs/mount/edits/marks.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/life/leftover.h"
#include "fs/mount/life/life.h"
#include "fs/mount/life/seal.h"
#include "fs/mount/locks/shared_locks.h"
#include "fs/mount/resume/state.h"
#include "fs/mount/shared/shared_dentries.h"
#include "fs/mount/snapshot/follow.h"
#include "fs/mount/snapshot/grow.h"

#include "fs/mountd/client.h"
#include "platform/process/log.h"
#include "replica/error.h"
#include "replica/plural.h"
#include "replica/view_leftover.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Nobody is at its session, which is ended here: all who still have files open there are cut off. */
static void finish(struct node_mount *mount)
{
    const struct node_mounts *mounts = mount->mounts;
    assert(mount->state == MOUNT_LIVE || mount->state == MOUNT_DETACHED);
    const struct replica_id view_id = mount->origin.view;
    const bool is_view_needed = mount->is_displaced || mounts->leaving; /* by the next mount at this path */
    mount_session_end(mount);
    mounts_unlist(mount);
    mount_remembered_note_served(mounts);
    /* The voters keep what the view shows for as long as it is open. */
    const struct replica_view *view =
        is_view_needed ? NULL : replica_view_find(mounts_views(mounts), &view_id);
    if (view != NULL)
        (void)mounts_close_view_if_idle(mounts, view);
}

/* Behind the reason. */
static void tell_unpublished(struct node_mount *mount, int code)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    const struct replica_view_info *info = view == NULL ? NULL : replica_view_info(view);
    uint64_t paths = info == NULL                          ? 0
                     : info->commit == REPLICA_COMMIT_NONE ? info->dirty
                                                           : info->dirty + info->committing;
    size_t end = strlen(mount->message);
    if (paths > 0 && (code == REPLICA_E_UNAVAILABLE || code == REPLICA_E_INDETERMINATE))
        snprintf(mount->message + end, sizeof mount->message - end,
                 "; it is unmounted, and %llu %s for a majority", (unsigned long long)paths,
                 replica_plural(paths, "path waits", "paths wait"));
    else
        snprintf(mount->message + end, sizeof mount->message - end,
                 "; it is unmounted, and its changes are kept");
}

/* The owner of a lent view gets a refusal with its own commit. */
static void answer_unmounted(struct node_mount *mount)
{
    const bool is_asked = mount->asker.done != NULL && !mount->is_lent && !mount->mounts->leaving;
    mounts_answer(mount, is_asked ? node_mounts_refused(mount->mounts, &mount->origin.view, mount->message,
                                                        sizeof mount->message)
                                  : 0);
}

static void on_last_commit(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_mount *mount = context;
    if (!final) {
        mounts_tell_progress(mount, NULL);
        return;
    }
    if (code != 0) {
        mounts_take_reason(mount, code, result, n);
        tell_unpublished(mount, code);
        mounts_answer(mount, code);
    } else {
        answer_unmounted(mount);
    }
    mounts_let_go(mount);
}

/* The changes of a failed group commit or conditional commit wait for an explicit commit. Their view cannot
 * be released. */
static bool is_withheld(const struct replica_view_info *info)
{
    return (info->options.flags & REPLICA_VIEW_HELD) && (info->options.flags & REPLICA_VIEW_FRAGMENT);
}

/* The commit of a whole shared view takes every file. It can wait, because the closed files are committed
 * already. */
static bool awaits_save(struct node_mount *mount)
{
    char path[REPLICA_PATH_MAX + 1];
    return mount->options.shared && node_mounts_find_hold(mount->mounts, &mount->origin.view, path) > 0;
}

/* The files that are still held keep their marks, so the last commit sets them aside. */
static void cut_off(struct node_mount *mount)
{
    assert(mount->state == MOUNT_DETACHED);

    /* The kernel reports a close after that call has returned, and such a file is complete. */
    if (!atomic_load(&mount->is_closed))
        (void)mount_barrier_drain(mount);
    mount_saves_settle_closes(mount);
    mount_session_end(mount);
    if (mount_marks_review(mount, node_now_ms()))
        mount_marks_request(mount);

    /* In a shared view, only the commit of leftovers sets a file aside. */
    if (awaits_save(mount))
        mount_leftover_mark(mount);
}

/* The node cannot unmount a descriptor, so it ends the session instead, unless the mount is to outlive its path. */
static bool ends_with_detach(const struct node_mount *mount)
{
    return mount->options.fd >= 0 && !mount->outlives_path;
}

/* By now the kernel has sent all that was written. At the end of the node its last commits do this. */
static void commit_last(struct node_mount *mount)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_COMMIT,
                                          .view = mount->origin.view,
                                          .cause = REPLICA_COMMIT_END,
                                          .timeout_ms = mount->timeout_ms};
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    const bool is_served = !mount->has_ended && !ends_with_detach(mount);
    if (mount->is_lent || mount->options.read_only || mount->options.manual || mount->mounts->leaving ||
        view == NULL || mounts_view_is_idle(replica_view_info(view)) ||
        is_withheld(replica_view_info(view)) || (is_served && awaits_save(mount))) {
        answer_unmounted(mount);
        return;
    }
    request.is_automatic = mount->options.shared || replica_view_leftover_exists(view);
    mount_leftover_note_last_commit(mount);
    mounts_keep(mount);
    mounts_tell_progress(mount, &request.view);
    node_request(mount->node, &request, on_last_commit, mount);
}

/* It outlives its mount. */
struct unsealing {
    struct node_job job;
    char path[NODE_MOUNT_PATH_MAX + 1];
};

static void run_unseal(struct node_job *job)
{
    mount_seal_lift_at(((struct unsealing *)job)->path);
}

static void unsealed(struct node_job *job)
{
    free(job);
}

/* Somebody else has unmounted it, and the node will not mount it again. If the seal stays, `remora umount`
 * lifts it. */
static void unseal_later(const struct node_mount *mount)
{
    if (mount->options.fd >= 0 || mount->mounts->leaving || mount->mounts->is_stopped)
        return;

    struct unsealing *unsealing = malloc(sizeof *unsealing);
    if (unsealing == NULL)
        return;

    unsealing->job = (struct node_job){.run = run_unseal, .done = unsealed};
    memcpy(unsealing->path, mount->path, sizeof unsealing->path);
    node_workers_submit(node_get_app_workers(mount->node), &unsealing->job);
}

/* While it is OPENING or LEAVING a worker is at it: what follows that sees has_ended, and finishes it. */
void mount_end_noticed(struct node_mount *mount)
{
    assert(mounts_is_on_loop(mount));
    assert(mount->state != MOUNT_GONE);
    mount->has_ended = true;
    if (mount->state == MOUNT_LIVE) {
        node_log(NODE_LOG_INFO, "unmounted", "path=\"%s\"", mount->path);
        unseal_later(mount);
        commit_last(mount);
    } else if (mount->state == MOUNT_DETACHED && mount->outlives_path && mount->asker.done == NULL) {
        /* Its programs may have written since the commit of the unmount, whose caller has chosen the timeout. */
        mount->timeout_ms = 0;
        commit_last(mount);
    }
    if (mount->state == MOUNT_LIVE || mount->state == MOUNT_DETACHED)
        finish(mount);
}

static bool has_open_files(struct node_mount *mount)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const bool has_handles = mount->handles.n > 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    return has_handles;
}

/* The kernel has refused a plain unmount, or the helper, which cannot try one, is about to be asked. */
static bool is_in_use(struct node_mount *mount)
{
    return !mountd_client_has_helper() || has_open_files(mount);
}

/* While files are open there it goes all the same, but without a path nobody can ask for their pages any
 * more. */
static void run_detach(struct node_job *job)
{
    struct node_mount *mount = mounts_of_job(job);
    if (mount->options.fd >= 0) { /* whoever mounted it unmounts it: here only the session ends */
        mount_flush_pages(mount);
        mount->code = 0;
        mount->outlives_path = mount->options.temporary && has_open_files(mount);
        return;
    }
    mount->code = mount_point_detach(mount->path, false);
    if (mount->code != REPLICA_E_BUSY) {
        /* The kernel does not count the users of a container's bind mount. */
        mount->outlives_path = mount->code == 0 && mount->options.temporary && has_open_files(mount);
        return;
    }
    mount_flush_pages(mount);
    mount->code = mount_point_detach(mount->path, true);
    mount->outlives_path = mount->code == 0 && mount->options.temporary && is_in_use(mount);
}

static void run_detach_for_good(struct node_job *job)
{
    const struct node_mount *mount = mounts_of_job(job);

    run_detach(job);
    if (mount->code == 0 && mount->options.fd < 0)
        mount_seal_lift_at(mount->path);
}

static void detached(struct node_job *job)
{
    struct node_mount *mount = mounts_of_job(job);
    assert(mount->state == MOUNT_LEAVING);
    if (mount->code != 0) {
        mount->state = MOUNT_LIVE;
        mount_remembered_note_served(mount->mounts);
        snprintf(mount->message, sizeof mount->message, "%s: could not be unmounted: %s", mount->path,
                 mount->code == REPLICA_E_UNAVAILABLE ? MOUNTD_ABSENT "; start it and try again"
                                                      : replica_error_text(mount->code));
        mounts_answer(mount, mount->code);
    } else {
        mount->state = MOUNT_DETACHED;
        if (mount->outlives_path)
            mount_state_save_detached(mount);
        else
            mount_carry_drop(mount);
        mount_follow_stop(mount);
        node_log(NODE_LOG_INFO, "unmounted", "path=\"%s\"", mount->path);
        /* Before the answer: whoever then takes the mount away has to find it dead. */
        if (ends_with_detach(mount))
            cut_off(mount);
        commit_last(mount);
    }
    if (mount->has_ended || (mount->code == 0 && ends_with_detach(mount)))
        finish(mount);
}

static void detach(struct node_mount *mount)
{
    assert(mount->state == MOUNT_LEAVING);

    /* Somebody else has unmounted it during the wait for releases. */
    if (mount->has_ended) {
        unseal_later(mount);
        mount->code = 0;
        detached(&mount->job);
        return;
    }

    /* The next node makes the mounts of a stopping one again, so their seals stay. */
    mount->job =
        (struct node_job){.run = mount->mounts->leaving ? run_detach : run_detach_for_good, .done = detached};
    node_workers_submit(node_get_app_workers(mount->node), &mount->job);
}

static void leave(struct node_mount *mount, struct mount_asker asker)
{
    assert(mounts_is_on_loop(mount));
    assert(mount->state == MOUNT_LIVE && mount->asker.done == NULL);
    mount->state = MOUNT_LEAVING;
    mount_remembered_note_served(mount->mounts);
    mount->asker = asker;
    if (!mount_shared_locks_unmount_wait(mount, detach))
        detach(mount);
}

void mount_end(struct node_mount *mount)
{
    leave(mount, (struct mount_asker){0});
}

/* Its programs are served until the new mount takes the view (take_former in begin.c). */
void mount_end_displaced(struct node_mount *mount)
{
    assert(mount->is_displaced && mount->state == MOUNT_LIVE);
    mount->state = MOUNT_DETACHED;
    mount_carry_drop(mount);
    mount_follow_stop(mount);
    if (mount->resumed_ms == 0)
        finish(mount);
}

/* device: 0 for any. */
static struct node_mount *find_at_path(const struct node_mounts *mounts, const char *path, uint64_t device)
{
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link)
        if (mounts_is_at(mount, path) && (device == 0 || mount->saved.device == device))
            return mount;
    return NULL;
}

void node_mounts_remove(struct node_mounts *mounts, const char *path, uint64_t device,
                        const struct replica_id *view, uint32_t timeout_ms, node_mount_progress_fn progress,
                        node_mount_done_fn done, void *context)
{
    struct node_mount *mount =
        path != NULL ? find_at_path(mounts, path, device) : mounts_find_view(mounts, view);
    char message[NODE_MOUNT_PATH_MAX + 128];
    if (path == NULL && mount != NULL && !mount->is_lent)
        mount = NULL; /* it has a path of its own, and the right to that is checked */
    if (mount != NULL && mount->state == MOUNT_LIVE) {
        mount->timeout_ms = timeout_ms;
        leave(mount, (struct mount_asker){.done = done, .context = context, .progress = progress});
        return;
    }
    if (path == NULL)
        path = "this view";
    snprintf(message, sizeof message,
             mount == NULL ? "%s: this node has nothing mounted there"
                           : "%s: is being mounted or unmounted; try again in a moment",
             path);
    done(context, mount == NULL ? REPLICA_E_NOTFOUND : REPLICA_E_BUSY, message);
}

/* All of them */

/* Programs with open files could go on writing into a detached mount, behind the node's last commit. That
 * does no harm if the next node resumes the mount. */
static void cut_off_detached(struct node_mounts *mounts)
{
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        const bool is_kept = mounts->keeps && mount_carry_is_due(mount);
        if (mount->state == MOUNT_DETACHED && !is_kept)
            cut_off(mount);
    }
}

static void on_left(void *context, int code, const char *message)
{
    struct node_mounts *mounts = context;
    if (code != 0)
        node_log(NODE_LOG_WARNING, "unmount", "text=\"%s\"", message);
    assert(mounts->to_leave > 0);

    if (mounts->to_leave == 1)
        cut_off_detached(mounts);
    if (--mounts->to_leave == 0)
        mounts->left(mounts->left_context);
}

/* A file that was closed before the signal must not count as being saved, or the last commit would leave it
 * out. */
void node_mounts_keep(struct node_mounts *mounts)
{
    mounts->keeps = true;
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link)
        if (mount_carry_is_due(mount) && !mount->options.read_only)
            mount_barrier_drain(mount);
}

void node_mounts_leave(struct node_mounts *mounts, void (*left)(void *context), void *context)
{
    mount_carry_resume(mounts); /* The signal may have come before the first tick. */
    mount_remembered_write(mounts);
    mounts->leaving = true;
    mounts->left = left;
    mounts->left_context = context;
    mounts->to_leave = 1; /* this function's own: none of them is the last before all have begun */
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        if (mount->state != MOUNT_LIVE || mounts->keeps)
            continue;
        mounts->to_leave++;
        leave(mount, (struct mount_asker){.done = on_left, .context = mounts});
    }
    on_left(mounts, 0, "");
}

static void on_written_back(void *context)
{
    struct node_mounts *mounts = context;
    if (--mounts->to_leave == 0 && !mounts->is_stopped)
        mounts->left(mounts->left_context);
}

void node_mounts_write_back(struct node_mounts *mounts, void (*done)(void *context), void *context)
{
    assert(mounts->keeps && mounts->to_leave == 0);
    mounts->left = done;
    mounts->left_context = context;
    mounts->to_leave = 1; /* this function's own */
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link)
        if (mount_carry_is_due(mount))
            mounts->to_leave += node_mounts_flush(mounts, &mount->origin.view, on_written_back, mounts);
    on_written_back(mounts);
}

/* A mount that is meant for the next node is never unmounted, because programs would then write beneath
 * it. */
static void leave_to_next(struct node_mount *mount, bool is_in_process)
{
    if (!(is_in_process || mount->has_holder) || !mount_carry(mount))
        node_log(NODE_LOG_ERROR, "mount",
                 "path=\"%s\" text=\"the mount cannot be kept, so calls fail until the next node mounts it "
                 "again\"",
                 mount->path);
}

/* Such a mount is LEAVING, but no worker has been told to detach it yet. */
static bool awaits_releases(const struct node_mount *mount)
{
    return mount->shared_locks != NULL && mount->shared_locks->unmount.timer != NULL && !mount->has_ended;
}

/* A node that could not start, or that stops for a fatal error, also leaves its mounts to the next one. */
void node_mounts_stop(struct node_mounts *mounts)
{
    const bool is_in_process = node_is_to_reopen(mounts->node) || !mounts->has_run;
    const bool is_followed = mounts->keeps || !mounts->leaving;
    mounts->is_stopped = true;
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        if (mount->state == MOUNT_OPENING) /* a worker may be at it; node_mounts_destroy ends it */
            continue;

        const bool must_detach = (mount->state == MOUNT_LIVE && !is_followed) || awaits_releases(mount);
        mount_follow_stop(mount);
        mount_grow_stop(mount);
        if (mount_carry_is_due(mount) && is_followed)
            leave_to_next(mount, is_in_process);
        mount_session_end(mount);
        mount_shared_revalidate_stop(mount);
        mount_shared_locks_holder_close(mount);
        if (must_detach && mount->options.fd < 0)
            (void)mount_point_detach(mount->path, true);
    }
    mount_shared_locks_holder_tick(mounts);
    mount_carry_guard_begin();
}
