/* NodePublishVolume. No NodeUnpublishVolume follows a failure, so a failed call removes what it has made. */
#include "tools/csi/methods.h"

#include "fs/mount/life/point.h"
#include "fs/mount/mount.h"
#include "platform/process/log.h"
#include "tools/cli/mount/options.h"
#include "tools/cli/paths/path.h"
#include "tools/csi/grant.h"
#include "tools/csi/sharing.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static enum csi_status serve_descriptor(struct csi_call *call, const char *path,
                                        const struct csi_attributes *attributes, int fuse, uint64_t device)
{
    char word[VERSION_WORD_MAX + 1];
    struct cli_options_fields options;
    version_word_format(attributes->volume, &attributes->options.version, word);
    return csi_call_node_with(
        call, "mount.create",
        FIELDS(field_text("volume", word), field_text("path", path), field_uint("fd", 0),
               field_uint("device", device), field_text("sub", attributes->sub), field_bool("idmap", true),
               field_bool("private", false), cli_options_field(&attributes->options, &options)),
        fuse);
}

static enum csi_status mount_and_serve(struct csi_call *call, const struct csi_target *target,
                                       const struct csi_attributes *attributes)
{
    int fuse = -1;
    csi_sharing_settle_ended(call, target, attributes->volume);
    enum csi_status status =
        csi_target_mount(call, target, attributes->volume, attributes->options.read_only, &fuse);
    if (status != CSI_OK)
        return status;
    status = serve_descriptor(call, target->origin, attributes, fuse, mount_point_find_device(target->path));
    close(fuse);
    if (status == CSI_OK)
        (void)csi_target_tune(call, target);
    return status;
}

static enum csi_status join_or_mount(struct csi_call *call, const Csi__PublishRequest *request,
                                     const struct csi_target *target, const struct csi_attributes *attributes)
{
    bool is_joined;
    const enum csi_status status =
        csi_sharing_join(call, target, attributes, !csi_grant_is_inline(request), &is_joined);
    if (status != CSI_OK || is_joined)
        return status;

    return mount_and_serve(call, target, attributes);
}

static void warn_of_preload(const struct csi_target *target, const struct csi_attributes *attributes)
{
    struct node_mount_options asked = attributes->options;
    char message[MOUNT_OPTIONS_TEXT_MAX];

    asked.preloads = attributes->skips_preload;
    if (mount_options_check_preload(&asked, message) != 0)
        node_log(NODE_LOG_WARNING, "preload_skipped", "volume=%s path=\"%s\" text=\"%s\"", attributes->volume,
                 target->path, message);
}

static enum csi_status make_mount(struct csi_call *call, const Csi__PublishRequest *request,
                                  const struct csi_target *target, const struct csi_attributes *attributes)
{
    const bool is_made = mkdir(target->path, 0750) == 0;
    struct csi_call cleanup = {.options = call->options};
    enum csi_status status;
    if (!is_made && errno != EEXIST)
        return csi_call_fail(call, CSI_FAILED_PRECONDITION, "cannot create %s: %s", target->path,
                             strerror(errno));
    status = join_or_mount(call, request, target, attributes);
    if (status == CSI_OK) {
        warn_of_preload(target, attributes);
        node_log(NODE_LOG_INFO, "csi_published", "path=\"%s\" volume=%s", target->path, attributes->volume);
        return CSI_OK;
    }
    if (csi_target_unmount(&cleanup, target) != CSI_OK)
        return CSI_UNAVAILABLE; /* With this status, the kubelet does unpublish. */
    if (is_made)
        (void)csi_target_remove(&cleanup, target);
    return status;
}

static enum csi_status open_path(struct csi_call *call, const struct csi_attributes *attributes)
{
    const enum csi_status status =
        csi_call_node(call, "volume.refresh",
                      FIELDS(field_text("name", attributes->volume), field_bool("if_missing", true),
                             field_text("path", attributes->sub), field_bool("required", true)));

    if (status == CSI_OK && cli_value_has(call->answer, "warning"))
        node_log(NODE_LOG_WARNING, "mount", "volume=%s text=\"%s\"", attributes->volume,
                 cli_value_label(call->answer, "warning"));
    return status;
}

/* Only an administrator writes a PersistentVolume. A Secret limits it to what that credential may read, so it creates nothing. */
static enum csi_status resolve_url(struct csi_call *call, const Csi__PublishRequest *request,
                                   struct csi_attributes *attributes)
{
    char sub[sizeof attributes->sub];

    /* Any pod can write an inline volume, so only a PersistentVolume makes the nodes read a new URL. */
    const bool creates = !csi_grant_is_inline(request) && request->n_secrets == 0;
    const enum csi_status status = csi_call_node(
        call, "volume.resolve", FIELDS(field_text("url", attributes->url), field_bool("create", creates)));
    if (status == CSI_NOT_FOUND && csi_grant_is_inline(request))
        return csi_call_fail(
            call, CSI_PERMISSION_DENIED,
            "an inline volume cannot add a URL to the cluster; use a PersistentVolume, or run "
            "`remora ls URL` on a storage node");
    if (status != CSI_OK)
        return status;
    snprintf(attributes->volume, sizeof attributes->volume, "%s", cli_value_text(call->answer, "name"));
    if (cli_value_count(cli_value_get(call->answer, "origin"), "include") > 0)
        return csi_call_fail(call, CSI_FAILED_PRECONDITION,
                             "volume %s has only the files that match its --include patterns; use its name "
                             "instead of the URL, or create a volume without patterns",
                             attributes->volume);
    strcpy(sub, attributes->sub);
    if (cli_path_join(cli_value_text(call->answer, "path"), sub, attributes->sub, sizeof sub) != 0)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the attribute subPath is too long");
    return CSI_OK;
}

