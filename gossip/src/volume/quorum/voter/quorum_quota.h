/* A voter checks a proposal against the quota of its volume, before it fetches the proposal's data. */
#ifndef GOSSIP_SRC_QUORUM_QUOTA_H
#define GOSSIP_SRC_QUORUM_QUOTA_H

#include "volume/quorum/voter/quorum_voter.h"

/* Sets prepare->quota if a new prepare needs the check. The prepare frees it. Errors: NOMEM. */
int quorum_quota_begin(const struct attached_volume *attached, const struct gossip_volume *volume,
                       const struct quorum_prepare *asked, struct prepare *prepare);
/* Continues the check. Returns 0 if the proposal has passed, or if its op list has to be fetched first.
 * Errors: AGAIN, BUSY (earlier commits have to be applied), QUOTA, MALFORMED, CORRUPT, IO, NOMEM. */
int quorum_quota_continue(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                          const struct gossip_volume *volume, struct prepare *prepare,
                          struct gossip_update *update);

#endif
