/* Damage on the disk: every kind of byte that a store of contents keeps is flipped, cut off or removed, and
 * nothing wrong is ever read; what is damaged counts as not held, is kept aside, and can be brought again. */
#include "contents_disk_fixture.h"
#include "draft_support.h"

static struct replica_content_id make(struct fixture *f, size_t n)
{
    struct replica_content_id id;
    assert_int_equal(replica_contents_ingest(f->contents, f->bytes, n, &id), 0);
    assert_int_equal(replica_contents_sync(f->contents), 0);
    return id;
}

/* The data file of a content's first chunk. */
static void path_of(const struct fixture *f, const struct replica_content_id *id, char ret[DATA_PATH_SIZE])
{
    data_path(f->contents, f->path, id, 0, ret);
}

static bool is_quarantined(const struct fixture *f, const struct replica_content_id *id)
{
    char root[2 * REPLICA_HASH_SIZE + 1], path[DATA_PATH_SIZE];
    replica_hex_format(id->root, REPLICA_HASH_SIZE, root);
    snprintf(path, sizeof path, "%s/quarantine/%s-%llu", f->path, root, (unsigned long long)id->length);
    return access(path, F_OK) == 0;
}

static int read_at(struct fixture *f, const struct replica_content_id *id, uint64_t offset, size_t n)
{
    uint8_t *data = malloc(n);
    size_t got = 0;
    int rv = replica_contents_read(f->contents, id, offset, data, n, &got);
    if (rv == 0) {
        assert_int_equal(got, n);
        assert_memory_equal(data, f->bytes + offset, n);
    }
    free(data);
    return rv;
}

static void assert_set_aside(struct fixture *f, const struct replica_content_id *id, const char *path)
{
    const char *where = path + strlen(f->path) + 1;
    struct replica_contents_totals totals;
    struct replica_content_id next;
    assert_int_equal(replica_contents_state(f->contents, id), REPLICA_CONTENTS_ABSENT);
    assert_false(replica_contents_has(f->contents, id, (struct replica_piece){REPLICA_PIECE_CHUNK, 0}));
    assert_int_equal(f->damages, 1);
    assert_true(replica_content_id_equal(&f->damaged, id));
    assert_memory_equal(f->where, where, strlen(where));
    assert_true(replica_contents_is_damaged(f->contents, id));
    assert_int_equal(replica_contents_damaged_next(f->contents, NULL, &next), 0);
    assert_true(replica_content_id_equal(&next, id));
    replica_contents_totals(f->contents, &totals);
    assert_int_equal(totals.count, 0);
    assert_int_equal(totals.bytes, 0);
}

/* Brought again it is as new: this is all that a peer's pieces do, too. */
static void assert_heals(struct fixture *f, const struct replica_content_id *id)
{
    struct replica_content_id again = make(f, (size_t)id->length);
    assert_true(replica_content_id_equal(&again, id));
    assert_int_equal(replica_contents_state(f->contents, id), REPLICA_CONTENTS_COMPLETE);
    assert_false(replica_contents_is_damaged(f->contents, id));
    assert_int_equal(read_at(f, id, 0, (size_t)id->length), 0);
    assert_int_equal(f->damages, 1);
    next_life(f);
    assert_int_equal(replica_contents_sync(f->contents), 0); /* what was to be let go of is not this */
    assert_int_equal(read_at(f, id, 0, (size_t)id->length), 0);
}

static void test_a_flipped_bit_of_a_whole_file(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id id = make(f, LARGE);
    char path[DATA_PATH_SIZE];
    path_of(f, &id, path);
    flip_bit(path, 2 * 1048576 + 77, true);
    assert_int_equal(read_at(f, &id, 0, 1048576), 0); /* its chunk is well */
    assert_int_equal(f->damages, 0);
    assert_int_equal(read_at(f, &id, 2 * 1048576 + 500000, 10), REPLICA_E_CORRUPT);
    assert_set_aside(f, &id, path);
    assert_int_equal(replica_contents_sync(f->contents), 0);
    assert_int_not_equal(access(path, F_OK), 0);
    assert_true(is_quarantined(f, &id));
    assert_heals(f, &id);
}

static void test_a_flipped_bit_of_a_pack(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id id = make(f, SMALL);
    char path[DATA_PATH_SIZE];
    path_of(f, &id, path);
    flip_bit(path, SMALL - 1, true);
    assert_int_equal(read_at(f, &id, 0, 10), REPLICA_E_CORRUPT);
    assert_set_aside(f, &id, path);
    assert_true(is_quarantined(f, &id));
    assert_heals(f, &id);
}

