#include "replica/table.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define CHAINS_FIRST 64 /* Most tables never need more. */
#define GOLDEN_RATIO 0x9e3779b97f4a7c15u

void replica_table_close(struct replica_table *table)
{
    free(table->chains);
    *table = (struct replica_table){0};
}

/* Both halves of the product count, so that the high bits of a key reach the low bits, which pick the chain. */
static uint64_t fold(uint64_t value)
{
    const unsigned __int128 product = (unsigned __int128)value * GOLDEN_RATIO;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

uint64_t replica_table_hash(uint64_t seed, const void *key, size_t n)
{
    const uint8_t *bytes = key;
    uint64_t hash = fold(seed + n), word;
    for (; n >= sizeof word; bytes += sizeof word, n -= sizeof word) {
        memcpy(&word, bytes, sizeof word);
        hash = fold(hash ^ word);
    }
    for (word = 0; n > 0; n--)
        word = word << 8 | bytes[n - 1];
    return fold(fold(hash ^ word));
}

static size_t chain_of(const struct replica_table *table, uint64_t hash)
{
    assert(table->chains_n > 0);
    return hash & (table->chains_n - 1);
}

static void link_slot(struct replica_table *table, struct replica_slot *slot)
{
    struct replica_slot **chain = &table->chains[chain_of(table, slot->hash)];
    slot->next = *chain;
    *chain = slot;
    table->n++;
}

static void try_to_grow(struct replica_table *table)
{
    struct replica_table grown = {.chains_n = table->chains_n == 0 ? CHAINS_FIRST : table->chains_n * 2};
    grown.chains = calloc(grown.chains_n, sizeof(struct replica_slot *));
    if (grown.chains == NULL)
        return;
    for (struct replica_slot *slot = replica_table_next(table, NULL), *next; slot != NULL; slot = next) {
        next = replica_table_next(table, slot);
        link_slot(&grown, slot);
    }
    assert(grown.n == table->n);
    free(table->chains);
    *table = grown;
}

int replica_table_add(struct replica_table *table, struct replica_slot *slot, uint64_t hash)
{
    if (table->n >= table->chains_n)
        try_to_grow(table);
    if (table->chains_n == 0)
        return REPLICA_E_NOMEM;
    slot->hash = hash;
    link_slot(table, slot);
    return 0;
}

void replica_table_remove(struct replica_table *table, struct replica_slot *slot)
{
    struct replica_slot **at = &table->chains[chain_of(table, slot->hash)];
    for (; *at != slot; at = &(*at)->next)
        assert(*at != NULL);
    *at = slot->next;
    table->n--;
}

struct replica_slot *replica_table_match(const struct replica_table *table, const struct replica_slot *after,
                                         uint64_t hash)
{
    struct replica_slot *slot;
    if (table->n == 0)
        return NULL;
    slot = after != NULL ? after->next : table->chains[chain_of(table, hash)];
    while (slot != NULL && slot->hash != hash)
        slot = slot->next;
    return slot;
}

struct replica_slot *replica_table_next(const struct replica_table *table, const struct replica_slot *after)
{
    if (table->n == 0)
        return NULL;
    if (after != NULL && after->next != NULL)
        return after->next;
    for (size_t i = after == NULL ? 0 : chain_of(table, after->hash) + 1; i < table->chains_n; i++)
        if (table->chains[i] != NULL)
            return table->chains[i];
    return NULL;
}
