/* Symbolic links in paths: what they lead to, and the reason when they lead nowhere. */
#include "replica/resolve.h"
#include "view_fixture.h"

static struct replica_resolved resolved;

static void symlink_at(struct fixture *fixture, struct replica_view *view, const char *path,
                       const char *target)
{
    const struct replica_entry entry = {
        .kind = REPLICA_KIND_SYMLINK, .mode = 0777, .target = target, .target_size = strlen(target)};
    assert_int_equal(done(fixture, replica_view_put(view, support_path(path), &entry, &fixture->log)), 0);
}

/* The directories d and d/e, and the files d/e/f and top. */
static struct replica_view *open_tree(struct fixture *fixture)
{
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(mkdir_at(fixture, view, "d/e"), 0);
    assert_int_equal(put(fixture, view, "d/e/f", "inner"), 0);
    assert_int_equal(put(fixture, view, "top", "outer"), 0);
    return view;
}

static int resolve(struct replica_view *view, const char *path)
{
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_resolve_in_view(view, support_path(path), &resolved, &version);
    assert_true(rv != 0 || version.entry.kind != REPLICA_KIND_SYMLINK);
    replica_version_close(&version);
    return rv;
}

static void assert_leads_to(struct replica_view *view, const char *path, const char *expected, unsigned links)
{
    assert_int_equal(resolve(view, path), 0);
    assert_string_equal(resolved.text, expected);
    assert_int_equal(resolved.links, links);
    assert_string_equal(resolved.reason, "");
}

static void assert_reason(const char *part)
{
    if (strstr(resolved.reason, part) == NULL)
        fail_msg("\"%s\" is not in \"%s\"", part, resolved.reason);
}

static void links_are_followed_in_every_component(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_tree(fixture);
    symlink_at(fixture, view, "latest", "d//./e/");
    symlink_at(fixture, view, "d/e/up", "../../top");
    symlink_at(fixture, view, "chain", "latest/up");
    symlink_at(fixture, view, "d/here", ".");
    symlink_at(fixture, view, "parent", "latest/..");
    assert_leads_to(view, "", "", 0);
    assert_leads_to(view, "d/e/f", "d/e/f", 0);
    assert_leads_to(view, "latest/f", "d/e/f", 1);
    assert_leads_to(view, "chain", "top", 3);
    assert_leads_to(view, "d/here/here", "d", 2);
    assert_leads_to(view, "parent", "d", 2); /* This is the parent of the target, not that of the link. */
}

static void only_a_dangling_link_is_blamed_for_a_missing_file(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_tree(fixture);
    symlink_at(fixture, view, "latest", "d/e");
    symlink_at(fixture, view, "gone", "d/missing");
    symlink_at(fixture, view, "through", "top/x");
    assert_int_equal(resolve(view, "gone/f"), REPLICA_E_NOTFOUND);
    assert_string_equal(resolved.reason,
                        "the symbolic link /gone -> d/missing is dangling: /d/missing does not exist");
    assert_int_equal(resolve(view, "through"), REPLICA_E_NOTDIR);
    assert_reason("/top is not a directory");
    assert_int_equal(resolve(view, "latest/new/file"), REPLICA_E_NOTFOUND);
    assert_string_equal(resolved.text, "d/e/new/file");
    assert_string_equal(resolved.reason, "");
    assert_int_equal(resolve(view, "latest/f/x"), REPLICA_E_NOTDIR);
    assert_string_equal(resolved.reason, "");
}

static void no_link_leads_out_of_the_volume_or_the_sub_path(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_tree(fixture), *inner;
    symlink_at(fixture, view, "d/absolute", "/top");
    symlink_at(fixture, view, "d/above", "../../top");
    symlink_at(fixture, view, "d/beside", "../top");
    commit(fixture, view);
    inner = open_view(fixture, 2, "d", 0);
    assert_int_equal(resolve(view, "d/absolute"), REPLICA_E_INVALID);
    assert_reason("/d/absolute -> /top leads out of the volume");
    assert_int_equal(resolve(view, "d/above"), REPLICA_E_INVALID);
    assert_reason("leads out of the volume");
    assert_leads_to(view, "d/beside", "top", 1);
    assert_int_equal(resolve(inner, "beside"), REPLICA_E_INVALID);
    assert_reason("leads out of the sub-path");
}

static void the_number_of_links_is_limited(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_tree(fixture);
    char name[16], target[16] = "top";
    for (int i = 1; i <= REPLICA_RESOLVE_LINKS_MAX + 1; i++) {
        snprintf(name, sizeof name, "link%d", i);
        symlink_at(fixture, view, name, target);
        memcpy(target, name, sizeof target);
    }
    symlink_at(fixture, view, "loop", "loop");
    assert_leads_to(view, "link40", "top", REPLICA_RESOLVE_LINKS_MAX);
    assert_int_equal(resolve(view, "link41"), REPLICA_E_INVALID);
    assert_int_equal(resolve(view, "loop"), REPLICA_E_INVALID);
    assert_reason("/loop -> loop cannot be followed");
}

/* The limit of the reason falls into the middle of the é. */
static void a_long_target_is_abbreviated_between_characters(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_tree(fixture);
    char target[200] = "";
    memset(target, 'x', 159);
    memcpy(target + 159, "é and more", sizeof "é and more");
    symlink_at(fixture, view, "long", target);
    assert_int_equal(resolve(view, "long"), REPLICA_E_NOTFOUND);
    assert_reason("xx... is dangling");
}

static void a_link_in_a_sub_path_stays_in_its_own_directory(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_tree(fixture);
    const struct replica_map *map = replica_volume_map(fixture->volume);
    uint64_t seq;
    symlink_at(fixture, view, "d/latest", "e");
    symlink_at(fixture, view, "d/e/up", "..");
    symlink_at(fixture, view, "d/gone", "missing");
    commit(fixture, view);
    seq = replica_volume_state(fixture->volume)->applied_seq;
    assert_int_equal(replica_resolve_sub(map, seq, support_path("d/latest/new"), &resolved), 0);
    assert_string_equal(resolved.text, "d/e/new");
    assert_int_equal(replica_resolve_sub(map, seq, support_path("d/gone"), &resolved), REPLICA_E_NOTFOUND);
    assert_int_equal(replica_resolve_sub(map, seq, support_path("d/latest/up"), &resolved),
                     REPLICA_E_INVALID);
    assert_reason("/d/e/up -> .. leads out of its own directory");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(links_are_followed_in_every_component),
        TEST(only_a_dangling_link_is_blamed_for_a_missing_file),
        TEST(no_link_leads_out_of_the_volume_or_the_sub_path),
        TEST(the_number_of_links_is_limited),
        TEST(a_long_target_is_abbreviated_between_characters),
        TEST(a_link_in_a_sub_path_stays_in_its_own_directory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
