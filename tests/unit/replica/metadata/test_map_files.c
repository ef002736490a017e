/* What lies at a path and below it now, and which names a content has: each against the other. */
#include "map_fixture.h"

struct listing {
    char text[1000];
    size_t stop_at; /* paths that are seen before a visit ends the walk; 0: none */
    size_t n;
};

static int add_path(void *context, struct replica_path path, const struct replica_entry *entry)
{
    struct listing *listing = context;
    size_t at = strlen(listing->text);
    assert_int_equal(entry->kind, REPLICA_KIND_FILE);
    if (listing->stop_at > 0 && listing->n == listing->stop_at)
        return 7;
    listing->n++;
    snprintf(listing->text + at, sizeof listing->text - at, "%.*s ", (int)path.size, path.text);
    return 0;
}

/* All at once, and by pieces of every small size: the same, and no piece has more than it may. */
static void expect_files(struct fixture *fixture, const char *path, const char *expected)
{
    for (size_t max = 1; max <= 5; max++) {
        struct listing listing = {.n = 0};
        struct replica_buffer position;
        size_t reads = 0;
        int rv;
        replica_buffer_init(&position);
        do {
            const size_t before = listing.n;
            rv = replica_map_files(&fixture->map, support_path(path), &position, max, &reads, add_path,
                                   &listing);
            assert_true(listing.n - before <= max);
        } while (rv == REPLICA_E_AGAIN);
        assert_int_equal(rv, 0);
        assert_string_equal(listing.text, expected);
        replica_buffer_close(&position);
    }
}

static int add_name(void *context, struct replica_path path)
{
    const struct replica_entry file = {.kind = REPLICA_KIND_FILE};
    return add_path(context, path, &file);
}

static void expect_names(struct fixture *fixture, const struct replica_entry *file, const char *expected)
{
    struct listing listing = {.n = 0};
    assert_int_equal(
        replica_map_reference_current_names(&fixture->map, &file->blob.content, add_name, &listing), 0);
    assert_string_equal(listing.text, expected);
}

/* Neighbours whose names begin alike are keyed in between. */
static void files_below_a_path(void **state)
{
    struct fixture *fixture = *state;
    static const char *const PATHS[] = {"a",     "a b/c", "a-b",     "a-b/c", "a/b",
                                        "a/b-c", "a/b/c", "a/d/e/f", "a0/b"};
    put(fixture, 1, 1, "a", support_directory(0755));
    put(fixture, 2, 2, "a-b", support_directory(0755));
    for (size_t i = 1; i < sizeof PATHS / sizeof PATHS[0]; i++)
        if (strcmp(PATHS[i], "a-b") != 0 && strcmp(PATHS[i], "a/b") != 0)
            put(fixture, 10 + i, (uint8_t)(10 + i), PATHS[i], support_file("x"));
    put(fixture, 50, 50, "a/gone", support_file("x"));
    delete (fixture, 51, 51, "a/gone", false);
    expect_files(fixture, "a", "a/b-c a/b/c a/d/e/f ");
    expect_files(fixture, "a/b", "a/b/c ");
    expect_files(fixture, "a/b/c", "a/b/c ");
    expect_files(fixture, "a-b", "a-b/c ");
    expect_files(fixture, "nowhere", "");
    expect_files(fixture, "", "a/b-c a b/c a-b/c a/b/c a/d/e/f a0/b ");
}

/* Of two writers one made a file, and the other a directory of that name: callers have room for max files. */
static void a_file_with_others_below_it_counts_among_them(void **state)
{
    struct fixture *fixture = *state;
    put(fixture, 1, 1, "a", support_file("x"));
    put(fixture, 2, 2, "a/b", support_file("x"));
    put(fixture, 3, 3, "a/c", support_file("x"));
    put(fixture, 4, 4, "a/d", support_file("x"));
    expect_files(fixture, "a", "a a/b a/c a/d ");
}

static void a_visit_that_ends_a_walk_sees_the_file_again(void **state)
{
    struct fixture *fixture = *state;
    struct listing listing = {.stop_at = 1};
    struct replica_buffer position;
    size_t reads = 0;
    put(fixture, 1, 1, "d/a", support_file("x"));
    put(fixture, 2, 2, "d/b", support_file("x"));
    replica_buffer_init(&position);
    assert_int_equal(
        replica_map_files(&fixture->map, support_path("d"), &position, 10, &reads, add_path, &listing), 7);
    listing.stop_at = 0;
    assert_int_equal(
        replica_map_files(&fixture->map, support_path("d"), &position, 10, &reads, add_path, &listing), 0);
    assert_string_equal(listing.text, "d/a d/b ");
    replica_buffer_close(&position);
}

static void a_walk_can_begin_at_any_path(void **state)
{
    struct fixture *fixture = *state;
    struct listing listing = {.n = 0};
    struct replica_buffer position;
    size_t reads = 0;
    put(fixture, 1, 1, "d/a/1", support_file("x"));
    put(fixture, 2, 2, "d/a/2", support_file("x"));
    put(fixture, 3, 3, "d/b/1", support_file("x"));
    put(fixture, 4, 4, "e/1", support_file("x"));
    replica_buffer_init(&position);
    assert_int_equal(replica_map_files_seek(&fixture->map, support_path("d/a/2"), &position), 0);
    assert_int_equal(
        replica_map_files(&fixture->map, support_path("d"), &position, 10, &reads, add_path, &listing), 0);
    assert_string_equal(listing.text, "d/a/2 d/b/1 ");
    replica_buffer_close(&position);
}

/* Names that had these bytes once do not count, nor those of another content; all names of a hard link do. */
static void names_of_a_content(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_entry file = support_content_file(0x42, 1000),
                               other = support_content_file(0x43, 1000);
    struct replica_op op = {.target = REPLICA_TARGET_OBJECT,
                            .object = support_id(7, 1),
                            .entry = support_content_file(0x42, 1000)};
    expect_names(fixture, &file, "");
    put(fixture, 1, 1, "a", file);
    put(fixture, 2, 2, "b/c", file);
    put(fixture, 3, 3, "d", file);
    put(fixture, 4, 4, "d", other);
    put(fixture, 5, 5, "e", file);
    delete (fixture, 6, 6, "e", false);
    expect_names(fixture, &file, "a b/c ");
    expect_names(fixture, &other, "d ");
    apply_ops(fixture, 7, 7, &op, 1);
    put(fixture, 8, 8, "one", link_to(1));
    put(fixture, 9, 9, "two", link_to(1));
    expect_names(fixture, &file, "one two a b/c ");
    expect_files(fixture, "", "a d one two b/c ");
    delete (fixture, 10, 10, "one", false);
    expect_names(fixture, &file, "two a b/c ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(files_below_a_path, setup, teardown),
        cmocka_unit_test_setup_teardown(a_file_with_others_below_it_counts_among_them, setup, teardown),
        cmocka_unit_test_setup_teardown(a_visit_that_ends_a_walk_sees_the_file_again, setup, teardown),
        cmocka_unit_test_setup_teardown(a_walk_can_begin_at_any_path, setup, teardown),
        cmocka_unit_test_setup_teardown(names_of_a_content, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
