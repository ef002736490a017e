/* SCANNING drops the contents that need no upload. A content that another stage is uploading is waited for, and then scanned
 * again. After a failed upload, a last scan decides whether the voters may take the rest.
 *
 * Invariant: voters count the claims within a commit's deps. So when a stage is done, no content that this node has
 * written is covered within its deps only with the help of another node's claims or of unconfirmed objects. Voters also count the losses that the
 * first scan saw, so a lost content that this node has is treated as if another node had claimed it. An upload extends the deps beyond
 * what the scan has seen, so it includes every written content that is not covered, even if the volume references it. A stage
 * that leaves differences to the voters catches up instead, and scans them again. */
#include "bucket/write/bucket_stage_inside.h"

#include "bucket/write/bucket_early.h"
#include "replica/mutant.h"

#define CATCH_UPS_MAX 3 /* of a stage; it then uploads its differences too */

struct verdict {
    bool is_in_volume, is_covered, is_trusted, has_retired;
};

enum upload_reason {
    UPLOAD_NONE,
    UPLOAD_MISSING, /* The bucket lacks the content. */
    UPLOAD_DOUBTFUL, /* Its objects are unconfirmed, or only another node's claim, or it is recorded as lost. */
    UPLOAD_REWRITTEN /* The volume has it outside the bucket. */
};

void bucket_stage_scan_begin(struct gossip_bucket *bucket, struct stage *stage)
{
    bucket_stage_enter(stage, SCANNING);
    stage->at = stage->kept = 0;
    stage->new_bytes = 0;
    stage->has_doubtful = stage->has_rewritten = stage->has_deferred = stage->has_differences = false;
    stage->releases = stage->volume->stages->releases;
    bucket->update->again = true;
}

static bool note_retired(void *context, const struct replica_location *location)
{
    struct verdict *verdict = context;
    verdict->has_retired = verdict->has_retired || location->is_retired;
    return !location->is_retired;
}

static int examine_catalog(struct gossip_bucket *bucket, const struct stage *stage,
                           const struct replica_content_id *content, struct verdict *verdict)
{
    struct replica_volume *replica = bucket_replica(bucket, stage->volume);
    const uint64_t seq = replica_volume_state(replica)->applied_seq;
    int rv = replica_catalog_covers(replica_volume_map(replica), seq, content, &bucket->update->reads,
                                    note_retired, verdict, &verdict->is_covered);
    verdict->is_trusted = verdict->is_covered && REPLICA_MUTANT(BUCKET_TRUST_ANY_CLAIM);
    if (rv == 0 && verdict->is_covered && !verdict->is_trusted)
        rv = replica_catalog_covers(replica_volume_map(replica), seq, content, &bucket->update->reads,
                                    bucket_stage_plan_is_trusted, &bucket->self, &verdict->is_trusted);
    return rv;
}

static int can_repair(struct gossip_bucket *bucket, const struct stage *stage,
                      const struct replica_content_id *content, bool is_own, bool *ret_can)
{
    const struct replica_volume *replica = bucket_replica(bucket, stage->volume);
    *ret_can = false;
    if (!stage->has_losses || REPLICA_MUTANT(BUCKET_LEAVE_LOST_TO_VOTERS))
        return 0;
    bucket->update->reads += 2;
    if (replica_id_is_zero(&stage->origin) &&
        replica_contents_state(bucket->contents, content) < REPLICA_CONTENTS_FILLED &&
        !(is_own && replica_contents_is_derived(bucket->contents, content)))
        return 0;
    return replica_catalog_is_lost(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                   content, ret_can);
}

static enum upload_reason judge_catalog(const struct gossip_bucket *bucket, const struct stage *stage,
                                        const struct verdict *verdict, bool is_own)
{
    const bool has_source =
        replica_id_is_zero(&stage->origin) || bucket_stage_find_origin(bucket, stage) != NULL;
    if (verdict->is_covered)
        return !verdict->is_trusted && (is_own || !verdict->is_in_volume) ? UPLOAD_DOUBTFUL : UPLOAD_NONE;
    if (stage->status.has_insisted || (has_source && (!verdict->is_in_volume || verdict->has_retired)))
        return UPLOAD_MISSING;
    return verdict->is_in_volume ? UPLOAD_REWRITTEN : UPLOAD_NONE;
}

/* A content that the volume has already is in the bucket or on the voters. It needs an upload only if this node has written
 * it again, and would otherwise rely on another node's claim, on a retired object, or on voters that may have lost it. */
static int find_reason(struct gossip_bucket *bucket, const struct stage *stage, const struct item *item,
                       enum upload_reason *ret_reason)
{
    const struct replica_content_id *content = &item->content;
    const bool is_copy = !replica_id_is_zero(&stage->origin);
    const bool is_own = is_copy || bucket_stage_written_find(stage->volume->stages, content) != NULL;
    struct verdict verdict = {.is_in_volume = false};
    bool repairs = false;
    int rv = replica_map_refers(bucket->map, &stage->volume->id, content, &verdict.is_in_volume);
    bucket->update->reads += 2;
    if (rv == 0)
        rv = can_repair(bucket, stage, content, is_own, &repairs);
    *ret_reason = repairs ? UPLOAD_DOUBTFUL : UPLOAD_NONE;
    if (rv != 0 || repairs || (verdict.is_in_volume && !is_own && !stage->status.has_insisted))
        return rv;
    if (!is_copy && replica_contents_state(bucket->contents, content) < REPLICA_CONTENTS_FILLED &&
        !replica_contents_is_derived(bucket->contents, content))
        return 0;
    rv = examine_catalog(bucket, stage, content, &verdict);
    *ret_reason = item->is_unconfirmed ? UPLOAD_DOUBTFUL : judge_catalog(bucket, stage, &verdict, is_own);
    return rv;
}

