/* Local reads: their parts are queued, and they end when those have arrived or failed. */
#include "transfer/leaves.h"

#include "replica/number.h"
#include "transfer/planner.h"
#include "transfer/swarm_budget.h"
#include "transfer/traces.h"

#include <assert.h>

static uint32_t leaf_at(uint64_t offset)
{
    return (uint32_t)(offset / REPLICA_LEAF_SIZE);
}

/* Starting */

enum purpose { FOR_READ, FOR_PREFETCH };

static void note_prefetched(struct leaves_part *part)
{
    const uint64_t bytes = leaves_wire_size(&part->file->content, part->range);

    part->is_unread = true;
    swarm_budget_note_leaves(gossip_budget_of(part->leaves->swarm), &part->file->volume, bytes);
}

static void note_first_read(struct leaves_part *part)
{
    const uint64_t bytes = leaves_wire_size(&part->file->content, part->range);
    assert(part->is_unread);

    part->is_unread = false;
    swarm_budget_note_leaves_read(gossip_budget_of(part->leaves->swarm), &part->file->volume, bytes);
}

/* Queues the leaves of those bytes that have no part. False: there was no place for one. */
static bool queue_parts(struct gossip_leaves *leaves, struct leaves_file *file, uint64_t offset, uint64_t n,
                        enum purpose purpose)
{
    const uint32_t last = leaf_at(offset + n - 1);

    for (uint32_t first = leaf_at(offset); first <= last; first++) {
        struct leaves_part *held = leaves_find_part(file, first);
        if (held != NULL && held->is_unread && purpose == FOR_READ)
            note_first_read(held);
        if (held != NULL)
            continue;

        uint32_t end = first + 1;
        while (end <= last && end - first < LEAVES_RANGE_MAX && end % REPLICA_CHUNK_LEAVES != 0 &&
               leaves_find_part(file, end) == NULL)
            end++;
        if (!leaves_add_part(leaves, file, (struct gossip_leaves_range){first, end - first}))
            return false;
        if (purpose == FOR_PREFETCH)
            note_prefetched(leaves_find_part(file, first));
    }
    return true;
}

static void prefetch_stride(struct gossip_leaves *leaves, struct leaves_file *file,
                            const struct gossip_leaves_read *read, struct planner_stride stride)
{
    for (uint32_t i = 1; i <= stride.ahead && planner_leaves_may_prefetch(leaves, file); i++) {
        const uint64_t offset = read->offset + i * stride.distance;

        if (offset + read->n > file->content.length)
            return;
        if (!leaves_is_stored(leaves, file, offset) &&
            !queue_parts(leaves, file, offset, read->n, FOR_PREFETCH))
            return;
    }
}

/* Whether a read fetches chunks only because its file has no source of leaves at present. */
static bool is_fallback(const struct gossip_leaves *leaves, const struct leaves_file *file,
                        const struct gossip_leaves_read *read)
{
    if (read->n > LEAVES_READ_MAX || leaves_is_stored(leaves, file, read->offset - 1))
        return false;
    return file->is_shared || leaves_is_paused(leaves, &file->volume);
}

/* Whether the read's chunks are on their way already. */
static bool is_being_replayed(const struct gossip_leaves *leaves, const struct gossip_leaves_read *read)
{
    struct trace_chunk chunk = {read->content, (uint32_t)(read->offset / REPLICA_CHUNK_SIZE)};

    for (; chunk.index < replica_merkle_chunks(read->offset + read->n); chunk.index++)
        if (!traces_replay_has_ordered(leaves->swarm->traces, &read->volume, &chunk))
            return false;
    return true;
}

enum gossip_leaves_verdict gossip_leaves_read_start(struct gossip_leaves *leaves,
                                                    struct gossip_leaves_read *read, uint64_t now_ms)
{
    assert(!replica_list_is_linked(&read->link));
    assert(read->n > 0);

    /* Most programs that read these go on to read everything, and the prefetchers have to hear of them. */
    if (read->offset == 0 || read->content.length <= GOSSIP_SWARM_SMALL_MAX)
        return GOSSIP_LEAVES_CHUNKS;
    /* A short last chunk costs no more than its leaf, and the store keeps it. */
    if (replica_merkle_chunk_size(read->content.length, (uint32_t)(read->offset / REPLICA_CHUNK_SIZE)) <=
        REPLICA_LEAF_SIZE)
        return GOSSIP_LEAVES_CHUNKS;
    if (read->content.length > REPLICA_CONTENT_SIZE_MAX ||
        !leaves->may_hold(leaves->swarm->directory.context, &read->volume, &read->content))
        return GOSSIP_LEAVES_CHUNKS;
    /* A library's pages are needed in clusters, so leaves would only add round trips. */
    if (planner_is_library(leaves->swarm->planner, &read->content) || is_being_replayed(leaves, read))
        return GOSSIP_LEAVES_CHUNKS;

