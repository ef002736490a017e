/* The bulk channel between transports in one process: pieces arrive, from whom they say; a parcel comes back where the
 * channel leads nowhere, exactly once, whatever happens; and strangers get nothing but closed connections. */
/* Labels: threaded */
#include "parcel_fixture.h"

#include "backends/transport/bulk.h"
#include "platform/process/bucket.h"
#include "trials.h"

#include <arpa/inet.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>

#define PIECE ((size_t)1 << 20)

/* Of a piece that begins with this byte the receiver says that it was wrong. */
#define WRONG 99

static int on_piece(void *context, const struct gossip_principal *from,
                    const uint8_t head[NODE_PIECE_HEAD_SIZE], const uint8_t *bytes, size_t n)
{
    struct end *end = context;
    bool whole = bytes[0] == head[0] && bytes[n - 1] == head[0];
    pthread_mutex_lock(&end->lock);
    end->received[DATA]++;
    end->bytes[DATA] += n;
    end->disorder |= !whole;
    end->from = *from;
    pthread_mutex_unlock(&end->lock);
    return head[0] == WRONG ? REPLICA_E_MISMATCH : 0;
}

static void on_complaint(void *context, const uint8_t head[NODE_PIECE_HEAD_SIZE])
{
    struct end *end = context;
    pthread_mutex_lock(&end->lock);
    end->last[CONTROL] = head[0]; /* no control message is sent to it */
    pthread_mutex_unlock(&end->lock);
}

static void open_pair(struct end *a, struct end *b, bool plain)
{
    prepare(a, key_file("key"));
    prepare(b, key_file("key"));
    a->options.data_plain = b->options.data_plain = plain;
    a->options.handler.on_piece = b->options.handler.on_piece = on_piece;
    a->options.handler.on_complaint = on_complaint;
    open_end(a);
    open_end(b);
}

static void close_pair(struct end *a, struct end *b)
{
    close_end(a);
    close_end(b);
}

static void pieces_arrive_from(bool plain)
{
    uint32_t n = (uint32_t)trials(200);
    struct parcels all = {0};
    struct end a, b;
    open_pair(&a, &b, plain);
    post_surely(&a, &b, &all, 1, PIECE);
    for (uint32_t i = 1; i < n; i++) {
        wait_ended(&all, i < 16 ? 0 : i - 16);
        post_surely(&a, &b, &all, (uint8_t)i, i % 3 == 0 ? i : PIECE - i);
    }
    wait_received(&b, DATA, n);
    wait_ended(&all, n);
    assert_int_equal(atomic_load(&all.back), 0);
    assert_true(in_order(&b)); /* each has its bytes */
    assert_from(&b, &a.self.hello.store);
    assert_true(stats(&a).bulk_sent_bytes > received_bytes(&b, DATA));
    assert_true(stats(&b).bulk_received_bytes > received_bytes(&b, DATA));
    close_pair(&a, &b);
}

static void pieces_arrive(void **state)
{
    (void)state;
    pieces_arrive_from(false);
}

static void pieces_may_be_plain(void **state)
{
    (void)state;
    pieces_arrive_from(true);
}

static uint32_t complaint(struct end *end)
{
    uint32_t head;
    pthread_mutex_lock(&end->lock);
    head = end->last[CONTROL];
    pthread_mutex_unlock(&end->lock);
    return head;
}

/* While others go on as before. */
static void a_wrong_piece_is_complained_of(void **state)
{
    uint64_t deadline = node_now_ms() + DEADLINE_MS;
    struct parcels all = {0};
    struct end a, b;
    unsigned n = 1;
    (void)state;
    open_pair(&a, &b, false);
    post_surely(&a, &b, &all, WRONG, 1000);
    for (; complaint(&a) != WRONG && node_now_ms() < deadline; n++) {
        post_surely(&a, &b, &all, 1, 1000);
        wait_received(&b, DATA, n + 1);
    }
    assert_int_equal(complaint(&a), WRONG);
    close_pair(&a, &b);
}

static void who_has_no_channel_is_sent_nothing(void **state)
{
    struct parcels all = {0};
    struct end a, b;
    (void)state;
    prepare(&a, key_file("key"));
    a.options.handler.on_piece = on_piece;
    open_end(&a);
    start(&b, key_file("key"));
    assert_int_equal(post(&a, &b, &all, 1, 1), REPLICA_E_UNAVAILABLE);
    tell(&a, &b, CONTROL, 1, 4);
    wait_received(&b, CONTROL, 1); /* so a has read b's hello */
    assert_int_equal(post(&a, &b, &all, 1, 1), REPLICA_E_UNAVAILABLE);
    assert_int_equal(post(&b, &a, &all, 1, 1), REPLICA_E_UNAVAILABLE);
    close_pair(&a, &b);
}

