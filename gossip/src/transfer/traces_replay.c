/* Finds the traces that match a start, and orders their chunks ahead of the program.
 *
 * All programs of one environment begin alike, so the first misses cannot tell which one is starting. A start
 * therefore *follows* one trace for as long as that has the program's reads, and then changes to another, or
 * asks a voter for one. The budget bounds what the wrong trace has fetched meanwhile: each chunk that is read
 * earns the credit for further ones, and a chunk that stays unread earns nothing. */
#include "transfer/traces.h"

#include "gossip/budget.h"
#include "gossip/rpc.h"
#include "replica/number.h"
#include "runtime/own_token.h"
#include "transfer/swarm_budget.h"

#include <assert.h>
#include <stdlib.h>

#define ASK_GAP_MAX 64 /* surprises between two questions. The gap doubles up to this. */
/* The budget does not see the neighbours in a block. So a trace may name only so many for each read that it has
 * foreseen. */
#define HORIZON    8
#define DUE_READS  8   /* by which two runs of a program may differ in their order */
#define STEP_READS 128 /* of a trace, that one step visits */

struct order {
    struct replica_link link;
    uint64_t token;
    uint64_t cost;
    uint64_t *total; /* the cost of the orders in its class */
};

/* Following */

static size_t position_after(const struct trace *trace, const struct trace_read *read)
{
    return (size_t)(read - trace->reads) + 1;
}

/* Whether the read is among the next that the replay would order if it had the credit. */
static bool is_due(const struct traces_held *held, const struct trace_read *read)
{
    const size_t position = position_after(held->trace, read);

    return position > held->next && position <= held->next + DUE_READS;
}

/* The followed trace if it has the chunk, and otherwise the newest one that has. NULL: none has. */
static struct traces_held *find_held(struct traces_start *start, const struct trace_chunk *chunk)
{
    if (start->followed != NULL && trace_find(start->followed->trace, chunk) != NULL)
        return start->followed;

    for (size_t i = start->held_n; i > 0; i--)
        if (trace_find(start->held[i - 1].trace, chunk) != NULL)
            return &start->held[i - 1];
    return NULL;
}

bool traces_replay_follow(const struct traces *traces, struct traces_start *start,
                          const struct trace_chunk *chunk, bool is_miss)
{
    struct traces_held *held = find_held(start, chunk);

    if (held == NULL) {
        if (is_miss)
            start->surprises[start->surprises_n++ % TRACE_MISSES_MAX] = *chunk;
        return false;
    }

    const struct trace_read *read = trace_find(held->trace, chunk);
    start->followed = held;
    if (read->is_ordered || !is_miss) {
        held->foreseen_n++;
        return true;
    }

    /* Either the replay lacks credit, as after a wrong trace, or the program has jumped within this one. The replay goes
     * on from here, also if that is backwards. A jump counts as unforeseen, because the trace has the wrong order. */
    const bool was_due = is_due(held, read);
    held->next = position_after(held->trace, read);
    if (was_due)
        swarm_budget_note_foreseen(traces->swarm->budget, &start->volume, &chunk->content, chunk->index);
    return was_due;
}

bool traces_replay_foresees(const struct traces *traces, const struct replica_id *volume,
                            const struct trace_chunk *chunk)
{
    const struct traces_start *start = traces_find_start(traces, volume);

    for (size_t i = 0; start != NULL && i < start->held_n; i++) {
        const struct trace_read *read = trace_find(start->held[i].trace, chunk);
        if (read != NULL && (read->is_ordered || is_due(&start->held[i], read)))
            return true;
    }
    return false;
}

bool traces_replay_has_ordered(const struct traces *traces, const struct replica_id *volume,
                               const struct trace_chunk *chunk)
{
    if (traces == NULL)
        return false;

    const struct traces_start *start = traces_find_start(traces, volume);
    for (size_t i = 0; start != NULL && i < start->held_n; i++) {
        const struct trace_read *read = trace_find(start->held[i].trace, chunk);
        if (read != NULL && read->is_ordered)
            return true;
    }
    return false;
}

