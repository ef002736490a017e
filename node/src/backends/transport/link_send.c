/* Takes messages from a link's queue to the peer: over the link's own connection, or over a route, which is a
 * connection that the peer has dialled. The own connection is preferred, but a link changes to it only after
 * a pause, so that its messages stay in order. */
#include "backends/transport/link.h"

#include "platform/process/loop.h"
#include "platform/process/tcp.h"

#include <assert.h>

#define MESSAGES_PER_ROUND 32   /* sent, before others get their turn */
#define PAUSE_MS           1000 /* more than a message needs to arrive */

static struct node_outgoing *first_queued(const struct node_link *link)
{
    return REPLICA_ITEM(link->queue.first, struct node_outgoing, in_queue);
}

void node_link_send_drop(struct node_channel_actor *channel, struct node_link *link, uint64_t before_ms)
{
    while (link->queue.n > 0 && first_queued(link)->queued_ms < before_ms) {
        struct node_outgoing *outgoing = first_queued(link);
        replica_list_pop(&link->queue);
        node_queue_outgoing_free(outgoing);
        node_transport_count_dropped(channel->transport);
    }
}

struct node_route *node_link_send_choose_route(struct node_channel_actor *channel,
                                               const struct node_link *link)
{
    const bool is_in_use = link->is_blocked || node_now_ms() < link->routed_ms + PAUSE_MS;
    if (link->connection.is_proven && !is_in_use)
        return NULL;

    struct node_route *route = node_routes_find(&channel->routes, &link->to, link->endpoint);
    if (route == NULL || node_tcp_is_broken(route->fd, NODE_LINK_BROKEN_MS))
        return NULL;

    /* A data connection has no heartbeat, so it can outlast its path, or the process that dialled it. */
    if (channel->which == NODE_CHANNEL_DATA) {
        const bool is_current =
            route->generation == link->control.generation && route->offered_ms >= link->control.since_ms;
        return is_current ? route : NULL;
    }

    /* A connection that names another endpoint may come from a copy of the store. It is the last resort. */
    if (strcmp(route->endpoint, link->endpoint) == 0)
        return route;
    if (link->connection.is_proven)
        return NULL;
    return link->failed_ms != 0 || atomic_load(&link->is_passive) ? route : NULL;
}

static void free_sent(void *bytes, void *outgoing)
{
    (void)bytes;
    node_queue_outgoing_free(outgoing);
}

/* Ends a message whose header has been sent. The bytes go out as they lie, and libzmq's thread frees them. */
static void send_body(struct node_channel_actor *channel, struct node_link *link, void *socket)
{
    struct node_outgoing *outgoing = first_queued(link);
    void *bytes = outgoing->bytes; /* Once it is handed over, outgoing may be freed at any moment. */
    const size_t n = outgoing->n;
    zmq_msg_t body;
    assert(!atomic_load(&outgoing->handed));

    replica_list_pop(&link->queue);
    link->progress_ms = node_now_ms();
    atomic_fetch_add(&link->account->handed_n, 1);
    atomic_store_explicit(&outgoing->handed, true, memory_order_release);

    if (zmq_msg_init_data(&body, bytes, n, free_sent, outgoing) == 0) {
        atomic_fetch_add(&channel->transport->sent_bytes, n);
    } else {
        node_queue_outgoing_free(outgoing);
        zmq_msg_init(&body); /* The other end drops an empty message. */
        node_transport_count_dropped(channel->transport);
    }

    /* A body follows its header wherever that went: the queue is never full between them. */
    if (zmq_msg_send(&body, socket, ZMQ_DONTWAIT) < 0)
        zmq_msg_close(&body);
}

void node_link_send_on_connection(struct node_channel_actor *channel, struct node_link *link)
{
    void *socket = zsock_resolve(link->connection.socket);
    uint8_t header[NODE_FRAME_MESSAGE_PLAIN_SIZE];
    const size_t header_n = channel->plain ? NODE_FRAME_MESSAGE_PLAIN_SIZE : NODE_FRAME_MESSAGE_SIZE;
    assert(link->state == NODE_LINK_READY);

    memcpy(header + 1, link->to.bytes, REPLICA_ID_SIZE);
    memcpy(header + NODE_FRAME_MESSAGE_SIZE, link->connection.peer.token, NODE_TOKEN_SIZE);

    for (unsigned i = 0; i < MESSAGES_PER_ROUND && link->queue.n > 0; i++) {
        header[0] = (uint8_t)first_queued(link)->kind;
        if (zmq_send(socket, header, header_n, ZMQ_SNDMORE | ZMQ_DONTWAIT) < 0)
            return;
        send_body(channel, link, socket);
    }
}

/* Errors: AGAIN (the connection is full), UNAVAILABLE (it has ended). */
static int send_first_on_route(struct node_channel_actor *channel, struct node_link *link,
                               const struct node_route *route)
{
    void *socket = zsock_resolve(channel->router);
    uint8_t header[NODE_FRAME_MESSAGE_SIZE] = {(uint8_t)first_queued(link)->kind};

    /* Any use of the socket can consume the signal that a message has arrived. */
    channel->router_again = true;
    if (zmq_send(socket, route->id, sizeof route->id, ZMQ_SNDMORE | ZMQ_DONTWAIT) < 0)
        return zmq_errno() == EHOSTUNREACH ? REPLICA_E_UNAVAILABLE : REPLICA_E_AGAIN;

    memcpy(header + 1, route->tag, sizeof route->tag);
    zmq_send(socket, header, sizeof header, ZMQ_SNDMORE | ZMQ_DONTWAIT);
    send_body(channel, link, socket);
    link->routed_ms = link->progress_ms;
    return 0;
}

bool node_link_send_on_route(struct node_channel_actor *channel, struct node_link *link)
{
    struct node_route *route = link->queue.n > 0 ? node_link_send_choose_route(channel, link) : NULL;

    link->is_blocked = false;
    if (route == NULL)
        return false;

    int code = node_routes_check(channel, route);
    for (unsigned i = 0; code == 0 && i < MESSAGES_PER_ROUND && link->queue.n > 0; i++)
        code = send_first_on_route(channel, link, route);

    if (code == REPLICA_E_AGAIN) {
        link->is_blocked = true;
        channel->has_blocked = true;
        return false;
    }
    if (code != 0)
        node_routes_forget(channel, route);
    return link->queue.n > 0;
}

bool node_link_send_heartbeat(struct node_channel_actor *channel, struct node_link *link)
{
    const struct node_access *peer = &link->connection.peer;
    uint8_t frame[NODE_FRAME_ROUTE_SIZE + GOSSIP_ENDPOINT_MAX];
    assert(link->state == NODE_LINK_READY);

    const size_t n =
        node_route_frame_write(&channel->transport->hello, channel->plain ? peer->token : NULL, frame);
    return zmq_send(zsock_resolve(link->connection.socket), frame, n, ZMQ_DONTWAIT) >= 0;
}
