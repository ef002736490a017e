/* group: which member of this node's cache group owns which chunks.
 *
 * A content is divided into stripes, and the live members of the group are ranked for each stripe by weighted rendezvous
 * hashing (Schindelhauer and Schomaker 2005). The first one owns the stripe. A member's score does not depend on the other
 * members, so a member that joins or dies moves only its own share. docs/internals/protocol-contents.md has the formula.
 *
 * The ranking follows membership, and so may differ between nodes for a moment. Nothing but efficiency depends on it. */
#ifndef GOSSIP_GROUP_H
#define GOSSIP_GROUP_H

#include "gossip/member.h"

/* The chunks of a stripe. Longer stripes would divide small data sets unevenly, and readers in order would use fewer members at
 * once. All members must agree on this number. */
#define GOSSIP_GROUP_STRIPE 4

struct gossip_group_rank {
    struct replica_id owner;
    struct replica_id
        deputy; /* owns the stripe while the owner is absent; zero if the owner is the only member */
};

/* The live members of this node's group, including this node; 0 if it is in no group. */
size_t gossip_group_size(const struct gossip_member *member);
/* The sum of their weights, in bytes. */
uint64_t gossip_group_capacity(const struct gossip_member *member);
/* Whether that store is a live member of this node's group. */
bool gossip_group_has(const struct gossip_member *member, const struct replica_id *store);

/* Ranks the members for the stripe that contains the chunk. This node must be in a group. It takes a few nanoseconds for each
 * member. */
struct gossip_group_rank gossip_group_rank(const struct gossip_member *member,
                                           const struct replica_content_id *content, uint32_t chunk);
/* Whether another member owns the chunk. False if this node is in no group. */
bool gossip_group_is_foreign(const struct gossip_member *member, const struct replica_content_id *content,
                             uint32_t chunk);

#endif
