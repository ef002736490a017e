#include "transfer/swarm_buffer.h"

#include "gossip/answer.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "runtime/own_token.h"
#include "transfer/planner.h"
#include "transfer/swarm_import_job.h"

#define RUN_SHARE 16 /* One run takes at most this part of the buffer. */

/* For a small content. The bucket's jobs work on stored data. */
static bool is_reader(const struct swarm_waiter *waiter)
{
    return (waiter->end == 1 && !own_token_is_of(waiter->token, OWN_TOKEN_BUCKET)) ||
           REPLICA_MUTANT(SMALL_BUFFERED_IS_STORED);
}

static bool is_storing_awaited(const struct swarm_fetch *fetch)
{
    if (fetch->large != NULL)
        return swarm_space_is_demanded_whole(fetch);
    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (!is_reader(waiter) && !waiter->is_prefetch)
            return true;
    return false;
}

static enum replica_write_mode choose_mode(const struct swarm_fetch *fetch)
{
    if (fetch->wants > 0 && (fetch->large == NULL || !fetch->large->has_reader))
        return REPLICA_WRITE_THROUGH;
    return is_storing_awaited(fetch) ? REPLICA_WRITE_AWAITED : REPLICA_WRITE_BEHIND;
}

static enum replica_write_mode update_mode(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct replica_buffer_ops *ops = swarm->contents->ops->buffer;
    const enum replica_write_mode mode = ops == NULL ? REPLICA_WRITE_THROUGH : choose_mode(fetch);
    if (ops != NULL)
        ops->set_mode(swarm->contents, &fetch->content, mode);
    return mode;
}

void swarm_buffer_begin_small(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    (void)update_mode(swarm, fetch);
}

/* Of all large contents, without the data of commits. */
static uint64_t count_in_flight(const struct gossip_swarm *swarm)
{
    uint64_t chunks = 0;
    REPLICA_LIST_EACH (const struct swarm_peer, peer, &swarm->active, active)
        REPLICA_LIST_EACH (const struct swarm_request, request, &peer->requests, in_peer)
            if (request->holder->fetch->large != NULL && request->holder->fetch->wants == 0 &&
                request->kind == REPLICA_PIECE_CHUNK)
                chunks += swarm_bit_count(&request->missing, 64);
    if (swarm->imports != NULL)
        REPLICA_LIST_EACH (const struct swarm_job, job, &swarm->imports->jobs, link)
            chunks += job->import != NULL && job->extents_n > 0 ? job->extents->count : 0;
    return chunks * REPLICA_CHUNK_SIZE;
}

static bool is_read_soon(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch, uint32_t chunk)
{
    return swarm_space_is_demanded(fetch, chunk) ||
           (chunk >= fetch->large->read_at && chunk < planner_window_end(swarm, fetch));
}

/* The content is then read like one that is larger than the cache. The next check of the fetch removes the waiter. */
static void end_prefetching(struct swarm_large *large)
{
    large->has_lost = true;
    large->is_read_all_over = false;
    if (large->prefetch != NULL)
        large->prefetch->refusal = REPLICA_E_BUSY;
}

/* Waiting for this node's disk is no reason to doubt the sources, or to let a commit time out. */
static void note_waiting(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    if (fetch->wants > 0 && fetch->progress_ms < swarm->now_ms)
        gossip_update_note_piece(swarm->update, &fetch->content, 1);
    fetch->progress_ms = swarm->now_ms;
}

bool swarm_buffer_is_short(const struct gossip_swarm *swarm)
{
    const struct replica_buffer_status buffer = replica_contents_buffer_status(swarm->contents);
    return buffer.consumed > buffer.limit * 3 / 8;
}

bool swarm_buffer_is_passing(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    return replica_contents_buffer_status(swarm->contents).is_bottleneck &&
           swarm_space_is_transient(swarm, fetch);
}

