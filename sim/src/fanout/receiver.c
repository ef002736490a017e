/* The receiving end of a bulk connection. Its thread is charged for each segment, and a piece is present after its last one. The loop
 * gets one PIECE event per run, or one for the part written so far if the run is slow. */
#include "fanout/inside.h"

void receiver_read(struct fan *fan, struct connection *connection)
{
    struct segment *segment;
    while (!connection->writing && (segment = connection->unread) != NULL && segment->arrival_ns != 0) {
        uint64_t read_ns = larger(segment->arrival_ns, larger(connection->receiver.free_ns, fan->now_ns));
        uint64_t done_ns = cpu_receive(fan, connection, segment);
        segment->release_ns = read_ns + connection->pair->latency_ns;
        connection->unread = segment->next;
        if (connection->reported_ns == 0)
            connection->reported_ns = read_ns;
        if (segment->ends_piece) {
            connection->writing = true;
            connection->written = *segment;
            happenings_push(&fan->queue, &(struct happening){.kind = HAPPENING_WRITTEN,
                                                             .at_ns = done_ns,
                                                             .node = connection->to,
                                                             .data = connection});
        }
    }
}

/* Time without any piece counts as a stall once it is longer than taking turns among all sources explains. */
static void count_pause(struct fan *fan, uint32_t node)
{
    struct fan_node *self = &fan->nodes[node];
    double pause_ns = (double)(fan->now_ns - self->arrived_ns);
    double expected_ns = self->down.ns_per_unit * GOSSIP_SWARM_SOURCES_MAX * (double)REPLICA_CHUNK_SIZE;
    if (self->reader.extents == NULL && pause_ns > expected_ns)
        fan->result->nodes[node].stalled_s += (pause_ns - expected_ns) / NS_PER_S;
    self->arrived_ns = fan->progress_ns = fan->now_ns;
}

static void count_chunk(struct fan *fan, const struct connection *connection, uint32_t size, bool known)
{
    const struct store *store = &fan->nodes[connection->to].store;
    struct fanout_node *figures = &fan->result->nodes[connection->to];
    size_t step = smaller(store->present, store->chunks) * FANOUT_STEPS / store->chunks;
    figures->received += size;
    fan->result->nodes[connection->from].sent += size;
    if (known)
        figures->duplicate += size;
    if (fan->result->pairs != NULL)
        fan->result->pairs[connection->from * fan->nodes_n + connection->to] += size;
    for (; step > 0 && figures->progress_s[step] == 0; step--)
        figures->progress_s[step] = (float)((double)fan->now_ns / NS_PER_S);
}

void receiver_report(struct fan *fan, struct connection *connection)
{
    if (connection->unreported.size == 0)
        return;
    connection->unreported.at_ns = connection->reported_ns = fan->now_ns;
    happenings_push(&fan->queue, &connection->unreported);
    connection->unreported.size = 0;
}

/* A piece that failed is an event of its own. */
static void add_to_report(struct fan *fan, struct connection *connection, uint32_t size, int code)
{
    const struct segment *segment = &connection->written;
    if (code != 0)
        receiver_report(fan, connection);
    if (connection->unreported.size == 0)
        connection->unreported = (struct happening){.kind = HAPPENING_PIECE,
                                                    .node = connection->to,
                                                    .from = connection->from,
                                                    .file = segment->file,
                                                    .piece = segment->piece,
                                                    .code = code};
    else
        connection->unreported.following++;
    connection->unreported.size += size;

    const bool is_each_reported =
        is_bucket(fan, connection->from) && !origin_is_quiet(fan, connection->to, segment);
    if (code != 0 || segment->ends_run || is_each_reported ||
        fan->now_ns >= connection->reported_ns + (uint64_t)GOSSIP_RUN_REPORT_MS * NS_PER_MS)
        receiver_report(fan, connection);
    if (segment->ends_run)
        connection->reported_ns = 0;
}

void receiver_written(struct fan *fan, struct connection *connection)
{
    const struct segment *segment = &connection->written;
    struct fan_node *self = &fan->nodes[connection->to];
    uint32_t size = store_piece_size(&fan->contents[segment->file], segment->piece);
    bool known;
    int code;
    if (connection->broken)
        return;
    code = store_take(&self->store, segment->file, segment->piece, &known);
    if (connection->is_buffering && code == 0 && !known)
        buffer_add(fan, connection->to, segment);
    connection->pair->in_flight -= size;
    self->in_flight -= size;
    if (segment->piece.kind == REPLICA_PIECE_CHUNK)
        count_chunk(fan, connection, size, known);
    if (!known)
        count_pause(fan, connection->to);
    add_to_report(fan, connection, size, code);
    if (segment->ends_run && is_bucket(fan, connection->from))
        origin_written(fan, connection->to, segment);
    connection->writing = false;
    receiver_read(fan, connection);
    if (!connection->scheduled)
        wire_resume(fan, connection);
}
