/* The stages of a volume's commits and offers.
 *
 *   ADDING ─▶ [CATCHING_UP] ─▶ MATCHING ─▶ [CONFIRMING] ─▶ SCANNING ─▶ PLANNING ─▶ UPLOADING ─▶ DONE
 *                                                           ▲  │ └──────────────────────────────▶┘
 *                                                           │  ▼                       │
 *                                                          WAITING ◀───────────────────┘
 *
 * Matching finds the objects that already have newly written data, and a voter confirms them (bucket_confirm.h).
 * A scan drops the contents that need no upload. A content that another stage is uploading is waited for, and then scanned
 * again. After a failed upload, a last scan decides whether the voters may take the rest.
 *
 * Invariant: voters count the claims within a commit's deps. So when a stage is done, no content that this node has
 * written is covered within its deps only with the help of another node's claims. Voters also count the losses that the
 * first scan saw, so a lost content that this node has is treated as if another node had claimed it. An upload extends the deps beyond
 * what the scan has seen, so it includes every written content that is not covered, even if the volume references it. A stage
 * that leaves differences to the voters catches up instead, and scans them again. */
#include "bucket/write/bucket_stage.h"

#include "bucket/format/bucket_wire.h"
#include "bucket/write/bucket_confirm.h"
#include "bucket/write/bucket_early.h"
#include "replica/mutant.h"
#include "replica/table.h"
#include "retention/retention.h"

#include <stdlib.h>

/* After a failed upload, commits go to the voters without trying the bucket. The pause doubles with each failure. */
#define PAUSE_MS_MIN 10000
#define PAUSE_MS_MAX 120000
/* After the bucket has not answered a confirmation, commits rely on the catalog for this time. */
#define CONFIRM_PAUSE_MS 10000
/* The collector hears of uploads that have lasted for this fraction of grace_ms. */
#define KEEP_AFTER_SHARE   4
#define KEEP_SHARE         8     /* KEEP is repeated so many times in a grace period, … */
#define KEEP_MS_MAX        60000 /* … and before the first round of a voter that has restarted. */
#define INSIST_MS          10000
#define FULL_MS            3600000 /* after the voters were full, for which no file goes to them as differences */
#define CATCH_UPS_MAX      3       /* of a stage; it then uploads its differences too */
#define WRITTEN_MAX        (1 << 19) /* more than one commit has; the oldest are forgotten */
#define OFFERS_RUNNING_MAX 4         /* stages of offers; further offers collect in the next one */
#define OFFERED_MAX        (1 << 19) /* contents of that one; further ones wait for their commit */
#define OFFER_CHECK_MS     5000      /* between checks whether the put of a running offer was given up */
/* Offers collect until they have this size, however low direct_bytes is. Each stage begins a new object, and readers pay two
 * requests for each object with small files. */
#define OFFER_BYTES_MIN ((uint64_t)4 << 20)

enum stage_phase {
    ADDING,
    CATCHING_UP,
    MATCHING,
    CONFIRMING,
    SCANNING,
    PLANNING,
    FETCHING_IDS,
    UPLOADING,
    WAITING,
    DONE
};

struct item {
    struct replica_slot node; /* in `uploading`, if it has an owner */
    struct stage *owner;
    struct replica_content_id content, previous;
    bool is_claimed_by_others;
    bool
        is_rewritten; /* The volume has it outside the bucket, so it needs an upload only if the stage is ahead. */
    bool is_difference; /* It is left to the voters. */
    bool is_planned;    /* It is no longer this stage's concern once the upload has succeeded. */
};

