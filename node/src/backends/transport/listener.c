/* The listening side: who speaks on which connection.
 *
 * Nothing that a peer sends is believed before its hello was checked against the CURVE key of the very
 * connection that it came over. libzmq's routing ids are not bound to that key, so they only tell the way
 * back (routes.h). */
#include "backends/transport/bulk.h"
#include "backends/transport/link.h"

#include "gossip/member.h"

#include "platform/process/loop.h"

#include <assert.h>
#include <sodium.h>

#define REASON_OUTDATED "its release is too old; upgrade it to Remora " GOSSIP_OLDEST_RELEASE " first"

#define MESSAGES_PER_TURN 64
#define PARTS_MAX         3 /* routing id, header, bytes */

struct inbound {
    zmq_msg_t parts[PARTS_MAX];
    size_t n;
    uint8_t key[NODE_CURVE_KEY_SIZE]; /* of the connection; not on a plain channel */
    const uint8_t *header;
    size_t header_n;
    bool is_answered; /* its routing id has been used up */
};

/* Back over the connection that it came from, once for each message. A peer that does not read is not waited
 * for: what its queue does not take is dropped, and the peer asks again. */
static void reply(struct node_channel_actor *channel, struct inbound *inbound, const void *header,
                  size_t header_n, const struct replica_buffer *body)
{
    void *socket = zsock_resolve(channel->router);
    assert(!inbound->is_answered);
    if (body != NULL && body->failed)
        return;
    inbound->is_answered = true;
    if (zmq_msg_send(&inbound->parts[0], socket, ZMQ_SNDMORE | ZMQ_DONTWAIT) < 0)
        return;
    zmq_send(socket, header, header_n, ZMQ_DONTWAIT | (body != NULL ? ZMQ_SNDMORE : 0));
    if (body != NULL)
        zmq_send(socket, body->data, body->size, ZMQ_DONTWAIT);
}

static void reply_kind(struct node_channel_actor *channel, struct inbound *inbound, enum node_frame_kind kind)
{
    uint8_t header = (uint8_t)kind;
    reply(channel, inbound, &header, 1, NULL);
}

void node_listener_code_refusal(struct replica_codec *c, struct node_refused_frame *frame)
{
    replica_codec_begin(c);
    replica_codec_int(c, &frame->code);
    replica_codec_str(c, &frame->reason, &frame->reason_n, NODE_REFUSED_REASON_MAX);
    replica_codec_id(c, &frame->cluster);
    replica_codec_end(c);
}

static void refuse(struct node_channel_actor *channel, struct inbound *inbound, int code, const char *reason,
                   const struct replica_id *cluster)
{
    const uint8_t header = NODE_FRAME_REFUSED;
    const struct node_refused_frame frame = {code, reason, strlen(reason), *cluster};
    struct replica_buffer body = {0};
    REPLICA_ENCODE(&body, node_listener_code_refusal, &frame);
    reply(channel, inbound, &header, 1, &body);
    replica_buffer_close(&body);
    atomic_fetch_add(&channel->transport->refused, 1);
}

int node_listener_check_peer(struct node_transport *transport, const struct node_hello *hello,
                             const char **ret_reason, struct replica_id *ret_own_cluster)
{
    struct node_hello own;
    pthread_mutex_lock(&transport->lock);
    own = transport->hello;
    pthread_mutex_unlock(&transport->lock);
    memset(ret_own_cluster, 0, sizeof *ret_own_cluster);
    if (hello->protocol_max < own.protocol_min || hello->protocol_min > own.protocol_max) {
        *ret_reason = "no protocol version in common";
        return REPLICA_E_VERSION;
    }
    if (((hello->features ^ own.features) & NODE_FEATURE_DATA_PLAIN) != 0) {
        *ret_reason =
            "only one of the two nodes sends data unencrypted; set data-plain on all nodes or on none";
        return REPLICA_E_MISMATCH;
    }
    if (!replica_id_is_zero(&hello->cluster) && !replica_id_is_zero(&own.cluster) &&
        !replica_id_equal(&hello->cluster, &own.cluster)) {
        *ret_reason = "another cluster";
        *ret_own_cluster = own.cluster;
        return REPLICA_E_MISMATCH;
    }
    return 0;
}

static void remember_foreigner(struct node_transport *transport, const struct node_hello *hello)
{
    struct node_foreigner *all = transport->foreigners,
                          latest = {.store = hello->store, .cluster = hello->cluster};
    struct gossip_endpoint parsed;
    size_t at = 0;
    if (gossip_endpoint_parse(hello->endpoint, &parsed) != 0)
        return; /* it is shown to people */
    memcpy(latest.endpoint, hello->endpoint, sizeof latest.endpoint);
    pthread_mutex_lock(&transport->lock);
    while (at < transport->foreigners_n && !replica_id_equal(&all[at].store, &hello->store))
        at++;
    if (at == transport->foreigners_n && at < NODE_FOREIGNERS_MAX)
        transport->foreigners_n++;
    if (at == NODE_FOREIGNERS_MAX)
        at--;
    memmove(&all[1], &all[0], at * sizeof all[0]);
    all[0] = latest;
    pthread_mutex_unlock(&transport->lock);
}

