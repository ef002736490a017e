/* Of a content that is like another one here, only what differs has to come. */
#include "contents_fixture.h"

#include <string.h>

#define SIZE    (3 * MIB + 500)
#define CHANGED 1 /* chunk */

/* The same bytes with a small change. */
static struct replica_content_id make_changed(struct fixture *fixture, uint8_t *bytes)
{
    memcpy(bytes, fixture->bytes, SIZE);
    bytes[CHANGED * MIB + 7] ^= 1;
    return ingest(fixture->source, bytes, SIZE);
}

/* How many chunks have to come once the first ids are here. */
static uint32_t begin_and_count(struct fixture *fixture, const struct replica_content_id *id)
{
    uint32_t missing = 0;
    assert_int_equal(replica_contents_begin(fixture->contents, id), 0);
    assert_int_equal(transfer(fixture->source, fixture->contents, id, piece(REPLICA_PIECE_PAGE, 0)), 0);
    for (uint32_t i = 0; i < replica_merkle_chunks(id->length); i++)
        missing += !replica_contents_has(fixture->contents, id, piece(REPLICA_PIECE_CHUNK, i));
    return missing;
}

static void only_what_differs_has_to_come(void **state)
{
    struct fixture *fixture = *state;
    uint8_t *bytes = malloc(SIZE);
    struct replica_content_id before = ingest(fixture->contents, fixture->bytes, SIZE),
                              after = make_changed(fixture, bytes);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_int_equal(begin_and_count(fixture, &after), 1);
    assert_int_equal(
        transfer(fixture->source, fixture->contents, &after, piece(REPLICA_PIECE_CHUNK, CHANGED)), 0);
    assert_int_equal(replica_contents_state(fixture->contents, &after), REPLICA_CONTENTS_FILLED);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    expect_bytes(fixture->contents, &after, bytes);
    assert_int_equal(replica_contents_gather(fixture->contents, &after, NULL, NULL), 0);
    expect_checksum(fixture, &after, bytes);
    expect_bytes(fixture->contents, &before, fixture->bytes);
    free(bytes);
}

/* What has rotted in the other one comes from elsewhere. */
static void damage_is_not_taken_along(void **state)
{
    struct fixture *fixture = *state;
    uint8_t *bytes = malloc(SIZE);
    struct replica_content_id before = ingest(fixture->contents, fixture->bytes, SIZE),
                              after = make_changed(fixture, bytes);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    damage_at(fixture, &before, 0, false);
    assert_int_not_equal(begin_and_count(fixture, &after), 0);
    assert_false(replica_contents_has(fixture->contents, &after, piece(REPLICA_PIECE_CHUNK, 0)));
    transfer_all(fixture->source, fixture->contents, &after);
    expect_bytes(fixture->contents, &after, bytes);
    free(bytes);
}

static void what_was_removed_gives_nothing(void **state)
{
    struct fixture *fixture = *state;
    uint8_t *bytes = malloc(SIZE);
    struct replica_content_id before = ingest(fixture->contents, fixture->bytes, SIZE),
                              after = make_changed(fixture, bytes);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_int_equal(replica_contents_remove(fixture->contents, &before), 0);
    assert_int_equal(support_count(fixture->log, "Cm", 2), 0); /* nor does it leave anything */
    assert_int_equal(begin_and_count(fixture, &after), 4);
    free(bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        FILES(only_what_differs_has_to_come),
        FILES(damage_is_not_taken_along),
        FILES(what_was_removed_gives_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
