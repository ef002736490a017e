/* Several contents that share their messages and turns. */
#include "swarm_support.h"
#include "transfer/swarm_wire.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MIB   ((size_t)1 << 20)
#define NODES 6
#define FILES 5
#define SEED  0

static struct swarm_net *net;

static int begin(void **state)
{
    (void)state;
    net = swarm_net_new(NODES, 1, NULL);
    return 0;
}

static int end(void **state)
{
    (void)state;
    swarm_net_destroy(&net);
    return 0;
}

/* Sends the seed n equal parts, without the last `cut` bytes. */
static int say(struct swarm_part part, size_t n, size_t cut)
{
    struct replica_buffer batch = {0};
    int rv;
    while (n-- > 0)
        REPLICA_ENCODE(&batch, swarm_wire_part, &part);
    rv = swarm_net_message(net, &net->nodes[1].principal, SEED, SWARM_BATCH, batch.data, batch.size - cut);
    replica_buffer_close(&batch);
    return rv;
}

static void a_batch_is_bounded_whole_and_flat(void **state)
{
    const struct swarm_part wait = {SWARM_WAIT, (const uint8_t *)"\x90", 1};
    (void)state;
    for (size_t n = 1; n <= SWARM_BATCH_PARTS_MAX + 1; n++)
        for (size_t cut = 0; cut < 4; cut++)
            assert_int_equal(say(wait, n, cut),
                             cut == 0 && n <= SWARM_BATCH_PARTS_MAX ? 0 : REPLICA_E_MALFORMED);
    assert_int_equal(say((struct swarm_part){SWARM_BATCH, (const uint8_t *)"\x09\xc4\x01\x90", 4}, 1, 0),
                     REPLICA_E_MALFORMED);
}

static void only_a_reader_of_the_volume_gets_a_turn_for_any_content(void **state)
{
    const struct swarm_ask wish = {.common = {.volume = net->volume, .content = SWARM_ANY_CONTENT, .run = 1}};
    struct replica_buffer payload = {0};
    (void)state;
    REPLICA_ENCODE(&payload, swarm_wire_wish, &wish);
    for (size_t may_read = 0; may_read < 2; may_read++) {
        net->nodes[1].stranger = !may_read;
        assert_int_equal(say((struct swarm_part){SWARM_WISH, payload.data, payload.size}, 1, 0), 0);
        assert_int_equal(net->nodes[SEED].update.sends_n, may_read);
    }
    replica_buffer_close(&payload);
}

static void files_arrive_despite_losses_a_liar_a_restart_and_a_death(void **state)
{
    struct replica_content_id ids[FILES];
    (void)state;
    net->loss_percent = 3;
    net->nodes[2].lies = true;
    for (size_t i = 0; i < FILES; i++)
        ids[i] = swarm_net_put(net, SEED, i + 1, (2 + i) * MIB + i);
    for (size_t node = 1; node < NODES; node++)
        swarm_net_want_all(net, node, ids, FILES, SEED);
    assert_true(swarm_net_run_until_filled(net, 3, &ids[0], 600000));
    swarm_net_restart(net, 3, NULL);
    swarm_net_want_all(net, 3, ids, FILES, SEED);
    net->nodes[NODES - 1].dead = true;
    for (size_t node = 1; node < NODES - 1; node++)
        for (size_t i = 0; i < FILES; i++)
            assert_true(swarm_net_run_until_filled(net, node, &ids[i], 600000));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_batch_is_bounded_whole_and_flat, begin, end),
        cmocka_unit_test_setup_teardown(only_a_reader_of_the_volume_gets_a_turn_for_any_content, begin, end),
        cmocka_unit_test_setup_teardown(files_arrive_despite_losses_a_liar_a_restart_and_a_death, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
