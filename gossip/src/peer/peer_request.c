/* Local requests: to which module each goes. */
#include "gossip/bucket_address.h"
#include "peer/peer.h"

#include "bucket/gc/bucket_wipe.h"
#include "bucket/recover/bucket_recover.h"
#include "bucket/write/bucket_stage.h"
#include "cluster/control/control_origin.h"
#include "gossip/answer.h"
#include "peer/written.h"
#include "replica/error.h"
#include "replica/view_partial.h"
#include "retention/purge.h"
#include "runtime/own_token.h"
#include "transfer/planner.h"
#include "transfer/traces.h"
#include "volume/local/takeover.h"
#include "volume/quorum/early/quorum_early.h"
#include "volume/quorum/partial/quorum_partial.h"

/* This node may have the records of a version whose data the voters have deleted, so they are asked for their horizon
 * during the reload. If that request is refused, the caller has its answer. */
static int open_cut(struct gossip_peer *peer, const struct gossip_peer_event *event,
                    const struct gossip_quorum_event *open, struct gossip_update *update)
{
    const size_t requests_before = peer->retention.history.requests.n;
    const int rv = retention_history_request(&peer->retention, event->request, update);
    return rv != 0 || peer->retention.history.requests.n == requests_before
               ? rv
               : gossip_quorum_step(&peer->quorum, open, update);
}

static int open_view(struct gossip_peer *peer, const struct gossip_peer_event *event,
                     struct gossip_update *update)
{
    const struct gossip_peer_request *request = event->request;
    struct replica_view_options options = request->view_options;
    struct gossip_quorum_event e = {.kind = GOSSIP_QUORUM_EVENT_OPEN,
                                    .time = event->time,
                                    .batch = event->batch,
                                    .token = request->token,
                                    .timeout_ms = request->timeout_ms,
                                    .options = &options,
                                    .mode = request->mode,
                                    .at_least = &request->at_least};
    struct replica_view *view = options.label[0] == '\0'
                                    ? NULL
                                    : replica_view_find_label(peer->views, &options.volume, options.label);
    if (view == NULL && replica_id_is_zero(&options.id))
        gossip_random_id(&peer->random, &options.id);
    if (view == NULL && !replica_view_asks_for_release(&options.version) &&
        options.flags & REPLICA_VIEW_FIXED) { /* its snapshot is given, so no voter is asked */
        const int rv = replica_view_open(peer->views, &options, &update->log, &view);
        if (rv != 0) {
            quorum_answer_code(update, request->token, rv, replica_error_text(rv), false);
            return 0;
        }
    }
    if (view != NULL) { /* or attached to again: it keeps its snapshot until it is reloaded */
        const struct replica_view_info *info = replica_view_info(view);
        const struct gossip_opened opened = {.view = info->options.id, .snapshot = info->options.snapshot};
        gossip_answer_give(update, request->token, &opened, sizeof opened, NULL, false);
        return 0;
    }
    if (replica_view_is_cut(&options) && request->mode != GOSSIP_RELOAD_LOCAL)
        return open_cut(peer, event, &e, update);
    const int rv = gossip_quorum_step(&peer->quorum, &e, update);
    struct attached_volume *attached = attached_volume_find(&peer->table, &options.volume);
    if (attached != NULL && request->needs_trees) {
        attached->wants_trees = true;
        quorum_reader_need_trees(&peer->quorum, request->token);
    }
    return rv;
}

static int show_commit(struct gossip_peer *peer, const struct gossip_peer_event *event,
                       struct gossip_update *update)
{
    const struct gossip_peer_request *request = event->request;
    const struct replica_view_options options = {.volume = request->view_options.volume,
                                                 .flags = REPLICA_VIEW_READ_ONLY,
                                                 .version = request->view_options.version};
    const struct gossip_quorum_event e = {.kind = GOSSIP_QUORUM_EVENT_OPEN,
                                          .time = event->time,
                                          .batch = event->batch,
                                          .token = request->token,
                                          .timeout_ms = request->timeout_ms,
                                          .options = &options,
                                          .mode = request->mode,
                                          .at_least = &request->at_least,
                                          .show_after = &request->path};
    return gossip_quorum_step(&peer->quorum, &e, update);
}