/* What peers are given comes this way. */
static void test_a_damaged_piece_is_not_given(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id id = make(f, LARGE);
    struct replica_buffer piece;
    char path[DATA_PATH_SIZE];
    path_of(f, &id, path);
    flip_bit(path, 3 * 1048576 + 5, true);
    replica_buffer_init(&piece);
    assert_int_equal(
        replica_contents_read_piece(f->contents, &id, (struct replica_piece){REPLICA_PIECE_CHUNK, 0}, &piece),
        0);
    assert_int_equal(
        replica_contents_read_piece(f->contents, &id, (struct replica_piece){REPLICA_PIECE_CHUNK, 3}, &piece),
        REPLICA_E_CORRUPT);
    replica_buffer_close(&piece);
    assert_set_aside(f, &id, path);
    assert_heals(f, &id);
}

static void test_a_file_that_is_missing_or_cut_off(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id id = make(f, LARGE);
    char path[DATA_PATH_SIZE];
    int fd;
    path_of(f, &id, path);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(replica_contents_glance(f->contents, &id), REPLICA_E_CORRUPT);
    assert_set_aside(f, &id, path);
    assert_heals(f, &id);
    path_of(f, &id, path);
    assert_int_equal(chmod(path, 0600), 0);
    assert_int_equal(truncate(path, LARGE - 1), 0);
    assert_int_equal(replica_contents_open_file(f->contents, &id, true, &fd), REPLICA_E_CORRUPT);
    assert_int_equal(replica_contents_state(f->contents, &id), REPLICA_CONTENTS_ABSENT);
    assert_int_equal(f->damages, 2);
}

static void test_a_pack_that_is_missing_or_cut_off(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id id = make(f, SMALL);
    char path[DATA_PATH_SIZE];
    path_of(f, &id, path);
    assert_int_equal(truncate(path, SMALL / 2), 0);
    assert_int_equal(read_at(f, &id, 0, SMALL), REPLICA_E_CORRUPT);
    assert_set_aside(f, &id, path);
    assert_heals(f, &id);
    path_of(f, &id, path);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(read_at(f, &id, 0, SMALL), REPLICA_E_CORRUPT);
    assert_int_equal(f->damages, 2);
}

/* Somebody removes the pack that is being appended to. Its contents are reported as damaged, and later ones must not go to
 * a file without a name, which would be gone at the next start. */
static void test_the_open_pack_is_removed(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id before = make(f, SMALL), after;
    char path[DATA_PATH_SIZE];
    path_of(f, &before, path);
    assert_int_equal(unlink(path), 0);
    after = make(f, SMALL + 1);
    assert_int_equal(read_at(f, &before, 0, SMALL), REPLICA_E_CORRUPT);
    assert_true(replica_contents_is_damaged(f->contents, &before));
    next_life(f);
    assert_int_equal(read_at(f, &after, 0, SMALL + 1), 0);
    assert_heals(f, &before);
}

/* Moved away and replaced by another file: the name is there, but not that of what is written. */
static void test_the_open_pack_is_replaced(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id id;
    char path[DATA_PATH_SIZE], away[520];
    id = make(f, SMALL);
    path_of(f, &id, path);
    snprintf(away, sizeof away, "%s/away", f->directory);
    assert_int_equal(rename(path, away), 0);
    close(open(path, O_WRONLY | O_CREAT, 0600));
    id = make(f, SMALL + 1);
    next_life(f);
    assert_int_equal(read_at(f, &id, 0, SMALL + 1), 0);
}

/* Who has the right bytes at hand may put them again, also before anybody has found the damage: nothing is
 * taken for held that is not. */
static void test_what_is_put_again_heals(void **state)
{
    static const size_t sizes[] = {SMALL, LARGE};
    struct fixture *f = *state;
    char path[DATA_PATH_SIZE];
    for (unsigned i = 0; i < 4; i++) {
        size_t n = sizes[i / 2];
        struct replica_content_id id = make(f, n);
        next_life(f); /* the pack is not open any more */
        path_of(f, &id, path);
        if (i % 2 == 0)
            assert_int_equal(unlink(path), 0);
        else
            flip_bit(path, 100, true);
        make(f, n);
        assert_int_equal(f->damages, i + 1);
        assert_int_equal(read_at(f, &id, 0, n), 0);
        next_life(f);
        assert_int_equal(read_at(f, &id, 0, n), 0);
        assert_false(replica_contents_is_damaged(f->contents, &id));
        assert_int_equal(replica_contents_remove(f->contents, &id), 0);
        assert_int_equal(replica_contents_sync(f->contents), 0);
    }
}

/* A draft takes the place of an equal content, too. */
static void test_a_draft_heals(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id id = make(f, LARGE), adopted;
    char path[DATA_PATH_SIZE];
    uint64_t draft;
    path_of(f, &id, path);
    assert_int_equal(truncate(path, 7), 0);
    draft = make_draft(f->contents, f->path, f->bytes, LARGE, 0);
    assert_int_equal(replica_draft_adopt(f->contents, draft, NULL, NULL, &adopted), 0);
    assert_int_equal(replica_contents_sync(f->contents), 0);
    assert_true(replica_content_id_equal(&id, &adopted));
    assert_int_equal(read_at(f, &id, 0, LARGE), 0);
}

