/* An intrusive hash table with chaining. It stores hashes, and the caller compares keys:
 *
 *     REPLICA_TABLE_MATCHES (struct fetch, fetch, &fetches, slot, replica_table_hash(seed, id, sizeof *id))
 *         if (replica_id_equal(&fetch->id, id))
 *             return fetch;
 *
 * A zeroed table is empty. The table borrows its items, and has no lock. Its order depends only on the hashes
 * and on the order of insertion, so that simulations are reproducible. */
#ifndef REPLICA_TABLE_H
#define REPLICA_TABLE_H

#include "replica/list.h"

#include <stdint.h>

struct replica_slot {
    struct replica_slot *next;
    uint64_t hash;
};

struct replica_table {
    struct replica_slot **chains;
    size_t chains_n; /* a power of two, or 0 */
    size_t n;
};

/* Frees the table's own memory, and leaves it empty. */
void replica_table_close(struct replica_table *table);

/* A fast hash that is not cryptographic. Use a random seed if a peer or an application chooses the keys. To
 * hash a key of several parts, pass the hash of one part as the seed of the next. */
uint64_t replica_table_hash(uint64_t seed, const void *key, size_t n);

/* Errors: NOMEM, but only if the table has never had an item: a table that cannot grow gets longer chains. */
int replica_table_add(struct replica_table *table, struct replica_slot *slot, uint64_t hash);

/* The slot must be in this table. */
void replica_table_remove(struct replica_table *table, struct replica_slot *slot);

/* The slot with that hash that follows `after` (NULL: the first such slot), or NULL. */
struct replica_slot *replica_table_match(const struct replica_table *table, const struct replica_slot *after,
                                         uint64_t hash);

/* The slot that follows `after` (NULL: the first slot), or NULL. */
struct replica_slot *replica_table_next(const struct replica_table *table, const struct replica_slot *after);

/* Declares `item` and visits the items with that hash. A body that changes the table must end the loop. */
#define REPLICA_TABLE_MATCHES(type, item, table, member, key_hash)                                           \
    for (type *item = REPLICA_ITEM(replica_table_match(table, NULL, key_hash), type, member); item != NULL;  \
         item = REPLICA_ITEM(replica_table_match(table, &item->member, item->member.hash), type, member))

/* Declares `item` and visits all items. The body may remove and free that item, but make no other change. */
#define REPLICA_TABLE_EACH(type, item, table, member)                                                        \
    for (type *item = REPLICA_ITEM(replica_table_next(table, NULL), type, member), *item##_next;             \
         item != NULL &&                                                                                     \
         (item##_next = REPLICA_ITEM(replica_table_next(table, &item->member), type, member), true);         \
         item = item##_next)

#endif
