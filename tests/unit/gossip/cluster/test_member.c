/* Who comes, goes, returns and is forgotten. */
#include "member_support.h"

#include "replica/error.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* A dead node of three is known to both others within ten seconds, and not before its suspicion could have
 * been refuted. */
static void dead_is_noticed(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct member_net net;
        member_net_three(&net, seed);
        member_net_kill(&net, 2);
        member_net_run(&net, 3900);
        assert_int_not_equal(member_net_state(&net, 0, 2), GOSSIP_MEMBER_DEAD);
        member_net_run(&net, 6100);
        assert_int_equal(member_net_state(&net, 0, 2), GOSSIP_MEMBER_DEAD);
        assert_int_equal(member_net_state(&net, 1, 2), GOSSIP_MEMBER_DEAD);
        assert_int_equal(net.nodes[0].dead_notes, 1);
        assert_int_equal(member_net_state(&net, 0, 1), GOSSIP_MEMBER_ALIVE);
        member_net_close(&net);
    }
}

/* It comes back with a higher generation and is taken back, even while its old self is still counted as
 * alive. */
static void returning_is_taken_back(void **state)
{
    struct member_net net;
    (void)state;
    member_net_three(&net, 3);
    member_net_kill(&net, 2);
    member_net_run(&net, 15000);
    member_net_boot(&net, 2, 2, 0);
    member_net_run(&net, 3000);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(member_net_state(&net, i, 2), GOSSIP_MEMBER_ALIVE);
    assert_int_equal(member_net_state(&net, 2, 1), GOSSIP_MEMBER_ALIVE);
    assert_int_equal(net.nodes[1].dead_notes, 1);
    member_net_kill(&net, 2);
    member_net_boot(&net, 2, 3, 0);
    member_net_run(&net, 2000);
    assert_int_equal(member_net_state(&net, 1, 2), GOSSIP_MEMBER_ALIVE);
    assert_int_equal(net.nodes[1].dead_notes, 2); /* of the life that ended unnoticed */
    member_net_close(&net);
}

/* A partition heals although each side had declared the other dead. */
static void partition_heals(void **state)
{
    struct member_net net;
    (void)state;
    member_net_three(&net, 5);
    net.nodes[2].group = 1;
    member_net_run(&net, 60000);
    assert_int_equal(member_net_state(&net, 0, 2), GOSSIP_MEMBER_DEAD);
    assert_int_equal(member_net_state(&net, 2, 0), GOSSIP_MEMBER_DEAD);
    net.nodes[2].group = 0;
    member_net_run(&net, 5000);
    for (size_t i = 0; i < 3; i++)
        for (size_t j = 0; j < 3; j++)
            assert_int_equal(member_net_state(&net, i, j), GOSSIP_MEMBER_ALIVE);
    member_net_close(&net);
}

/* A false rumour of one's death is refuted by a higher incarnation. */
static void rumour_is_refuted(void **state)
{
    struct member_net net;
    struct replica_id id = member_net_store(2);
    struct gossip_member_record before, after;
    (void)state;
    member_net_three(&net, 7);
    gossip_member_self(net.nodes[2].member, &before);
    {
        struct gossip_update update;
        gossip_update_init(&update);
        member_merge_set_state(net.nodes[0].member, member_table_find(net.nodes[0].member, &id)->about->slot,
                               GOSSIP_MEMBER_DEAD, net.now_ms, &update);
        gossip_update_close(&update);
    }
    assert_int_equal(member_net_state(&net, 0, 2), GOSSIP_MEMBER_DEAD);
    member_net_run(&net, 5000);
    assert_int_equal(member_net_state(&net, 0, 2), GOSSIP_MEMBER_ALIVE);
    assert_int_equal(member_net_state(&net, 1, 2), GOSSIP_MEMBER_ALIVE);
    gossip_member_self(net.nodes[2].member, &after);
    assert_true(after.incarnation > before.incarnation);
    member_net_close(&net);
}

