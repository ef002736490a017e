/* padding: keeps a small control message from passing a path that loses full-sized packets. */
#ifndef NODE_TRANSPORT_PADDING_H
#define NODE_TRANSPORT_PADDING_H

#include "backends/transport/transport.h"

/* Queues a packet's worth of bytes that the peer ignores, and behind which the next message waits. Any thread;
 * transport may be NULL. */
void node_transport_send_padding(struct node_transport *transport, const struct replica_id *to,
                                 const char *endpoint);

#endif
