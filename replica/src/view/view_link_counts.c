#include "view/view_link_counts.h"

#include "metadata/map/map.h"
#include "replica/set.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

#define OBJECTS_MAX 4096 /* Then all are dropped. */

struct known {
    struct replica_id object;
    uint32_t n;
    uint64_t epoch; /* in which it was counted */
};

struct view_link_table {
    atomic_uint users;
    _Atomic uint64_t epoch;
    _Atomic uint64_t forgotten_epoch; /* What was counted before this one is void. */
    atomic_bool is_in_use;            /* guards the set */
    struct replica_set known;
};

static bool enter(struct view_link_table *table)
{
    return table != NULL && !atomic_exchange(&table->is_in_use, true);
}

static void leave(struct view_link_table *table)
{
    atomic_store(&table->is_in_use, false);
}

void view_link_counts_init(struct view_link_counts *counts)
{
    struct view_link_table *table = calloc(1, sizeof *table);

    *counts = (struct view_link_counts){.table = table};
    if (table == NULL)
        return;
    atomic_init(&table->users, 1);
    atomic_init(&table->epoch, 1);
}

struct view_link_counts view_link_counts_share(const struct view_link_counts *counts)
{
    struct view_link_counts shared = *counts;

    if (shared.table == NULL)
        return shared;

    atomic_fetch_add(&shared.table->users, 1);
    if (shared.epoch == 0)
        shared.epoch = atomic_load(&shared.table->epoch);
    return shared;
}

void view_link_counts_close(struct view_link_counts *counts)
{
    struct view_link_table *table = counts->table;

    *counts = (struct view_link_counts){0};
    if (table == NULL || atomic_fetch_sub(&table->users, 1) > 1)
        return;
    replica_set_close(&table->known);
    free(table);
}

/* Reading. The owner raises the epoch before it changes a number, so a reader tests the epoch after it has entered. */

static bool is_current(const struct view_link_counts *counts)
{
    return counts->epoch == 0 || counts->epoch == atomic_load(&counts->table->epoch);
}

bool view_link_counts_find(struct view_link_counts *counts, const struct replica_id *object, uint32_t *ret_n)
{
    struct view_link_table *table = counts->table;

    if (!enter(table))
        return false;

    const struct known *known = replica_set_find(&table->known, object);
    const bool is_known =
        known != NULL && known->epoch >= atomic_load(&table->forgotten_epoch) && is_current(counts);
    if (is_known)
        *ret_n = known->n;

    leave(table);
    return is_known;
}

void view_link_counts_add(struct view_link_counts *counts, const struct replica_id *object, uint32_t n)
{
    if (counts->table == NULL || !is_current(counts)) {
        view_link_counts_close(counts);
        view_link_counts_init(counts);
    }

    struct view_link_table *table = counts->table;
    if (!enter(table))
        return;

    /* If the owner changes this object right after the test, it finds the set in use, and forgets this epoch. */
    const uint64_t epoch = atomic_load(&table->epoch);
    if (counts->epoch == 0 || counts->epoch == epoch) {
        if (table->known.n == OBJECTS_MAX)
            replica_set_close(&table->known);

        struct known *known = REPLICA_SET_ADD(&table->known, struct known, object);
        if (known != NULL)
            *known = (struct known){*object, n, epoch};
    }
    leave(table);
}

/* Changing */

void view_link_counts_forget(const struct view_link_counts *counts)
{
    assert(counts->epoch == 0);

    if (counts->table != NULL)
        atomic_store(&counts->table->forgotten_epoch, atomic_fetch_add(&counts->table->epoch, 1) + 1);
}

void view_link_counts_adjust(const struct view_link_counts *counts, const struct replica_id *object,
                             int change)
{
    struct view_link_table *table = counts->table;
    assert(counts->epoch == 0);
    assert(change == 1 || change == -1);

    if (table == NULL)
        return;

    atomic_fetch_add(&table->epoch, 1);
    if (!enter(table)) {
        view_link_counts_forget(counts);
        return;
    }

    /* Counting stops at the limit, so the object may have as many names after a removal. */
    struct known *known = replica_set_find(&table->known, object);
    if (known != NULL && change < 0 && (known->n == MAP_LINKS_MAX || known->n == 0))
        replica_set_remove(&table->known, object);
    else if (known != NULL && known->n < MAP_LINKS_MAX)
        known->n += (uint32_t)change;
    leave(table);
}
