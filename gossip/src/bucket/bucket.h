/* The module bucket keeps the data of volumes in object stores. docs/internals/protocol-buckets.md describes the protocol.
 *
 * Its parts are written as chains of *calls*: an order to the shell, a request to this peer's other modules, or a request
 * to a voter. Each call ends with one invocation of a callback, in a later step.
 *
 *   bucket.c         the volumes that have a bucket, and the table of parts
 *   bucket_call.c    calls to the shell and to this peer
 *   bucket_remote.c  calls between nodes, and the table of their methods
 *   bucket_job.c     chains of calls that are cancelled as a whole
 *   bucket_data_key.c  the key with which a cache reads and writes an encrypted bucket
 *   bucket_id_set.c  bounded sets of ids
 *   write/           uploads, their batches and registration at a voter, and the upload phase of a commit
 *   read/            locations, presigned URLs and leases, for the swarm
 *   backlog/         what a voter keeps by its bytes, until it is in the bucket
 *   owner/           who owns a prefix, who archives, and the probe of a new bucket
 *   point/           recovery points
 *   recover/         a volume from its newest point
 *   gc/              garbage collection, the wipe after a purge, and the erasure of a deleted volume
 *   check/           fsck and verify
 *   format/          keys and records
 *
 * The update and the time of the running step are in struct gossip_bucket, so that no function has to pass them on. */
#ifndef GOSSIP_SRC_BUCKET_H
#define GOSSIP_SRC_BUCKET_H

#include "gossip/bucket.h"
#include "gossip/bucket_options.h"
#include "gossip/request.h"
#include "gossip/swarm.h"
#include "replica/catalog.h"
#include "replica/codec.h"
#include "replica/error.h"
#include "replica/list.h"
#include "runtime/bucket_answer.h"
#include "runtime/request_window.h"

#define BUCKET_PAYLOAD_MAX (288 * 1024) /* of a call between nodes, and of its answer */

/* An attached volume that has a bucket. Each part keeps its own state behind a pointer, which is NULL at first. */
struct bucket_volume {
    struct replica_id id;
    struct replica_list uploads; /* from the oldest on */
    struct replica_list streams; /* likewise */
    struct bucket_stages *stages;
    struct bucket_lanes *lanes;
    struct {
        struct replica_list queue;
        size_t bytes;
    } batches; /* that this voter is asked for: write/bucket_batch_serve.c */
    struct bucket_registrar *registrar;
    struct bucket_reads *reads;
    struct bucket_data_key *data_key;
    struct bucket_backlog *backlog;
    struct bucket_archiver *archiver;
    struct bucket_checker *checker;
    struct bucket_points *points;
    struct bucket_owner *owner;
    struct bucket_deputy *deputy;
    struct bucket_witness *witness;
    struct bucket_collector *collector;
    struct bucket_audit *audit;
    struct bucket_wiper *wiper;
    struct bucket_losses *losses;
    struct {
        uint64_t seq, retry_ms;
    } appends; /* the last look at whether that feature is needed: write/bucket_append.h */
    struct {
        uint64_t active_ms, check_until_ms;
    } idle;                  /* owner/bucket_idle.h */
    uint64_t erase_at_ms;    /* gc/bucket_erase.h. 0: no attempt is planned; UINT64_MAX: one is running */
    char *erase_error;       /* why this voter's last attempt has failed, or NULL; owned */
    bool is_inquiring;       /* backlog/bucket_doubt.c */
    bool is_taking_backlogs; /* backlog/bucket_handover.h */
    bool needs_repair, has_failed_repair; /* of the automatic check: check/bucket_check.h */
};

struct gossip_bucket {
    struct gossip_bucket_options options;
    /* The lower layers, borrowed. The module reads them, and changes them mostly by requests and notes. */
    struct replica_id self;
    const struct gossip_running *running;
    struct replica_kv *log, *map;
    struct replica_contents *contents;
    struct gossip_member *member;
    struct gossip_control *control;
    struct gossip_rpc *rpc;
    struct gossip_swarm *swarm;
    struct attached_volume_table *table;
    struct gossip_replication *replication;
    struct gossip_quorum *quorum;
    struct gossip_retention *retention;
    struct gossip_revocation *revocation;
    const struct gossip_principal *principal;
    /* Makes a request within the running step, as a local program would. */
    int (*request)(void *context, const struct gossip_peer_request *request);
    void *request_context;

