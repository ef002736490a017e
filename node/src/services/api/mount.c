/* Mounts: volumes as directories of this machine. */
#include "services/api/methods.h"
#include "services/api/volume_origin.h"

#include "daemon/audit/audit.h"
#include "fs/mount/mount.h"
#include "gossip/partial.h"
#include "replica/tag.h"
#include "replica/view_sub.h"
#include "replica/view_unseen.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A call that waits for a mount to begin or end. If its client goes before, nothing is mounted, but
 * unmounting goes on. */
struct mounting {
    struct api_call *call; /* NULL: gone */
    bool is_done;
    char path[NODE_MOUNT_PATH_MAX + 1];
    struct replica_id view; /* that is shown there */
    struct api_path sub;
};

static void let_go(void *state)
{
    struct mounting *mounting = state;
    if (mounting->is_done || node_mounts_give_up(node_get_mounts(api_node(mounting->call->api)), mounting))
        free(mounting);
    else
        mounting->call = NULL;
}

/* NULL: answered. */
static struct mounting *new_mounting(struct api_call *call)
{
    struct mounting *mounting = api_call_state(call, sizeof *mounting, let_go);
    if (mounting == NULL)
        return NULL;
    mounting->call = call;
    mounting->is_done = true; /* until something is under way */
    return mounting;
}

/* False: there is nobody to be told. */
static bool is_awaited(struct mounting *mounting)
{
    assert(!mounting->is_done); /* a mount tells each who asked once */
    mounting->is_done = true;
    if (mounting->call != NULL)
        return true;
    free(mounting);
    return false;
}

static void on_mount_progress(void *context, const struct replica_id *committing)
{
    struct api_call *call = ((struct mounting *)context)->call;
    if (call == NULL || call->answered)
        return;
    api_call_step(call);
    if (committing != NULL) {
        call->view_id = *committing;
        api_view_commit_tell_settling(call);
    }
}

/* Absolute, as the caller sees it. 0, or the call is answered. */
static int get_path(struct api_call *call, char ret_path[NODE_MOUNT_PATH_MAX + 1])
{
    struct api_path path;
    const char *text = "";
    size_t n = 0;
    int code =
        API_PARAMS(call, API_TEXT("path", &text, &n, API_REQUIRED), API_PATH("path", &path, API_REQUIRED));
    if (code != 0)
        return code;
    if (text[0] == '/' && path.path.size > 0 && path.path.size < NODE_MOUNT_PATH_MAX) {
        ret_path[0] = '/';
        memcpy(ret_path + 1, path.text, path.path.size + 1);
        return 0;
    }
    return api_call_fail(call, REPLICA_E_INVALID,
                         "%s: `path` must be absolute, not the root, and have at most %d bytes: \"%.*s\"",
                         call->method->name, NODE_MOUNT_PATH_MAX, n > 100 ? 100 : (int)n, text);
}

/* Mounting at a path of the node's choice is for those who could do it themselves. */
static int check_path_right(struct api_call *call)
{
    if (api_is_own(call))
        return 0;
    return api_call_fail(
        call, REPLICA_E_DENIED,
        "%s: only the node's own user, its group and root may mount; others can mount by themselves and "
        "pass the descriptor (`remora run`)",
        call->method->name);
}

static void reply_mounted(void *context, int code, const char *message)
{
    struct mounting *mounting = context;
    struct api_call *call = mounting->call;
    if (!is_awaited(mounting))
        return;
    if (code != 0) {
        api_call_fail(call, code, "%s", message);
        return;
    }
    api_pack_id(&call->result, "view", &mounting->view);
    api_pack_cstr(&call->result, "path", mounting->path);
    api_pack_cstr(&call->result, "warning", message);
    api_call_reply(call);
}

static int get_owners(struct api_call *call, struct node_mount_options *options)
{
    options->uid = options->gid = NODE_MOUNT_OWNER_ANY;
    return API_PARAMS(call, API_UINT("uid", &options->uid, NODE_MOUNT_OWNER_ANY - 1),
                      API_UINT("gid", &options->gid, NODE_MOUNT_OWNER_ANY - 1));
}

/* A longer timeout is shortened, because --timeout accepts more than a mount does. */
static int get_read_timeout(struct api_call *call, struct node_mount_options *options)
{
    const int code = API_PARAMS(call, API_UINT("read_timeout_ms", &options->read_timeout_ms, UINT32_MAX));
    if (options->read_timeout_ms > MOUNT_WORDS_TIMEOUT_MS_MAX)
        options->read_timeout_ms = MOUNT_WORDS_TIMEOUT_MS_MAX;
    return code;
}

