/* Uploading the backlog. A *round* goes through the backlog once, in batches:
 *
 *   IDLE ─▸ [RELOADING] ─▸ [DELEGATING] ─▸ COLLECTING ─▸ PLANNING ─▸ UPLOADING ─▸ IDLE
 *                                              ▴                         │
 *                                              └─────────────────────────┘ the round has more contents
 *
 * A batch is sorted by path, so that the files of a directory share objects. If the backlog is larger than a batch, the
 * round first follows the map, which is in that order too. It always ends by following the backlog's own records.
 *
 * A content inherits from an earlier version, as on a writer. Of several versions of a growing file only the longest is uploaded.
 * The batch is then planned a second time, to give the others their locations within that one. */
#include "bucket/backlog/bucket_backlog.h"

#include "bucket/backlog/bucket_delegate.h"
#include "bucket/backlog/bucket_previous.h"
#include "bucket/owner/bucket_owner.h"
#include "bucket/write/bucket_append.h"
#include "bucket/write/bucket_stage.h"
#include "replica/append.h"
#include "replica/backlog.h"
#include "replica/merkle.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define STEP_READS   (GOSSIP_STEP_READS_MAX / 2)
#define BATCH_MAX    16384 /* contents; sorting them takes a few ms */
#define ORDER_MAX    256   /* bytes of a path that determine its place in a batch */
#define WALK_RECORDS 50
#define LONGEST_MAX  3 /* versions of a path with which a shorter one is compared */
/* The archiver lets small commits accumulate for this part of the interval between recovery points. */
#define DELAY_SHARE 5
/* Another voter uploads after that many intervals without progress, or after one if its store is full. It uploads only a few
 * objects, since the archiver may just be slow. */
#define STALL_INTERVALS 3
#define STALL_MS_MIN    2000
#define HELP_OBJECTS    16
#define BACKOFF_MS_MIN  500
#define BACKOFF_MS_MAX  30000
#define HELD_POLL_MS    10

struct item {
    struct replica_content_id content;
    char *order; /* owned: the parent, a NUL and the name */
    size_t order_size;
    const struct item *longer; /* a version that extends it; NULL: none is known */
};

struct drain {
    bucket_done_fn *done;
    void *context;
    struct replica_vector target;
    enum { DRAIN_WAITING, DRAIN_IN_ROUND, DRAIN_OVER } state;
};

struct round {
    enum {
        ROUND_IDLE,
        ROUND_RELOADING,
        ROUND_DELEGATING,
        ROUND_COLLECTING,
        ROUND_PLANNING,
        ROUND_UPLOADING
    } phase;
    enum { SOURCE_MAP, SOURCE_RECORDS, SOURCE_NONE } source;
    struct replica_buffer position; /* in the map */
    struct replica_backlog_cursor cursor;
    struct item *items;
    size_t items_n, items_capacity, planned_n;
    const struct item *longest[LONGEST_MAX]; /* of the path that is being planned */
    size_t longest_n;
    bool has_prefixes; /* The batch needs its second plan. */
    struct stage_planner planner;
    bool is_planner_busy;
    size_t spans_before; /* the plan's length before the planner's content */
    struct bucket_plan plan;
    uint64_t budget; /* bytes that may still be planned */
    bool is_archiver, has_uploaded;
    char damaged[ORDER_MAX]; /* a current file whose data is neither here nor in the bucket */
};

struct bucket_archiver {
    struct bucket_volume *volume;
    struct round round;
    struct drain *drains; /* one for each caller within this module */
    size_t drains_n, drains_capacity;
    uint64_t survey;           /* the number of the latest one when the last round ended */
    uint64_t due_ms, ended_ms; /* of the next round, and of the last one */
    uint32_t backoff_ms;
    bool is_substitute; /* Delegating has failed, and this voter has been a working archiver since. */
    int code;
    char reason[BUCKET_REASON_MAX];
};

static struct bucket_archiver *open_archiver(struct bucket_volume *volume)
{
    if (volume->archiver == NULL && (volume->archiver = calloc(1, sizeof *volume->archiver)) != NULL)
        volume->archiver->volume = volume;
    return volume->archiver;
}

