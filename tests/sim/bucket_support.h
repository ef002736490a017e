/* What the simulator's tests of buckets share. sim/bucket.h has the counters, the faults and the filter. */
#ifndef TESTS_SIM_BUCKET_SUPPORT_H
#define TESTS_SIM_BUCKET_SUPPORT_H

#include "world_support.h"

#include "replica/catalog.h"
#include "sim/bucket.h"

#define TEST_BUCKET      "s3://test/models"
#define TEST_BUCKET_DATA TEST_BUCKET "/" REPLICA_CATALOG_DATA /* the prefix of the objects with file data */
#define TEST_BUCKET_KEY  1                                    /* the first byte of the key's id */

#define TEST_BUCKET_DIRECT_BYTES (32 * 1024)
#define TEST_BUCKET_OBJECT_BYTES (2 * 1024 * 1024)
#define TEST_BUCKET_URL_MS       5000
#define TEST_BUCKET_ARCHIVE_MS   1000
#define TEST_BUCKET_OWNER_MS     2000
#define TEST_BUCKET_COLLECT_MS   10000
#define TEST_BUCKET_GRACE_MS     15000

/* For options.configure: sets the sizes and periods above. A test's own function calls it first. */
void test_bucket_configure(void *context, size_t node, struct gossip_peer_options *options);

/* A cluster whose volume "models" has the bucket TEST_BUCKET and all features. Nodes 0 to 2 vote. The first
 * TEST_NODES_MAX nodes have a writable view. */
struct test_bucket {
    struct test_three three;
    struct world_bucket *bucket;
};
/* If options->configure is NULL, test_bucket_configure is used. If options->bucket is NULL, a default one is made.
 * test_bucket_end destroys the bucket in both cases. */
void test_bucket_begin(struct test_bucket *test, const struct world_options *options);
void test_bucket_default(struct test_bucket *test, uint64_t seed, size_t nodes);
/* The same, but the volume has no bucket until test_bucket_attach. */
void test_bucket_begin_without(struct test_bucket *test, const struct world_options *options);
/* Gives a volume a bucket, and runs until every running node knows that. */
void test_bucket_attach(struct world *world, const char *name, const char *address);
/* Five nodes, whose volume is audited and has an encrypted bucket. The voters have its key. Returns the test's world. */
struct world *test_bucket_encrypted(struct test_bucket *test, uint64_t seed);
/* Another cluster on the same bucket, without a volume. The first one goes on, unless the test destroys its world. The
 * caller destroys the result before test_bucket_end. */
struct world *test_bucket_other_cluster(struct test_bucket *test, uint64_t seed, size_t nodes);
void test_bucket_end(struct test_bucket *test);

/* The node writes n bytes of test_fill with that seed, and returns their content id. */
struct replica_content_id test_bucket_put(struct test_bucket *test, size_t node, const char *path, size_t n,
                                          uint64_t seed);
/* The same, and it commits. */
struct replica_content_id test_bucket_publish(struct test_bucket *test, size_t node, const char *path,
                                              size_t n, uint64_t seed);
/* The node reloads, and reads those bytes. */
void test_bucket_see(struct test_bucket *test, size_t node, const char *path, size_t n, uint64_t seed);

/* Node 0 has all versions read back from the bucket, and repaired. Returns the number of bad objects. */
uint64_t test_bucket_verify(struct test_bucket *test);

/* Whether the locations in the node's catalog that pass the filter cover the content. */
bool test_bucket_covers(struct test_bucket *test, size_t node, const struct replica_content_id *content,
                        replica_catalog_filter_fn *counts);
/* Whether all bytes of the content are in the node's store. */
bool test_bucket_node_has(struct test_bucket *test, size_t node, const struct replica_content_id *content);

#endif
