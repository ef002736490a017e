/* What the tests over a world share. */
#ifndef TESTS_SIM_WORLD_SUPPORT_H
#define TESTS_SIM_WORLD_SUPPORT_H

#include "sim/world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* A world whose trace goes to standard error if REMORA_TRACE is set. */
struct world *test_world(const struct world_options *options);
/* Fails the test with the oracle's words, if any. */
void test_sound(const struct world *world);
/* All comes to rest, and nothing was lost. */
void test_converge(struct world *world, uint64_t ms);

/* Three founders with a volume and a writable view on each. */
#define TEST_NODES_MAX 64
struct test_three {
    struct world *world;
    struct replica_id volume;
    struct replica_id views[TEST_NODES_MAX];
};
void test_three_begin(struct test_three *three, const struct world_options *options);
void test_three_default(struct test_three *three, uint64_t seed, size_t nodes);
void test_three_end(struct test_three *three);

/* For options.configure: history is kept for TEST_SHORT_MS only. */
#define TEST_SHORT_MS 4000
void test_forget_soon(void *context, size_t node, struct gossip_peer_options *options);

void test_put_text(struct world *world, size_t node, const struct replica_id *view, const char *path,
                   const char *text);
void test_expect_text(struct world *world, size_t node, const struct replica_id *view, const char *path,
                      const char *text);
/* The node writes text there in its view, and commits. */
void test_publish(struct test_three *three, size_t node, const char *path, const char *text);
/* The node reloads its view, and finds text there. */
void test_see(struct test_three *three, size_t node, const char *path, const char *text);
/* Has the voters record an invented reader, so that they answer its requests in the same step. */
void test_introduce(struct world *world, size_t voter, const struct gossip_principal *reader,
                    const struct replica_id *volume);
/* n bytes that depend on the seed. */
void test_fill(uint8_t *bytes, size_t n, uint64_t seed);

/* For world_edit: small files tree/d%u/some-file-with-a-name-%u, each of which says "NUMBER of ROUND". From
 * 3,000 on their op list is a content of its own. */
struct test_many {
    unsigned done, n, round;
};
int test_put_many(void *context, struct replica_view *view, struct replica_kv_batch *log);

#endif
