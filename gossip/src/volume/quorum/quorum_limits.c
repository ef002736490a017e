#include "volume/quorum/quorum_limits.h"

#include "gossip/origin.h"

struct replica_limits quorum_limits_of(const struct gossip_volume *volume)
{
    if (gossip_origin_is(volume)) /* The size of a listing is limited instead. */
        return (struct replica_limits){0};
    if (volume->version == 1)
        return (struct replica_limits){.inodes_max = GOSSIP_VERSION1_INODES_MAX, .quota = volume->quota};
    return (struct replica_limits){.children_max = GOSSIP_VERSION2_CHILDREN_MAX, .quota = volume->quota};
}

static const struct replica_volume *find_limits(void *context, const struct replica_id *id,
                                                struct replica_limits *ret_limits)
{
    const struct gossip_quorum *quorum = context;
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, id);
    if (volume == NULL)
        return NULL;
    *ret_limits = quorum_limits_of(volume);
    return attached_volume_replica(quorum->table, id);
}

void quorum_limits_attach(struct gossip_quorum *quorum)
{
    replica_view_limit_attach(quorum->views, find_limits, quorum);
}
