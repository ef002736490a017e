/* Contents for a test, in memory or in files. The log kv is the memory one, so that its unsynced end can be
 * lost. */
#ifndef TESTS_UNIT_CONTENTS_FIXTURE_H
#define TESTS_UNIT_CONTENTS_FIXTURE_H

#include "contents_paths.h"
#include "data/store/files.h"
#include "memory_contents.h"
#include "replica/contents.h"
#include "replica/contents_files.h"
#include "replica/contents_files_hash.h"
#include "replica/kv_leveldb.h"
#include "replica/kv_memory.h"
#include "replica/merkle.h"
#include "replica_support.h"
#include "scratch_support.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define KIB ((size_t)1024)
#define MIB (1024 * KIB)

static const size_t SIZES[] = {1, 64 * KIB, 64 * KIB + 1, MIB - 1, MIB, MIB + 1, 3 * MIB};
#define SIZES_N (sizeof SIZES / sizeof SIZES[0])

struct fixture {
    bool on_files;
    struct replica_contents *contents, *source; /* source: where pieces are read from */
    struct replica_kv *log;
    char path[64];
    uint64_t capacity, kept_free;
    bool is_cache;
    uint8_t *bytes; /* 4 MiB of noise */
};

static inline void open_files(struct fixture *fixture)
{
    const struct replica_contents_options options = {.log = fixture->log,
                                                     .capacity = fixture->capacity,
                                                     .kept_free = fixture->kept_free,
                                                     .is_cache = fixture->is_cache};
    assert_int_equal(replica_contents_files_open(fixture->path, &options, &fixture->contents), 0);
}

static inline void reopen(struct fixture *fixture)
{
    if (fixture->contents != NULL)
        replica_contents_check_invariants(fixture->contents);
    replica_contents_destroy(&fixture->contents);
    open_files(fixture);
}

/* However the chunks came, and however often. */
static inline void expect_checksum(const struct fixture *fixture, const struct replica_content_id *id,
                                   const uint8_t *bytes)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < replica_merkle_chunks(id->length); i++)
        sum += replica_chunk_checksum(i, bytes + i * MIB, replica_merkle_chunk_size(id->length, i));
    assert_true(sum != 0 && replica_contents_checksum(fixture->contents, id) == sum);
}

static inline int setup(void **state, bool on_files)
{
    struct fixture *fixture = calloc(1, sizeof *fixture);
    struct support_random random = {.state = 42};
    assert_non_null(fixture);
    fixture->on_files = on_files;
    fixture->bytes = malloc(4 * MIB);
    assert_non_null(fixture->bytes);
    support_random_fill(&random, fixture->bytes, 4 * MIB);
    scratch_make(fixture->path);
    assert_int_equal(replica_kv_memory_new(&fixture->log), 0);
    assert_int_equal(memory_contents_new(&fixture->source), 0);
    if (on_files)
        open_files(fixture);
    else
        assert_int_equal(memory_contents_new(&fixture->contents), 0);
    *state = fixture;
    return 0;
}

static inline int setup_memory(void **state)
{
    return setup(state, false);
}

static inline int setup_files(void **state)
{
    return setup(state, true);
}

/* LevelDB may be read and written by any thread; the memory kv may not. */
static inline int setup_files_on_leveldb(void **state)
{
    struct replica_kv_leveldb_options options = {
        .write_buffer_size = 1 << 20, .cache_size = 1 << 20, .open_files_max = 64};
    struct fixture *fixture;
    char path[128];
    setup(state, true);
    fixture = *state;
    replica_contents_destroy(&fixture->contents);
    replica_kv_destroy(&fixture->log);
    snprintf(path, sizeof path, "%s/log", fixture->path);
    options.path = path;
    assert_int_equal(replica_kv_leveldb_open(&options, &fixture->log, NULL), 0);
    open_files(fixture);
    return 0;
}

static inline int teardown(void **state)
{
    struct fixture *fixture = *state;
    if (fixture->contents != NULL)
        replica_contents_check_invariants(fixture->contents);
    replica_contents_destroy(&fixture->contents);
    replica_contents_destroy(&fixture->source);
    assert_null(fixture->contents);
    replica_kv_destroy(&fixture->log);
    scratch_remove(fixture->path);
    free(fixture->bytes);
    free(fixture);
    return 0;
}