/* Another store takes over a dead one's address: the new one is alive, the former one stays dead. */
static void address_is_recycled(void **state)
{
    struct member_net net;
    struct gossip_member_record record = member_net_record(3, 1);
    struct gossip_member_event start = {.kind = GOSSIP_MEMBER_EVENT_START};
    const char *endpoint = member_net_address(0);
    (void)state;
    member_net_three(&net, 9);
    member_net_kill(&net, 2);
    record.endpoint = member_net_address(2);
    member_net_boot_as(&net, 3, &record, &endpoint, 1);
    assert_int_equal(member_net_step(&net, 3, &start), 0);
    member_net_run(&net, 12000);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(member_net_state(&net, i, 2), GOSSIP_MEMBER_DEAD);
        assert_int_equal(member_net_state(&net, i, 3), GOSSIP_MEMBER_ALIVE);
    }
    member_net_close(&net);
}

/* Copies of a stopped store start with one generation, so neither's record is the newer one. */
static void a_copy_replaces_the_record_of_its_twin(void **state)
{
    struct member_net net;
    struct gossip_member_record copy = member_net_record(2, 1), known;
    struct gossip_member_event start = {.kind = GOSSIP_MEMBER_EVENT_START};
    const char *endpoint = member_net_address(0);
    (void)state;
    member_net_three(&net, 9);
    member_net_run(&net, 60000);

    member_net_kill(&net, 2);
    copy.name = "copy";
    member_net_boot_as(&net, 2, &copy, &endpoint, 1);
    assert_int_equal(member_net_step(&net, 2, &start), 0);
    member_net_run(&net, 60000);

    for (size_t i = 0; i < 2; i++) {
        assert_true(gossip_member_find(net.nodes[i].member, &copy.store, &known));
        assert_string_equal(known.name, "copy");
    }
    member_net_close(&net);
}

/* Fifty nodes that know one address come to know each other, at a bounded cost. */
static void fifty_join_through_one(void **state)
{
    struct member_net net;
    uint64_t before;
    (void)state;
    member_net_init(&net, 13);
    net.loss_percent = 5;
    for (size_t i = 0; i < 50; i++)
        member_net_boot(&net, i, 1, i == 0 ? 1 : 0);
    member_net_run(&net, 10000);
    for (size_t i = 0; i < 50; i++)
        for (size_t j = 0; j < 50; j++) {
            struct replica_id id = member_net_store(j);
            assert_true(gossip_member_is_alive(net.nodes[i].member, &id)); /* some may just be suspected */
        }
    net.loss_percent = 0;
    member_net_run(&net, 60000);
    before = net.sent;
    member_net_run(&net, 60000);
    /* About two messages per member and period, and a little for exchanges of everything. */
    assert_true(net.sent - before < 50 * 60 * 22 / 10);
    member_net_close(&net);
}

/* A node that leaves says so: it is not mistaken for dead, and one that is asked while it still ends does not
 * seem to be back. */
static void leaving_is_told(void **state)
{
    struct member_net net;
    struct gossip_member_event leave = {.kind = GOSSIP_MEMBER_EVENT_LEAVE};
    (void)state;
    member_net_three(&net, 17);
    assert_int_equal(member_net_step(&net, 1, &leave), 0);
    member_net_run(&net, 100);
    assert_int_equal(member_net_state(&net, 0, 1), GOSSIP_MEMBER_LEFT);
    assert_int_equal(member_net_state(&net, 2, 1), GOSSIP_MEMBER_LEFT);
    member_net_run(&net, 5000);
    assert_int_equal(member_net_state(&net, 0, 1), GOSSIP_MEMBER_LEFT);
    member_net_kill(&net, 1);
    member_net_run(&net, 20000);
    assert_int_equal(member_net_state(&net, 0, 1), GOSSIP_MEMBER_LEFT);
    assert_int_equal(net.nodes[0].dead_notes, 1);
    member_net_boot(&net, 1, 2, 0);
    member_net_run(&net, 3000);
    assert_int_equal(member_net_state(&net, 2, 1), GOSSIP_MEMBER_ALIVE);
    member_net_close(&net);
}

