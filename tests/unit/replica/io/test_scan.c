/* A scan visits each record of its prefix once, however it is interrupted. */
#include "replica/kv_memory.h"
#include "replica/scan.h"
#include "replica_support.h"

static int setup(void **state)
{
    static const char *const KEYS[] = {"a1", "b2", "b3", "b4", "c", "d5", "d6"};
    struct replica_kv_batch batch = {0};
    struct replica_kv *kv;
    assert_int_equal(replica_kv_memory_new(&kv), 0);
    for (size_t i = 0; i < sizeof KEYS / sizeof *KEYS; i++)
        replica_kv_batch_put(&batch, KEYS[i], strlen(KEYS[i]), KEYS[i] + 1, strlen(KEYS[i] + 1));
    assert_int_equal(replica_kv_write(kv, &batch), 0);
    replica_kv_batch_close(&batch);
    *state = kv;
    return 0;
}

static int teardown(void **state)
{
    replica_kv_destroy(&(struct replica_kv *){*state});
    return 0;
}

/* Appends the values to the string `seen`. */
static int collect(struct replica_scan *scan, char *seen)
{
    while (replica_scan_next(scan))
        memcpy(seen + strlen(seen), scan->value, scan->value_n);
    return replica_scan_end(scan);
}

static void scans_share_a_budget_and_a_position(void **state)
{
    for (size_t budget = 1; budget <= 6; budget++) {
        struct replica_buffer position = {0};
        size_t reads = 0, steps = 0;
        char seen[16] = "";
        int rv;
        do {
            size_t left = budget;
            rv = 0;
            for (const char *tag = "bd"; rv == 0 && *tag != '\0'; tag++) {
                struct replica_scan scan =
                    REPLICA_SCAN(*state, tag, 1, .position = &position, .left = &left, .reads = &reads);
                rv = collect(&scan, seen);
            }
            steps++;
        } while (rv == REPLICA_E_AGAIN);
        assert_int_equal(rv, 0);
        assert_string_equal(seen, "23456");
        assert_int_equal(reads, 5);
        assert_int_equal(steps, (5 + budget - 1) / budget);
        replica_buffer_close(&position);
    }
}

static void a_refused_record_is_visited_again(void **state)
{
    struct replica_buffer position = {0};
    struct replica_scan scan = REPLICA_SCAN(*state, "b", 1, .position = &position), resumed = scan;
    char seen[16] = "";
    while (replica_scan_next(&scan))
        scan.rv = scan.rest[0] == '3' ? REPLICA_E_BUSY : 0;
    replica_scan_seek(&scan, "b4", 2);
    assert_int_equal(replica_scan_end(&scan), REPLICA_E_BUSY);
    assert_int_equal(collect(&resumed, seen), 0);
    assert_string_equal(seen, "34");
    replica_buffer_close(&position);
}

static void a_seek_skips_records_and_a_short_key_ends_the_scan(void **state)
{
    struct replica_scan scan = REPLICA_SCAN(*state, "", 0, .rest_min = 2);
    char seen[16] = "";
    assert_true(replica_scan_next(&scan));
    replica_scan_seek(&scan, "b3", 2);
    assert_int_equal(collect(&scan, seen), 0);
    assert_string_equal(seen, "34");
}

static void deleted_records_are_not_found(void **state)
{
    struct replica_scan scan = REPLICA_SCAN(*state, "b", 1, .rest_min = 1, .from = "b3", .from_n = 2);
    struct replica_scan before = scan, after = scan;
    struct replica_kv_batch batch = {0};
    char rest;
    assert_int_equal(replica_scan_first(&before, &rest), 0);
    assert_int_equal(rest, '3');
    assert_int_equal(replica_scan_delete(&scan, &batch), 0);
    assert_int_equal(batch.count, 2);
    assert_int_equal(replica_kv_write(*state, &batch), 0);
    assert_int_equal(replica_scan_first(&after, &rest), REPLICA_E_NOTFOUND);
    replica_kv_batch_close(&batch);
}

static void damage_is_not_mistaken_for_the_end(void **state)
{
    struct replica_scan scan = REPLICA_SCAN(*state, "", 0);
    char seen[16] = "";
    assert_true(replica_kv_memory_damage(*state, 2));
    assert_int_equal(collect(&scan, seen), REPLICA_E_CORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(scans_share_a_budget_and_a_position, setup, teardown),
        cmocka_unit_test_setup_teardown(a_refused_record_is_visited_again, setup, teardown),
        cmocka_unit_test_setup_teardown(a_seek_skips_records_and_a_short_key_ends_the_scan, setup, teardown),
        cmocka_unit_test_setup_teardown(deleted_records_are_not_found, setup, teardown),
        cmocka_unit_test_setup_teardown(damage_is_not_mistaken_for_the_end, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
