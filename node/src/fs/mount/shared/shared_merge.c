/* Carries out the plan (replica/writes.h) that merges *our* writes with *their* version, which has replaced our base:
 *
 *   begin ──▸ their version gets an unnamed draft ──▸ a worker runs the steps ──▸ an edit runs the rest, and names the draft
 *
 * Programs go on writing until the edit, which replaces our change in one step. A failure or a crash before that loses nothing.
 * Written ranges are compared with what the other side has changed there (shared_diff.h). */
#include "fs/files/file_source.h"
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/edits/tracker.h"
#include "fs/mount/resume/state.h"
#include "fs/mount/shared/shared_files.h"
#include "fs/mount/shared/shared_pages.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/identity.h"
#include "replica/merkle.h"
#include "replica/view_select.h"
#include "replica/view_shared.h"

#include <stdlib.h>

#define FETCHES_MAX 16 /* for one chunk, which needs up to five */

struct merge {
    struct node_job job;
    struct mount_unpublished *file;
    struct mount_tracker tracker; /* of our file */
    struct node_file_tracker nameless;
    struct node_file_beginning beginning;
    struct node_file *ours;   /* borrowed from the inode, which is kept open */
    struct node_file *merged; /* NULL: the plan has no steps. */
    struct replica_view_base base;
    struct replica_version theirs;
    struct replica_writes_plan plan;
    size_t steps_done;
    uint64_t copied;               /* bytes of the next step */
    struct mount_shared_diff diff; /* from the base to their version */
    bool lacks_base;
    struct node_file_fetching missing; /* what the next step must read */
    unsigned fetches;
    bool overlaps;
    int code;
    struct replica_path path;
    char text[REPLICA_PATH_MAX + 1];
};

static void end_merge(struct merge *merge, int code)
{
    struct mount_unpublished *file = merge->file;
    if (merge->merged != NULL)
        node_files_release(&merge->merged);
    if (merge->ours != NULL)
        mount_file_close(file->mount, file->inode, false);
    mount_shared_diff_close(&merge->diff);
    replica_version_close(&merge->theirs);
    replica_writes_plan_close(&merge->plan);
    free(merge);
    file->merge.done(&file->merge, code);
}

static uint64_t size_of(struct node_file *file)
{
    struct node_file_times times;
    node_files_look(file, &times);
    return times.size;
}

/* Errors: MISMATCH (their version is no file), AGAIN (there is nothing to merge now). */
static int find_versions(struct merge *merge, struct replica_view *view, struct replica_view_base *base,
                         struct replica_version *theirs)
{
    int rv = mount_lookup_locate(merge->file->mount, merge->file->inode, NULL, merge->text, &merge->path);
    if (rv == 0)
        rv = replica_view_select_base(view, merge->path, base);
    if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_STALE || rv == REPLICA_E_BUSY)
        return REPLICA_E_AGAIN;
    if (rv == 0)
        rv = replica_view_shared_lookup_committed(view, merge->path, theirs);
    if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR ||
        (rv == 0 && theirs->entry.kind != REPLICA_KIND_FILE))
        return REPLICA_E_MISMATCH;
    return rv;
}

/* Steps. After AGAIN, either `missing` must be fetched, or the draft needs the range of `beginning`. */

/* After a truncation, their changes are what the first steps have left of their version. */
static int compare_piece(struct merge *merge, struct mount_shared_bytes *piece)
{
    struct mount_shared_diff diff = merge->diff;
    if (merge->lacks_base)
        return piece->is_mapped ? REPLICA_E_MISMATCH : 0;
    if (merge->plan.cut < merge->base.entry.size) {
        diff.removed = merge->base.entry.size - merge->plan.cut;
        diff.after = merge->merged;
    }
    return mount_shared_diff_apply(&diff, piece, &merge->missing);
}

