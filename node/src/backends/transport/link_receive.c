/* What the listener sends to a link: the frames of the handshake, replies, and the peer's messages. */
#include "backends/transport/link.h"

#include "backends/transport/bulk.h"
#include "platform/process/loop.h"

#include <assert.h>
#include <sodium.h>

#define FRAMES_PER_ROUND 8
#define PARTS_MAX        2 /* header, body */

struct frame {
    zmq_msg_t parts[PARTS_MAX];
    size_t n;
    const uint8_t *header;
    size_t header_n;
};

/* One of the two nodes has lost the other's session. On a plain channel, the control link renews both. */
static void introduce_again(struct node_channel_actor *channel, struct node_link *link)
{
    if (link->state != NODE_LINK_READY)
        return;

    if (channel->plain)
        node_link_table_token_lost(&channel->transport->channels[NODE_CHANNEL_CONTROL], &link->to,
                                   link->endpoint);
    node_link_greeting_begin(link);
}

/* Any WHO but the first means that libzmq has reconnected, perhaps to another node. */
static void on_who(struct node_link *link)
{
    if (link->connection.expects_who) {
        link->connection.expects_who = false;
        return;
    }

    link->connection.is_proven = false;
    link->lost_ms = node_now_ms();
    node_link_greeting_begin(link);
}

static void on_ticket(struct node_channel_actor *channel, const struct node_link *link,
                      const struct frame *frame)
{
    struct node_bulk *bulk = channel->transport->bulk;

    if (link->state == NODE_LINK_READY && bulk != NULL && frame->header_n == NODE_FRAME_TICKET_SIZE)
        node_bulk_peer_on_ticket(bulk, &link->connection.peer, link->endpoint, frame->header + 1);
}

static bool is_from_peer(const struct node_connection *connection, const struct frame *frame)
{
    if (!connection->is_proven)
        return false;
    if (frame->n != PARTS_MAX || frame->header_n != NODE_FRAME_MESSAGE_SIZE)
        return false;
    return sodium_memcmp(frame->header + 1, connection->tag, sizeof connection->tag) == 0;
}

static void on_message(struct node_channel_actor *channel, struct node_link *link, struct frame *frame)
{
    struct node_transport *transport = channel->transport;
    struct gossip_principal from;

    if (!is_from_peer(&link->connection, frame)) {
        node_transport_count_dropped(transport);
        return;
    }

    pthread_mutex_lock(&transport->lock);
    const int code =
        node_sessions_find_key(&transport->sessions, link->connection.peer.key, node_wall_ms(), &from);
    pthread_mutex_unlock(&transport->lock);
    if (code != 0) {
        node_transport_count_dropped(transport);
        introduce_again(channel, link);
        return;
    }

    link->connection.awaits_pong = false; /* The PONG may wait behind many messages. */
    node_link_table_touch(channel, link);
    node_listener_deliver(channel, frame->header[0], &from, &frame->parts[1]);
}

static void on_frame(struct node_channel_actor *channel, struct node_link *link, struct frame *frame)
{
    const uint8_t kind = frame->header[0];
    const bool has_body = frame->n == PARTS_MAX;

    if (kind == NODE_FRAME_MESSAGE || kind == NODE_FRAME_CALL)
        on_message(channel, link, frame);
    else if (kind == NODE_FRAME_STRANGER)
        introduce_again(channel, link);
    else if (channel->plain)
        return;
    else if (kind == NODE_FRAME_WHO)
        on_who(link);
    else if (kind == NODE_FRAME_ANSWER && has_body && frame->header_n == NODE_FRAME_ANSWER_SIZE)
        node_link_greeting_on_answer(channel, link, frame->header, &frame->parts[1]);
    else if (kind == NODE_FRAME_REFUSED && has_body)
        node_link_greeting_on_refusal(channel, link, &frame->parts[1]);
    else if (kind == NODE_FRAME_TICKET)
        on_ticket(channel, link, frame);
    else if (kind == NODE_FRAME_PONG)
        link->connection.awaits_pong = false;
}

void node_link_receive(struct node_channel_actor *channel, struct node_link *link)
{
    assert(node_channel_is_here(channel));

    for (unsigned i = 0; i < FRAMES_PER_ROUND && link->connection.socket != NULL; i++) {
        void *socket = zsock_resolve(link->connection.socket);
        struct frame frame;
        if (node_socket_receive_frames(socket, frame.parts, PARTS_MAX, &frame.n) != 0)
            return;

        frame.header = zmq_msg_data(&frame.parts[0]);
        frame.header_n = zmq_msg_size(&frame.parts[0]);
        if (frame.header_n > 0)
            on_frame(channel, link, &frame);
        node_socket_close_frames(frame.parts, PARTS_MAX);
    }
}
