/* Links, as their channel's actor drives them.
 *
 *   CLOSED ──messages──▶ DIALLING ──handshake──▶ GREETING ──ANSWER──▶ READY
 *
 * A READY link returns to GREETING when the listener has forgotten it, or when this node's hello has changed.
 * A GREETING link returns to DIALLING when another store answers, and tries the remaining addresses.
 *
 * From any state, a link is CLOSED when
 *   - it is refused, or no address leads to its peer: the next dial waits, twice as long each time;
 *   - the peer's credential has expired or is revoked;
 *   - no answer comes in time: the next dial begins at once, with the next gate;
 *   - its connection ends or has a broken path, or a heartbeat gets no reply in time;
 *   - it has something to send, and nothing leaves it;
 *   - nobody has used it for two minutes: then it is freed, too.
 *
 * Messages leave over the link's connection only in READY. In any state, they may leave over a connection
 * that the peer has dialled (link_send.c). A control link dials even then, because the handler has to learn
 * whether the peer is reachable, and the other channels need its address. */
#include "backends/transport/link.h"

#include "platform/process/loop.h"
#include "platform/process/tcp.h"

#include <assert.h>
#include <sodium.h>

#define SERVICE_ROUNDS 8 /* per turn */
/* For a connection and an answer. libzmq may never retry a handshake that has failed (its issue 3519), so the
 * socket is made anew then. Doubled at each further try: a node with a thousand callers needs longer to
 * answer. */
#define ANSWER_MS        10000
#define ANSWER_DOUBLINGS 2
/* The same while there are several gates to try, up to 16 s: two nodes may look for each other's at the same
 * time. */
#define ANSWER_GATE_MS 500
#define GATE_DOUBLINGS 5
/* A dial without a TCP connection is reported as failed after this time, although it goes on. That allows for
 * one lost SYN. A peer that is only slow to answer gets ANSWER_MS. */
#define REPORT_MS 3000
/* Between the starts of two dials, so that a peer that closes each connection costs little. */
#define REDIAL_MS 250
/* Between dials to a peer that cannot be dialled, while its own connection carries the messages. */
#define RECHECK_MS 60000
/* A message that waits this long for a connection is stale: the modules ask again by themselves. */
#define UNSENT_MS         5000
#define STALL_CONTROL_MS  10000  /* nothing left libzmq for that long, though something waits */
#define STALL_DATA_MS     30000  /* a MiB over 300 kbit/s */
#define IDLE_MS           120000 /* two minutes unused */
#define BACKOFF_MS        500    /* doubled each time … */
#define REFUSED_DOUBLINGS 5      /* … up to 16 s after a refusal, … */
#define MISSED_DOUBLINGS  3      /* … and to 4 s without an address, since names are corrected quickly */

static uint64_t doubled(uint64_t ms, unsigned times, unsigned times_max)
{
    return ms << (times < times_max ? times : times_max);
}

static bool is_control(const struct node_channel_actor *channel)
{
    return channel->which == NODE_CHANNEL_CONTROL;
}

static bool is_waiting(const struct node_link *link)
{
    return link->state == NODE_LINK_DIALLING || link->state == NODE_LINK_GREETING;
}

static void set_wanted(struct node_channel_actor *channel, struct node_link *link, bool is_wanted)
{
    pthread_mutex_lock(&channel->lock);
    link->is_wanted = is_wanted;
    pthread_mutex_unlock(&channel->lock);
}

/* Closing */

void node_link_disconnect(struct node_channel_actor *channel, struct node_link *link)
{
    assert(node_channel_is_here(channel)); /* A socket of libzmq is never used by two threads. */

    node_link_dial_end(channel, link);
    node_socket_close_link(channel, &link->connection.socket);
    link->connection = (struct node_connection){.socket = NULL};
    link->state = NODE_LINK_CLOSED;

    pthread_mutex_lock(&channel->lock);
    const bool was_connected = link->access.host[0] != '\0';
    link->access.host[0] = '\0';
    pthread_mutex_unlock(&channel->lock);

    if (was_connected)
        node_transport_report_contact(channel, NODE_CONTACT_CLOSED, &link->to, link->endpoint, "");
}

void node_link_close(struct node_channel_actor *channel, struct node_link *link)
{
    node_link_disconnect(channel, link);
    node_link_send_drop(channel, link, UINT64_MAX);
}

