/* Merges appends. *Our* file is its base and a tail, and *their* version has replaced that base. The merged file is their
 * version and our tail:
 *
 *   begin ──▸ their version gets an unnamed draft ──▸ a worker copies the tail ──▸ an edit copies the rest, and names the draft
 *
 * Programs go on appending until the edit, which replaces our change in one step. A failure or a crash before that loses nothing.
 *
 * Written ranges are merged in the same way, but they keep their offsets. Each is compared with what the other side has
 * changed there (shared_diff.h). */
#include "fs/files/file_source.h"
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/edits/tracker.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/shared/shared_pages.h"
#include "fs/mount/shared/shared_ranges.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/view_select.h"
#include "replica/view_shared.h"

#include <stdlib.h>

#define BUFFER_SIZE (256u << 10)
#define FETCHES_MAX 16 /* for one buffer, which needs up to four */

struct merge {
    struct node_job job;
    struct mount_shared_waiter *waiter;
    struct mount_tracker tracker; /* of our file */
    struct node_file_tracker nameless;
    struct node_file_beginning beginning;
    struct node_file *ours;   /* borrowed from the inode, which is kept open */
    struct node_file *merged; /* NULL: the tail is empty. */
    struct replica_view_base base;
    struct replica_version theirs;
    uint64_t copied;                   /* bytes of the tail, or of the current range */
    struct mount_shared_ranges ranges; /* None: there is a tail instead. */
    size_t ranges_copied, range_begun;
    struct mount_shared_diff diff;     /* from the base to their version */
    struct node_file_fetching missing; /* of these two */
    unsigned fetches;
    bool overlaps;
    int code;
    struct replica_path path;
    char text[REPLICA_PATH_MAX + 1];
};

static void end_merge(struct merge *merge, int code)
{
    struct mount_shared_waiter *waiter = merge->waiter;
    if (merge->merged != NULL)
        node_files_release(&merge->merged);
    if (merge->ours != NULL)
        mount_file_close(waiter->mount, waiter->inode, false);
    mount_shared_diff_close(&merge->diff);
    replica_version_close(&merge->theirs);
    free(merge->ranges.items);
    free(merge);
    waiter->done(waiter, code);
}

static uint64_t size_of(struct node_file *file)
{
    struct node_file_times times;
    node_files_look(file, &times);
    return times.size;
}

/* Errors: MISMATCH (they are not both files, or the base is gone), AGAIN (there is nothing to merge now). */
static int find_versions(struct merge *merge, struct replica_view *view, struct replica_view_base *base,
                         struct replica_version *theirs)
{
    int rv = mount_lookup_locate(merge->waiter->mount, merge->waiter->inode, NULL, merge->text, &merge->path);
    if (rv == 0)
        rv = replica_view_select_base(view, merge->path, base);
    if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_STALE || rv == REPLICA_E_BUSY)
        return REPLICA_E_AGAIN;
    if (rv == 0)
        rv = replica_view_shared_lookup_committed(view, merge->path, theirs);
    if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR ||
        (rv == 0 && (base->entry.kind != REPLICA_KIND_FILE || theirs->entry.kind != REPLICA_KIND_FILE)))
        return REPLICA_E_MISMATCH;
    return rv;
}

/* Copying */

/* Copies the tail up to its present end. */
static int copy_tail(struct merge *merge)
{
    const uint64_t from = merge->base.entry.size, to = merge->theirs.entry.size, end = size_of(merge->ours);
    char *buffer = malloc(BUFFER_SIZE);
    size_t n = 1;
    int rv = buffer == NULL ? REPLICA_E_NOMEM : 0;
    while (rv == 0 && n > 0 && from + merge->copied < end) {
        rv = node_file_read(merge->ours, buffer, BUFFER_SIZE, from + merge->copied, &n);
        if (rv == 0)
            rv = node_file_write(merge->merged, buffer, n, to + merge->copied);
        merge->copied += rv == 0 ? n : 0;
    }
    free(buffer);
    return rv;
}