    struct gossip_random random;
    struct gossip_update *update; /* of the running step */
    struct gossip_time time;      /* likewise */
    struct bucket_volume **volumes;
    size_t volumes_n, volumes_capacity;
    bool are_volumes_stale;
    size_t attached_n; /* attached volumes, when `volumes` was last brought up to date */
    struct request_window upload_window;
    struct bucket_calls *calls;
    uint64_t next_token;
    struct bucket_remote *remote;
    struct bucket_lease *origin_leases; /* of all origin volumes; NULL before the first */
    struct bucket_links *links;         /* likewise */
    struct replica_list probes;
    struct bucket_recoveries *recoveries;
    struct replica_list jobs; /* bucket_job.h */
    size_t erasures_n;        /* that are running */
    uint64_t advances;        /* counts work other than traffic, for the nodes that wait for this one */
    bool is_stopping;         /* The node is shutting down. */
};

/* A part of the module. Any function may be NULL. An error is IO, CORRUPT or NOMEM, and stops the node. */
struct bucket_part {
    /* In every timer step, before any other module has written. It sets its own wake-up, and keeps update->reads within
     * GOSSIP_STEP_READS_MAX. */
    int (*tick)(struct gossip_bucket *bucket, struct bucket_volume *volume);
    /* A note about that volume, or about none. */
    int (*note)(struct gossip_bucket *bucket, struct bucket_volume *volume, const struct gossip_note *note);
    /* The volume is gone, or the peer is being destroyed; then bucket->update is NULL. */
    void (*close)(struct gossip_bucket *bucket, struct bucket_volume *volume);
    /* Between steps, in tests and simulations. */
    void (*check_invariants)(const struct gossip_bucket *bucket, const struct bucket_volume *volume);
    /* Like tick and close, for work that belongs to no attached volume. */
    int (*tick_node)(struct gossip_bucket *bucket);
    void (*close_node)(struct gossip_bucket *bucket);
};

/* bucket.c */

/* wiring: has the fields up to request_context, and zeros in the others. Errors: NOMEM. */
int bucket_new(const struct gossip_bucket *wiring, uint64_t seed, struct gossip_bucket **ret_bucket);
void bucket_destroy(struct gossip_bucket **bucket);
void bucket_begin_step(struct gossip_bucket *bucket, struct gossip_time time, struct gossip_update *update);
int bucket_tick(struct gossip_bucket *bucket);
int bucket_note(struct gossip_bucket *bucket, const struct gossip_note *note);
int bucket_request(struct gossip_bucket *bucket, const struct gossip_peer_request *request);
void bucket_check_invariants(const struct gossip_bucket *bucket);

/* NULL: the volume has no bucket, or is not attached. */
struct bucket_volume *bucket_find(struct gossip_bucket *bucket, const struct replica_id *id);
/* Its entry in the registry, and its replica. Both are borrowed for the step, and neither is NULL. */
const struct gossip_volume *bucket_entry(const struct gossip_bucket *bucket,
                                         const struct bucket_volume *volume);
struct replica_volume *bucket_replica(const struct gossip_bucket *bucket, const struct bucket_volume *volume);
/* The first voter that seems alive, unless `volume` (may be NULL) passes it over (bucket_deputy.h). */
struct replica_id bucket_first_voter(const struct gossip_bucket *bucket, const struct gossip_volume *entry,
                                     const struct bucket_volume *volume);
/* The voter that archives and collects: that one. Nodes may disagree, so nothing may rely on there
 * being only one. */
struct replica_id bucket_choose_archiver(const struct gossip_bucket *bucket,
                                         const struct gossip_volume *entry);
/* Whether that is this node, and the volume is neither deleted nor fenced. */
bool bucket_is_archiver(const struct gossip_bucket *bucket, const struct bucket_volume *volume);

/* bucket_interfaces.c */

extern const struct swarm_bucket_ops bucket_interfaces_swarm;
extern const struct quorum_bucket_ops bucket_interfaces_quorum;

