/* Bringing this node's copy of a volume up to what a majority holds. For that a private view that nobody owns
 * is opened at the newest state; if the call ends first, the next sweep (background.c) closes it. */
#include "gossip/partial.h"
#include "gossip/scope.h"
#include "replica/pin_path.h"
#include "services/api/members.h"
#include "services/api/methods.h"

#include <stdlib.h>
#include <string.h>

void api_volume_refresh_horizon(struct api_call *call)
{
    api_request_await(call,
                      &(struct gossip_peer_request){.kind = GOSSIP_PEER_HORIZON, .volume = call->volume_id});
}

static void label_cut(struct replica_view_options *options)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path root;
    (void)replica_pin_path_join(&options->version, (struct replica_path){"", 0}, text, &root);
    memcpy(options->label, root.text, root.size);
    options->flags &= ~(uint32_t)REPLICA_VIEW_PRIVATE;
}

static void open_version(struct api_call *call, const struct replica_view_version *version,
                         enum gossip_reload_mode mode)
{
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_VIEW_OPEN,
        .mode = mode,
        .needs_trees = call->version.kind == REPLICA_VIEW_TAG,
        .volume = call->volume_id,
        .view_options = {.volume = call->volume_id,
                         .flags = REPLICA_VIEW_PRIVATE | REPLICA_VIEW_READ_ONLY,
                         .uid = call->uid,
                         .sub = {"", 0},
                         .version = *version}};
    if (version->kind == REPLICA_VIEW_COMMIT || version->kind == REPLICA_VIEW_TIME)
        label_cut(&request.view_options);
    api_request_await(call, &request);
}

/* A view of the latest state is closed at once, because voters keep the history that it shows. */
static void close_latest(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_CLOSE};
    API_TASK (call) {
        if (call->code == REPLICA_E_UNLISTED) { /* The replica is up to date all the same. */
            call->code = 0;
            return;
        }
        if (call->code != 0 && call->code != REPLICA_E_EXISTS)
            return;
        request.view = API_ANSWER(call, struct gossip_opened).view;
        API_AWAIT(call, api_request_await(call, &request));
        call->code = 0; /* A failure to close the view does not fail the call. */
    }
}

void api_volume_refresh(struct api_call *call, enum gossip_reload_mode mode)
{
    open_version(call, &(struct replica_view_version){.kind = REPLICA_VIEW_LATEST}, mode);
    api_task_call(call, close_latest);
}

void api_volume_refresh_fail(struct api_call *call)
{
    const int code = call->code;
    const struct gossip_volume *volume = api_call_volume(call);
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record self;
    gossip_member_self(member, &self);
    if (code == REPLICA_E_UNAVAILABLE && api_call_replica(call) != NULL &&
        replica_volume_state(api_call_replica(call))->applied_seq == 0 &&
        gossip_partial_totals(api_peer(call), &call->volume_id).inodes > 0)
        api_call_fail(call, code,
                      "this node has only a part of the volume's metadata, and no majority of its storage "
                      "nodes answered in time");
    else if (code == REPLICA_E_UNAVAILABLE)
        api_call_fail(call, code,
                      "no majority of the volume's storage nodes answered in time; `local` (--local) reads "
                      "this node's state, which may be stale");
    else if (code == REPLICA_E_DENIED && volume != NULL &&
             !gossip_scope_may_store(member, &self.store, volume))
        api_call_fail(call, code, "volume %s " GOSSIP_SCOPE_NOT_ENCRYPTED, volume->name);
    else if (code == REPLICA_E_DENIED && volume != NULL)
        api_call_fail(call, code, "this node's credential may not read the volume \"%s\"", volume->name);
    else
        api_call_fail(call, code != 0 ? code : REPLICA_E_UNAVAILABLE, NULL);
}

static void refresh_newest(struct api_call *call)
{
    enum gossip_reload_mode mode = GOSSIP_RELOAD_QUORUM;
    bool is_local = false;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("local", &is_local)) != 0 ||
            (is_local && api_members_choose_local_mode(call, api_call_volume(call), &mode) != 0))
            return;
        API_AWAIT(call, open_version(call, &call->version, mode));
        if (call->version.kind == REPLICA_VIEW_LATEST)
            API_AWAIT(call, api_task_call(call, close_latest));
        else if (call->code ==
                 REPLICA_E_EXISTS) /* Another call has opened the view of this version meanwhile. */
            call->code = 0;
        if (call->code != 0 && call->version.kind != REPLICA_VIEW_LATEST)
            api_call_fail_answer(call, NULL, call->code, call->answer, call->answer_n);
        else if (call->code != 0 || api_call_replica(call) == NULL)
            api_volume_refresh_fail(call);
    }
}

void api_volume_refresh_newest(struct api_call *call)
{
    api_task_call(call, refresh_newest);
}

static void open_tag(struct api_call *call, enum gossip_reload_mode mode)
{
    const struct replica_view_options options = {.volume = call->volume_id,
                                                 .flags = REPLICA_VIEW_READ_ONLY,
                                                 .version = call->version,
                                                 .is_lazy = true};
    api_view_owner_open(call, options, mode, &call->view_id);
}

void api_volume_refresh_tag(struct api_call *call)
{
    struct gossip_peer_request whole = {.kind = GOSSIP_PEER_NAMES, .needs_whole = true};
    enum gossip_reload_mode mode = GOSSIP_RELOAD_QUORUM;
    bool is_local = false;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("local", &is_local)) != 0 ||
            (is_local && api_members_choose_local_mode(call, api_call_volume(call), &mode) != 0))
            return;
        API_AWAIT(call, open_tag(call, mode));
        whole.view = call->view_id;
        if (call->code == 0)
            API_AWAIT(call, api_request_await(call, &whole));
        api_view_owner_drop(call, &call->view_id);
        if (call->code != 0)
            api_call_fail_answer(call, NULL, call->code, call->answer, call->answer_n);
        else if (api_call_replica(call) == NULL)
            api_volume_refresh_fail(call);
    }
}
