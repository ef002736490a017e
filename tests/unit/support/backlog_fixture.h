/* A draft that is hashed and written back while a test writes it. */
#ifndef TESTS_UNIT_BACKLOG_FIXTURE_H
#define TESTS_UNIT_BACKLOG_FIXTURE_H

#include "draft_fixture.h"

#include "replica/contents_backlog.h"

#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <sys/stat.h>

#define MEMORY_MAX (16 * MIB)

static const struct replica_draft_base NOTHING = {.kind = REPLICA_DRAFT_EMPTY};

struct subject {
    struct fixture *fixture;
    struct replica_draft *draft;
    struct support_random random;
    uint64_t position; /* of the sequential writer */
};

/* The linker routes the store's reads through __wrap_replica_file_read_all. */

static _Atomic uint64_t bytes_read;
static void (*after_next_read)(struct subject *subject);
static struct subject *interrupted;
int __real_replica_file_read_all(int fd, void *data, size_t n, uint64_t offset);
int __wrap_replica_file_read_all(int fd, void *data, size_t n, uint64_t offset);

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

static inline struct subject start(struct fixture *fixture, size_t memory_max)
{
    assert_int_equal(replica_backlog_start(fixture->contents, memory_max), 0);
    return (struct subject){.fixture = fixture, .draft = begin(fixture, &NOTHING), .random = {.state = 1}};
}

static inline bool hash_next(const struct subject *subject)
{
    uint8_t *buffer = malloc(MIB);
    const bool found = replica_backlog_hash_next(subject->fixture->contents, false, buffer);
    free(buffer);
    return found;
}

/* Runs `hook` after the next chunk has been read and before its hash is stored. */
static inline void hash_next_with(struct subject *subject, void (*hook)(struct subject *subject))
{
    interrupted = subject;
    after_next_read = hook;
    hash_next(subject);
    after_next_read = NULL;
}

static inline unsigned hash_all(const struct subject *subject)
{
    unsigned n = 0;
    while (hash_next(subject))
        n++;
    return n;
}

static inline unsigned write_back_all(const struct subject *subject)
{
    unsigned n = 0;
    while (replica_backlog_write_next(subject->fixture->contents, false))
        n++;
    return n;
}

/* Each call writes different bytes. */
static inline int try_write(struct subject *subject, uint64_t offset, size_t n)
{
    const uint8_t *bytes = subject->fixture->bytes + support_random_below(&subject->random, 4 * MIB - n);
    return replica_draft_write(subject->draft, bytes, n, offset);
}

static inline void write_range(struct subject *subject, uint64_t offset, uint64_t n, size_t block)
{
    for (uint64_t done = 0; done < n; done += block)
        assert_int_equal(try_write(subject, offset + done, n - done < block ? (size_t)(n - done) : block), 0);
}

/* The write stores the bytes before `limit`, and then fails. */
static inline void write_short(struct subject *subject, uint64_t offset, size_t n, uint64_t limit)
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

static inline void close_and_open(struct subject *subject)
{
    const uint64_t number = replica_draft_number(subject->draft);
    replica_draft_close(&subject->draft);
    subject->draft = open_again(subject->fixture, number);
    replica_draft_freeze(subject->draft);
    assert_true(replica_draft_resume(subject->draft));
}

static inline void restart(struct subject *subject)
{
    const uint64_t number = replica_draft_number(subject->draft);
    replica_draft_close(&subject->draft);
    reopen(subject->fixture);
    assert_int_equal(replica_backlog_start(subject->fixture->contents, MEMORY_MAX), 0);
    subject->draft = open_again(subject->fixture, number);
    assert_true(replica_draft_resume(subject->draft));
}

static inline void remove_draft(struct fixture *fixture, struct replica_draft **draft)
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
static inline struct commit commit(struct subject *subject)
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
    assert_int_equal(
        replica_draft_adopt(contents, replica_draft_number(subject->draft), NULL, NULL, &result.id), 0);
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

static inline void begin_over(struct subject *subject, const struct replica_content_id *content)
{
    const struct replica_draft_base base = {
        .kind = REPLICA_DRAFT_CONTENT, .content = *content, .keep = content->length};
    subject->draft = begin(subject->fixture, content->length > 0 ? &base : &NOTHING);
}

/* Begins another draft with four hashed chunks. */
static inline void begin_hashed(struct subject *subject)
{
    if (subject->draft == NULL)
        subject->draft = begin(subject->fixture, &NOTHING);
    write_range(subject, 0, 4 * MIB, MIB);
    assert_int_equal(hash_all(subject), 4);
}

/* A commit freezes the draft and then fails, so the writer continues in a new draft over it. */
static inline void continue_above(struct subject *subject)
{
    struct replica_draft *below = subject->draft;
    struct replica_draft_base base = {.kind = REPLICA_DRAFT_DRAFT, .draft = below};
    replica_draft_freeze(below);
    replica_draft_look(below, &base.keep, &base.mtime_ns);
    subject->draft = begin(subject->fixture, &base);
    replica_draft_close(&below);
}

#endif
