/* A voter's run to free history. One runs at a time, and callers that need space ask again until it has ended.
 *
 *   IDLE ─▸ DELETING ─▸ PAUSED ─▸ POLLING ─▸ SCANNING ─▸ RELEASING ─▸ IDLE
 *                         ▴                                  │
 *                         └──────────────────────────────────┘ there are more candidates, or will be soon
 *
 *   DELETING   deletes *leftovers*: data of expired versions that collection has not reached yet
 *   PAUSED     waits before another poll, or after a restart
 *   POLLING    learns what open views show (shown.c)
 *   SCANNING   finds the oldest versions that may go, in all volumes that free their history (replica/reclaim.h)
 *   RELEASING  releases a few of them in one step and deletes their data in the next, until enough is free
 *
 * The log is not truncated and the map is not synced for this. A crash may bring a released reference back, which the next
 * run releases again. A voter that needs freed data to follow the log learns the current state instead (quorum_learn.c). */
#include "retention/retention.h"

#include "gossip/origin.h"
#include "replica/error.h"
#include "replica/map_extended.h"
#include "replica/mutant.h"
#include "replica/tag.h"
#include "replica/tag_store.h"
#include "volume/replication/image.h"

#include <assert.h>
#include <stdlib.h>

/* A run frees this part of the store beyond what is needed, so that not every small file needs a run of its own. */
#define HEADROOM_SHARE 16
#define HEADROOM_MAX   ((uint64_t)1 << 30)

#define LEFTOVERS_MAX      4096 /* The oldest ones are left to collection. */
#define DELETIONS_PER_STEP 50

#define RESTART_MS      10000 /* A restarted node may not have heard of all live nodes before. */
#define CATCH_UP_MS     1000 /* A run waits this long for nodes that lack the commits which replaced a version, */
#define WAIT_MS         20000 /* and this long for anything else, such as a node that is about to be declared dead. */
#define RETRY_MS        5 /* before the second poll; it doubles up to RETRY_MS << RETRY_SHIFT_MAX */
#define RETRY_SHIFT_MAX 6
#define SLOW_SCAN_MS    200 /* After a longer scan the nodes are polled again. */

/* A run that has found too little answers for its successors: long enough for its callers to ask again, and longer while no
 * commit is applied. The cost of the run extends that time, so a voter that stays full spends little on scans. */
#define REFUSAL_MIN_MS      60
#define REFUSAL_MS          200
#define REFUSAL_COST_FACTOR 10

static bool is_requested(const struct reclaim_run *run)
{
    return !replica_id_is_zero(&run->volume);
}

static uint64_t stored_bytes(const struct gossip_retention *retention)
{
    struct replica_contents_totals totals;
    replica_contents_totals(retention->contents, &totals);
    return totals.bytes;
}

/* The bytes that the run has yet to free. */
static uint64_t remaining_bytes(const struct gossip_retention *retention)
{
    const struct reclaim_run *run = &retention->reclaim.run;
    const uint64_t share = stored_bytes(retention) / HEADROOM_SHARE,
                   goal = run->needed + (share < HEADROOM_MAX ? share : HEADROOM_MAX);
    if (is_requested(run))
        return UINT64_MAX;
    return goal > run->freed ? goal - run->freed : 0;
}

/* Leftovers */

static void add_leftover(struct retention_reclaim *reclaim, const struct reclaim_leftover *leftover)
{
    if (reclaim->leftovers == NULL)
        reclaim->leftovers = calloc(LEFTOVERS_MAX, sizeof *reclaim->leftovers);
    if (reclaim->leftovers == NULL)
        return;
    reclaim->leftovers[(reclaim->leftovers_first + reclaim->leftovers_n) % LEFTOVERS_MAX] = *leftover;
    if (reclaim->leftovers_n < LEFTOVERS_MAX)
        reclaim->leftovers_n++;
    else
        reclaim->leftovers_first = (reclaim->leftovers_first + 1) % LEFTOVERS_MAX;
}

void retention_reclaim_note_leftover(struct gossip_retention *retention, const struct replica_id *volume,
                                     const struct replica_content_id *content)
{
    if (gossip_control_has_seat(retention->control, volume, &retention->self) &&
        replica_contents_state(retention->contents, content) != REPLICA_CONTENTS_ABSENT)
        add_leftover(&retention->reclaim, &(struct reclaim_leftover){*content, *volume, false});
}

