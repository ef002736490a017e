/* mount.pending, mount.publish: the changes in this node's mounts of a volume that its latest commit lacks.
 *
 * mount.publish first makes the commit that the timer would make a moment later. It takes no unfinished file, so it shows
 * other nodes nothing that the mount's programs have not agreed to. Only mounts are searched, so neither method waits for
 * the registry, and a version or an unknown volume has nothing pending. */
#include "services/api/api_internal.h"
#include "services/api/methods.h"

#include "replica/plural.h"
#include "replica/view_uncommitted.h"

#include <stdio.h>
#include <stdlib.h>

#define NAMED_MAX   3     /* paths in a sentence */
#define RECORDS_MAX 10000 /* of one mount, which take a few dozen milliseconds */
#define REASON_MAX  1024
#define NAMES_MAX   (NAMED_MAX * (REPLICA_PATH_MAX + 2) + 64)

enum pending_cause { PENDING_AUTOMATIC, PENDING_MANUAL, PENDING_HELD, PENDING_DENIED, PENDING_FAILED };

static const char *const CAUSE_NAMES[] = {[PENDING_AUTOMATIC] = "automatic",
                                          [PENDING_MANUAL] = "manual",
                                          [PENDING_HELD] = "held",
                                          [PENDING_DENIED] = "denied",
                                          [PENDING_FAILED] = "failed"};

struct pending {
    char volume[GOSSIP_VOLUME_NAME_MAX + 1];
    struct api_path path;
    bool publishes;
    struct replica_buffer views; /* their ids; mounts may come and go during a commit */
    size_t at;                   /* the offset of the present one */
    char failure[REASON_MAX];    /* of its commit, or empty */
};

static void free_pending(void *state)
{
    struct pending *pending = state;

    replica_buffer_close(&pending->views);
    free(pending);
}

/* The changes of one mount */

struct changes {
    struct replica_path scope, sub;
    struct replica_path_set named; /* relative to the mount */
    uint64_t n;
    bool is_partial; /* There are more than the search has seen. */
};

static bool is_within(struct replica_path path, struct replica_path directory)
{
    return replica_path_is_below(path, directory) ||
           replica_bytes_compare(path.text, path.size, directory.text, directory.size) == 0;
}

static int add_change(void *context, struct replica_path path, bool is_directory)
{
    struct changes *changes = context;
    const size_t skipped = changes->sub.size + (changes->sub.size > 0);

    /* The removal or the rename of a directory above the scope changes all of it. */
    const bool is_in_scope = is_within(path, changes->scope) || is_within(changes->scope, path);
    if (!is_in_scope || !replica_path_is_below(path, changes->sub))
        return 0;

    changes->n++;
    if (is_directory || changes->named.n == NAMED_MAX)
        return 0;
    return replica_path_set_add(&changes->named,
                                (struct replica_path){path.text + skipped, path.size - skipped});
}

/* Writes " (a, b, c, …)", or nothing if only directories have changed. */
static void format_names(const struct changes *changes, char ret_text[NAMES_MAX])
{
    size_t n = 0;

    ret_text[0] = '\0';
    for (size_t i = 0; i < changes->named.n; i++) {
        const struct replica_path path = replica_path_set_at(&changes->named, i);
        n += (size_t)snprintf(ret_text + n, NAMES_MAX - n, "%s%.*s", i == 0 ? " (" : ", ", (int)path.size,
                              path.text);
    }
    if (n > 0)
        snprintf(ret_text + n, NAMES_MAX - n, "%s)", changes->n > changes->named.n ? ", ..." : "");
}

static enum pending_cause find_cause(const struct api_call *call, const struct replica_view_info *info)
{
    const struct pending *pending = call->state;

    if (!(info->options.flags & (REPLICA_VIEW_AUTO | REPLICA_VIEW_SHARED)))
        return PENDING_MANUAL;
    if (info->options.flags & REPLICA_VIEW_HELD)
        return PENDING_HELD;
    if (pending->publishes && !api_may(call, pending->volume, NODE_RIGHT_WRITE))
        return PENDING_DENIED;
    return pending->failure[0] != '\0' ? PENDING_FAILED : PENDING_AUTOMATIC;
}

static const char *explain_cause(const struct pending *pending, enum pending_cause cause)
{
    switch (cause) {
    case PENDING_MANUAL:
        return "that mount does not commit automatically; use `remora commit`";
    case PENDING_HELD:
        return "that mount is held; use `remora commit`";
    case PENDING_DENIED:
        return "you may not commit to this volume, so wait for the background commit";
    case PENDING_FAILED:
        return pending->failure;
    case PENDING_AUTOMATIC:
        break;
    }

    if (pending->publishes)
        return "a program is still writing, or has not finished its save";
    return "the background commit publishes finished changes within seconds";
}

