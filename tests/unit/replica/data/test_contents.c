/* contents: one conformance test on a memory disk and on a file system, faults of the memory disk, and threads. */
/* Labels: threaded */
#include "contents_fixture.h"

#include <pthread.h>

/* Conformance */

static void ingest_makes_filled_then_complete(void **state)
{
    struct fixture *fixture = *state;
    struct replica_contents_totals totals;
    uint64_t bytes = 0;
    for (size_t i = 0; i < SIZES_N; i++) {
        struct replica_content_id id = ingest(fixture->contents, fixture->bytes, SIZES[i]);
        assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_FILLED);
        expect_bytes(fixture->contents, &id, fixture->bytes); /* readable before it is synced */
        assert_int_equal(replica_contents_sync(fixture->contents), 0);
        assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_COMPLETE);
        expect_bytes(fixture->contents, &id, fixture->bytes);
        ingest(fixture->contents, fixture->bytes, SIZES[i]); /* again: it stays as it is */
        assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_COMPLETE);
        bytes += SIZES[i];
        replica_contents_totals(fixture->contents, &totals);
        assert_true(totals.count == i + 1 && totals.bytes == bytes);
    }
}

static void nothing_is_always_there(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id = ingest(fixture->contents, "", 0);
    uint8_t byte;
    size_t n = 9;
    assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_COMPLETE);
    assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
    assert_int_equal(replica_contents_read(fixture->contents, &id, 0, &byte, 1, &n), 0);
    assert_int_equal(n, 0);
    assert_int_equal(replica_contents_write(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 0), &byte, 1),
                     REPLICA_E_INVALID);
    assert_int_equal(replica_contents_next(fixture->contents, NULL, &id, &(enum replica_contents_state){0}),
                     REPLICA_E_NOTFOUND);
}

static void pieces_arrive_in_any_order(void **state)
{
    struct fixture *fixture = *state;
    for (size_t i = 0; i < SIZES_N; i++) {
        struct replica_content_id id = ingest(fixture->source, fixture->bytes, SIZES[i]);
        uint32_t chunks = replica_merkle_chunks(SIZES[i]);
        assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_ABSENT);
        assert_int_equal(replica_contents_part(fixture->contents, &id).present, 0);
        assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 0)),
                         REPLICA_E_ABSENT); /* not begun */
        assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
        assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
        assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_PARTIAL);
        assert_int_equal(replica_contents_part(fixture->contents, &id).present, 0);
        if (chunks > 1) {
            assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 0)),
                             REPLICA_E_ABSENT); /* no page */
            assert_false(replica_contents_has(fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0)));
        }
        transfer_all(fixture->source, fixture->contents, &id);
        assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_FILLED);
        assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 0)),
                         0); /* once more: left alone */
        assert_int_equal(replica_contents_sync(fixture->contents), 0);
        assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_COMPLETE);
        expect_bytes(fixture->contents, &id, fixture->bytes);
        assert_int_equal(replica_contents_part(fixture->contents, &id).claimed, 0); /* it is no part */
        assert_true(replica_contents_has(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, chunks - 1)));
        assert_false(replica_contents_has(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, chunks)));
        assert_true(replica_contents_has(fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0)) ==
                    (chunks > 1));
        assert_false(replica_contents_has(fixture->contents, &id, piece(REPLICA_PIECE_ROOT, 0)));
    }
}

