/* File locks among shared views, one scenario for each safeguard. The oracles check exclusion and the counters throughout. */
#include "change_support.h"

#include "replica/merkle.h"
#include "sim/locks.h"
#include "volume/lock/lock_queue.h"

#define ROOMY_MS 300000
#define LONG_MS  100000 /* A program holds its lock so long if a fault is to hit it. */
#define LOCK     ((enum gossip_module)GOSSIP_MODULE_LEASE)

enum { VOTERS = 3, FIRST = VOTERS, SECOND, THIRD, NODES };

static struct test_three three;
static struct {
    size_t from, to; /* NODES: any */
    uint8_t type;    /* 0: nothing is filtered */
    int verdict;
} filtered;
static size_t lock_messages_n;

static int filter_locks(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    lock_messages_n += module == LOCK;
    return module == LOCK && type == filtered.type && (filtered.from == NODES || filtered.from == from) &&
                   (filtered.to == NODES || filtered.to == to)
               ? filtered.verdict
               : 0;
}

static void set_filter(uint8_t type, size_t from, size_t to, int verdict)
{
    filtered.type = type;
    filtered.from = from;
    filtered.to = to;
    filtered.verdict = verdict;
}

static int set_up(void **state)
{
    (void)state;
    test_three_default(&three, 1 /* seed */, NODES);
    set_filter(0, NODES, NODES, 0);
    world_network_set_filter(three.world, filter_locks, NULL);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    for (size_t node = 0; node < NODES; node++)
        world_link_rejoin(three.world, node);
    test_converge(three.world, ROOMY_MS);
    world_locks_check(three.world);
    test_sound(three.world);
    world_destroy(&three.world);
    return 0;
}

static const struct world_lock_program *start(size_t node, struct world_lock_program program)
{
    program.mode = program.mode == 0 ? GOSSIP_LOCK_WAIT : program.mode;
    return world_locks_start(three.world, node, &three.volume, program);
}

static const struct world_lock_program *increment(size_t node)
{
    return start(node, (struct world_lock_program){.is_exclusive = true});
}

static bool is_granted(void *program)
{
    return ((const struct world_lock_program *)program)->granted_ms != 0;
}

static const struct world_lock_program *await_grant(const struct world_lock_program *program)
{
    const bool has_lock = world_run_until(three.world, is_granted, (void *)(uintptr_t)program, ROOMY_MS);
    test_sound(three.world);
    assert_true(has_lock);
    return program;
}

/* The program has its lock, and has written its counter if it does that early. */
static const struct world_lock_program *hold(size_t node, struct world_lock_program program)
{
    const struct world_lock_program *holder = await_grant(start(node, program));
    world_run_for(three.world, 200);
    return holder;
}

static int finish(const struct world_lock_program *program)
{
    const int code = world_locks_wait(three.world, program);
    test_sound(three.world);
    return code;
}

static int try_lock(size_t node, struct world_lock_program program)
{
    program.mode = GOSSIP_LOCK_TRY;
    return finish(start(node, program));
}

static struct gossip_lock_totals totals_of(size_t node)
{
    return gossip_lock_totals(gossip_peer_locks(world_peer(three.world, node)));
}

static size_t find_arbiter(void)
{
    for (size_t node = 0; node < NODES; node++)
        if (world_node_is_up(three.world, node) && totals_of(node).sessions > 0)
            return node;
    fail();
    return 0;
}

/* Without faults */

static void each_holder_sees_the_increment_of_the_last(void **state)
{
    const struct world_lock_program *programs[5 * NODES];
    (void)state;
    for (size_t i = 0; i < 5 * NODES; i++)
        programs[i] =
            start(i % NODES, (struct world_lock_program){.is_exclusive = true, .closes = i % 4 == 0});
    for (size_t i = 0; i < 5 * NODES; i++)
        assert_int_equal(finish(programs[i]), 0);
    assert_int_equal(await_grant(increment(FIRST))->value, 5 * NODES);
}

