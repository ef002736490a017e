/* A training job for the tests of group commits. Each role has nodes of its own, so that a fault hits one role only. */
#ifndef TESTS_SIM_GROUP_SUPPORT_H
#define TESTS_SIM_GROUP_SUPPORT_H

#include "change_support.h"

#include "peer/peer.h"
#include "replica/error.h"
#include "volume/quorum/group/quorum_group.h"

/* Nodes 0 to 2 run the control log, 3 to 5 vote for the volume, and 6 to 8 are caches with one rank each. */
#define JOB_NODES      9
#define JOB_VOTER      3
#define JOB_MEMBER     6
#define JOB_RANKS      3
#define JOB_NAME       "step-1"
#define JOB_TIMEOUT_MS 60000

struct test_job {
    struct test_three three;
    struct world *world;
    struct world_call *calls[JOB_RANKS];
};

void test_job_options(struct world_options *ret_options, uint64_t seed);
void test_job_begin_with(struct test_job *job, const struct world_options *options);
void test_job_begin(struct test_job *job, uint64_t seed);
/* Ends all faults, lets the oracles check the end, and frees the world. */
void test_job_end(struct test_job *job);

/* A rank calls the group commit on that node's view. */
struct world_call *test_job_join(struct test_job *job, size_t node, uint32_t size, uint32_t rank);
/* The rank writes its shard, "ckpt/RANK", in that node's view. The shard of rank 0 is too large for a commit record. */
void test_job_write(struct test_job *job, size_t node, uint32_t rank);
/* All ranks write their shards and call the group commit. */
void test_job_start(struct test_job *job);
/* Waits for all ranks, which must get that code. */
void test_job_expect(struct test_job *job, int code);
/* Waits for the call, which must fail with that code and a reason that contains the text. */
void test_job_expect_reason(struct test_job *job, struct world_call *call, int code, const char *text);
/* Whether a reload on node 0 shows the shards. The test fails if it shows only some. */
bool test_job_is_published(struct test_job *job);

/* Runs until a voter's group is in that phase or a later one, and returns the voter's node. */
size_t test_job_await_phase(struct test_job *job, enum group_phase phase);
/* The group that this voter tracks, if it has started an attempt. */
const struct group *test_job_group(const struct test_job *job, size_t node);
enum replica_commit_state test_job_state(const struct test_job *job, size_t node);
/* The proposals that this voter has in its log. */
size_t test_job_proposals(const struct test_job *job, size_t node);

#endif
