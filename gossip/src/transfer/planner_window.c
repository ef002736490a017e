/* The *window* of a program that reads a file in order: the following chunks, which grow with what it has read.
 *
 * A reader is *sparse* if it has skipped most of what lies before it, or began with the end of the file, where
 * columnar formats and archives have their index. The latter does not apply to a model's weights (planner.c).
 * The reader of a shared library is always sparse. A sparse reader's window is only a part of the range that it
 * has just read, and a library has none for a short range. */
#include "transfer/planner.h"

#include "replica/number.h"
#include "transfer/swarm_budget.h"
#include "transfer/swarm_buffer.h"
#include "transfer/swarm_import.h"

/* A sparse reader's window is this part of its current range. */
#define SPARSE_PART 2
/* The long window for a bucket is at most this multiple of the current range, which bounds what is fetched in
 * vain. */
#define BUCKET_FACTOR 2
/* Page faults leave clusters of up to so many chunks in a library. The kernel has read around each of them already. */
#define LIBRARY_CLUSTER_CHUNKS 16

/* The chunks before `end` that are present without a gap, up to `most`. */
static uint32_t count_before(const struct swarm_large *large, uint32_t end, uint32_t most)
{
    uint32_t n = 0;

    /* A full word of the bitmap is counted at once. */
    while (n < end && n < most && swarm_bit(large->have, end - n - 1))
        n += (end - n) % 64 == 0 && large->have[(end - n) / 64 - 1] == UINT64_MAX ? 64 : 1;
    return n < most ? n : most;
}

static bool is_sparse(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;

    /* Such a reader comes back for what it skips, so a long window is wasted only if it cannot be kept. */
    if (large->is_read_at_random)
        return swarm_buffer_is_short(swarm);
    return large->began_at_end || large->present < large->read_at / 2 ||
           planner_is_library(swarm->planner, &fetch->content);
}

/* A bucket's latency needs a longer window than peers do. It may exceed its share of the cache if all files fit well.
 * The write-behind buffer must have room for it, in case the disk falls behind. */
static uint32_t count_for_bucket(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;
    uint32_t n = swarm_import_pace_ahead(swarm, fetch);
    if (n == 0)
        return 0;
    const uint64_t buffer_bytes = replica_contents_buffer_status(swarm->contents).limit;
    if (buffer_bytes > 0)
        n = (uint32_t)replica_min(n, buffer_bytes / 2 / REPLICA_CHUNK_SIZE);
    if (large->has_lost || swarm->wanted_chunks * REPLICA_CHUNK_SIZE > swarm->cache_bytes / 2)
        n = (uint32_t)replica_min(n, gossip_swarm_window_chunks(swarm->cache_bytes));
    return is_sparse(swarm, fetch) ? count_before(large, large->read_at, n * SPARSE_PART) / SPARSE_PART
                                   : count_before(large, large->read_at, n / BUCKET_FACTOR) * BUCKET_FACTOR;
}

static uint64_t credit_for(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    return gossip_budget_credit(swarm->budget, &swarm->volumes[fetch->volume], &fetch->content);
}

/* Shortens a window of n chunks to what is paid for already, and what the credit covers. */
static uint32_t count_affordable(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                                 uint32_t n)
{
    const struct swarm_large *large = fetch->large;
    const uint32_t end = (uint32_t)replica_min(large->read_at + n, large->chunks);

    uint64_t affordable = credit_for(swarm, fetch) / REPLICA_CHUNK_SIZE;
    if (affordable >= n || fetch->content.length <= GOSSIP_SWARM_SMALL_MAX)
        return n;

    for (uint32_t word = large->read_at / 64; word * 64 < end; word++) {
        const uint64_t paid = large->have[word] & swarm_bit_range(word, large->read_at, end);
        affordable += swarm_bit_count(&paid, 64);
    }

    /* What other readers of the volume have wasted must not stall this one, unless space is short. */
    if (!large->has_lost)
        affordable += count_before(large, large->read_at, n * SPARSE_PART) / SPARSE_PART;
    return (uint32_t)replica_min(n, affordable);
}

static bool is_faulting_library(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    return planner_is_library(swarm->planner, &fetch->content) &&
           count_before(fetch->large, fetch->large->read_at, LIBRARY_CLUSTER_CHUNKS) < LIBRARY_CLUSTER_CHUNKS;
}

/* Readers in a larger swarm are further behind its front, so their window is larger. */
uint32_t planner_window_end(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;
    const uint32_t sources = fetch->holders.n < SWARM_DEGREE ? (uint32_t)fetch->holders.n : SWARM_DEGREE;
    uint32_t n;
    if (!swarm_reader_is_in_order(swarm, fetch))
        return 0;
    if (is_faulting_library(swarm, fetch))
        return large->read_at;

    /* The window grows with the range that was read, so a program that stops early wastes little. */
    n = SWARM_AHEAD_MAX * large->scale * sources / SWARM_DEGREE;
    if (n < SWARM_AHEAD_MAX)
        n = SWARM_AHEAD_MAX;
    n = is_sparse(swarm, fetch)
            ? count_before(large, large->read_at, n * SPARSE_PART) / SPARSE_PART
            : count_before(large, large->read_at, n / SWARM_AHEAD_FACTOR) * SWARM_AHEAD_FACTOR;

    /* New nodes that start together would all be idle while their first chunk spreads. */
    if (swarm->received_bytes < SWARM_LEAD_CHUNKS * REPLICA_CHUNK_SIZE &&
        swarm_import_pace_is_shared(fetch) && !is_sparse(swarm, fetch))
        n = (uint32_t)replica_max(n, SWARM_LEAD_CHUNKS);

    /* The cache, the write-behind buffer and the budget each limit it. A bucket's window has its own limits. */
    if (n > gossip_swarm_window_chunks(swarm->cache_bytes))
        n = gossip_swarm_window_chunks(swarm->cache_bytes);
    n = (uint32_t)replica_max(n, count_for_bucket(swarm, fetch));
    n = swarm_buffer_window(swarm, n);
    n = count_affordable(swarm, fetch, n);
    return n < large->chunks - large->read_at ? large->read_at + n : large->chunks;
}

bool planner_window_is_filled(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const uint32_t end = planner_window_end(swarm, fetch), at = fetch->large->read_at;
    if (fetch->wants > 0 || fetch->waiters.n > 0 || !swarm_reader_is_in_order(swarm, fetch))
        return false;
    return end <= at || count_before(fetch->large, end, end - at) == end - at;
}