static void only_overlapping_ranges_with_a_writer_conflict(void **state)
{
    (void)state;
    const struct world_lock_program *reader =
        hold(FIRST, (struct world_lock_program){.first = 1, .last = 2, .hold_ms = 5000});
    assert_int_equal(try_lock(SECOND, (struct world_lock_program){.first = 0, .last = 3}), 0);
    assert_int_equal(
        try_lock(SECOND, (struct world_lock_program){.is_exclusive = true, .first = 3, .last = 3}), 0);
    assert_int_equal(try_lock(SECOND, (struct world_lock_program){.is_exclusive = true, .last = 1}),
                     REPLICA_E_BUSY);
    assert_int_equal(try_lock(FIRST, (struct world_lock_program){.is_exclusive = true, .last = 1}),
                     REPLICA_E_BUSY);
    assert_int_equal(finish(reader), 0);
    assert_int_equal(try_lock(SECOND, (struct world_lock_program){.is_exclusive = true, .last = 3}), 0);
}

static void waiters_take_turns_and_only_renew_meanwhile(void **state)
{
    const struct world_lock_program *waiters[20];
    (void)state;
    hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = 25000});
    for (size_t i = 0; i < 20; i++) {
        waiters[i] = increment(SECOND + i % 2);
        world_run_for(three.world, 500);
    }
    lock_messages_n = 0;
    world_run_for(three.world, 10000);
    assert_in_range(lock_messages_n, 1, 3 /* sessions */ * 2 /* messages a second */ * 11);
    for (size_t i = 0; i < 20; i++)
        assert_int_equal(await_grant(waiters[i])->value, 1 + i);
}

/* Each reader outlasts the shortest time for which a request yields. */
static void overlapping_readers_do_not_starve_a_writer(void **state)
{
    const struct world_lock_program reader = {.hold_ms = 5000};
    (void)state;
    hold(FIRST, reader);
    const struct world_lock_program *writer = increment(THIRD);
    for (size_t i = 0; i < 40 && writer->granted_ms == 0; i++) {
        world_run_for(three.world, 1000);
        start(FIRST + i % 2, reader);
    }
    assert_int_not_equal(writer->granted_ms, 0);
}

static void a_waiting_writer_does_not_block_readers_for_good(void **state)
{
    (void)state;
    const struct world_lock_program *parent = hold(FIRST, (struct world_lock_program){.hold_ms = 20000});
    increment(THIRD);
    world_run_for(three.world, 1000);
    assert_int_equal(finish(start(SECOND, (struct world_lock_program){0})), 0);
    assert_int_equal(parent->code, WORLD_PENDING);
}

static void an_interrupted_waiter_leaves_the_queue(void **state)
{
    (void)state;
    const struct world_lock_program *holder =
        hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = 3000});
    assert_int_equal(
        finish(start(SECOND, (struct world_lock_program){.is_exclusive = true, .patience_ms = 1000})),
        REPLICA_E_CANCELLED);
    assert_int_equal(finish(holder), 0);
    assert_int_equal(try_lock(THIRD, (struct world_lock_program){.is_exclusive = true}), 0);
}

static int try_file(size_t node, uint64_t path, uint64_t id, bool is_id_final)
{
    return try_lock(node, (struct world_lock_program){
                              .path = path, .id = id, .is_id_final = is_id_final, .is_exclusive = true});
}

static void a_lock_claims_its_path_and_its_id(void **state)
{
    (void)state;
    const struct world_lock_program *reader =
        hold(FIRST, (struct world_lock_program){.id = 7, .is_id_final = true, .hold_ms = 5000});
    assert_int_equal(try_file(SECOND, 1 /* another name */, 7, true), REPLICA_E_BUSY);
    assert_int_equal(try_file(SECOND, 0, 0 /* as in release 0.3 */, false), REPLICA_E_BUSY);
    assert_int_equal(try_file(SECOND, 0, 8, false /* It may still be merged. */), REPLICA_E_BUSY);
    assert_int_equal(try_file(SECOND, 0, 8, true), 0);
    assert_int_equal(
        finish(start(SECOND, (struct world_lock_program){.path = 1, .id = 7, .is_exclusive = true})), 0);
    assert_int_equal(reader->code, 0);
}

