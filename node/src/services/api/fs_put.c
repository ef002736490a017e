/* fs.put: many entries in one call. Everything is checked before anything is written; then they are put slice
 * by slice.
 *
 *   reading ──▸ naming ──▸ the next slice, or answered
 *      ▴         │ no space
 *      └─────────┴─▸ cached data is evicted
 *
 *   reading   a worker makes contents of a slice's bytes
 *   naming    steps of the peer put its entries into the view
 *
 * A content that no name leads to is collected after a while. That is why not all is read first and named
 * then: each slice is small enough to be named before that. */
#include "services/api/fs.h"

#include "daemon/shell/node_route.h"
#include "fs/files/file_quota.h"
#include "replica/contents_files.h"
#include "replica/contents_files_source.h"
#include "replica/merkle.h"
#include "replica/quota.h"
#include "services/api/fs_intake.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PUT_ENTRIES_MAX 4096        /* of a message; 4 MiB hold few more */
#define SLICE_BYTES     (64u << 20) /* read before they are named */
#define SLICE_ENTRIES   256
#define REREADS_MAX     16  /* of contents that were gone before they had a name */
#define BLOCK_SIZE      512 /* the unit of stx_blocks */

struct item {
    struct replica_path path; /* in the arena */
    struct replica_entry entry;
    struct replica_buffer xattrs;
    const uint8_t *data; /* of a file given as bytes, in the message */
    size_t data_n;
    int fd;                    /* -1: none; the call's */
    uint64_t length;           /* of the descriptor's file */
    uint64_t takes;            /* The bytes that it is expected to take in the store. */
    struct api_intake *intake; /* NULL: the data leaves this node with its slice. */
    struct node_route *route;
    bool has_base;
    uint8_t inlined[REPLICA_INLINE_MAX];
};

struct putting {
    struct api_call *call;
    struct replica_contents *contents;
    struct item *items;
    size_t n;
    char *arena; /* canonical paths */
    size_t arena_n;
    bool parents, replace;
    int64_t now_ns;
    size_t first, next; /* the slice */
    size_t at;          /* the item in hand */
    unsigned rereads;
    uint64_t bytes, total;
    uint64_t expected; /* of the slice, for node_uncommitted_expect */
    bool filled;       /* something of it lies in contents */
};

static void free_putting(void *state)
{
    struct putting *putting = state;
    node_uncommitted_expect(api_node(putting->call->api), &putting->expected, 0);
    for (size_t i = 0; i < putting->n; i++) {
        replica_buffer_close(&putting->items[i].xattrs);
        api_fs_intake_free(putting->items[i].intake);
        free(putting->items[i].route);
    }
    free(putting->items);
    free(putting->arena);
    free(putting);
}

/* Reading the params */

static bool get_entries(const struct api_call *call, struct replica_pack_reader *ret_reader, size_t *ret_n)
{
    return api_params_find(call, "entries", ret_reader) &&
           replica_pack_read_array(ret_reader, PUT_ENTRIES_MAX, ret_n) == 0;
}

size_t api_fs_put_count_fds(const struct api_call *call)
{
    struct replica_pack_reader reader, value;
    size_t n, fds = 0;
    if (api_params_find(call, "fd", &value)) { /* of the call itself */
        uint64_t index;
        if (replica_pack_read_uint(&value, API_FDS_MAX - 1, &index) != 0)
            return API_FDS_MAX;
        fds = (size_t)index + 1;
    }
    if (!api_params_find(call, "entries", &reader))
        return fds;
    if (replica_pack_read_array(&reader, SIZE_MAX, &n) != 0)
        return API_FDS_MAX; /* the method says what is wrong */
    for (size_t i = 0; i < n; i++) {
        uint64_t index;
        if (replica_pack_find(&reader, "fd", &value)) {
            if (replica_pack_read_uint(&value, API_FDS_MAX - 1, &index) != 0)
                return API_FDS_MAX;
            if (index + 1 > fds)
                fds = (size_t)index + 1;
        }
        if (replica_pack_skip(&reader) != 0)
            return API_FDS_MAX;
    }
    return fds;
}

