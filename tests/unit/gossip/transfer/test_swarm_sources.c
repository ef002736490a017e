/* Holders that lie, die, fall silent, are slow or have nothing, over a tiny virtual network: another one takes their
 * place, or the caller hears why nobody does. */
#include "gossip/control.h"
#include "swarm_support.h"

#include "replica/merkle.h"
#include "transfer/swarm.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#define MIB    ((size_t)1024 * 1024)
#define NOBODY SIZE_MAX
#define MINUTE 60000

/* Wrong bytes exclude their sender; another source finishes the fetch. */
static void liar_is_excluded(void **state)
{
    const size_t sizes[] = {100, 6 * MIB};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct swarm_net *net = swarm_net_new(3, 3, NULL);
        struct replica_content_id id = swarm_net_put(net, 0, 3, sizes[i]);
        uint64_t sent;
        assert_true(swarm_net_put(net, 1, 3, sizes[i]).length == sizes[i]);
        net->nodes[1].lies = true;
        swarm_net_want(net, 2, &id, 1 /* the liar */, 7);
        assert_true(swarm_net_run_until_answer(net, 2, 7, MINUTE));
        assert_int_equal(net->nodes[2].code, 0);
        assert_int_equal(swarm_net_status(net, 2).bad_pieces, 1); /* the very first */
        sent = net->nodes[1].uploaded;
        swarm_net_run(net, 1000);
        assert_int_equal(net->nodes[1].uploaded, sent);
        swarm_net_destroy(&net);
    }
}

/* The disk of the only holder has lost some of a file, and gets it again: until then it lacks that. */
static void only_holder_may_heal(void **state)
{
    struct swarm_net *net = swarm_net_new(2, 2, NULL);
    struct replica_content_id id = swarm_net_put(net, 0, 3, 40 * MIB);
    (void)state;
    swarm_net_want(net, 1, &id, 0, 0);
    swarm_net_run(net, 100); /* it has the ids of all chunks, and some of these */
    net->nodes[0].lies = true;
    while (swarm_net_status(net, 1).bad_pieces == 0)
        swarm_net_run(net, 1);
    net->nodes[0].lies = false;
    assert_true(swarm_net_run_until_filled(net, 1, &id, MINUTE));
    swarm_net_destroy(&net);
}

/* A store that lies again and again is asked for nothing at all for a while. */
static void habitual_liar_is_avoided(void **state)
{
    struct swarm_net *net = swarm_net_new(3, 3, NULL);
    uint64_t sent;
    (void)state;
    net->nodes[1].lies = true;
    for (uint64_t i = 0; i < 10; i++) {
        struct replica_content_id id = swarm_net_put(net, 0, i, 1000);
        swarm_net_put(net, 1, i, 1000);
        swarm_net_want(net, 2, &id, 1, i + 1);
        assert_true(swarm_net_run_until_answer(net, 2, i + 1, MINUTE));
        assert_int_equal(net->nodes[2].code, 0);
    }
    sent = net->nodes[1].uploaded;
    assert_int_equal(sent, 3 * 1000); /* three strikes */
    swarm_net_destroy(&net);
}

/* The only copy is damaged: nobody has it. */
static void only_liar_means_absent(void **state)
{
    struct swarm_net *net = swarm_net_new(2, 2, NULL);
    struct replica_content_id id = swarm_net_put(net, 0, 3, 100);
    (void)state;
    net->nodes[0].lies = true;
    swarm_net_want(net, 1, &id, 0, 7);
    assert_true(swarm_net_run_until_answer(net, 1, 7, MINUTE));
    assert_int_equal(net->nodes[1].code, REPLICA_E_ABSENT);
    swarm_net_destroy(&net);
}

/* A source that dies midway is replaced at once when membership says so, after a deadline otherwise; nothing
 * is fetched twice. */
static void dying_source_is_replaced(void **state)
{
    (void)state;
    for (int told = 0; told < 2; told++) {
        struct swarm_net *net = swarm_net_new(3, 3, NULL);
        struct replica_content_id id = swarm_net_put(net, 0, 3, 40 * MIB);
        uint64_t died;
        swarm_net_put(net, 1, 3, 40 * MIB);
        swarm_net_want(net, 2, &id, 0, 7);
        swarm_net_run(net, 150);
        net->nodes[0].dead = true;
        died = net->now_ms;
        if (told)
            swarm_net_member_dead(net, 2, 0);
        assert_true(swarm_net_run_until_answer(net, 2, 7, MINUTE));
        assert_int_equal(net->nodes[2].code, 0);
        assert_true(net->now_ms - died < (told ? 700 : 4000));
        assert_true(swarm_net_status(net, 2).duplicate_bytes == 0);
        swarm_net_destroy(&net);
    }
}

