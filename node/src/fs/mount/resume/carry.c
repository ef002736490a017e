/* Carries mounts from one node to the next. In between no thread answers, and programs wait.
 *
 * A mount consists of its FUSE descriptor and its journal (state.h). A *holder* in another process has copies of both from
 * the start (mountd/client.h), so a crash needs no preparation. A node that reopens its store in the same process passes
 * the same descriptors through a list instead. The next node takes a mount over in two phases:
 *
 *   restore  before it deletes unreferenced drafts, because an unlinked open file may need one
 *   resume   once it can read the view
 *
 * A mount that outlives its path (temporary.h) is carried in the same way, and stays detached.
 *
 * A mount that cannot be restored is disconnected, and wanted.c mounts its path again.
 *
 * The node avoids calls into the mounts that it serves, because it cannot always be released from them (mountd/stuck.h). */
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/life/life.h"
#include "fs/mount/locks/shared_locks.h"
#include "fs/mount/resume/requests.h"
#include "fs/mount/resume/state.h"
#include "fs/mount/snapshot/follow.h"
#include "fs/mount/snapshot/shown.h"

#include "fs/mount/shared/shared_pages.h"
#include "fs/mount/shared/shared_writes.h"
#include "fs/mountd/client.h"
#include "fs/mountd/stuck.h"
#include "platform/config/config.h"
#include "platform/process/log.h"
#include "platform/process/mount_table.h"
#include "platform/process/thread.h"
#include "replica/error.h"
#include "replica/list.h"
#include "replica/view_sub.h"

#include <assert.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define GUARD_MS         200   /* Most nodes have ended their workers by then. */
#define RESENT_WITHIN_MS 60000 /* The kernel resends before it sends anything else, so this is ample. */

struct carried {
    struct replica_link link;
    struct mountd_held held;
    bool has_holder;
};

static struct replica_list carried; /* between two nodes of this process; main thread only */

/* Handing over */

bool mount_carry_is_due(const struct node_mount *mount)
{
    return mount->state == MOUNT_LIVE || (mount->state == MOUNT_DETACHED && mount->outlives_path);
}

void mount_carry_hold(struct node_mount *mount)
{
    const int *journal = mount->inodes.journal.fds;
    const struct mountd_held held = {.id = mount->origin.view,
                                     .fuse = fuse_session_fd(mount->session),
                                     .state = {journal[0], journal[1]},
                                     .state_n = MOUNT_JOURNAL_FILES};
    const int rv = mountd_client_hold(&held);
    atomic_store(&mount->has_holder, rv == 0);
    if (rv != 0)
        node_log(NODE_LOG_WARNING, "mount",
                 "path=\"%s\" error=%s text=\"no other process holds this mount, so a restart of the node "
                 "will disconnect it\"",
                 mount->path, replica_error_symbol(rv));
}

void mount_carry_drop(struct node_mount *mount)
{
    if (atomic_exchange(&mount->has_holder, false))
        mountd_client_drop(&mount->origin.view);
}

static int pause_session(struct node_mount *mount)
{
    const uint64_t drained = mount_shared_pages_begin_pause(mount);
    const int rv = mount_session_pause(mount);
    if (rv == 0)
        mount_shared_pages_end_pause(mount, drained);
    return rv;
}

bool mount_carry(struct node_mount *mount)
{
    struct carried *next = mount_carry_is_due(mount) ? calloc(1, sizeof *next) : NULL;
    const int fuse = next == NULL ? -1 : fcntl(fuse_session_fd(mount->session), F_DUPFD_CLOEXEC, 0);
    assert(mounts_is_on_loop(mount));
    if (fuse < 0 || pause_session(mount) != 0 || mount_state_seal(mount, next->held.state) != 0) {
        if (fuse >= 0)
            close(fuse);
        free(next);
        return false;
    }
    mount_handles_disown(mount);
    next->held.id = mount->origin.view;
    next->held.fuse = fuse;
    next->held.state_n = MOUNT_JOURNAL_FILES;
    next->has_holder = atomic_exchange(&mount->has_holder, false);
    replica_list_prepend(&carried, &next->link);
    return true;
}

/* The list of carried mounts does not change while this thread runs. */
static struct {
    int stop; /* an eventfd; -1: there is no thread */
    pthread_t thread;
} guard = {.stop = -1};