static int invalid(struct api_call *call, const char *path, const char *what)
{
    return api_call_fail(call, REPLICA_E_INVALID, "fs.put: /%s: %s", path, what);
}

/* As the kernel knows it: the loop does not wait for the file system of an app. */
static int look_at_fd(int fd, struct statx *ret_status)
{
    return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE | STATX_SIZE | STATX_BLOCKS,
                 ret_status);
}

/* What a descriptor stands for is checked before anything is read from any. */
static int check_fd(struct putting *putting, const char *path, struct item *item)
{
    struct statx status;
    if (look_at_fd(item->fd, &status) != 0)
        return invalid(putting->call, path, "fstat failed on its descriptor");
    if (S_ISDIR(status.stx_mode))
        return invalid(
            putting->call, path,
            "its descriptor is a directory; put it as an entry of kind \"directory\", then its entries");
    if (!S_ISREG(status.stx_mode))
        return invalid(
            putting->call, path,
            "its descriptor is not a regular file; send its bytes as `data`, or copy them to a file first");
    if (status.stx_size > REPLICA_CONTENT_SIZE_MAX) {
        api_fs_fail_path(putting->call, (struct replica_path){path, strlen(path)}, REPLICA_E_TOOBIG, NULL, 0);
        return REPLICA_E_TOOBIG;
    }
    putting->total += status.stx_size;
    item->length = status.stx_size;
    item->takes =
        status.stx_blocks * BLOCK_SIZE < status.stx_size ? status.stx_blocks * BLOCK_SIZE : status.stx_size;
    return 0;
}

static int read_source(struct putting *putting, const char *path, const struct replica_pack_reader *map,
                       struct item *item)
{
    struct replica_pack_reader value;
    uint64_t number;
    bool has_data = replica_pack_find(map, "data", &value);
    if (has_data && replica_pack_read_bin(&value, API_DATA_MAX, &item->data, &item->data_n) != 0)
        return invalid(putting->call, path, "`data` must be binary data of at most 1 MiB");
    putting->total += item->data_n;
    item->takes = item->data_n;
    if (replica_pack_find(map, "fd", &value)) {
        if (has_data)
            return invalid(putting->call, path, "has both `data` and `fd`; pass only one");
        if (replica_pack_read_uint(&value, API_FDS_MAX - 1, &number) != 0 || number >= putting->call->fds_n)
            return invalid(putting->call, path, "`fd` names a descriptor that did not come with the message");
        item->fd = putting->call->fds[number];
        return check_fd(putting, path, item);
    }
    if (!has_data && (!replica_pack_find(map, "size", &value) ||
                      replica_pack_read_uint(&value, UINT64_MAX, &number) != 0 || number != 0))
        return invalid(putting->call, path, "a file needs `data`, or `fd`, or a `size` of 0");
    return 0;
}

static uint32_t usual_mode(enum replica_kind kind)
{
    return kind == REPLICA_KIND_DIRECTORY ? 0755 : kind == REPLICA_KIND_SYMLINK ? 0777 : 0644;
}

