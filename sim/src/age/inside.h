/* The parts of an ageing run:
 *   age.c     the cluster, and the phases of the run
 *   fleet.c   the sidecars and the purges
 *   keys.c    key rotation and revocation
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

#define AGE_REVOCATIONS_MAX 64 /* under one key */

/* A key file, with the revocations under its keys. */
struct age_keyring {
    uint64_t stage;            /* of all rotations so far */
    struct replica_id keys[2]; /* The older one comes first. */
    uint64_t revoked[2];       /* a bit for each credential */
};

struct age {
    struct world *world;
    struct world_bucket *bucket;
    struct replica_id volumes[AGE_VOLUMES];
    struct age_keyring keyrings[AGE_VOTERS + AGE_SLOTS];
    struct age_keyring issued; /* The operator's own, which is the model for the others. */
    uint64_t sidecars;         /* that have started */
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

/* Returns when so many more sidecars have come and gone, or the world has failed. */
void fleet_run(struct age *age, uint64_t sidecars);

/* Starts a node with the current key file. */
void keys_boot(struct age *age, size_t node);
/* The id of a job's scoped credential under the key that signs now. */
struct replica_id keys_derive(const struct age *age, uint64_t job);
/* The operator revokes a credential on that voter. */
void keys_revoke(struct age *age, size_t voter);
/* Takes all nodes through the next stage of a rotation. `renew` gives a running node its new credential. */
void keys_advance(struct age *age, void (*renew)(void *context, size_t node), void *context);
size_t keys_count_revocations(struct age_keyring *ring);

void model_compute(const struct world *world, struct age_model *ret_model);

/* Replaces the rows of the result. */
void census_take(struct age *age, const struct age_model *model);
/* Measures the heap of each voter's process, by restarting it. */
void census_weigh(struct age *age, uint64_t ret_bytes[AGE_VOTERS]);
/* Adds a row that catches the tables which no other row knows: the voters take no more memory than they did when they were young. */
void census_compare_memory(struct age *age, const uint64_t young[AGE_VOTERS]);
/* The first row that is out of bounds, or NULL. */
const struct age_row *census_find_excess(const struct age_result *result, size_t *ret_voter);

#endif
