/* What comes into contents from files, and leaves them as files: sources, drafts, descriptors, packs. */
#include "contents_fixture.h"
#include "draft_support.h"

#include <errno.h>

static void descriptors_are_for_complete_whole_files(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id large = ingest(fixture->contents, fixture->bytes, 2 * MIB),
                              small = ingest(fixture->contents, fixture->bytes, 64 * KIB);
    uint8_t got[100];
    struct stat status;
    int fd;
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_int_equal(replica_contents_open_file(fixture->contents, &small, true, &fd),
                     REPLICA_E_AGAIN); /* packed */
    assert_int_equal(
        replica_contents_open_file(fixture->contents, &(struct replica_content_id){.length = 0}, true, &fd),
        REPLICA_E_ABSENT);
    assert_int_equal(replica_contents_open_file(fixture->contents, &large, true, &fd), 0);
    assert_true(pwrite(fd, "x", 1, 0) < 0);
    assert_true(fstat(fd, &status) == 0 && status.st_size == 2 * (off_t)MIB &&
                (status.st_mode & 0777) == 0444);
    assert_int_equal(replica_contents_remove(fixture->contents, &large), 0);
    assert_int_equal(replica_contents_begin(fixture->contents, &large), 0); /* anew, at once */
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_true(pread(fd, got, 100, MIB) == 100); /* open descriptors keep reading */
    assert_memory_equal(got, fixture->bytes + MIB, 100);
    close(fd);
    assert_int_equal(replica_contents_state(fixture->contents, &large), REPLICA_CONTENTS_PARTIAL);
    ingest(fixture->source, fixture->bytes, 2 * MIB);
    transfer_all(fixture->source, fixture->contents, &large);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    expect_bytes(fixture->contents, &large, fixture->bytes);
}

struct progress {
    int fd, calls, cancel_at;
    enum change { PROGRESS_WATCH, PROGRESS_GROW, PROGRESS_CUT, PROGRESS_TOUCH } change;
};

static int on_progress(void *context, uint64_t bytes)
{
    struct progress *progress = context;
    assert_true(bytes > 0);
    if (++progress->calls == 1 && progress->change == PROGRESS_GROW)
        assert_int_equal(ftruncate(progress->fd, 5 * (off_t)MIB), 0);
    if (progress->calls == 1 && progress->change == PROGRESS_CUT)
        assert_int_equal(ftruncate(progress->fd, MIB + 7), 0);
    if (progress->calls == 1 && progress->change == PROGRESS_TOUCH)
        assert_true(pwrite(progress->fd, "other", 5, 3 * (off_t)MIB) == 5);
    return progress->cancel_at == progress->calls;
}

static void sources_are_copied_unless_they_change(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id, expected;
    for (size_t i = 0; i < SIZES_N; i++) {
        struct progress progress = {.cancel_at = -1};
        int fd = make_source(fixture->path, fixture->bytes, SIZES[i]);
        replica_merkle_content(fixture->bytes, SIZES[i], &expected);
        assert_int_equal(replica_contents_files_ingest_fd(fixture->contents, fd, on_progress, &progress, &id),
                         0);
        assert_true(replica_content_id_equal(&id, &expected));
        assert_true(progress.calls >= (int)replica_merkle_chunks(SIZES[i])); /* more if it is read twice */
        assert_true(pwrite(fd, "later", 1, 0) == 1);                         /* a copy, not the file */
        expect_bytes(fixture->contents, &id, fixture->bytes);
        close(fd);
    }
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    for (int change = PROGRESS_GROW; change <= PROGRESS_TOUCH; change++) {
        struct progress progress = {.fd = make_source(fixture->path, fixture->bytes, 4 * MIB),
                                    .cancel_at = -1,
                                    .change = (enum change)change};
        int code =
            replica_contents_files_ingest_fd(fixture->contents, progress.fd, on_progress, &progress, &id);
        replica_merkle_content(fixture->bytes, 4 * MIB, &expected);
        if (code == 0) /* where the file system clones, that was before */
            assert_true(replica_content_id_equal(&id, &expected));
        else
            assert_int_equal(code, REPLICA_E_BUSY);
        close(progress.fd);
    }
    {
        struct progress progress = {.fd = make_source(fixture->path, fixture->bytes, 4 * MIB),
                                    .cancel_at = 2};
        assert_int_equal(
            replica_contents_files_ingest_fd(fixture->contents, progress.fd, on_progress, &progress, &id),
            REPLICA_E_CANCELLED);
        assert_int_equal(progress.calls, 2);
        close(progress.fd);
    }
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_int_equal(count_files(fixture, "tmp"), 0); /* nothing is left of what failed */
}

