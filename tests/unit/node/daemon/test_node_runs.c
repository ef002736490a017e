/* Runs of chunks between the shells of two nodes, from the order to the events. Both shells share one loop; the transports
 * and stores are real, and the peers' steps are recorded. */
/* Labels: slow threaded long */
#include "contents_fixture.h"
#include "transport_fixture.h"

#include "backends/transport/bulk.h"
#include "backends/transport/link.h"
#include "daemon/shell/node_pieces.h"
#include "platform/process/bucket.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#define CHUNKS     24
#define EVENTS_MAX 128
#define NO_CHUNK   UINT32_MAX

struct shell {
    struct node node; /* first */
    struct node_store store;
    struct fixture *disk;
    struct end end;
    struct node_config config;
    struct gossip_peer_event events[EVENTS_MAX];
    size_t events_n;
};

static struct shell source, target;
static struct node_loop *loop;
static uint8_t *data;
static struct replica_content_id content;
static unsigned fetches;
static bool can_fetch;
static atomic_bool is_held;  /* The target does not return from write_when_released. */
static atomic_uint pieces_n; /* Calls of write_when_released. */

void __wrap_node_step(struct node *node, struct gossip_peer_event *event);
const char *__wrap_node_wire_endpoint(const struct node *node, const struct replica_id *store);
bool __wrap_node_derived_fetch(struct node *node, const struct gossip_upload *order,
                               void (*done)(void *context, int code), void *context);

void __wrap_node_step(struct node *node, struct gossip_peer_event *event)
{
    struct shell *shell = (struct shell *)node;
    assert_in_range(shell->events_n, 0, EVENTS_MAX - 1);
    shell->events[shell->events_n++] = *event;
}

const char *__wrap_node_wire_endpoint(const struct node *node, const struct replica_id *store)
{
    (void)node, (void)store;
    return target.end.listen;
}

bool __wrap_node_derived_fetch(struct node *node, const struct gossip_upload *order,
                               void (*done)(void *context, int code), void *context)
{
    if (!can_fetch)
        return false;
    fetches++;
    done(context, transfer(source.disk->source, node->store->contents, &content, order->piece));
    return true;
}

static void on_frame(void *context, enum node_channel channel, const struct gossip_principal *from,
                     const uint8_t *bytes, size_t n)
{
    assert_int_equal(channel, DATA);
    node_arrivals_on_frame(context, from, bytes, n);
}

static void prepare_shell(struct shell *shell)
{
    void *disk;
    memset(shell, 0, sizeof *shell);
    setup_files(&disk);
    prepare(&shell->end, key_file("key"));
    shell->disk = disk;
    shell->store = (struct node_store){.id = shell->end.self.hello.store, .contents = shell->disk->contents};
    shell->node.store = &shell->store;
    shell->node.loop = loop;
    shell->node.config = &shell->config;
    shell->node.budget = node_resources_budget(1, 0);
    shell->end.options.handler = (struct node_transport_handler){.context = &shell->node,
                                                                 .on_message = on_frame,
                                                                 .on_piece = node_arrivals_write,
                                                                 .on_received = node_arrivals_report,
                                                                 .on_undelivered = node_uploads_resend};
    node_arrivals_init(&shell->node);
    assert_int_equal(node_differences_new(1 /* CPU */, 0, &shell->node.differences), 0);
    assert_int_equal(node_uploads_init(&shell->node), 0);
    assert_int_equal(node_workers_new(loop, "mover", 2, &shell->node.movers), 0);
}

static void begin_content(struct shell *shell)
{
    assert_int_equal(replica_contents_begin(shell->store.contents, &content), 0);
    assert_int_equal(
        transfer(source.disk->source, shell->store.contents, &content, piece(REPLICA_PIECE_PAGE, 0)), 0);
}

static int prepare_shells(void **state)
{
    struct support_random random = {.state = 7};
    (void)state;
    fetches = 0;
    can_fetch = false;
    is_held = true;
    pieces_n = 0;
    assert_int_equal(node_loop_new(&loop), 0);
    prepare_shell(&source);
    prepare_shell(&target);
    data = malloc(CHUNKS * MIB);
    support_random_fill(&random, data, CHUNKS * MIB);
    content = ingest(source.disk->source, data, CHUNKS * MIB);
    begin_content(&source);
    begin_content(&target);
    return 0;
}