struct expiry {
    struct gossip_retention *retention;
    struct gossip_update *update;
};

static void note_unreferenced(void *context, const struct replica_id *volume,
                              const struct replica_content_id *content, struct replica_path path)
{
    const struct expiry *expiry = context;
    struct leased_file *file = retention_leased_files_find(expiry->retention, volume, content);
    char text[REPLICA_PATH_MAX + 1];
    (void)replica_tag_store_shown_path(path, text, &path);
    if (file == NULL)
        retention_reclaim_note_leftover(expiry->retention, volume, content);
    else
        retention_leased_files_note_path(expiry->retention, file,
                                         (struct lease_path){path.text, path.size, false}, expiry->update);
}

void retention_reclaim_note_expired(struct gossip_retention *retention, struct gossip_update *update)
{
    replica_reclaim_each_unreferenced(&update->map, note_unreferenced, &(struct expiry){retention, update});
}

void retention_reclaim_note_lapsed(struct gossip_retention *retention, const struct replica_id *volume,
                                   const struct replica_content_id *content, struct gossip_update *update)
{
    bool is_referenced = false;
    if (replica_contents_state(retention->contents, content) == REPLICA_CONTENTS_ABSENT)
        return;
    /* Offers outlast their commits, so most of them lapse with data that a version references. */
    update->reads++;
    if (replica_map_refers(retention->map, NULL, content, &is_referenced) == 0 && is_referenced)
        return;
    add_leftover(&retention->reclaim, &(struct reclaim_leftover){*content, *volume, false});
    retention->reclaim.refusal.until_ms = 0;
    retention_collect_soon(retention, update);
}

static void count_freed(struct gossip_retention *retention, const struct reclaim_leftover *leftover,
                        uint64_t bytes)
{
    struct attached_volume *attached = attached_volume_find(retention->table, &leftover->volume);
    struct reclaim_run *run = &retention->reclaim.run;
    if (!is_requested(run) || replica_id_equal(&run->volume, &leftover->volume))
        run->freed += bytes;
    if (!leftover->is_early || attached == NULL)
        return;
    retention->reclaim.freed_bytes += bytes;
    attached->trim.freed_bytes[is_requested(run)] += bytes;
}

/* option: the leftover is early. */
static int delete_leftover(struct gossip_retention *retention, const struct retention_order *order,
                           struct gossip_update *update)
{
    const struct reclaim_leftover leftover = {order->content, order->volume, order->option};
    struct retention_verdict verdict = {.caller = RETENTION_BY_HISTORY, .content = order->content};
    const uint64_t before = stored_bytes(retention);
    const int rv = retention_reasons_delete(retention, &verdict);
    if (rv == REPLICA_E_BUSY) /* A reader has it open, so the next run tries again. */
        add_leftover(&retention->reclaim, &leftover);
    if (rv != 0 || verdict.reasons != 0)
        return rv == REPLICA_E_BUSY || rv == REPLICA_E_ABSENT ? 0 : rv;
    const uint64_t after = stored_bytes(retention); /* Chunks that other contents share are not freed. */
    count_freed(retention, &leftover, before > after ? before - after : 0);
    update->sync = true; /* The disk gets the space back with the next sync. */
    return 0;
}

static void delete_some(struct gossip_retention *retention, struct gossip_update *update)
{
    struct retention_reclaim *reclaim = &retention->reclaim;
    for (size_t i = 0; i < DELETIONS_PER_STEP && reclaim->run.deletions_left > 0; i++) {
        const struct reclaim_leftover leftover = reclaim->leftovers[reclaim->leftovers_first];
        assert(reclaim->leftovers_n >= reclaim->run.deletions_left);
        reclaim->leftovers_first = (reclaim->leftovers_first + 1) % LEFTOVERS_MAX;
        reclaim->leftovers_n--;
        reclaim->run.deletions_left--;
        retention_orders_add(retention,
                             &(struct retention_order){delete_leftover, .content = leftover.content,
                                                       .volume = leftover.volume,
                                                       .option = leftover.is_early},
                             update);
        update->reads += 6;
    }
}

