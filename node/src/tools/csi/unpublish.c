/* NodeUnpublishVolume: ends the mount, commits its view, and removes the target, in that order. The call succeeds only if no change is
 * left on this machine. The mount table cannot tell that, so every retry looks for the view by its label, which contains the path. */
#include "tools/csi/methods.h"

#include "csi.pb-c.h"
#include "fs/mount/mount.h"
#include "platform/config/version_word.h"
#include "platform/process/log.h"
#include "remora/remora.h"
#include "tools/csi/sharing.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define ROUNDS_MAX 8 /* Each commits one view. A target has several only if its volume was replaced. */

struct leftover {
    bool exists, has_changes;
    struct replica_id id;
    char volume[VERSION_WORD_MAX + 1], label[REPLICA_VIEW_LABEL_MAX + 1];
};

static bool is_view_of(const struct cli_value *view, const char *path)
{
    const char *label = cli_value_text(view, "label"), *slash = strchr(label, '/');
    return strncmp(label, NODE_MOUNT_LABEL, strlen(NODE_MOUNT_LABEL)) == 0 && slash != NULL &&
           strcmp(slash, path) == 0;
}

static void describe_leftover(const struct cli_value *view, struct leftover *leftover)
{
    const char *volume = cli_value_text(view, "volume"); /* "": it was deleted long ago */
    leftover->exists = true;
    leftover->has_changes = cli_value_number(view, "dirty") > 0 || cli_value_bool(view, "pending");
    snprintf(leftover->volume, sizeof leftover->volume, "%s", volume[0] != '\0' ? volume : "DELETED");
    snprintf(leftover->label, sizeof leftover->label, "%s", cli_value_text(view, "label"));
}

/* Prefers a view with changes. */
static enum csi_status find_leftover(struct csi_call *call, const char *path, struct leftover *ret_leftover)
{
    struct replica_id after = {{0}};
    *ret_leftover = (struct leftover){.exists = false};
    do {
        const enum csi_status status = csi_call_node(
            call, "view.list", FIELDS(field_if(!replica_id_is_zero(&after), field_id("after", after.bytes))));
        if (status != CSI_OK)
            return status;
        CLI_EACH (view, call->answer, "views") {
            after = cli_value_id(view, "view");
            if (!is_view_of(view, path) || ret_leftover->has_changes)
                continue;
            ret_leftover->id = after;
            describe_leftover(view, ret_leftover);
        }
    } while (cli_value_bool(call->answer, "more"));
    return CSI_OK;
}

static enum csi_status fail_uncommitted(struct csi_call *call, const struct leftover *leftover,
                                        const char *reason)
{
    return csi_call_fail(
        call, CSI_UNAVAILABLE,
        "the pod's changes to the volume %s are not committed, and exist only on %s: %s. The kubelet keeps "
        "retrying. To "
        "discard the changes, run `remora discard %s --label %s` in the cache node of that machine",
        leftover->volume, call->options->machine, reason, leftover->volume, leftover->label);
}

/* The node reports a conflict only if it cannot set the changes aside, because their snapshot has expired. The next round can. */
static enum csi_status commit_leftover(struct csi_call *call, const struct field *view)
{
    const enum csi_status status =
        csi_call_node(call, "view.commit", FIELDS(field_group(view), field_bool("automatic", true)));
    if (status == CSI_OK || call->error != REMORA_E_CONFLICT)
        return status;

    return csi_call_node(call, "view.reload", view);
}

/* failure: why the mount's last commit has just failed, or "". */
static enum csi_status settle_views(struct csi_call *call, const char *path, const char *failure)
{
    for (int round = 0; round < ROUNDS_MAX; round++) {
        struct leftover leftover;
        const enum csi_status status = find_leftover(call, path, &leftover);
        const struct field *view = FIELDS(field_id("view", leftover.id.bytes));
        if (status != CSI_OK || !leftover.exists)
            return status;
        if (!leftover.has_changes) {
            (void)csi_call_node(call, "view.close", view); /* The node closes such a view by itself too. */
            return CSI_OK;
        }
        if (failure[0] != '\0')
            return fail_uncommitted(call, &leftover, failure);
        if (commit_leftover(call, view) != CSI_OK && call->error != REMORA_E_NOTFOUND)
            return fail_uncommitted(call, &leftover, call->text);
    }
    return csi_call_fail(call, CSI_UNAVAILABLE, "the pod's view still has changes after its commit");
}

enum csi_status csi_unpublish_settle(struct csi_call *call, const char *origin)
{
    return settle_views(call, origin, "");
}

static enum csi_status remove_directory(struct csi_call *call, const struct csi_target *target)
{
    const enum csi_status status = csi_target_remove(call, target);
    if (status == CSI_OK)
        node_log(NODE_LOG_INFO, "csi_unpublished", "path=\"%s\"", target->path);
    return status;
}

