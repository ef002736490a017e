/* The readers of a content that is being fetched: where they are, and how the swarm treats them. The planner
 * (transfer/planner.h) decides what is prefetched for them. */
#include "transfer/leaves.h"

/* The longest that a reader of prefetched files waits for the order of the swarm, beyond what a run may take. */
#define DEFER_MS 1000

static bool is_present(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    return fetch->large != NULL &&
           (swarm_fetch_is_urgent(fetch) || swarm->now_ms < fetch->large->reads_until_ms);
}

/* A reader that begins with the first chunk, or has the previous one, is expected to read to the end. */
bool swarm_reader_is_in_order(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;
    return is_present(swarm, fetch) && !large->is_read_all_over &&
           (large->read_at == 0 || swarm_bit(large->have, large->read_at - 1));
}

bool swarm_reader_keeps(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    return swarm_reader_is_in_order(swarm, fetch) ||
           (is_present(swarm, fetch) && fetch->large->is_read_all_over);
}

bool swarm_reader_is_particular(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    if (fetch->large != NULL && fetch->large->prefetch != NULL)
        return false;
    return swarm_fetch_is_urgent(fetch) || (is_present(swarm, fetch) && !fetch->large->is_read_all_over);
}

/* In a series, a neighbour may have connected when it wanted only the start of the file. Its further chunks show that it has gone on. */
bool swarm_reader_has_company(const struct swarm_fetch *fetch)
{
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (swarm_holder_is_neighbour(holder) &&
            (holder->fetches || (fetch->large->position > 0 && holder->present > 1)))
            return true;
    return false;
}

/* When many nodes load a model, the demands of their readers would take all turns of the complete holder, and it would
 * send many chunks twice. All of them finish sooner if it keeps to its own order. */
bool swarm_reader_defers(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;
    if (large == NULL ||
        (large->prefetch == NULL && !(large->is_read_all_over && swarm_fetch_is_wanted_whole(fetch))))
        return false;
    if (swarm_fetch_is_urgent(fetch) &&
        swarm->now_ms >= REPLICA_ITEM(fetch->waiters.first, struct swarm_waiter, in_fetch)->started_ms +
                             DEFER_MS + (uint64_t)SWARM_PATIENCE * swarm->taking[0].ms)
        return false;
    return swarm_reader_has_company(fetch);
}

/* Of several readers, the sequential one is followed. A read of data that is here does not replace a reader that is
 * further on. Otherwise the other nodes would hear again and again that this node takes part, and that it does not. */
void swarm_reader_follow(struct gossip_swarm *swarm, struct swarm_fetch *fetch, uint32_t chunk, bool waits)
{
    struct swarm_large *large = fetch->large;
    const bool in_order = chunk == 0 || swarm_bit(large->have, chunk - 1);
    const struct replica_piece last = {REPLICA_PIECE_CHUNK, large->chunks - 1};
    if (!large->has_reader) /* This is the first reader of the fetch; earlier fetches may have ended. */
        large->began_at_end =
            chunk == last.index || replica_contents_has(swarm->contents, &fetch->content, last) ||
            leaves_has_read_end(swarm->leaves, &swarm->volumes[fetch->volume], &fetch->content);
    large->last_read = chunk;
    large->has_reader = true;
    if (swarm_reader_is_in_order(swarm, fetch) && (!in_order || (!waits && chunk < large->read_at)))
        return;
    large->read_at = chunk;
    large->reads_until_ms = swarm->now_ms + SWARM_READER_MS;
}