static void a_closed_file_is_not_reported_as_locked(void **state)
{
    (void)state;
    for (size_t node = FIRST; node <= SECOND; node++) {
        hold(FIRST, (struct world_lock_program){
                        .is_exclusive = true, .writes_early = true, .has_closed = true, .hold_ms = 10000});
        assert_int_equal(try_lock(node, (struct world_lock_program){.is_exclusive = true}), 0);
    }
    assert_int_equal(await_grant(increment(THIRD))->value, 4);
}

static void an_attempt_does_not_wait_for_the_lease_of_a_silent_holder(void **state)
{
    (void)state;
    hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = 10000});
    set_filter(GOSSIP_LOCK_CLAIMS, FIRST, NODES, 1 /* drop */);
    assert_int_equal(try_lock(SECOND, (struct world_lock_program){0}), REPLICA_E_BUSY);
    set_filter(0, NODES, NODES, 0);
}

static void no_owner_of_identical_locks_can_upgrade(void **state)
{
    const struct world_lock_program *readers[4];
    (void)state;
    for (uint32_t i = 0; i < 4; i++)
        readers[i] = hold(FIRST, (struct world_lock_program){.hold_ms = 3000 * (i + 1)});
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(totals_of(FIRST).held, 1);
        for (uint64_t owner = 1; owner <= 4; owner++)
            assert_int_equal(
                try_lock(FIRST, (struct world_lock_program){.owner = owner, .is_exclusive = true}),
                REPLICA_E_BUSY);
        assert_int_equal(finish(readers[i]), 0);
    }
    assert_int_equal(try_lock(SECOND, (struct world_lock_program){.is_exclusive = true}), REPLICA_E_BUSY);
}

/* Holders that fail */

static void the_lock_of_a_node_that_never_returns_ends(void **state)
{
    (void)state;
    hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = LONG_MS});
    const uint64_t died_ms = world_now(three.world);
    world_node_crash(three.world, FIRST, false);
    assert_in_range(await_grant(increment(SECOND))->granted_ms - died_ms, 3000, GOSSIP_LOCK_LEASE_MS + 1000);
    assert_int_equal(totals_of(find_arbiter()).revoked, 1);
}

static void a_silent_holder_that_blocks_nobody_keeps_its_lock(void **state)
{
    (void)state;
    const struct world_lock_program *holder =
        hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = 1000});
    world_node_pause(three.world, FIRST, 3 * GOSSIP_LOCK_LEASE_MS);
    assert_int_equal(finish(holder), 0);
}

/* The holder hears nothing of its revocation, so only the voters can stop its commit. */
static void the_commit_of_a_revoked_holder_is_refused_and_kept(void **state)
{
    (void)state;
    const struct world_lock_program *former = hold(
        FIRST, (struct world_lock_program){.is_exclusive = true, .writes_early = true, .hold_ms = 25000});
    set_filter(GOSSIP_LOCK_CLAIMS, FIRST, NODES, 1 /* drop */);
    world_link_cut(three.world, find_arbiter(), FIRST);
    assert_int_equal(finish(increment(SECOND)), 0);
    assert_int_equal(finish(increment(SECOND)), 0);
    assert_int_equal(former->code, WORLD_PENDING);
    world_link_heal(three.world);
    assert_int_not_equal(finish(former), 0);
    set_filter(0, NODES, NODES, 0);
    assert_int_equal(await_grant(increment(FIRST))->value, 2);
    assert_int_equal(world_locks_aside(three.world), 1);
}

/* The node knows of the loss long before its program writes. */
static void nothing_is_committed_while_a_program_believes_in_a_lost_lock(void **state)
{
    (void)state;
    const struct world_lock_program *former =
        hold(FIRST, (struct world_lock_program){.is_exclusive = true, .closes = true, .hold_ms = 40000});
    world_link_isolate(three.world, FIRST);
    assert_int_equal(finish(increment(SECOND)), 0);
    world_link_rejoin(three.world, FIRST);
    world_run_for(three.world, 10000);
    assert_int_equal(totals_of(FIRST).lost, 1);
    const struct world_lock_program *next = increment(FIRST);
    assert_int_not_equal(finish(former), 0);
    assert_int_equal(finish(next), 0);
    assert_int_equal(next->value, 1);
}

