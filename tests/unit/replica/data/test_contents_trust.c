/* Reads check what the disk may have damaged since the last check: after a start, and after a day. */
#include "contents_fixture.h"

#include "replica/contents_loan.h"
#include "replica/contents_reader.h"

#define SIZE (3 * MIB)

static uint64_t clock_ms = 1000;

static uint64_t read_clock(void)
{
    return clock_ms;
}

static void restart(struct fixture *fixture)
{
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    reopen(fixture);
    store_of(fixture->contents)->options.now_ms = read_clock;
}

static struct replica_contents_reader *open_reader(struct fixture *fixture,
                                                   const struct replica_content_id *id)
{
    struct replica_contents_reader *reader = NULL;
    assert_int_equal(replica_contents_reader_open(fixture->contents, id, &reader), 0);
    return reader;
}

static void fetch(struct fixture *fixture, const struct replica_content_id *id)
{
    assert_int_equal(replica_contents_begin(fixture->contents, id), 0);
    transfer_all(fixture->source, fixture->contents, id);
}

static int read_byte(struct replica_contents_reader *reader, uint64_t offset)
{
    uint8_t byte;
    size_t n;
    return replica_contents_reader_read(reader, &byte, 1, offset, &n);
}

static int try_descriptor(struct replica_contents_reader *reader)
{
    int fd;
    const int rv = replica_contents_reader_fd(reader, &fd);
    if (rv == 0)
        close(fd);
    return rv;
}

static uint64_t unchecked_of(struct fixture *fixture, const struct replica_content_id *id)
{
    struct replica_contents_reader *reader = open_reader(fixture, id);
    const uint64_t bytes = replica_contents_reader_unchecked(reader);
    replica_contents_reader_close(&reader);
    return bytes;
}

static void expect_checksums(struct fixture *fixture, const struct replica_content_id *id,
                             const uint8_t *bytes)
{
    struct store *store = store_of(fixture->contents);
    struct store_item *item;
    struct store_page *page;

    assert_int_equal(store_item_enter(store, id, &item), 0);
    assert_int_equal(store_item_page(store, item, 0, &page), 0);
    for (uint32_t i = 0; i < page->n; i++)
        assert_int_equal(
            store_checksums_get(item, page, i),
            replica_chunk_checksum(i, bytes + i * MIB, replica_merkle_chunk_size(id->length, i)));
    store_item_leave(store, item);
}

static struct store_key checksums_key(const struct replica_content_id *id)
{
    struct store_key key = store_key(STORE_TAG_CHECKSUMS, id);
    store_key_number(&key, 0 /* page */, 4);
    return key;
}

/* n: 0 deletes the record. */
static void replace_checksums(struct fixture *fixture, const struct replica_content_id *id, const void *value,
                              size_t n)
{
    const struct store_key key = checksums_key(id);
    struct replica_kv_batch batch;

    replica_kv_batch_init(&batch);
    if (n == 0)
        replica_kv_batch_delete(&batch, key.bytes, key.n);
    else
        replica_kv_batch_put(&batch, key.bytes, key.n, value, n);
    assert_int_equal(replica_kv_write(fixture->log, &batch), 0);
    replica_kv_batch_close(&batch);
}

/* An ingested, a fetched and a sparse content. */
static void what_has_just_arrived_needs_no_check(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id ids[3] = {ingest(fixture->contents, fixture->bytes, SIZE),
                                        ingest(fixture->source, fixture->bytes + 1, SIZE)};

    memset(fixture->bytes + 2 + MIB, 0, MIB);
    ids[2] = ingest(fixture->source, fixture->bytes + 2, SIZE);
    fetch(fixture, &ids[1]);
    fetch(fixture, &ids[2]);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);

    for (size_t i = 0; i < 3; i++) {
        struct replica_contents_reader *reader = open_reader(fixture, &ids[i]);
        assert_int_equal(try_descriptor(reader), 0);
        replica_contents_reader_close(&reader);
    }
}

