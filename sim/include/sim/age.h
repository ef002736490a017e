/* age: a cluster of three voters in the life of a fleet. Sidecars with ephemeral disks join, read, commit alone or in groups,
 * move tags and leave; a third of them are killed at a random moment. None returns. An operator purges
 * files, revokes credentials and rotates the cluster key meanwhile. When all leases and all history have
 * expired, each voter must have what a model says is reachable, and little else. */
#ifndef SIM_AGE_H
#define SIM_AGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define AGE_VOTERS      3
#define AGE_ROWS_MAX    128
#define AGE_NAME_SIZE   40
#define AGE_FAILURE_MAX 512

struct age_options {
    uint64_t seed, sidecars;
    void (*trace)(void *context, const char *line); /* may be NULL */
};

/* One quantity: a kind of record, a table in memory, or a number of bytes. */
struct age_row {
    char name[AGE_NAME_SIZE];
    uint64_t min, max; /* what the model allows */
    uint64_t found[AGE_VOTERS];
};

struct age_result {
    uint64_t sidecars; /* including the young fleet, after which the voters' memory is first measured */
    uint64_t killed, commits, group_commits, tags, purges, rotations, revocations;
    uint64_t steps, ended_ms;
    uint64_t drained_ms; /* from the last sidecar's end until the rows were counted */
    struct age_row rows[AGE_ROWS_MAX];
    size_t rows_n;
    char failure[AGE_FAILURE_MAX]; /* empty: every row is within its bounds, and no oracle was violated */
};

void age_run(const struct age_options *options, struct age_result *ret_result);

#endif