static int drop_commits_of_first(void *context, size_t from, size_t to, enum gossip_module module,
                                 uint8_t type)
{
    (void)context;
    (void)to;
    (void)type;
    return from == FIRST && module == GOSSIP_MODULE_QUORUM;
}

static void a_lock_is_held_until_its_slow_commit_has_ended(void **state)
{
    (void)state;
    assert_int_equal(finish(increment(SECOND)), 0);
    const struct world_lock_program *former =
        hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = 1000});
    world_network_set_filter(three.world, drop_commits_of_first, NULL);
    const struct world_lock_program *next = increment(SECOND);
    world_run_for(three.world, 2000);
    assert_int_equal(next->granted_ms, 0);
    world_network_set_filter(three.world, NULL, NULL);
    assert_int_equal(finish(former), 0);
    assert_int_equal(await_grant(next)->value, 2);
}

static void a_release_whose_commit_fails_loses_the_lock(void **state)
{
    (void)state;
    const struct world_lock_program *former =
        hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = 1000});
    world_network_set_filter(three.world, drop_commits_of_first, NULL);
    const struct world_lock_program *next = increment(SECOND);
    assert_int_not_equal(finish(former), 0);
    assert_int_equal(finish(next), 0);
    world_network_set_filter(three.world, NULL, NULL);
    assert_int_equal(await_grant(increment(FIRST))->value, 1);
    assert_int_equal(world_locks_aside(three.world), 1);
}

static void restart_holder(bool survives)
{
    const struct world_lock_program *former =
        hold(FIRST, (struct world_lock_program){
                        .is_exclusive = true, .writes_early = true, .survives = survives, .hold_ms = 30000});
    world_node_crash(three.world, FIRST, true);
    assert_int_equal(finish(increment(SECOND)), 0);
    world_node_boot(three.world, FIRST);
    assert_int_not_equal(finish(former), 0);
    const struct world_lock_program *next = increment(FIRST);
    assert_int_equal(finish(next), 0);
    assert_int_equal(next->value, 1);
    assert_int_equal(world_locks_aside(three.world), 1);
}

static void a_restart_sets_aside_what_a_dead_program_wrote(void **state)
{
    (void)state;
    restart_holder(false);
}

static void a_restart_fails_a_program_that_survives_it(void **state)
{
    (void)state;
    restart_holder(true);
}

static void a_quick_restart_shortens_the_lease(void **state)
{
    (void)state;
    hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = LONG_MS});
    const uint64_t died_ms = world_now(three.world);
    world_node_crash(three.world, FIRST, true);
    world_node_boot(three.world, FIRST);
    assert_in_range(await_grant(increment(SECOND))->granted_ms - died_ms, 1, GOSSIP_LOCK_LEASE_MS / 2);
}

/* Arbiters that fail */

static void expect_lock_survives(const struct world_lock_program *holder,
                                 const struct world_lock_program *waiter)
{
    assert_int_equal(finish(holder), 0);
    assert_int_equal(finish(waiter), 0);
    assert_int_equal(waiter->value, holder->value + 1);
}

/* The waiter reaches the next arbiter before the holder does. */
static void locks_outlive_their_arbiter(void **state)
{
    (void)state;
    const struct world_lock_program *holder =
        hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = 40000});
    const struct world_lock_program *waiter = increment(SECOND);
    world_run_for(three.world, 1000);
    const size_t former = find_arbiter();
    set_filter(GOSSIP_LOCK_CLAIMS, FIRST, NODES, 1 /* drop */);
    world_node_crash(three.world, former, false);
    for (size_t n = 0; n == 0; world_run_for(three.world, 100))
        for (size_t node = 0; node < VOTERS; node++)
            n += node == former ? 0 : totals_of(node).sessions;
    world_run_for(three.world, 3000);
    set_filter(0, NODES, NODES, 0);
    expect_lock_survives(holder, waiter);
}

