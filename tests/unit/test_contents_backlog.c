/* Drafts that are hashed while they are written. A commit must give the id that hashing from scratch gives, and must
 * read only the chunks whose hashes are missing. */
#include "draft_fixture.h"

#include "replica/contents_backlog.h"
#include "replica/contents_derived.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <sys/stat.h>

#define MEMORY_MAX      (16 * MIB)
#define DESCRIPTORS_MAX 1024
#define SEEDS           24
#define STEPS           60
#define CHUNKS_MAX      5 /* Random changes begin in these chunks. */

static const struct replica_draft_base NOTHING = {.kind = REPLICA_DRAFT_EMPTY};

struct subject {
    struct fixture *fixture;
    struct replica_draft *draft;
    struct support_random random;
    uint64_t position; /* of the sequential writer */
};

/* The linker routes the store's reads and syncs through these functions. */

static _Atomic uint64_t bytes_read;
static void (*after_next_read)(struct subject *subject);
static struct subject *interrupted;
static bool syncs_fail, next_writeback_fails, waits_are_unsupported;
static ino_t failed_inode; /* has a writeback error that no call has returned yet; 0: none */

int __real_replica_file_read_all(int fd, void *data, size_t n, uint64_t offset);
int __wrap_replica_file_read_all(int fd, void *data, size_t n, uint64_t offset);
int __real_fsync(int fd);
int __wrap_fsync(int fd);
int __real_sync_file_range(int fd, off_t offset, off_t n, unsigned flags);
int __wrap_sync_file_range(int fd, off_t offset, off_t n, unsigned flags);

static ino_t inode_of(int fd)
{
    struct stat status;
    return fstat(fd, &status) == 0 ? status.st_ino : 0;
}

/* Like Linux, this returns a writeback error only once. */
static bool take_error(int fd)
{
    if (failed_inode == 0 || inode_of(fd) != failed_inode)
        return false;
    failed_inode = 0;
    return true;
}

/* Like Linux under memory pressure, this forgets the error of an inode that has no descriptor. */
static void evict_inodes(void)
{
    bool is_open = false;
    for (int fd = 0; fd < DESCRIPTORS_MAX; fd++)
        is_open |= inode_of(fd) == failed_inode;
    if (!is_open)
        failed_inode = 0;
}

int __wrap_sync_file_range(int fd, off_t offset, off_t n, unsigned flags)
{
    const bool waits = flags != SYNC_FILE_RANGE_WRITE;
    if (!waits && next_writeback_fails) {
        next_writeback_fails = false;
        failed_inode = inode_of(fd);
    }
    if (!waits || !(waits_are_unsupported || take_error(fd)))
        return __real_sync_file_range(fd, offset, n, flags);
    errno = waits_are_unsupported ? ENOSYS : EIO;
    return -1;
}

int __wrap_replica_file_read_all(int fd, void *data, size_t n, uint64_t offset)
{
    const int rv = __real_replica_file_read_all(fd, data, n, offset);
    void (*hook)(struct subject *) = after_next_read;
    atomic_fetch_add(&bytes_read, n);
    if (hook != NULL) {
        after_next_read = NULL;
        hook(interrupted);
    }
    return rv;
}

int __wrap_fsync(int fd)
{
    if (!syncs_fail && !take_error(fd))
        return __real_fsync(fd);
    errno = EIO;
    return -1;
}

/* Helpers */

static struct subject start(struct fixture *fixture, size_t memory_max)
{
    assert_int_equal(replica_backlog_start(fixture->contents, memory_max), 0);
    return (struct subject){.fixture = fixture, .draft = begin(fixture, &NOTHING), .random = {.state = 1}};
}

static bool hash_next(const struct subject *subject)
{
    uint8_t *buffer = malloc(MIB);
    const bool found = replica_backlog_hash_next(subject->fixture->contents, false, buffer);
    free(buffer);
    return found;
}

/* Runs `hook` after the next chunk has been read and before its hash is stored. */
static void hash_next_with(struct subject *subject, void (*hook)(struct subject *subject))
{
    interrupted = subject;
    after_next_read = hook;
    hash_next(subject);
    after_next_read = NULL;
}

static unsigned hash_all(const struct subject *subject)
{
    unsigned n = 0;
    while (hash_next(subject))
        n++;
    return n;
}

static unsigned write_back_all(const struct subject *subject)
{
    unsigned n = 0;
    while (replica_backlog_write_next(subject->fixture->contents, false))
        n++;
    return n;
}

/* Each call writes different bytes. */
static int try_write(struct subject *subject, uint64_t offset, size_t n)
{
    const uint8_t *bytes = subject->fixture->bytes + support_random_below(&subject->random, 4 * MIB - n);
    return replica_draft_write(subject->draft, bytes, n, offset);
}

