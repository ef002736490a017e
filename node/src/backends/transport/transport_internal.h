/* What the transport's sources share. Fields that are said to be under a lock may be touched by any thread
 * that holds it. All others of a channel and of its links belong to the channel's actor from the moment when
 * it runs (node_channel_is_here). */
#ifndef NODE_TRANSPORT_INTERNAL_H
#define NODE_TRANSPORT_INTERNAL_H

#include "backends/credential/revoked.h"
#include "backends/transport/names.h"
#include "backends/transport/routes.h"
#include "backends/transport/transport.h"
#include "gossip/endpoint.h"
#include "replica/codec.h"
#include "replica/table.h"

#include <czmq.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/socket.h>

#define NODE_CHANNELS 2

/* libzmq's own threads. Control has one for itself, which is idle most of the time, so that a probe never
 * waits behind megabytes; data has the other two. */
#define NODE_IO_THREADS      3
#define NODE_IO_CONTROL_MASK 0x1u
#define NODE_IO_DATA_MASK    0x6u

#define NODE_REASON_REVOKED "its credential has been revoked"

#define NODE_ZAP_DOMAIN "remora"

/* A control link sends a heartbeat at this interval, and is closed if the reply takes longer than the timeout.
 * Data links rely on TCP keepalive, because a heartbeat would wait behind megabytes. */
#define NODE_HEARTBEAT_INTERVAL_MS 5000
#define NODE_HEARTBEAT_TIMEOUT_MS  15000

/* The first frame of every message between nodes; its first byte is the kind. docs/internals/protocol.md,
 * "Links". */
enum node_frame_kind {
    NODE_FRAME_MESSAGE = 1,    /* to (16), on a plain data channel the token (16); second frame: the bytes */
    NODE_FRAME_HELLO = 2,      /* nonce (32); second frame: the hello */
    NODE_FRAME_WHO = 3,        /* listener: a new connection, say hello */
    NODE_FRAME_STRANGER = 4,   /* listener: dropped a message of somebody unknown, say hello */
    NODE_FRAME_ANSWER = 5,     /* listener: proof (32), token (16); second frame: its hello */
    NODE_FRAME_REFUSED = 6,    /* listener: second frame: a node_refused_frame */
    NODE_FRAME_ASK_TICKET = 7, /* control link: may I open a bulk connection? */
    NODE_FRAME_TICKET = 8,     /* listener: a ticket (48) for one */
    NODE_FRAME_PONG = 10,      /* listener: the reply to a heartbeat */
    NODE_FRAME_ROUTE = 11,     /* link: token (16), generation (8), endpoint; also its heartbeat */
    NODE_FRAME_CALL = 12,      /* control, either end: like MESSAGE; second frame: which channel to dial */
};
#define NODE_FRAME_ROUTE_SIZE         (1 + NODE_TOKEN_SIZE + 8) /* without the endpoint */
#define NODE_FRAME_MESSAGE_SIZE       (1 + REPLICA_ID_SIZE)
#define NODE_FRAME_MESSAGE_PLAIN_SIZE (1 + REPLICA_ID_SIZE + NODE_TOKEN_SIZE)
#define NODE_FRAME_HELLO_SIZE         (1 + NODE_NONCE_SIZE)
#define NODE_FRAME_TICKET_SIZE        (1 + NODE_BULK_TICKET_SIZE)
#define NODE_FRAME_ANSWER_SIZE        (1 + NODE_PROOF_SIZE + NODE_TOKEN_SIZE)

/* Counts the bytes of messages from the moment when they are queued until libzmq lets go of them. Each link
 * has an account, and each of these counts towards the transport's total. Accounts outlive their link and the
 * transport, because libzmq frees messages on its own threads, some of them after their socket was closed. */
struct node_account {
    _Atomic size_t references;
    _Atomic size_t bytes;
    _Atomic size_t handed_n; /* messages that libzmq holds */
    _Atomic uint64_t freed; /* messages so far. That it grows is the only sign that the other end takes any */
    struct node_account *total; /* NULL: this is the total */
};
struct node_account *node_queue_account_new(struct node_account *total);
void node_queue_account_release(struct node_account *account);

/* One message on its way out. */
struct node_outgoing {
    struct replica_link in_queue;
    struct node_account *account;
    enum node_frame_kind kind; /* MESSAGE or CALL */
    uint64_t queued_ms;
    void *bytes;
    size_t n;
    _Atomic bool handed; /* to libzmq, whose thread frees it */
};
void node_queue_outgoing_free(struct node_outgoing *outgoing);

