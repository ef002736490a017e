/* The steps of a peer: each event goes to the module that it concerns, and what modules have to say to each
 * other (notes) is delivered before the step ends. So each of them sees the others' news in the very step
 * that made it. A module calls only those of lower layers, or an interface that peer.c has given it.
 *
 * Modules read the stores through transactions, and delete contents only by orders (retention/orders.h), so no
 * module is unsafe because of what another has done earlier or does later in the step.
 *
 * Invariant: after a step no note is left. A failure of the store ends the step as it is; what it had written
 * is dropped with the whole update. */
#include "peer/peer.h"

#include "bucket/write/bucket_stage.h"
#include "cluster/control/control.h"
#include "peer/written.h"
#include "replica/contents_deferred.h"
#include "replica/error.h"
#include "replica/span.h"
#include "retention/purge.h"
#include "runtime/forward.h"
#include "transfer/planner.h"
#include "transfer/swarm_trickle.h"
#include "transfer/traces.h"
#include "volume/quorum/admission/quorum_admission.h"
#include "volume/replication/activity.h"
#include "volume/replication/bundle.h"
#include "volume/replication/rescue.h"

#include <assert.h>
#include <stdlib.h>

#define NOTES_MAX 100000 /* in one step: more are a loop of our own making */

/* Events in each module's own shape */

static int to_member(struct gossip_peer *peer, enum gossip_member_event_kind kind,
                     const struct gossip_peer_event *event, struct gossip_update *update)
{
    struct gossip_member_event e = {.kind = kind,
                                    .time = event->time,
                                    .message = event->message,
                                    .endpoints = event->endpoints,
                                    .endpoints_n = event->endpoints_n,
                                    .capacity_free = event->bytes,
                                    .contact = event->contact,
                                    .store_state = peer->running.failed != 0          ? GOSSIP_STORE_FAILED
                                                   : event->code == REPLICA_E_NOSPACE ? GOSSIP_STORE_FULL
                                                                                      : GOSSIP_STORE_OK};
    return gossip_member_step(peer->member, &e, update);
}

static int to_control(struct gossip_peer *peer, enum gossip_control_event_kind kind,
                      const struct gossip_peer_event *event, const struct gossip_control_request *request,
                      const struct gossip_note *note, struct gossip_update *update)
{
    struct gossip_control_event e = {.kind = kind,
                                     .time = event->time,
                                     .message = event->message,
                                     .request = request,
                                     .batch = event->batch,
                                     .synced = event->synced};
    int rv;
    if (note != NULL)
        e.store = note->store;
    rv = gossip_control_step(peer->control, &e, update);
    if (rv == 0)
        peer_addresses_keep(peer, update); /* durable together with whose they are */
    return rv;
}

static int to_replication(struct gossip_peer *peer, enum gossip_replication_event_kind kind,
                          const struct gossip_peer_event *event, const struct gossip_note *note,
                          struct gossip_update *update)
{
    struct gossip_replication_event e = {.kind = kind,
                                         .time = event->time,
                                         .batch = event->batch,
                                         .synced = event->synced,
                                         .message = event->message};
    if (note != NULL) {
        e.volume = note->volume;
        e.store = note->store;
        e.content = note->content;
    }
    return gossip_replication_step(&peer->replication, &e, update);
}

static int to_quorum(struct gossip_peer *peer, enum gossip_quorum_event_kind kind,
                     const struct gossip_peer_event *event, const struct gossip_note *note,
                     struct gossip_update *update)
{
    struct gossip_quorum_event e = {.kind = kind,
                                    .time = event->time,
                                    .batch = event->batch,
                                    .synced = event->synced,
                                    .message = event->message,
                                    .view = event->view,
                                    .draft = event->draft,
                                    .blob = event->blob,
                                    .content = event->content,
                                    .size = event->size,
                                    .mtime_ns = event->mtime_ns,
                                    .written_ms = event->written_ms,
                                    .code = event->code};
    if (note != NULL) {
        e.volume = note->volume;
        e.content = note->content;
        e.size = note->bytes;
    }
    return gossip_quorum_step(&peer->quorum, &e, update);
}

