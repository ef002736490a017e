/* Eviction of ranges: a content larger than the capacity passes through, and no reader ever gets wrong bytes. */
/* Labels: threaded */
#include "contents_fixture.h"

#include "replica/contents_loan.h"
#include "replica/contents_reader.h"

#include <pthread.h>
#include <stdatomic.h>

static struct replica_content_id begin_partial(struct fixture *fixture)
{
    struct replica_content_id id = ingest(fixture->source, fixture->bytes, 4 * MIB);
    assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
    assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0)), 0);
    return id;
}

static struct replica_range one(uint32_t chunk)
{
    return (struct replica_range){chunk, 1};
}

static int evict(struct fixture *fixture, const struct replica_content_id *id, struct replica_range range)
{
    struct replica_evicted evicted;
    return replica_contents_evict(fixture->contents, id, range, false, &evicted);
}

static int bring(struct fixture *fixture, const struct replica_content_id *id, uint32_t chunk)
{
    return transfer(fixture->source, fixture->contents, id, piece(REPLICA_PIECE_CHUNK, chunk));
}

static void expect_chunk(const struct fixture *fixture, const struct replica_content_id *id, uint32_t chunk,
                         bool here)
{
    uint8_t *data = malloc(MIB);
    size_t n = 0;
    assert_int_equal(replica_contents_has(fixture->contents, id, piece(REPLICA_PIECE_CHUNK, chunk)), here);
    assert_int_equal(replica_contents_read(fixture->contents, id, chunk * MIB, data, MIB, &n),
                     here ? 0 : REPLICA_E_ABSENT);
    if (here)
        assert_memory_equal(data, fixture->bytes + chunk * MIB, MIB);
    free(data);
}

static void all_of_it_passes_through_a_small_store(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = begin_partial(fixture);
    uint64_t lacking;
    replica_contents_set_capacity(fixture->contents, 2 * MIB);
    assert_int_equal(replica_contents_reserve(fixture->contents, &id, REPLICA_CONTENTS_ALL, &lacking),
                     REPLICA_E_NOSPACE);
    assert_int_equal(lacking, 2 * MIB);
    for (uint32_t chunk = 0; chunk < 4; chunk++) {
        assert_int_equal(bring(fixture, &id, chunk), 0);
        expect_chunk(fixture, &id, chunk, true);
        if (chunk > 0) {
            assert_int_equal(bring(fixture, &id, (chunk + 1) % 4), REPLICA_E_NOSPACE);
            assert_int_equal(evict(fixture, &id, one(chunk - 1)), 0);
            assert_int_equal(evict(fixture, &id, one(chunk - 1)), REPLICA_E_ABSENT);
            expect_chunk(fixture, &id, chunk - 1, false);
        }
        assert_int_equal(bytes_of(fixture->contents), MIB);
        assert_int_equal(replica_contents_reclaim(fixture->contents), 0);
        assert_true(!fixture->on_files || usage_of(fixture->path, "data").bytes <= MIB + 64 * KIB);
    }
    assert_int_equal(bring(fixture, &id, 0), 0); /* once more */
    expect_chunk(fixture, &id, 0, true);
    assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_PARTIAL);
    assert_int_equal(replica_contents_remove(fixture->contents, &id), 0);
    assert_int_equal(bytes_of(fixture->contents), 0);
}

/* What is here stays when there is space for the rest. A complete content can become partial again. */
static void it_may_become_whole(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = begin_partial(fixture);
    int file;
    assert_int_equal(bring(fixture, &id, 3), 0);
    for (int round = 0; round < 2; round++) {
        assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
        for (uint32_t chunk = 0; chunk < 3; chunk++)
            assert_int_equal(bring(fixture, &id, chunk), 0);
        assert_int_equal(evict(fixture, &id, one(3)), REPLICA_E_BUSY); /* It is FILLED. */
        assert_int_equal(replica_contents_sync(fixture->contents), 0);
        assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_COMPLETE);
        expect_bytes(fixture->contents, &id, fixture->bytes);
        assert_int_equal(bytes_of(fixture->contents), 4 * MIB);
        assert_int_equal(replica_contents_open_file(fixture->contents, &id, false, &file), 0);
        store_of(fixture->contents)->disk->ops->close(store_of(fixture->contents)->disk, file);
        assert_int_equal(evict(fixture, &id, (struct replica_range){0, 3}), 0);
        assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_PARTIAL);
        assert_int_equal(replica_contents_stored(fixture->contents, &id, REPLICA_RANGE_ALL), MIB);
    }
}

/* The evicted chunk is still in the file at the time of the kill. */
static void a_restart_keeps_what_was_not_evicted(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = begin_partial(fixture);
    assert_int_equal(bring(fixture, &id, 0), 0);
    assert_int_equal(bring(fixture, &id, 1), 0);
    assert_int_equal(evict(fixture, &id, one(0)), 0);
    reopen(fixture);
    expect_chunk(fixture, &id, 0, false);
    expect_chunk(fixture, &id, 1, true);
    assert_int_equal(bytes_of(fixture->contents), MIB);
    assert_true(usage_of(fixture->path, "data").bytes <= MIB + 64 * KIB);
}