/* Beginning and end */

/* A commit that has returned to its writer may have deleted files and not be applied here yet. */
static bool has_unapplied(const struct attached_volume *attached)
{
    struct replica_vector stored;
    replica_volume_stored(attached->volume, &stored);
    return !replica_vector_covers(&replica_volume_state(attached->volume)->applied, &stored);
}

/* Extended versions do not count as history, but take space until they are folded. */
static bool has_extended(const struct attached_volume *attached)
{
    bool any = false;
    return replica_map_extended_any(replica_volume_map(attached->volume), &any) == 0 && any;
}

/* The size of the history leaves out deleted tags, which only a volume with that feature can have. */
static bool is_eligible(const struct gossip_retention *retention, const struct attached_volume *attached)
{
    const struct reclaim_run *run = &retention->reclaim.run;
    const struct gossip_volume *volume = gossip_control_volume(retention->control, &attached->id);
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    /* With a bucket or an origin, history takes no space that archiving and eviction cannot free. */
    const bool frees_for_space = volume != NULL && volume->frees_history &&
                                 volume->bucket.address[0] == '\0' && !gossip_origin_is(volume);
    if (volume == NULL || volume->deleted || state->map_lost || image_is_coming(attached) ||
        !gossip_configuration_has_seat(&volume->configuration, &retention->self))
        return false;
    return (is_requested(run) ? replica_id_equal(&run->volume, &attached->id) : frees_for_space) &&
           (state->totals.history_bytes > 0 || has_extended(attached) || has_unapplied(attached) ||
            (volume->features & GOSSIP_FEATURE_VERSIONS) != 0);
}

/* The first eligible volume whose id is at least `from`, or above it. */
static struct attached_volume *next_eligible(const struct gossip_retention *retention,
                                             const struct replica_id *from, bool is_above)
{
    for (size_t i = 0; i < retention->table->n; i++)
        if (replica_id_compare(&retention->table->items[i]->id, from) >= (int)is_above &&
            is_eligible(retention, retention->table->items[i]))
            return retention->table->items[i];
    return NULL;
}

static bool has_eligible(const struct gossip_retention *retention)
{
    return next_eligible(retention, &(struct replica_id){{0}}, false) != NULL;
}

/* Whether the last scan has missed history because of commits that this voter has applied since, or is about to. */
static bool is_scan_outdated(const struct gossip_retention *retention, uint64_t now_ms)
{
    for (size_t i = 0;
         i < retention->table->n && now_ms < retention->reclaim.run.waiting_since_ms + CATCH_UP_MS; i++) {
        const struct attached_volume *attached = retention->table->items[i];
        if (is_eligible(retention, attached) && !is_requested(&retention->reclaim.run) &&
            (has_unapplied(attached) ||
             replica_volume_state(attached->volume)->applied_seq > attached->trim.polled_seq))
            return true;
    }
    return false;
}

static bool expects_more(const struct gossip_retention *retention, uint64_t now_ms)
{
    return retention->reclaim.run.found.later_bytes > 0 || is_scan_outdated(retention, now_ms);
}

/* It changes whenever a commit is applied. */
static uint64_t count_applied(const struct gossip_retention *retention)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < retention->table->n; i++)
        sum += replica_volume_state(retention->table->items[i]->volume)->applied_seq;
    return sum;
}

static void begin_run(struct gossip_retention *retention, const struct replica_id *volume,
                      struct gossip_update *update)
{
    assert(retention->reclaim.run.phase == RECLAIM_IDLE);
    retention->reclaim.run = (struct reclaim_run){.phase = RECLAIM_DELETING,
                                                  .volume = *volume,
                                                  .waiting_since_ms = retention->usage.cache.now_ms,
                                                  .deletions_left = retention->reclaim.leftovers_n};
    update->again = true;
}

