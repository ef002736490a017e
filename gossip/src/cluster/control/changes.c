#include "gossip/changes.h"

#include "cluster/control/control.h"

const struct gossip_volume *gossip_changes_next(const struct gossip_control *control,
                                                struct gossip_changes *changes)
{
    const struct control_registry *registry = &control->registry;
    if (registry->changes - changes->seen > CONTROL_RECENT_MAX || changes->left > registry->n)
        *changes = (struct gossip_changes){.seen = registry->changes, .left = registry->n};
    if (changes->left > 0)
        return registry->by_name[registry->n - changes->left--];
    return changes->seen < registry->changes ? registry->recent[changes->seen++ % CONTROL_RECENT_MAX] : NULL;
}
