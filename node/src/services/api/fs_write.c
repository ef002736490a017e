/* fs.write and fs.set: changing a file's bytes and attributes. What that means is in files/files.h.
 *
 *   attempt: the name is looked up ──▸ a worker changes the bytes ──▸ attributes are set in a step ──▸ answered
 *      ▴   │                             ▴    │ no draft takes writes
 *      │   │                             └────┴─▸ the file is given one (node_file_begin)
 *      │   └─there is none─▸ a worker makes it, with its bytes ─▸ a step names it ──▸ answered
 *      └─────it is not the file any more that was looked up: after any of these
 *
 * Each repetition means that somebody else has changed the same file meanwhile, or a commit has frozen it.
 * After ATTEMPTS_MAX of them the caller is told so. */
#include "services/api/fs.h"

#include "fs/files/files.h"
#include "fs/mount/mount.h"
#include "replica/merkle.h"
#include "replica/view_intent.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define ATTEMPTS_MAX 8 /* while others write the same file, or commits freeze it */

struct writing {
    struct api_call *call;
    struct node_files *files;
    struct node_file_origin origin;
    struct api_path path;
    bool create, appends;
    bool attributes; /* fs.set: those of the params */
    bool truncates;  /* to new_size */
    bool dates;      /* with mtime_ns */
    uint64_t new_size;
    int64_t mtime_ns;
    const uint8_t *data; /* in the message */
    size_t n;
    uint64_t offset;
    struct replica_buffer xattrs;
    /* an attempt */
    int attempts;
    struct node_file *file;
    struct node_mounts_share *share; /* with programs that have it open; NULL: there can be none */
    bool is_changing;                /* its bytes, and they were not told yet */
    struct replica_blob blob;        /* of the file as it was looked up; without inline bytes */
    struct replica_entry entry;      /* of a new one */
    struct node_file_beginning beginning;
};

/* Also of a change that failed, or whose app has gone: some of it may be there. */
static void tell_mounts(struct writing *writing)
{
    const uint64_t inode = node_mounts_share_inode(writing->share);
    node_mounts_share_close(&writing->share); /* first: nobody needs to be told of his own writes */
    if (writing->is_changing)
        node_mounts_written(node_get_mounts(api_node(writing->call->api)), &writing->origin.view,
                            writing->path.path, inode);
    writing->is_changing = false;
}

static void free_writing(void *state)
{
    struct writing *writing = state;
    node_file_begin_cancel(&writing->beginning);
    tell_mounts(writing);
    node_files_release(&writing->file);
    replica_buffer_close(&writing->xattrs);
    free(writing);
}

static void fail_writing(struct api_call *call, int code, const uint8_t *result, size_t n)
{
    const struct writing *writing = call->state;
    if (code == REPLICA_E_INVALID && n == 0)
        api_call_fail(call, code, "/%s: is not a regular file", writing->path.text);
    else if (code == REPLICA_E_BUSY && n == 0)
        api_call_fail(call, code, "/%s: other writers keep changing the file; try again", writing->path.text);
    else if (code == REPLICA_E_NOSPACE && n == 0 && writing->blob.kind == REPLICA_BLOB_CONTENT)
        api_fs_fail_space(call, writing->path.path, &writing->blob.content, false);
    else if (writing->file != NULL && writing->blob.kind == REPLICA_BLOB_CONTENT)
        api_fs_fail_content(call, writing->path.path, &writing->blob.content, code, result, n);
    else
        api_fs_fail_path(call, writing->path.path, code, result, n);
}

/* Attributes */

/* As the params say; they were found right before. Kind and what belongs to it cannot be changed. */
static void set_attributes(struct writing *writing, struct replica_entry *entry)
{
    struct replica_entry changed = *entry;
    if (api_entry_read(writing->call, writing->path.text, &writing->call->params, &changed,
                       &writing->xattrs) != 0)
        return;
    entry->mode = changed.mode;
    entry->uid = changed.uid;
    entry->gid = changed.gid;
    entry->mtime_ns = changed.mtime_ns;
    entry->xattrs = changed.xattrs;
    entry->xattrs_size = changed.xattrs_size;
}

/* The time of a draft is that of its file. */
static bool is_draft(const struct replica_entry *entry)
{
    return entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_DRAFT;
}