static int read_item(struct putting *putting, const struct replica_pack_reader *map, struct item *item)
{
    struct api_call *call = putting->call;
    struct replica_pack_reader value;
    struct api_path path;
    const char *text;
    size_t n;
    int code;
    if (!replica_pack_find(map, "path", &value) ||
        replica_pack_read_str(&value, FRAME_SIZE_MAX, &text, &n) != 0)
        return api_call_fail(call, REPLICA_E_INVALID,
                             "fs.put: each of `entries` must be a map with a `path`");
    code = api_params_parse_path(call, text, n, &path);
    if (code != 0)
        return code;
    item->entry = (struct replica_entry){.kind = REPLICA_KIND_FILE,
                                         .mode = UINT32_MAX,
                                         .uid = putting->call->uid,
                                         .gid = putting->call->gid,
                                         .mtime_ns = putting->now_ns};
    code = api_entry_read(call, path.text, map, &item->entry, &item->xattrs);
    if (code != 0)
        return code;
    if (item->entry.mode == UINT32_MAX)
        item->entry.mode = usual_mode(item->entry.kind);
    if (item->entry.kind != REPLICA_KIND_SYMLINK)
        item->entry.target = NULL, item->entry.target_size = 0;
    code = item->entry.kind == REPLICA_KIND_FILE ? read_source(putting, path.text, map, item) : 0;
    if (code != 0)
        return code;
    if (replica_entry_check(&item->entry) != 0)
        return invalid(call, path.text,
                       item->entry.kind == REPLICA_KIND_SYMLINK
                           ? "a symbolic link needs a `target` of 1 to 4096 bytes without NUL"
                           : "its attributes are not valid: a name must have 1 to 255 bytes without NUL");
    item->path = (struct replica_path){putting->arena + putting->arena_n, path.path.size};
    memcpy(putting->arena + putting->arena_n, path.text, path.path.size + 1);
    putting->arena_n += path.path.size + 1;
    item->route = node_route_of_path(api_node(call->api), api_call_view(call), item->path, item->length);
    if (item->fd >= 0)
        item->intake = api_fs_intake_take(call, item->path, item->takes > SLICE_BYTES);
    return 0;
}

/* No canonical path is longer than what it was written as, and its NUL fits where the string's header was. */
static int read_items(struct putting *putting)
{
    struct api_call *call = putting->call;
    struct replica_pack_reader reader;
    size_t n;
    if (!get_entries(call, &reader, &n))
        return api_call_fail(call, REPLICA_E_INVALID,
                             "fs.put: `entries` must be an array of at most %d entries", PUT_ENTRIES_MAX);
    putting->items = calloc(n > 0 ? n : 1, sizeof putting->items[0]);
    putting->arena = malloc(call->message.size + n);
    if (putting->items == NULL || putting->arena == NULL)
        return api_call_fail(call, REPLICA_E_NOMEM, NULL);
    for (; putting->n < n; putting->n++) {
        struct item *item = &putting->items[putting->n];
        struct replica_pack_reader map = reader;
        int code;
        replica_buffer_init(&item->xattrs);
        item->fd = -1;
        code = read_item(putting, &map, item);
        if (code != 0) {
            replica_buffer_close(&item->xattrs);
            return code;
        }
        if (replica_pack_skip(&reader) != 0)
            return REPLICA_E_MALFORMED; /* cannot be: the whole message was found well-formed */
    }
    return 0;
}

/* The quota */

/* The usage of the file that the item replaces, or 0. Its put reports a lookup that fails. */
static uint64_t find_replaced_usage(const struct putting *putting, struct replica_view *view,
                                    const struct item *item)
{
    struct replica_version version = {0};
    uint64_t usage = 0;

    if (replica_view_lookup(view, item->path, &version) == 0) {
        node_files_refresh(node_get_files(api_node(putting->call->api)), &version.entry);
        usage = replica_quota_of_size(version.entry.size);
    }

    replica_version_close(&version);
    return usage;
}

/* What the files that have no name yet will add to the volume's usage; 0 if it has no quota. */
static uint64_t find_growth(const struct putting *putting)
{
    struct replica_view *view = api_call_view(putting->call);
    struct replica_view_quota quota;
    uint64_t written = 0, replaced = 0;

    if (view == NULL || !replica_view_quota_find(view, &quota))
        return 0;

    for (size_t i = putting->first; i < putting->n; i++) {
        const struct item *item = &putting->items[i];
        if (item->entry.kind != REPLICA_KIND_FILE)
            continue;

        written += replica_quota_of_size(item->fd >= 0 ? item->length : item->data_n);
        replaced += find_replaced_usage(putting, view, item);
    }
    return written > replaced ? written - replaced : 0;
}

