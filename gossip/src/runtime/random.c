/* Randomness: xoshiro256** (Blackman, Vigna 2018), its state filled by splitmix64 as its authors advise. */
#include "gossip/step.h"

#include <assert.h>

uint64_t gossip_mix(uint64_t value)
{
    value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9u;
    value = (value ^ (value >> 27)) * 0x94d049bb133111ebu;
    return value ^ (value >> 31);
}

static uint64_t splitmix(uint64_t *state)
{
    return gossip_mix(*state += 0x9e3779b97f4a7c15u);
}

void gossip_random_init(struct gossip_random *random, uint64_t seed, uint64_t stream)
{
    uint64_t state = seed;
    state = splitmix(&state) ^ stream;
    for (size_t i = 0; i < 4; i++)
        random->state[i] = splitmix(&state);
}

static uint64_t rotate_left(uint64_t value, int bits)
{
    return (value << bits) | (value >> (64 - bits));
}

uint64_t gossip_random_next(struct gossip_random *random)
{
    uint64_t *s = random->state;
    uint64_t result = rotate_left(s[1] * 5, 7) * 9;
    uint64_t t = s[1] << 17;
    s[2] ^= s[0];
    s[3] ^= s[1];
    s[1] ^= s[2];
    s[0] ^= s[3];
    s[2] ^= t;
    s[3] = rotate_left(s[3], 45);
    return result;
}

/* Lemire's multiplication with rejection: unbiased, rarely divides. */
uint64_t gossip_random_below(struct gossip_random *random, uint64_t bound)
{
    unsigned __int128 product;
    assert(bound >= 1);
    product = (unsigned __int128)gossip_random_next(random) * bound;
    if ((uint64_t)product < bound) {
        uint64_t threshold = -bound % bound;
        while ((uint64_t)product < threshold)
            product = (unsigned __int128)gossip_random_next(random) * bound;
    }
    return (uint64_t)(product >> 64);
}

void gossip_random_id(struct gossip_random *random, struct replica_id *ret_id)
{
    replica_u64_encode(gossip_random_next(random), ret_id->bytes);
    replica_u64_encode(gossip_random_next(random), ret_id->bytes + 8);
}
