/* Drafts that are hashed while they are written. A commit must give the id that hashing from scratch gives, and must
 * read only the chunks whose hashes are missing. */
/* Labels: slow threaded no-mutants */
#include "backlog_fixture.h"

#include "replica/contents_derived.h"
#include "replica/contents_draft_settle.h"
#include "replica/stream.h"
#include "trials.h"

#include <pthread.h>

#define SEEDS      24
#define STEPS      60
#define CHUNKS_MAX 5 /* Random changes begin in these chunks. */

static void a_commit_reads_only_the_tail_of_a_sequential_file(void **state)
{
    static const size_t BLOCKS[] = {4096, 100001, MIB, 2 * MIB + 1};
    struct subject subject = start(*state, MEMORY_MAX);
    for (size_t i = 0; i < sizeof BLOCKS / sizeof BLOCKS[0]; i++) {
        write_range(&subject, 0, 5 * MIB + 77, BLOCKS[i]);
        close_and_open(&subject);
        assert_int_equal(hash_all(&subject), 5);
        assert_int_equal(write_back_all(&subject), 5);
        assert_int_equal(commit(&subject).bytes_read, 77);
        assert_int_equal(replica_backlog_memory(subject.fixture->contents), 0);
        subject.draft = begin(*state, &NOTHING);
    }
    replica_draft_close(&subject.draft);
}

static void a_closed_draft_is_hashed_and_stays_frozen(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    const uint64_t number = replica_draft_number(subject.draft);
    write_range(&subject, 0, 2 * MIB, MIB);
    replica_draft_close(&subject.draft);
    assert_int_equal(hash_all(&subject), 2);
    subject.draft = open_again(*state, number);
    assert_false(replica_draft_is_writable(subject.draft));
    assert_int_equal(commit(&subject).bytes_read, 0);
}

static void a_change_discards_only_the_hashes_that_it_affects(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    begin_hashed(&subject);
    write_range(&subject, MIB, MIB, MIB);
    assert_int_equal(hash_all(&subject), 0); /* A chunk is hashed early only once. */
    assert_int_equal(commit(&subject).chunks_hashed, 1);

    begin_hashed(&subject);
    write_range(&subject, 2 * MIB - 8, 16, 16);
    assert_int_equal(commit(&subject).chunks_hashed, 2);

    begin_hashed(&subject);
    assert_int_equal(replica_draft_punch(subject.draft, 2 * MIB - 100, 100), 0);
    assert_int_equal(commit(&subject).chunks_hashed, 1);

    begin_hashed(&subject);
    write_short(&subject, MIB, 1000, MIB + 500);
    assert_int_equal(commit(&subject).chunks_hashed, 1);

    begin_hashed(&subject);
    assert_int_equal(replica_draft_truncate(subject.draft, 3 * MIB - 100), 0);
    assert_int_equal(replica_draft_truncate(subject.draft, 4 * MIB), 0);
    assert_int_equal(commit(&subject).chunks_hashed, 2);

    begin_hashed(&subject);
    assert_int_equal(replica_draft_allocate(subject.draft, 0, 4 * MIB, false), 0);
    assert_int_equal(replica_draft_truncate(subject.draft, 3 * MIB), 0);
    assert_int_equal(replica_draft_sync(subject.draft), 0);
    assert_int_equal(commit(&subject).chunks_hashed, 0);
}

static void a_file_that_is_truncated_and_rewritten_is_hashed_again(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    begin_hashed(&subject);
    assert_int_equal(replica_draft_truncate(subject.draft, MIB + 10), 0);
    write_range(&subject, MIB + 10, 3 * MIB - 10, 70000);
    assert_int_equal(hash_all(&subject), 3);
    assert_int_equal(commit(&subject).bytes_read, 0);
}

static void a_restart_discards_all_hashes(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    begin_hashed(&subject);
    restart(&subject);
    assert_int_equal(commit(&subject).chunks_hashed, 4);
}

static void chunks_appended_to_a_committed_file_are_hashed_early(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    struct commit first;
    begin_hashed(&subject);
    first = commit(&subject);
    begin_over(&subject, &first.id);
    write_range(&subject, 4 * MIB, 2 * MIB, MIB);
    assert_int_equal(hash_all(&subject), 2);
    assert_int_equal(write_back_all(&subject), 4 /* of the first draft */);
    assert_int_equal(commit(&subject).chunks_hashed, 0);
}