static void wrong_bytes_are_refused(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id = ingest(fixture->source, fixture->bytes, 2 * MIB + 5);
    struct replica_buffer page, read;
    uint8_t *chunk = malloc(MIB);
    assert_non_null(chunk);
    replica_buffer_init(&page);
    replica_buffer_init(&read);
    assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
    assert_int_equal(replica_contents_read_piece(fixture->source, &id, piece(REPLICA_PIECE_PAGE, 0), &page),
                     0);
    page.data[40] ^= 1;
    assert_int_equal(
        replica_contents_write(fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0), page.data, page.size),
        REPLICA_E_MISMATCH);
    assert_int_equal(replica_contents_write(fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0), page.data,
                                            page.size - 32),
                     REPLICA_E_MISMATCH);
    assert_int_equal(
        replica_contents_write(fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 1), page.data, page.size),
        REPLICA_E_INVALID);
    assert_int_equal(
        replica_contents_write(fixture->contents, &id, piece(REPLICA_PIECE_ROOT, 0), page.data, 32),
        REPLICA_E_INVALID);
    assert_false(replica_contents_has(fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0)));
    page.data[40] ^= 1;
    assert_int_equal(
        replica_contents_write(fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0), page.data, page.size),
        0);
    memcpy(chunk, fixture->bytes + MIB, MIB);
    chunk[MIB - 1] ^= 0x80;
    assert_int_equal(
        replica_contents_write(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 1), chunk, MIB),
        REPLICA_E_MISMATCH);
    assert_int_equal(replica_contents_write(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 0),
                                            fixture->bytes + MIB, MIB),
                     REPLICA_E_MISMATCH);
    assert_int_equal(
        replica_contents_write(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 2), fixture->bytes, 6),
        REPLICA_E_MISMATCH);
    assert_int_equal(
        replica_contents_write(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 3), fixture->bytes, 5),
        REPLICA_E_INVALID);
    assert_false(replica_contents_has(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 1)));
    assert_int_equal(
        replica_contents_read_piece(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 1), &read),
        REPLICA_E_ABSENT);
    assert_int_equal(
        replica_contents_read_piece(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 3), &read),
        REPLICA_E_INVALID);
    replica_buffer_close(&page);
    replica_buffer_close(&read);
    free(chunk);
}

static void a_range_is_read_once_its_chunks_are_there(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id = ingest(fixture->source, fixture->bytes, 3 * MIB);
    uint8_t got[200];
    size_t n;
    assert_int_equal(replica_contents_read(fixture->contents, &id, 0, got, 1, &n), REPLICA_E_ABSENT);
    assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
    assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0)), 0);
    assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 1)), 0);
    assert_int_equal(replica_contents_read(fixture->contents, &id, MIB, got, 200, &n), 0);
    assert_memory_equal(got, fixture->bytes + MIB, 200);
    assert_int_equal(replica_contents_read(fixture->contents, &id, MIB - 1, got, 200, &n), REPLICA_E_ABSENT);
    assert_int_equal(replica_contents_read(fixture->contents, &id, 2 * MIB - 1, got, 2, &n),
                     REPLICA_E_ABSENT);
}

static void holes_are_present_as_soon_as_the_page_is(void **state)
{
    struct fixture *fixture = *state;
    struct replica_contents_totals totals;
    struct replica_content_id id;
    uint8_t *sparse = calloc(1, 4 * MIB);
    assert_non_null(sparse);
    memcpy(sparse + 2 * MIB, fixture->bytes, 100); /* one chunk of four has anything */
    id = ingest(fixture->source, sparse, 4 * MIB - 7);
    assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
    assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0)), 0);
    assert_true(replica_contents_has(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 0)));
    assert_true(
        replica_contents_has(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 3))); /* the short one, too */
    assert_false(replica_contents_has(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 2)));
    assert_int_equal(replica_contents_part(fixture->contents, &id).present, 3 * MIB - 7);
    assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 2)), 0);
    assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_FILLED);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    expect_bytes(fixture->contents, &id, sparse);
    replica_contents_totals(fixture->contents, &totals);
    assert_true(totals.count == 1 && totals.bytes == MIB);
    assert_int_equal(replica_contents_remove(fixture->contents, &id), 0);
    replica_contents_totals(fixture->contents, &totals);
    assert_true(totals.count == 0 && totals.bytes == 0);
    memset(sparse, 0, 4 * MIB); /* nothing but holes */
    id = ingest(fixture->source, sparse, 4 * MIB);
    assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
    assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0)), 0);
    assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_FILLED);
    free(sparse);
}