/* The pod can end without the node if it cannot have written anything, or if an earlier call has finished. */
static enum csi_status unpublish_without_node(struct csi_call *call, const struct csi_target *target)
{
    struct csi_call helper = {.options = call->options};
    enum csi_target_state state;
    struct stat status;
    if (csi_target_inspect(&helper, target, &state) == CSI_OK && state == CSI_TARGET_UNMOUNTED &&
        lstat(target->path, &status) != 0 && errno == ENOENT)
        return CSI_OK;
    if (state == CSI_TARGET_READ_ONLY && csi_target_unmount(&helper, target) == CSI_OK)
        return remove_directory(call, target);
    return csi_call_fail(call, CSI_UNAVAILABLE, "the pod may have uncommitted changes, because %s",
                         call->text);
}

/* A failed commit also ends the mount. `failure` then gets the reason. */
static enum csi_status end_session(struct csi_call *call, const char *path, char failure[CSI_TEXT_MAX])
{
    const struct cli_value *mount;
    enum csi_status status = csi_call_node(call, "mount.remove", FIELDS(field_text("path", path)));
    if (status == CSI_OK || call->error == REMORA_E_NOTFOUND)
        return CSI_OK;
    if (call->error == REMORA_E_BUSY)
        return status;
    strcpy(failure, call->text);
    status = csi_call_find_mount(call, path, &mount);
    return mount == NULL ? status : csi_call_fail(call, CSI_UNAVAILABLE, "%s", failure);
}

static enum csi_status end_mount(struct csi_call *call, const struct csi_target *target)
{
    char failure[CSI_TEXT_MAX] = "";
    enum csi_status status = end_session(call, target->origin, failure);
    if (status == CSI_OK)
        status = csi_target_unmount(call, target);
    if (status == CSI_OK)
        status = settle_views(call, target->origin, failure);
    if (status == CSI_OK &&
        failure[0] != '\0') /* for example a refused write to a mapped file, which is reported once */
        status = csi_call_fail(call, CSI_INTERNAL, "%s", failure);
    return status;
}

/* *ret_kept is the mount if other pods still use it, and otherwise NULL. It is borrowed from call->answer. */
static enum csi_status release_mount(struct csi_call *call, const struct csi_target *target,
                                     const struct cli_value **ret_kept)
{
    struct csi_target other;
    enum csi_status status = csi_target_find_other(call, target, target->origin, &other);
    *ret_kept = NULL;
    if (status == CSI_OK && other.path[0] != '\0')
        status = csi_call_find_mount(call, target->origin, ret_kept);
    if (status != CSI_OK)
        return status;
    return *ret_kept != NULL ? csi_target_unmount(call, target) : end_mount(call, target);
}

static enum csi_status fail_kept(struct csi_call *call, const char *reason)
{
    return csi_call_fail(call, CSI_UNAVAILABLE,
                         "the pod's changes are not committed, and exist only on %s: %s. The kubelet keeps "
                         "retrying, and other pods still use the mount",
                         call->options->machine, reason);
}

/* A shared mount commits the files of the pod as they are closed. A held or manual view waits for its last pod, because
 * another pod may be in the middle of a checkpoint. */
static enum csi_status commit_kept(struct csi_call *call, const struct cli_value *mount)
{
    const struct replica_id view = cli_value_id(mount, "view");
    if (cli_value_bool(mount, "shared") || cli_value_bool(mount, "held") ||
        strcmp(cli_value_text(mount, "commit"), "manual") == 0 ||
        cli_value_number(mount, "dirty") + cli_value_number(mount, "committing") == 0)
        return CSI_OK;

    const enum csi_status status = csi_call_node(
        call, "view.commit", FIELDS(field_id("view", view.bytes), field_bool("automatic", true)));
    if (status != CSI_OK)
        return call->error == REMORA_E_NOTFOUND ? CSI_OK : fail_kept(call, call->text);
    return CSI_OK;
}

static enum csi_status unpublish_locked(struct csi_call *call, const struct csi_target *target)
{
    const struct cli_value *mount;
    if (csi_call_find_mount(call, target->origin, &mount) != CSI_OK)
        return unpublish_without_node(call, target);
    struct csi_sharing_lock lock = {.key = csi_sharing_key_of_mount(mount), .origin = target->origin};
    enum csi_status status = csi_sharing_lock(call, &lock);
    if (status != CSI_OK)
        return status;
    status = release_mount(call, target, &mount);
    csi_sharing_unlock(&lock);
    if (status == CSI_OK && mount != NULL)
        status = commit_kept(call, mount);
    return status == CSI_OK ? remove_directory(call, target) : status;
}

enum csi_status csi_unpublish_volume(struct csi_call *call, const void *message)
{
    const Csi__TargetRequest *request = message;
    struct csi_target target;
    enum csi_status status;
    if (request->id[0] == '\0')
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the request has no volume id");
    if (strlen(request->target) > NODE_MOUNT_PATH_MAX) /* It was never published. */
        return CSI_OK;
    status = csi_target_lock(call, &target, request->target);
    if (status != CSI_OK)
        return status;
    status = unpublish_locked(call, &target);
    csi_target_unlock(&target);
    return status;
}
