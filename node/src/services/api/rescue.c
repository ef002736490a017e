#include "services/api/rescue.h"

#include "fs/mount/mount.h"
#include "services/api/health/rules.h"
#include "services/api/methods.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The rescue that follows *cursor (0 at first); NULL: there are no more. */
static const struct replica_view_options *next_rescue(const struct gossip_peer *peer, size_t *cursor)
{
    struct replica_views *views = gossip_peer_views(peer);
    while (*cursor < replica_view_table_count(views)) {
        const struct replica_view_options *options =
            &replica_view_info(replica_view_table_at(views, (*cursor)++))->options;
        if (options->flags & REPLICA_VIEW_RESCUE)
            return options;
    }
    return NULL;
}

const struct replica_view_options *api_rescue_named(struct api_call *call, const char *name, size_t n)
{
    const struct replica_view_options *rescue;
    size_t cursor = 0;
    if (!api_is_own(call) || memchr(name, '.', n) == NULL)
        return NULL;
    while ((rescue = next_rescue(api_peer(call), &cursor)) != NULL)
        if (replica_bytes_compare(rescue->label, strlen(rescue->label), name, n) == 0)
            return rescue;
    return NULL;
}

const struct replica_view_options *api_rescue_find(struct api_call *call)
{
    struct replica_pack_reader given;
    const char *name;
    size_t n;
    if (!api_params_find(call, "volume", &given) ||
        replica_pack_read_str(&given, GOSSIP_VOLUME_NAME_MAX, &name, &n) != 0)
        return NULL;
    return api_rescue_named(call, name, n);
}

/* Stranded views */

const struct replica_view_options *api_rescue_of_stranded(const struct gossip_peer *peer,
                                                          const struct replica_view_options *view)
{
    const struct replica_view_options *rescue, *newest = NULL;
    if (view->flags & REPLICA_VIEW_READ_ONLY || view->label[0] == '\0' ||
        gossip_control_volume(gossip_peer_control(peer), &view->volume) != NULL)
        return NULL;
    for (size_t cursor = 0; (rescue = next_rescue(peer, &cursor)) != NULL;)
        if (replica_id_equal(&rescue->volume, &view->volume) &&
            (newest == NULL || rescue->snapshot > newest->snapshot))
            newest = rescue;
    return newest;
}

int api_rescue_check_close(struct api_call *call, const struct replica_view_options *view)
{
    struct replica_views *views = gossip_peer_views(api_peer(call));
    for (size_t i = 0; view->flags & REPLICA_VIEW_RESCUE && i < replica_view_table_count(views); i++) {
        const struct replica_view_options *other =
            &replica_view_info(replica_view_table_at(views, i))->options;
        const char *path;
        if (api_rescue_of_stranded(api_peer(call), other) != view)
            continue;
        path = node_mounts_path(node_get_mounts(api_node(call->api)), &other->id);
        if (path != NULL)
            api_call_fail(call, REPLICA_E_BUSY,
                          "the lost volume of %s is still mounted at %s; unmount that first", view->label,
                          path);
        else
            api_call_fail(call, REPLICA_E_BUSY,
                          "a view may have files that %s lacks; copy them with `remora get %s / DIR --label "
                          "\"%s\"`, and drop the view first with `remora discard` and the same --label",
                          view->label, view->label, other->label);
        return REPLICA_E_BUSY;
    }
    return 0;
}

/* view.open */

struct rescue_opening {
    struct api_path sub;
    struct replica_view_options options;
};

