/* What happens without a call: private views end with their connection, and a timer publishes AUTO views every few
 * seconds. node.commit_now does the timer's work at a moment that its caller chooses. */
#include "fs/mount/mount.h"
#include "platform/process/log.h"
#include "services/api/api_internal.h"
#include "services/api/methods.h"
#include "services/api/pin_keeper.h"
#include "services/api/view_attach.h"
#include "services/api/view_keep.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define REASON_MAX (REPLICA_PATH_MAX + 512) /* of a sentence that names a file */
#define SWEEPS_MAX 256 /* at once: the views of an ended program must not fill the peer's queue of edits */
#define POLL_MS    2   /* between checks whether the commits of node.commit_now have ended */

/* What could not be published */

static struct api_unpublished *find_unpublished(const struct node_api *api, const struct replica_id *view)
{
    REPLICA_LIST_EACH (struct api_unpublished, noted, &api->unpublished, link)
        if (replica_id_equal(&noted->view, view))
            return noted;
    return NULL;
}

static void forget_unpublished(struct node_api *api, struct api_unpublished *gone)
{
    replica_list_remove(&api->unpublished, &gone->link);
    free(gone);
}

/* reason NULL: it was published. True: it is not what was known. */
static bool note_unpublished(struct node_api *api, const struct replica_id *view, const char *reason)
{
    struct api_unpublished *noted = find_unpublished(api, view);
    if (noted != NULL && reason != NULL && strcmp(noted->reason, reason) == 0)
        return false;
    if (noted != NULL)
        forget_unpublished(api, noted);
    noted = reason == NULL ? NULL : malloc(sizeof *noted + strlen(reason) + 1);
    if (noted != NULL) {
        *noted = (struct api_unpublished){.view = *view};
        strcpy(noted->reason, reason);
        replica_list_prepend(&api->unpublished, &noted->link);
    }
    return true;
}

/* Of views that were closed, or that somebody else has published. */
static void forget_published(struct node_api *api)
{
    struct replica_views *views = gossip_peer_views(node_get_peer(api->node));
    REPLICA_LIST_EACH (struct api_unpublished, noted, &api->unpublished, link) {
        const struct replica_view *view = replica_view_find(views, &noted->view);
        if (view == NULL || background_problem(api, replica_view_info(view)) == NULL)
            forget_unpublished(api, noted);
    }
}

const char *background_problem(const struct node_api *api, const struct replica_view_info *info)
{
    const struct api_unpublished *at = find_unpublished(api, &info->options.id);
    if (info->options.flags & REPLICA_VIEW_IN_DOUBT)
        return GOSSIP_COMMIT_IN_DOUBT;
    return at == NULL || (info->dirty == 0 && info->commit == REPLICA_COMMIT_NONE) ? NULL : at->reason;
}

/* Errands */

static void remove_errand(struct api_errand *errand)
{
    replica_list_remove(&errand->api->errands, &errand->link);
    free(errand);
}

static void on_errand(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct api_errand *errand = context;
    struct replica_view *view;
    char reason[REASON_MAX];
    if (!final)
        return;
    view = replica_view_find(gossip_peer_views(node_get_peer(errand->api->node)), &errand->view);
    node_request_reason(code, result, n, reason, sizeof reason);
    if (errand->kind == API_ERRAND_COMMIT && view != NULL &&
        note_unpublished(errand->api, &errand->view, code == 0 ? NULL : reason) && code != 0)
        node_log(NODE_LOG_WARNING, "background_commit", "view=\"%s\" error=%s text=\"%s\"",
                 replica_view_info(view)->options.label, replica_error_symbol(code), reason);
    remove_errand(errand);
}

static bool is_on_errand(const struct node_api *api, const struct replica_id *view)
{
    REPLICA_LIST_EACH (const struct api_errand, errand, &api->errands, link)
        if (replica_id_equal(&errand->view, view))
            return true;
    return false;
}

/* volume: of DELETE. Whatever fails is tried again at the next tick. */
static void start_errand(struct node_api *api, const struct replica_id *view, enum api_errand_kind kind,
                         const struct gossip_volume *volume)
{
    static const enum gossip_peer_request_kind KINDS[] = {[API_ERRAND_COMMIT] = GOSSIP_PEER_COMMIT,
                                                          [API_ERRAND_CLOSE] = GOSSIP_PEER_VIEW_CLOSE,
                                                          [API_ERRAND_DELETE] = GOSSIP_PEER_CONTROL,
                                                          [API_ERRAND_KEEP] = GOSSIP_PEER_VIEW_EDIT};
    struct gossip_peer_request request = {
        .kind = KINDS[kind], .view = *view, .is_automatic = true, .cause = REPLICA_COMMIT_TIMER};
    struct api_errand *errand = calloc(1, sizeof *errand);
    assert((kind == API_ERRAND_DELETE) == (volume != NULL));
    if (errand == NULL)
        return;
    *errand = (struct api_errand){.api = api, .view = *view, .kind = kind};
    if (kind == API_ERRAND_DELETE) {
        strcpy(errand->volume, volume->name);
        request.control.kind = GOSSIP_CONTROL_DELETE;
        request.control.name = errand->volume;
    } else if (kind == API_ERRAND_KEEP) {
        request.edit = api_view_keep_edit;
        request.context = api;
    }
    replica_list_prepend(&api->errands, &errand->link);
    errand->token = node_request(api->node, &request, on_errand, errand);
}

