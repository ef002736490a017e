/* What the swarm tells people: who feeds whom at which rate, and for each cause of a standstill, that it is named when it is
 * brought about. */
#include "gossip/swarm_report.h"
#include "swarm_support.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#define MIB    ((size_t)1 << 20)
#define NOBODY SIZE_MAX

static size_t report(const struct swarm_net *net, size_t node, struct gossip_swarm_transfer *ret, size_t max)
{
    bool more;
    return gossip_swarm_report_transfers(net->nodes[node].swarm, net->now_ms, ret, max, &more);
}

/* The one transfer of a node. */
static struct gossip_swarm_transfer only(const struct swarm_net *net, size_t node)
{
    struct gossip_swarm_transfer transfers[2] = {{.present = 0}};
    assert_int_equal(report(net, node, transfers, 2), 1);
    return transfers[0];
}

/* Two sources of 3 MiB/s each: both are named with what they gave, and the rates are those of their links. */
static void sources_and_their_rates(void **state)
{
    struct swarm_net *net = swarm_net_new(3, 2, NULL);
    struct replica_content_id id = swarm_net_put(net, 0, 1, 60 * MIB);
    struct gossip_swarm_transfer transfer;
    struct gossip_swarm_rates rates;
    uint64_t given = 0;
    (void)state;
    swarm_net_put(net, 1, 1, 60 * MIB);
    net->nodes[0].rate = net->nodes[1].rate = 3 * MIB / 1000;
    swarm_net_want(net, 2, &id, NOBODY, 0);
    swarm_net_run(net, 6000);
    transfer = only(net, 2);
    assert_true(replica_content_id_equal(&transfer.content, &id));
    assert_true(replica_id_equal(&transfer.volume, &net->volume));
    assert_int_equal(transfer.stall, GOSSIP_STALL_NONE);
    assert_int_equal(transfer.from_n, 2);
    for (size_t i = 0; i < 2; i++) {
        given += transfer.from[i].bytes;
        assert_in_range(transfer.from[i].rate, 2 * MIB, 4 * MIB);
    }
    assert_in_range(given - transfer.present - transfer.duplicate_bytes, 1,
                    4096); /* ids of chunks came, too */
    assert_in_range(transfer.rate, 5 * MIB, 7 * MIB);
    rates = gossip_swarm_report_rates(net->nodes[2].swarm, net->now_ms);
    assert_in_range(rates.received, 5 * MIB, 7 * MIB);
    assert_int_equal(rates.sent, 0);
    assert_in_range(gossip_swarm_report_rates(net->nodes[0].swarm, net->now_ms).sent, 2 * MIB, 4 * MIB);
    net->nodes[0].dead = net->nodes[1].dead = true;
    swarm_net_run(net, 10000);              /* what was on its way arrives */
    assert_int_equal(only(net, 2).rate, 0); /* of the last few seconds only */
    swarm_net_destroy(&net);
}

/* Nobody has it: all who could be asked say so. */
static void no_holder(void **state)
{
    struct swarm_net *net = swarm_net_new(2, 2, NULL), *elsewhere = swarm_net_new(1, 1, NULL);
    const size_t sizes[] = {100, 3 * MIB};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct replica_content_id id = swarm_net_put(elsewhere, 0, 1, sizes[i]);
        swarm_net_want(net, 1, &id, NOBODY, 0);
        swarm_net_run(net, 1000);
        assert_int_equal(only(net, 1).stall, GOSSIP_STALL_NO_HOLDER);
        swarm_net_put(net, 0, 1, sizes[i]);
        assert_true(swarm_net_run_until_filled(net, 1, &id, 60000));
        assert_int_equal(report(net, 1, NULL, 0), 0);
    }
    swarm_net_destroy(&elsewhere);
    swarm_net_destroy(&net);
}

/* The only holder does not answer, from the beginning or midway. */
static void unreachable(void **state)
{
    (void)state;
    for (int midway = 0; midway < 2; midway++) {
        struct swarm_net *net = swarm_net_new(2, 2, NULL);
        struct replica_content_id id = swarm_net_put(net, 0, 1, 40 * MIB);
        net->nodes[0].dead = !midway;
        swarm_net_want(net, 1, &id, 0, 0);
        swarm_net_run(net, 100);
        net->nodes[0].dead = true;
        assert_int_equal(only(net, 1).stall, GOSSIP_STALL_NONE); /* it may yet */
        swarm_net_run(net, 12000);
        assert_int_equal(only(net, 1).stall, GOSSIP_STALL_UNREACHABLE);
        assert_int_equal(only(net, 1).present > 0, midway);
        swarm_net_destroy(&net);
    }
}

/* The only copy is damaged. */
static void hash(void **state)
{
    const size_t sizes[] = {100, 3 * MIB};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct swarm_net *net = swarm_net_new(2, 2, NULL);
        struct replica_content_id id = swarm_net_put(net, 0, 1, sizes[i]);
        net->nodes[0].lies = true;
        swarm_net_want(net, 1, &id, 0, 0);
        swarm_net_run(net, 2000);
        assert_int_equal(only(net, 1).stall, GOSSIP_STALL_HASH);
        swarm_net_destroy(&net);
    }
}