static inline struct replica_content_id ingest(struct replica_contents *contents, const void *data, size_t n)
{
    struct replica_content_id id, expected;
    assert_int_equal(replica_contents_ingest(contents, data, n, &id), 0);
    replica_merkle_content(data, n, &expected);
    assert_true(replica_content_id_equal(&id, &expected));
    return id;
}

static inline struct replica_piece piece(enum replica_piece_kind kind, uint32_t index)
{
    return (struct replica_piece){kind, index};
}

static inline int transfer(struct replica_contents *from, struct replica_contents *to,
                           const struct replica_content_id *id, struct replica_piece what)
{
    struct replica_buffer data;
    int rv;
    replica_buffer_init(&data);
    assert_int_equal(replica_contents_read_piece(from, id, what, &data), 0);
    rv = replica_contents_write(to, id, what, data.data, data.size);
    replica_buffer_close(&data);
    return rv;
}

/* All pieces of a content, chunks in a shuffled order. */
static inline void transfer_all(struct replica_contents *from, struct replica_contents *to,
                                const struct replica_content_id *id)
{
    uint32_t chunks = replica_merkle_chunks(id->length), pages = replica_merkle_pages(id->length);
    if (pages > 1)
        assert_int_equal(transfer(from, to, id, piece(REPLICA_PIECE_ROOT, 0)), 0);
    for (uint32_t i = pages; i > 0 && chunks > 1; i--)
        assert_int_equal(transfer(from, to, id, piece(REPLICA_PIECE_PAGE, i - 1)), 0);
    for (uint32_t i = 0; i < chunks; i++) {
        uint32_t chunk = (uint32_t)(((uint64_t)i * 7919 + 3) % chunks);
        if (chunks % 7919 == 0)
            chunk = i;
        if (!replica_contents_has(to, id, piece(REPLICA_PIECE_CHUNK, chunk)))
            assert_int_equal(transfer(from, to, id, piece(REPLICA_PIECE_CHUNK, chunk)), 0);
    }
}

static inline void expect_bytes(struct replica_contents *contents, const struct replica_content_id *id,
                                const uint8_t *data)
{
    static const uint64_t starts[] = {0, 1, 65535, 65536, 1048575, 1048576, 2097151};
    size_t size = (size_t)id->length, n;
    uint8_t *got = malloc(size + 10);
    assert_non_null(got);
    assert_int_equal(replica_contents_read(contents, id, 0, got, size + 10, &n), 0);
    assert_int_equal(n, size); /* up to the end and no further */
    assert_memory_equal(got, data, size);
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++) {
        size_t want = starts[i] >= size ? 0 : size - starts[i] < 100 ? size - (size_t)starts[i] : 100;
        assert_int_equal(replica_contents_read(contents, id, starts[i], got, 100, &n), 0);
        assert_int_equal(n, want);
        assert_memory_equal(got, data + starts[i], n);
    }
    assert_int_equal(replica_contents_read(contents, id, size, got, 0, &n), 0);
    assert_int_equal(n, 0);
    free(got);
}

static inline size_t count_files(const struct fixture *fixture, const char *directory)
{
    return usage_of(fixture->path, directory).files;
}

/* What counts against the capacity. */
static inline uint64_t bytes_of(struct replica_contents *contents)
{
    struct replica_contents_totals totals;
    replica_contents_totals(contents, &totals);
    return totals.bytes;
}

/* Flips a bit in the data file of a content that is not packed. */
static inline void damage_at(const struct fixture *fixture, const struct replica_content_id *id, uint64_t at,
                             bool is_silent)
{
    char path[DATA_PATH_SIZE];
    data_path(fixture->contents, fixture->path, id, (uint32_t)(at / MIB), path);
    flip_bit(path, (off_t)at, is_silent);
}

static inline int make_source(const char *directory, const void *data, size_t n)
{
    char path[128];
    int fd;
    snprintf(path, sizeof path, "%s/source", directory);
    fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    assert_true(fd >= 0 && write(fd, data, n) == (ssize_t)n);
    return fd;
}

#define FILES(name) cmocka_unit_test_setup_teardown(name, setup_files, teardown)

#endif
