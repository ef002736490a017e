/* look: one safeguard is removed, and somebody has to notice: a test that follows it (catchers.h), or plans
 * drawn from seeds. */
#ifndef SIM_SRC_MUTANT_LOOK_H
#define SIM_SRC_MUTANT_LOOK_H

#include "plan/run.h"
#include "replica/mutant.h"

#define MUTANT_NAME_MAX 40

struct mutant_search {
    const char *test; /* instead of the usual one; NULL: that */
    uint64_t seeds;   /* tried before it is missed */
    uint64_t jobs;    /* seeds at a time; 0: one for each processor */
};

struct mutant_catch {
    bool caught;
    const char *test; /* NULL: plans were tried */
    uint64_t seeds;   /* that it took: the last one failed, if it was caught */
    double seconds;
    char words[PLAN_FAILURE_MAX]; /* what was said */
};

/* "ack-before-sync", and what it removes. */
void mutant_look_name(enum replica_mutant mutant, char ret_name[MUTANT_NAME_MAX]);
const char *mutant_look_safeguard(enum replica_mutant mutant);

/* Fills catches[mutant]. The other entries are those of earlier calls, or zero. */
void mutant_look(enum replica_mutant mutant, const struct mutant_search *search,
                 struct mutant_catch catches[REPLICA_MUTANT_N]);

#endif
