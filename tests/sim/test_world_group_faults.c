/* Group commits under faults of members, voters and the control log. The oracles check that each is all or nothing. */
/* Labels: slow */
#include "group_support.h"

#include "sim/purge.h"
#include "trials.h"

#define A JOB_MEMBER
#define B (JOB_MEMBER + 1)

static const struct world_disk SLOW_DISK = {.sync = {.min_ms = 1000, .max_ms = 1000}};
static const size_t NEW_VOTERS[] = {0, 1, 2};

static void isolate_members(struct test_job *job, bool is_isolated)
{
    for (size_t node = JOB_MEMBER; node < JOB_NODES; node++)
        (is_isolated ? world_link_isolate : world_link_rejoin)(job->world, node);
}

static void restart(struct test_job *job, size_t node, bool lose_nothing)
{
    world_node_crash(job->world, node, lose_nothing);
    world_node_boot(job->world, node);
}

static int deafen_voters(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    (void)type;
    return module == GOSSIP_MODULE_CONTROL && to >= JOB_VOTER && to < JOB_MEMBER;
}

/* Runs until the control log has decided to commit, which no voter has heard. Returns the gatherer. */
static size_t decide_unheard(struct test_job *job)
{
    const size_t gatherer = test_job_await_phase(job, GROUP_PHASE_DECIDING);
    const struct replica_id attempt = test_job_group(job, gatherer)->attempt.id;
    uint64_t verdict = 0;
    world_network_set_filter(job->world, deafen_voters, NULL);
    world_run_for(job->world, 300);
    assert_int_equal(gossip_control_verdict(world_peer(job->world, 0)->control, &attempt, 0, &verdict), 0);
    assert_int_not_equal(verdict, 0);
    assert_int_equal(test_job_group(job, gatherer)->phase, GROUP_PHASE_DECIDING);
    world_network_set_filter(job->world, NULL, NULL);
    return gatherer;
}

/* Crashes */

/* Crashes a node at its k-th write of a group commit, and restarts it. False: the commit has fewer writes. */
static bool crash_at_write(bool is_gatherer, bool lose_nothing, uint64_t k)
{
    struct test_job job;
    uint64_t until_writes;
    size_t node;
    bool is_hit;
    test_job_begin(&job, k);
    test_job_start(&job);
    node = is_gatherer ? test_job_await_phase(&job, GROUP_PHASE_COLLECTING) : A;
    until_writes = world_node_writes(job.world, node) + k;
    if (!lose_nothing)
        world_node_crash_at_write(job.world, node, k);
    for (int ms = 0; ms < 1000 && world_node_writes(job.world, node) < until_writes; ms++)
        world_run_for(job.world, 1);
    is_hit = world_node_writes(job.world, node) >= until_writes;
    if (world_node_is_up(job.world, node))
        world_node_crash(job.world, node, lose_nothing);
    world_run_for(job.world, k % 2 == 0 ? 100 : 20000);
    world_node_boot(job.world, node);
    if (!is_gatherer) { /* The rank comes again, unless the group was committed without its caller. */
        world_run_for(job.world, 5000);
        if (world_call_code(job.calls[1]) != 0) {
            assert_false(test_job_is_published(&job));
            test_job_write(&job, A, 0);
            job.calls[0] = test_job_join(&job, A, JOB_RANKS, 0);
        } else {
            job.calls[0] = job.calls[1];
        }
    }
    test_job_expect(&job, 0);
    assert_true(test_job_is_published(&job));
    test_job_end(&job);
    return is_hit;
}

static void crash_at_each_write(bool is_gatherer)
{
    for (int lose_nothing = 0; lose_nothing < 2; lose_nothing++) {
        uint64_t k = 1;
        while (crash_at_write(is_gatherer, lose_nothing, k))
            k++;
        assert_in_range(k, 5, 100);
    }
}

static void a_member_crashes_at_each_write(void **state)
{
    (void)state;
    crash_at_each_write(false);
}

static void the_gatherer_crashes_at_each_write(void **state)
{
    (void)state;
    crash_at_each_write(true);
}

