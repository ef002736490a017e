/* Sends the recording of a start to the voters, if it has enough reads that no trace has foreseen. So a fleet
 * whose traces are good sends nothing. A start that goes on is sent again, and replaces its earlier part. */
#include "transfer/traces.h"

#include "replica/number.h"

#define QUIET_MS        1000 /* without a new read, after which the start may be over */
#define UNFORESEEN_PART 32   /* of the recording; fewer such reads are the usual variation between runs */
#define BULK_CHUNKS_MIN 16
#define PARTS_MAX       3 /* More would let the epochs over a data set displace the traces of programs. */

/* A large file that is read nearly whole is data. The planner's window serves it without a trace, and in the
 * order in which a swarm spreads it best. */
static bool is_bulk(const struct trace *recording, const struct replica_content_id *content)
{
    const uint64_t chunks = replica_merkle_chunks(content->length);

    if (chunks < BULK_CHUNKS_MIN)
        return false;
    return trace_count_chunks(recording, content) >= replica_min(chunks - chunks / 8, TRACE_CHUNKS_MAX);
}

static bool is_worth_sending(const struct traces_start *start)
{
    return start->unforeseen >= replica_max(TRACE_READS_MIN, start->recording->n / UNFORESEEN_PART);
}

static void send_recording(const struct traces *traces, struct traces_start *start,
                           struct gossip_update *update)
{
    const struct trace *recording = start->recording;
    const struct gossip_seats voters = traces_list_voters(traces, &start->volume);

    start->unforeseen = 0;
    struct trace *trace = trace_new(recording->n, traces->seed);
    if (trace == NULL)
        return;

    for (size_t i = 0; i < recording->n; i++)
        if (!is_bulk(recording, &recording->reads[i].chunk.content))
            (void)trace_add(trace, &recording->reads[i].chunk);

    if (trace->n >= TRACE_READS_MIN) {
        struct replica_buffer payload = {0};
        trace_encode(trace, &start->volume, &payload);
        for (size_t i = 0; i < voters.n; i++)
            gossip_update_send(update, &voters.stores[i], GOSSIP_MODULE_SWARM, TRACE_KEEP, &payload, false);
        replica_buffer_close(&payload);
    }
    trace_destroy(&trace);
}

void traces_record_tick(const struct traces *traces, struct traces_start *start, uint64_t now_ms,
                        struct gossip_update *update)
{
    const bool is_full = start->recording->n == TRACE_READS_MAX;

    if (is_worth_sending(start) && (is_full || now_ms >= start->read_ms + QUIET_MS))
        send_recording(traces, start, update);
    if (is_worth_sending(start))
        gossip_update_wake(update, start->read_ms + QUIET_MS);

    /* A long start continues in further traces, each of which a later node finds at its next miss. */
    if (is_full && start->parts_n + 1 < PARTS_MAX) {
        trace_clear(start->recording);
        start->unforeseen = 0;
        start->parts_n++;
    }
}

void traces_record_flush(const struct traces *traces, struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct traces_start, start, &traces->starts, link)
        if (is_worth_sending(start) && traces_are_allowed(traces, &start->volume))
            send_recording(traces, start, update);
}
