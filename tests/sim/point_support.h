/* What the simulator's tests of recovery points and of ownership share. They read the bucket as a recovery would. */
#ifndef TESTS_SIM_POINT_SUPPORT_H
#define TESTS_SIM_POINT_SUPPORT_H

#include "bucket_support.h"

#include "bucket/format/bucket_record.h"
#include "gossip/bucket_status.h"

/* Makes a request of the module bucket. */
struct world_call *test_point_start(struct world *world, size_t node, const struct replica_id *volume,
                                    enum gossip_bucket_request_kind kind);
/* The code of a FLUSH of the test's volume. */
int test_point_flush(struct test_bucket *test, size_t node);
struct gossip_bucket_status test_point_status(struct world *world, size_t node,
                                              const struct replica_id *volume);
/* Whether the answer has these words. */
bool test_point_says(const struct world_call *call, const char *words);

/* How many objects of that kind TEST_BUCKET has, and the key of one of them. */
size_t test_point_count(const struct test_bucket *test, enum bucket_key_kind kind);
struct bucket_key test_point_key(const struct test_bucket *test, enum bucket_key_kind kind, size_t index);
/* The newest point, which the caller closes. The test fails unless all of its parts are intact. */
struct bucket_point test_point_newest(struct test_bucket *test);
/* Whether the parts of the newest point contain that name. */
bool test_point_has(struct test_bucket *test, const char *name);

/* For world_bucket_set_filter: PUTs below `directory` get the verdict. */
struct test_point_filter {
    const char *directory;
    int verdict;
};
world_bucket_filter_fn test_point_filter_puts;
/* Runs until the world has a held request. */
void test_point_await_held(struct world *world);

#endif
