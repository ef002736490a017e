/* Collection of contents that nothing names: left by puts that were given up and commits that were thawed.
 *
 * Slow by design: a content that was just ingested may not be named yet, so it goes only if two passes that
 * are COLLECT_PERIOD_MS apart find it unnamed. They are COLLECT_SOON_MS apart
 *   - when a put was refused for want of space, and has left the store full of what it had written before;
 *   - after a start, since a node that is killed every minute would otherwise never let go of anything.
 *
 * Two passes are no help to bytes that were left over before they were put again. They may go just before
 * they are named. So an edit that names a content looks for it in the same step, and a draft whose bytes have
 * gone when it would become a content is hashed again.
 *
 * What a delta names is needed until it is applied, and the log says so: a busy volume holds no pass up. Only
 * after a start collection waits until the map shows all that it had shown before. The log says nothing of
 * that any more, and until then nothing seems to name it (kept.c). */
#include "retention/retention.h"

#include "replica/array.h"
#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>

#define COLLECT_PERIOD_MS 60000 /* between passes */
#define COLLECT_SOON_MS   10000 /* the same in a hurry: others name within seconds what they have put */
#define COLLECT_STEP_MS   20    /* between looks inside a pass */
#define COLLECT_PER_STEP  50    /* contents in one look; each costs a few reads */

/* Contents come in the order of their ids, so both lists are sorted. */
bool retention_collect_was_unnamed(const struct retention_collect *collect,
                                   const struct replica_content_id *content)
{
    size_t index;
    return replica_array_find(collect->before, collect->before_n, sizeof *content, content,
                              replica_array_by_content_id, &index);
}

static int collect_one(struct gossip_retention *retention, const struct replica_content_id *content,
                       struct gossip_update *update)
{
    struct retention_collect *collect = &retention->collect;
    struct retention_verdict verdict = {.caller = RETENTION_BY_COLLECTION, .content = *content};
    int rv = retention_reasons_find(retention, &verdict);
    if (rv != 0 || verdict.reasons != 0)
        return rv;
    if (retention_collect_was_unnamed(collect, content) || REPLICA_MUTANT(COLLECT_AT_ONCE)) {
        retention_orders_add(
            retention,
            &(struct retention_order){retention_orders_delete, .caller = verdict.caller, .content = *content},
            update);
        return 0;
    }
    if (collect->now_n == COLLECT_UNNAMED_MAX)
        return 0;
    /* else the next pass would not find those that this one has seen */
    assert(collect->now_n == 0 || replica_content_id_compare(&collect->now[collect->now_n - 1], content) < 0);
    rv = replica_grow(&collect->now, collect->now_n, &collect->now_capacity, sizeof *collect->now);
    if (rv == 0)
        collect->now[collect->now_n++] = *content;
    return rv;
}

static void end_pass(struct retention_collect *collect, struct gossip_time time)
{
    struct replica_content_id *spare = collect->before;
    size_t spare_capacity = collect->before_capacity;
    collect->before = collect->now;
    collect->before_n = collect->now_n;
    collect->before_capacity = collect->now_capacity;
    collect->now = spare;
    collect->now_n = 0;
    collect->now_capacity = spare_capacity;
    collect->pass.begun = false;
    collect->hurried -= collect->hurried > 0;
    collect->ended_ms = time.now_ms;
    collect->at_ms = time.now_ms + (collect->hurried > 0 ? COLLECT_SOON_MS : COLLECT_PERIOD_MS);
}

/* Two passes are needed: one finds what is unnamed, the next one removes it. One that is under way may be
 * past it already, and does not count. */
void retention_collect_soon(struct gossip_retention *retention, struct gossip_update *update)
{
    struct retention_collect *collect = &retention->collect;
    uint64_t soon_ms = collect->ended_ms + COLLECT_SOON_MS;
    /* A pass that waits for the map is retried at this interval. Advancing each retry would be a busy loop. */
    const bool is_imminent = collect->at_ms <= retention->usage.cache.now_ms + COLLECT_STEP_MS;
    collect->hurried = collect->pass.begun ? 3 : 2;
    if (!collect->pass.begun && !is_imminent && collect->at_ms > soon_ms)
        collect->at_ms = soon_ms;
    gossip_update_wake(update, collect->at_ms);
}

/* After a large view has been closed, each lookup can skip many of LevelDB's tombstones. A batch then outlasts
 * COLLECT_STEP_MS, and without a pause it would run in every step. The pause lasts as long as the batch's step
 * did. That time includes other work, so a longer pause would delay writers that wait for space. */
static void pause_after_batch(struct retention_collect *collect, uint64_t now_ms)
{
    if (collect->batch_ms != 0 && collect->pass.begun) {
        const uint64_t pause_ms = now_ms - collect->batch_ms,
                       until_ms = now_ms + (pause_ms < COLLECT_SOON_MS ? pause_ms : COLLECT_SOON_MS);
        if (until_ms > collect->at_ms)
            collect->at_ms = until_ms;
    }
    collect->batch_ms = 0;
}

int retention_collect(struct gossip_retention *retention, struct gossip_time time,
                      struct gossip_update *update)
{
    struct retention_collect *collect = &retention->collect;
    if (collect->at_ms == 0) { /* just started */
        collect->hurried = 2;
        collect->at_ms = time.now_ms + COLLECT_SOON_MS;
    }
    pause_after_batch(collect, time.now_ms);
    gossip_update_wake(update, collect->at_ms);
    if (time.now_ms < collect->at_ms || update->reads >= GOSSIP_STEP_READS_MAX)
        return 0;
    collect->at_ms = time.now_ms + COLLECT_STEP_MS;
    if (!retention_kept_is_known(retention))
        return 0;
    collect->batch_ms = time.now_ms;
    update->again = true; /* Idle time must not count as part of the batch. */
    for (size_t i = 0; i < COLLECT_PER_STEP; i++) {
        struct replica_content_id content;
        int rv = retention_kept_next(retention, &collect->pass, &content);
        if (rv == REPLICA_E_NOTFOUND) {
            end_pass(collect, time);
            break;
        }
        if (rv == 0)
            rv = collect_one(retention, &content, update);
        if (rv != 0)
            return rv;
        update->reads += 4;
    }
    gossip_update_wake(update, collect->at_ms);
    return 0;
}
