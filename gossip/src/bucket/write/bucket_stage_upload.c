/* PLANNING and UPLOADING of a stage, and what happens after a failure. Each content is uploaded by one stage at a time. */
#include "bucket/write/bucket_stage_inside.h"

#include "bucket/write/bucket_early.h"

#include <stdlib.h>

/* After a failed upload, commits go to the voters without trying the bucket. The pause doubles with each failure. */
#define PAUSE_MS_MIN 10000
#define PAUSE_MS_MAX 120000

struct stage *bucket_stage_upload_find_owner(const struct bucket_stages *stages,
                                             const struct replica_content_id *content)
{
    REPLICA_TABLE_MATCHES (struct item, item, &stages->uploading, node, stage_hash_content(content))
        if (replica_content_id_equal(&item->content, content))
            return item->owner;
    return NULL;
}

void bucket_stage_upload_release(struct gossip_bucket *bucket, struct stage *stage, bool is_uploaded)
{
    struct bucket_stages *stages = stage->volume->stages;
    const size_t uploading_n = stages->uploading.n;
    size_t kept = 0;
    for (size_t i = 0; i < stage->n; i++) {
        struct item *item = &stage->items[i];
        const bool stays = !is_uploaded || !item->is_planned;
        struct written *written = stays ? NULL : bucket_stage_written_find(stages, &item->content);
        if (written != NULL) {
            written->uploaded_in = stages->generation;
            written->is_confirmed = true;
        }
        if (item->owner != NULL)
            replica_table_remove(&stages->uploading, &item->node);
        item->owner = NULL;
        item->is_planned = false;
        if (stays)
            stage->items[kept++] = *item;
    }
    stage->n = kept;
    stages->releases += stages->uploading.n < uploading_n;
    if (bucket->update != NULL)
        bucket->update->again = true;
}

/* Uploading */

/* ABSENT says nothing about the bucket: this node has lost the data. */
static int note_failure(struct gossip_bucket *bucket, struct stage *stage, const struct bucket_answer *answer)
{
    struct bucket_stages *stages = stage->volume->stages;
    const size_t size = strlen(answer->reason) + 1;
    if (answer->code != REPLICA_E_ABSENT && bucket->time.now_ms >= stages->paused_until_ms) {
        stages->pause_ms = stages->pause_ms == 0 ? PAUSE_MS_MIN : 2 * stages->pause_ms;
        stages->pause_ms = stages->pause_ms < PAUSE_MS_MAX ? stages->pause_ms : PAUSE_MS_MAX;
        stages->paused_until_ms = bucket->time.now_ms + stages->pause_ms;
    }
    stages->insist_until_ms = 0;
    stage->status.code = answer->code;
    stage->status.reason = stage->reason = malloc(size);
    if (stage->reason == NULL)
        return REPLICA_E_NOMEM;
    memcpy(stage->reason, answer->reason, size);
    return 0;
}

static int on_uploaded(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct stage *stage = context;
    struct bucket_stages *stages = stage->volume->stages;
    struct replica_vector registered;
    bucket_stage_upload_release(bucket, stage, answer->code == 0);
    if (answer->code != 0) {
        replica_vector_clear(&stage->status.deps);
        bucket_stage_scan_begin(bucket, stage);
        return note_failure(bucket, stage, answer);
    }
    stages->pause_ms = stages->paused_until_ms = 0;
    memcpy(&registered, answer->data, sizeof registered);
    /* If a vector overflows, the voters fetch the data. */
    (void)replica_vector_join(&stages->unapplied, &registered);
    (void)replica_vector_join(&stage->status.deps, &registered);
    stage->is_ahead = true;
    bucket_stage_enter(stage, stage->has_deferred ? WAITING : DONE);
    return 0;
}

/* Planning */

static int on_ids_fetched(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct stage *stage = context;
    if (answer->code != 0)
        stage->planner.source.length = 0;
    bucket_stage_enter(stage, PLANNING);
    bucket->update->again = true;
    return 0;
}

/* The ids of a page arrive with any of its chunks. If that has not helped, the rest of the content is uploaded. */
static int fetch_ids(struct gossip_bucket *bucket, struct stage *stage, uint32_t chunk)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                                .volume = stage->volume->id,
                                                .content = stage->planner.source,
                                                .first = chunk,
                                                .count = 1,
                                                .is_exact = true};
    int rv = 0;
    if (stage->fetched_chunks > chunk) {
        stage->planner.source.length = 0;
    } else {
        stage->fetched_chunks = chunk + 1;
        bucket_stage_enter(stage, FETCHING_IDS);
        rv = bucket_call_peer(bucket, &request, on_ids_fetched, stage);
    }
    return rv != 0 ? rv : REPLICA_E_AGAIN;
}

