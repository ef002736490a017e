/* One direction is enough: a node that nobody can dial gets messages and pieces on all channels, under the same
 * rules as any other. A *hidden* end advertises an address that does not lead to it. */
/* Labels: threaded */
#include "parcel_fixture.h"
#include "stranger_fixture.h"

#include "backends/transport/bulk.h"
#include "backends/transport/link.h"

#include <arpa/inet.h>

#define MIB     ((size_t)1 << 20)
#define NOWHERE "tcp://127.0.0.1:9"

#define UNSENT_MS_MAX 10000 /* A link drops a message that has had no connection for half of this time. */
#define RESTART_MS    2300  /* A dial is reported as failed after 3 s. */

static int count_piece(void *context, const struct gossip_principal *from,
                       const uint8_t head[NODE_PIECE_HEAD_SIZE], const uint8_t *bytes, size_t n)
{
    (void)head;
    on_message(context, DATA, from, bytes, n);
    return 0;
}

/* Contacts go into the end's log. */
static void log_contact(void *context, const struct node_contact *contact)
{
    static const char *const kinds[] = {"dialled", "failed", "accepted", "closed"};
    char line[400];

    snprintf(line, sizeof line, "%s %s at '%s', %s", kinds[contact->kind], contact->endpoint,
             contact->address, contact->is_connected ? "connected" : "apart");
    on_log(context, 0, line);
}

static void prepare_full(struct end *end, bool plain)
{
    prepare(end, key_file("key"));
    end->options.data_plain = plain;
    end->options.handler.on_piece = count_piece;
    end->options.handler.on_contact = log_contact;
}

static void start_full(struct end *end, bool plain)
{
    prepare_full(end, plain);
    open_end(end);
}

static void open_hidden(struct end *end, const char *advertised)
{
    snprintf(end->self.hello.endpoint, sizeof end->self.hello.endpoint, "%s", advertised);
    open_end(end);
    snprintf(end->listen, sizeof end->listen, "%s", advertised);
}

/* Returns once the hidden end has dialled the public one. */
static void join_hidden(struct end *hidden, struct end *public, const char *advertised)
{
    const uint64_t before = received(public, CONTROL);

    open_hidden(hidden, advertised);
    tell(hidden, public, CONTROL, 1, 100);
    wait_received(public, CONTROL, before + 1);
}

static void tell_connected(struct end *from, struct end *to)
{
    const struct replica_id *store = &to->self.hello.store;

    assert_int_equal(node_transport_send_connected(from->transport, store, to->listen, calloc(1, 4), 4), 0);
}

static void all_channels_reach(struct end *from, struct end *to)
{
    const uint64_t control = received(to, CONTROL), data = received(to, DATA);
    const uint64_t bulk = stats(to).bulk_received_bytes;
    struct parcels all = {0};

    tell(from, to, CONTROL, 1, NODE_CONTROL_MESSAGE_MAX);
    wait_received(to, CONTROL, control + 1);
    tell(from, to, DATA, 1, NODE_DATA_MESSAGE_MAX);
    wait_received(to, DATA, data + 1);

    /* A parcel comes back while the two nodes find out which of them can dial. */
    for (unsigned n = 1; atomic_load(&all.sent) == 0; n++) {
        assert_true(n < 5);
        post_surely(from, to, &all, 1, MIB);
        wait_ended(&all, n);
    }
    wait_received(to, DATA, data + 2);
    assert_true(stats(to).bulk_received_bytes > bulk + MIB);
    assert_from(to, &from->self.hello.store);
}

/* After a restart, a message can be lost with a connection whose end nobody has noticed yet. It is repeated
 * once, when the first one can no longer be waiting for a connection. */
static void await_new_connections(struct end *from, struct end *to)
{
    for (enum node_channel channel = CONTROL; channel <= DATA; channel++) {
        const uint64_t before = received(to, channel);
        const uint64_t repeat_ms = node_now_ms() + UNSENT_MS_MAX;

        tell(from, to, channel, 1, 100);
        while (received(to, channel) == before && node_now_ms() < repeat_ms)
            usleep(500);

        if (received(to, channel) == before)
            tell(from, to, channel, 1, 100);
        wait_received(to, channel, before + 1);
    }
}

