/* What is asked of nodes, and what they answer. */
#include "world/inside.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

#define CALL_MS_MAX 600000 /* virtual; a call without an answer after this is a failure of the node */

static const char *const names[] = {"control", "open",    "edit",   "commit",  "reload",   "fetch",
                                    "flush",   "publish", "change", "refresh", "something"};

const char *call_name(enum call_kind kind)
{
    return names[kind];
}

/* Asking */

struct world_call *call_add(struct world *world, enum call_kind kind, size_t node)
{
    struct world_call *call = calloc(1, sizeof *call);
    if (call == NULL)
        abort();
    world->calls =
        world_grow(world->calls, world->calls_n, &world->calls_capacity, sizeof(struct world_call *));
    world->calls[world->calls_n++] = call;
    call->kind = kind;
    call->token = world->calls_n;
    call->node = node;
    call->life = node_at(world, node)->life;
    call->code = WORLD_PENDING;
    call->volume = SIZE_MAX;
    call->started_ms = world->now_ms;
    call->calls_before = world->calls_n - 1;
    replica_buffer_init(&call->answer);
    return call;
}

void call_ask(struct world *world, struct world_call *call, struct gossip_peer_request *request)
{
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_REQUEST, .request = request};
    assert(call->code == WORLD_PENDING); /* asked once */
    request->token = call->token;
    call->fetches = request->kind == GOSSIP_PEER_FETCH;
    oracle_call_started(world, call);
    if (world->nodes[call->node].peer == NULL)
        call->code = WORLD_GONE;
    else
        shell_step(world, call->node, &event);
}

struct world_call *world_call_request(struct world *world, size_t node,
                                      const struct gossip_peer_request *request)
{
    const bool flushes = request->kind == GOSSIP_PEER_BUCKET && request->bucket->kind == GOSSIP_BUCKET_FLUSH;
    struct world_call *call = call_add(world, flushes ? CALL_FLUSH : CALL_OTHER, node);
    struct gossip_peer_request copy = *request;
    if (flushes)
        call->volume = oracle_index(world, &request->volume);
    call_ask(world, call, &copy);
    return call;
}

/* Ending */

void call_answer(struct world *world, size_t node, const struct gossip_answer *answer, const uint8_t *bytes)
{
    struct world_call *call;
    assert(answer->token >= 1);
    assert(answer->token <= world->calls_n);
    call = world->calls[answer->token - 1];
    if (!answer->final || call->is_cancelled) /* The answer may have been waiting for a sync. */
        return;
    if (call->node == node && call->code == WORLD_GONE && node_at(world, node)->failed)
        return; /* what needs no writing is answered even so */
    if (call->node != node || call->code != WORLD_PENDING) {
        world_fail(world, "node %zu answers call %llu (%s) twice", node, (unsigned long long)answer->token,
                   call_name(call->kind));
        return;
    }
    call->code = answer->code;
    if (answer->size > 0)
        replica_buffer_append(&call->answer, bytes, answer->size);
    world_mix(world, answer->token << 8 | (uint64_t)(answer->code & 0xff));
    world_trace(world, "node %zu answers %s %llu: %s", node, call_name(call->kind),
                (unsigned long long)answer->token,
                answer->code == 0 ? "ok" : replica_error_symbol(answer->code));
    if (call->code != 0 && call->draft != 0 && !node_at(world, node)->failed)
        (void)replica_draft_files_remove(node_at(world, node)->disk.contents, call->draft);
    if (call->origin_job != NULL) {
        struct event *next = queue_event_new(EVENT_ORIGIN, world->now_ms, node, call->life, 0);
        next->batch = call->token;
        queue_push(&world->queue, next);
    }
    if (call->hold != NULL)
        range_answered(world, call);
    oracle_call_answered(world, call);
}

void call_gone(struct world *world, size_t node, bool but_fetches)
{
    for (size_t i = world->calls_n; i > 0; i--) {
        struct world_call *call = world->calls[i - 1];
        if (call->node == node && call->code == WORLD_PENDING && !(but_fetches && call->fetches))
            call->code = WORLD_GONE;
    }
}

void world_call_cancel(struct world *world, struct world_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_CANCEL, .token = call->token};
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_REQUEST, .request = &request};
    if (call->code != WORLD_PENDING)
        return;
    world_trace(world, "node %zu: the caller of %s %llu goes", call->node, call_name(call->kind),
                (unsigned long long)call->token);
    call->code = WORLD_GONE;
    call->is_cancelled = true;
    shell_step(world, call->node, &event);
}

uint64_t world_call_token(const struct world_call *call)
{
    return call->token;
}

int world_call_code(const struct world_call *call)
{
    return call->code;
}

const struct replica_buffer *world_call_answer(const struct world_call *call)
{
    return &call->answer;
}

static bool has_ended(void *context)
{
    const struct world_call *call = context;
    return call->code != WORLD_PENDING;
}

int world_call_wait(struct world *world, struct world_call *call)
{
    if (!world_run_until(world, has_ended, call, CALL_MS_MAX))
        world_fail(world, "node %zu never answers call %llu (%s)", call->node,
                   (unsigned long long)call->token, call_name(call->kind));
    return call->code;
}