static void clear_batch(struct round *round)
{
    while (round->items_n > 0)
        free(round->items[--round->items_n].order);
    round->planner.is_prefix = false;
    round->planned_n = 0;
    bucket_upload_close_plan(&round->plan);
}

static void close_round(struct gossip_bucket *bucket, struct bucket_archiver *archiver)
{
    struct round *round = &archiver->round;
    if (round->phase == ROUND_UPLOADING)
        bucket_upload_cancel(bucket, archiver->volume, archiver);
    if (round->phase == ROUND_RELOADING)
        bucket_call_forget(bucket, archiver);
    if (round->phase == ROUND_DELEGATING)
        bucket_job_cancel(bucket, archiver);
    clear_batch(round);
    bucket_stage_plan_close(&round->planner);
    free(round->items);
    replica_buffer_close(&round->position);
    *round = (struct round){.phase = ROUND_IDLE};
}

static void end_round(struct gossip_bucket *bucket, struct bucket_archiver *archiver, int code,
                      const char *reason)
{
    const uint32_t doubled = archiver->backoff_ms == 0 ? BACKOFF_MS_MIN : 2 * archiver->backoff_ms;
    archiver->code = code;
    snprintf(archiver->reason, sizeof archiver->reason, "%s", reason);
    archiver->backoff_ms = code == 0 ? 0 : doubled < BACKOFF_MS_MAX ? doubled : BACKOFF_MS_MAX;
    archiver->survey = code == 0 ? bucket_backlog_survey(bucket, archiver->volume).number : 0;
    archiver->due_ms = 0;
    archiver->ended_ms = bucket->time.now_ms;
    if (archiver->round.has_uploaded)
        bucket_backlog_note_changed(archiver->volume);
    for (size_t i = 0; i < archiver->drains_n; i++)
        if (archiver->drains[i].state == DRAIN_IN_ROUND)
            archiver->drains[i].state = DRAIN_OVER;
    close_round(bucket, archiver);
    bucket->update->again = true;
}

static void end_batch(struct gossip_bucket *bucket, struct bucket_archiver *archiver)
{
    struct round *round = &archiver->round;
    char reason[ORDER_MAX + 200];
    bucket->update->again = true;
    if (round->has_prefixes) {
        round->has_prefixes = false;
        round->planner.is_prefix = true;
        round->planned_n = 0;
        round->phase = ROUND_PLANNING;
        return;
    }
    clear_batch(round);
    round->phase = ROUND_COLLECTING;
    if (round->source != SOURCE_NONE && round->budget > 0)
        return;
    if (round->damaged[0] == '\0') {
        end_round(bucket, archiver, 0, "");
        return;
    }
    archiver->volume->needs_repair = true;
    snprintf(reason, sizeof reason,
             "/%s cannot be uploaded, because its data is damaged on the storage node; bring all storage "
             "nodes online so that it is repaired or given up, or write the file again or remove it",
             round->damaged);
    end_round(bucket, archiver, REPLICA_E_ABSENT, reason);
}

/* Collecting */

struct collecting {
    struct gossip_bucket *bucket;
    struct round *round;
    const struct replica_volume *replica;
};

static int add_item(const struct collecting *collecting, const struct replica_content_id *content)
{
    struct round *round = collecting->round;
    char path[1 + REPLICA_PATH_MAX + 1] = "/", *order, *slash;
    size_t n;
    const int rv = replica_map_reference_any_name(replica_volume_map(collecting->replica), content, path + 1);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND) /* A file with several names has no path of its own. */
        return rv;
    n = strlen(path) < ORDER_MAX ? strlen(path) : ORDER_MAX;
    slash = strrchr(path, '/');
    *slash = '\0';
    order = malloc(n);
    if (order == NULL ||
        replica_grow(&round->items, round->items_n, &round->items_capacity, sizeof *round->items) != 0) {
        free(order);
        return REPLICA_E_NOMEM;
    }
    round->items[round->items_n++] = (struct item){*content, memcpy(order, path, n), n, NULL};
    return 0;
}

static int remember_damaged(void *context, struct replica_path path)
{
    struct round *round = context;
    snprintf(round->damaged, sizeof round->damaged, "%.*s", (int)path.size, path.text);
    return 1;
}

static int note_absent(const struct collecting *collecting, const struct replica_content_id *content)
{
    const int rv =
        bucket_backlog_each_awaited(collecting->replica, content, &collecting->bucket->update->reads,
                                    remember_damaged, collecting->round);
    return rv < 0 ? rv : 0;
}

