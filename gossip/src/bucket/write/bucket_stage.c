/* The stages of a volume's commits and offers, and their phases. NEXT_PHASES has all transitions.
 *
 *   ADDING ─▶ [CATCHING_UP] ─▶ MATCHING ─▶ [CONFIRMING] ─▶ SCANNING ─▶ PLANNING ─▶ UPLOADING ─▶ DONE
 *
 * A scan may find that nothing is left to upload. A stage scans again after WAITING for another one, and after
 * an upload that has failed. PLANNING pauses in FETCHING_IDS. */
#include "bucket/write/bucket_stage_inside.h"

#include "volume/replication/attached_volume.h"

#include <assert.h>
#include <stdlib.h>

#define INSIST_MS         10000
#define FULL_MS           3600000 /* after the voters were full, for which no file goes to them as differences */
#define ITEMS_CHECKED_MAX 256 /* A check of larger stages after each step would take longer than the steps. */

static const unsigned NEXT_PHASES[DONE + 1] = {
    [ADDING] = 1u << CATCHING_UP | 1u << MATCHING,
    [CATCHING_UP] = 1u << MATCHING,
    [MATCHING] = 1u << CONFIRMING | 1u << SCANNING,
    [CONFIRMING] = 1u << SCANNING,
    [SCANNING] = 1u << PLANNING | 1u << WAITING | 1u << DONE,
    [PLANNING] = 1u << FETCHING_IDS | 1u << UPLOADING,
    [FETCHING_IDS] = 1u << PLANNING,
    [UPLOADING] = 1u << SCANNING | 1u << WAITING | 1u << DONE,
    [WAITING] = 1u << SCANNING,
};

void bucket_stage_enter(struct stage *stage, enum stage_phase next)
{
    assert((NEXT_PHASES[stage->phase] >> next & 1) != 0);
    stage->phase = next;
}

/* The list of stages */

struct bucket_stages *bucket_stage_open_all(struct bucket_volume *volume)
{
    if (volume->stages == NULL)
        volume->stages = calloc(1, sizeof *volume->stages);
    if (volume->stages != NULL && volume->stages->generation == 0)
        volume->stages->generation = 1;
    return volume->stages;
}

struct stage *bucket_stage_find(const struct bucket_volume *volume, const struct replica_id *commit)
{
    if (volume->stages == NULL)
        return NULL;
    REPLICA_LIST_EACH (struct stage, stage, &volume->stages->all, link)
        if (replica_id_equal(&stage->commit, commit) && (!stage_is_offer(stage) || stage->phase == ADDING))
            return stage;
    return NULL;
}

struct replica_volume *bucket_stage_find_origin(const struct gossip_bucket *bucket, const struct stage *stage)
{
    const struct gossip_volume *entry = gossip_control_volume(bucket->control, &stage->origin);
    return entry == NULL || entry->bucket.address[0] == '\0'
               ? NULL
               : attached_volume_replica(bucket->table, &entry->id);
}

static struct stage *open_stage(struct bucket_volume *volume, const struct replica_id *commit)
{
    struct stage *stage = bucket_stage_find(volume, commit);
    if (stage != NULL || bucket_stage_open_all(volume) == NULL || (stage = calloc(1, sizeof *stage)) == NULL)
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
        bucket_stage_upload_release(bucket, stage, false);
    bucket_upload_cancel(bucket, stage->volume, stage);
    bucket_call_forget(bucket, stage);
    bucket_job_cancel(bucket, stage);
    replica_set_close(&stage->confirm.objects);
    replica_set_close(&stage->supplies);
    bucket_upload_close_plan(&stage->plan);
    bucket_stage_plan_close(&stage->planner);
    free(stage->items);
    free(stage->reason);
    free(stage);
}

/* Commits */

