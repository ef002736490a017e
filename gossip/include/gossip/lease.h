/* lease: named advisory leases of a volume, with which the nodes of a cluster avoid doing the same work twice.
 * The messages are in docs/internals/protocol.md, "Leases". The functions are called between steps.
 *
 * The *arbiter* keeps the leases in memory. It is the first voter of the volume that is alive and answers, or the asking node
 * itself if no voter answers, as with older versions. Grants and releases are copied to the other voters, so a lease outlives
 * its arbiter. A partition or a restart can still produce two owners: a lease saves work, and must never protect data.
 *
 * An owner renews its lease by repeating ACQUIRE well within the TTL. Others poll with QUERY or ACQUIRE. */
#ifndef GOSSIP_LEASE_H
#define GOSSIP_LEASE_H

#include "gossip/rpc.h"

#define GOSSIP_LEASE_NOTE_MAX   1024  /* bytes */
#define GOSSIP_LEASE_TTL_MS_MAX 60000 /* A dead owner delays its successor no longer than this. */

enum gossip_lease_message_type { GOSSIP_LEASE_REQUEST = 1, GOSSIP_LEASE_ANSWER = 2 };

enum gossip_lease_action {
    GOSSIP_LEASE_QUERY,   /* Changes nothing, and needs only read permission. */
    GOSSIP_LEASE_ACQUIRE, /* Takes a free lease, or renews the owner's. Both replace the note. */
    GOSSIP_LEASE_RELEASE /* Frees the owner's lease. The note stays readable for ttl_ms, or until the next ACQUIRE. */
};

enum gossip_lease_state {
    GOSSIP_LEASE_FREE,
    GOSSIP_LEASE_GRANTED, /* The request's owner holds the lease. */
    GOSSIP_LEASE_HELD,    /* Another owner holds the lease. */
    GOSSIP_LEASE_DENIED,  /* The node's credential lacks the permission, or the volume was deleted. */
    GOSSIP_LEASE_FULL     /* The arbiter has no room for another lease of this node. */
};

/* What the owner tells those who wait, such as its progress or its result. Readers must not trust it. */
struct gossip_lease_note {
    size_t size;
    uint8_t bytes[GOSSIP_LEASE_NOTE_MAX];
};

struct gossip_lease_request {
    uint64_t number; /* Set by the module. A request with the number 0 is not answered. */
    enum gossip_lease_action action;
    struct replica_id volume;
    struct replica_id key;   /* a hash of the name */
    struct replica_id owner; /* Distinguishes the owners on one node; may be zero. */
    uint32_t ttl_ms;         /* at most GOSSIP_LEASE_TTL_MS_MAX */
    struct gossip_lease_note note;
};

struct gossip_lease_answer {
    uint64_t number; /* of the request */
    enum gossip_lease_state state;
    struct replica_id store; /* The node that holds the lease or has released it, or zero. */
    struct gossip_lease_note note;
};

void gossip_lease_code_request(struct replica_codec *c, struct gossip_lease_request *request);
void gossip_lease_code_answer(struct replica_codec *c, struct gossip_lease_answer *answer);

/* One request in flight. It belongs to the caller, starts zeroed, and may be reused or freed from within `done`. */
struct gossip_lease_call {
    struct gossip_lease_request request;
    /* Called once by gossip_lease_deliver, unless the call is cancelled. answer is borrowed. */
    void (*done)(struct gossip_lease_call *call, const struct gossip_lease_answer *answer);
    void *context;

    /* private */
    struct gossip_leases *leases;
    struct gossip_rpc_call rpc;
    size_t next_voter;
    struct gossip_lease_answer answer;
    struct replica_link link; /* among the answered calls */
};

/* rpc is borrowed. Errors: NOMEM. */
int gossip_lease_new(struct gossip_rpc *rpc, const struct replica_id *self, uint64_t seed,
                     struct gossip_leases **ret_leases);
void gossip_lease_destroy(struct gossip_leases **leases);

/* call is borrowed until it is done or cancelled. It takes one round trip, plus 3 s for each voter that has newly fallen
 * silent. Errors: NOMEM. */
int gossip_lease_ask(struct gossip_leases *leases, struct gossip_lease_call *call);
/* done is not called any more, but the request may still take effect. Does nothing to a call that is not in flight. */
void gossip_lease_cancel(struct gossip_lease_call *call);
/* The shell calls this after each step. */
void gossip_lease_deliver(struct gossip_leases *leases);

#endif