/* The disk is full, from the beginning or midway; then there is room again. */
static void disk(void **state)
{
    (void)state;
    for (int midway = 0; midway < 2; midway++) {
        struct swarm_net *net = swarm_net_new(2, 2, NULL);
        struct replica_content_id id = swarm_net_put(net, 0, 1, 40 * MIB);
        if (!midway)
            memory_contents_fill(net->nodes[1].contents, true);
        swarm_net_want(net, 1, &id, 0, 0);
        swarm_net_run(net, 100);
        memory_contents_fill(net->nodes[1].contents, true);
        swarm_net_run(net, 2000);
        assert_int_equal(only(net, 1).stall, GOSSIP_STALL_DISK);
        memory_contents_fill(net->nodes[1].contents, false);
        assert_true(swarm_net_run_until_filled(net, 1, &id, 60000));
        swarm_net_destroy(&net);
    }
}

/* As many bytes as may be under way are asked of one who does not send them: the other content has a holder, and no turn. */
static void credit(void **state)
{
    struct gossip_swarm_options options;
    struct gossip_swarm_transfer transfers[2];
    struct replica_content_id first, second;
    struct swarm_net *net;
    (void)state;
    gossip_swarm_options_default(&options);
    options.credit_bytes = MIB;
    options.request_ms_min = 60000;
    net = swarm_net_new(3, 0, &options);
    first = swarm_net_put(net, 0, 1, MIB);
    second = swarm_net_put(net, 1, 2, MIB - 1);
    net->nodes[0].mute = true;
    swarm_net_want(net, 2, &first, 0, 0);
    swarm_net_want(net, 2, &second, 1, 0);
    swarm_net_run(net, options.stalled_ms);
    assert_int_equal(report(net, 2, transfers, 2), 2); /* the larger one first */
    assert_int_equal(transfers[0].stall, GOSSIP_STALL_UNREACHABLE);
    assert_int_equal(transfers[1].stall, GOSSIP_STALL_CREDIT);
    swarm_net_destroy(&net);
}

/* Of many contents the report has those that stand still, then the largest, and says that there are more. */
static void report_is_bounded(void **state)
{
    enum { N = 100, MAX = 5 };
    struct swarm_net *net = swarm_net_new(2, 2, NULL), *elsewhere = swarm_net_new(1, 1, NULL);
    struct replica_content_id lost = swarm_net_put(elsewhere, 0, 1, 10);
    struct gossip_swarm_transfer transfers[MAX];
    bool more;
    (void)state;
    swarm_net_want(net, 1, &lost, NOBODY, 0);
    swarm_net_run(net, 1000);
    net->nodes[0].rate = 1; /* 1 KB/s */
    for (size_t i = 0; i < N; i++) {
        struct replica_content_id id = swarm_net_put(net, 0, i + 2, 1000 + i);
        swarm_net_want(net, 1, &id, 0, 0);
    }
    assert_int_equal(gossip_swarm_report_transfers(net->nodes[1].swarm, net->now_ms, transfers, MAX, &more),
                     MAX);
    assert_true(more);
    assert_true(replica_content_id_equal(&transfers[0].content, &lost));
    for (size_t i = 1; i < MAX; i++)
        assert_int_equal(transfers[i].content.length, 1000 + N - i);
    swarm_net_destroy(&elsewhere);
    swarm_net_destroy(&net);
}

/* Whoever may not read the volume does not learn who has what. */
static void what_is_here_is_for_readers(void **state)
{
    struct swarm_net *net = swarm_net_new(2, 2, NULL);
    struct replica_content_id id = swarm_net_put(net, 0, 1, 3 * MIB);
    const struct gossip_principal *reader = &net->nodes[1].principal;
    (void)state;
    assert_true(gossip_swarm_report_have(net->nodes[0].swarm, reader, &net->volume, &id).whole);
    assert_false(gossip_swarm_report_have(net->nodes[1].swarm, reader, &net->volume, &id).whole);
    net->nodes[1].stranger = true;
    assert_false(gossip_swarm_report_have(net->nodes[0].swarm, reader, &net->volume, &id).whole);
    net->nodes[1].stranger = false;
    net->nodes[0].denies = true; /* it is none of that volume's */
    assert_false(gossip_swarm_report_have(net->nodes[0].swarm, reader, &net->volume, &id).whole);
    assert_true(gossip_swarm_report_have(net->nodes[0].swarm, NULL, &net->volume, &id).whole);
    swarm_net_destroy(&net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sources_and_their_rates),
        cmocka_unit_test(no_holder),
        cmocka_unit_test(unreachable),
        cmocka_unit_test(hash),
        cmocka_unit_test(disk),
        cmocka_unit_test(credit),
        cmocka_unit_test(report_is_bounded),
        cmocka_unit_test(what_is_here_is_for_readers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
