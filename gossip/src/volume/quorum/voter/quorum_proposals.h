/* The table of proposals that a voter keeps. quorum_proposals.c maintains it, and quorum_lease.c ends its entries. */
#ifndef GOSSIP_SRC_QUORUM_PROPOSALS_H
#define GOSSIP_SRC_QUORUM_PROPOSALS_H

#include "volume/quorum/voter/quorum_voter.h"

/* A proposal without a dot. Only its record is durable, so a restart begins a new lease and forgets the role. */
struct kept {
    struct replica_id commit, writer;
    uint64_t bytes;
    struct replica_tag_change tag;
    bool has_conditions, has_role;
    enum commit_role role;
    bool has_lease;
    uint64_t renewed_ms, ask_at_ms;
    uint64_t base;   /* An index of the control log at which this voter knew no verdict about it. */
    bool has_lapsed; /* Its lease has ended. */
    bool releasing;
};

/* NULL: it is not kept. The entry is valid until a proposal is added or removed. */
struct kept *quorum_proposals_find(const struct attached_voting *voting, const struct replica_id *commit);

/* quorum_lease.c: after a restart, any proposal of a voter may be a merged commit. */
bool quorum_lease_may_be_merged(const struct gossip_volume *volume, const struct kept *kept);

#endif
