/* Hard links do not change what becomes of a write that meets another writer. */
#include "conflict_steps.h"

#include "replica/nameless.h"

static int note_other_name(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    return replica_view_intent_note_other_name(view, PATH(change->path), PATH(change->to), change->is_save,
                                               log);
}

/* The program has opened "last", but its mount has taken that for "best". */
static void a_save_through_either_name_conflicts_with_a_file_that_replaces_it(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        const bool is_save_later = i & 1, is_save_committed_later = i & 2;
        begin("last", "step 50");
        edit(STALE, link_path, (struct change){.path = "last", .to = "best"});
        commit(STALE);
        reload(OTHER);
        save(OTHER, "tmp", "theirs");

        if (is_save_later)
            edit(OTHER, rename_by_name, (struct change){.path = "tmp", .to = "last"});
        save(STALE, "best", "ours");
        edit(STALE, note_other_name, (struct change){.path = "best", .to = "last", .is_save = true});
        if (!is_save_later)
            edit(OTHER, rename_by_name, (struct change){.path = "tmp", .to = "last"});
        commit(is_save_committed_later ? OTHER : STALE);
        commit(is_save_committed_later ? STALE : OTHER);

        see("last", is_save_later ? "ours" : "theirs");
        see("best", "ours");
        assert_int_equal(copies_of(STALE).n + copies_of(OTHER).n + lost_versions(), 1);
        end();
    }
}

/* No commit begins in between. */
static void rename_away_and_back(const char *path)
{
    struct change away = {.path = path, .to = "away"};

    assert_int_equal(world_edit(three.world, STALE, &three.views[STALE], rename_by_name, &away), 0);
    edit(STALE, rename_by_name, (struct change){.path = "away", .to = path});
}

/* What STALE does with the names of its file around a write. Each letter is one step:
 *
 *   w, W   write through "run/log", or through "link"     c, C   commit, or begin a commit
 *   l      make that link                                 p      pause until a voter has removed nameless objects
 *   u      remove it                                      f, d   rename the file, or its directory, away and back
 *   m      change the mode                                r      reload */
static void take_step(char step, void (*write)(const char *path))
{
    switch (step) {
    case 'w':
        write("run/log");
        break;
    case 'W':
        write("link");
        break;
    case 'l':
        edit(STALE, link_path, (struct change){.path = "run/log", .to = "link"});
        break;
    case 'u':
        edit(STALE, remove_path, (struct change){.path = "link"});
        break;
    case 'm':
        edit(STALE, set_mode, (struct change){.path = "run/log", .mode = 0600});
        break;
    case 'p':
        world_run_for(three.world, 2 * REPLICA_NAMELESS_PAUSE_MS);
        break;
    case 'r':
        reload(STALE);
        break;
    case 'c':
        commit(STALE);
        break;
    case 'C':
        start_commit(STALE, REPLICA_COMMIT_TIMER);
        break;
    case 'f':
        rename_away_and_back("run/log");
        break;
    default:
        assert_int_equal(step, 'd');
        rename_away_and_back("run");
    }
}

static void take_steps(const char *steps, void (*write)(const char *path))
{
    for (const char *step = steps; *step != '\0'; step++)
        take_step(*step, write);
    commit(STALE);
}

static const char *const DETOURS[] = {"wl", "lw",  "wlu",  "luw",  "lcw",   "lcwu", "lucw", "lucpw",
                                      "lW", "lWu", "lcWu", "lCWu", "lcWcu", "lfw",  "wf",   "wd"};

static void append_own_line(const char *path)
{
    append(STALE, path, "b\n");
}

static void links_and_renames_keep_no_appended_line_from_merging(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof DETOURS / sizeof *DETOURS; i++) {
        begin("run/log", "head\n");
        append(OTHER, "run/log", "a\n");
        commit(OTHER);

        take_steps(DETOURS[i], append_own_line);
        see("run/log", "head\na\nb\n");
        take_steps("w", append_own_line);
        see("run/log", "head\na\nb\nb\n");
        assert_int_equal(lost_versions(), 0);
        assert_int_equal(copies_of(STALE).n, 0);
        end();
    }
}

