/* The releases that mounts keep (gossip/releases.h). A node with such mounts is a *keeper*.
 *
 *   quorum_release_report.c   a keeper sends its complete list for each volume to the voters, and to its own replica
 *   quorum_release.c          a replica keeps the places of the listed releases, and a voter describes them to readers */
#ifndef GOSSIP_SRC_QUORUM_RELEASE_H
#define GOSSIP_SRC_QUORUM_RELEASE_H

#include "replica/release.h"
#include "volume/quorum/partial/quorum_partial.h"

#define RELEASE_TICK_MS     1000
#define RELEASE_RENEW_TICKS 16 /* between two reports of an unchanged list */

/* quorum_release.c. The errors are those of the store, unless others are named. */
int quorum_release_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                         struct gossip_update *update);
void quorum_release_close(struct gossip_quorum *quorum);
/* Replaces a keeper's list of struct replica_release, which is untrusted. Errors: MALFORMED, NOMEM. */
int quorum_release_take_list(struct gossip_quorum *quorum, const struct replica_id *volume,
                             const struct replica_id *keeper, struct record_items list,
                             struct gossip_update *update);
/* Errors: NOTFOUND (no matching tag names the tree, and no live keeper has it). */
int quorum_release_describe(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                            const struct replica_slice_snapshot *wanted, size_t *reads,
                            struct replica_slice_snapshot *ret_snapshot);

/* quorum_release_report.c. Sends the lists that have changed, or are due. Errors: NOMEM. */
int quorum_release_report(struct gossip_quorum *quorum, struct gossip_update *update);
void quorum_release_report_close(struct gossip_quorum *quorum);

#endif
