/* The parts of an ageing run:
 *   age.c     the cluster, and the phases of the run
 *   fleet.c   the sidecars and the purges
 *   model.c   what is reachable, by the oracles' ledger
 *   census.c  what the voters have */
#ifndef SIM_SRC_AGE_INSIDE_H
#define SIM_SRC_AGE_INSIDE_H

#include "sim/age.h"
#include "sim/world.h"

#define AGE_SLOTS 12 /* The addresses that sidecars take in turn. They follow those of the voters. */

#define AGE_HISTORY_MS 120000

/* A volume's index is also its index among those that the oracles watch. */
enum { AGE_PLAIN, AGE_BUCKETED, AGE_VOLUMES };
#define AGE_BUCKET "s3://age/volume"
extern const char *const AGE_VOLUME_NAMES[AGE_VOLUMES];

struct age {
    struct world *world;
    struct world_bucket *bucket;
    struct replica_id volumes[AGE_VOLUMES];
    struct age_result *result;
};

/* The latest state of all volumes. History has expired, and no view is open, so nothing else is reachable. */
struct age_model {
    uint64_t entries;        /* without retirements */
    uint64_t directories;    /* that have names */
    uint64_t references;     /* entries that have a content */
    uint64_t large_contents; /* of several chunks */
    /* A volume remembers the commit ids and the retirements of its last minutes, in case a writer comes late. */
    uint64_t recent_commits, recent_retirements;
    struct {
        uint64_t n, bytes;
    } contents[AGE_VOLUMES];
};

/* Returns when so many sidecars have come and gone, or the world has failed. */
void fleet_run(struct age *age, uint64_t sidecars);

void model_compute(const struct world *world, struct age_model *ret_model);

/* Replaces the rows of the result. */
void census_take(struct age *age, const struct age_model *model);
/* Adds a row for the memory that a restart frees, and so catches tables that no other row knows. It restarts the voters. */
void census_weigh(struct age *age);
/* The first row that is out of bounds, or NULL. */
const struct age_row *census_find_excess(const struct age_result *result, size_t *ret_voter);

#endif
