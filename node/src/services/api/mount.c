/* Mounts: volumes as directories of this machine. */
#include "services/api/api_internal.h"
#include "services/api/methods.h"
#include "services/api/view_copies.h"
#include "services/api/view_killed.h"
#include "services/api/volume_origin.h"

#include "daemon/audit/audit.h"
#include "fs/files/file_quota.h"
#include "fs/mount/life/temporary.h"
#include "fs/mount/mount.h"
#include "fs/mountd/client.h"
#include "gossip/partial.h"
#include "replica/origin.h"
#include "replica/tag.h"
#include "replica/view_copies.h"
#include "replica/view_refused.h"
#include "replica/view_sub.h"
#include "replica/view_unfinished.h"
#include "replica/view_unseen.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A call that waits for a mount to begin or end. If its client goes before, nothing is mounted, but
 * unmounting goes on. */
struct mounting {
    struct api_call *call; /* NULL: gone */
    bool is_done;
    bool is_temporary;
    bool wants_report; /* of mount.remove */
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
    return api_call_fail(call, REPLICA_E_DENIED,
                         "%s: only the node's own user, root and the service's group may mount; others can "
                         "mount by themselves and pass the descriptor (`remora run`)",
                         call->method->name);
}

/* Whether the caller has mounted that path. Anybody can give a lent view the path of another user's mount, so
 * all mounts with that path must be the caller's. */
static bool has_mounted(struct api_call *call, const char *path)
{
    struct node_mount_info info;
    bool is_found = false;

    for (size_t cursor = 0; node_mounts_next(node_get_mounts(api_node(call->api)), &cursor, &info);) {
        if (strcmp(info.path, path) != 0)
            continue;
        if (info.options->user != call->uid)
            return false;
        is_found = true;
    }
    return is_found;
}

/* After a failure the mount has no new reference, so it ends by itself. */
static void reply_with_reference(struct api_call *call, const struct mounting *mounting)
{
    const struct node_mounts *mounts = node_get_mounts(api_node(call->api));
    const bool has_joined = mount_temporary_is_referenced(mounts, &mounting->view);

    const int fd = mount_temporary_open_reference(mounts, &mounting->view);
    if (fd < 0) {
        api_call_fail(call, REPLICA_E_IO,
                      "%s: the node cannot lock MOUNT-REFERENCES in its data directory: %s", mounting->path,
                      strerror(errno));
        return;
    }

    api_pack_bool(&call->result, "joined", has_joined);
    api_pack_uint(&call->result, "fd", 0);
    api_call_reply_fd(call, fd);
}

/* The call may have joined an earlier mount, whose privacy can differ from what it has asked for. */
static bool is_private(const struct api_call *call, const struct replica_id *view)
{
    struct node_mount_info info;

    for (size_t cursor = 0; node_mounts_next(node_get_mounts(api_node(call->api)), &cursor, &info);)
        if (replica_id_equal(&info.view, view))
            return info.options->is_private;
    return false;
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
    api_pack_bool(&call->result, "private", is_private(call, &mounting->view));
    if (mounting->is_temporary)
        reply_with_reference(call, mounting);
    else
        api_call_reply(call);
}

/* A level or a choice. 0, or the call is answered. */
static int get_named_option(struct api_call *call, const struct mount_option *option,
                            struct node_mount_options *options)
{
    char name[16], names[MOUNT_OPTIONS_TEXT_MAX] = "";

    const int code = API_PARAMS(call, API_NAME(option->key, name, sizeof name));
    if (code != 0 || mount_options_choose(options, option, name))
        return code;

    for (uint32_t value = 0; value < option->max; value++) {
        const size_t n = strlen(names);
        snprintf(names + n, sizeof names - n, "%s\"%s\"", n > 0 ? ", " : "", option->names[value]);
    }
    return api_call_fail(call, REPLICA_E_INVALID, "%s: `%s` must be %s or \"%s\", not \"%s\"",
                         call->method->name, option->key, names, option->names[option->max], name);
}

/* The call has the option's key. 0, or the call is answered. */
static int get_option(struct api_call *call, const struct mount_option *option,
                      struct node_mount_options *options)
{
    const uint32_t limit = option->traits & MOUNT_OPTION_CLAMPS ? UINT32_MAX : option->max;
    uint32_t value = 0;
    bool is_on = false;
    int code;

