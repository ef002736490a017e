/* Giving a file a draft over what it is now. The states are those of enum begin_state; all are entered on the
 * loop:
 *
 *   WAITING ──look: the draft that it has takes writes, or may go on──────▸ done
 *      ├──look: the change needs parts of the base──▸ FETCHING (file_base.c) ──▸ look again
 *      └──look: it needs a new draft──▸ MAKING ──▸ NAMING ──▸ done
 *
 * Of those who ask for one file only the first is past WAITING; the others then find the draft that he was
 * given. A worker makes the new draft. Nobody sees it before the edit of the view that names it, which also
 * finds out whether the name is still this file's. */
#include "fs/files/files_internal.h"

#include "daemon/shell/node.h"
#include "replica/contents_files.h"
#include "replica/error.h"
#include "replica/list.h"
#include "replica/merkle.h"
#include "replica/view_intent.h"
#include "replica/view_unfinished.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define ATTEMPTS_MAX 8 /* fetches of a base that does not stay here */

enum begin_state { BEGIN_WAITING, BEGIN_FETCHING, BEGIN_MAKING, BEGIN_NAMING };

struct file_begin {
    struct node_job job;                      /* MAKING */
    struct replica_space_waiter space_waiter; /* MAKING */
    struct file_base_fetch fetch;
    bool is_fetched;                       /* the parts of the base that the change needs */
    struct node_file_beginning *beginning; /* NULL: it was cancelled */
    struct node_file *file;
    struct replica_link link;
    struct replica_link among_all; /* of all */
    enum begin_state state;
    struct file_version *base;   /* what the file is now */
    struct file_version *source; /* of a copy */
    uint64_t offset, n;          /* likewise */
    struct replica_draft *draft; /* new, not the file's yet */
    uint64_t keep, generation;
    bool is_unlinked; /* The file had no name when its draft was to get one. */
    unsigned attempts;
    int code;
    size_t path_n;
    char path[];
};

static void look(struct file_begin *begin);

static struct replica_view *view_of(const struct node_file *file)
{
    return replica_view_find(gossip_peer_views(node_get_peer(file->files->node)), &file->origin.view);
}

static struct replica_path path_of(const struct file_begin *begin)
{
    return (struct replica_path){begin->path, begin->path_n};
}

static void drop_draft(struct file_begin *begin)
{
    if (begin->draft == NULL)
        return;
    (void)replica_draft_files_remove(begin->file->files->contents, replica_draft_number(begin->draft));
    replica_draft_close(&begin->draft);
}

static void free_begin(struct file_begin *begin)
{
    replica_list_remove(&begin->file->begins, &begin->link);
    replica_list_remove(&begin->file->files->begins, &begin->among_all);
    drop_draft(begin);
    files_version_release(begin->base);
    files_version_release(begin->source);
    node_files_release(&begin->file);
    free(begin);
}

static void finish(struct file_begin *begin, int code)
{
    struct node_file_beginning *beginning = begin->beginning;
    struct node_file *file = begin->file;
    struct file_begin *next = REPLICA_ITEM(begin->link.next, struct file_begin, link);
    node_files_keep(file); /* while the next one is looked at */
    free_begin(begin);
    if (beginning != NULL) {
        beginning->begin = NULL;
        beginning->done(beginning, code);
    }
    if (next != NULL)
        look(next);
    node_files_release(&file);
}

/* NAMING */

static bool is_inline(struct file_version *version, const struct replica_blob *blob)
{
    uint8_t bytes[REPLICA_INLINE_MAX + 1]; /* one more: to see that there is more */
    size_t n = version->source == FILE_INLINE ? (size_t)version->size : 0;
    const uint8_t *data = version->bytes;
    if (version->source == FILE_DRAFT) {
        data = bytes;
        if (replica_draft_read(version->draft, bytes, sizeof bytes, 0, &n) != 0)
            return false;
    }
    return version->source != FILE_CONTENT && n == blob->size && (n == 0 || memcmp(data, blob->data, n) == 0);
}

/* Whether an entry names what the file is: its draft may have become something else meanwhile. */
static bool names(const struct replica_blob *blob, struct file_version *version)
{
    struct replica_content_id content;
    switch (blob->kind) {
    case REPLICA_BLOB_INLINE:
        return is_inline(version, blob);
    case REPLICA_BLOB_CONTENT:
        if (version->source == FILE_CONTENT)
            return replica_content_id_equal(replica_contents_reader_id(version->reader), &blob->content);
        return version->source == FILE_DRAFT && replica_draft_became(version->draft, &content) &&
               replica_content_id_equal(&content, &blob->content);
    case REPLICA_BLOB_DRAFT:
        return version->source == FILE_DRAFT && replica_draft_number(version->draft) == blob->draft;
    }
    return false;
}