/* The data of a proposal waits until its commit is applied, because the commit may be given up. */
static int collect_content(const struct collecting *collecting, const struct replica_content_id *content)
{
    const struct gossip_bucket *bucket = collecting->bucket;
    bool is_in_version;
    const int rv = replica_map_refers(bucket->map, &replica_volume_state(collecting->replica)->id, content,
                                      &is_in_version);
    collecting->bucket->update->reads += 4;
    if (rv != 0 || !is_in_version)
        return rv;
    return replica_contents_state(bucket->contents, content) >= REPLICA_CONTENTS_FILLED
               ? add_item(collecting, content)
               : note_absent(collecting, content);
}

static int collect_if_recorded(void *context, const struct replica_content_id *content)
{
    const struct collecting *collecting = context;
    bool is_recorded;
    const int rv = replica_backlog_has(collecting->replica, content, &is_recorded);
    collecting->bucket->update->reads += 2;
    return rv != 0 || !is_recorded ? rv : collect_content(collecting, content);
}

static int compare_paths(const struct item *one, const struct item *two)
{
    return replica_bytes_compare(one->order, one->order_size, two->order, two->order_size);
}

static int compare_items(const void *a, const void *b)
{
    const struct item *one = a, *two = b;
    int order = compare_paths(one, two);
    if (order == 0) /* The longest version comes first. */
        order = (one->content.length < two->content.length) - (one->content.length > two->content.length);
    return order != 0 ? order : replica_content_id_compare(&one->content, &two->content);
}

static int collect_some(struct gossip_bucket *bucket, struct bucket_archiver *archiver)
{
    struct round *round = &archiver->round;
    struct collecting collecting = {bucket, round, bucket_replica(bucket, archiver->volume)};
    bool is_complete = false; /* The two sources would repeat each other within one batch. */
    int rv;
    if (round->source == SOURCE_MAP) {
        rv = replica_backlog_walk_kept(collecting.replica, &round->position, WALK_RECORDS,
                                       &bucket->update->reads, collect_if_recorded, &collecting);
        is_complete = rv == 0;
    } else {
        struct replica_content_id content;
        rv = replica_backlog_next(collecting.replica, &round->cursor, &content);
        is_complete = rv == REPLICA_E_NOTFOUND;
        if (rv == 0)
            rv = collect_content(&collecting, &content);
    }
    if (rv != 0 && rv != REPLICA_E_AGAIN && !is_complete)
        return rv;
    if (is_complete)
        round->source = round->source == SOURCE_MAP ? SOURCE_RECORDS : SOURCE_NONE;
    if (!is_complete && round->items_n < BATCH_MAX)
        return 0;
    if (round->items_n > 0)
        qsort(round->items, round->items_n, sizeof *round->items, compare_items);
    round->phase = ROUND_PLANNING;
    return 0;
}

/* Planning and uploading */

/* Shortens the spans of the planner's content to what the budget allows. */
static void spend_budget(struct round *round)
{
    size_t i = round->spans_before;
    for (; i < round->plan.spans_n && round->budget > 0; i++) {
        struct bucket_span *span = &round->plan.spans[i];
        const uint64_t slots_max = round->budget / REPLICA_CHUNK_SIZE + 1;
        span->count = span->count < slots_max ? span->count : (uint32_t)slots_max;
        const uint64_t bytes = bucket_upload_pack_bytes(span);
        round->budget = bytes < round->budget ? round->budget - bytes : 0;
    }
    round->plan.spans_n = i;
}

static int on_uploaded(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_archiver *archiver = context;
    archiver->round.phase = ROUND_COLLECTING;
    if (answer->code != 0) {
        end_round(bucket, archiver, answer->code, answer->reason);
        return 0;
    }
    archiver->code = 0;
    archiver->round.has_uploaded = true;
    end_batch(bucket, archiver);
    return 0;
}

