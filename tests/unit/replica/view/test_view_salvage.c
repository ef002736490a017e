/* What remains of a view's changes after a power failure (replica/view_salvage.h). A file shows as its committed text, or
 * as the number of its draft. */
#include "replica/condition.h"
#include "replica/view_removals.h"
#include "replica/view_salvage.h"
#include "view_fixture.h"

#define DRAFTS_MAX 64

enum durability { UNSYNCED, SYNCED };

static struct fixture *fixture;
static struct replica_view *view;
static uint64_t newest_draft, unsynced[DRAFTS_MAX];
static size_t unsynced_n;

static void begin(void **state)
{
    fixture = *state;
    view = open_view(fixture, 1, "", REPLICA_VIEW_AUTO);
    newest_draft = 1; /* of an earlier program */
    unsynced_n = 0;
}

/* Returns the result of the write. Drafts are numbered from 2. */
static int try_save(const char *path, enum durability durability)
{
    const struct replica_entry entry = {.kind = REPLICA_KIND_FILE,
                                        .mode = 0644,
                                        .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = ++newest_draft}};

    if (durability == UNSYNCED)
        unsynced[unsynced_n++] = newest_draft;
    return done(fixture, replica_view_write(view, support_path(path), &entry, &fixture->log));
}

static void save(const char *path, enum durability durability)
{
    assert_int_equal(try_save(path, durability), 0);
}

/* Commits a directory with the files `model` and `old`, whose text is its name. */
static void commit_checkpoint(const char *directory)
{
    char path[64];

    assert_int_equal(mkdir_at(fixture, view, directory), 0);
    snprintf(path, sizeof path, "%s/model", directory);
    assert_int_equal(put(fixture, view, path, directory), 0);
    snprintf(path, sizeof path, "%s/old", directory);
    assert_int_equal(put(fixture, view, path, directory), 0);
    commit(fixture, view);
}

static void commit_file(const char *path)
{
    assert_int_equal(put(fixture, view, path, path), 0);
    commit(fixture, view);
}

static void remove_path(const char *path)
{
    assert_int_equal(remove_at(fixture, view, path), 0);
}

static void move(const char *from, const char *to)
{
    assert_int_equal(rename_at(fixture, view, from, to), 0);
}

/* Returns the number of paths that are back. */
static uint64_t cut_power(void)
{
    const struct replica_view_damage damage = {
        .drafts = unsynced, .drafts_n = unsynced_n, .contents = fixture->contents};
    uint64_t undone_n = 0;

    view = restart(fixture, view);
    assert_int_equal(done(fixture, replica_view_salvage(view, &damage, &fixture->log, &undone_n)), 0);
    view = recover(fixture, view);
    return undone_n;
}

/* Trees */

struct tree {
    char text[4096];
};

/* Appends "path=data " for each file, and "path/ " for each directory. */
static void describe_below(struct replica_view *reader, const char *directory, struct tree *tree)
{
    char names[256], *rest = NULL;

    snprintf(names, sizeof names, "%.255s", list(reader, directory));
    for (char *name = strtok_r(names, " ", &rest); name != NULL; name = strtok_r(NULL, " ", &rest)) {
        const size_t at = strlen(tree->text);
        char path[256];

        snprintf(path, sizeof path, "%s%s%s", directory, directory[0] != '\0' ? "/" : "", name);
        if (path[strlen(path) - 1] == '/') {
            snprintf(tree->text + at, sizeof tree->text - at, "%s ", path);
            path[strlen(path) - 1] = '\0';
            describe_below(reader, path, tree);
            continue;
        }

        const char *data = shown(reader, path);
        data += strncmp(data, "draft ", 6) == 0 ? 6 : 0;
        snprintf(tree->text + at, sizeof tree->text - at, "%s=%.*s ", path, (int)strcspn(data, "*"), data);
    }
}

static struct tree describe(struct replica_view *reader)
{
    struct tree tree = {""};
    describe_below(reader, "", &tree);
    return tree;
}