/* Copies the step's next bytes, up to the end of a chunk. Our file is shorter only if a truncation is about to follow. */
static int copy_piece(struct merge *merge, const struct replica_write *step, char *buffer)
{
    struct node_file *from = step->kind == REPLICA_WRITE_THEIRS ? merge->diff.after : merge->ours;
    const uint64_t at = step->offset + merge->copied, source = step->source + merge->copied;
    const uint64_t room = REPLICA_CHUNK_SIZE - at % REPLICA_CHUNK_SIZE;
    const size_t n = (size_t)(step->end - at < room ? step->end - at : room);
    struct mount_shared_bytes piece = {.data = buffer,
                                       .offset = at,
                                       .is_mapped = step->kind == REPLICA_WRITE_MAPPED,
                                       .overlaps = merge->overlaps};
    merge->beginning.offset = at;
    merge->beginning.n = n;
    int rv = node_file_read(from, buffer, n, source, &piece.n);
    if (rv == REPLICA_E_AGAIN)
        merge->missing =
            (struct node_file_fetching){.file = from, .offset = source, .n = n, .is_exact = true};
    if (rv == 0 && (step->kind == REPLICA_WRITE_DATA || piece.is_mapped))
        rv = compare_piece(merge, &piece);
    if (rv == 0 && piece.n > 0)
        rv = node_file_write(merge->merged, buffer, piece.n, at);
    if (rv != 0)
        return rv;
    merge->overlaps = piece.overlaps;
    merge->copied += n;
    merge->fetches = 0;
    return 0;
}

static int run_step(struct merge *merge, const struct replica_write *step, char *buffer)
{
    struct node_file_times times;
    int rv = 0;
    merge->beginning.offset = step->offset;
    merge->beginning.n = step->end - step->offset;
    switch (step->kind) {
    case REPLICA_WRITE_ZERO:
        return node_file_punch(merge->merged, step->offset, step->end - step->offset);
    case REPLICA_WRITE_EXTEND:
        return size_of(merge->merged) < step->end ? node_file_truncate(merge->merged, step->end) : 0;
    case REPLICA_WRITE_TRUNCATE:
        return node_file_truncate(merge->merged, step->end);
    case REPLICA_WRITE_TIME:
        node_files_look(merge->ours, &times);
        return node_file_set_mtime(merge->merged, times.mtime_ns);
    default:
        while (rv == 0 && step->offset + merge->copied < step->end)
            rv = copy_piece(merge, step, buffer);
        return rv;
    }
}

/* It continues at the step that has failed. */
static int run_steps(struct merge *merge)
{
    const struct replica_writes *steps = &merge->plan.steps;
    char *buffer = malloc(REPLICA_CHUNK_SIZE);
    int rv = buffer == NULL ? REPLICA_E_NOMEM : 0;
    while (rv == 0 && merge->steps_done < steps->n &&
           (rv = run_step(merge, &steps->items[merge->steps_done], buffer)) == 0) {
        merge->steps_done++;
        merge->copied = merge->fetches = 0;
    }
    free(buffer);
    return rv;
}

/* The edit */

/* Attributes that were set here since the base stay. The entry may borrow from `ours` and `xattrs`. */
static void keep_attributes(const struct replica_view_base *base, const struct replica_entry *ours,
                            struct replica_entry *entry, struct replica_buffer *xattrs)
{
    entry->mode = ours->mode != base->entry.mode ? ours->mode : entry->mode;
    entry->uid = ours->uid != base->entry.uid ? ours->uid : entry->uid;
    entry->gid = ours->gid != base->entry.gid ? ours->gid : entry->gid;
    if (replica_identity_hash_others(ours) == base->xattrs)
        return;
    const uint64_t id = replica_identity_of(entry);
    entry->xattrs = ours->xattrs;
    entry->xattrs_size = ours->xattrs_size;
    mount_xattr_set_identity(entry, id, xattrs);
}

static void replace_record(struct merge *merge, uint64_t draft)
{
    struct node_mount *mount = merge->file->mount;
    pthread_mutex_lock(&mount->inodes.lock);
    replica_writes_plan_finish(&merge->plan, &merge->file->writes, draft);
    mount_shared_writes_save(merge->file, 0, mount->mounts->ticket);
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_state_commit(mount);
}

