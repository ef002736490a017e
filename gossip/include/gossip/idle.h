/* idle: deletes the implicit volumes (gossip/origin_name.h) that nobody uses any more
 * (docs/internals/protocol-origins.md, "Expiry").
 *
 * A node that uses such a volume asks the voters for a *confirmation*, and waits for one before it gives the
 * volume to a program. The first voter polls the others about a volume that has been idle for the period. If
 * all *consent*, it proposes a deletion that holds only while the volume's record stays unchanged. The states
 * of a volume on one voter are:
 *
 *   used ──a period without a use──▶ idle ──poll──▶ consented ──the deletion is applied──▶ deleted
 *     ▲                               │                 │ use
 *     ├──────────── use ──────────────┘                 ▼
 *     └────────── the record has changed ─────────── fencing ──the deletion was first──▶ deleted
 *
 * A voter fences by proposing a change of the record that has no effect. It forgets its consents in a
 * restart, so it starts in the state "consented".
 *
 * Invariant: no volume is deleted within options.floor_ms of a confirmation.
 *
 * Call these functions between steps. */
#ifndef GOSSIP_IDLE_H
#define GOSSIP_IDLE_H

#include "gossip/peer.h"
#include "gossip/rpc.h"
#include "replica/table.h"

/* Messages of GOSSIP_MODULE_REPLICATION. Each question is followed by its answer. */
enum {
    GOSSIP_IDLE_USE = 53,
    GOSSIP_IDLE_CONFIRMATION = 54,
    GOSSIP_IDLE_POLL = 55,
    GOSSIP_IDLE_CONSENT = 56,
};

/* The registry marks a volume with features that 0.4 preserves, and that have no other effect on a volume
 * with an origin. The first is given at the creation, which 0.4 never does. The second ends expiry for good.
 * A purge enables it too, so an expiry never loses the record of a purge. */
#define GOSSIP_IDLE_DISPOSABLE GOSSIP_FEATURE_DISPOSAL
#define GOSSIP_IDLE_KEPT       GOSSIP_FEATURE_SAFEGUARDS

/* All nodes must have the same options. */
struct gossip_idle_options {
    uint64_t period_ms; /* a week */
    uint64_t floor_ms;  /* the period in a crowded registry; an hour */
    size_t crowded_n;   /* half of the registry, because deleted volumes stay in it for a day */
};
void gossip_idle_options_default(struct gossip_idle_options *options);

struct gossip_idle_question {
    struct replica_id id, volume;
    bool keeps;     /* USE: the volume must never expire */
    uint64_t index; /* POLL: of the volume's record */
};

struct gossip_idle_answer {
    struct replica_id id;
    bool is_granted;
};

void gossip_idle_code_question(struct replica_codec *c, struct gossip_idle_question *question);
void gossip_idle_code_answer(struct replica_codec *c, struct gossip_idle_answer *answer);

/* Caller-owned. The caller sets the first group of fields, and zeroes the others. */
struct gossip_idle {
    const struct gossip_peer *peer;
    struct gossip_idle_options options;
    uint64_t seed; /* random, and new at each start */
    /* Passes a borrowed request on to the peer. It may run within a step. Nobody needs the answer. */
    void (*propose)(void *context, const struct gossip_control_request *request);
    void *context;

    struct replica_table uses, seats; /* each has at most one item for each volume of the registry */
    uint64_t now_ms;                  /* of the last tick */
    uint64_t review_ms;               /* when the voter next looks for absent readers */
    uint64_t calls;
    struct gossip_rpc_call poll;
    struct gossip_idle_question polled;
};

/* Whether the volume, which may be NULL, is live and would expire if nobody used it. */
bool gossip_idle_may_expire(const struct gossip_volume *volume);

/* From now on the node answers questions. The object stays borrowed for as long as the peer steps. It must
 * be closed in any case. Errors: NOMEM. */
int gossip_idle_serve(struct gossip_idle *idle);
void gossip_idle_close(struct gossip_idle *idle);

/* A program is about to use the volume. With `keeps`, it relies on the volume's name.
 *
 * False: call again soon. True: the volume is confirmed, cannot expire, or is deleted. The wait also ends if
 * the voters are silent, because cached files must stay readable without them. */
bool gossip_idle_use(struct gossip_idle *idle, const struct replica_id *volume, bool keeps, uint64_t now_ms);

/* About once a second: reports this node's views and pins as uses, and deletes what is due. */
void gossip_idle_tick(struct gossip_idle *idle, uint64_t now_ms);

#endif
