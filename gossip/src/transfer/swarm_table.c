#include "transfer/swarm_table.h"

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
