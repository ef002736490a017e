/* Looking at entries, and reading files: what that means is in files/files.h. */
#include "services/api/audit.h"
#include "services/api/fs.h"

#include "fs/files/file_copy.h"
#include "replica/contents_files.h"
#include "replica/merkle.h"

#include <assert.h>
#include <stdlib.h>
#include <unistd.h>

#define ATTEMPTS_MAX 8 /* fetches of one file that does not stay here */

/* 0, or the call is answered. */
static int look_up(struct api_call *call, struct api_path *ret_path, struct replica_version *ret_version)
{
    struct replica_view *view;
    struct api_at at;
    bool follow = false;
    int code = api_params_get_view(call, &view);
    if (code == 0)
        code = api_params_get_path(call, "path", true, ret_path);
    if (code == 0)
        code = api_fs_get_at(call, &at);
    if (code == 0)
        code = api_params_get_bool(call, "follow", &follow);
    if (code != 0)
        return code;
    if (follow)
        return api_fs_follow(call, view, ret_path, &at, ret_version);
    code = api_fs_look_up(view, ret_path->path, &at, ret_version);
    if (code == REPLICA_E_NOTDIR)
        api_fs_fail_unfollowed(call, view, ret_path->path, code);
    else if (code != 0)
        api_fs_fail_look_up(call, ret_path->path, &at, code);
    return code;
}

void api_fs_read_stat(struct api_call *call)
{
    struct replica_version version;
    struct replica_buffer reply;
    struct api_path path;
    replica_version_init(&version);
    if (look_up(call, &path, &version) == 0) {
        node_files_refresh(node_get_files(api_node(call->api)), &version.entry);
        if (version.entry.kind == REPLICA_KIND_FILE && version.entry.blob.kind == REPLICA_BLOB_CONTENT)
            (void)replica_contents_glance(api_contents(call), &version.entry.blob.content);
        api_call_reply_begin(call, &reply);
        api_entry_pack(&reply, api_contents(call), "path", path.path, &version);
        api_call_reply(call, &reply);
    }
    replica_version_close(&version);
}

/* fs.list */

struct listing {
    struct node_files *files;
    struct replica_contents *contents;
    struct replica_buffer items;
    size_t n;
    bool full;
};

static int list_child(void *context, struct replica_path name, const struct replica_version *version)
{
    struct listing *listing = context;
    struct replica_version shown = *version;
    node_files_refresh(listing->files, &shown.entry);
    api_entry_pack(&listing->items, listing->contents, "name", name, &shown);
    listing->n++;
    listing->full = listing->items.size > API_REPLY_MAX;
    return listing->full ? WALK_STOP : 0;
}

/* The parameter `path`; with `follow`, where its symbolic links lead. 0, or the call is answered. */
static int get_directory(struct api_call *call, struct replica_view *view, struct api_path *ret_path)
{
    const struct api_at now = {.given = false};
    struct replica_version version;
    bool follow = false;
    int code = api_params_get_path(call, "path", true, ret_path);
    if (code == 0)
        code = api_params_get_bool(call, "follow", &follow);
    if (code != 0 || !follow)
        return code;
    replica_version_init(&version);
    code = api_fs_follow(call, view, ret_path, &now, &version);
    replica_version_close(&version);
    return code;
}

void api_fs_read_list(struct api_call *call)
{
    struct listing listing = {.files = node_get_files(api_node(call->api)), .contents = api_contents(call)};
    struct replica_view *view;
    struct replica_buffer reply;
    struct api_path path;
    const char *after = "";
    uint64_t limit = API_ENTRIES_MAX;
    size_t after_n = 0, reads = 0;
    bool more = false;
    int code;
    if (api_params_get_view(call, &view) != 0 || get_directory(call, view, &path) != 0 ||
        api_params_get_text(call, "after", false, &after, &after_n) != 0 ||
        api_params_get_uint(call, "limit", false, UINT32_MAX, &limit) != 0)
        return;
    if (after_n > REPLICA_NAME_MAX || limit == 0) {
        api_call_fail(call, REPLICA_E_INVALID, "fs.list: `after` must be a name, and `limit` must not be 0");
        return;
    }
    replica_buffer_init(&listing.items);
    code = replica_view_list(view, path.path, (struct replica_path){after, after_n},
                             limit < API_ENTRIES_MAX ? (size_t)limit : API_ENTRIES_MAX, &reads, &more,
                             list_child, &listing);
    if (code < 0) {
        replica_buffer_close(&listing.items);
        api_fs_fail_unfollowed(call, view, path.path, code);
        return;
    }
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 2);
    api_pack_bool(&reply, "more", more || listing.full);
    api_pack_key(&reply, "entries");
    replica_pack_array(&reply, listing.n);
    replica_buffer_append(&reply, listing.items.data, listing.items.size);
    reply.failed = reply.failed || listing.items.failed;
    replica_buffer_close(&listing.items);
    api_call_reply(call, &reply);
}

