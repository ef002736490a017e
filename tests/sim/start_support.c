#include "start_support.h"

#include "gossip/cache.h"
#include "gossip/rpc.h"
#include "replica/merkle.h"
#include "transfer/swarm.h"
#include "world/inside.h"

#include <stdio.h>

#define RUN_MS_MAX 600000
#define REST_MS    3000

struct test_read test_start_put(struct test_three *three, size_t node, const char *path, size_t size,
                                uint64_t seed)
{
    struct test_read read = {0};
    uint8_t *bytes = malloc(size);

    assert_non_null(bytes);
    test_fill(bytes, size, seed);
    replica_merkle_content(bytes, size, &read.chunk.content);
    assert_int_equal(world_edit_put(three->world, node, &three->views[node], path, bytes, size), 0);
    free(bytes);

    snprintf(read.path, sizeof read.path, "%s", path);
    return read;
}

void test_start_add(struct test_program *program, struct test_read read)
{
    assert_true(program->n < TEST_PROGRAM_READS_MAX);
    program->reads[program->n++] = read;
}

void test_start_shuffle(struct test_program *program, uint64_t seed)
{
    for (size_t i = 1; i < program->n; i++) {
        const size_t other = gossip_mix(gossip_mix(seed) + i) % (i + 1);
        const struct test_read read = program->reads[i];

        program->reads[i] = program->reads[other];
        program->reads[other] = read;
    }
}

static uint64_t size_of(const struct trace_chunk *chunk)
{
    return replica_merkle_chunk_size(chunk->content.length, chunk->index);
}

uint64_t test_start_bytes(const struct test_program *program)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < program->n; i++)
        bytes += size_of(&program->reads[i].chunk);
    return bytes;
}

static void set_flag(void *flag)
{
    *(bool *)flag = true;
}

/* The world's shell has no hook for a wake-up between steps, so this stands in for it. */
static void report_read(struct test_three *three, const struct test_run *run, const struct trace_chunk *chunk)
{
    struct gossip_peer *peer = world_peer(three->world, run->node);
    struct gossip_rpc *rpc = gossip_peer_rpc(peer);
    const struct gossip_cache_read read = {.content = chunk->content,
                                           .offset = chunk->index * REPLICA_CHUNK_SIZE,
                                           .n = size_of(chunk),
                                           .is_miss = run->call != NULL,
                                           .volume = three->volume,
                                           .view = run->view};
    bool wants_step = false;

    rpc->wake = set_flag;
    rpc->wake_context = &wants_step;
    gossip_cache_note_read(peer, &read, world_time(three->world, run->node).now_ms);
    rpc->wake = NULL;

    if (wants_step)
        shell_step(three->world, run->node, &(struct gossip_peer_event){.kind = GOSSIP_PEER_EVENT_TIMER});
}

static void continue_run(struct test_three *three, struct test_run *run)
{
    const struct test_read *read = &run->program->reads[run->done];
    const struct gossip_swarm *swarm = gossip_peer_swarm(world_peer(three->world, run->node));
    const struct replica_piece piece = {REPLICA_PIECE_CHUNK, read->chunk.index};

    if (run->call == NULL && !replica_contents_has(swarm->contents, &read->chunk.content, piece)) {
        const struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                                    .volume = three->volume,
                                                    .content = read->chunk.content,
                                                    .first = read->chunk.index,
                                                    .count = 1,
                                                    .view = run->view,
                                                    .read.path = {read->path, strlen(read->path)}};
        run->call = world_call_request(three->world, run->node, &request);
        run->misses++;
    }
    if (run->call != NULL && world_call_code(run->call) == WORLD_PENDING)
        return;
    if (run->call != NULL)
        assert_int_equal(world_call_code(run->call), 0);

    report_read(three, run, &read->chunk);
    run->call = NULL;
    run->done++;
}

uint64_t test_start_run(struct test_three *three, struct test_run *runs, size_t n)
{
    uint64_t ms = 0;

    for (size_t running = n; running > 0; ms++) {
        running = 0;
        for (struct test_run *run = runs; run < runs + n; run++) {
            if (run->done < run->program->n)
                continue_run(three, run);
            running += run->done < run->program->n;
        }

        world_run_for(three->world, 1);
        test_sound(three->world);
        assert_true(ms < RUN_MS_MAX);
    }

    world_run_for(three->world, REST_MS);
    test_sound(three->world);
    return ms;
}