/* Voters that were full lately have probably evicted the base. */
static bool goes_as_difference(const struct gossip_bucket *bucket, const struct stage *stage,
                               const struct item *item, const struct written *written)
{
    return written != NULL && written->has_base && stage->catch_ups < CATCH_UPS_MAX && !item->is_doubtful &&
           !item->is_rewritten && !stage->status.has_insisted &&
           bucket->time.now_ms >= stage->volume->stages->full_until_ms &&
           !bucket_early_has(bucket, stage->volume, &item->content);
}

static int scan_item(struct gossip_bucket *bucket, struct stage *stage, struct item *item)
{
    const struct bucket_stages *stages = stage->volume->stages;
    struct written *written = bucket_stage_written_find(stages, &item->content);
    enum upload_reason reason;
    int rv;
    bucket->update->reads++;
    if (written != NULL && !item->is_unconfirmed)
        written->is_confirmed = true;
    else if (written != NULL && written->is_confirmed && replica_id_is_zero(&stage->origin))
        item->is_unconfirmed = false; /* Another stage has uploaded it meanwhile. */
    if (written != NULL && written->uploaded_in == stages->generation && !stage->status.has_insisted &&
        stage->status.code == 0) {
        stage->is_ahead = stage->has_unseen = true;
        (void)replica_vector_join(&stage->status.deps, &stages->unapplied);
        return 0;
    }
    rv = find_reason(bucket, stage, item, &reason);
    if (rv != 0 || reason == UPLOAD_NONE)
        return rv;
    item->is_doubtful = reason == UPLOAD_DOUBTFUL;
    item->is_rewritten = reason == UPLOAD_REWRITTEN;
    item->is_difference = goes_as_difference(bucket, stage, item, written);
    if (stage->status.code == 0 &&
        bucket_stage_upload_find_owner(stage->volume->stages, &item->content) != NULL) {
        stage->has_deferred = true;
    } else if (item->is_rewritten) {
        stage->has_rewritten = true;
    } else if (item->is_difference) {
        stage->has_differences = true;
    } else {
        stage->new_bytes += item->content.length;
        stage->has_doubtful = stage->has_doubtful || item->is_doubtful;
    }
    stage->items[stage->kept++] = *item;
    return 0;
}

static bool is_worth_uploading(const struct gossip_bucket *bucket, const struct stage *stage)
{
    if (stage->status.code != 0 || (stage->new_bytes == 0 && !(stage->has_rewritten && stage->is_ahead)))
        return false;
    return ((stage->has_doubtful || stage->is_ahead) && !stage_is_offer(stage)) ||
           stage->status.has_insisted ||
           (stage->new_bytes >= bucket->options.direct_bytes &&
            bucket->time.now_ms >= stage->volume->stages->paused_until_ms);
}

static int scan_again(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    (void)answer;
    bucket_stage_scan_begin(bucket, context);
    return 0;
}

static int end_scan(struct gossip_bucket *bucket, struct stage *stage)
{
    stage->n = stage->kept;
    stage->at = 0;
    stage->status.is_fatal = stage->status.code != 0 && stage->has_doubtful;
    if (is_worth_uploading(bucket, stage)) {
        bucket_stage_enter(stage, PLANNING);
    } else if (stage->has_deferred) {
        bucket_stage_enter(stage, WAITING);
    } else if (!stage->has_differences || !stage->has_unseen || stage_is_offer(stage)) {
        bucket_stage_enter(stage, DONE);
    } else {
        bucket_stage_enter(stage, CATCHING_UP);
        stage->catch_ups++;
        return bucket_upload_run(bucket, stage->volume, &(struct bucket_plan){.catches_up = true}, scan_again,
                                 stage);
    }
    return 0;
}

/* Makes the state that the scan begins with a part of the stage's deps. */
static int note_state(struct gossip_bucket *bucket, struct stage *stage)
{
    const struct replica_volume *replica = bucket_replica(bucket, stage->volume);
    const struct replica_vector *applied = &replica_volume_state(replica)->applied;
    uint64_t lost_n = 0;
    const int rv = replica_catalog_count_lost(replica_volume_map(replica),
                                              replica_volume_state(replica)->applied_seq, &lost_n);
    stage->has_losses = lost_n > 0;
    if (!stage->has_scanned) /* Later scans do not see the contents that this one drops. */
        stage->status.seen_losses = (struct bucket_seen_losses){stage->has_losses, *applied};
    stage->has_scanned = true;
    stage->has_unseen = !replica_vector_covers(applied, &stage->status.deps);
    (void)replica_vector_join(&stage->status.deps, applied);
    stage->volume->stages->generation += replica_vector_covers(applied, &stage->volume->stages->unapplied);
    return rv;
}

int bucket_stage_scan_continue(struct gossip_bucket *bucket, struct stage *stage)
{
    int rv = stage->at == 0 ? note_state(bucket, stage) : 0;
    while (rv == 0 && stage->at < stage->n && bucket->update->reads < GOSSIP_STEP_READS_MAX)
        rv = scan_item(bucket, stage, &stage->items[stage->at++]);
    return rv != 0 || stage->at < stage->n ? rv : end_scan(bucket, stage);
}
