/* Comparing and copying trees (replica/tree.h). The random tests check both against plain recursive listings. */
/* Labels: full-sanitized */
#include "view_fixture.h"

#include "replica/scan.h"
#include "replica/tag.h"
#include "replica/tree.h"

#define TEXT_MAX  60000
#define FILES_MAX 2000

static struct replica_tree tree_of(struct replica_view *view, const char *path)
{
    return (struct replica_tree){.view = view, .path = support_path(path)};
}

/* Comparing */

struct changes {
    char text[TEXT_MAX];
    size_t size;
};

/* "+path", "-path" or "~path", and a space. */
static int note_change(void *context, const struct replica_tree_change *change)
{
    struct changes *changes = context;
    const char *sign = change->before == NULL ? "+" : change->after == NULL ? "-" : "~";
    changes->size += (size_t)snprintf(changes->text + changes->size, TEXT_MAX - changes->size, "%s%.*s ",
                                      sign, (int)change->path.size, change->path.text);
    assert_true(changes->size < TEXT_MAX);
    return 0;
}

/* resumes: a new comparison takes over whenever the position has moved. */
static void compare_by(struct replica_tree before, struct replica_tree after, size_t max, bool resumes,
                       struct changes *ret_changes)
{
    struct replica_tree_compare *compare, *next;
    char last[REPLICA_PATH_MAX + 1] = "";
    struct replica_path position;
    int rv;
    ret_changes->size = 0;
    ret_changes->text[0] = '\0';
    assert_int_equal(replica_tree_compare_new(&before, &after, support_path(""), &compare), 0);
    while ((rv = replica_tree_compare_step(compare, max, note_change, ret_changes)) == REPLICA_E_AGAIN) {
        if (!resumes || !replica_tree_compare_position(compare, &position) ||
            (strlen(last) == position.size && memcmp(last, position.text, position.size) == 0))
            continue;
        snprintf(last, sizeof last, "%.*s", (int)position.size, position.text);
        assert_int_equal(replica_tree_compare_new(&before, &after, position, &next), 0);
        replica_tree_compare_destroy(&compare);
        compare = next;
    }
    assert_int_equal(rv, 0);
    replica_tree_compare_destroy(&compare);
}

/* The changes, which are the same for any step size and with any interruptions. */
static const char *diff(struct replica_tree before, struct replica_tree after)
{
    static struct changes whole, stepped;
    compare_by(before, after, SIZE_MAX, false, &whole);
    compare_by(before, after, 1, true, &stepped);
    assert_string_equal(stepped.text, whole.text);
    return whole.text;
}

/* Copying */

static int build(struct replica_tree_copy_options options, struct replica_op_list *ret_ops)
{
    static uint64_t copies;
    struct replica_tree_copy *copy = NULL;
    int rv;
    replica_u64_encode(++copies, options.seed.bytes);
    *ret_ops = (struct replica_op_list){.op_count = 0};
    rv = replica_tree_copy_new(&options, ret_ops, &copy);
    if (rv == 0)
        while ((rv = replica_tree_copy_step(copy, 3)) == REPLICA_E_AGAIN)
            continue;
    replica_tree_copy_destroy(&copy);
    if (rv != 0)
        replica_op_list_close(ret_ops);
    return rv != 0 ? rv : replica_op_list_finish(ret_ops);
}

/* Commits the copy and reloads the target's view. Returns the number of ops, or an error. */
static int copy_with(struct fixture *fixture, struct replica_tree_copy_options options)
{
    struct replica_op_list ops;
    int rv = build(options, &ops);
    if (rv == 0 && ops.op_count > 0)
        apply_list(fixture, &ops);
    if (rv == 0)
        rv = (int)ops.op_count;
    replica_op_list_close(&ops);
    reload(fixture, options.target.view);
    return rv;
}

static int copy(struct fixture *fixture, struct replica_tree source, struct replica_tree target)
{
    const struct replica_entry parent = support_directory(0755);
    return copy_with(
        fixture, (struct replica_tree_copy_options){.source = source, .target = target, .parent = &parent});
}

static void save(struct fixture *fixture, struct replica_view *view)
{
    if (replica_view_info(view)->dirty > 0)
        commit(fixture, view);
    reload(fixture, view);
}

static uint64_t snapshot_of(struct replica_view *view)
{
    return replica_view_info(view)->options.snapshot;
}

/* Examples */

