/* CALL: a node that cannot dial a peer's data or bulk port asks that peer to dial. A node that is about to
 * request pieces may also call, so that the bulk connection is ready for them.
 *
 * A call names no address. The peer dials only the host at which its own control link is connected to the
 * caller, and a port of the caller's hello. So a caller cannot direct a node at any host but its own. It
 * cannot exhaust the node either: there is one data link for each peer, and bulk connections count against
 * the limits of those that the caller could open itself. */
#include "backends/transport/bulk.h"
#include "backends/transport/link.h"
#include "backends/transport/padding.h"

#include <assert.h>

#define PADDING_SIZE 1500 /* fills an Ethernet packet */

/* The first byte of the body. A ticket follows CALL_BULK and CALL_EXPECT. */
enum call_kind { CALL_PADDING = 0, CALL_DATA = 1, CALL_BULK = 2, CALL_EXPECT = 3 };

/* A call that is lost is repeated by the link or stream that waits for its connection. */
static void send_call(struct node_transport *transport, const struct replica_id *to, const char *endpoint,
                      const uint8_t *body, size_t n)
{
    struct node_channel_actor *control = &transport->channels[NODE_CHANNEL_CONTROL];
    struct node_outgoing *outgoing = calloc(1, sizeof *outgoing);
    void *bytes = malloc(n);

    if (outgoing != NULL && bytes != NULL) {
        outgoing->kind = NODE_FRAME_CALL;
        outgoing->bytes = memcpy(bytes, body, n);
        outgoing->n = n;
        if (node_link_table_push(control, to, endpoint, outgoing, NODE_LINK_DIAL_AS_BEFORE) == 0)
            return;
    }

    free(bytes);
    free(outgoing);
}

void node_call_data(struct node_transport *transport, const struct replica_id *to, const char *endpoint)
{
    const uint8_t body = CALL_DATA;

    send_call(transport, to, endpoint, &body, sizeof body);
}

void node_call_bulk(struct node_transport *transport, const struct replica_id *to, const char *endpoint,
                    const uint8_t *ticket)
{
    uint8_t body[1 + NODE_BULK_TICKET_SIZE] = {CALL_BULK};

    memcpy(body + 1, ticket, NODE_BULK_TICKET_SIZE);
    send_call(transport, to, endpoint, body, sizeof body);
}

void node_transport_expect_pieces(struct node_transport *transport, const struct replica_id *from,
                                  const char *endpoint)
{
    uint8_t body[1 + NODE_BULK_TICKET_SIZE] = {CALL_EXPECT};
    struct node_access access;

    if (transport == NULL || transport->bulk == NULL)
        return;
    if (node_link_table_access(&transport->channels[NODE_CHANNEL_CONTROL], from, endpoint, &access) != 0)
        return;

    node_bulk_ticket_issue(transport->bulk, access.key, body + 1);
    send_call(transport, from, endpoint, body, sizeof body);
}

void node_transport_send_padding(struct node_transport *transport, const struct replica_id *to,
                                 const char *endpoint)
{
    static const uint8_t body[PADDING_SIZE] = {CALL_PADDING};

    if (transport != NULL)
        send_call(transport, to, endpoint, body, sizeof body);
}

void node_call_answer(struct node_channel_actor *control, const struct replica_id *from, const uint8_t *body,
                      size_t n)
{
    struct node_transport *transport = control->transport;
    char endpoint[GOSSIP_ENDPOINT_MAX + 1];
    struct node_access caller;
    assert(control->which == NODE_CHANNEL_CONTROL);
    assert(n > 0);

    if (body[0] == CALL_PADDING)
        return;
    if (node_link_table_find_store(control, from, endpoint, &caller) != 0)
        return;

    const bool can_dial = caller.host[0] != '\0';
    const bool has_ticket = n == 1 + NODE_BULK_TICKET_SIZE && transport->bulk != NULL;
    if (body[0] == CALL_DATA && n == 1 && can_dial)
        node_link_table_want(&transport->channels[NODE_CHANNEL_DATA], from, endpoint);
    else if (body[0] == CALL_BULK && has_ticket && can_dial)
        node_bulk_receive_called(transport->bulk, &caller, body + 1);
    else if (body[0] == CALL_EXPECT && has_ticket)
        node_bulk_send_prepare(transport->bulk, &caller, endpoint, body + 1);
}