static int to_swarm(struct gossip_peer *peer, enum gossip_swarm_event_kind kind,
                    const struct gossip_peer_event *event, const struct gossip_note *note,
                    struct gossip_update *update)
{
    struct gossip_swarm_event e = {.kind = kind,
                                   .time = event->time,
                                   .message = event->message,
                                   .source = event->source,
                                   .content = event->content,
                                   .piece = event->piece,
                                   .following = event->following,
                                   .is_buffered = event->is_buffered,
                                   .saved_bytes = event->saved_bytes,
                                   .is_link_faster = event->is_link_faster,
                                   .code = event->code,
                                   .bytes = event->bytes};
    if (note != NULL) {
        e.volume = note->volume;
        e.source = note->store;
        e.content = note->content;
    }
    if (kind == GOSSIP_SWARM_EVENT_PIECE)
        quorum_admission_on_piece(&peer->quorum, &e, update);
    else if (kind == GOSSIP_SWARM_EVENT_UPLOADED)
        retention_usage_upload(&peer->retention, &e);
    if (kind == GOSSIP_SWARM_EVENT_UPLOADED && e.saved_bytes > 0)
        quorum_saved_add(&peer->quorum.saved, peer->views, &e.content, e.saved_bytes);
    return gossip_swarm_step(peer->swarm, &e, update);
}

/* Notes */

static int attach_if_seated(struct gossip_peer *peer, const struct replica_id *volume,
                            struct gossip_update *update)
{
    const size_t before = peer->table.n;
    struct attached_volume *attached;
    int rv;
    if (!gossip_control_has_seat(peer->control, volume, &peer->self))
        return 0;
    rv = attached_volume_open(&peer->table, volume, &update->log, &attached);
    if (peer->table.n > before)
        retention_usage_add_volume(&peer->retention, volume);
    if (rv == 0)
        rv = retention_handover_notify(&peer->retention, volume);
    return rv == REPLICA_E_NOSPACE ? 0 : rv; /* it takes no part in what it cannot hold */
}

/* The rescue keeps the replica from being erased like that of a deleted volume. */
static int rescue_lost(struct gossip_peer *peer, const struct replica_id *volume,
                       struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(&peer->table, volume);
    struct replica_id view;
    if (attached == NULL)
        return 0;
    return rescue_open(&peer->replication, attached, control_audit_lost_name(peer->control, volume), update,
                       &view);
}

static int decide(struct gossip_peer *peer, const struct gossip_peer_event *event,
                  const struct gossip_note *note, struct gossip_update *update)
{
    const struct gossip_control_request request = {.kind = GOSSIP_CONTROL_DECIDE,
                                                   .attempt = note->attempt,
                                                   .base = note->base,
                                                   .verdict = note->verdict};
    return to_control(peer, GOSSIP_CONTROL_EVENT_REQUEST, event, &request, NULL, update);
}