static void a_write_that_reaches_into_the_base_discards_hashes_too(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    const struct replica_content_id base = ingest(subject.fixture->contents, subject.fixture->bytes, 4 * MIB);
    replica_draft_close(&subject.draft);
    assert_int_equal(replica_contents_sync(subject.fixture->contents), 0);
    begin_over(&subject, &base);
    write_range(&subject, 0, 2 * MIB, MIB);
    assert_int_equal(hash_all(&subject), 2);
    assert_int_equal(write_back_all(&subject), 0);
    write_range(&subject, 2 * MIB - 8, 16, 16);
    assert_int_equal(commit(&subject).chunks_hashed, 2);
}

static void a_draft_over_a_remote_content_uses_its_hashes(void **state)
{
    struct fixture *fixture = *state;
    struct subject subject = start(fixture, MEMORY_MAX);
    const struct replica_content_id base = ingest(fixture->source, fixture->bytes, 4 * MIB);
    struct replica_derived_request request = {0};
    struct replica_content_id id, expected;
    size_t n;
    replica_draft_close(&subject.draft);
    assert_int_equal(replica_contents_begin(fixture->contents, &base), 0);
    assert_int_equal(transfer(fixture->source, fixture->contents, &base, piece(REPLICA_PIECE_PAGE, 0)), 0);
    begin_over(&subject, &base);
    write_range(&subject, 0, 2 * MIB, MIB);
    assert_int_equal(hash_all(&subject), 2);
    write_range(&subject, 10, 16, 16);
    replica_draft_freeze(subject.draft);
    assert_int_equal(replica_draft_read(subject.draft, fixture->bytes, 2 * MIB, 0, &n), 0);
    replica_merkle_content(fixture->bytes, 4 * MIB, &expected);
    assert_int_equal(replica_derived_make(subject.draft, &request, &id), 0);
    assert_true(replica_content_id_equal(&id, &expected));
    assert_int_equal(replica_contents_files_hashed(fixture->contents), 1);
    replica_draft_close(&subject.draft);
}

static void overwrite_start(struct subject *subject)
{
    write_range(subject, 0, 16, 16);
}

static void rewrite_and_hash(struct subject *subject)
{
    assert_int_equal(replica_draft_truncate(subject->draft, 0), 0);
    write_range(subject, 0, MIB, MIB);
    assert_int_equal(hash_all(subject), 1);
}

static void a_change_during_hashing_discards_the_result(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    write_range(&subject, 0, MIB, MIB);
    hash_next_with(&subject, overwrite_start);
    assert_int_equal(commit(&subject).chunks_hashed, 1);

    subject.draft = begin(*state, &NOTHING);
    write_range(&subject, 0, MIB, MIB);
    hash_next_with(&subject, rewrite_and_hash);
    assert_int_equal(commit(&subject).chunks_hashed, 0);
}

/* Two hashers overlap: the first reads the old bytes, and ends while the second is hashing the new ones. */

static pthread_barrier_t overlap;
static pthread_t second_hasher;
static bool has_overlapped;

static void wait_for_first_hasher(struct subject *subject)
{
    (void)subject;
    has_overlapped = true;
    pthread_barrier_wait(&overlap);
    pthread_barrier_wait(&overlap);
}

static void *run_second_hasher(void *subject)
{
    hash_next_with(subject, wait_for_first_hasher);
    if (!has_overlapped) /* The test must fail instead of hanging. */
        wait_for_first_hasher(subject);
    return NULL;
}

static void rewrite_and_start_hasher(struct subject *subject)
{
    assert_int_equal(replica_draft_truncate(subject->draft, 0), 0);
    write_range(subject, 0, MIB, MIB);
    assert_int_equal(pthread_create(&second_hasher, NULL, run_second_hasher, subject), 0);
    pthread_barrier_wait(&overlap);
}

static void a_late_hasher_does_not_replace_a_newer_one(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    pthread_barrier_init(&overlap, NULL, 2);
    write_range(&subject, 0, MIB, MIB);
    hash_next_with(&subject, rewrite_and_start_hasher);
    pthread_barrier_wait(&overlap);
    pthread_join(second_hasher, NULL);
    pthread_barrier_destroy(&overlap);
    assert_int_equal(commit(&subject).chunks_hashed, 0);
}