static void holes_stay(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id;
    memset(fixture->bytes + MIB, 0, MIB);
    id = begin_partial(fixture);
    expect_chunk(fixture, &id, 1, true);
    assert_int_equal(evict(fixture, &id, one(1)), REPLICA_E_ABSENT);
    expect_chunk(fixture, &id, 1, true);
    assert_int_equal(bytes_of(fixture->contents), 0);
}

/* Programs keep such files open for as long as they run. Only a hold protects a chunk. */
static void it_goes_while_it_is_open(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = begin_partial(fixture);
    struct replica_contents_reader *reader;
    struct replica_contents_hold *hold;
    uint8_t data[10];
    size_t n;
    assert_int_equal(bring(fixture, &id, 1), 0);
    assert_int_equal(replica_contents_reader_open(fixture->contents, &id, &reader), 0);
    assert_int_equal(replica_contents_hold(fixture->contents, &id, one(1), &hold), 0);
    assert_int_equal(evict(fixture, &id, REPLICA_RANGE_ALL), REPLICA_E_BUSY);
    assert_int_equal(replica_contents_remove(fixture->contents, &id), REPLICA_E_BUSY);
    replica_contents_unhold(&hold);
    assert_int_equal(evict(fixture, &id, REPLICA_RANGE_ALL), 0);
    assert_int_equal(bytes_of(fixture->contents), 0);
    assert_int_equal(replica_contents_reader_read(reader, data, 10, MIB, &n), REPLICA_E_ABSENT);
    replica_contents_reader_close(&reader);
}

/* A descriptor never shows zeros, whatever is evicted or fetched again, also after a restart. */
static void a_file_that_was_handed_out_is_never_punched(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, 4 * MIB);
    struct replica_evicted evicted;
    uint8_t *data = malloc(4 * MIB);
    int fd;
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_int_equal(replica_contents_open_file(fixture->contents, &id, true, &fd), 0);
    reopen(fixture);
    assert_int_equal(replica_contents_evict(fixture->contents, &id, one(1), false, &evicted), 0);
    assert_true(evicted.range.first == 0 && evicted.range.count == 4 && evicted.bytes == 4 * MIB);
    begin_partial(fixture);
    assert_int_equal(bring(fixture, &id, 2), 0);
    assert_int_equal(evict(fixture, &id, one(2)), 0);
    assert_int_equal(replica_contents_reclaim(fixture->contents), 0);
    assert_int_equal(count_files(fixture, "data"), 0);
    assert_int_equal(pread(fd, data, 4 * MIB, 0), 4 * MIB);
    assert_memory_equal(data, fixture->bytes, 4 * MIB);
    close(fd);
    free(data);
}

/* One that comes and goes is read meanwhile, and written by two at once. */

#define ROUNDS 300

struct crowd {
    struct fixture *fixture;
    struct replica_content_id id;
    atomic_bool ended;
};

static void *write_on(void *context)
{
    struct crowd *crowd = context;
    while (!atomic_load(&crowd->ended))
        (void)replica_contents_write(crowd->fixture->contents, &crowd->id, piece(REPLICA_PIECE_CHUNK, 2),
                                     crowd->fixture->bytes + 2 * MIB, MIB);
    return NULL;
}

static void *evict_on(void *context)
{
    struct crowd *crowd = context;
    while (!atomic_load(&crowd->ended))
        (void)evict(crowd->fixture, &crowd->id, one(2));
    return NULL;
}

struct borrower {
    struct replica_contents_loan loan;
    struct fixture *fixture;
    struct replica_content_id id;
    bool evicts;
    int handle;
};

static bool prepare_loan(struct replica_contents_loan *loan, int handle)
{
    struct borrower *borrower = (struct borrower *)loan;
    borrower->handle = handle;
    if (borrower->evicts)
        assert_int_equal(evict(borrower->fixture, &borrower->id, one(1)), 0);
    return true;
}

static void check_loan(struct replica_contents_loan *loan)
{
    const struct borrower *borrower = (struct borrower *)loan;
    uint8_t *data = malloc(loan->n);
    assert_int_equal(pread(borrower->handle, data, loan->n, (off_t)loan->offset), loan->n);
    assert_memory_equal(data, borrower->fixture->bytes + loan->offset, loan->n);
    free(data);
}

static void only_chunks_that_stay_are_lent(void **state)
{
    struct fixture *fixture = *state;
    struct borrower borrower = {
        .loan = {MIB + 1, MIB, prepare_loan, check_loan}, .fixture = fixture, .id = begin_partial(fixture)};
    assert_int_equal(bring(fixture, &borrower.id, 1), 0);
    assert_false(replica_contents_loan_run(fixture->contents, &borrower.id, &borrower.loan));
    borrower.loan.offset = MIB;
    assert_true(replica_contents_loan_run(fixture->contents, &borrower.id, &borrower.loan));
    borrower.evicts = true;
    assert_false(replica_contents_loan_run(fixture->contents, &borrower.id, &borrower.loan));
}

