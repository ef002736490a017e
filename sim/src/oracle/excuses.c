/* What the oracles have accepted because of a fault. */
#include "oracle/promises.h"

#define CHANCE_SEEDS 3 /* beyond the limit */

static const struct {
    unsigned percent;
    const char *text;
} EXCUSES[] = {
#define X(symbol, percent, text) {percent, text},
    WORLD_EXCUSE_TABLE(X)
#undef X
};

const char *world_excuse_text(enum world_excuse excuse)
{
    return EXCUSES[excuse].text;
}

uint64_t world_excused(const struct world *world, enum world_excuse excuse)
{
    return world->oracle->excuses[excuse];
}

uint64_t world_excuse_limit(enum world_excuse excuse, uint64_t seeds_n)
{
    return seeds_n * EXCUSES[excuse].percent / 100 + CHANCE_SEEDS;
}

bool oracle_excuse(const struct world *world, enum world_excuse excuse, bool applies)
{
    world->oracle->excuses[excuse] += applies;
    return applies;
}