/* The group waits for the member's sync, so a loss of power cannot take the journal of a commit that happened. */
static void a_slow_member_loses_power(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct test_job job;
        test_job_begin(&job, seed);
        world_disk_set(job.world, B, &SLOW_DISK);
        test_job_start(&job);
        world_run_for(job.world, 600);
        test_sound(job.world);
        assert_int_equal(test_job_state(&job, B), REPLICA_COMMIT_JOINED);
        restart(&job, B, false);
        test_converge(job.world, 120000);
        assert_false(test_job_is_published(&job));
        test_job_end(&job);
    }
}

/* A member restarts when the verdict has been proposed, so the gatherer may no longer abort. */
static void a_member_restarts_after_the_verdict(void **state)
{
    struct test_job job;
    (void)state;
    test_job_begin(&job, 1);
    test_job_start(&job);
    (void)decide_unheard(&job);
    world_network_set_filter(job.world, deafen_voters, NULL);
    restart(&job, A, false);
    world_run_for(job.world, 2000);
    world_network_set_filter(job.world, NULL, NULL);
    job.calls[0] = job.calls[1];
    test_job_expect(&job, 0);
    assert_true(test_job_is_published(&job));
    test_job_end(&job);
}

/* The member stays frozen, and its node commits nothing else of the view, until it hears the outcome. */
static void a_ready_member_is_cut_off(void **state)
{
    struct test_job job;
    (void)state;
    test_job_begin(&job, 1);
    test_job_start(&job);
    (void)test_job_await_phase(&job, GROUP_PHASE_MERGING);
    world_link_isolate(job.world, A);
    test_job_expect_reason(&job, job.calls[0], REPLICA_E_INDETERMINATE, "not known yet");
    assert_true(test_job_is_published(&job));
    test_job_expect_reason(&job, test_job_join(&job, A, 1, 0), REPLICA_E_UNAVAILABLE, "not decided yet");
    assert_int_equal(world_view_commit(job.world, A, &job.three.views[A]), REPLICA_E_UNAVAILABLE);
    assert_int_equal(test_job_state(&job, A), REPLICA_COMMIT_JOINED);
    world_link_rejoin(job.world, A);
    test_job_end(&job);
}

/* The other members thaw, and the voters release the lost member's part. */
static void a_member_is_lost_for_good(void **state)
{
    struct test_job job;
    (void)state;
    test_job_begin(&job, 1);
    world_disk_set(job.world, B, &SLOW_DISK);
    test_job_start(&job);
    world_run_for(job.world, 600);
    assert_int_equal(test_job_proposals(&job, JOB_VOTER), JOB_RANKS);
    world_node_crash(job.world, B, false);
    world_disk_wipe(job.world, B);
    test_job_expect_reason(&job, job.calls[0], REPLICA_E_UNAVAILABLE, "missing: rank 1;");
    world_run_for(job.world, 70000);
    for (size_t node = JOB_VOTER; node < JOB_MEMBER; node++)
        assert_int_equal(test_job_proposals(&job, node), 0);
    assert_false(test_job_is_published(&job));
    test_job_end(&job);
}

/* In any phase the ranks succeed without calling again, and the other voters keep nothing. */
static void the_gatherer_is_lost_for_good(void **state)
{
    (void)state;
    for (enum group_phase phase = GROUP_PHASE_COLLECTING; phase <= GROUP_PHASE_ENDED; phase++) {
        struct test_job job;
        size_t gatherer;
        test_job_begin(&job, phase);
        test_job_start(&job);
        gatherer = test_job_await_phase(&job, phase);
        world_link_isolate(job.world, gatherer);
        world_node_crash(job.world, gatherer, false);
        test_job_expect(&job, 0);
        assert_true(test_job_is_published(&job));
        world_run_for(job.world, 70000);
        for (size_t node = JOB_VOTER; node < JOB_MEMBER; node++)
            assert_true(node == gatherer || test_job_proposals(&job, node) == 0);
        world_link_rejoin(job.world, gatherer);
        test_job_end(&job);
    }
}

static int hold_prepares(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    return module == GOSSIP_MODULE_QUORUM && type == QUORUM_PREPARE && from != to ? 2 : 0;
}

