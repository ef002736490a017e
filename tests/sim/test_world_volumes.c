/* The work of creating volumes, and of restarting their voters, grows in proportion to their number. */
#include "world_support.h"

#include "peer/peer.h"
#include "volume/quorum/voter/quorum_voter.h"

#include <stdio.h>

#define ROOMY_MS 600000
enum { VOTERS = 3, FEW = 40, FACTOR = 5 };
enum { CREATE_STEPS, CREATE_VISITS, RESTART_STEPS, RESTART_VISITS, COUNTS };

static uint64_t count_visits(const struct world *world)
{
    uint64_t visits = 0;
    for (size_t node = 0; node < VOTERS; node++)
        visits += world_peer(world, node)->table.visits;
    return visits;
}

static void add_volume(struct world *world, unsigned number)
{
    struct replica_id volume, view;
    uint8_t bytes[1000];
    char name[16];
    snprintf(name, sizeof name, "v%u", number);
    test_fill(bytes, sizeof bytes, number);
    assert_int_equal(world_cluster_create(world, 0, name, &volume), 0);
    assert_int_equal(world_view_open(world, 0, &volume, &view), 0);
    assert_int_equal(world_edit_put(world, 0, &view, "file", bytes, sizeof bytes), 0);
    assert_int_equal(world_view_commit(world, 0, &view), 0);
}

static bool all_vote(void *world)
{
    for (size_t node = 0; node < VOTERS; node++) {
        const struct attached_volume_table *table = &world_peer(world, node)->table;
        for (size_t i = 0; i < table->n; i++)
            if (table->items[i]->voting == NULL || table->items[i]->voting->is_checking)
                return false;
    }
    return true;
}

static void create_and_restart(unsigned volumes, uint64_t ret_counts[COUNTS])
{
    struct world_options options;
    world_options_default(&options);
    options.nodes = options.candidates = VOTERS;
    struct world *world = test_world(&options);
    assert_true(world_cluster_begin(world, ROOMY_MS));
    const uint64_t begun = world_steps(world);
    for (unsigned i = 0; i < volumes; i++)
        add_volume(world, i);
    ret_counts[CREATE_STEPS] = world_steps(world) - begun;
    ret_counts[CREATE_VISITS] = count_visits(world);

    world_run_for(world, 3000); /* Each volume becomes idle, and a sweep visits it. */
    for (size_t i = 0; i < volumes; i++)
        assert_int_equal(world_peer(world, 1)->table.items[i]->voting->prepares_capacity, 0);

    for (size_t node = 0; node < VOTERS; node++)
        world_node_crash(world, node, false);
    const uint64_t crashed = world_steps(world);
    for (size_t node = 0; node < VOTERS; node++)
        world_node_boot(world, node);
    assert_true(world_run_until(world, all_vote, world, ROOMY_MS));
    ret_counts[RESTART_STEPS] = world_steps(world) - crashed;
    ret_counts[RESTART_VISITS] = count_visits(world);
    test_sound(world);
    world_destroy(&world);
}

static void the_counts_per_volume_do_not_grow(void **state)
{
    static const char *const NAMES[COUNTS] = {"steps to create", "visits to create", "steps to restart",
                                              "visits to restart"};
    uint64_t few[COUNTS], many[COUNTS];
    (void)state;
    create_and_restart(FEW, few);
    create_and_restart(FEW * FACTOR, many);
    for (size_t i = 0; i < COUNTS; i++)
        print_message("%s: %llu, %llu\n", NAMES[i], (unsigned long long)few[i], (unsigned long long)many[i]);
    for (size_t i = 0; i < COUNTS; i++) /* Quadratic work would grow by FACTOR once more. */
        assert_in_range(many[i], 1, few[i] * FACTOR * 3 / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_counts_per_volume_do_not_grow)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