static int write_piece(struct merge *merge, struct mount_shared_bytes *piece)
{
    piece->overlaps = merge->overlaps;
    int rv = mount_shared_diff_apply(&merge->diff, piece, &merge->missing);
    if (rv == 0)
        rv = node_file_write(merge->merged, piece->data, piece->n, piece->offset);
    if (rv != 0)
        return rv;
    merge->overlaps = piece->overlaps;
    merge->copied += piece->n;
    merge->fetches = 0;
    return 0;
}

/* A change that has not been made yet may lie beyond the end of our file. */
static int copy_range(struct merge *merge, const struct mount_shared_range *range, char *buffer)
{
    const uint64_t size = size_of(merge->ours), end = range->end < size ? range->end : size;
    size_t n = 1;
    int rv = 0;
    if (range->offset == range->end && size_of(merge->merged) < end)
        return node_file_truncate(merge->merged, end);
    for (uint64_t at = range->offset + merge->copied; rv == 0 && n > 0 && at < end; at += n) {
        rv = node_file_read(merge->ours, buffer, end - at < BUFFER_SIZE ? (size_t)(end - at) : BUFFER_SIZE,
                            at, &n);
        if (rv == 0 && n > 0)
            rv = write_piece(merge, &(struct mount_shared_bytes){
                                        .data = buffer, .n = n, .offset = at, .is_mapped = range->is_mapped});
    }
    if (rv == 0)
        merge->copied = 0;
    return rv;
}

/* Copies the ranges that may have changed after `since`. It continues at the one that has failed. */
static int copy_ranges(struct merge *merge, uint64_t since)
{
    char *buffer = malloc(BUFFER_SIZE);
    int rv = buffer == NULL ? REPLICA_E_NOMEM : 0;
    while (rv == 0 && merge->ranges_copied < merge->ranges.n) {
        const struct mount_shared_range *range = &merge->ranges.items[merge->ranges_copied];
        if (range->changed > since || range->state == RANGE_WRITING)
            rv = copy_range(merge, range, buffer);
        merge->ranges_copied += rv == 0;
    }
    free(buffer);
    return rv;
}

/* Our file is paused. Errors: AGAIN (it has had a write of another kind). */
static int copy_rest(struct merge *merge)
{
    const uint64_t since = merge->ranges.changes;
    if (merge->ranges.n == 0)
        return copy_tail(merge);
    const int rv = mount_shared_files_copy_ranges(merge->waiter->mount, merge->waiter->inode, &merge->ranges);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? REPLICA_E_AGAIN : rv;
    merge->ranges_copied = 0;
    return copy_ranges(merge, since);
}

/* The edit */

static bool is_overwritten(const struct merge *merge)
{
    bool overwritten;
    pthread_mutex_lock(&merge->waiter->mount->inodes.lock);
    overwritten = merge->waiter->inode->is_overwritten;
    pthread_mutex_unlock(&merge->waiter->mount->inodes.lock);
    return overwritten;
}

/* Attributes that were set here since the base stay. */
static int keep_attributes(const struct merge *merge, struct replica_view *view, struct replica_entry *entry)
{
    const struct replica_entry *base = &merge->base.entry;
    struct replica_version ours = {0};
    const int rv = replica_view_lookup(view, merge->path, &ours);
    entry->mode = ours.entry.mode != base->mode ? ours.entry.mode : entry->mode;
    entry->uid = ours.entry.uid != base->uid ? ours.entry.uid : entry->uid;
    entry->gid = ours.entry.gid != base->gid ? ours.entry.gid : entry->gid;
    replica_version_close(&ours);
    return rv;
}

static int name_merged(struct merge *merge, struct replica_view *view, struct replica_kv_batch *log)
{
    struct node_file_tracker *tracker = &merge->tracker.base;
    struct replica_entry *entry = &merge->theirs.entry;
    struct replica_buffer xattrs = {0};
    uint8_t unused[REPLICA_INLINE_MAX];
    tracker->amend(tracker, merge->path, &merge->theirs, &xattrs);
    node_file_source_get(merge->merged, unused, &entry->blob);
    node_files_refresh(node_get_files(merge->waiter->mount->node), entry);
    int rv = keep_attributes(merge, view, entry);
    if (rv == 0)
        rv = replica_view_shared_revert(view, merge->path, log);
    if (rv == 0)
        rv = replica_view_write(view, merge->path, entry, log);
    if (rv == 0) {
        tracker->named(tracker, entry->blob.draft);
        node_file_take_over(merge->ours, merge->merged, view);
    }
    replica_buffer_close(&xattrs);
    return rv;
}