/* A source that never answers is left for another; with no other, the caller is told UNAVAILABLE after the
 * patience that progress is measured by, and not before. */
static void silent_source(void **state)
{
    (void)state;
    for (int other = 0; other < 2; other++)
        for (size_t size = 100; size <= 3 * MIB; size += 3 * MIB - 100) {
            struct swarm_net *net = swarm_net_new(3, other ? 2 : 1, NULL);
            struct replica_content_id id = swarm_net_put(net, 0, 3, size);
            swarm_net_put(net, 1, 3, size);
            net->nodes[0].mute = true;
            swarm_net_want(net, 2, &id, 0, 7);
            if (other) {
                assert_true(swarm_net_run_until_answer(net, 2, 7, 4000));
                assert_int_equal(net->nodes[2].code, 0);
            } else {
                assert_false(swarm_net_run_until_answer(net, 2, 7, 9999));
                assert_true(swarm_net_run_until_answer(net, 2, 7, 10000));
                assert_int_equal(net->nodes[2].code, REPLICA_E_UNAVAILABLE);
                assert_int_equal(swarm_net_status(net, 2).fetches, 0);
            }
            swarm_net_destroy(&net);
        }
}

static void refusals_of_another_content_do_not_hide_a_lost_request(void **state)
{
    struct swarm_net *net = swarm_net_new(3, 1, NULL);
    const struct replica_content_id id = swarm_net_put(net, 0, 3, 100),
                                    absent = swarm_net_put(net, 1, 4, 100);
    (void)state;
    net->loss_percent = 100;
    swarm_net_want(net, 2, &id, 0, 7);
    swarm_net_run(net, 100);
    net->loss_percent = 0;
    for (uint64_t token = 8; token < 8 + 6 /* for 3 s; the deadline is 2 s */; token++) {
        swarm_net_want(net, 2, &absent, 0, token);
        swarm_net_run(net, 500);
    }
    assert_true(swarm_net_is_filled(net, 2, &id));
    swarm_net_destroy(&net);
}

/* One silent source holds up thousands of contents no longer than one. */
static void silent_source_of_many(void **state)
{
    enum { N = 5000 };
    struct swarm_net *net = swarm_net_new(3, 2, NULL);
    struct replica_content_id *ids = calloc(N, sizeof *ids);
    (void)state;
    for (uint64_t i = 0; i < N; i++)
        ids[i] = swarm_net_put(net, 1, i, 1000);
    net->nodes[0].mute = true;
    swarm_net_want_all(net, 2, ids, N, 0);
    swarm_net_run(net, 5000);
    assert_int_equal(net->nodes[2].haves, N);
    free(ids);
    swarm_net_destroy(&net);
}

/* A source that is much slower than another does not keep the last pieces: they are cancelled and asked for
 * elsewhere. */
static void slow_source_is_relieved(void **state)
{
    struct swarm_net *net = swarm_net_new(3, 2, NULL);
    struct replica_content_id id = swarm_net_put(net, 0, 3, 40 * MIB);
    (void)state;
    swarm_net_put(net, 1, 3, 40 * MIB);
    net->nodes[0].rate = 512; /* two seconds a chunk: eight are asked for */
    swarm_net_want(net, 2, &id, NOBODY, 7);
    assert_true(swarm_net_run_until_answer(net, 2, 7, 4000));
    assert_int_equal(net->nodes[2].code, 0);
    assert_true(swarm_net_status(net, 2).duplicate_bytes <= MIB);
    swarm_net_destroy(&net);
}

/* All say that they do not have it: ABSENT, within round trips. One that may not be reached makes it
 * UNAVAILABLE, later. */
static void absent_is_not_unreachable(void **state)
{
    (void)state;
    for (size_t size = 100; size <= 3 * MIB; size += 3 * MIB - 100) {
        struct swarm_net *net = swarm_net_new(3, 3, NULL);
        struct replica_content_id id;
        struct replica_contents *elsewhere;
        uint8_t *data = calloc(1, size);
        assert_int_equal(memory_contents_new(&elsewhere), 0);
        data[size - 1] = 1;
        assert_int_equal(replica_contents_ingest(elsewhere, data, size, &id), 0);
        swarm_net_want(net, 2, &id, NOBODY, 7);
        assert_true(swarm_net_run_until_answer(net, 2, 7, 500));
        assert_int_equal(net->nodes[2].code, REPLICA_E_ABSENT);
        net->nodes[1].dead = true;
        swarm_net_want(net, 2, &id, NOBODY, 8);
        assert_false(swarm_net_run_until_answer(net, 2, 8, 5000));
        assert_true(swarm_net_run_until_answer(net, 2, 8, 15000));
        assert_int_equal(net->nodes[2].code, REPLICA_E_UNAVAILABLE);
        swarm_net_destroy(&net);
        replica_contents_destroy(&elsewhere);
        free(data);
    }
}