/* Data that is refused only when it gets its name would have filled the disk by then. */
static int check_quota(const struct putting *putting)
{
    struct api_call *call = putting->call;

    const int rv =
        file_quota_check(node_get_files(api_node(call->api)), api_call_view(call), find_growth(putting));
    if (rv != 0)
        api_fs_fail_path(call, putting->items[0].path, rv, NULL, 0);
    return rv;
}

/* Bytes, on a worker */

static int on_bytes(void *context, uint64_t bytes)
{
    struct putting *putting = context;
    api_call_progress(putting->call, putting->bytes + bytes, putting->total);
    return api_call_is_gone(putting->call);
}

static void set_inline(struct item *item, size_t n)
{
    item->entry.size = n;
    item->entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_INLINE, .data = item->inlined, .size = n};
}

static void set_content(struct item *item, const struct replica_content_id *content)
{
    item->entry.size = content->length;
    item->entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_CONTENT, .content = *content};
}

/* Small enough to live in the entry. */
static int read_small(struct item *item, const struct stat *before)
{
    const size_t n = (size_t)before->st_size;
    struct stat after;
    int rv = replica_files_source_read_small(item->fd, item->inlined, n);
    if (rv == 0 && (replica_files_source_look(item->fd, &after) != 0 ||
                    !replica_files_source_is_unchanged(before, &after)))
        rv = REPLICA_E_BUSY;
    if (rv == 0)
        set_inline(item, n);
    return rv;
}

static int take_bytes(struct putting *putting, struct item *item)
{
    struct replica_content_id content;
    struct stat status;
    int rv;
    if (item->fd < 0 && item->data_n <= REPLICA_INLINE_MAX) {
        if (item->data_n > 0)
            memcpy(item->inlined, item->data, item->data_n);
        set_inline(item, item->data_n);
        return 0;
    }
    if (item->fd >= 0 && replica_files_source_look(item->fd, &status) != 0)
        return REPLICA_E_IO;
    if (item->fd >= 0 && status.st_size <= REPLICA_INLINE_MAX)
        return read_small(item, &status);
    if (item->intake != NULL)
        rv = replica_intake_finish(item->intake->copy, item->fd, on_bytes, putting, &content);
    else if (item->fd >= 0)
        rv = replica_contents_files_ingest_fd(putting->contents, item->fd, on_bytes, putting, &content);
    else
        rv = replica_contents_ingest(putting->contents, item->data, item->data_n, &content);
    if (rv == 0)
        set_content(item, &content);
    item->has_base = rv == 0 && node_route_has_base(item->route, &content);
    return rv;
}

static int run_slice(struct api_call *call)
{
    struct putting *putting = call->state;
    uint64_t begun = putting->bytes;
    size_t i = putting->first;
    for (; i < putting->n && i - putting->first < SLICE_ENTRIES && putting->bytes - begun < SLICE_BYTES;
         i++) {
        struct item *item = &putting->items[i];
        int rv;
        putting->at = i;
        rv = api_call_is_gone(call)                  ? REPLICA_E_CANCELLED
             : item->entry.kind == REPLICA_KIND_FILE ? take_bytes(putting, item)
                                                     : 0;
        if (rv == REPLICA_E_NOSPACE && i > putting->first)
            break; /* What was read is named first; the next slice waits for space. */
        if (rv != 0)
            return rv;
        putting->bytes += item->entry.kind == REPLICA_KIND_FILE ? item->entry.size : 0;
    }
    putting->next = i;
    return 0;
}

/* Names, in steps */

/* An entry whose directory, or whose own name, was written in this step has to wait for the next one. */
static bool must_wait(const struct putting *putting, size_t from, size_t to)
{
    const struct replica_path *path = &putting->items[to].path;
    for (size_t i = from; i < to; i++) {
        const struct replica_path *other = &putting->items[i].path;
        if ((path->size == other->size && memcmp(path->text, other->text, path->size) == 0) ||
            replica_path_is_below(*path, *other))
            return true;
    }
    return false;
}

