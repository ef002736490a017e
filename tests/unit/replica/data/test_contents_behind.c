/* The write-behind buffer of the store. The test does the work of the shell's threads, and owns the clock. */
/* Labels: threaded */
#include "contents_disk_fixture.h"
#include "memory_contents.h"

#include "replica/contents_behind.h"
#include "replica/contents_reader.h"
#include "replica/contents_unproven.h"
#include "replica/contents_wipe.h"

#define CHUNK  REPLICA_CHUNK_SIZE
#define CHUNKS 8
#define DIRECT 2 /* chunks in the smallest window */
#define SIZE   (CHUNKS * CHUNK - 5)

static uint8_t bytes[SIZE];
static struct replica_hash ids[CHUNKS];
static struct replica_content_id id;
static struct replica_contents *contents;
static _Atomic uint64_t clock_us, tick_us;

static uint64_t read_clock(void *context)
{
    (void)context;
    clock_us += tick_us;
    return clock_us;
}

static void start(uint32_t limit, uint32_t window)
{
    replica_contents_behind_start(contents, &(struct replica_behind_options){.limit = limit * CHUNK,
                                                                             .window = window * CHUNK,
                                                                             .now_us = read_clock});
}

static void begin_content(void)
{
    assert_int_equal(replica_contents_begin(contents, &id), 0);
    assert_int_equal(
        replica_contents_write(contents, &id, (struct replica_piece){REPLICA_PIECE_PAGE, 0}, ids, sizeof ids),
        0);
    contents->ops->buffer->set_mode(contents, &id, REPLICA_WRITE_BEHIND);
}

static int open_store(void **state)
{
    (void)state;
    for (size_t i = 0; id.length == 0 && i < SIZE; i++)
        bytes[i] = (uint8_t)(1 + (i * 2654435761u >> 13) % 255);
    for (uint32_t i = 0; id.length == 0 && i < CHUNKS; i++)
        replica_merkle_chunk(bytes + i * CHUNK, replica_merkle_chunk_size(SIZE, i), &ids[i]);
    contents_tree_root(ids, CHUNKS, SIZE, &id);
    tick_us = 0;
    assert_int_equal(memory_contents_new(&contents), 0);
    start(CHUNKS - DIRECT, 0);
    begin_content();
    return 0;
}

static int close_store(void **state)
{
    (void)state;
    replica_contents_check_invariants(contents);
    replica_contents_destroy(&contents);
    return 0;
}

static int write_chunk(uint32_t i)
{
    return replica_contents_write(contents, &id, (struct replica_piece){REPLICA_PIECE_CHUNK, i},
                                  bytes + i * CHUNK, replica_merkle_chunk_size(SIZE, i));
}

static void write_chunks(uint32_t first, uint32_t end)
{
    for (uint32_t i = first; i < end; i++)
        assert_int_equal(write_chunk(i), 0);
}

static int read_chunk(uint32_t i)
{
    uint8_t data[100];
    size_t n;
    const int rv = replica_contents_read(contents, &id, i * CHUNK + 77, data, sizeof data, &n);
    return rv == 0 && memcmp(data, bytes + i * CHUNK + 77, sizeof data) != 0 ? REPLICA_E_MISMATCH : rv;
}

static struct replica_written drain(void)
{
    struct replica_written written = {0};
    while (replica_contents_behind_is_due(contents, false))
        (void)replica_contents_behind_work(contents, &written);
    return written;
}

static uint64_t buffered_chunks(void)
{
    return replica_contents_buffer_status(contents).bytes / CHUNK;
}

