#include "fs/mount/shared/shared.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/shared/shared_dentries.h"
#include "fs/mount/shared/shared_writes.h"
#include "fs/mount/snapshot/shown.h"

#include "platform/process/log.h"
#include "replica/error.h"
#include "replica/view_shared.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define POLL_MS   100   /* by which a program that reads at the end of an open file may lag */
#define REPORT_MS 10000 /* between log lines about failed refreshes, which every waiting program has */

/* Beginning */

int mount_shared_check(struct node_mount *mount)
{
    const struct replica_view *lent = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    if (lent == NULL ||
        (replica_view_info(lent)->options.flags & (REPLICA_VIEW_HELD | REPLICA_VIEW_FRAGMENT)) == 0)
        return 0;
    snprintf(mount->message, sizeof mount->message,
             "%s: the view is held, or has the rest of a failed group or conditional commit, which a "
             "shared mount would publish; commit or discard its changes first",
             mount->path);
    return REPLICA_E_REFUSED;
}

/* Failures */

void mount_shared_report(const struct node_mount *mount, struct replica_path path, int code,
                         const uint8_t *result, size_t n)
{
    char reason[MOUNT_REASON_MAX];
    if (code == 0 || code == REPLICA_E_CANCELLED)
        return;
    node_request_reason(code, result, n, reason, sizeof reason);
    if (code == REPLICA_E_INDETERMINATE)
        node_log(NODE_LOG_ERROR, "shared_outcome_unknown",
                 "path=\"%s\" file=\"%.*s\" text=\"the call fails with EIO, but may still take effect: %s\"",
                 mount->path, (int)path.size, path.text, reason);
    else
        node_log(NODE_LOG_WARNING, "shared_commit_failed", "path=\"%s\" file=\"%.*s\" error=%s text=\"%s\"",
                 mount->path, (int)path.size, path.text, replica_error_symbol(code), reason);
}

static void report_refresh(struct node_mount *mount, int code, const uint8_t *result, size_t n)
{
    char reason[MOUNT_REASON_MAX];
    if (code == REPLICA_E_CANCELLED ||
        (mount->shared.failed_ms != 0 && node_now_ms() < mount->shared.failed_ms + REPORT_MS))
        return;
    mount->shared.failed_ms = node_now_ms();
    node_request_reason(code, result, n, reason, sizeof reason);
    node_log(NODE_LOG_WARNING, "shared_refresh_failed", "path=\"%s\" error=%s text=\"%s\"", mount->path,
             replica_error_symbol(code), reason);
}

/* Refreshes */

static void on_refreshed(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct mount_shared_waiter *waiter = context;
    if (!final)
        return;
    if (code != 0)
        report_refresh(waiter->mount, code, result, n);
    else if (waiter->mount->shared.dentries != NULL)
        waiter->mount->shared.dentries->fresh_until =
            waiter->began_us + 1000ull * waiter->mount->options.cache_time_ms;
    waiter->done(waiter,
                 code == REPLICA_E_NOTFOUND ? REPLICA_E_STALE : code); /* The view is gone, not a name. */
}

void mount_shared_refresh(struct node_mount *mount, struct mount_shared_waiter *waiter)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_REFRESH, .view = mount->origin.view, .timeout_ms = mounts_read_timeout_ms(mount)};
    waiter->mount = mount;
    waiter->began_us = node_now_us();
    mount->shared.refreshed_ms = node_now_ms();
    if (mount->mounts->is_stopped)
        waiter->done(waiter, REPLICA_E_CANCELLED);
    else
        node_request(mount->node, &request, on_refreshed, waiter);
}

static void end_poll(struct mount_shared_waiter *waiter, int code)
{
    (void)code;
    mounts_let_go(waiter->mount);
    free(waiter);
}

static void begin_poll(void *context)
{
    struct mount_shared_waiter *waiter = context;
    mount_shared_refresh(waiter->mount, waiter);
}

void mount_shared_poll(struct node_mount *mount)
{
    struct mount_shared_waiter *waiter;
    if (node_now_ms() < mount->shared.refreshed_ms + POLL_MS || (waiter = malloc(sizeof *waiter)) == NULL)
        return;
    mount->shared.refreshed_ms = node_now_ms();
    *waiter = (struct mount_shared_waiter){
        .done = end_poll, .mount = mount, .job = {.post = {.call = begin_poll, .context = waiter}}};
    mounts_keep(mount);
    node_loop_post(node_get_loop(mount->node), &waiter->job.post);
}

/* Steps */

/* What the commits that a step has brought into the view mean for the inodes. */
struct news {
    struct mount_reload_visitor visitor;
    struct node_mount *mount;
    struct replica_buffer linked; /* the link objects to which other writers have given names */
};

/* Reports the names that have come or gone. */
static int read_op(void *context, const struct replica_op *op)
{
    struct news *news = context;
    const struct replica_path sub = news->mount->options.sub;
    const size_t skipped = sub.size + (sub.size > 0);

    /* The mount has shown its own changes with their times already. Its snapshot can get them later. */
    const bool is_own = replica_set_find(&news->mount->shared.own_commits, &news->visitor.commit) != NULL;
    if (!is_own)
        mount_reload_note_link(news->mount, op, &news->linked);

    if (op->target != REPLICA_TARGET_PATH || !replica_path_is_below(op->path, sub) ||
        replica_tag_is_reserved(op->path))
        return 0;
    const struct replica_path path = {op->path.text + skipped, op->path.size - skipped};
    if (!op->tombstone && !replica_stamp_is_zero(&op->base))
        return 0;
    mount_inodes_names_reloaded(&news->mount->inodes, &path, !is_own);
    return 0;
}

/* Without memory, the commit counts as another writer's, which only advances the mtime of its directories. */
static void note_own_commit(struct node_mount *mount, const struct replica_view_info *info)
{
    if (info->commit != REPLICA_COMMIT_NONE)
        (void)REPLICA_SET_ADD(&mount->shared.own_commits, struct replica_id, &info->commit_id);
}

void mount_shared_stepped(struct node_mount *mount)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    struct news news = {.visitor = {.visit = read_op, .context = &news}, .mount = mount};
    if (view == NULL)
        return;

    const struct replica_view_info *info = replica_view_info(view);
    mount_shared_writes_watch(mount->mounts);
    mount_shared_change_stepped(mount, view);
    note_own_commit(mount, info);
    if (replica_view_shared_is_tentative(view))
        return;

    replica_buffer_init(&news.linked);
    if (!mount_reload_each_op(mount, info->options.snapshot, &news.visitor))
        mount_inodes_names_reloaded(&mount->inodes, NULL, true);
    (void)mount_picture_publish(mount);
    mount_inodes_ctime_linked(&mount->inodes, &news.linked, info->options.snapshot);
    replica_buffer_close(&news.linked);

    if (info->own.n == 0) {
        replica_set_close(&mount->shared.own_commits);
        note_own_commit(mount, info);
    }
}
