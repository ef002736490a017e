/* What all modules of gossip share: who a message came from, and the update that a step fills in.
 *
 * A module is a state machine without threads, clocks or sockets: x_step(x, event, update). The shell (the
 * node, or the simulator) then, in this order,
 *   1. applies update->log and update->map to the two kv stores, at once, as batch number N = its counter +
 *      1, and then calls gossip_peer_step_applied, the only place where the peer deletes contents;
 *   2. keeps every send and answer marked durable until batches 1..N are synced: contents first
 *      (replica_contents_sync), then the log; the others leave at once. It syncs at once if there is one of
 *      them, or update->sync; else a few ms later at most, for whatever else was written;
 *   3. carries out the orders;
 *   4. calls again at once if update->again, else at wake_ms at the latest, with a TIMER event.
 * During a step, the modules read both stores with the batches merged in (replica/transaction.h).
 * Whatever reveals state (vectors, deltas, acks, votes, outcomes) is durable; probes, requests for bytes,
 * refusals are not. Because a sync covers contents too, a module may count a content that is FILLED as held
 * in what it marks durable, unless the content is deferred (replica/contents_deferred.h). */
#ifndef GOSSIP_STEP_H
#define GOSSIP_STEP_H

#include "replica/bases.h"
#include "replica/contents.h"
#include "replica/error.h"
#include "replica/kv.h"
#include "replica/pack.h"

/* Reads of the kv that one step may make before it asks to be continued: about a millisecond. */
#define GOSSIP_STEP_READS_MAX 1000
/* A peer message: one delta record and its header. */
#define GOSSIP_MESSAGE_SIZE_MAX       (320 * 1024)
#define GOSSIP_ENDPOINT_MAX           255 /* bytes of "tcp://host:port" */
#define GOSSIP_CREDENTIAL_VOLUMES_MAX 16

enum gossip_module {
    GOSSIP_MODULE_MEMBER,
    GOSSIP_MODULE_CONTROL,
    GOSSIP_MODULE_REPLICATION,
    GOSSIP_MODULE_QUORUM,
    GOSSIP_MODULE_SWARM,
    GOSSIP_MODULE_BUCKET,
    GOSSIP_MODULE_N
};

/* It has no state machine of its own: it carries requests of other modules (runtime/forward.h). */
#define GOSSIP_MODULE_FORWARD 70

enum gossip_role { GOSSIP_ROLE_CLIENT = 1, GOSSIP_ROLE_CACHE = 2, GOSSIP_ROLE_VOTER = 3 };

struct gossip_grant {
    struct replica_id volume_name_hash; /* first 16 bytes of SHA-256 of the volume's name */
    bool read_only;
};

/* Who sent a message, as proved by its transport: filled in by the shell from the hello's credential
 * chain. */
struct gossip_principal {
    struct replica_id store;
    enum gossip_role role;
    bool every_volume; /* else only the named ones */
    bool is_encrypted; /* The node states in its hello that its data directory is encrypted. */
    size_t volumes_n;
    struct gossip_grant volumes[GOSSIP_CREDENTIAL_VOLUMES_MAX];
    /* The id of the chain's first scoped credential, or zero. Quotas are charged to it, because its holder can make any
     * number of stores and derived credentials. */
    struct replica_id tenant;
};

/* Whether this principal may read (write: also commit to) the volume of that name. */
bool gossip_principal_may(const struct gossip_principal *principal, const char *volume_name, bool write);

/* Both clocks of an event. now_ms never goes back and measures periods; wall_ms is what people call the time,
 * may jump, and only enters stamps. */
struct gossip_time {
    uint64_t now_ms;
    uint64_t wall_ms;
    uint32_t wall_fraction_ns; /* since wall_ms, or 0. Only the mtimes of directories need it. */
};

struct gossip_send {
    struct replica_id to;                   /* zero: whoever answers at endpoint */
    char endpoint[GOSSIP_ENDPOINT_MAX + 1]; /* empty: that of the member's record */
    enum gossip_module module;
    uint8_t type;        /* the module's message type */
    size_t offset, size; /* payload in update->bytes */
    bool durable;
};

/* To a local caller, by the token of its request. */
struct gossip_answer {
    uint64_t token;
    int code;            /* 0 or REPLICA_E_* */
    size_t offset, size; /* result in update->bytes, MessagePack; empty if none */
    bool durable;
    bool final; /* false: progress, more will follow */
};

/* Chunks in one run: the most that one request, one upload and one PIECE event cover. */
#define GOSSIP_RUN_MAX 64
/* A shell reports the chunks of an unfinished run after this time. It is longer than a run should take, because a
 * run that is reported in parts is passed on in parts. */