static void buffered_chunks_are_readable_but_not_stored(void **state)
{
    const struct replica_disk_memory_stats *stats = replica_disk_memory_stats(memory_contents_disk(contents));
    struct replica_contents_totals totals;
    (void)state;
    write_chunks(0, DIRECT);
    const uint64_t operations = stats->operations;
    write_chunks(DIRECT, CHUNKS);
    assert_int_equal(read_chunk(CHUNKS - 1), 0);
    assert_int_equal(stats->operations, operations);
    replica_contents_end(contents, &id);
    assert_int_equal(replica_contents_flush(contents), 0);
    assert_int_equal(replica_contents_sync(contents), 0);
    assert_int_equal(replica_contents_state(contents, &id), REPLICA_CONTENTS_PARTIAL);
    assert_int_equal(replica_contents_part(contents, &id).present, DIRECT * CHUNK);
    replica_contents_totals(contents, &totals);
    assert_int_equal(totals.reserved, SIZE - DIRECT * CHUNK);
    assert_false(replica_contents_buffer_status(contents).is_bottleneck);
    clock_us += 500000;
    assert_true(replica_contents_buffer_status(contents).is_bottleneck);
    replica_contents_set_capacity(contents, CHUNK); /* The space is theirs already. */
    assert_true(drain().is_filled);
    assert_false(replica_contents_buffer_status(contents).is_bottleneck);
    assert_int_equal(replica_contents_verify(contents, &id, NULL, NULL), 0);
}

static void a_disk_that_keeps_up_gets_chunks_without_a_copy(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < CHUNKS; i++) {
        write_chunks(i, i + 1);
        assert_int_equal(buffered_chunks(), 0);
        drain();
    }
}

static void arrivals_avoid_a_file_system_that_has_stalled(void **state)
{
    (void)state;
    start(100, 100);
    tick_us = 200000;
    write_chunks(0, 1);
    tick_us = 0;
    write_chunks(1, 2);
    assert_int_equal(buffered_chunks(), 1);
    drain();
    clock_us += 10000000;
    write_chunks(2, CHUNKS);
    assert_int_equal(buffered_chunks(), 0);
}

static void a_store_in_memory_buffers_nothing_however_long_a_write_takes(void **state)
{
    (void)state;
    replica_contents_behind_start(contents, &(struct replica_behind_options){
                                                .limit = SIZE, .now_us = read_clock, .is_in_memory = true});
    tick_us = 200000;

    for (uint32_t i = 0; i < CHUNKS; i++) {
        write_chunks(i, i + 1);
        assert_int_equal(buffered_chunks(), 0);
    }
    assert_int_equal(replica_contents_state(contents, &id), REPLICA_CONTENTS_FILLED);
}

static void only_consumed_chunks_without_a_hold_are_dropped(void **state)
{
    struct replica_contents_hold *hold;
    struct replica_chunk_name dropped;
    (void)state;
    write_chunks(0, CHUNKS);
    replica_contents_buffer_consume(contents, &id, (struct replica_range){3, 3 /* half of the buffer */});
    assert_false(contents->ops->buffer->drop(contents, &dropped));
    replica_contents_buffer_consume(contents, &id, (struct replica_range){6, 1});
    assert_int_equal(replica_contents_hold(contents, &id, (struct replica_range){3, 1}, &hold), 0);
    assert_true(contents->ops->buffer->drop(contents, &dropped));
    assert_int_equal(dropped.index, 4);
    assert_int_equal(read_chunk(4), REPLICA_E_ABSENT);
    assert_int_equal(replica_contents_buffer_status(contents).consumed,
                     5 * CHUNK); /* 2 and 7 were overtaken. */
    replica_contents_unhold(&hold);
}

static void eviction_frees_the_space_of_buffered_chunks(void **state)
{
    struct replica_contents_hold *hold;
    struct replica_evicted evicted;
    (void)state;
    write_chunks(0, CHUNKS);
    replica_contents_end(contents, &id);
    assert_int_equal(replica_contents_hold(contents, &id, (struct replica_range){4, 1}, &hold), 0);
    assert_int_equal(replica_contents_evict(contents, &id, REPLICA_RANGE_ALL, false, &evicted), 0);
    assert_int_equal(evicted.bytes, SIZE - CHUNK);
    assert_int_equal(evicted.range.count, CHUNKS);
    assert_int_equal(read_chunk(4), 0);
    replica_contents_unhold(&hold);
    assert_int_equal(replica_contents_evict(contents, &id, REPLICA_RANGE_ALL, false, &evicted), 0);
    assert_int_equal(replica_contents_state(contents, &id), REPLICA_CONTENTS_ABSENT);
}

