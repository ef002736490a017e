/* A roll lists the members of the cluster with their credentials. The credentials come from the hellos that the transport has
 * verified, so no node can misreport its credential. Loop thread only. */
#ifndef NODE_REVOCATION_ROLL_H
#define NODE_REVOCATION_ROLL_H

#include "daemon/revocation/revoker.h"

#define NODE_ROLL_POLL_MS 20 /* between calls of node_roll_continue */

struct node_roll_member {
    struct replica_id store;
    struct node_transport_peer peer; /* Its lineage is empty while the credential is unknown. */
    bool is_self, is_alive;
};

struct node_roll {
    struct node *node;
    struct node_roll_member *members; /* ordered by store */
    size_t n;
    uint64_t until_ms;
};

/* Lists the current members, and contacts those whose credential is unknown. Errors: NOMEM. */
int node_roll_init(struct node_roll *roll, struct node *node);
void node_roll_close(struct node_roll *roll);
/* Updates the roll. Returns true while a live member may still answer, which is for two seconds at most. */
bool node_roll_continue(struct node_roll *roll);

/* The results are borrowed from the roll, or NULL. node_roll_find_key also finds the issuers of the members' credentials. */
struct node_roll_member *node_roll_find(const struct node_roll *roll, const struct replica_id *store);
const struct node_key_info *node_roll_find_key(const struct node_roll *roll, const struct replica_id *id);

/* Whether revoking the credential may remove one of these voters, and leave no live majority. */
bool node_roll_breaks_quorum(const struct node_roll *roll, const struct gossip_configuration *configuration,
                             const struct replica_id *id);

#endif