/* fs.read, fs.open and fs.verify: look up → open → read on a worker, or hand out a descriptor → fetch what
 * turned out to be missing, and again. The file that was opened keeps its bytes, whatever becomes of its name
 * meanwhile. */

struct reading {
    struct replica_id view;
    struct api_path path;
    struct api_at at;
    bool whole;       /* fs.open, fs.verify */
    bool verify;      /* fs.verify */
    bool is_linkable; /* fs.open: the descriptor has to be of a file in the data directory */
    bool
        is_copied; /* fs.open: the content is in a pack, or will be, so the descriptor is of a copy in memory */
    bool damaged;
    struct replica_id volume;
    const char *copy_directory; /* NULL until a private copy was tried */
    uint64_t offset, size;
    size_t length;
    struct replica_blob blob; /* what the file was; without inline bytes */
    struct node_file *file;
    struct node_file_fetching fetching;
    struct replica_contents *contents;
    struct api_call *call;
    int attempts;
    uint8_t *data;
    size_t data_n;
    int fd;            /* of an answer; -1: data */
    uint64_t checksum; /* of what is behind it; 0: not known */
    int code;
};

static void free_reading(void *state)
{
    struct reading *reading = state;
    node_file_fetch_cancel(&reading->fetching);
    node_files_release(&reading->file);
    if (reading->fd >= 0)
        close(reading->fd);
    free(reading->data);
    free(reading);
}

static void fail_reading(struct api_call *call, int code)
{
    const struct reading *reading = call->state;
    if (code == REPLICA_E_INVALID)
        api_call_fail(call, code, "/%s: is not a regular file", reading->path.text);
    else if (reading->blob.kind == REPLICA_BLOB_CONTENT && code == REPLICA_E_NOSPACE)
        api_fs_fail_space(call, reading->path.path, &reading->blob.content, reading->whole);
    else if (reading->blob.kind == REPLICA_BLOB_CONTENT)
        api_fs_fail_content(call, reading->path.path, &reading->blob.content, code, NULL, 0);
    else
        api_fs_fail_path(call, reading->path.path, code, NULL, 0);
}

static void reply_reading(struct api_call *call)
{
    struct reading *reading = call->state;
    struct replica_buffer reply;
    int fd = reading->fd;
    assert(fd >= 0 || reading->data != NULL);
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, (size_t)1 + reading->whole + (reading->checksum != 0));
    if (reading->whole)
        api_pack_uint(&reply, "size", reading->size);
    if (reading->checksum != 0)
        api_pack_uint(&reply, "checksum", reading->checksum);
    if (fd >= 0) {
        api_pack_uint(&reply, "fd", 0);
        reading->fd = -1;
        api_call_reply_fd(call, &reply, fd);
        return;
    }
    api_pack_key(&reply, "data");
    replica_pack_bin(&reply, reading->data, reading->data_n);
    free(reading->data);
    reading->data = NULL;
    api_call_reply(call, &reply);
}

static void reply_verified(struct api_call *call)
{
    const struct reading *reading = call->state;
    struct replica_buffer reply;
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 1);
    api_pack_bool(&reply, "damaged", reading->damaged);
    api_call_reply(call, &reply);
}

static void use_file(struct api_call *call);

static void on_progress(struct node_file_fetching *fetching, uint64_t bytes, uint64_t total)
{
    api_call_progress_now(fetching->context, bytes, total);
}

static void on_fetched(struct node_file_fetching *fetching, int code)
{
    struct api_call *call = fetching->context;
    const struct reading *reading = call->state;
    if (code == 0)
        use_file(call);
    else if (fetching->reason_n > 0)
        api_fs_fail_path(call, reading->path.path, code, fetching->reason, fetching->reason_n);
    else
        fail_reading(call, code);
}

