/* Erasing a volume removes all of its records in bounded steps, and no record of another volume. */
#include "image_fixture.h"

#include "replica/history.h"

#define FILES     400 /* more than one step erases */
#define STEP_MAX  300 /* records */
#define CALLS_MAX 100

typedef int (*erase_fn)(struct replica_kv *kv, const struct replica_id *volume,
                        struct replica_buffer *position, size_t *reads, struct replica_kv_batch *batch);

/* The number of records whose key contains the volume's id. */
static size_t records_of(struct replica_kv *kv, const struct replica_id *volume)
{
    struct replica_kv_cursor *cursor;
    size_t found = 0;
    assert_int_equal(replica_kv_cursor_open(kv, &cursor), 0);
    for (replica_kv_cursor_seek(cursor, "", 0); replica_kv_cursor_valid(cursor);
         replica_kv_cursor_next(cursor)) {
        const uint8_t *key;
        size_t n;
        replica_kv_cursor_key(cursor, &key, &n);
        found += memmem(key, n, volume->bytes, sizeof volume->bytes) != NULL;
    }
    assert_int_equal(replica_kv_cursor_close(&cursor), 0);
    return found;
}

/* The volume has overwritten and removed versions, a referenced content, and a long log. */
static void open_filled(struct store *store)
{
    struct replica_buffer ops;
    store_open(store);
    commit(store, "a", 0, FILES, false);
    commit(store, "a", 0, 20, false);
    commit(store, "a", 10, 30, true);
    replica_buffer_init(&ops);
    replica_op_pack(&ops, &(struct replica_op){.target = REPLICA_TARGET_PATH,
                                               .path = support_path("large"),
                                               .entry = support_content_file(1, 100000)});
    commit_ops(store, &ops, 1);
    replica_buffer_close(&ops);
    for (size_t i = 0; i < STEP_MAX / 2; i++)
        commit(store, "b", 0, 1, false);
    store_flush(store);
    assert_int_equal(support_count(store->map_kv, "r", 1), 1);
    replica_volume_destroy(&store->volume);
}

/* Returns the number of calls. If `interrupted`, the position is lost after every call, as in a restart. */
static size_t erase_all(erase_fn erase, struct replica_kv *kv, const struct replica_id *volume,
                        bool interrupted)
{
    struct replica_buffer position;
    struct replica_kv_batch batch;
    size_t calls = 0;
    int rv;
    replica_buffer_init(&position);
    replica_kv_batch_init(&batch);
    do {
        size_t reads = 0;
        rv = erase(kv, volume, &position, &reads, &batch);
        assert_true(rv == REPLICA_E_AGAIN ? reads == STEP_MAX : reads <= STEP_MAX);
        assert_true(++calls <= CALLS_MAX);
        support_apply(kv, &batch);
        if (interrupted)
            replica_buffer_clear(&position);
    } while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
    replica_kv_batch_close(&batch);
    replica_buffer_close(&position);
    return calls;
}

static void no_record_is_left_even_after_interruptions(void **state)
{
    (void)state;
    for (int interrupted = 0; interrupted < 2; interrupted++) {
        struct replica_id volume;
        struct store store;
        open_filled(&store);
        volume = store_options(&store).volume;
        assert_true(erase_all(replica_volume_erase_map, store.map_kv, &volume, interrupted) > 1);
        assert_int_equal(records_of(store.map_kv, &volume), 0);
        assert_true(erase_all(replica_volume_erase_log, store.log_kv, &volume, interrupted) > 1);
        assert_int_equal(records_of(store.log_kv, &volume), 0);
        store_load(&store);
        assert_int_equal(replica_volume_state(store.volume)->stored.n, 0);
        store_close(&store);
    }
}

/* The ids of the erased volumes sort before and after the id of the volume that stays. */
static void another_volume_keeps_its_records(void **state)
{
    struct replica_id volume;
    struct store store;
    size_t in_map, in_log;
    (void)state;
    open_filled(&store);
    volume = store_options(&store).volume;
    in_map = records_of(store.map_kv, &volume);
    in_log = records_of(store.log_kv, &volume);
    for (uint64_t n = 8; n <= 10; n += 2) {
        const struct replica_id other = support_id(9, n);
        assert_int_equal(erase_all(replica_volume_erase_map, store.map_kv, &other, false), 1);
        assert_int_equal(erase_all(replica_volume_erase_log, store.log_kv, &other, false), 1);
    }
    assert_int_equal(records_of(store.map_kv, &volume), in_map);
    assert_int_equal(records_of(store.log_kv, &volume), in_log);
    store_close(&store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_record_is_left_even_after_interruptions),
        cmocka_unit_test(another_volume_keeps_its_records),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