static int name_merged(struct merge *merge, struct replica_view *view, struct replica_kv_batch *log)
{
    struct node_file_tracker *tracker = &merge->tracker.base;
    struct replica_entry *entry = &merge->theirs.entry;
    struct replica_version ours = {0};
    struct replica_buffer xattrs = {0};
    uint8_t unused[REPLICA_INLINE_MAX];
    tracker->amend(tracker, merge->path, &merge->theirs, &xattrs);
    node_file_source_get(merge->merged, unused, &entry->blob);
    node_files_refresh(node_get_files(merge->file->mount->node), entry);
    int rv = replica_view_lookup(view, merge->path, &ours);
    if (rv == 0) {
        keep_attributes(&merge->base, &ours.entry, entry, &xattrs);
        rv = replica_view_shared_revert(view, merge->path, log);
    }
    if (rv == 0)
        rv = replica_view_write(view, merge->path, entry, log);
    if (rv == 0) {
        tracker->named(tracker, entry->blob.draft);
        node_file_take_over(merge->ours, merge->merged, view);
        replace_record(merge, entry->blob.draft);
    }
    replica_buffer_close(&xattrs);
    replica_version_close(&ours);
    return rv;
}

/* The difference between the kernel's pages and the merged file, if it is not that between the base and their version. */
static int compare_whole(struct merge *merge)
{
    mount_shared_diff_close(&merge->diff);
    const int rv = node_files_clone(merge->ours, &merge->diff.before);
    return rv != 0 ? rv : node_files_clone(merge->merged, &merge->diff.after);
}

/* The kernel's pages lack the bytes of their version from here on. */
static int switch_to_merged(struct merge *merge, struct replica_view *view, struct replica_kv_batch *log)
{
    struct node_mount *mount = merge->file->mount;
    if ((merge->lacks_base || merge->plan.cut != UINT64_MAX) && compare_whole(merge) != 0)
        return REPLICA_E_NOMEM;
    struct mount_switch *next = mount_shared_pages_begin_switch(mount, merge->file->inode);
    if (next == NULL)
        return REPLICA_E_NOMEM;
    const int rv = name_merged(merge, view, log);
    mount_shared_pages_end_switch(mount, merge->file->inode, next, rv == 0 ? &merge->diff : NULL);
    if (rv == 0 && merge->overlaps)
        mount_shared_files_note_overlap(mount, merge->file->inode);
    return rv;
}

/* AGAIN repeats only the edit, so BUSY stands for a repetition of the merge. */
static int run_edit(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct merge *merge = context;
    struct replica_version theirs = {0};
    struct replica_view_base base = {0};
    const bool is_alone = pthread_mutex_trylock(&merge->file->writing) == 0;
    node_file_pause(merge->ours, is_alone);
    if (!is_alone) /* Further writes need a new draft, whose edit follows this one. */
        return REPLICA_E_AGAIN;
    int rv = find_versions(merge, view, &base, &theirs);
    if (rv == 0 && replica_stamp_compare(&theirs.stamp, &merge->theirs.stamp) != 0)
        rv = REPLICA_E_AGAIN;
    pthread_mutex_lock(&merge->file->mount->inodes.lock);
    if (rv == 0)
        rv = replica_writes_plan_continue(&merge->plan, &merge->file->writes);
    pthread_mutex_unlock(&merge->file->mount->inodes.lock);
    if (rv == 0 && merge->merged == NULL)
        rv = merge->plan.steps.n > 0 ? REPLICA_E_AGAIN : replica_view_shared_revert(view, merge->path, log);
    else if (rv == 0 && (rv = run_steps(merge)) == 0)
        rv = switch_to_merged(merge, view, log);
    pthread_mutex_unlock(&merge->file->writing);
    replica_version_close(&theirs);
    return rv == REPLICA_E_AGAIN ? REPLICA_E_BUSY : rv;
}

static void on_edited(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct merge *merge = context;
    struct node_mount *mount = merge->file->mount;
    (void)result;
    (void)n;
    if (!final)
        return;
    if (code == 0) {
        (void)mount_shared_files_catch_up(mount, merge->file->inode);
        mount_handles_update_source(mount, merge->file->inode);
        mount_pages_drop(mount, merge->file->inode);
    }
    end_merge(merge, code == REPLICA_E_BUSY ? REPLICA_E_AGAIN : code);
}

