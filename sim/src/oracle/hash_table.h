/* hash_table: values by keys of a fixed size, compared byte by byte. Values move when it grows: keep no
 * pointers into it. Running out of memory aborts, as everywhere in a world. */
#ifndef SIM_SRC_ORACLE_HASH_TABLE_H
#define SIM_SRC_ORACLE_HASH_TABLE_H

#include "replica/set.h"

#include <stdlib.h>

struct hash_table {
    size_t key_size, value_size; /* set once, before the first use; multiples of 8 */
    struct replica_set set;
};

/* The value of key; made, all zero, if there was none. */
static inline void *hash_table_put(struct hash_table *table, const void *key)
{
    char *item = replica_set_add(&table->set, key, table->key_size, table->key_size + table->value_size);
    if (item == NULL)
        abort();
    return item + table->key_size;
}

/* NULL: none */
static inline void *hash_table_get(const struct hash_table *table, const void *key)
{
    char *item = replica_set_find(&table->set, key);
    return item == NULL ? NULL : item + table->key_size;
}

static inline void hash_table_close(struct hash_table *table)
{
    replica_set_close(&table->set);
}

#endif
