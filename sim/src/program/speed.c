/* speed: how fast this machine runs worlds, and what a node of them takes. docs/internals/simulation.md has the figures
 * that we expect. */
#include "plan/run.h"
#include "program/arguments.h"
#include "program/clock.h"
#include "program/verbs.h"
#include "sim/heap.h"
#include "sim/world.h"

#include <inttypes.h>
#include <stdio.h>

#define FORM_MS 600000 /* virtual; by then everybody knows everybody, or never will */

struct speed {
    uint64_t nodes, seconds, seeds;
};

/* Everybody knows everybody, and the cluster. */

struct forming {
    const struct world *world;
    size_t nodes, next; /* those before next do */
};

static bool is_formed(void *context)
{
    struct forming *forming = context;
    for (; forming->next < forming->nodes; forming->next++) {
        const struct gossip_peer *peer = world_peer(forming->world, forming->next);
        struct replica_id cluster = gossip_control_cluster(gossip_peer_control(peer));
        if (gossip_member_count(gossip_peer_member(peer)) < forming->nodes || replica_id_is_zero(&cluster))
            return false;
    }
    return true;
}

static void measure_membership(const struct speed *speed)
{
    struct forming forming = {.nodes = (size_t)speed->nodes};
    struct world_options options;
    struct world *world;
    size_t before = heap_in_use();
    double began = clock_processor_s();
    uint64_t steps;
    world_options_default(&options);
    options.nodes = (size_t)speed->nodes;
    options.founders = speed->nodes < 3 ? 1 : 3;
    forming.world = world = world_new(&options);
    for (size_t i = 0; i < options.nodes; i++)
        world_node_boot(world, i);
    if (!world_run_until(world, is_formed, &forming, FORM_MS))
        arguments_refuse("%" PRIu64 " nodes did not form a cluster within %d virtual seconds", speed->nodes,
                         FORM_MS / 1000);
    printf("%" PRIu64 " nodes formed in %.1f virtual seconds: %" PRIu64 " events, %.1f s\n", speed->nodes,
           (double)world_now(world) / 1000, world_steps(world), clock_processor_s() - began);
    steps = world_steps(world);
    began = clock_processor_s();
    world_run_for(world, speed->seconds * 1000);
    steps = world_steps(world) - steps;
    printf("membership alone: %.0f events/s (%" PRIu64 " virtual seconds, %" PRIu64 " events)\n",
           (double)steps / (clock_processor_s() - began), speed->seconds, steps);
    printf("memory: %.0f bytes a node\n", (double)(heap_in_use() - before) / (double)speed->nodes);
    world_destroy(&world);
}

static void measure_seeds(const struct speed *speed)
{
    const struct plan_size size = {.nodes = 9, .ops = 60};
    double began = clock_processor_s();
    uint64_t failed = 0, virtual_ms = 0;
    for (uint64_t seed = 1; seed <= speed->seeds; seed++) {
        struct plan_result result;
        struct plan plan;
        plan_draw(seed, &size, &plan);
        plan_run(&plan, NULL, &result);
        plan_close(&plan);
        failed += result.failure[0] != '\0';
        virtual_ms += result.ended_ms;
    }
    printf("9 nodes, 60 operations, all faults: %.1f seeds/s (%" PRIu64
           " seeds of %.0f virtual seconds, %" PRIu64 " failed)\n",
           (double)speed->seeds / (clock_processor_s() - began), speed->seeds,
           (double)virtual_ms / 1000 / (double)speed->seeds, failed);
}

int verb_speed(int argc, char **argv)
{
    struct speed speed = {.nodes = 1000, .seconds = 20, .seeds = 100};
    const struct argument arguments[] = {
        {.name = "--nodes",
         .value = "N",
         .help = "number of idle nodes, which run only the membership protocol",
         .number = &speed.nodes,
         .max = WORLD_NODES_MAX},
        {.name = "--seconds",
         .value = "N",
         .help = "virtual seconds to simulate",
         .number = &speed.seconds,
         .min = 1,
         .max = 100000},
        {.name = "--seeds",
         .value = "N",
         .help = "number of seeds to check",
         .number = &speed.seeds,
         .max = 1000000},
        {0},
    };
    arguments_read(argc, argv,
                   "Measures, on one core, the events (node steps) per second among idle nodes, the memory "
                   "per node, and the seeds that\n"
                   "check runs per second. An option that is 0 skips its measurement.",
                   arguments);
    if (speed.nodes > 0)
        measure_membership(&speed);
    if (speed.seeds > 0)
        measure_seeds(&speed);
    return 0;
}
