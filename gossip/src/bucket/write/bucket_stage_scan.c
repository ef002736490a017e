/* SCANNING gives each content its supply, and drops those that need no upload. A content that another stage is
 * uploading is waited for, and then scanned again. After a failed upload, a last scan decides whether the voters
 * may take the rest.
 *
 * Invariant: data that this node brings has the supply UPLOADED only if this node has uploaded it, or if a voter
 * has confirmed locations that are verified or this node's own. Otherwise its supply is SENT. So the scan may
 * see any old state of the catalog. */
#include "bucket/write/bucket_stage_inside.h"

#include "bucket/write/bucket_early.h"
#include "replica/mutant.h"

/* What this node knows about a content. */
struct facts {
    bool is_own;       /* This node has written it, or copies it from another volume. */
    bool is_available; /* This node can upload it, or send it to the voters. */
    bool is_in_volume;
    bool is_lost;
    /* Of its locations: */
    bool is_covered, is_trusted, has_retired;
};

struct decision {
    enum item_need need;
    enum replica_supply supply; /* unless an upload follows */
};

void bucket_stage_scan_begin(struct gossip_bucket *bucket, struct stage *stage)
{
    bucket_stage_enter(stage, SCANNING);
    stage->at = stage->kept = 0;
    stage->new_bytes = 0;
    stage->has_doubtful = stage->has_deferred = stage->has_unconfirmed = false;
    stage->releases = stage->volume->stages->releases;
    bucket->update->again = true;
}

/* Facts */

static bool note_retired(void *context, const struct replica_location *location)
{
    struct facts *facts = context;
    facts->has_retired = facts->has_retired || location->is_retired;
    return !location->is_retired;
}

static int examine_locations(struct gossip_bucket *bucket, const struct replica_volume *replica,
                             const struct replica_content_id *content, struct facts *facts)
{
    const struct replica_map *map = replica_volume_map(replica);
    const uint64_t seq = replica_volume_state(replica)->applied_seq;
    size_t *reads = &bucket->update->reads;

    const int rv = replica_catalog_covers(map, seq, content, reads, note_retired, facts, &facts->is_covered);
    if (rv != 0 || !facts->is_covered)
        return rv;

    facts->is_trusted = REPLICA_MUTANT(BUCKET_TRUST_ANY_CLAIM);
    if (facts->is_trusted)
        return 0;
    return replica_catalog_covers(map, seq, content, reads, bucket_stage_plan_is_trusted, &bucket->self,
                                  &facts->is_trusted);
}

static bool brings_data(const struct facts *facts)
{
    return facts->is_own || !facts->is_in_volume;
}

static int gather_facts(struct gossip_bucket *bucket, const struct stage *stage,
                        const struct replica_content_id *content, struct facts *facts)
{
    const struct replica_volume *replica = bucket_replica(bucket, stage->volume);
    const bool is_copy = !replica_id_is_zero(&stage->origin);

    bucket->update->reads += 3;
    int rv = replica_map_refers(bucket->map, &stage->volume->id, content, &facts->is_in_volume);
    if (rv != 0)
        return rv;

    facts->is_own = is_copy || bucket_stage_written_find(stage->volume->stages, content) != NULL;
    facts->is_available =
        is_copy || replica_contents_state(bucket->contents, content) >= REPLICA_CONTENTS_FILLED;
    if (!facts->is_available && (brings_data(facts) || stage->status.has_insisted))
        facts->is_available = replica_contents_is_derived(bucket->contents, content);
    if (!facts->is_available)
        return 0;

    if (stage->has_losses && !REPLICA_MUTANT(BUCKET_LEAVE_LOST_TO_VOTERS)) {
        bucket->update->reads += 2;
        rv = replica_catalog_is_lost(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                     content, &facts->is_lost);
    }
    if (rv == 0 && (brings_data(facts) || stage->status.has_insisted))
        rv = examine_locations(bucket, replica, content, facts);
    return rv;
}

/* Decisions */

static struct decision keep(enum item_need need)
{
    return (struct decision){need, REPLICA_SUPPLY_SENT};
}

static struct decision drop(enum replica_supply supply)
{
    return (struct decision){NEED_NONE, supply};
}

static struct decision decide_covered(const struct item *item, const struct facts *facts)
{
    if (!brings_data(facts))
        return drop(REPLICA_SUPPLY_UNSAID);
    if (!facts->is_trusted)
        return keep(NEED_DOUBTFUL);
    if (item->check == CHECK_PASSED || item->is_deferred)
        return drop(REPLICA_SUPPLY_UPLOADED);

    /* The locations have arrived since the matching, and their objects may be old. The voters check them. */
    return drop(REPLICA_SUPPLY_SENT);
}

static struct decision decide_uncovered(const struct gossip_bucket *bucket, const struct stage *stage,
                                        const struct facts *facts)
{
    const bool is_copy = !replica_id_is_zero(&stage->origin);
    const bool has_source = !is_copy || bucket_stage_find_origin(bucket, stage) != NULL;

    if (stage->status.has_insisted)
        return keep(NEED_MISSING);
    if (has_source && (!facts->is_in_volume || facts->has_retired))
        return keep(NEED_MISSING);
    if (facts->is_in_volume)
        return keep(NEED_REWRITTEN);

    /* The voters fetch it from the nodes of the other volume. */
    return drop(REPLICA_SUPPLY_SENT);
}

