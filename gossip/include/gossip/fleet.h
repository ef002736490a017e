/* fleet: asks all members about themselves, for `remora volume nodes` and `remora status --cluster`.
 *
 * A *survey* is one call of the rpc module. It is about one volume, or about the nodes as a whole. The nodes that answer keep
 * no state and fetch nothing, and no message is sent unless a user asks.
 *
 * A survey may also *measure* a version of its volume. The asking node lists that version's data (gossip/fleet_sample.h), so
 * all nodes are measured against the same files, even those that lack the metadata. Only a reader of the volume may see that
 * list, and a node's credential is known only from its messages. A measurement therefore takes two round trips:
 *
 *     ASK ──▶ ◀── REPORT                              without a version
 *     ASK ──▶ ◀── READY   MEASURE ──▶ ◀── REPORT      with one
 *
 * Call these functions between steps. The messages are in docs/internals/protocol-cluster.md. */
#ifndef GOSSIP_FLEET_H
#define GOSSIP_FLEET_H

#include "gossip/fleet_sample.h"
#include "gossip/pool.h"
#include "gossip/rpc.h"
#include "replica/view.h"

/* Messages of GOSSIP_MODULE_SURVEY. */
enum { GOSSIP_FLEET_ASK = 20, GOSSIP_FLEET_READY, GOSSIP_FLEET_MEASURE, GOSSIP_FLEET_REPORT };

/* Of one report, which must fit into a message. Further pins and mounts set `has_more`. */
#define FLEET_PINS_MAX     32
#define FLEET_MOUNTS_MAX   32
#define FLEET_PROBLEMS_MAX 16

#define FLEET_WORD_MAX   31 /* bytes of a code or a state */
#define FLEET_TEXT_MAX   1023
#define FLEET_REMEDY_MAX 511

/* The version that a survey measures. */
struct fleet_version {
    struct replica_id id;          /* the tree of a tag or release, or a commit; zero: the latest state */
    struct replica_vector commits; /* of the latest state */
    struct fleet_sample sample;
};

struct fleet_question {
    struct replica_id id;     /* random */
    struct replica_id volume; /* zero: the question is about the node as a whole */
    bool measures;
    struct fleet_version version; /* if it measures */

    /* The pins of pools that it is about: a bit for each pin in the volume's record, as that is at pool_index. 0: none. */
    uint32_t pool_pins;
    uint64_t pool_index;
};

struct fleet_pin {
    struct replica_id volume;
    struct replica_path path; /* as in replica/pin_path.h; borrowed */
};

struct fleet_mount {
    struct replica_id volume;
    char path[REPLICA_VIEW_LABEL_MAX + 1]; /* "" unless the asking node may write the volume */
    char at[REPLICA_TAG_NAME_MAX + 1];     /* the X of VOL@X, or "" */
    struct replica_id release, commit;     /* what it shows; each is zero if it has none, or is unknown */
    uint64_t behind;                       /* commits that its node has applied, and that it does not show */
    bool is_current; /* It shows the measured version, or without one, the newest that its node knows. */
    char follow_state[FLEET_WORD_MAX + 1];
};

struct fleet_problem {
    char code[FLEET_WORD_MAX + 1];
    bool is_error;
    char text[FLEET_TEXT_MAX + 1], remedy[FLEET_REMEDY_MAX + 1];
};

/* What one node says of itself. All of it is untrusted. */
struct fleet_report {
    struct replica_id id;
    bool is_refusal;        /* The asking node's credential does not allow the question. */
    uint64_t cached_weight; /* of the version's sample */

    /* Of the question's volume, or of all volumes */
    size_t pins_n, mounts_n;
    struct fleet_pin pins[FLEET_PINS_MAX];
    struct fleet_mount mounts[FLEET_MOUNTS_MAX];
    bool has_more;

    /* Only of the node as a whole */
    uint64_t read_bytes, bucket_bytes; /* since its start: by programs, and from buckets and origins */
    size_t problems_n;
    struct fleet_problem problems[FLEET_PROBLEMS_MAX];

    /* Only if the question has pool_pins */
    bool has_pool;
    struct gossip_pool_progress pool;
};

/* fleet_wire.c. READY is only the question's id. */
void fleet_wire_code_ask(struct replica_codec *c, struct fleet_question *question);
void fleet_wire_code_measure(struct replica_codec *c, struct fleet_question *question);
void fleet_wire_code_report(struct replica_codec *c, struct fleet_report *report);

/* Answering */

struct gossip_peer;

/* Caller-owned. The caller sets all fields, whose pointers are borrowed. */
struct gossip_fleet {
    const struct gossip_peer *peer;
    /* Adds what only the shell knows: the mounts, and the figures and problems of the whole node. It runs within a step, and
     * only for a question that is allowed. */
    void (*describe)(void *context, const struct fleet_question *question, struct fleet_report *report);
    void *context;
};

/* From now on the node answers questions and takes reports. The object stays borrowed for as long as the peer steps. */
void gossip_fleet_serve(struct gossip_fleet *fleet);

/* Asking */

/* Caller-owned. It is zeroed except for the question and the pool, and is ended by gossip_rpc_close. */
struct fleet_survey {
    struct gossip_rpc_call call;
    struct fleet_question question;
    const char *pool; /* Only its nodes are asked; borrowed. NULL: all are. */
};

/* What has become of a target. The order is that of listings. */
enum fleet_state {
    FLEET_SILENT,
    FLEET_UNREACHABLE, /* It is alive, but neither node can dial the other. */
    FLEET_TOO_OLD,     /* Its release lacks GOSSIP_FEATURE_FLEET, so it was not asked. */
    FLEET_OFFLINE,
    FLEET_ANSWERED,
    FLEET_REFUSED, /* The credential of one of the two nodes does not allow the question. */
    FLEET_LEFT,    /* It has stopped gracefully. */
    FLEET_STATES_N
};

/* The call ends when all live members have answered, or after about 1.5 s. Errors: NOMEM. */
int gossip_fleet_ask(struct gossip_rpc *rpc, struct fleet_survey *survey);
/* These two take a target of a survey that has ended. */
enum fleet_state gossip_fleet_state(const struct gossip_member *member,
                                    const struct gossip_rpc_target *target);
/* Returns false unless the node has ANSWERED. The report borrows from the survey. */
bool gossip_fleet_read(const struct gossip_rpc_target *target, struct fleet_report *ret_report);

#endif