static void a_hidden_node_is_reached_on_all_channels_also_after_restarts(void **state)
{
    (void)state;
    for (int plain = 0; plain < 2; plain++) {
        struct end public, hidden;
        start_full(&public, plain);
        prepare_full(&hidden, plain);
        join_hidden(&hidden, &public, NOWHERE);
        all_channels_reach(&public, &hidden);
        all_channels_reach(&hidden, &public);

        node_transport_destroy(&hidden.transport);
        hidden.self.hello.generation++;
        join_hidden(&hidden, &public, NOWHERE);
        await_new_connections(&public, &hidden);
        all_channels_reach(&public, &hidden);

        /* The hidden end has nothing to send, and dials again all the same. */
        node_transport_destroy(&public.transport);
        public.self.hello.generation++;
        public.options.listen = public.listen;
        open_end(&public);
        wait_logged(&public, "accepted", 3);
        await_new_connections(&public, &hidden);
        all_channels_reach(&public, &hidden);

        close_end(&public);
        close_end(&hidden);
    }
}

/* Far more than libzmq queues for a connection. */
static void a_backlog_for_a_hidden_node_arrives_in_order(void **state)
{
    struct end public, hidden;
    (void)state;
    start_full(&public, false);
    prepare_full(&hidden, false);
    join_hidden(&hidden, &public, NOWHERE);

    for (uint32_t i = 1; i <= 2000; i++) {
        tell(&public, &hidden, CONTROL, i, 5000);
        tell(&public, &hidden, DATA, i, 20000);
    }

    wait_received(&hidden, CONTROL, 2000);
    wait_received(&hidden, DATA, 2000);
    assert_true(in_order(&hidden));
    assert_int_equal(stats(&public).dropped + stats(&hidden).dropped, 0);
    close_end(&public);
    close_end(&hidden);
}

/* Two hidden ends advertise one address, and a third store really has it. */
static void equal_addresses_confuse_nobody(void **state)
{
    struct end public, owner, hidden[2];
    (void)state;
    start_full(&public, false);
    start_full(&owner, false);
    for (size_t i = 0; i < 2; i++) {
        prepare_full(&hidden[i], false);
        join_hidden(&hidden[i], &public, owner.listen);
    }

    for (size_t i = 0; i < 2; i++)
        all_channels_reach(&public, &hidden[i]);
    wait_logged(&public, "failed", 2);
    assert_int_equal(stats(&owner).received_bytes, 0);
    assert_int_equal(logged(&owner, "accepted"), 0);

    all_channels_reach(&public, &owner);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(received(&hidden[i], CONTROL), 1);
        close_end(&hidden[i]);
    }
    close_end(&owner);
    close_end(&public);
}

static void copies_of_a_store_are_told_apart_by_their_endpoints(void **state)
{
    struct end public, original, copy;
    (void)state;
    start_full(&public, false);
    prepare_full(&original, false);
    prepare_full(&copy, false);
    copy.self = original.self;
    join_hidden(&original, &public, NOWHERE);
    join_hidden(&copy, &public, "tcp://127.0.0.2:9");

    tell_connected(&public, &original);
    wait_received(&original, CONTROL, 1);
    tell_connected(&public, &copy);
    wait_received(&copy, CONTROL, 1);

    close_end(&copy);
    close_end(&original);
    close_end(&public);
}

/* The peer returns after the probe of the dial, and between two of libzmq's attempts to connect. A failure
 * that is reported while it is connected would tell it that it is behind NAT. */
static void a_restarted_peer_is_not_reported_as_hidden(void **state)
{
    struct end watcher, peer;
    (void)state;
    start_full(&watcher, false);
    start_full(&peer, false);
    node_transport_destroy(&peer.transport);

    tell(&watcher, &peer, CONTROL, 1, 100);
    usleep(RESTART_MS * 1000);
    peer.self.hello.generation++;
    peer.options.listen = peer.listen;
    open_end(&peer);

    tell(&peer, &watcher, CONTROL, 1, 100);
    wait_received(&watcher, CONTROL, 1);
    tell(&watcher, &peer, CONTROL, 2, 100);
    wait_log(&watcher, "dialled");
    assert_int_equal(logged(&watcher, "at '', connected"), 0);

    close_end(&peer);
    close_end(&watcher);
}