/* The source gets every chunk but `missing`. */
static void open_shells(uint32_t missing)
{
    const uint64_t deadline = node_now_ms() + DEADLINE_MS;
    struct node_access access;
    for (uint32_t i = 0; i < CHUNKS; i++)
        if (i != missing)
            assert_int_equal(
                transfer(source.disk->source, source.store.contents, &content, piece(REPLICA_PIECE_CHUNK, i)),
                0);
    assert_int_equal(node_limit_start(&source.node), 0);
    assert_int_equal(node_limit_start(&target.node), 0);
    source.end.options.upload = source.node.upload_limit.bucket;
    open_end(&source.end);
    open_end(&target.end);
    source.node.transport = source.end.transport;
    while (target.end.options.handler.on_piece != NULL && node_now_ms() < deadline &&
           node_link_table_access(&source.end.transport->channels[CONTROL], &target.store.id,
                                  target.end.listen, &access) != 0)
        usleep(500);
}

static void stop_loop(void *context)
{
    node_loop_stop(context);
}

static void run_posts(void)
{
    struct node_post last = {.call = stop_loop, .context = loop};
    node_loop_post(loop, &last);
    assert_int_equal(node_loop_run(loop), 0);
}

static void close_shell(struct shell *shell)
{
    void *disk = shell->disk;
    shell->node.ending = true;
    close_end(&shell->end);
    shell->node.transport = NULL;
    node_workers_destroy(&shell->node.movers);
    run_posts();
    node_limit_close(&shell->node);
    node_uploads_close(&shell->node);
    node_differences_destroy(&shell->node.differences);
    assert_int_equal(shell->node.uploads.n + shell->node.uploads.resends_n, 0);
    node_bucket_destroy(&shell->end.options.download);
    teardown(&disk);
}

static int close_shells(void **state)
{
    (void)state;
    is_held = false;
    sem_post(&target.node.mover_slots); /* A failed test may have left the target's channel waiting. */
    close_shell(&source);
    close_shell(&target);
    node_loop_destroy(&loop);
    free(data);
    return 0;
}

static void upload(const struct shell *to, uint32_t first, uint32_t n)
{
    const struct gossip_upload order = {.to = to->store.id,
                                        .content = content,
                                        .piece = piece(REPLICA_PIECE_CHUNK, first),
                                        .following = n - 1};
    node_uploads_begin(&source.node, &order);
}

/* A bit for each chunk that the shell has reported as written. */
static uint32_t reported(const struct shell *shell)
{
    uint32_t chunks = 0;
    for (const struct gossip_peer_event *event = shell->events; event < shell->events + shell->events_n;
         event++)
        if (event->kind == GOSSIP_PEER_EVENT_PIECE && event->code == 0) {
            assert_int_equal(event->bytes, (event->following + 1) * MIB);
            assert_true(replica_id_equal(&event->source, &source.store.id));
            chunks |= ((2u << event->following) - 1) << event->piece.index;
        }
    return chunks;
}

/* Until all uploads have ended and the first n chunks are reported. */
static void wait_for_chunks(const struct shell *shell, uint32_t n)
{
    const uint64_t deadline = node_now_ms() + DEADLINE_MS;
    while ((source.node.uploads.n > 0 || reported(shell) != (1u << n) - 1) && node_now_ms() < deadline) {
        run_posts();
        usleep(500);
    }
    assert_int_equal(source.node.uploads.n, 0);
    assert_int_equal(reported(shell), (1u << n) - 1);
}

static void expect_one_end(uint32_t chunks, int code)
{
    size_t n = 0;
    for (const struct gossip_peer_event *event = source.events; event < source.events + source.events_n;
         event++)
        if (event->kind == GOSSIP_PEER_EVENT_UPLOADED) {
            assert_int_equal(event->piece.index, 0);
            assert_int_equal(event->bytes, chunks * MIB);
            assert_int_equal(event->code, code);
            n++;
        }
    assert_int_equal(n, 1);
}

static void transfer_as_one_run(void)
{
    upload(&target, 0, CHUNKS);
    wait_for_chunks(&target, CHUNKS);
    expect_one_end(CHUNKS, 0);
    expect_bytes(target.store.contents, &content, data);
    assert_true(target.node.contents_dirty);
}

