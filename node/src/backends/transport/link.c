/* Outgoing links, as their channel's actor drives them.
 *
 *   CLOSED ──open──▶ WAITING ──WHO──▶ GREETING ──ANSWER──▶ READY
 *
 * WHO and STRANGER are the listener's: the connection is new, or it has forgotten us. Both take a READY link
 * back to GREETING. libzmq reconnects by itself, and a link learns of it by such a WHO only.
 *
 * From any state a link is CLOSED when
 *   - it is refused, or who answers cannot prove who he is: the next try waits, twice as long each time;
 *   - the peer's credential has expired or is revoked;
 *   - no answer comes in time: the next try is made at once, with the next gate;
 *   - it has something to send, and nothing leaves it;
 *   - it is a control link, and a heartbeat gets no reply in time;
 *   - nobody has used it for two minutes: then it is freed, too.
 *
 * A link has a socket in every state but CLOSED. Messages leave it in READY only, and wait in its queue until
 * then.
 *
 * On a plain data channel there is no hello. There WAITING ends, with READY, when the control channel was
 * given a token for that address. */
#include "backends/transport/bulk.h"
#include "backends/transport/transport_internal.h"

#include "platform/process/loop.h"

#include <assert.h>
#include <sodium.h>

#define SERVICE_ROUNDS     8  /* per turn */
#define MESSAGES_PER_ROUND 32 /* sent, before others get their turn */
/* For a connection and an answer. libzmq may never retry a handshake that has failed (its issue 3519), so the
 * socket is made anew then. Doubled at each further try: a node with a thousand callers needs longer to
 * answer. */
#define ANSWER_MS        10000
#define ANSWER_DOUBLINGS 2
/* The same while there are several gates to try, up to 16 s: two nodes may look for each other's at the same
 * time. */
#define ANSWER_GATE_MS 500
#define GATE_DOUBLINGS 5
/* what waits for a link that long is stale: the modules ask again by themselves */
#define UNSENT_MS         5000
#define STALL_CONTROL_MS  10000  /* nothing left libzmq for that long, though something waits */
#define STALL_DATA_MS     30000  /* a MiB over 300 kbit/s */
#define IDLE_MS           120000 /* two minutes unused */
#define BACKOFF_MS        500    /* after a refusal, doubled … */
#define BACKOFF_DOUBLINGS 5      /* … up to 16 s */
#define PARTS_MAX         2

static struct node_outgoing *first_queued(const struct node_link *link)
{
    return REPLICA_ITEM(link->queue.first, struct node_outgoing, in_queue);
}

static void drop_first(struct node_channel_actor *channel, struct node_link *link)
{
    node_queue_outgoing_free(REPLICA_ITEM(replica_list_pop(&link->queue), struct node_outgoing, in_queue));
    node_transport_count_dropped(channel->transport);
}

static void close_socket(struct node_channel_actor *channel, struct node_link *link)
{
    assert(node_channel_is_here(channel)); /* a socket of libzmq is never used by two threads */
    if (link->socket != NULL)
        node_channel_unwatch(channel, link->socket);
    zsock_destroy(&link->socket);
    link->state = NODE_LINK_CLOSED;
    link->hello_due = false;
    link->hellos_n = 0;
}

void node_link_close(struct node_channel_actor *channel, struct node_link *link)
{
    close_socket(channel, link);
    while (link->queue.n > 0)
        drop_first(channel, link);
}

void node_link_free(struct node_link *link)
{
    assert(link->socket == NULL);
    REPLICA_LIST_EACH (struct node_outgoing, outgoing, &link->arrived, in_queue)
        node_queue_outgoing_free(outgoing);
    REPLICA_LIST_EACH (struct node_outgoing, outgoing, &link->queue, in_queue)
        node_queue_outgoing_free(outgoing);
    node_resolve_release(&link->lookup);
    node_queue_account_release(link->account);
    free(link);
}

/* Not at once, and not all at the same time: a refusal will hardly be taken back within a second. */
static void back_off(struct node_channel_actor *channel, struct node_link *link)
{
    unsigned doublings = link->failures < BACKOFF_DOUBLINGS ? link->failures : BACKOFF_DOUBLINGS;
    uint32_t wait = (uint32_t)BACKOFF_MS << doublings;
    link->failures++;
    node_link_close(channel, link);
    link->retry_ms = node_now_ms() + wait / 2 + randombytes_uniform(wait / 2);
}

