/* Who is taken for dead, when, and by whom. */
#include "member_support.h"

#include "replica/error.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* Lost packets cause suspicions, and every one is refuted in time. */
static void loss_alone_kills_nobody(void **state)
{
    struct member_net net;
    (void)state;
    member_net_init(&net, 11);
    for (size_t i = 0; i < 10; i++)
        member_net_boot(&net, i, 1, i == 0 ? 1 : 0);
    member_net_run(&net, 5000);
    net.loss_percent = 10;
    member_net_run(&net, 120000);
    for (size_t i = 0; i < 10; i++)
        assert_int_equal(net.nodes[i].dead_notes, 0);
    member_net_close(&net);
}

/* A node that did nothing for a while (stopped, starved) hears itself called dead, objects, and judges nobody
 * by what it did not hear meanwhile. */
static void who_was_paused_judges_nobody(void **state)
{
    struct member_net net;
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct replica_id suspect = member_net_store(5);
        struct gossip_member *member;
        uint64_t until_ms;
        member_net_init(&net, seed);
        member_net_begin(&net, 10);
        until_ms = net.now_ms + 30000;
        member = net.nodes[3].member;
        {
            struct gossip_update update; /* it suspects one that will not reach it with its objection */
            gossip_update_init(&update);
            member_merge_suspect(member, member_table_find(member, &suspect), net.now_ms, &update);
            gossip_update_close(&update);
        }
        net.nodes[3].up = false; /* and what was sent to it is lost */
        member_net_run(&net, 30000);
        assert_int_equal(member_net_state(&net, 0, 3), GOSSIP_MEMBER_DEAD);
        net.nodes[3].up = true;
        net.nodes[3].wake_ms = until_ms;
        member_net_run(&net, 20000);
        assert_int_equal(net.nodes[3].dead_notes, 0);
        for (size_t i = 0; i < 10; i++)
            assert_int_equal(member_net_state(&net, i, 3), GOSSIP_MEMBER_ALIVE);
        member_net_close(&net);
    }
}

/* A suspect has the less time the more suspect it: from six times the shortest, evenly in the logarithm of
 * who confirms, to the shortest with three. */
static void confirmations_shorten_suspicion(void **state)
{
    static const uint64_t AFTER_MS[] = {36000, 21000, 12226,
                                        6000}; /* 30000 · log(c + 1) / log(4) less than the longest */
    (void)state;
    for (size_t confirmed = 0; confirmed <= 3; confirmed++) {
        struct gossip_update update;
        struct member_net net;
        struct replica_id suspect = member_net_store(5),
                          others[3] = {member_net_store(1), member_net_store(2), member_net_store(3)};
        struct gossip_member *member;
        member_net_init(&net, 37);
        net.options.suspicion_min = 6;
        member_net_begin(&net, 10);
        member = net.nodes[0].member;
        gossip_update_init(&update);
        member_merge_suspect(member, member_table_find(member, &suspect), net.now_ms, &update);
        assert_int_equal(member_suspicion_confirm(member, member_table_find(member, &suspect)->about->slot,
                                                  others, confirmed),
                         confirmed > 0);
        assert_false(member_suspicion_confirm(member, member_table_find(member, &suspect)->about->slot,
                                              others, confirmed));
        assert_in_range(member->suspicion_ms - net.now_ms, AFTER_MS[confirmed] - 5, AFTER_MS[confirmed] + 5);
        assert_int_equal(member_suspicion_over(member, member->suspicion_ms - 1), DIRECTORY_NONE);
        assert_int_equal(member_suspicion_over(member, member->suspicion_ms),
                         member_table_find(member, &suspect)->about->slot);
        gossip_update_close(&update);
        member_net_close(&net);
    }
}

/* A node that hears from nobody doubts itself, and takes its time with its verdicts; one whose helpers say
 * that they hear as little from the target does not. */
static void a_deaf_node_doubts_itself(void **state)
{
    struct member_net net;
    (void)state;
    member_net_init(&net, 41);
    member_net_begin(&net, 10);
    member_net_kill(&net, 9);
    member_net_run(&net, 20000);
    for (size_t i = 0; i < 9; i++)
        assert_in_range(net.nodes[i].member->health, 0, 1);
    net.nodes[4].group = 1;
    member_net_run(&net, 20000);
    assert_in_range(net.nodes[4].member->health, 4, net.options.health_max);
    assert_in_range(net.nodes[4].member->suspicions_n, 1,
                    6); /* of eight; at a steady pace it had suspected all */
    net.nodes[4].group = 0;
    member_net_run(&net, 30000);
    assert_int_equal(net.nodes[4].member->health, 0);
    member_net_close(&net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(loss_alone_kills_nobody),
        cmocka_unit_test(who_was_paused_judges_nobody),
        cmocka_unit_test(confirmations_shorten_suspicion),
        cmocka_unit_test(a_deaf_node_doubts_itself),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
