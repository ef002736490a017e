/* The versions of a growing file share their bytes (replica/contents_fold.h, replica/append.h). */
/* Labels: threaded */
#include "replica_support.h"

#include "replica/append.h"
#include "replica/contents_fold.h"
#include "replica/contents_store.h"
#include "replica/contents_wipe.h"
#include "replica/disk_memory.h"
#include "replica/error.h"
#include "replica/kv_memory.h"
#include "replica/merkle.h"

#include <stdio.h>

#define CHUNK    ((size_t)REPLICA_CHUNK_SIZE)
#define STEP     ((size_t)3000)
#define VERSIONS 6

/* In a pack, in a file of its own, and behind a full chunk. */
static const size_t STARTS[] = {STEP, 100000, CHUNK + STEP};
static uint8_t text[2 * CHUNK], scratch[sizeof text];

struct log {
    struct replica_disk *disk;
    struct replica_kv *kv;
    struct replica_contents *contents;
    struct replica_content_id ids[VERSIONS];
};

static int fill_text(void **state)
{
    (void)state;
    for (uint64_t i = 0, x = 1; i < sizeof text; i++, x = x * 6364136223846793005u + 1)
        text[i] = (uint8_t)(x >> 56 | 1);
    return 0;
}

static void open_store(struct log *log)
{
    assert_int_equal(
        replica_contents_open(log->disk, &(struct replica_contents_options){.log = log->kv}, &log->contents),
        0);
}

static struct replica_content_id add(struct log *log, const uint8_t *bytes, size_t n)
{
    struct replica_content_id id;
    assert_int_equal(replica_contents_ingest(log->contents, bytes, n, &id), 0);
    assert_int_equal(replica_contents_sync(log->contents), 0);
    assert_int_equal(replica_kv_sync(log->kv), 0);
    return id;
}

static struct log begin(size_t start, size_t n)
{
    struct log log = {.disk = NULL};
    assert_int_equal(replica_disk_memory_new(&log.disk), 0);
    assert_int_equal(replica_kv_memory_new(&log.kv), 0);
    open_store(&log);
    for (size_t i = 0; i < n; i++)
        log.ids[i] = add(&log, text, start + i * STEP);
    return log;
}

static int fold_first(struct log *log, size_t n)
{
    int rv = 0;
    for (size_t i = 1; rv == 0 && i < n; i++)
        rv = replica_contents_fold(log->contents, &log->ids[i], &log->ids[i - 1], 1);
    return rv != 0 ? rv : replica_contents_reclaim(log->contents);
}

static uint64_t stored_bytes(const struct log *log)
{
    struct replica_contents_totals totals;
    replica_contents_check_invariants(log->contents);
    replica_contents_totals(log->contents, &totals);
    return totals.bytes;
}

static void read_and_remove(struct log *log, struct replica_content_id *id, const uint8_t *bytes)
{
    size_t n;
    assert_int_equal(replica_contents_read(log->contents, id, 0, scratch, sizeof scratch, &n), 0);
    assert_int_equal(memcmp(scratch, bytes, id->length), 0);
    assert_int_equal(replica_contents_remove(log->contents, id), 0);
    assert_int_equal(replica_contents_reclaim(log->contents), 0);
    replica_contents_check_invariants(log->contents);
    id->length = 0;
}

/* Each version outlives longer and shorter ones, and nothing is left in the end. */
static void end(struct log *log)
{
    static const size_t ORDER[VERSIONS] = {5, 0, 1, 4, 2, 3};
    for (size_t i = 0; i < VERSIONS; i++)
        if (log->ids[ORDER[i]].length > 0)
            read_and_remove(log, &log->ids[ORDER[i]], text);
    assert_int_equal(stored_bytes(log), 0);
    replica_contents_destroy(&log->contents);
    replica_kv_destroy(&log->kv);
    log->disk->ops->destroy(log->disk);
}

static void folded_versions_take_one_last_chunk(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof STARTS / sizeof *STARTS; i++) {
        struct log log = begin(STARTS[i], VERSIONS);
        assert_int_equal(fold_first(&log, VERSIONS), 0);
        assert_int_equal(fold_first(&log, VERSIONS), 0); /* A crash can repeat it. */
        assert_int_equal(stored_bytes(&log), STARTS[i] + log.ids[VERSIONS - 1].length % CHUNK);
        assert_int_equal(replica_contents_gather(log.contents, &log.ids[3], NULL, NULL), 0);
        end(&log);
    }
}

