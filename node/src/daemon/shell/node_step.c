/* Steps of the peer, and what follows from each: gossip/step.h's opening comment, in code.
 *
 * Every step's update is one batch, and batches are numbered. One is made durable in one of three ways:
 *
 *   - Somebody waits for it (a send or an answer that is marked durable): the syncer is asked at once.
 *   - It wrote something, but nobody waits: it is synced together with the next batch of the first kind, or
 *     when the quiet timer expires. A sync of its own would only delay those that somebody waits for.
 *   - It wrote nothing, and nobody waits: it costs nothing, and counts as durable from the next sync on.
 *
 * Invariant: batches up to node->synced are durable, and nothing that depends on a later one has left. */
#include "daemon/shell/node_internal.h"

#include "daemon/shell/node_conflicts.h"
#include "daemon/shell/node_leaves.h"
#include "daemon/shell/node_orders.h"
#include "gossip/lease.h"
#include "gossip/peer_locks.h"
#include "replica/error.h"
#include "replica/kv_leveldb.h"

#include <assert.h>

/* How long a batch may wait for a sync if nobody waits for it; many then share one. */
#define QUIET_MS 5
/* The same for edits of views. Only an fsync or a commit promises that they survive a power loss, and both request a sync
 * themselves. Constant syncs would slow down a program that creates many files. */
#define QUIET_EDITS_MS 200

static void on_again(void *context)
{
    struct node *node = context;
    assert(node->again_posted);
    node->again_posted = false;
    node_step_timer(node);
}

static void on_wake(void *context)
{
    struct node *node = context;
    node->wake_at_ms = UINT64_MAX;
    node_step_timer(node);
}

/* What leaves: gossip/outbox.h says when */

static void on_send(void *context, const struct gossip_send *send, const uint8_t *payload)
{
    node_wire_send(context, send, payload);
}

static void on_answer(void *context, const struct gossip_answer *answer, const uint8_t *payload)
{
    node_request_answer(context, answer, payload, answer->size);
}

static void on_lost(void *context, const struct gossip_answer *answer)
{
    node_request_lost(context, answer->token, answer->code, answer->final);
}

static void on_quiet(void *context);

int node_step_init(struct node *node)
{
    int rv;
    gossip_update_init(&node->update);
    node->again = (struct node_post){.call = on_again, .context = node};
    gossip_outbox_init(&node->outbox,
                       &(struct gossip_outbox_handler){
                           .context = node, .send = on_send, .answer = on_answer, .lost = on_lost});
    node->wake_at_ms = node->quiet_at_ms = UINT64_MAX;
    rv = node_loop_timer_new(node->loop, on_wake, node, &node->wake);
    return rv != 0 ? rv : node_loop_timer_new(node->loop, on_quiet, node, &node->quiet);
}

void node_step_close(struct node *node)
{
    gossip_outbox_close(&node->outbox);
    node_loop_timer_destroy(&node->wake);
    node_loop_timer_destroy(&node->quiet);
    gossip_update_close(&node->update);
    node_shed_close(node);
}

/* Syncs */

static void request_sync(struct node *node)
{
    assert(node->failed == 0);
    assert(node->batch >= node->requested);
    node->contents_dirty = false;
    node->requested = node->batch;
    node->quiet_at_ms = UINT64_MAX; /* This sync covers the batches for which the timer was armed. */
    node_loop_timer_set(node->quiet, UINT64_MAX);
    node_syncer_request(node->syncer, node->batch);
}

/* A timer that is armed is never postponed: moved with each step, it would never expire under load. */
static void arm_quiet(struct node *node)
{
    uint64_t at_ms;
    if (node->failed != 0 || node->requested > node->synced || node->written <= node->synced)
        return;
    at_ms = node_now_ms() + (node->written_by_peer > node->synced ? QUIET_MS : QUIET_EDITS_MS);
    if (at_ms >= node->quiet_at_ms)
        return;
    node->quiet_at_ms = at_ms;
    node_loop_timer_set(node->quiet, at_ms);
}

/* It gets an empty batch of its own: the last one may be durable already. */
void node_step_contents_filled(struct node *node)
{
    assert(node_loop_is_here(node->loop));
    if (node->failed != 0 || node->ending)
        return;
    if (node->stepping) { /* called from within a step, which ends with a sync */
        node->contents_dirty = true;
        return;
    }
    node->batch++;
    request_sync(node);
}

void node_step_on_synced(void *context, uint64_t batch, int code)
{
    struct node *node = context;
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_SYNCED};
    if (node->ending)
        return;
    assert(batch <= node->requested);
    assert(batch >= node->synced || code != 0);
    if (node->failed == 0 && batch > node->synced)
        node->synced = batch;
    if (code != 0)
        node_step_fail(node, "sync", code);
    if (node->failed != 0)
        return;
    node->syncs++;
    gossip_outbox_synced(&node->outbox, node->synced);
    node_step(node, &event);
    arm_quiet(node);
}

