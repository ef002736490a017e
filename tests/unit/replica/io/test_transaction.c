/* A transaction reads like a map to which its batch has been applied. The model is an array with a slot for every key. */
#include "replica/kv_memory.h"
#include "replica/scan.h"
#include "replica/transaction.h"
#include "replica_support.h"

#define KEYS      121 /* all strings of up to 4 letters out of 3, so that many keys are prefixes of others */
#define KEY_MAX   4
#define VALUE_MAX 300
#define CURSORS   3
#define ABSENT    (-1)

struct key {
    uint8_t bytes[KEY_MAX];
    size_t n;
};

/* A value is its size, and consists of the low byte of that size. */
struct model {
    int values[KEYS];
};

struct reader {
    struct replica_kv_cursor *cursor;
    struct model seen; /* as the cursor was opened */
    size_t at;
};

struct run {
    uint64_t random;
    struct key keys[KEYS]; /* in ascending order */
    size_t keys_n;
    struct replica_kv *base;
    struct replica_kv_batch batch;
    struct replica_transaction transaction;
    struct model applied, pending;
    struct reader readers[CURSORS];
};

static size_t draw(struct run *run, size_t bound)
{
    run->random = run->random * 6364136223846793005u + 1442695040888963407u;
    return (size_t)(run->random >> 33) % bound;
}

static void list_keys(struct run *run, struct key key)
{
    static const uint8_t LETTERS[] = {0x00, 'a', 0xff};
    run->keys[run->keys_n++] = key;
    for (size_t i = 0; key.n < KEY_MAX && i < sizeof LETTERS; i++) {
        struct key longer = key;
        longer.bytes[longer.n++] = LETTERS[i];
        list_keys(run, longer);
    }
}

static void assert_value(const uint8_t *value, size_t n, int expected)
{
    assert_int_equal(n, expected);
    for (size_t i = 0; i < n; i++)
        assert_int_equal(value[i], (uint8_t)expected);
}

static void write_one(struct run *run, size_t deletions_percent)
{
    const size_t at = 1 + draw(run, KEYS - 1), n = draw(run, 4) == 0 ? 0 : draw(run, VALUE_MAX);
    uint8_t value[VALUE_MAX];
    memset(value, (uint8_t)n, n);
    run->pending.values[at] = draw(run, 100) < deletions_percent ? ABSENT : (int)n;
    if (run->pending.values[at] == ABSENT)
        replica_kv_batch_delete(&run->batch, run->keys[at].bytes, run->keys[at].n);
    else
        replica_kv_batch_put(&run->batch, run->keys[at].bytes, run->keys[at].n, value, n);
}

static void get_one(struct run *run)
{
    const size_t at = draw(run, KEYS);
    struct replica_buffer value = {0};
    const int rv = replica_kv_get(&run->transaction.kv, run->keys[at].bytes, run->keys[at].n, &value);
    assert_int_equal(rv, run->pending.values[at] == ABSENT ? REPLICA_E_NOTFOUND : 0);
    if (rv == 0)
        assert_value(value.data, value.size, run->pending.values[at]);
    replica_buffer_close(&value);
}

/* The borrowed key and value must outlast a write, which may move the batch's memory. */
static void check_reader(struct run *run, struct reader *reader, size_t deletions_percent)
{
    const uint8_t *key, *value;
    size_t key_n, n;
    while (reader->at < KEYS && reader->seen.values[reader->at] == ABSENT)
        reader->at++;
    assert_int_equal(replica_kv_cursor_valid(reader->cursor), reader->at < KEYS);
    if (reader->at == KEYS)
        return;
    replica_kv_cursor_key(reader->cursor, &key, &key_n);
    replica_kv_cursor_value(reader->cursor, &value, &n);
    if (draw(run, 4) == 0)
        write_one(run, deletions_percent);
    assert_int_equal(key_n, run->keys[reader->at].n);
    assert_memory_equal(key, run->keys[reader->at].bytes, key_n);
    assert_value(value, n, reader->seen.values[reader->at]);
}

static void close_reader(struct reader *reader)
{
    if (reader->cursor != NULL)
        assert_int_equal(replica_kv_cursor_close(&reader->cursor), 0);
}