static void changes_come_depth_first(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *old;
    assert_int_equal(mkdir_at(fixture, view, "a"), 0);
    assert_int_equal(put(fixture, view, "a/same", "1"), 0);
    assert_int_equal(put(fixture, view, "a/changed", "1"), 0);
    assert_int_equal(put(fixture, view, "a.b", "1"), 0);
    assert_int_equal(put(fixture, view, "kind", "1"), 0);
    save(fixture, view);
    old = open_view(fixture, 2, "", 0);
    assert_int_equal(put(fixture, view, "a/changed", "2"), 0);
    assert_int_equal(put(fixture, view, "a/same", "1"), 0);
    assert_int_equal(remove_at(fixture, view, "a.b"), 0);
    assert_int_equal(remove_at(fixture, view, "kind"), 0);
    assert_int_equal(mkdir_at(fixture, view, "kind"), 0);
    assert_int_equal(put(fixture, view, "kind/new", "1"), 0);
    assert_string_equal(diff(tree_of(old, ""), tree_of(view, "")), "~a/changed -a.b ~kind +kind/new ");
    save(fixture, view);
    assert_string_equal(diff(tree_of(old, ""), tree_of(view, "")), "~a/changed -a.b ~kind +kind/new ");
    assert_string_equal(diff(tree_of(old, "a/changed"), tree_of(view, "a/changed")), "~ ");
    assert_string_equal(diff(tree_of(NULL, ""), tree_of(view, "a")), "+ +changed +same ");
    assert_string_equal(diff(tree_of(old, "missing"), tree_of(view, "a.b/below")), "");
    assert_string_equal(diff(tree_of(open_view(fixture, 3, "missing", 0), ""), tree_of(view, "kind")),
                        "+ +new ");
}

/* Pages end in the middle of a directory, also within a long run of tombstones. */
static void large_directories_take_several_pages(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_tree old = tree_of(view, "");
    char name[16];
    for (int i = 0; i < 1300; i++) {
        snprintf(name, sizeof name, "%04d", i);
        assert_int_equal(put(fixture, view, name, "1"), 0);
    }
    save(fixture, view);
    for (int i = 100; i < 700; i++) {
        snprintf(name, sizeof name, "%04d", i);
        assert_int_equal(remove_at(fixture, view, name), 0);
    }
    save(fixture, view);
    old.apply_seq = snapshot_of(view);
    assert_int_equal(put(fixture, view, "1299", "2"), 0);
    save(fixture, view);
    assert_string_equal(diff(old, tree_of(view, "")), "~1299 ");
}

/* The copy lies where a tag's tree does, and a comparison from the root does not see it. */
static void the_reserved_name_is_not_entered(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_tree old = tree_of(view, "");
    assert_int_equal(put(fixture, view, "file", "1"), 0);
    save(fixture, view);
    old.apply_seq = snapshot_of(view);
    assert_int_equal(copy(fixture, old, tree_of(view, REPLICA_TAG_TREES "/x")),
                     4 /* two parents, the root, a file */);
    assert_string_equal(diff(old, tree_of(view, "")), "");
    assert_string_equal(diff(old, tree_of(view, REPLICA_TAG_TREES "/x")), "");
}

static void a_copy_has_hard_links_of_its_own(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(put(fixture, view, "d/a", "1"), 0);
    assert_int_equal(link_at(fixture, view, "d/a", "d/b"), 0);
    assert_int_equal(put(fixture, view, "outside", "2"), 0);
    assert_int_equal(link_at(fixture, view, "outside", "d/c"), 0);
    save(fixture, view);
    assert_int_equal(copy(fixture, tree_of(view, "d"), tree_of(view, "e")), 5 /* four names, one object */);
    assert_int_equal(write_at(fixture, view, "e/a", "3"), 0);
    assert_string_equal(shown(view, "e/b"), "3*2");
    assert_string_equal(shown(view, "d/b"), "1*2");
    assert_string_equal(shown(view, "e/c"), "2*1");
    save(fixture, view);
    assert_int_equal(copy(fixture, tree_of(NULL, ""), tree_of(view, "e")), 5);
    assert_int_equal(replica_volume_state(fixture->volume)->totals.files, 2);

    /* A volume of version 1 gets separate files. */
    assert_int_equal(
        copy(fixture, tree_of(view, "d"), tree_of(open_view(fixture, 2, "", REPLICA_VIEW_NO_LINKS), "f")), 4);
}