static void odd_sources(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id, empty;
    int fds[2], fd = make_source(fixture->path, "", 0);
    replica_merkle_content("", 0, &empty);
    assert_int_equal(replica_contents_files_ingest_fd(fixture->contents, fd, NULL, NULL, &id), 0);
    assert_true(replica_content_id_equal(&id, &empty));
    assert_int_equal(ftruncate(fd, 5000), 0); /* small, and nothing but a hole */
    assert_int_equal(replica_contents_files_ingest_fd(fixture->contents, fd, NULL, NULL, &id), 0);
    memset(fixture->bytes, 0, 5000);
    expect_bytes(fixture->contents, &id, fixture->bytes);
    assert_int_equal(ftruncate(fd, (off_t)REPLICA_CONTENT_SIZE_MAX + 1), 0);
    assert_int_equal(replica_contents_files_ingest_fd(fixture->contents, fd, NULL, NULL, &id),
                     REPLICA_E_TOOBIG);
    close(fd);
    assert_int_equal(pipe(fds), 0);
    assert_int_equal(replica_contents_files_ingest_fd(fixture->contents, fds[0], NULL, NULL, &id),
                     REPLICA_E_INVALID);
    close(fds[0]);
    close(fds[1]);
    assert_int_equal(replica_contents_files_ingest_fd(fixture->contents, -1, NULL, NULL, &id), REPLICA_E_IO);
}

/* Two pages, data in a few places: copied through all three kinds of pieces. */
static void more_than_a_page_with_holes(void **state)
{
    struct fixture *fixture = *state;
    const uint64_t length = REPLICA_PAGE_SIZE + 3 * MIB + 11;
    static const uint64_t places[] = {0, 5 * MIB + 3, REPLICA_PAGE_SIZE - 50, REPLICA_PAGE_SIZE + 3 * MIB};
    struct replica_contents_options options = {.log = NULL};
    struct replica_contents_totals totals;
    struct replica_contents *first = fixture->contents, *second;
    struct replica_content_id id, again;
    struct replica_kv *other_log;
    uint8_t got[100], expected[100];
    char other[64];
    size_t n;
    int fd = make_source(fixture->path, "", 0), copy;
    assert_int_equal(ftruncate(fd, (off_t)length), 0);
    for (size_t i = 0; i < 4; i++)
        assert_true(pwrite(fd, fixture->bytes + i, 11, (off_t)places[i]) == 11);
    assert_int_equal(replica_contents_files_ingest_fd(first, fd, NULL, NULL, &id), 0);
    assert_int_equal(replica_contents_sync(first), 0);
    scratch_make(other);
    assert_int_equal(replica_kv_memory_new(&other_log), 0);
    options.log = other_log;
    assert_int_equal(replica_contents_files_open(other, &options, &second), 0);
    assert_int_equal(replica_contents_begin(second, &id), 0);
    assert_int_equal(transfer(first, second, &id, piece(REPLICA_PIECE_PAGE, 1)),
                     REPLICA_E_ABSENT); /* no root yet */
    transfer_all(first, second, &id);
    assert_int_equal(replica_contents_state(second, &id), REPLICA_CONTENTS_FILLED);
    assert_int_equal(replica_contents_sync(second), 0);
    replica_contents_totals(second, &totals);
    assert_true(totals.bytes == 3 * MIB + 11); /* of four chunks with anything */
    for (size_t i = 0; i < 4; i++) {
        memset(expected, 0, sizeof expected);
        memcpy(expected, fixture->bytes + i, 11);
        assert_int_equal(replica_contents_read(second, &id, places[i], got, 40, &n), 0);
        assert_memory_equal(got, expected, n);
    }
    assert_int_equal(replica_contents_open_file(second, &id, true, &copy), 0);
    assert_int_equal(replica_contents_files_ingest_fd(first, copy, NULL, NULL, &again),
                     0); /* hashed from end to end */
    assert_true(replica_content_id_equal(&id, &again));
    replica_contents_destroy(&second);
    assert_int_equal(replica_contents_files_open(other, &options, &second), 0);
    transfer_all(second, first, &id); /* pieces are served after a restart, too */
    assert_int_equal(replica_contents_remove(second, &id), 0);
    assert_int_equal(support_count(other_log, "Cp", 2) + support_count(other_log, "Cr", 2) +
                         support_count(other_log, "Cc", 2) + support_count(other_log, "Ca", 2),
                     0);
    replica_contents_destroy(&second);
    replica_kv_destroy(&other_log);
    scratch_remove(other);
    close(copy);
    close(fd);
}