static void on_quiet(void *context)
{
    struct node *node = context;
    node->quiet_at_ms = UINT64_MAX;
    if (node->failed == 0 && node->requested <= node->synced && node->written > node->synced)
        request_sync(node); /* else the end of the sync that is under way arms it again */
}

/* Between steps. */
static void tell_failed(struct node *node)
{
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_FAILED, .code = node->failed};
    assert(node->failed != 0 && !node->stepping);
    node_step(node, &event);
    node_request_fail_all(node);
}

void node_step_fail(struct node *node, const char *what, int code)
{
    assert(code != 0);
    if (node->failed != 0)
        return;
    node->failed = code;
    if (node->stepping)
        node_shed_note_lost(node, &node->update);
    node_log(NODE_LOG_ERROR, "store_failed", "what=%s error=%s data=\"%s\" text=\"%s\"", what,
             replica_error_symbol(code), node->config->data,
             code == REPLICA_E_NOSPACE
                 ? "the node acknowledges no writes until disk space is freed and the store is reopened"
                 : "the node no longer acknowledges writes; repair the disk and restart the node");
    gossip_outbox_synced(&node->outbox, node->synced);
    gossip_outbox_fail(&node->outbox);
    if (!node->stepping)
        tell_failed(node);
}

/* Carrying out */

static int apply(struct node *node)
{
    struct gossip_update *update = &node->update;
    int rv = 0;
    assert(node->failed == 0);
    NODE_SERVICES_EACH (node, before_write)
        service->hooks->before_write(self, &update->log);
    if (update->log.count > 0 ||
        node->stopping) /* A restart repeats the checks, so they need no write of their own. */
        replica_view_unseen_save(&node->unseen, &update->log);
    if (update->log.failed || update->map.failed) /* Its first write may have failed, so it can look empty. */
        return REPLICA_E_NOMEM;
    if (update->log.count > 0)
        rv = replica_kv_write(node->store->log, &update->log);
    if (rv == 0 && update->map.count > 0)
        rv = replica_kv_write(node->store->map, &update->map);
    return rv;
}

static void delete_contents(struct node *node)
{
    const int rv = gossip_peer_step_applied(node->peer, &node->update);
    if (rv == REPLICA_E_NOSPACE)
        node_step_fail(node, "write", rv);
    else if (rv != 0 && !node_store_map_is_damaged(node->store))
        node_step_stop(node, rv);
}

static void carry_out_orders(struct node *node)
{
    struct gossip_update *update = &node->update;
    assert(node->stepping);
    for (size_t i = 0; i < update->uploads_n; i++)
        node_uploads_begin(node, &update->uploads[i]);
    for (size_t i = 0; i < update->settles_n; i++)
        node_settle(node, &update->settles[i]);
    node_orders_take(node);
    node_leaves_carry_out(node);
    if (update->map_sync)
        node_map_sync(node);
}

void node_step_soon(void *context)
{
    struct node *node = context;
    if (node->again_posted || node->ending)
        return;
    node->again_posted = true;
    node_loop_post(node->loop, &node->again);
}

static void schedule(struct node *node)
{
    struct gossip_update *update = &node->update;
    if (update->wake_ms < node->wake_at_ms) {
        node->wake_at_ms = update->wake_ms;
        node_loop_timer_set(node->wake, node->wake_at_ms);
    }
    if (update->again)
        node_step_soon(node);
}

static void carry_out(struct node *node, bool is_edit)
{
    const uint64_t dropped = node->outbox.dropped;
    bool durable;
    int rv = node->failed != 0 ? 0 : apply(node);
    node->batch++;
    if (node->update.log.count > 0)
        node->written = node->batch;
    if (node->update.log.count > 0 && !is_edit)
        node->written_by_peer = node->batch;
    if (rv != 0)
        node_step_fail(node, "write", rv);
    if (node->failed == 0)
        delete_contents(node);
    if (node->failed == 0)
        replica_view_draft_lost_names(&node->update.log, &node->lost_names);
    if (node->failed == 0)
        node_conflicts_note(node, &node->update.map);
    if (!node->ending)
        NODE_SERVICES_EACH (node, after_write)
            service->hooks->after_write(self, node->failed == 0 ? &node->update.log : NULL);
    node_differences_permit(node->differences, &node->update);
    durable = gossip_outbox_take(&node->outbox, &node->update, node->batch, node->synced);
    if (dropped == 0 && node->outbox.dropped > 0)
        node_log(NODE_LOG_WARNING, "sends_dropped", "reason=\"more than %zu bytes wait for the disk\"",
                 GOSSIP_OUTBOX_BYTES_MAX);
    gossip_lease_deliver(gossip_peer_leases(node->peer));
    gossip_lock_deliver(gossip_peer_locks(node->peer));
    carry_out_orders(node);
    node_checksums_poll(node);
    if (node->failed == 0 && (durable || node->update.sync || node->contents_dirty))
        request_sync(node);
    else
        arm_quiet(node);
    schedule(node);
}

