/* The lines that several writers append to one file merge. */
#include "conflict_steps.h"

static char *make_lines(size_t size, const char *suffix)
{
    char *text = malloc(size + strlen(suffix) + 1);

    for (size_t i = 0; i < size; i++)
        text[i] = i % 61 == 60 ? '\n' : (char)('a' + i / 61 % 26);
    strcpy(text + size, suffix);
    return text;
}

static void appended_lines_merge_at_any_size(void **state)
{
    (void)state;
    static const size_t SIZES[] = {0, REPLICA_INLINE_MAX - 6, 5000, REPLICA_CHUNK_SIZE - 6,
                                   2 * REPLICA_CHUNK_SIZE + 100};

    for (size_t i = 0; i < sizeof SIZES / sizeof *SIZES; i++) {
        char *head = make_lines(SIZES[i], ""), *own = make_lines(SIZES[i], "b1\nb2\nb3\n");
        char *merged = make_lines(SIZES[i], "a1\nb1\nb2\na2\nb3\n");
        begin("log", head);

        append(OTHER, "log", "a1\n");
        append(STALE, "log", "b1\n");
        commit(OTHER);
        commit(STALE);
        append(STALE, "log", "b2\n");
        commit(STALE);
        append(OTHER, "log", "a2\n");
        commit(OTHER);
        append(STALE, "log", "b3\n");
        commit_with(STALE, REPLICA_COMMIT_REQUESTED);

        see("log", merged);
        test_expect_text(three.world, STALE, &three.views[STALE], "log", own);
        end();
        free(head);
        free(own);
        free(merged);
    }
}

static void writers_that_create_one_log_at_the_same_time_keep_all_lines(void **state)
{
    (void)state;
    struct world_call *calls[NODES];
    struct replica_buffer log = {0};
    begin("other", "");

    for (size_t node = 0; node < NODES; node++)
        append(node, "log", (char[]){(char)('a' + node), '\n', '\0'});
    for (size_t node = 0; node < NODES; node++)
        calls[node] = start_commit(node, REPLICA_COMMIT_TIMER);
    for (size_t node = 0; node < NODES; node++)
        assert_int_equal(world_call_wait(three.world, calls[node]), 0);

    reload(JUDGE);
    assert_int_equal(world_view_read(three.world, JUDGE, &three.views[JUDGE], "log", &log), 0);
    assert_int_equal(log.size, 2 * NODES);
    for (size_t node = 0; node < NODES; node++)
        assert_non_null(memchr(log.data, (int)('a' + node), log.size));
    replica_buffer_close(&log);
    end();
}

static void a_merged_log_survives_reloads_and_restarts(void **state)
{
    (void)state;
    for (int is_dirty = 0; is_dirty < 2; is_dirty++) {
        begin("log", "head\n");
        append(OTHER, "log", "a1\n");
        commit(OTHER);
        append(STALE, "log", "b1\n");
        commit(STALE);

        save(STALE, "other", "keeps the view dirty");
        if (is_dirty)
            append(STALE, "log", "b2\n");
        reload(STALE);
        if (!is_dirty)
            append(STALE, "log", "b2\n");
        world_node_crash(three.world, STALE, true);
        world_node_boot(three.world, STALE);

        commit(STALE);
        see("log", "head\na1\nb1\nb2\n");
        end();
    }
}

static void the_writer_keeps_its_own_version_of_a_merged_log(void **state)
{
    (void)state;
    char *head = make_lines(5000, ""), *own = make_lines(5000, "b1\n");
    struct replica_content_id content;
    bool is_needed;

    begin("log", head);
    append(OTHER, "log", "a1\n");
    commit(OTHER);
    append(STALE, "log", "b1\n");
    commit(STALE);

    replica_merkle_content(own, strlen(own), &content);
    assert_int_equal(replica_view_table_needs(world_peer(three.world, STALE)->views, &content, &is_needed),
                     0);
    assert_true(is_needed);
    reload(STALE);
    assert_int_equal(replica_view_table_needs(world_peer(three.world, STALE)->views, &content, &is_needed),
                     0);
    assert_false(is_needed);

    end();
    free(head);
    free(own);
}

static void a_save_over_a_merged_log_reports_the_other_lines(void **state)
{
    (void)state;
    for (int is_explicit = 0; is_explicit < 2; is_explicit++) {
        begin("log", "head\n");
        append(OTHER, "log", "a1\n");
        commit(OTHER);
        append(STALE, "log", "b1\n");
        commit(STALE);

        save(STALE, "log", "edited\n");
        commit_with(STALE, is_explicit ? REPLICA_COMMIT_REQUESTED : REPLICA_COMMIT_TIMER);
        see("log", "edited\n");
        assert_int_equal(lost_versions(), 1);
        end();
    }
}

