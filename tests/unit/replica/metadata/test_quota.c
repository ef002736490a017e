/* The usage of a volume, and the check of a proposal against a quota. All files here are small. */
#include "image_fixture.h"
#include "metadata/volume/log_key.h"
#include "replica/quota.h"

#define ENTRY ((uint64_t)REPLICA_QUOTA_ENTRY_MIN)

static size_t reads;

static int check(struct store *store, uint64_t quota, bool is_current, unsigned from, unsigned to,
                 bool remove)
{
    struct replica_quota_check checking = {0};
    struct replica_buffer ops = {0};
    uint64_t count = 0;
    int rv;

    reads = 0;
    pack_ops(&ops, "a", from, to, remove, &count);
    do
        rv = replica_quota_check(&checking, store->volume, quota, is_current, ops.data, ops.size, 7, &reads);
    while (rv == REPLICA_E_AGAIN);
    replica_buffer_close(&ops);
    return rv;
}

static void restart(struct store *store, bool has_record)
{
    const struct replica_log_key key = replica_log_key_usage(&replica_volume_state(store->volume)->id);

    replica_volume_checkpoint_take(store->volume);
    assert_int_equal(replica_volume_checkpoint_write(store->volume, &store->log), 0);
    if (!has_record)
        replica_kv_batch_delete(&store->log, key.bytes, key.size);
    store_flush(store);
    store_load(store);
}

static void a_check_reads_at_most_the_targets_of_its_list(void **state)
{
    struct store store;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 100, false);
    assert_int_equal(replica_quota_usage(store.volume), 100 * ENTRY);

    assert_int_equal(check(&store, 120 * ENTRY, true, 100, 120, false), 0);
    assert_int_equal(reads, 0);
    assert_int_equal(check(&store, 120 * ENTRY, true, 90, 120, false), 0); /* Ten are there already. */
    assert_int_equal(reads, 30);
    assert_int_equal(check(&store, 120 * ENTRY, true, 90, 121, false), REPLICA_E_QUOTA);
    store_close(&store);
}

static void only_a_list_that_writes_waits_for_earlier_commits(void **state)
{
    struct store store;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 100, false);

    assert_int_equal(check(&store, ENTRY, false, 0, 10, true), 0);
    assert_int_equal(check(&store, ENTRY, false, 0, 10, false), REPLICA_E_BUSY);
    assert_int_equal(check(&store, ENTRY, true, 0, 10, false), 0);
    store_close(&store);
}

static void the_usage_survives_a_restart(void **state)
{
    struct store store;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 100, false);
    commit(&store, "a", 0, 30, true);

    restart(&store, true);
    assert_false(replica_volume_state(store.volume)->totals.is_uncounted);
    assert_int_equal(replica_quota_usage(store.volume), 70 * ENTRY);
    store_close(&store);
}

static void a_store_of_an_earlier_release_is_counted_beside_commits(void **state)
{
    struct store store;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 1000, false);
    restart(&store, false);
    commit(&store, "a", 0, 10, true);

    /* A checkpoint of uncounted totals must not pass for a counted one. */
    restart(&store, true);
    assert_true(replica_quota_usage(store.volume) < 990 * ENTRY);

    /* These commits change entries on both sides of the count's position. */
    assert_int_equal(replica_quota_count(store.volume, &reads), REPLICA_E_AGAIN);
    commit(&store, "a", 10, 20, true);
    commit(&store, "a", 900, 1000, true);
    commit(&store, "b", 0, 5, false);

    int rv;
    while ((rv = replica_quota_count(store.volume, &reads)) == REPLICA_E_AGAIN)
        ;
    assert_int_equal(rv, 0);
    assert_int_equal(replica_quota_usage(store.volume), 885 * ENTRY);
    store_close(&store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_check_reads_at_most_the_targets_of_its_list),
        cmocka_unit_test(only_a_list_that_writes_waits_for_earlier_commits),
        cmocka_unit_test(the_usage_survives_a_restart),
        cmocka_unit_test(a_store_of_an_earlier_release_is_counted_beside_commits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
