/* Edits of a view, versions of a path, and what callers are told of both. */
#include "services/api/fs.h"
#include "services/api/volume_origin.h"

#include "fs/mount/mount.h"
#include "platform/process/loop.h"
#include "replica/contents_files.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define TELL_MS 1000 /* between words of progress of a long edit */

/* Edits */

/* One step of an edit. Whoever waits for many steps is told now and then that they go on. */
static int run_edit(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct api_call *call = context;
    uint64_t now_ms;
    int code;
    node_mounts_edited(node_get_mounts(api_node(call->api)), &replica_view_info(view)->options.id);
    code = call->edit(call->state, view, log);
    now_ms = node_now_ms();
    call->edit_steps++;
    if (code == REPLICA_E_AGAIN && now_ms - call->edit_told_ms >= TELL_MS) {
        call->edit_told_ms = now_ms;
        api_call_progress_steps(call, call->edit_steps);
    }
    return code;
}

void api_fs_run_edit(struct api_call *call, api_edit_fn edit)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_EDIT, .view = call->view_id};
    assert(call->requests.n == 0); /* a call has one edit at a time, which run_edit finds in it */
    call->edit = edit;
    call->edit_told_ms = node_now_ms();
    request.edit = run_edit;
    request.context = call;
    request.durable = call->edit_durable;
    api_request_await(call, &request);
}

/* Sentences */

static const char *advice(int code)
{
    switch (code) {
    case REPLICA_E_NOTDIR:
        return "a part of the path is not a directory";
    case REPLICA_E_ISDIR:
        return "is a directory";
    case REPLICA_E_NOTEMPTY:
        return "the directory is not empty; `recursive` includes its entries";
    case REPLICA_E_READONLY:
        return "the view is read-only; open one without `read_only`";
    case REPLICA_E_PERM:
        return "not permitted: directories have no hard links, and volumes of version 1 have none at all";
    case REPLICA_E_TOOBIG:
        return "too large: a file has at most 1 TiB, a path 4096 bytes, its attributes 24 KiB";
    case REPLICA_E_ABSENT:
        return "no reachable node has the file's data";
    case REPLICA_E_UNAVAILABLE:
        return "the file's data is on nodes that cannot be reached now; try again";
    case REPLICA_E_STALE:
        return "the view's snapshot is older than the history that is kept; reload the view";
    default:
        return replica_error_text(code);
    }
}

#define SHOWN_TEXT 256 /* of a path in a sentence, cut at SHOWN_MAX bytes */
#define SHOWN_MAX  200

static void show(struct replica_path path, char ret_text[SHOWN_TEXT])
{
    int size = path.size > SHOWN_MAX ? SHOWN_MAX : (int)path.size;
    snprintf(ret_text, SHOWN_TEXT, "/%.*s%s", size, path.size > 0 ? path.text : "",
             path.size > SHOWN_MAX ? "…" : "");
}

static void fail_no_space(struct api_call *call, const char *path)
{
    char why[NODE_SPACE_TEXT], history[GOSSIP_SPACE_ADVICE_SIZE];
    node_space_advise(api_node(call->api), call->method->effect != API_READS, why, sizeof why);
    node_full_advise(api_node(call->api), history);
    api_call_fail(call, REPLICA_E_NOSPACE, "%s: no space left: %s%s", path, why, history);
}

/* To callers a limit of the volume is like a full disk, as it is at a commit. */
static void fail_limit(struct api_call *call, const char *path)
{
    const struct gossip_volume *volume = api_call_volume(call);
    const char *name = volume == NULL ? "" : volume->name;
    if (volume != NULL && volume->version == 1)
        api_call_fail(
            call, REPLICA_E_NOSPACE,
            "%s: \"%s\" would hold more than %d files and directories, including those of its tags, "
            "the limit for a volume of version 1; remove some, or use a volume of version 2",
            path, name, GOSSIP_VERSION1_INODES_MAX);
    else
        api_call_fail(
            call, REPLICA_E_NOSPACE,
            "%s: a directory of \"%s\" would hold more than %d names; spread them over several directories",
            path, name, GOSSIP_VERSION2_CHILDREN_MAX);
}