/* The kernel's pages lack the bytes of their version from here on. */
static int switch_to_merged(struct merge *merge, struct replica_view *view, struct replica_kv_batch *log)
{
    struct node_mount *mount = merge->waiter->mount;
    struct mount_switch *next = mount_shared_pages_begin_switch(mount, merge->waiter->inode);
    if (next == NULL)
        return REPLICA_E_NOMEM;
    const int rv = name_merged(merge, view, log);
    mount_shared_pages_end_switch(mount, merge->waiter->inode, next, rv == 0 ? &merge->diff : NULL);
    if (rv == 0 && merge->overlaps)
        mount_shared_files_note_overlap(mount, merge->waiter->inode);
    return rv;
}

/* AGAIN would repeat the edit, so BUSY stands for it. */
static int run_edit(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct merge *merge = context;
    struct replica_version theirs = {0};
    struct replica_view_base base = {0};
    int rv = find_versions(merge, view, &base, &theirs);
    node_file_pause(merge->ours);
    if (rv == 0 &&
        (replica_stamp_compare(&theirs.stamp, &merge->theirs.stamp) != 0 ||
         base.entry.size != merge->base.entry.size || (merge->ranges.n == 0 && is_overwritten(merge)) ||
         (merge->merged == NULL && size_of(merge->ours) != base.entry.size)))
        rv = REPLICA_E_AGAIN;
    if (rv == 0 && merge->merged == NULL)
        rv = replica_view_shared_revert(view, merge->path, log);
    else if (rv == 0 && (rv = copy_rest(merge)) == 0)
        rv = switch_to_merged(merge, view, log);
    replica_version_close(&theirs);
    return rv == REPLICA_E_AGAIN ? REPLICA_E_BUSY : rv;
}

static void on_edited(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct merge *merge = context;
    struct node_mount *mount = merge->waiter->mount;
    (void)result;
    (void)n;
    if (!final)
        return;
    if (code == 0) {
        (void)mount_shared_files_catch_up(mount, merge->waiter->inode);
        mount_handles_update_source(mount, merge->waiter->inode);
        mount_pages_drop(mount, merge->waiter->inode);
    }
    end_merge(merge, code == REPLICA_E_BUSY ? REPLICA_E_AGAIN : code);
}

static void request_edit(struct merge *merge, int code)
{
    struct node_mount *mount = merge->waiter->mount;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_VIEW_EDIT, .view = mount->origin.view, .edit = run_edit, .context = merge};
    if (code != 0 || mount->mounts->is_stopped)
        end_merge(merge, code != 0 ? code : REPLICA_E_CANCELLED);
    else
        node_request(mount->node, &request, on_edited, merge);
}

/* Before the edit */

static void run_copy(struct node_job *job)
{
    struct merge *merge = (struct merge *)job;
    merge->code = merge->ranges.n > 0 ? copy_ranges(merge, 0) : copy_tail(merge);
}

/* The draft may need bytes of their version before it takes a range. */
static void begin_range(struct merge *merge)
{
    const struct mount_shared_range *range = &merge->ranges.items[merge->ranges_copied];
    merge->range_begun = merge->ranges_copied;
    merge->beginning.offset = range->offset;
    merge->beginning.n = range->end - range->offset;
    node_file_begin(&merge->beginning);
}

static void begin_copy(struct merge *merge, int code);

static void on_missing_fetched(struct node_file_fetching *fetching, int code)
{
    fetching->file = NULL;
    begin_copy(fetching->context, code == REPLICA_E_ABSENT ? REPLICA_E_MISMATCH : code);
}

static void fetch_missing(struct merge *merge)
{
    merge->missing.timeout_ms = mounts_read_timeout_ms(merge->waiter->mount);
    merge->missing.done = on_missing_fetched;
    merge->missing.context = merge;
    if (merge->fetches++ < FETCHES_MAX)
        node_file_fetch(&merge->missing);
    else
        end_merge(merge, REPLICA_E_NOSPACE); /* The cache evicts the bytes before they are read. */
}