static int deliver(struct gossip_peer *peer, const struct gossip_peer_event *event,
                   const struct gossip_note *note, struct gossip_update *update)
{
    int rv;
    if (peer->running.failed != 0 && note->kind != GOSSIP_NOTE_MEMBER_DEAD)
        return 0;
    struct attached_volume *attached = attached_volume_find(&peer->table, &note->volume);
    activity_mark(attached);
    switch (note->kind) {
    case GOSSIP_NOTE_GIVE_WAY:
        quorum_amnesia_found(&peer->quorum);
        peer->ended = update->renew = true; /* its seats are still taken, by the other one */
        return to_control(peer, GOSSIP_CONTROL_EVENT_DOUBT, event, NULL, NULL, update);
    case GOSSIP_NOTE_TWIN:
        quorum_amnesia_check_all_again(&peer->quorum, event->time);
        return to_control(peer, GOSSIP_CONTROL_EVENT_DOUBT, event, NULL, NULL, update);
    case GOSSIP_NOTE_MEMBER_DEAD:
        return to_swarm(peer, GOSSIP_SWARM_EVENT_MEMBER_DEAD, event, note, update);
    case GOSSIP_NOTE_VOLUME:
        peer->retention.usage.are_seats_stale |= attached != NULL;
        rv = retention_pins_follow(&peer->retention, &note->volume);
        if (rv != 0)
            return rv;
        if (gossip_control_is_freed(
                peer->control,
                &note->volume)) { /* The other modules treat it as expired, which has no note. */
            (void)retention_forget_hurry(&peer->retention, update);
            return 0;
        }
        readers_follow(&peer->readers, &note->volume);
        purge_return_follow(&peer->returns, &note->volume);
        subscription_notify(&peer->replication, &note->volume, update);
        rv = attach_if_seated(peer, &note->volume, update);
        return rv != 0 ? rv : to_quorum(peer, GOSSIP_QUORUM_EVENT_VOLUME, event, note, update);
    case GOSSIP_NOTE_BEHIND:
        return to_control(peer, GOSSIP_CONTROL_EVENT_BEHIND, event, NULL, note, update);
    case GOSSIP_NOTE_WANT:
        if (peer->quorum.early.fetches_n > 0) /* The spans of this content are not needed any more. */
            update->again = true;
        return to_swarm(peer, GOSSIP_SWARM_EVENT_WANT, event, note, update);
    case GOSSIP_NOTE_UNWANT:
        return to_swarm(peer, GOSSIP_SWARM_EVENT_UNWANT, event, note, update);
    case GOSSIP_NOTE_HAVE:
        if (replica_span_is(&note->content)) { /* No commit may count it. The next span is due. */
            update->again = true;
            return 0;
        }
        peer_bases_note_fetched(peer, &note->volume, &note->content);
        rv = to_replication(peer, GOSSIP_REPLICATION_EVENT_HAVE, event, note, update);
        return rv != 0 ? rv : to_quorum(peer, GOSSIP_QUORUM_EVENT_HAVE, event, note, update);
    case GOSSIP_NOTE_PIECE:
        return to_quorum(peer, GOSSIP_QUORUM_EVENT_PIECE, event, note, update);
    case GOSSIP_NOTE_NO_SPACE:
        bundle_fetch_notify(&peer->replication, &note->content, false, update);
        return to_quorum(peer, GOSSIP_QUORUM_EVENT_NO_SPACE, event, note, update);
    case GOSSIP_NOTE_PULL:
        return to_replication(peer, GOSSIP_REPLICATION_EVENT_PULL, event, note, update);
    case GOSSIP_NOTE_STORED:
        rv = to_replication(peer, GOSSIP_REPLICATION_EVENT_STORED, event, note, update);
        return rv != 0 ? rv : to_quorum(peer, GOSSIP_QUORUM_EVENT_STORED, event, note, update);
    case GOSSIP_NOTE_COMMITTED:
        rv = to_replication(peer, GOSSIP_REPLICATION_EVENT_COMMITTED, event, note, update);
        return rv != 0 ? rv : to_quorum(peer, GOSSIP_QUORUM_EVENT_COMMITTED, event, note, update);
    case GOSSIP_NOTE_APPLIED:
        retention_purge_notify(&peer->retention, &note->volume, update);
        subscription_notify(&peer->replication, &note->volume, update);
        subscribers_wake(&peer->replication, event->time.now_ms, update);
        return to_quorum(peer, GOSSIP_QUORUM_EVENT_APPLIED, event, note, update);
    case GOSSIP_NOTE_REWOUND:
        subscription_notify(&peer->replication, &note->volume, update);
        return to_quorum(peer, GOSSIP_QUORUM_EVENT_REWOUND, event, note, update);
    case GOSSIP_NOTE_VOLUME_LOST:
        return rescue_lost(peer, &note->volume, update);
    case GOSSIP_NOTE_DECIDE:
        return decide(peer, event, note, update);
    case GOSSIP_NOTE_VERDICT:
        return to_quorum(peer, GOSSIP_QUORUM_EVENT_VERDICT, event, NULL, update);
    }
    return 0;
}