    if (option->names != NULL)
        return get_named_option(call, option, options);

    if (option->kind == MOUNT_OPTION_SWITCH) {
        code = API_PARAMS(call, API_BOOL(option->key, &is_on));
        value = is_on;
    } else {
        code = API_PARAMS(call, API_UINT(option->key, &value, limit));
    }
    if (code != 0)
        return code;

    mount_options_set(options, option, value < option->max ? value : option->max);
    return 0;
}

/* Reads the options that the call has. 0, or the call is answered. */
static int get_options(struct api_call *call, struct node_mount_options *options)
{
    MOUNT_OPTIONS_EACH (option) {
        const int code = api_params_has(call, option->key) ? get_option(call, option, options) : 0;
        if (code != 0)
            return code;
    }

    options->user = call->uid;
    return 0;
}

/* Checks the options, and the caller's permission to use them. volume may be NULL. 0, or the call is answered. */
static int check_options(struct api_call *call, const struct gossip_volume *volume,
                         struct node_mount_options *options)
{
    char message[MOUNT_OPTIONS_TEXT_MAX];

    if (mount_options_check(options, gossip_origin_is(volume), message) != 0)
        return api_call_fail(call, REPLICA_E_INVALID, "%s", message);
    if (options->temporary && api_params_has(call, "view"))
        return api_call_fail(
            call, REPLICA_E_INVALID,
            "mount.create: the mount of a `view` ends with its caller, so it cannot be `temporary`");
    if (gossip_origin_is(volume))
        return api_volume_origin_need_channel(call);
    if (!mount_options_publishes(options))
        return 0;

    const int code = api_need(call, volume == NULL ? "" : volume->name, NODE_RIGHT_WRITE);
    return code != 0 ? code : api_params_await_peers(call);
}

/* What the caller has mounted himself, if anything. 0, or the call is answered. */
static int take_fd(struct api_call *call, bool required, struct node_mount_request *request)
{
    uint64_t index = API_FDS_MAX;
    int code = API_PARAMS(call, API_UINT("fd", &index, API_FDS_MAX - 1),
                          API_UINT("device", &request->device, UINT64_MAX));
    if (code != 0)
        return code;
    if (index < call->fds_n) {
        request->options.fd = call->fds[index];
        call->fds[index] = -1;
    } else if (required || index < API_FDS_MAX) {
        return api_call_fail(call, REPLICA_E_INVALID,
                             "%s: `fd` must be the number of a descriptor that comes with the call",
                             call->method->name);
    }
    return 0;
}

/* An idmapped mount hides the callers, whom an audit must record. 0, or the call is answered. */
static int get_container_options(struct api_call *call, struct node_mount_request *request)
{
    struct node_mount_options *options = &request->options;
    const int code = API_PARAMS(call, API_BOOL("idmap", &options->allows_idmap));
    if (code == 0 && (options->group_writes || options->allows_idmap) && !api_params_has(call, "fd"))
        return api_call_fail(call, REPLICA_E_INVALID, "mount.create: `group_writes` and `idmap` need `fd`");
    if (code == 0 && options->supervised && !api_params_has(call, "fd"))
        return api_call_fail(call, REPLICA_E_INVALID, "mount.create: `supervised` needs `fd`");
    if (audit_volumes_has(node_get_audit(api_node(call->api)), &request->volume))
        options->allows_idmap = false;
    return code;
}

/* Mounts at mounting->path; the fd is taken. */
static void create(struct api_call *call, struct mounting *mounting, struct node_mount_request *request)
{
    request->path = mounting->path;
    request->timeout_ms = call->timeout_ms;
    request->progress = on_mount_progress;
    mounting->is_temporary = request->options.temporary;
    mounting->is_done = false;
    node_mounts_add(node_get_mounts(api_node(call->api)), request, &mounting->view, reply_mounted, mounting);
}

