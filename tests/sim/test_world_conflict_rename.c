/* A rename in a stale view reverts no data, and removes no version that the view has not seen. */
#include "conflict_steps.h"

static void a_new_name_has_the_old_version_and_the_old_name_the_new_one(void **state)
{
    (void)state;
    static const struct {
        int (*function)(void *, struct replica_view *, struct replica_kv_batch *);
        struct change change;
    } CASES[] = {{link_path, {.path = "run/model", .to = "best/model"}},
                 {rename_by_name, {.path = "run/model", .to = "best/model"}},
                 {rename_by_name, {.path = "run", .to = "best"}},
                 {rename_whole, {.path = "run", .to = "best"}}};

    for (size_t i = 0; i < 2 * sizeof CASES / sizeof *CASES; i++) {
        const bool is_save_committed_first = i % 2;
        begin("run/model", "step 100");
        if (i / 2 < 2)
            test_put_text(three.world, STALE, &three.views[STALE], "best/notes", "");

        save(OTHER, "run/model", "step 9000");
        edit(STALE, CASES[i / 2].function, CASES[i / 2].change);
        commit(is_save_committed_first ? OTHER : STALE);
        commit(is_save_committed_first ? STALE : OTHER);

        see("run/model", "step 9000");
        see("best/model", "step 100");
        end();
    }
}

static void a_rename_away_and_back_is_no_save(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 8; i++) {
        const bool is_whole = i & 1, has_commit_between = i & 2, is_save_committed_first = i & 4;
        begin("run/model", "step 100");
        save(OTHER, "run/model", "step 9000");
        if (is_save_committed_first)
            commit(OTHER);

        edit(STALE, is_whole ? rename_whole : rename_by_name, (struct change){.path = "run", .to = "away"});
        if (has_commit_between)
            commit(STALE);
        edit(STALE, is_whole ? rename_whole : rename_by_name, (struct change){.path = "away", .to = "run"});
        commit_with(STALE, REPLICA_COMMIT_REQUESTED);
        if (!is_save_committed_first)
            commit(OTHER);

        see("run/model", "step 9000");
        assert_int_equal(mode_of("away/model"), 0);
        end();
    }
}

static void a_rename_after_a_rename_back_is_no_removal(void **state)
{
    (void)state;
    for (int reloads = 0; reloads < 2; reloads++) {
        begin("model", "step 100");
        save(OTHER, "model", "step 9000");
        commit(OTHER);

        edit(STALE, rename_by_name, (struct change){.path = "model", .to = "away"});
        edit(STALE, rename_by_name, (struct change){.path = "away", .to = "model"});
        if (reloads)
            reload(STALE);
        edit(STALE, rename_by_name, (struct change){.path = "model", .to = "kept"});
        commit(STALE);

        see("model", "step 9000");
        see("kept", "step 100");
        end();
    }
}

/* A directory's size decides whether it moves by a graft, but so do the free places for grafts. So each rename may take either way. */
static void a_directory_that_goes_away_back_and_away_again_removes_no_save(void **state)
{
    static const struct change RENAMES[] = {
        {.path = "run", .to = "away"}, {.path = "away", .to = "run"}, {.path = "run", .to = "kept"}};
    enum { NOTHING, RELOAD, COMMIT, PAUSES };
    (void)state;

    for (unsigned i = 0; i < 8 * PAUSES * PAUSES; i++) {
        const unsigned grafts = i % 8, pauses[] = {i / 8 % PAUSES, i / 8 / PAUSES, COMMIT};
        begin("run/model", "step 100");
        test_publish(&three, OTHER, "run/state/rate", "0.1");
        reload(STALE);
        save(OTHER, "run/model", "step 9000");
        commit(OTHER);

        for (unsigned step = 0; step < 3; step++) {
            edit(STALE, grafts >> step & 1 ? rename_whole : rename_by_name, RENAMES[step]);
            if (pauses[step] == RELOAD)
                reload(STALE);
            else if (pauses[step] == COMMIT)
                commit(STALE);
        }

        see("run/model", "step 9000");
        see("kept/model", "step 100");
        see("kept/state/rate", "0.1");
        assert_int_equal(mode_of("run/state/rate"), 0);
        assert_int_equal(mode_of("away/model"), 0);
        end();
    }
}

