/* How a tracker answers a crowd (transfer/swarm_crowd.h). */
#include "bucket/read/bucket_lease.h"
#include "replica/merkle.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#define FLEET    1000
#define REGULARS 32

static int make_tracker(void **state)
{
    static struct bucket_tracker tracker;

    tracker = (struct bucket_tracker){.leases = bucket_lease_new_table(), .now_ms = 5000};
    *state = &tracker;
    return tracker.leases == NULL;
}

static int free_tracker(void **state)
{
    free(((struct bucket_tracker *)*state)->leases);
    return 0;
}

/* A node with ten neighbours asks for one slot of a content of that many chunks. */
static struct bucket_lease_answer ask(const struct bucket_tracker *tracker, uint32_t node, uint64_t chunks,
                                      uint32_t slot)
{
    const struct bucket_lease_request request = {
        .content = {.root = {1}, .length = chunks * REPLICA_CHUNK_SIZE},
        .units = {slot},
        .units_n = 1,
        .most = 1,
        .interest = BUCKET_LEASE_DEMANDED,
        .known_n = 10,
        .age_ms = BUCKET_LEASE_NEVER};
    struct bucket_lease_answer answer = {.n = 0};
    struct replica_id asker = {{0}};

    replica_u64_encode(node + 1, asker.bytes);
    bucket_lease_decide(tracker, &request, &asker, &answer);
    assert_int_equal(answer.n, 1);
    return answer;
}

/* Returns the pause of the last node. */
static uint32_t ask_all(const struct bucket_tracker *tracker, uint64_t chunks)
{
    uint32_t pause_ms = 0;

    for (uint32_t node = 0; node < FLEET; node++)
        pause_ms = ask(tracker, node, chunks, 0 /* slot */).pause_ms;
    return pause_ms;
}

static void the_turns_of_a_crowd_are_2_ms_apart(void **state)
{
    uint32_t previous_ms = 0;

    for (uint32_t node = 0; node < FLEET; node++) {
        const uint32_t pause_ms = ask(*state, node, 100 /* chunks */, 0 /* slot */).pause_ms;
        assert_int_equal(pause_ms, node <= 2 * REGULARS ? 0 : previous_ms + 2);
        previous_ms = pause_ms;
    }

    /* Nodes of 0.6 ignore their turns, which must not postpone those of the others for ever. */
    assert_int_equal(ask_all(*state, 100 /* chunks */), 2000);
}

static void regulars_and_lessees_do_not_pause(void **state)
{
    assert_true(ask_all(*state, 100 /* chunks */) > 0);

    assert_int_equal(ask(*state, REGULARS - 1, 100 /* chunks */, 0 /* slot */).pause_ms, 0);
    assert_true(ask(*state, REGULARS, 100 /* chunks */, 0 /* slot */).pause_ms > 0);

    const struct bucket_lease_answer own = ask(*state, REGULARS, 100 /* chunks */, 7 /* a free slot */);
    assert_int_equal(own.verdicts[0], BUCKET_LEASE_GRANTED);
    assert_int_equal(own.pause_ms, 0);
}

static void a_regular_without_leases_yields_its_place(void **state)
{
    struct bucket_tracker *tracker = *state;
    ask_all(tracker, 100 /* chunks */);

    tracker->now_ms += 999;
    assert_true(ask(tracker, FLEET, 100 /* chunks */, 0 /* slot */).pause_ms > 0);
    tracker->now_ms += 1;
    assert_int_equal(ask(tracker, FLEET, 100 /* chunks */, 0 /* slot */).pause_ms, 0);
}

/* Otherwise a crowd would never take over the lease of a node that hangs. */
static void a_crowd_is_referred_to_a_lessee_after_a_second(void **state)
{
    struct bucket_tracker *tracker = *state;
    ask_all(tracker, 100 /* chunks */);

    tracker->now_ms += 999;
    for (uint32_t node = 0; node < REGULARS; node++)
        ask(tracker, node, 100 /* chunks */, 1 + node /* a free slot, which keeps its place */);
    assert_int_equal(ask(tracker, FLEET, 100 /* chunks */, 0 /* slot */).verdicts[0], BUCKET_LEASE_COLD);
    tracker->now_ms += 1;
    assert_int_equal(ask(tracker, FLEET, 100 /* chunks */, 0 /* slot */).verdicts[0], BUCKET_LEASE_REFERRED);
}

static void other_zones_and_small_contents_have_no_turns(void **state)
{
    struct bucket_tracker *tracker = *state;

    assert_int_equal(ask_all(tracker, 1 /* chunk */), 0);

    assert_true(ask_all(tracker, 100 /* chunks */) > 0);
    tracker->zone++;
    ask(tracker, FLEET, 100 /* chunks */, 0 /* slot */);
    assert_int_equal(ask(tracker, FLEET + 1, 100 /* chunks */, 0 /* slot */).pause_ms, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, make_tracker, free_tracker)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_turns_of_a_crowd_are_2_ms_apart),
        TEST(regulars_and_lessees_do_not_pause),
        TEST(a_regular_without_leases_yields_its_place),
        TEST(a_crowd_is_referred_to_a_lessee_after_a_second),
        TEST(other_zones_and_small_contents_have_no_turns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