static void log_crosses_the_end_of_a_chunk(void **state)
{
    struct log log = begin(CHUNK - 2 * STEP, VERSIONS);
    (void)state;
    assert_int_equal(fold_first(&log, VERSIONS), 0);
    assert_int_equal(stored_bytes(&log), 3 * CHUNK);
    end(&log);
}

static void unrelated_versions_keep_their_bytes(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof STARTS / sizeof *STARTS; i++) {
        struct log log = begin(STARTS[i], 2);
        struct replica_content_id other = add(&log, text + 1, STARTS[i] + 2 * STEP);
        size_t reads = 0;
        assert_true(replica_append_extends(log.contents, &log.ids[1], &log.ids[0], &reads));
        assert_false(replica_append_extends(log.contents, &log.ids[0], &log.ids[1], &reads));
        assert_false(replica_append_extends(log.contents, &other, &log.ids[1], &reads));
        assert_int_equal(fold_first(&log, 2), 0);
        assert_int_equal(replica_contents_fold(log.contents, &other, &log.ids[1], 1), 0);
        read_and_remove(&log, &other, text + 1);
        end(&log);
    }
}

static void prefix_is_recognized_without_being_stored(void **state)
{
    static const size_t LENGTHS[] = {1, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK - 1};
    struct log log = begin(sizeof text, 1);
    (void)state;

    for (size_t i = 0; i < sizeof LENGTHS / sizeof *LENGTHS; i++) {
        struct replica_content_id prefix, shifted;
        size_t reads = 0;
        replica_merkle_content(text, LENGTHS[i], &prefix);
        replica_merkle_content(text + 1, LENGTHS[i], &shifted);

        assert_true(replica_append_extends(log.contents, &log.ids[0], &prefix, &reads));
        assert_false(replica_append_extends(log.contents, &log.ids[0], &shifted, &reads));
    }
    end(&log);
}

/* Full chunks need only their ids, so these contents have no bytes. */
static void prefix_is_recognized_across_pages(void **state)
{
    enum { PAGE = REPLICA_PAGE_CHUNKS, CHUNKS = PAGE + 3 };
    static struct replica_hash chunks[CHUNKS];
    struct replica_content_id whole = {.length = CHUNKS * CHUNK};
    struct replica_hash pages[2], root;
    struct log log = begin(0, 0);
    (void)state;

    memcpy(chunks, text, sizeof chunks);
    replica_merkle_fold(chunks, PAGE, &pages[0]);
    replica_merkle_fold(chunks + PAGE, CHUNKS - PAGE, &pages[1]);
    replica_merkle_fold(pages, 2, &root);
    memcpy(whole.root, root.bytes, sizeof whole.root);

    const struct replica_piece ROOT = {REPLICA_PIECE_ROOT, 0}, FIRST = {REPLICA_PIECE_PAGE, 0},
                               SECOND = {REPLICA_PIECE_PAGE, 1};
    assert_int_equal(replica_contents_begin(log.contents, &whole), 0);
    assert_int_equal(replica_contents_write(log.contents, &whole, ROOT, pages, sizeof pages), 0);
    assert_int_equal(replica_contents_write(log.contents, &whole, FIRST, chunks, PAGE * sizeof root), 0);
    assert_int_equal(
        replica_contents_write(log.contents, &whole, SECOND, chunks + PAGE, (CHUNKS - PAGE) * sizeof root),
        0);

    for (size_t n = PAGE - 1; n < CHUNKS; n++) {
        struct replica_content_id prefix = {.length = n * CHUNK};
        size_t reads = 0;
        replica_merkle_fold(chunks, n, &root);
        memcpy(prefix.root, root.bytes, sizeof prefix.root);
        assert_true(replica_append_extends(log.contents, &whole, &prefix, &reads));

        prefix.root[0] ^= 1;
        assert_false(replica_append_extends(log.contents, &whole, &prefix, &reads));
    }

    replica_contents_end(log.contents, &whole);
    assert_int_equal(replica_contents_remove(log.contents, &whole), 0);
    assert_int_equal(replica_contents_reclaim(log.contents), 0);
    end(&log);
}