static void change_own_rows(const char *path)
{
    change_in_place(STALE, path, "rows: b");
}

static void links_and_renames_hide_no_conflict_of_a_change_in_place(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof DETOURS / sizeof *DETOURS; i++) {
        begin("run/log", "rows: 0");
        change_in_place(OTHER, "run/log", "rows: a");
        commit(OTHER);

        take_steps(DETOURS[i], change_own_rows);
        see("run/log", "rows: a");
        see_copy("", "rows: b", true);
        end();
    }
}

static void lines_reach_the_file_that_has_replaced_a_hard_link(void **state)
{
    (void)state;
    begin("run/log", "head\n");
    take_steps("l", NULL);
    reload(OTHER);
    save(OTHER, "new", "rotated\n");
    edit(OTHER, rename_by_name, (struct change){.path = "new", .to = "run/log"});
    commit(OTHER);

    take_steps("uw", append_own_line);
    see("run/log", "rotated\nb\n");
    end();
}

static uint32_t links_of(const char *path)
{
    struct replica_version version = {0};

    reload(JUDGE);
    assert_int_equal(replica_view_lookup(view_of(JUDGE), PATH(path), &version), 0);
    const uint32_t links = version.links;
    replica_version_close(&version);
    return links;
}

static void a_mode_stays_whether_a_link_is_committed_before_or_after_it(void **state)
{
    (void)state;
    for (int is_link_first = 0; is_link_first < 2; is_link_first++) {
        begin("model", "step 50");
        edit(OTHER, link_path, (struct change){.path = "model", .to = "best"});
        edit(STALE, set_mode, (struct change){.path = "model", .mode = 0600});
        commit(is_link_first ? OTHER : STALE);
        commit(is_link_first ? STALE : OTHER);

        assert_int_equal(mode_of("model"), 0600);
        see("best", "step 50");
        if (is_link_first)
            assert_int_equal(mode_of("best"), 0600);

        edit(STALE, set_mode, (struct change){.path = "model", .mode = 0400});
        commit_with(STALE, REPLICA_COMMIT_REQUESTED);
        assert_int_equal(mode_of("model"), 0400);
        assert_int_equal(lost_versions(), 0);
        end();
    }
}

static void a_first_link_leaves_the_links_of_another_writer_alone(void **state)
{
    (void)state;
    begin("run/log", "head\n");
    edit(OTHER, link_path, (struct change){.path = "run/log", .to = "theirs"});
    commit(OTHER);
    take_steps("l", NULL);
    assert_int_equal(links_of("theirs"), 2);

    append(OTHER, "theirs", "a\n");
    commit(OTHER);
    see("run/log", "head\na\n");
    take_steps("W", append_own_line);
    see("run/log", "head\na\nb\n");
    end();
}

/* Names that the other writer has removed */

static void begin_linked(const char *text)
{
    begin("run/log", text);
    take_steps("l", NULL);
    reload(STALE);
    reload(OTHER);
}

static void remove_elsewhere(const char *path)
{
    edit(OTHER, remove_path, (struct change){.path = path});
    commit(OTHER);
}

static void a_write_revives_no_removed_name_while_the_file_has_another(void **state)
{
    (void)state;
    begin_linked("head\n");
    remove_elsewhere("run/log");

    take_steps("wcw", append_own_line);
    see("link", "head\nb\nb\n");
    assert_int_equal(mode_of("run/log"), 0);
    assert_int_equal(copies_of(STALE).n, 0);
    end();
}

static void a_log_whose_last_name_was_removed_begins_again(void **state)
{
    static const char *const STEPS[] = {"ucw", "ucpw"};
    (void)state;

    for (size_t i = 0; i < sizeof STEPS / sizeof *STEPS; i++) {
        begin_linked("head\n");
        remove_elsewhere("run/log");

        take_steps(STEPS[i], append_own_line);
        see("run/log", "b\n");
        assert_int_equal(copies_of(STALE).n, 0);
        end();
    }
}