bool traces_replay_expects(const struct traces *traces, const struct replica_id *volume,
                           const struct replica_content_id *content)
{
    if (traces == NULL)
        return false;

    const struct traces_start *start = traces_find_start(traces, volume);
    if (start == NULL || start->followed == NULL)
        return false;

    const struct traces_held *held = start->followed;
    const struct trace_read *read = trace_find(held->trace, &(struct trace_chunk){.content = *content});
    return read != NULL && position_after(held->trace, read) <= held->next + HORIZON * held->foreseen_n;
}

/* Asking */

/* Each question goes to another voter, because one that has restarted has no traces. A lost question or
 * answer is made up for by the next. */
static void ask_voter(const struct traces *traces, struct traces_start *start, struct gossip_update *update)
{
    const struct gossip_seats voters = traces_list_voters(traces, &start->volume);
    struct trace_question question = {.volume = start->volume,
                                      .misses_n = replica_min(start->surprises_n, TRACE_MISSES_MAX),
                                      .held_n = start->held_n};

    assert(question.misses_n > 0);

    start->ask_gap = replica_min(2 * start->ask_gap, ASK_GAP_MAX);
    start->ask_at = start->surprises_n + start->ask_gap;
    if (voters.n == 0 || start->held_n == TRACE_HELD_MAX)
        return;

    for (size_t i = 0; i < question.misses_n; i++)
        question.misses[i] = start->surprises[i];
    for (size_t i = 0; i < question.held_n; i++)
        question.held[i] = start->held[i].trace->id;

    const struct replica_id *voter = &voters.stores[(gossip_mix(traces->seed) + start->asks_n++) % voters.n];
    GOSSIP_RPC_SEND(update, voter, GOSSIP_MODULE_SWARM, TRACE_ASK, trace_code_question, &question, false);
}

static bool is_held(const struct traces_start *start, const struct trace *trace)
{
    for (size_t i = 0; i < start->held_n; i++)
        if (start->held[i].trace->id == trace->id)
            return true;
    return false;
}

/* The position in a new trace that follows the program's latest read. */
static size_t find_position(const struct trace *trace, const struct trace *recording)
{
    for (size_t i = recording->n; i > 0; i--) {
        const struct trace_read *read = trace_find(trace, &recording->reads[i - 1].chunk);
        if (read != NULL)
            return position_after(trace, read);
    }
    return 0;
}

int traces_replay_receive(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    struct traces *traces = context;
    struct trace_message answer;
    struct trace *trace;

    if (REPLICA_DECODE(message->payload, message->size, trace_code_message, &answer) != 0)
        return REPLICA_E_MALFORMED;

    struct traces_start *start = traces_find_start(traces, &answer.volume);
    if (start == NULL || start->held_n == TRACE_HELD_MAX ||
        !gossip_rpc_permits(traces->swarm->rpc, message->from, &answer.volume, GOSSIP_RPC_HAS_SEAT))
        return 0;

    const int rv = trace_decode(&answer, traces->seed, &trace);
    if (rv != 0)
        return rv == REPLICA_E_NOMEM ? 0 : rv;

    /* Two questions were on their way at once. */
    if (is_held(start, trace)) {
        trace_destroy(&trace);
        return 0;
    }

    start->followed = &start->held[start->held_n++];
    *start->followed = (struct traces_held){.trace = trace, .next = find_position(trace, start->recording)};
    start->surprises_n = 0;
    start->ask_at = start->ask_gap = 1;
    update->again = true;
    return 0;
}

/* Ordering */

static uint64_t *total_of_class(struct traces *traces, const struct replica_content_id *content)
{
    if (content->length > GOSSIP_SWARM_SMALL_MAX)
        return &traces->large_cost;
    return &traces->small_cost;
}

static uint64_t cost_in_flight(const struct traces *traces)
{
    return traces->small_cost + traces->large_cost;
}