static void end_run(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct retention_reclaim *reclaim = &retention->reclaim;
    struct reclaim_run *run = &reclaim->run;
    run->holders.shown_bytes = run->found.shown_bytes + (is_requested(run) ? run->found.own_bytes : 0);
    run->holders.lost_bytes = run->found.lost_bytes;
    run->holders.viewer = run->found.viewer;
    run->holders.leased.bytes = run->found.leased_bytes;
    if (is_requested(run) || run->freed < run->needed)
        retention_leased_blame(retention, is_requested(run) ? &run->volume : NULL, &run->found.leased,
                               &run->holders);
    reclaim->refusal.until_ms = 0;
    retention->quorum->space_holders = (struct gossip_space_holders){0};
    if (is_requested(run)) {
        retention_history_freed(retention, run->freed, &run->holders, update);
    } else if (run->freed < run->needed) {
        retention->quorum->space_holders = run->holders;
        reclaim->refusal.at_ms = now_ms + REFUSAL_COST_FACTOR * run->busy_ms + retention->shown.reports_n;
        reclaim->refusal.until_ms = reclaim->refusal.at_ms + REFUSAL_MS;
        reclaim->refusal.free_bytes = run->next == 0 ? run->found.free_bytes : 0;
        reclaim->refusal.applied = count_applied(retention);
    }
    replica_reclaim_close(&run->found);
    *run = (struct reclaim_run){.phase = RECLAIM_IDLE};
    gossip_swarm_note_space(retention->swarm);
    update->again = true;
}

static bool is_refused(const struct gossip_retention *retention, uint64_t bytes)
{
    const struct retention_reclaim *reclaim = &retention->reclaim;
    const uint64_t now_ms = retention->usage.cache.now_ms;
    return now_ms < reclaim->refusal.until_ms && bytes > reclaim->refusal.free_bytes &&
           (now_ms < reclaim->refusal.at_ms + REFUSAL_MIN_MS ||
            reclaim->refusal.applied == count_applied(retention));
}

int retention_reclaim_for_commit(struct gossip_retention *retention, uint64_t bytes, bool is_fetch,
                                 struct gossip_update *update)
{
    struct reclaim_run *run = &retention->reclaim.run;
    int rv;
    retention->evict.is_exhausted = false;
    rv = is_fetch ? retention_evict_for_fetch(retention, bytes, EVICT_FOR_DEMAND, update)
                  : retention_evict_for(retention, bytes, EVICT_FOR_DEMAND, update);
    if ((rv != REPLICA_E_NOSPACE && (rv != REPLICA_E_BUSY || !retention->evict.is_exhausted)) ||
        retention->running->failed != 0)
        return rv;
    if (retention_forget_hurry(retention, update) || quorum_lease_press(retention->quorum, update))
        return REPLICA_E_BUSY;

    /* The expired files that mounts still show go last, once the history has proved too small. They become leftovers. */
    const bool has_found_too_little = is_refused(retention, bytes);
    const bool has_nothing =
        run->phase == RECLAIM_IDLE && retention->reclaim.leftovers_n == 0 && !has_eligible(retention);
    const uint64_t history_bytes = has_found_too_little ? retention->reclaim.refusal.free_bytes : 0;
    if ((has_found_too_little || has_nothing) &&
        retention_leased_yield(retention, bytes, history_bytes, update)) {
        retention->reclaim.refusal.until_ms = 0;
    } else if (has_found_too_little) {
        return rv;
    } else if (has_nothing) {
        retention->quorum->space_holders = (struct gossip_space_holders){0};
        retention_leased_blame(retention, NULL, NULL, &retention->quorum->space_holders);
        return rv;
    }

    if (run->phase == RECLAIM_IDLE)
        begin_run(retention, &(struct replica_id){{0}}, update);
    if (bytes > run->needed && bytes <= stored_bytes(retention))
        run->needed = bytes;
    return bytes <= stored_bytes(retention) ? REPLICA_E_BUSY : rv;
}

/* option: the space is for a write. */
static int make_space(struct gossip_retention *retention, const struct retention_order *order,
                      struct gossip_update *update)
{
    gossip_update_answer(update, order->token,
                         order->option
                             ? retention_reclaim_for_commit(retention, order->bytes, false, update)
                             : retention_evict_for(retention, order->bytes, EVICT_FOR_DEMAND, update),
                         NULL, false);
    return 0;
}

void retention_reclaim_for_request(struct gossip_retention *retention,
                                   const struct gossip_peer_request *request, struct gossip_update *update)
{
    retention_orders_add(retention,
                         &(struct retention_order){make_space, .token = request->token,
                                                   .bytes = request->bytes, .option = request->is_write},
                         update);
}

