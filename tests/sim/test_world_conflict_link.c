/* Hard links do not change what becomes of a write that meets another writer. */
#include "conflict_steps.h"

static int note_other_name(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    return replica_view_intent_note_other_name(view, PATH(change->path), PATH(change->to), log);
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
        edit(STALE, note_other_name, (struct change){.path = "best", .to = "last"});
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

/* What STALE does with the names of its file around a write. Each letter is one step. */
static void take_steps(const char *steps, void (*write)(const char *path))
{
    for (const char *step = steps; *step != '\0'; step++) {
        switch (*step) {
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
        case 'c':
            commit(STALE);
            break;
        case 'C':
            start_commit(STALE, REPLICA_COMMIT_TIMER);
            break;
        case 'f':
            edit(STALE, rename_by_name, (struct change){.path = "run/log", .to = "away"});
            edit(STALE, rename_by_name, (struct change){.path = "away", .to = "run/log"});
            break;
        default:
            assert_int_equal(*step, 'd');
            edit(STALE, rename_by_name, (struct change){.path = "run", .to = "away"});
            edit(STALE, rename_by_name, (struct change){.path = "away", .to = "run"});
        }
    }
    commit(STALE);
}

/* w: write; l: link; W: write through that link; u: remove it; c: commit; C: begin a commit; f and d: rename the file or its directory
 * away and back */
static const char *const DETOURS[] = {"wl", "lw",  "wlu",  "luw",  "lcw",   "lcwu", "lucw",
                                      "lW", "lWu", "lcWu", "lCWu", "lcWcu", "wf",   "wd"};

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_save_through_either_name_conflicts_with_a_file_that_replaces_it),
        cmocka_unit_test(links_and_renames_keep_no_appended_line_from_merging),
        cmocka_unit_test(links_and_renames_hide_no_conflict_of_a_change_in_place),
        cmocka_unit_test(lines_reach_the_file_that_has_replaced_a_hard_link),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