static void erased_and_damaged_contents_leave_the_buffer(void **state)
{
    (void)state;
    write_chunks(0, CHUNKS);
    assert_true(replica_disk_memory_flip_any(memory_contents_disk(contents), 1));
    assert_true(read_chunk(0) == REPLICA_E_CORRUPT || read_chunk(1) == REPLICA_E_CORRUPT);
    assert_int_equal(buffered_chunks(), 0);
    begin_content();
    write_chunks(0, 3);
    assert_int_equal(buffered_chunks(), 3);
    assert_int_equal(replica_contents_erase(contents, &id), 0);
    assert_int_equal(read_chunk(2), REPLICA_E_ABSENT);
    assert_int_equal(buffered_chunks(), 0);
}

/* Otherwise a confined writer could get them by their ids alone. */
static void buffered_chunks_need_a_proof_of_possession(void **state)
{
    struct replica_matches matches;
    (void)state;
    write_chunks(0, 4);
    replica_contents_end(contents, &id);
    assert_int_equal(replica_contents_unproven_match(contents, &id, 0, &matches), 0);
    assert_int_equal(matches.available.words[0], 0xf);
}

static void a_failed_writeback_fails_the_next_sync(void **state)
{
    (void)state;
    write_chunks(0, 1);
    replica_disk_memory_fail(memory_contents_disk(contents), 2 /* opens */, 1, REPLICA_E_IO);
    drain();
    assert_int_equal(replica_contents_sync(contents), REPLICA_E_IO);
}

static void after_a_failed_write_arrivals_get_the_error(void **state)
{
    (void)state;
    write_chunks(0, DIRECT + 1);
    memory_contents_fill(contents, true);
    assert_int_equal(drain().code, REPLICA_E_NOSPACE);
    assert_int_equal(read_chunk(DIRECT), REPLICA_E_ABSENT);
    assert_int_equal(write_chunk(DIRECT), REPLICA_E_NOSPACE);
    memory_contents_fill(contents, false);
    write_chunks(DIRECT, CHUNKS);
    assert_true(drain().is_filled);
}

/* Threads, on real files */

static atomic_int unexpected;

static void *run_writer(void *context)
{
    struct replica_written written;
    while (replica_contents_behind_is_due(contents, true))
        (void)replica_contents_behind_work(contents, &written);
    return context;
}

static void *run_receiver(void *context)
{
    struct replica_chunk_name dropped;
    struct replica_evicted evicted;
    for (uint32_t n = 0, i = 0; n < 5 * CHUNKS; n++, i = (i + *(uint32_t *)context) % (CHUNKS - 1)) {
        unexpected += write_chunk(i) != 0;
        const int rv = read_chunk(i);
        unexpected += rv != 0 && rv != REPLICA_E_ABSENT;
        replica_contents_buffer_consume(contents, &id, (struct replica_range){i, 1});
        (void)contents->ops->buffer->drop(contents, &dropped);
        if (n % 4 == 0)
            (void)replica_contents_evict(contents, &id, (struct replica_range){i, 3}, false, &evicted);
        unexpected += (n % CHUNKS == 0 && replica_contents_flush(contents) != 0) || buffered_chunks() > 2;
    }
    return NULL;
}

static void run_threads(void **state, void *(*receive)(void *))
{
    uint32_t strides[] = {1, 2, 3};
    pthread_t writers[3], receivers[3];
    void *files;
    close_store(state);
    setup(&files);
    contents = ((struct fixture *)files)->contents;
    start(2, 0);
    begin_content();
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(pthread_create(&writers[i], NULL, run_writer, NULL), 0);
        assert_int_equal(pthread_create(&receivers[i], NULL, receive, &strides[i]), 0);
    }
    for (size_t i = 0; i < 3; i++)
        pthread_join(receivers[i], NULL);
    replica_contents_behind_stop(contents);
    for (size_t i = 0; i < 3; i++)
        pthread_join(writers[i], NULL);
    assert_int_equal(unexpected, 0);
    write_chunks(0, CHUNKS);
    assert_int_equal(replica_contents_verify(contents, &id, NULL, NULL), 0);
    teardown(&files);
}