/* Whether what is there now may be replaced; *ret_linked: it has several names, which one step can write but
 * once. */
static int check_existing(const struct putting *putting, struct replica_view *view, const struct item *item,
                          bool *ret_linked)
{
    struct replica_version existing;
    int rv;
    replica_version_init(&existing);
    rv = replica_view_lookup(view, item->path, &existing);
    *ret_linked = rv == 0 && !replica_id_is_zero(&existing.object);
    if (rv == 0)
        rv = putting->replace || (existing.entry.kind == REPLICA_KIND_DIRECTORY &&
                                  item->entry.kind == REPLICA_KIND_DIRECTORY)
                 ? 0
                 : REPLICA_E_EXISTS;
    replica_version_close(&existing);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR
               ? 0
               : rv; /* the put itself says what is wrong with a parent */
}

static int put_one(struct putting *putting, struct replica_view *view, const struct item *item,
                   bool *ret_linked, struct replica_kv_batch *log)
{
    int rv = check_existing(putting, view, item, ret_linked);
    if (rv == 0 && putting->parents)
        rv = replica_view_write_parents(view, item->path, putting->call->uid, putting->call->gid,
                                        putting->now_ns, log);
    if (rv != 0)
        return rv;
    if (item->entry.kind == REPLICA_KIND_FILE && item->entry.blob.kind == REPLICA_BLOB_CONTENT &&
        replica_contents_state(putting->contents, &item->entry.blob.content) < REPLICA_CONTENTS_FILLED)
        return REPLICA_E_ABSENT; /* collected or evicted between its reading and its naming */
    return replica_view_put(view, item->path, &item->entry, log);
}

static int edit_put(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    struct putting *putting = state;
    size_t begun = putting->at;
    while (putting->at < putting->next) {
        bool linked = false;
        int rv;
        if (putting->at - begun == EDIT_ENTRIES_MAX || log->bytes.size > EDIT_BYTES_MAX ||
            must_wait(putting, begun, putting->at))
            return REPLICA_E_AGAIN;
        rv = put_one(putting, view, &putting->items[putting->at], &linked, log);
        if (rv != 0)
            return rv; /* AGAIN: a parent was made, and is seen in the next step */
        putting->at++;
        if (linked && putting->at < putting->next)
            return REPLICA_E_AGAIN;
    }
    return 0;
}

static void fail_put(struct api_call *call, int code, const uint8_t *result, size_t n)
{
    const struct putting *putting = call->state;
    struct replica_path path = putting->items[putting->at < putting->n ? putting->at : 0].path;
    if (code == REPLICA_E_BUSY && n == 0)
        api_call_fail(call, code,
                      "/%.*s: changed while it was read; put it again when no program is writing to it",
                      (int)path.size, path.text);
    else if (code == REPLICA_E_DENIED)
        api_call_fail(call, code, "/%.*s: its descriptor is not open for reading", (int)path.size, path.text);
    else
        api_fs_fail_path(call, path, code, result, n);
}

static void on_offered(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    (void)code;
    (void)result;
    (void)n;
    if (final)
        free(context);
}

/* Copies the contents, because the request may have to wait. */
static void send_offer(struct api_call *call, struct gossip_peer_request request)
{
    struct replica_content_id *contents =
        request.offered_n == 0 ? NULL : calloc(request.offered_n, sizeof *contents);
    if (contents == NULL)
        return;
    request.offered = memcpy(contents, request.offered, request.offered_n * sizeof *contents);
    node_request(api_node(call->api), &request, on_offered, contents);
}