void node_step_apply(struct node *node, struct gossip_update *update)
{
    int rv;
    assert(!node->stepping);
    if (node->failed != 0 || node->fatal != 0 || node->ending || node->reopens)
        return;
    rv = replica_kv_write(node->store->log, &update->log);
    if (rv != 0) {
        node_step_fail(node, "write", rv);
        return;
    }
    node->written = ++node->batch;
    gossip_outbox_take(&node->outbox, update, node->batch, node->synced);
    request_sync(node);
}

void node_step_stop(struct node *node, int code)
{
    bool log_damaged = code == REPLICA_E_CORRUPT && replica_kv_leveldb_is_damaged(node->store->log);
    assert(code != 0);
    node->fatal = code;
    node_log(NODE_LOG_ERROR, "stopped", "error=%s text=\"%s%s%s\"", replica_error_symbol(code),
             log_damaged ? node->config->data : "", log_damaged ? "/log: " : "", replica_error_text(code));
    node_loop_stop(node->loop);
}

/* The map was found damaged, by this step or by whoever read since the last: the node is made anew on the
 * same store, whose map is then rebuilt from the log. */
static bool rebuilds_map(struct node *node)
{
    if (!node_store_map_is_damaged(node->store))
        return false;
    if (!node->reopens && !node->stopping)
        node_log(NODE_LOG_ERROR, "map_damaged",
                 "data=\"%s\" text=\"the metadata is moved away, and rebuilt from the log\"",
                 node->config->data);
    node->reopens = true;
    node_loop_stop(node->loop);
    return true;
}

/* Others remember more of this store than it has, so its word counts no more: it goes on as another one. */
static bool renews_identity(struct node *node)
{
    int rv;
    if (!node->update.renew || node->reopens || node->stopping || node->failed != 0)
        return false;
    node_log(NODE_LOG_ERROR, "identity_renewed",
             "data=\"%s\" text=\"this store has lost changes that it had confirmed to peers (an old copy of "
             "the directory, a disk that loses synced writes, or a second node with a copy of it), so it "
             "accepts no commits; it continues under a new identity, with its file data and uncommitted "
             "changes, and other storage nodes replace it\"",
             node->config->data);
    rv = node_store_renew(node->store);
    if (rv != 0) {
        node_step_stop(node, rv);
        return true;
    }
    node->reopens = true;
    node_loop_stop(node->loop);
    return true;
}

void node_step_report_reads(struct node *node)
{
    if (node->peer != NULL)
        NODE_SERVICES_EACH (node, report_reads)
            service->hooks->report_reads(self, node->peer);
}

static struct gossip_time read_clocks(void)
{
    struct timespec wall;

    clock_gettime(CLOCK_REALTIME, &wall);
    return (struct gossip_time){.now_ms = node_now_ms(),
                                .wall_ms = (uint64_t)wall.tv_sec * 1000 + (uint64_t)wall.tv_nsec / 1000000,
                                .wall_fraction_ns = (uint32_t)(wall.tv_nsec % 1000000)};
}

void node_step(struct node *node, struct gossip_peer_event *event)
{
    bool was_failed = node->failed != 0;
    int rv;
    assert(node_loop_is_here(node->loop));
    if (node->fatal != 0 || node->ending || node->reopens)
        return;
    assert(!node->stepping);
    node_step_report_reads(node);
    node->stepping = true;
    event->time = read_clocks();
    event->batch = node->batch + 1;
    event->synced = node->synced;
    gossip_update_clear(&node->update);
    rv = gossip_peer_step(node->peer, event, &node->update);
    NODE_SERVICES_EACH (node, stepped)
        rv = service->hooks->stepped(self, rv);
    if (rv == REPLICA_E_NOSPACE) /* a module's own write */
        node_step_fail(node, "write", rv);
    else if (rv != 0 && !node_store_map_is_damaged(node->store))
        node_step_stop(node, rv);
    else if (rv == 0)
        carry_out(node,
                  event->kind == GOSSIP_PEER_EVENT_REQUEST && event->request->kind == GOSSIP_PEER_VIEW_EDIT);
    node->stepping = false;
    node_blame(node);
    if (node->fatal != 0 || rebuilds_map(node) || renews_identity(node))
        return;
    if (node->failed != 0 && !was_failed)
        tell_failed(node);
    node_notice_cluster(node);
    node_standing_announce(node, false);
    node_space_watch(node);
}

void node_step_timer(struct node *node)
{
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_TIMER};
    node_step(node, &event);
}
