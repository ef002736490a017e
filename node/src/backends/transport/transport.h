/* transport: messages between nodes: two channels over ZeroMQ, CURVE on both, and bulk (bulk.h) over plain
 * TCP on a third port.
 *
 * A node dials a peer's ROUTER with a DEALER of its own, says hello, and sends once the peer has proved to be the
 * store that it wanted. So a recycled address receives nothing of its former owner's. Every inbound message is
 * tied to the sender's authenticated CURVE key. The address at which the control connection works is the one that
 * the other channels dial.
 *
 * One direction is enough: a connection carries messages both ways, and a node that cannot
 * dial a data or bulk port asks its peer to dial (call.c).
 *
 * Threads: one actor per channel owns its sockets, so that bulk never delays a probe; callbacks run on those
 * actors and must only enqueue. transport_send* may be called from any thread. */
#ifndef NODE_TRANSPORT_TRANSPORT_H
#define NODE_TRANSPORT_TRANSPORT_H

#include "backends/credential/credential.h"
#include "replica/list.h"

#include <stdatomic.h>

enum node_channel { NODE_CHANNEL_CONTROL, NODE_CHANNEL_DATA };

#define NODE_PROTOCOL_MIN 1
#define NODE_PROTOCOL_MAX 1
/* Outgoing links per channel; the longest unused one is closed for a new one. Fewer where the process may not
 * have eight descriptors for each: two per channel for ours, and as many for those that others open to us. */
#define NODE_LINKS_MAX 1024
/* Bytes queued towards one peer on one channel, and towards all peers together; more is dropped and
 * counted. */
#define NODE_SEND_QUEUE_MAX (64u << 20)
#define NODE_SEND_TOTAL_MAX (512u << 20)
/* One gossip message, or one chunk, and its header. */
#define NODE_CONTROL_MESSAGE_MAX (GOSSIP_MESSAGE_SIZE_MAX + 4096)
#define NODE_DATA_MESSAGE_MAX    ((1u << 20) + 4096)
/* A piece of a content, and what tells which one it is: content id, kind, index
 * (docs/internals/protocol-contents.md). */
#define NODE_PIECE_HEAD_SIZE 45
#define NODE_PIECE_SIZE_MAX  ((size_t)1 << 20)
/* Peers whose hello is remembered; the longest unheard must say it again. As many as there may be members. */
#define NODE_SESSIONS_MAX 16384

/* Bytes of the sentence that tells people why a node was refused. */
#define NODE_REASON_MAX 255

/* Feature bits of hello. Set by the transport: its data channel is without CURVE. */
#define NODE_FEATURE_DATA_PLAIN (UINT64_C(1) << 0)
/* Bits 1, 2, 3 and 5 have no meaning, but release 0.7 sets them. */
/* The data directory of the node is encrypted. */
#define NODE_FEATURE_ENCRYPTED (UINT64_C(1) << 4)
/* Always set, because release 0.7 uses a connection in both directions only with a peer that has this bit. */
#define NODE_FEATURE_TWO_WAY (UINT64_C(1) << 6)

/* One piece, or consecutive chunks of one content. */
struct node_run {
    uint8_t head[NODE_PIECE_HEAD_SIZE]; /* Identifies the first piece. */
    uint32_t following;                 /* Chunks after the first; below GOSSIP_RUN_MAX. */
};
/* Adds the piece to the run if it is the next chunk and the run is not full. Returns whether it did. */
bool node_run_extend(struct node_run *run, const uint8_t head[NODE_PIECE_HEAD_SIZE]);
/* Removes the first chunk. Returns false, and changes nothing, if no chunk follows. */
bool node_run_advance(struct node_run *run);
/* Written chunks are reported after this time even if their run has not ended. */
#define NODE_RUN_REPORT_MS GOSSIP_RUN_REPORT_MS

/* Permission to have one more report of a bulk connection outstanding. The handler returns it, on any thread, once
 * it has processed the report. A connection has few turns and is not read while all are out, so a peer that floods
 * delays only itself. */
struct node_turn;
void node_turn_done(struct node_turn *turn);