/* Finds the content that a large file replaces. An upload to a bucket skips the chunks that they share. */
static bool find_replaced(struct replica_view *view, const struct item *item,
                          struct replica_content_id *ret_content)
{
    struct replica_version version;
    bool is_found;
    replica_version_init(&version);
    is_found = item->entry.size > REPLICA_CHUNK_SIZE &&
               replica_view_lookup(view, item->path, &version) == 0 &&
               version.entry.kind == REPLICA_KIND_FILE && version.entry.blob.kind == REPLICA_BLOB_CONTENT;
    if (is_found)
        *ret_content = version.entry.blob.content;
    replica_version_close(&version);
    return is_found;
}

/* What is too large to travel in the commit's record starts on its way to the voters now. If the volume has a bucket,
 * files of any size start on their way there. */
static void offer_slice(struct api_call *call)
{
    const struct putting *putting = call->state;
    struct replica_view *view = api_call_view(call);
    const struct gossip_volume *volume = view == NULL ? NULL : api_call_volume(call);
    struct replica_content_id *contents =
        volume == NULL ? NULL : calloc(putting->next - putting->first + 1, sizeof *contents);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_OFFER, .offered = contents};
    bool has_bucket;
    if (contents == NULL)
        return;
    request.volume = volume->id;
    has_bucket = volume->bucket.address[0] != '\0';
    for (size_t i = putting->first; i < putting->next; i++) {
        const struct replica_blob *blob = &putting->items[i].entry.blob;
        struct gossip_peer_request single = {.kind = GOSSIP_PEER_OFFER,
                                             .volume = request.volume,
                                             .offered = &blob->content,
                                             .offered_n = 1,
                                             .has_base = putting->items[i].has_base};
        if (putting->items[i].entry.kind != REPLICA_KIND_FILE || blob->kind != REPLICA_BLOB_CONTENT)
            continue;
        if ((has_bucket && find_replaced(view, &putting->items[i], &single.content)) || single.has_base)
            send_offer(call, single);
        else if (has_bucket || blob->content.length > GOSSIP_CARRIED_MAX)
            contents[request.offered_n++] = blob->content;
    }
    send_offer(call, request);
    free(contents);
}

/* Whether bytes of this slice lie in contents, and not in the entries themselves. */
static bool slice_has_contents(const struct putting *putting)
{
    for (size_t i = putting->first; i < putting->next; i++)
        if (putting->items[i].entry.kind == REPLICA_KIND_FILE &&
            putting->items[i].entry.blob.kind == REPLICA_BLOB_CONTENT)
            return true;
    return false;
}

static void read_slice(struct api_call *call)
{
    struct putting *putting = call->state;
    uint64_t bytes = 0;
    API_TASK (call) {
        do {
            for (size_t i = putting->first;
                 i < putting->n && i - putting->first < SLICE_ENTRIES && bytes < SLICE_BYTES; i++)
                bytes += putting->items[i].takes;
            node_uncommitted_expect(api_node(call->api), &putting->expected, bytes);
            API_AWAIT(call, api_job(call, run_slice));
            if (call->code != REPLICA_E_NOSPACE)
                break;
            node_uncommitted_expect(api_node(call->api), &putting->expected, 0);
            API_AWAIT(call,
                      api_call_make_space_for_data(call, putting->items[putting->at].takes,
                                                   node_votes(api_node(call->api)), find_growth(putting)));
            if (call->code != 0 && call->code != REPLICA_E_QUOTA)
                node_full_note_put(api_node(call->api));
        } while (call->code == 0);
        if (call->code != 0)
            fail_put(call, call->code, NULL, 0);
    }
}