static int write_entry(const struct file_begin *begin, struct replica_view *view, struct replica_path path,
                       struct replica_kv_batch *log)
{
    struct node_file_tracker *tracker = begin->beginning->tracker;
    struct replica_version version;
    struct replica_buffer xattrs;
    int rv;
    replica_version_init(&version);
    replica_buffer_init(&xattrs);
    rv = replica_view_lookup(view, path, &version);
    if (rv == 0 && (version.entry.kind != REPLICA_KIND_FILE || !names(&version.entry.blob, begin->base)))
        rv = REPLICA_E_STALE;
    if (rv == 0 && begin->source != NULL)
        rv = file_quota_admit(begin->file, view, begin->offset + begin->n);
    if (rv == 0 && tracker != NULL && tracker->precede != NULL)
        rv = tracker->precede(tracker, view, path, log);
    if (rv == 0 && tracker != NULL && tracker->amend != NULL)
        tracker->amend(tracker, path, &version, &xattrs);
    if (rv == 0) {
        version.entry.blob =
            (struct replica_blob){.kind = REPLICA_BLOB_DRAFT, .draft = replica_draft_number(begin->draft)};
        replica_draft_look(begin->draft, &version.entry.size, &version.entry.mtime_ns);
        rv = replica_view_write(view, path, &version.entry, log);
    }
    replica_buffer_close(&xattrs);
    replica_version_close(&version);
    return rv;
}

static int note_intent(const struct file_begin *begin, struct replica_view *view, struct replica_path path,
                       struct replica_kv_batch *log)
{
    if (begin->keep == 0)
        return replica_view_intent_note_save(view, path, log);
    if (begin->beginning->appends)
        return replica_view_intent_note_append(view, path, false /* is_created */, log);
    return 0;
}

static int name_draft(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct file_begin *begin = context;
    struct replica_path path = path_of(begin);
    struct node_file_tracker *tracker;
    char text[REPLICA_PATH_MAX + 1];
    int rv;
    if (begin->beginning == NULL)
        return REPLICA_E_CANCELLED;
    tracker = begin->beginning->tracker;
    rv = tracker == NULL ? 0 : tracker->locate(tracker, text, &path);
    begin->is_unlinked = rv == REPLICA_E_NOTFOUND;
    if (begin->is_unlinked)
        return 0;
    if (rv == 0)
        rv = write_entry(begin, view, path, log);
    if (rv == 0)
        rv = note_intent(begin, view, path, log);
    if (rv == 0 && tracker != NULL && tracker->follow != NULL)
        rv = tracker->follow(tracker, view, path, log);
    if (rv == 0 && tracker != NULL)
        tracker->named(tracker, replica_draft_number(begin->draft));
    begin->generation = replica_view_info(view)->generation;
    return rv;
}

/* version: taken. */
static void exchange_version(struct node_file *file, struct file_version *version)
{
    struct file_version *before;
    file_unjoin(file);
    pthread_mutex_lock(&file->lock);
    before = file->version;
    file->version = version;
    pthread_mutex_unlock(&file->lock);
    files_version_release(before);
}

/* A beginning that is under way has the old version as its base, and ends with STALE. */
int node_file_switch(struct node_file *file, const struct replica_entry *entry)
{
    struct node_file *other;
    int rv = names(&entry->blob, file->version) ? REPLICA_E_EXISTS
                                                : node_files_open(file->files, &file->origin, entry, &other);
    assert(node_loop_is_here(file->files->loop));
    if (rv != 0)
        return rv;
    atomic_store(&file->writing, false);
    exchange_version(file, files_version(other));
    pthread_mutex_lock(&file->lock);
    file->unreported = (struct file_chunks){0, 0};
    pthread_mutex_unlock(&file->lock);
    node_files_release(&other);
    return 0;
}

void node_file_take_over(struct node_file *file, struct node_file *other, const struct replica_view *view)
{
    exchange_version(file, files_version(other));
    node_file_named(file, view);
}

/* The draft is the file's from now on. Its view may have been frozen since it was named: then it is asked for
 * again. */