static void fail_quota(struct api_call *call, const char *path)
{
    const struct gossip_volume *volume = api_call_volume(call);
    const char *name = volume == NULL ? "NAME" : volume->name;
    api_call_fail(
        call, REPLICA_E_QUOTA,
        "%s: this would take \"%s\" over its quota; remove files, or raise the quota on a storage node "
        "with `remora volume set %s --quota SIZE`",
        path, name, name);
}

void api_fs_fail_path(struct api_call *call, struct replica_path path, int code, const uint8_t *result,
                      size_t n)
{
    char text[SHOWN_TEXT];
    show(path, text);
    if (n > 0)
        api_call_fail_answer(call, text, code, result, n);
    else if (code == REPLICA_E_QUOTA)
        fail_quota(call, text);
    else if (code == REPLICA_E_NOSPACE)
        fail_no_space(call, text);
    else if (code == REPLICA_E_LIMIT)
        fail_limit(call, text);
    else
        api_call_fail(call, code, "%s: %s", text, advice(code));
}

void api_fs_fail_space(struct api_call *call, struct replica_path path,
                       const struct replica_content_id *content, bool whole)
{
    char text[SHOWN_TEXT], why[NODE_SPACE_TEXT];
    show(path, text);
    node_space_explain(api_node(call->api), content->length, whole, why, sizeof why);
    api_call_fail(call, REPLICA_E_NOSPACE, "%s: no space for this file: %s", text, why);
}

void api_fs_fail_content(struct api_call *call, struct replica_path path,
                         const struct replica_content_id *content, int code, const uint8_t *result, size_t n)
{
    char text[SHOWN_TEXT];
    show(path, text);
    if (code == REPLICA_E_NOSPACE && n == 0)
        api_fs_fail_space(call, path, content, true);
    else if ((code == REPLICA_E_ABSENT || code == REPLICA_E_UNAVAILABLE) &&
             !gossip_peer_names(api_peer(call), content))
        api_call_fail(
            call, REPLICA_E_STALE,
            "%s was overwritten or removed so long ago that its data is no longer kept; reload the view",
            text);
    else if ((code != REPLICA_E_ABSENT && code != REPLICA_E_UNAVAILABLE) ||
             !replica_contents_is_damaged(api_contents(call), content))
        api_fs_fail_path(call, path, code, result, n);
    else if (code == REPLICA_E_ABSENT)
        api_call_fail(call, code, "the data of %s is damaged on this node and no peer has a copy", text);
    else
        api_call_fail(
            call, code,
            "the data of %s is damaged on this node, and no peer with a copy can be reached now; try again",
            text);
}

int api_fs_get_writable_view(struct api_call *call, struct replica_view **ret_view)
{
    int code = api_params_get_view(call, ret_view);
    if (code == 0)
        code = api_volume_origin_refuse_write(call, api_call_volume(call));
    if (code == 0 && replica_view_info(*ret_view)->options.flags & REPLICA_VIEW_READ_ONLY) {
        const struct replica_view_version *version = &replica_view_info(*ret_view)->options.version;
        code = REPLICA_E_READONLY;
        if (version->kind != REPLICA_VIEW_LATEST)
            api_call_fail(call, code,
                          "@%s is a version, and versions are read-only; write to the volume itself",
                          version->text);
        else
            api_call_fail(call, code, "%s: %s", call->method->name, advice(code));
    }
    return code;
}

int api_fs_get_at(struct api_call *call, struct api_at *ret_at)
{
    char text[33] = "";
    int code = API_PARAMS(call, API_NAME("at", text, sizeof text));
    ret_at->given = text[0] != '\0';
    if (code != 0 || !ret_at->given || replica_id_parse(text, &ret_at->commit) == 0)
        return code;
    return api_call_fail(call, REPLICA_E_INVALID, "%s: `at` must be a commit's id, 32 hex digits, not \"%s\"",
                         call->method->name, text);
}

