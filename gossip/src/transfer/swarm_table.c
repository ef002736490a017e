#include "transfer/swarm.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define BUCKETS_FIRST 64

void swarm_table_close(struct swarm_table *table)
{
    free(table->buckets);
    memset(table, 0, sizeof *table);
}

struct swarm_node *swarm_table_chain(const struct swarm_table *table, uint64_t hash)
{
    return table->buckets_n == 0 ? NULL : table->buckets[hash & (table->buckets_n - 1)];
}

static void put(struct swarm_table *table, struct swarm_node *node)
{
    struct swarm_node **bucket = &table->buckets[node->hash & (table->buckets_n - 1)];
    node->next = *bucket;
    *bucket = node;
}

static int grow(struct swarm_table *table)
{
    struct swarm_table grown = {.buckets_n = table->buckets_n == 0 ? BUCKETS_FIRST : table->buckets_n * 2,
                                .n = table->n};
    grown.buckets = calloc(grown.buckets_n, sizeof(struct swarm_node *));
    if (grown.buckets == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < table->buckets_n; i++)
        while (table->buckets[i] != NULL) {
            struct swarm_node *node = table->buckets[i];
            table->buckets[i] = node->next;
            put(&grown, node);
        }
    free(table->buckets);
    *table = grown;
    return 0;
}

int swarm_table_add(struct swarm_table *table, struct swarm_node *node, uint64_t hash)
{
    if (table->n == table->buckets_n) {
        int rv = grow(table);
        if (rv != 0)
            return rv;
    }
    node->hash = hash;
    put(table, node);
    table->n++;
    return 0;
}

void swarm_table_remove(struct swarm_table *table, struct swarm_node *node)
{
    struct swarm_node **at = &table->buckets[node->hash & (table->buckets_n - 1)];
    while (*at != node) {
        assert(*at != NULL);
        at = &(*at)->next;
    }
    *at = node->next;
    table->n--;
}

/* Numbers that no fetch has any more are free again; returns one, or SIZE_MAX. */
static size_t free_numbers(struct gossip_swarm *swarm)
{
    bool used[SWARM_VOLUMES_MAX] = {false};
    size_t free_one = SIZE_MAX;
    for (size_t i = 0; i < swarm->fetches.buckets_n; i++)
        for (struct swarm_node *node = swarm->fetches.buckets[i]; node != NULL; node = node->next) {
            const struct swarm_fetch *fetch = SWARM_ITEM(node, struct swarm_fetch, node);
            used[fetch->volume] = true;
            for (const struct swarm_holder *holder = fetch->holders; holder != NULL; holder = holder->next)
                used[holder->volume] = true;
        }
    for (size_t i = 0; i < swarm->volumes_n; i++)
        if (!used[i]) {
            memset(&swarm->volumes[i], 0, sizeof swarm->volumes[i]);
            free_one = i;
        }
    return free_one;
}

int swarm_table_volume_number(struct gossip_swarm *swarm, const struct replica_id *volume,
                              uint16_t *ret_number)
{
    size_t at = SIZE_MAX;
    for (size_t i = swarm->volumes_n; i > 0; i--) /* what was added last is what is asked for most */
        if (replica_id_equal(&swarm->volumes[i - 1], volume)) {
            *ret_number = (uint16_t)(i - 1);
            return 0;
        } else if (replica_id_is_zero(&swarm->volumes[i - 1])) {
            at = i - 1;
        }
    if (at == SIZE_MAX && swarm->volumes_n == SWARM_VOLUMES_MAX)
        at = free_numbers(swarm);
    else if (at == SIZE_MAX && replica_grow(&swarm->volumes, swarm->volumes_n, &swarm->volumes_capacity,
                                            sizeof *swarm->volumes) == 0)
        at = swarm->volumes_n++;
    else if (at == SIZE_MAX)
        return REPLICA_E_NOMEM;
    if (at == SIZE_MAX)
        return REPLICA_E_NOSPACE;
    swarm->volumes[at] = *volume;
    *ret_number = (uint16_t)at;
    return 0;
}
