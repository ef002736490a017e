#include "transfer/planner_leaves.h"

#include "gossip/budget.h"
#include "replica/number.h"
#include "transfer/leaves.h"

#include <assert.h>

#define BUDGET_PART 6 /* A file that is read completely then costs less than 1.2 copies. */
/* A shuffled epoch has at most so many chunks on order, because the next miss waits behind them. */
#define EPOCH_CHUNKS 32
/* Reads are close together if more than NEIGHBOURS_MAX leaves are held within NEAR leaves of one. Only a
 * file's latest parts count, or random reads would often seem close: one for every RECENT leaves of the file,
 * and at least RECENT. */
#define NEIGHBOURS_MAX 3
#define NEAR           8
#define RECENT         32

/* The kernel's read-around in a mount that was tuned, and in one that was not. */
#define WINDOW_TUNED   ((uint64_t)1 << 20)
#define WINDOW_DEFAULT ((uint64_t)128 << 10)
#define WINDOWS_SPARED 32 /* after a sign that the program uses whole windows */

static void remember_offset(struct leaves_recent *recent, uint64_t offset)
{
    recent->offsets[recent->next++ % LEAVES_RECENT_MAX] = offset;
}

static bool is_recent(const struct leaves_recent *recent, uint64_t offset)
{
    assert(offset > 0);

    for (size_t i = 0; i < LEAVES_RECENT_MAX; i++)
        if (recent->offsets[i] == offset)
            return true;
    return false;
}

/* Read-around. A page fault reads a *window* with the page in its middle, and looks like any long read. If
 * the window is declined, the kernel asks for the one page that the program needs. That page is the window's
 * first one if the guess was wrong. */

static void spare_windows(struct planner_leaves *pattern, struct gossip_leaves_read *read)
{
    read->ends_declining = pattern->is_declining;
    pattern->is_declining = false;
    pattern->is_mapped = false;
    pattern->spared = WINDOWS_SPARED;
}

static bool declines_window(struct planner_leaves *pattern, const struct gossip_leaves_read *read)
{
    if (!read->may_decline || read->n <= REPLICA_LEAF_SIZE)
        return false;
    /* A window is shorter where it overlaps an earlier one. */
    if (!pattern->is_mapped && read->n != WINDOW_TUNED && read->n != WINDOW_DEFAULT)
        return false;

    /* A program that reads on from its first window is never delayed. */
    if (!pattern->has_seen_window) {
        pattern->has_seen_window = true;
        return false;
    }
    if (pattern->spared > 0) {
        pattern->spared--;
        return false;
    }

    remember_offset(&pattern->declined_starts, read->offset);
    remember_offset(&pattern->declined_middles, read->offset + read->n / 2);
    pattern->is_declining = true;
    return true;
}

/* What the node has of the file */

static uint32_t leaf_at(uint64_t offset)
{
    return (uint32_t)(offset / REPLICA_LEAF_SIZE);
}

/* Counts the leaves in [first, end) that are in the latest `parts_max` parts. */
static uint32_t count_held(const struct leaves_file *file, uint64_t first, uint64_t end, uint64_t parts_max)
{
    uint64_t n = 0;

    REPLICA_LIST_EACH (const struct leaves_part, part, &file->parts, in_file) {
        if (parts_max-- == 0)
            break;
        n += replica_excess(replica_min(end, part->range.first + part->range.count),
                            replica_max(first, part->range.first));
    }
    return (uint32_t)n;
}

static uint32_t count_neighbours(const struct leaves_file *file, const struct gossip_leaves_read *read)
{
    const uint32_t first = leaf_at(read->offset), end = leaf_at(read->offset + read->n - 1) + 1;
    const uint64_t recent = replica_max(leaf_at(file->content.length) / RECENT, RECENT);

    return count_held(file, replica_excess(first, NEAR), first, recent) +
           count_held(file, end, end + NEAR, recent);
}

/* Whether the read costs nothing, because its leaves are in memory or on their way. */
static bool is_held(const struct gossip_leaves *leaves, const struct leaves_file *file,
                    const struct gossip_leaves_read *read)
{
    const uint32_t first = leaf_at(read->offset), end = leaf_at(read->offset + read->n - 1) + 1;

    return read->n <= LEAVES_READ_MAX && leaves->reads.n < LEAVES_READS_MAX &&
           count_held(file, first, end, UINT64_MAX) == end - first;
}

/* The whole file */

uint64_t planner_leaves_budget(uint64_t length)
{
    return length / REPLICA_LEAF_SIZE / BUDGET_PART;
}

static bool is_spent(const struct gossip_leaves *leaves, const struct leaves_file *file)
{
    return leaves_fits_cache(leaves, file) &&
           file->pattern.fetched >= planner_leaves_budget(file->content.length);
}

static bool needs_chunks(const struct gossip_leaves *leaves, const struct leaves_file *file)
{
    const struct gossip_swarm *swarm = leaves->swarm;
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &file->content);

    if (file->is_shared || leaves->reads.n == LEAVES_READS_MAX || leaves_is_paused(leaves, &file->volume))
        return true;
    return is_spent(leaves, file) || (fetch != NULL && swarm_fetch_whole(fetch));
}

static bool is_epoch(const struct gossip_leaves *leaves, const struct leaves_file *file)
{
    /* Without further leaves there are no further jumps to wait for. */
    const uint64_t chunks = is_spent(leaves, file) ? 0 : replica_merkle_chunks(file->content.length);

    return leaves_fits_cache(leaves, file) &&
           planner_random_reads_all(&file->pattern.sample, PLANNER_RECORDS, chunks);
}