/* A file is removed while pieces of it come in: what came before is not taken for present. */
static void test_a_partial_file_is_removed(void **state)
{
    struct fixture *f = *state;
    struct replica_piece page = {REPLICA_PIECE_PAGE, 0}, chunk = {REPLICA_PIECE_CHUNK, 0};
    struct replica_hash ids[4];
    struct replica_content_id id;
    char path[DATA_PATH_SIZE];
    replica_merkle_content(f->bytes, LARGE, &id);
    for (uint32_t i = 0; i < 4; i++)
        replica_merkle_chunk(f->bytes + i * REPLICA_CHUNK_SIZE, replica_merkle_chunk_size(LARGE, i), &ids[i]);
    for (int attempt = 0; attempt < 2; attempt++) {
        assert_int_equal(replica_contents_begin(f->contents, &id), 0);
        assert_int_equal(replica_contents_write(f->contents, &id, page, ids, sizeof ids), 0);
        for (chunk.index = 0; chunk.index < 4; chunk.index++) {
            bool gone = attempt == 0 && chunk.index == 2;
            if (gone) {
                path_of(f, &id, path);
                assert_int_equal(unlink(path), 0);
            }
            assert_int_equal(replica_contents_write(f->contents, &id, chunk,
                                                    f->bytes + chunk.index * REPLICA_CHUNK_SIZE,
                                                    replica_merkle_chunk_size(LARGE, chunk.index)),
                             gone ? REPLICA_E_ABSENT : 0);
            if (gone)
                break;
        }
    }
    assert_int_equal(replica_contents_sync(f->contents), 0);
    assert_int_equal(read_at(f, &id, 0, LARGE), 0);
}

/* All of it is here and may have been counted on, and then its file is removed: the sync does not say otherwise. */
static void test_a_filled_file_is_removed(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id id;
    char path[DATA_PATH_SIZE];
    assert_int_equal(replica_contents_ingest(f->contents, f->bytes, LARGE, &id), 0);
    path_of(f, &id, path);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(replica_contents_sync(f->contents), REPLICA_E_IO);
    next_life(f);
    assert_int_equal(replica_contents_state(f->contents, &id), REPLICA_CONTENTS_ABSENT);
}

/* Before a descriptor leaves: touched is not damaged, but has to be read through first. */
static void test_a_touched_file_is_read_through_once(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id id = make(f, LARGE);
    struct timespec times[2] = {{.tv_sec = 1}, {.tv_sec = 1}};
    char path[DATA_PATH_SIZE];
    int fd;
    path_of(f, &id, path);
    assert_int_equal(replica_contents_open_file(f->contents, &id, true, &fd), 0);
    close(fd);
    assert_int_equal(utimensat(AT_FDCWD, path, times, 0), 0);
    assert_int_equal(replica_contents_open_file(f->contents, &id, true, &fd), REPLICA_E_STALE);
    assert_int_equal(replica_contents_verify(f->contents, &id, NULL, NULL), 0);
    assert_int_equal(replica_contents_open_file(f->contents, &id, true, &fd), 0);
    close(fd);
    next_life(f);
    assert_int_equal(replica_contents_open_file(f->contents, &id, true, &fd), 0);
    close(fd);
    flip_bit(path, 0, true);
    times[0].tv_sec = times[1].tv_sec = 2;
    assert_int_equal(utimensat(AT_FDCWD, path, times, 0), 0);
    assert_int_equal(replica_contents_open_file(f->contents, &id, true, &fd), REPLICA_E_STALE);
    assert_int_equal(replica_contents_verify(f->contents, &id, NULL, NULL), REPLICA_E_CORRUPT);
    assert_set_aside(f, &id, path);
}

/* A disk's damage leaves the times alone: verify finds it, in a pack as in a file. */
static void test_verify_finds_what_no_time_tells(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id large = make(f, LARGE), small = make(f, SMALL);
    char path[DATA_PATH_SIZE];
    int fd;
    assert_int_equal(replica_contents_verify(f->contents, &large, NULL, NULL), 0);
    assert_int_equal(replica_contents_verify(f->contents, &small, NULL, NULL), 0);
    path_of(f, &large, path);
    flip_bit(path, LARGE - 1, true);
    assert_int_equal(replica_contents_open_file(f->contents, &large, true, &fd), 0);
    close(fd);
    assert_int_equal(replica_contents_verify(f->contents, &large, NULL, NULL), REPLICA_E_CORRUPT);
    assert_int_equal(replica_contents_state(f->contents, &large), REPLICA_CONTENTS_ABSENT);
    path_of(f, &small, path);
    flip_bit(path, 0, true);
    assert_int_equal(replica_contents_verify(f->contents, &small, NULL, NULL), REPLICA_E_CORRUPT);
    assert_int_equal(f->damages, 2);
    assert_int_equal(replica_contents_verify(f->contents, &small, NULL, NULL), REPLICA_E_ABSENT);
}