static void exposed_file_stays_intact_and_held_content_waits(void **state)
{
    struct log log = begin(CHUNK + STEP, 3);
    struct replica_contents_hold *hold;
    int handle;
    (void)state;
    assert_int_equal(replica_contents_open_file(log.contents, &log.ids[1], true, &handle), 0);
    assert_int_equal(replica_contents_hold(log.contents, &log.ids[2], REPLICA_RANGE_ALL, &hold), 0);
    assert_int_equal(fold_first(&log, 3), REPLICA_E_BUSY);
    replica_contents_unhold(&hold);
    assert_int_equal(fold_first(&log, 3), 0);
    assert_int_equal(log.disk->ops->read(log.disk, handle, scratch, log.ids[1].length, 0), 0);
    assert_int_equal(memcmp(scratch, text, log.ids[1].length), 0);
    log.disk->ops->close(log.disk, handle);
    end(&log);
}

static bool disk_has_byte(const struct log *log, uint64_t offset)
{
    uint8_t byte = 0;
    for (int file = 1, handle; byte == 0 && file <= 2 * VERSIONS; file++) {
        char path[32];
        snprintf(path, sizeof path, "data/0/%d", file);
        if (log->disk->ops->open(log->disk, path, REPLICA_DISK_READ, &handle) != 0)
            continue;
        (void)log->disk->ops->read(log->disk, handle, &byte, 1, offset);
        log->disk->ops->close(log->disk, handle);
    }
    return byte != 0;
}

static void wipe_destroys_what_only_the_longest_version_had(void **state)
{
    struct log log = begin(STARTS[1], 4);
    (void)state;
    assert_int_equal(fold_first(&log, 4), 0);
    read_and_remove(&log, &log.ids[3], text);
    assert_true(disk_has_byte(&log, log.ids[2].length));
    assert_int_equal(replica_contents_wipe(log.contents, NULL, NULL), 0);
    assert_false(disk_has_byte(&log, log.ids[2].length));
    log.ids[3] = add(&log, text, STARTS[1] + 4 * STEP);
    assert_int_equal(fold_first(&log, 4), 0);
    end(&log);
}

/* Returns whether the fault was reached. The log keeps all unsynced records or half of them, and the disk loses what was not synced. */
static bool fold_with_fault(size_t start, uint64_t operation, bool is_kill, bool keeps_records)
{
    struct log log = begin(start, 3);
    replica_disk_memory_fail(log.disk, operation, is_kill ? UINT64_MAX : 1,
                             is_kill ? REPLICA_E_NOMEM : REPLICA_E_NOSPACE);
    (void)fold_first(&log, 3);
    const bool has_failed = replica_disk_memory_stats(log.disk)->injected > 0;
    replica_contents_check_invariants(log.contents);
    replica_contents_destroy(&log.contents);
    replica_kv_memory_crash(log.kv, replica_kv_memory_pending(log.kv) / (keeps_records ? 1 : 2));
    replica_disk_memory_crash(log.disk, REPLICA_DISK_MEMORY_LOSE_SOME, operation);
    open_store(&log);
    assert_int_equal(fold_first(&log, 3), 0);
    end(&log);
    return has_failed;
}

static void versions_survive_a_fault_at_any_point(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof STARTS / sizeof *STARTS; i++)
        for (unsigned kind = 0; kind < (STARTS[i] > CHUNK ? 1 : 4); kind++)
            for (uint64_t operation = 0; fold_with_fault(STARTS[i], operation, kind < 2, kind % 2 == 0);)
                operation++;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(folded_versions_take_one_last_chunk),
        cmocka_unit_test(log_crosses_the_end_of_a_chunk),
        cmocka_unit_test(unrelated_versions_keep_their_bytes),
        cmocka_unit_test(prefix_is_recognized_without_being_stored),
        cmocka_unit_test(prefix_is_recognized_across_pages),
        cmocka_unit_test(exposed_file_stays_intact_and_held_content_waits),
        cmocka_unit_test(wipe_destroys_what_only_the_longest_version_had),
        cmocka_unit_test(versions_survive_a_fault_at_any_point),
    };
    return cmocka_run_group_tests(tests, fill_text, NULL);
}