/* Most positions are at or near a chunk boundary. */
static uint64_t random_position(struct subject *subject)
{
    const uint64_t boundary = support_random_below(&subject->random, CHUNKS_MAX) * MIB;
    const uint64_t choices[] = {0, 0, 1, MIB - 1, support_random_below(&subject->random, MIB)};
    return boundary + choices[support_random_below(&subject->random, 5)];
}

static void change_randomly(struct subject *subject)
{
    const uint64_t offset = random_position(subject), kind = support_random_below(&subject->random, 10);
    const size_t sizes[] = {1, MIB, 1 + support_random_below(&subject->random, 2 * MIB)};
    const size_t n = sizes[support_random_below(&subject->random, 3)];
    if (kind == 0) {
        assert_int_equal(replica_draft_truncate(subject->draft, offset), 0);
        subject->position = offset;
    } else if (kind == 1)
        assert_int_equal(replica_draft_punch(subject->draft, offset, n), 0);
    else if (kind == 2)
        assert_int_equal(replica_draft_allocate(subject->draft, offset, n, n % 2), 0);
    else if (kind == 3)
        write_short(subject, offset, n, offset + n / 2);
    else if (kind == 4)
        write_range(subject, offset, n, n);
    else {
        write_range(subject, subject->position, n, n);
        subject->position = subject->position < CHUNKS_MAX * MIB ? subject->position + n : 0;
    }
}

static void step_randomly(struct subject *subject)
{
    const uint64_t kind = support_random_below(&subject->random, 50);
    if (kind < 30)
        change_randomly(subject);
    else if (kind < 38)
        hash_all(subject);
    else if (kind < 43)
        hash_next_with(subject, change_randomly);
    else if (kind < 45)
        close_and_open(subject);
    else if (kind == 45)
        restart(subject);
    else if (kind == 46)
        continue_above(subject);
    else {
        const struct commit result = commit(subject);
        begin_over(subject, &result.id);
    }
}

static void random_changes_give_the_id_of_the_bytes(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= trials(SEEDS); seed++) {
        struct subject subject;
        void *fixture;
        setup_files(&fixture);
        subject = start(fixture, MEMORY_MAX);
        subject.random.state = seed;
        if (seed % 2 == 0) {
            const struct replica_content_id base =
                ingest(subject.fixture->contents, subject.fixture->bytes, 4 * MIB);
            replica_draft_close(&subject.draft);
            begin_over(&subject, &base);
        }
        for (int step = 0; step < STEPS; step++)
            step_randomly(&subject);
        commit(&subject);
        teardown(&fixture);
    }
}

static void *run_writer(void *context)
{
    struct subject *subject = context;
    int rv = 0;
    for (uint64_t offset = 0; rv == 0 && offset < CHUNKS_MAX * MIB; offset += MIB / 4) {
        rv = try_write(subject, offset, MIB / 4);
        if (rv == 0 && support_random_below(&subject->random, 16) == 0)
            rv = replica_draft_truncate(subject->draft, random_position(subject));
    }
    return NULL;
}

static void *run_hasher(void *contents)
{
    uint8_t *buffer = malloc(MIB);
    while (replica_backlog_hash_next(contents, true, buffer))
        ;
    free(buffer);
    return NULL;
}

static pthread_t hashers[2];

static int stop_hashers(void **state)
{
    replica_backlog_stop(((struct fixture *)*state)->contents);
    for (size_t i = 0; i < 2; i++)
        pthread_join(hashers[i], NULL);
    return teardown(state);
}

/* The commit begins when the first writer has ended, and freezes the draft under the others. */
static void concurrent_writers_and_hashers_give_the_id_of_the_bytes(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX), writers[3];
    pthread_t threads[3];
    for (size_t i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&hashers[i], NULL, run_hasher, subject.fixture->contents), 0);
    for (uint64_t seed = 1; seed <= trials(SEEDS); seed++) {
        const uint64_t number = replica_draft_number(subject.draft);
        for (size_t i = 0; i < 3; i++) {
            writers[i] = (struct subject){
                .fixture = *state, .draft = open_again(*state, number), .random = {.state = 3 * seed + i}};
            assert_int_equal(pthread_create(&threads[i], NULL, run_writer, &writers[i]), 0);
        }
        pthread_join(threads[0], NULL);
        commit(&subject);
        for (size_t i = 0; i < 3; i++) {
            if (i > 0)
                pthread_join(threads[i], NULL);
            replica_draft_close(&writers[i].draft);
        }
        subject.draft = begin(*state, &NOTHING);
    }
    replica_draft_close(&subject.draft);
}

