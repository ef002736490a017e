/* Contents that are open for reading: what they give, and that they stay. */
#include "contents_fixture.h"

#include "replica/contents_reader.h"

static struct replica_contents_reader *open_reader(struct fixture *fixture,
                                                   const struct replica_content_id *id)
{
    struct replica_contents_reader *reader = NULL;
    assert_int_equal(replica_contents_reader_open(fixture->contents, id, &reader), 0);
    return reader;
}

static void expect_range(struct replica_contents_reader *reader, const uint8_t *bytes, uint64_t offset,
                         size_t n)
{
    uint64_t length = replica_contents_reader_id(reader)->length;
    uint8_t *data = malloc(n);
    size_t want = offset >= length ? 0 : n < length - offset ? n : (size_t)(length - offset), got = SIZE_MAX;
    assert_int_equal(replica_contents_reader_read(reader, data, n, offset, &got), 0);
    assert_int_equal(got, want);
    assert_memory_equal(data, bytes + offset, want);
    free(data);
}

/* Packed, filled and complete ones read alike, up to their end and not beyond. */
static void reads_every_size_before_and_after_a_sync(void **state)
{
    struct fixture *fixture = *state;
    for (size_t i = 0; i < SIZES_N; i++) {
        struct replica_content_id id = ingest(fixture->contents, fixture->bytes, SIZES[i]);
        struct replica_contents_reader *reader = open_reader(fixture, &id);
        for (int round = 0; round < 2; round++) {
            expect_range(reader, fixture->bytes, 0, SIZES[i] + 10);
            expect_range(reader, fixture->bytes, SIZES[i] / 2, 100);
            expect_range(reader, fixture->bytes, SIZES[i], 1);
            assert_int_equal(replica_contents_sync(fixture->contents), 0);
        }
        replica_contents_reader_close(&reader);
    }
}

static void what_is_open_is_not_removed(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id = ingest(fixture->contents, fixture->bytes, 2 * MIB);
    struct replica_contents_reader *first = open_reader(fixture, &id), *second = open_reader(fixture, &id);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_int_equal(replica_contents_remove(fixture->contents, &id), REPLICA_E_BUSY);
    replica_contents_reader_close(&first);
    assert_int_equal(replica_contents_remove(fixture->contents, &id), REPLICA_E_BUSY);
    expect_range(second, fixture->bytes, 5, 2 * MIB);
    replica_contents_reader_close(&second);
    assert_int_equal(replica_contents_remove(fixture->contents, &id), 0);
}

static void a_small_content_stays_before_and_after_its_first_read(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id = ingest(fixture->contents, fixture->bytes, 4096);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    struct replica_contents_reader *unread = open_reader(fixture, &id), *reader = open_reader(fixture, &id);
    assert_int_equal(replica_contents_remove(fixture->contents, &id), REPLICA_E_BUSY);
    replica_contents_reader_close(&unread);
    expect_range(reader, fixture->bytes, 0, 4096);
    assert_int_equal(replica_contents_remove(fixture->contents, &id), REPLICA_E_BUSY);
    replica_contents_reader_close(&reader);
    assert_int_equal(replica_contents_remove(fixture->contents, &id), 0);
}

/* Chunks that came are read while the others are still missing. */
static void reads_what_has_arrived(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id = ingest(fixture->source, fixture->bytes, 3 * MIB);
    struct replica_contents_reader *reader = open_reader(fixture, &id);
    uint8_t data[100];
    size_t n;
    assert_int_equal(replica_contents_reader_read(reader, data, 1, 0, &n), REPLICA_E_ABSENT);
    assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
    assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0)), 0);
    assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 1)), 0);
    expect_range(reader, fixture->bytes, MIB, MIB);
    assert_int_equal(replica_contents_reader_read(reader, data, 100, 2 * MIB - 50, &n), REPLICA_E_ABSENT);
    assert_int_equal(replica_contents_remove(fixture->contents, &id), REPLICA_E_BUSY);
    replica_contents_reader_close(&reader);
}

/* Damage that somebody else finds is not read on from an old descriptor. */
static void damage_is_let_go_of(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id = ingest(fixture->contents, fixture->bytes, 2 * MIB);
    struct replica_contents_reader *reader;
    uint8_t data[10];
    size_t n;
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    reader = open_reader(fixture, &id);
    expect_range(reader, fixture->bytes, 0, 10);
    damage_at(fixture, &id, 0, false);
    assert_int_equal(replica_contents_verify(fixture->contents, &id, NULL, NULL), REPLICA_E_CORRUPT);
    assert_int_equal(replica_contents_reader_read(reader, data, 10, 0, &n), REPLICA_E_ABSENT);
    ingest(fixture->contents, fixture->bytes, 2 * MIB);
    expect_range(reader, fixture->bytes, 0, 10);
    replica_contents_reader_close(&reader);
}

/* A file that lost its end after it was opened: what it still has is read, the rest is damage and comes anew. */
static void a_file_that_became_shorter_is_damaged(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id = ingest(fixture->contents, fixture->bytes, 2 * MIB);
    struct replica_contents_reader *reader;
    char name[DATA_PATH_SIZE];
    uint8_t data[10];
    size_t n;
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    reader = open_reader(fixture, &id);
    expect_range(reader, fixture->bytes, 0, 10);
    data_path(fixture->contents, fixture->path, &id, 0, name);
    assert_int_equal(chmod(name, 0600), 0);
    assert_int_equal(truncate(name, MIB), 0);
    expect_range(reader, fixture->bytes, 0, 10);
    assert_int_equal(replica_contents_reader_read(reader, data, 10, MIB, &n), REPLICA_E_ABSENT);
    assert_int_equal(replica_contents_state(fixture->contents, &id), REPLICA_CONTENTS_ABSENT);
    replica_contents_reader_close(&reader);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        FILES(reads_every_size_before_and_after_a_sync),
        FILES(what_is_open_is_not_removed),
        FILES(a_small_content_stays_before_and_after_its_first_read),
        FILES(reads_what_has_arrived),
        FILES(damage_is_let_go_of),
        FILES(a_file_that_became_shorter_is_damaged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
