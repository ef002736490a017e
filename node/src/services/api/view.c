/* Views that are open: closing, listing, reloading and holding them. view_open.c opens them, view_commit.c
 * publishes what was written there. */
#include "fs/mount/mount.h"
#include "services/api/api_internal.h"
#include "services/api/fs.h"
#include "services/api/rescue.h"
#include "services/api/view_keep.h"

#include "replica/contents_draft.h"
#include "replica/view_settled.h"
#include "replica/view_sub.h"
#include "services/api/view_copies.h"
#include "services/api/view_killed.h"

#include <string.h>

#define DRAFTS_LOOKED_AT  1000 /* of a view, for its size: about a millisecond */
#define CHANGES_LOOKED_AT 4000 /* to find as many files among directories and removals */

/* view.close */

void api_view_close(struct api_call *call)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_CLOSE, .view = call->view_id};
    const struct gossip_peer_request withdrawal = {.kind = GOSSIP_PEER_WITHDRAW, .view = call->view_id};
    const struct replica_view *view = api_call_view(call);
    const char *path = node_mounts_path(node_get_mounts(api_node(call->api)), &request.view);
    bool cancels = false;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("cancel", &cancels)) != 0)
            return;
        if (path != NULL) {
            api_call_fail(call, REPLICA_E_BUSY, "the view is mounted at %s; unmount that first", path);
            return;
        }
        if (api_rescue_check_close(call, &replica_view_info(view)->options) != 0)
            return;
        if (replica_view_info(view)->options.flags & REPLICA_VIEW_OWNS) { /* as if its connection had ended */
            api_view_owner_drop(call, &request.view);
            background_sweep(call->api);
            api_call_reply_nil(call);
            return;
        }
        if (cancels) /* If the commit is already being decided, the view stays BUSY. */
            API_AWAIT(call, api_request_await(call, &withdrawal));
        API_AWAIT(call, api_request_await(call, &request));
        if (call->code == 0)
            api_view_owner_drop(call, &call->view_id);
        if (call->code == REPLICA_E_BUSY)
            api_call_fail(call, call->code, "a commit of the view is in flight; close it when that is done");
        else if (call->code != 0)
            api_call_fail_answer(call, NULL, call->code, call->answer, call->answer_n);
        else
            api_call_reply_nil(call);
    }
}

/* view.list */

/* What was written and not committed: drafts, and the contents that a commit has made of drafts. */
struct drafts {
    struct replica_contents *contents;
    uint64_t bytes, written_ms;
    size_t n;
};

static void count_file(struct drafts *drafts, uint64_t size, int64_t mtime_ns)
{
    drafts->bytes += size;
    if (mtime_ns > 0 && (uint64_t)mtime_ns / 1000000 > drafts->written_ms)
        drafts->written_ms = (uint64_t)mtime_ns / 1000000;
}

static int add_draft(void *context, uint64_t draft, struct replica_path path)
{
    struct drafts *drafts = context;
    uint64_t size;
    int64_t mtime_ns;
    (void)path;
    if (drafts->n++ >= DRAFTS_LOOKED_AT)
        return 1;
    if (replica_draft_glance(drafts->contents, draft, &size, &mtime_ns) == 0)
        count_file(drafts, size, mtime_ns);
    return 0;
}

static int add_settled(void *context, const struct replica_entry *entry)
{
    struct drafts *drafts = context;
    if (drafts->n++ >= DRAFTS_LOOKED_AT)
        return 1;
    count_file(drafts, entry->size, entry->mtime_ns);
    return 0;
}

static void pack_drafts(struct api_call *call, struct api_pack *out, struct replica_view *view)
{
    struct drafts drafts = {.contents = api_contents(call)};
    const struct replica_view_info *info = replica_view_info(view);
    const uint64_t committing = info->commit == REPLICA_COMMIT_NONE ? 0 : info->committing;
    if (info->dirty + committing > 0 && replica_view_each_draft(view, add_draft, &drafts) == 0)
        (void)replica_view_settled_each(view, CHANGES_LOOKED_AT, add_settled, &drafts);
    api_pack_uint(out, "committing", committing);
    api_pack_uint(out, "bytes", drafts.bytes);
    api_pack_uint(out, "written_ms", drafts.written_ms);
}