static void write_range(struct subject *subject, uint64_t offset, uint64_t n, size_t block)
{
    for (uint64_t done = 0; done < n; done += block)
        assert_int_equal(try_write(subject, offset + done, n - done < block ? (size_t)(n - done) : block), 0);
}

/* The write stores the bytes before `limit`, and then fails. */
static void write_short(struct subject *subject, uint64_t offset, size_t n, uint64_t limit)
{
    struct rlimit before, during;
    int rv;
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    during = (struct rlimit){.rlim_cur = limit, .rlim_max = before.rlim_max};
    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &during), 0);
    rv = try_write(subject, offset, n);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    assert_int_not_equal(rv, 0);
}

static void close_and_open(struct subject *subject)
{
    const uint64_t number = replica_draft_number(subject->draft);
    replica_draft_close(&subject->draft);
    subject->draft = open_again(subject->fixture, number);
    replica_draft_freeze(subject->draft);
    assert_true(replica_draft_resume(subject->draft));
}

static void restart(struct subject *subject)
{
    const uint64_t number = replica_draft_number(subject->draft);
    replica_draft_close(&subject->draft);
    reopen(subject->fixture);
    assert_int_equal(replica_backlog_start(subject->fixture->contents, MEMORY_MAX), 0);
    subject->draft = open_again(subject->fixture, number);
    assert_true(replica_draft_resume(subject->draft));
}

static void remove_draft(struct fixture *fixture, struct replica_draft **draft)
{
    const uint64_t number = replica_draft_number(*draft);
    replica_draft_close(draft);
    assert_int_equal(replica_draft_files_remove(fixture->contents, number), 0);
}

struct commit {
    struct replica_content_id id;
    uint64_t chunks_hashed, bytes_read;
};

/* Commits and removes the draft. The id and the checksum must be those of the draft's bytes. */
static struct commit commit(struct subject *subject)
{
    struct replica_contents *contents = subject->fixture->contents;
    const uint64_t hashed_before = replica_contents_files_hashed(contents);
    struct replica_content_id expected;
    struct commit result;
    uint64_t size;
    int64_t mtime_ns;
    uint8_t *bytes;
    size_t n;
    atomic_store(&bytes_read, 0);
    assert_int_equal(replica_contents_files_ingest_draft(contents, replica_draft_number(subject->draft), NULL,
                                                         NULL, &result.id),
                     0);
    result.bytes_read = atomic_load(&bytes_read);
    result.chunks_hashed = replica_contents_files_hashed(contents) - hashed_before;
    replica_draft_look(subject->draft, &size, &mtime_ns);
    bytes = malloc(size + 1);
    assert_int_equal(replica_draft_read(subject->draft, bytes, size, 0, &n), 0);
    replica_merkle_content(bytes, n, &expected);
    assert_true(replica_content_id_equal(&result.id, &expected));
    assert_int_equal(replica_contents_sync(contents), 0);
    if (n > REPLICA_CONTENTS_PACKED_MAX && !replica_is_zero(bytes, n)) {
        assert_int_equal(replica_contents_gather(contents, &result.id, NULL, NULL), 0);
        expect_checksum(subject->fixture, &result.id, bytes);
        expect_bytes(contents, &result.id, bytes);
    }
    free(bytes);
    remove_draft(subject->fixture, &subject->draft);
    return result;
}

static void begin_over(struct subject *subject, const struct replica_content_id *content)
{
    const struct replica_draft_base base = {
        .kind = REPLICA_DRAFT_CONTENT, .content = *content, .keep = content->length};
    subject->draft = begin(subject->fixture, content->length > 0 ? &base : &NOTHING);
}

/* Begins another draft with four hashed chunks. */
static void begin_hashed(struct subject *subject)
{
    if (subject->draft == NULL)
        subject->draft = begin(subject->fixture, &NOTHING);
    write_range(subject, 0, 4 * MIB, MIB);
    assert_int_equal(hash_all(subject), 4);
}

/* Tests */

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

