/* Decides between the log, an image in parts, and an image as a bundle. */
#include "volume/replication/bundle.h"
#include "volume/replication/image.h"
#include "volume/replication/replication_wire.h"

#define CROWD_MS 60000 /* The containers of one job start within this time of each other. */
/* The second attempt may reach another voter. After it, the voters send the metadata themselves. */
#define FAILURES_MAX 2

bool image_bundle_is_worthwhile(const struct gossip_replication *replication,
                                const struct attached_volume *attached, const struct pull *pull)
{
    const struct replica_totals *totals = &replica_volume_state(attached->volume)->totals;
    return pull->takes_bundle && attached->audit.seated &&
           bundle_is_worthwhile(replication, totals->inodes - (pull->is_lean ? totals->trees.inodes : 0));
}

/* A single new node is cheap to serve from the log, which also gives it the volume's history. */
bool image_bundle_joins_crowd(const struct gossip_replication *replication, struct attached_volume *attached,
                              const struct pull *pull, const struct replica_id *from, uint64_t now_ms)
{
    if (pull->have.n > 0 ||
        (pull->have.since > 1 && replication_configuration(replication, attached)->cut.n > 0))
        return false;
    if (now_ms >= attached->crowd_until_ms)
        attached->newcomer = *from;
    attached->crowd_until_ms = now_ms + CROWD_MS;
    return !replica_id_equal(&attached->newcomer, from);
}

bool image_bundle_is_welcome(const struct attached_volume *attached)
{
    return !attached->audit.seated && !audit_blocks_deltas(attached) &&
           attached->bundle_failures < FAILURES_MAX;
}

bool image_bundle_fetch(struct gossip_replication *replication, struct attached_volume *attached,
                        const struct replica_id *voter, bool is_lean)
{
    const struct bundle_subject subject = {.kind = is_lean ? BUNDLE_LEAN_IMAGE : BUNDLE_IMAGE};
    const struct replica_id asked = attached->bundle_failures == 0
                                        ? bundle_fetch_choose_voter(replication, &attached->id, voter)
                                        : *voter;
    if (image_bundle_is_welcome(attached))
        attached->bundle = bundle_fetch(replication, &attached->id, &subject, &asked,
                                        &replica_volume_state(attached->volume)->ordered);
    if (attached->bundle != NULL)
        attached->source = asked;
    return attached->bundle != NULL;
}

void image_bundle_end(struct attached_volume *attached, bool is_adopted, struct gossip_update *update)
{
    if (attached->bundle == NULL)
        return;
    bundle_release(&attached->bundle);
    attached->bundle_failures += !is_adopted;
    attached->source = (struct replica_id){{0}};
    attached->pull_deadline_ms = 0;
    update->again = true;
}