/* The host of a link as numbers. Errors: AGAIN (being looked up), NOTFOUND. */
static int resolve(struct node_link *link, struct gossip_endpoint *endpoint)
{
    int code;
    if (node_resolve_is_numeric(endpoint))
        return 0;
    if (link->lookup == NULL)
        link->lookup = node_resolve_start(endpoint->host, link->opened);
    if (link->lookup == NULL)
        return REPLICA_E_AGAIN;
    code = node_resolve_result(link->lookup, endpoint->host);
    if (code != REPLICA_E_AGAIN)
        node_resolve_release(&link->lookup);
    return code;
}

static void open_at(struct node_channel_actor *channel, struct node_link *link,
                    const struct gossip_endpoint *endpoint)
{
    char address[GOSSIP_ENDPOINT_MAX + 1];
    assert(link->state == NODE_LINK_CLOSED);
    gossip_endpoint_format(endpoint, endpoint->port + (channel->which == NODE_CHANNEL_DATA), address);
    link->opened++;
    link->socket = node_socket_open_link(channel, address, link->gate);
    if (link->socket == NULL || node_channel_watch(channel, &link->source, link->socket) != 0) {
        node_transport_log(channel, 2, "cannot open a link to %s: %s", address, zmq_strerror(zmq_errno()));
        zsock_destroy(&link->socket);
        back_off(channel, link);
        return;
    }
    link->state = NODE_LINK_WAITING;
    link->opened_ms = link->progress_ms = node_now_ms();
}

static void open_link(struct node_channel_actor *channel, struct node_link *link)
{
    struct gossip_endpoint endpoint;
    int code = gossip_endpoint_parse(link->endpoint, &endpoint);
    assert(code == 0); /* what cannot be parsed does not get into the table */
    code = resolve(link, &endpoint);
    if (code == 0)
        open_at(channel, link, &endpoint);
    else if (code == REPLICA_E_NOTFOUND) {
        node_transport_log(channel, 2, "cannot resolve the host name in %s", link->endpoint);
        back_off(channel, link);
    }
}

void node_link_use_gate(struct node_channel_actor *channel, const struct node_hello *peer)
{
    struct node_link *link = node_link_table_find(channel, peer->endpoint);
    if (link == NULL || !replica_list_is_linked(&link->in_known) || link->gate == peer->gate ||
        (!replica_id_is_zero(&link->peer) && !replica_id_equal(&link->peer, &peer->store)))
        return; /* the last: another store was at that address before, and may be so again */
    close_socket(channel, link);
    link->gate = peer->gate;
    link->retry_ms = 0;
    node_link_service(channel, link);
}

/* There is a connection, over which hello can be said. */
static void begin_greeting(struct node_link *link)
{
    assert(link->socket != NULL);
    link->state = NODE_LINK_GREETING;
    link->hello_due = true;
    link->opened_ms = node_now_ms();
}

void node_link_greet(struct node_link *link)
{
    if (link->state == NODE_LINK_GREETING || link->state == NODE_LINK_READY)
        begin_greeting(link);
}

static void set_token(struct node_channel_actor *channel, struct node_link *link, const uint8_t *token)
{
    struct node_channel_actor *data = &channel->transport->channels[NODE_CHANNEL_DATA];
    assert(link->state == NODE_LINK_READY);
    if (channel->which != NODE_CHANNEL_CONTROL)
        return;
    pthread_mutex_lock(&channel->lock);
    link->has_token = true;
    link->refusal[0] = '\0';
    link->token_store = link->peer;
    link->bulk.port = link->peer_port;
    memcpy(link->bulk.key, link->peer_key, sizeof link->bulk.key);
    memcpy(link->token, token, NODE_TOKEN_SIZE);
    pthread_mutex_unlock(&channel->lock);
    if (!data->plain)
        return;
    pthread_mutex_lock(&data->lock);
    data->tokens_changed = true;
    node_channel_wake_locked(data);
    pthread_mutex_unlock(&data->lock);
}

/* Who answers must be somebody who may, and hold the CURVE key that its hello names. AGAIN: the answer may belong to
 * an earlier hello, so the link waits for another one, or for its timeout. */
