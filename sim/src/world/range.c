/* Reads of a range of chunks. As in the shipped node, the reader holds the range from the request until it has read. */
#include "oracle/promises.h"
#include "world/inside.h"

#include "gossip/cache.h"
#include "replica/error.h"
#include "replica/merkle.h"

#include <stdlib.h>

struct world_call *world_range_read_start(struct world *world, size_t at, const struct replica_id *volume,
                                          const struct replica_content_id *content,
                                          struct replica_range range)
{
    struct node *node = node_at(world, at);
    struct world_call *call = call_add(world, CALL_FETCH, at);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                          .volume = *volume,
                                          .content = *content,
                                          .first = range.first,
                                          .count = range.count,
                                          .is_exact =
                                              range.first > 0 /* The others may be sequential readers. */};
    call->content = *content;
    call->range = range;
    world_trace(world, "node %zu reads %u chunks from chunk %u of %02x%02x (%llu)", at, range.count,
                range.first, content->root[0], content->root[1], (unsigned long long)call->token);
    if (node->peer != NULL)
        (void)replica_contents_hold(node->disk.contents, content, range, &call->hold);
    call_ask(world, call, &request);
    return call;
}

static void read_range(struct world *world, const struct world_call *call)
{
    const struct node *node = node_at(world, call->node);
    size_t size = call->range.count * REPLICA_CHUNK_SIZE, n = 0;
    uint64_t offset = call->range.first * REPLICA_CHUNK_SIZE;
    uint8_t *bytes = malloc(size);
    if (bytes == NULL)
        abort();
    int rv = replica_contents_read(node->disk.contents, &call->content, offset, bytes, size, &n);
    if (rv == 0) {
        struct gossip_cache_read read = {.content = call->content, .offset = offset, .n = n};
        oracle_read_range(world, call->node, &call->content, offset, bytes, n);
        gossip_cache_note_read(node->peer, &read, clock_local(&node->clock, world->now_ms));
    } else if (!node->disk.lies && !storage_has_failed(node)) {
        world_fail(world, "node %zu cannot read a range that it has fetched and holds: %s", call->node,
                   replica_error_text(rv));
    }
    if (rv == 0 && replica_contents_state(node->disk.contents, &call->content) == REPLICA_CONTENTS_PARTIAL)
        oracle_mark(world, WORLD_MARK_PARTIAL_READ);
    free(bytes);
}

void range_answered(struct world *world, struct world_call *call)
{
    if (call->code == 0)
        read_range(world, call);
    replica_contents_unhold(&call->hold);
}

void range_release_all(struct world *world, size_t node)
{
    for (size_t i = 0; i < world->calls_n; i++)
        if (world->calls[i]->node == node)
            replica_contents_unhold(&world->calls[i]->hold);
}

/* NULL if there is none. */
static const struct world_call *find_unanswered(const struct world *world)
{
    for (size_t i = 0; i < world->calls_n; i++)
        if (world->calls[i]->range.count > 0 && world->calls[i]->code == WORLD_PENDING)
            return world->calls[i];
    return NULL;
}

static bool are_all_answered(void *world)
{
    return find_unanswered(world) == NULL;
}

void world_range_await_reads(struct world *world, uint64_t ms)
{
    if (world->failed || world_run_until(world, are_all_answered, world, ms) || world->failed)
        return;
    const struct world_call *call = find_unanswered(world);
    world_fail(world, "node %zu never answers the read of a range (%llu)", call->node,
               (unsigned long long)call->token);
}