static int edit_set(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    struct writing *writing = state;
    struct replica_version version;
    int rv;
    assert(writing->attributes);
    replica_version_init(&version);
    rv = replica_view_lookup(view, writing->path.path, &version);
    if (rv == 0 && writing->dates && writing->file == NULL && is_draft(&version.entry))
        rv = REPLICA_E_STALE;
    if (rv == 0) {
        set_attributes(writing, &version.entry);
        if (writing->dates && version.entry.kind == REPLICA_KIND_DIRECTORY)
            rv = replica_view_put(view, writing->path.path, &version.entry, log);
        else
            rv = replica_view_write(view, writing->path.path, &version.entry, log);
    }
    replica_version_close(&version);
    return rv;
}

/* Bytes */

static int run_change(struct api_call *call)
{
    struct writing *writing = call->state;
    assert(writing->file != NULL);
    int rv = 0;
    if (writing->truncates)
        rv = node_file_truncate(writing->file, writing->new_size);
    else if (!writing->attributes)
        rv = node_file_write(writing->file, writing->data, writing->n, writing->offset);
    if (rv == 0 && writing->dates)
        rv = node_file_set_mtime(writing->file, writing->mtime_ns);
    return rv;
}

static void on_begun(struct node_file_beginning *beginning, int code)
{
    api_task_resume(beginning->context, code, NULL, 0);
}

static void on_progress(struct node_file_beginning *beginning, uint64_t bytes, uint64_t total)
{
    api_call_progress_now(beginning->context, bytes, total);
}

static void begin_draft(struct api_call *call)
{
    struct writing *writing = call->state;
    writing->is_changing = false;
    api_task_wait(call);
    writing->beginning =
        (struct node_file_beginning){.file = writing->file,
                                     .path = writing->path.path,
                                     .tracker = node_mounts_share_tracker(writing->share),
                                     .keep = writing->truncates ? writing->new_size : UINT64_MAX,
                                     .offset = writing->truncates ? writing->new_size : writing->offset,
                                     .n = writing->n,
                                     .appends = writing->appends,
                                     .timeout_ms = call->timeout_ms,
                                     .progress = on_progress,
                                     .done = on_begun,
                                     .context = call};
    node_file_begin(&writing->beginning);
}

static void change_bytes(struct api_call *call)
{
    struct writing *writing = call->state;
    API_TASK (call) {
        do {
            writing->is_changing = true;
            call->changed_view = call->view_id;
            API_AWAIT(call, api_job(call, run_change));
            if (call->code == REPLICA_E_NOSPACE) {
                API_AWAIT(call, api_call_make_space_for_data(call, writing->n, false, 0 /* growth */));
                if (call->code != 0)
                    api_fs_fail_path(call, writing->path.path, call->code, NULL, 0);
            } else if (call->code == REPLICA_E_AGAIN) {
                API_AWAIT(call, begin_draft(call));
                if (call->code == REPLICA_E_NOTFOUND ||
                    (call->code == 0 && ++writing->attempts >= ATTEMPTS_MAX))
                    call->code = REPLICA_E_STALE;
            } else {
                tell_mounts(writing);
                break;
            }
        } while (call->code == 0);
        if (call->code == 0 && writing->attributes)
            API_AWAIT(call, api_fs_run_edit(call, edit_set));
    }
}

/* A new file has its bytes before anybody sees it. */

static int run_create(struct api_call *call)
{
    struct writing *writing = call->state;
    assert(writing->create && writing->file == NULL);
    writing->entry = (struct replica_entry){.kind = REPLICA_KIND_FILE,
                                            .mode = 0644,
                                            .uid = call->uid,
                                            .gid = call->gid,
                                            .mtime_ns = api_fs_now_ns()};
    int rv = node_files_create(writing->files, &writing->origin, &writing->entry, &writing->file);
    if (rv == 0)
        rv = node_file_write(writing->file, writing->data, writing->n, writing->offset);
    return rv;
}

static int edit_create(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    struct writing *writing = state;
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_view_lookup(view, writing->path.path, &version);
    replica_version_close(&version);
    if (rv != REPLICA_E_NOTFOUND)
        return rv == 0 ? REPLICA_E_STALE : rv;
    node_files_refresh(writing->files, &writing->entry);
    rv = replica_view_put(view, writing->path.path, &writing->entry, log);
    if (rv == 0 && writing->appends)
        rv = replica_view_intent_note_append(view, writing->path.path, true /* is_created */, log);
    if (rv == 0)
        node_file_named(writing->file, view);
    return rv;
}

static void create_file(struct api_call *call)
{
    struct writing *writing = call->state;
    API_TASK (call) {
        do {
            API_AWAIT(call, api_job(call, run_create));
            if (call->code != REPLICA_E_NOSPACE)
                break;
            API_AWAIT(call, api_call_make_space_for_data(call, writing->n, false, 0 /* growth */));
            node_files_release(&writing->file);
        } while (call->code == 0);
        if (call->code == 0)
            API_AWAIT(call, api_fs_run_edit(call, edit_create));
    }
}