static int commit_or_reload(struct gossip_peer *peer, const struct gossip_peer_event *event,
                            struct gossip_update *update)
{
    const struct gossip_peer_request *request = event->request;
    struct gossip_quorum_event e = {.kind = request->kind == GOSSIP_PEER_COMMIT ? GOSSIP_QUORUM_EVENT_COMMIT
                                                                                : GOSSIP_QUORUM_EVENT_RELOAD,
                                    .time = event->time,
                                    .batch = event->batch,
                                    .token = request->token,
                                    .timeout_ms = request->timeout_ms,
                                    .view = request->view,
                                    .volume = request->volume,
                                    .mode = request->mode,
                                    .stays = request->stays,
                                    .is_automatic = request->is_automatic,
                                    .cause = request->cause,
                                    .up_to = request->up_to,
                                    .group = request->group.name != NULL ? &request->group : NULL,
                                    .commit_message = &request->message,
                                    .ops = request->ops,
                                    .conditions = request->conditions,
                                    .at_least = &request->at_least};
    return gossip_quorum_step(&peer->quorum, &e, update);
}

static int withdraw(struct gossip_peer *peer, const struct gossip_peer_event *event,
                    struct gossip_update *update)
{
    struct gossip_quorum_event e = {.kind = GOSSIP_QUORUM_EVENT_WITHDRAW,
                                    .time = event->time,
                                    .batch = event->batch,
                                    .token = event->request->token,
                                    .view = event->request->view};
    return gossip_quorum_step(&peer->quorum, &e, update);
}

/* The data of a volume with a bucket is uploaded early, instead of being sent to the voters. */
static int offer(struct gossip_peer *peer, const struct gossip_peer_event *event,
                 struct gossip_update *update)
{
    const struct gossip_peer_request *request = event->request;
    struct bucket_volume *volume = bucket_find(peer->bucket, &request->volume);
    for (size_t i = 0; i < request->offered_n; i++)
        if (peer_written_note(peer, &request->volume, &request->offered[i], request->has_base) != 0)
            return REPLICA_E_NOMEM;
    if (volume == NULL)
        quorum_offer_send(&peer->quorum, &request->volume, request->offered, request->offered_n, event->time,
                          update);
    gossip_update_answer(update, request->token, 0, NULL, false);
    return volume == NULL ? 0
                          : bucket_stage_offer(peer->bucket, volume, request->offered, request->offered_n,
                                               &request->content);
}

/* A repack must not fail whenever one of its versions expires. After the wipe, none is left that was planned before the purge. */
static bool may_fetch(const struct gossip_peer *peer, const struct gossip_peer_request *request)
{
    const char *reason;
    return retention_purge_contents_admits(&peer->retention, &request->volume, &request->content) ||
           (own_token_is_of(request->token, OWN_TOKEN_BUCKET) &&
            bucket_wipe_is_complete(peer->bucket, &request->volume, &reason));
}

static int fetch(struct gossip_peer *peer, const struct gossip_peer_event *event,
                 struct gossip_update *update)
{
    const struct gossip_peer_request *request = event->request;
    const bool was_read = request->kind == GOSSIP_PEER_WAS_READ;
    struct gossip_swarm_event e = {.kind = was_read             ? GOSSIP_SWARM_EVENT_WAS_READ
                                           : request->count > 0 ? GOSSIP_SWARM_EVENT_WANT_RANGE
                                                                : GOSSIP_SWARM_EVENT_WANT,
                                   .time = event->time,
                                   .volume = request->volume,
                                   .content = request->content,
                                   .first = request->first,
                                   .count = was_read && request->count == 0 ? 1 : request->count,
                                   .is_exact = request->is_exact,
                                   .is_prefetch = request->is_prefetch,
                                   .is_for_pool = request->is_for_pool,
                                   .token = request->token};
    struct gossip_planner_place place;
    char text[REPLICA_PATH_MAX + 1];