/* Node 2 searches for the data of a commit of which the other voters have not heard yet. A reader joins at any moment of
 * that search, and by then they have the data. */
static void refusal_before_the_read_does_not_mean_absent(void **state)
{
    (void)state;
    for (size_t size = 100; size <= MIB + 100; size += MIB)
        for (uint64_t joins_ms = 0; joins_ms < 200; joins_ms += SWARM_LATENCY_MS) {
            struct swarm_net *net = swarm_net_new(3, 3, NULL);
            const struct replica_content_id id = swarm_net_put(net, 0, 3, size);

            net->nodes[0].denies = true;
            swarm_net_want(net, 2, &id, NOBODY, 0);
            swarm_net_run(net, joins_ms);

            net->nodes[0].denies = false;
            swarm_net_put(net, 1, 3, size);
            swarm_net_want_range(net, 2, &id, NOBODY, 0, 1, 7);
            assert_true(swarm_net_run_until_answer(net, 2, 7, MINUTE));
            assert_int_equal(net->nodes[2].code, 0);
            swarm_net_destroy(&net);
        }
}

/* Node 1 lacks the content when the transfer begins, and is the only source when node 0 stops serving it. */
static void refusal_before_the_last_piece_does_not_mean_absent(void **state)
{
    struct swarm_net *net = swarm_net_new(3, 3, NULL);
    const struct replica_content_id id = swarm_net_put(net, 0, 3, 40 * MIB);
    (void)state;

    net->nodes[0].rate = 10000; /* bytes a millisecond */
    swarm_net_want(net, 2, &id, NOBODY, 7);
    assert_false(swarm_net_run_until_answer(net, 2, 7, 1000));

    swarm_net_put(net, 1, 3, 40 * MIB);
    net->nodes[0].denies = true;
    assert_true(swarm_net_run_until_answer(net, 2, 7, MINUTE));
    assert_int_equal(net->nodes[2].code, 0);
    swarm_net_destroy(&net);
}

/* Nobody has the content, and further readers keep coming while the first one waits. */
static void later_readers_do_not_postpone_the_error(void **state)
{
    struct swarm_net *net = swarm_net_new(3, 3, NULL);
    const struct replica_content_id id = swarm_net_put(net, 0, 3, MIB + 100);
    (void)state;

    net->nodes[0].denies = true;
    swarm_net_want(net, 2, &id, NOBODY, 0);
    swarm_net_run(net, 50);

    for (uint64_t token = 1; token <= 100 && net->nodes[2].answered == 0; token++) {
        swarm_net_want_range(net, 2, &id, NOBODY, 0, 1, token);
        swarm_net_run(net, 50);
    }
    assert_int_equal(net->nodes[2].code, REPLICA_E_ABSENT);
    swarm_net_destroy(&net);
}

/* The only holder has restarted, and is not asked while it counts as dead. Another fetch revives it at any moment. */
static void unasked_holder_does_not_mean_absent(void **state)
{
    (void)state;
    for (uint64_t revives_ms = 0; revives_ms < 200; revives_ms += SWARM_LATENCY_MS) {
        struct swarm_net *net = swarm_net_new(2, 2, NULL);
        const struct replica_content_id before = swarm_net_put(net, 0, 1, 100);
        const struct replica_content_id after = swarm_net_put(net, 0, 2, 100);
        const struct replica_content_id id = swarm_net_put(net, 0, 3, MIB + 100);

        swarm_net_want(net, 1, &before, 0, 0);
        assert_true(swarm_net_run_until_filled(net, 1, &before, MINUTE));
        swarm_net_member_dead(net, 1, 0);

        swarm_net_want(net, 1, &id, NOBODY, 7);
        swarm_net_run(net, revives_ms);
        swarm_net_want(net, 1, &after, 0, 0);
        assert_true(swarm_net_run_until_answer(net, 1, 7, MINUTE));
        assert_int_equal(net->nodes[1].code, 0);
        swarm_net_destroy(&net);
    }
}