static void locks_outlive_a_restart_of_all_voters(void **state)
{
    (void)state;
    const struct world_lock_program *holder =
        hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = 60000});
    for (size_t node = 0; node < VOTERS; node++)
        world_node_crash(three.world, node, false);
    world_run_for(three.world, 2 * GOSSIP_LOCK_LEASE_MS);
    for (size_t node = 0; node < VOTERS; node++)
        world_node_boot(three.world, node);
    expect_lock_survives(holder, increment(SECOND));
}

static void locks_outlive_a_change_of_all_voters(void **state)
{
    (void)state;
    world_destroy(&three.world);
    test_change_begin(&three, 1 /* seed */, NODES);
    const struct test_roles roles = test_roles_of(&three, NODES);
    const struct world_lock_program *holder =
        hold(roles.voters[1], (struct world_lock_program){.is_exclusive = true, .hold_ms = 30000});
    const struct world_lock_program *waiter = increment(roles.voters[2]);
    test_change_ask(&three, 0, roles.others, VOTERS);
    expect_lock_survives(holder, waiter);
    assert_true(totals_of(roles.others[0]).sessions + totals_of(roles.others[1]).sessions +
                    totals_of(roles.others[2]).sessions >
                0);
}

/* The grant to SECOND is delayed until the next arbiter has given the lock to THIRD. */
static void a_late_grant_of_a_former_arbiter_is_ignored(void **state)
{
    (void)state;
    assert_int_equal(finish(increment(THIRD)), 0);
    const struct world_lock_program *first =
        hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = 1500});
    const struct world_lock_program *second = increment(SECOND);
    world_run_for(three.world, 1000);
    const size_t former = find_arbiter();
    set_filter(GOSSIP_LOCK_STATUS, former, SECOND, 2 /* hold */);
    assert_int_equal(finish(first), 0);
    set_filter(GOSSIP_LOCK_CLAIMS, SECOND, NODES, 1 /* drop */);
    world_node_crash(three.world, former, true);
    world_node_boot(three.world, former);
    const struct world_lock_program *third =
        start(THIRD, (struct world_lock_program){.is_exclusive = true, .hold_ms = 5000});
    world_run_for(three.world, 5000);
    set_filter(0, NODES, NODES, 0);
    await_grant(third);
    world_network_release(three.world);
    expect_lock_survives(third, second);
}

static void a_late_list_of_claims_frees_no_lock(void **state)
{
    (void)state;
    assert_int_equal(finish(increment(SECOND)), 0);
    assert_int_equal(finish(increment(FIRST)), 0);
    set_filter(GOSSIP_LOCK_CLAIMS, FIRST, NODES, 2 /* hold */);
    world_run_for(three.world, 1500);
    set_filter(0, NODES, NODES, 0);
    const struct world_lock_program *holder =
        hold(FIRST, (struct world_lock_program){.is_exclusive = true, .hold_ms = 5000});
    const struct world_lock_program *waiter = increment(SECOND);
    world_run_for(three.world, 500);
    world_network_release(three.world);
    expect_lock_survives(holder, waiter);
}

static void without_voters_a_request_waits_and_then_fails(void **state)
{
    (void)state;
    assert_int_equal(finish(increment(FIRST)), 0);
    world_link_isolate(three.world, FIRST);
    const uint64_t asked_ms = world_now(three.world);
    assert_int_equal(finish(increment(FIRST)), REPLICA_E_UNAVAILABLE);
    assert_in_range(world_now(three.world) - asked_ms, GOSSIP_LOCK_TIMEOUT_MS, GOSSIP_LOCK_TIMEOUT_MS + 2000);
}

/* Sessions that are resumed, or lost without an exclusive lock */

static const struct world_lock_program RESUMING = {
    .is_exclusive = true, .writes_early = true, .survives = true, .has_journal = true, .hold_ms = 30000};

