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

#include <assert.h>
#include <stdlib.h>

#define ATTEMPTS_MAX 8 /* while others write the same file, or commits freeze it */

struct writing {
    struct api_call *call;
    struct node_files *files;
    struct node_file_origin origin;
    struct api_path path;
    bool create;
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
    int code;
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

static void attempt(struct api_call *call);

/* The file is not what it was when it was looked up. */
static void attempt_again(struct api_call *call)
{
    struct writing *writing = call->state;
    tell_mounts(writing);
    node_files_release(&writing->file);
    if (++writing->attempts < ATTEMPTS_MAX)
        attempt(call);
    else
        fail_writing(call, REPLICA_E_BUSY, NULL, 0);
}

static void on_written(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    if (code == 0)
        api_call_reply_nil(call);
    else if (code == REPLICA_E_STALE && n == 0)
        attempt_again(call);
    else
        fail_writing(call, code, result, n);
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
        rv = replica_view_write(view, writing->path.path, &version.entry, log);
    }
    replica_version_close(&version);
    return rv;
}

/* Bytes */

static void run_change(struct api_call *call)
{
    struct writing *writing = call->state;
    assert(writing->file != NULL);
    writing->code = 0;
    if (writing->truncates)
        writing->code = node_file_truncate(writing->file, writing->new_size);
    else if (!writing->attributes)
        writing->code = node_file_write(writing->file, writing->data, writing->n, writing->offset);
    if (writing->code == 0 && writing->dates)
        writing->code = node_file_set_mtime(writing->file, writing->mtime_ns);
}

static void on_changed(struct api_call *call);

static void change(struct api_call *call)
{
    struct writing *writing = call->state;
    writing->is_changing = true;
    call->changed_view = writing->origin.view;
    api_job(call, run_change, on_changed);
}

static void on_begun(struct node_file_beginning *beginning, int code)
{
    struct api_call *call = beginning->context;
    struct writing *writing = call->state;
    if (code == REPLICA_E_STALE || code == REPLICA_E_NOTFOUND ||
        (code == 0 && ++writing->attempts >= ATTEMPTS_MAX))
        attempt_again(call);
    else if (code != 0)
        fail_writing(call, code, NULL, 0);
    else
        change(call);
}

static void on_progress(struct node_file_beginning *beginning, uint64_t bytes, uint64_t total)
{
    api_call_progress_now(beginning->context, bytes, total);
}

static void change_again(struct api_call *call, int code)
{
    if (code == 0)
        change(call);
    else
        api_fs_fail_path(call, ((struct writing *)call->state)->path.path, code, NULL, 0);
}

static void on_changed(struct api_call *call)
{
    struct writing *writing = call->state;
    if (writing->code == REPLICA_E_NOSPACE) {
        api_call_make_space(call, writing->n, false, change_again);
        return;
    }
    if (writing->code == REPLICA_E_AGAIN) {
        writing->is_changing = false;
        writing->beginning =
            (struct node_file_beginning){.file = writing->file,
                                         .path = writing->path.path,
                                         .tracker = node_mounts_share_tracker(writing->share),
                                         .keep = writing->truncates ? writing->new_size : UINT64_MAX,
                                         .offset = writing->truncates ? writing->new_size : writing->offset,
                                         .n = writing->n,
                                         .timeout_ms = call->timeout_ms,
                                         .progress = on_progress,
                                         .done = on_begun,
                                         .context = call};
        node_file_begin(&writing->beginning);
        return;
    }
    tell_mounts(writing);
    if (writing->code == 0 && writing->attributes)
        api_fs_run_edit(call, &writing->origin.view, edit_set, on_written);
    else
        on_written(call, NULL, writing->code, NULL, 0);
}

/* A new file has its bytes before anybody sees it. */

static void run_create(struct api_call *call)
{
    struct writing *writing = call->state;
    assert(writing->create && writing->file == NULL);
    writing->entry = (struct replica_entry){.kind = REPLICA_KIND_FILE,
                                            .mode = 0644,
                                            .uid = call->uid,
                                            .gid = call->gid,
                                            .mtime_ns = api_fs_now_ns()};
    writing->code = node_files_create(writing->files, &writing->origin, &writing->entry, &writing->file);
    if (writing->code == 0)
        writing->code = node_file_write(writing->file, writing->data, writing->n, writing->offset);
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
    if (rv == 0)
        node_file_named(writing->file, view);
    return rv;
}

static void create_again(struct api_call *call, int code)
{
    struct writing *writing = call->state;
    node_files_release(&writing->file);
    if (code == 0)
        attempt(call);
    else
        fail_writing(call, code, NULL, 0);
}

static void on_created(struct api_call *call)
{
    struct writing *writing = call->state;
    if (writing->code == 0)
        api_fs_run_edit(call, &writing->origin.view, edit_create, on_written);
    else if (writing->code == REPLICA_E_NOSPACE)
        api_call_make_space(call, writing->n, false, create_again);
    else
        on_written(call, NULL, writing->code, NULL, 0);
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
        change(call);
    else if (code == 0)
        api_fs_run_edit(call, &writing->origin.view, edit_set, on_written);
    else if (code == REPLICA_E_NOTFOUND && view != NULL && writing->create)
        api_job(call, run_create, on_created);
    else
        fail_writing(call, code, NULL, 0);
}

/* NULL: answered. */
static struct writing *new_writing(struct api_call *call)
{
    struct replica_view *view;
    struct writing *writing;
    if (api_fs_get_writable_view(call, &view) != 0)
        return NULL;
    writing = api_call_new_state(call, sizeof *writing, free_writing);
    if (writing == NULL)
        return NULL;
    replica_buffer_init(&writing->xattrs);
    writing->call = call;
    writing->files = node_get_files(api_node(call->api));
    writing->origin.view = replica_view_info(view)->options.id;
    writing->origin.volume = replica_view_info(view)->options.volume;
    return api_params_get_path(call, "path", true, &writing->path) == 0 ? writing : NULL;
}

void api_fs_write(struct api_call *call)
{
    struct writing *writing = new_writing(call);
    if (writing == NULL || api_params_get_uint(call, "offset", true, INT64_MAX, &writing->offset) != 0 ||
        api_params_get_data(call, "data", &writing->data, &writing->n) != 0 ||
        api_params_get_bool(call, "create", &writing->create) != 0)
        return;
    if (writing->offset > REPLICA_CONTENT_SIZE_MAX - writing->n)
        fail_writing(call, REPLICA_E_TOOBIG, NULL, 0);
    else
        attempt(call);
}

void api_fs_write_set(struct api_call *call)
{
    struct writing *writing = new_writing(call);
    struct replica_entry entry = {.kind = REPLICA_KIND_FILE};
    struct replica_pack_reader given;
    if (writing == NULL ||
        api_entry_read(call, writing->path.text, &call->params, &entry, &writing->xattrs) != 0 ||
        api_params_get_uint(call, "size", false, REPLICA_CONTENT_SIZE_MAX, &writing->new_size) != 0)
        return;
    if (entry.xattrs_size > 0 && replica_entry_check(&entry) == REPLICA_E_INVALID) {
        api_call_fail(call, REPLICA_E_INVALID,
                      "/%s: the name of an extended attribute has 1 to 255 bytes, and no NUL",
                      writing->path.text);
        return;
    }
    writing->attributes = true;
    writing->truncates = api_params_find(call, "size", &given);
    writing->dates = api_params_find(call, "mtime_ns", &given);
    writing->mtime_ns = entry.mtime_ns;
    attempt(call);
}