/* Peers whose hello was accepted. Callers hold the transport's lock. It starts zeroed. */
struct node_sessions {
    struct replica_table by_key, by_token;
    struct replica_list by_use; /* the most recently used first */
};
void node_sessions_close(struct node_sessions *sessions);
/* Replaces what was known of that key, but keeps its token. ret_token is NULL if this node's hello is not sent in
 * reply. Errors: NOMEM, VERSION (node_sessions_refuse). */
int node_sessions_put(struct node_sessions *sessions, const uint8_t key[NODE_CURVE_KEY_SIZE],
                      const struct node_hello *hello, const struct gossip_principal *principal,
                      uint8_t ret_token[NODE_TOKEN_SIZE]);
/* The store's session is not found until its next accepted hello. Before until_ms, that needs another generation. */
void node_sessions_refuse(struct node_sessions *sessions, const struct replica_id *store, uint64_t generation,
                          uint64_t until_ms);
/* Errors: NOTFOUND, EXPIRED (and then forgotten). */
int node_sessions_find_key(struct node_sessions *sessions, const uint8_t key[NODE_CURVE_KEY_SIZE],
                           uint64_t wall_ms, struct gossip_principal *ret_principal);
int node_sessions_find_token(struct node_sessions *sessions, const uint8_t token[NODE_TOKEN_SIZE],
                             uint64_t wall_ms, struct gossip_principal *ret_principal);
/* Errors: NOTFOUND. */
int node_sessions_get_token(const struct node_sessions *sessions, const uint8_t key[NODE_CURVE_KEY_SIZE],
                            uint8_t ret_token[NODE_TOKEN_SIZE]);
void node_sessions_expire(struct node_sessions *sessions, uint64_t now_ms, node_transport_keep_fn *keep,
                          const void *context);
/* This node's hello has changed: all who have heard it so far know something that is no longer true. */
void node_sessions_outdate(struct node_sessions *sessions);
/* Whether whoever has that key has not heard the new hello yet. */
bool node_sessions_is_outdated(const struct node_sessions *sessions, const uint8_t key[NODE_CURVE_KEY_SIZE]);
/* Forgets one session with a revoked credential, and returns its key. False: there is none. */
bool node_sessions_take_revoked(struct node_sessions *sessions, struct node_revoked *revoked,
                                uint8_t ret_key[NODE_CURVE_KEY_SIZE]);
bool node_sessions_find_store(const struct node_sessions *sessions, const struct replica_id *store,
                              struct node_transport_peer *ret_peer);
/* Forgets those that named another cluster. */
void node_sessions_keep_cluster(struct node_sessions *sessions, const struct replica_id *cluster);

enum node_source_kind {
    NODE_SOURCE_PIPE,
    NODE_SOURCE_WAKE,
    NODE_SOURCE_ROUTER,
    NODE_SOURCE_MONITOR,
    NODE_SOURCE_NAMES,
    NODE_SOURCE_LINK
};
struct node_source {
    enum node_source_kind kind;
};

/* A peer, as the control channel knows it. The data and bulk channels reach it by these facts alone. */
struct node_access {
    struct replica_id store;
    uint8_t key[NODE_CURVE_KEY_SIZE];
    uint64_t generation;
    uint64_t round_trip_us;
    /* When a control connection was last lost, or the route began. The path may have changed then, so a data
     * connection that is older may lead nowhere. */
    uint64_t since_ms;

    /* The rest is known only while this node's own control link is connected. */
    char host[NODE_HOST_SIZE]; /* Numeric; empty: the peer cannot be dialled now. */
    uint16_t data_port;
    uint16_t bulk_port; /* 0: none */
    bool has_token;
    uint8_t token[NODE_TOKEN_SIZE];
};

/* log.c: a line that was written lately, by its hash, so that it is not repeated. */
#define NODE_SAID_MAX 64
struct node_said {
    uint64_t line, until_ms;
    unsigned more; /* times it was not written again */
};
/* A connection that came in lately; fd 0: none. libzmq says only by its descriptor whose handshake failed,
 * and when it is closed its address cannot be asked for any more. Where more come in at once, the log does
 * not tell of the oldest. */
#define NODE_KNOCKS_MAX 128
struct node_knock {
    int fd;
    struct sockaddr_storage address;
};

struct node_channel_actor {
    struct node_transport *transport;
    enum node_channel which;
    bool plain;
    size_t message_max;

    pthread_mutex_t lock;       /* what follows, up to the empty line */
    struct replica_table links; /* link.h */
    size_t passive_n;           /* of them, those that must not dial */
    struct node_routes routes;
    struct replica_list by_use; /* the most recently used first */
    struct replica_list dirty;
    bool woken;     /* the actor has been told that there is something to do here */
    bool greet_all; /* our hello has changed: all links say it again */

