/* MATCHING finds the objects that already have newly written data, and a voter confirms them (bucket_confirm.h). */
#include "bucket/write/bucket_stage_inside.h"

#include "replica/mutant.h"

void bucket_stage_match_begin(struct gossip_bucket *bucket, struct stage *stage)
{
    bucket_stage_enter(stage, MATCHING);
    bucket->update->again = true;
}

/* A rename or a copy within the volume brings no data that could be lost. */
static int match_item(struct gossip_bucket *bucket, struct stage *stage, struct item *item)
{
    const struct written *written = bucket_stage_written_find(stage->volume->stages, &item->content);
    bool is_known = written != NULL && written->is_confirmed;
    const int rv =
        written != NULL ? 0 : replica_map_refers(bucket->map, &stage->volume->id, &item->content, &is_known);
    bucket->update->reads++;
    if (rv != 0 || (is_known && replica_id_is_zero(&stage->origin)))
        return rv;
    return bucket_confirm_ask_add(bucket, stage->volume, &stage->confirm, &item->content,
                                  &item->is_unconfirmed);
}

static int on_confirmed(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct stage *stage = context;
    if (answer->code == 0 || REPLICA_MUTANT(BUCKET_RELY_ON_UNCONFIRMED))
        for (size_t i = 0; i < stage->n; i++)
            stage->items[i].is_unconfirmed = false;
    bucket_stage_scan_begin(bucket, stage);
    return 0;
}

int bucket_stage_match_continue(struct gossip_bucket *bucket, struct stage *stage)
{
    int rv = 0;
    while (rv == 0 && stage->at < stage->n && bucket->update->reads < GOSSIP_STEP_READS_MAX)
        rv = match_item(bucket, stage, &stage->items[stage->at++]);
    bucket->update->again = true;
    if (rv != 0 || stage->at < stage->n)
        return rv;
    if (stage->confirm.objects.n == 0) {
        bucket_stage_scan_begin(bucket, stage);
        return 0;
    }
    bucket_stage_enter(stage, CONFIRMING);
    return bucket_confirm_ask(bucket, stage->volume, &stage->confirm, on_confirmed, stage);
}
