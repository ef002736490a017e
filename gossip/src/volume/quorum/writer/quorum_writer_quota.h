/* A commit that the voters refuse for the volume's quota. */
#ifndef GOSSIP_SRC_QUORUM_WRITER_QUOTA_H
#define GOSSIP_SRC_QUORUM_WRITER_QUOTA_H

#include "volume/quorum/writer/quorum_writer.h"

/* Ends the commit. Its callers are answered now, or after the commit of its removals, which then has is_freeing. */
int quorum_writer_quota_refuse(struct gossip_quorum *quorum, struct commit *commit,
                               struct gossip_update *update);
/* Freezes those removals. Errors: as replica_view_quota_freeze_removals. */
int quorum_writer_quota_freeze(struct commit *commit, struct replica_view *view, const struct replica_id *id,
                               struct gossip_update *update);
/* The commit of the removals has succeeded, or was empty. Tells the callers of the refusal. */
void quorum_writer_quota_answer(const struct gossip_quorum *quorum, struct commit *commit,
                                struct gossip_update *update);

#endif