static void on_copied(struct node_job *job)
{
    struct merge *merge = (struct merge *)job;
    if (merge->missing.file != NULL && !merge->waiter->mount->mounts->is_stopped)
        fetch_missing(merge);
    else if (merge->code == REPLICA_E_AGAIN && merge->ranges_copied > merge->range_begun &&
             !merge->waiter->mount->mounts->is_stopped)
        begin_range(merge);
    else
        request_edit(merge, merge->code);
}

static void begin_copy(struct merge *merge, int code)
{
    struct node_workers *workers = node_get_workers(merge->waiter->mount->node);
    merge->job = (struct node_job){.run = run_copy, .done = on_copied};
    if (code != 0 || workers == NULL)
        end_merge(merge, code != 0 ? code : REPLICA_E_CANCELLED);
    else
        node_workers_submit(workers, &merge->job);
}

static void on_draft(struct node_file_beginning *beginning, int code)
{
    begin_copy(beginning->context, code);
}

static int locate_nowhere(struct node_file_tracker *tracker, char *ret_text, struct replica_path *ret_path)
{
    (void)tracker;
    *ret_path = (struct replica_path){strcpy(ret_text, ""), 0};
    return REPLICA_E_NOTFOUND;
}

static int begin_draft(struct merge *merge)
{
    struct node_mount *mount = merge->waiter->mount;
    struct node_files *files = node_get_files(mount->node);
    merge->base.entry.blob.data = merge->base.bytes;
    int rv = node_files_open(files, &mount->origin, &merge->base.entry, &merge->diff.before);
    if (rv == 0)
        rv = node_files_open(files, &mount->origin, &merge->theirs.entry, &merge->diff.after);
    if (rv == 0)
        rv = node_files_clone(merge->diff.after, &merge->merged);
    if (rv != 0)
        return rv;
    merge->nameless = (struct node_file_tracker){.locate = locate_nowhere};
    merge->beginning = (struct node_file_beginning){.file = merge->merged,
                                                    .tracker = &merge->nameless,
                                                    .keep = UINT64_MAX,
                                                    .offset = merge->theirs.entry.size,
                                                    .n = size_of(merge->ours) - merge->base.entry.size,
                                                    .timeout_ms = mounts_read_timeout_ms(mount),
                                                    .done = on_draft,
                                                    .context = merge};
    if (merge->ranges.n > 0)
        begin_range(merge);
    else
        node_file_begin(&merge->beginning);
    return 0;
}

static int begin_merge(struct merge *merge, struct node_mount *mount, struct mount_inode *inode)
{
    struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    int rv = view == NULL || mount->mounts->is_stopped
                 ? REPLICA_E_CANCELLED
                 : find_versions(merge, view, &merge->base, &merge->theirs);
    if (rv == 0)
        rv = mount_file_open(mount, inode, false);
    if (rv != 0)
        return rv;
    merge->ours = inode->file;
    mount_tracker_init(&merge->tracker, mount, inode);
    if (size_of(merge->ours) < merge->base.entry.size)
        return REPLICA_E_MISMATCH;
    if ((rv = mount_shared_files_copy_ranges(mount, inode, &merge->ranges)) == REPLICA_E_NOMEM)
        return rv;
    if (merge->ranges.n > 0 || size_of(merge->ours) > merge->base.entry.size)
        return begin_draft(merge);
    request_edit(merge, 0);
    return 0;
}

void mount_shared_append_merge(struct node_mount *mount, struct mount_inode *inode,
                               struct mount_shared_waiter *waiter)
{
    struct merge *merge = calloc(1, sizeof *merge);
    int rv;
    if (merge == NULL) {
        waiter->done(waiter, REPLICA_E_NOMEM);
        return;
    }
    waiter->mount = mount;
    waiter->inode = inode;
    merge->waiter = waiter;
    rv = begin_merge(merge, mount, inode);
    if (rv != 0)
        end_merge(merge, rv);
}