static int deliver_all(struct gossip_peer *peer, const struct gossip_peer_event *event,
                       struct gossip_update *update)
{
    struct gossip_peer_event clean = {
        .kind = event->kind, .time = event->time, .batch = event->batch, .synced = event->synced};
    for (size_t i = 0; i < update->notes_n; i++) {
        struct gossip_note note = update->notes[i];
        int rv = deliver(peer, &clean, &note, update);
        assert(i < NOTES_MAX);
        if (rv == 0 && peer->running.failed == 0)
            rv = bucket_note(peer->bucket, &note);
        if (rv != 0)
            return rv;
    }
    update->notes_n = 0;
    return 0;
}

/* Steps */

/* Commits are pushed to recent readers. A reader may since have got a narrower credential, or its volume another name. */
static void review_reader(struct gossip_peer *peer, const struct gossip_principal *from)
{
    for (size_t i = 0; !from->every_volume && i < peer->table.n; i++) {
        struct attached_volume *attached = peer->table.items[i];
        if (attached_volume_is_reader(attached, &from->store))
            attached_volume_note_reader(attached, &from->store,
                                        replication_may_read(&peer->replication, &attached->id, from));
    }
}

static int serve_forwarded(struct gossip_peer *peer, const struct gossip_peer_event *event,
                           struct gossip_update *update)
{
    const struct gossip_principal *forwarder = event->message.from;
    struct forward_request request = {0};

    if (forwarder->role != GOSSIP_ROLE_VOTER)
        return REPLICA_E_DENIED;
    if (REPLICA_DECODE(event->message.payload, event->message.size, forward_code_request, &request) != 0)
        return REPLICA_E_MALFORMED;

    const struct gossip_message message = forward_unwrap(&request, forwarder);
    const struct gossip_control_event control_event = {.kind = GOSSIP_CONTROL_EVENT_MESSAGE,
                                                       .time = event->time,
                                                       .message = message,
                                                       .forwarder = forwarder,
                                                       .batch = event->batch,
                                                       .synced = event->synced};
    int rv = 0;

    if (request.module == GOSSIP_MODULE_CONTROL)
        rv = gossip_control_step(peer->control, &control_event, update);
    else if (request.module == GOSSIP_MODULE_LEASE && request.type == GOSSIP_LOCK_CLAIMS)
        rv = lock_route_receive_forwarded(&peer->locks, forwarder, &message);

    /* The forwarder is not to blame for what its asker may not do. */
    return rv == REPLICA_E_DENIED ? 0 : rv;
}

static int route_message(struct gossip_peer *peer, const struct gossip_peer_event *event,
                         struct gossip_update *update)
{
    if (event->message.from->role != GOSSIP_ROLE_VOTER && event->message.from->role != GOSSIP_ROLE_CACHE)
        return REPLICA_E_DENIED; /* a client is no member, and nobody answers it */
    if ((int)event->module == GOSSIP_MODULE_FORWARD && event->message.type == FORWARD_REQUEST)
        return serve_forwarded(peer, event, update);
    switch (event->module) {
    case GOSSIP_MODULE_MEMBER:
        review_reader(peer, event->message.from);
        return to_member(peer, GOSSIP_MEMBER_EVENT_MESSAGE, event, update);
    case GOSSIP_MODULE_CONTROL:
        return to_control(peer, GOSSIP_CONTROL_EVENT_MESSAGE, event, NULL, NULL, update);
    case GOSSIP_MODULE_REPLICATION:
        return to_replication(peer, GOSSIP_REPLICATION_EVENT_MESSAGE, event, NULL, update);
    case GOSSIP_MODULE_QUORUM:
        return to_quorum(peer, GOSSIP_QUORUM_EVENT_MESSAGE, event, NULL, update);
    case GOSSIP_MODULE_SWARM:
        return to_swarm(peer, GOSSIP_SWARM_EVENT_MESSAGE, event, NULL, update);
    case GOSSIP_MODULE_BUCKET:
    case GOSSIP_MODULE_N:
        break;
    }
    /* The modules that have only handlers ignore the message types of newer versions. */
    return event->module > GOSSIP_MODULE_N && gossip_rpc_is_peer_module(event->module) ? 0
                                                                                       : REPLICA_E_MALFORMED;
}