/* An attempt: look → change, or create */

static int open_file(struct writing *writing, const struct replica_entry *entry)
{
    int rv;
    if (entry->kind == REPLICA_KIND_DIRECTORY)
        return REPLICA_E_ISDIR;
    writing->blob = entry->blob;
    rv = node_mounts_share_open(node_get_mounts(api_node(writing->call->api)), &writing->origin.view,
                                writing->path.path, &writing->share, &writing->file);
    return rv == 0 && writing->file == NULL
               ? node_files_open(writing->files, &writing->origin, entry, &writing->file)
               : rv;
}

/* Operation. The outcome STALE without an answer means that the file has changed since its look-up. */
static void attempt(struct api_call *call)
{
    struct writing *writing = call->state;
    struct replica_view *view = api_view(call, &writing->origin.view);
    struct replica_version version;
    bool changes_bytes = true;
    int code;
    assert(writing->file == NULL);
    replica_version_init(&version);
    code = view == NULL ? REPLICA_E_NOTFOUND : replica_view_lookup(view, writing->path.path, &version);
    if (code == 0 && writing->attributes && !writing->truncates)
        changes_bytes = writing->dates && is_draft(&version.entry);
    if (code == 0 && changes_bytes)
        code = open_file(writing, &version.entry);
    replica_version_close(&version);
    if (code == 0 && changes_bytes)
        api_task_call(call, change_bytes);
    else if (code == 0)
        api_fs_run_edit(call, edit_set);
    else if (code == REPLICA_E_NOTFOUND && view != NULL && writing->create)
        api_task_call(call, create_file);
    else
        fail_writing(call, code, NULL, 0);
}

static int read_write(struct api_call *call, struct writing *writing)
{
    if (API_PARAMS(call, API_UINT("offset", &writing->offset, INT64_MAX, API_REQUIRED),
                   API_BIN("data", &writing->data, &writing->n, API_REQUIRED, .max = API_DATA_MAX,
                           .must_be = "binary data of at most 1 MiB"),
                   API_BOOL("create", &writing->create), API_BOOL("append", &writing->appends)) != 0)
        return REPLICA_E_INVALID;
    if (writing->offset <= REPLICA_CONTENT_SIZE_MAX - writing->n)
        return 0;
    fail_writing(call, REPLICA_E_TOOBIG, NULL, 0);
    return REPLICA_E_TOOBIG;
}

static int read_set(struct api_call *call, struct writing *writing)
{
    struct replica_entry entry = {.kind = REPLICA_KIND_FILE};
    if (api_entry_read(call, writing->path.text, &call->params, &entry, &writing->xattrs) != 0 ||
        API_PARAMS(
            call,
            API_UINT("size", &writing->new_size, REPLICA_CONTENT_SIZE_MAX, .is_given = &writing->truncates),
            API_INT("mtime_ns", &writing->mtime_ns, .is_given = &writing->dates)) != 0)
        return REPLICA_E_INVALID;
    if (entry.xattrs_size > 0 && replica_entry_check(&entry) == REPLICA_E_INVALID)
        return api_call_fail(call, REPLICA_E_INVALID,
                             "/%s: the name of an extended attribute has 1 to 255 bytes, and no NUL",
                             writing->path.text);
    return 0;
}

void api_fs_write(struct api_call *call)
{
    struct writing *writing = api_call_state(call, sizeof *writing, free_writing);
    API_TASK (call) {
        *writing = (struct writing){.call = call,
                                    .files = node_get_files(api_node(call->api)),
                                    .origin = {.view = call->view_id, .volume = call->volume_id},
                                    .attributes = strcmp(call->method->name, "fs.set") == 0};
        if (API_PARAMS(call, API_PATH("path", &writing->path, API_REQUIRED)) != 0 ||
            (writing->attributes ? read_set(call, writing) : read_write(call, writing)) != 0)
            return;
        do {
            API_AWAIT(call, attempt(call));
            if (call->code != REPLICA_E_STALE || call->answer_n > 0)
                break;
            tell_mounts(writing);
            node_files_release(&writing->file);
            call->code = REPLICA_E_BUSY;
        } while (++writing->attempts < ATTEMPTS_MAX);
        if (call->code == 0)
            api_call_reply_nil(call);
        else
            fail_writing(call, call->code, call->answer, call->answer_n);
    }
}