static int get_commit(struct api_call *call, bool *ret_manual)
{
    char commit[8] = "auto";
    int code = API_PARAMS(call, API_NAME("commit", commit, sizeof commit));
    *ret_manual = strcmp(commit, "manual") == 0;
    if (code != 0 || *ret_manual || strcmp(commit, "auto") == 0)
        return code;
    return api_call_fail(call, REPLICA_E_INVALID, "%s: `commit` must be \"auto\" or \"manual\", not \"%s\"",
                         call->method->name, commit);
}

/* Reads options->follow, for options->version. 0, or the call is answered. */
static int get_follow(struct api_call *call, struct node_mount_options *options)
{
    char name[16] = "off", message[MOUNT_WORDS_MESSAGE_MAX];
    const int code = API_PARAMS(call, API_NAME("follow", name, sizeof name));
    if (code != 0 || strcmp(name, "off") == 0)
        return code;
    options->follow = strcmp(name, "warm") == 0 ? NODE_MOUNT_FOLLOW_WARM : NODE_MOUNT_FOLLOW_ON;
    if (strcmp(name, mount_words_follow_name(options->follow)) != 0)
        snprintf(message, sizeof message,
                 "mount.create: `follow` must be \"off\", \"on\" or \"warm\", not \"%s\"", name);
    else if (mount_words_check_follow(&options->version, message) == 0)
        return 0;
    return api_call_fail(call, REPLICA_E_INVALID, "%s", message);
}

/* Reads options->shared and the cache time, after the options that they exclude. 0, or the call is answered. */
static int get_shared(struct api_call *call, struct node_mount_options *options)
{
    char message[MOUNT_WORDS_MESSAGE_MAX];
    const int code =
        API_PARAMS(call, API_BOOL("shared", &options->shared),
                   API_UINT("cache_time_ms", &options->cache_time_ms, MOUNT_WORDS_CACHE_TIME_MS_MAX));
    if (code == 0 && options->shared && gossip_origin_is(api_call_volume(call)))
        return api_call_fail(call, REPLICA_E_INVALID, MOUNT_WORDS_ORIGIN_NOT_SHARED);
    if (code != 0 ||
        (options->shared
             ? mount_words_check_shared(&options->version, options->manual, options->follow, message)
             : mount_words_check_cache_time(options->cache_time_ms, false, message)) == 0)
        return code;
    return api_call_fail(call, REPLICA_E_INVALID, "%s", message);
}

/* Reads options->preloads, after the options that it depends on. 0, or the call is answered. */
static int get_preload(struct api_call *call, struct node_mount_options *options)
{
    char message[MOUNT_WORDS_MESSAGE_MAX];
    const int code = API_PARAMS(call, API_BOOL("preload", &options->preloads));
    if (code != 0 ||
        mount_words_check_preload(options->preloads, options->read_only, options->shared, message) == 0)
        return code;
    return api_call_fail(call, REPLICA_E_INVALID, "%s", message);
}

/* What the caller has mounted himself, if anything. 0, or the call is answered. */
static int take_fd(struct api_call *call, bool required, int *ret_fd)
{
    uint64_t index = API_FDS_MAX;
    int code = API_PARAMS(call, API_UINT("fd", &index, API_FDS_MAX - 1));
    if (code != 0)
        return code;
    if (index < call->fds_n) {
        *ret_fd = call->fds[index];
        call->fds[index] = -1;
    } else if (required || index < API_FDS_MAX) {
        return api_call_fail(call, REPLICA_E_INVALID,
                             "%s: `fd` must be the number of a descriptor that comes with the call",
                             call->method->name);
    }
    return 0;
}

/* An idmapped mount hides the callers, whom an audit must record. 0, or the call is answered. */
static int get_container_options(struct api_call *call, struct node_mount_options *options)
{
    const int code = API_PARAMS(call, API_BOOL("group_writes", &options->group_writes),
                                API_BOOL("idmap", &options->allows_idmap));
    if (code == 0 && (options->group_writes || options->allows_idmap) && !api_params_has(call, "fd"))
        return api_call_fail(call, REPLICA_E_INVALID, "mount.create: `group_writes` and `idmap` need `fd`");
    if (audit_volumes_has(node_get_audit(api_node(call->api)), &options->volume))
        options->allows_idmap = false;
    return code;
}

/* Mounts options at mounting->path; the fd is taken. */
static void create(struct api_call *call, struct mounting *mounting, struct node_mount_options *options)
{
    options->path = mounting->path;
    options->timeout_ms = call->timeout_ms;
    options->progress = on_mount_progress;
    mounting->is_done = false;
    node_mounts_add(node_get_mounts(api_node(call->api)), options, &mounting->view, reply_mounted, mounting);
}