enum node_contact_kind {
    /* The store has answered this node's dial. */
    NODE_CONTACT_DIALLED,
    /* A dial got no TCP connection within 3 s or no answer within 10 s, another store answered, or the name is
     * unknown. The dial may go on, and DIALLED may follow. A refusal is not reported. */
    NODE_CONTACT_DIAL_FAILED,
    /* The store has dialled this node, and the connection carries both directions. This precedes its messages.
     * If a dial has failed before, the next message begins a new one. */
    NODE_CONTACT_ACCEPTED,
    /* A connection with the store has ended, or has been silent for 20 s. */
    NODE_CONTACT_CLOSED,
};

/* A change in the control connections with one store. The strings are borrowed for the call. */
struct node_contact {
    enum node_contact_kind kind;
    struct replica_id store; /* never zero */
    const char *endpoint;    /* what was dialled, or what the store advertises */
    /* Numeric, without brackets. DIALLED: where the store answered. ACCEPTED: its source address. Else empty. */
    const char *address;
    bool is_connected; /* A control connection with the store now exists, in either direction. */
};

struct node_transport_handler {
    void *context;
    /* A message of a peer whose hello was accepted. bytes are borrowed for the call. from is valid for the
     * call. */
    void (*on_message)(void *context, enum node_channel channel, const struct gossip_principal *from,
                       const uint8_t *bytes, size_t n);
    /* Stores a piece from the bulk channel; NULL: the node has no bulk channel. Called on the connection's thread,
     * and may block. from, head and bytes are valid for the call. Returns 0 or an error for on_received. After
     * MISMATCH or STALE, the sender's on_complaint is called too. AGAIN: the handler reports this piece itself. */
    int (*on_piece)(void *context, const struct gossip_principal *from,
                    const uint8_t head[NODE_PIECE_HEAD_SIZE], const uint8_t *bytes, size_t n);
    /* Reports what on_piece has stored (code 0; bytes is the sum), or one piece that it refused. Stored chunks are
     * reported when their run ends, after NODE_RUN_REPORT_MS, before an error, and when the connection ends. Called
     * on the connection's thread. turn is taken; of a batch of single pieces, only the last has one. May be NULL. */
    void (*on_received)(void *context, const struct gossip_principal *from, struct node_turn *turn,
                        const struct node_run *run, uint64_t bytes, int code);
    /* Part of a piece has arrived from that store, over a link that needs seconds for a chunk. Called at most
     * twice a second for each connection, on any thread. May be NULL. */
    void (*on_trickle)(void *context, const struct replica_id *from);
    /* Whoever was sent that piece says that its bytes were wrong: perhaps the disk has lost them, perhaps he
     * lies. On a thread of the connection. No more often than pieces were sent. */
    void (*on_complaint)(void *context, const uint8_t head[NODE_PIECE_HEAD_SIZE]);
    /* These pieces were written to a connection to that store, which failed before the receiver's kernel
     * acknowledged them. Called on a thread of the connection. May be NULL. */
    void (*on_undelivered)(void *context, const struct replica_id *to, const struct node_run *run);
    /* Something an operator should read: level 0 debug … 3 error. */
    void (*on_log)(void *context, int level, const char *text);
    /* A hello was refused. It is zero unless its credential was valid, and address may be NULL. May be NULL. */
    void (*on_refused)(void *context, const struct node_hello *hello, const char *address,
                       const char *reason);
    /* Called on the control channel's actor, but not when the transport is destroyed. May be NULL. */
    void (*on_contact)(void *context, const struct node_contact *contact);
};

struct node_transport_options {
    const char *listen;                 /* tcp://host:port; port 0 takes a free pair */
    const struct node_keyring *keyring; /* borrowed, outlives the transport */
    size_t gate;                        /* of the keyring: which is tried first at others */
    bool data_plain; /* the data channel without CURVE (hello is still required, on control) */
    struct node_transport_handler handler;
    /* On contents, each way; NULL: none. Borrowed, outlive the transport. */
    struct node_bucket *upload, *download;
    struct node_revoked *revoked; /* credential/revoked.h; borrowed, outlives the transport; may be NULL */
};
/* As whom a node speaks. */
struct node_transport_self {
    /* An empty endpoint stands for what was bound. The data and bulk ports are 0 unless they are mapped. */
    struct node_hello hello;
    uint8_t curve_secret[NODE_CURVE_KEY_SIZE]; /* of hello.curve_public */
};