/* Every event but the last needs a report interval of its own, however slow the machine is. */
static void a_run_is_reported_once(void **state)
{
    uint64_t began_ms;
    (void)state;
    open_shells(NO_CHUNK);
    began_ms = node_now_ms();
    transfer_as_one_run();
    assert_in_range(target.events_n, 1, 1 + (node_now_ms() - began_ms) / NODE_RUN_REPORT_MS);
    assert_true(stats(&target.end).bulk_received_bytes > CHUNKS * MIB);
}

static void a_run_may_be_plain(void **state)
{
    source.end.options.data_plain = target.end.options.data_plain = true;
    a_run_is_reported_once(state);
}

/* The limit lets the run take at least 1.4 report intervals. */
static void a_slow_run_is_reported_in_parts(void **state)
{
    (void)state;
    target.end.options.download = node_bucket_new(CHUNKS * MIB * 1000 / (NODE_RUN_REPORT_MS * 3 / 2));
    open_shells(NO_CHUNK);
    transfer_as_one_run();
    assert_true(target.events_n > 1);
}

/* Accepted connections inherit the limit. Without it, the kernel can grow a buffer until it holds all chunks. */
static void limit_receive_buffers(void)
{
    const int size = 256 << 10;
    for (int fd = 0; fd < FD_SETSIZE; fd++) {
        int listens = 0;
        socklen_t n = sizeof listens;
        if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &n) == 0 && listens)
            assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof size), 0);
    }
}

/* The target stops reading until it gets a mover slot. The queues and buffers hold fewer than CHUNKS chunks. */
static void stall_the_data_channel(void)
{
    target.end.options.handler.on_piece = NULL;
    sem_init(&target.node.mover_slots, 0, 0);
    open_shells(NO_CHUNK);
    limit_receive_buffers();
}

static void a_run_uses_the_data_channel_with_a_short_queue(void **state)
{
    const uint64_t deadline = node_now_ms() + DEADLINE_MS;
    size_t total;
    (void)state;
    stall_the_data_channel();
    upload(&target, 0, CHUNKS);
    while (source.node.uploads.waiting.n == 0 && node_now_ms() < deadline)
        run_posts();
    assert_non_null(source.node.uploads.waiting.first);
    assert_in_range(node_transport_queued(source.end.transport, &target.store.id, target.end.listen, &total),
                    0, 5 * MIB + 1024);
    sem_post(&target.node.mover_slots);
    wait_for_chunks(&target, CHUNKS);
    expect_one_end(CHUNKS, 0);
    expect_bytes(target.store.contents, &content, data);
}

/* The queue is still full when it is checked for two waiting uploads, so it has to be checked again. */
static void several_uploads_wait_for_the_data_channel(void **state)
{
    const uint64_t deadline = node_now_ms() + DEADLINE_MS;
    (void)state;
    stall_the_data_channel();
    upload(&target, 0, CHUNKS);
    upload(&target, 0, CHUNKS);
    for (unsigned ms = 0; ms < 20 /* several checks */ && node_now_ms() < deadline; usleep(1000)) {
        run_posts();
        ms = source.node.uploads.waiting.n == 2 ? ms + 1 : 0;
    }
    assert_int_equal(source.node.uploads.waiting.n, 2);
    sem_post(&target.node.mover_slots);
    wait_for_chunks(&target, CHUNKS);
}

static int write_then_break(void *context, const struct gossip_principal *from,
                            const uint8_t head[NODE_PIECE_HEAD_SIZE], const uint8_t *bytes, size_t n)
{
    struct node_bulk *bulk = source.end.transport->bulk;
    pthread_mutex_lock(&bulk->lock);
    if (head[NODE_PIECE_HEAD_SIZE - 1] == 2 && bulk->streams.n > 0)
        shutdown(REPLICA_ITEM(bulk->streams.first, struct node_bulk_stream, link)->fd, SHUT_WR);
    pthread_mutex_unlock(&bulk->lock);
    return node_arrivals_write(context, from, head, bytes, n);
}

static void a_run_continues_when_its_connection_fails(void **state)
{
    (void)state;
    target.end.options.handler.on_piece = write_then_break;
    open_shells(NO_CHUNK);
    transfer_as_one_run();
    assert_in_range(stats(&target.end).bulk_received_bytes, 3 * MIB, stats(&target.end).received_bytes - MIB);
}