int bucket_stage_add(struct bucket_volume *volume, const struct replica_id *commit,
                     const struct replica_content_id *content, const struct replica_content_id *previous)
{
    struct stage *stage = open_stage(volume, commit);
    if (stage == NULL || replica_grow(&stage->items, stage->n, &stage->capacity, sizeof *stage->items) != 0)
        return REPLICA_E_NOMEM;
    assert(stage->phase == ADDING);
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
    struct stage *stage = bucket_stage_find(volume, commit);
    if (stage != NULL)
        remove_stage(bucket, stage);
}

static int on_caught_up(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    (void)answer;
    bucket_stage_match_begin(bucket, context);
    return 0;
}

int bucket_stage_start(struct gossip_bucket *bucket, struct bucket_volume *volume,
                       const struct replica_id *commit, const struct replica_id *origin)
{
    struct stage *stage = bucket_stage_find(volume, commit);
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
        bucket_stage_match_begin(bucket, stage);
        return 0;
    }
    bucket_stage_enter(stage, CATCHING_UP);
    return bucket_upload_run(bucket, volume, &(struct bucket_plan){.catches_up = true}, on_caught_up, stage);
}

bool bucket_stage_status(const struct bucket_volume *volume, const struct replica_id *commit,
                         struct bucket_stage_status *ret_status)
{
    const struct stage *stage = bucket_stage_find(volume, commit);
    if (stage == NULL)
        return false;
    *ret_status = stage->status;
    ret_status->is_done = stage->phase == DONE;
    ret_status->has_rest = stage->n > 0;
    ret_status->progress.is_moving = stage->phase != UPLOADING && stage->phase != CATCHING_UP &&
                                     !(stage->phase == CONFIRMING && stage->confirm.is_stalled);
    REPLICA_LIST_EACH (const struct stage, other, &volume->stages->all, link)
        if (other == stage || (stage->has_deferred && stage_is_offer(other))) {
            const struct bucket_upload_progress progress = bucket_upload_progress(volume, other);
            ret_status->progress.bytes += progress.bytes;
            ret_status->progress.total += progress.total;
            ret_status->progress.is_moving = ret_status->progress.is_moving || progress.is_moving;
        }
    return true;
}

int bucket_stage_set_supply(struct stage *stage, const struct replica_content_id *content,
                            enum replica_supply supply)
{
    if (stage_is_offer(stage))
        return 0;

    struct replica_closure_item *item =
        REPLICA_SET_ADD(&stage->supplies, struct replica_closure_item, content);
    if (item == NULL)
        return REPLICA_E_NOMEM;
    item->supply = supply;

    struct written *written = bucket_stage_written_find(stage->volume->stages, content);
    if (written != NULL && supply == REPLICA_SUPPLY_SENT && replica_id_is_zero(&written->sent_by))
        written->sent_by = stage->commit;
    return 0;
}

enum replica_supply bucket_stage_supply(const struct bucket_volume *volume, const struct replica_id *commit,
                                        const struct replica_content_id *content)
{
    const struct stage *stage = bucket_stage_find(volume, commit);
    assert(stage != NULL);
    assert(stage->phase == DONE);

    const struct replica_closure_item *item = replica_set_find(&stage->supplies, content);
    assert(item != NULL);
    return item->supply;
}

void bucket_stage_insist(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    if (bucket_stage_open_all(volume) == NULL) {
        bucket->update->failed = true;
        return;
    }
    volume->stages->insist_until_ms = bucket->time.now_ms + INSIST_MS;
    volume->stages->full_until_ms = bucket->time.now_ms + FULL_MS;
}

/* Steps */

static int continue_stage(struct gossip_bucket *bucket, struct stage *stage)
{
    const uint64_t *releases = &stage->volume->stages->releases;
    int rv = 0;
    if (stage->phase == WAITING && stage->releases != *releases && !stage_is_offer(stage))
        bucket_stage_scan_begin(bucket, stage);
    if (stage->phase == MATCHING)
        rv = bucket_stage_match_continue(bucket, stage);
    if (rv == 0 && stage->phase == SCANNING)
        rv = bucket_stage_scan_continue(bucket, stage);
    else if (rv == 0 && stage->phase == PLANNING)
        rv = bucket_stage_upload_plan(bucket, stage);
    if (stage->phase == SCANNING || stage->phase == PLANNING ||
        (stage->phase == WAITING && stage->releases != *releases))
        bucket->update->again = true;
    return rv;
}

