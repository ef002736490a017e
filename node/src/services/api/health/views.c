/* The rules about what programs on this node work with: mounts, their uncommitted changes, and quotas. */
#include "fs/files/file_quota.h"
#include "fs/files/files.h"
#include "gossip/partial.h"
#include "replica/plural.h"
#include "replica/quota.h"
#include "services/api/api_internal.h"
#include "services/api/health/rules.h"
#include "services/api/program.h"
#include "services/api/rescue.h"
#include "services/api/view_keep.h"

#include <stdio.h>

#define QUOTA_REMEDY                                                                                         \
    "remove files, or raise the quota on a storage node with `remora volume set %s --quota SIZE`"

/* Returns "" if the cluster no longer knows the volume. */
static const char *name_volume(const struct health *health, const struct replica_id *id)
{
    const struct gossip_volume *volume = gossip_control_volume(gossip_peer_control(health->peer), id);

    return volume != NULL ? volume->name : "";
}

/* Mounts */

static void judge_mount(struct health *health, const struct node_mount_info *mount)
{
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(health->peer), &mount->volume);
    const struct replica_view *view = replica_view_find(gossip_peer_views(health->peer), &mount->view);
    char remedy[HEALTH_REMEDY_SIZE];

    if (view == NULL || !health_may_see(health, name_volume(health, &mount->volume)))
        return;

    if (mount->follow_problem[0] != '\0')
        health_report(health, HEALTH_FOLLOW_STALLED,
                      "remove the cause; the mount keeps its version and tries again by itself",
                      "the mount at %s is stalled: %s", mount->path, mount->follow_problem);

    if (replica_view_info(view)->options.flags & REPLICA_VIEW_READ_ONLY)
        return;

    if (volume == NULL || volume->deleted) {
        health_report(health, HEALTH_COMMIT_FAILS, "unmount it, unless you undelete the volume",
                      "%s cannot be committed, because its volume was deleted", mount->path);
    } else if (file_quota_is_exhausted(node_get_files(health->node), &mount->view)) {
        snprintf(remedy, sizeof remedy, QUOTA_REMEDY, volume->name);
        health_report(health, HEALTH_MOUNT_AT_QUOTA, remedy,
                      "writes in %s fail, because its volume is at its quota", mount->path);
    }
}

static void report_missing_mount(void *context, const char *source, const char *path, const char *reason)
{
    health_report(context, HEALTH_MOUNT_MISSING,
                  "remove the cause, or take the mount out of the node's --mount",
                  "%s:%s is not mounted yet%s%s", source, path, reason[0] != '\0' ? ": " : "", reason);
}

static void judge_mounts(struct health *health)
{
    const struct node_mounts *mounts = node_get_mounts(health->node);
    struct node_mount_info mount;

    for (size_t cursor = 0; node_mounts_next(mounts, &cursor, &mount);)
        judge_mount(health, &mount);

    if (health_may_see(health, ""))
        node_mounts_each_missing(mounts, report_missing_mount, health);
}

/* Uncommitted changes */

/* Whether the view has changes that stay on this node until a user commits or discards them. */
static bool is_left(const struct health *health, const struct replica_view_info *info)
{
    const struct replica_view_options *options = &info->options;

    if (info->dirty == 0 || options->mount.is_scratch || (options->flags & REPLICA_VIEW_PRIVATE) != 0)
        return false;
    if (node_mounts_path(node_get_mounts(health->node), &options->id) != NULL)
        return false;

    /* A kept view has already lost its program. */
    if (api_view_keep_is_kept(info))
        return true;
    return !node_publishes(health->node, info) && !api_program_has_labelled(health->api, &options->id);
}

static void judge_changes(struct health *health)
{
    struct replica_views *views = gossip_peer_views(health->peer);
    const struct replica_view_options *left = NULL;
    size_t left_n = 0;

    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        const char *path = node_mounts_path(node_get_mounts(health->node), &info->options.id);
        const char *problem = background_problem(health->api, info);

        if (!health_may_see(health, name_volume(health, &info->options.volume)))
            continue;

        if (problem != NULL)
            health_report(
                health, HEALTH_COMMIT_FAILS,
                "fix the cause; until then, the changes stay only on this node, which keeps retrying",
                "the changes in %s cannot be committed: %s", path != NULL ? path : info->options.label,
                problem);
        if (is_left(health, info) && left_n++ == 0)
            left = &info->options;
    }

    if (left != NULL)
        health_report(
            health, HEALTH_CHANGES_LEFT,
            "`remora discard` lists them; `remora commit VOL --label LABEL` publishes them, and "
            "`remora discard VOL --label LABEL` drops them",
            "this node keeps the changes of %zu %s that ended without a commit, such as %s --label %s",
            left_n, replica_plural(left_n, "program", "programs"), name_volume(health, &left->volume),
            left->label);
}

/* Quotas */

/* A node knows the usage only of the volumes that it follows. A full volume may be one that nobody writes to any more, so
 * this is no error. */
static void judge_quotas(struct health *health)
{
    const struct gossip_volume *volume;
    char remedy[HEALTH_REMEDY_SIZE];

    for (size_t cursor = 0; (volume = health_next_volume(health, &cursor)) != NULL;) {
        const struct replica_volume *replica = gossip_peer_volume(health->peer, &volume->id);

        if (volume->quota == 0 || replica == NULL || gossip_partial_is_dormant(health->peer, &volume->id))
            continue;

        const uint64_t usage = replica_quota_usage(replica);
        if (usage + REPLICA_QUOTA_ENTRY_MIN <= volume->quota)
            continue;

        snprintf(remedy, sizeof remedy, QUOTA_REMEDY, volume->name);
        health_report(health, HEALTH_VOLUME_AT_QUOTA, remedy,
                      "volume %s uses %.0f %% of its quota, so it refuses new files", volume->name,
                      100.0 * (double)usage / (double)volume->quota);
    }
}

void health_views_judge(struct health *health)
{
    /* The peer has no views before it has a cluster. */
    if (gossip_peer_views(health->peer) == NULL)
        return;

    judge_mounts(health);
    judge_changes(health);
    judge_quotas(health);
    api_rescue_judge(health);
}
