/* quorum_purge: the fences that keep changes from before a purge from bringing its data back. Pure. */
#ifndef GOSSIP_QUORUM_PURGE_H
#define GOSSIP_QUORUM_PURGE_H

#include "volume/quorum/quorum_voter.h"

/* The records of purges that this node's uncommitted changes respect; 0 if it has no replica of the volume. */
uint64_t quorum_purge_count(const struct gossip_quorum *quorum, const struct replica_id *volume);
/* The records of purges in the snapshot of a commit's view, or as above if it has none. In doubt, the result is 0. */
uint64_t quorum_purge_count_seen(const struct gossip_quorum *quorum, const struct replica_id *volume,
                                 const struct replica_view *view);
/* Whether a reload of the view has to wait. Once a view has moved past a purge, its changes count as deliberate, so the pass has to
 * see them first. Errors: CORRUPT, IO, NOMEM. */
int quorum_purge_delays_reload(const struct attached_volume *attached, const struct replica_view *view,
                               bool *ret_delays);
/* Whether the proposal must not be stored. The writer then applies the purge to its changes, and proposes them again. */
bool quorum_purge_is_fenced(const struct attached_volume *attached, const struct quorum_prepare *asked);
/* Call it before a proposal is kept. It repeats the pass and the wipe if the proposal may bring purged data back. */
void quorum_purge_note_proposal(const struct attached_volume *attached, const struct replica_delta *proposal,
                                const struct quorum_prepare *asked, struct gossip_update *update);

#endif