static int tick(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    size_t offers = 0;
    if (volume->streams.n > 0 && bucket_stage_open_all(volume) == NULL)
        return REPLICA_E_NOMEM;
    if (volume->stages == NULL)
        return 0;
    REPLICA_LIST_EACH (struct stage, stage, &volume->stages->all, link) {
        int rv = continue_stage(bucket, stage);
        if (rv == 0 && stage_is_offer(stage))
            rv = bucket_stage_offer_tend(bucket, stage, offers);
        offers += rv == 0 && stage_is_offer(stage);
        if (rv == 1)
            remove_stage(bucket, stage);
        else if (rv != 0)
            return rv;
    }
    return bucket_stage_keep_objects(bucket, volume);
}

static void close_volume(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    struct bucket_stages *stages = volume->stages;
    if (stages == NULL)
        return;
    REPLICA_LIST_EACH (struct stage, stage, &stages->all, link)
        remove_stage(bucket, stage);
    bucket_stage_written_close(stages);
    replica_table_close(&stages->uploading);
    free(stages);
    volume->stages = NULL;
}

/* Invariants */

/* Returns how many items the stage owns. */
static size_t check_items(const struct stage *stage)
{
    const bool may_own =
        stage->phase == PLANNING || stage->phase == FETCHING_IDS || stage->phase == UPLOADING;
    size_t owned_n = 0;
    for (const struct item *item = stage->items; item < stage->items + stage->n; item++) {
        assert(item->owner == NULL ||
               bucket_stage_upload_find_owner(stage->volume->stages, &item->content) == stage);
        assert(may_own || item->owner == NULL);
        assert(may_own || !item->is_planned);
        if (stage->phase == DONE && !stage_is_offer(stage)) {
            assert(bucket_stage_supply(stage->volume, &stage->commit, &item->content) == REPLICA_SUPPLY_SENT);
            assert(item->need != NEED_DOUBTFUL || stage->status.code != 0);
        }
        owned_n += item->owner != NULL;
    }
    return owned_n;
}

static void check_stages(const struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    size_t owned_n = 0;
    bool has_checked_all = true;
    if (volume->stages == NULL)
        return;
    REPLICA_LIST_EACH (const struct stage, stage, &volume->stages->all, link) {
        assert(stage->volume == volume);
        assert((stage_is_offer(stage) && stage->phase != ADDING) ||
               bucket_stage_find(volume, &stage->commit) == stage);
        /* A stage that waits has a callback to come, and no other stage has. */
        assert(bucket_upload_is_running(volume, stage) ==
               (stage->phase == UPLOADING || stage->phase == CATCHING_UP));
        assert(bucket_call_has_callback(bucket, stage) == (stage->phase == FETCHING_IDS));
        assert(bucket_job_is_running(bucket, stage) == (stage->phase == CONFIRMING));
        assert(stage->phase != WAITING || stage->releases != volume->stages->releases ||
               volume->stages->uploading.n > 0);
        assert(stage->phase != UPLOADING || stage->n > 0);
        assert(stage->status.code == 0 || stage->phase != UPLOADING); /* A failed upload is not repeated. */
        has_checked_all = has_checked_all && stage->n <= ITEMS_CHECKED_MAX;
        owned_n += stage->n <= ITEMS_CHECKED_MAX ? check_items(stage) : 0;
    }
    assert(!has_checked_all || owned_n == volume->stages->uploading.n);
}

const struct bucket_part bucket_stage_part = {
    .tick = tick, .close = close_volume, .check_invariants = check_stages};
