/* link: the queue of messages for one peer on one channel, and the connection that this node dials to it.
 *
 * A link is named by a store and the control endpoint that the store advertises, so two nodes with the same
 * private address never share one. An *address link* has no store, and leads to whichever node answers.
 *
 * link.c has the state machine. Except for link_table.c, all functions run on the channel's actor. */
#ifndef NODE_TRANSPORT_LINK_H
#define NODE_TRANSPORT_LINK_H

#include "backends/transport/transport_internal.h"

/* No message is sent into a connection whose path has been broken for this time (process/tcp.h). It is
 * shorter than NODE_BULK_BROKEN_MS, so that the pieces of a failed bulk connection are not lost again. */
#define NODE_LINK_BROKEN_MS 3000

enum node_link_state {
    NODE_LINK_CLOSED,
    NODE_LINK_DIALLING, /* Candidate addresses are being raced. */
    NODE_LINK_GREETING, /* The link waits for the answer to its hello, or (plain data) for a token. */
    NODE_LINK_READY,    /* The other end has proved who it is. */
};

/* A connection that this node has dialled. It is zeroed while there is none. */
struct node_connection {
    zsock_t *socket;
    char host[NODE_HOST_SIZE];

    uint8_t nonce[NODE_NONCE_SIZE]; /* of the latest hello */
    unsigned hellos_n;              /* sent since the last answer */
    bool is_hello_due;
    bool expects_who; /* The listener's first WHO crosses the first hello, and needs no reply. */

    bool is_proven; /* The peer has answered, and the following fields are valid. */
    uint64_t proven_ms;
    int fd; /* libzmq's, only for statistics; -1: unknown */
    struct node_access peer;
    struct node_transport_peer credential;
    uint64_t expires_ms;          /* of the credential, by the wall clock; 0: never */
    uint8_t tag[NODE_TOKEN_SIZE]; /* Authenticates the listener's messages (routes.h). */

    bool is_route_due; /* A ROUTE frame has to be sent. */
    bool awaits_pong;
    uint64_t heartbeat_ms; /* when the last heartbeat was sent, or the link became ready */
};

struct node_link {
    struct node_source source; /* first */
    struct replica_id to;      /* zero: an address link */
    char endpoint[GOSSIP_ENDPOINT_MAX + 1];
    struct node_account *account;

    /* Under the channel's lock. */
    struct replica_slot slot;
    struct replica_link in_use;   /* Linked while it is in the table. Afterwards, the actor frees it. */
    struct replica_link in_dirty; /* Linked until the actor has seen a change. */
    struct replica_list arrived;  /* from senders, not yet seen by the actor */
    uint64_t used_ms;
    atomic_bool is_passive; /* The latest message forbade dialling. The actor reads it without the lock. */
    bool is_wanted;         /* There is a reason to connect even without messages. */

    /* Under the lock too, on the control channel. */
    bool is_admitted;               /* A listener has accepted this link's hello at some time. */
    struct node_access access;      /* From the latest answer. The host is empty while disconnected. */
    struct replica_id proved_store; /* The last store that answered, even if its credential is revoked, … */
    struct node_transport_peer proved; /* … and its credential. */
    bool is_ticket_due;                /* The actor has to ask for a ticket. */
    char refusal[NODE_REASON_MAX + 1]; /* Why this node is not let in; empty if nobody has said. */

    /* The actor's. */
    struct replica_link in_known;
    struct replica_list queue;
    bool again; /* Its last turn was not enough for all that there was to do. */
    enum node_link_state state;
    struct node_connection connection;
    uint64_t progress_ms; /* when a message last left, or there was none */
    uint64_t freed_seen;  /* account->freed at the last check */

