/* lock: flock(2) and fcntl(2) locks among the shared views of a volume. docs/internals/protocol-locks.md is the specification.
 *
 * A view that uses locks is a *holder*. It has a *session* at the volume's *arbiter*, a voter that keeps the locks and their
 * queues in memory. While the holder has an exclusive lock, its commits carry the session's fencing token. The arbiter ends
 * a session with a conditional commit, so a former holder's commit either precedes the next grant or never happens.
 *
 * The module decides what happens when, and gives the shell *orders* for whatever involves the kernel's caches:
 *
 *   gossip_lock_acquire ─▸ the arbiter grants ─▸ REFRESH ─▸ the token is still valid ─▸ DONE
 *   gossip_lock_hold ────▸ PUBLISH_FILE or PUBLISH_ALL ─▸ the arbiter knows ─▸ DONE
 *   a lost session ──────▸ REPORT_LOSS ─▸ programs release their exclusive locks ─▸ SET_ASIDE ─▸ PUBLISH_ALL ─▸ DONE
 *   a resumed session ───▸ REFRESH ─▸ the token is still valid ─▸ PUBLISH_ALL, if a release was interrupted
 *
 * Invariant: from the loss of an exclusive lock until SET_ASIDE has succeeded, no commit of the view succeeds, even after a restart.
 * The functions are called between steps. */
#ifndef GOSSIP_LOCK_H
#define GOSSIP_LOCK_H

#include "gossip/rpc.h"
#include "replica/path.h"

#define GOSSIP_LOCK_HELD_MAX 1024  /* distinct locks and requests of one holder; each message lists them */
#define GOSSIP_LOCK_LEASE_MS 15000 /* After this silence, a session that is in another's way is revoked. */
/* For a request without an arbiter. A failover, a lease and a commit fit in. */
#define GOSSIP_LOCK_TIMEOUT_MS 60000

/* Messages of GOSSIP_MODULE_LEASE, after those of gossip/lease.h. */
enum gossip_lock_message_type { GOSSIP_LOCK_CLAIMS = 3, GOSSIP_LOCK_STATUS = 4 };

struct gossip_lock {
    uint64_t key;         /* of the file's path: gossip_lock_key */
    uint64_t id;          /* of the file, under any name; 0: unknown */
    uint64_t owner;       /* unique within the holder; an owner never conflicts with itself */
    uint64_t first, last; /* bytes, both included; at most INT64_MAX */
    uint32_t pid;         /* A conflict in another holder has 0. */
    bool is_exclusive;
    bool is_flock;    /* The two kinds do not conflict with each other. */
    bool is_id_final; /* The id is committed, so a file with another final id is a different file. */
    bool is_lost;     /* It was granted to a session that has ended. */
};

/* Names the lock's file within one holder. */
static inline uint64_t gossip_lock_file(const struct gossip_lock *lock)
{
    return lock->is_id_final ? lock->id : lock->key;
}

/* What a holder needs to keep its locks through a restart. The shell saves it together with its locks: after gossip_lock_open,
 * before a program learns of a grant, before it reports a release, and when that release is done. */
struct gossip_lock_session {
    struct replica_id id; /* zero: there is none */
    struct replica_stamp token;
    uint32_t restarts;
    bool
        is_releasing; /* The saved locks may lack one whose release is not done. The shell adds its own releases. */
};

enum gossip_lock_mode {
    GOSSIP_LOCK_WAIT = 1,
    GOSSIP_LOCK_TRY,
    GOSSIP_LOCK_TEST, /* takes nothing */
};

/* The shell answers each order but DONE with gossip_lock_continue. */
enum gossip_lock_order {
    GOSSIP_LOCK_DONE,               /* `code` has the result. The call may be reused or freed. */
    GOSSIP_LOCK_REFRESH,            /* Reload the view by quorum, and with it the file's size and pages. */
    GOSSIP_LOCK_PUBLISH_FILE,       /* Commit the locked file. */
    GOSSIP_LOCK_PUBLISH_ALL,        /* Commit all changes of the view, including a commit in flight. */
    GOSSIP_LOCK_REPORT_LOSS,        /* The holder's locks are lost; `code` says why. */
    GOSSIP_LOCK_SET_ASIDE,          /* Move the view's changes out of the way. A failure is retried. */
    GOSSIP_LOCK_REPORT_SHARED_LOSS, /* As REPORT_LOSS, but no lock was exclusive, so only DONE follows. */
    GOSSIP_LOCK_REPORT_CLOSES, /* Call gossip_lock_hold for each file whose last close has returned by now. */
};

