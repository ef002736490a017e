/* Versions of a file that are fetched at the same time transfer and store their common chunks once. */
#include "replica/merkle.h"
#include "swarm_support.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define KIB      ((size_t)1 << 10)
#define MIB      ((size_t)1 << 20)
#define BASE     (4 * MIB)
#define APPENDED (100 * KIB)
#define VERSIONS 15u

/* A seed gives the same bytes at any length, so each version extends the one before. */
static struct replica_content_id put_version(struct swarm_net *net, size_t node, size_t version)
{
    return swarm_net_put(net, node, 1, BASE + version * APPENDED);
}

static void the_history_of_a_log_is_fetched_once(void **state)
{
    struct swarm_net *net = swarm_net_new(2, 1, NULL);
    struct replica_content_id ids[VERSIONS];
    struct replica_contents_totals totals;
    uint64_t distinct = BASE + MIB; /* the full chunks, and then each version's last one */
    (void)state;
    for (size_t i = 0; i < VERSIONS; i++) {
        ids[i] = put_version(net, 0, i * 7 % VERSIONS);
        distinct += ids[i].length % MIB;
    }
    swarm_net_want_all(net, 1, ids, VERSIONS, 0);
    for (size_t i = 0; i < VERSIONS; i++) {
        assert_true(swarm_net_run_until_filled(net, 1, &ids[i], 10000));
        assert_int_equal(replica_contents_verify(net->nodes[1].contents, &ids[i], NULL, NULL), 0);
    }
    replica_contents_totals(net->nodes[1].contents, &totals);
    assert_int_equal(totals.bytes, distinct);
    assert_in_range(net->nodes[0].uploaded, distinct, distinct + 64 * KIB /* ids */);
    replica_contents_check_invariants(net->nodes[1].contents);
    swarm_net_destroy(&net);
}

/* Node 2 has the first version, sends its ids, and then stops. Node 0 has the second. */
static struct swarm_net *begin_with_a_stalled_leader(struct replica_content_id *ret_second)
{
    struct swarm_net *net = swarm_net_new(3, 1, NULL);
    const struct replica_content_id first = put_version(net, 2, 1);
    *ret_second = put_version(net, 0, 2);
    swarm_net_want(net, 1, &first, 2, 0);
    while (
        !replica_contents_has(net->nodes[1].contents, &first, (struct replica_piece){REPLICA_PIECE_PAGE, 0}))
        swarm_net_run(net, 1);
    net->nodes[2].mute = true;
    swarm_net_want(net, 1, ret_second, 0, 0);
    swarm_net_run(net, 500);
    assert_int_equal(swarm_net_chunks(net, 1, ret_second), 0);
    return net;
}

static void a_leader_that_stalls_is_not_waited_for(void **state)
{
    struct replica_content_id second;
    struct swarm_net *net = begin_with_a_stalled_leader(&second);
    (void)state;
    assert_true(swarm_net_run_until_filled(net, 1, &second, 2500));
    swarm_net_destroy(&net);
}

static void a_reader_does_not_wait_for_the_leader(void **state)
{
    struct replica_content_id second;
    struct swarm_net *net = begin_with_a_stalled_leader(&second);
    (void)state;
    swarm_net_want_range(net, 1, &second, 0, 1, 1, 7);
    assert_true(swarm_net_run_until_answer(net, 1, 7, 100));
    assert_int_equal(net->nodes[1].code, 0);
    swarm_net_destroy(&net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_history_of_a_log_is_fetched_once),
        cmocka_unit_test(a_leader_that_stalls_is_not_waited_for),
        cmocka_unit_test(a_reader_does_not_wait_for_the_leader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