static void note_missed_chunk(struct planner_leaves *pattern, uint64_t offset)
{
    const uint32_t chunk = (uint32_t)(offset / REPLICA_CHUNK_SIZE);

    if (pattern->missed_end == 0 || chunk < pattern->missed_first)
        pattern->missed_first = pattern->epoch_next = chunk;
    if (chunk >= pattern->missed_end)
        pattern->missed_end = chunk + 1;
}

static uint64_t credit_of_file(const struct gossip_leaves *leaves, const struct leaves_file *file)
{
    return gossip_budget_credit(leaves->swarm->budget, &file->volume, &file->content);
}

/* In a shuffled epoch any chunk is as good a guess as another, so the first missing ones are prefetched.
 * Those that are still on their way are among them, and thus count against the credit. */
static struct replica_range plan_epoch(const struct gossip_leaves *leaves, struct leaves_file *file)
{
    struct planner_leaves *pattern = &file->pattern;
    uint64_t affordable = replica_min(credit_of_file(leaves, file) / REPLICA_CHUNK_SIZE, EPOCH_CHUNKS);

    assert(pattern->epoch_next <= pattern->missed_end);

    while (pattern->epoch_next < pattern->missed_end &&
           leaves_is_stored(leaves, file, pattern->epoch_next * REPLICA_CHUNK_SIZE))
        pattern->epoch_next++;

    uint32_t end = pattern->epoch_next;
    for (; end < pattern->missed_end && affordable > 0; end++)
        if (!leaves_is_stored(leaves, file, end * REPLICA_CHUNK_SIZE))
            affordable--;
    return (struct replica_range){pattern->epoch_next, end - pattern->epoch_next};
}

/* One miss */

static enum gossip_leaves_verdict judge_miss(const struct gossip_leaves *leaves, struct leaves_file *file,
                                             struct gossip_leaves_read *read)
{
    struct planner_leaves *pattern = &file->pattern;
    const bool is_long = read->n > LEAVES_READ_MAX;
    const bool continues = is_recent(&pattern->ends, read->offset);
    const bool follows_chunk = leaves_is_stored(leaves, file, read->offset - 1);

    if (is_epoch(leaves, file)) {
        spare_windows(pattern, read);
        if (read->may_prefetch)
            read->ahead = plan_epoch(leaves, file);
        return GOSSIP_LEAVES_SHUFFLED;
    }

    /* The program needs whole windows if it has asked for the start of a declined one, or reads on. */
    if (needs_chunks(leaves, file) || is_recent(&pattern->declined_starts, read->offset) ||
        (continues && is_long && !pattern->is_mapped)) {
        spare_windows(pattern, read);
        return GOSSIP_LEAVES_CHUNKS;
    }

    const bool may_be_sequential = continues || follows_chunk;
    if ((pattern->is_mapped || !may_be_sequential) && declines_window(pattern, read))
        return GOSSIP_LEAVES_DECLINED;

    /* A read next to a stored chunk probably continues a scan, which may also run backwards. */
    const uint64_t end = read->offset + read->n;
    const bool precedes_chunk = end < read->content.length && leaves_is_stored(leaves, file, end);
    if (is_long || follows_chunk || precedes_chunk)
        return GOSSIP_LEAVES_CHUNKS;

    const bool follows_dense =
        read->offset >= pattern->dense_end && read->offset < pattern->dense_end + LEAVES_READ_MAX;
    if (count_neighbours(file, read) > NEIGHBOURS_MAX || follows_dense) {
        pattern->dense_end = replica_merkle_chunks(read->offset + read->n) * REPLICA_CHUNK_SIZE;
        if (continues)
            spare_windows(pattern, read);
        return GOSSIP_LEAVES_CHUNKS;
    }

    planner_random_count(&pattern->sample, read->offset < pattern->last_jump);
    pattern->last_jump = read->offset;
    return GOSSIP_LEAVES_ACCEPTED;
}

enum gossip_leaves_verdict planner_leaves_judge(const struct gossip_leaves *leaves, struct leaves_file *file,
                                                struct gossip_leaves_read *read,
                                                struct planner_stride *ret_stride)
{
    struct planner_leaves *pattern = &file->pattern;
    const uint64_t end = read->offset + read->n;
    enum gossip_leaves_verdict verdict = GOSSIP_LEAVES_ACCEPTED;

    assert(read->offset > 0);
    assert(end <= read->content.length);

    note_missed_chunk(pattern, read->offset);
    if (pattern->is_declining && is_recent(&pattern->declined_middles, read->offset))
        pattern->is_mapped = true;
    if (!is_held(leaves, file, read))
        verdict = judge_miss(leaves, file, read);

    if (verdict != GOSSIP_LEAVES_DECLINED)
        remember_offset(&pattern->ends, end);
    if (verdict != GOSSIP_LEAVES_ACCEPTED)
        return verdict;

    if (end == read->content.length)
        pattern->has_read_end = true;
    *ret_stride = planner_stride_follow(&pattern->history, read->offset);
    return GOSSIP_LEAVES_ACCEPTED;
}

bool planner_leaves_may_prefetch(const struct gossip_leaves *leaves, const struct leaves_file *file)
{
    const struct replica_list *parts = leaves->parts;
    const size_t pending = parts[LEAVES_QUEUED].n + parts[LEAVES_ASKING].n + parts[LEAVES_DOWNLOADING].n;

    return pending < LEAVES_PENDING_MAX && credit_of_file(leaves, file) > 0 && !needs_chunks(leaves, file);
}