static void after_a_start_a_read_checks_only_its_own_chunks(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, SIZE);
    restart(fixture);
    damage_at(fixture, &id, SIZE - 1, true /* silent */);
    struct replica_contents_reader *reader = open_reader(fixture, &id);

    assert_int_equal(read_byte(reader, 0), 0);
    assert_int_equal(replica_contents_reader_unchecked(reader), 2 * MIB);
    assert_int_equal(try_descriptor(reader), REPLICA_E_AGAIN);

    assert_int_equal(read_byte(reader, 2 * MIB), REPLICA_E_ABSENT);
    assert_true(replica_contents_is_damaged(fixture->contents, &id));
    replica_contents_reader_close(&reader);
}

static void the_checks_of_several_readers_add_up(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, SIZE);
    restart(fixture);

    for (uint64_t offset = 0; offset < SIZE; offset += MIB) {
        struct replica_contents_reader *reader = open_reader(fixture, &id);
        assert_int_equal(try_descriptor(reader), REPLICA_E_AGAIN);
        assert_int_equal(read_byte(reader, offset), 0);
        replica_contents_reader_close(&reader);
    }

    struct replica_contents_reader *reader = open_reader(fixture, &id);
    assert_int_equal(try_descriptor(reader), 0);
    replica_contents_reader_close(&reader);
}

static void a_check_lasts_a_day_also_in_an_open_reader(void **state)
{
    struct fixture *fixture = *state;
    restart(fixture);
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, SIZE);
    struct replica_contents_reader *reader = open_reader(fixture, &id);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_int_equal(read_byte(reader, 0), 0);
    damage_at(fixture, &id, 5, true /* silent */);

    clock_ms += 24 * 3600 * 1000 - 1;
    assert_int_equal(try_descriptor(reader), 0);
    assert_int_equal(read_byte(reader, 0), 0);

    clock_ms += 1;
    assert_int_equal(try_descriptor(reader), REPLICA_E_AGAIN);
    assert_int_equal(read_byte(reader, 0), REPLICA_E_ABSENT);
    replica_contents_reader_close(&reader);
}

static void a_verification_starts_a_new_day(void **state)
{
    struct fixture *fixture = *state;
    restart(fixture);
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, SIZE);

    clock_ms += REPLICA_CONTENTS_TRUST_MS - 1;
    assert_int_equal(replica_contents_verify(fixture->contents, &id, NULL, NULL), 0);
    clock_ms += REPLICA_CONTENTS_TRUST_MS - 1;
    assert_int_equal(unchecked_of(fixture, &id), 0);

    clock_ms -= REPLICA_CONTENTS_TRUST_MS; /* to before the verification */
    assert_int_equal(unchecked_of(fixture, &id), SIZE);
}

/* A descriptor shows the file's bytes in the place of a hole, too. */
static void a_check_for_a_descriptor_covers_holes(void **state)
{
    struct fixture *fixture = *state;
    char path[DATA_PATH_SIZE];
    memset(fixture->bytes + MIB, 0, MIB);
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, SIZE);

    restart(fixture);
    struct replica_contents_reader *reader = open_reader(fixture, &id);
    assert_int_equal(replica_contents_reader_check(reader, 2 * MIB), 0);
    assert_int_equal(try_descriptor(reader), REPLICA_E_AGAIN);
    assert_int_equal(replica_contents_reader_check(reader, 2 * MIB), 0);
    assert_int_equal(try_descriptor(reader), 0);
    replica_contents_reader_close(&reader);

    restart(fixture);
    data_path(fixture->contents, fixture->path, &id, 0, path);
    flip_bit(path, MIB + 5, true /* silent */);
    reader = open_reader(fixture, &id);
    assert_int_equal(replica_contents_reader_check(reader, SIZE), REPLICA_E_ABSENT);
    replica_contents_reader_close(&reader);
}