/* bucket_call.c */

/* A new order, returned to the caller. key may be NULL. NULL: there is no memory. */
struct gossip_bucket_order *bucket_call_new_order(enum gossip_bucket_operation operation,
                                                  const struct gossip_volume *entry, const char *key);
/* Takes the order. If it is NULL or one of its buffers has failed, the result is NOMEM. done may be NULL in all calls. */
int bucket_call_shell(struct gossip_bucket *bucket, struct gossip_bucket_order *order, bucket_done_fn *done,
                      void *context);
/* Makes a request as a local program would; its token is set here. Progress answers are dropped, and an answer does not
 * wait for a sync. */
int bucket_call_peer(struct gossip_bucket *bucket, const struct gossip_peer_request *request,
                     bucket_done_fn *done, void *context);
/* Reloads the volume from a majority, without a view. The answer is that of any reload. After a success, the
 * registry shows whether this node still has a seat. A voter must do that before it uploads stored data: if
 * it was replaced while it was away, no purge has waited for it. Errors: NOMEM. */
int bucket_call_reload(struct gossip_bucket *bucket, const struct replica_id *volume, bucket_done_fn *done,
                       void *context);
/* Sorts the list and commits it as this voter, without a view. The list is left empty. The answer is that of any commit
 * (gossip/quorum.h). After INDETERMINATE, the commit may still happen. */
int bucket_call_commit(struct gossip_bucket *bucket, const struct replica_id *volume,
                       struct replica_op_list *list, bucket_done_fn *done, void *context);
/* Cancels all calls of any kind that have this context. Their callbacks are not invoked. */
void bucket_call_forget(struct gossip_bucket *bucket, const void *context);
/* Whether the call with that token has a callback, and has not been cancelled. */
bool bucket_call_is_awaited(const struct gossip_bucket *bucket, uint64_t token);
/* The same for any call to the shell or to this peer with that context. */
bool bucket_call_has_callback(const struct gossip_bucket *bucket, const void *context);

/* For the peer: the shell has reported a result; the step ends, and has answers for this module; they are due. */
int bucket_call_result(struct gossip_bucket *bucket, const struct gossip_bucket_result *result);
void bucket_call_take_answers(struct gossip_bucket *bucket);
int bucket_call_deliver(struct gossip_bucket *bucket);
void bucket_call_close(struct gossip_bucket *bucket);
void bucket_call_check_invariants(const struct gossip_bucket *bucket);

/* bucket_remote.c */

/* The numbers are part of the protocol. */
enum bucket_method {
    BUCKET_METHOD_READ_URLS = 1,
    BUCKET_METHOD_WRITE_URL,
    BUCKET_METHOD_REGISTER,
    BUCKET_METHOD_COPY,
    BUCKET_METHOD_STATUS,
    BUCKET_METHOD_FLUSH,
    BUCKET_METHOD_CHECK,
    BUCKET_METHOD_COLLECT,
    BUCKET_METHOD_AUDIT,
    BUCKET_METHOD_PROBE,
    BUCKET_METHOD_STOP_STATE,
    BUCKET_METHOD_LEASE,
    BUCKET_METHOD_KEEP,
    BUCKET_METHOD_DUTY,
    BUCKET_METHOD_CONFIRM,
    BUCKET_METHOD_CONFLICTS,
    BUCKET_METHOD_DRAIN,
    BUCKET_METHOD_DATA_KEY,
    BUCKET_METHOD_PURGED,
    BUCKET_METHOD_EVACUATE,
    BUCKET_METHOD_WIPED,
    BUCKET_METHOD_SUSPECT,
    BUCKET_METHOD_WITNESS,
    BUCKET_METHOD_DISSENT,
    BUCKET_METHOD_ERASED,
    BUCKET_METHOD_BACKLOG,
    BUCKET_METHOD_LINK,
    BUCKET_METHOD_BATCH,
    BUCKET_METHOD_ERASING,
    BUCKET_METHODS_N
};

