/* Looking at entries, and reading files: what that means is in files/files.h. */
#include "services/api/api_internal.h"
#include "services/api/audit.h"
#include "services/api/fs.h"

#include "fs/files/file_copy.h"
#include "fs/files/file_scattered.h"
#include "fs/files/file_source.h"
#include "replica/catalog.h"
#include "replica/contents_files.h"
#include "replica/merkle.h"
#include "replica/resolve.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ATTEMPTS_MAX 8 /* fetches of one file that does not stay here */

/* 0, or the call is answered. */
static int look_up(struct api_call *call, struct api_path *ret_path, struct replica_version *ret_version)
{
    struct replica_view *view = api_call_view(call);
    struct api_at at;
    bool follow = false;
    int code = API_PARAMS(call, API_PATH("path", ret_path, API_REQUIRED));
    if (code == 0)
        code = api_fs_get_at(call, &at);
    if (code == 0)
        code = API_PARAMS(call, API_BOOL("follow", &follow));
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

/* Whether the file's data is missing on this node, because it was damaged here or the bucket has lost it. */
static bool is_damaged(struct api_call *call, const struct replica_entry *entry)
{
    const struct replica_volume *replica =
        gossip_peer_volume(api_peer(call), &replica_view_info(api_call_view(call))->options.volume);
    const struct replica_content_id *content = &entry->blob.content;
    bool is_in_catalog = false;
    if (entry->kind != REPLICA_KIND_FILE || entry->blob.kind != REPLICA_BLOB_CONTENT ||
        replica_contents_state(api_contents(call), content) >= REPLICA_CONTENTS_FILLED)
        return false;
    if (replica != NULL)
        (void)replica_catalog_is_lost(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                      content, &is_in_catalog);
    return is_in_catalog || replica_contents_is_damaged(api_contents(call), content);
}

static void pack_link(void *context, struct replica_path path, const struct replica_version *link)
{
    struct api_call *call = context;

    api_pack_map(&call->result, NULL);
    api_entry_pack(&call->result, api_contents(call), "path", path, link);
    api_pack_end(&call->result);
}

/* With the parameter `via`, lists the links that lead to the result. 0, or the call is answered. */
static int pack_links(struct api_call *call, const struct api_path *result)
{
    struct api_path asked;
    bool wants_links = false;

    int code = API_PARAMS(call, API_PATH("path", &asked, API_REQUIRED), API_BOOL("via", &wants_links));
    if (code != 0 || !wants_links)
        return code;

    api_pack_list(&call->result, "via");
    if (strcmp(asked.text, result->text) != 0)
        code = replica_resolve_each_link(api_call_view(call), asked.path, pack_link, call);
    api_pack_end(&call->result);

    if (code != 0)
        api_fs_fail_look_up(call, asked.path, &(struct api_at){.given = false}, code);
    return code;
}

void api_fs_read_stat(struct api_call *call)
{
    struct replica_version version;
    struct api_path path;
    replica_version_init(&version);
    if (look_up(call, &path, &version) == 0 && pack_links(call, &path) == 0) {
        node_files_refresh(node_get_files(api_node(call->api)), &version.entry);
        if (version.entry.kind == REPLICA_KIND_FILE && version.entry.blob.kind == REPLICA_BLOB_CONTENT)
            (void)replica_contents_glance(api_contents(call), &version.entry.blob.content);
        api_entry_pack(&call->result, api_contents(call), "path", path.path, &version);
        api_pack_bool(&call->result, "damaged", is_damaged(call, &version.entry));
        api_call_reply(call);
    }
    replica_version_close(&version);
}

/* fs.list */

static int list_child(void *context, struct replica_path name, const struct replica_version *version)
{
    struct api_call *call = context;
    struct replica_version shown = *version;
    node_files_refresh(node_get_files(api_node(call->api)), &shown.entry);
    api_pack_map(&call->page, NULL);
    api_entry_pack(&call->page, api_contents(call), "name", name, &shown);
    api_pack_end(&call->page);
    return api_pack_is_full(&call->page, UINT64_MAX) ? WALK_STOP : 0;
}

/* The parameter `path`; with `follow`, where its symbolic links lead. 0, or the call is answered. */
static int get_directory(struct api_call *call, struct replica_view *view, struct api_path *ret_path)
{
    const struct api_at now = {.given = false};
    struct replica_version version;
    bool follow = false;
    int code = API_PARAMS(call, API_PATH("path", ret_path, API_REQUIRED), API_BOOL("follow", &follow));
    if (code != 0 || !follow)
        return code;
    replica_version_init(&version);
    code = api_fs_follow(call, view, ret_path, &now, &version);
    replica_version_close(&version);
    return code;
}

void api_fs_read_list(struct api_call *call)
{
    struct replica_view *view = api_call_view(call);
    struct api_path path;
    const char *after = "";
    uint64_t limit = API_ENTRIES_MAX;
    size_t after_n = 0, reads = 0;
    bool more = false;
    int code;
    if (get_directory(call, view, &path) != 0 ||
        API_PARAMS(call, API_TEXT("after", &after, &after_n), API_UINT("limit", &limit, UINT32_MAX)) != 0)
        return;
    if (after_n > REPLICA_NAME_MAX || limit == 0) {
        api_call_fail(call, REPLICA_E_INVALID, "fs.list: `after` must be a name, and `limit` must not be 0");
        return;
    }
    code = replica_view_list(view, path.path, (struct replica_path){after, after_n},
                             limit < API_ENTRIES_MAX ? (size_t)limit : API_ENTRIES_MAX, &reads, &more,
                             list_child, call);
    if (code < 0)
        api_fs_fail_unfollowed(call, view, path.path, code);
    else
        api_call_reply_page(call, "entries", more || api_pack_is_full(&call->page, UINT64_MAX));
}

/* fs.read, fs.open and fs.verify: look up → open → read on a worker, or hand out a descriptor → fetch what
 * turned out to be missing, and again. The file that was opened keeps its bytes, whatever becomes of its name
 * meanwhile. */

struct reading {
    struct api_path path;
    struct api_at at;
    bool whole;       /* fs.open, fs.verify */
    bool verify;      /* fs.verify */
    bool is_linkable; /* fs.open: the descriptor has to be of a file in the data directory */
    bool
        is_copied; /* fs.open: the content is in a pack, or will be, so the descriptor is of a copy in memory */
    bool is_optional; /* fs.open: the caller prefers fs.read to waiting for a descriptor */
    bool trusts_disk; /* fs.read: the data is checked only as far as in a mount */
    bool damaged;
    bool was_incomplete;        /* fs.open: the file needed more than a check */
    const char *copy_directory; /* NULL until a private copy was tried */
    uint64_t offset, size;
    size_t length;
    struct replica_blob blob; /* what the file was; without inline bytes */
    struct node_file *file;
    struct node_file_fetching fetching;
    struct node_file_scattered scattered;
    bool has_leaves; /* `data` came from them, and not from the store */
    struct replica_contents *contents;
    struct api_call *call;
    int attempts;
    uint8_t *data;
    size_t data_n;
    int fd;            /* of an answer; -1: data */
    uint64_t checksum; /* of what is behind it; 0: not known */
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
    int fd = reading->fd;
    assert(fd >= 0 || reading->data != NULL);
    if (fd >= 0 && call->session != NULL && !api_connection_takes_fd(call->session->connection, fd)) {
        api_call_fail(call, REPLICA_E_BUSY,
                      "the node has too many open files, or too many wait for this connection; read the "
                      "earlier responses and try again, or raise the node's limit (LimitNOFILE)");
        return;
    }
    if (reading->whole)
        api_pack_uint(&call->result, "size", reading->size);
    if (reading->checksum != 0)
        api_pack_uint(&call->result, "checksum", reading->checksum);
    if (fd >= 0) {
        api_pack_uint(&call->result, "fd", 0);
        reading->fd = -1;
        api_call_reply_fd(call, fd);
        return;
    }
    api_pack_bin(&call->result, "data", reading->data, reading->data_n);
    free(reading->data);
    reading->data = NULL;
    api_call_reply(call);
}

static void on_progress(struct node_file_fetching *fetching, uint64_t bytes, uint64_t total)
{
    api_call_progress_now(fetching->context, bytes, total);
}

/* Errors: NOMEM. */
static int take_leaves(struct reading *reading)
{
    free(reading->data);
    reading->data = malloc(reading->scattered.n);
    if (reading->data == NULL)
        return REPLICA_E_NOMEM;

    memcpy(reading->data, reading->scattered.bytes, reading->scattered.n);
    reading->data_n = reading->scattered.n;
    reading->has_leaves = true;
    return 0;
}

static void on_fetched(struct node_file_fetching *fetching, int code)
{
    struct api_call *call = fetching->context;
    struct reading *reading = call->state;
    if (reading->scattered.bytes != NULL)
        code = take_leaves(reading);
    if (code == 0)
        api_task_resume(call, 0, NULL, 0);
    else if (fetching->reason_n > 0)
        api_fs_fail_path(call, reading->path.path, code, fetching->reason, fetching->reason_n);
    else
        fail_reading(call, code);
}

static void locate_file(struct node_file_fetching *fetching, struct node_file_place *ret_place)
{
    const struct api_call *call = fetching->context;
    const struct reading *reading = call->state;

    ret_place->view = call->view_id;
    ret_place->path = reading->path.path;
}

static bool needs_only_brief_check(struct node_file *file)
{
    const uint64_t bytes = node_file_source_unchecked(file);
    return bytes > 0 && bytes <= NODE_FILE_BRIEF_CHECK_MAX && node_file_source_is_whole(file);
}

static void fetch_missing(struct api_call *call)
{
    struct reading *reading = call->state;
    const bool is_whole = reading->whole && !reading->is_copied;
    /* The files beside an earlier version are not those of the view. */
    const bool has_neighbours = !reading->verify && !reading->at.given;
    if (reading->is_optional && !needs_only_brief_check(reading->file)) {
        api_call_fail(call, REPLICA_E_BUSY, "/%s: this node has no descriptor for the file yet",
                      reading->path.text);
        return;
    }
    if (++reading->attempts >
        ATTEMPTS_MAX) { /* it goes as often as it comes, or somebody keeps touching it */
        fail_reading(call, REPLICA_E_BUSY);
        return;
    }
    if (reading->whole && !node_file_source_is_whole(reading->file))
        reading->was_incomplete = true;
    reading->fetching = (struct node_file_fetching){.file = reading->file,
                                                    .offset = reading->offset,
                                                    .n = is_whole ? UINT64_MAX : reading->length,
                                                    .locate = has_neighbours ? locate_file : NULL,
                                                    .keeps = !is_whole,
                                                    .timeout_ms = call->timeout_ms,
                                                    .progress = on_progress,
                                                    .done = on_fetched,
                                                    .context = call};
    api_task_wait(call);
    node_file_fetch_scattered(&reading->fetching, reading->whole ? NULL : &reading->scattered);
}

/* The buffer is made here: many calls may wait for a worker. */
static int run_reading(struct api_call *call)
{
    struct reading *reading = call->state;
    assert(reading->length <= API_DATA_MAX);
    free(reading->data);
    reading->data = malloc(reading->length > 0 ? reading->length : 1);
    if (reading->data == NULL)
        return REPLICA_E_NOMEM;

    if (reading->trusts_disk)
        return node_file_read(reading->file, reading->data, reading->length, reading->offset,
                              &reading->data_n);
    return node_file_read_verified(reading->file, reading->data, reading->length, reading->offset,
                                   &reading->data_n);
}

static int run_copy_to_memory(struct api_call *call)
{
    struct reading *reading = call->state;
    int rv = node_file_copy_to_memory(reading->file, (size_t)reading->size, &reading->fd);
    if (rv == 0)
        reading->checksum = replica_contents_checksum(reading->contents, &reading->blob.content);
    return rv;
}

static int on_verifying(void *context, uint64_t bytes)
{
    const struct reading *reading = context;
    api_call_progress(reading->call, bytes, reading->size);
    return api_call_is_gone(reading->call);
}

static int run_verify(struct api_call *call)
{
    struct reading *reading = call->state;
    return replica_contents_verify(reading->contents, &reading->blob.content, on_verifying, reading);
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
        api_job(call, run_copy_to_memory);
    else if (code == REPLICA_E_AGAIN)
        call->code = code;
    else if (code != 0)
        fail_reading(call, code);
    else {
        node_files_look(reading->file, &now); /* a draft was written until it was sealed for this */
        reading->size = now.size;
        if (reading->blob.kind == REPLICA_BLOB_CONTENT)
            reading->checksum = replica_contents_checksum(reading->contents, &reading->blob.content);
    }
}

static int run_copy(struct api_call *call)
{
    struct reading *reading = call->state;
    int rv = node_file_copy(reading->file, reading->size, reading->copy_directory, &reading->fd);
    if (rv == 0)
        reading->checksum = replica_contents_checksum(reading->contents, &reading->blob.content);
    return rv;
}

/* A file that was complete without a fetch was warmed or is in repeated use, and so is shared. */
static bool wants_private_copy(struct api_call *call)
{
    const struct reading *reading = call->state;
    return !reading->verify && goes_as_descriptor(reading) && reading->was_incomplete &&
           !reading->is_linkable && reading->copy_directory == NULL &&
           reading->blob.kind == REPLICA_BLOB_CONTENT &&
           node_file_copy_is_worthwhile(api_node(call->api), &call->volume_id, &reading->blob.content);
}

static void use_file(struct api_call *call)
{
    struct reading *reading = call->state;
    API_TASK (call) {
        assert(reading->file != NULL);
        if (wants_private_copy(call)) {
            reading->copy_directory = node_get_config(api_node(call->api))->data;
            API_AWAIT(call, api_job(call, run_copy));
            if (call->code == 0)
                return;
        }
        call->code = 0;
        if (reading->verify && reading->blob.kind != REPLICA_BLOB_CONTENT)
            return; /* in the entry, or written here and not a content yet */
        if (reading->verify)
            API_AWAIT(call, api_job(call, run_verify));
        else if (goes_as_descriptor(reading))
            API_AWAIT(call, open_descriptor(call));
        else if (!reading->has_leaves)
            API_AWAIT(call, api_job(call, run_reading));
        node_file_fetch_end(&reading->fetching);
    }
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
    code = node_files_open(node_get_files(api_node(call->api)), &origin, entry, &reading->file);
    if (code != 0)
        return code;
    node_files_look(reading->file, &now);
    reading->size = now.size;
    if (reading->whole)
        reading->length = now.size < API_DATA_MAX ? (size_t)now.size : API_DATA_MAX;
    return 0;
}

static void begin_reading_held(struct api_call *call, struct replica_view *view)
{
    struct reading *reading = call->state;
    if (api_fs_hold_find(call, &reading->path, &reading->file, &reading->blob) != 0)
        return;
    node_files_keep(reading->file);
    reading->size = reading->blob.content.length;
    (void)api_audit_call_open(call, view, reading->path.path, reading->offset);
}

static void begin_reading(struct api_call *call)
{
    struct reading *reading = call->state;
    struct replica_view *view = api_call_view(call);
    struct replica_version version;
    int code;
    *reading = (struct reading){.fd = -1,
                                .call = call,
                                .contents = api_contents(call),
                                .whole = strcmp(call->method->name, "fs.read") != 0,
                                .verify = strcmp(call->method->name, "fs.verify") == 0};
    if (API_PARAMS(call, API_PATH("path", &reading->path, API_REQUIRED)) != 0 ||
        api_fs_get_at(call, &reading->at) != 0 ||
        (!reading->whole && API_PARAMS(call, API_UINT("offset", &reading->offset, INT64_MAX, API_REQUIRED),
                                       API_UINT("length", &reading->length, API_DATA_MAX, API_REQUIRED),
                                       API_BOOL("trust_disk", &reading->trusts_disk)) != 0) ||
        (reading->whole && !reading->verify &&
         API_PARAMS(call, API_BOOL("linkable", &reading->is_linkable),
                    API_BOOL("if_ready", &reading->is_optional)) != 0))
        return;
    if (!reading->whole && api_params_has(call, "handle")) {
        begin_reading_held(call, view);
        return;
    }
    replica_version_init(&version);
    if (api_fs_follow(call, view, &reading->path, &reading->at, &version) == 0 &&
        (reading->verify || api_audit_call_open(call, view, reading->path.path, reading->offset) == 0)) {
        code = open_file(call, view, &version.entry);
        if (code != 0)
            fail_reading(call, code);
    }
    replica_version_close(&version);
}

void api_fs_read(struct api_call *call)
{
    struct reading *reading = api_call_state(call, sizeof *reading, free_reading);
    API_TASK (call) {
        API_AWAIT(call, begin_reading(call));
        for (;;) {
            API_AWAIT(call, api_task_call(call, use_file));
            if (call->code != REPLICA_E_AGAIN && call->code != REPLICA_E_ABSENT &&
                call->code != REPLICA_E_CORRUPT)
                break;
            reading->damaged |= call->code == REPLICA_E_CORRUPT;
            API_AWAIT(call, fetch_missing(call));
        }
        if (call->code != 0) {
            fail_reading(call, call->code);
        } else if (reading->verify) {
            api_pack_bool(&call->result, "damaged", reading->damaged);
            api_call_reply(call);
        } else {
            reply_reading(call);
        }
    }
}