/* The second holder's node is the arbiter. The earlier locks raise the seq that the arbiter knows. */
static void a_graceful_restart_keeps_the_locks(void **state)
{
    (void)state;
    for (size_t round = 0; round < 2; round++) {
        const size_t node = round == 0 ? FIRST : find_arbiter();
        for (size_t i = 0; i < 5; i++)
            assert_int_equal(finish(increment(node)), 0);
        const struct world_lock_program *holder = hold(node, RESUMING);
        const struct world_lock_program *waiter = increment(SECOND);
        world_node_leave(three.world, node);
        world_run_for(three.world, 10000);
        world_node_boot(three.world, node);
        expect_lock_survives(holder, waiter);
        assert_in_range(waiter->granted_ms - holder->granted_ms, RESUMING.hold_ms, RESUMING.hold_ms + 2000);
    }
}

static void a_resumed_holder_ends_an_interrupted_release(void **state)
{
    (void)state;
    hold(FIRST, (struct world_lock_program){
                    .is_exclusive = true, .writes_early = true, .has_journal = true, .hold_ms = LONG_MS});
    const struct world_lock_program *waiter = increment(SECOND);
    world_run_for(three.world, 1000);
    world_node_crash(three.world, FIRST, true);
    world_node_boot(three.world, FIRST);
    assert_int_equal(await_grant(waiter)->value, 1);
    assert_int_equal(totals_of(FIRST).lost, 0);
}

/* No arbiter tells the holder, so only its reload can. */
static void a_revoked_session_is_not_resumed(void **state)
{
    (void)state;
    const struct world_lock_program *former = hold(FIRST, RESUMING);
    set_filter(GOSSIP_LOCK_STATUS, NODES, FIRST, 1 /* drop */);
    world_node_crash(three.world, FIRST, true);
    assert_int_equal(finish(increment(SECOND)), 0);
    world_node_boot(three.world, FIRST);
    world_run_for(three.world, 5000);
    assert_int_equal(totals_of(FIRST).lost, 1);
    set_filter(0, NODES, NODES, 0);
    assert_int_equal(finish(former), REPLICA_E_STALE);
    assert_int_equal(world_locks_aside(three.world), 1);
}

static void a_lost_shared_lock_affects_only_its_file(void **state)
{
    (void)state;
    const struct world_lock_program *reader =
        hold(FIRST, (struct world_lock_program){.id = 7, .is_id_final = true, .hold_ms = 40000});
    world_link_isolate(three.world, FIRST);
    assert_int_equal(finish(increment(SECOND)), 0);
    world_link_rejoin(three.world, FIRST);
    world_run_for(three.world, 10000);
    assert_int_equal(try_file(FIRST, 1, 8, true), 0);
    const struct world_lock_program *refused =
        start(FIRST, (struct world_lock_program){.id = 7, .is_id_final = true});
    assert_int_equal(finish(refused), REPLICA_E_STALE);
    assert_int_equal(refused->granted_ms, 0);
    assert_int_equal(try_file(SECOND, 0, 7, true), 0);
    assert_int_equal(finish(reader), REPLICA_E_STALE);
    assert_int_equal(try_file(FIRST, 0, 7, true), 0);
}

/* Permissions and limits */

/* A session whose messages the test writes. */
struct speaker {
    struct gossip_principal from;
    struct lock_claims message;
    struct lock_status status;
    struct lock_decision decisions[GOSSIP_LOCK_HELD_MAX];
};

/* Returns the standing in the arbiter's answer. */
static enum lock_standing say_claims(struct speaker *speaker, struct lock_claim *claims, size_t n)
{
    struct replica_buffer payload = {0};
    struct world_heard heard = {0};
    speaker->message.volume = three.volume;
    speaker->message.seq++;
    speaker->message.claims = claims;
    speaker->message.n = n;
    speaker->status = (struct lock_status){.decisions = speaker->decisions};
    REPLICA_ENCODE(&payload, lock_wire_claims, &speaker->message);
    assert_int_equal(
        world_say(three.world, find_arbiter(), &speaker->from, LOCK, GOSSIP_LOCK_CLAIMS, &payload, &heard),
        1);
    assert_int_equal(
        REPLICA_DECODE(heard.payload.data, heard.payload.size, lock_wire_status, &speaker->status), 0);
    replica_buffer_close(&payload);
    replica_buffer_close(&heard.payload);
    return speaker->status.standing;
}

