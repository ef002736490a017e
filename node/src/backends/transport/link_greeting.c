/* A link's hello, and the listener's answer or refusal. */
#include "backends/transport/link.h"

#include "platform/process/loop.h"
#include "platform/process/tcp.h"

#include <assert.h>
#include <sodium.h>

struct answer {
    const uint8_t *proof, *token;
    struct node_hello hello;
    struct gossip_principal principal;
    uint64_t round_trip_us;
    const char *reason; /* why it is not accepted */
};

void node_link_greeting_begin(struct node_link *link)
{
    if (link->connection.socket == NULL)
        return;

    link->state = NODE_LINK_GREETING;
    link->connection.is_hello_due = true;
    link->opened_ms = node_now_ms();
}

void node_link_greeting_send(struct node_channel_actor *channel, struct node_link *link)
{
    struct node_transport *transport = channel->transport;
    struct node_connection *connection = &link->connection;
    void *socket = zsock_resolve(connection->socket);
    uint8_t header[NODE_FRAME_HELLO_SIZE] = {NODE_FRAME_HELLO};
    assert(link->state == NODE_LINK_GREETING);
    assert(!channel->plain);

    randombytes_buf(connection->nonce, sizeof connection->nonce);
    memcpy(header + 1, connection->nonce, sizeof connection->nonce);
    if (zmq_send(socket, header, sizeof header, ZMQ_SNDMORE | ZMQ_DONTWAIT) < 0)
        return;

    pthread_mutex_lock(&transport->lock);
    zmq_send(socket, transport->hello_packed.data, transport->hello_packed.size, ZMQ_DONTWAIT);
    pthread_mutex_unlock(&transport->lock);

    connection->is_hello_due = false;
    connection->hellos_n++;
}

/* The listener must be a permitted peer, and hold the CURVE key that its hello names. AGAIN: the answer may
 * belong to an earlier hello, so the link waits for another one, or for its timeout. */
static int check_answer(struct node_transport *transport, const struct node_connection *connection,
                        zmq_msg_t *body, struct answer *answer)
{
    struct replica_id own_cluster;
    uint8_t proof[NODE_PROOF_SIZE];

    int code = node_hello_check(transport->keyring, zmq_msg_data(body), zmq_msg_size(body), NULL,
                                node_wall_ms(), &answer->hello, &answer->principal, &answer->reason);
    if (code != 0)
        return code;

    code = node_listener_check_peer(transport, &answer->hello, &answer->reason, &own_cluster);
    if (code != 0)
        return code;

    code = node_hello_prove(transport->curve_secret, answer->hello.curve_public, connection->nonce,
                            answer->token, proof);
    if (code == 0 && sodium_memcmp(proof, answer->proof, sizeof proof) == 0)
        return 0;

    answer->reason = "it does not hold the key that its hello names";
    return connection->hellos_n > 1 ? REPLICA_E_AGAIN : REPLICA_E_DENIED;
}

static uint16_t data_port_of(const struct node_link *link, const struct node_hello *hello)
{
    struct gossip_endpoint endpoint;

    if (hello->data_port != 0)
        return hello->data_port;

    const int code = gossip_endpoint_parse(link->endpoint, &endpoint);
    assert(code == 0);
    return (uint16_t)(endpoint.port + 1);
}

/* The peer gets a session, as if it had dialled. So one table decides who may speak, whichever node has
 * opened the connection. Errors: DENIED, NOMEM, VERSION. */
