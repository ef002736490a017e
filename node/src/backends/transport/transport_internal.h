/* What the transport's sources share. Fields that are said to be under a lock may be touched by any thread
 * that holds it. All others of a channel and of its links belong to the channel's actor from the moment when
 * it runs (node_channel_is_here). */
#ifndef NODE_TRANSPORT_INTERNAL_H
#define NODE_TRANSPORT_INTERNAL_H

#include "backends/credential/revoked.h"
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
    NODE_FRAME_PING = 9,       /* control link: a heartbeat */
    NODE_FRAME_PONG = 10,      /* listener: the reply to a heartbeat */
};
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
    _Atomic uint64_t freed; /* messages so far. That it grows is the only sign that the other end takes any */
    struct node_account *total; /* NULL: this is the total */
};
struct node_account *node_queue_account_new(struct node_account *total);
void node_queue_account_release(struct node_account *account);

/* One message on its way out. */
struct node_outgoing {
    struct replica_link in_queue;
    struct node_account *account;
    struct replica_id to;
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
/* Replaces what was known of that key, but keeps its token. Errors: NOMEM, VERSION (node_sessions_refuse). */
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
    NODE_SOURCE_LINK
};
struct node_source {
    enum node_source_kind kind;
};

/* link.c has who moves a link from one to the next. */
enum node_link_state {
    NODE_LINK_CLOSED,   /* no socket; opened again at retry_ms if there is something to send */
    NODE_LINK_WAITING,  /* a socket, but no connection, or (plain) no token */
    NODE_LINK_GREETING, /* hello is said, no answer yet */
    NODE_LINK_READY,    /* the other end has proved who it is */
};

/* What a peer's hello says about its bulk channel. */
struct node_bulk_listener {
    uint16_t port; /* 0: none */
    uint8_t key[NODE_CURVE_KEY_SIZE];
};

struct node_link {
    struct node_source source;              /* first */
    char endpoint[GOSSIP_ENDPOINT_MAX + 1]; /* control address: the key on both channels */
    struct node_account *account;

    /* Under the channel's lock. */
    struct replica_slot slot;
    struct replica_link
        in_use; /* Linked while it is in the table. Afterwards, the actor closes and frees it. */
    struct replica_link in_dirty; /* Linked until the actor has seen a change. */
    struct replica_list arrived;  /* from senders, not yet seen by the actor */
    uint64_t used_ms;
    /* Control channel: the listener has answered a hello, and what follows is of that answer */
    bool has_token;
    uint8_t token[NODE_TOKEN_SIZE];
    struct replica_id token_store;
    struct replica_id proved_store; /* The last store that answered, even if its credential is revoked, … */
    struct node_transport_peer proved; /* … and its credential. Only the actor writes both. */
    struct node_bulk_listener bulk;    /* control channel, like what follows */
    bool bulk_wanted; /* somebody has pieces for it: a reason to be connected without messages */
    bool ticket_due;  /* the actor is to ask for a ticket */
    char refusal[NODE_REASON_MAX + 1]; /* control channel: why we are not let in; "" if nobody said */

    /* The actor's. */
    struct replica_link in_known;
    bool again;     /* its last turn was not enough for all that there was to do */
    bool hello_due; /* GREETING: hello is still to be said, as the queue was full */
    enum node_link_state state;
    zsock_t *socket;
    struct replica_list queue;
    struct replica_id peer; /* READY: who answered */
    uint16_t peer_port;     /* … its bulk port, and its CURVE key */
    uint8_t peer_key[NODE_CURVE_KEY_SIZE];
    uint64_t heartbeat_ms;               /* READY: when the last PING was sent, or the link became ready */
    bool awaits_pong;                    /* READY: the last PING has no reply yet */
    uint64_t expires_ms;                 /* of its credential, by the wall clock; 0: never */
    uint8_t nonce[NODE_NONCE_SIZE];      /* of the latest hello */
    unsigned hellos_n;                   /* sent since the link was last READY or CLOSED */
    uint8_t send_token[NODE_TOKEN_SIZE]; /* plain data channel */
    uint64_t opened_ms;                  /* since when an answer is waited for */
    uint64_t progress_ms;                /* when a message last left, or there was none */
    uint64_t retry_ms;                   /* CLOSED: not opened again before */
    uint64_t freed_seen;                 /* account->freed at the last look */
    unsigned failures;                   /* refusals since it was last READY */
    unsigned unanswered;                 /* connections since then that nobody answered in time */
    unsigned opened;                     /* sockets so far, so that a name's addresses are tried in turn */
    struct node_lookup *lookup;
    size_t gate; /* which of the keyring's gates is tried */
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
    struct replica_table links; /* by endpoint */
    struct replica_list by_use; /* the most recently used first */
    struct replica_list dirty;
    bool woken;          /* the actor has been told that there is something to do here */
    bool greet_all;      /* our hello has changed: all links say it again */
    bool tokens_changed; /* plain data channel: the control channel was given one */