/* The first node of a cluster was given no address to join at; started again it is found by the others. */
static void one_that_left_and_knows_nobody_is_found(void **state)
{
    struct member_net net;
    struct gossip_member_event leave = {.kind = GOSSIP_MEMBER_EVENT_LEAVE};
    struct gossip_member_record again = member_net_record(0, 2 /* generation */);
    (void)state;
    member_net_three(&net, 19);
    assert_int_equal(member_net_step(&net, 0, &leave), 0);
    member_net_run(&net, 100);
    assert_int_equal(member_net_state(&net, 1, 0), GOSSIP_MEMBER_LEFT);
    member_net_kill(&net, 0);
    member_net_run(&net, 20000);
    member_net_boot_as(&net, 0, &again, NULL, 0);
    assert_int_equal(
        member_net_step(&net, 0, &(struct gossip_member_event){.kind = GOSSIP_MEMBER_EVENT_START}), 0);
    member_net_run(&net, 3000);
    assert_int_equal(member_net_state(&net, 1, 0), GOSSIP_MEMBER_ALIVE);
    assert_int_equal(member_net_state(&net, 2, 0), GOSSIP_MEMBER_ALIVE);
    assert_int_equal(gossip_member_count(net.nodes[0].member), 3);
    member_net_close(&net);
}

/* Who was started again without an address to join at knows all others as soon as one of them has pinged it:
 * they count on its answers. */
static void restarted_one_learns_from_the_first_it_hears(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct gossip_member_record again = member_net_record(0, 2 /* generation */);
        struct member_net net;
        member_net_init(&net, seed);
        for (size_t i = 0; i < 20; i++)
            member_net_boot(&net, i, 1, i == 0 ? 1 : 0);
        member_net_run(&net, 10000);
        member_net_kill(&net, 0);
        member_net_boot_as(&net, 0, &again, NULL, 0);
        assert_int_equal(
            member_net_step(&net, 0, &(struct gossip_member_event){.kind = GOSSIP_MEMBER_EVENT_START}), 0);
        while (gossip_member_count(net.nodes[0].member) == 1)
            member_net_run(&net, 1);
        member_net_run(&net, 4 * MEMBER_DELAY_MS);
        assert_int_equal(gossip_member_count(net.nodes[0].member), 20);
        member_net_close(&net);
    }
}

/* Who is gone is forgotten after a time, and comes back by nothing that others still remember: a cluster
 * whose members come and go does not grow. */
static void the_gone_are_forgotten(void **state)
{
    struct member_net net;
    (void)state;
    member_net_init(&net, 29);
    net.options.gone_s = 300;
    member_net_begin(&net, 6);
    net.options.gone_s = 100; /* some remember longer than others */
    for (size_t i = 6; i < 12; i++)
        member_net_boot(&net, i, 1, 0);
    member_net_run(&net, 10000);
    for (size_t i = 3; i < 9; i++)
        member_net_kill(&net, i);
    member_net_run(&net, 90000);
    assert_int_equal(gossip_member_count(net.nodes[0].member), 12); /* not before its time */
    assert_int_equal(gossip_member_count(net.nodes[9].member), 12);
    member_net_run(&net, 90000);
    assert_int_equal(gossip_member_count(net.nodes[9].member),
                     6); /* though the first three know them still */
    assert_int_equal(gossip_member_count(net.nodes[0].member), 12);
    member_net_run(&net, 200000);
    assert_int_equal(gossip_member_count(net.nodes[0].member), 6);
    assert_int_equal(gossip_directory_count(net.directory), 6);
    member_net_close(&net);
}

