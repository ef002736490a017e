#include "cluster/dissent.h"

bool dissent_is_majority(const struct dissent *dissent, const struct gossip_configuration *configuration)
{
    return gossip_configuration_decides(configuration, dissent->contradicts | dissent->lacks);
}

bool dissent_prevails(struct dissent *dissent, const struct gossip_configuration *configuration,
                      const struct gossip_member *member, uint64_t lag_ms, uint64_t now_ms)
{
    struct gossip_member_record self;
    uint64_t wait_ms = lag_ms;
    if (!dissent_is_majority(dissent, configuration)) {
        dissent->since_ms = 0;
        return false;
    }
    if (dissent->since_ms == 0)
        dissent->since_ms = now_ms;
    if (gossip_configuration_decides(configuration, dissent->contradicts))
        return true;
    gossip_member_self(member, &self);
    for (size_t i = 0; i < configuration->voters_n; i++) { /* the voters have the first seats */
        if (((dissent->contradicts | dissent->lacks) >> i & 1) != 0 ||
            replica_id_equal(&configuration->voters[i], &self.store))
            continue;
        if (gossip_member_is_alive(member, &configuration->voters[i]))
            return false;
        wait_ms = DISSENT_ABSENT_MS;
    }
    return now_ms - dissent->since_ms >= wait_ms;
}