/* The budget is charged only when a chunk arrives, so the orders in flight count against its credit. */
static bool has_credit(struct traces *traces, const struct traces_start *start,
                       const struct replica_content_id *content)
{
    return *total_of_class(traces, content) <
           gossip_budget_credit(traces->swarm->budget, &start->volume, content);
}

static int order_chunk(struct traces *traces, const struct traces_start *start,
                       const struct trace_chunk *chunk)
{
    struct order *order = malloc(sizeof *order);
    if (order == NULL)
        return 0;

    *order = (struct order){
        .token = OWN_TOKEN(OWN_TOKEN_TRACES, ++traces->orders_n),
        .cost = gossip_budget_cost(replica_merkle_chunk_size(chunk->content.length, chunk->index)),
        .total = total_of_class(traces, &chunk->content)};
    *order->total += order->cost;
    replica_list_append(&traces->orders, &order->link);
    return traces->prefetch(traces->swarm->directory.context, start, chunk, order->token);
}

static int order_next(struct traces *traces, struct traces_start *start, uint64_t now_ms,
                      struct gossip_update *update)
{
    struct traces_held *held = start->followed;

    for (size_t n = 0; held->next < held->trace->n; n++, held->next++) {
        struct trace_read *read = &held->trace->reads[held->next];
        const struct replica_piece piece = {REPLICA_PIECE_CHUNK, read->chunk.index};

        if (n == STEP_READS) {
            update->again = true;
            return 0;
        }
        if (traces_replay_has_ordered(traces, &start->volume, &read->chunk) ||
            replica_contents_has(traces->swarm->contents, &read->chunk.content, piece)) {
            read->is_ordered = true;
            continue;
        }

        /* An answer or a read lets the replay go on. To wait for several of them also makes larger batches. */
        if (cost_in_flight(traces) >= TRACES_ORDERED_MAX ||
            !has_credit(traces, start, &read->chunk.content)) {
            gossip_update_wake(update, now_ms + TRACES_POLL_MS);
            return 0;
        }

        read->is_ordered = true;
        const int rv = order_chunk(traces, start, &read->chunk);
        if (rv != 0)
            return rv;
    }
    return 0;
}

int traces_replay_tick(struct traces *traces, struct traces_start *start, uint64_t now_ms,
                       struct gossip_update *update)
{
    if (start->surprises_n >= start->ask_at)
        ask_voter(traces, start, update);

    if (start->followed == NULL || now_ms >= start->read_ms + SWARM_READER_MS)
        return 0;
    return order_next(traces, start, now_ms, update);
}

static void free_order(struct traces *traces, struct order *order)
{
    assert(*order->total >= order->cost);

    *order->total -= order->cost;
    replica_list_remove(&traces->orders, &order->link);
    free(order);
}

/* A chunk that has failed is left to its reader. */
static void settle_order(void *context, struct gossip_answer answer, struct gossip_update *update)
{
    struct traces *traces = context;
    (void)update;

    if (!answer.final)
        return;

    REPLICA_LIST_EACH (struct order, order, &traces->orders, link)
        if (order->token == answer.token) {
            free_order(traces, order);
            return;
        }
}

void traces_replay_take_answers(struct traces *traces, struct gossip_update *update)
{
    if (traces->orders.n > 0)
        own_token_take_answers(update, 0, OWN_TOKEN_TRACES, settle_order, traces);
}

void traces_replay_close(struct traces *traces)
{
    REPLICA_LIST_EACH (struct order, order, &traces->orders, link)
        free_order(traces, order);
}

void traces_replay_check_invariants(const struct traces *traces)
{
    uint64_t cost = 0;

    REPLICA_LIST_EACH (const struct order, order, &traces->orders, link)
        cost += order->cost;

    assert(cost == cost_in_flight(traces));
    assert(cost < TRACES_ORDERED_MAX + REPLICA_CHUNK_SIZE); /* The last order may exceed the limit. */
}