static int message(struct gossip_peer *peer, const struct gossip_peer_event *event,
                   struct gossip_update *update)
{
    if (event->module == GOSSIP_MODULE_QUORUM || event->module == GOSSIP_MODULE_REPLICATION)
        activity_mark_by_message(&peer->table, &event->message);
    const int rv = route_message(peer, event, update);
    readers_hold(&peer->readers, event->module, &event->message);
    return rv;
}

/* A request that has waited for its sender's record takes a step of its own, as it would have on arrival. */
static int serve_released(struct gossip_peer *peer, struct readers_held *held, struct gossip_peer_event event,
                          struct gossip_update *update)
{
    event.module = held->module;
    event.message = held->message;
    const int rv = message(peer, &event, update);
    free(held);
    update->again = true;
    return rv;
}

static void start_readers(struct gossip_peer *peer)
{
    for (size_t i = 0; i < peer->table.n; i++)
        readers_recall(&peer->readers, &peer->table.items[i]->id);
    readers_start(&peer->readers);
    purge_return_start(&peer->returns);
}

static int start_modules(struct gossip_peer *peer, const struct gossip_peer_event *event,
                         struct gossip_update *update)
{
    int rv = to_member(peer, GOSSIP_MEMBER_EVENT_START, event, update);
    if (rv == 0)
        rv = to_control(peer, GOSSIP_CONTROL_EVENT_START, event, NULL, NULL, update);
    if (rv == 0)
        start_readers(peer);
    for (size_t i = 0; rv == 0 && i < gossip_control_volumes(peer->control); i++)
        rv = attach_if_seated(peer, &gossip_control_volume_at(peer->control, i)->id, update);
    if (rv == 0)
        rv = to_quorum(peer, GOSSIP_QUORUM_EVENT_START, event, NULL, update);
    if (rv == 0)
        rv = lock_start(&peer->locks);
    if (rv == 0)
        rv = shared_start(&peer->shared);
    update->again = true;
    return rv;
}

static int timer_of_failed(struct gossip_peer *peer, const struct gossip_peer_event *event,
                           struct gossip_update *update)
{
    int rv = to_member(peer, GOSSIP_MEMBER_EVENT_TIMER, event, update);
    if (rv == 0)
        rv = retention_opened_continue(&peer->retention, event->time.now_ms, update);
    if (rv == 0)
        rv = lock_tick(&peer->locks);
    gossip_revocation_tick(&peer->revocation);
    return rv != 0 ? rv : to_swarm(peer, GOSSIP_SWARM_EVENT_TIMER, event, NULL, update);
}

static int replication_timer(struct gossip_peer *peer, const struct gossip_peer_event *event,
                             struct gossip_update *update)
{
    const size_t count = update->map.count;
    const int rv = to_replication(peer, GOSSIP_REPLICATION_EVENT_TIMER, event, NULL, update);
    if (rv == 0 && update->map.count > count)
        retention_reclaim_note_expired(&peer->retention, update);
    return rv;
}

static int timer(struct gossip_peer *peer, const struct gossip_peer_event *event,
                 struct gossip_update *update)
{
    activity_begin_timers(&peer->table, event->time.now_ms, update);
    peer_anchors_update(peer, event->time.now_ms);
    int rv = retention_purge_continue(&peer->retention, event->time.now_ms, update);
    if (rv == 0)
        rv = bucket_tick(peer->bucket);
    if (rv == 0)
        rv = retention_tick(&peer->retention, event->time, update);
    if (rv == 0)
        rv = to_member(peer, GOSSIP_MEMBER_EVENT_TIMER, event, update);
    if (rv == 0)
        rv = to_control(peer, GOSSIP_CONTROL_EVENT_TIMER, event, NULL, NULL, update);
    if (rv == 0)
        rv = replication_timer(peer, event, update);
    if (rv == 0)
        rv = peer_nameless_tick(peer, update);
    if (rv == 0)
        rv = lock_tick(&peer->locks);
    if (rv == 0)
        rv = to_quorum(peer, GOSSIP_QUORUM_EVENT_TIMER, event, NULL, update);
    if (rv == 0)
        rv = to_swarm(peer, GOSSIP_SWARM_EVENT_TIMER, event, NULL, update);
    if (rv == 0)
        rv = traces_tick(peer->swarm->traces, event->time.now_ms, update);
    if (rv == 0)
        rv = planner_tree_advance(peer->swarm->planner, update);
    if (rv == 0)
        view_edits_step(&peer->edits, event->time, update);
    if (rv == 0) {
        readers_tick(&peer->readers);
        purge_return_tick(&peer->returns);
        gossip_revocation_tick(&peer->revocation);
    }
    if (rv == 0)
        quorum_readiness_continue(&peer->readiness, event->time.now_ms, update);
    return rv;
}