struct bucket_question {
    struct replica_id volume; /* zero for a method that concerns no volume; `to` is then any storage node */
    struct replica_id
        to;           /* a seat, which may be this node. Zero: any voter, and another one if that is silent */
    bool to_archiver; /* instead of `to`: whichever voter seems to be the archiver at each repetition */
    bool is_optional; /* The call fails at once if `to` is not responsive. */
    enum bucket_method method;
    const struct replica_buffer *payload; /* copied; may be NULL */
    uint32_t silence_ms;                  /* UNAVAILABLE after so long without a sign of life; 0: 10 s */
};
/* The request is repeated until it is answered, so a method may run more than once. The answer is untrusted. */
int bucket_remote_ask(struct gossip_bucket *bucket, const struct bucket_question *question,
                      bucket_done_fn *done, void *context);

/* Asks each voter of the question's volume, whatever its `to` is. `done` is invoked for each of them. */
int bucket_remote_ask_voters(struct gossip_bucket *bucket, const struct bucket_question *question,
                             bucket_done_fn *done, void *context);

/* A request that this voter works on. It is a value, which a method copies if it answers later. */
struct bucket_caller {
    struct replica_id store, volume, call;
    struct bucket_batch_result *item; /* NULL unless the request is part of a batch: write/bucket_batch.h */
};
/* A method has to call bucket_remote_answer or bucket_remote_fail once, now or later. Until then, repetitions of the
 * request are told that it is in progress. The caller's permission has been checked, and payload is untrusted. If the method
 * returns MALFORMED, it must not answer. */
typedef int bucket_method_fn(struct gossip_bucket *bucket, struct bucket_volume *volume,
                             const struct bucket_caller *caller, const struct gossip_principal *from,
                             struct replica_pack_reader *payload);
void bucket_remote_answer(struct gossip_bucket *bucket, const struct bucket_caller *caller,
                          const struct replica_buffer *payload);
void bucket_remote_fail(struct gossip_bucket *bucket, const struct bucket_caller *caller, int code,
                        const char *reason);

/* The same calls with a payload that `code` encodes from `value` (replica/codec.h). The question is a struct. */
#define BUCKET_ASK(...)        BUCKET_ASK_WITH(bucket_remote_ask, __VA_ARGS__)
#define BUCKET_ASK_VOTERS(...) BUCKET_ASK_WITH(bucket_remote_ask_voters, __VA_ARGS__)
#define BUCKET_ASK_WITH(ask, bucket, question, code, value, done, context)                                   \
    __extension__({                                                                                          \
        struct replica_buffer payload_ = {.size = 0};                                                        \
        struct bucket_question question_ = (question);                                                       \
        question_.payload = &payload_;                                                                       \
        REPLICA_ENCODE(&payload_, code, value);                                                              \
        const int rv_ = ask(bucket, &question_, done, context);                                              \
        replica_buffer_close(&payload_);                                                                     \
        rv_;                                                                                                 \
    })
#define BUCKET_ANSWER(bucket, caller, code, value)                                                           \
    do {                                                                                                     \
        struct replica_buffer payload_ = {.size = 0};                                                        \
        REPLICA_ENCODE(&payload_, code, value);                                                              \
        bucket_remote_answer(bucket, caller, &payload_);                                                     \
        replica_buffer_close(&payload_);                                                                     \
    } while (0)
/* Decodes the start of an answer's data. Errors: MALFORMED, also for a call that has failed. */
#define BUCKET_READ(answer, code, value)                                                                     \
    REPLICA_READ((&(struct replica_pack_reader){.data = (answer)->data, .size = (answer)->size}), code, value)

/* Asks a voter on behalf of a local request, which gets the voter's answer. */
int bucket_remote_forward(struct gossip_bucket *bucket, const struct bucket_question *question,
                          uint64_t token);

/* Errors: NOMEM. */
int bucket_remote_open(struct gossip_bucket *bucket);
int bucket_remote_tick(struct gossip_bucket *bucket);
void bucket_remote_forget(struct gossip_bucket *bucket, const void *context);
bool bucket_remote_has_callback(const struct gossip_bucket *bucket, const void *context);
/* The caller of a forwarded request has gone. */
void bucket_remote_cancel(struct gossip_bucket *bucket, uint64_t token);
void bucket_remote_close(struct gossip_bucket *bucket);

#endif