    planner_note_place(peer->swarm->planner, &request->content, request->read.path);

    /* A replay knows what the program reads next, so the planner need not guess. */
    if (traces_replay_foresees(peer->swarm->traces, &e.volume, &(struct trace_chunk){e.content, e.first}))
        e.is_exact = true;
    else if (peer_places_find(peer, request, text, &place))
        e.place = &place;
    if (!may_fetch(peer, request)) {
        gossip_update_answer(update, request->token, was_read ? 0 : REPLICA_E_ABSENT, NULL, false);
        return 0;
    }
    if (request->is_prefetch && e.count > gossip_swarm_window_chunks(peer->retention.evict.limit))
        e.count = gossip_swarm_window_chunks(peer->retention.evict.limit);
    if (request->is_warm)
        retention_usage_warm(&peer->retention, &request->volume, &request->content,
                             e.count > 0 ? (struct replica_range){e.first, e.count} : REPLICA_RANGE_ALL);
    return gossip_swarm_step(peer->swarm, &e, update);
}

int peer_request_fetch(void *context, const struct gossip_peer_request *request)
{
    struct gossip_peer *peer = context;
    return fetch(peer, &(struct gossip_peer_event){.time = peer->running.time, .request = request},
                 peer->running.update);
}

static int await_slices(struct gossip_peer *peer, const struct gossip_peer_event *event,
                        struct gossip_update *update)
{
    const int rv = quorum_partial_wait_add(&peer->quorum, event->request, event->time, update);
    return rv == 0 ? fetch(peer, event, update) : rv > 0 ? 0 : rv;
}

static int cancel(struct gossip_peer *peer, const struct gossip_peer_event *event,
                  struct gossip_update *update)
{
    struct gossip_swarm_event swarm = {
        .kind = GOSSIP_SWARM_EVENT_CANCEL, .time = event->time, .token = event->request->token};
    struct gossip_quorum_event quorum = {.kind = GOSSIP_QUORUM_EVENT_CANCEL,
                                         .time = event->time,
                                         .batch = event->batch,
                                         .token = event->request->token};
    int rv;
    view_edits_cancel(&peer->edits, event->request->token);
    shared_cancel(&peer->shared, event->request->token);
    bucket_remote_cancel(peer->bucket, event->request->token);
    bucket_recover_cancel(peer->bucket, event->request->token);
    retention_release_cancel(&peer->retention, event->request->token);
    retention_pins_cancel(&peer->retention, event->request->token);
    subscription_cancel(&peer->replication, event->request->token);
    rv = gossip_swarm_step(peer->swarm, &swarm, update);
    return rv != 0 ? rv : gossip_quorum_step(&peer->quorum, &quorum, update);
}

static int control(struct gossip_peer *peer, const struct gossip_peer_event *event,
                   struct gossip_update *update)
{
    struct gossip_control_request request = event->request->control;
    struct gossip_control_event e = {.kind = GOSSIP_CONTROL_EVENT_REQUEST,
                                     .time = event->time,
                                     .request = &request,
                                     .batch = event->batch,
                                     .synced = event->synced};
    request.token = event->request->token;
    request.timeout_ms = event->request->timeout_ms;
    if (request.kind == GOSSIP_CONTROL_INIT && peer->principal.role != GOSSIP_ROLE_VOTER) {
        quorum_answer_code(
            update, request.token, REPLICA_E_DENIED,
            "this node's credential is not that of a storage node, so it cannot bootstrap a cluster", false);
        return 0;
    }
    if (request.settings.bucket.address[0] != '\0' && !gossip_bucket_address_may_choose(&peer->principal)) {
        quorum_answer_code(update, request.token, REPLICA_E_DENIED, GOSSIP_BUCKET_ADDRESS_DENIED, false);
        return 0;
    }
    if (control_origin_is_named(&request.settings) && !gossip_bucket_address_may_choose(&peer->principal)) {
        quorum_answer_code(update, request.token, REPLICA_E_DENIED, GOSSIP_ORIGIN_DENIED, false);
        return 0;
    }
    return gossip_control_step(peer->control, &e, update);
}