static int synced(struct gossip_peer *peer, const struct gossip_peer_event *event,
                  struct gossip_update *update)
{
    int rv = to_control(peer, GOSSIP_CONTROL_EVENT_SYNCED, event, NULL, NULL, update);
    if (rv == 0)
        rv = to_replication(peer, GOSSIP_REPLICATION_EVENT_SYNCED, event, NULL, update);
    if (rv == 0)
        rv = to_quorum(peer, GOSSIP_QUORUM_EVENT_SYNCED, event, NULL, update);
    return rv;
}

/* A draft was to become a content. If the shell found its bytes among the contents, and these were collected or evicted
 * before this step, it is tried again: the draft is still there. */
static int settled(struct gossip_peer *peer, const struct gossip_peer_event *event,
                   struct gossip_update *update)
{
    const bool is_content = event->code == 0 && event->blob.kind == REPLICA_BLOB_CONTENT;
    const struct replica_view *view = replica_view_find(peer->views, &event->view);
    if (is_content && view != NULL &&
        peer_written_note(peer, &replica_view_info(view)->options.volume, &event->blob.content,
                          event->has_base) != 0)
        return REPLICA_E_NOMEM;
    if (!is_content ||
        replica_contents_state(peer->contents, &event->blob.content) >= REPLICA_CONTENTS_FILLED ||
        replica_contents_is_derived(peer->contents, &event->blob.content))
        return to_quorum(peer, GOSSIP_QUORUM_EVENT_SETTLED, event, NULL, update);
    gossip_update_settle(update, &event->view, event->draft);
    return 0;
}

static int piece(struct gossip_peer *peer, const struct gossip_peer_event *event,
                 struct gossip_update *update)
{
    if (event->code == REPLICA_E_AGAIN && event->content.length == 0) {
        quorum_admission_on_trickle(&peer->quorum, &event->source, event->time.now_ms);
        swarm_trickle_note(peer->swarm, &event->source, event->time.now_ms, update);
        return 0;
    }

    if (event->code == 0 && event->piece.kind == REPLICA_PIECE_CHUNK && !replica_span_is(&event->content))
        retention_usage_arrive(&peer->retention, &event->content,
                               (struct replica_range){event->piece.index, event->following + 1});
    retention_quota_note_growth(&peer->retention, update);
    return to_swarm(peer, GOSSIP_SWARM_EVENT_PIECE, event, NULL, update);
}

/* To this node's voter, a deferred content arrives as it is flushed. */
static int flushed(struct gossip_peer *peer, const struct gossip_peer_event *event,
                   struct gossip_update *update)
{
    const struct gossip_note note = {.content = event->content, .bytes = event->bytes};

    const int rv = to_quorum(peer, GOSSIP_QUORUM_EVENT_PIECE, event, &note, update);
    if (rv != 0 || !replica_contents_deferred_counts(peer->contents, &event->content))
        return rv;
    return to_quorum(peer, GOSSIP_QUORUM_EVENT_HAVE, event, &note, update);
}

static int fail(struct gossip_peer *peer, const struct gossip_peer_event *event, struct gossip_update *update)
{
    peer_failed_begin(peer, event->code, update);
    const int rv = to_member(peer, GOSSIP_MEMBER_EVENT_CAPACITY, event, update);
    return rv != 0 ? rv : to_quorum(peer, GOSSIP_QUORUM_EVENT_FAILED, event, NULL, update);
}