static void a_linked_log_that_was_written_and_removed_begins_again(void **state)
{
    (void)state;
    begin_linked("head\n");
    append(OTHER, "run/log", "a\n");
    remove_elsewhere("link");
    remove_elsewhere("run/log");

    take_steps("wcw", append_own_line);
    see("run/log", "b\nb\n");
    assert_int_equal(copies_of(STALE).n, 0);
    end();
}

/* The program may have opened either name, whichever its mount has guessed. */
static void a_write_outlives_the_only_name_that_it_has_reached(void **state)
{
    static const char *const STEPS[] = {"wu", "uw", "Wu", "wcu", "Wcu", "wCu", "wcmu", "wcur"};
    (void)state;

    for (size_t i = 0; i < sizeof STEPS / sizeof *STEPS; i++) {
        begin_linked("head\n");
        remove_elsewhere("run/log");

        take_steps(STEPS[i], append_own_line);
        assert_int_equal(mode_of("link"), 0);
        see_copy("", "head\nb\n", true);
        end();
    }
}

static void a_new_file_at_the_removed_name_hides_no_stranded_write(void **state)
{
    (void)state;
    begin_linked("head\n");
    remove_elsewhere("run/log");
    take_steps("w", append_own_line);
    test_publish(&three, OTHER, "run/log", "new\n");

    take_steps("u", NULL);
    see("run/log", "new\n");
    see_copy("", "head\nb\n", true);
    end();
}

/* Here the remover's commit finds the write. */
static void a_write_outlives_earlier_removals_that_are_committed_one_by_one(void **state)
{
    (void)state;
    begin_linked("head\n");
    remove_elsewhere("run/log");
    edit(OTHER, remove_path, (struct change){.path = "link"});
    take_steps("w", append_own_line);
    commit(OTHER);

    const struct copies copies = copies_of(OTHER);
    assert_int_equal(copies.n, 1);
    see(copies.last, "head\nb\n");
    end();
}

static int remove_whole(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    return replica_view_remove_whole(view, PATH(((struct change *)context)->path), log);
}

/* A graft removes the last name without ending its object. */
static void a_name_that_the_view_has_seen_go_strands_no_write(void **state)
{
    (void)state;
    for (int reloads = 0; reloads < 2; reloads++) {
        begin_linked("head\n");
        take_steps(reloads ? "ucwcr" : "ucw", append_own_line);

        edit(STALE, remove_whole, (struct change){.path = "run"});
        commit(STALE);
        assert_int_equal(copies_of(STALE).n, 0);
        end();
    }
}

#define OWNER 1000

static int set_owner(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    struct replica_version version = {0};

    int rv = replica_view_lookup(view, PATH(change->path), &version);
    version.entry.uid = OWNER;
    if (rv == 0)
        rv = replica_view_write(view, PATH(change->path), &version.entry, log);
    replica_version_close(&version);
    return rv;
}

/* Only its owner may enter lost+found-…. */
static void the_copy_of_a_linked_file_is_in_a_directory_of_its_owner(void **state)
{
    struct replica_version directory = {0};
    (void)state;
    begin_linked("head\n");
    remove_elsewhere("run/log");

    append_own_line("run/log");
    edit(STALE, set_owner, (struct change){.path = "run/log"});
    take_steps("cu", NULL);

    const struct copies copies = copies_of(STALE);
    const struct replica_path top = {copies.last, strcspn(copies.last, "/")};
    reload(JUDGE);
    assert_int_equal(copies.n, 1);
    assert_int_equal(replica_view_lookup(view_of(JUDGE), top, &directory), 0);
    assert_int_equal(directory.entry.uid, OWNER);
    replica_version_close(&directory);
    end();
}