/* For a caller that has opened the view, and commits and closes it. */
static void create_for_view(struct api_call *call, struct mounting *mounting)
{
    struct node_mount_request request = {
        .options = MOUNT_OPTIONS_DEFAULT, .client = (uintptr_t)call->session, .lender = call->session->pid};
    struct node_mount_options *options = &request.options;
    struct replica_view *view;

    if (api_params_get_view(call, &view) != 0 || get_path(call, mounting->path) != 0)
        return;

    const struct replica_view_options *opened = &replica_view_info(view)->options;
    options->shared = opened->flags & REPLICA_VIEW_SHARED;
    options->scratch = opened->mount.is_scratch;
    if (get_options(call, options) != 0)
        return;
    if (options->scratch != opened->mount.is_scratch) {
        api_call_fail(call, REPLICA_E_INVALID, "mount.create: `scratch` must be as in the view's view.open");
        return;
    }

    request.view = opened->id;
    request.volume = opened->volume;
    options->version = opened->version;
    options->sub = replica_view_sub_shown(opened);
    options->no_links = opened->flags & REPLICA_VIEW_NO_LINKS;
    if (!replica_view_takes_changes(opened))
        options->read_only = true;

    /* This form ignores two options. */
    options->manual = false;
    options->group_writes = false;
    if (check_options(call, api_call_volume(call), options) != 0 || take_fd(call, true, &request) != 0)
        return;

    options->manual = true; /* The last commit is the caller's, even in a shared mount. */
    create(call, mounting, &request);
}

/* Before its first listing is here, nothing shows that a source is public. */
static struct replica_origin_listing read_listing(const struct api_call *call,
                                                  const struct gossip_volume *volume)
{
    const struct replica_volume *replica = gossip_peer_volume(api_peer(call), &volume->id);
    struct replica_origin_listing listing = {.is_public = false};

    if (replica != NULL)
        (void)replica_origin_listing(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                     &listing);
    return listing;
}

/* The modes of an origin's files say nothing about who may read them, so the mount of a private source is its creator's. */
static void choose_privacy(struct api_call *call, const struct gossip_volume *volume,
                           struct node_mount_options *options)
{
    if (!api_params_has(call, "private"))
        options->is_private =
            gossip_origin_is(volume) && !options->all_users && !read_listing(call, volume).is_public;

    /* The files would otherwise be root's, or those of the node's user. */
    if (options->is_private && options->uid == NODE_MOUNT_OWNER_ANY && call->uid != 0)
        options->uid = call->uid;
}

static void create_for_volume(struct api_call *call, struct mounting *mounting,
                              const struct gossip_volume *volume, const struct replica_view_version *version)
{
    struct node_mount_request request = {.volume = volume->id, .options = MOUNT_OPTIONS_DEFAULT};
    struct node_mount_options *options = &request.options;

    if (get_path(call, mounting->path) != 0 || API_PARAMS(call, API_PATH("sub", &mounting->sub)) != 0 ||
        get_options(call, options) != 0 || get_container_options(call, &request) != 0)
        return;

    options->version = *version;
    options->sub = mounting->sub.path;
    options->no_links = volume->version == 1;
    choose_privacy(call, volume, options);
    if (check_options(call, volume, options) != 0)
        return;

    /* The programs of one user share the temporary mount that the first of them has made with an `fd`. */
    if (!api_params_has(call, "fd")) {
        request.only_joins = !api_is_own(call) && options->temporary && has_mounted(call, mounting->path);
        if (!request.only_joins && check_path_right(call) != 0)
            return;
    }
    if (take_fd(call, false, &request) != 0)
        return;
    create(call, mounting, &request);
}

void api_mount_create(struct api_call *call)
{
    const struct gossip_volume *volume = NULL;
    struct replica_view_version version;
    struct mounting *mounting;
    bool has_view = api_params_has(call, "view");
    if (!has_view && api_params_get_version(call, "volume", &volume, &version) != 0)
        return;

    API_TASK (call) {
        /* A view fetches the listing for choose_privacy. The mount reports the same errors, in its own words. */
        if (!has_view && gossip_origin_is(volume) && read_listing(call, volume).stamp.hlc == 0) {
            const struct replica_view_options options = {
                .volume = volume->id, .flags = REPLICA_VIEW_READ_ONLY, .is_lazy = true};

            API_AWAIT(call, api_view_owner_open(call, options, GOSSIP_RELOAD_QUORUM, &call->view_id));
            api_view_owner_drop(call, &call->view_id);
            call->view_id = (struct replica_id){{0}};
        }

        mounting = new_mounting(call);
        if (mounting == NULL)
            return;
        if (has_view)
            create_for_view(call, mounting);
        else
            create_for_volume(call, mounting, volume, &version);
    }
}