/* Whether the item has to wait for a longer version of the same file. A rotated log has several of those. */
static bool defer_if_prefix(struct gossip_bucket *bucket, struct round *round, struct item *item)
{
    for (size_t i = 0; i < round->longest_n && item->longer == NULL; i++)
        if (replica_append_extends(bucket->contents, &round->longest[i]->content, &item->content,
                                   &bucket->update->reads))
            item->longer = round->longest[i];
    if (item->longer == NULL) {
        round->longest_n += round->longest_n < LONGEST_MAX;
        round->longest[round->longest_n - 1] = item;
    }
    round->has_prefixes |= item->longer != NULL;
    return item->longer != NULL;
}

static int begin_item(struct gossip_bucket *bucket, struct bucket_archiver *archiver)
{
    struct round *round = &archiver->round;
    struct item *item = &round->items[round->planned_n++];
    struct replica_content_id source;
    int rv = 0;
    if (item == round->items || compare_paths(item - 1, item) != 0)
        round->longest_n = 0;
    else if (replica_content_id_equal(&item[-1].content, &item->content))
        return 0;
    if (round->planner.is_prefix
            ? item->longer == NULL
            : bucket_append_is_enabled(bucket, archiver->volume) && defer_if_prefix(bucket, round, item))
        return 0;
    if (item->longer != NULL)
        source = item->longer->content;
    else
        rv = bucket_previous_find(bucket_replica(bucket, archiver->volume), &item->content,
                                  &bucket->update->reads, &source);
    round->is_planner_busy = true;
    round->spans_before = round->plan.spans_n;
    return rv != 0 ? rv
                   : bucket_stage_plan_begin(bucket, &round->planner, archiver->volume, NULL, &item->content,
                                             &source);
}

/* A source whose ids have been evicted is given up. */
static int continue_item(struct gossip_bucket *bucket, struct round *round)
{
    uint32_t chunk;
    const int rv = bucket_stage_plan_continue(bucket, &round->planner, &round->plan, &chunk);
    round->is_planner_busy = rv != 0;
    if (rv == 0)
        spend_budget(round);
    if (rv == REPLICA_E_ABSENT)
        round->planner.source.length = 0;
    return rv == REPLICA_E_ABSENT || rv == REPLICA_E_AGAIN ? 0 : rv;
}

static int plan_some(struct gossip_bucket *bucket, struct bucket_archiver *archiver)
{
    struct round *round = &archiver->round;
    if (round->is_planner_busy)
        return continue_item(bucket, round);
    if (round->planned_n < round->items_n && round->budget > 0)
        return begin_item(bucket, archiver);
    if (round->plan.spans_n == 0 && round->plan.reused_n == 0) {
        end_batch(bucket, archiver);
        return 0;
    }
    round->phase = ROUND_UPLOADING;
    return bucket_upload_run(bucket, archiver->volume, &round->plan, on_uploaded, archiver);
}

/* When a round begins */

/* Whether any drain takes part in the round that begins now. The backlog has a commit's contents once the voter holds it. */
static bool admit_drains(struct gossip_bucket *bucket, struct bucket_archiver *archiver)
{
    const struct replica_vector *held = &replica_volume_state(bucket_replica(bucket, archiver->volume))->held;
    bool any = false;
    for (size_t i = 0; i < archiver->drains_n; i++) {
        struct drain *drain = &archiver->drains[i];
        if (drain->state == DRAIN_WAITING && replica_vector_covers(held, &drain->target))
            drain->state = DRAIN_IN_ROUND;
        any = any || drain->state == DRAIN_IN_ROUND;
    }
    return any;
}

static uint64_t next_round_ms(const struct gossip_bucket *bucket, struct bucket_archiver *archiver,
                              const struct bucket_backlog_survey *survey)
{
    const uint64_t now_ms = bucket->time.now_ms, interval_ms = bucket->options.archive_ms,
                   retry_ms = archiver->ended_ms + archiver->backoff_ms;
    uint64_t at_ms;
    if (!bucket_is_archiver(bucket, archiver->volume)) {
        const uint64_t stall_ms = survey->is_hurried ? interval_ms : STALL_INTERVALS * interval_ms;
        at_ms = survey->progress_ms + (stall_ms > STALL_MS_MIN ? stall_ms : STALL_MS_MIN);
    } else if (survey->is_hurried || survey->stored_bytes >= bucket->options.object_bytes) {
        at_ms = now_ms;
    } else {
        if (archiver->due_ms == 0)
            archiver->due_ms = now_ms + interval_ms / DELAY_SHARE;
        at_ms = archiver->due_ms;
    }
    return at_ms > retry_ms ? at_ms : retry_ms;
}