static void a_merge_keeps_other_names_and_refuses_other_kinds(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_tree_copy_options options = {tree_of(view, "from"), tree_of(view, "to"), .merges = true};
    assert_int_equal(mkdir_at(fixture, view, "from"), 0);
    assert_int_equal(mkdir_at(fixture, view, "to"), 0);
    assert_int_equal(put(fixture, view, "from/a", "new"), 0);
    assert_int_equal(put(fixture, view, "to/a", "old"), 0);
    assert_int_equal(put(fixture, view, "to/b", "kept"), 0);
    save(fixture, view);
    assert_int_equal(copy_with(fixture, options), 1);
    assert_string_equal(shown(view, "to/a"), "new*1");
    assert_string_equal(shown(view, "to/b"), "kept*1");
    options.target = tree_of(view, "to/b");
    assert_int_equal(copy_with(fixture, options), REPLICA_E_NOTDIR);
    options.source = tree_of(view, "from/a");
    options.target = tree_of(view, "to");
    assert_int_equal(copy_with(fixture, options), REPLICA_E_ISDIR);
}

static void impossible_copies_are_refused(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *writer;
    struct replica_entry draft = {.kind = REPLICA_KIND_FILE,
                                  .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = 1}};
    struct replica_op_list ops;
    char deep[REPLICA_PATH_MAX] = "";
    assert_int_equal(put(fixture, view, "file", "1"), 0);
    save(fixture, view);
    assert_int_equal(copy(fixture, tree_of(view, "file"), tree_of(view, "")), REPLICA_E_ISDIR);
    assert_int_equal(copy(fixture, tree_of(NULL, ""), tree_of(view, "")), REPLICA_E_ISDIR);
    assert_int_equal(copy(fixture, tree_of(view, "file"), tree_of(view, "file/below")), REPLICA_E_NOTDIR);
    for (size_t i = 0; i < sizeof deep - 1; i++)
        deep[i] = i % 200 == 199 ? '/' : 'x';
    assert_int_equal(copy(fixture, tree_of(view, ""), tree_of(view, deep)), REPLICA_E_LIMIT);

    writer = open_view(fixture, 2, "", 0);
    assert_int_equal(done(fixture, replica_view_put(writer, support_path("draft"), &draft, &fixture->log)),
                     0);
    assert_int_equal(copy(fixture, tree_of(writer, ""), tree_of(view, "copy")), REPLICA_E_BUSY);
    assert_int_equal(copy(fixture, tree_of(view, ""), tree_of(writer, "copy")), REPLICA_E_INVALID);

    assert_int_equal(build((struct replica_tree_copy_options){.source = tree_of(view, "")}, &ops), 0);
    assert_int_equal(ops.op_count, 1); /* A new volume needs no entry for its root. */
    replica_op_list_close(&ops);
}

static void an_op_list_has_each_target_once_and_a_limit(void **state)
{
    static char path[REPLICA_PATH_MAX];
    struct replica_op op = {.path = {path, sizeof path - 1}, .tombstone = true};
    struct replica_op_list ops = {.op_count = 0};
    int rv;
    (void)state;
    assert_int_equal(replica_op_list_add(&ops, &op), REPLICA_E_INVALID);
    for (size_t i = 0; i < sizeof path; i++)
        path[i] = i % 200 == 199 ? '/' : 'x';
    assert_int_equal(replica_op_list_add(&ops, &op), 0);
    assert_int_equal(replica_op_list_add(&ops, &op), 0);
    assert_int_equal(replica_op_list_finish(&ops), REPLICA_E_EXISTS);
    replica_op_list_close(&ops);
    op.entry = support_directory(0755);
    assert_int_equal(replica_op_list_add(&ops, &op), 0);
    assert_int_equal(replica_op_list_add(&ops, &op), 0);
    assert_int_equal(replica_op_list_finish(&ops), 0);
    assert_int_equal(ops.op_count, 1);
    while ((rv = replica_op_list_add(&ops, &op)) == 0)
        assert_true(ops.bytes.size <= REPLICA_OPS_SIZE_MAX);
    assert_int_equal(rv, REPLICA_E_TOOBIG);
    assert_true(ops.bytes.size > REPLICA_OPS_SIZE_MAX);
    replica_op_list_close(&ops);
}

/* Random trees */

struct file {
    char path[96], entry[48];
    struct replica_id object;
};

struct listing {
    struct file files[FILES_MAX];
    size_t n;
    const char *dir;
};

static int add_file(void *context, struct replica_path name, const struct replica_version *version)
{
    struct listing *listing = context;
    struct file *file = &listing->files[listing->n++];
    const struct replica_entry *entry = &version->entry;
    assert_true(listing->n < FILES_MAX);
    snprintf(file->path, sizeof file->path, "%s%s%.*s", listing->dir, listing->dir[0] != '\0' ? "/" : "",
             (int)name.size, name.text);
    snprintf(file->entry, sizeof file->entry, "%c %o %lld %.*s",
             entry->kind == REPLICA_KIND_DIRECTORY ? 'd' : 'f', entry->mode,
             (long long)replica_version_mtime_ns(version), (int)entry->blob.size,
             entry->blob.size > 0 ? (const char *)entry->blob.data : "");
    file->object = version->object;
    return 0;
}