static void impossible_lengths_are_refused(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id = {.root = {1}, .length = REPLICA_CONTENT_SIZE_MAX + 1};
    struct replica_buffer data;
    replica_buffer_init(&data);
    assert_int_equal(replica_contents_begin(fixture->contents, &id), REPLICA_E_TOOBIG);
    id.length = UINT64_MAX;
    assert_int_equal(replica_contents_begin(fixture->contents, &id), REPLICA_E_TOOBIG);
    assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_ABSENT);
    assert_false(replica_contents_has(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 0)));
    assert_int_equal(
        replica_contents_read_piece(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 0), &data),
        REPLICA_E_INVALID);
    assert_int_equal(replica_contents_write(fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 0), "x", 1),
                     REPLICA_E_INVALID);
    assert_int_equal(
        replica_contents_ingest(fixture->contents, fixture->bytes, REPLICA_CONTENTS_INGEST_MAX + 1, &id),
        REPLICA_E_TOOBIG);
    replica_buffer_close(&data);
}

static void contents_are_walked_in_order_and_removed(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id ids[6], at, partial;
    enum replica_contents_state what;
    size_t n = 0;
    for (size_t i = 0; i < 6; i++)
        ids[i] = ingest(fixture->contents, fixture->bytes + i, i % 2 == 0 ? 500 : 70000);
    assert_int_equal(replica_contents_remove(fixture->contents, &ids[0]),
                     REPLICA_E_BUSY); /* about to be synced */
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    partial = ingest(fixture->source, fixture->bytes, 2 * MIB);
    assert_int_equal(replica_contents_begin(fixture->contents, &partial), 0);
    /* It is listed from its first piece on. */
    assert_int_equal(transfer(fixture->source, fixture->contents, &partial, piece(REPLICA_PIECE_PAGE, 0)), 0);
    for (int rv = replica_contents_next(fixture->contents, NULL, &at, &what); rv == 0; n++) {
        struct replica_content_id before = at;
        assert_int_equal(what, replica_content_id_equal(&at, &partial) ? REPLICA_CONTENTS_PARTIAL
                                                                       : REPLICA_CONTENTS_COMPLETE);
        rv = replica_contents_next(fixture->contents, &before, &at, &what);
        assert_true(rv == REPLICA_E_NOTFOUND || (rv == 0 && replica_content_id_compare(&before, &at) < 0));
    }
    assert_int_equal(n, 7);
    for (size_t i = 0; i < 6; i++) {
        assert_int_equal(replica_contents_remove(fixture->contents, &ids[i]), 0);
        assert_int_equal(replica_contents_state(fixture->contents, &ids[i]), REPLICA_CONTENTS_ABSENT);
        assert_int_equal(replica_contents_remove(fixture->contents, &ids[i]), REPLICA_E_ABSENT);
    }
    assert_int_equal(replica_contents_remove(fixture->contents, &partial), 0);
    assert_int_equal(replica_contents_next(fixture->contents, NULL, &at, &what), REPLICA_E_NOTFOUND);
    for (size_t i = 0; i < 6; i++) { /* and they can come back at once */
        ingest(fixture->contents, fixture->bytes + i, i % 2 == 0 ? 500 : 70000);
        assert_int_equal(replica_contents_sync(fixture->contents), 0);
        expect_bytes(fixture->contents, &ids[i], fixture->bytes + i);
    }
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    for (size_t i = 0; i < 6; i++)
        expect_bytes(fixture->contents, &ids[i], fixture->bytes + i);
}

/* Faults */