/* The target was told that more follows, and reports the chunks all the same. */
static void a_missing_chunk_ends_the_run(void **state)
{
    (void)state;
    open_shells(5);
    upload(&target, 0, CHUNKS);
    wait_for_chunks(&target, 5);
    expect_one_end(5, REPLICA_E_ABSENT);
}

static void a_missing_chunk_of_a_derived_content_is_fetched(void **state)
{
    (void)state;
    can_fetch = true;
    open_shells(5);
    transfer_as_one_run();
    assert_int_equal(fetches, 1);
}

static void a_node_sends_a_run_to_itself(void **state)
{
    (void)state;
    can_fetch = true;
    open_shells(5);
    upload(&source, 0, CHUNKS);
    wait_for_chunks(&source, CHUNKS);
    expect_one_end(CHUNKS, 0);
    assert_int_equal(fetches, 1);
}

static int refuse_third(void *context, const struct gossip_principal *from,
                        const uint8_t head[NODE_PIECE_HEAD_SIZE], const uint8_t *bytes, size_t n)
{
    return head[NODE_PIECE_HEAD_SIZE - 1] == 2 ? REPLICA_E_MISMATCH
                                               : node_arrivals_write(context, from, head, bytes, n);
}

static void an_error_is_an_event_of_its_own(void **state)
{
    const uint64_t deadline = node_now_ms() + DEADLINE_MS;
    size_t i = 0;
    (void)state;
    target.end.options.handler.on_piece = refuse_third;
    open_shells(NO_CHUNK);
    upload(&target, 0, 5);
    while (reported(&target) != 0x1b /* chunks 0, 1, 3, 4 */ && node_now_ms() < deadline) {
        run_posts();
        usleep(500);
    }
    assert_int_equal(reported(&target), 0x1b);
    while (i < target.events_n && target.events[i].code == 0)
        i++;
    assert_in_range(i, 1, 2);
    assert_int_equal(target.events[i].code, REPLICA_E_MISMATCH);
    assert_int_equal(target.events[i].piece.index, 2);
    assert_int_equal(target.events[i].following, 0);
}

static size_t connections(struct shell *shell)
{
    struct node_bulk *bulk = shell->end.transport->bulk;
    size_t n;
    pthread_mutex_lock(&bulk->lock);
    n = bulk->inbound_n;
    pthread_mutex_unlock(&bulk->lock);
    return n;
}

static void set_limits(struct shell *shell, size_t shared_max)
{
    struct node_bulk *bulk = shell->end.transport->bulk;
    pthread_mutex_lock(&bulk->lock);
    bulk->peer_max = NODE_BULK_PEER_STREAMS_MAX;
    bulk->shared_max = shared_max;
    pthread_mutex_unlock(&bulk->lock);
}

static bool was_declined(struct shell *shell)
{
    struct node_bulk *bulk = shell->end.transport->bulk;
    bool declined;
    pthread_mutex_lock(&bulk->lock);
    declined = REPLICA_ITEM(bulk->peers.first, struct node_bulk_peer, link)->retry_ms != 0;
    pthread_mutex_unlock(&bulk->lock);
    return declined;
}

/* The target reads almost nothing, so every connection stays busy with its first run. Returns the number of connections
 * once the source has the maximum, or the target has declined one. */
static size_t connect_until_limited(size_t target_shared_max)
{
    const uint64_t deadline = node_now_ms() + DEADLINE_MS;
    target.end.options.download = node_bucket_new(MIB);
    open_shells(NO_CHUNK);
    set_limits(&source, 256);
    set_limits(&target, target_shared_max);
    for (int i = 0; i < GOSSIP_UPLOADS_MAX; i++)
        upload(&target, 0, CHUNKS);
    while (connections(&target) < NODE_BULK_PEER_STREAMS_MAX && !was_declined(&source) &&
           node_now_ms() < deadline)
        usleep(500);
    assert_int_equal(stats(&target.end).refused, 0);
    return connections(&target);
}

static void waiting_runs_get_more_connections(void **state)
{
    (void)state;
    assert_int_equal(connect_until_limited(256), NODE_BULK_PEER_STREAMS_MAX);
}

static void one_peer_gets_half_of_the_connections(void **state)
{
    (void)state;
    assert_int_equal(connect_until_limited(16), 8);
}