static void pack_changes(struct api_call *call, const char *mount, enum pending_cause cause,
                         const struct changes *changes)
{
    char names[NAMES_MAX], text[NAMES_MAX + NODE_MOUNT_PATH_MAX + REASON_MAX + 128];
    struct api_pack *out = &call->page;

    format_names(changes, names);
    snprintf(text, sizeof text, "%s%llu uncommitted %s in %s%s: %s", changes->is_partial ? "at least " : "",
             (unsigned long long)changes->n, replica_plural(changes->n, "change", "changes"), mount, names,
             explain_cause(call->state, cause));

    api_pack_map(out, NULL);
    api_pack_cstr(out, "path", mount);
    api_pack_uint(out, "changes", changes->n);
    api_pack_cstr(out, "cause", CAUSE_NAMES[cause]);
    api_pack_cstr(out, "text", text);
    api_pack_end(out);
}

static void report_mount(struct api_call *call)
{
    const struct pending *pending = call->state;
    const char *mount = node_mounts_path(node_get_mounts(api_node(call->api)), &call->view_id);
    struct replica_view *view = api_call_view(call);
    if (mount == NULL || view == NULL || api_pack_is_full(&call->page, UINT64_MAX))
        return;

    const struct replica_view_info *info = replica_view_info(view);
    struct changes changes = {.scope = pending->path.path, .sub = info->options.sub};

    /* A needless warning is better than a missing one. */
    changes.is_partial = replica_view_uncommitted_each_path(view, RECORDS_MAX, add_change, &changes) != 0;
    if (changes.is_partial && changes.n == 0)
        changes.n = 1;

    if (changes.n > 0)
        pack_changes(call, mount, find_cause(call, info), &changes);
    replica_path_set_close(&changes.named);
}

/* The call */

static bool has_changes(const struct replica_view_info *info)
{
    return !info->options.mount.is_scratch && (info->dirty > 0 || info->commit != REPLICA_COMMIT_NONE);
}

static bool is_asked_for(const struct api_call *call, const struct replica_view_info *info)
{
    const struct pending *pending = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &info->options.volume);

    if (volume == NULL || volume->deleted || strcmp(volume->name, pending->volume) != 0)
        return false;
    return is_within(info->options.sub, pending->path.path) ||
           is_within(pending->path.path, info->options.sub);
}

/* Returns 0, or answers the call. */
static int find_mounts(struct api_call *call)
{
    struct pending *pending = call->state;
    struct replica_id except = {{0}};
    struct node_mount_info mount;
    const char *name = "";
    size_t n = 0;

    pending->path.path = (struct replica_path){"", 0};
    pending->publishes = strcmp(call->method->name, "mount.publish") == 0;
    const int code = API_PARAMS(call, API_TEXT("volume", &name, &n, API_REQUIRED),
                                API_PATH("path", &pending->path), API_ID("except", &except));
    if (code != 0)
        return code;

    /* VOL@X and a URL may be longer than any volume's name. */
    if (n >= sizeof pending->volume)
        return 0;
    memcpy(pending->volume, name, n);
    if (!api_may(call, pending->volume, NODE_RIGHT_READ))
        return 0;

    for (size_t cursor = 0; node_mounts_next(node_get_mounts(api_node(call->api)), &cursor, &mount);) {
        const struct replica_view *view = api_view(call, &mount.view);
        if (view == NULL || replica_id_equal(&mount.view, &except) ||
            !is_asked_for(call, replica_view_info(view)))
            continue;
        if (replica_buffer_append(&pending->views, &mount.view, sizeof mount.view) != 0)
            return api_call_fail(call, REPLICA_E_NOMEM, NULL);
    }
    return 0;
}

/* A commit in flight may lack the newest changes. The peer then makes another one after it. */
static bool should_commit(struct api_call *call)
{
    struct pending *pending = call->state;
    const struct replica_view *view = api_call_view(call);

    if (!pending->publishes || view == NULL || !api_may(call, pending->volume, NODE_RIGHT_WRITE))
        return false;
    if (!has_changes(replica_view_info(view)))
        return false;

    if (!background_may_commit(call->api, replica_view_info(view))) {
        snprintf(pending->failure, sizeof pending->failure,
                 "that mount cannot commit now, because it is locked or its node is catching up");
        return false;
    }
    return node_space_refuses(api_node(call->api), false, pending->failure, sizeof pending->failure) == 0;
}

void api_mount_pending(struct api_call *call)
{
    struct pending *pending = api_call_state(call, sizeof *pending, free_pending);
    struct gossip_peer_request commit = {
        .kind = GOSSIP_PEER_COMMIT, .is_automatic = true, .cause = REPLICA_COMMIT_TIMER};

    API_TASK (call) {
        if (find_mounts(call) != 0)
            return;

        for (pending->at = 0; pending->at < pending->views.size; pending->at += sizeof call->view_id) {
            memcpy(&call->view_id, pending->views.data + pending->at, sizeof call->view_id);
            pending->failure[0] = '\0';

            if (should_commit(call)) {
                commit.view = call->view_id;
                api_view_commit_tell_settling(call);
                API_AWAIT(call, api_request_await(call, &commit));
                if (call->code != 0)
                    node_request_reason(call->code, call->answer, call->answer_n, pending->failure,
                                        sizeof pending->failure);
            }

            if (api_call_view(call) != NULL && has_changes(replica_view_info(api_call_view(call))))
                report_mount(call);
        }

        api_pack_page(&call->result, "mounts", &call->page);
        api_call_reply(call);
    }
}