    struct node_dial *dial;         /* From the start of a dial until the answer; else NULL. */
    char good_host[NODE_HOST_SIZE]; /* Where the peer last answered. A dial tries it first. */
    size_t gate;                    /* which of the keyring's gates is tried */
    uint64_t opened_ms;             /* since when the link has waited for a connection or an answer */
    uint64_t trying_ms;             /* since when it has dialled without success; 0: it is not dialling */
    uint64_t lost_ms;               /* when a connection last broke; 0: never */
    uint64_t retry_ms;              /* CLOSED: no dial begins earlier */
    uint64_t failed_ms;             /* when a dial last failed; 0: none has since the last answer */
    unsigned refusals;              /* since the last answer */
    unsigned timeouts;              /* likewise */

    uint64_t routed_ms; /* when a message last left over a route */
    bool is_blocked;    /* The route's queue is full. */

    /* The actor's, on the data channel. */
    struct node_access control; /* What the control channel last knew about the peer; zero: nothing. */
    bool can_call;              /* The control channel has a connection with the peer now. */
    uint64_t called_ms;         /* when the peer was last asked to dial */
};

/* link.c */
/* Does what can be done now: dials, reads, greets, sends. */
void node_link_service(struct node_channel_actor *channel, struct node_link *link);
/* Checks the link's deadlines, and then serves it. */
void node_link_tick(struct node_channel_actor *channel, struct node_link *link, uint64_t now_ms);
/* Ends the connection or the dial, and keeps the queue. */
void node_link_disconnect(struct node_channel_actor *channel, struct node_link *link);
/* The same after a refusal. The queue is dropped, and the next dial waits. */
void node_link_back_off(struct node_channel_actor *channel, struct node_link *link);
/* The same if no candidate address leads to the peer. The queue waits for the peer's own dial. */
void node_link_give_up(struct node_channel_actor *channel, struct node_link *link);
/* Ends the connection, and drops the queue. */
void node_link_close(struct node_channel_actor *channel, struct node_link *link);
void node_link_free(struct node_link *link);
/* The listener has accepted that peer's hello. Links that try another gate, or lead to an earlier life of the
 * peer, begin again at once. */
void node_link_on_peer_hello(struct node_channel_actor *channel, const struct node_hello *peer);
/* The peer has dialled this node, so it is running. A dial that has failed or is failing may have met it
 * while it was down, so the next message dials afresh. */
void node_link_on_route(struct node_channel_actor *channel, const struct node_route *route);

/* link_dial.c */
void node_link_dial_begin(struct node_channel_actor *channel, struct node_link *link);
/* Tries further candidates when they are due. The first one that connects moves the link to GREETING. */
void node_link_dial_advance(struct node_channel_actor *channel, struct node_link *link);
/* Another store has answered on the link's connection. The dial goes on without that address. */
void node_link_dial_reject(struct node_channel_actor *channel, struct node_link *link);
/* Whether a candidate of a slow dial accepts TCP connections. */
bool node_link_dial_is_heard(const struct node_link *link);
/* Whether the link has a slow dial whose candidate has accepted no TCP connection. */
bool node_link_dial_is_failing(const struct node_link *link);
void node_link_dial_end(struct node_channel_actor *channel, struct node_link *link);

/* link_greeting.c */
/* Makes a connected link say hello (again) at its next service. */
void node_link_greeting_begin(struct node_link *link);
void node_link_greeting_send(struct node_channel_actor *channel, struct node_link *link);
void node_link_greeting_on_answer(struct node_channel_actor *channel, struct node_link *link,
                                  const uint8_t header[NODE_FRAME_ANSWER_SIZE], zmq_msg_t *body);
void node_link_greeting_on_refusal(struct node_channel_actor *channel, struct node_link *link,
                                   zmq_msg_t *body);
/* Moves a link whose connection is proven to READY, and tells the other channels and the handler. */
void node_link_greeting_finish(struct node_channel_actor *channel, struct node_link *link);

/* link_receive.c: handles a bounded number of the listener's frames. */
void node_link_receive(struct node_channel_actor *channel, struct node_link *link);

/* link_send.c */
/* The route that the link's messages should take now, or NULL. */
struct node_route *node_link_send_choose_route(struct node_channel_actor *channel,
                                               const struct node_link *link);