static void contacts_are_reported(void **state)
{
    struct end public, hidden;
    (void)state;
    start_full(&public, false);
    prepare_full(&hidden, false);

    join_hidden(&hidden, &public, NOWHERE);
    assert_int_equal(logged(&public, "accepted " NOWHERE " at '127.0.0.1', connected"), 1);
    assert_int_equal(logged(&hidden, "dialled"), 1);

    tell(&public, &hidden, CONTROL, 1, 100);
    wait_log(&public, "failed " NOWHERE " at '', connected");

    close_end(&hidden);
    wait_log(&public, "closed " NOWHERE " at '', apart");
    close_end(&public);
}

static void a_node_that_must_not_dial_waits_for_its_peer(void **state)
{
    struct end a, b;
    (void)state;
    start_full(&a, false);
    start_full(&b, false);

    tell_connected(&a, &b);
    tell(&a, &b, DATA, 1, 100);
    tell(&b, &a, CONTROL, 1, 100);

    wait_received(&b, CONTROL, 1);
    wait_received(&b, DATA, 1);
    assert_int_equal(logged(&a, "dialled"), 0);
    close_end(&a);
    close_end(&b);
}

static void the_connection_of_a_join_is_used_for_its_store(void **state)
{
    const struct replica_id anybody = {{0}};
    struct end a, b;
    (void)state;
    start_full(&a, false);
    start_full(&b, false);
    assert_int_equal(send_number(&a, b.listen, CONTROL, &anybody, 1, 100), 0);
    wait_received(&b, CONTROL, 1);
    tell_connected(&b, &a);
    wait_received(&a, CONTROL, 1);

    all_channels_reach(&a, &b);

    assert_int_equal(logged(&b, "accepted"), 1);
    close_end(&a);
    close_end(&b);
}

/* The hello names ports that lead nowhere, as if only the control port were published. */
static void closed_data_and_bulk_ports_are_dialled_from_the_other_side(void **state)
{
    struct end open, closed;
    (void)state;
    start_full(&open, false);
    prepare_full(&closed, false);
    closed.self.hello.data_port = closed.self.hello.bulk_port = 9;
    open_end(&closed);
    all_channels_reach(&closed, &open);
    tell(&open, &closed, CONTROL, 1, 100);
    wait_received(&closed, CONTROL, 1);
    wait_log(&open, "dialled");

    all_channels_reach(&open, &closed);

    assert_int_equal(node_transport_data_port(open.transport, closed.listen), 9);
    close_end(&open);
    close_end(&closed);
}

static void another_cluster_ends_both_directions(void **state)
{
    struct end public, hidden;
    (void)state;
    start_full(&public, false);
    prepare_full(&hidden, false);
    hidden.self.hello.cluster.bytes[0] = 1;
    join_hidden(&hidden, &public, NOWHERE);

    node_transport_set_cluster(public.transport, &(struct replica_id){{2}});
    tell_connected(&public, &hidden);

    wait_log(&public, "closed");
    assert_int_equal(stats(&public).sent_bytes, 0);
    close_end(&public);
    close_end(&hidden);
}

