/* The rounds of a purge, as the node's API drives them. Each phase waits for one call, or for the barrier.
 *
 *   COMMITTING ─▶ APPLYING ─▶ BARRIER ─▶ SEARCHING ─▶ ENDED, if nothing is left
 *        ▲───────────────────────────────────┘
 *
 * A failed call, a timeout at the barrier and a restart of the node interrupt the command. */
#include "sim/purge.h"

#include "gossip/purge.h"
#include "oracle/promises.h"
#include "replica/error.h"
#include "replica/purge_plan.h"
#include "world/inside.h"

#include <stdlib.h>

#define POLL_MS    20
#define PAUSE_MS   500 /* between surveys */
#define BARRIER_MS 30000

struct world_purge {
    struct world_purge *next;
    size_t node;
    uint64_t life;
    struct replica_id volume, view; /* The command opens the view after its first commit. */
    struct replica_purge_plan *plan;
    enum { PURGE_COMMITTING, PURGE_APPLYING, PURGE_BARRIER, PURGE_SEARCHING, PURGE_ENDED } phase;
    unsigned rounds;
    const struct world_call *first, *call;
    struct gossip_survey *survey;
    uint64_t poll_ms, until_ms;
    bool is_complete;
};

static void plan_poll(struct world *world, struct world_purge *purge, uint64_t ms)
{
    purge->poll_ms = world->now_ms + ms;
    queue_push(&world->queue, queue_event_new(EVENT_PURGE, purge->poll_ms, purge->node, purge->life, 0));
}

struct world_purge *world_purge_command_start(struct world *world, size_t node, const struct replica_id *view,
                                              const char *path)
{
    const struct replica_view *found = world_view_find(world, node, view);
    struct world_purge *purge = calloc(1, sizeof *purge);
    if (purge == NULL)
        abort();
    *purge = (struct world_purge){.next = world->purges, .node = node, .life = node_at(world, node)->life};
    world->purges = purge;
    if (found != NULL)
        purge->volume = replica_view_info(found)->options.volume;
    purge->first = purge->call = purge_begin(world, node, view, path, &purge->plan);
    if (purge->call == NULL)
        purge->phase = PURGE_ENDED;
    else
        plan_poll(world, purge, POLL_MS);
    return purge;
}

static void end_command(struct world *world, struct world_purge *purge, bool is_complete)
{
    world_trace(world, "node %zu: a purge %s", purge->node, is_complete ? "is complete" : "is interrupted");
    purge->phase = PURGE_ENDED;
    purge->is_complete = is_complete;
    gossip_survey_destroy(&purge->survey);
    if (is_complete)
        oracle_purge_completed(world, purge->node, &purge->volume, purge->first);
    if (!replica_id_is_zero(&purge->view))
        (void)world_call_request(
            world, purge->node,
            &(struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_CLOSE, .view = purge->view});
}

static void reload_view(struct world *world, struct world_purge *purge)
{
    purge->call = replica_id_is_zero(&purge->view)
                      ? world_view_open_start(world, purge->node, &purge->volume)
                      : world_view_reload_start(world, purge->node, &purge->view);
}

/* Returns the time until the next poll. */
static uint64_t poll_barrier(struct world *world, struct world_purge *purge)
{
    const struct replica_id id = gossip_rpc_id(world->now_ms << 20 | purge->first->token);
    const int rv =
        gossip_purge_poll_barrier(world_peer(world, purge->node), &purge->volume, &id, &purge->survey);
    if (rv == 0) {
        oracle_purge_passed_barrier(world, purge->node);
        purge->phase = PURGE_SEARCHING;
        reload_view(world, purge);
    } else if (rv != REPLICA_E_AGAIN && (rv != REPLICA_E_BUSY || world->now_ms >= purge->until_ms)) {
        end_command(world, purge, false);
    }
    return rv == REPLICA_E_BUSY ? PAUSE_MS : POLL_MS;
}

static void search_again(struct world *world, struct world_purge *purge)
{
    struct replica_view *view = world_view_find(world, purge->node, &purge->view);
    struct world_call *call = NULL;
    const struct replica_volume *replica = gossip_peer_volume(world_peer(world, purge->node), &purge->volume);
    int rv = view == NULL || replica == NULL ? REPLICA_E_NOTFOUND
                                             : replica_purge_plan_add_erased(purge->plan, replica);
    if (rv == 0)
        rv = replica_purge_plan_repeat(purge->plan, view);
    if (rv == 0)
        rv = purge_commit(world, purge->node, view, purge->plan, &call);
    purge->call = call;
    if (call != NULL) {
        call->purges_only_data = purge->rounds > 0;
        oracle_mark(world, WORLD_MARK_PURGE_REPEATED);
    }
    purge->phase = PURGE_COMMITTING;
    if (call == NULL || ++purge->rounds == REPLICA_PURGE_ROUNDS_MAX)
        end_command(world, purge, rv == 0 && call == NULL);
}

static void continue_command(struct world *world, struct world_purge *purge)
{
    const int code = purge->call->code;
    const bool repeats = purge->phase == PURGE_COMMITTING && purge->rounds > 0 &&
                         (code == REPLICA_E_CONFLICT || code == REPLICA_E_EXPIRED);
    uint64_t pause_ms = POLL_MS;
    if (code == WORLD_PENDING) {
        plan_poll(world, purge, pause_ms);
        return;
    }
    if (code != 0 && !repeats) {
        end_command(world, purge, false);
    } else if (purge->phase == PURGE_COMMITTING) {
        purge->phase = PURGE_APPLYING;
        reload_view(world, purge);
    } else if (purge->phase == PURGE_APPLYING) {
        if (replica_id_is_zero(&purge->view))
            purge->view = world_view_opened(purge->call);
        purge->phase = PURGE_BARRIER;
        purge->until_ms = world->now_ms + BARRIER_MS;
    } else if (purge->phase == PURGE_BARRIER) {
        pause_ms = poll_barrier(world, purge);
    } else {
        search_again(world, purge);
    }
    if (purge->phase != PURGE_ENDED)
        plan_poll(world, purge, pause_ms);
}

static bool is_running(const struct world *world, const struct world_purge *purge)
{
    return purge->phase != PURGE_ENDED && world_node_is_up(world, purge->node) &&
           purge->life == node_at(world, purge->node)->life;
}

void purge_command_event(struct world *world, const struct event *event)
{
    for (struct world_purge *purge = world->purges; purge != NULL; purge = purge->next)
        if (purge->node == event->node && is_running(world, purge) && world->now_ms >= purge->poll_ms)
            continue_command(world, purge);
}

bool purge_command_is_running(const struct world *world, size_t node)
{
    for (const struct world_purge *purge = world->purges; purge != NULL; purge = purge->next)
        if (purge->node == node && is_running(world, purge))
            return true;
    return false;
}

bool world_purge_command_wait(struct world *world, const struct world_purge *purge)
{
    while (is_running(world, purge) && !world->failed)
        world_run_for(world, POLL_MS);
    return purge->is_complete;
}

void purge_command_close(struct world *world)
{
    while (world->purges != NULL) {
        struct world_purge *purge = world->purges;
        world->purges = purge->next;
        gossip_survey_destroy(&purge->survey);
        replica_purge_plan_destroy(&purge->plan);
        free(purge);
    }
}