/* Both remaining voters take over in the same millisecond, and no jitter separates them. */
static void two_voters_drive_at_once(void **state)
{
    struct world_options options;
    struct test_job job;
    (void)state;
    test_job_options(&options, 1);
    options.link.delay = options.disk.sync = (struct world_delay){.min_ms = 5, .max_ms = 5};
    test_job_begin_with(&job, &options);
    test_job_start(&job);
    world_node_crash(job.world, decide_unheard(&job), false);
    world_network_set_filter(job.world, hold_prepares, NULL);
    world_run_for(job.world, 20000);
    world_network_set_filter(job.world, NULL, NULL);
    world_network_release(job.world);
    test_job_expect(&job, 0);
    assert_true(test_job_is_published(&job));
    test_job_end(&job);
}

/* The merged commit exists only in the voters' logs. Its data is small, so nothing else makes them sync. */
static void all_voters_lose_power_after_the_verdict(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct test_job job;
        test_job_begin(&job, seed);
        for (size_t node = JOB_VOTER; node < JOB_MEMBER; node++)
            world_disk_set(job.world, node, &SLOW_DISK);
        test_job_write(&job, A, 1);
        job.calls[0] = test_job_join(&job, A, 1, 0);
        (void)decide_unheard(&job);
        for (size_t node = JOB_VOTER; node < JOB_MEMBER; node++) {
            restart(&job, node, false);
            world_disk_set(job.world, node, NULL);
        }
        assert_int_equal(world_call_wait(job.world, job.calls[0]), 0);
        test_job_end(&job);
    }
}

/* The restarted gatherer has forgotten the commit, and no member reminds the voters of it. */
static void voters_finish_a_decided_commit_alone(void **state)
{
    struct test_job job;
    size_t gatherer;
    (void)state;
    test_job_begin(&job, 1);
    test_job_start(&job);
    gatherer = decide_unheard(&job);
    isolate_members(&job, true);
    world_node_crash(job.world, gatherer, true);
    world_run_for(job.world, 1000);
    world_node_boot(job.world, gatherer);
    world_run_for(job.world, 140000);
    isolate_members(&job, false);
    test_converge(job.world, 120000);
    assert_true(test_job_is_published(&job));
    test_job_end(&job);
}

/* The lease of the dead gatherer's proposal ends before any voter asks about it, but the verdict still stands. */
static void a_decided_commit_outlives_its_lease(void **state)
{
    struct test_job job;
    (void)state;
    test_job_begin(&job, 1);
    test_job_start(&job);
    const size_t gatherer = decide_unheard(&job);
    isolate_members(&job, true);
    world_node_crash(job.world, gatherer, true);
    world_run_for(job.world, 140000);
    assert_true(test_job_is_published(&job)); /* without the members, which could prepare it again */
    isolate_members(&job, false);
    test_job_end(&job);
}

static int drop_parts(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    return module == GOSSIP_MODULE_QUORUM && type == QUORUM_PREPARE && from == B &&
           to == *(const size_t *)context;
}

/* The gatherer never gets one part, so every attempt is aborted. */
static void endless_aborts_end_in_an_error(void **state)
{
    struct test_job job;
    size_t gatherer;
    (void)state;
    test_job_begin(&job, 1);
    test_job_start(&job);
    gatherer = test_job_await_phase(&job, GROUP_PHASE_COLLECTING);
    world_network_set_filter(job.world, drop_parts, &gatherer);
    test_job_expect_reason(&job, job.calls[0], REPLICA_E_UNAVAILABLE, "interrupted 9 times");
    test_job_expect(&job, REPLICA_E_UNAVAILABLE);
    assert_false(test_job_is_published(&job));
    test_job_end(&job);
}

/* Changes of voters */

static int stall_group(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    (void)to;
    return module == GOSSIP_MODULE_QUORUM && (type == QUORUM_PREPARED || type == QUORUM_MINT ||
                                              type == QUORUM_GROUP_NEWS || type == QUORUM_REPLICATE);
}

/* All voters are replaced while the group is held in each phase. */
static void the_voters_change_in_each_phase(void **state)
{
    (void)state;
    for (enum group_phase phase = GROUP_PHASE_GATHERING; phase <= GROUP_PHASE_ENDED; phase++) {
        struct test_job job;
        test_job_begin(&job, phase + 1);
        test_job_start(&job);
        if (phase != GROUP_PHASE_GATHERING)
            (void)test_job_await_phase(&job, phase);
        world_network_set_filter(job.world, stall_group, NULL);
        test_change_ask(&job.three, 0, NEW_VOTERS, 3);
        test_change_await(&job.three, 0, 3, GOSSIP_PHASE_FINAL);
        world_network_set_filter(job.world, NULL, NULL);
        test_job_expect(&job, 0);
        assert_true(test_job_is_published(&job));
        test_job_end(&job);
    }
}