/* Node 0 stays, node 1 is a storage node that dies, and so many caches die with it. Returns 850 s after the deaths. */
static void lose_caches(struct member_net *net, size_t caches)
{
    const char *first = member_net_address(0);
    member_net_init(net, 37);
    for (size_t i = 0; i < 2 + caches; i++) {
        struct gossip_member_record record = member_net_record(i, 1);
        record.roles = i < 2 ? GOSSIP_MEMBER_VOTE : 0;
        member_net_boot_as(net, i, &record, &first, 1);
        assert_int_equal(
            member_net_step(net, i, &(struct gossip_member_event){.kind = GOSSIP_MEMBER_EVENT_START}), 0);
    }
    member_net_run(net, 10000);
    for (size_t i = 1; i < 2 + caches; i++)
        member_net_kill(net, i);
    member_net_run(net, 850000);
    assert_int_equal(gossip_member_count(net->nodes[0].member), 2 + caches);
}

static void a_few_departed_caches_are_remembered(void **state)
{
    struct member_net net;
    (void)state;
    lose_caches(&net, MEMBER_GONE_CACHES_KEPT);
    member_net_run(&net, 3600000);
    assert_int_equal(gossip_member_count(net.nodes[0].member), 2 + MEMBER_GONE_CACHES_KEPT);
    member_net_close(&net);
}

static void many_departed_caches_are_not_probed_and_are_forgotten(void **state)
{
    struct member_net net;
    (void)state;
    lose_caches(&net, MEMBER_GONE_CACHES_KEPT + 1);
    const uint64_t sent = net.sent;
    member_net_run(&net, 40000);
    assert_in_range(net.sent - sent, 0, 10 /* of 40 periods; the storage node is still probed */);
    member_net_run(&net, 600000);
    assert_int_equal(gossip_member_count(net.nodes[0].member), 2);
    assert_int_equal(member_net_state(&net, 0, 1), GOSSIP_MEMBER_DEAD);
    member_net_close(&net);
}

/* After a partition so long that each side has forgotten the other, they find each other by their --join
 * addresses. */
static void forgotten_sides_find_each_other(void **state)
{
    struct member_net net;
    (void)state;
    member_net_init(&net, 31);
    net.options.gone_s = 60;
    member_net_begin(&net, 8);
    for (size_t i = 4; i < 8; i++)
        net.nodes[i].group = 1;
    member_net_run(&net, 200000);
    for (size_t i = 0; i < 8; i++)
        assert_int_equal(gossip_member_count(net.nodes[i].member), 4);
    for (size_t i = 4; i < 8; i++)
        net.nodes[i].group = 0;
    member_net_run(&net, 100000);
    for (size_t i = 0; i < 8; i++)
        assert_int_equal(gossip_member_alive(net.nodes[i].member), 8);
    member_net_close(&net);
}

/* When a partition heals neither side buries the other's living: each is dead only to those that it could not
 * reach. */
static void healing_buries_nobody(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        unsigned dead[12];
        struct member_net net;
        member_net_init(&net, seed);
        member_net_begin(&net, 12);
        for (size_t i = 6; i < 12; i++)
            net.nodes[i].group = 1;
        member_net_run(&net, 120000);
        for (size_t i = 0; i < 12; i++) {
            assert_int_equal(gossip_member_alive(net.nodes[i].member), 6);
            dead[i] = net.nodes[i].dead_notes;
        }
        for (size_t i = 6; i < 12; i++)
            net.nodes[i].group = 0;
        member_net_run(&net, 30000);
        for (size_t i = 0; i < 12; i++) {
            assert_int_equal(gossip_member_alive(net.nodes[i].member), 12);
            assert_int_equal(net.nodes[i].dead_notes, dead[i]);
        }
        member_net_close(&net);
    }
}

/* An address of --join where nobody answers is asked the less often the longer it has been in vain, once
 * others were found; and at once when somebody comes from there. */