/* As if other peers had taken every connection but the reserved ones. */
static void a_first_connection_is_reserved(void **state)
{
    (void)state;
    open_shells(NO_CHUNK);
    set_limits(&source, 0);
    set_limits(&target, 0);
    for (uint32_t first = 0; first < CHUNKS; first += CHUNKS / 4)
        upload(&target, first, CHUNKS / 4);
    wait_for_chunks(&target, CHUNKS);
    assert_int_equal(connections(&target), 1);
    assert_true(stats(&target.end).bulk_received_bytes > CHUNKS * MIB);
}

/* Runs the loop until the condition holds. */
#define RUN_UNTIL(condition)                                                                                 \
    do {                                                                                                     \
        const uint64_t until_ms = node_now_ms() + DEADLINE_MS;                                               \
        while (!(condition) && node_now_ms() < until_ms) {                                                   \
            run_posts();                                                                                     \
            usleep(500);                                                                                     \
        }                                                                                                    \
        assert_true(condition);                                                                              \
    } while (0)

static uint8_t arrival_order[CHUNKS]; /* Chunk indexes. */

static int write_when_released(void *context, const struct gossip_principal *from,
                               const uint8_t head[NODE_PIECE_HEAD_SIZE], const uint8_t *bytes, size_t n)
{
    arrival_order[pieces_n++ % CHUNKS] = head[NODE_PIECE_HEAD_SIZE - 1];
    while (is_held)
        usleep(500);
    return node_arrivals_write(context, from, head, bytes, n);
}

/* The only connection stalls within a run of the first n chunks. Its socket buffers hold less than a chunk. */
static void stall_in_a_run(uint32_t n)
{
    const uint64_t deadline = node_now_ms() + DEADLINE_MS;
    const int size = 64 << 10;
    target.end.options.handler.on_piece = write_when_released;
    open_shells(NO_CHUNK);
    assert_int_equal(
        setsockopt(target.end.transport->bulk->listen_fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof size), 0);
    set_limits(&source, 0);
    upload(&target, 0, n);
    while (pieces_n == 0 && node_now_ms() < deadline)
        usleep(500);
    assert_int_equal(pieces_n, 1);
}

static size_t arrival_position(uint8_t chunk)
{
    return (size_t)((const uint8_t *)memchr(arrival_order, chunk, CHUNKS) - arrival_order);
}

static void a_single_piece_overtakes_runs_without_splitting_their_reports(void **state)
{
    const uint64_t began_ms = node_now_ms();
    (void)state;
    stall_in_a_run(12);
    upload(&target, 12, 11);
    upload(&target, 23, 1);
    is_held = false;
    wait_for_chunks(&target, CHUNKS);
    assert_in_range(arrival_position(23), 1, 2);
    assert_in_range(target.events_n, 3, 3 + (node_now_ms() - began_ms) / NODE_RUN_REPORT_MS);
    expect_bytes(target.store.contents, &content, data);
}

/* Single chunks alternate with those of the run in progress, and then with those of the queued run. */
static void single_pieces_do_not_starve_runs(void **state)
{
    (void)state;
    stall_in_a_run(4);
    upload(&target, 4, 4);
    for (uint32_t chunk = 8; chunk < CHUNKS; chunk++)
        upload(&target, chunk, 1);
    is_held = false;
    wait_for_chunks(&target, CHUNKS);
    assert_in_range(arrival_position(7), 13, 14);
    for (uint8_t chunk = 9; chunk < CHUNKS; chunk++)
        assert_true(arrival_position(chunk - 1) < arrival_position(chunk));
}

static void expect_busy(const struct gossip_peer_event *event, uint32_t first, uint64_t bytes_max)
{
    assert_int_equal(event->kind, GOSSIP_PEER_EVENT_UPLOADED);
    assert_int_equal(event->piece.index, first);
    assert_int_equal(event->code, REPLICA_E_BUSY);
    assert_in_range(event->bytes, 0, bytes_max);
}

/* The queued upload ends while the connection is still stalled, and the other one after its current chunk. */
static void expired_uploads_end_in_the_queue_and_between_chunks(void **state)
{
    (void)state;
    source.node.uploads.lifetime_ms = 0; /* The timer fires when the loop runs. */
    stall_in_a_run(12);
    upload(&target, 12, 12);
    RUN_UNTIL(source.events_n == 1);
    expect_busy(&source.events[0], 12, 0);
    is_held = false;
    RUN_UNTIL(source.events_n == 2);
    expect_busy(&source.events[1], 0, 2 * MIB);
}