static struct decision decide(const struct gossip_bucket *bucket, const struct stage *stage,
                              const struct item *item, const struct facts *facts)
{
    if (!facts->is_available)
        return drop(REPLICA_SUPPLY_NONE);
    if (facts->is_lost)
        return keep(NEED_DOUBTFUL);
    if (!brings_data(facts) && !stage->status.has_insisted)
        return drop(REPLICA_SUPPLY_UNSAID);
    if (item->check == CHECK_OPEN)
        return keep(NEED_DOUBTFUL);
    if (facts->is_covered)
        return decide_covered(item, facts);
    return decide_uncovered(bucket, stage, facts);
}

/* Voters that were full lately have probably evicted the base. */
static bool goes_as_difference(const struct gossip_bucket *bucket, const struct stage *stage,
                               const struct item *item, const struct written *written)
{
    return written != NULL && written->has_base && item->need == NEED_MISSING &&
           !stage->status.has_insisted && bucket->time.now_ms >= stage->volume->stages->full_until_ms &&
           !bucket_early_has(bucket, stage->volume, &item->content);
}

/* Scanning */

/* Whether this node has uploaded the content, and may not have applied its locations yet. */
static bool was_just_uploaded(const struct stage *stage, const struct written *written)
{
    return written != NULL && written->uploaded_in == stage->volume->stages->generation &&
           !stage->status.has_insisted && stage->status.code == 0;
}

static void keep_item(struct stage *stage, struct item *item)
{
    const struct stage *uploader = bucket_stage_upload_find_owner(stage->volume->stages, &item->content);

    if (stage->status.code == 0 && uploader != NULL) {
        item->is_deferred = true;
        stage->has_deferred = true;
    } else if (item->need != NEED_REWRITTEN && !item->is_difference) {
        stage->new_bytes += item->content.length;
        stage->has_doubtful |= item->need == NEED_DOUBTFUL;
        stage->has_unconfirmed |= item->check == CHECK_OPEN;
    }

    stage->items[stage->kept++] = *item;
}

static int scan_item(struct gossip_bucket *bucket, struct stage *stage, struct item *item)
{
    const struct bucket_stages *stages = stage->volume->stages;
    struct written *written = bucket_stage_written_find(stages, &item->content);
    struct facts facts = {.is_own = false};

    if (was_just_uploaded(stage, written)) {
        bucket->update->reads++;
        written->is_confirmed = true;
        stage->is_ahead = true;
        (void)replica_vector_join(&stage->status.deps, &stages->unapplied);
        return bucket_stage_set_supply(stage, &item->content,
                                       bucket_stage_upload_supply(written->inherits_claims));
    }

    /* Another stage may have uploaded it since the matching. */
    if (written != NULL && written->is_confirmed && replica_id_is_zero(&stage->origin))
        item->check = CHECK_PASSED;

    const int rv = gather_facts(bucket, stage, &item->content, &facts);
    if (rv != 0)
        return rv;

    const struct decision decision = decide(bucket, stage, item, &facts);
    if (written != NULL && decision.supply == REPLICA_SUPPLY_UPLOADED)
        written->is_confirmed = true;
    item->need = decision.need;
    if (item->need != NEED_NONE) {
        item->is_difference = goes_as_difference(bucket, stage, item, written);
        keep_item(stage, item);
    }
    return bucket_stage_set_supply(stage, &item->content, decision.supply);
}

static bool is_worth_uploading(const struct gossip_bucket *bucket, const struct stage *stage)
{
    if (stage->status.code != 0)
        return false;
    if (stage->new_bytes == 0)
        return false;

    /* Readers would find the doubtful locations first. A stage that has uploaded has a working bucket. */
    if (!stage_is_offer(stage) && (stage->has_doubtful || stage->is_ahead))
        return true;
    if (stage->status.has_insisted)
        return true;
    return stage->new_bytes >= bucket->options.direct_bytes &&
           bucket->time.now_ms >= stage->volume->stages->paused_until_ms;
}

static void end_scan(const struct gossip_bucket *bucket, struct stage *stage)
{
    stage->n = stage->kept;
    stage->at = 0;

    /* The voters may take what a failed upload has left, but would keep unconfirmed data only until they restart. */
    stage->status.is_fatal = stage->status.code != 0 && stage->has_unconfirmed;

    if (is_worth_uploading(bucket, stage))
        bucket_stage_enter(stage, PLANNING);
    else
        bucket_stage_enter(stage, stage->has_deferred ? WAITING : DONE);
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
    (void)replica_vector_join(&stage->status.deps, applied);
    stage->volume->stages->generation += replica_vector_covers(applied, &stage->volume->stages->unapplied);
    return rv;
}

int bucket_stage_scan_continue(struct gossip_bucket *bucket, struct stage *stage)
{
    int rv = stage->at == 0 ? note_state(bucket, stage) : 0;
    while (rv == 0 && stage->at < stage->n && bucket->update->reads < GOSSIP_STEP_READS_MAX)
        rv = scan_item(bucket, stage, &stage->items[stage->at++]);
    if (rv == 0 && stage->at == stage->n)
        end_scan(bucket, stage);
    return rv;
}