static int damaged(struct gossip_peer *peer, const struct gossip_peer_event *event,
                   struct gossip_update *update)
{
    int rv;
    if (replica_contents_state(peer->contents, &event->content) >= REPLICA_CONTENTS_FILLED)
        return 0; /* it is whole again */
    rv = to_swarm(peer, GOSSIP_SWARM_EVENT_DAMAGED, event, NULL, update);
    if (rv == 0)
        rv = to_quorum(peer, GOSSIP_QUORUM_EVENT_DAMAGED, event, NULL, update);
    return rv != 0 ? rv : retention_heal(&peer->retention, &event->content, update);
}

static int leave(struct gossip_peer *peer, const struct gossip_peer_event *event,
                 struct gossip_update *update)
{
    const int rv = retention_opened_leave(&peer->retention);
    retention_usage_save(&peer->retention, update);
    traces_record_flush(peer->swarm->traces, update);
    return rv != 0 ? rv : to_member(peer, GOSSIP_MEMBER_EVENT_LEAVE, event, update);
}

static int route(struct gossip_peer *peer, const struct gossip_peer_event *event,
                 struct gossip_update *update)
{
    struct readers_held *held;
    switch (event->kind) {
    case GOSSIP_PEER_EVENT_START:
        return start_modules(peer, event, update);
    case GOSSIP_PEER_EVENT_TIMER:
        if (peer->running.failed != 0)
            return timer_of_failed(peer, event, update);
        held = readers_take_released(&peer->readers);
        return held != NULL ? serve_released(peer, held, *event, update) : timer(peer, event, update);
    case GOSSIP_PEER_EVENT_MESSAGE:
        return message(peer, event, update);
    case GOSSIP_PEER_EVENT_SYNCED:
        return synced(peer, event, update);
    case GOSSIP_PEER_EVENT_REQUEST:
        return peer_request(peer, event, update);
    case GOSSIP_PEER_EVENT_SETTLED:
        return settled(peer, event, update);
    case GOSSIP_PEER_EVENT_PIECE:
        return piece(peer, event, update);
    case GOSSIP_PEER_EVENT_UPLOADED:
        return to_swarm(peer, GOSSIP_SWARM_EVENT_UPLOADED, event, NULL, update);
    case GOSSIP_PEER_EVENT_RESOLVED:
        return to_member(peer, GOSSIP_MEMBER_EVENT_JOIN, event, update);
    case GOSSIP_PEER_EVENT_CONTACT:
        return to_member(peer, GOSSIP_MEMBER_EVENT_CONTACT, event, update);
    case GOSSIP_PEER_EVENT_MAP_SYNCED:
        retention_forget_map_synced(&peer->retention);
        return to_replication(peer, GOSSIP_REPLICATION_EVENT_MAP_SYNCED, event, NULL, update);
    case GOSSIP_PEER_EVENT_CAPACITY:
        retention_evict_within(&peer->retention, event->size);
        return to_member(peer, GOSSIP_MEMBER_EVENT_CAPACITY, event, update);
    case GOSSIP_PEER_EVENT_FLUSHED:
        return flushed(peer, event, update);
    case GOSSIP_PEER_EVENT_WRITTEN:
        return to_swarm(peer, GOSSIP_SWARM_EVENT_WRITTEN, event, NULL, update);
    case GOSSIP_PEER_EVENT_DAMAGED:
        return damaged(peer, event, update);
    case GOSSIP_PEER_EVENT_LEAVE:
        return leave(peer, event, update);
    case GOSSIP_PEER_EVENT_FAILED:
        return fail(peer, event, update);
    case GOSSIP_PEER_EVENT_BUCKET:
        return bucket_call_result(peer->bucket, event->result);
    }
    return 0;
}

/* A voter may have had the seat for which it spoke a moment ago, or be about to get it, and one of the two
 * nodes has not heard of the change yet. So it does wrong only if it goes on. */
static void blame_sender(const struct gossip_principal *from, int code, struct gossip_update *update)
{
    if (code == REPLICA_E_DENIED && from->role == GOSSIP_ROLE_VOTER)
        gossip_update_blame(update, &from->store, REPLICA_E_STALE,
                            "sent a message that it may not send under the current set of storage nodes");
    else
        gossip_update_blame(update, &from->store, code,
                            code == REPLICA_E_DENIED ? "sent a message that its credential does not allow"
                                                     : "sent an invalid message");
}

