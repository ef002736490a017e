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

static void rename_file(const char *from, const char *to)
{
    edit(STALE, rename_by_name, (struct change){.path = from, .to = to});
}

static void another_writers_mode_follows_a_rename(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 32; i++) {
        const bool is_whole = i & 1, is_explicit = i & 2, has_appended = i & 4, reloads = i & 8,
                   commits = i & 16;
        begin("run/key", "secret\n");
        edit(OTHER, set_mode, (struct change){.path = "run/key", .mode = 0600});
        edit(OTHER, set_mode, (struct change){.path = "run", .mode = 0700});
        commit(OTHER);

        edit(STALE, is_whole ? rename_whole : rename_by_name, (struct change){.path = "run", .to = "away"});
        if (commits)
            commit(STALE);
        if (reloads)
            reload(STALE);
        edit(STALE, is_whole ? rename_whole : rename_by_name, (struct change){.path = "away", .to = "done"});
        rename_file("done/key", "done/kept");
        if (has_appended)
            append(STALE, "done/kept", "more\n");
        commit_with(STALE, is_explicit ? REPLICA_COMMIT_REQUESTED : REPLICA_COMMIT_TIMER);

        see("done/kept", has_appended ? "secret\nmore\n" : "secret\n");
        assert_int_equal(mode_of("done/kept"), 0600);
        assert_int_equal(mode_of("done"), 0700);
        assert_int_equal(mode_of("run"), 0);
        assert_int_equal(lost_versions(), 0);
        end();
    }
}

static void a_mode_follows_another_writers_renames(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 16; i++) {
        const bool is_whole = i & 1, is_explicit = i & 2, reloads = i & 4, has_appended = i & 8;
        begin("run/key", "secret\n");
        edit(STALE, set_mode, (struct change){.path = "run/key", .mode = 0600});
        edit(STALE, set_mode, (struct change){.path = "run", .mode = 0700});

        edit(OTHER, is_whole ? rename_whole : rename_by_name, (struct change){.path = "run", .to = "done"});
        commit(OTHER);
        edit(OTHER, rename_by_name, (struct change){.path = "done/key", .to = "done/kept"});
        commit(OTHER);
        if (has_appended)
            append(OTHER, "done/kept", "more\n");
        commit(OTHER);

        if (reloads)
            reload(STALE);
        commit_with(STALE, is_explicit ? REPLICA_COMMIT_REQUESTED : REPLICA_COMMIT_TIMER);

        see("done/kept", has_appended ? "secret\nmore\n" : "secret\n");
        assert_int_equal(mode_of("done/kept"), 0600);
        assert_int_equal(mode_of("done"), 0700);
        assert_int_equal(mode_of("run"), 0);
        assert_int_equal(lost_versions(), 0);
        end();
    }
}

static void a_mode_reaches_both_names_if_both_writers_rename(void **state)
{
    (void)state;
    begin("key", "secret");
    edit(OTHER, rename_by_name, (struct change){.path = "key", .to = "theirs"});
    commit(OTHER);

    edit(STALE, set_mode, (struct change){.path = "key", .mode = 0600});
    rename_file("key", "ours");
    commit(STALE);

    assert_int_equal(mode_of("theirs"), 0600);
    assert_int_equal(mode_of("ours"), 0600);
    assert_int_equal(lost_versions(), 0);
    end();
}

static void a_mode_opens_no_other_file_at_the_new_name(void **state)
{
    (void)state;
    begin("notes", "public");
    edit(OTHER, rename_by_name, (struct change){.path = "notes", .to = "key"});
    commit(OTHER);
    save(OTHER, "key", "secret");
    commit(OTHER);
    const uint32_t mode = mode_of("key");

    edit(STALE, set_mode, (struct change){.path = "notes", .mode = 0777});
    commit(STALE);

    see("key", "secret");
    assert_int_equal(mode_of("key"), mode);
    end();
}