bool retention_reclaim_volume(struct gossip_retention *retention, const struct replica_id *volume,
                              struct gossip_update *update)
{
    if (retention->reclaim.run.phase != RECLAIM_IDLE)
        return false;
    begin_run(retention, volume, update);
    return true;
}

/* The phases */

static void pause_run(struct reclaim_run *run, uint64_t until_ms, struct gossip_update *update)
{
    run->phase = RECLAIM_PAUSED;
    run->resume_ms = until_ms;
    update->again = true;
}

/* A scan before this time may miss what other nodes show, or the open files of a mount that has yet to
 * resume. */
static uint64_t first_valid_scan_ms(const struct gossip_retention *retention)
{
    for (size_t i = 0; i < retention->table->n && !REPLICA_MUTANT(FREE_RIGHT_AFTER_RESTART); i++)
        if (retention->table->items[i]->loaded_seq > 0 && is_eligible(retention, retention->table->items[i]))
            return retention->reclaim.started_ms + RESTART_MS;
    return 0;
}

static void scan_at(struct reclaim_run *run, uint64_t at_ms, uint64_t now_ms, struct gossip_update *update)
{
    run->is_scanned = false;
    run->waiting_since_ms = at_ms > now_ms ? at_ms : now_ms;
    pause_run(run, at_ms, update);
}

static void end_deleting(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct reclaim_run *run = &retention->reclaim.run;
    if ((!is_requested(run) && run->freed >= run->needed) || !has_eligible(retention)) {
        end_run(retention, now_ms, update);
        return;
    }

    /* A standalone node has missed no commits, so an early scan suffices to refuse a write that cannot fit. */
    scan_at(run, retention->is_standalone ? 0 : first_valid_scan_ms(retention), now_ms, update);
}

static int begin_polling(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct reclaim_run *run = &retention->reclaim.run;
    if (now_ms < run->resume_ms) {
        gossip_update_wake(update, run->resume_ms);
        return 0;
    }
    run->phase = RECLAIM_POLLING;
    update->again = true;
    return retention_shown_poll(retention, run->retries > 0);
}

static void give_up(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct reclaim_run *run = &retention->reclaim.run;
    if (!replica_id_is_zero(&retention->shown.silent)) {
        run->holders.obstacle = GOSSIP_SPACE_SILENT_NODE;
        run->holders.obstacle_node = retention->shown.silent;
    }
    run->found.free_bytes = 0;
    end_run(retention, now_ms, update);
}

static void await_poll(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct reclaim_run *run = &retention->reclaim.run;
    if (!retention_shown_is_known(retention)) {
        if (now_ms >= run->waiting_since_ms + WAIT_MS)
            give_up(retention, now_ms, update);
        return;
    }
    update->again = true;
    run->phase = run->is_scanned ? RECLAIM_RELEASING : RECLAIM_SCANNING;
    if (run->is_scanned)
        return;
    replica_reclaim_close(&run->found);
    run->holders = (struct gossip_space_holders){0};
    run->scanning = (struct replica_id){{0}};
    run->scan_ms = now_ms;
    run->next = 0;
    run->has_released = false;
}

static void retry(struct reclaim_run *run, uint64_t now_ms, struct gossip_update *update)
{
    const unsigned shift = run->retries < RETRY_SHIFT_MAX ? run->retries : RETRY_SHIFT_MAX;
    run->retries++;
    run->is_scanned = false;
    pause_run(run, now_ms + ((uint64_t)RETRY_MS << shift), update);
}

/* History is not given up for a commit that would be refused anyway. */
static void end_hopeless(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    if (is_scan_outdated(retention, now_ms))
        retry(&retention->reclaim.run, now_ms, update);
    else
        end_run(retention, now_ms, update);
}