/* The group begins in each phase of the change. */
static void a_group_runs_while_the_voters_change(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= trials(12); seed++) {
        struct test_job job;
        test_job_begin(&job, seed);
        test_change_ask(&job.three, 0, NEW_VOTERS, 3);
        test_change_await(&job.three, 0, 3, (enum gossip_phase)(GOSSIP_PHASE_LEARNING + seed % 4));
        test_job_start(&job);
        test_job_expect(&job, 0);
        assert_true(test_job_is_published(&job));
        test_job_end(&job);
    }
}

/* The verdict is to commit, but the new voters have no proposal, so the ranks try again. The first gatherer then returns,
 * and must not have its attempt minted. */
static void a_decided_attempt_ends_with_its_voters(void **state)
{
    struct test_job job;
    size_t gatherer;
    (void)state;
    test_job_begin(&job, 1);
    test_job_start(&job);
    gatherer = test_job_await_phase(&job, GROUP_PHASE_DRIVING);
    world_link_isolate(job.world, gatherer);
    isolate_members(&job, true);
    test_change_ask(&job.three, 0, NEW_VOTERS, 3);
    test_change_await(&job.three, 0, 3, GOSSIP_PHASE_FINAL);
    isolate_members(&job, false);
    test_job_expect(&job, 0);
    world_link_rejoin(job.world, gatherer);
    world_run_for(job.world, 30000);
    test_sound(job.world);
    assert_true(test_job_is_published(&job));
    test_job_end(&job);
}

/* The control log */

/* Nothing is published without a verdict. The commit happens when the quorum is back, although its ranks have gone. */
static void the_control_log_has_no_quorum(void **state)
{
    struct test_job job;
    (void)state;
    test_job_begin(&job, 1);
    world_node_crash(job.world, 1, true);
    world_node_crash(job.world, 2, true);
    test_job_start(&job);
    test_job_expect(&job, REPLICA_E_INDETERMINATE);
    world_run_for(job.world, 100000);
    assert_false(test_job_is_published(&job));
    assert_int_equal(test_job_state(&job, A), REPLICA_COMMIT_JOINED);
    test_converge(job.world, 120000);
    if (!test_job_is_published(&job)) { /* A voter's proposal to abort came first. */
        for (uint32_t rank = 0; rank < JOB_RANKS; rank++)
            job.calls[rank] = test_job_join(&job, JOB_MEMBER + rank, JOB_RANKS, rank);
        test_job_expect(&job, 0);
    }
    assert_true(test_job_is_published(&job));
    test_job_end(&job);
}

static void push_out_verdicts(struct test_job *job)
{
    for (unsigned batch = 0; batch < 40; batch++) {
        struct world_call *last = NULL;
        for (unsigned i = 0; i < 30; i++) {
            const struct gossip_control_request request = {
                .kind = GOSSIP_CONTROL_DECIDE,
                .attempt = {{1, (uint8_t)batch, (uint8_t)i}},
                .base = gossip_control_index(world_peer(job->world, 0)->control)};
            last = world_cluster_control(job->world, 0, &request);
        }
        assert_int_equal(world_call_wait(job->world, last), 0);
    }
}

/* A member returns when the control log has forgotten its attempt. The volume tells whether it was committed. */
static void the_verdict_is_forgotten(void **state)
{
    (void)state;
    for (int is_committed = 0; is_committed < 2; is_committed++) {
        struct test_job job;
        test_job_begin(&job, 1);
        if (!is_committed)
            world_disk_set(job.world, B, &SLOW_DISK);
        test_job_start(&job);
        if (is_committed)
            (void)test_job_await_phase(&job, GROUP_PHASE_MERGING);
        else
            world_run_for(job.world, 600);
        world_node_crash(job.world, B, true);
        assert_int_equal(world_call_wait(job.world, job.calls[0]), is_committed ? 0 : REPLICA_E_UNAVAILABLE);
        push_out_verdicts(&job);
        world_run_for(job.world, 10000);
        world_node_boot(job.world, B);
        assert_int_equal(test_job_state(&job, B), REPLICA_COMMIT_JOINED);
        world_run_for(job.world, 20000);
        assert_int_equal(test_job_state(&job, B), is_committed ? REPLICA_COMMIT_NONE : REPLICA_COMMIT_JOINED);
        test_converge(job.world, 120000);
        assert_int_equal(replica_view_info(world_view_find(job.world, B, &job.three.views[B]))->dirty == 0,
                         is_committed);
        assert_int_equal(test_job_is_published(&job), is_committed);
        test_job_end(&job);
    }
}