static void two_writers_remove_a_file_that_neither_has_written_since(void **state)
{
    (void)state;
    for (int is_written_before = 0; is_written_before < 2; is_written_before++) {
        begin_linked("head\n");
        take_steps(is_written_before ? "w" : "m", append_own_line);
        reload(OTHER);
        remove_elsewhere("run/log");

        take_steps("mu", NULL);
        assert_int_equal(mode_of("run/log") + mode_of("link"), 0);
        assert_int_equal(copies_of(STALE).n, 0);
        end();
    }
}

/* Random steps */

#define RANDOM_STEPS 7

enum rival { RESTS, APPENDS, REPLACES, REMOVES, RENAMES, REMOVES_LINK, REMOVES_BOTH, RIVALS };

static bool is_shown(size_t node, const char *path, const char *text)
{
    struct replica_buffer bytes = {0};

    const bool has_text = world_view_read(three.world, node, &three.views[node], path, &bytes) == 0 &&
                          replica_buffer_append(&bytes, "", 1) == 0 &&
                          strstr((const char *)bytes.data, text) != NULL;
    replica_buffer_close(&bytes);
    return has_text;
}

static void act_as_rival(enum rival rival)
{
    reload(OTHER);
    if (rival == APPENDS)
        append(OTHER, "run/log", "a\n");
    if (rival == REPLACES) {
        save(OTHER, "new", "a\n");
        edit(OTHER, rename_by_name, (struct change){.path = "new", .to = "run/log"});
    }
    if (rival == RENAMES)
        edit(OTHER, rename_by_name, (struct change){.path = "run/log", .to = "rotated"});
    if (rival == REMOVES || rival == REMOVES_BOTH)
        edit(OTHER, remove_path, (struct change){.path = "run/log"});
    if ((rival == REMOVES_LINK || rival == REMOVES_BOTH) && is_shown(OTHER, "link", ""))
        edit(OTHER, remove_path, (struct change){.path = "link"});
    commit(OTHER);
}

static void save_own_text(const char *path)
{
    save(STALE, path, "b\n");
}

/* A mount counts a write for each name that its programs have used. */
static void note_both_names(bool is_save)
{
    if (!is_shown(STALE, "run/log", "") || !is_shown(STALE, "link", ""))
        return;
    edit(STALE, note_other_name, (struct change){.path = "run/log", .to = "link", .is_save = is_save});
    edit(STALE, note_other_name, (struct change){.path = "link", .to = "run/log", .is_save = is_save});
}

static char draw_step(struct gossip_random *random)
{
    const char *choices = "wlllcccCpmfdr";

    /* A reload may have shown that the other writer has removed the file. */
    if (!is_shown(STALE, "run/log", ""))
        choices = "wc";
    else if (is_shown(STALE, "link", ""))
        choices = "wWWWuuucccCpmfdr";
    return choices[gossip_random_below(random, strlen(choices))];
}

static bool has_volume_text(const char *text)
{
    const struct copies copies = copies_of(STALE);
    const char *const places[] = {"run/log", "link", "rotated", copies.last};
    bool has_text = false;

    reload(JUDGE);
    for (size_t i = 0; i < sizeof places / sizeof *places; i++)
        has_text |= is_shown(JUDGE, places[i], text);
    return has_text;
}

