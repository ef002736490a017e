/* The requests and answers of leases, and their encoding between nodes (docs/protocol.md, "Leases"). Plain values. */
#ifndef NODE_LEASE_MESSAGE_H
#define NODE_LEASE_MESSAGE_H

#include "replica/buffer.h"
#include "replica/ids.h"

#define NODE_LEASE_NOTE_MAX   1024  /* bytes */
#define NODE_LEASE_TTL_MS_MAX 60000 /* A dead owner delays its successor no longer than this. */

enum node_lease_message_type { NODE_LEASE_REQUEST = 1, NODE_LEASE_ANSWER = 2 };

enum node_lease_action {
    NODE_LEASE_QUERY,   /* Changes nothing, and needs only read permission. */
    NODE_LEASE_ACQUIRE, /* Takes a free lease, or renews the owner's. Both replace the note. */
    NODE_LEASE_RELEASE /* Frees the owner's lease. The note stays readable for ttl_ms, or until the next ACQUIRE. */
};

enum node_lease_state {
    NODE_LEASE_FREE,
    NODE_LEASE_GRANTED, /* The request's owner holds the lease. */
    NODE_LEASE_HELD,    /* Another owner holds the lease. */
    NODE_LEASE_DENIED,  /* The node's credential lacks the permission, or the volume was deleted. */
    NODE_LEASE_FULL     /* The arbiter has no room for another lease of this node. */
};

/* What the owner tells those who wait, such as its progress or its result. Readers must not trust it. */
struct node_lease_note {
    size_t size;
    uint8_t bytes[NODE_LEASE_NOTE_MAX];
};

struct node_lease_request {
    enum node_lease_action action;
    struct replica_id volume;
    struct replica_id key;   /* from node_lease_key */
    struct replica_id owner; /* Distinguishes the owners on one node; may be zero. */
    uint32_t ttl_ms;         /* at most NODE_LEASE_TTL_MS_MAX */
    struct node_lease_note note;
};

struct node_lease_answer {
    enum node_lease_state state;
    struct replica_id store; /* The node that holds the lease or has released it, or zero. */
    struct node_lease_note note;
};

/* `number` matches an answer to its request. A request with the number 0 is not answered. */
void node_lease_message_pack_request(struct replica_buffer *out, uint64_t number,
                                     const struct node_lease_request *request);
void node_lease_message_pack_answer(struct replica_buffer *out, uint64_t number,
                                    const struct node_lease_answer *answer);
/* Errors: MALFORMED, after which the outputs are undefined. */
int node_lease_message_read_request(const uint8_t *payload, size_t n, uint64_t *ret_number,
                                    struct node_lease_request *ret_request);
int node_lease_message_read_answer(const uint8_t *payload, size_t n, uint64_t *ret_number,
                                   struct node_lease_answer *ret_answer);

#endif
