/* bulk: contents over plain TCP connections, beside ZeroMQ. It costs a third of the processor time, since
 * nothing is copied from thread to thread, nor is memory taken anew for each piece.
 *
 * A connection is one-way and belongs to a *stream*: a thread at each end that blocks, one piece at a time.
 * The sender's reads, encrypts and sends; the receiver's receives, decrypts, verifies and writes. So a slow
 * disk or a slow processor holds up the connection, and with it the sender, without anybody counting bytes.
 *
 *   opener                                   listener
 *    ── TICKET_ASK, control link (CURVE) ────▶
 *    ◀──────────────────────────── TICKET ──   good for one connection, by whoever has that CURVE key
 *    ── TCP to its bulk port: opening ───────▶  ticket's name, salt, seal
 *    ◀────────────────────────────── seal ──
 *    ── piece, piece, … ─────────────────────▶  only single pieces come between the chunks of a run
 *    ◀────────────── head of one that was wrong
 *
 * A sender that cannot dial a receiver *calls* it: it issues a ticket itself, and sends that in a CALL.
 * The receiver then is the opener, and the pieces follow the listener's seal.
 *
 * Nothing depends on it: where the port is closed, where the other end has none, and while a connection is
 * not there yet or has just failed, a piece is given back for the data channel. Thread rule: any, but for
 * _new and _destroy. */
#ifndef NODE_TRANSPORT_BULK_H
#define NODE_TRANSPORT_BULK_H

#include "backends/transport/bulk_record.h"
#include "backends/transport/transport_internal.h"

#include <semaphore.h>

/* Connections to or from one peer. One connection is limited by one core at each end, and by the TCP window.
 * 100 Gbit/s keeps about 24 cores of a receiver busy, and 10 Gbit/s over 50 ms fills 20 default windows. */
#define NODE_BULK_PEER_STREAMS_MAX 32
/* The limit on a machine with few cores. */
#define NODE_BULK_PEER_STREAMS_MIN 4
/* Connections in each direction, beyond node_bulk.shared_max, that only a peer's first connection may use. So
 * additional connections never push another peer onto the data channel. */
#define NODE_BULK_RESERVED_STREAMS 64
/* Tickets that nobody has used yet, and of one peer: beyond, the oldest is void. */
#define NODE_BULK_TICKETS_MAX      1024
#define NODE_BULK_PEER_TICKETS_MAX NODE_BULK_PEER_STREAMS_MAX
#define NODE_BULK_TICKET_MS        20000

/* A sender gives up a connection whose path has been broken for this time (process/tcp.h). */
#define NODE_BULK_BROKEN_MS 5000

#define NODE_BULK_COMPLAINT_SIZE (NODE_PIECE_HEAD_SIZE + NODE_BULK_TAG_SIZE)

/* What the opener sends first: a mark with the version, the ticket's name, a salt, and the seal of nothing,
 * which only he can make who has the ticket's secret. */
#define NODE_BULK_MARK      "rmb1"
#define NODE_BULK_MARK_SIZE 4
#define NODE_BULK_NAME_SIZE 16
#define NODE_BULK_OPENING_SIZE                                                                               \
    (NODE_BULK_MARK_SIZE + NODE_BULK_NAME_SIZE + NODE_BULK_SALT_SIZE + NODE_BULK_TAG_SIZE)

/* Whom we send to, and what waits for him. Under the lock. Parcels only wait while there is a stream, or one
 * is being opened: the last stream that ends gives them back. */