/* Each draft becomes its number as text. */
static void settle_all(void)
{
    uint64_t draft = 0;

    while (replica_view_settle_next(view, draft, &draft) == 0) {
        char text[24];
        const size_t n = (size_t)snprintf(text, sizeof text, "%d", (int)draft);
        const struct replica_blob blob = {
            .kind = REPLICA_BLOB_INLINE, .data = (const uint8_t *)text, .size = n};
        assert_int_equal(done(fixture, replica_view_settle(view, draft, &blob, n, NULL, 0, &fixture->log)),
                         0);
    }
}

/* The changes are leftovers after the restart, and would be set aside if their condition failed. */
static int check_condition(void)
{
    struct replica_buffer ops = {0}, conditions = {0};
    struct replica_condition_position position = {0};
    struct replica_conflict conflict;
    struct replica_delta delta;

    build_delta(fixture, view, &ops, &delta);
    assert_int_equal(
        replica_condition_add(&conditions, &(struct replica_condition){.kind = REPLICA_CONDITION_TREE}), 0);
    const struct replica_condition_check check = {.map = replica_volume_map(fixture->volume),
                                                  .apply_seq =
                                                      replica_volume_state(fixture->volume)->applied_seq,
                                                  .list = conditions.data,
                                                  .list_n = conditions.size,
                                                  .ops = delta.ops,
                                                  .ops_n = delta.ops_size,
                                                  .position = &position};
    const int rv = replica_condition_check(&check, &(size_t){0}, SIZE_MAX, &conflict);

    replica_condition_rewind(&position);
    replica_buffer_close(&ops);
    replica_buffer_close(&conditions);
    return rv;
}

/* The view shows that tree, and its commit publishes it. */
static void expect(const char *tree)
{
    assert_string_equal(describe(view).text, tree);

    if (freeze(fixture, view) == 0) {
        settle_all();
        assert_int_equal(check_condition(), 0);
        publish(fixture, view);
    }
    assert_string_equal(describe(open_view(fixture, 2, "", 0)).text, tree);
}

/* Removals */

static void a_removal_after_a_destroyed_write_is_undone(void **state)
{
    begin(state);
    commit_checkpoint("ck1");

    assert_int_equal(mkdir_at(fixture, view, "ck2"), 0);
    save("ck2/model", UNSYNCED);
    remove_path("ck1/model");
    remove_path("ck1/old");
    remove_path("ck1");
    save("log", SYNCED);

    assert_int_equal(cut_power(), 3);
    expect("ck1/ ck1/model=ck1 ck1/old=ck1 ck2/ log=3 ");
}

static void changes_before_the_first_destroyed_write_stay(void **state)
{
    begin(state);
    commit_checkpoint("a");
    commit_file("b");

    save("new", SYNCED);
    remove_path("b");
    move("a", "c");
    save("log", UNSYNCED);

    assert_int_equal(cut_power(), 0);
    expect("c/ c/model=a c/old=a new=2 ");
}

static void a_discarded_file_counts_as_destroyed(void **state)
{
    begin(state);
    commit_file("ck0");

    save("ck1", SYNCED);
    remove_path("ck0");
    save("ck2", SYNCED);
    remove_path("ck1");
    save("ck3", UNSYNCED);
    remove_path("ck2");

    cut_power();
    expect("ck0=ck0 ");
}

static void a_destroyed_replacement_undoes_the_removals_beside_it(void **state)
{
    begin(state);
    commit_checkpoint("data");

    remove_path("data/model");
    remove_path("data/old");
    save("data/model", UNSYNCED);

    cut_power();
    expect("data/ data/model=data data/old=data ");
}