static void a_revocation_ends_both_directions(void **state)
{
    struct node_transport_peer known = {.features = 0};
    struct replica_buffer list = {0};
    struct replica_pack_reader reader;
    struct node_revoked *revoked;
    (void)state;

    for (int revokes_dialler = 0; revokes_dialler < 2; revokes_dialler++) {
        struct end judge, culprit;
        assert_int_equal(node_revoked_new(&revoked), 0);
        prepare_full(&judge, false);
        judge.options.revoked = revoked;
        prepare(&culprit, credential_file("culprit", GOSSIP_ROLE_CACHE, NULL, 0));
        open_end(revokes_dialler ? &judge : &culprit);
        join_hidden(revokes_dialler ? &culprit : &judge, revokes_dialler ? &judge : &culprit, NOWHERE);
        const uint64_t judge_had = received(&judge, CONTROL), culprit_had = received(&culprit, CONTROL);

        node_transport_find_peer(judge.transport, &culprit.self.hello.store, "", &known);
        replica_buffer_clear(&list);
        node_revoked_sign(judge.keyring, &known.lineage.keys[known.lineage.n - 1].id, "", 1, &list);
        replica_pack_reader_init(&reader, list.data, list.size);
        assert_int_equal(node_revoked_merge(revoked, NULL, &reader), 0);
        node_transport_drop_revoked(judge.transport);
        tell_connected(&culprit, &judge);
        tell_connected(&judge, &culprit);

        wait_log(&judge, "closed");
        assert_int_equal(received(&judge, CONTROL), judge_had);
        assert_int_equal(received(&culprit, CONTROL), culprit_had);
        close_end(&judge);
        close_end(&culprit);
        node_revoked_destroy(&revoked);
    }
    replica_buffer_close(&list);
}

static int route_fd(struct end *end, enum node_channel which, const struct end *peer)
{
    struct node_channel_actor *channel = &end->transport->channels[which];

    pthread_mutex_lock(&channel->lock);
    const int fd = node_routes_find(&channel->routes, &peer->self.hello.store, peer->listen)->fd;
    pthread_mutex_unlock(&channel->lock);
    return fd;
}

/* As when the NAT gets another address: only the control connection shows that the path has gone. */
static void data_connections_are_replaced_with_their_control_connection(void **state)
{
    struct end public, hidden;
    (void)state;
    start_full(&public, false);
    prepare_full(&hidden, false);
    join_hidden(&hidden, &public, NOWHERE);
    all_channels_reach(&public, &hidden);
    usleep(2000); /* The clock counts milliseconds. */

    const int data_fd = route_fd(&public, DATA, &hidden);
    drop_incoming_packets(data_fd);
    assert_int_equal(shutdown(route_fd(&public, CONTROL, &hidden), SHUT_RDWR), 0);
    wait_logged(&public, "accepted", 2);

    all_channels_reach(&public, &hidden);
    all_channels_reach(&hidden, &public);
    close_end(&public);
    close_end(&hidden);
}

/* What a node that took over the listener's address could send after libzmq has reconnected. */
static void a_message_without_the_tag_is_dropped(void **state)
{
    struct end public, hidden;
    (void)state;
    start_full(&public, false);
    prepare_full(&hidden, false);
    join_hidden(&hidden, &public, NOWHERE);

    struct node_channel_actor *control = &public.transport->channels[CONTROL];
    pthread_mutex_lock(&control->lock);
    node_routes_find(&control->routes, &hidden.self.hello.store, NOWHERE)->tag[0] ^= 1;
    pthread_mutex_unlock(&control->lock);
    tell_connected(&public, &hidden);

    wait_dropped(&hidden, 1);
    assert_int_equal(received(&hidden, CONTROL), 0);
    close_end(&public);
    close_end(&hidden);
}

static size_t receiving_streams(struct end *end)
{
    struct node_bulk *bulk = end->transport->bulk;

    pthread_mutex_lock(&bulk->lock);
    const size_t n = bulk->inbound_n;
    pthread_mutex_unlock(&bulk->lock);
    return n;
}

static void a_peer_that_expects_pieces_gets_a_connection_before_the_first(void **state)
{
    struct end public, hidden;
    (void)state;
    start_full(&public, false);
    prepare_full(&hidden, false);
    join_hidden(&hidden, &public, NOWHERE);
    tell_connected(&public, &hidden);
    wait_received(&hidden, CONTROL, 1);

    node_transport_expect_pieces(hidden.transport, &public.self.hello.store, public.listen);
    node_transport_expect_pieces(public.transport, &hidden.self.hello.store, hidden.listen);

    const uint64_t deadline = node_now_ms() + DEADLINE_MS;
    while (receiving_streams(&public) + receiving_streams(&hidden) < 2 && node_now_ms() < deadline)
        usleep(500);
    assert_int_equal(receiving_streams(&public), 1);
    assert_int_equal(receiving_streams(&hidden), 1);
    all_channels_reach(&public, &hidden);
    all_channels_reach(&hidden, &public);
    close_end(&public);
    close_end(&hidden);
}