struct node_bulk_peer {
    struct replica_link link;
    char endpoint[GOSSIP_ENDPOINT_MAX + 1];
    struct node_access access; /* as of the latest parcel */
    pthread_cond_t changed;
    struct replica_list queue;
    atomic_size_t singles_n; /* Queued parcels of one piece. Streams also read this without the lock. */
    unsigned streams_n;      /* also the one that is being opened */
    unsigned idle_n;         /* of them, those that wait for a parcel */
    uint64_t taken_n;        /* Pieces that streams have taken since there last was none. */
    unsigned failures;       /* since a piece was last carried */
    bool opening;            /* a stream has no connection yet; only one at a time */
    bool late; /* No parcel waits for that stream, because it is slow to connect or follows a failure. */
    bool fast; /* the last piece was: one more stream may help */
    bool is_distant;   /* The TCP window, not a core, limits one connection. */
    bool prefers_call; /* The last call has worked, or the last dial has failed. */
    bool is_calling;   /* The stream that is being opened waits for the peer's dial. */
    bool has_ticket;   /* for the one that is being opened */
    uint8_t ticket[NODE_BULK_TICKET_SIZE];
    struct node_bulk_stream *called; /* Holds the connection that the peer has dialled, and its ciphers. */
    uint64_t retry_ms;               /* after a failure no stream is opened before */
    uint64_t used_ms;
};

/* Counts the further reports of a stream that the handler may be given. It outlives the stream, because the handler
 * may process reports later. */
struct node_turn {
    _Atomic unsigned references; /* the stream's, and one for each report that the handler has */
    sem_t free;
};
void node_turn_release(struct node_turn *turn); /* NULL: nothing */

/* How many of its latest pieces a sending stream remembers, so that it can report them if its connection
 * fails. The receiver requests an older piece again after its own timeout. */
#define NODE_BULK_RECENT_MAX 64
struct node_bulk_recent {
    struct replica_id to;
    uint8_t head[NODE_PIECE_HEAD_SIZE];
    uint64_t end; /* The stream's `written` after the piece's last byte. */
};

/* Pieces of a receiving stream that the handler has stored, and that have not been reported yet. */
struct node_bulk_unreported {
    struct gossip_principal from;
    struct node_run run;
    uint64_t bytes; /* 0: there are none. */
    uint64_t due_ms;
};

/* Single pieces are sent and reported in batches, so that small files share system calls and wake-ups. A batch ends at
 * one of these limits, or when no further piece is at hand. */
#define NODE_BULK_BATCH_MAX   32
#define NODE_BULK_BATCH_BYTES NODE_BULK_RECORD_MAX
/* Writes up to this size are collected during a batch. Copying a larger one would cost more than a system call. */
#define NODE_BULK_COLLECTED_MAX ((size_t)32 << 10)

/* A peer's request to dial its bulk port. */
struct node_bulk_call {
    struct node_access caller;
    uint8_t ticket[NODE_BULK_TICKET_SIZE];
};

struct node_bulk_stream {
    struct node_bulk *bulk;
    struct replica_link link;
    pthread_t thread;
    struct node_bulk_peer *peer;      /* of those that we opened */
    uint8_t key[NODE_CURVE_KEY_SIZE]; /* of the other end */
    struct node_bulk_call *call;      /* Of a receiving stream that has yet to dial. */
    int fd;                           /* under the lock: who ends the stream may shut it down */
    bool ended;                       /* its thread has nothing to do any more, and is to be joined */
    struct node_bulk_cipher *out, *in;
    struct node_turn *turn;
    struct node_bulk_unreported unreported;                   /* a run */
    struct node_bulk_unreported singles[NODE_BULK_BATCH_MAX]; /* a batch */
    size_t singles_n, singles_bytes;
    uint8_t *collected; /* Only where it sends: NODE_BULK_BATCH_BYTES for what a batch has not sent yet. */
    size_t collected_n;
    uint8_t *bytes, *scratch;               /* the latter only where it sends */
    int waits_for;                          /* bytes that the kernel gathers before it wakes the thread */
    uint64_t written;                       /* Bytes that the kernel has accepted. */
    uint64_t acknowledged, acknowledged_ms; /* Those that had arrived when a send last blocked, and when. */
    uint64_t pieces; /* Pieces written completely; piece i is in recent[i % NODE_BULK_RECENT_MAX]. */
    struct node_bulk_recent recent[NODE_BULK_RECENT_MAX];
};