static void drafts_become_contents_without_a_copy(void **state)
{
    struct fixture *fixture = *state;
    static const size_t sizes[] = {0, 900, 64 * KIB, 64 * KIB + 1, 3 * MIB};
    for (size_t i = 0; i < 5; i++) {
        struct replica_content_id id, again, expected;
        struct stat draft, whole;
        uint64_t number = make_draft(fixture->contents, fixture->path, fixture->bytes, sizes[i], 0),
                 other = make_draft(fixture->contents, fixture->path, "", 0, 0);
        char path[128];
        int fd;
        assert_true(other != number);
        snprintf(path, sizeof path, "%s/draft/%llu", fixture->path, (unsigned long long)number);
        assert_int_equal(stat(path, &draft), 0);
        if (i == 4)
            reopen(fixture); /* a draft survives its node */
        assert_int_equal(replica_draft_adopt(fixture->contents, number, NULL, NULL, &id), 0);
        replica_merkle_content(fixture->bytes, sizes[i], &expected);
        assert_true(replica_content_id_equal(&id, &expected));
        expect_bytes(fixture->contents, &id, fixture->bytes);
        assert_int_equal(replica_draft_adopt(fixture->contents, number, NULL, NULL, &again),
                         0); /* a killed node asks again */
        assert_true(replica_content_id_equal(&id, &again));
        assert_int_equal(replica_contents_sync(fixture->contents), 0);
        if (sizes[i] > REPLICA_CONTENTS_PACKED_MAX) {
            assert_int_equal(replica_contents_open_file(fixture->contents, &id, true, &fd), 0);
            assert_true(fstat(fd, &whole) == 0 && whole.st_ino == draft.st_ino);
            close(fd);
        }
        assert_int_equal(replica_draft_files_remove(fixture->contents, number), 0);
        assert_int_equal(replica_draft_files_remove(fixture->contents, number), 0);
        assert_int_equal(replica_draft_files_remove(fixture->contents, other), 0);
        assert_int_equal(draft_state(fixture->contents, number), REPLICA_E_NOTFOUND);
        assert_int_equal(replica_draft_adopt(fixture->contents, number, NULL, NULL, &id), REPLICA_E_NOTFOUND);
        expect_bytes(fixture->contents, &expected, fixture->bytes);
    }
    assert_int_equal(count_files(fixture, "draft"), 0);
}

static void small_contents_share_packs(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id ids[300];
    for (size_t i = 0; i < 300; i++)
        ids[i] = ingest(fixture->contents, fixture->bytes + i, 100 + i);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_int_equal(count_files(fixture, "data"), 1);
    reopen(fixture); /* later ones go into another pack */
    for (size_t i = 0; i < 300; i++)
        if (i != 150)
            assert_int_equal(replica_contents_remove(fixture->contents, &ids[i]), 0);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    expect_bytes(fixture->contents, &ids[150],
                 fixture->bytes + 150); /* its neighbours' room was given back, not its own */
    assert_int_equal(count_files(fixture, "data"), 1);
    reopen(fixture);
    expect_bytes(fixture->contents, &ids[150], fixture->bytes + 150);
    assert_int_equal(replica_contents_remove(fixture->contents, &ids[150]), 0);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    assert_int_equal(count_files(fixture, "data"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        FILES(descriptors_are_for_complete_whole_files),
        FILES(sources_are_copied_unless_they_change),
        FILES(odd_sources),
        FILES(more_than_a_page_with_holes),
        FILES(drafts_become_contents_without_a_copy),
        FILES(small_contents_share_packs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