size_t node_transport_foreigners(struct node_transport *transport,
                                 struct node_foreigner ret_foreigners[NODE_FOREIGNERS_MAX])
{
    size_t n;
    if (transport == NULL)
        return 0;
    pthread_mutex_lock(&transport->lock);
    n = transport->foreigners_n;
    assert(n <= NODE_FOREIGNERS_MAX);
    memcpy(ret_foreigners, transport->foreigners, n * sizeof ret_foreigners[0]);
    pthread_mutex_unlock(&transport->lock);
    return n;
}

static void log_refused(struct node_channel_actor *channel, struct inbound *inbound,
                        const struct node_hello *hello, int code, const char *reason,
                        const struct replica_id *own_cluster)
{
    /* Not of the first part: that one is the router's own, and came from nowhere. */
    const char *address = zmq_msg_gets(&inbound->parts[1], "Peer-Address");
    const struct node_transport_handler *handler = &channel->transport->handler;
    char theirs[33], ours[33], store[33];
    if (handler->on_refused != NULL)
        handler->on_refused(handler->context, hello, address, reason);
    if (code == REPLICA_E_MISMATCH && !replica_id_is_zero(own_cluster)) {
        remember_foreigner(channel->transport, hello);
        replica_id_format(&hello->cluster, theirs);
        replica_id_format(own_cluster, ours);
        replica_id_format(&hello->store, store);
        node_transport_log(channel, 2,
                           "refused store %s at %s: it belongs to cluster %s, this node to cluster %s", store,
                           hello->endpoint, theirs, ours);
    } else
        node_transport_log(channel, 2, "refused a peer at %s: %s",
                           address != NULL ? address : "an unknown address", reason);
}

static void answer(struct node_channel_actor *channel, struct inbound *inbound, const uint8_t *token)
{
    struct node_transport *transport = channel->transport;
    uint8_t header[NODE_FRAME_ANSWER_SIZE] = {NODE_FRAME_ANSWER};
    struct replica_buffer body;
    if (node_hello_prove(transport->curve_secret, inbound->key, inbound->header + 1, token, header + 1) != 0)
        return;
    memcpy(header + 1 + NODE_PROOF_SIZE, token, NODE_TOKEN_SIZE);
    replica_buffer_init(&body);
    pthread_mutex_lock(&transport->lock);
    replica_buffer_append(&body, transport->hello_packed.data, transport->hello_packed.size);
    pthread_mutex_unlock(&transport->lock);
    reply(channel, inbound, header, sizeof header, &body);
    replica_buffer_close(&body);
}

/* The check and the insertion share the lock, so a concurrent node_transport_drop_revoked cannot miss the session. */
int node_listener_open_session(struct node_transport *transport, const struct node_hello *hello,
                               const struct gossip_principal *principal, uint8_t ret_token[NODE_TOKEN_SIZE],
                               const char **ret_reason)
{
    int code = REPLICA_E_DENIED;
    pthread_mutex_lock(&transport->lock);
    if (!node_revoked_covers(transport->revoked, &hello->lineage))
        code = node_sessions_put(&transport->sessions, hello->curve_public, hello, principal, ret_token);
    pthread_mutex_unlock(&transport->lock);
    if (code != 0)
        *ret_reason = code == REPLICA_E_DENIED    ? NODE_REASON_REVOKED
                      : code == REPLICA_E_VERSION ? REASON_OUTDATED
                                                  : replica_error_text(code);
    return code;
}

static void on_hello(struct node_channel_actor *channel, struct inbound *inbound)
{
    struct node_transport *transport = channel->transport;
    struct gossip_principal principal;
    struct node_hello hello = {0};
    struct replica_id own_cluster;
    uint8_t token[NODE_TOKEN_SIZE];
    const char *reason;
    int code;
    if (inbound->header_n != NODE_FRAME_HELLO_SIZE || inbound->n != PARTS_MAX) {
        node_transport_count_dropped(channel->transport);
        return;
    }
    memset(&own_cluster, 0, sizeof own_cluster);
    code = node_hello_check(transport->keyring, zmq_msg_data(&inbound->parts[2]),
                            zmq_msg_size(&inbound->parts[2]), inbound->key, node_wall_ms(), &hello,
                            &principal, &reason);
    if (code == 0)
        code = node_listener_check_peer(transport, &hello, &reason, &own_cluster);
    if (code == 0)
        code = node_listener_open_session(transport, &hello, &principal, token, &reason);
    if (code != 0) {
        log_refused(channel, inbound, &hello, code, reason, &own_cluster);
        refuse(channel, inbound, code, reason, &own_cluster);
        return;
    }
    answer(channel, inbound, token);
    node_link_on_peer_hello(channel, &hello);
}