struct node_transport;

/* Takes both ports, and answers nobody yet: a node has them before it makes a store. A name is looked up,
 * which may take as long as the name server. Errors: BUSY (address in use), INVALID (not an address, or not
 * one of this machine), IO, NOMEM; ret_message malloc'ed, returned to the caller. */
int node_transport_listen(const struct node_transport_options *options, struct node_transport **ret_transport,
                          char **ret_message);
/* From now on messages come and go. Once. Errors: IO, NOMEM; ret_message likewise. */
int node_transport_start(struct node_transport *transport, const struct node_transport_self *self,
                         char **ret_message);
/* The address as bound, port filled in; borrowed. */
const char *node_transport_endpoint(const struct node_transport *transport);
/* Once the cluster has begun: later hellos carry it, and peers of another cluster are refused by name. */
void node_transport_set_cluster(struct node_transport *transport, const struct replica_id *cluster);

/* To be called when options.revoked has grown. Peers with a revoked credential lose their sessions and bulk connections at once,
 * and their links carry nothing more. transport may be NULL. */
void node_transport_drop_revoked(struct node_transport *transport);

/* Refuses a peer whose release is too old, so that its own log and `doctor` give the reason. This ends when the peer
 * starts again above that generation, and after NODE_OUTDATED_MS in any case. transport may be NULL. */
#define NODE_OUTDATED_MS 60000
void node_transport_refuse_outdated(struct node_transport *transport, const struct replica_id *store,
                                    uint64_t generation);

/* What the latest hello of a peer has proved. */
struct node_transport_peer {
    struct node_lineage lineage;
    uint64_t features;
};
/* Leaves *ret_peer untouched if no hello of that store is known, or if transport is NULL. */
void node_transport_find_peer(struct node_transport *transport, const struct replica_id *store,
                              const char *endpoint, struct node_transport_peer *ret_peer);

/* Forgets the peers that have been idle for NODE_PEER_IDLE_MS; one that returns says hello again. The hello of a store
 * stays if `keep` returns true, which must not call the transport. transport may be NULL. */
#define NODE_PEER_IDLE_MS 900000
typedef bool node_transport_keep_fn(const void *context, const struct replica_id *store);
void node_transport_expire(struct node_transport *transport, uint64_t now_ms, node_transport_keep_fn *keep,
                           const void *context);

/* Queues bytes (taken in any case: free(bytes) is called when they were sent or dropped) for store `to` at
 * control address `endpoint`; to may be zero for whoever answers there. 0 is no promise of delivery: what
 * finds no accepted link within some seconds, or was under way when a connection broke, is dropped. Errors:
 * NOSPACE (the queue to that peer, or all of them together, is full; dropped), INVALID (not an address, not 1
 * … the channel's largest message; transport is NULL: there is none for the moment), NOMEM. */
int node_transport_send(struct node_transport *transport, enum node_channel channel,
                        const struct replica_id *to, const char *endpoint, void *bytes, size_t n);
/* The same on the control channel, over a connection that exists or that the peer opens within some seconds. The
 * peer is not dialled until node_transport_send has another control message for it. `to` is not zero. */
int node_transport_send_connected(struct node_transport *transport, const struct replica_id *to,
                                  const char *endpoint, void *bytes, size_t n);
/* Bytes that are queued for that peer on the data channel, and in *ret_total for all peers on both channels. Both are
 * 0 if transport is NULL. */
size_t node_transport_queued(struct node_transport *transport, const struct replica_id *to,
                             const char *endpoint, size_t *ret_total);

/* A run to be sent in order on one bulk connection; a single piece may overtake runs. The caller lends the parcel until
 * `sent`. All callbacks run on the connection's thread, one at a time. */
