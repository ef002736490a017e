/* Group commits with a member or a voter that lies. Nothing is published, and no honest view stays frozen. */
#include "group_support.h"

#include "replica/hlc.h"

#include <stdio.h>

#define A JOB_MEMBER

static const struct gossip_principal LIAR = {.store = {{9}}, .role = GOSSIP_ROLE_CACHE, .every_volume = true};

/* Delivers the one message that the update holds. Returns the number of answers. */
static size_t deliver(struct test_job *job, size_t to, const struct gossip_principal *from,
                      struct gossip_update *update, struct world_heard *ret_heard)
{
    const size_t n = world_say(job->world, to, from, GOSSIP_MODULE_QUORUM, update->sends[0].type,
                               &update->bytes, ret_heard);
    gossip_update_close(update);
    return n;
}

static size_t say_join(struct test_job *job, size_t to, const struct gossip_principal *from,
                       const struct group_join *join, struct world_heard *ret_heard)
{
    struct gossip_update update;
    gossip_update_init(&update);
    quorum_group_wire_send_join(join, &LIAR.store, 1, false, &update);
    return deliver(job, to, from, &update, ret_heard);
}

static void say_news(struct test_job *job, const struct gossip_principal *from, const struct group_news *news)
{
    struct gossip_update update;
    gossip_update_init(&update);
    quorum_group_wire_send_news(news, &LIAR.store, &update);
    (void)deliver(job, A, from, &update, NULL);
}

/* Rank 1 of 2. */
static struct group_join waiting(const struct test_job *job)
{
    return (struct group_join){.volume = job->three.volume,
                               .view = {{9}},
                               .round = 1,
                               .name = JOB_NAME,
                               .size = 2,
                               .ranks = {1},
                               .ranks_n = 1};
}

/* An honest rank and the liar complete a group. Returns the gatherer, and the liar's next message. */
static size_t meet_liar(struct test_job *job, struct group_join *ret_ready)
{
    size_t gatherer;
    *ret_ready = waiting(job);
    test_job_write(job, A, 0);
    job->calls[0] = test_job_join(job, A, 2, 0);
    for (size_t node = JOB_VOTER; node < JOB_MEMBER; node++)
        (void)say_join(job, node, &LIAR, ret_ready, NULL);
    gatherer = test_job_await_phase(job, GROUP_PHASE_COLLECTING);
    world_run_for(job->world, 500);
    ret_ready->standing = GROUP_READY;
    ret_ready->attempt = test_job_group(job, gatherer)->attempt;
    ret_ready->part = (struct replica_id){{8}};
    return gatherer;
}

static void propose(struct test_job *job, size_t to, struct replica_delta *delta)
{
    struct replica_buffer record, payload;
    delta->volume = job->three.volume;
    delta->commit = (struct replica_id){{8}};
    delta->node = LIAR.store;
    replica_buffer_init(&record);
    replica_delta_pack(&record, delta);
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 5);
    replica_pack_id(&payload, &job->three.volume);
    replica_pack_uint(&payload, test_configuration(&job->three, to)->epoch);
    replica_pack_uint(&payload, GOSSIP_PHASE_FINAL);
    replica_pack_bin(&payload, record.data, record.size);
    replica_pack_uint(&payload, COMMIT_PART);
    assert_int_equal(world_say(job->world, to, &LIAR, GOSSIP_MODULE_QUORUM, QUORUM_PREPARE, &payload, NULL),
                     1);
    replica_buffer_close(&payload);
    replica_buffer_close(&record);
}

static void pack_removal(struct replica_buffer *ops, const char *path)
{
    replica_op_pack(ops, &(struct replica_op){.target = REPLICA_TARGET_PATH,
                                              .path = {.text = path, .size = strlen(path)},
                                              .tombstone = true});
}

/* The liar proposes the delta as its part, or nothing if it is NULL. The honest rank must get that error. */
static void expect_refusal(struct replica_delta *delta, int code, const char *text)
{
    struct test_job job;
    struct group_join ready;
    size_t gatherer;
    test_job_begin(&job, 1);
    gatherer = meet_liar(&job, &ready);
    if (delta != NULL)
        propose(&job, gatherer, delta);
    (void)say_join(&job, gatherer, &LIAR, &ready, NULL);
    test_job_expect_reason(&job, job.calls[0], code, text);
    assert_int_equal(test_job_state(&job, A), REPLICA_COMMIT_NONE);
    assert_false(test_job_is_published(&job));
    test_job_end(&job);
}

static void a_part_does_not_exist(void **state)
{
    (void)state;
    expect_refusal(NULL, REPLICA_E_UNAVAILABLE, "missing: rank 1;");
}

