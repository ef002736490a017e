/* Two commits that go on beside each other, and write the same file: one of them loses, and at least one of the
 * two answers names the file. */
#include "world_support.h"

#include "gossip/answer.h"
#include "replica/error.h"

#include <stdio.h>

/* How many paths the answer of a commit names as lost. */
static size_t lost_in(const struct world_call *call)
{
    const struct replica_buffer *answer = world_call_answer(call);
    assert_true(answer->size >= sizeof(struct gossip_committed));
    return GOSSIP_ANSWER(struct gossip_committed, answer->data, answer->size).lost_n;
}

/* Two nodes write, and commit at the same time. Returns how many names the two answers have. */
static size_t meet(struct test_three *three, size_t one, size_t other, const char *path,
                   const char *other_path)
{
    struct world_call *calls[2];
    test_put_text(three->world, one, &three->views[one], path, "one");
    test_put_text(three->world, other, &three->views[other], other_path, "other");
    calls[0] = world_view_commit_start(three->world, one, &three->views[one]);
    calls[1] = world_view_commit_start(three->world, other, &three->views[other]);
    assert_int_equal(world_call_wait(three->world, calls[0]), 0);
    assert_int_equal(world_call_wait(three->world, calls[1]), 0);
    return lost_in(calls[0]) + lost_in(calls[1]);
}

static void one_of_two_answers_names_the_loser(void **state)
{
    size_t unnamed = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct test_three three;
        test_three_default(&three, seed, 5 /* nodes: three voters, two caches */);
        for (unsigned round = 0; round < 10; round++) {
            char path[32];
            snprintf(path, sizeof path, "file%u", round);
            unnamed += meet(&three, round % 5, (round + 1 + seed % 4) % 5, path, path) == 0;
        }
        test_three_end(&three);
    }
    assert_int_equal(unnamed, 0);
}

static void files_of_different_names_are_not_lost(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 1, 5);
    for (unsigned round = 0; round < 20; round++) {
        char one[32], other[32];
        snprintf(one, sizeof one, "one%u", round);
        snprintf(other, sizeof other, "other%u", round);
        assert_int_equal(meet(&three, round % 5, (round + 1) % 5, one, other), 0);
    }
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_of_two_answers_names_the_loser),
        cmocka_unit_test(files_of_different_names_are_not_lost),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
