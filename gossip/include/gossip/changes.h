/* changes: which volumes of the registry have changed, for code that follows the registry and cannot afford to look at all
 * volumes after each change. */
#ifndef GOSSIP_CHANGES_H
#define GOSSIP_CHANGES_H

#include "gossip/control.h"

/* Caller-owned; zero it at first. */
struct gossip_changes {
    uint64_t seen;
    size_t left; /* of a pass over all volumes */
};

/* Returns the next volume (borrowed) that is new or has changed since the previous call, or NULL. Call it until then, without a
 * step in between. After many changes, or a removal, it returns every volume. */
const struct gossip_volume *gossip_changes_next(const struct gossip_control *control,
                                                struct gossip_changes *changes);

#endif