static void an_expired_upload_ends_on_the_data_channel(void **state)
{
    (void)state;
    source.node.uploads.lifetime_ms = 0;
    target.end.options.handler.on_piece = NULL;
    open_shells(NO_CHUNK);
    upload(&target, 0, CHUNKS);
    RUN_UNTIL(source.events_n == 1);
    expect_busy(&source.events[0], 0, (CHUNKS - 1) * MIB);
}

static void a_stalled_peer_leaves_uploads_for_others(void **state)
{
    (void)state;
    stall_in_a_run(CHUNKS);
    for (int i = 1; i < GOSSIP_UPLOADS_MAX; i++)
        upload(&target, 0, CHUNKS);
    run_posts();
    assert_int_equal(source.node.uploads.n, (2 * GOSSIP_UPLOADS_MAX + 2) / 3); /* two thirds, rounded up */
    expect_busy(&source.events[0], 0, 0);
    upload(&source, 0, 2);
    RUN_UNTIL(reported(&source) == 0x3);
}

/* The limit delays nearly all reports, and the chunks exceed the budget. */
static void written_pieces_leave_the_receive_budget(void **state)
{
    (void)state;
    target.config.download_limit = 1024;
    target.node.budget.arriving_bytes = 18 * MIB; /* 16 chunks for the movers, and one that waits */
    target.end.options.handler.on_piece = NULL;
    open_shells(NO_CHUNK);
    upload(&target, 0, CHUNKS);
    RUN_UNTIL(target.node.arrivals_dropped > 0 ||
              replica_contents_state(target.store.contents, &content) == REPLICA_CONTENTS_FILLED);
    assert_int_equal(target.node.arrivals_dropped, 0);
}

/* A limit can only slow a run down. The bucket starts with 100 ms of credit, and lets the last chunk pass early. */
static void a_run_obeys_the_upload_limit(void **state)
{
    uint64_t began_ms;
    (void)state;
    source.config.upload_limit = CHUNKS * MIB * 2; /* 500 ms */
    open_shells(NO_CHUNK);
    began_ms = node_now_ms();
    transfer_as_one_run();
    assert_true(node_now_ms() - began_ms >= 350);
}

static void a_run_obeys_the_upload_limit_on_the_data_channel(void **state)
{
    target.end.options.handler.on_piece = NULL;
    a_run_obeys_the_upload_limit(state);
}

static atomic_uint resent_following;

static void note_resend(void *context, const struct replica_id *to, const struct node_run *run)
{
    resent_following = run->following;
    node_uploads_resend(context, to, run);
}

/* The sender's kernel accepts a whole run that the target never reads. The upload has ended when the connection fails,
 * so only the resend can deliver the run. */
static void an_undelivered_run_is_resent(void **state)
{
    const int unsent = 16 << 20;
    struct node_bulk_stream *stream;
    (void)state;
    source.end.options.handler.on_undelivered = note_resend;
    stall_in_a_run(1);
    stream = REPLICA_ITEM(source.end.transport->bulk->streams.first, struct node_bulk_stream, link);
    assert_int_equal(setsockopt(stream->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof unsent), 0);
    upload(&target, 1, 2);
    RUN_UNTIL(source.node.uploads.n == 0);
    shutdown(stream->fd, SHUT_RDWR);
    RUN_UNTIL(reported(&target) == 0x6 /* chunks 1, 2 */);
    assert_int_equal(resent_following, 1);
    assert_int_equal(source.events_n, 2); /* The resend has no event. */
}

/* Differences */

/* Gives both shells a base of the first two chunks, and returns the order to send these. */
static struct gossip_upload share_base(bool is_permitted)
{
    struct gossip_upload order = {target.store.id, content, piece(REPLICA_PIECE_CHUNK, 0), .following = 1};
    open_shells(NO_CHUNK);
    ingest(source.store.contents, data + 8, 2 * MIB);
    order.bases = (struct replica_bases){.n = 1, .ids = {ingest(target.store.contents, data + 8, 2 * MIB)}};
    struct gossip_permit permit = {source.store.id, content, order.bases};
    node_differences_permit(target.node.differences,
                            &(struct gossip_update){.permits = &permit, .permits_n = is_permitted});
    return order;
}