static void a_full_disk_and_a_loss_of_power_spare_complete_contents(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id filled, id, complete = ingest(fixture->contents, fixture->bytes, MIB + 1);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    filled = ingest(fixture->contents, fixture->bytes, 100);
    memory_contents_fill(fixture->contents, true);
    assert_int_equal(replica_contents_ingest(fixture->contents, "x", 1, &id), REPLICA_E_NOSPACE);
    replica_disk_memory_fail(memory_contents_disk(fixture->contents), 0, 1, REPLICA_E_NOSPACE);
    assert_int_equal(replica_contents_sync(fixture->contents), REPLICA_E_NOSPACE);
    assert_int_equal(replica_contents_state(fixture->contents, &filled), REPLICA_CONTENTS_FILLED);
    assert_int_equal(memory_contents_lose_power(&fixture->contents, REPLICA_DISK_MEMORY_LOSE_ALL, 0), 0);
    assert_int_equal(replica_contents_state(fixture->contents, &filled), REPLICA_CONTENTS_ABSENT);
    assert_int_equal(replica_contents_state(fixture->contents, &complete), REPLICA_CONTENTS_COMPLETE);
    expect_bytes(fixture->contents, &complete, fixture->bytes);
}

/* The record of a filled content can be durable before its bytes are. The content survives only if its bytes did. */
static void a_filled_content_survives_a_loss_of_power_or_is_absent(void **state)
{
    struct fixture *fixture = *state;
    size_t survivors = 0;
    for (uint64_t seed = 1; seed <= 64; seed++) {
        const struct replica_content_id removed = ingest(fixture->contents, fixture->bytes, 100 + seed);
        struct replica_content_id filled;
        assert_int_equal(replica_contents_sync(fixture->contents), 0);
        filled = ingest(fixture->contents, fixture->bytes + 7, 100 + seed);
        assert_int_equal(replica_kv_sync(memory_contents_of(fixture->contents)->options.log), 0);
        assert_int_equal(replica_contents_remove(fixture->contents, &removed), 0);
        assert_int_equal(memory_contents_lose_power(&fixture->contents, REPLICA_DISK_MEMORY_LOSE_SOME, seed),
                         0);
        expect_bytes(fixture->contents, &removed, fixture->bytes); /* The removal was not durable. */
        if (replica_contents_state(fixture->contents, &filled) == REPLICA_CONTENTS_ABSENT)
            continue;
        assert_int_equal(replica_contents_state(fixture->contents, &filled), REPLICA_CONTENTS_FILLED);
        expect_bytes(fixture->contents, &filled, fixture->bytes + 7);
        survivors++;
    }
    assert_in_range(survivors, 1, 63);
}

static void a_misdirected_write_is_found_by_a_read(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, 64 * KIB);
    uint8_t byte;
    size_t n;
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_true(replica_disk_memory_misdirect(memory_contents_disk(fixture->contents), 1));
    assert_int_equal(replica_contents_read(fixture->contents, &id, 0, &byte, 1, &n), REPLICA_E_CORRUPT);
    assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_ABSENT);
    assert_true(replica_contents_is_damaged(fixture->contents, &id));
    ingest(fixture->contents, fixture->bytes, 64 * KIB);
    expect_bytes(fixture->contents, &id, fixture->bytes);
}

/* Many threads write the same contents, read them, and sync: each chunk many times over. */

struct worker {
    struct fixture *fixture;
    struct replica_content_id ids[4];
    uint64_t seed;
};

/* The source is on a memory disk, which only one thread may use at a time. */
static int read_source(const struct worker *worker, const struct replica_content_id *id,
                       struct replica_piece what, struct replica_buffer *ret_data)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    int rv;
    pthread_mutex_lock(&lock);
    rv = replica_contents_read_piece(worker->fixture->source, id, what, ret_data);
    pthread_mutex_unlock(&lock);
    return rv;
}

