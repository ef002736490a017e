/* fair_share: the rule by which programs divide a table of a node.
 *
 * A holder gets one more item only while it has fewer than `factor` times as many as are free. It thus gets
 * factor / (factor + 1) of what the others leave, and a newcomer gets an item as long as any is free. */
#ifndef REPLICA_FAIR_SHARE_H
#define REPLICA_FAIR_SHARE_H

#include <stdbool.h>
#include <stdint.h>

#define REPLICA_PROGRAM_FACTOR 3
#define REPLICA_MOUNT_FACTOR                                                                                 \
    7 /* A mount gets more, so that one of its programs leaves items for the others. */

static inline bool replica_fair_share_allows(uint64_t factor, uint64_t held, uint64_t left)
{
    return held < factor * left;
}

#endif
