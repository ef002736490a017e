#include "services/api/view_keep.h"

#include "fs/mount/mount.h"
#include "platform/process/log.h"
#include "replica/fair_share.h"
#include "replica/number.h"
#include "replica/view_leftover.h"
#include "services/api/api_internal.h"
#include "services/api/fs.h"

#include <stdio.h>
#include <string.h>

#define PREFIX     "program-"
#define LABEL_SIZE (sizeof PREFIX + 12 /* hex digits of the view's id */)
#define KEPT_MAX   (REPLICA_VIEWS_MAX / 4) /* A program that crashes in a loop must not use up all views. */
/* A user gets more than one volume does, which leaves places for the user's other volumes. */
#define USER_FACTOR 7
#define POLL_MS     1 /* Keeping a view takes one write to the store. */

static void format_label(const struct replica_id *view, char ret_label[LABEL_SIZE])
{
    char digits[2 * REPLICA_ID_SIZE + 1];
    replica_id_format(view, digits);
    snprintf(ret_label, LABEL_SIZE, PREFIX "%.12s", digits);
}

static bool has_own_label(const struct replica_view_options *options)
{
    char label[LABEL_SIZE];
    if (strncmp(options->label, PREFIX, strlen(PREFIX)) != 0)
        return false;
    format_label(&options->id, label);
    return strcmp(options->label, label) == 0;
}

bool api_view_keep_is_kept(const struct replica_view_info *info)
{
    return (info->options.flags & REPLICA_VIEW_PRIVATE) == 0 && has_own_label(&info->options);
}

static const char *volume_name(const struct node_api *api, const struct replica_view_info *info)
{
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(node_get_peer(api->node)), &info->options.volume);
    return volume != NULL ? volume->name : "";
}

/* The method */

/* Reserved views count like kept ones, so that the node can keep every view whose label it has returned. */
static bool has_place(const struct api_call *call, const struct replica_view_options *options)
{
    struct replica_views *views = gossip_peer_views(api_peer(call));
    size_t taken = 0, by_user = 0, in_volume = 0;
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view_options *other =
            &replica_view_info(replica_view_table_at(views, i))->options;
        if (!has_own_label(other))
            continue;
        taken++;
        by_user += other->uid == options->uid;
        in_volume += other->uid == options->uid && replica_id_equal(&other->volume, &options->volume);
    }
    const uint64_t left = replica_excess(KEPT_MAX, taken);
    return has_own_label(options) || (replica_fair_share_allows(USER_FACTOR, by_user, left) &&
                                      replica_fair_share_allows(REPLICA_PROGRAM_FACTOR, in_volume, left));
}

static int edit_reserve(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    char label[LABEL_SIZE];
    (void)state;
    format_label(&replica_view_info(view)->options.id, label);
    return replica_view_relabel(view, label, true, log);
}

static int edit_release(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)state;
    return replica_view_relabel(view, "", true, log);
}

void api_view_keep(struct api_call *call)
{
    const struct replica_view *view = api_call_view(call);
    bool keeps = true;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("keep", &keeps)) != 0)
            return;
        if ((replica_view_info(view)->options.flags & (REPLICA_VIEW_PRIVATE | REPLICA_VIEW_OWNS)) !=
            REPLICA_VIEW_PRIVATE) {
            api_call_fail(call, REPLICA_E_REFUSED,
                          "view.keep: the view must have been opened without `label` and `owns_volume`");
            return;
        }
        if (keeps && !has_place(call, &replica_view_info(view)->options)) {
            node_log(NODE_LOG_WARNING, "keep_limit",
                     "volume=%s uid=%u text=\"the node will not keep a program's uncommitted changes, "
                     "because it keeps too many others; `remora discard` lists them\"",
                     volume_name(call->api, replica_view_info(view)), (unsigned)call->uid);
            keeps = false;
        }
        API_AWAIT(call, api_fs_run_edit(call, keeps ? edit_reserve : edit_release));
        if (call->code != 0) {
            api_call_fail_answer(call, NULL, call->code, call->answer, call->answer_n);
            return;
        }
        api_pack_cstr(&call->result, "label", view != NULL ? replica_view_info(view)->options.label : "");
        api_call_reply(call);
    }
}

/* After the connection */

bool api_view_keep_is_due(const struct replica_view_info *info)
{
    return info->dirty > 0 && has_own_label(&info->options);
}

int api_view_keep_edit(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_view_info *info = replica_view_info(view);
    const char *volume = volume_name(context, info);
    char label[LABEL_SIZE];

    format_label(&info->options.id, label);
    const int rv = replica_view_relabel(view, label, false, log);
    if (rv != 0)
        return rv;

    /* Each change is complete by itself, unless the program has declared them to be one set. */
    if ((info->options.flags & (REPLICA_VIEW_HELD | REPLICA_VIEW_FRAGMENT)) == 0) {
        replica_view_leftover_publish(view, log);
        return 0;
    }

    node_log(NODE_LOG_WARNING, "changes_kept",
             "volume=%s label=%s paths=%llu text=\"a program has ended without a commit; `remora commit %s "
             "--label %s` publishes its changes, and `remora discard` drops them\"",
             volume, label, (unsigned long long)info->dirty, volume, label);
    return 0;
}

static bool is_keeping(const struct node_api *api)
{
    REPLICA_LIST_EACH (const struct api_errand, errand, &api->errands, link)
        if (errand->kind == API_ERRAND_KEEP)
            return true;
    return false;
}

void api_view_keep_await(struct api_call *call)
{
    API_TASK (call) {
        /* The loop may have learned of this request and of a connection's end at once, in either order. */
        API_AWAIT(call, api_task_sleep(call, 0));

        while (is_keeping(call->api))
            API_AWAIT(call, api_task_sleep(call, POLL_MS));
    }
}

bool api_view_keep_is_spent(const struct node_api *api, const struct replica_view_info *info)
{
    struct node_mounts *mounts = node_get_mounts(api->node);
    return info->dirty == 0 && api_view_keep_is_kept(info) &&
           (mounts == NULL ||
            (node_mounts_path(mounts, &info->options.id) == NULL && !node_mounts_are_pending(mounts)));
}

/* Reporting */

/* `remora run --label` may have resumed the view. */
static bool is_waiting(const struct api_call *call, const struct replica_view_info *info)
{
    return info->dirty > 0 && api_view_keep_is_kept(info) &&
           node_mounts_path(node_get_mounts(api_node(call->api)), &info->options.id) == NULL;
}

size_t api_view_keep_count(const struct api_call *call, const struct replica_id *volume)
{
    struct replica_views *views = gossip_peer_views(api_peer(call));
    size_t n = 0;
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view *view = replica_view_table_at(views, i);
        const struct replica_view_info *info = replica_view_info(view);
        if (!replica_id_equal(&info->options.volume, volume))
            continue;

        /* Its program has just ended, and the edit that keeps it is still to come. */
        const bool is_due = (info->options.flags & REPLICA_VIEW_PRIVATE) && api_view_keep_is_due(info) &&
                            info->options.uid == call->uid &&
                            !api_view_owner_exists(call->api, &info->options.id);
        if (is_due || (is_waiting(call, info) && api_view_owner_allows(call, view)))
            n++;
    }
    return n;
}
