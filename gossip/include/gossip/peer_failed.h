/* peer_failed: what can still be read after the store has failed (GOSSIP_PEER_EVENT_FAILED). Call it between steps. */
#ifndef GOSSIP_PEER_FAILED_H
#define GOSSIP_PEER_FAILED_H

struct gossip_peer;
struct replica_view;

/* Returns the store's error if the failed step has moved the view (borrowed) to a commit that was not written completely. Such
 * a view must not be read. Otherwise it returns 0. */
int gossip_peer_failed_check_view(const struct gossip_peer *peer, const struct replica_view *view);

#endif