void node_link_free(struct node_link *link)
{
    assert(link->state == NODE_LINK_CLOSED);

    REPLICA_LIST_EACH (struct node_outgoing, outgoing, &link->arrived, in_queue)
        node_queue_outgoing_free(outgoing);
    REPLICA_LIST_EACH (struct node_outgoing, outgoing, &link->queue, in_queue)
        node_queue_outgoing_free(outgoing);
    node_queue_account_release(link->account);
    free(link);
}

/* The delay is random, so that many links do not all try again at the same time. */
static void postpone(struct node_link *link, unsigned doublings_max)
{
    const uint32_t half_ms = (uint32_t)doubled(BACKOFF_MS, link->refusals++, doublings_max) / 2;

    link->retry_ms = node_now_ms() + half_ms + randombytes_uniform(half_ms);
    link->good_host[0] = '\0';
    link->trying_ms = 0;
}

void node_link_back_off(struct node_channel_actor *channel, struct node_link *link)
{
    node_link_close(channel, link);
    postpone(link, REFUSED_DOUBLINGS);
}

static void report_failure(struct node_channel_actor *channel, struct node_link *link)
{
    link->failed_ms = node_now_ms();
    node_transport_report_contact(channel, NODE_CONTACT_DIAL_FAILED, &link->to, link->endpoint, "");
}

void node_link_give_up(struct node_channel_actor *channel, struct node_link *link)
{
    node_link_disconnect(channel, link);
    postpone(link, MISSED_DOUBLINGS);
    report_failure(channel, link);
}

/* The peer may have no other way to reach this node, so a control link does not wait for a message.
 * is_proven is not enough, because it is false while a reconnected link repeats its hello. */
static void reconnect(struct node_channel_actor *channel, struct node_link *link)
{
    if (is_control(channel) && link->connection.proven_ms != 0)
        set_wanted(channel, link, true);

    node_link_disconnect(channel, link);
    link->lost_ms = node_now_ms();
    link->retry_ms = link->opened_ms + REDIAL_MS;
}

static void restart_if_obsolete(struct node_channel_actor *channel, struct node_link *link,
                                const struct node_hello *peer)
{
    if (link == NULL || !replica_list_is_linked(&link->in_known))
        return;

    const struct node_connection *connection = &link->connection;
    if (connection->is_proven && !replica_id_equal(&connection->peer.store, &peer->store))
        return; /* Another store has that address here. */

    const bool has_restarted = connection->is_proven && connection->peer.generation < peer->generation;
    if (link->gate == peer->gate && !has_restarted)
        return;

    node_link_disconnect(channel, link);
    link->gate = peer->gate;
    link->retry_ms = 0;
    node_link_service(channel, link);
}

void node_link_on_peer_hello(struct node_channel_actor *channel, const struct node_hello *peer)
{
    const struct replica_id anybody = {{0}};

    restart_if_obsolete(channel, node_link_table_find(channel, &peer->store, peer->endpoint), peer);
    restart_if_obsolete(channel, node_link_table_find(channel, &anybody, peer->endpoint), peer);
}

void node_link_on_route(struct node_channel_actor *channel, const struct node_route *route)
{
    struct node_link *link = node_link_table_find(channel, &route->store, route->endpoint);

    if (link != NULL && is_control(channel) && (link->failed_ms != 0 || node_link_dial_is_failing(link))) {
        node_link_disconnect(channel, link);
        link->failed_ms = link->trying_ms = link->retry_ms = 0;
        link->timeouts = 0;
    }

    for (size_t i = channel->which; i < NODE_CHANNELS; i++)
        node_link_table_wake(&channel->transport->channels[i], &route->store, route->endpoint);
}

/* Service */

static bool may_dial(struct node_channel_actor *channel, const struct node_link *link)
{
    const uint64_t now_ms = node_now_ms();

    if (now_ms < link->retry_ms)
        return false;
    if (!is_control(channel))
        return link->control.host[0] != '\0';
    if (link->failed_ms == 0 || now_ms >= link->failed_ms + RECHECK_MS)
        return true;
    return node_link_send_choose_route(channel, link) == NULL;
}

