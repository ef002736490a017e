/* Programs that read files one after the other, and report their reads as a mount does. */
#ifndef TESTS_SIM_START_SUPPORT_H
#define TESTS_SIM_START_SUPPORT_H

#include "world_support.h"

#include "transfer/trace.h"

#define TEST_PROGRAM_READS_MAX 512

struct test_read {
    char path[32];
    struct trace_chunk chunk;
};

struct test_program {
    struct test_read reads[TEST_PROGRAM_READS_MAX];
    size_t n;
};

/* One run of a program. The caller sets the first three fields, and zeroes the rest. */
struct test_run {
    const struct test_program *program;
    size_t node;
    struct replica_id view;

    size_t misses;
    size_t done;
    struct world_call *call; /* NULL: it does not wait. */
};

/* Writes a file of test_fill with that seed into the node's view, and returns the read of its first chunk. */
struct test_read test_start_put(struct test_three *three, size_t node, const char *path, size_t size,
                                uint64_t seed);
void test_start_add(struct test_program *program, struct test_read read);
void test_start_shuffle(struct test_program *program, uint64_t seed);
uint64_t test_start_bytes(const struct test_program *program);

/* Runs the programs at once, each with a millisecond between its reads. Returns the ms until the last has
 * ended, and then lets the nodes come to rest. */
uint64_t test_start_run(struct test_three *three, struct test_run *runs, size_t n);

#endif