static void threads_share_a_buffer_that_is_mostly_full(void **state)
{
    run_threads(state, run_receiver);
}

/* Contents of one chunk */

#define HALF (CHUNK / 2)

#define PACKED (2 * DIRECT) /* small contents in the smallest window */

static struct replica_content_id small_id(uint32_t i)
{
    struct replica_content_id small;
    replica_merkle_content(bytes + i, HALF, &small);
    return small;
}

static int write_small(uint32_t i, enum replica_write_mode mode)
{
    const struct replica_content_id small = small_id(i);
    int rv = replica_contents_begin(contents, &small);
    contents->ops->buffer->set_mode(contents, &small, mode);
    if (rv == 0)
        rv = replica_contents_write(contents, &small, (struct replica_piece){REPLICA_PIECE_CHUNK, 0},
                                    bytes + i, HALF);
    replica_contents_end(contents, &small);
    return rv;
}

static void buffer_small(uint32_t n)
{
    for (uint32_t i = 0; i < PACKED + n; i++)
        assert_int_equal(write_small(i, REPLICA_WRITE_BEHIND), 0);
}

static int read_small(uint32_t i)
{
    const struct replica_content_id small = small_id(i);
    uint8_t data[100];
    size_t n;
    const int rv = replica_contents_read(contents, &small, 77, data, sizeof data, &n);
    return rv == 0 && memcmp(data, bytes + i + 77, sizeof data) != 0 ? REPLICA_E_MISMATCH : rv;
}

static enum replica_contents_state small_state(uint32_t i)
{
    const struct replica_content_id small = small_id(i);
    return replica_contents_state(contents, &small);
}

static void small_contents_are_buffered_and_commits_pass_them(void **state)
{
    const struct replica_content_id needed = small_id(PACKED + 2);
    struct replica_written written;
    (void)state;
    buffer_small(4);
    assert_int_equal(buffered_chunks(), 2);
    assert_int_equal(write_small(PACKED + 1, REPLICA_WRITE_THROUGH), 0);
    assert_int_equal(buffered_chunks(), 1);
    assert_int_equal(replica_contents_sync(contents), 0);
    assert_int_equal(small_state(PACKED + 1), REPLICA_CONTENTS_COMPLETE);
    assert_int_equal(small_state(PACKED), REPLICA_CONTENTS_PARTIAL);
    assert_int_equal(read_small(PACKED), 0);
    replica_contents_set_capacity(contents, CHUNK); /* The space is theirs already. */
    contents->ops->buffer->set_mode(contents, &needed, REPLICA_WRITE_THROUGH);
    while (!replica_contents_behind_work(contents, &written))
        replica_contents_check_invariants(contents);
    assert_true(replica_content_id_equal(&written.chunk.content, &needed));
    drain();
    assert_int_equal(small_state(PACKED), REPLICA_CONTENTS_FILLED);
    assert_int_equal(read_small(PACKED), 0);
}

static void an_awaited_small_content_passes_the_chunks_of_a_large_one(void **state)
{
    const struct replica_content_id small = small_id(PACKED);
    struct replica_written written;
    (void)state;
    buffer_small(1);
    contents->ops->buffer->set_mode(contents, &id, REPLICA_WRITE_AWAITED);
    write_chunks(0, 4);
    contents->ops->buffer->set_mode(contents, &small, REPLICA_WRITE_AWAITED);
    while (!replica_contents_behind_work(contents, &written))
        replica_contents_check_invariants(contents);
    assert_int_equal(small_state(PACKED), REPLICA_CONTENTS_FILLED);
    assert_int_equal(buffered_chunks(), 4);
}