static int find_sender(struct node_channel_actor *channel, const struct inbound *inbound,
                       struct gossip_principal *ret_principal)
{
    struct node_transport *transport = channel->transport;
    uint64_t wall_ms = node_wall_ms();
    int code;
    assert(!channel->plain || inbound->header_n == NODE_FRAME_MESSAGE_PLAIN_SIZE); /* the token ends it */
    pthread_mutex_lock(&transport->lock);
    code = channel->plain
               ? node_sessions_find_token(&transport->sessions, inbound->header + NODE_FRAME_MESSAGE_SIZE,
                                          wall_ms, ret_principal)
               : node_sessions_find_key(&transport->sessions, inbound->key, wall_ms, ret_principal);
    pthread_mutex_unlock(&transport->lock);
    return code;
}

static bool is_for_us(const struct node_channel_actor *channel, const uint8_t *to)
{
    struct replica_id id;
    memcpy(id.bytes, to, sizeof id.bytes);
    return replica_id_is_zero(&id) || replica_id_equal(&id, &channel->transport->hello.store);
}

void node_listener_deliver(struct node_channel_actor *channel, enum node_frame_kind kind,
                           const struct gossip_principal *from, zmq_msg_t *body)
{
    struct node_transport *transport = channel->transport;
    const size_t n = zmq_msg_size(body);
    assert(kind == NODE_FRAME_MESSAGE || kind == NODE_FRAME_CALL);

    if (n == 0 || (kind == NODE_FRAME_CALL && channel->which != NODE_CHANNEL_CONTROL)) {
        node_transport_count_dropped(transport);
        return;
    }

    atomic_fetch_add(&transport->received_bytes, n);
    if (kind == NODE_FRAME_CALL)
        node_call_answer(channel, &from->store, zmq_msg_data(body), n);
    else
        transport->handler.on_message(transport->handler.context, channel->which, from, zmq_msg_data(body),
                                      n);
}

/* A peer can choose its routing id, and so take over that of a connection that has ended. It cannot choose one
 * that libzmq has generated, because it never learns any. */
static bool has_generated_id(struct inbound *inbound)
{
    const uint8_t *id = zmq_msg_data(&inbound->parts[0]);

    return zmq_msg_size(&inbound->parts[0]) == NODE_ROUTE_ID_SIZE && id[0] == 0;
}

static void on_message(struct node_channel_actor *channel, struct inbound *inbound)
{
    size_t expected = channel->plain ? NODE_FRAME_MESSAGE_PLAIN_SIZE : NODE_FRAME_MESSAGE_SIZE;
    struct gossip_principal from;
    int code;
    if (inbound->header_n != expected || inbound->n != PARTS_MAX || zmq_msg_size(&inbound->parts[2]) == 0) {
        node_transport_count_dropped(channel->transport);
        return;
    }
    code = find_sender(channel, inbound, &from);
    if (code != 0 || !is_for_us(channel, inbound->header + 1)) {
        node_transport_count_dropped(channel->transport);
        if (code != 0)
            reply_kind(channel, inbound, NODE_FRAME_STRANGER);
        return;
    }
    if (has_generated_id(inbound))
        node_routes_on_message(&channel->routes, &from.store, zmq_msg_data(&inbound->parts[0]));
    node_listener_deliver(channel, inbound->header[0], &from, &inbound->parts[2]);
}

/* Whether the peer has heard where this node listens for contents now. Else it is made to say hello again, by
 * whose answer it learns that, and asks again. */
static bool knows_port(struct node_channel_actor *channel, const struct inbound *inbound)
{
    struct node_transport *transport = channel->transport;
    bool outdated;
    pthread_mutex_lock(&transport->lock);
    outdated = node_sessions_is_outdated(&transport->sessions, inbound->key);
    pthread_mutex_unlock(&transport->lock);
    return !outdated;
}

static void on_ask_ticket(struct node_channel_actor *channel, struct inbound *inbound)
{
    uint8_t header[NODE_FRAME_TICKET_SIZE] = {NODE_FRAME_TICKET};
    struct node_transport *transport = channel->transport;
    struct gossip_principal from;
    int code = transport->bulk == NULL ? REPLICA_E_INVALID : find_sender(channel, inbound, &from);
    if (code != 0) {
        node_transport_count_dropped(channel->transport);
        if (transport->bulk != NULL)
            reply_kind(channel, inbound, NODE_FRAME_STRANGER);
        return;
    }
    if (!knows_port(channel, inbound)) {
        reply_kind(channel, inbound, NODE_FRAME_STRANGER);
        return;
    }
    node_bulk_ticket_issue(transport->bulk, inbound->key, header + 1);
    reply(channel, inbound, header, sizeof header, NULL);
}