/* The view closes with its mount, so this answer is the last one that can report its conflicts. */
static void reply_report(struct api_call *call, const struct replica_id *id)
{
    struct replica_view *view = replica_view_find(gossip_peer_views(api_peer(call)), id);

    api_view_copies_tell_losses(call, id);
    if (view != NULL)
        api_view_copies_pack(&call->result, view, replica_view_copies_tell(view));
    api_call_reply(call);
}

static void reply_unmounted(void *context, int code, const char *message)
{
    struct mounting *mounting = context;
    struct api_call *call = mounting->call;
    if (!is_awaited(mounting))
        return;
    if (code != 0)
        api_call_fail(call, code, "%s", message);
    else if (mounting->wants_report)
        reply_report(call, &mounting->view);
    else
        api_call_reply_nil(call);
}

/* device: 0 for any. Returns a zero id if nothing is mounted there. */
static struct replica_id find_view_at(struct api_call *call, const char *path, uint64_t device)
{
    struct node_mount_info info;

    for (size_t cursor = 0; node_mounts_next(node_get_mounts(api_node(call->api)), &cursor, &info);)
        if (strcmp(info.path, path) == 0 && (device == 0 || info.device == device))
            return info.view;
    return (struct replica_id){{0}};
}

static bool is_listed(struct api_call *call, const char *path)
{
    struct node_mount_info info;

    for (size_t cursor = 0; node_mounts_next(node_get_mounts(api_node(call->api)), &cursor, &info);)
        if (strcmp(info.path, path) == 0)
            return true;
    return false;
}

/* Reads the path of mount.remove. False: the call is answered, and the mount stays. */
static bool may_remove_path(struct api_call *call, char ret_path[NODE_MOUNT_PATH_MAX + 1])
{
    bool if_unused = false;

    if (get_path(call, ret_path) != 0 || API_PARAMS(call, API_BOOL("if_unused", &if_unused)) != 0)
        return false;

    /* The node may have ended the caller's temporary mount already, which is no lack of permission. */
    if (if_unused && !api_is_own(call) && !is_listed(call, ret_path)) {
        api_call_fail(call, REPLICA_E_NOTFOUND, "%s: this node has nothing mounted there", ret_path);
        return false;
    }
    if (!has_mounted(call, ret_path) && check_path_right(call) != 0)
        return false;

    if (if_unused && mount_temporary_is_needed(node_get_mounts(api_node(call->api)), ret_path)) {
        api_call_reply_nil(call);
        return false;
    }
    return api_view_group_check_unmount(call, ret_path) == 0;
}

void api_mount_remove(struct api_call *call)
{
    struct node_mounts *mounts = node_get_mounts(api_node(call->api));
    struct replica_view *view;
    struct mounting *mounting;
    uint64_t device = 0;
    bool wants_report = false;
    bool has_view = api_params_has(call, "view");
    if (has_view && api_params_get_view(call, &view) != 0)
        return;
    if (API_PARAMS(call, API_UINT("device", &device, UINT64_MAX), API_BOOL("report", &wants_report)) != 0)
        return;
    mounting = new_mounting(call);
    if (mounting == NULL || (!has_view && !may_remove_path(call, mounting->path)))
        return;
    mounting->is_done = false;
    mounting->wants_report = wants_report;
    if (has_view)
        mounting->view = replica_view_info(view)->options.id;
    else
        mounting->view = find_view_at(call, mounting->path, device);
    node_mounts_remove(mounts, has_view ? NULL : mounting->path, device, &mounting->view, call->timeout_ms,
                       on_mount_progress, reply_unmounted, mounting);
}

void api_mount_open_covered(struct api_call *call)
{
    char path[NODE_MOUNT_PATH_MAX + 1];
    struct node_mount_info info;
    int directory = -1;

    if (get_path(call, path) != 0)
        return;
    if (call->uid != geteuid()) {
        api_call_fail(call, REPLICA_E_DENIED, "mount.open_covered: only the node's own user may call it");
        return;
    }

    for (size_t cursor = 0;
         directory < 0 && node_mounts_next(node_get_mounts(api_node(call->api)), &cursor, &info);)
        if (strcmp(info.path, path) == 0)
            directory = mountd_client_open_covered(&info.view);
    if (directory < 0) {
        api_call_fail(call, REPLICA_E_NOTFOUND, "%s: the node has not kept a directory beneath a mount there",
                      path);
        return;
    }

    api_pack_uint(&call->result, "fd", 0);
    api_call_reply_fd(call, directory);
}