static void end_scanning(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct reclaim_run *run = &retention->reclaim.run;
    replica_reclaim_sort(&run->found);
    run->is_scanned = true;
    run->phase = RECLAIM_RELEASING;
    run->busy_ms = now_ms - run->scan_ms;
    run->waiting_since_ms += run->busy_ms;
    if (!is_requested(run) && run->freed + run->found.free_bytes + run->found.later_bytes < run->needed)
        end_hopeless(retention, now_ms, update);
    else if (run->scan_ms < first_valid_scan_ms(retention) && run->found.n > 0)
        scan_at(run, first_valid_scan_ms(retention), now_ms, update);
    else if (run->busy_ms >= SLOW_SCAN_MS && run->found.n > 0)
        pause_run(run, now_ms, update);
}

/* A job that overwrites its files stays within its quota, and would still push out the history of all other volumes. */
static bool has_excess_history(const struct gossip_retention *retention,
                               const struct attached_volume *attached)
{
    const uint64_t quota = gossip_control_volume(retention->control, &attached->id)->quota;
    return quota > 0 && replica_volume_state(attached->volume)->totals.history_bytes > quota &&
           !REPLICA_MUTANT(QUOTA_HISTORY_BY_AGE);
}

static int scan_volume(struct gossip_retention *retention, const struct attached_volume *attached,
                       uint64_t now_ms, struct gossip_update *update)
{
    struct reclaim_run *run = &retention->reclaim.run;
    struct replica_reclaim_scope scope;
    const int rv = retention_shown_scope(retention, attached, now_ms, &scope);
    if (rv != 0)
        return rv;

    scope.goes_first = has_excess_history(retention, attached);
    return replica_reclaim_scan(&run->found, attached->volume, &scope, &update->reads);
}

static int scan_some(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct reclaim_run *run = &retention->reclaim.run;
    const struct attached_volume *attached = next_eligible(retention, &run->scanning, false);
    int rv = 0;
    update->again = true;
    if (attached != NULL) {
        if (!replica_id_equal(&attached->id, &run->scanning))
            replica_reclaim_rewind(&run->found);
        run->scanning = attached->id;
        rv = scan_volume(retention, attached, now_ms, update);
    }
    if (rv != 0)
        return rv == REPLICA_E_AGAIN ? 0 : rv;
    replica_reclaim_rewind(&run->found);
    attached = next_eligible(retention, &run->scanning, true);
    if (attached != NULL)
        run->scanning = attached->id;
    else
        end_scanning(retention, now_ms, update);
    return 0;
}

/* All candidates were tried. */
static void end_releasing(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct reclaim_run *run = &retention->reclaim.run;
    const bool has_more = run->found.has_more && run->has_released;
    const uint64_t wait_ms = is_requested(run) && run->freed > 0 ? 2 * CATCH_UP_MS : WAIT_MS;
    run->is_scanned = false;
    if ((!is_requested(run) && run->freed >= run->needed) ||
        (!has_more && !expects_more(retention, now_ms))) {
        end_run(retention, now_ms, update);
    } else if (has_more) {
        run->waiting_since_ms = now_ms;
        pause_run(run, now_ms, update);
    } else if (now_ms >= run->waiting_since_ms + wait_ms) {
        give_up(retention, now_ms, update);
    } else {
        if (now_ms >= run->waiting_since_ms + CATCH_UP_MS)
            retention_shown_excuse(retention, now_ms);
        retry(run, now_ms, update);
    }
}

/* Releases the next candidates of one volume, as many as should be enough. */
static int release_some(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct reclaim_run *run = &retention->reclaim.run;
    const struct replica_reclaim_candidate *first = &run->found.candidates[run->next];
    const struct replica_id volume = first->volume;
    const uint64_t remaining = first->is_last_resort ? run->needed - run->freed : remaining_bytes(retention);
    struct attached_volume *attached = attached_volume_find(retention->table, &volume);
    const bool is_allowed = attached != NULL && is_eligible(retention, attached);
    struct replica_reclaim_scope scope;
    uint64_t bytes = 0;
    int rv = is_allowed ? retention_shown_scope(retention, attached, now_ms, &scope) : 0;
    for (; rv == 0 && run->next < run->found.n && bytes < remaining &&
           update->reads < GOSSIP_STEP_READS_MAX / 2 &&
           replica_id_equal(&run->found.candidates[run->next].volume, &volume) &&
           run->found.candidates[run->next].is_last_resort == first->is_last_resort;
         run->next++) {
        const struct replica_reclaim_candidate *candidate = &run->found.candidates[run->next];
        rv = is_allowed ? replica_reclaim_release(attached->volume, candidate, &scope, &update->reads,
                                                  &update->log, &update->map)
                        : REPLICA_E_NOTFOUND;
        if (rv == 0) {
            /* The poll is newer than the lease of a mount that has reloaded since. */
            retention_leased_yield_content(retention, &volume, &candidate->content, update);
            add_leftover(&retention->reclaim, &(struct reclaim_leftover){candidate->content, volume, true});
            bytes += candidate->content.length;
            run->has_released = true;
        }
        rv = rv == REPLICA_E_NOTFOUND ? 0 : rv;
    }
    run->deletions_left = retention->reclaim.leftovers_n;
    update->again = true;
    return rv;
}