static void fetch_missing(struct api_call *call)
{
    struct reading *reading = call->state;
    const bool is_whole = reading->whole && !reading->is_copied;
    if (++reading->attempts >
        ATTEMPTS_MAX) { /* it goes as often as it comes, or somebody keeps touching it */
        fail_reading(call, REPLICA_E_BUSY);
        return;
    }
    reading->fetching = (struct node_file_fetching){.file = reading->file,
                                                    .offset = reading->offset,
                                                    .n = is_whole ? UINT64_MAX : reading->length,
                                                    .keeps = !is_whole,
                                                    .timeout_ms = call->timeout_ms,
                                                    .progress = on_progress,
                                                    .done = on_fetched,
                                                    .context = call};
    node_file_fetch(&reading->fetching);
    if (!reading->verify)
        node_files_note_miss(reading->file, reading->offset);
}

/* The buffer is made here: many calls may wait for a worker. */
static void run_reading(struct api_call *call)
{
    struct reading *reading = call->state;
    assert(reading->length <= API_DATA_MAX);
    free(reading->data);
    reading->data = malloc(reading->length > 0 ? reading->length : 1);
    reading->code = reading->data == NULL
                        ? REPLICA_E_NOMEM
                        : node_file_read_verified(reading->file, reading->data, reading->length,
                                                  reading->offset, &reading->data_n);
}

static void run_copy_to_memory(struct api_call *call)
{
    struct reading *reading = call->state;
    reading->code = node_file_copy_to_memory(reading->file, (size_t)reading->size, &reading->fd);
    if (reading->code == 0)
        reading->checksum = replica_contents_checksum(reading->contents, &reading->blob.content);
}

static int on_verifying(void *context, uint64_t bytes)
{
    const struct reading *reading = context;
    api_call_progress(reading->call, bytes, reading->size);
    return api_call_is_gone(reading->call);
}

static void run_verify(struct api_call *call)
{
    struct reading *reading = call->state;
    reading->code = replica_contents_verify(reading->contents, &reading->blob.content, on_verifying, reading);
}

static void on_read(struct api_call *call)
{
    struct reading *reading = call->state;
    node_file_fetch_end(&reading->fetching);
    if (reading->code == 0 && reading->verify)
        reply_verified(call);
    else if (reading->code == 0)
        reply_reading(call);
    else if (reading->code == REPLICA_E_AGAIN || reading->code == REPLICA_E_ABSENT ||
             reading->code == REPLICA_E_CORRUPT) {
        reading->damaged = reading->damaged || reading->code == REPLICA_E_CORRUPT;
        fetch_missing(call);
    } else
        fail_reading(call, reading->code);
}

/* What is larger than a message goes as a descriptor, and so does every content that has a file of its
 * own. */
static bool goes_as_descriptor(const struct reading *reading)
{
    return reading->whole &&
           reading->size >
               (reading->blob.kind == REPLICA_BLOB_CONTENT ? REPLICA_CONTENTS_PACKED_MAX : API_DATA_MAX);
}

static void open_descriptor(struct api_call *call)
{
    struct reading *reading = call->state;
    struct node_file_times now;
    int code = node_file_read_fd(reading->file, &reading->fd);
    reading->is_copied = code == REPLICA_E_AGAIN && !reading->is_linkable &&
                         reading->blob.kind == REPLICA_BLOB_CONTENT && reading->size <= REPLICA_CHUNK_SIZE;
    if (reading->is_copied)
        api_job(call, run_copy_to_memory, on_read);
    else if (code == REPLICA_E_AGAIN)
        fetch_missing(call);
    else if (code != 0)
        fail_reading(call, code);
    else {
        node_files_look(reading->file, &now); /* a draft was written until it was sealed for this */
        reading->size = now.size;
        if (reading->blob.kind == REPLICA_BLOB_CONTENT)
            reading->checksum = replica_contents_checksum(reading->contents, &reading->blob.content);
        reply_reading(call);
    }
}

static void run_copy(struct api_call *call)
{
    struct reading *reading = call->state;
    reading->code = node_file_copy(reading->file, reading->size, reading->copy_directory, &reading->fd);
    if (reading->code == 0)
        reading->checksum = replica_contents_checksum(reading->contents, &reading->blob.content);
}