/* A URL is not resolved again, because it may belong to another volume by now. */
static bool shows_same_data(const struct cli_value *mount, const struct csi_attributes *attributes)
{
    char shown[sizeof attributes->sub + ORIGIN_WORD_MAX + 1], wanted[sizeof shown];
    struct origin_word word;
    if (attributes->url == NULL)
        return strcmp(cli_value_text(mount, "volume"), attributes->volume) == 0 &&
               strcmp(cli_value_text(mount, "requested_sub"), attributes->sub) == 0;
    return origin_word_parse(attributes->url, &word) == NULL &&
           cli_path_join(word.url, attributes->sub, wanted, sizeof wanted) == 0 &&
           cli_path_join(cli_value_text(cli_value_get(mount, "origin"), "url"), cli_value_text(mount, "sub"),
                         shown, sizeof shown) == 0 &&
           strcmp(shown, wanted) == 0;
}

static enum csi_status compare_mount(struct csi_call *call, const struct cli_value *mount,
                                     const struct csi_attributes *attributes)
{
    const struct node_mount_options shown = cli_options_of_mount(mount);
    struct csi_attributes wanted = *attributes;

    if (cli_value_has(mount, "origin") && !wanted.options.scratch)
        wanted.options.read_only = true;

    if (shows_same_data(mount, attributes) &&
        strcmp(cli_value_text(mount, "at"), wanted.options.version.text) == 0 &&
        csi_sharing_suits(&wanted, &shown))
        return CSI_OK;
    return csi_call_fail(call, CSI_ALREADY_EXISTS,
                         "the volume %s is mounted at the target with other options",
                         cli_value_text(mount, "volume"));
}

/* The other targets of a dead mount would count as users of the next mount with that origin. */
static enum csi_status unmount_dead(struct csi_call *call, const struct csi_target *target)
{
    struct csi_target next = *target;
    enum csi_status status = CSI_OK;
    while (status == CSI_OK && next.path[0] != '\0') {
        status = csi_target_unmount(call, &next);
        if (status == CSI_OK)
            status = csi_target_find_other(call, target, target->origin, &next);
    }
    return status;
}

static enum csi_status end_if_unused(struct csi_call *call, const struct csi_target *target)
{
    struct csi_target other;
    const enum csi_status status = csi_target_find_other(call, target, target->origin, &other);
    if (status != CSI_OK || other.path[0] != '\0')
        return status;
    return csi_call_node(call, "mount.remove", FIELDS(field_text("path", target->origin)));
}

/* If only the kernel or only the node has a mount, an earlier call was interrupted, or the mount has died. The new mount continues
 * with the uncommitted changes of the old one. A restarted kubelet repeats the call for running pods, whose credentials may have
 * expired since, so only a new mount needs a grant. */
static enum csi_status publish_locked(struct csi_call *call, const Csi__PublishRequest *request,
                                      const struct csi_target *target, struct csi_attributes *attributes)
{
    const struct cli_value *mount;
    enum csi_target_state state = CSI_TARGET_UNMOUNTED;
    enum csi_status status = csi_call_find_mount(call, target->origin, &mount);
    const bool is_served = mount != NULL;
    if (status == CSI_OK)
        status = csi_target_inspect(call, target, &state);
    if (status != CSI_OK)
        return status;
    if (is_served && state != CSI_TARGET_UNMOUNTED)
        return compare_mount(call, mount, attributes);
    if (attributes->url != NULL)
        status = resolve_url(call, request, attributes);
    if (status == CSI_OK)
        status = csi_grant_check(call, request, attributes);
    if (status == CSI_OK && attributes->url != NULL)
        status = open_path(call, attributes);
    if (status != CSI_OK)
        return status;
    status = is_served ? end_if_unused(call, target) : unmount_dead(call, target);
    return status == CSI_OK ? make_mount(call, request, target, attributes) : status;
}

enum csi_status csi_publish_volume(struct csi_call *call, const void *message)
{
    const Csi__PublishRequest *request = message;
    struct csi_attributes attributes;
    struct csi_target target;
    enum csi_status status;
    if (request->id[0] == '\0')
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the request has no volume id");
    if (strlen(request->target) > NODE_MOUNT_PATH_MAX)
        return csi_call_fail(
            call, CSI_INVALID_ARGUMENT,
            "the target path has more than %d bytes; give the PersistentVolume a shorter name",
            NODE_MOUNT_PATH_MAX);
    status = csi_attributes_read(call, request, &attributes);
    if (status == CSI_OK)
        status = csi_target_lock(call, &target, request->target);
    if (status != CSI_OK)
        return status;
    struct csi_sharing_lock lock = {.key = csi_sharing_key(&attributes), .origin = target.origin};
    status = csi_sharing_lock(call, &lock);
    if (status == CSI_OK) {
        status = publish_locked(call, request, &target, &attributes);
        csi_sharing_unlock(&lock);
    }
    csi_target_unlock(&target);
    return status;
}
