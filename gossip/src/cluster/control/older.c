#include "gossip/older.h"

#include "cluster/control/control.h"

bool gossip_older_find(const struct gossip_control *control, const struct gossip_volume *volume,
                       struct replica_id *ret_store)
{
    const struct gossip_configuration *sets[] = {&volume->configuration, gossip_control_members(control)};
    for (size_t k = 0; k < sizeof sets / sizeof sets[0]; k++) {
        struct gossip_seats seats;
        gossip_configuration_seats(sets[k], &seats);
        for (size_t i = 0; i < seats.n; i++)
            if (control_feature_is_lacking(control, &seats.stores[i], GOSSIP_FEATURE_LIFETIMES)) {
                *ret_store = seats.stores[i];
                return true;
            }
    }
    return false;
}