/* For who opened the view, and commits and closes it. */
static void create_for_view(struct api_call *call, struct mounting *mounting)
{
    struct node_mount_options options = {.user = call->uid, .fd = -1};
    const struct gossip_volume *volume;
    const struct replica_view_options *of;
    struct replica_view *view;
    if (api_params_get_view(call, &view) != 0 || get_path(call, mounting->path) != 0 ||
        API_PARAMS(call, API_BOOL("read_only", &options.read_only), API_BOOL("verify", &options.verifies)) !=
            0 ||
        get_owners(call, &options) != 0 || get_read_timeout(call, &options) != 0)
        return;
    of = &replica_view_info(view)->options;
    volume = gossip_control_volume(gossip_peer_control(api_peer(call)), &of->volume);
    options.read_only = options.read_only || of->flags & REPLICA_VIEW_READ_ONLY;
    options.version = of->version;
    options.shared = of->flags & REPLICA_VIEW_SHARED;
    if ((gossip_origin_is(volume) && api_volume_origin_need_channel(call) != 0) ||
        get_follow(call, &options) != 0 || get_shared(call, &options) != 0 ||
        get_preload(call, &options) != 0 ||
        (!options.read_only && api_need(call, volume == NULL ? "" : volume->name, NODE_RIGHT_WRITE) != 0) ||
        (!options.read_only && api_params_await_peers(call) != 0) || take_fd(call, true, &options.fd) != 0)
        return;
    options.view = of->id;
    options.client = (uintptr_t)call->session;
    options.sub = replica_view_sub_shown(of);
    options.volume = of->volume;
    options.no_links = of->flags & REPLICA_VIEW_NO_LINKS;
    options.manual = true;
    create(call, mounting, &options);
}

static void create_for_volume(struct api_call *call, struct mounting *mounting,
                              const struct gossip_volume *volume, const struct replica_view_version *version)
{
    struct node_mount_options options = {.user = call->uid,
                                         .fd = -1,
                                         .volume = volume->id,
                                         .version = *version,
                                         .no_links = volume->version == 1};
    if (get_path(call, mounting->path) != 0 ||
        API_PARAMS(call, API_PATH("sub", &mounting->sub), API_BOOL("read_only", &options.read_only),
                   API_BOOL("verify", &options.verifies)) != 0 ||
        get_commit(call, &options.manual) != 0 || get_owners(call, &options) != 0 ||
        get_read_timeout(call, &options) != 0 || get_follow(call, &options) != 0 ||
        get_shared(call, &options) != 0 || get_container_options(call, &options) != 0 ||
        (gossip_origin_is(volume) && api_volume_origin_need_channel(call) != 0))
        return;
    options.read_only = options.read_only || version->kind != REPLICA_VIEW_LATEST || gossip_origin_is(volume);
    if (get_preload(call, &options) != 0 ||
        (!options.read_only && api_need(call, volume->name, NODE_RIGHT_WRITE) != 0) ||
        (!options.read_only && api_params_await_peers(call) != 0) ||
        (!api_params_has(call, "fd") && check_path_right(call) != 0) ||
        take_fd(call, false, &options.fd) != 0)
        return;
    options.sub = mounting->sub.path;
    create(call, mounting, &options);
}

void api_mount_create(struct api_call *call)
{
    const struct gossip_volume *volume = NULL;
    struct replica_view_version version;
    struct mounting *mounting;
    bool has_view = api_params_has(call, "view");
    if (!has_view && api_params_get_version(call, "volume", &volume, &version) != 0)
        return;
    mounting = new_mounting(call);
    if (mounting == NULL)
        return;
    if (has_view)
        create_for_view(call, mounting);
    else
        create_for_volume(call, mounting, volume, &version);
}

static void reply_unmounted(void *context, int code, const char *message)
{
    struct mounting *mounting = context;
    struct api_call *call = mounting->call;
    if (!is_awaited(mounting))
        return;
    if (code != 0)
        api_call_fail(call, code, "%s", message);
    else
        api_call_reply_nil(call);
}

void api_mount_remove(struct api_call *call)
{
    struct node_mounts *mounts = node_get_mounts(api_node(call->api));
    struct replica_view *view;
    struct mounting *mounting;
    bool has_view = api_params_has(call, "view");
    if (has_view && api_params_get_view(call, &view) != 0)
        return;
    mounting = new_mounting(call);
    if (mounting == NULL ||
        (!has_view && (get_path(call, mounting->path) != 0 || check_path_right(call) != 0 ||
                       api_view_group_check_unmount(call, mounting->path) != 0)))
        return;
    mounting->is_done = false;
    if (has_view)
        mounting->view = replica_view_info(view)->options.id;
    node_mounts_remove(mounts, has_view ? NULL : mounting->path, &mounting->view, call->timeout_ms,
                       on_mount_progress, reply_unmounted, mounting);
}