struct node_parcel {
    struct node_run
        run; /* Advances as chunks leave. After an error, it holds the pieces that were not sent. */
    uint64_t sent_bytes; /* Grows by the size of each piece that leaves. */
    /* Fills bytes (at most NODE_PIECE_SIZE_MAX) with the first piece of `run`, and may block. An error goes to
     * `sent`. */
    int (*load)(struct node_parcel *parcel, uint8_t *bytes, size_t *ret_n);
    /* Like load, for a shorter form of the piece. It is tried first. NULL, or REFUSED: there is none. */
    int (*encode)(struct node_parcel *parcel, uint8_t *bytes, size_t *ret_n);
    /* Of a plain connection, instead of load: the bytes lie in a file, and the kernel sends them from there.
     * *ret_fd is taken. NULL, or an error: they are loaded. */
    int (*open)(struct node_parcel *parcel, int *ret_fd, uint64_t *ret_offset, size_t *ret_n);
    /* 0: the run has left, except for what the kernel still holds (128 KiB, and what is in flight). UNAVAILABLE:
     * the caller has to send the rest over the data channel. */
    void (*sent)(struct node_parcel *parcel, int code);
    atomic_bool is_recalled;  /* Set by node_transport_recall. */
    struct replica_link link; /* private */
    struct replica_id to;     /* private */
};
/* Errors: UNAVAILABLE (the bulk channel does not reach that store, for the moment or at all; nothing is
 * lent). */
int node_transport_post(struct node_transport *transport, const struct replica_id *to, const char *endpoint,
                        struct node_parcel *parcel);
/* Asks a peer to open a bulk connection now, because this node is about to request pieces. That saves round
 * trips. The peer may decline, and transport may be NULL. */
void node_transport_expect_pieces(struct node_transport *transport, const struct replica_id *from,
                                  const char *endpoint);
/* The round-trip time that TCP measured when the control connection with that peer was opened, without queueing.
 * 0: there is no such connection, or transport is NULL. */
uint64_t node_transport_round_trip_us(struct node_transport *transport, const struct replica_id *store,
                                      const char *endpoint);
/* No further piece of the parcel is begun, and `sent` gets BUSY unless the last piece has begun already. For a queued
 * parcel, `sent` runs on the calling thread. The parcel need not be lent, and transport may be NULL. */
void node_transport_recall(struct node_transport *transport, struct node_parcel *parcel);

struct node_transport_stats {
    uint64_t sent_bytes, received_bytes, dropped, refused; /* refused: handshakes and hellos */
    uint64_t bulk_sent_bytes, bulk_received_bytes;         /* of these, over the bulk channel */
    size_t links;
};
/* Zeros of none. */
void node_transport_stats(struct node_transport *transport, struct node_transport_stats *ret_stats);

/* Who has not let this node in since there is a link to it. */
struct node_refusal {
    char endpoint[GOSSIP_ENDPOINT_MAX + 1];
    char reason[NODE_REASON_MAX +
                1]; /* "": it has not answered: nobody listens there, or with another cluster's key */
};
/* At most max of them, the latest asked first. Returns how many. */
size_t node_transport_refusals(struct node_transport *transport, struct node_refusal *ret_refusals,
                               size_t max);

/* Whether the node at that control address has accepted this node's hello. */
bool node_transport_is_admitted(struct node_transport *transport, const char *endpoint);

/* A node with this cluster's key that belongs to another cluster, and was refused. */
struct node_foreigner {
    struct replica_id store, cluster;
    char endpoint[GOSSIP_ENDPOINT_MAX + 1];
};
#define NODE_FOREIGNERS_MAX 8 /* that are remembered, the latest: they are for people to read */
size_t node_transport_foreigners(struct node_transport *transport,
                                 struct node_foreigner ret_foreigners[NODE_FOREIGNERS_MAX]);

/* Where the node at that control address, or this one, listens for bulk, as its hello says; 0: nowhere, or it
 * has said none. */
uint16_t node_transport_bulk_port(struct node_transport *transport, const char *endpoint);
/* … and where it does unless that port was taken; 0: anywhere. */
uint16_t node_transport_usual_bulk_port(const char *endpoint);
/* The data port of that node; 0: the one after its control port, as far as this node knows. */
uint16_t node_transport_data_port(struct node_transport *transport, const char *endpoint);

/* Closes all sockets without lingering; no callback runs after it returned. */
void node_transport_destroy(struct node_transport **transport);

#endif