static int check_answer(struct node_channel_actor *channel, struct node_link *link, const uint8_t *header,
                        zmq_msg_t *body, const char **ret_reason)
{
    struct node_transport *transport = channel->transport;
    struct gossip_principal principal;
    struct node_hello hello;
    struct replica_id own_cluster;
    uint8_t proof[NODE_PROOF_SIZE];
    int code = node_hello_check(transport->keyring, zmq_msg_data(body), zmq_msg_size(body), NULL,
                                node_wall_ms(), &hello, &principal, ret_reason);
    if (code == 0)
        code = node_listener_check_peer(transport, &hello, ret_reason, &own_cluster);
    if (code != 0)
        return code;
    if (node_hello_prove(transport->curve_secret, hello.curve_public, link->nonce,
                         header + 1 + NODE_PROOF_SIZE, proof) != 0 ||
        sodium_memcmp(proof, header + 1, sizeof proof) != 0) {
        *ret_reason = "it does not hold the key that its hello names";
        return link->hellos_n > 1 ? REPLICA_E_AGAIN : REPLICA_E_DENIED;
    }
    link->peer = hello.store;
    link->peer_port = hello.bulk_port;
    memcpy(link->peer_key, hello.curve_public, sizeof link->peer_key);
    link->expires_ms = hello.expires_ms;
    pthread_mutex_lock(&channel->lock);
    link->proved_store = hello.store;
    link->proved = (struct node_transport_peer){.lineage = hello.lineage, .features = hello.features};
    pthread_mutex_unlock(&channel->lock);
    *ret_reason = NODE_REASON_REVOKED;
    return node_revoked_covers(transport->revoked, &hello.lineage) ? REPLICA_E_DENIED : 0;
}

static void on_answer(struct node_channel_actor *channel, struct node_link *link, zmq_msg_t *parts, size_t n)
{
    const uint8_t *header = zmq_msg_data(&parts[0]);
    const char *reason;
    if (n != PARTS_MAX || zmq_msg_size(&parts[0]) != NODE_FRAME_ANSWER_SIZE ||
        link->state != NODE_LINK_GREETING || link->hello_due)
        return;
    const int code = check_answer(channel, link, header, &parts[1], &reason);
    if (code == REPLICA_E_AGAIN)
        return;
    if (code != 0) {
        node_transport_log(channel, 2, "refused the peer at %s: %s", link->endpoint, reason);
        if (strcmp(reason, NODE_REASON_REVOKED) !=
            0) /* That is intended, so it is no problem of this node. */
            node_link_table_refused(channel, link, reason);
        back_off(channel, link);
        return;
    }
    link->state = NODE_LINK_READY;
    atomic_store(&channel->transport->gate, link->gate);
    link->failures = link->unanswered = link->hellos_n = 0;
    link->progress_ms = link->heartbeat_ms = node_now_ms();
    link->awaits_pong = false;
    set_token(channel, link, header + 1 + NODE_PROOF_SIZE);
}

/* The peer's text, as far as a log line may carry it. */
static void read_reason(const char *reason, size_t n, char ret_text[NODE_REFUSED_REASON_MAX + 1])
{
    for (size_t i = 0; i < n; i++)
        ret_text[i] = reason[i];
    for (size_t i = 0; i < n; i++)
        if (ret_text[i] < ' ' || ret_text[i] > '~')
            ret_text[i] = '?';
    ret_text[n] = '\0';
}

static void on_refused(struct node_channel_actor *channel, struct node_link *link, zmq_msg_t *body)
{
    struct node_refused_frame frame = {0};
    char text[NODE_REFUSED_REASON_MAX + 1] = "no reason given", name[33] = "", said[NODE_REASON_MAX + 1];
    (void)REPLICA_DECODE(zmq_msg_data(body), zmq_msg_size(body), node_listener_code_refusal, &frame);
    if (frame.reason_n > 0)
        read_reason(frame.reason, frame.reason_n, text);
    if (!replica_id_is_zero(&frame.cluster))
        replica_id_format(&frame.cluster, name);
    snprintf(said, sizeof said, "%s%s%s%s", text, name[0] != '\0' ? ", its cluster is " : "", name,
             name[0] != '\0' ? "; a store stays in the cluster of its first start" : "");
    node_transport_log(channel, 2, "%s refuses this node: %s", link->endpoint, said);
    node_link_table_refused(channel, link, said);
    back_off(channel, link);
}

/* The listener of a plain data channel restarted, or forgot us: the control channel greets it for a new
 * token. */