#define GOSSIP_RUN_REPORT_MS 1000
/* Uploads of one node at a time. A run occupies one connection, and so one core at each end. */
#define GOSSIP_UPLOADS_MAX 72

/* Sends a verified piece of a content, or a run of chunks, to a peer. One UPLOADED event ends the whole upload. */
struct gossip_upload {
    struct replica_id to;
    struct replica_content_id content;
    struct replica_piece piece;
    /* Chunks that follow `piece` in the same run, below GOSSIP_RUN_MAX. Only a peer that knows runs asks for any. */
    uint32_t following;
    struct replica_bases bases; /* Each chunk may be sent as a difference against one of them. */
    bool is_far;                /* The receiver is in another zone. */
    bool is_express;            /* It is small, and must not wait behind other pieces. */
};

/* That source may send chunks of the content as differences against these bases (gossip/permits.h). */
struct gossip_permit {
    struct replica_id source;
    struct replica_content_id content;
    struct replica_bases bases;
};

/* Makes a view's frozen draft a content; comes back as a SETTLED event. */
struct gossip_settle {
    struct replica_id view;
    uint64_t draft;
};

/* Somebody did what no sound node does. For the operator: nothing depends on it. */
#define GOSSIP_FAULTS_MAX 4 /* of one step; what is beyond says nothing new */
struct gossip_fault {
    struct replica_id store;
    /* STALE: it may only be behind, unless it goes on; DENIED: it may have the wrong credential; else it is
     * broken, or hostile */
    int code;
    const char *text; /* a constant */
};

/* A module's word to another module within the same step; peer delivers it. */
enum gossip_note_kind {
    GOSSIP_NOTE_MEMBER_DEAD, /* member: `store` is dead or left */
    GOSSIP_NOTE_TWIN, /* member: another node runs with this store's identity; that one will change its */
    /* member: another node runs with this store's identity; this one must change its own */
    GOSSIP_NOTE_GIVE_WAY,
    /* control: `volume` was created, renamed, deleted or undeleted, or its voters changed */
    GOSSIP_NOTE_VOLUME,
    /* quorum, replication: `store` knows a newer configuration of a volume than this node's registry */
    GOSSIP_NOTE_BEHIND,
    /* replication, quorum: fetch `content` of `volume`; `store` (may be zero) surely has it */
    GOSSIP_NOTE_WANT,
    GOSSIP_NOTE_UNWANT,      /* replication, quorum: nobody waits for `content` any more */
    GOSSIP_NOTE_HAVE,        /* swarm: `content` is filled or complete here */
    GOSSIP_NOTE_PIECE,       /* swarm: `bytes` of `content`, which is wanted, have arrived here */
    GOSSIP_NOTE_NO_SPACE,    /* swarm: `content` is wanted, but this store has no space for it now */
    GOSSIP_NOTE_PULL,        /* quorum: bring `volume` up to the vector set as its target */
    GOSSIP_NOTE_STORED,      /* replication: deltas of `volume` were added to the log */
    GOSSIP_NOTE_COMMITTED,   /* quorum, replication: the committed vector of `volume` rose */
    GOSSIP_NOTE_APPLIED,     /* replication: the applied vector of `volume` rose */
    GOSSIP_NOTE_REWOUND,     /* replication: `volume` has given up its history for that of the voters */
    GOSSIP_NOTE_VOLUME_LOST, /* control: `volume` has left the registry without having been deleted */
    GOSSIP_NOTE_DECIDE,      /* quorum: propose `verdict` for `attempt` (gossip_update_decide) */
    GOSSIP_NOTE_VERDICT,     /* control: gossip_control_verdict may have a new result for any attempt */
};

struct gossip_note {
    enum gossip_note_kind kind;
    struct replica_id volume;
    struct replica_id store;
    struct replica_content_id content;
    uint64_t bytes;
    struct replica_id attempt;
    uint64_t base, verdict;
};

struct gossip_bucket_order; /* gossip/bucket.h */