/* Many open files ask for more than the budget. Those that get no memory are hashed by the commit. */
static void hashes_stay_within_their_budget(void **state)
{
    enum { DRAFTS = 900 /* below the usual limit of descriptors */ };
    const size_t budget = 64 * KIB;
    struct subject subject = start(*state, budget), other = subject;
    struct replica_contents *contents = subject.fixture->contents;
    struct replica_draft *drafts[DRAFTS];
    for (size_t i = 0; i < DRAFTS; i++) {
        other.draft = drafts[i] = begin(*state, &NOTHING);
        write_range(&other, i % 2 == 0 ? 0 : REPLICA_CONTENT_SIZE_MAX / 2, 1, 1);
        assert_true(replica_backlog_memory(contents) <= budget);
    }
    assert_true(replica_backlog_memory(contents) > budget - KIB);
    write_range(&subject, 0, 2 * MIB, MIB);
    assert_int_equal(hash_all(&subject), 0);
    assert_int_equal(commit(&subject).chunks_hashed, 2);
    for (size_t i = 0; i < DRAFTS; i++)
        replica_draft_close(&drafts[i]);
    assert_int_equal(replica_backlog_memory(contents), 0);
}

static void a_removed_draft_releases_its_hashes(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    write_range(&subject, 0, 2 * MIB, MIB);
    assert_int_equal(
        replica_draft_files_remove(subject.fixture->contents, replica_draft_number(subject.draft)), 0);
    write_range(&subject, 2 * MIB, MIB, MIB); /* The file is unlinked and still open. */
    replica_draft_close(&subject.draft);
    assert_int_equal(replica_backlog_memory(subject.fixture->contents), 0);
    atomic_store(&bytes_read, 0);
    assert_int_equal(hash_all(&subject), 2);
    assert_int_equal(atomic_load(&bytes_read), 0);
}

static void a_full_queue_drops_chunks(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    for (unsigned i = 0; i <= REPLICA_BACKLOG_CHUNKS_MAX; i++) {
        assert_int_equal(replica_draft_truncate(subject.draft, MIB - 1), 0);
        write_range(&subject, i == 0 ? 0 : MIB - 1, i == 0 ? MIB : 1, MIB);
    }
    assert_int_equal(hash_all(&subject), REPLICA_BACKLOG_CHUNKS_MAX);
    commit(&subject);
}

static void scattered_writes_leave_the_budget_to_other_drafts(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    struct replica_contents *contents = subject.fixture->contents;
    write_range(&subject, (uint64_t)300 * 1024 * MIB, MIB, MIB);
    assert_in_range(replica_backlog_memory(contents), 1, 2 * KIB);
    assert_int_equal(hash_all(&subject), 1);
    for (uint64_t i = 0; i < 2000; i++)
        write_range(&subject, i * 64 * MIB, 1, 1);
    assert_in_range(replica_backlog_memory(contents), 1, 128 * KIB);
    remove_draft(*state, &subject.draft);
    assert_int_equal(replica_backlog_memory(contents), 0);
}

static void chunks_that_are_written_out_of_order_keep_their_hashes(void **state)
{
    enum { CHUNKS = 27 };
    struct subject subject = start(*state, MEMORY_MAX);
    for (uint64_t i = 0; i < CHUNKS; i++)
        write_range(&subject, (26 + i * 10) % CHUNKS * MIB, MIB, MIB);
    assert_int_equal(hash_all(&subject), CHUNKS);
    assert_int_equal(replica_draft_punch(subject.draft, 8 * MIB - 1, 2), 0);
    assert_int_equal(replica_draft_truncate(subject.draft, 23 * MIB + 1), 0);
    assert_int_equal(replica_draft_truncate(subject.draft, CHUNKS * MIB), 0);
    assert_int_equal(commit(&subject).chunks_hashed, 2 /* punched */ + 4 /* truncated */);
}

static void count_notice(void *notices, const struct replica_stream_notice *notice)
{
    (void)notice;
    ++*(unsigned *)notices;
}

