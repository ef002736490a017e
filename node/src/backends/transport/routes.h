/* routes: accepted connections over which the listener may send.
 *
 * A link offers its connection with a ROUTE frame once the listener has proved to be the store that
 * it wanted. So a node that was dialled by mistake, at an address that two sites use, gets no route.
 *
 * CURVE authenticates a listener only by the gate's key, which every member has, and libzmq may reconnect a
 * link to another node at any time. Therefore each message on a route carries a *tag* that only the two nodes
 * can compute.
 *
 * The channel's actor changes the table under the channel's lock. Other threads read it under that lock. */
#ifndef NODE_TRANSPORT_ROUTES_H
#define NODE_TRANSPORT_ROUTES_H

#include "backends/transport/transport.h"
#include "replica/table.h"

/* The routing ids that libzmq generates: a zero byte, and a counter that begins at a random value. */
#define NODE_ROUTE_ID_SIZE 5
/* Routes of one store; a further one replaces the oldest. Together, descriptors limit them. */
#define NODE_ROUTES_PER_STORE_MAX 4

struct node_route {
    struct replica_slot slot;
    uint64_t number; /* A newer route has a higher one. */

    uint8_t id[NODE_ROUTE_ID_SIZE];
    int fd; /* libzmq's monitor names connections by their descriptors. */
    struct replica_id store;
    uint8_t key[NODE_CURVE_KEY_SIZE]; /* not on a plain channel */
    uint8_t token[NODE_TOKEN_SIZE];   /* of the peer's session */
    uint64_t generation;
    char endpoint[GOSSIP_ENDPOINT_MAX + 1]; /* that the peer advertises */

    uint8_t tag[NODE_TOKEN_SIZE];
    uint64_t round_trip_us;
    uint64_t added_ms;
    uint64_t offered_ms; /* The actor's: when the last ROUTE frame came. */
    uint64_t alive_ms;   /* The actor's: when the route last showed a sign of life. */

    /* The actor's, on the data channel: TCP's byte count at the last check, and when that was. */
    uint64_t received, checked_ms;
};

/* It starts zeroed, except for the seed. */
struct node_routes {
    struct replica_table by_store;
    uint64_t seed, numbers;
};

/* route_frame.c. Writes a ROUTE frame with the generation and endpoint of `own`, which never change, and
 * returns its size. token may be NULL. */
size_t node_route_frame_write(const struct node_hello *own, const uint8_t *token, uint8_t *ret_frame);
/* Sets token, generation and endpoint, and zeroes the other fields. Errors: MALFORMED. */
int node_route_frame_read(const uint8_t *frame, size_t n, struct node_route *ret_offer);

struct node_channel_actor;

/* The newest route of that store that names the endpoint, or else its newest. NULL: it has none. */
struct node_route *node_routes_find(const struct node_routes *routes, const struct replica_id *store,
                                    const char *endpoint);

/* Adds or renews a route. The fields of `offer` from id to endpoint are copied. address is its source. */
void node_routes_offer(struct node_channel_actor *channel, const struct node_route *offer,
                       const char *address);
/* A message of that store has arrived on the connection with that id. */
void node_routes_on_message(struct node_routes *routes, const struct replica_id *store,
                            const uint8_t id[NODE_ROUTE_ID_SIZE]);
void node_routes_on_disconnect(struct node_channel_actor *channel, int fd);

/* Whether messages may be sent on the route. Errors: NOTFOUND, EXPIRED (the peer's session has ended). */
int node_routes_check(struct node_channel_actor *channel, struct node_route *route);
void node_routes_forget(struct node_channel_actor *channel, struct node_route *route);
/* Forgets the routes that have been silent for too long, and reports those on which a piece trickles in. */
void node_routes_tick(struct node_channel_actor *channel, uint64_t now_ms);
void node_routes_close(struct node_routes *routes);

/* key is the peer's, and token is what the listener has given to the link. Errors: DENIED (a degenerate
 * key). */
int node_routes_make_tag(const struct node_channel_actor *channel, const uint8_t key[NODE_CURVE_KEY_SIZE],
                         const uint8_t token[NODE_TOKEN_SIZE], uint8_t ret_tag[NODE_TOKEN_SIZE]);

#endif
