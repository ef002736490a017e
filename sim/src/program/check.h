/* What check has counted over its seeds, and the page that shows it. */
#ifndef SIM_PROGRAM_CHECK_H
#define SIM_PROGRAM_CHECK_H

#include "program/arguments.h"

#include "plan/run.h"

struct check_failure {
    uint64_t seed;
    char text[PLAN_FAILURE_MAX];
};

struct check {
    struct argument_range seeds;
    struct plan_size size;
    uint64_t jobs;
    double began_s, shown_s; /* clock_real_s */
    uint64_t done, steps_run, acknowledged;
    uint64_t steps[STEPS_N];               /* in all plans */
    uint64_t marks[WORLD_MARKS];           /* seeds that reached them */
    uint64_t excuses[WORLD_EXCUSES];       /* seeds that needed them */
    uint64_t excused_seeds[WORLD_EXCUSES]; /* one of those */
    struct check_failure *failures;        /* owned */
    size_t failures_n, failures_capacity;
    uint64_t *hashes; /* by seed, from seeds.first on; owned */
};

void check_page(const struct check *check, double seconds, const char *file);

#endif