static int step_rename(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;

    assert_int_equal(replica_view_rename(view, PATH(change->path), PATH(change->to), 1 /* name */, log),
                     REPLICA_E_AGAIN);
    return 0;
}

/* The view's own removal of a name is no conflict for the rename that brings the name back. */
static void a_commit_during_a_rename_back_loses_no_file(void **state)
{
    const struct change back = {.path = "away", .to = "run"};
    (void)state;

    for (int reloads = 0; reloads < 2; reloads++) {
        begin("run/model", "step 100");
        test_publish(&three, OTHER, "run/optimizer", "moments");
        test_publish(&three, OTHER, "run/scheduler", "rate");
        reload(STALE);
        edit(STALE, rename_by_name, (struct change){.path = "run", .to = "away"});

        edit(STALE, step_rename, back);
        edit(STALE, step_rename, back); /* The first file is staged, and not yet shown. */
        commit(STALE);
        edit(STALE, rename_by_name, back);
        if (reloads)
            reload(STALE);
        commit(STALE);

        see("run/model", "step 100");
        assert_int_equal(mode_of("away/model"), 0);
        end();
    }
}

/* The graft back leaves no record that could say that the file has returned. */
static void a_change_after_a_graft_back_is_no_save(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        const bool is_in_place = i & 1, is_away_whole = i & 2;
        begin("run/model", "step 100");
        save(OTHER, "run/model", "step 9000");
        commit(OTHER);

        edit(STALE, is_away_whole ? rename_whole : rename_by_name,
             (struct change){.path = "run", .to = "away"});
        edit(STALE, rename_whole, (struct change){.path = "away", .to = "run"});
        if (is_in_place)
            change_in_place(STALE, "run/model", "step 101");
        else
            edit(STALE, set_mode, (struct change){.path = "run/model", .mode = 0600});
        commit(STALE);

        see("run/model", "step 9000");
        if (is_in_place)
            see_copy("", "step 101", true);
        else
            assert_int_equal(mode_of("run/model"), 0600);
        end();
    }
}

/* A graft takes one step, so a commit can only be in flight around it. */
static void a_commit_around_a_graft_back_loses_no_file(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 16; i++) {
        const bool is_away_whole = i & 1, reloads = i & 2, has_rival = i & 4, is_refused_first = i & 8;
        begin("run/model", "step 100");
        test_publish(&three, OTHER, "run/state/rate", "0.1");
        reload(STALE);
        edit(STALE, is_away_whole ? rename_whole : rename_by_name,
             (struct change){.path = "run", .to = "away"});

        /* A commit that has not heard of the rival fails its condition, and begins again. */
        if (has_rival && is_refused_first)
            world_link_isolate(three.world, STALE);
        if (has_rival) {
            save(OTHER, "run/model", "step 9000");
            commit(OTHER);
        }

        world_link_isolate(three.world, STALE);
        struct world_call *call = start_commit(STALE, REPLICA_COMMIT_TIMER);
        world_run_for(three.world, 100);
        assert_int_not_equal(replica_view_info(view_of(STALE))->commit, REPLICA_COMMIT_NONE);
        edit(STALE, rename_whole, (struct change){.path = "away", .to = "run"});
        world_link_rejoin(three.world, STALE);
        assert_int_equal(world_call_wait(three.world, call), 0);

        if (reloads)
            reload(STALE);
        commit(STALE);

        see("run/model", has_rival ? "step 9000" : "step 100");
        see("run/state/rate", "0.1");
        assert_int_equal(mode_of("away/model"), 0);
        end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_name_has_the_old_version_and_the_old_name_the_new_one),
        cmocka_unit_test(a_rename_away_and_back_is_no_save),
        cmocka_unit_test(a_rename_after_a_rename_back_is_no_removal),
        cmocka_unit_test(a_directory_that_goes_away_back_and_away_again_removes_no_save),
        cmocka_unit_test(a_commit_during_a_rename_back_loses_no_file),
        cmocka_unit_test(a_change_after_a_graft_back_is_no_save),
        cmocka_unit_test(a_commit_around_a_graft_back_loses_no_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