/* rescue: the rescued copy under whose name the view is listed, or NULL. */
static void pack_view(struct api_pack *out, const struct gossip_control *control,
                      const struct replica_view_info *info, const struct replica_view_options *rescue)
{
    const struct gossip_volume *volume = gossip_control_volume(control, &info->options.volume);
    const struct replica_path sub = replica_view_sub_shown(&info->options);
    api_pack_id(out, "view", &info->options.id);
    api_pack_cstr(out, "volume", rescue != NULL ? rescue->label : volume != NULL ? volume->name : "");
    api_pack_bool(out, "rescued", rescue != NULL);
    api_pack_cstr(out, "label", info->options.label);
    api_pack_str(out, "sub", sub.text, sub.size);
    api_pack_cstr(out, "at", info->options.version.text);
    api_pack_uint(out, "dirty", info->options.mount.is_scratch ? 0 : info->dirty);
    api_pack_uint(out, "snapshot", info->options.snapshot);
    api_pack_bool(out, "auto", info->options.flags & REPLICA_VIEW_AUTO);
    api_pack_bool(out, "held", info->options.flags & REPLICA_VIEW_HELD);
    api_pack_bool(out, "read_only", info->options.flags & REPLICA_VIEW_READ_ONLY);
    api_pack_bool(out, "scratch", info->options.mount.is_scratch);
    api_pack_bool(out, "kept", api_view_keep_is_kept(info));
    api_pack_bool(out, "pending", info->commit != REPLICA_COMMIT_NONE);
}

/* The view of a mount belongs to all users of its volume. Its row has paths and sizes, which others must not see. */
static bool may_list(struct api_call *call, const struct replica_view *view)
{
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &replica_view_info(view)->options.volume);

    if (!api_view_owner_allows(call, view))
        return false;
    return api_is_own(call) || (volume != NULL && api_may(call, volume->name, NODE_RIGHT_READ));
}

static void list_views(struct api_call *call)
{
    const struct replica_view_options *rescue = api_rescue_find(call);
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    struct replica_views *views = gossip_peer_views(api_peer(call));
    const struct gossip_volume *volume = NULL;
    struct replica_id after = {{0}}; /* no view has that id */
    struct replica_view_version version = {.kind = REPLICA_VIEW_LATEST};
    bool sizes = false;
    size_t at;
    if ((rescue == NULL && api_params_has(call, "volume") &&
         api_params_get_version(call, "volume", &volume, &version) != 0) ||
        API_PARAMS(call, API_BOOL("sizes", &sizes), API_ID("after", &after, .must_be = "a view id")) != 0)
        return;
    for (at = 0; at < replica_view_table_count(views) && !api_pack_is_full(&call->page, UINT64_MAX); at++) {
        struct replica_view *view = replica_view_table_at(views, at);
        const struct replica_view_info *info = replica_view_info(view);
        const bool is_rescue = (info->options.flags & REPLICA_VIEW_RESCUE) != 0;
        const struct replica_view_options *under;
        if ((volume != NULL && !replica_id_equal(&volume->id, &info->options.volume)) ||
            (version.kind != REPLICA_VIEW_LATEST && strcmp(version.text, info->options.version.text) != 0) ||
            !may_list(call, view) || replica_id_compare(&info->options.id, &after) <= 0)
            continue;
        if ((info->options.flags & REPLICA_VIEW_FIXED) != 0 &&
            info->options.version.kind != REPLICA_VIEW_LATEST)
            continue; /* It belongs to a mount (fs/mount/snapshot/versions.h). */
        under = is_rescue ? &info->options : api_rescue_of_stranded(api_peer(call), &info->options);
        if (rescue != NULL ? rescue != under : is_rescue)
            continue; /* a rescued copy is listed only under its own name */
        api_pack_map(&call->page, NULL);
        pack_view(&call->page, control, info, under);
        api_view_killed_pack(&call->page, view);
        api_view_copies_pack(&call->page, view, 0);
        if (sizes)
            pack_drafts(call, &call->page, view);
        api_pack_end(&call->page);
    }
    api_call_reply_page(call, "views", at < replica_view_table_count(views));
}

void api_view_list(struct api_call *call)
{
    bool awaits_kept = false;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("await_kept", &awaits_kept)) != 0)
            return;
        if (awaits_kept)
            API_AWAIT(call, api_task_call(call, api_view_keep_await));
        list_views(call);
    }
}