static int compare_files(const void *a, const void *b)
{
    return strcmp(((const struct file *)a)->path, ((const struct file *)b)->path);
}

static void list_all(struct replica_view *view, struct listing *ret_listing)
{
    ret_listing->n = 0;
    for (size_t i = 0; i <= ret_listing->n; i++) {
        char dir[96];
        size_t reads = 0;
        bool more;
        if (i > 0 && ret_listing->files[i - 1].entry[0] != 'd')
            continue;
        ret_listing->dir = strcpy(dir, i == 0 ? "" : ret_listing->files[i - 1].path);
        assert_int_equal(replica_view_list(view, support_path(dir), support_path(""), 1000, &reads, &more,
                                           add_file, ret_listing),
                         0);
        assert_false(more);
    }
    ret_listing->dir = NULL;
    qsort(ret_listing->files, ret_listing->n, sizeof ret_listing->files[0], compare_files);
}

static bool are_linked(const struct file *a, const struct file *b)
{
    return !replica_id_is_zero(&a->object) && replica_id_equal(&a->object, &b->object);
}

static void expect_same_trees(struct replica_view *one, struct replica_view *other)
{
    static struct listing a, b;
    list_all(one, &a);
    list_all(other, &b);
    assert_int_equal(a.n, b.n);
    for (size_t i = 0; i < a.n; i++) {
        assert_string_equal(a.files[i].path, b.files[i].path);
        assert_string_equal(a.files[i].entry, b.files[i].entry);
        for (size_t j = 0; j < i; j++)
            assert_int_equal(are_linked(&a.files[i], &a.files[j]), are_linked(&b.files[i], &b.files[j]));
    }
}

/* Each difference of the listings is a change, and there are no others below the root. */
static void expect_diff(struct replica_view *before, struct replica_view *after)
{
    static struct listing a, b;
    static char changes[TEXT_MAX + 1];
    size_t i = 0, j = 0, size = 0;
    snprintf(changes, sizeof changes, " %s", diff(tree_of(before, ""), tree_of(after, "")));
    list_all(before, &a);
    list_all(after, &b);
    while (i < a.n || j < b.n) {
        const int order = i == a.n ? 1 : j == b.n ? -1 : compare_files(&a.files[i], &b.files[j]);
        char word[100];
        snprintf(word, sizeof word, " %c%s ",
                 order < 0   ? '-'
                 : order > 0 ? '+'
                             : '~',
                 order <= 0 ? a.files[i].path : b.files[j].path);
        if (order != 0 || strcmp(a.files[i].entry, b.files[j].entry) != 0) {
            assert_non_null(strstr(changes, word));
            size += strlen(word) - 1;
        }
        i += order <= 0;
        j += order >= 0;
    }
    assert_int_equal(strlen(changes), 1 + size + (strncmp(changes, " ~ ", 3) == 0 ? 2 : 0));
}

static uint64_t draw(uint64_t *random, uint64_t below)
{
    *random = *random * 6364136223846793005u + 1442695040888963407u;
    return (*random >> 33) % below;
}

/* "a.b" sorts between "a" and both the contents and the alias of "a". */
static const char *draw_path(uint64_t *random, char ret_path[32])
{
    static const char *const NAMES[] = {"a", "a.b", "b"};
    size_t size = 0;
    for (uint64_t depth = 1 + draw(random, 3); depth > 0; depth--)
        size += (size_t)sprintf(ret_path + size, "%s%s", size > 0 ? "/" : "", NAMES[draw(random, 3)]);
    return ret_path;
}

/* Many of the changes fail, for example without a parent. */
static void change_at_random(struct fixture *fixture, struct replica_view *view, uint64_t *random)
{
    for (int i = 0; i < 12; i++) {
        const struct replica_entry directory = support_directory(draw(random, 2) == 0 ? 0755 : 0700);
        const char *text = draw(random, 2) == 0 ? "1" : "2";
        const uint64_t kind = draw(random, 8);
        char path[32], other[32];
        draw_path(random, path);
        if (kind < 2)
            (void)done(fixture, replica_view_put(view, support_path(path), &directory, &fixture->log));
        else if (kind == 2)
            (void)put(fixture, view, path, text);
        else if (kind == 3)
            (void)write_at(fixture, view, path, text);
        else if (kind < 6)
            (void)remove_at(fixture, view, path);
        else
            (void)link_at(fixture, view, path, draw_path(random, other));
    }
}