/* Whether the view shows a tag that now names another tree, or has been deleted. */
static bool has_tag_moved(const struct replica_view_options *options, const struct replica_volume *replica)
{
    struct replica_id shown, named;
    struct replica_path below;
    int rv;
    if (replica == NULL || replica_view_is_cut(options) ||
        replica_volume_state(replica)->applied_seq <= options->snapshot ||
        !replica_vector_covers(&replica_volume_state(replica)->applied, &options->vector) ||
        !replica_tag_of_tree(options->sub, &shown, &below))
        return false;
    rv = replica_slice_find_tree(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                 options->version.text, &named);
    return rv == REPLICA_E_NOTFOUND || (rv == 0 && !replica_id_equal(&shown, &named));
}

static void pack_mount(struct api_call *call, const struct node_mount_info *mount,
                       const struct gossip_volume *volume, const struct replica_view *mounted,
                       const struct replica_volume *replica)
{
    struct api_pack *out = &call->page;
    const struct replica_view_info *view = replica_view_info(mounted);
    const struct replica_path sub = replica_view_sub_shown(&view->options);
    api_pack_map(out, NULL);
    api_pack_cstr(out, "path", mount->path);
    api_pack_cstr(out, "volume", volume == NULL ? "" : volume->name);
    api_pack_str(out, "sub", sub.text, sub.size);
    api_pack_cstr(out, "at", view->options.version.text);
    api_pack_bool(out, "read_only", mount->read_only);
    api_pack_bool(out, "verify", mount->verifies);
    api_pack_bool(out, "preload", mount->preloads);
    api_pack_bool(out, "shared", view->options.flags & REPLICA_VIEW_SHARED);
    api_pack_cstr(out, "commit",
                  view->options.flags & REPLICA_VIEW_AUTO || !mount->manual ? "auto" : "manual");
    api_pack_uint(out, "read_timeout_ms", mount->read_timeout_ms);
    api_pack_uint(out, "cache_time_ms", mount->cache_time_ms);
    if (mount->uid != NODE_MOUNT_OWNER_ANY)
        api_pack_uint(out, "uid", mount->uid);
    if (mount->gid != NODE_MOUNT_OWNER_ANY)
        api_pack_uint(out, "gid", mount->gid);
    api_pack_bool(out, "deleted", volume == NULL || volume->deleted);
    api_pack_id(out, "view", &mount->view);
    api_pack_bool(out, "held", view->options.flags & REPLICA_VIEW_HELD);
    api_pack_uint(out, "dirty", view->dirty);
    api_pack_uint(out, "committing", view->commit == REPLICA_COMMIT_NONE ? 0 : view->committing);
    api_pack_uint(out, "behind", replica == NULL ? 0 : replica_view_unseen_commits(mounted, replica));
    api_pack_cstr(out, "follow", mount_words_follow_name(mount->follow));
    api_pack_cstr(out, "follow_state", mount->follow_state);
    api_pack_cstr(out, "follow_problem", mount->follow_problem);
    api_pack_uint(out, "voters", volume == NULL ? 0 : volume->configuration.voters_n);
    api_pack_uint(out, "voters_alive",
                  volume == NULL ? 0 : node_alarm_alive_voters(api_node(call->api), &volume->configuration));
    api_volume_origin_pack(out, volume);
    api_volume_origin_pack_listing(
        out, gossip_origin_is(volume) && view->options.version.kind == REPLICA_VIEW_LATEST ? replica : NULL,
        view->options.snapshot);
    api_pack_bool(out, "tag_moved",
                  has_tag_moved(&view->options, replica) ||
                      gossip_partial_is_outdated(api_peer(call), mounted));
    api_pack_end(out);
}

void api_mount_list(struct api_call *call)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    struct node_mount_info info;
    for (size_t i = 0; node_mounts_at(node_get_mounts(api_node(call->api)), i, &info); i++) {
        const struct gossip_volume *volume = gossip_control_volume(control, &info.volume);
        const struct replica_view *view = api_view(call, &info.view);
        const struct replica_volume *replica = gossip_peer_volume(api_peer(call), &info.volume);
        if (view == NULL || !api_may(call, volume == NULL ? "" : volume->name, NODE_RIGHT_READ))
            continue;
        pack_mount(call, &info, volume, view, replica);
    }
    api_pack_bool(&call->result, "can_follow", true);
    api_pack_bool(&call->result, "can_wait", true);
    api_pack_bool(&call->result, "can_verify", true);
    api_pack_bool(&call->result, "can_share", true);
    api_pack_bool(&call->result, "can_cache", true);
    api_pack_bool(&call->result, "can_preload", true);
    api_pack_page(&call->result, "mounts", &call->page);
    api_call_reply(call);
}