/* The commit has turned the draft into a content, which is not durable yet. */
static void a_commit_in_flight_makes_no_difference(void **state)
{
    const struct replica_blob missing = {.kind = REPLICA_BLOB_CONTENT, .content.length = 1000};
    begin(state);
    commit_file("earlier");
    commit_file("ck1");

    remove_path("earlier");
    save("ck2", UNSYNCED);
    remove_path("ck1");
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(done(fixture, replica_view_settle(view, 2, &missing, 1000, NULL, 0, &fixture->log)), 0);

    cut_power();
    expect("ck1=ck1 ");
}

static void a_tree_that_was_removed_or_moved_whole_comes_back(void **state)
{
    begin(state);
    commit_checkpoint("a");
    commit_checkpoint("b");
    commit_checkpoint("c");

    assert_int_equal(remove_whole_at(fixture, view, "a"), 0);
    save("b/new", UNSYNCED);
    assert_int_equal(rename_by(fixture, view, "b", "moved", 0 /* by a graft */), 0);
    assert_int_equal(remove_whole_at(fixture, view, "c"), 0);

    cut_power();
    expect("b/ b/model=b b/old=b c/ c/model=c c/old=c ");
}

static void a_removal_that_has_waited_for_a_destroyed_save_is_undone(void **state)
{
    begin(state);
    commit_file("ck1");

    save("earlier", SYNCED);
    remove_path("ck1");
    save("ck2", UNSYNCED);
    assert_true(replica_view_removals_begin_save(view, support_path("ck2"), &fixture->log));
    assert_true(replica_view_removals_await(view, support_path("ck2"), &fixture->log));
    assert_int_equal(done(fixture, 0), 0);

    assert_int_equal(cut_power(), 1);
    expect("ck1=ck1 earlier=2 ");
}

/* Renames */

static void an_exchange_keeps_a_synced_file(void **state)
{
    begin(state);
    commit_file("current");

    save("log", UNSYNCED);
    save("new", SYNCED);
    assert_int_equal(exchange_by(fixture, view, "current", "new", 100), 0);

    cut_power();
    expect("current=3 new=current ");
}

static void nothing_returns_below_a_file(void **state)
{
    begin(state);
    commit_checkpoint("a");

    save("log", UNSYNCED);
    move("a", "b");
    save("a", SYNCED);

    cut_power();
    expect("a=3 b/ b/model=a b/old=a ");
}

static void nothing_returns_below_a_file_after_a_graft(void **state)
{
    begin(state);
    commit_checkpoint("a");

    save("log", UNSYNCED);
    assert_int_equal(rename_by(fixture, view, "a", "b", 0 /* by a graft */), 0);
    save("a", SYNCED);

    cut_power();
    expect("a=3 b/ b/model=a b/old=a ");
}

static void a_later_rename_does_not_split_a_graft(void **state)
{
    begin(state);
    commit_checkpoint("a");
    commit_file("other");

    save("log", UNSYNCED);
    assert_int_equal(rename_by(fixture, view, "a", "b", 0 /* by a graft */), 0);
    assert_int_equal(mkdir_at(fixture, view, "b/tmp"), 0);
    save("b/tmp/new", SYNCED);
    move("b/tmp", "b/final");
    remove_path("other");

    cut_power();
    expect("a/ a/model=a a/old=a b/ b/final/ b/final/new=3 other=other ");
}

static void a_surviving_file_stays_in_place(void **state)
{
    begin(state);
    commit_file("last");

    save("log", UNSYNCED);
    save("tmp", SYNCED);
    move("last", "backup");
    move("tmp", "last");

    cut_power();
    expect("backup=last last=3 ");
}

static void a_rotation_for_a_destroyed_file_is_undone(void **state)
{
    begin(state);
    commit_file("1");
    commit_file("2");
    commit_file("3");

    save("tmp", UNSYNCED);
    move("2", "3");
    move("1", "2");
    move("tmp", "1");

    cut_power();
    expect("1=1 2=2 3=3 ");
}

static void a_renamed_file_survives_a_destroyed_write_to_it(void **state)
{
    begin(state);
    commit_checkpoint("a");

    move("a", "b");
    save("b/model", UNSYNCED);

    cut_power();
    expect("a/ a/model=a a/old=a ");
}