static int accept_answer(struct node_channel_actor *channel, struct node_link *link, struct answer *answer)
{
    struct node_transport *transport = channel->transport;
    struct node_connection *connection = &link->connection;
    const struct node_hello *hello = &answer->hello;
    struct node_access *peer = &connection->peer;

    connection->credential = (struct node_transport_peer){hello->lineage, hello->features};
    pthread_mutex_lock(&channel->lock);
    link->proved_store = hello->store;
    link->proved = connection->credential;
    pthread_mutex_unlock(&channel->lock);

    answer->reason = NODE_REASON_REVOKED;
    if (node_revoked_covers(transport->revoked, &hello->lineage))
        return REPLICA_E_DENIED;

    *peer = (struct node_access){
        .store = hello->store,
        .generation = hello->generation,
        .round_trip_us = answer->round_trip_us,
        .data_port = data_port_of(link, hello),
        .bulk_port = hello->bulk_port,
        .has_token = true,
    };
    memcpy(peer->key, hello->curve_public, sizeof peer->key);
    memcpy(peer->host, connection->host, sizeof peer->host);
    memcpy(peer->token, answer->token, sizeof peer->token);
    connection->expires_ms = hello->expires_ms;

    const int code = node_routes_make_tag(channel, peer->key, peer->token, connection->tag);
    if (code != 0)
        return code;
    return node_listener_open_session(transport, hello, &answer->principal, NULL, &answer->reason);
}

void node_link_greeting_finish(struct node_channel_actor *channel, struct node_link *link)
{
    struct node_connection *connection = &link->connection;
    assert(connection->socket != NULL);

    node_link_dial_end(channel, link);
    link->state = NODE_LINK_READY;
    link->refusals = link->timeouts = 0;
    link->trying_ms = link->failed_ms = 0;
    link->progress_ms = node_now_ms();
    memcpy(link->good_host, connection->host, sizeof link->good_host);

    connection->is_proven = true;
    connection->proven_ms = link->progress_ms;
    connection->peer.since_ms = link->lost_ms;
    connection->is_hello_due = false;
    connection->hellos_n = 0;
    connection->is_route_due = true;
    connection->awaits_pong = false;
    connection->heartbeat_ms = link->progress_ms;

    if (channel->which != NODE_CHANNEL_CONTROL)
        return;

    pthread_mutex_lock(&channel->lock);
    const bool was_connected = link->access.host[0] != '\0';
    link->is_admitted = true;
    link->refusal[0] = '\0';
    link->access = connection->peer;
    link->proved_store = connection->peer.store;
    link->proved = connection->credential;
    pthread_mutex_unlock(&channel->lock);

    node_link_table_wake(&channel->transport->channels[NODE_CHANNEL_DATA], &link->to, link->endpoint);
    if (!was_connected)
        node_transport_report_contact(channel, NODE_CONTACT_DIALLED, &link->to, link->endpoint,
                                      connection->host);
}

void node_link_greeting_on_answer(struct node_channel_actor *channel, struct node_link *link,
                                  const uint8_t header[NODE_FRAME_ANSWER_SIZE], zmq_msg_t *body)
{
    struct answer answer = {.proof = header + 1, .token = header + 1 + NODE_PROOF_SIZE};

    if (link->state != NODE_LINK_GREETING || link->connection.is_hello_due)
        return;

    int code = check_answer(channel->transport, &link->connection, body, &answer);
    if (code == REPLICA_E_AGAIN)
        return;

    if (code == 0 && !replica_id_is_zero(&link->to) && !replica_id_equal(&link->to, &answer.hello.store)) {
        node_transport_log(channel, 0, "another node answers for %s at %s", link->endpoint,
                           link->connection.host);
        node_link_dial_reject(channel, link);
        return;
    }

    link->connection.fd = zmq_msg_get(body, ZMQ_SRCFD);
    answer.round_trip_us = node_tcp_round_trip_us(link->connection.fd);
    if (code == 0)
        code = accept_answer(channel, link, &answer);
    if (code == 0) {
        atomic_store(&channel->transport->gate, link->gate);
        node_link_greeting_finish(channel, link);
        return;
    }

    /* The end of the peer's credential is intended, so it is no problem of this node. */
    node_transport_log(channel, 2, "refused the peer at %s: %s", link->endpoint, answer.reason);
    if (code != REPLICA_E_EXPIRED && strcmp(answer.reason, NODE_REASON_REVOKED) != 0)
        node_link_table_refused(channel, link, answer.reason);
    node_link_back_off(channel, link);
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

void node_link_greeting_on_refusal(struct node_channel_actor *channel, struct node_link *link,
                                   zmq_msg_t *body)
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
    node_link_back_off(channel, link);
}