static void another_writers_mode_survives_links_and_overwrites(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        const enum replica_commit_cause cause = i & 1 ? REPLICA_COMMIT_REQUESTED : REPLICA_COMMIT_TIMER;
        const bool is_linked = i & 2;
        begin("key", "secret");
        edit(OTHER, set_mode, (struct change){.path = "key", .mode = 0600});
        commit(OTHER);

        if (is_linked)
            edit(STALE, link_path, (struct change){.path = "key", .to = "link"});
        for (int saves = 0; saves < 3; saves++) {
            if (saves > 0)
                save(STALE, "key", saves == 1 ? "new secret" : "newer secret");
            commit_with(STALE, cause);
            assert_int_equal(mode_of("key"), 0600);
            assert_int_equal(mode_of("link"), is_linked ? 0600 : 0);
        }
        see("key", "newer secret");
        end();
    }
}

static void a_rotated_log_loses_the_permissions_that_another_writer_has_withdrawn(void **state)
{
    (void)state;
    begin("log", "one\n");
    edit(OTHER, set_mode, (struct change){.path = "log", .mode = 0700});
    append(OTHER, "log", "two\n");
    commit(OTHER);

    rename_file("log", "log.1");
    commit(STALE);

    see("log", "one\ntwo\n");
    see("log.1", "one\n");
    assert_int_equal(mode_of("log.1"), 0600);
    end();
}

/* Each bit of `i` chooses a step's way: the file or its directory moves, by name or by a graft, and with or without a commit. */
static void an_append_merges_however_its_file_has_gone_away_and_back(void **state)
{
    static const struct change WAYS[][3] = {
        {{.path = "run/log", .to = "run/a"},
         {.path = "run/a", .to = "run/b"},
         {.path = "run/b", .to = "run/log"}},
        {{.path = "run", .to = "a"}, {.path = "a", .to = "b"}, {.path = "b", .to = "run"}}};
    (void)state;

    for (unsigned i = 0; i < 256; i++) {
        const bool is_directory = i & 1, appends_again = i & 2;
        const unsigned commits = i >> 2 & 7, grafts = i >> 5;
        if (grafts != 0 && !is_directory)
            continue;

        begin("run/log", "head\n");
        append(OTHER, "run/log", "theirs\n");
        commit(OTHER);

        append(STALE, "run/log", "ours\n");
        for (unsigned step = 0; step < 3; step++) {
            if (commits >> step & 1)
                commit(STALE);
            edit(STALE, grafts >> step & 1 ? rename_whole : rename_by_name, WAYS[is_directory][step]);
        }

        if (appends_again)
            append(STALE, "run/log", "again\n");
        commit(STALE);

        see("run/log", appends_again ? "head\ntheirs\nours\nagain\n" : "head\ntheirs\nours\n");
        assert_int_equal(copies_of(STALE).n, 0);
        assert_int_equal(lost_versions(), 0);
        end();
    }
}

/* Their append has begun the removed path again, so their file lacks the old lines. */
static void a_file_that_returns_to_a_taken_path_is_kept(void **state)
{
    (void)state;
    begin("log", "head\n");
    rename_file("log", "away");
    commit(STALE);
    append(OTHER, "log", "theirs\n");
    commit(OTHER);

    rename_file("away", "log");
    commit(STALE);

    see("log", "theirs\n");
    see_copy("", "head\n", false);
    end();
}

static void a_file_returns_to_a_path_that_another_writer_has_used_meanwhile(void **state)
{
    (void)state;
    begin("model", "step 100");
    rename_file("model", "away");
    commit(STALE);
    reload(OTHER);
    test_publish(&three, OTHER, "model", "temporary");
    edit(OTHER, remove_path, (struct change){.path = "model"});
    commit(OTHER);

    rename_file("away", "model");
    commit(STALE);

    see("model", "step 100");
    end();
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
        cmocka_unit_test(another_writers_mode_follows_a_rename),
        cmocka_unit_test(a_mode_follows_another_writers_renames),
        cmocka_unit_test(a_mode_reaches_both_names_if_both_writers_rename),
        cmocka_unit_test(a_mode_opens_no_other_file_at_the_new_name),
        cmocka_unit_test(another_writers_mode_survives_links_and_overwrites),
        cmocka_unit_test(a_rotated_log_loses_the_permissions_that_another_writer_has_withdrawn),
        cmocka_unit_test(an_append_merges_however_its_file_has_gone_away_and_back),
        cmocka_unit_test(a_file_that_returns_to_a_taken_path_is_kept),
        cmocka_unit_test(a_file_returns_to_a_path_that_another_writer_has_used_meanwhile),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