/* A last resort is taken only for a commit that would be refused otherwise, and not for the headroom. */
static int continue_releasing(struct gossip_retention *retention, uint64_t now_ms,
                              struct gossip_update *update)
{
    const struct reclaim_run *run = &retention->reclaim.run;
    const bool may_take_last_resort =
        !is_requested(run) && run->freed < run->needed &&
        (!expects_more(retention, now_ms) || now_ms >= run->waiting_since_ms + CATCH_UP_MS);
    if (remaining_bytes(retention) == 0)
        end_run(retention, now_ms, update);
    else if (run->next == run->found.n ||
             (run->found.candidates[run->next].is_last_resort && !may_take_last_resort))
        end_releasing(retention, now_ms, update);
    else
        return release_some(retention, now_ms, update);
    return 0;
}

int retention_reclaim_continue(struct gossip_retention *retention, uint64_t now_ms,
                               struct gossip_update *update)
{
    struct reclaim_run *run = &retention->reclaim.run;
    if (retention->reclaim.started_ms == 0)
        retention->reclaim.started_ms = now_ms;
    if (run->phase == RECLAIM_IDLE)
        return 0;
    /* Waiting for a silent node is no progress. The pause after a restart is, because it ends by itself. */
    run->steps += run->phase != RECLAIM_POLLING;
    if (!retention_kept_is_known_of_seats(retention)) { /* The map is being rebuilt from the log. */
        gossip_update_wake(update, now_ms + RETRY_MS);
        return 0;
    }
    if (run->phase == RECLAIM_SCANNING || run->phase == RECLAIM_RELEASING)
        retention->reclaim.freeing_steps++;
    if (run->deletions_left > 0) {
        update->again = true;
        delete_some(retention, update);
        return 0;
    }
    switch (run->phase) {
    case RECLAIM_DELETING:
        end_deleting(retention, now_ms, update);
        break;
    case RECLAIM_PAUSED:
        return begin_polling(retention, now_ms, update);
    case RECLAIM_POLLING:
        await_poll(retention, now_ms, update);
        break;
    case RECLAIM_SCANNING:
        return scan_some(retention, now_ms, update);
    case RECLAIM_RELEASING:
        return continue_releasing(retention, now_ms, update);
    case RECLAIM_IDLE:
        break;
    }
    return 0;
}

void retention_reclaim_close(struct retention_reclaim *reclaim)
{
    replica_reclaim_close(&reclaim->run.found);
    free(reclaim->leftovers);
}

/* What the shell reads between steps */

struct gossip_space_status retention_reclaim_status(const struct gossip_retention *retention)
{
    struct gossip_space_status status = quorum_space_status(retention->quorum);
    status.freed_bytes = retention->reclaim.freed_bytes;
    status.freeing_steps = retention->reclaim.freeing_steps;
    status.is_freeing = retention->reclaim.run.phase != RECLAIM_IDLE;
    return status;
}

bool retention_reclaim_take_freed(struct gossip_retention *retention, struct gossip_space_freed *ret_freed)
{
    for (size_t i = 0; i < 2 * retention->table->n; i++) {
        struct attached_volume *attached = retention->table->items[i / 2];
        if (attached->trim.freed_bytes[i % 2] == 0)
            continue;
        *ret_freed = (struct gossip_space_freed){attached->id, attached->trim.freed_bytes[i % 2], i % 2 == 1};
        attached->trim.freed_bytes[i % 2] = 0;
        return true;
    }
    return false;
}
