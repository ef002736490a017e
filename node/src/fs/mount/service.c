/* The hooks through which the shell reaches the mounts. */
#include "daemon/shell/node_service.h"
#include "fs/mount/edits/holds.h"
#include "fs/mount/edits/writers.h"
#include "fs/mount/kernel/repair.h"
#include "fs/mount/life/leftover.h"
#include "fs/mount/life/life.h"
#include "fs/mount/mount.h"
#include "fs/mount/shared/shared_rest.h"

static void on_before_write(void *mounts, struct replica_kv_batch *log)
{
    node_mounts_stamp(mounts, log);
}

static void on_after_write(void *mounts, const struct replica_kv_batch *log)
{
    node_mounts_stepped(mounts, log);
    if (log == NULL)
        return;

    mount_holds_report(mounts);
    mount_leftover_report(mounts);
}

static uint32_t on_take_writer(void *mounts, const struct replica_id *view, uint32_t fallback)
{
    return node_mounts_take_writer(mounts, view, fallback);
}

static bool on_flush(void *mounts, const struct replica_id *view, void (*done)(void *context), void *context)
{
    return node_mounts_flush(mounts, view, done, context);
}

static bool on_merges_files(void *mounts, const struct replica_id *view)
{
    return mount_shared_rest_find(mounts, view) != NULL;
}

static void on_commit_rest(void *mounts, const struct replica_id *view, bool spares_saves,
                           void (*done)(void *context, int code), void *context)
{
    mount_shared_rest_commit(mounts, view, spares_saves, done, context);
}

static void on_committed(void *mounts, const struct replica_id *view, const uint8_t *result, size_t n)
{
    (void)result;
    (void)n;
    node_mounts_note_published(mounts, view);
}

static bool on_take_reload(void *mounts, const struct gossip_peer_request *request)
{
    return node_mounts_reload(mounts, request);
}

static void on_list_open_drafts(void *mounts, struct replica_buffer *numbers)
{
    node_mounts_list_drafts(mounts, numbers);
}

static void on_settled(void *mounts, const struct replica_id *view, uint64_t draft,
                       const struct replica_blob *blob, const int64_t *mtime_ns)
{
    node_mounts_settled(mounts, view, draft, blob, mtime_ns);
}

static void on_damaged(void *mounts, const struct replica_content_id *contents, size_t n)
{
    mount_repair_note_damage(mounts, contents, n);
}

/* A job has no open file between two saves, so a mount counts even if it seems idle. */
static bool on_is_in_use(void *self)
{
    const struct node_mounts *mounts = self;

    REPLICA_LIST_EACH (const struct node_mount, mount, &mounts->all, link)
        if (mount_options_publishes(&mount->options))
            return true;
    return false;
}

static void on_drain(void *mounts, bool keeps, void (*done)(void *context), void *context)
{
    if (keeps)
        node_mounts_keep(mounts);
    node_mounts_leave(mounts, done, context);
}

static bool on_keeps_view(void *mounts, const struct replica_id *view)
{
    const struct node_mount *mount = mounts_find_view(mounts, view);

    return node_mounts_path(mounts, view) != NULL || (mount != NULL && mount->outlives_path);
}

static bool on_defers_commit(void *mounts, const struct replica_id *view)
{
    return node_mounts_defer(mounts, view);
}

static void on_write_back(void *mounts, void (*done)(void *context), void *context)
{
    node_mounts_write_back(mounts, done, context);
}

static void on_write_metrics(void *mounts, struct replica_buffer *page)
{
    struct replica_views *views = mounts_views(mounts);
    uint64_t n = 0;
    for (size_t i = 0; views != NULL && i < replica_view_table_count(views); i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        n += !mounts_view_is_idle(info) && mount_stored_path(info->options.label) != NULL &&
             node_mounts_path(mounts, &info->options.id) == NULL;
    }
    node_metrics_gauge(page, "remora_unmounted_uncommitted_views",
                       "Mounts that have ended, and whose changes exist only on this node.", n);
    node_metrics_counter(page, "remora_leftovers_set_aside_total",
                         "Times that the changes of a mount that had ended were moved to lost+found.",
                         ((const struct node_mounts *)mounts)->asides);
}

const struct node_service NODE_MOUNTS_SERVICE = {
    .write_metrics = on_write_metrics,
    .before_write = on_before_write,
    .after_write = on_after_write,
    .take_writer = on_take_writer,
    .flush = on_flush,
    .merges_files = on_merges_files,
    .commit_rest = on_commit_rest,
    .committed = on_committed,
    .take_reload = on_take_reload,
    .list_open_drafts = on_list_open_drafts,
    .settled = on_settled,
    .damaged = on_damaged,
    .is_in_use = on_is_in_use,
    .drain = on_drain,
    .keeps_view = on_keeps_view,
    .defers_commit = on_defers_commit,
    .write_back = on_write_back,
};

struct node_mounts *node_get_mounts(struct node *node)
{
    return node_service_find(node, &NODE_MOUNTS_SERVICE);
}