static void dial_if_needed(struct node_channel_actor *channel, struct node_link *link, bool is_wanted)
{
    assert(link->state == NODE_LINK_CLOSED);

    if (!may_dial(channel, link))
        return;
    if (!is_control(channel) && !is_wanted && node_link_send_choose_route(channel, link) != NULL)
        return;

    set_wanted(channel, link, false);
    node_link_dial_begin(channel, link);
}

/* If the socket is full, the request is dropped: the stream that waits for the ticket asks again. */
static void ask_ticket(struct node_channel_actor *channel, struct node_link *link)
{
    const uint8_t header = NODE_FRAME_ASK_TICKET;

    pthread_mutex_lock(&channel->lock);
    const bool is_due = link->is_ticket_due;
    link->is_ticket_due = false;
    pthread_mutex_unlock(&channel->lock);

    if (is_due)
        zmq_send(zsock_resolve(link->connection.socket), &header, 1, ZMQ_DONTWAIT);
}

/* Returns whether there was anything to send. */
static bool send_next(struct node_channel_actor *channel, struct node_link *link)
{
    struct node_connection *connection = &link->connection;

    if (connection->is_hello_due && !channel->plain)
        node_link_greeting_send(channel, link);
    else if (link->state != NODE_LINK_READY)
        return false;
    else if (connection->is_route_due)
        connection->is_route_due = !node_link_send_heartbeat(channel, link);
    else if (link->queue.n > 0 && node_link_send_choose_route(channel, link) == NULL)
        node_link_send_on_connection(channel, link);
    else
        return false;
    return true;
}

/* One round on the link's connection. Returns whether there may be more to do.
 *
 * libzmq does not say that a connection has ended. But its socket is unwritable only while it is full or has
 * no connection, and it cannot be full if libzmq had released all messages before it was asked. */
static bool serve_connection(struct node_channel_actor *channel, struct node_link *link)
{
    const bool was_empty = atomic_load(&link->account->handed_n) == 0;
    const int events = zsock_events(link->connection.socket);

    if (events == 0 && was_empty) {
        reconnect(channel, link);
        return true;
    }
    if (events == 0)
        return atomic_load(&link->account->handed_n) == 0;

    const bool has_sent = (events & ZMQ_POLLOUT) != 0 && send_next(channel, link);
    if ((events & ZMQ_POLLIN) == 0)
        return has_sent;

    node_link_receive(channel, link);
    return true;
}

/* Returns whether there may be more to do. */
static bool serve_round(struct node_channel_actor *channel, struct node_link *link)
{
    pthread_mutex_lock(&channel->lock);
    const bool is_wanted = link->is_wanted;
    pthread_mutex_unlock(&channel->lock);

    const bool is_passive = atomic_load(&link->is_passive);
    const bool has_work = link->queue.n > 0 || is_wanted;
    if (!is_control(channel) && (has_work || is_waiting(link)))
        node_link_data_follow_control(channel, link);

    /* A peer that calls although the link is connected has lost its route. */
    if (link->state == NODE_LINK_READY && is_wanted) {
        set_wanted(channel, link, false);
        link->connection.is_route_due = true;
    }

    if (link->state == NODE_LINK_CLOSED && has_work && !is_passive)
        dial_if_needed(channel, link, is_wanted);
    if (link->state == NODE_LINK_DIALLING)
        node_link_dial_advance(channel, link);
    if (link->state == NODE_LINK_GREETING && channel->plain)
        node_link_data_take_token(channel, link);
    if (link->state == NODE_LINK_READY && is_control(channel))
        ask_ticket(channel, link);

    channel->unsettled |= is_wanted && !is_passive && node_now_ms() < link->retry_ms;

    const bool has_more = node_link_send_on_route(channel, link);
    if (link->connection.socket == NULL)
        return has_more;
    return serve_connection(channel, link) || has_more;
}

void node_link_service(struct node_channel_actor *channel, struct node_link *link)
{
    assert(node_channel_is_here(channel));
    assert((link->connection.socket != NULL) == (link->state >= NODE_LINK_GREETING));

    if (link->connection.is_proven &&
        node_revoked_covers(channel->transport->revoked, &link->connection.credential.lineage))
        node_link_back_off(channel, link);

    if (link->queue.n > 0 && link->connection.is_proven &&
        node_tcp_is_broken(link->connection.fd, NODE_LINK_BROKEN_MS))
        reconnect(channel, link);

    link->again = true;
    for (unsigned i = 0; i < SERVICE_ROUNDS && link->again; i++)
        link->again = serve_round(channel, link);
    channel->links_again |= link->again;

    if (!is_control(channel))
        node_link_data_call(channel, link);

    channel->unsettled |= is_waiting(link) || link->queue.n > 0;
}