static void move_reader(struct run *run, struct reader *reader)
{
    if (reader->cursor == NULL) {
        assert_int_equal(replica_kv_cursor_open(&run->transaction.kv, &reader->cursor), 0);
        reader->seen = run->pending;
        reader->at = KEYS;
    }
    if (reader->at < KEYS && draw(run, 8) != 0) {
        replica_kv_cursor_next(reader->cursor);
        reader->at++;
    } else {
        reader->at = draw(run, KEYS);
        replica_kv_cursor_seek(reader->cursor, run->keys[reader->at].bytes, run->keys[reader->at].n);
    }
}

static void run_step(struct run *run)
{
    const size_t deletions_percent = draw(run, 101);
    replica_transaction_begin(&run->transaction, &run->batch);
    for (size_t left = draw(run, 600); left > 0; left--) {
        struct reader *reader = &run->readers[draw(run, CURSORS)];
        const size_t choice = draw(run, 20);
        if (choice < 4) {
            write_one(run, deletions_percent);
        } else if (choice < 6) {
            get_one(run);
        } else if (choice < 7) {
            close_reader(reader);
        } else {
            move_reader(run, reader);
            check_reader(run, reader, deletions_percent);
        }
    }
    for (size_t i = 0; i < CURSORS; i++)
        close_reader(&run->readers[i]);
    replica_transaction_end(&run->transaction);
    if (draw(run, 4) != 0) { /* Otherwise the step has failed, and its batch is dropped. */
        assert_int_equal(replica_kv_write(run->base, &run->batch), 0);
        run->applied = run->pending;
    }
    run->pending = run->applied;
    get_one(run);
    replica_kv_batch_clear(&run->batch);
}

static void reads_and_cursors_agree_with_a_model(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 100; seed++) {
        struct run run = {.random = seed};
        list_keys(&run, (struct key){.n = 0});
        assert_int_equal(run.keys_n, KEYS);
        for (size_t i = 0; i < KEYS; i++)
            run.applied.values[i] = run.pending.values[i] = ABSENT;
        assert_int_equal(replica_kv_memory_new(&run.base), 0);
        replica_transaction_init(&run.transaction, run.base);
        for (size_t step = 0; step < 20; step++)
            run_step(&run);
        replica_kv_batch_close(&run.batch);
        replica_kv_destroy(&run.base);
    }
}

/* Large steps that only write must not pay for the index. */
static void a_batch_is_indexed_only_when_it_is_read(void **state)
{
    struct replica_kv_batch batch = {0};
    struct replica_transaction transaction;
    struct replica_kv *base;
    size_t reads = 0;
    (void)state;
    assert_int_equal(replica_kv_memory_new(&base), 0);
    replica_transaction_init(&transaction, base);
    replica_transaction_begin(&transaction, &batch);
    for (uint32_t i = 0; i < 50000; i++)
        replica_kv_batch_put(&batch, &i, sizeof i, "", 0);
    assert_null(batch.index);
    struct replica_scan scan = REPLICA_SCAN(&transaction.kv, "", 0, .reads = &reads);
    assert_int_equal(replica_scan_delete(&scan, &batch), 0);
    assert_int_equal(reads, 50000);
    bool has = true;
    assert_int_equal(replica_kv_has_prefix(&transaction.kv, "", 0, &has), 0);
    assert_false(has);
    replica_transaction_end(&transaction);
    replica_kv_batch_close(&batch);
    replica_kv_destroy(&base);
}

static void refuse_next(struct replica_kv_cursor *cursor)
{
    (void)cursor;
    fail();
}

/* In LevelDB, that would read all old versions of the key. */
static void a_scan_that_ends_on_a_replaced_key_does_not_pass_it(void **state)
{
    struct replica_transaction transaction;
    struct replica_kv_batch batch;
    struct replica_kv *base;
    bool has;
    (void)state;
    assert_int_equal(replica_kv_memory_new(&base), 0);
    struct replica_kv_ops ops = *base->ops;
    ops.cursor_next = refuse_next;
    base->ops = &ops;
    replica_kv_batch_init(&batch);
    replica_kv_batch_put(&batch, "b", 1, "value", 5);
    assert_int_equal(replica_kv_write(base, &batch), 0);
    replica_transaction_init(&transaction, base);
    replica_transaction_begin(&transaction, &batch);
    assert_int_equal(replica_kv_has_prefix(&transaction.kv, "a", 1, &has), 0);
    assert_false(has);
    replica_transaction_end(&transaction);
    replica_kv_batch_close(&batch);
    replica_kv_destroy(&base);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_and_cursors_agree_with_a_model),
        cmocka_unit_test(a_batch_is_indexed_only_when_it_is_read),
        cmocka_unit_test(a_scan_that_ends_on_a_replaced_key_does_not_pass_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
