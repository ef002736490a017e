/* dissent: the voters (or the members of the control log) that disagree with this node's copy of their state,
 * and whether they are enough for the node to give up its copy.
 *
 * One voter may lie and another may lag at the same time, so a majority that merely lacks something proves
 * nothing. A majority with another state at the same position does: at least one of them is honest. Pure. */
#ifndef GOSSIP_SRC_DISSENT_H
#define GOSSIP_SRC_DISSENT_H

#include "gossip/configuration.h"
#include "gossip/member.h"

/* How long a dissenting majority waits for the other voters if they seem dead. One of them may have what the
 * majority lacks, and may be restarting. */
#define DISSENT_ABSENT_MS 30000

/* The seats are those of one configuration; zero the struct when it changes. */
struct dissent {
    gossip_seat_set contradicts; /* they have another state at the same position */
    gossip_seat_set lacks;       /* they all lack the same part of what this node had before it asked */
    uint64_t since_ms;           /* since when they are a majority; 0: they are none */
};

bool dissent_is_majority(const struct dissent *dissent, const struct gossip_configuration *configuration);

/* Whether the node must give up its copy: a majority contradicts it; or all voters dissent, and a majority
 * has for lag_ms; or a majority has for DISSENT_ABSENT_MS, and the other voters seem dead. Updates
 * since_ms. */
bool dissent_prevails(struct dissent *dissent, const struct gossip_configuration *configuration,
                      const struct gossip_member *member, uint64_t lag_ms, uint64_t now_ms);

#endif
