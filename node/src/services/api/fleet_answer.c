/* The part of this node's report (gossip/fleet.h) that only its services know. It is made within a step. */
#include "backends/bucket/counters.h"
#include "daemon/shell/node_service.h"
#include "fs/files/files.h"
#include "replica/history.h"
#include "replica/view_unseen.h"
#include "services/api/fleet.h"
#include "services/api/health/health.h"
#include "services/api/methods.h"
#include "services/api/pool.h"
#include "services/mirror/mirror.h"

#include <stdio.h>

#define CATALOG_COMMITS_MAX 64 /* that are skipped in search of a mount's commit */

/* The commits of a bucket's catalog change no files, and `remora log` does not show them. */
static int take_commit(void *commit, uint64_t apply_seq, bool committed, const struct replica_delta *delta)
{
    (void)apply_seq, (void)committed;
    if (delta->tag.action == REPLICA_TAG_CATALOG)
        return 0;

    *(struct replica_id *)commit = delta->commit;
    return 1;
}

/* For a mount of the latest state. Its own commits are shown at once, so its snapshot can be older than what it shows. */
static void describe_latest(const struct replica_view *view, struct replica_volume *replica,
                            const struct fleet_question *question, struct fleet_mount *mount)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct replica_volume_state *state = replica_volume_state(replica);
    const struct replica_vector *shown = &options->vector;
    uint64_t seq = options->snapshot;

    /* A new cache may show a state that its replica has not reached yet. */
    mount->behind = replica_view_unseen_commits(view, replica);
    if (mount->behind == 0 && replica_vector_covers(&state->applied, shown)) {
        shown = &state->applied;
        seq = state->applied_seq;
    }

    if (replica_volume_commits(replica, seq + 1, CATALOG_COMMITS_MAX, take_commit, &mount->commit) == 0)
        (void)replica_volume_summaries(replica, seq + 1, CATALOG_COMMITS_MAX, take_commit, &mount->commit);

    if (!question->measures)
        mount->is_current = mount->behind == 0;
    else if (replica_id_is_zero(&question->version.id))
        mount->is_current = replica_vector_covers(shown, &question->version.commits);
    else
        mount->is_current = replica_id_equal(&mount->commit, &question->version.id);
}

/* For a mount of VOL@X. */
static void describe_version(const struct gossip_peer *peer, const struct replica_view *view,
                             const struct fleet_question *question, struct fleet_mount *mount)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct replica_id *shown = &mount->release;
    struct replica_path below;

    if (!replica_tag_of_tree(options->sub, &mount->release, &below)) {
        mount->commit = options->version.stamp.commit;
        shown = &mount->commit;
    }

    if (question->measures)
        mount->is_current = !replica_id_is_zero(shown) && replica_id_equal(shown, &question->version.id);
    else
        mount->is_current = !api_mount_has_tag_moved(peer, view);
}

static void list_mounts(struct node *node, const struct fleet_question *question, struct fleet_report *report)
{
    const struct gossip_peer *peer = node_get_peer(node);
    struct node_mount_info info;

    for (size_t cursor = 0; node_mounts_next(node_get_mounts(node), &cursor, &info);) {
        const struct replica_view *view = replica_view_find(gossip_peer_views(peer), &info.view);
        struct replica_volume *replica = gossip_peer_volume(peer, &info.volume);

        if (view == NULL || replica == NULL)
            continue;
        if (!replica_id_is_zero(&question->volume) && !replica_id_equal(&info.volume, &question->volume))
            continue;
        if (report->mounts_n == FLEET_MOUNTS_MAX) {
            report->has_more = true;
            return;
        }

        const struct replica_view_version *version = &replica_view_info(view)->options.version;
        struct fleet_mount *mount = &report->mounts[report->mounts_n++];
        mount->volume = info.volume;
        snprintf(mount->path, sizeof mount->path, "%s", info.path);
        snprintf(mount->at, sizeof mount->at, "%s", version->text);
        snprintf(mount->follow_state, sizeof mount->follow_state, "%s", info.follow_state);

        if (version->kind == REPLICA_VIEW_LATEST)
            describe_latest(view, replica, question, mount);
        else
            describe_version(peer, view, question, mount);
    }
}

/* The Hub endpoint downloads through a client of its own, whereas origins count as buckets. */
static void count_reads(struct node *node, struct fleet_report *report)
{
    const struct node_files_reads reads = node_files_count_reads(node_get_files(node));
    const struct mirror *mirror = node_service_find(node, &NODE_MIRROR_SERVICE);

    report->read_bytes = reads.hit_bytes + reads.miss_bytes;
    report->bucket_bytes = node_orders_counters(node, NULL)->bytes_received;
    if (mirror != NULL)
        report->bucket_bytes += mirror_get_counters(mirror)->upstream_bytes;
}

/* Before its API has started, the node says nothing about pins, and counts as silent. */
static void describe_pool(struct node *node, const struct fleet_question *question,
                          struct fleet_report *report)
{
    const struct node_api *api = node_service_find(node, &NODE_API_SERVICE);
    const struct gossip_control *control = gossip_peer_control(node_get_peer(node));

    report->has_pool = api != NULL;
    if (report->has_pool)
        api_pool_status_answer(api, gossip_control_volume(control, &question->volume), question,
                               &report->pool);
}

/* The list begins with the errors, so it loses the least by being cut. One problem stands for all with its code. */
static void list_problems(struct node *node, struct fleet_report *report)
{
    struct health health;

    health_init(&health, node_service_find(node, &NODE_API_SERVICE), NULL);
    health_judge(&health);

    for (size_t i = 0; i < health.n && report->problems_n < FLEET_PROBLEMS_MAX; i++) {
        const struct health_problem *found = &health.problems[i];
        const struct health_kind *kind = &HEALTH_KINDS[found->code];

        if (i > 0 && found[-1].code == found->code)
            continue;

        struct fleet_problem *problem = &report->problems[report->problems_n++];
        problem->is_error = kind->severity == HEALTH_ERROR;
        snprintf(problem->code, sizeof problem->code, "%s", kind->name);
        snprintf(problem->text, sizeof problem->text, "%s", found->text);
        snprintf(problem->remedy, sizeof problem->remedy, "%s", found->remedy);
    }
    health_close(&health);
}

void api_fleet_answer(void *node, const struct fleet_question *question, struct fleet_report *report)
{
    list_mounts(node, question, report);
    if (replica_id_is_zero(&question->volume)) {
        count_reads(node, report);
        list_problems(node, report);
    }
    if (question->pool_pins != 0)
        describe_pool(node, question, report);
}