static size_t encode(struct shell *shell, const struct gossip_upload *order)
{
    static uint8_t bytes[MIB];
    return node_differences_encode(shell->node.differences, shell->store.contents, order, 1, bytes);
}

static void differences_are_encoded_once_and_forwarded(void **state)
{
    struct gossip_upload order = share_base(true);
    (void)state;
    node_uploads_begin(&source.node, &order);
    wait_for_chunks(&target, 2);
    expect_one_end(2, 0);
    assert_in_range(source.events[0].saved_bytes, 2 * MIB - 1000, 2 * MIB);
    assert_true(encode(&source, &order) > 0 && encode(&target, &order) > 0);
    assert_int_equal(node_differences_encoded(source.node.differences), 2);
    assert_int_equal(node_differences_encoded(target.node.differences), 0);
    order.bases.ids[0].root[0]++; /* This receiver may not see the cached difference's base. */
    assert_int_equal(encode(&target, &order), 0);
}

static void differences_use_the_data_channel(void **state)
{
    target.end.options.handler.on_piece = NULL;
    differences_are_encoded_once_and_forwarded(state);
}

static void a_difference_needs_a_permit(void **state)
{
    const struct gossip_upload order = share_base(false);
    const uint64_t deadline = node_now_ms() + DEADLINE_MS;
    (void)state;
    node_uploads_begin(&source.node, &order);
    while (target.events_n < 2 && node_now_ms() < deadline) {
        run_posts();
        usleep(500);
    }
    assert_int_equal(target.events[1].code, REPLICA_E_STALE);
    assert_false(replica_contents_has(target.store.contents, &content, order.piece));
}

static void a_faster_link_gets_whole_chunks_within_its_zone(void **state)
{
    struct gossip_upload order = share_base(true);
    (void)state;
    node_differences_note_link(source.node.differences, &order.to, 64 /* chunks */, 0 /* us */);
    for (int i = 0; i <= 65; i++) {
        order.is_far = i == 65;
        assert_int_equal(encode(&source, &order) == 0, i == 64);
        node_differences_forget(source.node.differences, &content, 1);
    }
    order.is_far = false;
    node_differences_note_link(source.node.differences, &order.to, 1 /* chunk */, UINT32_MAX);
    assert_true(encode(&source, &order) > 0);
}

#define SHELLS(name) cmocka_unit_test_setup_teardown(name, prepare_shells, close_shells)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SHELLS(a_run_is_reported_once),
        SHELLS(a_run_may_be_plain),
        SHELLS(differences_are_encoded_once_and_forwarded),
        SHELLS(differences_use_the_data_channel),
        SHELLS(a_difference_needs_a_permit),
        SHELLS(a_faster_link_gets_whole_chunks_within_its_zone),
        SHELLS(a_slow_run_is_reported_in_parts),
        SHELLS(a_run_uses_the_data_channel_with_a_short_queue),
        SHELLS(several_uploads_wait_for_the_data_channel),
        SHELLS(a_run_continues_when_its_connection_fails),
        SHELLS(a_missing_chunk_ends_the_run),
        SHELLS(a_missing_chunk_of_a_derived_content_is_fetched),
        SHELLS(a_node_sends_a_run_to_itself),
        SHELLS(an_error_is_an_event_of_its_own),
        SHELLS(waiting_runs_get_more_connections),
        SHELLS(one_peer_gets_half_of_the_connections),
        SHELLS(a_first_connection_is_reserved),
        SHELLS(a_single_piece_overtakes_runs_without_splitting_their_reports),
        SHELLS(single_pieces_do_not_starve_runs),
        SHELLS(expired_uploads_end_in_the_queue_and_between_chunks),
        SHELLS(an_expired_upload_ends_on_the_data_channel),
        SHELLS(a_stalled_peer_leaves_uploads_for_others),
        SHELLS(written_pieces_leave_the_receive_budget),
        SHELLS(a_run_obeys_the_upload_limit),
        SHELLS(a_run_obeys_the_upload_limit_on_the_data_channel),
        SHELLS(an_undelivered_run_is_resent),
    };
    return cmocka_run_group_tests(tests, make_directory, remove_directory);
}