/* Concurrent writers leave aliases and revived directories. A restore and a copy then equal their source, conflict with
 * nothing, and have nothing to do when they are repeated. Returns whether an alias was met. */
static bool run_round(struct fixture *fixture, uint64_t *random, uint64_t round)
{
    struct replica_view *old = open_view(fixture, 10 * round, "live", 0),
                        *one = open_view(fixture, 10 * round + 1, "live", 0),
                        *other = open_view(fixture, 10 * round + 2, "live", 0), *copied;
    bool has_alias;
    size_t conflicts;
    change_at_random(fixture, one, random);
    change_at_random(fixture, other, random);
    expect_diff(one, other);
    save(fixture, one);
    save(fixture, other);
    reload(fixture, one);
    expect_diff(old, one);
    has_alias = strstr(diff(tree_of(NULL, ""), tree_of(one, "")), ".remora-") != NULL;
    conflicts = support_count(fixture->map_kv, "j", 1);

    copied = open_view(fixture, 10 * round + 3, "copy", 0);
    assert_true(copy(fixture, tree_of(one, ""), tree_of(copied, "")) >= 0);
    expect_same_trees(one, copied);
    expect_diff(one, copied);
    expect_diff(copied, old);
    assert_int_equal(copy(fixture, tree_of(one, ""), tree_of(copied, "")), 0);
    if (draw(random, 3) == 0) {
        assert_true(copy(fixture, tree_of(old, ""), tree_of(one, "")) >= 0);
        expect_same_trees(old, one);
        assert_int_equal(copy(fixture, tree_of(old, ""), tree_of(one, "")), 0);
    }
    assert_int_equal(support_count(fixture->map_kv, "j", 1), conflicts);
    return has_alias;
}

static void erase_versions(struct fixture *fixture, const char *name)
{
    struct replica_kv_batch batch;
    struct replica_scan scan = REPLICA_SCAN(fixture->map_kv, "e", 1);
    const size_t n = strlen(name), version_size = 1 + 8;
    replica_kv_batch_init(&batch);
    while (replica_scan_next(&scan))
        if (memcmp(scan.key + scan.key_n - version_size - n, name, n) == 0)
            replica_kv_batch_delete(&batch, scan.key, scan.key_n);
    assert_int_equal(replica_scan_end(&scan), 0);
    assert_int_equal(batch.count, 1);
    support_apply(fixture->map_kv, &batch);
    replica_kv_batch_close(&batch);
}

/* A stale writer leaves such a directory if it commits into it after the tombstone was swept. */
static void directories_without_a_version_are_compared(void **state)
{
    static const char *const PATHS[] = {"one", "one/first", "one/first/x", "one/kept",
                                        "two", "two/kept",  "two/last",    "two/last/x"};
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    for (size_t i = 0; i < sizeof PATHS / sizeof *PATHS; i++)
        assert_int_equal(mkdir_at(fixture, view, PATHS[i]), 0);
    save(fixture, view);
    erase_versions(fixture, "first");
    erase_versions(fixture, "last");
    const char *changes = diff(tree_of(NULL, ""), tree_of(open_view(fixture, 2, "", 0), ""));
    for (size_t i = 0; i < sizeof PATHS / sizeof *PATHS; i++)
        assert_non_null(strstr(changes, PATHS[i]));
}

static void random_trees_are_compared_and_copied(void **state)
{
    size_t aliases = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct replica_view *view;
        uint64_t random = seed;
        void *fixture;
        setup(&fixture);
        view = open_view(fixture, 1, "", 0);
        assert_int_equal(mkdir_at(fixture, view, "live"), 0);
        save(fixture, view);
        for (uint64_t round = 1; round <= 12; round++)
            aliases += run_round(fixture, &random, round);
        teardown(&fixture);
    }
    assert_true(aliases >= 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(changes_come_depth_first),
        TEST(large_directories_take_several_pages),
        TEST(the_reserved_name_is_not_entered),
        TEST(a_copy_has_hard_links_of_its_own),
        TEST(a_merge_keeps_other_names_and_refuses_other_kinds),
        TEST(impossible_copies_are_refused),
        cmocka_unit_test(an_op_list_has_each_target_once_and_a_limit),
        cmocka_unit_test_setup_teardown(directories_without_a_version_are_compared, setup, teardown),
        cmocka_unit_test(random_trees_are_compared_and_copied),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
