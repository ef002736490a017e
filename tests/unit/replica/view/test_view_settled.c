/* The uncommitted files of a view that are no longer drafts. */
#include "replica/view_settled.h"
#include "view_fixture.h"

#define TEXT_MAX 64

static int append_bytes(void *context, const struct replica_entry *entry)
{
    char *text = context;
    const size_t at = strlen(text);
    snprintf(text + at, TEXT_MAX - at, "%.*s ", (int)entry->blob.size, (const char *)entry->blob.data);
    return 0;
}

static const char *settled(const struct replica_view *view, size_t changes_max)
{
    static char text[TEXT_MAX];
    text[0] = '\0';
    assert_int_equal(replica_view_settled_each(view, changes_max, append_bytes, text), 0);
    return text;
}

static void only_new_data_of_files_is_visited(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    const struct replica_entry draft = {
        .kind = REPLICA_KIND_FILE, .mode = 0644, .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = 7}};
    assert_int_equal(put(fixture, view, "old", "committed"), 0);
    commit(fixture, view);
    assert_string_equal(settled(view, SIZE_MAX), "");
    assert_int_equal(put(fixture, view, "a", "first"), 0);
    assert_int_equal(put(fixture, view, "b", "second"), 0);
    assert_string_equal(settled(view, 1), "first ");
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(remove_at(fixture, view, "old"), 0);
    assert_int_equal(done(fixture, replica_view_put(view, support_path("c"), &draft, &fixture->log)), 0);
    assert_string_equal(settled(view, SIZE_MAX), "first second ");
}

static void a_commit_in_flight_counts_unless_its_file_was_replaced(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(put(fixture, view, "a", "frozen"), 0);
    assert_int_equal(put(fixture, view, "b", "replaced"), 0);
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(put(fixture, view, "b", "newer"), 0);
    assert_string_equal(settled(view, SIZE_MAX), "frozen newer ");
    publish(fixture, view);
    assert_string_equal(settled(view, SIZE_MAX), "newer ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_new_data_of_files_is_visited),
        TEST(a_commit_in_flight_counts_unless_its_file_was_replaced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
