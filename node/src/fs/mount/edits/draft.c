/* A change first acts at once, on the thread that took the request. If the file has no draft that takes writes, the change
 * is copied and goes on by itself:
 *
 *   ask ──the loop has a draft made──▸ on_begun ──▸ begin_act ──a worker acts──▸ acted ──▸ end
 *
 * Before the worker comes to it, a commit may freeze the new draft: then it goes back to ask.
 * A truncation that begins a rewrite always takes this way, because the view must have the mark before the data goes.
 * A change that finds no space takes the same way, and acts again once cached data was evicted for it.
 * If the mount is left to the next node meanwhile, the change ends: the kernel asks that node for it again (carry.c).
 * Whatever happens, `done` is called once. */
#include "fs/mount/edits/draft.h"
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/edits/edit.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/life/life.h"
#include "fs/mount/locks/shared_locks.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/shared/shared_aside.h"
#include "fs/mount/shared/shared_pages.h"
#include "fs/mount/shared/shared_writes.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/view_intent.h"

#include <assert.h>
#include <errno.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <string.h>

#define ATTEMPTS_MAX    100 /* to get a draft that still takes writes when it is used */
#define NOTED_NAMES_MAX 64  /* of one file with hard links; each gets a record and an op */

static int act(struct mount_change *change)
{
    if (change->begins_log)
        return REPLICA_E_AGAIN;
    return change->mount->options.shared ? mount_shared_writes_act(change) : change->act(change);
}

static int begin_shared_write(struct mount_change *change)
{
    const int rv = mount_shared_files_begin_write(change->mount, change->inode, MOUNT_WRITE_DATA);
    if (rv == 0 && change->is_writeback)
        mount_shared_pages_begin_writeback(change);
    return rv;
}

/* Before the kernel gets its reply. */
static void reply_to(struct mount_change *change, int code)
{
    if (change->mount->options.shared && change->is_writeback)
        mount_shared_pages_end_writeback(change);
    if (change->mount->options.shared)
        mount_shared_files_end_write(change->mount, change->inode);
    if (code == 0) {
        mount_inodes_ctime_touch(&change->mount->inodes, change->inode);
        mount_handles_update_source(change->mount, change->inode);
    }
    if (code < 0 && code != REPLICA_E_CANCELLED && change->is_writeback)
        mount_refused_note(change->mount, change->inode, code);
    if (code == 0 && change->is_writeback && change->inode->is_set_aside) /* Only the copy has the stores. */
        mount_refused_note(change->mount, change->inode, REPLICA_E_IO);
    if (code == REPLICA_E_QUOTA || code == REPLICA_E_NOSPACE || code == REPLICA_E_TOOBIG)
        mount_saves_note_refusal(change);
    if (code == REPLICA_E_STALE)
        mount_stale_report(change->mount, change->inode);
    if (code != 0 && change->data != NULL) /* The kernel has put the bytes into its pages before it asked. */
        mount_pages_drop(change->mount, change->inode);
    change->done(change, code);
}

static void end(struct mount_change *change, int code)
{
    node_files_release(&change->file);
    node_files_release(&change->missing.file);
    reply_to(change, code);
    mounts_let_go(change->mount);
    if (change->copied)
        free((char *)(uintptr_t)change->data);
    free(change);
}

/* Loop only. Whether the node is ending. The next node carries the change out. */
static bool is_carried(const struct mount_change *change)
{
    assert(mounts_is_on_loop(change->mount));
    return change->mount->mounts->is_stopped;
}

static struct mount_change *change_of_job(struct node_job *job)
{
    return (struct mount_change *)((char *)job - offsetof(struct mount_change, job));
}

static void ask(struct mount_change *change);
static void resume(struct mount_change *change, int code);

static void run_act(struct node_job *job)
{
    struct mount_change *change = change_of_job(job);
    change->code = act(change);
}

static void on_space(struct replica_space_waiter *waiter, int code)
{
    resume(waiter->context, code);
}

static bool is_wait_interrupted(struct replica_space_waiter *waiter)
{
    struct mount_change *change = waiter->context;
    return mount_interrupt_poll(&change->interrupt, change->req);
}

static bool wait_for_space(struct mount_change *change)
{
    struct replica_space_waiter *waiter = &change->space_waiter;
    waiter->disk_bytes = change->mode & FALLOC_FL_PUNCH_HOLE ? 0 : change->n;
    waiter->done = on_space;
    waiter->is_abandoned = is_wait_interrupted;
    waiter->context = change;
    return node_make_space(change->mount->node, waiter);
}