static void save_directory(enum durability durability)
{
    assert_int_equal(mkdir_at(fixture, view, "tmp"), 0);
    assert_int_equal(mkdir_at(fixture, view, "tmp/sub"), 0);
    save("tmp/sub/config", SYNCED);
    save("tmp/model", durability);
}

static void a_damaged_directory_gets_its_old_name_back(void **state)
{
    begin(state);
    commit_checkpoint("ck");

    save_directory(UNSYNCED);
    move("ck", "trash");
    move("tmp", "ck");
    remove_path("trash/model");

    cut_power();
    expect("ck/ ck/model=ck ck/old=ck tmp/ tmp/sub/ tmp/sub/config=2 ");
}

static void an_exchange_with_a_damaged_directory_is_undone(void **state)
{
    begin(state);
    commit_checkpoint("ck");

    save_directory(UNSYNCED);
    save("tmp/old", SYNCED);
    assert_int_equal(exchange_by(fixture, view, "tmp", "ck", 100 /* name by name */), 0);

    cut_power();
    expect("ck/ ck/model=ck ck/old=ck tmp/ tmp/old=4 tmp/sub/ tmp/sub/config=2 ");
}

static void a_complete_directory_stays_in_place_without_the_old_files(void **state)
{
    begin(state);
    commit_checkpoint("ck");

    save("log", UNSYNCED);
    save_directory(SYNCED);
    remove_path("ck/model");
    remove_path("ck/old");
    remove_path("ck");
    move("tmp", "ck");

    cut_power();
    expect("ck/ ck/model=4 ck/sub/ ck/sub/config=3 ");
}

static void directories_that_have_changed_places_return(void **state)
{
    begin(state);
    commit_checkpoint("a");
    commit_checkpoint("b");

    save("log", UNSYNCED);
    move("b", "c");
    move("a", "b");
    move("c", "a");
    save("b/model", UNSYNCED);

    cut_power();
    expect("a/ a/model=a a/old=a b/ b/model=b b/old=b ");
}

static void the_links_of_a_destroyed_file_go_with_it(void **state)
{
    begin(state);
    commit_file("a");

    assert_int_equal(link_at(fixture, view, "a", "b"), 0);
    save("b", UNSYNCED);

    cut_power();
    expect("a=a ");
}

/* Random programs. The expectations come from the trees that the view has shown, and not from the rules. */

#define STEPS 14
#define SEEDS 300

static unsigned draw(uint64_t *seed, unsigned n)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(*seed >> 33) % n;
}

/* Many of these calls fail, which changes nothing. */
static void take_step(uint64_t *seed, bool may_sync)
{
    static const char *const FILES[] = {"f",       "g",     "h",       "a/model", "a/old",
                                        "b/model", "b/old", "c/model", "c/old"};
    static const char *const DIRECTORIES[] = {"a", "b", "c"};
    const char *file = FILES[draw(seed, 9)], *other_file = FILES[draw(seed, 9)];
    const char *directory = DIRECTORIES[draw(seed, 3)], *other_directory = DIRECTORIES[draw(seed, 3)];
    const unsigned kind = draw(seed, 12);

    if (kind < 3)
        (void)try_save(file, may_sync && draw(seed, 2) ? SYNCED : UNSYNCED);
    else if (kind < 5)
        (void)remove_at(fixture, view, file);
    else if (kind < 7)
        (void)rename_at(fixture, view, file, other_file);
    else if (kind < 10)
        (void)rename_at(fixture, view, directory, other_directory);
    else if (kind < 11)
        (void)remove_at(fixture, view, directory);
    else
        (void)mkdir_at(fixture, view, directory);
}

static bool has_data(const struct tree *tree, const char *data)
{
    char word[32];
    snprintf(word, sizeof word, "=%s ", data);
    return strstr(tree->text, word) != NULL;
}