void api_rescue_open(struct api_call *call)
{
    struct rescue_opening *opening = api_call_state(call, sizeof *opening, free);
    const struct replica_view_options *rescue = api_rescue_find(call);
    char label[REPLICA_VIEW_LABEL_MAX + 1] = "";
    bool read_only = false;
    API_TASK (call) {
        if (API_PARAMS(call, API_PATH("sub", &opening->sub), API_NAME("label", label, sizeof label),
                       API_BOOL("read_only", &read_only)) != 0 ||
            api_need_map(call, &rescue->volume) != 0)
            return;
        if (!read_only || label[0] != '\0') {
            api_call_fail(call, REPLICA_E_READONLY,
                          "%s is the copy of a lost state, which can only be read, in a view without a "
                          "label; `remora get` copies files out of it",
                          rescue->label);
            return;
        }
        opening->options = (struct replica_view_options){.volume = rescue->volume,
                                                         .sub = opening->sub.path,
                                                         .flags = REPLICA_VIEW_READ_ONLY | REPLICA_VIEW_FIXED,
                                                         .snapshot = rescue->snapshot,
                                                         .vector = rescue->vector};
        API_AWAIT(call,
                  api_view_owner_open(call, opening->options, GOSSIP_RELOAD_LOCAL, &opening->options.id));
        if (call->code != 0) {
            api_view_owner_drop(call, &opening->options.id);
            api_call_fail_answer(call, NULL, call->code, call->answer, call->answer_n);
            return;
        }
        api_pack_id(&call->result, "view", &opening->options.id);
        api_pack_id(&call->result, "volume_id", &opening->options.volume);
        api_pack_uint(&call->result, "version", 2);
        api_pack_uint(&call->result, "snapshot", opening->options.snapshot);
        api_call_reply(call);
    }
}

/* Reports */

void api_rescue_pack_names(struct api_call *call, const struct replica_id *volume, struct api_pack *out)
{
    const struct replica_view_options *rescue;
    api_pack_list(out, "rescued");
    for (size_t cursor = 0; (rescue = next_rescue(api_peer(call), &cursor)) != NULL;)
        if (replica_id_equal(&rescue->volume, volume))
            api_pack_cstr(out, NULL, rescue->label);
    api_pack_end(out);
}

/* The views of a lost volume stay readable, but their changes have nowhere to go. */
static void judge_drafts(struct health *health, const struct replica_id *volume)
{
    struct replica_views *views = gossip_peer_views(health->peer);
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        const char *path = node_mounts_path(node_get_mounts(health->node), &info->options.id);
        const struct replica_view_options *named;
        char advice[2 * REPLICA_VIEW_LABEL_MAX + 256] =
            "copy the files out of the view; they are not in the copy of the lost state";
        if (!replica_id_equal(&info->options.volume, volume) ||
            (info->dirty == 0 && info->commit == REPLICA_COMMIT_NONE))
            continue;
        named = api_rescue_of_stranded(health->peer, &info->options);
        if (named != NULL)
            snprintf(advice, sizeof advice,
                     "copy the files with `remora get %s / DIR --label \"%s\"`, then drop them with `remora "
                     "discard` and the same name and --label",
                     named->label, info->options.label);
        health_report(health, HEALTH_HISTORY_LOST, advice,
                      "%s has changes that cannot be committed, because the cluster has lost its volume",
                      path != NULL    ? path
                      : named != NULL ? info->options.label
                                      : "a view without a label");
    }
}

void api_rescue_judge(struct health *health)
{
    const struct gossip_control *control = gossip_peer_control(health->peer);
    const struct replica_view_options *rescue;
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (gossip_peer_is_diverged(health->peer, &volume->id) && health_may_see(health, volume->name))
            health_report(
                health, HEALTH_HISTORY_DIVERGED,
                "start all storage nodes of the volume; the node follows them once they agree, and keeps a "
                "copy of its own state",
                "this node's history of %s has diverged from that of most storage nodes, so reloads wait",
                volume->name);
    }

    if (!health_may_see(health, ""))
        return;
    for (size_t cursor = 0; (rescue = next_rescue(health->peer, &cursor)) != NULL;) {
        const struct gossip_volume *volume = gossip_control_volume(control, &rescue->volume);
        health_report(
            health, HEALTH_HISTORY_LOST,
            "copy what you need out of it with `remora get NAME PATH DIR`, then drop it with `remora "
            "discard NAME`; see docs/guides/recovery.md, \"After storage nodes were restored\"",
            "the cluster has lost %s%s that this node had, probably because it was restored from an "
            "older snapshot; this node's state is kept as %s",
            volume != NULL ? "commits of " : "a volume", volume != NULL ? volume->name : "", rescue->label);
        if (volume == NULL)
            judge_drafts(health, &rescue->volume);
    }
}