struct node_bulk_ticket {
    uint8_t bytes[NODE_BULK_TICKET_SIZE]; /* name, secret */
    uint8_t key[NODE_CURVE_KEY_SIZE];     /* whose it is */
    uint64_t until_ms;                    /* 0: none */
    bool is_call;                         /* The connection will carry this node's pieces. */
};

struct node_bulk {
    struct node_transport *transport;
    int listen_fd; /* the listener's, like what follows; -1: none */
    int wanted_fd; /* process/port.h: somebody else is told to listen at that port; -1: nobody can say so */
    uint64_t moved_ms; /* when it was left to somebody; 0: never */
    int wake_fd;
    pthread_t thread; /* the listener; it also joins streams that have ended */
    bool started;
    atomic_bool stopping;
    unsigned peer_max; /* Connections that this node opens to a nearby peer. */
    size_t shared_max; /* Connections in each direction up to which a peer may get an additional one. */

    pthread_mutex_t lock; /* what follows; whoever holds it takes no other */
    struct replica_list streams;
    size_t inbound_n, outbound_n;
    struct replica_list peers;
    struct node_bulk_ticket *tickets;
};

/* Listens beside the control channel, and says in hello.bulk_port where; a node that finds no port has none,
 * and sends all the same. Errors: NOMEM, IO (no thread). */
int node_bulk_new(struct node_transport *transport, struct node_bulk **ret_bulk);
/* Ends all streams; parcels are given back first. */
void node_bulk_destroy(struct node_bulk **bulk);

/* bulk_port.c, for the listener. Takes a port and says so in hello, or finds none. */
void node_bulk_port_open(struct node_bulk *bulk);
void node_bulk_port_close(struct node_bulk *bulk);
/* Once wanted_fd can be read: leaves the port to whoever wants it, and takes another. Connections go on.
 * Errors: IO, try later. */
int node_bulk_port_answer(struct node_bulk *bulk);

/* bulk_ticket.c. A new one for whoever has that CURVE key. */
void node_bulk_ticket_issue(struct node_bulk *bulk, const uint8_t key[NODE_CURVE_KEY_SIZE],
                            uint8_t ret_ticket[NODE_BULK_TICKET_SIZE]);
/* The same for a call. */
void node_bulk_ticket_issue_call(struct node_bulk *bulk, const uint8_t key[NODE_CURVE_KEY_SIZE],
                                 uint8_t ret_ticket[NODE_BULK_TICKET_SIZE]);
/* Uses it up. Errors: NOTFOUND. */
int node_bulk_ticket_redeem(struct node_bulk *bulk, const uint8_t name[NODE_BULK_NAME_SIZE],
                            struct node_bulk_ticket *ret_ticket);

/* bulk_stream.c: what both kinds of streams share */
/* The lock is held. Starts a thread that calls run(stream), and frees it in the end. others: how many streams its peer already has
 * in this direction. A peer gets an additional stream only while it has fewer than are free, so no peer can take all.
 * Errors: NOMEM, LIMIT. */
int node_bulk_stream_start(struct node_bulk *bulk, struct node_bulk_stream *stream, size_t others,
                           void *(*run)(void *stream));
/* The last that a thread does with its stream. */
void node_bulk_stream_end(struct node_bulk_stream *stream);
/* Frees a stream that has no thread, with its connection. It may be NULL. */
void node_bulk_stream_discard(struct node_bulk_stream *stream);
/* Joins those that have ended, or waits for all. */
void node_bulk_stream_reap(struct node_bulk *bulk, bool all);
/* Buffers and socket options, once there is a connection. Errors: NOMEM. */
int node_bulk_stream_ready(struct node_bulk_stream *stream);
/* Reads and writes through its socket, as fast as the limits let it. Errors: UNAVAILABLE (it has ended, or
 * moved nothing for too long), CANCELLED. */
