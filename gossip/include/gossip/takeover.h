/* takeover: makes a working cluster of one surviving voter, after the others were lost for good.
 *
 * The survivor becomes the only member of the control log, and the only voter of each of its volumes that has no live
 * majority. Commits that it does not have are lost. The cluster keeps its id, so caches go on, and those that had applied
 * lost commits keep them in a rescue. docs/internals/protocol-cluster.md, "Takeover", describes the protocol. */
#ifndef GOSSIP_TAKEOVER_H
#define GOSSIP_TAKEOVER_H

#include "gossip/configuration.h"

/* What a takeover does with a volume. */
enum gossip_takeover_action {
    GOSSIP_TAKEOVER_HEALTHY,  /* nothing: a majority of its voters is alive */
    GOSSIP_TAKEOVER_TAKEN,    /* This node becomes its only voter. */
    GOSSIP_TAKEOVER_ELSEWHERE /* nothing: this node is not one of its voters */
};

/* The answer of GOSSIP_PEER_TAKE_OVER is this struct, followed by a gossip_takeover_volume for each volume.
 * Errors, with a reason: DENIED (this node may not vote), REFUSED (the log has a live majority), BUSY (try again soon). */
struct gossip_takeover {
    struct gossip_seats lost; /* the members of the log that are given up */
};

struct gossip_takeover_volume {
    struct replica_id id;
    enum gossip_takeover_action action;
    uint64_t last_commit_ms; /* of the newest commit here */
    uint64_t lost;           /* commits that are known to have succeeded, and are not here */
    uint64_t incomplete;     /* commits that are here without all of their file data */
};

#endif