/* The caller's bulk port accepts connections and never answers, so each stream stays. */
static void calls_need_a_proven_address_and_have_a_limit(void **state)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const uint8_t ticket[NODE_BULK_TICKET_SIZE] = {0};
    const int silent = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    socklen_t size = sizeof address;
    struct end caller, called;
    (void)state;
    assert_int_equal(bind(silent, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(silent, 1000), 0);
    assert_int_equal(getsockname(silent, (struct sockaddr *)&address, &size), 0);
    prepare_full(&caller, false);
    caller.self.hello.bulk_port = ntohs(address.sin_port);
    open_end(&caller);
    start_full(&called, false);

    node_call_bulk(caller.transport, &called.self.hello.store, called.listen, ticket);
    tell(&caller, &called, CONTROL, 1, 100);
    wait_received(&called, CONTROL, 1);
    assert_int_equal(receiving_streams(&called), 0);

    tell(&called, &caller, CONTROL, 1, 100);
    wait_log(&called, "dialled");
    for (int i = 0; i < 10 * NODE_BULK_PEER_STREAMS_MAX; i++)
        node_call_bulk(caller.transport, &called.self.hello.store, called.listen, ticket);
    tell(&caller, &called, CONTROL, 2, 100);
    wait_received(&called, CONTROL, 2);
    assert_in_range(receiving_streams(&called), 1, NODE_BULK_PEER_STREAMS_MAX);

    close_end(&caller);
    close_end(&called);
    close(silent);
}

static void a_route_frame_has_these_bytes(void **state)
{
    static const char expected[] = "\x0b"
                                   "0123456789abcdef\0\0\0\0\0\0\1\2tcp://a:1";
    const struct node_hello hello = {.generation = 0x102, .endpoint = "tcp://a:1"};
    uint8_t frame[NODE_FRAME_ROUTE_SIZE + GOSSIP_ENDPOINT_MAX];
    struct node_route offer;
    (void)state;

    const size_t n = node_route_frame_write(&hello, (const uint8_t *)"0123456789abcdef", frame);

    assert_int_equal(n, sizeof expected - 1);
    assert_memory_equal(frame, expected, n);
    assert_int_equal(node_route_frame_read(frame, n, &offer), 0);
    assert_int_equal(offer.generation, 0x102);
    assert_int_equal(node_route_frame_read(frame, n - 2 /* without the port */, &offer), REPLICA_E_MALFORMED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_hidden_node_is_reached_on_all_channels_also_after_restarts),
        cmocka_unit_test(a_backlog_for_a_hidden_node_arrives_in_order),
        cmocka_unit_test(equal_addresses_confuse_nobody),
        cmocka_unit_test(copies_of_a_store_are_told_apart_by_their_endpoints),
        cmocka_unit_test(a_restarted_peer_is_not_reported_as_hidden),
        cmocka_unit_test(contacts_are_reported),
        cmocka_unit_test(a_node_that_must_not_dial_waits_for_its_peer),
        cmocka_unit_test(the_connection_of_a_join_is_used_for_its_store),
        cmocka_unit_test(closed_data_and_bulk_ports_are_dialled_from_the_other_side),
        cmocka_unit_test(another_cluster_ends_both_directions),
        cmocka_unit_test(a_revocation_ends_both_directions),
        cmocka_unit_test(data_connections_are_replaced_with_their_control_connection),
        cmocka_unit_test(a_message_without_the_tag_is_dropped),
        cmocka_unit_test(a_peer_that_expects_pieces_gets_a_connection_before_the_first),
        cmocka_unit_test(calls_need_a_proven_address_and_have_a_limit),
        cmocka_unit_test(a_route_frame_has_these_bytes),
    };
    return cmocka_run_group_tests(tests, make_directory, remove_directory);
}
