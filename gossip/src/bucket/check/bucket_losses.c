/* The archiver removes the record of a lost content once the content is back, or no version references it. It makes a pass
 * over the records after commits, at most once in an interval between recovery points. */
#include "bucket/check/bucket_check.h"

#include "replica/backlog.h"

#include <stdlib.h>

#define SCAN_RECORDS 50 /* in one step */

struct bucket_losses {
    struct gossip_bucket *bucket;
    struct bucket_volume *volume;
    struct replica_buffer position; /* empty between passes */
    struct replica_op_list removals;
    uint64_t seq, pass_at_ms; /* what was applied when the last pass began; when the next may begin */
    bool is_committing;
};

static int examine_loss(void *context, const struct replica_content_id *content)
{
    struct bucket_losses *losses = context;
    struct gossip_bucket *bucket = losses->bucket;
    const struct replica_volume *replica = bucket_replica(bucket, losses->volume);
    bool is_referenced = false, is_back = false;
    int rv = replica_map_refers(bucket->map, &losses->volume->id, content, &is_referenced);
    bucket->update->reads += 3;
    if (rv == 0 && replica_contents_state(bucket->contents, content) >= REPLICA_CONTENTS_FILLED)
        rv = replica_backlog_has(replica, content, &is_back);
    if (rv == 0 && !is_back)
        rv = replica_catalog_covers(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                    content, &bucket->update->reads, replica_catalog_is_usable, NULL,
                                    &is_back);
    return rv != 0 || (is_referenced && !is_back)
               ? rv
               : replica_catalog_edit_set_lost(&losses->removals, content, false);
}

static int on_removed(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_losses *losses = context;
    losses->is_committing = false;
    if (answer->code != 0)
        losses->seq = 0;
    bucket->update->again = true;
    return 0;
}

static int continue_pass(struct gossip_bucket *bucket, struct bucket_losses *losses,
                         const struct replica_volume *replica)
{
    const uint64_t seq = replica_volume_state(replica)->applied_seq;
    if (losses->position.size == 0)
        losses->seq = seq;
    const int rv = replica_catalog_scan_lost(replica_volume_map(replica), seq, &losses->position,
                                             SCAN_RECORDS, &bucket->update->reads, examine_loss, losses);
    if (rv != 0 && rv != REPLICA_E_AGAIN)
        return rv;
    if (rv == 0)
        replica_buffer_clear(&losses->position);
    losses->pass_at_ms = bucket->time.now_ms + (rv == 0 ? bucket->options.archive_ms : 1);
    gossip_update_wake(bucket->update, losses->pass_at_ms);
    losses->is_committing = losses->removals.op_count > 0;
    return losses->is_committing
               ? bucket_call_commit(bucket, &losses->volume->id, &losses->removals, on_removed, losses)
               : 0;
}

static int tick_losses(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    const struct replica_volume *replica = bucket_replica(bucket, volume);
    struct bucket_losses *losses = volume->losses;
    if (!bucket_is_archiver(bucket, volume))
        return 0;
    if (losses == NULL) {
        if ((losses = volume->losses = malloc(sizeof *losses)) == NULL)
            return REPLICA_E_NOMEM;
        *losses = (struct bucket_losses){.bucket = bucket, .volume = volume};
    }
    if (losses->is_committing ||
        (losses->position.size == 0 && losses->seq == replica_volume_state(replica)->applied_seq))
        return 0;
    if (bucket->time.now_ms < losses->pass_at_ms)
        gossip_update_wake(bucket->update, losses->pass_at_ms);
    else if (bucket->update->reads >= CHECK_STEP_READS)
        bucket->update->again = true;
    else
        return continue_pass(bucket, losses, replica);
    return 0;
}

static void close_losses(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    if (volume->losses == NULL)
        return;
    bucket_call_forget(bucket, volume->losses);
    replica_buffer_close(&volume->losses->position);
    replica_op_list_close(&volume->losses->removals);
    free(volume->losses);
    volume->losses = NULL;
}

const struct bucket_part bucket_losses_part = {.tick = tick_losses, .close = close_losses};