/* Deadlines */

static void tick_unanswered(struct node_channel_actor *channel, struct node_link *link, uint64_t now_ms)
{
    const size_t gates = channel->plain ? 1 : node_keyring_count(channel->transport->keyring);
    uint64_t limit_ms = doubled(ANSWER_MS, link->timeouts, ANSWER_DOUBLINGS);
    if (gates > 1)
        limit_ms = doubled(ANSWER_GATE_MS, link->timeouts, GATE_DOUBLINGS);

    const bool is_heard = link->state == NODE_LINK_GREETING || node_link_dial_is_heard(link);
    if (link->trying_ms != 0 && now_ms >= link->trying_ms + (is_heard ? ANSWER_MS : REPORT_MS)) {
        link->trying_ms = 0;
        report_failure(channel, link);
    }
    if (now_ms <= link->opened_ms + limit_ms)
        return;

    node_link_disconnect(channel, link);
    link->timeouts++;
    link->gate = (link->gate + 1) % gates;
}

static void tick_queue(struct node_channel_actor *channel, struct node_link *link, uint64_t now_ms)
{
    const uint64_t freed = atomic_load(&link->account->freed);
    const uint64_t limit_ms = is_control(channel) ? STALL_CONTROL_MS : STALL_DATA_MS;
    struct node_route *route = node_link_send_choose_route(channel, link);
    const bool has_connection = route != NULL || link->state == NODE_LINK_READY;

    if (!has_connection && now_ms > UNSENT_MS)
        node_link_send_drop(channel, link, now_ms - UNSENT_MS);

    if (!has_connection || freed != link->freed_seen || link->queue.n == 0) {
        link->freed_seen = freed;
        link->progress_ms = now_ms;
        return;
    }
    if (now_ms <= link->progress_ms + limit_ms)
        return;

    node_transport_log(channel, 1, "%s accepts no data: reconnecting", link->endpoint);
    node_link_close(channel, link);
    if (route != NULL)
        node_routes_forget(channel, route);
}

/* Detects a connection that accepts bytes and delivers none, as one through a proxy can. No heartbeat is sent
 * behind a backlog, where it could time out on a link that is only slow; tick_queue and TCP's own timeout
 * watch such a link. */
static void tick_heartbeat(struct node_channel_actor *channel, struct node_link *link, uint64_t now_ms)
{
    struct node_connection *connection = &link->connection;

    if (connection->awaits_pong) {
        if (now_ms <= connection->heartbeat_ms + NODE_HEARTBEAT_TIMEOUT_MS)
            return;
        node_transport_log(channel, 0, "%s did not reply to a heartbeat: reconnecting", link->endpoint);
        reconnect(channel, link);
        return;
    }

    if (now_ms < connection->heartbeat_ms + NODE_HEARTBEAT_INTERVAL_MS)
        return;
    if (atomic_load(&link->account->bytes) == 0 && node_link_send_heartbeat(channel, link)) {
        connection->awaits_pong = true;
        connection->heartbeat_ms = now_ms;
    }
}

void node_link_tick(struct node_channel_actor *channel, struct node_link *link, uint64_t now_ms)
{
    const uint64_t expires_ms = link->connection.expires_ms;
    if (expires_ms != 0 && node_wall_ms() >= expires_ms) {
        node_transport_log(channel, 2, "the credential of the peer at %s has expired", link->endpoint);
        node_link_back_off(channel, link);
    }

    tick_queue(channel, link, now_ms);
    if (is_waiting(link))
        tick_unanswered(channel, link, now_ms);
    if (link->state == NODE_LINK_READY && is_control(channel))
        tick_heartbeat(channel, link, now_ms);

    if (now_ms > IDLE_MS && link->queue.n == 0 &&
        node_link_table_remove_idle(channel, link, now_ms - IDLE_MS))
        return;
    node_link_service(channel, link);
}