bool swarm_buffer_admits(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run *run)
{
    const enum replica_write_mode mode = update_mode(swarm, fetch);
    const struct replica_buffer_status buffer = replica_contents_buffer_status(swarm->contents);
    if (mode == REPLICA_WRITE_THROUGH || buffer.bytes == 0)
        return true;
    const bool is_urgent = swarm_fetch_awaits(fetch, *run);
    const uint64_t taken = buffer.bytes - buffer.consumed + count_in_flight(swarm);
    run->following = (uint32_t)replica_min(run->following,
                                           replica_excess(buffer.limit / RUN_SHARE / REPLICA_CHUNK_SIZE, 1));
    if (is_urgent || is_read_soon(swarm, fetch, run->index))
        return is_urgent || taken < buffer.limit / 2;
    /* A second of the disk's work bridges the latency of the next request. */
    if (taken < buffer.limit / 4 &&
        (mode == REPLICA_WRITE_AWAITED ? buffer.awaited <= buffer.disk_rate : !swarm_buffer_is_short(swarm)))
        return true;
    if (buffer.is_bottleneck)
        end_prefetching(fetch->large);
    if (fetch->requests.n == 0)
        note_waiting(swarm, fetch);
    return false;
}

uint32_t swarm_buffer_window(const struct gossip_swarm *swarm, uint32_t n)
{
    const struct replica_buffer_status buffer = replica_contents_buffer_status(swarm->contents);
    return buffer.bytes == 0 ? n : (uint32_t)replica_min(n, buffer.limit * 3 / 8 / REPLICA_CHUNK_SIZE + 1);
}

bool swarm_buffer_is_draining(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    return swarm->contents->ops->buffer != NULL && fetch->large->present == fetch->large->chunks &&
           replica_contents_part(swarm->contents, &fetch->content).buffered > 0;
}

bool swarm_buffer_check(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    if (!swarm_buffer_is_draining(swarm, fetch))
        return false;
    (void)update_mode(swarm, fetch);
    note_waiting(swarm, fetch);
    return true;
}

bool swarm_buffer_is_crowded(const struct gossip_swarm *swarm)
{
    const struct replica_buffer_status buffer = replica_contents_buffer_status(swarm->contents);
    return buffer.bytes - buffer.consumed > buffer.limit * 3 / 8;
}

/* The WRITTEN event ends the fetch. If the content is evicted before that, the next search begins it again. */
static void await_disk(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    swarm->contents->ops->buffer->set_mode(swarm->contents, &fetch->content,
                                           fetch->wants > 0 ? REPLICA_WRITE_THROUGH : REPLICA_WRITE_AWAITED);
    swarm_fetch_release(swarm, fetch);
    fetch->begun = fetch->awaits_space = false;
    fetch->is_released = true;
    note_waiting(swarm, fetch);
    swarm_holder_search_later(swarm, fetch);
}

bool swarm_buffer_settle_small(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    if (fetch->large != NULL ||
        replica_contents_buffer_bytes(swarm->contents, &fetch->content, REPLICA_RANGE_ALL) == 0)
        return false;
    REPLICA_LIST_EACH (struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (is_reader(waiter) || (waiter->is_prefetch && !swarm_buffer_is_crowded(swarm))) {
            const struct gossip_progress progress = {.received_bytes = waiter->received_bytes};
            gossip_answer_give(swarm->update, waiter->token, &progress, sizeof progress, NULL, false);
            swarm_fetch_waiter_free(swarm, waiter);
        }
    if (!swarm_fetch_destroy_unwanted(swarm, fetch, swarm->update))
        await_disk(swarm, fetch);
    return true;
}

/* After an error, the chunk is requested again, and its next write reports the error if that lasts. */
void swarm_buffer_on_written(struct gossip_swarm *swarm, const struct gossip_swarm_event *event)
{
    struct swarm_fetch *fetch = swarm_fetch_find(swarm, &event->content);
    if (event->content.length > REPLICA_CHUNK_SIZE ||
        replica_contents_buffer_status(swarm->contents).bytes == 0)
        gossip_swarm_note_space(swarm); /* It visits every waiting fetch. */
    if (fetch == NULL)
        return;

    /* This event has overtaken that of the arrival, which will count the bytes and end the fetch. */
    const bool expects_chunks = fetch->large == NULL || fetch->large->present < fetch->large->chunks;
    if (event->code == 0 && expects_chunks && fetch->requests.n > 0)
        return;

    if (!swarm_arrival_finish_if_filled(swarm, fetch, swarm->update) && event->code != 0)
        swarm_arrival_restart(swarm, fetch, swarm->update);
}
