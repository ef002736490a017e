/* A view that uses locks. A claim goes through these states, and the arbiter counts the last three as a lock:
 *
 *   ASKED ─▸ GRANTED ─REFRESH─▸ HELD ─gossip_lock_hold─▸ RETIRING ─PUBLISH─▸ removed
 *     ▴         │ the session ends
 *     └─REFRESH─VOID
 *
 * If the session ends while a claim is HELD or RETIRING, the holder is *lost*. It then has no session, and recovers:
 *
 *   SOUND ─▸ REPORTING ─▸ DRAINING ─no exclusive lock is left─▸ SETTING_ASIDE ─▸ PUBLISHING ─▸ SOUND
 *     └─all locks were shared─▸ REPORTING_SHARED ─▸ SOUND
 *
 * A lost lock stays among the claims until its program releases it, but no arbiter hears of it. */
#ifndef GOSSIP_SRC_LOCK_HOLDER_H
#define GOSSIP_SRC_LOCK_HOLDER_H

#include "volume/lock/lock.h"

enum holder_claim_state { CLAIM_ASKED, CLAIM_VOID, CLAIM_GRANTED, CLAIM_HELD, CLAIM_RETIRING };

struct holder_claim {
    uint64_t number;
    enum holder_claim_state state;
    struct gossip_lock lock;
    struct gossip_lock_call *call; /* NULL if HELD */
    bool is_twin; /* Another claim is an identical shared lock, so this one does not count. */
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
    bool is_unconfirmed; /* It was resumed, and no reload has shown its token yet. */
    uint64_t probe, probing,
        probed; /* the arbiter's latest probe, that of REPORT_CLOSES, and the answered one */
};

enum holder_state {
    HOLDER_SOUND,
    HOLDER_REPORTING_SHARED,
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
    uint64_t retry_ms;                 /* of the recovery's last order, which has failed */
    int loss;                          /* why the locks were lost */
    bool
        owes_commit; /* The view may have changes that were made under an exclusive lock which is not among the claims. */
    struct replica_list calls;
    struct holder_claim *claims; /* by ascending number */
    size_t claims_n, claims_capacity;
    uint64_t last_number;
    uint64_t seq; /* rises whenever the claims change */
    struct holder_session session;
    enum holder_fence { FENCE_NONE, FENCE_TOKEN, FENCE_SHUT, FENCE_UNKNOWN } fence; /* that the view has */
    bool wants_session; /* even without claims, so that the arbiter learns that an earlier one is over */
};

/* lock_holder.c */
struct lock_holder *lock_holder_find(const struct gossip_locks *locks, const struct replica_id *view);
void lock_holder_adopt(struct lock_holder *holder, struct gossip_lock_call *call);
void lock_holder_order(struct gossip_lock_call *call, enum gossip_lock_order order, int code);
void lock_holder_forget(struct gossip_lock_call *call);
bool lock_holder_has_exclusive(const struct lock_holder *holder);
/* Gives a new holder the locks from before a restart. Errors: LIMIT, NOMEM. */
int lock_holder_restore(struct lock_holder *holder, const struct gossip_lock *held, size_t n);
void lock_holder_decide(struct lock_holder *holder, const struct lock_decision *decision);
/* Ends the requests that are not granted yet. */
void lock_holder_refuse(struct lock_holder *holder, int code);
/* Errors: CORRUPT, IO, NOMEM. */
int lock_holder_tick(struct lock_holder *holder);
void lock_holder_free(struct lock_holder *holder);
void lock_holder_check_invariants(const struct lock_holder *holder);

/* lock_recovery.c */
/* The session has ended. Requests are made again in the next one, and locks are lost with that code. */
void lock_recovery_lose(struct lock_holder *holder, int code);
/* Makes every commit of a view fail. Errors: NOMEM. */
int lock_recovery_shut(struct gossip_locks *locks, const struct replica_id *view);
/* Takes the answer to the recovery's order, and gives the next order. Errors: CORRUPT, IO, NOMEM. */
int lock_recovery_tick(struct lock_holder *holder);
/* Errors: NOMEM. */
int lock_recovery_update_fence(struct lock_holder *holder);

/* lock_session.c */
int lock_session_receive(void *context, const struct gossip_message *message, struct gossip_update *update);
/* Begins, renews and ends the session. */
void lock_session_tick(struct lock_holder *holder);
/* Tells the arbiter once, and forgets the session. */
void lock_session_end(struct lock_holder *holder);

#endif