    leaves->now_ms = now_ms;
    struct leaves_file *file = leaves_use_file(leaves, &read->volume, &read->content);
    if (file == NULL)
        return GOSSIP_LEAVES_CHUNKS;

    struct planner_stride stride;
    const enum gossip_leaves_verdict verdict = planner_leaves_judge(leaves, file, read, &stride);
    if (verdict == GOSSIP_LEAVES_CHUNKS && is_fallback(leaves, file, read))
        leaves->status.fallbacks++;
    if (verdict != GOSSIP_LEAVES_ACCEPTED)
        return verdict;

    if (queue_parts(leaves, file, read->offset, read->n, FOR_READ) && read->may_prefetch)
        prefetch_stride(leaves, file, read, stride);

    read->due_ms = now_ms + LEAVES_WAIT_MS;
    replica_list_append(&leaves->reads, &read->link);
    leaves->has_news = true;
    leaves_wake(leaves);
    return GOSSIP_LEAVES_ACCEPTED;
}

/* Ending */

void gossip_leaves_read_cancel(struct gossip_leaves *leaves, struct gossip_leaves_read *read)
{
    replica_list_remove(&leaves->reads, &read->link);
}

void leaves_read_tick(struct gossip_leaves *leaves, struct gossip_update *update)
{
    REPLICA_LIST_EACH (const struct gossip_leaves_read, read, &leaves->reads, link) {
        if (leaves->now_ms < read->due_ms) {
            gossip_update_wake(update, read->due_ms);
            return;
        }
        leaves->has_news = true;
    }
}

/* Puts the read's bytes into leaves->joined. Errors: AGAIN (a part is on its way), ABSENT, NOMEM. */
static int join_parts(struct gossip_leaves *leaves, const struct gossip_leaves_read *read)
{
    const struct leaves_file *file = leaves_find_file(leaves, &read->volume, &read->content);
    const uint64_t end = read->offset + read->n;

    if (file == NULL)
        return REPLICA_E_ABSENT;

    replica_buffer_clear(&leaves->joined);
    for (uint64_t at = read->offset; at < end; at = read->offset + leaves->joined.size) {
        const struct leaves_part *part = leaves_find_part(file, leaf_at(at));
        if (part == NULL)
            return REPLICA_E_ABSENT;
        if (part->state != LEAVES_READY)
            return REPLICA_E_AGAIN;

        const uint64_t skipped = at - part->range.first * REPLICA_LEAF_SIZE;
        const size_t n = replica_min(end - at, part->range.count * REPLICA_LEAF_SIZE - skipped);
        if (replica_buffer_append(&leaves->joined, part->bytes + skipped, n) != 0)
            return REPLICA_E_NOMEM;
    }
    return 0;
}

/* One late answer among prompt ones does not show that the source is slow. */
static void note_outcome(struct gossip_leaves *leaves, const struct gossip_leaves_read *read, int code)
{
    struct leaves_file *file = leaves_find_file(leaves, &read->volume, &read->content);

    if (file == NULL)
        return;

    if (code == REPLICA_E_AGAIN && !file->was_served)
        leaves_pause(leaves, &read->volume);
    file->was_served = code == 0;
}

/* Returns false if no read has ended. */
static bool deliver_one(struct gossip_leaves *leaves)
{
    REPLICA_LIST_EACH (struct gossip_leaves_read, read, &leaves->reads, link) {
        const int rv = join_parts(leaves, read);
        if (rv == REPLICA_E_AGAIN && leaves->now_ms < read->due_ms)
            continue;

        replica_list_remove(&leaves->reads, &read->link);
        note_outcome(leaves, read, rv);
        if (rv == 0) {
            read->done(read, leaves->joined.data);
        } else {
            leaves->status.fallbacks++;
            read->done(read, NULL);
        }
        return true;
    }
    return false;
}

/* A callback may cancel other reads, so the search begins again after each. */
void gossip_leaves_read_deliver(struct gossip_leaves *leaves)
{
    while (leaves->has_news)
        leaves->has_news = deliver_one(leaves);
}