    int wake_fd, epoll_fd;
    zactor_t *actor;
    zsock_t *pipe, *router, *monitor;
    char bound[GOSSIP_ENDPOINT_MAX + 1];
    struct node_source pipe_source, wake_source, router_source, monitor_source;
    struct replica_list known;                /* all links that the actor has seen */
    atomic_bool started;                      /* the actor runs; others read it, too */
    bool router_again, links_again, stopping; /* again: a turn was not enough */
    bool unsettled; /* a link is not there yet, or has something to send: its deadlines are looked at often */
    int listen_fd;  /* libzmq's, as its monitor tells it */
    bool shut;      /* nobody new is let in: descriptors are short */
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
    struct node_bulk *bulk; /* NULL: none */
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
/* Of a host that is a number. Errors: INVALID. */
int node_endpoint_address(const struct gossip_endpoint *endpoint, uint32_t port,
                          struct sockaddr_storage *ret_address, socklen_t *ret_n);

/* resolve.c */
struct node_lookup;
bool node_resolve_is_numeric(const struct gossip_endpoint *endpoint);
/* Where to listen: a name becomes its first address that is this machine's, IPv4 ones first; names of
 * interfaces are left to libzmq. Waits for the name server. Errors: NOTFOUND (nobody knows the name), INVALID
 * (it is another machine's). */
int node_resolve_own(struct gossip_endpoint *endpoint);
/* pick: which of the name's addresses, so that another try meets another. NULL: too many are under way, or no
 * memory. */
struct node_lookup *node_resolve_start(const char *host, unsigned pick);
/* Errors: AGAIN (not yet), NOTFOUND. */
int node_resolve_result(struct node_lookup *lookup, char ret_host[GOSSIP_ENDPOINT_MAX + 1]);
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

/* link.c: the actor's side */
/* Does what can be done now: opens, reads, greets, sends. */
void node_link_service(struct node_channel_actor *channel, struct node_link *link);
void node_link_greet(struct node_link *link); /* says hello (again) at the next service */
/* That peer listens with this gate: a link that tries another is made anew with it, at once. */
void node_link_use_gate(struct node_channel_actor *channel, const struct node_hello *peer);
/* Looks at the link's deadlines, then serves it. */
void node_link_tick(struct node_channel_actor *channel, struct node_link *link, uint64_t now_ms);
void node_link_close(struct node_channel_actor *channel,
                     struct node_link *link); /* socket and queue; not freed */
void node_link_free(struct node_link *link);

/* link_table.c: the links by address, any thread */
/* Errors: NOSPACE, INVALID, NOMEM. */
int node_link_table_push(struct node_channel_actor *channel, const char *endpoint,
                         struct node_outgoing *outgoing);
/* Lists a link for nothing but its token. Errors: AGAIN (not known yet; tokens_changed will be set). */
int node_link_table_token(struct node_channel_actor *control, const char *endpoint,
                          uint8_t ret_token[NODE_TOKEN_SIZE], struct replica_id *ret_store);
/* Where that store listens for bulk, and its CURVE key. Errors: UNAVAILABLE (nowhere, or it is not known;
 * then the link finds out). */
int node_link_table_bulk(struct node_channel_actor *control, const char *endpoint,
                         const struct replica_id *store, struct node_bulk_listener *ret_listener);
/* Bytes queued for that address; 0 if there is no link. */
size_t node_link_table_queued(struct node_channel_actor *channel, const char *endpoint);
/* Asks for a ticket, which goes to node_bulk_peer_on_ticket. */
void node_link_table_ask_ticket(struct node_channel_actor *control, const char *endpoint);
/* Keeps why that link is refused. */
void node_link_table_refused(struct node_channel_actor *channel, struct node_link *link, const char *reason);
/* The listener does not know that token any more: greet it again. */
void node_link_table_token_lost(struct node_channel_actor *control, const char *endpoint);
/* NULL: there is none to that address. For the channel's actor, which frees them. */
struct node_link *node_link_table_find(struct node_channel_actor *channel, const char *endpoint);
/* The same for any thread that holds the channel's lock. */
struct node_link *node_link_table_find_locked(const struct node_channel_actor *channel, const char *endpoint);
/* Takes a link out if nobody used it since before_ms. */
bool node_link_table_remove_idle(struct node_channel_actor *channel, struct node_link *link,
                                 uint64_t before_ms);

#endif
