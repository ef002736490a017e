/* The list, the hash table and the sorted array agree with plain arrays under random operations. */
#include "replica/array.h"
#include "replica/table.h"
#include "replica_support.h"

#include <stdlib.h>

#define ITEMS      300 /* enough for the table to grow twice */
#define OPERATIONS 5000

struct item {
    bool is_present;
    struct replica_link link;
    struct replica_slot slot;
};

static void a_list_keeps_the_order_of_its_insertions(void **state)
{
    struct support_random random = {1};
    struct item items[5] = {0}; /* few, so that the list is often empty */
    struct replica_list list = {0};
    size_t *order = NULL, n = 0, capacity = 0;
    (void)state;
    for (int operation = 0; operation < OPERATIONS; operation++) {
        size_t chosen = support_random_below(&random, 5), at = support_random_below(&random, n + 1), seen = 0;
        if (!replica_list_is_linked(&items[chosen].link)) {
            replica_list_insert(&list, at < n ? &items[order[at]].link : NULL, &items[chosen].link);
            assert_int_equal(replica_array_insert(&order, &n, &capacity, sizeof *order, at, &chosen), 0);
        } else if (at < n) {
            replica_list_remove(&list, &items[order[at]].link);
            replica_array_remove(order, &n, sizeof *order, at);
        } else {
            assert_ptr_equal(replica_list_pop(&list), &items[order[0]].link);
            replica_array_remove(order, &n, sizeof *order, 0);
        }
        REPLICA_LIST_EACH (struct item, item, &list, link)
            assert_ptr_equal(item, &items[order[seen++]]);
        assert_int_equal(seen, n);
        assert_int_equal(list.n, n);
        assert_ptr_equal(replica_list_last(&list), n > 0 ? &items[order[n - 1]].link : NULL);
    }
    REPLICA_LIST_EACH (struct item, item, &list, link)
        replica_list_remove(&list, &item->link);
    assert_null(replica_list_pop(&list));
    free(order);
}

static void a_table_finds_exactly_its_items(void **state)
{
    struct support_random random = {2};
    struct item items[ITEMS] = {0};
    struct replica_table table = {0};
    (void)state;
    for (int operation = 0; operation < OPERATIONS; operation++) {
        const uint64_t index = support_random_below(&random, ITEMS), key = index / 3 /* items per hash */;
        const uint64_t hash = replica_table_hash(0, &key, sizeof key);
        size_t found = 0;
        REPLICA_TABLE_MATCHES (struct item, item, &table, slot, hash)
            found += item == &items[index];
        assert_int_equal(found, items[index].is_present);
        if (found > 0)
            replica_table_remove(&table, &items[index].slot);
        else
            assert_int_equal(replica_table_add(&table, &items[index].slot, hash), 0);
        items[index].is_present = found == 0;
    }
    REPLICA_TABLE_EACH (struct item, item, &table, slot) {
        assert_true(item->is_present);
        replica_table_remove(&table, &item->slot);
    }
    assert_int_equal(table.n, 0);
    replica_table_close(&table);
}

static void every_byte_of_a_key_spreads_it_over_the_chains(void **state)
{
    (void)state;
    for (size_t at = 0; at < 19; at++) {
        uint8_t key[19] = {0}, lengths[256] = {0};
        do
            assert_in_range(++lengths[replica_table_hash(0, key, sizeof key) % 256], 1, 8);
        while (++key[at] != 0);
    }
}

static void a_search_finds_the_first_item_that_is_not_smaller(void **state)
{
    const uint64_t items[] = {1, 3, 3, 3, 6, 7};
    (void)state;
    for (size_t n = 0; n <= sizeof items / sizeof *items; n++)
        for (uint64_t key = 0; key <= 8; key++) {
            size_t expected = 0, index;
            while (expected < n && items[expected] < key)
                expected++;
            assert_int_equal(replica_array_find(items, n, sizeof *items, &key, replica_array_by_u64, &index),
                             expected < n && items[expected] == key);
            assert_int_equal(index, expected);
        }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_list_keeps_the_order_of_its_insertions),
        cmocka_unit_test(a_table_finds_exactly_its_items),
        cmocka_unit_test(every_byte_of_a_key_spreads_it_over_the_chains),
        cmocka_unit_test(a_search_finds_the_first_item_that_is_not_smaller),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