static void begin_reader(struct speaker *speaker, uint8_t store, uint8_t session)
{
    const char *name =
        gossip_control_volume(gossip_peer_control(world_peer(three.world, 0)), &three.volume)->name;
    struct replica_hash hash;
    *speaker = (struct speaker){.from = {.store = {{store}}, .role = GOSSIP_ROLE_CACHE, .volumes_n = 1},
                                .message = {.session = {{session}}, .view = {{session}}}};
    replica_merkle_hash_bytes(name, strlen(name), &hash);
    speaker->from.volumes[0].read_only = true;
    memcpy(&speaker->from.volumes[0].volume_name_hash, &hash, REPLICA_ID_SIZE);
    assert_int_equal(say_claims(speaker, NULL, 0), LOCK_SERVED);
    world_run_for(three.world, 500);
    assert_int_equal(say_claims(speaker, NULL, 0), LOCK_SERVED);
    assert_false(replica_stamp_is_zero(&speaker->status.token));
    speaker->message.token = speaker->status.token;
    speaker->message.generation = speaker->status.generation;
}

static void an_exclusive_lock_needs_write_permission(void **state)
{
    struct lock_claim claims[] = {{1, GOSSIP_LOCK_WAIT, {.key = 2, .is_exclusive = true}, false},
                                  {2, GOSSIP_LOCK_WAIT, {.key = 2, .owner = 1}, false}};
    struct speaker reader;
    (void)state;
    assert_int_equal(finish(increment(FIRST)), 0);
    begin_reader(&reader, 9, 7);
    assert_int_equal(say_claims(&reader, claims, 2), LOCK_SERVED);
    assert_int_equal(reader.status.n, 2);
    assert_int_equal(reader.decisions[0].verdict, LOCK_FORBIDDEN);
    assert_int_equal(reader.decisions[1].verdict, LOCK_GRANTED);
    claims[0].mode = LOCK_MODE_HELD;
    assert_int_equal(say_claims(&reader, claims, 2), LOCK_DENIED);
    reader.from.volumes_n = 0;
    assert_int_equal(say_claims(&reader, &claims[1], 1), LOCK_DENIED);
}

/* The speaker's messages are those of release 0.3. */
static void a_holder_without_ids_and_probes_excludes_others_at_once(void **state)
{
    struct lock_claim claim = {1, GOSSIP_LOCK_WAIT, {.key = 1 /* path 0 */}, false};
    struct speaker reader;
    (void)state;
    assert_int_equal(finish(increment(FIRST)), 0);
    begin_reader(&reader, 9, 7);
    assert_int_equal(say_claims(&reader, &claim, 1), LOCK_SERVED);
    const uint64_t asked_ms = world_now(three.world);
    assert_int_equal(try_file(FIRST, 0, 7, true), REPLICA_E_BUSY);
    assert_in_range(world_now(three.world) - asked_ms, 0, 500);
}

/* Claim i is on byte i. */
static struct lock_claim *many_claims(size_t n, enum gossip_lock_mode mode, struct gossip_lock lock)
{
    static struct lock_claim claims[LOCK_CLAIMS_MAX];
    for (size_t i = 0; i < n; i++) {
        lock.first = lock.last = i;
        claims[i] = (struct lock_claim){i + 1, mode, lock, false};
    }
    return claims;
}

static void one_node_cannot_fill_the_queue(void **state)
{
    enum { SESSIONS = LOCK_QUEUE_STORE_MAX / LOCK_CLAIMS_MAX };
    struct lock_claim *claims = many_claims(LOCK_CLAIMS_MAX, LOCK_MODE_HELD, (struct gossip_lock){.key = 2});
    static struct speaker readers[SESSIONS + 2];
    (void)state;
    assert_int_equal(finish(increment(FIRST)), 0);
    for (size_t i = 0; i < SESSIONS + 2; i++)
        begin_reader(&readers[i], i <= SESSIONS ? 9 : 10, (uint8_t)(i + 1));
    for (size_t i = 0; i < SESSIONS + 2; i++) {
        assert_int_equal(say_claims(&readers[i], claims, LOCK_CLAIMS_MAX), LOCK_SERVED);
        assert_int_equal(readers[i].status.seq == readers[i].message.seq, i != SESSIONS);
    }
    for (size_t i = 0; i < SESSIONS + 2; i++)
        assert_int_equal(say_claims(&readers[i], NULL, 0), LOCK_SERVED);
}