static void on_token_lost(struct node_channel_actor *channel, struct node_link *link)
{
    link->state = NODE_LINK_WAITING;
    link->opened_ms = node_now_ms();
    node_link_table_token_lost(&channel->transport->channels[NODE_CHANNEL_CONTROL], link->endpoint);
}

static void on_ticket(struct node_channel_actor *channel, struct node_link *link, const zmq_msg_t *header)
{
    const uint8_t *ticket = (const uint8_t *)zmq_msg_data((zmq_msg_t *)header) + 1;
    if (link->state == NODE_LINK_READY && channel->transport->bulk != NULL &&
        zmq_msg_size(header) == NODE_FRAME_TICKET_SIZE)
        node_bulk_peer_on_ticket(channel->transport->bulk, link->endpoint, link->peer_port, ticket);
}

static void on_frames(struct node_channel_actor *channel, struct node_link *link, zmq_msg_t *parts, size_t n)
{
    uint8_t kind = zmq_msg_size(&parts[0]) > 0 ? *(const uint8_t *)zmq_msg_data(&parts[0]) : 0;
    if (kind == NODE_FRAME_STRANGER && link->state == NODE_LINK_READY && channel->plain)
        on_token_lost(channel, link);
    else if (channel->plain)
        return;
    else if (kind == NODE_FRAME_WHO || (kind == NODE_FRAME_STRANGER && link->state == NODE_LINK_READY))
        begin_greeting(link);
    else if (kind == NODE_FRAME_ANSWER)
        on_answer(channel, link, parts, n);
    else if (kind == NODE_FRAME_TICKET)
        on_ticket(channel, link, &parts[0]);
    else if (kind == NODE_FRAME_PONG)
        link->awaits_pong = false;
    else if (kind == NODE_FRAME_REFUSED && n == PARTS_MAX)
        on_refused(channel, link, &parts[1]);
}

static void receive(struct node_channel_actor *channel, struct node_link *link)
{
    zmq_msg_t parts[PARTS_MAX];
    size_t n;
    if (node_socket_receive_frames(zsock_resolve(link->socket), parts, PARTS_MAX, &n) != 0)
        return;
    on_frames(channel, link, parts, n);
    node_socket_close_frames(parts, PARTS_MAX);
}

/* False: its queue takes no more yet. */
static bool send_hello(struct node_channel_actor *channel, struct node_link *link)
{
    struct node_transport *transport = channel->transport;
    void *socket = zsock_resolve(link->socket);
    uint8_t header[NODE_FRAME_HELLO_SIZE] = {NODE_FRAME_HELLO};
    assert(link->state == NODE_LINK_GREETING && !channel->plain); /* nobody would answer it there */
    randombytes_buf(link->nonce, sizeof link->nonce);
    memcpy(header + 1, link->nonce, sizeof link->nonce);
    if (zmq_send(socket, header, sizeof header, ZMQ_SNDMORE | ZMQ_DONTWAIT) < 0)
        return false;
    pthread_mutex_lock(&transport->lock);
    zmq_send(socket, transport->hello_packed.data, transport->hello_packed.size, ZMQ_DONTWAIT);
    pthread_mutex_unlock(&transport->lock);
    link->hello_due = false;
    link->hellos_n++;
    return true;
}

static void free_sent(void *bytes, void *outgoing)
{
    (void)bytes;
    node_queue_outgoing_free(outgoing);
}

static bool is_for_peer(const struct node_link *link, const struct node_outgoing *outgoing)
{
    return replica_id_is_zero(&outgoing->to) || replica_id_equal(&outgoing->to, &link->peer);
}

/* The bytes go out as they lie; libzmq's thread frees them. Errors: AGAIN (the queue is full; outgoing stays
 * the caller's). */