static void on_missing_fetched(struct node_file_fetching *fetching, int code)
{
    struct mount_change *change = fetching->context;
    node_files_release(&fetching->file);
    resume(change, code == 0 && ++change->attempts > ATTEMPTS_MAX ? REPLICA_E_BUSY : code);
}

static void fetch_missing(struct mount_change *change)
{
    change->missing.timeout_ms = mounts_read_timeout_ms(change->mount);
    change->missing.done = on_missing_fetched;
    change->missing.context = change;
    node_file_fetch(&change->missing);
}

static void acted(struct node_job *job)
{
    struct mount_change *change = change_of_job(job);
    if (is_carried(change))
        end(change, REPLICA_E_CANCELLED);
    else if (change->missing.file != NULL)
        fetch_missing(change);
    else if (change->code == REPLICA_E_AGAIN)
        ask(change);
    else if (change->code != REPLICA_E_NOSPACE || !wait_for_space(change))
        end(change, change->code);
}

/* By a worker. */
static void begin_act(struct mount_change *change)
{
    struct node_workers *workers =
        (change->drops_pages ? node_get_page_droppers : node_get_workers)(change->mount->node);
    assert(mounts_is_on_loop(change->mount));
    if (workers == NULL) { /* the node ends */
        end(change, REPLICA_E_CANCELLED);
        return;
    }
    change->job = (struct node_job){.run = run_act, .done = acted};
    node_workers_submit(workers, &change->job);
}

/* After a wait that ended with code. */
static void resume(struct mount_change *change, int code)
{
    if (change->interrupt.is_due)
        code = EINTR;
    if (is_carried(change))
        code = REPLICA_E_CANCELLED;
    if (code != 0)
        end(change, code);
    else
        begin_act(change);
}

/* An OPEN has only the inode, so the program may have written a file with hard links through any name that the kernel knows. The
 * write has to meet another writer's file at each of them. The last ones that were looked up come first. */
static int note_other_names(const struct mount_change *change, struct replica_view *view,
                            struct replica_path path, bool is_save, struct replica_kv_batch *log)
{
    struct mount_inodes *inodes = &change->mount->inodes;
    int rv = 0;

    /* A shared mount always writes to the latest version of a file. */
    if (change->mount->options.shared)
        return 0;

    for (size_t n = 1; rv == 0 && n < NOTED_NAMES_MAX && mount_inodes_names_next(inodes, change->inode, n);
         n++) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_path other;

        if (mount_inodes_path(inodes, change->inode, NULL, text, &other) == 0)
            rv = replica_view_intent_note_other_name(view, path, other, is_save, log);
    }
    return rv;
}

/* The view has noted a save at that path. */
static int mark_draft(struct mount_change *change, struct replica_view *view, struct replica_path path,
                      struct replica_kv_batch *log)
{
    change->needs_mark = false;

    const int rv = note_other_names(change, view, path, true /* is_save */, log);
    return rv != 0 ? rv : mount_saves_mark(change, view, path, log);
}

static struct mount_change *change_of_tracker(struct node_file_tracker *tracker)
{
    return (struct mount_change *)((char *)tracker - offsetof(struct mount_change, tracker));
}

static int keep_finished(struct node_file_tracker *tracker, struct replica_view *view,
                         struct replica_path path, struct replica_kv_batch *log)
{
    return mount_saves_keep_finished(change_of_tracker(tracker), view, path, log);
}

/* A new draft is empty from its start, so it gets the mark in the step that names it. */
static int mark_new_draft(struct node_file_tracker *tracker, struct replica_view *view,
                          struct replica_path path, struct replica_kv_batch *log)
{
    return mark_draft(change_of_tracker(tracker), view, path, log);
}

/* The draft continues the file's data. */
static int note_new_draft(struct node_file_tracker *tracker, struct replica_view *view,
                          struct replica_path path, struct replica_kv_batch *log)
{
    return note_other_names(change_of_tracker(tracker), view, path, false /* is_save */, log);
}

/* A file without a name needs no mark. */
static int mark_present_draft(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct mount_change *change = context;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    const bool begins_log = change->begins_log;

    change->begins_log = false;
    if (mount_lookup_locate(change->mount, change->inode, NULL, text, &path) != 0) {
        change->needs_mark = false;
        return 0;
    }
    if (begins_log)
        return replica_view_intent_note_append(view, path, false /* is_created */, log);

    const int rv = replica_view_intent_note_save(view, path, log);
    return rv != 0 ? rv : mark_draft(change, view, path, log);
}

static void on_marked(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    (void)result;
    (void)n;
    if (final)
        resume(context, code);
}