/* Errors: MALFORMED. */
static int read_route(const struct node_channel_actor *channel, struct inbound *inbound,
                      struct node_route *ret_offer)
{
    if (!has_generated_id(inbound) || inbound->n != 2)
        return REPLICA_E_MALFORMED;

    const int code = node_route_frame_read(inbound->header, inbound->header_n, ret_offer);
    if (code != 0)
        return code;

    memcpy(ret_offer->id, zmq_msg_data(&inbound->parts[0]), sizeof ret_offer->id);
    ret_offer->fd = zmq_msg_get(&inbound->parts[1], ZMQ_SRCFD);
    if (!channel->plain)
        memcpy(ret_offer->key, inbound->key, sizeof ret_offer->key);
    return 0;
}

/* Fills in the offer's store and, unless the frame has brought it, its token. Errors: NOTFOUND, EXPIRED. */
static int authenticate_route(const struct node_channel_actor *channel, struct node_route *offer)
{
    struct node_transport *transport = channel->transport;
    struct gossip_principal from;
    int code = 0;

    pthread_mutex_lock(&transport->lock);
    if (!channel->plain)
        code = node_sessions_get_token(&transport->sessions, offer->key, offer->token);
    if (code == 0)
        code = node_sessions_find_token(&transport->sessions, offer->token, node_wall_ms(), &from);
    pthread_mutex_unlock(&transport->lock);

    if (code == 0)
        offer->store = from.store;
    return code;
}

static void on_route(struct node_channel_actor *channel, struct inbound *inbound)
{
    struct node_route offer;

    if (read_route(channel, inbound, &offer) != 0) {
        node_transport_count_dropped(channel->transport);
        return;
    }
    if (authenticate_route(channel, &offer) != 0) {
        reply_kind(channel, inbound, NODE_FRAME_STRANGER);
        return;
    }

    const char *address = zmq_msg_gets(&inbound->parts[1], "Peer-Address");
    node_routes_offer(channel, &offer, address != NULL ? address : "");

    /* A peer that is called to the bulk port never asks for a ticket, so it learns of a new port here. */
    if (channel->which == NODE_CHANNEL_CONTROL)
        reply_kind(channel, inbound, knows_port(channel, inbound) ? NODE_FRAME_PONG : NODE_FRAME_STRANGER);
}

static void on_inbound(struct node_channel_actor *channel, struct inbound *inbound)
{
    bool probe = inbound->n == 2 && zmq_msg_size(&inbound->parts[1]) == 0;
    inbound->header = zmq_msg_data(&inbound->parts[1]);
    inbound->header_n = zmq_msg_size(&inbound->parts[1]);
    inbound->is_answered = false;
    if (inbound->n < 2 || inbound->n > PARTS_MAX || (inbound->header_n == 0 && !probe) ||
        (!channel->plain && node_zap_user(&inbound->parts[1], inbound->key) != 0))
        node_transport_count_dropped(channel->transport);
    else if (!probe && inbound->header[0] == NODE_FRAME_ROUTE)
        on_route(channel, inbound);
    else if (channel->plain && (probe || inbound->header[0] != NODE_FRAME_MESSAGE))
        node_transport_count_dropped(channel->transport); /* who one is, is said on the control channel */
    else if (probe)
        reply_kind(channel, inbound, NODE_FRAME_WHO);
    else if (inbound->header[0] == NODE_FRAME_HELLO)
        on_hello(channel, inbound);
    else if (inbound->header[0] == NODE_FRAME_MESSAGE || inbound->header[0] == NODE_FRAME_CALL)
        on_message(channel, inbound);
    else if (inbound->header[0] == NODE_FRAME_ASK_TICKET && channel->which == NODE_CHANNEL_CONTROL)
        on_ask_ticket(channel, inbound);
    else
        node_transport_count_dropped(channel->transport);
}

void node_listener_service(struct node_channel_actor *channel)
{
    void *socket = zsock_resolve(channel->router);
    struct inbound inbound;
    assert(node_channel_is_here(channel));
    for (unsigned i = 0; i < MESSAGES_PER_TURN; i++) {
        if (node_socket_receive_frames(socket, inbound.parts, PARTS_MAX, &inbound.n) != 0)
            break;
        on_inbound(channel, &inbound);
        node_socket_close_frames(inbound.parts, PARTS_MAX);
    }
    channel->router_again = (zsock_events(channel->router) & ZMQ_POLLIN) != 0;
}