static void forget_soon(void *context, size_t node, struct gossip_peer_options *options)
{
    test_forget_soon(context, node, options);
    options->control.changes = 0;
}

/* Member B is down from before the group's commit until the volume has forgotten its id. */
static void begin_forgotten(struct test_job *job)
{
    struct world_options options;
    test_job_options(&options, 1);
    options.configure = forget_soon;
    test_job_begin_with(job, &options);
    test_job_start(job);
    (void)test_job_await_phase(job, GROUP_PHASE_MERGING);
    world_node_crash(job->world, B, true);
    for (int i = 0; i < 40; i++) {
        test_publish(&job->three, JOB_VOTER, "log", "goes on");
        world_run_for(job->world, TEST_SHORT_MS);
    }
}

/* The member cannot be told the outcome, so it keeps its changes. */
static void the_commit_id_is_forgotten(void **state)
{
    struct test_job job;
    (void)state;
    begin_forgotten(&job);
    test_converge(job.world, 120000);
    assert_true(replica_view_info(world_view_find(job.world, B, &job.three.views[B]))->dirty > 0);
    assert_true(test_job_is_published(&job));
    test_job_end(&job);
}

/* The member's shard is removed, so no record has a digest of its data. It is purged before or after the member returns. */
static void a_purge_erases_a_forgotten_part(void **state)
{
    (void)state;
    for (int has_returned = 0; has_returned <= 1; has_returned++) {
        struct replica_buffer read = {0};
        struct test_job job;
        begin_forgotten(&job);
        const struct replica_id *view = &job.three.views[JOB_VOTER];
        assert_int_equal(world_view_reload(job.world, JOB_VOTER, view), 0);
        assert_int_equal(world_edit_remove(job.world, JOB_VOTER, view, "ckpt/1"), 0);
        for (int i = 0; i < 10; i++) {
            test_publish(&job.three, JOB_VOTER, "log", "goes on");
            assert_int_equal(world_view_reload(job.world, JOB_VOTER, view), 0);
            world_run_for(job.world, TEST_SHORT_MS);
        }

        if (has_returned)
            test_converge(job.world, 120000);
        assert_int_equal(world_call_wait(job.world, world_purge_start(job.world, JOB_VOTER, view, "ckpt/1")),
                         0);
        test_converge(job.world, 120000);
        world_run_for(job.world, 15000);

        assert_int_equal(world_view_read(job.world, B, &job.three.views[B], "ckpt/1", &read),
                         REPLICA_E_NOTFOUND);
        test_job_end(&job);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_crashes_at_each_write),
        cmocka_unit_test(the_gatherer_crashes_at_each_write),
        cmocka_unit_test(a_slow_member_loses_power),
        cmocka_unit_test(a_member_restarts_after_the_verdict),
        cmocka_unit_test(a_ready_member_is_cut_off),
        cmocka_unit_test(a_member_is_lost_for_good),
        cmocka_unit_test(the_gatherer_is_lost_for_good),
        cmocka_unit_test(two_voters_drive_at_once),
        cmocka_unit_test(all_voters_lose_power_after_the_verdict),
        cmocka_unit_test(voters_finish_a_decided_commit_alone),
        cmocka_unit_test(a_decided_commit_outlives_its_lease),
        cmocka_unit_test(endless_aborts_end_in_an_error),
        cmocka_unit_test(the_voters_change_in_each_phase),
        cmocka_unit_test(a_group_runs_while_the_voters_change),
        cmocka_unit_test(a_decided_attempt_ends_with_its_voters),
        cmocka_unit_test(the_control_log_has_no_quorum),
        cmocka_unit_test(the_verdict_is_forgotten),
        cmocka_unit_test(the_commit_id_is_forgotten),
        cmocka_unit_test(a_purge_erases_a_forgotten_part),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