/* Whether the view shows a tag that now names another tree, or has been deleted. */
bool api_mount_has_tag_moved(const struct gossip_peer *peer, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct replica_volume *replica = gossip_peer_volume(peer, &options->volume);
    struct replica_id shown, named;
    struct replica_path below;
    int rv;
    if (gossip_partial_is_outdated(peer, view))
        return true;
    if (replica == NULL || replica_view_is_cut(options) ||
        replica_volume_state(replica)->applied_seq <= options->snapshot ||
        !replica_vector_covers(&replica_volume_state(replica)->applied, &options->vector) ||
        !replica_tag_of_tree(options->sub, &shown, &below))
        return false;
    rv = replica_slice_find_tree(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                 options->version.text, &named);
    return rv == REPLICA_E_NOTFOUND || (rv == 0 && !replica_id_equal(&shown, &named));
}

/* Packs the options as they take effect. The owner of a lent view may have chosen some of them for the view. */
static void pack_options(struct api_pack *out, const struct node_mount_options *given, uint32_t view_flags)
{
    struct node_mount_options options = *given;

    options.read_timeout_ms = mount_options_timeout_ms(given);
    options.shared = view_flags & REPLICA_VIEW_SHARED;
    if (view_flags & REPLICA_VIEW_AUTO)
        options.manual = false;

    MOUNT_OPTIONS_EACH (option) {
        const uint32_t value = mount_options_get(&options, option);

        if (option->kind == MOUNT_OPTION_SWITCH)
            api_pack_bool(out, option->key, value != 0);
        else if (option->names != NULL)
            api_pack_cstr(out, option->key, option->names[value]);
        else if (option->kind != MOUNT_OPTION_OWNER || value != NODE_MOUNT_OWNER_ANY)
            api_pack_uint(out, option->key, value);
    }
}

static void pack_rewrite(struct api_call *call, const struct node_mount_info *mount)
{
    char path[REPLICA_PATH_MAX + 1];
    const uint64_t ms = node_mounts_find_hold(node_get_mounts(api_node(call->api)), &mount->view, path);

    api_pack_cstr(&call->page, "rewrite_path", path);
    api_pack_uint(&call->page, "rewrite_ms", ms);
}

/* Names one of the abandoned files of which a write was refused, or else a name for which removals wait. */
static void pack_refused(struct api_call *call, struct replica_view *view,
                         const struct replica_path_set *abandoned)
{
    struct replica_path_set refused = {0}, name = {0};
    struct replica_path path = {"", 0};

    if (abandoned->n > 0)
        (void)replica_view_refused_list(view, &refused);
    for (size_t i = 0; i < refused.n && path.size == 0; i++)
        if (replica_path_set_covers(abandoned, abandoned->n, replica_path_set_at(&refused, i)))
            path = replica_path_set_at(&refused, i);

    if (path.size == 0 && replica_view_refused_list_name(view, &name) == 0 && name.n > 0)
        path = replica_path_set_at(&name, 0);
    if (path.size > 0)
        api_pack_str(&call->page, "refused_path", path.text, path.size);

    replica_path_set_close(&refused);
    replica_path_set_close(&name);
}

/* The copies of a killed writer's files are mentioned until the user has deleted their directory. */
static void pack_abandoned(struct api_call *call, const struct node_mount_info *mount)
{
    struct replica_view *view = replica_view_find(gossip_peer_views(api_peer(call)), &mount->view);
    const char *directory = replica_view_unfinished_report(view)->directory.text;
    struct replica_path_set paths = {0};
    struct replica_path first = {"", 0};
    struct replica_version version = {0};

    if (!mount->options->scratch)
        (void)replica_view_unfinished_list_abandoned(view, &paths);
    if (paths.n > 0)
        first = replica_path_set_at(&paths, 0);
    api_pack_uint(&call->page, "abandoned_files", paths.n);
    api_pack_str(&call->page, "abandoned_path", first.text, first.size);
    pack_refused(call, view, &paths);
    api_view_killed_pack_removals(&call->page, view);
    replica_path_set_close(&paths);

    if (replica_view_lookup(view, (struct replica_path){directory, strlen(directory)}, &version) != 0)
        directory = "";
    api_pack_cstr(&call->page, "unfinished", directory);
    replica_version_close(&version);
}

