/* An earlier save or removal never replaces a later one, and attributes revert no data. */
#include "conflict_steps.h"

/* Saves and removals */

static void the_later_save_wins_whichever_is_committed_first(void **state)
{
    (void)state;
    for (int is_late = 0; is_late < 2; is_late++) {
        begin("run/model", "step 50");
        save(STALE, "run/model", "step 100");
        save(OTHER, "run/model", "step 9000");
        commit(is_late ? OTHER : STALE);
        commit(is_late ? STALE : OTHER);

        see("run/model", "step 9000");
        if (is_late)
            see_copy("", "step 100", false);
        test_expect_text(three.world, STALE, &three.views[STALE], "run/model", "step 100");
        end();
    }
}

static void a_save_that_has_lost_does_not_make_the_next_one_lose(void **state)
{
    (void)state;
    begin("model", "step 50");
    save(STALE, "model", "step 100");
    save(OTHER, "model", "step 200");
    commit(OTHER);
    commit(STALE);

    save(STALE, "model", "step 300");
    commit(STALE);
    see("model", "step 300");
    end();
}

static void only_an_explicit_commit_overrides_a_later_save(void **state)
{
    (void)state;
    for (enum replica_commit_cause cause = 0; cause <= REPLICA_COMMIT_SUCCESS; cause++) {
        begin("model", "step 50");
        save(STALE, "model", "step 100");
        save(OTHER, "model", "step 9000");
        commit(OTHER);

        commit_with(STALE, cause);
        see("model", cause == REPLICA_COMMIT_REQUESTED ? "step 100" : "step 9000");
        end();
    }
}

/* The node commits before it hears of the rival, and its path may be new. */
static void a_node_that_returns_does_not_replace_later_work(void **state)
{
    (void)state;
    for (int is_new = 0; is_new < 2; is_new++) {
        begin(is_new ? "other" : "model", "step 50");
        save(STALE, "model", "step 100");
        world_link_isolate(three.world, STALE);
        save(OTHER, "model", "step 9000");
        commit(OTHER);

        struct world_call *call = start_commit(STALE, REPLICA_COMMIT_TIMER);
        world_run_for(three.world, PAUSE_MS);
        world_link_rejoin(three.world, STALE);
        assert_int_equal(world_call_wait(three.world, call), 0);

        see("model", "step 9000");
        see_copy("", "step 100", false);
        end();
    }
}

static void removals_are_writes_too(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        const bool is_removal_later = i & 1, is_removal_committed_later = i & 2;
        begin("model", "step 50");

        if (!is_removal_later)
            edit(OTHER, remove_path, (struct change){.path = "model"});
        save(STALE, "model", "step 100");
        if (is_removal_later)
            edit(OTHER, remove_path, (struct change){.path = "model"});
        commit(is_removal_committed_later ? STALE : OTHER);
        commit(is_removal_committed_later ? OTHER : STALE);

        assert_int_equal(mode_of("model") == 0, is_removal_later);
        if (is_removal_later && !is_removal_committed_later)
            see_copy("", "step 100", false);
        end();
    }
}

static int64_t mtime_of(const char *path)
{
    struct replica_version version = {0};

    reload(JUDGE);
    assert_int_equal(replica_view_lookup(view_of(JUDGE), PATH(path), &version), 0);
    const int64_t mtime_ns = replica_version_mtime_ns(&version);
    replica_version_close(&version);
    return mtime_ns;
}

/* To the stale view, both saves are overwrites. */
static void a_save_changes_the_directory_only_if_its_name_was_removed(void **state)
{
    (void)state;
    for (int is_explicit = 0; is_explicit < 2; is_explicit++) {
        const enum replica_commit_cause cause = is_explicit ? REPLICA_COMMIT_REQUESTED : REPLICA_COMMIT_TIMER;
        begin("model", "step 50");

        const int64_t created_ns = mtime_of("");
        save(STALE, "model", "step 100");
        commit_with(STALE, cause);
        assert_int_equal(mtime_of(""), created_ns);

        reload(OTHER);
        edit(OTHER, remove_path, (struct change){.path = "model"});
        commit(OTHER);
        const int64_t removed_ns = mtime_of("");
        save(STALE, "model", "step 200");
        commit_with(STALE, cause);
        assert_true(mtime_of("") > removed_ns);
        end();
    }
}

static void a_write_that_repeats_another_one_outdates_a_save_between_them(void **state)
{
    (void)state;
    for (int is_removal = 0; is_removal < 2; is_removal++) {
        const struct change change = {.path = "model", .to = "previous"};
        const char *path = is_removal ? change.path : change.to;
        begin("model", "step 50");

        edit(OTHER, is_removal ? remove_path : rename_by_name, change);
        commit(OTHER);
        if (!is_removal)
            reload(THIRD);
        save(THIRD, path, "step 100");
        edit(STALE, is_removal ? remove_path : rename_by_name, change);
        commit(STALE);
        commit(THIRD);

        assert_int_equal(copies_of(THIRD).n, 1);
        end();
    }
}