static void *run_guard(void *context)
{
    struct pollfd stop = {.fd = guard.stop, .events = POLLIN};
    while (poll(&stop, 1, GUARD_MS) != 1)
        REPLICA_LIST_EACH (struct carried, mount, &carried, link)
            mountd_stuck_release(mount->held.fuse, mount->held.state[0], getpid());
    return context;
}

void mount_carry_guard_begin(void)
{
    guard.stop = carried.n == 0 ? -1 : eventfd(0, EFD_CLOEXEC);
    if (guard.stop < 0 || node_thread_start("mount-guard", run_guard, NULL, &guard.thread) == 0)
        return;
    close(guard.stop);
    guard.stop = -1;
}

void mount_carry_guard_end(void)
{
    if (guard.stop < 0)
        return;
    (void)eventfd_write(guard.stop, 1);
    pthread_join(guard.thread, NULL);
    close(guard.stop);
    guard.stop = -1;
}

/* Restoring */

static const char *reason_of(int code)
{
    switch (code) {
    case REPLICA_E_MISMATCH:
        return "an incompatible version of Remora saved its state";
    case REPLICA_E_NOTFOUND:
        return "it is no longer at its path, or its view is gone";
    case REPLICA_E_STALE:
        return "its --mount setting has changed";
    case REPLICA_E_UNAVAILABLE:
        return "its volume was not readable within --mount-timeout";
    default:
        return replica_error_text(code);
    }
}

static void log_disconnected(const char *path, int code)
{
    node_log(NODE_LOG_ERROR, "mount",
             "path=\"%s\" error=%s text=\"the mount cannot be resumed (%s), so programs must open their "
             "files again\"",
             path, replica_error_symbol(code), reason_of(code));
}

static struct node_mount *add_for_view(struct node_mounts *mounts, const struct replica_id *id)
{
    const struct replica_view *view = replica_view_find(mounts_views(mounts), id);
    const struct replica_view_options *options = view == NULL ? NULL : &replica_view_info(view)->options;
    struct node_mount *mount;
    if (options == NULL)
        return NULL;

    struct node_mount_request request = {
        .path = "", .volume = options->volume, .options = MOUNT_OPTIONS_DEFAULT};
    request.options.sub = replica_view_sub_shown(options);
    request.options.version = options->version;

    mount = mounts_add_new(mounts, &request);
    if (mount != NULL)
        mounts_set_view(mount, id);
    return mount;
}

/* Errors: CANCELLED (it was unmounted, or the last node died before the session began), NOTFOUND, STALE. */
static int check_wanted(const struct node_mount *mount, int fuse)
{
    const uint64_t setting = mount->setting;
    struct pollfd connection = {.fd = fuse};
    if (mount->saved.init.header.opcode != FUSE_INIT || poll(&connection, 1, 0) != 0)
        return REPLICA_E_CANCELLED;
    if (mount->is_displaced && setting != 0) /* The setting asks for a mount at its path. */
        return REPLICA_E_NOTFOUND;
    return setting == 0 || mount_wanted_has_setting(mount->mounts->wanted, setting) ? 0 : REPLICA_E_STALE;
}

/* Takes the journal's descriptors, and the FUSE descriptor if it returns a mount. */
static struct node_mount *restore_held(struct node_mounts *mounts, const struct mount_table *table,
                                       const struct mountd_held *held)
{
    struct node_mount *mount = held->state_n == MOUNT_JOURNAL_FILES ? add_for_view(mounts, &held->id) : NULL;
    int rv;
    if (mount == NULL) {
        for (size_t i = 0; i < held->state_n; i++)
            close(held->state[i]);
        return NULL;
    }
    rv = mount_state_restore(mount, held->state, mounts->ticket);
    if (!mount->saved.is_foreign && !mount->outlives_path)
        mount->is_displaced = mount_table_find_path(table, mount->path) == NULL;
    if (rv == 0)
        rv = check_wanted(mount, held->fuse);
    if (rv == 0)
        rv = mount_session_adopt(mount, held->fuse);
    if (rv == 0)
        return mount;
    if (rv != REPLICA_E_CANCELLED)
        log_disconnected(mount->path, rv);
    mounts_unlist(mount);
    return NULL;
}