static int on_delegated(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_archiver *archiver = context;
    archiver->round.phase = ROUND_COLLECTING;
    archiver->is_substitute = answer->code == REPLICA_E_REFUSED;
    bucket->update->again = true;
    if (answer->code != 0 && !archiver->is_substitute)
        end_round(bucket, archiver, answer->code, answer->reason);
    return 0;
}

static int delegate_round(struct gossip_bucket *bucket, struct bucket_archiver *archiver)
{
    const struct replica_id voter = bucket_delegate_target(bucket, bucket_entry(bucket, archiver->volume));
    if (replica_id_is_zero(&voter) || archiver->is_substitute)
        return 0;
    archiver->round.phase = ROUND_DELEGATING;
    return bucket_delegate(bucket, archiver->volume, &voter, on_delegated, archiver);
}

/* If this node has lost its seat, the reload has updated the registry, and find_obstacle ends the round. */
static int on_reloaded(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_archiver *archiver = context;

    assert(archiver->round.phase == ROUND_RELOADING);
    archiver->round.phase = ROUND_COLLECTING;
    bucket->update->again = true;

    if (answer->code != 0) {
        end_round(bucket, archiver, answer->code, answer->reason);
        return 0;
    }
    if (bucket_backlog_survey(bucket, archiver->volume).stored_bytes == 0)
        return 0;
    return delegate_round(bucket, archiver);
}

/* This reads the records, as a round does, because the survey may be out of date. An error counts as not
 * empty, so that it cannot skip the reload. */
static bool is_backlog_empty(struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    struct replica_backlog_cursor cursor = {0};
    struct replica_content_id content;

    bucket->update->reads++;
    return replica_backlog_next(bucket_replica(bucket, volume), &cursor, &content) == REPLICA_E_NOTFOUND;
}

static int begin_round_if_due(struct gossip_bucket *bucket, struct bucket_archiver *archiver,
                              const struct bucket_backlog_survey *survey)
{
    const bool is_archiver = bucket_is_archiver(bucket, archiver->volume),
               is_asked = admit_drains(bucket, archiver);
    archiver->is_substitute = archiver->is_substitute && is_archiver && archiver->code == 0;
    if (!is_asked && survey->contents == 0) {
        archiver->due_ms = archiver->backoff_ms = 0;
        archiver->code = 0;
    }
    if (!is_asked && (survey->stored_bytes == 0 || survey->number == archiver->survey))
        return 0;
    if (!is_asked && bucket->time.now_ms < next_round_ms(bucket, archiver, survey)) {
        gossip_update_wake(bucket->update, next_round_ms(bucket, archiver, survey));
        return 0;
    }
    archiver->round = (struct round){
        .phase = ROUND_COLLECTING,
        .source = survey->contents > BATCH_MAX ? SOURCE_MAP : SOURCE_RECORDS,
        .planner.ignores_claims = true,
        .budget = is_archiver || is_asked ? UINT64_MAX : HELP_OBJECTS * bucket->options.object_bytes,
        .is_archiver = is_archiver && !is_asked};
    if (is_backlog_empty(bucket, archiver->volume))
        return 0;

    archiver->round.phase = ROUND_RELOADING;
    return bucket_call_reload(bucket, &archiver->volume->id, on_reloaded, archiver);
}

/* Steps */

/* A callback may add and cancel drains. */
static int answer_drains(struct gossip_bucket *bucket, struct bucket_archiver *archiver, bool all,
                         const struct bucket_answer *answer)
{
    for (size_t i = 0; i < archiver->drains_n; i++) {
        const struct drain drain = archiver->drains[i];
        if (!all && drain.state != DRAIN_OVER)
            continue;
        archiver->drains[i] = archiver->drains[--archiver->drains_n];
        bucket->update->again = true;
        return drain.done(bucket, drain.context, answer);
    }
    return 0;
}

static bool has_ended_drain(const struct bucket_archiver *archiver)
{
    for (size_t i = 0; i < archiver->drains_n; i++)
        if (archiver->drains[i].state == DRAIN_OVER)
            return true;
    return false;
}