/* The only holder has so many receivers that some get no turn. They may give up, but the data is not gone. */
static void busy_holder_does_not_mean_absent(void **state)
{
    const size_t nodes_n = 24;
    struct swarm_net *net = swarm_net_new(nodes_n, 1, NULL);
    (void)state;

    net->nodes[0].rate = 200; /* bytes a millisecond */
    for (size_t node = 1; node < nodes_n; node++) {
        const struct replica_content_id id = swarm_net_put(net, 0, node, 2 * MIB);
        swarm_net_want(net, node, &id, NOBODY, 7);
    }

    swarm_net_run(net, 20 * (uint64_t)MINUTE);
    for (size_t node = 1; node < nodes_n; node++) {
        assert_int_equal(net->nodes[node].answered, 7);
        assert_true(net->nodes[node].code == 0 || net->nodes[node].code == REPLICA_E_UNAVAILABLE);
    }
    swarm_net_destroy(&net);
}

/* Node 1 gets a membership that knows nobody else alive. */
static void know_nobody(struct swarm_net *net)
{
    struct gossip_member_options options;
    struct gossip_member_record self = {
        .store = swarm_net_store(1), .generation = 1, .endpoint = "tcp://10.0.0.1:7000"};
    gossip_member_options_default(&options);
    assert_int_equal(gossip_directory_new(&net->directory), 0);
    assert_int_equal(gossip_member_new(&options, net->directory, &self, NULL, 0, 1, &net->nodes[1].member),
                     0);
    swarm_net_restart(net, 1, NULL);
}

/* Membership knows nobody alive: told soon, but only after membership had a moment to learn. */
static void unknown_members_are_unavailable_soon(void **state)
{
    struct swarm_net *net = swarm_net_new(2, 2, NULL);
    struct replica_content_id id = swarm_net_put(net, 0, 3, 100);
    (void)state;
    know_nobody(net);
    swarm_net_want(net, 1, &id, NOBODY, 7);
    assert_false(swarm_net_run_until_answer(net, 1, 7, 1900));
    assert_true(swarm_net_run_until_answer(net, 1, 7, 2000));
    assert_int_equal(net->nodes[1].code, REPLICA_E_UNAVAILABLE);
    swarm_net_destroy(&net);
}

/* The only source leaves, and what it had sent comes afterwards. That is no sign of life: else the caller would wait
 * for deadlines, which are many times what a chunk takes on this slow link. */
static void late_piece_revives_nobody(void **state)
{
    struct swarm_net *net = swarm_net_new(2, 2, NULL);
    struct replica_content_id id = swarm_net_put(net, 0, 3, 40 * MIB);
    const struct gossip_swarm_event late = {.kind = GOSSIP_SWARM_EVENT_PIECE,
                                            .source = swarm_net_store(0),
                                            .content = id,
                                            .piece = {REPLICA_PIECE_PAGE, 0}};
    (void)state;
    know_nobody(net);
    net->nodes[0].rate = 2000; /* bytes a millisecond */
    swarm_net_want(net, 1, &id, 0, 7);
    assert_false(swarm_net_run_until_answer(net, 1, 7, 5000));
    net->nodes[0].dead = true;
    swarm_net_member_dead(net, 1, 0);
    swarm_net_step(net, 1, &late);
    assert_true(swarm_net_run_until_answer(net, 1, 7, 10000));
    assert_int_equal(net->nodes[1].code, REPLICA_E_UNAVAILABLE);
    swarm_net_destroy(&net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(liar_is_excluded),
        cmocka_unit_test(only_holder_may_heal),
        cmocka_unit_test(habitual_liar_is_avoided),
        cmocka_unit_test(only_liar_means_absent),
        cmocka_unit_test(dying_source_is_replaced),
        cmocka_unit_test(silent_source),
        cmocka_unit_test(refusals_of_another_content_do_not_hide_a_lost_request),
        cmocka_unit_test(silent_source_of_many),
        cmocka_unit_test(slow_source_is_relieved),
        cmocka_unit_test(absent_is_not_unreachable),
        cmocka_unit_test(refusal_before_the_read_does_not_mean_absent),
        cmocka_unit_test(refusal_before_the_last_piece_does_not_mean_absent),
        cmocka_unit_test(later_readers_do_not_postpone_the_error),
        cmocka_unit_test(unasked_holder_does_not_mean_absent),
        cmocka_unit_test(busy_holder_does_not_mean_absent),
        cmocka_unit_test(unknown_members_are_unavailable_soon),
        cmocka_unit_test(late_piece_revives_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