/* A port that is taken, so that nobody else can listen on it, and refuses all connections. */
static int open_deaf_port(uint16_t *ret_port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, size), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    *ret_port = ntohs(address.sin_port);
    return fd;
}

static unsigned count_failures(const struct end *sender)
{
    struct node_bulk *bulk = sender->transport->bulk;
    unsigned failures;
    pthread_mutex_lock(&bulk->lock);
    failures = REPLICA_ITEM(bulk->peers.first, struct node_bulk_peer, link)->failures;
    pthread_mutex_unlock(&bulk->lock);
    return failures;
}

static void announce_bulk_port(struct end *end, uint16_t port)
{
    pthread_mutex_lock(&end->transport->lock);
    end->transport->hello.bulk_port = port;
    pthread_mutex_unlock(&end->transport->lock);
    node_transport_set_cluster(end->transport, &(struct replica_id){{1}}); /* packs its hello again */
}

/* The waiting parcel comes back, and no later parcel waits for a retry. */
static void a_closed_port_gives_parcels_back(void **state)
{
    const uint64_t deadline = node_now_ms() + DEADLINE_MS;
    struct parcels all = {0};
    struct end a, b;
    uint16_t port;
    int deaf = open_deaf_port(&port);
    (void)state;
    open_pair(&a, &b, false);
    announce_bulk_port(&b, port);
    announce_bulk_port(&a, port); /* So a call leads nowhere either. */
    post_surely(&a, &b, &all, 1, PIECE);
    wait_ended(&all, 1);
    assert_int_equal(atomic_load(&all.back), 1);
    for (; count_failures(&a) < 2 && node_now_ms() < deadline; usleep(10000))
        assert_int_equal(post(&a, &b, &all, 1, 1), REPLICA_E_UNAVAILABLE);
    assert_int_equal(count_failures(&a), 2);
    assert_int_equal(received(&b, DATA), 0);
    close_pair(&a, &b);
    close(deaf);
}

/* Whoever ends, and whenever: each parcel is given back once. */
static void an_end_in_the_middle_loses_no_parcel(void **state)
{
    (void)state;
    for (int ends_first = 0; ends_first < 2; ends_first++) {
        struct parcels all = {0};
        struct end a, b;
        unsigned n = 1;
        open_pair(&a, &b, false);
        post_surely(&a, &b, &all, 1, PIECE);
        wait_received(&b, DATA, 1);
        for (int i = 0; i < 30; i++)
            n += post(&a, &b, &all, 1, PIECE) == 0;
        close_end(ends_first == 0 ? &a : &b);
        wait_ended(&all, n);
        close_end(ends_first == 0 ? &b : &a);
        assert_int_equal(atomic_load(&all.sent) + atomic_load(&all.back), n);
    }
}

/* A connection of its earlier life leads nowhere: what was to go over it is given back, and not taken for sent. */
static void a_restarted_receiver_misses_no_piece(void **state)
{
    uint64_t deadline = node_now_ms() + DEADLINE_MS;
    struct parcels all = {0};
    struct end a, b;
    (void)state;
    open_pair(&a, &b, false);
    post_surely(&a, &b, &all, 1, PIECE);
    wait_received(&b, DATA, 1);
    wait_ended(&all, 1);
    node_transport_destroy(&b.transport);
    b.options.listen = b.listen;
    b.self.hello.generation++;
    open_end(&b);
    for (unsigned n = 2; n < 5; n++) {
        post_surely(&a, &b, &all, 1, 32768 /* the kernel takes as much at once */);
        while (received(&b, DATA) + atomic_load(&all.back) < n && node_now_ms() < deadline)
            usleep(500);
        assert_int_equal(received(&b, DATA) + atomic_load(&all.back), n);
    }
    close_pair(&a, &b);
}

/* Counts undelivered pieces as control messages, which the sender in these tests never receives. */
static void on_undelivered(void *context, const struct replica_id *to, const struct node_run *run)
{
    const struct gossip_principal receiver = {.store = *to};
    on_message(context, CONTROL, &receiver, run->head, sizeof(uint32_t));
}

/* The descriptor of an end's only bulk connection. */
static int stream_fd(struct end *end)
{
    struct node_bulk *bulk = end->transport->bulk;
    int fd;
    pthread_mutex_lock(&bulk->lock);
    assert_int_equal(bulk->streams.n, 1);
    fd = REPLICA_ITEM(bulk->streams.first, struct node_bulk_stream, link)->fd;
    pthread_mutex_unlock(&bulk->lock);
    return fd;
}