static void nobody_reads_what_went(void **state)
{
    struct fixture *fixture = *state;
    struct crowd crowd = {.fixture = fixture, .id = begin_partial(fixture)};
    void *(*const run[])(void *) = {write_on, write_on, evict_on};
    struct replica_contents_reader *reader;
    uint8_t *data = malloc(MIB);
    pthread_t threads[3];
    unsigned found = 0;
    struct borrower borrower = {.loan = {2 * MIB, MIB, prepare_loan, check_loan}, .fixture = fixture};
    assert_int_equal(replica_contents_reader_open(fixture->contents, &crowd.id, &reader), 0);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, run[i], &crowd), 0);
    while (found < ROUNDS) {
        size_t n = 0;
        (void)replica_contents_loan_run(fixture->contents, &crowd.id, &borrower.loan);
        int rv = found % 2 == 0 ? replica_contents_reader_read(reader, data, MIB, 2 * MIB, &n)
                                : replica_contents_read(fixture->contents, &crowd.id, 2 * MIB, data, MIB, &n);
        assert_true(rv == 0 || rv == REPLICA_E_ABSENT);
        if (rv != 0)
            continue;
        assert_memory_equal(data, fixture->bytes + 2 * MIB, MIB);
        found++;
    }
    atomic_store(&crowd.ended, true);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    replica_contents_reader_close(&reader);
    free(data);
}

/* After a loss of power, no record may show that the file was linked. */
static void a_file_with_a_second_name_is_neither_punched_nor_written(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = begin_partial(fixture);
    char path[DATA_PATH_SIZE], linked[DATA_PATH_SIZE];
    uint8_t *data = malloc(4 * MIB);
    int fd;
    assert_int_equal(bring(fixture, &id, 0), 0);
    assert_int_equal(bring(fixture, &id, 1), 0);
    assert_int_equal(evict(fixture, &id, one(1)), 0);
    data_path(fixture->contents, fixture->path, &id, 0, path);
    snprintf(linked, sizeof linked, "%s/linked", fixture->path);
    assert_int_equal(link(path, linked), 0);
    assert_int_equal(replica_contents_reclaim(fixture->contents), 0);
    assert_int_equal(bring(fixture, &id, 2), 0);
    expect_chunk(fixture, &id, 0, true);
    expect_chunk(fixture, &id, 2, true);
    fd = open(linked, O_RDONLY);
    assert_int_equal(pread(fd, data, 4 * MIB, 0), 4 * MIB);
    assert_memory_equal(data, fixture->bytes, 2 * MIB);
    assert_true(replica_is_zero(data + 2 * MIB, 2 * MIB));
    close(fd);
    free(data);
}

static void a_file_that_somebody_touched_is_evicted_whole(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, 4 * MIB);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    damage_at(fixture, &id, 5, false);
    assert_int_equal(evict(fixture, &id, one(3)), 0);
    assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_ABSENT);
}

/* The same root with another length passes the check of the ids. */
static void a_chunk_of_another_size_is_not_shared(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, 2 * MIB + 100);
    struct replica_content_id forged = id;
    struct replica_buffer ids;
    forged.length += 1000;
    replica_buffer_init(&ids);
    assert_int_equal(replica_contents_read_piece(fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0), &ids),
                     0);
    assert_int_equal(replica_contents_begin(fixture->contents, &forged), 0);
    assert_int_equal(
        replica_contents_write(fixture->contents, &forged, piece(REPLICA_PIECE_PAGE, 0), ids.data, ids.size),
        0);
    assert_int_equal(replica_contents_part(fixture->contents, &forged).present, 2 * MIB);
    replica_buffer_close(&ids);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(all_of_it_passes_through_a_small_store, setup_memory, teardown),
        FILES(all_of_it_passes_through_a_small_store),
        cmocka_unit_test_setup_teardown(it_may_become_whole, setup_memory, teardown),
        FILES(it_may_become_whole),
        FILES(a_restart_keeps_what_was_not_evicted),
        FILES(a_file_that_was_handed_out_is_never_punched),
        cmocka_unit_test_setup_teardown(holes_stay, setup_memory, teardown),
        FILES(holes_stay),
        FILES(a_file_with_a_second_name_is_neither_punched_nor_written),
        FILES(a_file_that_somebody_touched_is_evicted_whole),
        FILES(a_chunk_of_another_size_is_not_shared),
        FILES(it_goes_while_it_is_open),
        cmocka_unit_test_setup_teardown(nobody_reads_what_went, setup_files_on_leveldb, teardown),
        cmocka_unit_test_setup_teardown(only_chunks_that_stay_are_lent, setup_files_on_leveldb, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