static void take_over(struct node_mounts *mounts, const struct mount_table *table,
                      const struct mountd_held *held, bool has_holder)
{
    struct node_mount *mount = restore_held(mounts, table, held);
    if (mount == NULL) {
        close(held->fuse);
        if (has_holder)
            mountd_client_drop(&held->id);
        return;
    }
    if (mount->saved.is_foreign || mount->is_displaced) /* The node must leave its path alone. */
        mount->options.fd = held->fuse;
    mount->state = mount->outlives_path ? MOUNT_DETACHED : MOUNT_LIVE;
    mount->is_again = mount->is_restored = true;
    mount->has_holder = has_holder;
    mount_refused_restore(mount);
    mount_shared_writes_watch(mounts);
}

void mount_carry_restore(struct node_mounts *mounts)
{
    struct mountd_held held;
    struct mount_table table;

    (void)mount_table_read(0, &table);
    REPLICA_LIST_EACH (struct carried, taken, &carried, link) {
        replica_list_remove(&carried, &taken->link);
        take_over(mounts, &table, &taken->held, taken->has_holder);
        free(taken);
    }
    while (mountd_client_take(&held))
        take_over(mounts, &table, &held, true);
    mount_table_close(&table);

    mount_remembered_note_served(mounts);
}

/* Resuming */

/* The last node may have died during an invalidation, and a failed store may have lost what was not synced. So the kernel's
 * cache is compared with the view, in the background. A shared mount has no such cache, and its view may have a rename that the
 * inodes follow only when the kernel repeats the call. */
static int resume_mount(struct node_mount *mount)
{
    struct replica_buffer former_anchors = {0};
    int rv = mount_picture_publish(mount);
    if (rv != 0)
        return rv;
    mount->resumed_ms = node_now_ms();
    mounts_count_space(mount);
    mount_anchor_update(mount, &former_anchors);
    mount_cache_begin_change(mount);
    mount_handles_reopen(mount);
    if (mount->options.shared)
        rv = mount_shared_writes_resume(mount);
    if (!mount->options.shared)
        mount_stale_find(mount, false);
    node_log(NODE_LOG_INFO, "mount_resumed", "path=\"%s\" volume=%s inodes=%zu handles=%zu", mount->path,
             mount->volume_name, mount->inodes.n, (size_t)mount->handles.n);
    if (!mount->options.shared && mount_reload_is_needed(mount))
        node_log(NODE_LOG_WARNING, "mount",
                 "path=\"%s\" text=\"its snapshot was lost with damaged metadata, so calls fail with EIO "
                 "until `remora reload`; its changes are kept\"",
                 mount->path);
    mount_shared_locks_holder_open(mount);
    if (rv == 0)
        rv = mount_session_resume(mount);
    mount_cache_end_change(mount, mount->options.shared ? &(struct replica_buffer){0} : NULL);
    mount_follow_wake(mount);
    return rv;
}

/* While the map is being rebuilt, the view lacks files that programs have open. Errors: UNAVAILABLE (for too long). */
static int wait_for_map(struct node_mount *mount)
{
    if (mount->resume_by_ms == 0) {
        mount->resume_by_ms = node_now_ms() + 1000ull * node_get_config(mount->node)->mount_timeout_s;
        node_log(NODE_LOG_WARNING, "mount",
                 "path=\"%s\" text=\"calls wait until the metadata of the volume is rebuilt\"", mount->path);
    }
    return node_now_ms() < mount->resume_by_ms ? 0 : REPLICA_E_UNAVAILABLE;
}

void mount_carry_resume(struct node_mounts *mounts)
{
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        int rv;
        if (mount->resumed_ms != 0 && node_now_ms() > mount->resumed_ms + RESENT_WITHIN_MS)
            mount_requests_expire(mount);
        if (!mount_carry_is_due(mount) || mount->picture != NULL)
            continue;

        /* A detached mount has stopped following, so no reload would come. */
        const bool follows = mount->state == MOUNT_LIVE && mount->options.follow != NODE_MOUNT_FOLLOW_OFF;
        const bool awaits_reload = follows && !mount->follow.is_held && mount->follow.problem[0] == '\0' &&
                                   mount_reload_is_needed(mount);
        if (awaits_reload)
            mount_follow_wake(mount);
        rv = awaits_reload || gossip_peer_behind(node_get_peer(mounts->node), &mount->origin.volume) > 0
                 ? wait_for_map(mount)
                 : resume_mount(mount);
        if (rv == 0)
            continue;
        log_disconnected(mount->path, rv);
        mount_session_end(mount);
        mounts_unlist(mount);
        mount_remembered_note_served(mounts);
    }
}
