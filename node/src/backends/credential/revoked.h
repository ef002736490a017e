/* The set of revoked credentials (docs/internals/protocol.md, "Revocation").
 *
 * A *revocation* is a credential's id, signed by a cluster key. It ends that credential and all that derive from it, but only
 * under that cluster key. Because it is signed, any node may pass it on, and a stolen credential cannot revoke another one.
 * The set only grows, so nodes merge their sets in any order.
 *
 * One thread owns the set. Any thread may call node_revoked_count and node_revoked_covers. */
#ifndef NODE_CREDENTIAL_REVOKED_H
#define NODE_CREDENTIAL_REVOKED_H

#include "backends/credential/credential.h"

/* Revocations under one cluster key. They fit one message. Beyond the limit, the cluster key has to be rotated. */
#define NODE_REVOKED_MAX 1024

struct node_revocation {
    struct replica_id cluster_key, id;
    char name[NODE_CREDENTIAL_NAME_MAX + 1];
    uint64_t time_ms;
    size_t arrival; /* the size of the set before it was added */
};

struct node_revoked;

/* Errors: NOMEM. */
int node_revoked_new(struct node_revoked **ret_revoked);
void node_revoked_destroy(struct node_revoked **revoked);

/* Appends a list that has one revocation for each cluster key in the keyring, and returns their number. */
size_t node_revoked_sign(const struct node_keyring *keyring, const struct replica_id *id, const char *name,
                         uint64_t time_ms, struct replica_buffer *out);

/* Reads a list and adds its revocations. Unless keyring is NULL, it skips those of cluster keys that the keyring does not accept.
 * Errors: MALFORMED, DENIED (a wrong signature), LIMIT, NOMEM. The revocations before the failed one stay. */
int node_revoked_merge(struct node_revoked *revoked, const struct node_keyring *keyring,
                       struct replica_pack_reader *reader);
/* Appends the list of the revocations with that cluster key and that id, and returns their number. NULL matches any. */
size_t node_revoked_pack(const struct node_revoked *revoked, const struct replica_id *cluster_key,
                         const struct replica_id *id, struct replica_buffer *out);
/* A hash of the ids that are revoked under the cluster key. */
struct replica_id node_revoked_digest(const struct node_revoked *revoked,
                                      const struct replica_id *cluster_key);

/* Both accept NULL as the empty set. */
size_t node_revoked_count(const struct node_revoked *revoked);
bool node_revoked_covers(struct node_revoked *revoked, const struct node_lineage *lineage);

/* The results are borrowed until the next merge. node_revoked_find returns NULL if no cluster key has revoked the id. */
const struct node_revocation *node_revoked_at(const struct node_revoked *revoked, size_t index);
const struct node_revocation *node_revoked_find(const struct node_revoked *revoked,
                                                const struct replica_id *id);

#endif