struct stage {
    struct replica_link link;
    struct bucket_volume *volume;
    struct replica_id commit; /* zero: offers */
    struct replica_id origin;
    enum stage_phase phase;
    struct item *items; /* They do not move while any of them has an owner. */
    size_t n, capacity;
    size_t at, kept;    /* the next item; SCANNING: how many stay */
    uint64_t new_bytes; /* of the items that stay, or of the offers so far */
    bool has_claimed;   /* An item that stays is claimed by others. */
    bool has_rewritten; /* Such items do not count in new_bytes. */
    /* Its deps may have claims that this node has not applied, so it leaves nothing to the voters. */
    bool is_ahead;
    bool has_differences, has_unseen; /* of this scan; the latter: the deps go beyond what it has seen */
    unsigned catch_ups;
    bool has_scanned;
    bool has_losses;   /* The catalog has lost contents. */
    bool has_deferred; /* Another stage is uploading one of them. */
    uint64_t releases; /* of the volume, when the scan began */
    uint64_t check_at_ms;
    uint64_t began_ms; /* wall time of its first upload, or of that of its offers; 0: none */
    struct bucket_confirm confirm;
    struct stage_planner planner;
    uint32_t fetched_chunks;            /* The ids of the source's chunks below this one have been fetched. */
    size_t spans_before, reused_before; /* the plan's lengths before the planner's content */
    struct bucket_plan plan;
    struct bucket_stage_status status;
    char *reason;
};

struct written {
    struct replica_slot node; /* Its hash stands for the content. */
    struct written *newer;
    uint64_t uploaded_in; /* the generation in which this node has uploaded it; 0: none */
    bool has_base;
    bool is_scanned; /* since it was last written, so it needs no further confirmation */
};

struct bucket_stages {
    struct replica_list all;
    struct replica_table uploading; /* items */
    uint64_t releases;              /* how often items have left that table */
    struct replica_table written;
    struct written *oldest, *newest;
    /* The uploads of the current generation, whose locations this node may not have applied yet. */
    struct replica_vector unapplied;
    uint64_t generation;
    /* Wall time: when the oldest upload began whose offers no commit has taken; 0: none. */
    uint64_t offered_ms;
    uint64_t last_offered_ms; /* when the newest such upload began */
    uint64_t pause_ms, paused_until_ms, insist_until_ms, confirm_from_ms, keep_at_ms, full_until_ms;
};

static uint64_t hash_content(const struct replica_content_id *content)
{
    return replica_u64_decode(content->root);
}

static struct bucket_stages *open_stages(struct bucket_volume *volume)
{
    if (volume->stages == NULL)
        volume->stages = calloc(1, sizeof *volume->stages);
    if (volume->stages != NULL && volume->stages->generation == 0)
        volume->stages->generation = 1;
    return volume->stages;
}

/* Written contents */

static struct written *find_written(const struct bucket_stages *stages,
                                    const struct replica_content_id *content)
{
    return REPLICA_ITEM(replica_table_match(&stages->written, NULL, hash_content(content)), struct written,
                        node);
}

static void forget_oldest(struct bucket_stages *stages)
{
    struct written *oldest = stages->oldest;
    replica_table_remove(&stages->written, &oldest->node);
    stages->oldest = oldest->newer;
    free(oldest);
}

int bucket_stage_note_written(struct bucket_volume *volume, const struct replica_content_id *content)
{
    struct bucket_stages *stages = open_stages(volume);
    struct written *written = stages == NULL ? NULL : find_written(stages, content);
    if (written != NULL) {
        written->is_scanned = false;
        return 0;
    }
    written = stages == NULL ? NULL : calloc(1, sizeof *written);
    if (written == NULL || replica_table_add(&stages->written, &written->node, hash_content(content)) != 0) {
        free(written);
        return REPLICA_E_NOMEM;
    }
    *(stages->oldest == NULL ? &stages->oldest : &stages->newest->newer) = written;
    stages->newest = written;
    if (stages->written.n > WRITTEN_MAX)
        forget_oldest(stages);
    return 0;
}

int bucket_stage_note_base(struct bucket_volume *volume, const struct replica_content_id *content)
{
    const int rv = bucket_stage_note_written(volume, content);
    if (rv == 0)
        find_written(volume->stages, content)->has_base = true;
    return rv;
}

/* Contents that are being uploaded */

static struct stage *find_uploader(const struct bucket_stages *stages,
                                   const struct replica_content_id *content)
{
    REPLICA_TABLE_MATCHES (struct item, item, &stages->uploading, node, hash_content(content))
        if (replica_content_id_equal(&item->content, content))
            return item->owner;
    return NULL;
}

