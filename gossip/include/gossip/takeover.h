/* takeover: makes a working cluster of one surviving voter, after the others were lost for good.
 *
 * The survivor becomes the only member of the control log, and the only voter of each of its volumes that has no live
 * majority. Commits that it does not have are lost. The cluster keeps its id, so caches go on, and those that had applied
 * lost commits keep them in a rescue. docs/protocol-cluster.md, "Takeover", describes the protocol. */
#ifndef GOSSIP_TAKEOVER_H
#define GOSSIP_TAKEOVER_H

/* What a takeover does with a volume. */
enum gossip_takeover_action {
    GOSSIP_TAKEOVER_HEALTHY,  /* nothing: a majority of its voters is alive */
    GOSSIP_TAKEOVER_TAKEN,    /* This node becomes its only voter. */
    GOSSIP_TAKEOVER_ELSEWHERE /* nothing: this node is not one of its voters */
};

/* The answer of GOSSIP_PEER_TAKE_OVER is [[store, …], [volume, …]]: the members of the log that are given up, and for each
 * volume an array of these items:
 *   id, action,
 *   the time of the newest commit here, in ms,
 *   commits that are known to have succeeded and are not here,
 *   commits that are here without all of their file data
 * Errors, with a reason: DENIED (this node may not vote), REFUSED (the log has a live majority), BUSY (try again soon). */
#define GOSSIP_TAKEOVER_VOLUME_ITEMS 5

#endif