/* No voter could mint it after the verdict. */
static void a_part_has_an_invented_dependency(void **state)
{
    static struct replica_delta delta;
    struct replica_buffer ops;
    (void)state;
    replica_buffer_init(&ops);
    pack_removal(&ops, "x");
    delta = (struct replica_delta){.ops = ops.data, .ops_size = ops.size, .op_count = 1};
    assert_int_equal(replica_vector_set(&delta.deps, &(struct replica_actor){.store = {{7}}, .epoch = 2}, 1),
                     0);
    expect_refusal(&delta, REPLICA_E_UNAVAILABLE, "missing: rank 1;");
    replica_buffer_close(&ops);
}

/* One list is out of order, and the other is cut short. */
static void a_part_is_malformed(void **state)
{
    static struct replica_delta delta;
    struct replica_buffer ops;
    (void)state;
    replica_buffer_init(&ops);
    pack_removal(&ops, "y");
    pack_removal(&ops, "x");
    delta = (struct replica_delta){.ops = ops.data, .ops_size = ops.size, .op_count = 2};
    expect_refusal(&delta, REPLICA_E_MALFORMED, "");
    delta.ops_size--;
    expect_refusal(&delta, REPLICA_E_MALFORMED, "malformed change list");
    replica_buffer_close(&ops);
}

/* The gatherer adds up the declared sizes before it reads a list. */
static void the_parts_exceed_one_commit(void **state)
{
    static struct replica_delta delta = {.op_count = 1,
                                         .ops_content = {.root = {5}, .length = REPLICA_OPS_SIZE_MAX}};
    (void)state;
    expect_refusal(&delta, REPLICA_E_TOOBIG, "exceed one commit");
}

/* It names the honest member's part, and so would have its own changes left out. */
static void a_part_belongs_to_another_member(void **state)
{
    struct test_job job;
    struct group_join ready;
    size_t gatherer;
    (void)state;
    test_job_begin(&job, 1);
    gatherer = meet_liar(&job, &ready);
    ready.part = world_peer(job.world, A)->quorum.group_members[0]->part->id;
    (void)say_join(&job, gatherer, &LIAR, &ready, NULL);
    test_job_expect_reason(&job, job.calls[0], REPLICA_E_MALFORMED, "malformed");
    test_job_end(&job);
}

/* Only its writer can have a proposal minted. Anybody else is told to prepare it first. */
static void a_stranger_cannot_have_a_part_minted(void **state)
{
    struct test_job job;
    struct group_join ready;
    struct world_heard heard;
    struct replica_pack_reader reader;
    struct replica_buffer payload;
    size_t gatherer, n;
    int64_t code;
    (void)state;
    test_job_begin(&job, 1);
    gatherer = meet_liar(&job, &ready);
    replica_buffer_init(&payload);
    replica_buffer_init(&heard.payload);
    replica_pack_array(&payload, 5);
    replica_pack_id(&payload, &job.three.volume);
    replica_pack_id(&payload, &world_peer(job.world, A)->quorum.group_members[0]->part->id);
    replica_pack_uint(&payload, test_configuration(&job.three, gatherer)->epoch);
    replica_pack_uint(&payload, GOSSIP_PHASE_FINAL);
    replica_pack_uint(&payload, replica_hlc_from_ms(world_time(job.world, gatherer).wall_ms));
    assert_int_equal(
        world_say(job.world, gatherer, &LIAR, GOSSIP_MODULE_QUORUM, QUORUM_MINT, &payload, &heard), 1);
    assert_int_equal(heard.type, QUORUM_OUTCOME);
    replica_pack_reader_init(&reader, heard.payload.data, heard.payload.size);
    replica_pack_read_array(&reader, 32, &n);
    replica_pack_skip(&reader); /* volume */
    replica_pack_skip(&reader); /* commit */
    assert_int_equal(replica_pack_read_int(&reader, &code), 0);
    assert_int_equal(code, REPLICA_E_STALE);
    replica_buffer_close(&heard.payload);
    replica_buffer_close(&payload);
    test_job_end(&job);
}

static void invalid_and_unauthorized_joins_are_ignored(void **state)
{
    const struct gossip_principal reader = {.store = {{9}}, .role = GOSSIP_ROLE_CACHE};
    struct test_job job;
    struct group_join joins[6];
    (void)state;
    test_job_begin(&job, 1);
    for (size_t i = 0; i < 6; i++)
        joins[i] = waiting(&job);
    joins[1].ranks[0] = 2;
    joins[2].ranks_n = 2; /* 1, 0 */
    joins[3].name[0] = '\033';
    joins[4].standing = GROUP_READY; /* without an attempt */
    joins[5].code = 1;
    for (size_t i = 0; i < 6; i++)
        assert_int_equal(say_join(&job, JOB_VOTER, i == 0 ? &reader : &LIAR, &joins[i], NULL), 0);
    assert_int_equal(world_peer(job.world, JOB_VOTER)->quorum.groups_n, 0);
    test_job_end(&job);
}