static void *work(void *context)
{
    struct worker *worker = context;
    struct support_random random = {.state = worker->seed};
    struct replica_buffer data;
    replica_buffer_init(&data);
    for (int i = 0; i < 150; i++) {
        const struct replica_content_id *id = &worker->ids[support_random_below(&random, 4)];
        uint32_t chunks = replica_merkle_chunks(id->length);
        struct replica_piece what =
            piece(REPLICA_PIECE_CHUNK, (uint32_t)support_random_below(&random, chunks));
        uint8_t got[100];
        size_t n;
        int rv;
        if (i % 10 == 0)
            assert_int_equal(replica_contents_sync(worker->fixture->contents), 0);
        if (i % 7 == 0 && chunks > 1)
            what = piece(REPLICA_PIECE_PAGE, 0);
        if (read_source(worker, id, what, &data) != 0)
            continue;
        rv = replica_contents_write(worker->fixture->contents, id, what, data.data, data.size);
        assert_true(rv == 0 || rv == REPLICA_E_ABSENT);
        rv = replica_contents_read(worker->fixture->contents, id, 0, got, sizeof got, &n);
        assert_true(rv == REPLICA_E_ABSENT || (rv == 0 && memcmp(got, worker->fixture->bytes, n) == 0));
    }
    replica_buffer_close(&data);
    return NULL;
}

static void any_thread_may_do_anything(void **state)
{
    struct fixture *fixture = *state;
    struct worker workers[4];
    pthread_t threads[4];
    for (size_t i = 0; i < 4; i++) {
        struct replica_content_id id = ingest(fixture->source, fixture->bytes, i == 0 ? 1000 : i * MIB + 77);
        assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
        for (size_t w = 0; w < 4; w++)
            workers[w].ids[i] = id;
    }
    for (size_t w = 0; w < 4; w++) {
        workers[w].fixture = fixture;
        workers[w].seed = 100 + w;
        assert_int_equal(pthread_create(&threads[w], NULL, work, &workers[w]), 0);
    }
    for (size_t w = 0; w < 4; w++)
        assert_int_equal(pthread_join(threads[w], NULL), 0);
    for (size_t i = 0; i < 4; i++) {
        transfer_all(fixture->source, fixture->contents, &workers[0].ids[i]);
        assert_int_equal(replica_contents_sync(fixture->contents), 0);
        assert_int_equal(replica_contents_state(fixture->contents, &workers[0].ids[i]),
                         REPLICA_CONTENTS_COMPLETE);
        expect_bytes(fixture->contents, &workers[0].ids[i], fixture->bytes);
    }
}

#define CONFORMANCE(setup)                                                                                   \
    cmocka_unit_test_setup_teardown(ingest_makes_filled_then_complete, setup, teardown),                     \
        cmocka_unit_test_setup_teardown(nothing_is_always_there, setup, teardown),                           \
        cmocka_unit_test_setup_teardown(pieces_arrive_in_any_order, setup, teardown),                        \
        cmocka_unit_test_setup_teardown(wrong_bytes_are_refused, setup, teardown),                           \
        cmocka_unit_test_setup_teardown(a_range_is_read_once_its_chunks_are_there, setup, teardown),         \
        cmocka_unit_test_setup_teardown(holes_are_present_as_soon_as_the_page_is, setup, teardown),          \
        cmocka_unit_test_setup_teardown(impossible_lengths_are_refused, setup, teardown),                    \
        cmocka_unit_test_setup_teardown(contents_are_walked_in_order_and_removed, setup, teardown)

int main(void)
{
    const struct CMUnitTest memory[] = {
        CONFORMANCE(setup_memory),
        cmocka_unit_test_setup_teardown(a_full_disk_and_a_loss_of_power_spare_complete_contents, setup_memory,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_misdirected_write_is_found_by_a_read, setup_memory, teardown),
        cmocka_unit_test_setup_teardown(a_filled_content_survives_a_loss_of_power_or_is_absent, setup_memory,
                                        teardown),
    };
    const struct CMUnitTest files[] = {
        CONFORMANCE(setup_files),
        cmocka_unit_test_setup_teardown(any_thread_may_do_anything, setup_files_on_leveldb, teardown),
    };
    int failed = cmocka_run_group_tests_name("contents in memory", memory, NULL, NULL);
    return failed + cmocka_run_group_tests_name("contents in files", files, NULL, NULL);
}