static void pack_mount(struct api_call *call, const struct node_mount_info *mount,
                       const struct gossip_volume *volume, const struct replica_view *mounted,
                       const struct replica_volume *replica)
{
    struct api_pack *out = &call->page;
    const struct replica_view_info *view = replica_view_info(mounted);
    const struct replica_path sub = replica_view_sub_shown(&view->options);
    const struct replica_path requested = replica_view_sub_requested(mounted);
    api_pack_map(out, NULL);
    api_pack_cstr(out, "path", mount->path);
    api_pack_cstr(out, "volume", volume == NULL ? "" : volume->name);
    api_pack_str(out, "sub", sub.text, sub.size);
    api_pack_str(out, "requested_sub", requested.text, requested.size);
    api_pack_cstr(out, "at", view->options.version.text);
    pack_options(out, mount->options, view->options.flags);
    api_pack_bool(out, "referenced",
                  mount->options->temporary &&
                      mount_temporary_is_referenced(node_get_mounts(api_node(call->api)), &mount->view));
    api_pack_bool(out, "deleted", volume == NULL || volume->deleted);
    api_pack_bool(out, "at_quota",
                  file_quota_is_exhausted(node_get_files(api_node(call->api)), &mount->view));
    api_pack_id(out, "view", &mount->view);
    api_pack_bool(out, "held", view->options.flags & REPLICA_VIEW_HELD);
    api_pack_uint(out, "dirty", mount->options->scratch ? 0 : view->dirty);
    api_pack_uint(out, "committing", view->commit == REPLICA_COMMIT_NONE ? 0 : view->committing);
    api_pack_uint(out, "closed_ms", mount->closed_ms);
    pack_rewrite(call, mount);
    pack_abandoned(call, mount);
    api_pack_uint(out, "behind", replica == NULL ? 0 : replica_view_unseen_commits(mounted, replica));
    api_pack_uint(out, "outdated_files", mount->outdated_files);
    api_pack_cstr(out, "outdated_path", mount->outdated_path);
    api_pack_cstr(out, "database", mount->database);
    api_pack_bool(out, "lent", mount->is_lent);
    api_pack_uint(out, "device", mount->device);
    api_pack_uint(out, "since_ms", mount->since_ms);
    api_pack_cstr(out, "follow_state", mount->follow_state);
    api_pack_cstr(out, "follow_problem", mount->follow_problem);
    api_pack_uint(out, "voters", volume == NULL ? 0 : volume->configuration.voters_n);
    api_pack_uint(out, "voters_alive",
                  volume == NULL ? 0 : node_alarm_alive_voters(api_node(call->api), &volume->configuration));
    api_volume_origin_pack(out, volume);
    api_volume_origin_pack_listing(
        out, gossip_origin_is(volume) && view->options.version.kind == REPLICA_VIEW_LATEST ? replica : NULL,
        view->options.snapshot);
    api_pack_bool(out, "tag_moved", api_mount_has_tag_moved(api_peer(call), mounted));
    api_pack_end(out);
}

void api_mount_list(struct api_call *call)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    struct node_mount_info info;
    for (size_t cursor = 0; node_mounts_next(node_get_mounts(api_node(call->api)), &cursor, &info);) {
        const struct gossip_volume *volume = gossip_control_volume(control, &info.volume);
        const struct replica_view *view = api_view(call, &info.view);
        const struct replica_volume *replica = gossip_peer_volume(api_peer(call), &info.volume);
        if (view == NULL || !api_may(call, volume == NULL ? "" : volume->name, NODE_RIGHT_READ))
            continue;
        pack_mount(call, &info, volume, view, replica);
    }
    MOUNT_OPTIONS_EACH (option)
        if (option->ability != NULL)
            api_pack_bool(&call->result, option->ability, true);
    api_pack_page(&call->result, "mounts", &call->page);
    api_call_reply(call);
}