static int take_over(struct gossip_peer *peer, const struct gossip_peer_event *event,
                     struct gossip_update *update)
{
    const struct takeover takeover = {
        .control = peer->control, .quorum = &peer->quorum, .running = &peer->running};
    return takeover_request(&takeover, event->request, update);
}

int peer_request(struct gossip_peer *peer, const struct gossip_peer_event *event,
                 struct gossip_update *update)
{
    switch (event->request->kind) {
    case GOSSIP_PEER_CONTROL:
        return control(peer, event, update);
    case GOSSIP_PEER_VIEW_OPEN:
        return open_view(peer, event, update);
    case GOSSIP_PEER_SHOW:
        return show_commit(peer, event, update);
    case GOSSIP_PEER_VIEW_CLOSE:
        traces_record_flush(peer->swarm->traces, update);
        return view_edits_add(&peer->edits, event->request, event->time, update);
    case GOSSIP_PEER_VIEW_EDIT:
        return view_edits_add(&peer->edits, event->request, event->time, update);
    case GOSSIP_PEER_COMMIT:
    case GOSSIP_PEER_RELOAD:
        return shared_takes(&peer->shared, event->request) ? shared_request(&peer->shared, event->request)
                                                           : commit_or_reload(peer, event, update);
    case GOSSIP_PEER_PUBLISH:
    case GOSSIP_PEER_CHANGE:
    case GOSSIP_PEER_REFRESH:
        return shared_request(&peer->shared, event->request);
    case GOSSIP_PEER_WITHDRAW:
        return withdraw(peer, event, update);
    case GOSSIP_PEER_OFFER:
        return offer(peer, event, update);
    case GOSSIP_PEER_SEND_SPAN:
        gossip_update_answer(update, event->request->token, 0, NULL, false);
        return quorum_early_send(&peer->quorum, &event->request->volume, event->request->stream,
                                 event->request->first, event->time.now_ms, update);
    case GOSSIP_PEER_FETCH:
    case GOSSIP_PEER_NAMES:
        return await_slices(peer, event, update);
    case GOSSIP_PEER_WAS_READ:
        return fetch(peer, event, update);
    case GOSSIP_PEER_MAKE_SPACE:
        retention_reclaim_for_request(&peer->retention, event->request, update);
        return 0;
    case GOSSIP_PEER_RELEASE:
        if (!event->request->dry_run && event->request->offered_n == 0)
            (void)quorum_lease_press(&peer->quorum, update);
        return retention_release_begin(&peer->retention, event->request, update);
    case GOSSIP_PEER_HORIZON:
    case GOSSIP_PEER_FREE_HISTORY:
    case GOSSIP_PEER_BREAK_LEASES:
        return retention_history_request(&peer->retention, event->request, update);
    case GOSSIP_PEER_PIN:
        return retention_pins_add(&peer->retention, event->request, update);
    case GOSSIP_PEER_UNPIN:
        retention_evict_reconsider(&peer->retention);
        return retention_pins_end(&peer->retention, event->request, update);
    case GOSSIP_PEER_CANCEL:
        return cancel(peer, event, update);
    case GOSSIP_PEER_FOLLOW:
        quorum_partial_wake_soon(&peer->quorum, attached_volume_find(&peer->table, &event->request->volume));
        return subscription_follow(&peer->replication, &event->request->volume, event->request->token,
                                   update);
    case GOSSIP_PEER_TAKE_OVER:
        return take_over(peer, event, update);
    case GOSSIP_PEER_BUCKET:
        return bucket_request(peer->bucket, event->request);
    case GOSSIP_PEER_READINESS:
        return quorum_readiness_begin(&peer->readiness, event->request->token, event->time.now_ms, update);
    }
    return 0;
}

int peer_request_for_module(void *context, const struct gossip_peer_request *request)
{
    struct gossip_peer *peer = context;
    const struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_REQUEST,
                                            .time = peer->running.time,
                                            .batch = peer->running.batch,
                                            .synced = peer->running.synced,
                                            .request = request};
    return peer_request(peer, &event, peer->running.update);
}