static int send_one(struct node_channel_actor *channel, struct node_link *link,
                    struct node_outgoing *outgoing)
{
    void *socket = zsock_resolve(link->socket);
    uint8_t header[NODE_FRAME_MESSAGE_PLAIN_SIZE] = {NODE_FRAME_MESSAGE};
    void *bytes = outgoing->bytes; /* once it is handed over, outgoing may be freed at any moment */
    size_t n = outgoing->n;
    zmq_msg_t body;
    assert(!atomic_load(&outgoing->handed));
    memcpy(header + 1, outgoing->to.bytes, REPLICA_ID_SIZE);
    memcpy(header + NODE_FRAME_MESSAGE_SIZE, link->send_token, NODE_TOKEN_SIZE);
    if (zmq_send(socket, header, channel->plain ? NODE_FRAME_MESSAGE_PLAIN_SIZE : NODE_FRAME_MESSAGE_SIZE,
                 ZMQ_SNDMORE | ZMQ_DONTWAIT) < 0)
        return REPLICA_E_AGAIN;
    atomic_store_explicit(&outgoing->handed, true, memory_order_release);
    if (zmq_msg_init_data(&body, bytes, n, free_sent, outgoing) != 0) {
        node_queue_outgoing_free(outgoing);
        zmq_msg_init(&body); /* ends the message that has begun; the other end drops it */
        node_transport_count_dropped(channel->transport);
    } else
        atomic_fetch_add(&channel->transport->sent_bytes, n);
    /* The second frame follows its first wherever that went: the queue is never full between them. */
    if (zmq_msg_send(&body, socket, ZMQ_DONTWAIT) < 0)
        zmq_msg_close(&body);
    return 0;
}

/* A plain data channel has no hello of its own: what it needs was given to the control channel. */
static void try_token(struct node_channel_actor *channel, struct node_link *link)
{
    struct node_channel_actor *control = &channel->transport->channels[NODE_CHANNEL_CONTROL];
    if (node_link_table_token(control, link->endpoint, link->send_token, &link->peer) == 0) {
        link->state = NODE_LINK_READY;
        link->progress_ms = node_now_ms();
    }
}

static void flush(struct node_channel_actor *channel, struct node_link *link)
{
    assert(link->state == NODE_LINK_READY); /* before that it is not known who would get them */
    for (unsigned i = 0; i < MESSAGES_PER_ROUND && link->queue.n > 0; i++) {
        struct node_outgoing *outgoing = first_queued(link);
        if (!is_for_peer(link, outgoing) && channel->plain)
            try_token(channel, link);       /* the control channel may know by now who has that address */
        if (!is_for_peer(link, outgoing)) { /* somebody else has it */
            drop_first(channel, link);
            continue;
        }
        replica_list_pop(&link->queue);
        if (send_one(channel, link, outgoing) != 0) {
            replica_list_prepend(&link->queue, &outgoing->in_queue);
            return;
        }
        link->progress_ms = node_now_ms();
    }
}

/* If the queue is full the question is dropped: whoever waits for the ticket has it asked for again. */
static void ask_ticket(struct node_channel_actor *channel, struct node_link *link)
{
    const uint8_t header = NODE_FRAME_ASK_TICKET;
    bool due;
    pthread_mutex_lock(&channel->lock);
    due = link->ticket_due;
    link->ticket_due = false;
    pthread_mutex_unlock(&channel->lock);
    if (due)
        zmq_send(zsock_resolve(link->socket), &header, 1, ZMQ_DONTWAIT);
}

static bool wants_out(const struct node_link *link)
{
    return link->state == NODE_LINK_GREETING ? link->hello_due
                                             : link->state == NODE_LINK_READY && link->queue.n > 0;
}

/* Whether there is a reason to be connected: something to send, or what the data and bulk channels wait to
 * hear from its hello. */
static bool wants_socket(struct node_channel_actor *channel, struct node_link *link)
{
    bool wants = link->queue.n > 0;
    if (wants || channel->which != NODE_CHANNEL_CONTROL)
        return wants;
    pthread_mutex_lock(&channel->lock);
    wants = !link->has_token && (link->bulk_wanted || channel->transport->channels[NODE_CHANNEL_DATA].plain);
    pthread_mutex_unlock(&channel->lock);
    return wants;
}

static void serve(struct node_channel_actor *channel, struct node_link *link)
{
    link->again = false;
    if (link->state == NODE_LINK_READY &&
        node_revoked_covers(channel->transport->revoked, &link->proved.lineage))
        back_off(channel, link);
    if (link->state == NODE_LINK_CLOSED && node_now_ms() >= link->retry_ms && wants_socket(channel, link))
        open_link(channel, link);
    if (link->state == NODE_LINK_WAITING && channel->plain)
        try_token(channel, link);
    if (link->state == NODE_LINK_READY && channel->which == NODE_CHANNEL_CONTROL)
        ask_ticket(channel, link);
    for (unsigned i = 0; i < SERVICE_ROUNDS; i++) {
        int events = link->socket == NULL ? 0 : zsock_events(link->socket);
        bool out = (events & ZMQ_POLLOUT) != 0 && wants_out(link);
        if ((events & ZMQ_POLLIN) == 0 && !out)
            return;
        if ((events & ZMQ_POLLIN) != 0)
            receive(channel, link);
        else if (link->state == NODE_LINK_GREETING)
            send_hello(channel, link);
        else
            flush(channel, link);
    }
    link->again = channel->links_again = true;
}