/* A firewall begins to drop packets. The kernel still accepts small pieces, so only TCP's timeout can tell. */
static void pieces_lost_on_a_blocked_connection_are_reported(void **state)
{
    const uint64_t deadline = node_now_ms() + DEADLINE_MS;
    struct parcels all = {0};
    struct end a, b;
    int timeout_ms = 0, unacknowledged = 0;
    socklen_t size = sizeof timeout_ms;
    (void)state;
    prepare(&a, key_file("key"));
    prepare(&b, key_file("key"));
    a.options.handler.on_piece = b.options.handler.on_piece = on_piece;
    a.options.handler.on_undelivered = on_undelivered;
    open_end(&a);
    open_end(&b);
    post_surely(&a, &b, &all, 1, 1000);
    wait_received(&b, DATA, 1);
    while (ioctl(stream_fd(&a), SIOCOUTQ, &unacknowledged) == 0 && unacknowledged > 0 &&
           node_now_ms() < deadline)
        usleep(500);

    assert_int_equal(getsockopt(stream_fd(&a), IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, &size), 0);
    assert_int_equal(timeout_ms, 10000);
    timeout_ms = 1000; /* Shortens the test. */
    assert_int_equal(setsockopt(stream_fd(&a), IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, size), 0);
    drop_incoming_packets(stream_fd(&b));
    post_surely(&a, &b, &all, 2, 1000);
    wait_received(&a, CONTROL, 1);
    assert_from(&a, &b.self.hello.store);
    node_transport_destroy(&a.transport);
    assert_int_equal(received(&a, CONTROL), 1); /* The first piece had arrived. */
    assert_int_equal(a.last[CONTROL], 2);
    assert_int_equal(atomic_load(&all.sent), 2);
    assert_int_equal(received(&b, DATA), 1);
    close_pair(&a, &b);
}

/* Limits */

#define RECORD ((size_t)64 << 10)
#define SHARE  ((size_t)16 << 10)

/* One end of a connection, under a limit of one byte a second both ways. */
struct limited {
    struct node_transport transport;
    struct node_bulk bulk;
    struct node_bulk_stream stream;
    int other, file;
};

static void open_limited(struct limited *limited)
{
    static const uint8_t nothing[RECORD];
    int fds[2];
    memset(limited, 0, sizeof *limited);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    limited->transport.upload = node_bucket_new(1);
    limited->transport.download = node_bucket_new(1);
    limited->bulk.transport = &limited->transport;
    limited->stream.bulk = &limited->bulk;
    limited->stream.fd = fds[0];
    limited->other = fds[1];
    limited->file = memfd_create("piece", 0);
    assert_int_equal(write(limited->file, nothing, RECORD), RECORD);
}

static void close_limited(struct limited *limited)
{
    node_bucket_destroy(&limited->transport.upload);
    node_bucket_destroy(&limited->transport.download);
    close(limited->stream.fd);
    close(limited->other);
    close(limited->file);
}

static void *send_record(void *context)
{
    static const uint8_t bytes[RECORD];
    struct limited *limited = context;
    struct node_bulk_wire wire = node_bulk_stream_wire(&limited->stream);
    assert_int_equal(wire.write(wire.context, bytes, sizeof bytes, false), 0);
    return NULL;
}

static void *send_from_file(void *context)
{
    struct limited *limited = context;
    assert_int_equal(node_bulk_stream_send_file(&limited->stream, limited->file, 0, RECORD), 0);
    return NULL;
}

static void *receive_record(void *context)
{
    static uint8_t bytes[RECORD];
    struct limited *limited = context;
    struct node_bulk_wire wire = node_bulk_stream_wire(&limited->stream);
    assert_int_equal(wire.read(wire.context, bytes, sizeof bytes), 0);
    return NULL;
}

/* What may move does so at once, and does not wait until all of a record may: the other end would give up. */
static void a_limit_holds_back_no_whole_record(void **state)
{
    static void *(*const ways[])(void *) = {send_record, send_from_file, receive_record};
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        static uint8_t bytes[RECORD];
        struct limited limited;
        _Atomic uint64_t *moved;
        pthread_t thread;
        open_limited(&limited);
        moved = i == 2 ? &limited.transport.bulk_received_bytes : &limited.transport.bulk_sent_bytes;
        if (i == 2)
            assert_int_equal(send(limited.other, bytes, RECORD, 0), RECORD);
        assert_int_equal(pthread_create(&thread, NULL, ways[i], &limited), 0);
        while (atomic_load(moved) < SHARE)
            usleep(500);
        assert_int_equal(atomic_load(moved), SHARE); /* the next one's turn is in hours */
        atomic_store(&limited.bulk.stopping, true);
        pthread_join(thread, NULL);
        assert_int_equal(atomic_load(moved), RECORD);
        close_limited(&limited);
    }
}