static void begin_matching(struct gossip_bucket *bucket, struct stage *stage)
{
    stage->phase = MATCHING;
    bucket->update->again = true;
}

static void begin_scan(struct gossip_bucket *bucket, struct stage *stage)
{
    stage->phase = SCANNING;
    stage->at = stage->kept = 0;
    stage->new_bytes = 0;
    stage->has_claimed = stage->has_rewritten = stage->has_deferred = stage->has_differences = false;
    stage->releases = stage->volume->stages->releases;
    bucket->update->again = true;
}

/* Drops the planned items if they are uploaded. */
static void release_items(struct gossip_bucket *bucket, struct stage *stage, bool is_uploaded)
{
    struct bucket_stages *stages = stage->volume->stages;
    const size_t uploading_n = stages->uploading.n;
    size_t kept = 0;
    for (size_t i = 0; i < stage->n; i++) {
        struct item *item = &stage->items[i];
        const bool stays = !is_uploaded || !item->is_planned;
        struct written *written = stays ? NULL : find_written(stages, &item->content);
        if (written != NULL)
            written->uploaded_in = stages->generation;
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

/* The list of stages */

static bool is_offer(const struct stage *stage)
{
    return replica_id_is_zero(&stage->commit);
}

/* A zero id finds the stage that collects offers. */
static struct stage *find_stage(const struct bucket_volume *volume, const struct replica_id *commit)
{
    if (volume->stages == NULL)
        return NULL;
    REPLICA_LIST_EACH (struct stage, stage, &volume->stages->all, link)
        if (replica_id_equal(&stage->commit, commit) && (!is_offer(stage) || stage->phase == ADDING))
            return stage;
    return NULL;
}

static struct stage *open_stage(struct bucket_volume *volume, const struct replica_id *commit)
{
    struct stage *stage = find_stage(volume, commit);
    if (stage != NULL || open_stages(volume) == NULL || (stage = calloc(1, sizeof *stage)) == NULL)
        return stage;
    stage->volume = volume;
    stage->commit = *commit;
    replica_list_append(&volume->stages->all, &stage->link);
    return stage;
}

static void remove_stage(struct gossip_bucket *bucket, struct stage *stage)
{
    replica_list_remove(&stage->volume->stages->all, &stage->link);
    if (stage->phase != DONE)
        release_items(bucket, stage, false);
    bucket_upload_cancel(bucket, stage->volume, stage);
    bucket_call_forget(bucket, stage);
    bucket_job_cancel(bucket, stage);
    replica_set_close(&stage->confirm.objects);
    bucket_upload_close_plan(&stage->plan);
    bucket_stage_plan_close(&stage->planner);
    free(stage->items);
    free(stage->reason);
    free(stage);
}

int bucket_stage_add(struct bucket_volume *volume, const struct replica_id *commit,
                     const struct replica_content_id *content, const struct replica_content_id *previous)
{
    struct stage *stage = open_stage(volume, commit);
    if (stage == NULL || replica_grow(&stage->items, stage->n, &stage->capacity, sizeof *stage->items) != 0)
        return REPLICA_E_NOMEM;
    stage->items[stage->n] = (struct item){.content = *content};
    if (previous != NULL)
        stage->items[stage->n].previous = *previous;
    stage->n++;
    stage->new_bytes += content->length;
    return 0;
}

void bucket_stage_end(struct gossip_bucket *bucket, struct bucket_volume *volume,
                      const struct replica_id *commit)
{
    struct stage *stage = find_stage(volume, commit);
    if (stage != NULL)
        remove_stage(bucket, stage);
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
    release_items(bucket, stage, answer->code == 0);
    if (answer->code != 0) {
        replica_vector_clear(&stage->status.deps);
        begin_scan(bucket, stage);
        return note_failure(bucket, stage, answer);
    }
    stages->pause_ms = stages->paused_until_ms = 0;
    memcpy(&registered, answer->data, sizeof registered);
    /* If a vector overflows, the voters fetch the data. */
    (void)replica_vector_join(&stages->unapplied, &registered);
    (void)replica_vector_join(&stage->status.deps, &registered);
    stage->is_ahead = true;
    stage->phase = stage->has_deferred ? WAITING : DONE;
    if (stage->phase == DONE && stage->has_differences && !is_offer(stage))
        begin_scan(bucket, stage);
    return 0;
}

static int on_caught_up(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    (void)answer;
    begin_matching(bucket, context);
    return 0;
}

/* Matching */

/* A rename or a copy within the volume brings no data that could be lost. */
static int match_item(struct gossip_bucket *bucket, struct stage *stage, const struct item *item)
{
    const struct written *written = find_written(stage->volume->stages, &item->content);
    bool is_known = written != NULL && written->is_scanned;
    const int rv =
        written != NULL ? 0 : replica_map_refers(bucket->map, &stage->volume->id, &item->content, &is_known);
    bucket->update->reads++;
    if (rv != 0 || (is_known && replica_id_is_zero(&stage->origin)))
        return rv;
    return bucket_confirm_ask_add(bucket, stage->volume, &stage->confirm, &item->content);
}

static int on_confirmed(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct stage *stage = context;
    if (answer->code != 0)
        stage->volume->stages->confirm_from_ms = bucket->time.now_ms + CONFIRM_PAUSE_MS;
    begin_scan(bucket, stage);
    return 0;
}

static int match(struct gossip_bucket *bucket, struct stage *stage)
{
    int rv = 0;
    while (rv == 0 && stage->at < stage->n && bucket->update->reads < GOSSIP_STEP_READS_MAX)
        rv = match_item(bucket, stage, &stage->items[stage->at++]);
    bucket->update->again = true;
    if (rv != 0 || stage->at < stage->n)
        return rv;
    if (stage->confirm.objects.n == 0 || bucket->time.now_ms < stage->volume->stages->confirm_from_ms) {
        begin_scan(bucket, stage);
        return 0;
    }
    stage->phase = CONFIRMING;
    return bucket_confirm_ask(bucket, stage->volume, &stage->confirm, on_confirmed, stage);
}

/* Planning */

static struct replica_volume *find_origin(const struct gossip_bucket *bucket, const struct stage *stage)
{
    const struct gossip_volume *entry = gossip_control_volume(bucket->control, &stage->origin);
    return entry == NULL || entry->bucket.address[0] == '\0'
               ? NULL
               : attached_volume_replica(bucket->table, &entry->id);
}

static int on_ids_fetched(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct stage *stage = context;
    if (answer->code != 0)
        stage->planner.source.length = 0;
    stage->phase = PLANNING;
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
        stage->phase = FETCHING_IDS;
        rv = bucket_call_peer(bucket, &request, on_ids_fetched, stage);
    }
    return rv != 0 ? rv : REPLICA_E_AGAIN;
}

static int begin_item(struct gossip_bucket *bucket, struct stage *stage, struct item *item)
{
    if (replica_table_add(&stage->volume->stages->uploading, &item->node, hash_content(&item->content)) != 0)
        return REPLICA_E_NOMEM;
    item->owner = stage;
    stage->spans_before = stage->plan.spans_n;
    stage->reused_before = stage->plan.reused_n;
    stage->fetched_chunks = 0;
    return bucket_stage_plan_begin(bucket, &stage->planner, stage->volume, find_origin(bucket, stage),
                                   &item->content, &item->previous);
}

static int plan_item(struct gossip_bucket *bucket, struct stage *stage, struct item *item)
{
    const struct stage *uploader = find_uploader(stage->volume->stages, &item->content);
    uint32_t chunk;
    int rv;
    if (item->is_difference)
        return 0;
    if (item->owner == NULL && uploader != NULL) {
        item->is_planned = uploader == stage;
        stage->has_deferred = stage->has_deferred || uploader != stage;
        return 0;
    }
    rv = item->owner == NULL ? begin_item(bucket, stage, item) : 0;
    if (rv == 0)
        rv = bucket_stage_plan_continue(bucket, &stage->planner, &stage->plan, &chunk);
    if (rv != 0)
        return rv == REPLICA_E_ABSENT ? fetch_ids(bucket, stage, chunk) : rv;
    item->is_planned = true;
    /* The base of this derived content is not in the bucket yet. The voters have it, and need only the changed chunks. */
    if (stage->planner.lacks_unchanged && !item->is_claimed_by_others && !item->is_rewritten &&
        !stage->status.has_insisted && replica_contents_is_derived(bucket->contents, &item->content)) {
        stage->plan.spans_n = stage->spans_before;
        stage->plan.reused_n = stage->reused_before;
    }
    return 0;
}

/* Scanning */

struct verdict {
    bool is_here, is_in_volume, is_covered, is_trusted, has_retired;
};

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

/* A content that the volume has already is in the bucket or on the voters. It needs an upload only if this node has written
 * it again, and would otherwise rely on another node's claim, on a retired object, or on voters that may have lost it. */
static int needs_upload(struct gossip_bucket *bucket, const struct stage *stage, struct item *item,
                        bool *ret_needs)
{
    const bool is_copy = !replica_id_is_zero(&stage->origin), insists = stage->status.has_insisted;
    const struct written *written = find_written(stage->volume->stages, &item->content);
    const bool is_own = is_copy || written != NULL;
    struct verdict verdict = {.is_here = false};
    int rv = replica_map_refers(bucket->map, &stage->volume->id, &item->content, &verdict.is_in_volume);
    bucket->update->reads += 2;
    *ret_needs = item->is_rewritten = false;
    if (rv == 0)
        rv = can_repair(bucket, stage, &item->content, is_own, ret_needs);
    item->is_claimed_by_others = *ret_needs;
    if (rv != 0 || *ret_needs || (verdict.is_in_volume && !is_own && !insists))
        return rv;
    if (!is_copy && replica_contents_state(bucket->contents, &item->content) < REPLICA_CONTENTS_FILLED &&
        !replica_contents_is_derived(bucket->contents, &item->content))
        return 0;
    rv = examine_catalog(bucket, stage, &item->content, &verdict);
    item->is_claimed_by_others =
        verdict.is_covered && !verdict.is_trusted && (is_own || !verdict.is_in_volume);
    *ret_needs = item->is_claimed_by_others ||
                 (!verdict.is_covered && (insists || !verdict.is_in_volume || verdict.has_retired) &&
                  (insists || !is_copy || find_origin(bucket, stage) != NULL));
    item->is_rewritten = !*ret_needs && !verdict.is_covered && verdict.is_in_volume;
    *ret_needs = *ret_needs || item->is_rewritten;
    return rv;
}

/* Voters that were full lately have probably evicted the base. */
static bool goes_as_difference(const struct gossip_bucket *bucket, const struct stage *stage,
                               const struct item *item, const struct written *written)
{
    return written != NULL && written->has_base && stage->catch_ups < CATCH_UPS_MAX &&
           !item->is_claimed_by_others && !item->is_rewritten && !stage->status.has_insisted &&
           bucket->time.now_ms >= stage->volume->stages->full_until_ms &&
           !bucket_early_has(bucket, stage->volume, &item->content);
}

static int scan_item(struct gossip_bucket *bucket, struct stage *stage, struct item *item)
{
    const struct bucket_stages *stages = stage->volume->stages;
    struct written *written = find_written(stages, &item->content);
    bool needs;
    int rv;
    bucket->update->reads++;
    if (written != NULL)
        written->is_scanned = true;
    if (written != NULL && written->uploaded_in == stages->generation && !stage->status.has_insisted &&
        stage->status.code == 0) {
        stage->is_ahead = stage->has_unseen = true;
        (void)replica_vector_join(&stage->status.deps, &stages->unapplied);
        return 0;
    }
    rv = needs_upload(bucket, stage, item, &needs);
    if (rv != 0 || !needs)
        return rv;
    item->is_difference = goes_as_difference(bucket, stage, item, written);
    if (stage->status.code == 0 && find_uploader(stage->volume->stages, &item->content) != NULL) {
        stage->has_deferred = true;
    } else if (item->is_rewritten) {
        stage->has_rewritten = true;
    } else if (item->is_difference) {
        stage->has_differences = true;
    } else {
        stage->new_bytes += item->content.length;
        stage->has_claimed = stage->has_claimed || item->is_claimed_by_others;
    }
    stage->items[stage->kept++] = *item;
    return 0;
}

static bool is_worth_uploading(const struct gossip_bucket *bucket, const struct stage *stage)
{
    if (stage->status.code != 0 || (stage->new_bytes == 0 && !(stage->has_rewritten && stage->is_ahead)))
        return false;
    return ((stage->has_claimed || stage->is_ahead) && !is_offer(stage)) || stage->status.has_insisted ||
           (stage->new_bytes >= bucket->options.direct_bytes &&
            bucket->time.now_ms >= stage->volume->stages->paused_until_ms);
}

static int scan_again(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    (void)answer;
    begin_scan(bucket, context);
    return 0;
}

static int end_scan(struct gossip_bucket *bucket, struct stage *stage)
{
    stage->n = stage->kept;
    stage->at = 0;
    stage->phase = is_worth_uploading(bucket, stage) ? PLANNING : stage->has_deferred ? WAITING : DONE;
    stage->status.is_fatal = stage->status.code != 0 && stage->has_claimed;
    if (stage->phase != DONE || !stage->has_differences || !stage->has_unseen || is_offer(stage))
        return 0;
    stage->phase = CATCHING_UP;
    stage->catch_ups++;
    return bucket_upload_run(bucket, stage->volume, &(struct bucket_plan){.catches_up = true}, scan_again,
                             stage);
}

static int end_planning(struct gossip_bucket *bucket, struct stage *stage)
{
    stage->phase = UPLOADING;
    stage->plan.origin = stage->origin;
    stage->plan.is_hasty = true;
    if (stage->began_ms == 0)
        stage->began_ms = bucket->time.wall_ms;
    if (is_offer(stage) && stage->volume->stages->offered_ms == 0)
        stage->volume->stages->offered_ms = stage->began_ms;
    if (is_offer(stage))
        stage->volume->stages->last_offered_ms = bucket->time.now_ms;
    const int rv = bucket_early_subtract(bucket, stage->volume, &stage->plan);
    return rv != 0 ? rv : bucket_upload_run(bucket, stage->volume, &stage->plan, on_uploaded, stage);
}

/* Continues SCANNING or PLANNING. */
static int work(struct gossip_bucket *bucket, struct stage *stage)
{
    const enum stage_phase phase = stage->phase;
    int rv = 0;
    if (phase == SCANNING && stage->at == 0) {
        const struct replica_volume *replica = bucket_replica(bucket, stage->volume);
        const struct replica_vector *applied = &replica_volume_state(replica)->applied;
        uint64_t lost_n = 0;
        rv = replica_catalog_count_lost(replica_volume_map(replica),
                                        replica_volume_state(replica)->applied_seq, &lost_n);
        stage->has_losses = lost_n > 0;
        if (!stage->has_scanned) /* Later scans do not see the contents that this one drops. */
            stage->status.seen_losses = (struct bucket_seen_losses){stage->has_losses, *applied};
        stage->has_scanned = true;
        stage->has_unseen = !replica_vector_covers(applied, &stage->status.deps);
        (void)replica_vector_join(&stage->status.deps, applied);
        stage->volume->stages->generation +=
            replica_vector_covers(applied, &stage->volume->stages->unapplied);
    }
    while (rv == 0 && stage->at < stage->n) {
        struct item *item = &stage->items[stage->at];
        rv = bucket->update->reads >= GOSSIP_STEP_READS_MAX ? REPLICA_E_AGAIN
             : phase == SCANNING                            ? scan_item(bucket, stage, item)
                                                            : plan_item(bucket, stage, item);
        stage->at += rv == 0;
    }
    if (rv == 0 && phase == SCANNING)
        rv = end_scan(bucket, stage);
    else if (rv == 0)
        rv = end_planning(bucket, stage);
    if (stage->phase == SCANNING || stage->phase == PLANNING)
        bucket->update->again = true;
    return rv == REPLICA_E_AGAIN ? 0 : rv;
}

/* Commits */

int bucket_stage_start(struct gossip_bucket *bucket, struct bucket_volume *volume,
                       const struct replica_id *commit, const struct replica_id *origin)
{
    struct stage *stage = find_stage(volume, commit);
    if (stage == NULL)
        return 0;
    bucket_stage_end(bucket, volume,
                     &(struct replica_id){{0}}); /* Most of the offers belong to this commit. */
    stage->began_ms = volume->stages->offered_ms;
    volume->stages->offered_ms = 0;
    if (!replica_id_equal(origin, &volume->id))
        stage->origin = *origin;
    stage->status.has_insisted = bucket->time.now_ms < volume->stages->insist_until_ms;
    if (!stage->status.has_insisted) {
        begin_matching(bucket, stage);
        return 0;
    }
    stage->phase = CATCHING_UP;
    return bucket_upload_run(bucket, volume, &(struct bucket_plan){.catches_up = true}, on_caught_up, stage);
}

bool bucket_stage_status(const struct bucket_volume *volume, const struct replica_id *commit,
                         struct bucket_stage_status *ret_status)
{
    const struct stage *stage = find_stage(volume, commit);
    if (stage == NULL)
        return false;
    *ret_status = stage->status;
    ret_status->is_done = stage->phase == DONE;
    ret_status->has_rest = stage->n > 0;
    ret_status->progress.is_moving = stage->phase != UPLOADING && stage->phase != CATCHING_UP &&
                                     !(stage->phase == CONFIRMING && stage->confirm.is_stalled);
    REPLICA_LIST_EACH (const struct stage, other, &volume->stages->all, link)
        if (other == stage || (stage->has_deferred && is_offer(other))) {
            const struct bucket_upload_progress progress = bucket_upload_progress(volume, other);
            ret_status->progress.bytes += progress.bytes;
            ret_status->progress.total += progress.total;
            ret_status->progress.is_moving = ret_status->progress.is_moving || progress.is_moving;
        }
    return true;
}

void bucket_stage_insist(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    if (open_stages(volume) == NULL) {
        bucket->update->failed = true;
        return;
    }
    volume->stages->insist_until_ms = bucket->time.now_ms + INSIST_MS;
    volume->stages->full_until_ms = bucket->time.now_ms + FULL_MS;
}

/* Offers */

static bool has_enough_offers(const struct gossip_bucket *bucket, const struct stage *stage)
{
    return stage->new_bytes >= bucket->options.direct_bytes &&
           (stage->new_bytes >= OFFER_BYTES_MIN || stage->new_bytes >= bucket->options.object_bytes);
}

int bucket_stage_offer(struct gossip_bucket *bucket, struct bucket_volume *volume,
                       const struct replica_content_id *contents, size_t n,
                       const struct replica_content_id *previous)
{
    const struct replica_id none = {{0}};
    const struct stage *stage = NULL;
    int rv = 0;
    for (size_t i = 0; i < n && rv == 0; i++) {
        rv = bucket_stage_note_written(volume, &contents[i]);
        if (rv == 0 && (stage == NULL || stage->n < OFFERED_MAX))
            rv = bucket_stage_add(volume, &none, &contents[i], previous);
        stage = find_stage(volume, &none);
    }
    if (stage != NULL && has_enough_offers(bucket, stage))
        bucket->update->again = true;
    return rv;
}

/* Returns 1 if a stage of offers is of no further use. It checks another of its contents each time. */
static int tend_offer(struct gossip_bucket *bucket, struct stage *stage, size_t running)
{
    const uint64_t now_ms = bucket->time.now_ms;
    bool is_referenced = true;
    int rv = 0;
    if (stage->phase == ADDING && running < OFFERS_RUNNING_MAX && has_enough_offers(bucket, stage)) {
        begin_matching(bucket, stage);
        stage->check_at_ms = now_ms + OFFER_CHECK_MS;
    }
    if (stage->phase == UPLOADING && now_ms >= stage->check_at_ms) {
        rv = retention_reasons_refer(bucket->retention, &stage->volume->id,
                                     &stage->items[stage->at++ % stage->n].content, &is_referenced);
        stage->check_at_ms = now_ms + OFFER_CHECK_MS;
    }
    if (stage->phase == UPLOADING)
        gossip_update_wake(bucket->update, stage->check_at_ms);
    return rv != 0 ? rv : !is_referenced || stage->phase == WAITING || stage->phase == DONE;
}

/* Asks the voters not to retire the objects that were issued since then. This only saves work. */
static int ask_to_keep(struct gossip_bucket *bucket, const struct bucket_volume *volume, uint64_t since_ms)
{
    const uint32_t period_ms = bucket->options.grace_ms / KEEP_SHARE + 1;
    const struct bucket_question question = {.volume = volume->id, .method = BUCKET_METHOD_KEEP};
    int rv = 0;
    if (bucket->time.now_ms >= volume->stages->keep_at_ms) {
        volume->stages->keep_at_ms =
            bucket->time.now_ms + (period_ms < KEEP_MS_MAX ? period_ms : KEEP_MS_MAX);
        rv = BUCKET_ASK_VOTERS(bucket, question, bucket_wire_number, &since_ms, NULL, NULL);
    }
    gossip_update_wake(bucket->update, volume->stages->keep_at_ms);
    return rv;
}

/* Keeps the collector away from objects that no commit references yet, however long a put or a commit takes. */
static int keep_objects(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    struct bucket_stages *stages = volume->stages;
    uint64_t since_ms;
    if (bucket->time.now_ms >= stages->last_offered_ms + bucket->options.grace_ms)
        stages->offered_ms = 0;
    since_ms = bucket_early_since_ms(volume);
    if (stages->offered_ms != 0 && (since_ms == 0 || stages->offered_ms < since_ms))
        since_ms = stages->offered_ms;
    REPLICA_LIST_EACH (const struct stage, stage, &stages->all, link)
        if (stage->began_ms != 0 && (since_ms == 0 || stage->began_ms < since_ms))
            since_ms = stage->began_ms;
    if (since_ms == 0 || bucket->time.wall_ms < since_ms + bucket->options.grace_ms / KEEP_AFTER_SHARE)
        return 0;
    return ask_to_keep(bucket, volume, since_ms);
}

static int tick(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    size_t offers = 0;
    if (volume->streams.n > 0 && open_stages(volume) == NULL)
        return REPLICA_E_NOMEM;
    if (volume->stages == NULL)
        return 0;
    REPLICA_LIST_EACH (struct stage, stage, &volume->stages->all, link) {
        int rv = 0;
        if (stage->phase == WAITING && stage->releases != volume->stages->releases && !is_offer(stage))
            begin_scan(bucket, stage);
        if (stage->phase == MATCHING)
            rv = match(bucket, stage);
        if (rv == 0 && (stage->phase == SCANNING || stage->phase == PLANNING))
            rv = work(bucket, stage);
        if (stage->phase == WAITING && stage->releases != volume->stages->releases)
            bucket->update->again = true;
        if (rv == 0 && is_offer(stage))
            rv = tend_offer(bucket, stage, offers);
        offers += rv == 0 && is_offer(stage);
        if (rv == 1)
            remove_stage(bucket, stage);
        else if (rv != 0)
            return rv;
    }
    return keep_objects(bucket, volume);
}

static void close_volume(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    struct bucket_stages *stages = volume->stages;
    if (stages == NULL)
        return;
    REPLICA_LIST_EACH (struct stage, stage, &stages->all, link)
        remove_stage(bucket, stage);
    while (stages->oldest != NULL)
        forget_oldest(stages);
    replica_table_close(&stages->uploading);
    replica_table_close(&stages->written);
    free(stages);
    volume->stages = NULL;
}

const struct bucket_part bucket_stage_part = {.tick = tick, .close = close_volume};