/* All of contents/ gone: noticed at the start, without a word for each. */
static void test_directories_that_are_missing(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id large = make(f, LARGE), small = make(f, SMALL);
    struct replica_contents_totals totals;
    assert_int_equal(replica_contents_status(f->contents).missing, 0);
    scratch_remove_below(f->path);
    next_life(f);
    assert_int_equal(replica_contents_status(f->contents).missing, 2);
    assert_int_equal(f->damages, 0);
    assert_int_equal(replica_contents_state(f->contents, &large), REPLICA_CONTENTS_ABSENT);
    assert_int_equal(replica_contents_state(f->contents, &small), REPLICA_CONTENTS_ABSENT);
    assert_true(replica_contents_is_damaged(f->contents, &small));
    replica_contents_totals(f->contents, &totals);
    assert_int_equal(totals.count, 0);
    make(f, LARGE);
    make(f, SMALL);
    assert_int_equal(read_at(f, &large, 0, LARGE), 0);
    assert_int_equal(read_at(f, &small, 0, SMALL), 0);
}

/* One directory of data/ only: what lies elsewhere is still held. */
static void test_a_directory_that_is_missing(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id large = make(f, LARGE), small;
    char path[DATA_PATH_SIZE];
    store_of(f->contents)->totals.next_file = STORE_DIRECTORY_FILES;
    small = make(f, SMALL);
    path_of(f, &large, path);
    *strrchr(path, '/') = '\0';
    assert_false(replica_contents_files_is_broken(f->contents));
    scratch_remove_below(path);
    next_life(f);
    assert_int_equal(replica_contents_status(f->contents).missing, 1);
    assert_int_equal(replica_contents_state(f->contents, &large), REPLICA_CONTENTS_ABSENT);
    assert_int_equal(read_at(f, &small, 0, SMALL), 0);
}

/* Quarantine is for people to look at, not a second cache. */
static void test_quarantine_is_bounded(void **state)
{
    struct fixture *f = *state;
    char path[DATA_PATH_SIZE];
    for (size_t i = 0; i < 110; i++) {
        struct replica_content_id id;
        assert_int_equal(replica_contents_ingest(f->contents, f->bytes + i, 70000, &id), 0);
        assert_int_equal(replica_contents_sync(f->contents), 0);
        path_of(f, &id, path);
        assert_int_equal(chmod(path, 0600), 0);
        assert_int_equal(truncate(path, 1), 0);
        assert_int_equal(replica_contents_glance(f->contents, &id), REPLICA_E_CORRUPT);
    }
    assert_int_equal(replica_contents_sync(f->contents), 0);
    assert_int_equal(usage_of(f->path, "data").files, 0);
    assert_int_equal(usage_of(f->path, "quarantine").files, 100);
}

/* Between a removal that is durable and the unlink of its bytes the process is killed: they go all the same. */
static void test_a_removal_that_was_cut_off_goes_on(void **state)
{
    struct fixture *f = *state;
    struct replica_content_id id = make(f, LARGE);
    char path[DATA_PATH_SIZE];
    path_of(f, &id, path);
    assert_int_equal(replica_contents_remove(f->contents, &id), 0);
    assert_int_equal(access(path, F_OK), 0);
    next_life(f);
    assert_int_equal(replica_contents_sync(f->contents), 0);
    assert_int_not_equal(access(path, F_OK), 0);
    make(f, LARGE);
    next_life(f); /* The removal is not repeated. */
    assert_int_equal(replica_contents_sync(f->contents), 0);
    assert_int_equal(read_at(f, &id, 0, LARGE), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_flipped_bit_of_a_whole_file, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_flipped_bit_of_a_pack, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_damaged_piece_is_not_given, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_file_that_is_missing_or_cut_off, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_pack_that_is_missing_or_cut_off, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_open_pack_is_removed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_open_pack_is_replaced, setup, teardown),
        cmocka_unit_test_setup_teardown(test_what_is_put_again_heals, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_draft_heals, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_partial_file_is_removed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_filled_file_is_removed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_touched_file_is_read_through_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_verify_finds_what_no_time_tells, setup, teardown),
        cmocka_unit_test_setup_teardown(test_directories_that_are_missing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_directory_that_is_missing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_quarantine_is_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_removal_that_was_cut_off_goes_on, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