static void try_seed(uint64_t seed)
{
    static void (*const WRITES[])(const char *) = {append_own_line, change_own_rows, save_own_text};
    struct gossip_random random;
    char steps[RANDOM_STEPS + 1] = "";
    bool is_ours_kept = false;

    gossip_random_init(&random, seed, 0 /* stream */);
    void (*const write)(const char *) = WRITES[gossip_random_below(&random, 3)];
    const enum rival rival = (enum rival)gossip_random_below(&random, RIVALS);
    if (gossip_random_below(&random, 2) == 0)
        begin_linked("rows: 0");
    else
        begin("run/log", "rows: 0");
    act_as_rival(rival);

    /* The writer gives up its text only by removing the last name that shows it. */
    for (size_t i = 0; i < RANDOM_STEPS; i++) {
        steps[i] = draw_step(&random);
        take_step(steps[i], write);
        if (strchr("wW", steps[i]) != NULL)
            note_both_names(write == save_own_text);
        if (strchr("wWu", steps[i]) != NULL)
            is_ours_kept = is_shown(STALE, "run/log", "b") || is_shown(STALE, "link", "b");
    }
    take_steps("cp", NULL);

    /* After a reload, a write may knowingly replace their text. */
    const bool has_seen = strchr(steps, 'r') != NULL;
    const bool is_theirs_kept = (rival == APPENDS || rival == REPLACES) &&
                                (write == append_own_line || (write == change_own_rows && !has_seen));
    const bool is_merged = rival == RESTS || (rival == APPENDS && write == append_own_line);

    if (is_ours_kept && !has_volume_text("b"))
        fail_msg("seed %d, steps %s: our write is lost", (int)seed, steps);
    if (is_theirs_kept && !has_volume_text("a"))
        fail_msg("seed %d, steps %s: their write is lost", (int)seed, steps);
    if (is_merged && copies_of(STALE).n > 0)
        fail_msg("seed %d, steps %s: a false conflict", (int)seed, steps);
    end();
}

static void the_volume_keeps_each_write_that_the_view_still_shows(void **state)
{
    const uint64_t seeds = getenv("REMORA_TEST_LONG") != NULL ? 5000 : 150;
    (void)state;

    for (uint64_t seed = 1; seed <= seeds; seed++)
        try_seed(seed);
}

static void a_link_after_a_failed_commit_does_not_make_a_save_later(void **state)
{
    (void)state;
    begin("model", "step 100");
    save(STALE, "model", "step 200");
    save(OTHER, "model", "step 9000");
    commit(OTHER);

    world_link_isolate(three.world, STALE);
    struct world_call *call = start_commit(STALE, REPLICA_COMMIT_TIMER);
    world_run_for(three.world, 100);
    edit(STALE, link_path, (struct change){.path = "model", .to = "best"});
    assert_int_not_equal(world_call_wait(three.world, call), 0);
    world_link_rejoin(three.world, STALE);
    world_run_for(three.world, 20000); /* The voters take the node for alive again. */
    commit(STALE);

    see("model", "step 9000");
    see("best", "step 200");
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_save_through_either_name_conflicts_with_a_file_that_replaces_it),
        cmocka_unit_test(links_and_renames_keep_no_appended_line_from_merging),
        cmocka_unit_test(links_and_renames_hide_no_conflict_of_a_change_in_place),
        cmocka_unit_test(lines_reach_the_file_that_has_replaced_a_hard_link),
        cmocka_unit_test(a_mode_stays_whether_a_link_is_committed_before_or_after_it),
        cmocka_unit_test(a_first_link_leaves_the_links_of_another_writer_alone),
        cmocka_unit_test(a_link_after_a_failed_commit_does_not_make_a_save_later),
        cmocka_unit_test(a_write_revives_no_removed_name_while_the_file_has_another),
        cmocka_unit_test(a_log_whose_last_name_was_removed_begins_again),
        cmocka_unit_test(a_linked_log_that_was_written_and_removed_begins_again),
        cmocka_unit_test(a_write_outlives_the_only_name_that_it_has_reached),
        cmocka_unit_test(a_new_file_at_the_removed_name_hides_no_stranded_write),
        cmocka_unit_test(a_write_outlives_earlier_removals_that_are_committed_one_by_one),
        cmocka_unit_test(a_name_that_the_view_has_seen_go_strands_no_write),
        cmocka_unit_test(the_copy_of_a_linked_file_is_in_a_directory_of_its_owner),
        cmocka_unit_test(two_writers_remove_a_file_that_neither_has_written_since),
        cmocka_unit_test(the_volume_keeps_each_write_that_the_view_still_shows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