static void a_range_is_checked_up_to_the_end_of_the_content(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, SIZE);
    restart(fixture);
    damage_at(fixture, &id, 5, true /* silent */);
    struct replica_contents_reader *reader = open_reader(fixture, &id);

    assert_int_equal(replica_contents_reader_check_range(reader, (struct replica_range){1, 8}), 0);
    assert_int_equal(replica_contents_reader_unchecked(reader), MIB);
    assert_int_equal(replica_contents_reader_check_range(reader, REPLICA_RANGE_ALL), REPLICA_E_ABSENT);
    replica_contents_reader_close(&reader);
}

static bool accept_loan(struct replica_contents_loan *loan, int handle)
{
    (void)loan;
    return handle >= 0;
}

static void ignore_loan(struct replica_contents_loan *loan)
{
    (void)loan;
}

static void only_checked_chunks_are_lent(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, SIZE);
    struct replica_contents_loan loan = {MIB / 2, MIB, accept_loan, ignore_loan};
    restart(fixture);
    struct replica_contents_reader *reader = open_reader(fixture, &id);

    assert_int_equal(read_byte(reader, 0), 0);
    assert_false(replica_contents_loan_run(fixture->contents, &id, &loan));
    assert_int_equal(read_byte(reader, MIB), 0);
    assert_true(replica_contents_loan_run(fixture->contents, &id, &loan));
    replica_contents_reader_close(&reader);
}

/* Otherwise the first read after a start would have to hash. */
static void every_arrival_records_the_checksums(void **state)
{
    struct fixture *fixture = *state;
    const int fd = make_source(fixture->path, fixture->bytes + 2, SIZE + 7);
    struct replica_content_id ids[3] = {ingest(fixture->contents, fixture->bytes, SIZE),
                                        ingest(fixture->source, fixture->bytes + 1, SIZE)};

    fetch(fixture, &ids[1]);
    assert_int_equal(replica_contents_files_ingest_fd(fixture->contents, fd, NULL, NULL, &ids[2]), 0);
    close(fd);

    restart(fixture);
    for (size_t i = 0; i < 3; i++)
        expect_checksums(fixture, &ids[i], fixture->bytes + i);
}

/* Release 0.7 has recorded none. */
static void missing_or_wrong_checksums_are_no_damage_and_are_learnt(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, SIZE);
    const size_t sizes[] = {0, 5, 3 * 8};

    for (size_t i = 0; i < 3; i++) {
        restart(fixture);
        replace_checksums(fixture, &id, fixture->bytes, sizes[i]);

        struct replica_contents_reader *reader = open_reader(fixture, &id);
        assert_int_equal(replica_contents_reader_check(reader, SIZE), 0);
        replica_contents_reader_close(&reader);

        restart(fixture);
        expect_checksums(fixture, &id, fixture->bytes);
    }
}

static void checksums_go_with_their_content(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_content_id id = ingest(fixture->contents, fixture->bytes, SIZE);
    const struct store_key key = checksums_key(&id);
    struct replica_buffer value = {0};

    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_int_equal(replica_kv_get(fixture->log, key.bytes, key.n, &value), 0);
    assert_int_equal(replica_contents_remove(fixture->contents, &id), 0);
    assert_int_equal(replica_kv_get(fixture->log, key.bytes, key.n, &value), REPLICA_E_NOTFOUND);
    replica_buffer_close(&value);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        FILES(what_has_just_arrived_needs_no_check),
        FILES(after_a_start_a_read_checks_only_its_own_chunks),
        FILES(the_checks_of_several_readers_add_up),
        FILES(a_check_lasts_a_day_also_in_an_open_reader),
        FILES(a_verification_starts_a_new_day),
        FILES(a_check_for_a_descriptor_covers_holes),
        FILES(a_range_is_checked_up_to_the_end_of_the_content),
        FILES(only_checked_chunks_are_lent),
        FILES(every_arrival_records_the_checksums),
        FILES(missing_or_wrong_checksums_are_no_damage_and_are_learnt),
        FILES(checksums_go_with_their_content),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
