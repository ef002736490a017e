/* A view that uses locks. A claim goes through these states, and the arbiter counts the last three as a lock:
 *
 *   ASKED ─▸ GRANTED ─REFRESH─▸ HELD ─gossip_lock_hold─▸ RETIRING ─PUBLISH─▸ removed
 *     ▴         │ the session ends
 *     └─REFRESH─VOID
 *
 * If the session ends while a claim is HELD or RETIRING, the holder is *lost*. It then has no session, and recovers:
 *
 *   SOUND ─▸ REPORTING ─▸ DRAINING ─no claim is HELD─▸ SETTING_ASIDE ─▸ PUBLISHING ─▸ SOUND */
#ifndef GOSSIP_SRC_LOCK_HOLDER_H
#define GOSSIP_SRC_LOCK_HOLDER_H

#include "volume/lock/lock.h"

enum holder_claim_state { CLAIM_ASKED, CLAIM_VOID, CLAIM_GRANTED, CLAIM_HELD, CLAIM_RETIRING };

struct holder_claim {
    uint64_t number;
    enum holder_claim_state state;
    struct gossip_lock lock;
    struct gossip_lock_call *call; /* NULL if HELD */
};

/* Zero while the holder has none. */
struct holder_session {
    struct replica_id id, arbiter;
    uint64_t generation;
    struct replica_stamp token;
    uint64_t sent_seq, acked_seq;
    uint64_t send_at_ms;
    uint32_t pause_ms;
    uint64_t unanswered_ms; /* since when the present voter owes an answer; 0: it owes none */
    uint64_t served_ms;     /* when the arbiter last knew the session */
    uint64_t used_ms;
    size_t turn; /* among the voters, while the arbiter is silent */
    bool has_waited;
};

enum holder_state {
    HOLDER_SOUND,
    HOLDER_REPORTING,
    HOLDER_DRAINING,
    HOLDER_SETTING_ASIDE,
    HOLDER_PUBLISHING
};

struct lock_holder {
    struct replica_link link;
    struct gossip_locks *locks;
    struct replica_id view, volume;
    enum holder_state state;
    struct gossip_lock_call *recovery; /* NULL: the holder is closed, and the next step frees it. */
    uint64_t retry_ms;                 /* of SET_ASIDE */
    struct replica_list calls;
    struct holder_claim *claims; /* by ascending number */
    size_t claims_n, claims_capacity;
    uint64_t last_number;
    uint64_t seq; /* rises whenever the claims change */
    struct holder_session session;
    enum { FENCE_NONE, FENCE_TOKEN, FENCE_SHUT } fence; /* that the view has */
    bool wants_session; /* even without claims, so that the arbiter learns that an earlier one is over */
};

/* lock_holder.c */
struct lock_holder *lock_holder_find(const struct gossip_locks *locks, const struct replica_id *view);
/* The session has ended. Requests are made again in the next one, and locks are lost with that code. */
void lock_holder_lose(struct lock_holder *holder, int code);
void lock_holder_decide(struct lock_holder *holder, const struct lock_decision *decision);
/* Ends the requests that are not granted yet. */
void lock_holder_refuse(struct lock_holder *holder, int code);
/* Errors: CORRUPT, IO, NOMEM. */
int lock_holder_tick(struct lock_holder *holder);
/* Makes every commit of a view fail. Errors: NOMEM. */
int lock_holder_shut(struct gossip_locks *locks, const struct replica_id *view);
void lock_holder_free(struct lock_holder *holder);
void lock_holder_check_invariants(const struct lock_holder *holder);

/* lock_session.c */
int lock_session_receive(void *context, const struct gossip_message *message, struct gossip_update *update);
/* Begins, renews and ends the session. */
void lock_session_tick(struct lock_holder *holder);
/* Tells the arbiter once, and forgets the session. */
void lock_session_end(struct lock_holder *holder);

#endif