static void chunks_that_the_commit_hashes_keep_a_checksum_for_the_upload(void **state)
{
    static uint8_t bytes[MIB];
    struct fixture *fixture = *state;
    struct replica_draft_settling settling = {0};
    unsigned notices = 0;

    replica_stream_enable(fixture->contents, 2 /* chunks in a span */, count_notice, &notices);
    struct subject subject = start(fixture, MEMORY_MAX);
    write_range(&subject, 0, 3 * MIB, MIB);
    assert_int_equal(hash_all(&subject), 3);
    write_range(&subject, 3 * MIB, 3 * MIB + 1, MIB);

    assert_int_equal(replica_draft_settle(fixture->contents, replica_draft_number(subject.draft), &settling),
                     0);
    assert_int_equal(notices, 1);

    for (uint32_t i = 0; i < 6; i++) {
        size_t n;
        assert_int_equal(replica_draft_read(subject.draft, bytes, MIB, i * MIB, &n), 0);
        assert_int_equal(replica_stream_checksum(fixture->contents, &settling.blob.content, i),
                         replica_chunk_checksum(i, bytes, n));
    }
    remove_draft(fixture, &subject.draft);
}

/* It stands in for a CRC. */
static uint32_t read_first_word(const uint8_t *chunk)
{
    uint32_t word;
    memcpy(&word, chunk, sizeof word);
    return word;
}

static void a_chunk_keeps_its_crc_unless_it_is_changed(void **state)
{
    static uint8_t bytes[MIB];
    struct fixture *fixture = *state;
    struct replica_draft_settling settling = {0};
    unsigned notices = 0;

    /* Chunk 0 is hashed before CRCs are wanted, 1 to 3 in the background, and 4 and 5 by the commit. */
    replica_stream_enable(fixture->contents, 2 /* chunks in a span */, count_notice, &notices);
    struct subject subject = start(fixture, MEMORY_MAX);
    write_range(&subject, 0, MIB, MIB);
    assert_int_equal(hash_all(&subject), 1);
    replica_stream_keep_crcs(fixture->contents, read_first_word);
    write_range(&subject, MIB, 3 * MIB, MIB);
    assert_int_equal(hash_all(&subject), 3);
    write_range(&subject, 4 * MIB, 2 * MIB + 1, MIB);
    write_range(&subject, 2 * MIB, 4, 4);

    assert_int_equal(replica_draft_settle(fixture->contents, replica_draft_number(subject.draft), &settling),
                     0);
    for (uint32_t i = 0; i < 7; i++) {
        const bool has_crc = i != 0 && i != 2 /* changed */ && i != 6 /* not whole */;
        size_t n;

        assert_int_equal(replica_draft_read(subject.draft, bytes, MIB, i * MIB, &n), 0);
        assert_int_equal(replica_stream_crc(fixture->contents, &settling.blob.content, i),
                         has_crc ? read_first_word(bytes) : 0);
    }
    remove_draft(fixture, &subject.draft);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        FILES(a_commit_reads_only_the_tail_of_a_sequential_file),
        FILES(a_closed_draft_is_hashed_and_stays_frozen),
        FILES(a_change_discards_only_the_hashes_that_it_affects),
        FILES(a_file_that_is_truncated_and_rewritten_is_hashed_again),
        FILES(a_restart_discards_all_hashes),
        FILES(chunks_appended_to_a_committed_file_are_hashed_early),
        FILES(a_write_that_reaches_into_the_base_discards_hashes_too),
        FILES(a_draft_over_a_remote_content_uses_its_hashes),
        FILES(a_change_during_hashing_discards_the_result),
        FILES(a_late_hasher_does_not_replace_a_newer_one),
        cmocka_unit_test(random_changes_give_the_id_of_the_bytes),
        cmocka_unit_test_setup_teardown(concurrent_writers_and_hashers_give_the_id_of_the_bytes, setup_files,
                                        stop_hashers),
        FILES(hashes_stay_within_their_budget),
        FILES(a_removed_draft_releases_its_hashes),
        FILES(a_full_queue_drops_chunks),
        FILES(scattered_writes_leave_the_budget_to_other_drafts),
        FILES(chunks_that_are_written_out_of_order_keep_their_hashes),
        FILES(chunks_that_the_commit_hashes_keep_a_checksum_for_the_upload),
        FILES(a_chunk_keeps_its_crc_unless_it_is_changed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