    int wake_fd, epoll_fd;
    zactor_t *actor;
    zsock_t *pipe, *router, *monitor;
    char bound[GOSSIP_ENDPOINT_MAX + 1];
    struct node_source pipe_source, wake_source, router_source, monitor_source, names_source;
    struct node_names names;
    struct replica_list known;                /* all links that the actor has seen */
    atomic_bool started;                      /* the actor runs; others read it, too */
    bool router_again, links_again, stopping; /* again: a turn was not enough */
    bool unsettled; /* a link is not there yet, or has something to send: its deadlines are looked at often */
    bool has_blocked;    /* A link waits for room on a route. */
    uint64_t unblock_ms; /* when such links try again */
    int listen_fd;       /* libzmq's, as its monitor tells it */
    bool shut;           /* nobody new is let in: descriptors are short */
    uint64_t tick_ms, log_window_ms;
    unsigned log_lines;
    struct node_said said[NODE_SAID_MAX];
    struct node_knock knocks[NODE_KNOCKS_MAX];
    size_t knocks_at;
    uint64_t refused_ms;
    size_t refused; /* handshakes that failed, and whose connections have not ended yet */
};

struct node_transport {
    struct node_transport_handler handler;
    const struct node_keyring *keyring;
    struct node_revoked *revoked;
    uint8_t curve_secret[NODE_CURVE_KEY_SIZE];
    char endpoint[GOSSIP_ENDPOINT_MAX + 1];
    struct node_account *total;
    uint64_t hash_seed;  /* Peers choose their endpoints. */
    size_t links_max;    /* per channel */
    _Atomic size_t gate; /* which was let in last, by whomever: the first to be tried at the next */
    struct node_channel_actor channels[NODE_CHANNELS];
    struct node_bulk *bulk;    /* NULL: none */
    uint16_t mapped_bulk_port; /* What the hello names in place of the bulk listener's port; 0: nothing. */
    struct node_bucket *upload, *download;

    pthread_mutex_t lock; /* taken inside no other, and holds none but that of `revoked` */
    struct node_hello hello;
    struct replica_buffer hello_packed;
    struct node_sessions sessions;
    struct node_foreigner foreigners[NODE_FOREIGNERS_MAX]; /* the one refused last comes first */
    size_t foreigners_n;

    _Atomic uint64_t sent_bytes, received_bytes, dropped, refused, bulk_sent_bytes, bulk_received_bytes;
    _Atomic size_t links;
};

/* Increments a counter of messages that nobody will get. */
static inline void node_transport_count_dropped(struct node_transport *transport)
{
    atomic_fetch_add(&transport->dropped, 1);
}

/* transport.c: later hellos say that contents come in at that port (0: nowhere). Whoever has heard another
 * one is told when he asks for a ticket. */
void node_transport_set_bulk_port(struct node_transport *transport, uint16_t port);

/* Calls the handler's on_contact, unless this is the data channel or the store is zero. */
void node_transport_report_contact(struct node_channel_actor *channel, enum node_contact_kind kind,
                                   const struct replica_id *store, const char *endpoint, const char *host);

/* call.c. Any thread asks a peer to dial this node's data port, or its bulk port with that ticket. */
void node_call_data(struct node_transport *transport, const struct replica_id *to, const char *endpoint);
void node_call_bulk(struct node_transport *transport, const struct replica_id *to, const char *endpoint,
                    const uint8_t *ticket);
/* Handles the body of a CALL from that store. */
void node_call_answer(struct node_channel_actor *control, const struct replica_id *from, const uint8_t *body,
                      size_t n);

/* log.c: remembers who is behind the descriptor of a new connection; and once it has ended, tells it. False:
 * it is not known any more. */
void node_transport_log_accepted(struct node_channel_actor *channel, int fd);
bool node_transport_log_ended(struct node_channel_actor *channel, int fd, char *ret_address, size_t n);

/* zap.c: what is one per process: libzmq's threads and the ZAP handler. Errors: IO, NOMEM;
 * ret_message. */
int node_zap_acquire(char **ret_message);
void node_zap_release(void);
/* The CURVE key that a message's connection was authenticated with. Errors: NOTFOUND. */
int node_zap_user(zmq_msg_t *message, uint8_t ret_key[NODE_CURVE_KEY_SIZE]);

/* endpoint.c */
/* Where a node with that control port P listens for contents unless somebody else does: at P + 2, so that
 * firewalls can be told to let it in. 0: at any port. So it is on loopback, where there are no firewalls, but
 * other nodes whose ports are next to ours. */