static void on_copied(struct api_call *call)
{
    const struct reading *reading = call->state;
    if (reading->code == 0)
        reply_reading(call);
    else
        open_descriptor(call);
}

/* A file that was complete without a fetch was warmed or is in repeated use, and so is shared. */
static void open_descriptor_or_copy(struct api_call *call)
{
    struct reading *reading = call->state;
    struct node *node = api_node(call->api);
    if (reading->attempts == 0 || reading->is_linkable || reading->copy_directory != NULL ||
        reading->blob.kind != REPLICA_BLOB_CONTENT ||
        !node_file_copy_is_worthwhile(node, &reading->volume, &reading->blob.content)) {
        open_descriptor(call);
        return;
    }
    reading->copy_directory = node_get_config(node)->data;
    api_job(call, run_copy, on_copied);
}

static void use_file(struct api_call *call)
{
    const struct reading *reading = call->state;
    assert(reading->file != NULL);
    if (reading->verify && reading->blob.kind != REPLICA_BLOB_CONTENT)
        reply_verified(call); /* in the entry, or written here and not a content yet */
    else if (reading->verify)
        api_job(call, run_verify, on_read);
    else if (goes_as_descriptor(reading))
        open_descriptor_or_copy(call);
    else
        api_job(call, run_reading, on_read);
}

/* 0: the file is open, and what to read of it is known. */
static int open_file(struct api_call *call, struct replica_view *view, const struct replica_entry *entry)
{
    struct reading *reading = call->state;
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct node_file_origin origin = {.view = options->id, .volume = options->volume};
    struct node_file_times now;
    int code;
    if (entry->kind == REPLICA_KIND_DIRECTORY)
        return REPLICA_E_ISDIR;
    reading->blob = entry->blob;
    reading->volume = options->volume;
    code = node_files_open(node_get_files(api_node(call->api)), &origin, entry, &reading->file);
    if (code != 0)
        return code;
    node_files_look(reading->file, &now);
    reading->size = now.size;
    if (reading->whole)
        reading->length = now.size < API_DATA_MAX ? (size_t)now.size : API_DATA_MAX;
    return 0;
}

static void begin_reading(struct api_call *call)
{
    struct reading *reading = call->state;
    struct replica_view *view = api_view(call, &reading->view);
    struct replica_version version;
    int code;
    if (view == NULL) {
        fail_reading(call, REPLICA_E_NOTFOUND);
        return;
    }
    replica_version_init(&version);
    if (api_fs_follow(call, view, &reading->path, &reading->at, &version) == 0 &&
        (reading->verify || api_audit_call_open(call, view, reading->path.path, reading->offset) == 0)) {
        code = open_file(call, view, &version.entry);
        if (code == 0)
            use_file(call);
        else
            fail_reading(call, code);
    }
    replica_version_close(&version);
}

/* NULL: answered. */
static struct reading *new_reading(struct api_call *call)
{
    struct replica_view *view;
    struct reading *reading;
    if (api_params_get_view(call, &view) != 0)
        return NULL;
    reading = api_call_new_state(call, sizeof *reading, free_reading);
    if (reading == NULL)
        return NULL;
    reading->fd = -1;
    reading->call = call;
    reading->view = replica_view_info(view)->options.id;
    reading->contents = api_contents(call);
    return api_params_get_path(call, "path", true, &reading->path) == 0 &&
                   api_fs_get_at(call, &reading->at) == 0
               ? reading
               : NULL;
}

void api_fs_read(struct api_call *call)
{
    struct reading *reading = new_reading(call);
    uint64_t length = 0;
    if (reading == NULL || api_params_get_uint(call, "offset", true, INT64_MAX, &reading->offset) != 0 ||
        api_params_get_uint(call, "length", true, API_DATA_MAX, &length) != 0)
        return;
    reading->length = (size_t)length;
    begin_reading(call);
}

void api_fs_read_open(struct api_call *call)
{
    struct reading *reading = new_reading(call);
    if (reading == NULL || api_params_get_bool(call, "linkable", &reading->is_linkable) != 0)
        return;
    reading->whole = true;
    begin_reading(call);
}

void api_fs_read_verify(struct api_call *call)
{
    struct reading *reading = new_reading(call);
    if (reading == NULL)
        return;
    reading->whole = reading->verify = true;
    begin_reading(call);
}