/* Sends a bounded number of messages, if a route is chosen. Returns whether more could follow at once. */
bool node_link_send_on_route(struct node_channel_actor *channel, struct node_link *link);
/* Sends a bounded number of messages over the link's own connection. */
void node_link_send_on_connection(struct node_channel_actor *channel, struct node_link *link);
/* Sends a ROUTE frame. False: the socket takes no more. */
bool node_link_send_heartbeat(struct node_channel_actor *channel, struct node_link *link);
/* Drops the messages that were queued before that time. */
void node_link_send_drop(struct node_channel_actor *channel, struct node_link *link, uint64_t before_ms);

/* link_data.c: what only links of the data channel do */
/* Copies what the control channel knows, and ends a connection that this makes obsolete. */
void node_link_data_follow_control(struct node_channel_actor *channel, struct node_link *link);
/* A plain link has no hello: it becomes READY with the token of the control channel. */
void node_link_data_take_token(struct node_channel_actor *channel, struct node_link *link);
/* Asks the peer to dial if messages wait for a connection that this node does not get. */
void node_link_data_call(struct node_channel_actor *channel, struct node_link *link);

/* link_table.c: any thread */
enum node_link_dialling { NODE_LINK_MAY_DIAL, NODE_LINK_MUST_NOT_DIAL, NODE_LINK_DIAL_AS_BEFORE };
/* Errors: NOSPACE, INVALID, NOMEM. */
int node_link_table_push(struct node_channel_actor *channel, const struct replica_id *to,
                         const char *endpoint, struct node_outgoing *outgoing,
                         enum node_link_dialling dialling);
/* How the other channels reach that peer. If this node's own control link is not connected, it is asked to
 * dial. Errors: UNAVAILABLE (there is no control connection in either direction). */
int node_link_table_access(struct node_channel_actor *control, const struct replica_id *to,
                           const char *endpoint, struct node_access *ret_access);
/* The same for an existing link to that store, a connected one if possible. It causes no dial. Errors:
 * UNAVAILABLE. */
int node_link_table_find_store(struct node_channel_actor *control, const struct replica_id *store,
                               char ret_endpoint[GOSSIP_ENDPOINT_MAX + 1], struct node_access *ret_access);
/* Makes the link connect even if it has no messages. */
void node_link_table_want(struct node_channel_actor *channel, const struct replica_id *to,
                          const char *endpoint);
/* Makes the actor serve that link, if it exists. */
void node_link_table_wake(struct node_channel_actor *channel, const struct replica_id *to,
                          const char *endpoint);
/* Whether there is a control connection with that store, in either direction. */
bool node_link_table_is_connected(struct node_channel_actor *control, const struct replica_id *store);
/* Bytes that are queued for that peer; 0 if there is no link. */
size_t node_link_table_queued(struct node_channel_actor *channel, const struct replica_id *to,
                              const char *endpoint);
/* Asks for a ticket, which goes to node_bulk_peer_on_ticket. */
void node_link_table_ask_ticket(struct node_channel_actor *control, const struct replica_id *to,
                                const char *endpoint);
/* The listener does not know that token any more, so the control link has to greet it again. */
void node_link_table_token_lost(struct node_channel_actor *control, const struct replica_id *to,
                                const char *endpoint);
/* Records why that link is refused. */
void node_link_table_refused(struct node_channel_actor *channel, struct node_link *link, const char *reason);
/* Counts received messages as a use of the link. */
void node_link_table_touch(struct node_channel_actor *channel, struct node_link *link);
/* NULL: there is none. Only for the channel's actor, which frees the links. */
struct node_link *node_link_table_find(struct node_channel_actor *channel, const struct replica_id *to,
                                       const char *endpoint);
/* The same for any thread that holds the channel's lock. */
struct node_link *node_link_table_find_locked(const struct node_channel_actor *channel,
                                              const struct replica_id *to, const char *endpoint);
/* Takes a link out if nobody has used it since before_ms. */
bool node_link_table_remove_idle(struct node_channel_actor *channel, struct node_link *link,
                                 uint64_t before_ms);

#endif