/* Filled by steps, emptied by the shell. Reused between steps: _init once, _clear before each. */
struct gossip_update {
    struct replica_kv_batch log;
    struct replica_kv_batch map;
    struct replica_buffer bytes; /* payloads of sends and answers */
    struct gossip_send *sends;
    size_t sends_n, sends_capacity;
    struct gossip_answer *answers;
    size_t answers_n, answers_capacity;
    struct gossip_upload *uploads;
    size_t uploads_n, uploads_capacity;
    struct gossip_permit *permits;
    size_t permits_n, permits_capacity;
    struct gossip_settle *settles;
    size_t settles_n, settles_capacity;
    struct gossip_bucket_order **orders; /* The shell takes an order by setting its pointer to NULL. */
    size_t orders_n, orders_capacity;
    struct gossip_note *notes;
    size_t notes_n, notes_capacity;
    struct gossip_fault faults[GOSSIP_FAULTS_MAX];
    size_t faults_n;
    size_t reads;     /* made so far in this step */
    uint64_t wake_ms; /* UINT64_MAX: no need */
    bool map_sync;    /* sync the map kv, then say MAP_SYNCED */
    bool sync;        /* a module goes on only once this batch is durable */
    bool again;       /* more work is ready: step again at once with a TIMER event */
    /* This store has lost what it had synced, or another has its identity: it votes no more, and the shell
     * starts it again under a new one, with all that is in it, once its last words had a moment to get out */
    bool renew;
    bool failed; /* out of memory: the shell must drop this node's state and stop */
};

void gossip_update_init(struct gossip_update *update);
void gossip_update_close(struct gossip_update *update);
void gossip_update_clear(struct gossip_update *update);

/* Each copies what it is given. payload may be NULL for none. */
void gossip_update_send(struct gossip_update *update, const struct replica_id *to, enum gossip_module module,
                        uint8_t type, const struct replica_buffer *payload, bool durable);
void gossip_update_send_endpoint(struct gossip_update *update, const char *endpoint,
                                 enum gossip_module module, uint8_t type,
                                 const struct replica_buffer *payload);
/* To the one of two nodes with the same store that has this endpoint. */
void gossip_update_send_twin(struct gossip_update *update, const struct replica_id *to, const char *endpoint,
                             uint8_t type, const struct replica_buffer *payload);
void gossip_update_answer(struct gossip_update *update, uint64_t token, int code,
                          const struct replica_buffer *payload, bool durable);
void gossip_update_progress(struct gossip_update *update, uint64_t token,
                            const struct replica_buffer *payload);
void gossip_update_upload(struct gossip_update *update, const struct gossip_upload *upload);
void gossip_update_permit(struct gossip_update *update, const struct gossip_permit *permit);
void gossip_update_settle(struct gossip_update *update, const struct replica_id *view, uint64_t draft);
void gossip_update_order(struct gossip_update *update, struct gossip_bucket_order *order); /* takes it */
void gossip_update_note(struct gossip_update *update, enum gossip_note_kind kind,
                        const struct replica_id *volume, const struct replica_id *store,
                        const struct replica_content_id *content);
void gossip_update_note_piece(struct gossip_update *update, const struct replica_content_id *content,
                              uint64_t bytes);
/* Makes control propose a verdict, as GOSSIP_CONTROL_DECIDE does, but without a caller. Control retries for
 * its request_ms and then gives up silently, so repeat the call until the verdict is known. A repetition, or
 * another verdict for the same attempt, is harmless. */
void gossip_update_decide(struct gossip_update *update, const struct replica_id *attempt, uint64_t base,
                          uint64_t verdict);
void gossip_update_blame(struct gossip_update *update, const struct replica_id *store, int code,
                         const char *text);
void gossip_update_wake(struct gossip_update *update, uint64_t at_ms); /* keeps the earliest */

/* A message as it came in. payload is borrowed and untrusted. */
struct gossip_message {
    const struct gossip_principal *from;
    uint8_t type;
    const uint8_t *payload;
    size_t size;
};

/* Deterministic random numbers (xoshiro256**), one stream per concern. */
enum gossip_stream {
    GOSSIP_STREAM_MEMBER = 1,
    GOSSIP_STREAM_CONTROL,
    GOSSIP_STREAM_REPLICATION,
    GOSSIP_STREAM_QUORUM,
    GOSSIP_STREAM_PEER,
    GOSSIP_STREAM_SWARM,
    GOSSIP_STREAM_BUCKET
};
struct gossip_random {
    uint64_t state[4];
};
void gossip_random_init(struct gossip_random *random, uint64_t seed, uint64_t stream);
uint64_t gossip_random_next(struct gossip_random *random);
uint64_t gossip_random_below(struct gossip_random *random, uint64_t bound); /* bound ≥ 1; unbiased */
void gossip_random_id(struct gossip_random *random, struct replica_id *ret_id);
/* The finaliser of splitmix64: spreads any 64 bits. */
uint64_t gossip_mix(uint64_t value);

#endif
