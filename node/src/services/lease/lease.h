/* lease: named advisory leases of a volume, with which the nodes of a cluster avoid doing the same work twice. Loop thread
 * only.
 *
 * The *arbiter* keeps the leases in memory. It is the first voter of the volume that is alive and answers, or the asking node
 * itself if no voter answers, as with older versions. Grants and releases are copied to the other voters, so a lease outlives
 * its arbiter. A partition or a restart can still produce two owners: a lease saves work, and must never protect data.
 *
 * An owner renews its lease by repeating ACQUIRE well within the TTL. Others poll with QUERY or ACQUIRE. */
#ifndef NODE_LEASE_LEASE_H
#define NODE_LEASE_LEASE_H

#include "daemon/shell/node.h"
#include "services/lease/message.h"

/* One request in flight. It belongs to the caller, starts zeroed, and may be reused or freed from within `done`. */
struct node_lease_call {
    struct node_lease_request request;
    /* Called exactly once unless cancelled, and never from within node_lease_ask. answer is borrowed. */
    void (*done)(struct node_lease_call *call, const struct node_lease_answer *answer);
    void *context;

    /* private */
    struct node_lease_call *next, **at;
    struct replica_id arbiter;
    uint64_t number, due_ms;
    size_t next_voter;
    unsigned sends;
};

struct node_leases;

/* self is the node's own principal, and is borrowed. Errors: NOMEM. */
int node_lease_new(struct node *node, const struct gossip_principal *self, struct node_leases **ret_leases);
/* Cancels the calls in flight. */
void node_lease_destroy(struct node_leases **leases);
/* Handles a message of the module NODE_MODULE_LEASE. */
void node_lease_receive(struct node_leases *leases, const struct gossip_principal *from, uint8_t type,
                        const uint8_t *payload, size_t n);

/* The key of a name of any length. Names begin with their purpose, as in "import ...". */
struct replica_id node_lease_key(const void *name, size_t n);
/* call is borrowed until it is done or cancelled. It takes one round trip, plus 3 s for each voter that has newly fallen
 * silent. */
void node_lease_ask(struct node_leases *leases, struct node_lease_call *call);
/* done is not called any more, but the request may still take effect. Does nothing to a call that is not in flight. */
void node_lease_cancel(struct node_lease_call *call);

#define NODE_MODULE_LEASE 67

extern const struct node_service NODE_LEASE_SERVICE;
struct node_leases *node_get_leases(struct node *node);

#endif