/* Each reader is compared with all locks of its file. The file is touched between the calls, as each tick does. */
static void a_crowded_file_is_examined_in_parts(void **state)
{
    struct lock_decision decisions[GOSSIP_LOCK_HELD_MAX];
    struct lock_party parties[3] = {0};
    struct lock_queue queue = {0};
    size_t calls_n = 0;
    (void)state;
    assert_int_equal(lock_queue_set(&queue, &parties[0],
                                    many_claims(LOCK_CLAIMS_MAX, LOCK_MODE_HELD, (struct gossip_lock){0}),
                                    LOCK_CLAIMS_MAX, 0),
                     0);
    assert_int_equal(
        lock_queue_set(&queue, &parties[1],
                       many_claims(GOSSIP_LOCK_HELD_MAX, GOSSIP_LOCK_WAIT, (struct gossip_lock){0}),
                       GOSSIP_LOCK_HELD_MAX, 0),
        0);
    assert_int_equal(lock_queue_set(&queue, &parties[2],
                                    many_claims(1, GOSSIP_LOCK_WAIT, (struct gossip_lock){.key = 1}), 1, 0),
                     0);
    for (; lock_queue_decisions(&parties[1], decisions) < GOSSIP_LOCK_HELD_MAX && calls_n < 100; calls_n++) {
        lock_queue_touch_all(&queue);
        lock_queue_decide(&queue, 0);
        lock_queue_check_invariants(&queue);
        assert_true(calls_n == 0 || parties[2].has_news);
    }
    assert_in_range(calls_n, 10, 99);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(lock_queue_set(&queue, &parties[i], NULL, 0, 0), 0);
    lock_queue_close(&queue);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_holder_sees_the_increment_of_the_last, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_overlapping_ranges_with_a_writer_conflict, set_up, tear_down),
        cmocka_unit_test_setup_teardown(waiters_take_turns_and_only_renew_meanwhile, set_up, tear_down),
        cmocka_unit_test_setup_teardown(overlapping_readers_do_not_starve_a_writer, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_waiting_writer_does_not_block_readers_for_good, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_interrupted_waiter_leaves_the_queue, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_lock_claims_its_path_and_its_id, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_closed_file_is_not_reported_as_locked, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_attempt_does_not_wait_for_the_lease_of_a_silent_holder, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(no_owner_of_identical_locks_can_upgrade, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_lock_of_a_node_that_never_returns_ends, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_silent_holder_that_blocks_nobody_keeps_its_lock, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_commit_of_a_revoked_holder_is_refused_and_kept, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(nothing_is_committed_while_a_program_believes_in_a_lost_lock, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_lock_is_held_until_its_slow_commit_has_ended, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_release_whose_commit_fails_loses_the_lock, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restart_sets_aside_what_a_dead_program_wrote, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restart_fails_a_program_that_survives_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_quick_restart_shortens_the_lease, set_up, tear_down),
        cmocka_unit_test_setup_teardown(locks_outlive_their_arbiter, set_up, tear_down),
        cmocka_unit_test_setup_teardown(locks_outlive_a_restart_of_all_voters, set_up, tear_down),
        cmocka_unit_test_setup_teardown(locks_outlive_a_change_of_all_voters, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_late_grant_of_a_former_arbiter_is_ignored, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_late_list_of_claims_frees_no_lock, set_up, tear_down),
        cmocka_unit_test_setup_teardown(without_voters_a_request_waits_and_then_fails, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_graceful_restart_keeps_the_locks, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_resumed_holder_ends_an_interrupted_release, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_revoked_session_is_not_resumed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_lost_shared_lock_affects_only_its_file, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_exclusive_lock_needs_write_permission, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_holder_without_ids_and_probes_excludes_others_at_once, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(one_node_cannot_fill_the_queue, set_up, tear_down),
        cmocka_unit_test(a_crowded_file_is_examined_in_parts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
