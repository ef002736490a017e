/* The revoker keeps a node's revocations on disk, has the transport enforce them, and exchanges them with other nodes
 * (docs/internals/protocol.md, "Revocation"). It uses no quorum, so a revocation works while voters are down or run an older version.
 *
 * The node that takes a revocation from an operator pushes it to every member. Nodes that miss the push catch up by comparing
 * digests. Loop thread only. */
#ifndef NODE_REVOCATION_REVOKER_H
#define NODE_REVOCATION_REVOKER_H

#include "backends/credential/revoked.h"
#include "daemon/shell/node.h"
#include "gossip/rpc.h"

enum node_revoker_message {
    NODE_REVOKER_DIGEST = 1, /* cluster key, digest */
    NODE_REVOKER_LIST,       /* cluster key, all its revocations */
    NODE_REVOKER_PUSH,       /* credential, its revocations */
    NODE_REVOKER_STORED,     /* credential */
};

struct node_revoker;

/* Errors: NOMEM. */
int node_revoker_new(struct node *node, struct node_revoker **ret_revoker);
void node_revoker_destroy(struct node_revoker **revoker);
/* Borrowed for the life of the revoker. */
struct node_revoked *node_revoker_set(const struct node_revoker *revoker);

/* Reads the stored revocations, before the transport starts. directory is the data directory's descriptor, and stays borrowed.
 * Errors: CORRUPT, IO, NOMEM; ret_message as for node_new. */
int node_revoker_load(struct node_revoker *revoker, int directory, char **ret_message);

/* Adds a list of revocations, and enforces them at once. Errors: those of node_revoked_merge. */
int node_revoker_add(struct node_revoker *revoker, struct replica_pack_reader *list);
/* Whether all revocations are on disk. A failed write is repeated with each tick. */
bool node_revoker_is_stored(const struct node_revoker *revoker);

/* To be called once a second. */
void node_revoker_tick(struct node_revoker *revoker);
void node_revoker_receive(struct node_revoker *revoker, const struct gossip_message *message);

/* Starts a comparison with that node. Opening the link also reveals the node's credential to the transport. */
void node_revoker_compare(struct node_revoker *revoker, const struct replica_id *store);

/* Sends the revocation of the credential call.id to the call's targets. A node answers once it has stored it. */
struct node_revoker_push {
    struct gossip_rpc_call call; /* The caller sets its id, context, silence_ms and targets, and closes it. */
    bool (*is_needed)(void *context, const struct replica_id *store);
    struct node_revoker *revoker; /* private */
};
void node_revoker_push(struct node_revoker *revoker, struct node_revoker_push *push);

#define NODE_MODULE_REVOCATION 66

extern const struct node_service NODE_REVOKER_SERVICE;
struct node_revoker *node_get_revoker(struct node *node);

#endif
