/* permits: what peers may send in answer to this node's recent requests.
 *
 * A shell rebuilds a chunk from a difference only with a permit. Otherwise a peer could name a base in a volume that it may not read,
 * and copy or guess that data. A lost permit only makes the chunks travel whole.
 *
 * A chunk of an origin content cannot be verified, so a peer with a scoped credential needs a permit to supply it at all.
 *
 * A zeroed table is empty. It has no lock. */
#ifndef GOSSIP_PERMITS_H
#define GOSSIP_PERMITS_H

#include "gossip/step.h"
#include "replica/table.h"

#define GOSSIP_PERMITS_MAX 4096 /* Beyond this, the oldest permit ends. */
#define GOSSIP_PERMIT_MS   120000

struct gossip_permits {
    struct replica_table table;
    struct replica_list by_age;
};

/* Adds or renews the update's permits. A shell calls this before the update's messages leave. */
void gossip_permits_take(struct gossip_permits *permits, const struct gossip_update *update, uint64_t now_ms);
bool gossip_permits_allow(const struct gossip_permits *permits, const struct replica_id *source,
                          const struct replica_content_id *content, const struct replica_content_id *base);
/* Whether a piece of an origin content is stored. If not, the shell reports a PIECE event with DENIED, and with the sender in
 * message.from. */
bool gossip_permits_supply(const struct gossip_permits *permits, const struct gossip_principal *from,
                           const struct replica_content_id *content, struct replica_piece piece);
/* With UINT64_MAX, this frees all memory. */
void gossip_permits_expire(struct gossip_permits *permits, uint64_t now_ms);

#endif