static void the_order_of_commits_decides_if_a_clock_is_wrong(void **state)
{
    (void)state;
    for (int is_slow = 0; is_slow < 2; is_slow++) {
        begin("model", "step 50");
        world_clock_set(three.world, is_slow ? STALE : OTHER, is_slow ? -3600000 : 3600000);
        save(OTHER, "model", "step 100");
        commit(OTHER);
        save(STALE, "model", "step 200");
        commit(STALE);

        see("model", "step 200");
        end();
    }
}

static void new_files_and_prompt_saves_need_no_sequencer(void **state)
{
    (void)state;
    begin("model", "step 50");
    save(OTHER, "model", "step 100");
    commit(OTHER);

    save(STALE, "model", "step 200");
    save(STALE, "new", "file");
    commit(STALE);
    assert_false(was_conditional(STALE));
    see("model", "step 200");
    end();
}

#define LINK_MS 100 /* between the writer and each voter. Everything else is much faster. */

/* One round trip prepares the voters, and one has the commit minted. */
static void a_commit_of_new_files_takes_no_round_trip_for_conflicts(void **state)
{
    const struct world_link slow = {.delay = {LINK_MS, LINK_MS}};
    (void)state;

    for (enum replica_commit_cause cause = 0; cause <= REPLICA_COMMIT_SUCCESS; cause++) {
        begin("model", "step 50");
        for (size_t voter = 0; voter < STALE; voter++) {
            world_link_set(three.world, STALE, voter, &slow);
            world_link_set(three.world, voter, STALE, &slow);
        }

        /* The view is behind, and its files are as old as those of a background commit. */
        save(STALE, "a", "new");
        save(STALE, "b", "new");
        save(OTHER, "model", "step 100");
        commit(OTHER);
        world_run_for(three.world, 30000);

        const uint64_t began_ms = world_now(three.world);
        assert_int_equal(world_call_wait(three.world, start_commit(STALE, cause)), 0);
        assert_int_equal((world_now(three.world) - began_ms) / (2 * LINK_MS), 2 /* round trips */);
        assert_false(was_conditional(STALE));
        end();
    }
}

/* Attributes */

static void attributes_apply_to_the_newer_data(void **state)
{
    (void)state;
    for (int is_explicit = 0; is_explicit < 2; is_explicit++) {
        begin("model", "step 100");
        save(OTHER, "model", "step 9000");
        commit(OTHER);

        for (uint32_t mode = 0600; mode <= 0601; mode++) {
            edit(STALE, set_mode, (struct change){.path = "model", .mode = mode});
            commit_with(STALE, is_explicit ? REPLICA_COMMIT_REQUESTED : REPLICA_COMMIT_TIMER);
            see("model", "step 9000");
            assert_int_equal(mode_of("model"), mode);
        }
        assert_int_equal(copies_of(STALE).n, 0);
        end();
    }
}

static void attributes_revert_nothing_that_this_node_has_not_heard_of(void **state)
{
    (void)state;
    begin("model", "step 100");
    edit(STALE, set_mode, (struct change){.path = "model", .mode = 0600});
    world_link_isolate(three.world, STALE);
    save(OTHER, "model", "step 9000");
    commit(OTHER);

    struct world_call *call = start_commit(STALE, REPLICA_COMMIT_REQUESTED);
    world_run_for(three.world, 100);
    world_link_rejoin(three.world, STALE);
    assert_int_equal(world_call_wait(three.world, call), 0);
    see("model", "step 9000");
    end();
}

static void attributes_revive_no_file_and_outdate_no_save(void **state)
{
    (void)state;
    begin("model", "step 50");
    save(THIRD, "model", "step 100");
    edit(OTHER, set_mode, (struct change){.path = "model", .mode = 0600});
    commit(OTHER);
    commit(THIRD);
    see("model", "step 100");

    edit(THIRD, remove_path, (struct change){.path = "model"});
    commit(THIRD);
    edit(STALE, set_mode, (struct change){.path = "model", .mode = 0700});
    commit(STALE);
    assert_int_equal(mode_of("model"), 0);
    assert_int_not_equal(replica_view_info(view_of(STALE))->own.n,
                         0); /* The view keeps showing its change. */
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_later_save_wins_whichever_is_committed_first),
        cmocka_unit_test(a_save_that_has_lost_does_not_make_the_next_one_lose),
        cmocka_unit_test(only_an_explicit_commit_overrides_a_later_save),
        cmocka_unit_test(a_node_that_returns_does_not_replace_later_work),
        cmocka_unit_test(removals_are_writes_too),
        cmocka_unit_test(a_save_changes_the_directory_only_if_its_name_was_removed),
        cmocka_unit_test(a_write_that_repeats_another_one_outdates_a_save_between_them),
        cmocka_unit_test(the_order_of_commits_decides_if_a_clock_is_wrong),
        cmocka_unit_test(new_files_and_prompt_saves_need_no_sequencer),
        cmocka_unit_test(a_commit_of_new_files_takes_no_round_trip_for_conflicts),
        cmocka_unit_test(attributes_apply_to_the_newer_data),
        cmocka_unit_test(attributes_revert_nothing_that_this_node_has_not_heard_of),
        cmocka_unit_test(attributes_revive_no_file_and_outdate_no_save),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
