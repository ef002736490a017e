#include "group_support.h"

#include <stdio.h>

#define LARGE_BYTES (GOSSIP_CARRIED_MAX + 1)
#define SMALL_BYTES 2000

static void keep_voters(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->control.changes = 0;
}

void test_job_options(struct world_options *ret_options, uint64_t seed)
{
    world_options_default(ret_options);
    ret_options->seed = seed;
    ret_options->nodes = JOB_NODES;
    ret_options->candidates = JOB_MEMBER;
    ret_options->configure = keep_voters;
}

void test_job_begin_with(struct test_job *job, const struct world_options *options)
{
    memset(job, 0, sizeof *job);
    test_three_begin(&job->three, options);
    job->world = job->three.world;
    test_change_ask(&job->three, 0, (const size_t[]){JOB_VOTER, JOB_VOTER + 1, JOB_VOTER + 2}, 3);
    for (size_t node = 0; node < JOB_NODES; node++)
        test_change_await(&job->three, node, 2, GOSSIP_PHASE_FINAL);
    assert_int_equal(world_cluster_enable_features(job->world, 0, "models"), 0);
    test_publish(&job->three, JOB_VOTER, "README", "All voters have taken their seats.");
}

void test_job_begin(struct test_job *job, uint64_t seed)
{
    struct world_options options;
    test_job_options(&options, seed);
    test_job_begin_with(job, &options);
}

void test_job_end(struct test_job *job)
{
    test_converge(job->world, 120000);
    test_three_end(&job->three);
}

struct world_call *test_job_join(struct test_job *job, size_t node, uint32_t size, uint32_t rank)
{
    const struct gossip_group_call group = {.name = JOB_NAME, .size = size, .rank = rank};
    return world_view_group_commit_start(job->world, node, &job->three.views[node], &group, JOB_TIMEOUT_MS);
}

static size_t make_shard(uint32_t rank, char ret_path[32], uint8_t ret_bytes[LARGE_BYTES])
{
    const size_t n = rank == 0 ? LARGE_BYTES : SMALL_BYTES;
    snprintf(ret_path, 32, "ckpt/%u", rank);
    test_fill(ret_bytes, n, rank);
    return n;
}

void test_job_write(struct test_job *job, size_t node, uint32_t rank)
{
    static uint8_t bytes[LARGE_BYTES];
    char path[32];
    const size_t n = make_shard(rank, path, bytes);
    assert_int_equal(world_edit_put(job->world, node, &job->three.views[node], path, bytes, n), 0);
}

void test_job_start(struct test_job *job)
{
    for (uint32_t rank = 0; rank < JOB_RANKS; rank++)
        test_job_write(job, JOB_MEMBER + rank, rank);
    for (uint32_t rank = 0; rank < JOB_RANKS; rank++)
        job->calls[rank] = test_job_join(job, JOB_MEMBER + rank, JOB_RANKS, rank);
}

void test_job_expect(struct test_job *job, int code)
{
    for (uint32_t rank = 0; rank < JOB_RANKS; rank++) {
        const int answered = world_call_wait(job->world, job->calls[rank]);
        test_sound(job->world);
        assert_int_equal(answered, code);
    }
}

void test_job_expect_reason(struct test_job *job, struct world_call *call, int code, const char *text)
{
    const int answered = world_call_wait(job->world, call);
    const struct replica_buffer *answer = world_call_answer(call);
    char reason[2 * GROUP_REASON_MAX];
    test_sound(job->world);
    assert_int_equal(answered, code);
    assert_in_range(answer->size, 1, sizeof reason - 1);
    snprintf(reason, sizeof reason, "%.*s", (int)answer->size, (const char *)answer->data);
    if (strstr(reason, text) == NULL)
        fail_msg("the reason \"%s\" lacks \"%s\"", reason, text);
}

bool test_job_is_published(struct test_job *job)
{
    static uint8_t expected[LARGE_BYTES];
    struct replica_buffer bytes;
    size_t found = 0;
    assert_int_equal(world_view_reload(job->world, 0, &job->three.views[0]), 0);
    replica_buffer_init(&bytes);
    for (uint32_t rank = 0; rank < JOB_RANKS; rank++) {
        char path[32];
        const size_t n = make_shard(rank, path, expected);
        const int rv = world_view_read(job->world, 0, &job->three.views[0], path, &bytes);
        if (rv == REPLICA_E_NOTFOUND)
            continue;
        assert_int_equal(rv, 0);
        assert_int_equal(bytes.size, n);
        assert_memory_equal(bytes.data, expected, n);
        found++;
    }
    replica_buffer_close(&bytes);
    assert_true(found == 0 || found == JOB_RANKS);
    return found > 0;
}

const struct group *test_job_group(const struct test_job *job, size_t node)
{
    const struct gossip_peer *peer = world_peer(job->world, node);
    for (size_t i = 0; peer != NULL && i < peer->quorum.groups_n; i++)
        if (!replica_id_is_zero(&peer->quorum.groups[i]->attempt.id))
            return peer->quorum.groups[i];
    return NULL;
}

struct awaited {
    const struct test_job *job;
    enum group_phase phase;
    size_t node;
};

static bool is_in_phase(void *context)
{
    struct awaited *awaited = context;
    for (awaited->node = JOB_VOTER; awaited->node < JOB_MEMBER; awaited->node++) {
        const struct group *group = test_job_group(awaited->job, awaited->node);
        if (group != NULL && group->phase >= awaited->phase)
            return true;
    }
    return false;
}

size_t test_job_await_phase(struct test_job *job, enum group_phase phase)
{
    struct awaited awaited = {.job = job, .phase = phase};
    const bool is_reached = world_run_until(job->world, is_in_phase, &awaited, JOB_TIMEOUT_MS);
    test_sound(job->world);
    assert_true(is_reached);
    return awaited.node;
}

enum replica_commit_state test_job_state(const struct test_job *job, size_t node)
{
    return replica_view_info(world_view_find(job->world, node, &job->three.views[node]))->commit;
}

static int count_proposal(void *context, const uint8_t *record, size_t n)
{
    (void)record;
    (void)n;
    ++*(size_t *)context;
    return 0;
}

size_t test_job_proposals(const struct test_job *job, size_t node)
{
    size_t n = 0;
    assert_int_equal(
        replica_volume_proposal_each(world_volume(job->world, node, &job->three.volume), count_proposal, &n),
        0);
    return n;
}