/* A commit freezes the draft and then fails, so the writer continues in a new draft over it. */
static void continue_above(struct subject *subject)
{
    struct replica_draft *below = subject->draft;
    struct replica_draft_base base = {.kind = REPLICA_DRAFT_DRAFT, .draft = below};
    replica_draft_freeze(below);
    replica_draft_look(below, &base.keep, &base.mtime_ns);
    subject->draft = begin(subject->fixture, &base);
    replica_draft_close(&below);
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
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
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
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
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

/* Writeback errors */

static int try_commit(struct fixture *fixture, uint64_t number)
{
    struct replica_content_id id;
    return replica_contents_files_ingest_draft(fixture->contents, number, NULL, NULL, &id);
}

/* Writes, hashes and closes a new draft of one chunk, and returns its number. */
static uint64_t write_and_close(struct subject *subject)
{
    uint64_t number;
    if (subject->draft == NULL)
        subject->draft = begin(subject->fixture, &NOTHING);
    number = replica_draft_number(subject->draft);
    write_range(subject, 0, MIB, MIB);
    replica_draft_close(&subject->draft);
    hash_all(subject);
    return number;
}

static uint64_t lose_a_write(struct subject *subject)
{
    const uint64_t number = write_and_close(subject);
    next_writeback_fails = true;
    write_back_all(subject);
    assert_false(next_writeback_fails);
    evict_inodes();
    return number;
}

static void a_writeback_error_of_a_closed_draft_fails_every_commit(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    for (int i = 0; i < 2; i++) {
        const uint64_t number = lose_a_write(&subject);
        waits_are_unsupported = i == 1;
        assert_int_equal(try_commit(*state, number), REPLICA_E_IO);
        waits_are_unsupported = false;
        assert_int_equal(try_commit(*state, number), REPLICA_E_IO);
    }
}

static void a_failed_sync_fails_commits_until_the_draft_is_emptied(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    const uint64_t number = replica_draft_number(subject.draft);
    begin_hashed(&subject);
    syncs_fail = true;
    assert_int_equal(replica_draft_sync(subject.draft), REPLICA_E_IO);
    syncs_fail = false;
    close_and_open(&subject);
    assert_int_equal(replica_draft_sync(subject.draft), REPLICA_E_IO);
    assert_int_equal(try_commit(*state, number), REPLICA_E_IO);
    assert_true(replica_draft_resume(subject.draft));
    assert_int_equal(replica_draft_truncate(subject.draft, 1000), 0);
    assert_int_equal(try_commit(*state, number), REPLICA_E_IO);
    assert_true(replica_draft_resume(subject.draft));
    assert_int_equal(replica_draft_truncate(subject.draft, 0), 0);
    write_range(&subject, 0, 2 * MIB, MIB);
    commit(&subject);
}

static void a_draft_over_a_failed_draft_is_not_committed(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    begin_hashed(&subject);
    next_writeback_fails = true;
    write_back_all(&subject);
    continue_above(&subject);
    assert_int_equal(try_commit(*state, replica_draft_number(subject.draft)), REPLICA_E_IO);
    replica_draft_close(&subject.draft);
}

/* The removal of the lower draft makes the upper one copy its chunks and sync them. No caller sees that error. */
static void a_failed_sync_during_the_removal_of_a_base_fails_the_commit(void **state)
{
    struct subject subject = start(*state, MEMORY_MAX);
    const uint64_t below = replica_draft_number(subject.draft);
    begin_hashed(&subject);
    continue_above(&subject);
    assert_int_equal(replica_draft_sync(subject.draft), 0);
    syncs_fail = true;
    assert_int_equal(replica_draft_files_remove(subject.fixture->contents, below), 0);
    syncs_fail = false;
    assert_int_equal(try_commit(*state, replica_draft_number(subject.draft)), REPLICA_E_IO);
    replica_draft_close(&subject.draft);
}

static unsigned count_descriptors(void)
{
    unsigned n = 0;
    for (int fd = 0; fd < DESCRIPTORS_MAX; fd++)
        n += fcntl(fd, F_GETFD) >= 0;
    return n;
}

static void closed_drafts_keep_a_bounded_number_of_descriptors(void **state)
{
    const unsigned before = count_descriptors();
    struct subject subject = start(*state, MEMORY_MAX);
    uint64_t number = 0;
    for (unsigned i = 0; i <= REPLICA_BACKLOG_DRAFTS_MAX; i++)
        number = write_and_close(&subject);
    assert_int_equal(count_descriptors() - before, REPLICA_BACKLOG_DRAFTS_MAX);
    write_back_all(&subject);
    assert_int_equal(count_descriptors(), before);
    subject.draft = open_again(*state, number - 1);
    assert_int_equal(commit(&subject).chunks_hashed, 0);
    subject.draft = open_again(*state, number); /* This draft was over the limit. */
    assert_int_equal(commit(&subject).chunks_hashed, 1);

    for (unsigned i = 0; i < REPLICA_BACKLOG_DRAFTS_MAX / 2; i++)
        write_and_close(&subject);
    write_back_all(&subject);
    assert_int_equal(count_descriptors() - before, REPLICA_BACKLOG_DRAFTS_MAX / 2);
    number = lose_a_write(&subject); /* The backlog's sync takes the error. */
    assert_int_equal(failed_inode, 0);
    assert_int_equal(try_commit(*state, number), REPLICA_E_IO);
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
        FILES(a_writeback_error_of_a_closed_draft_fails_every_commit),
        FILES(a_failed_sync_fails_commits_until_the_draft_is_emptied),
        FILES(a_draft_over_a_failed_draft_is_not_committed),
        FILES(a_failed_sync_during_the_removal_of_a_base_fails_the_commit),
        FILES(closed_drafts_keep_a_bounded_number_of_descriptors),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