static void begin_with_short_history(void)
{
    struct world_options options;

    world_options_default(&options);
    options.seed = 1;
    options.nodes = NODES;
    options.configure = test_forget_soon;
    test_three_begin(&three, &options);
}

/* STALE reloads meanwhile, so its snapshot keeps no earlier version. */
static void let_history_expire(void)
{
    for (int i = 0; i < 10; i++) {
        test_publish(&three, THIRD, "other", "moves the floor");
        reload(STALE);
        world_run_for(three.world, 3 * TEST_SHORT_MS);
    }
}

/* The view of OTHER keeps the removal in the sequencer's map. */
static void a_removal_that_this_node_has_forgotten_blocks_no_append(void **state)
{
    (void)state;
    begin_with_short_history();

    test_publish(&three, THIRD, "log", "old\n");
    reload(OTHER);
    edit(THIRD, remove_path, (struct change){.path = "log"});
    commit(THIRD);
    let_history_expire();

    append(STALE, "log", "new\n");
    commit(STALE);
    assert_true(was_conditional(STALE));
    see("log", "new\n");
    end();
}

/* Where the version comes from that STALE changes. */
enum source { FROM_SNAPSHOT, FROM_OWN_COMMIT, FROM_COMMIT_IN_FLIGHT, SOURCES };

static void show_stale_a_log(enum source source, const char *text)
{
    const size_t writer = source == FROM_SNAPSHOT ? OTHER : STALE;

    save(writer, "log", text);
    if (source == FROM_COMMIT_IN_FLIGHT) {
        start_commit(STALE, REPLICA_COMMIT_TIMER);
        assert_int_equal(replica_view_info(view_of(STALE))->commit, REPLICA_COMMIT_FROZEN);
        return;
    }

    commit(writer);
    if (source == FROM_SNAPSHOT)
        reload(STALE);
}

static void append_elsewhere_and_expire(const char *text)
{
    reload(OTHER);
    append(OTHER, "log", text);
    commit(OTHER);
    let_history_expire();
}

static void appended_lines_merge_after_their_base_has_expired(void **state)
{
    (void)state;
    static const size_t SIZES[] = {10, 5000, REPLICA_CHUNK_SIZE + 100};

    for (enum source source = 0; source < SOURCES; source++) {
        for (size_t i = 0; i < sizeof SIZES / sizeof *SIZES; i++) {
            char *head = make_lines(SIZES[i], ""), *own = make_lines(SIZES[i], "b1\n");
            char *merged = make_lines(SIZES[i], "a1\nb1\nb2\n");
            begin_with_short_history();

            show_stale_a_log(source, head);
            write_bytes(STALE, "log", own, strlen(own));
            edit(STALE, note_append, (struct change){.path = "log"});
            append_elsewhere_and_expire("a1\n");
            world_node_crash(three.world, STALE, true);
            world_node_boot(three.world, STALE);
            append(STALE, "log", "b2\n");
            commit(STALE);

            see("log", merged);
            assert_int_equal(copies_of(STALE).n, 0);
            end();
            free(head);
            free(own);
            free(merged);
        }
    }
}

static void attributes_revert_nothing_after_their_base_has_expired(void **state)
{
    (void)state;
    for (enum source source = 0; source < SOURCES; source++) {
        begin_with_short_history();

        show_stale_a_log(source, "head\n");
        edit(STALE, set_mode, (struct change){.path = "log", .mode = 0600});
        append_elsewhere_and_expire("a1\n");
        commit_with(STALE, REPLICA_COMMIT_REQUESTED);

        see("log", "head\na1\n");
        assert_int_equal(mode_of("log"), 0600);
        assert_int_equal(copies_of(STALE).n, 0);
        end();
    }
}

static void a_binary_append_is_a_save(void **state)
{
    (void)state;
    begin("download", "\1");
    append(STALE, "download", "\2");
    append(OTHER, "download", "\2\3");
    commit(OTHER);
    commit(STALE);

    see("download", "\1\2\3");
    see_copy("", "\1\2", false);
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(appended_lines_merge_at_any_size),
        cmocka_unit_test(writers_that_create_one_log_at_the_same_time_keep_all_lines),
        cmocka_unit_test(a_merged_log_survives_reloads_and_restarts),
        cmocka_unit_test(the_writer_keeps_its_own_version_of_a_merged_log),
        cmocka_unit_test(a_save_over_a_merged_log_reports_the_other_lines),
        cmocka_unit_test(a_removal_that_this_node_has_forgotten_blocks_no_append),
        cmocka_unit_test(appended_lines_merge_after_their_base_has_expired),
        cmocka_unit_test(attributes_revert_nothing_after_their_base_has_expired),
        cmocka_unit_test(a_binary_append_is_a_save),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