/* Before that the node does not know which volumes there are. */
static bool is_in_cluster(const struct node_api *api)
{
    return gossip_control_waiting(gossip_peer_control(node_get_peer(api->node)))[0] == '\0';
}

/* The volume that the view owns and that has not been deleted yet, or NULL. */
static const struct gossip_volume *owned_volume(const struct node_api *api,
                                                const struct replica_view_info *info)
{
    const struct gossip_control *control = gossip_peer_control(node_get_peer(api->node));
    const struct gossip_volume *volume = info->options.flags & REPLICA_VIEW_OWNS
                                             ? gossip_control_volume(control, &info->options.volume)
                                             : NULL;
    return volume != NULL && !volume->deleted ? volume : NULL;
}

/* Also those of an earlier life of the node. One whose commit is still being driven refuses (BUSY) and is
 * tried again. An owned volume is deleted at once, so that an interrupted clone stops copying. */
void background_sweep(struct node_api *api)
{
    struct replica_views *views = gossip_peer_views(node_get_peer(api->node));
    if (views == NULL || api->stopping)
        return;
    size_t errands_max = SWEEPS_MAX;
    REPLICA_LIST_EACH (const struct api_errand, errand, &api->errands, link)
        errands_max += errand->kind == API_ERRAND_COMMIT || errand->kind == API_ERRAND_DELETE;
    for (size_t i = 0; api->errands.n < errands_max && i < replica_view_table_count(views);
         i++) { /* counted anew: a request may take its view away at once */
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        const struct gossip_volume *volume = owned_volume(api, info);
        if ((info->options.flags & REPLICA_VIEW_PRIVATE || api_pin_keeper_is_unused(api, &info->options) ||
             api_view_keep_is_spent(api, info) || api_view_attach_is_due(api, info)) &&
            (info->commit == REPLICA_COMMIT_NONE || volume != NULL) &&
            !api_view_owner_exists(api, &info->options.id) && !is_on_errand(api, &info->options.id) &&
            (!(info->options.flags & REPLICA_VIEW_OWNS) || is_in_cluster(api))) {
            start_errand(api, &info->options.id,
                         volume != NULL               ? API_ERRAND_DELETE
                         : api_view_keep_is_due(info) ? API_ERRAND_KEEP
                                                      : API_ERRAND_CLOSE,
                         volume);
        }
    }
}

/* Background commits */

bool background_may_commit(const struct node_api *api, const struct replica_view_info *info)
{
    struct node_mounts *mounts = node_get_mounts(api->node);

    if ((info->options.flags & (REPLICA_VIEW_HELD | REPLICA_VIEW_LOCKED)) || !node_publishes(api->node, info))
        return false;
    if (gossip_peer_behind(node_get_peer(api->node), &info->options.volume) != 0)
        return false;
    return mounts == NULL || !node_mounts_defer(mounts, &info->options.id);
}

void background_commit(struct node_api *api)
{
    struct replica_views *views = gossip_peer_views(node_get_peer(api->node));
    char text[512];
    if (views == NULL || node_space_refuses(api->node, false, text, sizeof text) != 0)
        return; /* that was said once; drafts wait */
    forget_published(api);
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        if (info->dirty > 0 && info->commit == REPLICA_COMMIT_NONE && !is_on_errand(api, &info->options.id) &&
            background_may_commit(api, info))
            start_errand(api, &info->options.id, API_ERRAND_COMMIT, NULL);
    }
}

void background_tick(struct node_api *api, uint64_t now_ms)
{
    const uint64_t interval_ms = 1000ull * node_get_config(api->node)->background_commit_s;
    if (api->stopping || now_ms < api->committed_ms + interval_ms)
        return;

    api->committed_ms = now_ms;
    background_commit(api);
}

static bool is_committing(const struct node_api *api)
{
    REPLICA_LIST_EACH (const struct api_errand, errand, &api->errands, link)
        if (errand->kind == API_ERRAND_COMMIT)
            return true;
    return false;
}

void api_background_commit_now(struct api_call *call)
{
    API_TASK (call) {
        /* A stopping node makes its last commits itself. */
        if (!call->api->stopping)
            background_commit(call->api);

        while (is_committing(call->api))
            API_AWAIT(call, api_task_sleep(call, POLL_MS));
        api_call_reply_nil(call);
    }
}

void background_close(struct node_api *api)
{
    REPLICA_LIST_EACH (struct api_errand, errand, &api->errands, link) {
        node_request_cancel(api->node, errand->token);
        remove_errand(errand);
    }
    REPLICA_LIST_EACH (struct api_unpublished, noted, &api->unpublished, link)
        forget_unpublished(api, noted);
}
