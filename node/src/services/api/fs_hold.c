/* fs.hold and fs.release: files that a client keeps open while it reads them in parts. Like a file in a mount, such a file keeps
 * its version, and the voters keep its data. */
#include "services/api/api_internal.h"
#include "services/api/fs.h"
#include "services/api/methods.h"

#include "fs/files/file_lease.h"
#include "replica/array.h"
#include "replica/merkle.h"

#include <sodium.h>
#include <string.h>

#define HELD_MAX 16384 /* files of one connection */

struct api_held {
    uint64_t handle;
    struct replica_id view;
    struct replica_content_id content;
    struct replica_hash path; /* a digest: reads are audited under the path that they name */
    struct node_file *file;
};

static struct replica_hash digest_of(const struct api_path *path)
{
    struct replica_hash hash;
    crypto_generichash(hash.bytes, sizeof hash.bytes, (const uint8_t *)path->text, path->path.size, NULL, 0);
    return hash;
}

static void hold_entry(struct api_call *call, const struct api_path *path, const struct replica_entry *entry)
{
    struct api_session *session = call->session;
    const struct node_file_origin origin = {.view = call->view_id,
                                            .volume = replica_view_info(api_call_view(call))->options.volume,
                                            .timeout_ms = call->timeout_ms};
    struct api_held held = {.handle = ++session->handles,
                            .view = call->view_id,
                            .content = entry->blob.content,
                            .path = digest_of(path)};
    int code = replica_grow(&session->held, session->held_n, &session->held_capacity, sizeof held);
    if (code == 0)
        code = node_files_open(node_get_files(api_node(call->api)), &origin, entry, &held.file);
    if (code != 0) {
        api_fs_fail_path(call, path->path, code, NULL, 0);
        return;
    }
    node_file_lease_charge(held.file, session->program);
    session->held[session->held_n++] = held;
    api_pack_uint(&call->result, "handle", held.handle);
}

/* Only committed or uploaded data gets a handle. The data of any other file is in the view, on this node. */
void api_fs_hold(struct api_call *call)
{
    const struct api_at now = {.given = false};
    struct replica_version version;
    struct api_path path;
    if (API_PARAMS(call, API_PATH("path", &path, API_REQUIRED)) != 0)
        return;
    if (call->session->held_n == HELD_MAX) {
        api_call_fail(call, REPLICA_E_BUSY, "fs.hold: this connection has %d open files; release some",
                      HELD_MAX);
        return;
    }
    replica_version_init(&version);
    if (api_fs_follow(call, api_call_view(call), &path, &now, &version) == 0 &&
        version.entry.kind == REPLICA_KIND_FILE && version.entry.blob.kind == REPLICA_BLOB_CONTENT)
        hold_entry(call, &path, &version.entry);
    if (!call->answered) {
        node_files_refresh(node_get_files(api_node(call->api)), &version.entry);
        api_entry_pack(&call->result, api_contents(call), "path", path.path, &version);
        api_call_reply(call);
    }
    replica_version_close(&version);
}

static int find_held(struct api_call *call, size_t *ret_at)
{
    const struct api_session *session = call->session;
    uint64_t handle = 0;
    const int code = API_PARAMS(call, API_UINT("handle", &handle, UINT64_MAX, API_REQUIRED));
    if (code != 0 || replica_array_find(session->held, session->held_n, sizeof *session->held, &handle,
                                        replica_array_by_u64, ret_at))
        return code;
    return api_call_fail(call, REPLICA_E_NOTFOUND, "%s: this connection has no such `handle`",
                         call->method->name);
}

int api_fs_hold_find(struct api_call *call, const struct api_path *path, struct node_file **ret_file,
                     struct replica_blob *ret_blob)
{
    const struct replica_hash digest = digest_of(path);
    size_t at = 0;
    const int code = find_held(call, &at);
    if (code != 0)
        return code;
    const struct api_held *held = &call->session->held[at];
    if (!replica_id_equal(&held->view, &call->view_id) || memcmp(&held->path, &digest, sizeof digest) != 0)
        return api_call_fail(call, REPLICA_E_INVALID, "%s: `view` and `path` must be those of the `handle`",
                             call->method->name);
    *ret_file = held->file;
    *ret_blob = (struct replica_blob){.kind = REPLICA_BLOB_CONTENT, .content = held->content};
    return 0;
}

void api_fs_hold_release(struct api_call *call)
{
    struct api_session *session = call->session;
    size_t at = 0;
    if (find_held(call, &at) != 0)
        return;
    node_files_release(&session->held[at].file);
    replica_array_remove(session->held, &session->held_n, sizeof *session->held, at);
    api_call_reply_nil(call);
}

void api_fs_hold_drop(struct api_session *session, const struct replica_id *view)
{
    size_t kept = 0;
    for (size_t i = 0; i < session->held_n; i++)
        if (view == NULL || replica_id_equal(&session->held[i].view, view))
            node_files_release(&session->held[i].file);
        else
            session->held[kept++] = session->held[i];
    session->held_n = kept;
}