/* Caller-owned, and zeroed at first. It must not move before it is done. */
struct gossip_lock_call {
    struct gossip_lock lock;
    enum gossip_lock_mode mode;
    /* For gossip_lock_hold: */
    bool is_unlock; /* The call runs even if other owners keep identical locks. */
    bool is_closed; /* The program's close has returned, so attempts on other nodes wait for this release. */
    void (*serve)(struct gossip_lock_call *call, enum gossip_lock_order order);
    int code;

    /* private */
    struct lock_holder *holder;
    struct replica_link link, due;
    enum { LOCK_CALL_WAITING, LOCK_CALL_ORDERED, LOCK_CALL_ANSWERED, LOCK_CALL_ANNOUNCING } phase;
    enum gossip_lock_order order;
    uint64_t since_ms;
    uint64_t number; /* of the granted claim, or of the newest one before a release */
    uint64_t seq;    /* of the first message without the released locks */
};

struct gossip_lock_totals {
    uint64_t held, waiting;          /* now, on this node */
    uint64_t granted, lost;          /* locks and sessions of this node, since its start */
    uint64_t sessions;               /* now, where this node is the arbiter */
    uint64_t revoked;                /* sessions that this node has ended against their will */
    struct replica_id volume, store; /* of the last of those */
};

struct gossip_locks;

/* The key of a path within the volume, which is given in two parts. It is the same on all nodes. */
uint64_t gossip_lock_key(struct replica_path sub, struct replica_path path);

/* Makes a view a holder. `recovery` gets the orders that belong to no other call, and stays borrowed until gossip_lock_close.
 * `held` (borrowed) has the locks from before a restart. They are lost unless `saved` has a session that is still valid.
 * Errors: NOTFOUND, EXISTS, LIMIT, NOMEM. */
int gossip_lock_open(struct gossip_locks *locks, const struct replica_id *view,
                     const struct gossip_lock_session *saved, const struct gossip_lock *held, size_t n,
                     struct gossip_lock_call *recovery);
struct gossip_lock_session gossip_lock_session(const struct gossip_locks *locks,
                                               const struct replica_id *view);
/* Forgets the holder's calls, and ends its session. Locks that it still has are lost. */
void gossip_lock_close(struct gossip_locks *locks, const struct replica_id *view);

/* Asks for call->lock. Within a successful DONE, the shell must report the lock with gossip_lock_hold, unless that would
 * change nothing. Errors, here or in DONE:
 *   BUSY         TRY or TEST met a conflict, which replaces call->lock
 *   REFUSED      waiting would be a deadlock
 *   STALE        this process or this file has a lock that was lost
 *   LIMIT        GOSSIP_LOCK_HELD_MAX
 *   UNAVAILABLE  no arbiter has answered, or none could decide
 *   DENIED, DELETED, NOTFOUND (the view is no holder), NOMEM, and those of REFRESH */
int gossip_lock_acquire(struct gossip_locks *locks, const struct replica_id *view,
                        struct gossip_lock_call *call);
/* Says that `held` (borrowed) is all that the holder has on the file of call->lock from now on. It must be covered by what was
 * granted. Returns 0 if nothing is given up, and otherwise AGAIN: the call then runs.
 * Errors, here or in DONE: STALE (the locks were lost), NOTFOUND, LIMIT, NOMEM, and those of the commit. A failed PUBLISH_ALL
 * loses all locks. */
int gossip_lock_hold(struct gossip_locks *locks, const struct replica_id *view, struct gossip_lock_call *call,
                     const struct gossip_lock *held, size_t n);
/* An order has ended with that code. It may be called from within `serve`. */
void gossip_lock_continue(struct gossip_lock_call *call, int code);
/* Withdraws a request, which gets no DONE. Returns false if it is too late: the call continues then. */
bool gossip_lock_cancel(struct gossip_lock_call *call);

/* The shell calls this after each step. */
void gossip_lock_deliver(struct gossip_locks *locks);
struct gossip_lock_totals gossip_lock_totals(const struct gossip_locks *locks);
/* How many sessions this node has revoked since the last call. */
uint64_t gossip_lock_take_revoked(struct gossip_locks *locks);

#endif