static void request_edit(struct merge *merge, int code)
{
    struct node_mount *mount = merge->file->mount;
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
    merge->code = run_steps(merge);
}

static void begin_copy(struct merge *merge, int code);

static void on_missing_fetched(struct node_file_fetching *fetching, int code)
{
    struct merge *merge = fetching->context;
    if (code == REPLICA_E_ABSENT && fetching->file == merge->diff.before) {
        merge->lacks_base = true;
        code = 0;
    }
    fetching->file = NULL;
    begin_copy(merge, code);
}

static void fetch_missing(struct merge *merge)
{
    merge->missing.timeout_ms = mounts_read_timeout_ms(merge->file->mount);
    merge->missing.done = on_missing_fetched;
    merge->missing.context = merge;
    node_file_fetch(&merge->missing);
}

static void on_copied(struct node_job *job)
{
    struct merge *merge = (struct merge *)job;
    if (merge->code != REPLICA_E_AGAIN || merge->file->mount->mounts->is_stopped)
        request_edit(merge, merge->code);
    else if (merge->fetches++ == FETCHES_MAX)
        end_merge(merge, REPLICA_E_NOSPACE); /* The cache evicts the bytes before they are read. */
    else if (merge->missing.file != NULL)
        fetch_missing(merge);
    else
        node_file_begin(&merge->beginning);
}

static void begin_copy(struct merge *merge, int code)
{
    struct node_workers *workers = node_get_workers(merge->file->mount->node);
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
    struct node_mount *mount = merge->file->mount;
    struct node_files *files = node_get_files(mount->node);
    merge->base.entry.blob.data = merge->base.bytes;
    merge->lacks_base = merge->base.entry.kind != REPLICA_KIND_FILE;
    int rv = merge->lacks_base
                 ? 0
                 : node_files_open(files, &mount->origin, &merge->base.entry, &merge->diff.before);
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
                                                    .timeout_ms = mounts_read_timeout_ms(mount),
                                                    .done = on_draft,
                                                    .context = merge};
    node_file_begin(&merge->beginning);
    return 0;
}

/* The plan uses a copy of the record, so that no lock is held while the history is read. Later writes join it in the edit. */
static int make_plan(struct merge *merge, struct replica_view *view)
{
    struct mount_unpublished *file = merge->file;
    struct node_mount *mount = file->mount;
    struct replica_view_writes_history history = {
        .volume = gossip_peer_volume(node_get_peer(mount->node), &mount->origin.volume), .path = merge->path};
    pthread_mutex_lock(&mount->inodes.lock);
    mount_shared_writes_settle(file);
    struct replica_writes ours = {.committed = file->writes.committed};
    int rv = history.volume == NULL ? REPLICA_E_STALE : replica_writes_reserve(&ours, file->writes.n);
    for (; rv == 0 && ours.n < file->writes.n; ours.n++)
        ours.items[ours.n] = file->writes.items[ours.n];
    file->writes.sealed = ours.n;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (rv == 0)
        rv = replica_view_writes_read(view, &ours, &history);
    if (rv == 0)
        rv = replica_writes_plan_begin(&merge->plan, &ours, &history.theirs, merge->theirs.entry.size);
    free(ours.items);
    free(history.theirs.items);
    return rv;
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
    rv = make_plan(merge, view);
    if (rv != 0 || merge->plan.steps.n > 0)
        return rv != 0 ? rv : begin_draft(merge);
    request_edit(merge, 0);
    return 0;
}

void mount_shared_merge_begin(struct mount_unpublished *file)
{
    struct merge *merge = calloc(1, sizeof *merge);
    if (merge == NULL) {
        file->merge.done(&file->merge, REPLICA_E_NOMEM);
        return;
    }
    merge->file = file;
    const int rv = begin_merge(merge, file->mount, file->inode);
    if (rv != 0)
        end_merge(merge, rv);
}
