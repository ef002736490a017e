#include "transfer/traces.h"

#include "gossip/rpc.h"

#include <assert.h>
#include <stdlib.h>

bool traces_are_allowed(const struct traces *traces, const struct replica_id *volume)
{
    const struct gossip_volume *entry = gossip_control_volume(traces->swarm->control, volume);

    return entry != NULL && (entry->safeguards & GOSSIP_SAFEGUARD_AUDIT) == 0;
}

struct gossip_seats traces_list_voters(const struct traces *traces, const struct replica_id *volume)
{
    const struct gossip_swarm *swarm = traces->swarm;
    const struct gossip_volume *entry = gossip_control_volume(swarm->control, volume);
    struct gossip_seats voters = {.n = 0};

    for (size_t i = 0; entry != NULL && i < entry->configuration.voters_n; i++) {
        const struct replica_id *store = &entry->configuration.voters[i];
        struct gossip_member_record record;

        if (gossip_member_find(swarm->member, store, &record) &&
            gossip_rpc_is_responsive(swarm->rpc, store) && (record.features & GOSSIP_FEATURE_TRACES) != 0)
            voters.stores[voters.n++] = *store;
    }
    return voters;
}

/* Starts */

struct traces_start *traces_find_start(const struct traces *traces, const struct replica_id *volume)
{
    REPLICA_LIST_EACH (struct traces_start, start, &traces->starts, link)
        if (replica_id_equal(&start->volume, volume))
            return start;
    return NULL;
}

/* Its orders run out by themselves. */
static void end_start(struct traces *traces, struct traces_start *start)
{
    for (size_t i = 0; i < start->held_n; i++)
        trace_destroy(&start->held[i].trace);
    trace_destroy(&start->recording);

    replica_list_remove(&traces->starts, &start->link);
    free(start);
}

/* NULL: there is no memory. */
static struct traces_start *begin_start(struct traces *traces, const struct replica_id *volume)
{
    if (traces->starts.n == TRACES_STARTS_MAX)
        end_start(traces, REPLICA_ITEM(traces->starts.first, struct traces_start, link));

    struct traces_start *start = malloc(sizeof *start);
    if (start == NULL)
        return NULL;

    *start = (struct traces_start){
        .volume = *volume, .recording = trace_new(TRACE_READS_MAX, traces->seed), .ask_at = 1, .ask_gap = 1};
    if (start->recording == NULL) {
        free(start);
        return NULL;
    }
    replica_list_append(&traces->starts, &start->link);
    return start;
}

/* Returns whether the read is new to the start. */
static bool note_chunk(const struct traces *traces, struct traces_start *start,
                       const struct trace_chunk *chunk, bool is_miss)
{
    const int rv = trace_add(start->recording, chunk);

    /* A full recording cannot tell a first read from a repeated one. Its start lasts for as long as there
     * are misses. */
    if (rv == REPLICA_E_EXISTS || (rv != 0 && !is_miss))
        return false;

    const bool is_foreseen = traces_replay_follow(traces, start, chunk, is_miss);
    if (rv == 0 && !is_foreseen)
        start->unforeseen++;
    return true;
}

/* The kernel may serve a cached file without a read, so the open of a small one stands for it. */
static bool shows_chunks(const struct traces *traces, const struct gossip_cache_read *read)
{
    if (!read->is_open)
        return true;
    return read->content.length <= REPLICA_CHUNK_SIZE &&
           replica_contents_state(traces->swarm->contents, &read->content) >= REPLICA_CONTENTS_FILLED;
}

void traces_note_read(struct traces *traces, const struct gossip_cache_read *read, uint64_t now_ms)
{
    const struct gossip_rpc *rpc = traces->swarm->rpc;

    if (replica_id_is_zero(&read->volume) || read->content.length > REPLICA_CONTENT_SIZE_MAX)
        return;

    struct traces_start *start = traces_find_start(traces, &read->volume);
    if (start == NULL && read->is_miss && traces_are_allowed(traces, &read->volume))
        start = begin_start(traces, &read->volume);
    if (start == NULL || !shows_chunks(traces, read))
        return;

    /* A descriptor counts as one read of its whole file, which may be huge. */
    const uint32_t first = (uint32_t)(read->offset / REPLICA_CHUNK_SIZE);
    const uint32_t end = replica_merkle_chunks(read->offset + read->n);
    bool is_new = false;
    for (uint32_t index = first; index < end && index - first < TRACE_CHUNKS_MAX; index++)
        is_new |= note_chunk(traces, start, &(struct trace_chunk){read->content, index}, read->is_miss);
    if (!is_new)
        return;

    const bool was_idle = now_ms > start->read_ms + TRACES_POLL_MS;
    start->view = read->view;
    start->read_ms = now_ms;
    replica_list_remove(&traces->starts, &start->link);
    replica_list_append(&traces->starts, &start->link);

    if ((read->is_miss || was_idle) && rpc->wake != NULL)
        rpc->wake(rpc->wake_context);
}

/* The module */

int traces_tick(struct traces *traces, uint64_t now_ms, struct gossip_update *update)
{
    traces_voter_tick(traces, update);

    REPLICA_LIST_EACH (struct traces_start, start, &traces->starts, link) {
        if (now_ms >= start->read_ms + TRACES_PAUSE_MS || !traces_are_allowed(traces, &start->volume)) {
            end_start(traces, start);
            continue;
        }
        gossip_update_wake(update, start->read_ms + TRACES_PAUSE_MS);

        traces_record_tick(traces, start, now_ms, update);
        const int rv = traces_replay_tick(traces, start, now_ms, update);
        if (rv != 0)
            return rv;
    }
    return 0;
}

int traces_attach(const struct traces *wiring)
{
    static const struct gossip_rpc_handler HANDLERS[] = {
        {GOSSIP_MODULE_SWARM, TRACE_ASK, .receive = traces_voter_receive_question},
        {GOSSIP_MODULE_SWARM, TRACE_ANSWER, .receive = traces_replay_receive, .needs_voter = true},
        {GOSSIP_MODULE_SWARM, TRACE_KEEP, .receive = traces_voter_receive_trace},
        {0},
    };
    struct traces *traces = malloc(sizeof *traces);
    if (traces == NULL)
        return REPLICA_E_NOMEM;

    *traces = *wiring;
    traces->swarm->traces = traces;
    gossip_rpc_serve(traces->swarm->rpc, HANDLERS, traces);
    return 0;
}

void traces_destroy(struct traces **traces)
{
    if (*traces == NULL)
        return;

    REPLICA_LIST_EACH (struct traces_start, start, &(*traces)->starts, link)
        end_start(*traces, start);
    traces_replay_close(*traces);
    traces_voter_close(*traces);
    free(*traces);
    *traces = NULL;
}

void traces_check_invariants(const struct traces *traces)
{
    assert(traces->starts.n <= TRACES_STARTS_MAX);
    assert(traces->unchecked.n <= TRACES_UNCHECKED_MAX);
    assert(traces->kept.n <= TRACES_KEPT_MAX);

    REPLICA_LIST_EACH (const struct traces_start, start, &traces->starts, link) {
        assert(start->unforeseen <= start->recording->n);
        assert((start->followed == NULL) == (start->held_n == 0));
        for (size_t i = 0; i < start->held_n; i++)
            assert(start->held[i].next <= start->held[i].trace->n);
    }
    traces_replay_check_invariants(traces);
}