uint16_t node_endpoint_bulk_port(const struct gossip_endpoint *endpoint);
/* Errors: INVALID. */
int node_endpoint_address(const char *numeric_host, uint32_t port, struct sockaddr_storage *ret_address,
                          socklen_t *ret_n);

/* resolve.c */
struct node_lookup;
bool node_resolve_is_numeric(const struct gossip_endpoint *endpoint);
/* Where to listen: a name becomes its first address that is this machine's, IPv4 ones first; names of
 * interfaces are left to libzmq. Waits for the name server. Errors: NOTFOUND (nobody knows the name), INVALID
 * (it is another machine's). */
int node_resolve_own(struct gossip_endpoint *endpoint);
/* Writes to the eventfd done_fd (borrowed for the call) when the look-up ends. NULL: too many are under way, or
 * there is no memory. */
struct node_lookup *node_resolve_start(const char *name, int done_fd);
/* Errors: AGAIN (not yet), NOTFOUND. */
int node_resolve_result(const struct node_lookup *lookup, struct node_hosts *ret_hosts);
uint64_t node_resolve_ended_ms(const struct node_lookup *lookup);
void node_resolve_release(struct node_lookup **lookup);

/* socket.c */
/* Creates router and monitor of a channel, not yet bound. Errors: NOMEM, IO. */
int node_socket_open_listener(struct node_channel_actor *channel, bool ipv6);
/* Errors: BUSY, INVALID, IO. Sets channel->bound. */
int node_socket_bind_listener(struct node_channel_actor *channel, const char *endpoint);
/* Closes; returns once the port is free again, or after a deadline. */
void node_socket_close_listener(struct node_channel_actor *channel);
/* Lets nobody new in, or lets them in again; connections go on. */
void node_socket_shut_listener(struct node_channel_actor *channel, bool shut);
/* A DEALER on its way to the link's address. NULL: no more sockets or memory. */
zsock_t *node_socket_open_link(const struct node_channel_actor *channel, const char *endpoint, size_t gate);
/* Stops watching the socket, and closes it. It may be NULL. */
void node_socket_close_link(struct node_channel_actor *channel, zsock_t **socket);
/* A message's frames, at most max (further ones are thrown away and *ret_n is max + 1); the caller closes
 * ret_parts[0 … max). Errors: AGAIN. */
int node_socket_receive_frames(void *socket, zmq_msg_t *ret_parts, size_t max, size_t *ret_n);
void node_socket_close_frames(zmq_msg_t *parts, size_t max);

/* channel.c */
void node_channel_run(zsock_t *pipe, void *channel); /* the actor */
/* For assertions: whether this thread is the channel's actor. */
bool node_channel_is_here(const struct node_channel_actor *channel);
void node_channel_wake_locked(struct node_channel_actor *channel); /* the channel's lock is held */
void node_transport_log(struct node_channel_actor *channel, int level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Handles the connections that the listener has accepted or lost. */
void node_channel_read_monitor(struct node_channel_actor *channel);
int node_channel_watch(struct node_channel_actor *channel, struct node_source *source, zsock_t *socket);
void node_channel_unwatch(struct node_channel_actor *channel, zsock_t *socket);

/* listener.c */
#define NODE_REFUSED_REASON_MAX 100 /* bytes of a refusal that are logged */
struct node_refused_frame {
    int64_t code;
    const char *reason; /* borrowed */
    size_t reason_n;
    struct replica_id cluster; /* the listener's, or zero */
};
void node_listener_code_refusal(struct replica_codec *c, struct node_refused_frame *frame);
void node_listener_service(struct node_channel_actor *channel);
/* 0 if a peer with that hello may talk to us. Errors: VERSION, MISMATCH (another cluster). */
int node_listener_check_peer(struct node_transport *transport, const struct node_hello *hello,
                             const char **ret_reason, struct replica_id *ret_own_cluster);
/* Like node_sessions_put, but takes the lock, and refuses a revoked peer. Errors: DENIED, NOMEM, VERSION. */
int node_listener_open_session(struct node_transport *transport, const struct node_hello *hello,
                               const struct gossip_principal *principal, uint8_t ret_token[NODE_TOKEN_SIZE],
                               const char **ret_reason);
/* Acts on the body of an authenticated MESSAGE or CALL, whichever node has dialled its connection. */
void node_listener_deliver(struct node_channel_actor *channel, enum node_frame_kind kind,
                           const struct gossip_principal *from, zmq_msg_t *body);

#endif