static int take_draft(struct file_begin *begin)
{
    struct node_file *file = begin->file;
    const struct replica_view *view = view_of(file);
    const bool unnamed = begin->is_unlinked;
    struct file_version *version;
    assert(begin->draft != NULL && file->begins.first == &begin->link);
    version = files_version_of_draft(file->files, begin->draft, unnamed);
    if (version == NULL && !unnamed)
        replica_draft_close(&begin->draft); /* the view names it: its file stays */
    if (version == NULL)
        return REPLICA_E_NOMEM;
    if (begin->source != NULL)
        node_settle_note_write(file->files->node, replica_draft_number(begin->draft));
    else if (begin->base->source == FILE_DRAFT)
        node_settle_note_successor(file->files->node, replica_draft_number(begin->base->draft),
                                   replica_draft_number(begin->draft));
    begin->draft = NULL;
    exchange_version(file, version);
    if (unnamed) {
        atomic_store(&file->writing, true);
        return 0;
    }
    if (view == NULL || replica_view_info(view)->generation != begin->generation) {
        replica_draft_freeze(version->draft);
        return 0;
    }
    return file_join(file, begin->generation);
}

static void named(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct file_begin *begin = context;
    (void)result;
    (void)n;
    if (!final)
        return;
    finish(begin, code == 0 ? take_draft(begin) : code);
}

/* MAKING */

static void run_make(struct node_job *job)
{
    struct file_begin *begin = (struct file_begin *)job;
    struct file_version *version = begin->base;
    struct replica_draft_base base = {.kind = REPLICA_DRAFT_BYTES,
                                      .bytes = version->bytes,
                                      .keep = version->size,
                                      .mtime_ns = version->mtime_ns};
    if (version->source == FILE_CONTENT) {
        base.kind = REPLICA_DRAFT_CONTENT;
        base.content = *replica_contents_reader_id(version->reader);
    } else if (version->source == FILE_DRAFT) {
        base.kind = REPLICA_DRAFT_DRAFT;
        base.draft = version->draft;
        replica_draft_freeze(version->draft);
        replica_draft_rest(version->draft);
        replica_draft_look(version->draft, &base.keep, &base.mtime_ns);
    }
    if (begin->keep < base.keep)
        base.keep = begin->keep;
    begin->code = replica_draft_new(begin->file->files->contents, &base, &begin->draft);
}

static void run_share(struct node_job *job)
{
    struct file_begin *begin = (struct file_begin *)job;

    begin->code = file_share_make(begin->base, begin->source, begin->offset, begin->n, &begin->draft);
}

static void on_space(struct replica_space_waiter *waiter, int code)
{
    if (code == 0)
        look(waiter->context);
    else
        finish(waiter->context, code);
}

/* A new draft starts with a copy of at most one chunk. */
static bool wait_for_space(struct file_begin *begin)
{
    begin->space_waiter.disk_bytes = REPLICA_CHUNK_SIZE;
    begin->space_waiter.done = on_space;
    begin->space_waiter.context = begin;
    return node_make_space(begin->file->files->node, &begin->space_waiter);
}

static void made(struct node_job *job)
{
    struct file_begin *begin = (struct file_begin *)job;
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_EDIT,
                                          .view = begin->file->origin.view,
                                          .edit = name_draft,
                                          .context = begin};
    assert(begin->state == BEGIN_MAKING);
    if (begin->code == REPLICA_E_NOSPACE && begin->beginning != NULL && wait_for_space(begin))
        return;
    if (begin->code == REPLICA_E_ABSENT && begin->beginning != NULL && ++begin->attempts < ATTEMPTS_MAX) {
        begin->is_fetched = false;
        look(begin);
    } else if (begin->code != 0 || begin->beginning == NULL) {
        finish(begin, begin->code);
    } else {
        begin->state = BEGIN_NAMING;
        node_request(begin->file->files->node, &request, named, begin);
    }
}

static void make_draft(struct file_begin *begin)
{
    struct node_workers *workers =
        node_get_movers(begin->file->files->node); /* a program waits for its write */
    if (workers == NULL) {
        finish(begin, REPLICA_E_CANCELLED);
        return;
    }
    begin->state = BEGIN_MAKING;
    begin->job = (struct node_job){.run = begin->source != NULL ? run_share : run_make, .done = made};
    node_workers_submit(workers, &begin->job);
}

/* FETCHING */