static void a_small_content_is_dropped_once_it_was_read_unless_it_is_awaited(void **state)
{
    const struct replica_content_id awaited = small_id(PACKED + 1), opened = small_id(PACKED + 2);
    struct replica_contents_reader *reader;
    struct replica_chunk_name dropped;
    uint8_t byte;
    size_t n;
    (void)state;
    buffer_small(9);
    assert_int_equal(replica_contents_reader_open(contents, &opened, &reader), 0);
    for (uint32_t i = 1; i < 9; i++)
        assert_int_equal(read_small(PACKED + i), 0);
    contents->ops->buffer->set_mode(contents, &awaited, REPLICA_WRITE_AWAITED);
    assert_false(contents->ops->buffer->drop(contents, &dropped));
    clock_us += 500000;
    assert_true(contents->ops->buffer->drop(contents, &dropped));
    assert_int_equal(small_state(PACKED + 2), REPLICA_CONTENTS_ABSENT);
    assert_int_equal(replica_contents_reader_read(reader, &byte, 1, 0, &n), REPLICA_E_ABSENT);
    assert_int_equal(write_small(PACKED + 2, REPLICA_WRITE_BEHIND), 0);
    assert_int_equal(replica_contents_reader_read(reader, &byte, 1, 0, &n), 0);
    assert_int_equal(byte, bytes[PACKED + 2]);
    replica_contents_reader_close(&reader);
}

static void nothing_remains_of_small_contents_that_are_never_written(void **state)
{
    const struct replica_content_id erased = small_id(PACKED), open = small_id(PACKED + 1);
    struct replica_evicted evicted;
    (void)state;
    buffer_small(3);
    assert_int_equal(replica_contents_erase(contents, &erased), 0);
    assert_int_equal(replica_contents_begin(contents, &open), 0);
    assert_int_equal(replica_contents_evict(contents, &open, REPLICA_RANGE_ALL, false, &evicted), 0);
    assert_int_equal(evicted.bytes, HALF);
    replica_contents_end(contents, &open);
    memory_contents_fill(contents, true);
    assert_int_equal(drain().code, REPLICA_E_NOSPACE);
    for (uint32_t i = 0; i < 3; i++)
        assert_int_equal(small_state(PACKED + i), REPLICA_CONTENTS_ABSENT);
}

/* Another thread may end or erase a content at any time. */
static void *receive_small(void *context)
{
    struct replica_chunk_name dropped;
    struct replica_evicted evicted;
    for (uint32_t n = 0; n < 5 * CHUNKS; n++) {
        const uint32_t i = n * *(uint32_t *)context;
        const struct replica_content_id small = small_id(i);
        int rv = write_small(i, REPLICA_WRITE_BEHIND);
        if (rv == 0)
            rv = read_small(i);
        unexpected += (rv != 0 && rv != REPLICA_E_ABSENT) || buffered_chunks() > 2;
        clock_us += 500000;
        (void)contents->ops->buffer->drop(contents, &dropped);
        if (n % 4 == 0)
            (void)replica_contents_evict(contents, &small, REPLICA_RANGE_ALL, false, &evicted);
        else if (n % 4 == 1)
            (void)replica_contents_erase(contents, &small);
    }
    return NULL;
}

static void threads_share_small_contents(void **state)
{
    run_threads(state, receive_small);
}

static void a_failed_writeback_of_a_pack_fails_the_next_sync(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 2; i++)
        assert_int_equal(write_small(i, REPLICA_WRITE_BEHIND), 0);
    assert_true(replica_contents_behind_is_due(contents, false));
    replica_disk_memory_fail(memory_contents_disk(contents), 2 /* opens */, 1, REPLICA_E_IO);
    drain();
    assert_int_equal(replica_contents_sync(contents), REPLICA_E_IO);
}

static const struct replica_disk_ops *plain_ops;

static int drain_and_sync(struct replica_disk *disk, int file)
{
    disk->ops = plain_ops;
    drain();
    return disk->ops->sync(disk, file);
}

static void a_pack_on_a_slow_disk_does_not_grow_during_its_sync(void **state)
{
    struct replica_disk *disk = memory_contents_disk(contents);
    struct replica_disk_ops ops = *disk->ops;
    (void)state;
    buffer_small(4);
    clock_us += 500000;
    ops.sync = drain_and_sync;
    plain_ops = disk->ops;
    disk->ops = &ops;
    assert_int_equal(replica_contents_sync(contents), 0);
    assert_ptr_equal(disk->ops, plain_ops);
    assert_int_equal(replica_contents_buffer_status(contents).written, 0);
    drain();
    assert_int_equal(replica_contents_buffer_status(contents).written, 4 * HALF);
}

