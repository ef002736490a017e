/* The hash set that stores items by value. */
#include "replica/set.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>

#include <cmocka.h>

#define KEYS 300 /* including 0 */

struct item {
    uint64_t key, value;
};

static void expect_items(const struct replica_set *set, const uint64_t values[KEYS])
{
    size_t n = 0, visited = 0;
    for (uint64_t key = 0; key < KEYS; key++) {
        const struct item *item = replica_set_find(set, &key);
        assert_int_equal(item == NULL ? 0 : item->value, values[key]);
        n += item != NULL;
    }
    REPLICA_SET_EACH (const struct item, item, set) {
        assert_true(item->value != 0);
        visited++;
    }
    assert_int_equal(set->n, n);
    assert_int_equal(visited, n);
}

/* An item that is added again keeps its value, and a new one starts with zeros, also in a slot that was used before. */
static void random_operations_agree_with_an_array(void **state)
{
    struct replica_set set = {0};
    uint64_t values[KEYS] = {0}, random = 1;
    (void)state;
    for (uint64_t step = 1; step < 4000; step++) {
        random = random * 6364136223846793005u + 1442695040888963407u;
        const uint64_t key = (random >> 33) % KEYS;
        if (random >> 61 < 3) {
            assert_int_equal(replica_set_remove(&set, &key), values[key] != 0);
            values[key] = 0;
        } else {
            struct item *item = REPLICA_SET_ADD(&set, struct item, &key);
            assert_int_equal(item->value, values[key]);
            item->value = values[key] = step;
        }
        expect_items(&set, values);
    }
    replica_set_close(&set);
    expect_items(&set, (const uint64_t[KEYS]){0});
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(random_operations_agree_with_an_array)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