struct node_bulk_wire node_bulk_stream_wire(struct node_bulk_stream *stream);
/* The same, but small writes are collected until node_bulk_stream_flush or the next other write. */
struct node_bulk_wire node_bulk_stream_collecting_wire(struct node_bulk_stream *stream);
int node_bulk_stream_flush(struct node_bulk_stream *stream);
/* n bytes of a file, from offset. Errors: UNAVAILABLE (likewise, or the file is shorter). */
int node_bulk_stream_send_file(struct node_bulk_stream *stream, int fd, uint64_t offset, size_t n);
/* Sleeps, but not longer than the node runs. */
void node_bulk_stream_sleep(const struct node_bulk *bulk, uint64_t us);

/* bulk_receive.c. fd (taken) has sent that opening. Errors: DENIED, NOTFOUND, LIMIT, NOMEM. */
int node_bulk_receive(struct node_bulk *bulk, int fd, const uint8_t opening[NODE_BULK_OPENING_SIZE]);
/* Starts a stream that dials the caller and receives from it, unless that would exceed a limit. */
void node_bulk_receive_called(struct node_bulk *bulk, const struct node_access *caller,
                              const uint8_t ticket[NODE_BULK_TICKET_SIZE]);
/* Reports the stream's unreported pieces, if there are any. Blocks until the stream has a free turn. */
void node_bulk_receive_report(struct node_bulk_stream *stream);
/* The same for its batch of single pieces alone. The stream calls this before it waits. */
void node_bulk_receive_report_singles(struct node_bulk_stream *stream);
/* Tells the handler that part of a piece has arrived. */
void node_bulk_receive_report_trickle(struct node_bulk_stream *stream);

/* bulk_send.c. Opens a stream to a peer that expects pieces, if it has none and many places are free. The ticket is
 * the peer's. */
void node_bulk_send_prepare(struct node_bulk *bulk, const struct node_access *access, const char *endpoint,
                            const uint8_t ticket[NODE_BULK_TICKET_SIZE]);

/* bulk_peer.c. Under the lock: */
struct node_bulk_peer *node_bulk_peer_obtain(struct node_bulk *bulk, const struct node_access *access,
                                             const char *endpoint); /* NULL: no memory */
/* Until something of it may have changed. False: not within that time. */
bool node_bulk_peer_wait(struct node_bulk *bulk, struct node_bulk_peer *peer, uint64_t ms);
void node_bulk_peer_append(struct node_bulk_peer *peer, struct node_parcel *parcel);
/* Removes the parcel from the queue, and returns it. */
struct node_parcel *node_bulk_peer_take(struct node_bulk_peer *peer, struct node_parcel *parcel);
struct replica_list node_bulk_peer_take_all(struct node_bulk_peer *peer);
/* … and without it: */
void node_bulk_peer_give_back(struct replica_list parcels);
/* The control link to that peer was given a ticket. */
void node_bulk_peer_on_ticket(struct node_bulk *bulk, const struct node_access *access, const char *endpoint,
                              const uint8_t ticket[NODE_BULK_TICKET_SIZE]);
/* Passes a connection (taken on success) to the stream that has called with that ticket. Errors: LIMIT (it has
 * given up). */
int node_bulk_peer_on_called(struct node_bulk *bulk, const uint8_t name[NODE_BULK_NAME_SIZE],
                             struct node_bulk_stream *called);
void node_bulk_peer_expire(struct node_bulk *bulk, uint64_t now_ms);
void node_bulk_peer_stop_all(struct node_bulk *bulk);  /* wakes all that wait for a parcel */
void node_bulk_peer_close_all(struct node_bulk *bulk); /* there are no streams any more */
/* Ends all connections to and from the node with that key. */
void node_bulk_peer_disconnect(struct node_bulk *bulk, const uint8_t key[NODE_CURVE_KEY_SIZE]);

/* bulk_connect.c. A connection for a stream that has none; what waits for it longer than three seconds is
 * given back. Errors: any: the peer cannot be reached over this channel. */
int node_bulk_connect(struct node_bulk_stream *stream);
/* The same for a receiving stream, which dials as its `call` says. */
int node_bulk_connect_to_caller(struct node_bulk_stream *stream);
/* Makes a stream ready whose connection the peer has opened, and sends the seal. Errors: the connection's. */
int node_bulk_connect_accept(struct node_bulk_stream *stream);

#endif
