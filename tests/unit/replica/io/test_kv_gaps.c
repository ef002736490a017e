/* Cursors that jump over known gaps see exactly what the memory kv's cursors see, also those from before later writes. */
/* Labels: no-mutants threaded */
#include "kv_fixture.h"

#include <time.h>

#define SEEDS    20
#define STEPS    1500
#define CURSORS  3
#define KEY_MAX  4
#define READERS  3
#define ROUNDS   300
#define DEAD_MAX 20

/* Every second move seems slow, so that gaps are learnt all the time, and still have parts that are unknown. */
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    static _Thread_local time_t calls;
    (void)clock;
    *ret_time = (struct timespec){.tv_sec = ++calls / 4};
    return 0;
}

struct pair {
    struct replica_kv_cursor *actual, *expected;
};

/* Keys are often prefixes of each other, or differ by a last zero, and some lie above the end of the last gap. */
static size_t draw_key(struct support_random *random, uint8_t ret_key[KEY_MAX])
{
    static const uint8_t BYTES[] = {0, 1, 'a', 0xff};
    const size_t n = 1 + support_random_below(random, KEY_MAX);

    for (size_t i = 0; i < n; i++)
        ret_key[i] = BYTES[support_random_below(random, sizeof BYTES)];
    return n;
}

/* A batch may have several operations on one key. */
static void write_both(struct fixture *fixture, struct replica_kv *model, struct support_random *random)
{
    for (uint64_t left = 1 + support_random_below(random, 30); left > 0; left--) {
        uint8_t key[KEY_MAX];
        const size_t n = draw_key(random, key);

        if (support_random_below(random, 5) == 0)
            replica_kv_batch_put(&fixture->batch, key, n, "", 0);
        else
            replica_kv_batch_delete(&fixture->batch, key, n);
    }
    assert_int_equal(replica_kv_write(model, &fixture->batch), 0);
    apply(fixture);
}

static void close_both(struct pair *pair)
{
    if (pair->actual == NULL)
        return;
    assert_int_equal(replica_kv_cursor_close(&pair->actual), 0);
    assert_int_equal(replica_kv_cursor_close(&pair->expected), 0);
}

static void scan_both(const struct pair *pair, struct support_random *random)
{
    uint8_t from[KEY_MAX];
    const size_t from_n = draw_key(random, from);

    replica_kv_cursor_seek(pair->actual, from, from_n);
    replica_kv_cursor_seek(pair->expected, from, from_n);

    for (uint64_t left = support_random_below(random, 8); replica_kv_cursor_valid(pair->expected); left--) {
        const uint8_t *actual, *expected;
        size_t actual_n, expected_n;

        assert_true(replica_kv_cursor_valid(pair->actual));
        replica_kv_cursor_key(pair->actual, &actual, &actual_n);
        replica_kv_cursor_key(pair->expected, &expected, &expected_n);
        assert_int_equal(replica_bytes_compare(actual, actual_n, expected, expected_n), 0);
        if (left == 0)
            return;

        replica_kv_cursor_next(pair->actual);
        replica_kv_cursor_next(pair->expected);
    }
    assert_false(replica_kv_cursor_valid(pair->actual));
}

static void run_seed(uint64_t seed)
{
    struct support_random random = {seed};
    struct pair pairs[CURSORS] = {0};
    struct replica_kv *model;
    void *state;

    setup_leveldb(&state);
    struct fixture *fixture = state;
    assert_int_equal(replica_kv_memory_new(&model), 0);

    for (size_t step = 0; step < STEPS; step++) {
        struct pair *pair = &pairs[support_random_below(&random, CURSORS)];
        const uint64_t draw = support_random_below(&random, 10);

        if (draw == 0) {
            write_both(fixture, model, &random);
        } else if (draw <= 3 || pair->actual == NULL) {
            close_both(pair);
            assert_int_equal(replica_kv_cursor_open(fixture->kv, &pair->actual), 0);
            assert_int_equal(replica_kv_cursor_open(model, &pair->expected), 0);
        } else {
            scan_both(pair, &random);
        }
    }

    for (size_t i = 0; i < CURSORS; i++)
        close_both(&pairs[i]);
    replica_kv_destroy(&model);
    teardown(&state);
}

static void cursors_agree_with_the_memory_kv(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++)
        run_seed(seed);
}

static atomic_bool is_writing;
static atomic_size_t scans, wrong_scans;

static void *count_keys(void *kv)
{
    while (is_writing) {
        struct replica_kv_cursor *cursor;
        size_t n = 0;

        if (replica_kv_cursor_open(kv, &cursor) != 0)
            abort();
        for (replica_kv_cursor_seek(cursor, "", 0); replica_kv_cursor_valid(cursor);
             replica_kv_cursor_next(cursor))
            n++;
        wrong_scans += replica_kv_cursor_close(&cursor) != 0 || n != 1;
        scans++;
    }
    return NULL;
}

/* Each batch moves the only key into the gap that readers have just found. */
static void no_thread_jumps_over_a_key_that_is_being_written(void **state)
{
    struct fixture *fixture = *state;
    pthread_t readers[READERS];
    char key[2] = "a";

    put(fixture, key, "");
    apply(fixture);
    is_writing = true;
    for (size_t i = 0; i < READERS; i++)
        assert_int_equal(pthread_create(&readers[i], NULL, count_keys, fixture->kv), 0);

    for (size_t round = 0; round < ROUNDS || scans < ROUNDS; round++) {
        replica_kv_batch_delete(&fixture->batch, key, 1);
        key[0] = (char)('a' + round * 7 % DEAD_MAX);
        put(fixture, key, "");
        apply(fixture);
    }

    is_writing = false;
    for (size_t i = 0; i < READERS; i++)
        pthread_join(readers[i], NULL);
    assert_int_equal(wrong_scans, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(cursors_agree_with_the_memory_kv),
        cmocka_unit_test_setup_teardown(no_thread_jumps_over_a_key_that_is_being_written, setup_leveldb,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
