#include "replica/space_queue.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>

/* Readers and other programs may take the space before the operation does, so it gets this many attempts. */
#define ATTEMPTS_MAX 16

bool replica_space_queue_may_retry(struct replica_space_wait *wait, const struct replica_space *space,
                                   int code, uint64_t now_ms, uint32_t timeout_ms)
{
    const bool has_progress = wait->progress_ms == 0 || space->progress != wait->progress,
               has_changed = has_progress || replica_space_held(space) != wait->held;
    const bool is_refused = code == REPLICA_E_NOSPACE && !space->is_returning;

    /* The search of a large history frees nothing for a long time. It is no progress, so that its refusal is believed. */
    if (has_progress || space->freeing_steps != wait->freeing_steps)
        wait->progress_ms = now_ms;
    wait->freeing_steps = space->freeing_steps;
    wait->progress = space->progress;
    wait->held = replica_space_held(space);
    if (is_refused && ((wait->refusals > 0 && !has_changed) || ++wait->refusals == ATTEMPTS_MAX ||
                       REPLICA_MUTANT(BELIEVE_CONTENDED_REFUSAL)))
        return false;
    if (!is_refused && has_progress)
        wait->refusals = 0;
    return (code == REPLICA_E_BUSY || code == REPLICA_E_NOSPACE) && now_ms < wait->progress_ms + timeout_ms;
}

static void link_waiter(struct replica_list *list, struct replica_space_waiter *waiter)
{
    waiter->list = list;
    replica_list_prepend(list, &waiter->link);
}

static struct replica_space_waiter *take_first(struct replica_list *list)
{
    struct replica_space_waiter *waiter = REPLICA_ITEM(list->first, struct replica_space_waiter, link);
    if (waiter != NULL)
        replica_space_queue_cancel(waiter);
    return waiter;
}

static void count_refusal(struct replica_space_queue *queue, const struct replica_space_waiter *waiter)
{
    if (!waiter->is_read)
        queue->refused_writes++;
}

bool replica_space_queue_add(struct replica_space_queue *queue, struct replica_space_waiter *waiter)
{
    assert(waiter->done != NULL);
    assert(!replica_list_is_linked(&waiter->link));
    if (++waiter->attempts > ATTEMPTS_MAX) {
        count_refusal(queue, waiter);
        return false;
    }
    /* After a second failure something goes even if the bytes seem to fit: the estimate may be low, or a quota applies. */
    waiter->must_evict = waiter->attempts > 1;
    waiter->wait = (struct replica_space_wait){0};
    waiter->least_lacking = UINT64_MAX;
    waiter->is_stalled = waiter->is_asked = waiter->has_freed = waiter->is_refused = false;
    link_waiter(&queue->waiters, waiter);
    return true;
}

void replica_space_queue_cancel(struct replica_space_waiter *waiter)
{
    if (replica_list_is_linked(&waiter->link))
        replica_list_remove(waiter->list, &waiter->link);
}

void replica_space_queue_end(struct replica_space_queue *queue)
{
    for (struct replica_space_waiter *waiter; (waiter = take_first(&queue->waiters)) != NULL;)
        waiter->done(waiter, REPLICA_E_CANCELLED);
}

/* Rounds */

static uint64_t lacking_for_claim(const struct replica_space_waiter *waiter,
                                  const struct replica_space *space, uint64_t headroom)
{
    const struct replica_space_claim claim = {.class = waiter->is_read ? REPLICA_SPACE_CACHE
                                                                       : REPLICA_SPACE_COMMIT,
                                              .disk_bytes = waiter->disk_bytes,
                                              .capacity_bytes = waiter->capacity_bytes};
    return replica_space_lacking(space, &claim, headroom);
}

static uint64_t bytes_to_evict(const struct replica_space_waiter *waiter, const struct replica_space *space,
                               uint64_t headroom)
{
    const uint64_t lacking = lacking_for_claim(waiter, space, headroom);
    return waiter->must_evict && lacking < REPLICA_SPACE_UNIT ? REPLICA_SPACE_UNIT : lacking;
}