/* Shared views act on what all other modules have done in the step, and may give them more to do. */
static int finish_step(struct gossip_peer *peer, const struct gossip_peer_event *event,
                       struct gossip_update *update)
{
    int rv = deliver_all(peer, event, update);
    for (bool is_due = true; rv == 0 && is_due; is_due = shared_has_answers(&peer->shared)) {
        rv = shared_step(&peer->shared);
        if (rv == 0)
            rv = deliver_all(peer, event, update);
    }
    return rv;
}

/* Membership still hears an outdated node, and so notices its upgrade. */
static bool is_from_outdated(const struct gossip_peer *peer, const struct gossip_peer_event *event)
{
    return event->module != GOSSIP_MODULE_MEMBER &&
           gossip_member_outdated_find(peer->member, &event->message.from->store) != NULL;
}

int gossip_peer_step(struct gossip_peer *peer, const struct gossip_peer_event *event,
                     struct gossip_update *update)
{
    int rv = 0;
    assert(update->notes_n == 0);
    retention_begin_step(&peer->retention, event->time.now_ms);
    peer->running.time = event->time;
    peer->running.update = update;
    peer->running.batch = event->batch;
    peer->running.synced = event->synced;
    replica_transaction_begin(&peer->log_transaction, &update->log);
    replica_transaction_begin(&peer->map_transaction, &update->map);
    activity_begin_step(&peer->table);
    gossip_rpc_begin_step(&peer->rpc, event->time.now_ms, update);
    bucket_begin_step(peer->bucket, event->time, update);
    const bool is_refused = event->kind == GOSSIP_PEER_EVENT_MESSAGE && is_from_outdated(peer, event);
    const bool is_message = event->kind == GOSSIP_PEER_EVENT_MESSAGE && !is_refused;
    if (is_message)
        gossip_member_note_message(peer->member, &event->message.from->store, event->time.now_ms);
    const bool is_handled =
        is_refused || (is_message && gossip_rpc_route(&peer->rpc, event->module, &event->message,
                                                      peer->running.failed != 0, &rv));
    if (!is_handled && (peer->running.failed == 0 || peer_failed_takes(peer, event, update)))
        rv = route(peer, event, update);
    if (rv == 0 && is_message)
        quorum_readiness_receive(&peer->readiness, event->module, &event->message, update);
    if (rv == REPLICA_E_MALFORMED || rv == REPLICA_E_DENIED) {
        peer->malformed++;
        if (is_message)
            blame_sender(event->message.from, rv, update);
        rv = 0;
    }
    if (rv == 0)
        rv = finish_step(peer, event, update);
    lock_arbiter_take_answers(&peer->locks);
    peer_nameless_take_answers(peer, update);
    bucket_call_take_answers(peer->bucket);
    planner_tree_take_answers(peer->swarm->planner, update);
    traces_replay_take_answers(peer->swarm->traces, update);
    gossip_rpc_end_step(&peer->rpc);
    gossip_member_call_receivers(peer->member, event->time.now_ms, update);
    if (update->renew && !peer->ended) {
        peer->ended = true;
        gossip_control_end(peer->control, update);
    }
    for (size_t i = 0; peer->running.failed != 0 && i < update->answers_n; i++)
        update->answers[i].durable =
            false; /* no sync will come; and what is answered stands on nothing new */
    replica_transaction_end(&peer->log_transaction);
    replica_transaction_end(&peer->map_transaction);
    if (rv == 0 && update->failed)
        rv = REPLICA_E_NOMEM;
    return rv;
}

int gossip_peer_step_applied(struct gossip_peer *peer, struct gossip_update *update)
{
    retention_usage_trim_buffer(&peer->retention);
    const int rv = retention_orders_run(&peer->retention, update);
    planner_tree_take_answers(peer->swarm->planner, update);
    traces_replay_take_answers(peer->swarm->traces, update);
    return rv == 0 && update->failed ? REPLICA_E_NOMEM : rv;
}
