/* The sending end of the bulk channel. Uploads wait by peer, and each of the peer's connections takes one at a time.
 * The connection's thread reads and encrypts segments while the socket has room. An upload ends when its last byte is
 * in the socket, where no CANCEL can reach it. */
#include "fanout/inside.h"

#include "replica/error.h"

#include <assert.h>

#define HANDSHAKE_ROUND_TRIPS 3     /* The ticket, TCP's handshake, and the opening. */
#define INITIAL_WINDOW        14600 /* Ten packets (RFC 6928). */

static void end_upload(struct fan *fan, const struct pair *pair, struct run *run, uint64_t at_ns, int code)
{
    happenings_push(&fan->queue, &(struct happening){.kind = HAPPENING_UPLOADED,
                                                     .at_ns = at_ns,
                                                     .node = pair->from,
                                                     .from = pair->to,
                                                     .file = run->file,
                                                     .piece = run->piece,
                                                     .following = run->following,
                                                     .size = run->size,
                                                     .code = code});
    free(run);
}

static struct run *take_waiting(struct pair *pair)
{
    struct run *run = pair->waiting;
    if (run != NULL)
        pair->waiting = run->next;
    return run;
}

static struct segment *append_segment(struct fan *fan, struct connection *connection)
{
    struct segment *segment = fan->spare_segments;
    if (segment != NULL)
        fan->spare_segments = segment->next;
    else
        segment = fanout_run_calloc(1, sizeof *segment);
    if (connection->first == NULL)
        connection->first = segment;
    else
        connection->last->next = segment;
    connection->last = segment;
    if (connection->unread == NULL)
        connection->unread = segment;
    if (connection->unsent == NULL)
        connection->unsent = segment;
    return segment;
}

static void cut_segment(struct fan *fan, struct connection *connection)
{
    struct run *run = connection->run;
    struct replica_piece piece = {.kind = run->piece.kind, .index = run->piece.index + run->pieces_cut};
    uint32_t rest = travelling(fan, piece, store_piece_size(&fan->contents[run->file], piece)) - run->offset;
    uint32_t size =
        (uint32_t)smaller(rest, smaller(connection->pair->segment_size, connection->congestion_window));
    struct segment *segment = append_segment(fan, connection);
    *segment = (struct segment){.file = run->file,
                                .piece = piece,
                                .size = size,
                                .ends_piece = size == rest,
                                .ends_run = size == rest && run->pieces_cut == run->following};
    segment->ready_ns = cpu_send(fan, connection, segment);
    connection->unsent_bytes += size;
    run->offset = segment->ends_piece ? 0 : run->offset + size;
    run->pieces_cut += segment->ends_piece;
}

void sender_fill(struct fan *fan, struct connection *connection, uint64_t at_ns)
{
    while (connection->unsent_bytes <= fan->options->socket) {
        if (connection->run == NULL)
            connection->run = take_waiting(connection->pair);
        if (connection->run == NULL)
            return;
        if (connection->run->pieces_cut <= connection->run->following) {
            cut_segment(fan, connection);
        } else {
            end_upload(fan, connection->pair, connection->run, larger(at_ns, connection->sender.free_ns), 0);
            connection->run = NULL;
        }
    }
}

static void open_connection(struct fan *fan, struct pair *pair)
{
    struct connection *connection = fanout_run_calloc(1, sizeof *connection);
    *connection = (struct connection){.next_of_pair = pair->connections,
                                      .pair = pair,
                                      .from = pair->from,
                                      .to = pair->to,
                                      .congestion_window = INITIAL_WINDOW};
    pair->connections = connection;
    pair->connections_n++;
    pair->opening = true;
    fan->nodes[pair->from].outbound_n++;
    fan->nodes[pair->to].inbound_n++;
    happenings_push(&fan->queue,
                    &(struct happening){.kind = HAPPENING_OPENED,
                                        .at_ns = fan->now_ns + pair->latency_ns * 2 * HANDSHAKE_ROUND_TRIPS,
                                        .node = pair->from,
                                        .data = connection});
}

static void open_if_needed(struct fan *fan, struct pair *pair)
{
    if (pair->waiting != NULL && !pair->opening && !is_bucket(fan, pair->from) &&
        pairs_may_connect(fan, pair))
        open_connection(fan, pair);
}

void sender_opened(struct fan *fan, struct connection *connection)
{
    if (connection->broken)
        return;
    connection->open = true;
    connection->pair->opening = false;
    sender_fill(fan, connection, fan->now_ns);
    wire_resume(fan, connection);
    open_if_needed(fan, connection->pair);
}

/* The connection that has been idle longest takes the upload. */
static void assign_waiting(struct fan *fan, struct pair *pair)
{
    struct connection *idle = NULL;
    for (struct connection *other = pair->connections; other != NULL; other = other->next_of_pair)
        if (other->open && other->run == NULL &&
            (idle == NULL || other->sender.free_ns < idle->sender.free_ns))
            idle = other;
    if (idle != NULL) {
        sender_fill(fan, idle, fan->now_ns);
        wire_resume(fan, idle);
    } else if (is_bucket(fan, pair->from)) {
        open_connection(fan, pair);
    }
    open_if_needed(fan, pair);
}

static struct run *make_run(const struct gossip_upload *upload)
{
    struct run *run = fanout_run_calloc(1, sizeof *run);
    struct replica_piece piece = upload->piece;
    assert(upload->following < GOSSIP_RUN_MAX);
    *run = (struct run){
        .file = store_file_number(&upload->content), .piece = piece, .following = upload->following};
    for (uint32_t i = 0; i <= upload->following; i++, piece.index++)
        run->size += store_piece_size(&upload->content, piece);
    return run;
}

void sender_upload(struct fan *fan, uint32_t from, uint32_t to, const struct gossip_upload *upload)
{
    struct pair *pair = pairs_obtain(fan, from, to);
    struct run *run = make_run(upload);
    struct fanout_node *figures = &fan->result->nodes[to];
    /* Only a bucket sends several pages of ids at once. */
    assert(upload->following == 0 || upload->piece.kind == REPLICA_PIECE_CHUNK || is_bucket(fan, from));
    if (fan->nodes[to].dead) {
        end_upload(fan, pair, run, fan->now_ns, REPLICA_E_UNAVAILABLE);
        return;
    }
    pair->in_flight += run->size;
    fan->nodes[to].in_flight += run->size;
    figures->in_flight_max = larger(figures->in_flight_max, fan->nodes[to].in_flight);
    if (pair->waiting == NULL)
        pair->waiting = run;
    else
        pair->waiting_last->next = run;
    pair->waiting_last = run;
    assign_waiting(fan, pair);
}

void sender_fail_uploads(struct fan *fan, struct pair *pair)
{
    struct run *run;
    for (struct connection *connection = pair->connections; connection != NULL;
         connection = connection->next_of_pair) {
        if (connection->run != NULL)
            end_upload(fan, pair, connection->run, fan->now_ns, REPLICA_E_UNAVAILABLE);
        connection->run = NULL;
    }
    while ((run = take_waiting(pair)) != NULL)
        end_upload(fan, pair, run, fan->now_ns, REPLICA_E_UNAVAILABLE);
}