static int read_code(const struct world_heard *heard)
{
    struct replica_pack_reader reader;
    struct group_news news;
    size_t n;
    replica_pack_reader_init(&reader, heard->payload.data, heard->payload.size);
    replica_pack_read_array(&reader, 32, &n);
    replica_pack_read_id(&reader, &news.volume);
    assert_int_equal(REPLICA_READ(&reader, quorum_group_wire_news, &news), 0);
    return news.outcome.code;
}

/* A voter refuses members and groups beyond its limits, and forgets those that fall silent. */
static void a_voter_bounds_its_tables(void **state)
{
    struct test_job job;
    struct world_heard heard;
    struct group_join join;
    (void)state;
    test_job_begin(&job, 1);
    replica_buffer_init(&heard.payload);
    join = waiting(&job);
    join.size = GOSSIP_GROUP_COMMIT_SIZE_MAX;
    for (uint32_t i = 0; i <= GROUP_VIEWS_MAX; i++) {
        join.ranks[0] = i;
        memcpy(join.view.bytes, &i, sizeof i);
        if (say_join(&job, JOB_VOTER, &LIAR, &join, &heard) > 0 || i == GROUP_VIEWS_MAX)
            assert_int_equal(read_code(&heard), i < GROUP_VIEWS_MAX ? 0 : REPLICA_E_TOOBIG);
    }
    for (unsigned i = 1; i <= GROUP_TRACKED_MAX; i++) {
        snprintf(join.name, sizeof join.name, "%u", i);
        if (say_join(&job, JOB_VOTER, &LIAR, &join, &heard) > 0 || i == GROUP_TRACKED_MAX)
            assert_int_equal(read_code(&heard), i < GROUP_TRACKED_MAX ? 0 : REPLICA_E_BUSY);
    }
    replica_buffer_close(&heard.payload);
    world_run_for(job.world, 4000);
    assert_int_equal(world_peer(job.world, JOB_VOTER)->quorum.groups_n, 0);
    test_job_end(&job);
}

/* A member believes only seats, only about its own attempt, and never that its changes went into an empty commit. */
static void false_news_leave_a_member_frozen(void **state)
{
    struct test_job job;
    struct gossip_principal voter = {.role = GOSSIP_ROLE_VOTER, .every_volume = true}, other = voter;
    struct group_join ready;
    struct group_news news = {.status = GROUP_ENDED, .outcome.code = REPLICA_E_IO};
    (void)state;
    test_job_begin(&job, 1);
    voter.store = world_store(job.world, meet_liar(&job, &ready));
    other.store = world_store(job.world, 0);
    news.volume = job.three.volume;
    news.view = job.three.views[A];
    say_news(&job, &voter, &news); /* about no attempt */
    news.attempt = ready.attempt.id;
    say_news(&job, &other, &news);
    other = voter;
    other.role = GOSSIP_ROLE_CACHE;
    say_news(&job, &other, &news);
    news.outcome.code = 0;
    say_news(&job, &voter, &news);
    news.outcome.dot = (struct replica_dot){.actor = {.store = voter.store, .epoch = 2}, .seq = 9};
    say_news(&job, &voter, &news); /* without a stamp */
    assert_int_equal(test_job_state(&job, A), REPLICA_COMMIT_JOINED);
    assert_int_equal(world_call_code(job.calls[0]), WORLD_PENDING);
    test_job_end(&job);
}

/* A voter starts an attempt that does not exist. The other voters abort it. */
static void an_invented_attempt_is_aborted(void **state)
{
    struct test_job job;
    struct gossip_principal voter = {.role = GOSSIP_ROLE_VOTER, .every_volume = true};
    struct group_news news = {.status = GROUP_STARTED, .attempt = {{8}}, .minting = 2};
    (void)state;
    test_job_begin(&job, 1);
    test_job_write(&job, A, 0);
    job.calls[0] = test_job_join(&job, A, JOB_RANKS, 0);
    voter.store = world_store(job.world, JOB_VOTER);
    news.volume = job.three.volume;
    news.view = job.three.views[A];
    news.round = world_peer(job.world, A)->quorum.group_members[0]->round;
    say_news(&job, &voter, &news);
    assert_int_equal(test_job_state(&job, A), REPLICA_COMMIT_FROZEN);
    test_job_expect_reason(&job, job.calls[0], REPLICA_E_UNAVAILABLE, "1 of 3 ranks");
    assert_false(test_job_is_published(&job));
    test_job_end(&job);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_part_does_not_exist),
        cmocka_unit_test(a_part_has_an_invented_dependency),
        cmocka_unit_test(a_part_is_malformed),
        cmocka_unit_test(the_parts_exceed_one_commit),
        cmocka_unit_test(a_part_belongs_to_another_member),
        cmocka_unit_test(a_stranger_cannot_have_a_part_minted),
        cmocka_unit_test(invalid_and_unauthorized_joins_are_ignored),
        cmocka_unit_test(a_voter_bounds_its_tables),
        cmocka_unit_test(false_news_leave_a_member_frozen),
        cmocka_unit_test(an_invented_attempt_is_aborted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