/* Strangers */

static int dial(const struct end *end)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(end->transport->hello.bulk_port),
                                  .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    return fd;
}

static void assert_closed(int fd)
{
    char byte;
    assert_true(recv(fd, &byte, 1, 0) <= 0); /* waits for it */
    close(fd);
}

static void strangers_are_closed(void **state)
{
    uint8_t opening[NODE_BULK_OPENING_SIZE] = NODE_BULK_MARK;
    struct end a, b;
    int wrong, unknown;
    (void)state;
    open_pair(&a, &b, false);
    wrong = dial(&b);
    unknown = dial(&b);
    assert_int_equal(send(unknown, opening, sizeof opening, 0), sizeof opening);
    assert_closed(unknown);
    memset(opening, 'x', sizeof opening);
    assert_int_equal(send(wrong, opening, sizeof opening, 0), sizeof opening);
    assert_closed(wrong);
    wait_refused(&b, 2);
    close_pair(&a, &b);
}

/* Many who say nothing, before somebody is let in, and while he speaks; the first of them make room. */
static void a_flood_keeps_nobody_out(void **state)
{
    struct parcels all = {0};
    struct end a, b;
    int fds[300];
    (void)state;
    open_pair(&a, &b, false);
    for (int i = 0; i < 200; i++)
        fds[i] = dial(&b);
    post_surely(&a, &b, &all, 1, PIECE);
    wait_received(&b, DATA, 1);
    for (int i = 200; i < 300; i++)
        fds[i] = dial(&b);
    post_surely(&a, &b, &all, 1, PIECE);
    wait_received(&b, DATA, 2);
    assert_closed(fds[0]);
    for (int i = 1; i < 300; i++)
        close(fds[i]);
    close_pair(&a, &b);
}

static void a_ticket_is_good_once(void **state)
{
    uint8_t key[NODE_CURVE_KEY_SIZE] = {1}, other[NODE_CURVE_KEY_SIZE] = {2};
    uint8_t ticket[NODE_BULK_TICKET_SIZE], first[NODE_BULK_TICKET_SIZE], others[NODE_BULK_TICKET_SIZE];
    struct node_bulk_ticket found;
    struct end a, b;
    (void)state;
    open_pair(&a, &b, false);
    node_bulk_ticket_issue(a.transport->bulk, key, ticket);
    assert_int_equal(node_bulk_ticket_redeem(a.transport->bulk, ticket, &found), 0);
    assert_memory_equal(found.key, key, sizeof key);
    assert_int_equal(node_bulk_ticket_redeem(a.transport->bulk, ticket, &found), REPLICA_E_NOTFOUND);
    /* Who asks for many loses his own. */
    node_bulk_ticket_issue(a.transport->bulk, other, others);
    node_bulk_ticket_issue(a.transport->bulk, key, first);
    for (int i = 0; i < 2 * NODE_BULK_TICKETS_MAX; i++)
        node_bulk_ticket_issue(a.transport->bulk, key, ticket);
    assert_int_equal(node_bulk_ticket_redeem(a.transport->bulk, first, &found), REPLICA_E_NOTFOUND);
    assert_int_equal(node_bulk_ticket_redeem(a.transport->bulk, ticket, &found), 0);
    assert_int_equal(node_bulk_ticket_redeem(a.transport->bulk, others, &found), 0);
    close_pair(&a, &b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pieces_arrive),
        cmocka_unit_test(pieces_may_be_plain),
        cmocka_unit_test(a_wrong_piece_is_complained_of),
        cmocka_unit_test(who_has_no_channel_is_sent_nothing),
        cmocka_unit_test(a_closed_port_gives_parcels_back),
        cmocka_unit_test(an_end_in_the_middle_loses_no_parcel),
        cmocka_unit_test(a_restarted_receiver_misses_no_piece),
        cmocka_unit_test(pieces_lost_on_a_blocked_connection_are_reported),
        cmocka_unit_test(a_limit_holds_back_no_whole_record),
        cmocka_unit_test(strangers_are_closed),
        cmocka_unit_test(a_flood_keeps_nobody_out),
        cmocka_unit_test(a_ticket_is_good_once),
    };
    return cmocka_run_group_tests(tests, make_directory, remove_directory);
}