static void name_slice(struct api_call *call)
{
    struct putting *putting = call->state;
    uint64_t stored = 0;
    API_TASK (call) {
        assert(putting->next > putting->first ||
               putting->first == putting->n); /* else the put would never end */
        if (slice_has_contents(putting)) {
            putting->filled = true;

            /* The edit of the last slice asks for a sync anyway, and would have to wait behind this one. */
            if (putting->next < putting->n)
                node_step_contents_filled(api_node(call->api));
        }
        putting->at = putting->first;
        offer_slice(call);
        /* The answer to the put says that its bytes are in the view: a node that is killed right after must still
     * have them. The sync does not wait for deferred contents, which the next start verifies. */
        call->edit_durable = putting->filled && putting->next == putting->n;
        API_AWAIT(call, api_fs_run_edit(call, edit_put));
        if (call->code != 0 && (call->code != REPLICA_E_ABSENT || ++putting->rereads > REREADS_MAX)) {
            fail_put(call, call->code == REPLICA_E_ABSENT ? REPLICA_E_BUSY : call->code, call->answer,
                     call->answer_n);
            return;
        }
        for (size_t i = putting->at; i < putting->next; i++) /* They are read again. */
            putting->bytes -=
                putting->items[i].entry.kind == REPLICA_KIND_FILE ? putting->items[i].entry.size : 0;
        for (; putting->first < putting->at; putting->first++)
            stored += putting->items[putting->first].takes;
        node_uncommitted_add(api_node(call->api), &call->view_id, false, stored);
        api_call_reset_space(call);
    }
}

/* Directories' mtimes */

static bool is_dated_directory(const struct putting *putting, const struct item *item)
{
    return item->entry.kind == REPLICA_KIND_DIRECTORY && item->entry.mtime_ns != putting->now_ns;
}

static bool has_dated_directory(const struct putting *putting)
{
    for (size_t i = 0; i < putting->n; i++)
        if (is_dated_directory(putting, &putting->items[i]))
            return true;
    return false;
}

static int restore_mtime(struct replica_view *view, const struct item *item, struct replica_kv_batch *log)
{
    struct replica_version shown = {0};

    int rv = replica_view_lookup(view, item->path, &shown);
    const bool has_advanced = rv == 0 && shown.entry.kind == REPLICA_KIND_DIRECTORY &&
                              replica_version_mtime_ns(&shown) != item->entry.mtime_ns;
    replica_version_close(&shown);

    /* A later item, or another call, may have replaced the directory or one of its parents. */
    if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR)
        rv = 0;
    if (!has_advanced)
        return rv;
    return replica_view_put(view, item->path, &item->entry, log);
}

/* The items inside a directory have advanced its mtime, but the caller has asked for another one. */
static int edit_restore_mtimes(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    struct putting *putting = state;
    const size_t begun = putting->at;

    assert(putting->first == putting->n);
    for (; putting->at < putting->n; putting->at++) {
        const struct item *item = &putting->items[putting->at];
        if (!is_dated_directory(putting, item))
            continue;
        if (putting->at - begun >= EDIT_ENTRIES_MAX || must_wait(putting, begun, putting->at))
            return REPLICA_E_AGAIN;

        const int rv = restore_mtime(view, item, log);
        if (rv != 0)
            return rv;
    }
    return 0;
}

void api_fs_put(struct api_call *call)
{
    struct putting *putting = api_call_state(call, sizeof *putting, free_putting);
    API_TASK (call) {
        *putting = (struct putting){
            .call = call, .contents = api_contents(call), .replace = true, .now_ns = api_fs_now_ns()};
        if (API_PARAMS(call, API_BOOL("parents", &putting->parents),
                       API_BOOL("replace", &putting->replace)) != 0 ||
            read_items(putting) != 0 || check_quota(putting) != 0)
            return;
        do {
            API_AWAIT(call, api_task_call(call, read_slice));
            API_AWAIT(call, api_task_call(call, name_slice));
        } while (putting->first < putting->n);

        if (has_dated_directory(putting)) {
            putting->at = 0;
            call->edit_durable = false; /* The last slice has synced the data. */
            API_AWAIT(call, api_fs_run_edit(call, edit_restore_mtimes));
            if (call->code != 0) {
                fail_put(call, call->code, call->answer, call->answer_n);
                return;
            }
        }

        node_uncommitted_expect(api_node(call->api), &putting->expected, 0);
        api_pack_uint(&call->result, "count", putting->n);
        api_call_reply(call);
    }
}