static bool has_draft(const struct tree *tree, uint64_t draft)
{
    char data[24];
    snprintf(data, sizeof data, "%d", (int)draft);
    return has_data(tree, data);
}

static bool is_unsynced(uint64_t draft)
{
    for (size_t i = 0; i < unsynced_n; i++)
        if (unsynced[i] == draft)
            return true;
    return false;
}

static const char *const COMMITTED[] = {"f", "g", "a/model", "a/old", "b/model"};

/* trees[i] was shown before step i. Without an fsync, no later change may cost a file that was there before the first
 * destroyed write. */
static void check_committed_data(const struct tree trees[STEPS + 1], const struct tree *salvaged,
                                 uint64_t seed)
{
    size_t first = STEPS;

    for (size_t step = STEPS; step > 0; step--)
        for (uint64_t draft = 2; draft <= newest_draft; draft++)
            if (has_draft(&trees[STEPS], draft) && has_draft(&trees[step], draft))
                first = step - 1;

    for (size_t i = 0; i < sizeof COMMITTED / sizeof *COMMITTED; i++)
        if (has_data(&trees[first], COMMITTED[i]) && !has_data(salvaged, COMMITTED[i]))
            fail_msg("seed %d: %s is lost: %s", (int)seed, COMMITTED[i], salvaged->text);
}

static void run_program(uint64_t number)
{
    static struct tree trees[STEPS + 1];
    const bool may_sync = number % 2;
    uint64_t seed = number;

    assert_int_equal(mkdir_at(fixture, view, "a"), 0);
    assert_int_equal(mkdir_at(fixture, view, "b"), 0);
    for (size_t i = 0; i < sizeof COMMITTED / sizeof *COMMITTED; i++)
        assert_int_equal(put(fixture, view, COMMITTED[i], COMMITTED[i]), 0);
    commit(fixture, view);

    trees[0] = describe(view);
    for (size_t step = 1; step <= STEPS; step++) {
        take_step(&seed, may_sync);
        trees[step] = describe(view);
    }

    cut_power();
    const struct tree salvaged = describe(view);
    for (uint64_t draft = 2; draft <= newest_draft; draft++) {
        if (is_unsynced(draft))
            assert_false(has_draft(&salvaged, draft));
        else if (has_draft(&trees[STEPS], draft))
            assert_true(has_draft(&salvaged, draft));
    }
    if (!may_sync)
        check_committed_data(trees, &salvaged, number);
    expect(salvaged.text);
}

static void random_programs_lose_only_unsynced_data(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        void *own = NULL;
        setup(&own);
        begin(&own);
        run_program(seed);
        teardown(&own);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_removal_after_a_destroyed_write_is_undone),
        TEST(changes_before_the_first_destroyed_write_stay),
        TEST(a_discarded_file_counts_as_destroyed),
        TEST(a_destroyed_replacement_undoes_the_removals_beside_it),
        TEST(a_commit_in_flight_makes_no_difference),
        TEST(a_tree_that_was_removed_or_moved_whole_comes_back),
        TEST(a_removal_that_has_waited_for_a_destroyed_save_is_undone),
        TEST(an_exchange_keeps_a_synced_file),
        TEST(nothing_returns_below_a_file),
        TEST(nothing_returns_below_a_file_after_a_graft),
        TEST(a_later_rename_does_not_split_a_graft),
        TEST(a_surviving_file_stays_in_place),
        TEST(a_rotation_for_a_destroyed_file_is_undone),
        TEST(a_renamed_file_survives_a_destroyed_write_to_it),
        TEST(a_damaged_directory_gets_its_old_name_back),
        TEST(an_exchange_with_a_damaged_directory_is_undone),
        TEST(a_complete_directory_stays_in_place_without_the_old_files),
        TEST(directories_that_have_changed_places_return),
        TEST(the_links_of_a_destroyed_file_go_with_it),
        cmocka_unit_test(random_programs_lose_only_unsynced_data),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