static void fetched(void *context, int code)
{
    struct file_begin *begin = context;
    assert(begin->state == BEGIN_FETCHING);
    begin->is_fetched = code == 0;
    if (code == 0)
        look(begin);
    else
        finish(begin, code);
}

/* LOOKING */

/* Its draft is nobody else's, and no commit has taken it: it was only not open. */
static bool resumes(struct node_file *file, struct replica_view *view)
{
    struct replica_draft *draft = file->version->draft;
    return file->version->source == FILE_DRAFT &&
           replica_view_draft_is_fresh(view, replica_draft_number(draft)) && replica_draft_resume(draft);
}

static bool needs_new_draft(const struct file_begin *begin, const struct replica_view *view)
{
    if (begin->source != NULL)
        return true;
    return begin->beginning->is_finished && view != NULL && replica_view_unfinished_keeps_finished(view);
}

static void look(struct file_begin *begin)
{
    struct node_file *file = begin->file;
    struct replica_view *view = view_of(file);
    const int refusal = file_quota_decide(file);
    if (begin->beginning == NULL)
        finish(begin, REPLICA_E_CANCELLED);
    else if (refusal != 0)
        finish(begin, refusal);
    else if (!begin->is_fetched && file_base_fetch(&begin->fetch, begin->beginning, fetched, begin))
        begin->state = BEGIN_FETCHING;
    else if (!needs_new_draft(begin, view) && atomic_load(&file->writing) &&
             replica_draft_is_writable(file->version->draft))
        finish(begin, 0);
    else if (view == NULL)
        finish(begin, REPLICA_E_NOTFOUND);
    else if (!replica_view_takes_changes(&replica_view_info(view)->options))
        finish(begin, REPLICA_E_READONLY);
    else if (!needs_new_draft(begin, view) && resumes(file, view))
        finish(begin, file_join(file, replica_view_info(view)->generation));
    else {
        files_version_release(begin->base);
        begin->base = files_version(file);
        make_draft(begin);
    }
}

static void begin_on_loop(void *context)
{
    struct file_begin *begin = context;
    struct node_files *files = begin->file->files;
    bool first = begin->file->begins.n == 0;
    replica_list_prepend(&files->begins, &begin->among_all);
    replica_list_append(&begin->file->begins, &begin->link);
    if (first)
        look(begin);
}

static void refuse_beginning(void *context)
{
    struct node_file_beginning *beginning = context;
    beginning->done(beginning, REPLICA_E_NOMEM);
}

void node_file_begin(struct node_file_beginning *beginning)
{
    struct file_begin *begin = calloc(1, sizeof *begin + beginning->path.size);
    struct node_loop *loop = beginning->file->files->loop;
    beginning->begin = begin;
    beginning->post = (struct node_post){.call = refuse_beginning, .context = beginning};
    if (begin != NULL) {
        begin->beginning = beginning;
        begin->file = beginning->file;
        node_files_keep(begin->file);
        begin->keep = beginning->keep;
        if (beginning->source != NULL) {
            begin->source = files_version(beginning->source);
            begin->offset = beginning->offset;
            begin->n = beginning->n;
            begin->is_fetched = true; /* A copy overwrites all that it does not share. */
        }
        begin->path_n = beginning->path.size;
        if (begin->path_n > 0)
            memcpy(begin->path, beginning->path.text, begin->path_n);
        begin->job.post = (struct node_post){.call = begin_on_loop, .context = begin};
    }
    node_loop_post(loop, begin != NULL ? &begin->job.post : &beginning->post);
}

/* What is under way on a worker, or in the peer, ends by itself. */
void node_file_begin_cancel(struct node_file_beginning *beginning)
{
    struct file_begin *begin = beginning->begin;
    if (begin == NULL)
        return;
    beginning->begin = NULL;
    begin->beginning = NULL;
    if (begin->state == BEGIN_FETCHING) {
        file_base_cancel(&begin->fetch);
        finish(begin, REPLICA_E_CANCELLED);
    }
}

/* The loop has ended: no answer comes any more. */
void file_begin_close(struct node_files *files)
{
    while (files->begins.n > 0) {
        struct file_begin *begin = REPLICA_ITEM(files->begins.first, struct file_begin, among_all);
        struct node_file_beginning *beginning = begin->beginning;
        file_base_cancel(&begin->fetch);
        free_begin(begin);
        if (beginning != NULL) {
            beginning->begin = NULL;
            beginning->done(beginning, REPLICA_E_CANCELLED);
        }
    }
}
