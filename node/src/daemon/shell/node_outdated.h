/* What the log and `doctor` say about a node that is refused for its release (struct gossip_outdated). */
#ifndef NODE_SHELL_OUTDATED_H
#define NODE_SHELL_OUTDATED_H

#include "gossip/member.h"

/* A format for its name and its version. */
#define NODE_OUTDATED_PROBLEM "node %s runs Remora %s, which is too old for this release, and is refused"
#define NODE_OUTDATED_ADVICE                                                                                 \
    "upgrade that node to Remora " GOSSIP_OLDEST_RELEASE " first; see docs/guides/upgrades.md"

#endif