static int begin_item(struct gossip_bucket *bucket, struct stage *stage, struct item *item)
{
    if (replica_table_add(&stage->volume->stages->uploading, &item->node,
                          stage_hash_content(&item->content)) != 0)
        return REPLICA_E_NOMEM;
    item->owner = stage;
    stage->spans_before = stage->plan.spans_n;
    stage->reused_before = stage->plan.reused_n;
    stage->fetched_chunks = 0;
    stage->planner.ignores_own = item->check == CHECK_OPEN;
    return bucket_stage_plan_begin(bucket, &stage->planner, stage->volume,
                                   bucket_stage_find_origin(bucket, stage), &item->content, &item->previous);
}

/* Inherited claims can keep their claimants, and for UPLOADED the voters count only the writer's own. */
enum replica_supply bucket_stage_upload_supply(bool inherits_claims)
{
    return inherits_claims ? REPLICA_SUPPLY_UNSAID : REPLICA_SUPPLY_UPLOADED;
}

/* Whether the plan of the planner's content reuses a location that only another node vouches for. */
static bool inherits_foreign_claim(struct gossip_bucket *bucket, const struct stage *stage)
{
    for (size_t i = stage->reused_before; i < stage->plan.reused_n; i++)
        if (!bucket_stage_plan_is_trusted(&bucket->self, &stage->plan.reused[i]))
            return true;
    return false;
}

static int plan_item(struct gossip_bucket *bucket, struct stage *stage, struct item *item)
{
    const struct stage *uploader = bucket_stage_upload_find_owner(stage->volume->stages, &item->content);
    uint32_t chunk;
    int rv;
    if (item->is_difference)
        return 0;
    if (item->owner == NULL && uploader != NULL) {
        item->is_planned = uploader == stage;
        stage->has_deferred = stage->has_deferred || uploader != stage;
        item->is_deferred = true;
        return 0;
    }
    rv = item->owner == NULL ? begin_item(bucket, stage, item) : 0;
    if (rv == 0)
        rv = bucket_stage_plan_continue(bucket, &stage->planner, &stage->plan, &chunk);
    if (rv != 0)
        return rv == REPLICA_E_ABSENT ? fetch_ids(bucket, stage, chunk) : rv;
    item->is_planned = true;
    /* The base of this derived content is not in the bucket yet. The voters have it, and need only the changed chunks. */
    if (stage->planner.lacks_unchanged && item->need == NEED_MISSING && !stage->status.has_insisted &&
        replica_contents_is_derived(bucket->contents, &item->content)) {
        stage->plan.spans_n = stage->spans_before;
        stage->plan.reused_n = stage->reused_before;
        return 0;
    }

    const bool inherits_claims = inherits_foreign_claim(bucket, stage);
    struct written *written = bucket_stage_written_find(stage->volume->stages, &item->content);
    if (written != NULL)
        written->inherits_claims = inherits_claims;

    /* If the upload fails, another scan corrects this. */
    return bucket_stage_set_supply(stage, &item->content, bucket_stage_upload_supply(inherits_claims));
}

static int end_planning(struct gossip_bucket *bucket, struct stage *stage)
{
    bucket_stage_enter(stage, UPLOADING);
    stage->plan.origin = stage->origin;
    stage->plan.is_hasty = true;
    if (stage->began_ms == 0)
        stage->began_ms = bucket->time.wall_ms;
    if (stage_is_offer(stage) && stage->volume->stages->offered_ms == 0)
        stage->volume->stages->offered_ms = stage->began_ms;
    if (stage_is_offer(stage))
        stage->volume->stages->last_offered_ms = bucket->time.now_ms;
    const int rv = bucket_early_subtract(bucket, stage->volume, &stage->plan);
    return rv != 0 ? rv : bucket_upload_run(bucket, stage->volume, &stage->plan, on_uploaded, stage);
}

int bucket_stage_upload_plan(struct gossip_bucket *bucket, struct stage *stage)
{
    for (; stage->at < stage->n; stage->at++) {
        const int rv = bucket->update->reads >= GOSSIP_STEP_READS_MAX
                           ? REPLICA_E_AGAIN
                           : plan_item(bucket, stage, &stage->items[stage->at]);
        if (rv != 0)
            return rv == REPLICA_E_AGAIN ? 0 : rv;
    }
    return end_planning(bucket, stage);
}
