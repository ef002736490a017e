/* Whose a view is: a private one belongs to the connection that opened it, one with a label to the user who
 * did. */
#include "fs/mount/mount.h"
#include "replica/pin_path.h"
#include "services/api/api_internal.h"
#include "services/api/methods.h"

#include <string.h>

/* Which of the session's private views that is; how many there are if it is none of them. */
static size_t place_of(const struct api_session *session, const struct replica_id *view)
{
    size_t i = 0;
    while (i < session->views_n && !replica_id_equal(&session->views[i], view))
        i++;
    return i;
}

/* Without memory the view seems to have no owner, and is swept away early. The caller is told that it does
 * not exist, which is better than a view that nobody closes. */
void api_view_owner_set(struct api_call *call, const struct replica_id *view)
{
    struct api_session *session = call->session;
    if (session != NULL && place_of(session, view) == session->views_n &&
        replica_grow(&session->views, session->views_n, &session->views_capacity, sizeof *session->views) ==
            0)
        session->views[session->views_n++] = *view;
}

/* Unless the view is lazy, only tags and purges ask the voters here, and both edit the trees of tags. */
void api_view_owner_open(struct api_call *call, struct replica_view_options options,
                         enum gossip_reload_mode mode, struct replica_id *ret_view)
{
    api_random_id(ret_view);
    api_view_owner_set(call, ret_view);
    options.id = *ret_view;
    options.flags |= REPLICA_VIEW_PRIVATE;
    options.uid = call->uid;
    if (options.sub.text == NULL)
        options.sub.text = "";
    api_request_await(
        call, &(struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_OPEN,
                                            .volume = options.volume,
                                            .mode = mode,
                                            .needs_trees = mode != GOSSIP_RELOAD_LOCAL && !options.is_lazy,
                                            .view_options = options});
}

void api_view_owner_drop(struct api_call *call, const struct replica_id *view)
{
    struct api_session *session = call->session;
    size_t at = session == NULL ? 0 : place_of(session, view);
    if (session != NULL)
        api_fs_hold_drop(session, view);
    if (session != NULL && at < session->views_n)
        session->views[at] = session->views[--session->views_n];
}

bool api_view_owner_allows(const struct api_call *call, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    if (call->session == NULL || replica_pin_path_owns(options))
        return false;
    if (strncmp(options->label, NODE_MOUNT_LABEL, strlen(NODE_MOUNT_LABEL)) == 0)
        return true; /* whoever may use the volume */
    if (!(options->flags & REPLICA_VIEW_PRIVATE))
        return api_is_own(call) || options->uid == call->uid;
    return place_of(call->session, &options->id) < call->session->views_n;
}

bool api_view_owner_exists(const struct node_api *api, const struct replica_id *view)
{
    REPLICA_LIST_EACH (const struct api_session, session, &api->sessions, link)
        if (place_of(session, view) < session->views_n)
            return true;
    if (api->refresh.running_n > 0)
        REPLICA_LIST_EACH (const struct api_call, call, &api->calls, link)
            if (api_call_is_internal(call) && replica_id_equal(&call->view_id, view))
                return true;
    return false;
}
