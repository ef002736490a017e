/* The revoker keeps a node's revocations on disk, and has the transport enforce them. The peer exchanges them with other nodes
 * (gossip/revocation.h). Loop thread only. */
#ifndef NODE_REVOCATION_REVOKER_H
#define NODE_REVOCATION_REVOKER_H

#include "backends/credential/revoked.h"
#include "daemon/shell/node.h"
#include "gossip/revocation.h"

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

extern const struct gossip_revocation_set NODE_REVOKER_SET; /* Its context is a revoker. */
extern const struct node_service NODE_REVOKER_SERVICE;
struct node_revoker *node_get_revoker(struct node *node);

#endif