/* The fetch asks for the rest of the content while the disk is busy with a buffered chunk. */
static int reserve_and_write(struct replica_disk *disk, int file, const void *data, size_t n, uint64_t offset)
{
    uint64_t lacking;

    disk->ops = plain_ops;
    assert_int_equal(replica_contents_reserve(contents, &id, REPLICA_CONTENTS_ALL, &lacking), 0);
    assert_int_equal(replica_contents_part(contents, &id).claimed, SIZE);

    return disk->ops->write(disk, file, data, n, offset);
}

static void a_buffered_chunk_counts_once_while_it_is_written(void **state)
{
    struct replica_disk *disk = memory_contents_disk(contents);
    struct replica_disk_ops ops = *disk->ops;
    (void)state;

    write_chunks(0, DIRECT + 1);
    assert_int_equal(buffered_chunks(), 1);

    ops.write = reserve_and_write;
    plain_ops = disk->ops;
    disk->ops = &ops;
    drain();
    assert_ptr_equal(disk->ops, plain_ops);

    /* The store is full, so only reserved chunks are accepted. */
    replica_contents_set_capacity(contents, CHUNK);
    write_chunks(DIRECT + 1, CHUNKS);
    drain();
    assert_int_equal(replica_contents_verify(contents, &id, NULL, NULL), 0);
}

/* The other threads work while this one waits. */
static int drain_and_await(struct replica_disk *disk, int file, uint64_t offset, uint64_t n)
{
    disk->ops = plain_ops;
    drain();
    return disk->ops->await_write_back(disk, file, offset, n);
}

static void a_pack_on_a_slow_disk_has_only_one_unwritten_batch(void **state)
{
    struct replica_disk *disk = memory_contents_disk(contents);
    struct replica_disk_ops ops = *disk->ops;
    struct replica_written written;
    (void)state;
    buffer_small(4);
    clock_us += 500000;
    assert_false(replica_contents_behind_work(contents, &written));
    ops.await_write_back = drain_and_await;
    plain_ops = disk->ops;
    disk->ops = &ops;
    assert_false(replica_contents_behind_work(contents, &written));
    assert_ptr_equal(disk->ops, plain_ops);
    assert_int_equal(replica_contents_buffer_status(contents).written, 0);
    drain();
    assert_int_equal(replica_contents_buffer_status(contents).written, 4 * HALF);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_store, close_store)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(buffered_chunks_are_readable_but_not_stored),
        TEST(a_disk_that_keeps_up_gets_chunks_without_a_copy),
        TEST(arrivals_avoid_a_file_system_that_has_stalled),
        TEST(a_store_in_memory_buffers_nothing_however_long_a_write_takes),
        TEST(only_consumed_chunks_without_a_hold_are_dropped),
        TEST(eviction_frees_the_space_of_buffered_chunks),
        TEST(erased_and_damaged_contents_leave_the_buffer),
        TEST(buffered_chunks_need_a_proof_of_possession),
        TEST(a_failed_writeback_fails_the_next_sync),
        TEST(after_a_failed_write_arrivals_get_the_error),
        cmocka_unit_test_setup(threads_share_a_buffer_that_is_mostly_full, open_store),
        cmocka_unit_test_setup(threads_share_small_contents, open_store),
        TEST(small_contents_are_buffered_and_commits_pass_them),
        TEST(an_awaited_small_content_passes_the_chunks_of_a_large_one),
        TEST(a_small_content_is_dropped_once_it_was_read_unless_it_is_awaited),
        TEST(nothing_remains_of_small_contents_that_are_never_written),
        TEST(a_pack_on_a_slow_disk_does_not_grow_during_its_sync),
        TEST(a_buffered_chunk_counts_once_while_it_is_written),
        TEST(a_pack_on_a_slow_disk_has_only_one_unwritten_batch),
        TEST(a_failed_writeback_of_a_pack_fails_the_next_sync),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