/* view.reload */

void api_view_tell_mounts(struct api_call *call, const uint8_t *result, size_t n)
{
    struct node_mounts *mounts = node_get_mounts(api_node(call->api));
    if (mounts != NULL)
        node_mounts_reloaded(mounts, &call->view_id, result, n);
}

/* 0, or the call is answered. */
static int read_mode(struct api_call *call, struct gossip_peer_request *request)
{
    char mode[16] = "quorum", token[GOSSIP_TOKEN_TEXT_MAX] = "";
    int code = API_PARAMS(call, API_NAME("mode", mode, sizeof mode), API_NAME("token", token, sizeof token));
    if (code != 0)
        return code;
    if (strcmp(mode, "quorum") == 0) {
        request->mode = GOSSIP_RELOAD_QUORUM;
    } else if (strcmp(mode, "local") == 0) {
        request->mode = GOSSIP_RELOAD_LOCAL;
    } else if (strcmp(mode, "at-least") == 0) {
        request->mode = GOSSIP_RELOAD_AT_LEAST;
    } else {
        return api_call_fail(call, REPLICA_E_INVALID,
                             "view.reload: `mode` must be \"quorum\", \"local\" or \"at-least\", not \"%s\"",
                             mode);
    }
    if (request->mode == GOSSIP_RELOAD_AT_LEAST && gossip_token_parse(token, &request->at_least) != 0)
        return api_call_fail(call, REPLICA_E_INVALID,
                             "view.reload: `token` must be what view.commit returned, not \"%s\"", token);
    return 0;
}

void api_view_reload(struct api_call *call)
{
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_RELOAD, .view = call->view_id, .volume = call->volume_id};
    API_TASK (call) {
        if (read_mode(call, &request) != 0 || !api_view_reloaded_prepare(call))
            return;
        if (request.mode == GOSSIP_RELOAD_AT_LEAST &&
            !replica_id_equal(&request.at_least.volume, &request.volume)) {
            api_call_fail(call, REPLICA_E_INVALID, "view.reload: `token` belongs to another volume");
            return;
        }
        API_AWAIT(call, api_request_need(call, &request, NULL));
        API_AWAIT(call, api_task_call(call, api_view_reloaded));
    }
}

/* view.hold */

static int edit_hold(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)state;
    replica_view_hold(view, true, log);
    return 0;
}

/* The hold keeps background commits, an fsync of the root and a shutdown from publishing what a failed commit has left. */
static int edit_release(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_view_info *info = replica_view_info(view);
    const uint32_t withheld = REPLICA_VIEW_AUTO | REPLICA_VIEW_HELD | REPLICA_VIEW_FRAGMENT;
    (void)state;
    if ((info->options.flags & withheld) == withheld &&
        (info->dirty > 0 || info->commit != REPLICA_COMMIT_NONE))
        return REPLICA_E_CONFLICT;
    replica_view_hold(view, false, log);
    return 0;
}

static bool is_shared(const struct replica_view *view)
{
    return view != NULL && replica_view_info(view)->options.flags & REPLICA_VIEW_SHARED;
}

void api_view_hold(struct api_call *call)
{
    bool hold = false;
    API_TASK (call) {
        if (!api_params_has(call, "hold")) {
            api_call_fail(call, REPLICA_E_INVALID, "view.hold: `hold` is missing; it must be true or false");
            return;
        }
        if (API_PARAMS(call, API_BOOL("hold", &hold)) != 0)
            return;
        if (hold && is_shared(api_call_view(call))) {
            api_call_fail(
                call, REPLICA_E_REFUSED,
                "a shared mount commits each closed file, so it cannot be held; write the files into a "
                "temporary directory and rename that, or mount without `--shared`");
            return;
        }
        API_AWAIT(call, api_fs_run_edit(call, hold ? edit_hold : edit_release));
        if (call->code == REPLICA_E_CONFLICT)
            api_call_fail(call, REPLICA_E_REFUSED,
                          "the view stays held, because a background commit would publish the changes of an "
                          "unpublished group commit or conditional commit; drop them with `remora discard` "
                          "(unmount first), or publish them with `remora commit`");
        else if (call->code != 0)
            api_call_fail_answer(call, NULL, call->code, call->answer, call->answer_n);
        else
            api_call_reply_nil(call);
    }
}