/* 0, an error, or AGAIN if the waiter goes on waiting. */
static int outcome(struct replica_space_waiter *waiter, const struct replica_space *space, uint64_t now_ms)
{
    const uint64_t lacking = bytes_to_evict(waiter, space, 0);
    const bool exceeds_store = lacking > replica_space_held(space);
    if (waiter->is_abandoned != NULL && waiter->is_abandoned(waiter))
        return REPLICA_E_CANCELLED;
    if (space->has_failed)
        return REPLICA_E_NOSPACE;
    if (lacking == 0)
        return replica_space_needs_sync(space) ? REPLICA_E_AGAIN : 0;
    if (lacking < waiter->least_lacking) {
        waiter->least_lacking = lacking;
        waiter->least_lacking_ms = now_ms;
    } else if (waiter->is_stalled) {
        return REPLICA_E_NOSPACE;
    }
    /* Nothing is evicted for an operation that would not fit even into an empty store. */
    if (!waiter->is_refused && (!exceeds_store || space->is_returning))
        return REPLICA_E_AGAIN;
    /* Another thread may have returned the last evicted data to the disk during the operation's attempt. */
    if (exceeds_store && lacking_for_claim(waiter, space, 0) == 0)
        return 0;
    return waiter->has_freed ? 0 : REPLICA_E_NOSPACE; /* The operation may need less than it has estimated. */
}

/* The waiters move to a list of their own first, which also restores the order in which they came. */
static void end_waiters(struct replica_space_queue *queue, const struct replica_space *space, uint64_t now_ms)
{
    struct replica_list round = {0};
    struct replica_space_waiter *waiter;
    while ((waiter = take_first(&queue->waiters)) != NULL)
        link_waiter(&round, waiter);
    while ((waiter = take_first(&round)) != NULL) {
        const int code = outcome(waiter, space, now_ms);
        if (code == REPLICA_E_NOSPACE)
            count_refusal(queue, waiter);
        if (code == REPLICA_E_AGAIN)
            link_waiter(&queue->waiters, waiter);
        else
            waiter->done(waiter, code);
    }
}

struct replica_space_order replica_space_queue_round(struct replica_space_queue *queue,
                                                     const struct replica_space *space, uint64_t now_ms)
{
    struct replica_space_order order = {.kind = REPLICA_SPACE_IDLE};
    end_waiters(queue, space, now_ms);
    REPLICA_LIST_EACH (struct replica_space_waiter, waiter, &queue->waiters, link) {
        const uint64_t bytes = bytes_to_evict(waiter, space, replica_space_headroom(space));
        waiter->is_asked = bytes > 0;
        order.bytes = bytes > order.bytes ? bytes : order.bytes;
        order.is_write = order.is_write || (bytes > 0 && !waiter->is_read);
        order.kind = order.bytes > 0 ? REPLICA_SPACE_EVICT : REPLICA_SPACE_SYNC;
    }
    return order;
}

void replica_space_queue_evicted(struct replica_space_queue *queue, const struct replica_space *space,
                                 int code, uint64_t now_ms)
{
    REPLICA_LIST_EACH (struct replica_space_waiter, waiter, &queue->waiters, link) {
        const uint32_t timeout_ms = waiter->timeout_ms > 0 ? waiter->timeout_ms : REPLICA_SPACE_TIMEOUT_MS;
        if (!waiter->is_asked)
            continue;
        waiter->must_evict = waiter->must_evict && code != 0;
        waiter->has_freed = waiter->has_freed || code == 0;
        waiter->is_stalled = code == 0 && now_ms >= waiter->least_lacking_ms + timeout_ms;
        if (code == 0)
            waiter->wait = (struct replica_space_wait){0};
        else
            waiter->is_refused =
                !replica_space_queue_may_retry(&waiter->wait, space, code, now_ms, timeout_ms);
    }
}