void node_link_service(struct node_channel_actor *channel, struct node_link *link)
{
    assert(node_channel_is_here(channel));
    assert((link->socket == NULL) == (link->state == NODE_LINK_CLOSED));
    serve(channel, link);
    channel->unsettled |= link->state != NODE_LINK_READY || link->queue.n > 0;
}

/* What waited too long for a link that is not there. */
static void drop_stale(struct node_channel_actor *channel, struct node_link *link, uint64_t now_ms)
{
    while (link->queue.n > 0 && now_ms - first_queued(link)->queued_ms > UNSENT_MS)
        drop_first(channel, link);
}

static void tick_unanswered(struct node_channel_actor *channel, struct node_link *link, uint64_t now_ms)
{
    size_t gates = channel->plain ? 1 : node_keyring_count(channel->transport->keyring);
    unsigned most = gates > 1 ? GATE_DOUBLINGS : ANSWER_DOUBLINGS;
    uint64_t limit = (uint64_t)(gates > 1 ? ANSWER_GATE_MS : ANSWER_MS)
                     << (link->unanswered < most ? link->unanswered : most);
    drop_stale(channel, link, now_ms);
    if (link->state == NODE_LINK_CLOSED || now_ms - link->opened_ms <= limit)
        return;
    close_socket(channel, link);
    link->unanswered++;
    link->gate = (link->gate + 1) % gates;
}

static void tick_ready(struct node_channel_actor *channel, struct node_link *link, uint64_t now_ms)
{
    uint64_t freed = atomic_load(&link->account->freed);
    uint64_t limit = channel->which == NODE_CHANNEL_DATA ? STALL_DATA_MS : STALL_CONTROL_MS;
    if (link->expires_ms != 0 && node_wall_ms() >= link->expires_ms) {
        node_transport_log(channel, 2, "the credential of the peer at %s has expired", link->endpoint);
        back_off(channel, link);
        return;
    }
    if (freed != link->freed_seen || link->queue.n == 0) {
        link->freed_seen = freed;
        link->progress_ms = now_ms;
        return;
    }
    if (now_ms - link->progress_ms > limit) {
        node_transport_log(channel, 1, "%s accepts no data: reconnecting", link->endpoint);
        node_link_close(channel, link);
    }
}

/* Detects a connection that accepts bytes and delivers none, as one through a proxy can. No PING is sent
 * behind a backlog, where it could time out on a link that is only slow; tick_ready and TCP's own timeout
 * watch such a link. */
static void tick_heartbeat(struct node_channel_actor *channel, struct node_link *link, uint64_t now_ms)
{
    const uint8_t ping = NODE_FRAME_PING;
    if (channel->which != NODE_CHANNEL_CONTROL)
        return;
    if (link->awaits_pong && now_ms > link->heartbeat_ms + NODE_HEARTBEAT_TIMEOUT_MS) {
        node_transport_log(channel, 0, "%s did not reply to a heartbeat: reconnecting", link->endpoint);
        close_socket(channel, link);
    } else if (!link->awaits_pong && now_ms >= link->heartbeat_ms + NODE_HEARTBEAT_INTERVAL_MS &&
               atomic_load(&link->account->bytes) == 0 &&
               zmq_send(zsock_resolve(link->socket), &ping, 1, ZMQ_DONTWAIT) == 1) {
        link->awaits_pong = true;
        link->heartbeat_ms = now_ms;
    }
}

void node_link_tick(struct node_channel_actor *channel, struct node_link *link, uint64_t now_ms)
{
    if (link->state == NODE_LINK_READY)
        tick_ready(channel, link, now_ms);
    else
        tick_unanswered(channel, link, now_ms);
    if (link->state == NODE_LINK_READY)
        tick_heartbeat(channel, link, now_ms);
    if (now_ms > IDLE_MS && link->queue.n == 0 &&
        node_link_table_remove_idle(channel, link, now_ms - IDLE_MS))
        return;
    node_link_service(channel, link);
}