static void request_mark(struct mount_change *change)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_EDIT,
                                                .view = change->mount->origin.view,
                                                .edit = mark_present_draft,
                                                .context = change};
    node_request(change->mount->node, &request, on_marked, change);
}

static void on_begun(struct node_file_beginning *beginning, int code)
{
    struct mount_change *change = beginning->context;
    if (code == 0 && (change->needs_mark || change->begins_log) && !is_carried(change)) {
        request_mark(change);
        return;
    }

    if (code == REPLICA_E_STALE && change->mount->options.shared && !is_carried(change) &&
        mount_shared_files_catch_up(change->mount, change->inode) == 0)
        code = 0; /* The change finds no draft, and asks again. */
    resume(change, code);
}

static bool is_interrupted(struct node_file_beginning *beginning)
{
    struct mount_change *change = beginning->context;
    return mount_interrupt_poll(&change->interrupt, change->req);
}

static void ask(struct mount_change *change)
{
    struct node_file_beginning *beginning = &change->beginning;
    *beginning = (struct node_file_beginning){.file = change->file,
                                              .tracker = &change->tracker.base,
                                              .source = change->source,
                                              .keep = change->keep,
                                              .offset = change->offset,
                                              .n = change->n,
                                              .appends = change->appends,
                                              .timeout_ms = mounts_read_timeout_ms(change->mount),
                                              .done = on_begun,
                                              .is_abandoned = is_interrupted,
                                              .context = change};
    assert(change->file != NULL);
    if (++change->attempts > ATTEMPTS_MAX) {
        end(change, REPLICA_E_BUSY);
        return;
    }
    mount_tracker_init(&change->tracker, change->mount, change->inode);
    change->tracker.base.follow = change->begins_rewrite ? mark_new_draft : note_new_draft;
    if (change->needs_mark && change->was_finished) {
        change->tracker.base.precede = keep_finished;
        beginning->is_finished = true;
    }
    node_file_begin(beginning);
}

/* Not before it is needed: a node that ends does not answer the edit that takes privileges, and its files are closed. */
static void take_file(struct mount_change *change)
{
    assert(change->file == NULL);
    assert(change->inode->file != NULL);
    change->file = change->inode->file;
    node_files_keep(change->file);
}

static void on_privileges_taken(void *context, int code)
{
    struct mount_change *change = context;
    if (code == 0 && is_carried(change))
        code = REPLICA_E_CANCELLED;
    if (code != 0) {
        end(change, code);
        return;
    }
    take_file(change);
    begin_act(change);
}

static bool is_refused(const struct mount_change *change)
{
    if (change->is_writeback && mount_shared_aside_has_copy(change->mount, change->inode))
        return false;
    return change->inode->is_set_aside ||
           mount_shared_locks_table_refuses_writes(change->mount, change->inode);
}

void mount_draft_change(const struct mount_change *change)
{
    struct mount_change now = *change, *later;
    int code = REPLICA_E_AGAIN;
    assert(now.act != NULL && now.done != NULL);
    if (now.req != NULL && !now.is_writeback)
        mount_writers_note(&now.mount->writers, fuse_req_ctx(now.req)->uid);
    if (now.mount->options.shared && begin_shared_write(&now) != 0) {
        now.done(&now, REPLICA_E_NOMEM);
        return;
    }
    now.file = now.inode->file;
    now.begins_log = now.appends && now.offset == 0 && !now.mount->options.shared;
    if (is_refused(&now))
        code = REPLICA_E_IO;
    else if (now.file == NULL /* mount_handles_reopen */ || now.inode->standing == MOUNT_STALE)
        code = REPLICA_E_STALE;
    else if (!now.takes_privileges)
        code = act(&now);
    node_files_release(&now.missing.file); /* Only the loop can fetch. */
    if (code != REPLICA_E_AGAIN && code != REPLICA_E_NOSPACE) {
        reply_to(&now, code);
        return;
    }
    later = malloc(sizeof *later);
    if (later == NULL) {
        reply_to(&now, REPLICA_E_NOMEM);
        return;
    }
    *later = now;
    later->file = NULL;
    mounts_keep(later->mount);
    if (later->data != NULL) {
        char *copy = malloc(later->n > 0 ? later->n : 1);
        if (copy == NULL) {
            later->data = NULL;
            end(later, REPLICA_E_NOMEM);
            return;
        }
        memcpy(copy, later->data, later->n);
        later->data = copy;
        later->copied = true;
    }
    if (later->takes_privileges) {
        mount_change_drop_privileges(later->req, later->inode, on_privileges_taken, later);
        return;
    }
    take_file(later);
    ask(later);
}