int api_fs_look_up(struct replica_view *view, struct replica_path path, const struct api_at *at,
                   struct replica_version *ret_version)
{
    int code;
    if (!at->given)
        return replica_view_lookup(view, path, ret_version);
    code = replica_view_lookup_by_commit(view, path, &at->commit, ret_version);
    return code == 0 && ret_version->tombstone ? REPLICA_E_NOTFOUND : code;
}

void api_fs_fail_look_up(struct api_call *call, struct replica_path path, const struct api_at *at, int code)
{
    char text[33];
    if (!at->given || code != REPLICA_E_NOTFOUND) {
        api_fs_fail_path(call, path, code, NULL, 0);
        return;
    }
    replica_id_format(&at->commit, text);
    api_call_fail(call, code,
                  "/%.*s: the history has no version from commit %s: that commit did not write the path, or "
                  "removed it, or the version is no longer kept",
                  path.size > 200 ? 200 : (int)path.size, path.size > 0 ? path.text : "", text);
}

/* Symbolic links */

void api_fs_fail_resolve(struct api_call *call, struct replica_path path,
                         const struct replica_resolved *resolved, int code)
{
    char text[SHOWN_TEXT], real[SHOWN_TEXT];
    show(path, text);
    show(resolved->path, real);
    if (resolved->reason[0] != '\0')
        api_call_fail(call, code, "%s: %s", text, resolved->reason);
    else if (resolved->links > 0)
        api_call_fail(call, code, "%s: %s (a symbolic link leads to %s)", text, advice(code), real);
    else
        api_fs_fail_path(call, path, code, NULL, 0);
}

void api_fs_fail_unfollowed(struct api_call *call, struct replica_view *view, struct replica_path path,
                            int code)
{
    char text[SHOWN_TEXT], real[SHOWN_TEXT];
    struct replica_resolved resolved;
    struct replica_version version;
    replica_version_init(&version);
    if (code == REPLICA_E_NOTDIR && replica_resolve_in_view(view, path, &resolved, &version) == 0 &&
        resolved.links > 0) {
        show(path, text);
        show(resolved.path, real);
        api_call_fail(call, code, "%s: a part of the path is not a directory but a symbolic link; use %s",
                      text, real);
    } else {
        api_fs_fail_path(call, path, code, NULL, 0);
    }
    replica_version_close(&version);
}

static int look_up_earlier(struct api_call *call, struct replica_view *view, struct replica_path path,
                           const struct api_at *at, struct replica_version *ret_version)
{
    const struct replica_entry *entry = &ret_version->entry;
    char text[SHOWN_TEXT];
    int code = api_fs_look_up(view, path, at, ret_version);
    if (code != 0) {
        api_fs_fail_look_up(call, path, at, code);
    } else if (entry->kind == REPLICA_KIND_SYMLINK) {
        code = REPLICA_E_INVALID;
        show(path, text);
        api_call_fail(call, code,
                      "%s: that version is a symbolic link to %.*s, and earlier versions of links are not "
                      "followed; read the target instead",
                      text, entry->target_size > SHOWN_MAX ? SHOWN_MAX : (int)entry->target_size,
                      entry->target);
    }
    return code;
}

int api_fs_follow(struct api_call *call, struct replica_view *view, struct api_path *path,
                  const struct api_at *at, struct replica_version *ret_version)
{
    struct replica_resolved resolved;
    int code;
    if (at->given)
        return look_up_earlier(call, view, path->path, at, ret_version);
    code = replica_resolve_in_view(view, path->path, &resolved, ret_version);
    if (code == 0)
        api_fs_path_set(path, resolved.text, resolved.path.size);
    else
        api_fs_fail_resolve(call, path->path, &resolved, code);
    return code;
}

int64_t api_fs_now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return now.tv_sec * 1000000000LL + now.tv_nsec;
}

void api_fs_path_set(struct api_path *target, const char *text, size_t n)
{
    assert(n <= REPLICA_PATH_MAX);
    memmove(target->text, text, n);
    target->text[n] = '\0';
    target->path = (struct replica_path){target->text, n};
}