static struct bucket_answer find_obstacle(const struct gossip_bucket *bucket,
                                          const struct bucket_volume *volume)
{
    const struct gossip_volume *entry = bucket_entry(bucket, volume);
    if (entry->deleted)
        return (struct bucket_answer){.code = REPLICA_E_DELETED, .reason = "the volume has been deleted"};
    if (bucket_owner_is_fenced(bucket, volume))
        return (struct bucket_answer){.code = REPLICA_E_READONLY,
                                      .reason = "another volume has taken over the prefix in the bucket"};
    if (!gossip_configuration_has_seat(&entry->configuration, &bucket->self))
        return (struct bucket_answer){.code = REPLICA_E_STALE,
                                      .reason = "the node no longer stores the volume; try again"};
    return (struct bucket_answer){.code = 0};
}

static int continue_round(struct gossip_bucket *bucket, struct bucket_archiver *archiver)
{
    const struct round *round = &archiver->round;
    int rv = 0;
    while (rv == 0 && (round->phase == ROUND_COLLECTING || round->phase == ROUND_PLANNING)) {
        if (bucket->update->reads >= STEP_READS) {
            bucket->update->again = true;
            break;
        }
        rv = round->phase == ROUND_COLLECTING ? collect_some(bucket, archiver) : plan_some(bucket, archiver);
    }
    return rv;
}

static int tick_archiver(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    const struct bucket_backlog_survey survey = bucket_backlog_survey(bucket, volume);
    struct bucket_archiver *archiver = survey.stored_bytes > 0 ? open_archiver(volume) : volume->archiver;
    struct bucket_answer obstacle;
    if (archiver == NULL)
        return survey.stored_bytes > 0 ? REPLICA_E_NOMEM : 0;
    if (has_ended_drain(archiver))
        return answer_drains(bucket, archiver, false,
                             &(struct bucket_answer){.code = archiver->code, .reason = archiver->reason});
    obstacle = find_obstacle(bucket, volume);
    if (obstacle.code != 0 || survey.number == 0 ||
        (archiver->round.is_archiver && !bucket_is_archiver(bucket, volume))) {
        close_round(bucket, archiver);
        archiver->survey = 0;
    }
    if (obstacle.code != 0)
        return answer_drains(bucket, archiver, true, &obstacle);
    if (archiver->round.phase == ROUND_IDLE && survey.number > 0 &&
        begin_round_if_due(bucket, archiver, &survey) != 0)
        return REPLICA_E_NOMEM;
    if (archiver->round.phase == ROUND_IDLE && archiver->drains_n > 0)
        gossip_update_wake(bucket->update, bucket->time.now_ms + HELD_POLL_MS);
    return continue_round(bucket, archiver);
}

static void close_archiver(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    if (volume->archiver == NULL)
        return;
    close_round(bucket, volume->archiver);
    free(volume->archiver->drains);
    free(volume->archiver);
    volume->archiver = NULL;
}

const struct bucket_part bucket_backlog_drain_part = {.tick = tick_archiver, .close = close_archiver};

int bucket_backlog_drain(struct gossip_bucket *bucket, struct bucket_volume *volume, bucket_done_fn *done,
                         void *context)
{
    struct bucket_archiver *archiver = open_archiver(volume);
    if (archiver == NULL || replica_grow(&archiver->drains, archiver->drains_n, &archiver->drains_capacity,
                                         sizeof(struct drain)) != 0)
        return REPLICA_E_NOMEM;
    archiver->drains[archiver->drains_n++] =
        (struct drain){.done = done,
                       .context = context,
                       .target = replica_volume_state(bucket_replica(bucket, volume))->applied};
    bucket->update->again = true;
    return 0;
}

void bucket_backlog_cancel(struct bucket_volume *volume, const void *context)
{
    struct bucket_archiver *archiver = volume->archiver;
    for (size_t i = archiver == NULL ? 0 : archiver->drains_n; i > 0; i--)
        if (archiver->drains[i - 1].context == context)
            archiver->drains[i - 1] = archiver->drains[--archiver->drains_n];
}

void bucket_backlog_drain_error(const struct bucket_volume *volume, struct bucket_backlog_status *status)
{
    if (volume->archiver == NULL || volume->archiver->code == 0)
        return;
    status->code = volume->archiver->code;
    status->reason = volume->archiver->reason;
}