static void nobody_is_asked_without_end(void **state)
{
    const char *const addresses[] = {member_net_address(0), member_net_address(9)};
    struct gossip_member_record record = member_net_record(1, 1);
    struct member_net net;
    (void)state;
    member_net_init(&net, 59);
    member_net_boot(&net, 0, 1, 0);
    member_net_boot_as(&net, 1, &record, addresses, 2);
    assert_int_equal(
        member_net_step(&net, 1, &(struct gossip_member_event){.kind = GOSSIP_MEMBER_EVENT_START}), 0);
    member_net_run(&net, 600000);
    assert_in_range(net.joins_sent, 10, 25);
    assert_false(gossip_member_is_joined(net.nodes[1].member));
    member_net_boot(&net, 9, 1, 1);
    member_net_run(&net, 1000);
    assert_true(gossip_member_is_joined(net.nodes[1].member));
    member_net_kill(&net, 0); /* alone it asks steadily */
    member_net_kill(&net, 9);
    member_net_run(&net, 30000);
    net.joins_sent = 0;
    member_net_run(&net, 60000);
    assert_in_range(net.joins_sent, 80, 160);
    member_net_close(&net);
}

/* Counts who of the next `n` news is among the first `movers` nodes after node 0: they moved, the others are
 * doubted. */
static size_t moves_among(const struct member_net *net, size_t movers, size_t n)
{
    struct gossip_member *member = net->nodes[0].member;
    uint32_t slots[MEMBER_NEWS_MAX];
    size_t moves = 0;
    assert_int_equal(member_news_next(member, NULL, n, slots), n);
    for (size_t i = 0; i < n; i++)
        for (size_t node = 1; node <= movers; node++) {
            struct replica_id store = member_net_store(node);
            moves += replica_id_equal(&member->entries[slots[i]].about->store, &store);
        }
    return moves;
}

/* Comings and goings are told before suspicions, which have a quarter of each message whatever happens;
 * nobody wastes a place. */
static void comings_and_goings_are_told_first(void **state)
{
    struct member_net net;
    struct gossip_member *member;
    (void)state;
    member_net_init(&net, 53);
    member_net_begin(&net, 40);
    member_net_run(&net, 20000);
    member = net.nodes[0].member;
    assert_false(member_news_is_waiting(member));
    for (size_t node = 1; node < 40; node++) {
        struct replica_id store = member_net_store(node);
        member_news_add(member, member_table_find(member, &store)->about->slot, MEMBER_DOUBTS, net.now_ms);
    }
    assert_int_equal(moves_among(&net, 0, 16), 0);
    for (size_t node = 1; node <= 20; node++) { /* who was doubted goes */
        struct replica_id store = member_net_store(node);
        member_news_add(member, member_table_find(member, &store)->about->slot, MEMBER_MOVES, net.now_ms);
        assert_int_equal(moves_among(&net, node, 16), node < 12 ? node : 12);
    }
    member_net_close(&net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(dead_is_noticed),
        cmocka_unit_test(returning_is_taken_back),
        cmocka_unit_test(partition_heals),
        cmocka_unit_test(rumour_is_refuted),
        cmocka_unit_test(address_is_recycled),
        cmocka_unit_test(a_copy_replaces_the_record_of_its_twin),
        cmocka_unit_test(fifty_join_through_one),
        cmocka_unit_test(leaving_is_told),
        cmocka_unit_test(one_that_left_and_knows_nobody_is_found),
        cmocka_unit_test(restarted_one_learns_from_the_first_it_hears),
        cmocka_unit_test(the_gone_are_forgotten),
        cmocka_unit_test(a_few_departed_caches_are_remembered),
        cmocka_unit_test(many_departed_caches_are_not_probed_and_are_forgotten),
        cmocka_unit_test(forgotten_sides_find_each_other),
        cmocka_unit_test(healing_buries_nobody),
        cmocka_unit_test(nobody_is_asked_without_end),
        cmocka_unit_test(comings_and_goings_are_told_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
