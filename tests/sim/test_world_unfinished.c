/* A commit that nobody has requested never replaces a complete file with a partial one (replica/view_unfinished.h). The test plays
 * the mount: it marks files, and says through the hook which of them are open. */
#include "world_support.h"

#include "replica/view_intent.h"
#include "replica/view_leftover.h"
#include "replica/view_removals.h"
#include "replica/view_unfinished.h"
#include "sim/shared.h"
#include "sim/tag.h"

#include <stdio.h>

enum { WRITER = 3, READER = 0, NODES = 4 }; /* a cache, and the first of three voters */

#define PATH(text) ((struct replica_path){text, strlen(text)})

static struct test_three three;
static const char *open_file; /* NULL: the program has closed it. */

static struct replica_view *view_of(size_t node)
{
    return world_view_find(three.world, node, &three.views[node]);
}

static int find_writers(struct replica_view_writers_hook *hook, struct replica_view *view,
                        enum replica_commit_cause cause, struct replica_kv_batch *log,
                        struct replica_view_writers *writers)
{
    (void)hook;
    (void)view;
    (void)cause;
    (void)log;

    writers->are_alive = true;
    return open_file == NULL ? 0 : replica_path_set_add(&writers->files, PATH(open_file));
}

/* The mount lives until the writer's node restarts. */
static void begin(uint32_t flags)
{
    static struct replica_view_writers_hook hook = {.find = find_writers};
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN};

    test_three_default(&three, 1 /* seed */, NODES);
    test_publish(&three, READER, "run/model", "good");
    test_publish(&three, READER, "run/older", "previous");

    request.view_options = (struct replica_view_options){.id = {{7}}, .volume = three.volume, .flags = flags};
    struct world_call *call = world_call_request(three.world, WRITER, &request);
    assert_int_equal(world_call_wait(three.world, call), 0);
    three.views[WRITER] = request.view_options.id;
    assert_int_equal(world_view_reload(three.world, WRITER, &three.views[WRITER]), 0);

    replica_view_unfinished_set_hook(gossip_peer_views(world_peer(three.world, WRITER)), &hook);
    open_file = NULL;
}

static void end(void)
{
    test_converge(three.world, 120000);
    test_three_end(&three);
}

static void write_draft(const char *path, const char *text)
{
    struct world_call *call =
        world_shared_write_start(three.world, WRITER, &three.views[WRITER], path, text, strlen(text), NULL);
    assert_int_equal(world_call_wait(three.world, call), 0);
}

static int mark_model(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)replica_view_removals_begin_save(view, PATH("run/model"), log);
    (void)replica_view_removals_await(view, PATH("run/model"), log);
    return replica_view_unfinished_mark(view, PATH("run/model"), *(const enum replica_view_mark *)context,
                                        log);
}

static void set_mark(enum replica_view_mark mark)
{
    assert_int_equal(world_edit(three.world, WRITER, &three.views[WRITER], mark_model, &mark), 0);
    open_file = mark == REPLICA_VIEW_MARK_UNFINISHED ? "run/model" : NULL;
}

static int note_truncation(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    return replica_view_intent_note_save(view, PATH("run/model"), log);
}

/* The program opens the file with O_TRUNC. Without that, its write would be a change in place, which is always conditional. */
static void begin_rewrite(const char *text)
{
    write_draft("run/model", text);
    assert_int_equal(world_edit(three.world, WRITER, &three.views[WRITER], note_truncation, NULL), 0);
    set_mark(REPLICA_VIEW_MARK_UNFINISHED);
}

static void commit(enum replica_commit_cause cause)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_COMMIT,
                                          .view = three.views[WRITER],
                                          .is_automatic = cause != REPLICA_COMMIT_REQUESTED,
                                          .cause = cause};
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, WRITER, &request)), 0);
}

static bool is_published(const char *path)
{
    struct replica_version version = {0};
    assert_int_equal(world_view_reload(three.world, READER, &three.views[READER]), 0);

    const int rv = replica_view_lookup(view_of(READER), PATH(path), &version);
    replica_version_close(&version);
    return rv == 0;
}

static int remove_older(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    return replica_view_remove(view, PATH("run/older"), log);
}

static void a_timer_commits_all_but_the_rewritten_file(void **state)
{
    (void)state;
    begin(REPLICA_VIEW_AUTO);
    begin_rewrite("half");
    write_draft("run/log", "step 200");

    commit(REPLICA_COMMIT_TIMER);
    test_see(&three, READER, "run/model", "good");
    test_see(&three, READER, "run/log", "step 200");

    write_draft("run/model", "whole");
    set_mark(REPLICA_VIEW_MARK_NONE);
    commit(REPLICA_COMMIT_TIMER);
    test_see(&three, READER, "run/model", "whole");
    end();
}

static void a_requested_commit_takes_the_rewritten_file(void **state)
{
    (void)state;
    begin(REPLICA_VIEW_AUTO);
    begin_rewrite("half");

    commit(REPLICA_COMMIT_REQUESTED);
    test_see(&three, READER, "run/model", "half");
    end();
}

static void a_removal_waits_for_the_save(void **state)
{
    (void)state;
    begin(REPLICA_VIEW_AUTO);
    assert_int_equal(world_edit(three.world, WRITER, &three.views[WRITER], remove_older, NULL), 0);
    begin_rewrite("half");

    commit(REPLICA_COMMIT_TIMER);
    assert_true(is_published("run/older"));

    set_mark(REPLICA_VIEW_MARK_NONE);
    commit(REPLICA_COMMIT_TIMER);
    assert_false(is_published("run/older"));
    end();
}

static void the_publication_of_a_shared_view_leaves_a_save_out(void **state)
{
    (void)state;
    begin(REPLICA_VIEW_AUTO | REPLICA_VIEW_SHARED);
    begin_rewrite("half");
    write_draft("run/log", "step 200");

    struct gossip_peer_request request = {.kind = GOSSIP_PEER_PUBLISH, .view = three.views[WRITER]};
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, WRITER, &request)), 0);
    test_see(&three, READER, "run/model", "good");
    test_see(&three, READER, "run/log", "step 200");

    commit(REPLICA_COMMIT_REQUESTED);
    test_see(&three, READER, "run/model", "half");
    end();
}

static int commit_group(void)
{
    const struct gossip_group_call group = {.name = "step-1", .size = 1};
    return world_call_wait(
        three.world, world_view_group_commit_start(three.world, WRITER, &three.views[WRITER], &group, 0));
}

static void a_group_commit_fails_if_a_writer_was_killed(void **state)
{
    (void)state;
    begin(0 /* manual */);
    assert_int_equal(world_tag_enable_shared(three.world, WRITER, "models"),
                     0); /* and group commits with them */
    begin_rewrite("half");
    set_mark(REPLICA_VIEW_MARK_ABANDONED);

    assert_int_equal(commit_group(), REPLICA_E_REFUSED);
    test_see(&three, READER, "run/model", "good");

    begin_rewrite("whole");
    assert_int_equal(commit_group(), 0);
    test_see(&three, READER, "run/model", "whole");
    end();
}

static void crash_writer(void)
{
    world_node_crash(three.world, WRITER, true /* lose_nothing */);
    world_node_boot(three.world, WRITER);
    replica_view_leftover_mark(view_of(WRITER), false);
}

static void a_group_commit_fails_if_a_writer_has_ended_with_its_node(void **state)
{
    (void)state;
    begin(0 /* manual */);
    assert_int_equal(world_tag_enable_shared(three.world, WRITER, "models"),
                     0); /* and group commits with them */
    begin_rewrite("half");
    crash_writer();

    assert_int_equal(commit_group(), REPLICA_E_REFUSED);
    test_see(&three, READER, "run/model", "good");
    end();
}

static void only_the_unfinished_file_of_a_crashed_node_is_set_aside(void **state)
{
    static const uint32_t FLAGS[] = {REPLICA_VIEW_AUTO, REPLICA_VIEW_AUTO | REPLICA_VIEW_SHARED};
    char kept[128];
    (void)state;

    for (size_t i = 0; i < sizeof FLAGS / sizeof FLAGS[0]; i++) {
        begin(FLAGS[i]);
        begin_rewrite("half");
        write_draft("run/log", "step 200");
        crash_writer();

        commit(REPLICA_COMMIT_END);
        test_see(&three, READER, "run/model", "good");
        test_see(&three, READER, "run/log", "step 200");

        const struct replica_view_unfinished_report *report = replica_view_unfinished_report(view_of(WRITER));
        assert_int_equal(report->files_n, 1);
        snprintf(kept, sizeof kept, "%s/run/model", report->directory.text);
        test_see(&three, READER, kept, "half");
        end();
    }
}

static void a_closed_file_of_a_crashed_node_is_published(void **state)
{
    (void)state;
    begin(REPLICA_VIEW_AUTO);
    begin_rewrite("whole");
    set_mark(REPLICA_VIEW_MARK_NONE);
    crash_writer();

    commit(REPLICA_COMMIT_END);
    test_see(&three, READER, "run/model", "whole");
    end();
}

static void an_explicit_commit_takes_an_abandoned_file(void **state)
{
    (void)state;
    begin(REPLICA_VIEW_AUTO);
    begin_rewrite("half");
    set_mark(REPLICA_VIEW_MARK_ABANDONED);

    commit(REPLICA_COMMIT_SYNC);
    test_see(&three, READER, "run/model", "good");
    commit(REPLICA_COMMIT_REQUESTED);
    test_see(&three, READER, "run/model", "half");
    end();
}

/* The writer's node is down during the retry, and commits before it has caught up. */
static void an_abandoned_file_never_replaces_a_retry_that_its_node_has_missed(void **state)
{
    char kept[128];
    (void)state;
    begin(REPLICA_VIEW_AUTO);
    begin_rewrite("half");
    write_draft("run/log", "step 200");
    set_mark(REPLICA_VIEW_MARK_ABANDONED);

    world_node_crash(three.world, WRITER, true /* lose_nothing */);
    test_publish(&three, READER, "run/model", "retried");
    world_node_boot(three.world, WRITER);

    commit(REPLICA_COMMIT_REQUESTED);
    test_see(&three, READER, "run/model", "retried");
    test_see(&three, READER, "run/log", "step 200");
    snprintf(kept, sizeof kept, "%s/run/model",
             replica_view_unfinished_report(view_of(WRITER))->directory.text);
    test_see(&three, READER, kept, "half");
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_timer_commits_all_but_the_rewritten_file),
        cmocka_unit_test(a_requested_commit_takes_the_rewritten_file),
        cmocka_unit_test(a_removal_waits_for_the_save),
        cmocka_unit_test(the_publication_of_a_shared_view_leaves_a_save_out),
        cmocka_unit_test(a_group_commit_fails_if_a_writer_was_killed),
        cmocka_unit_test(a_group_commit_fails_if_a_writer_has_ended_with_its_node),
        cmocka_unit_test(only_the_unfinished_file_of_a_crashed_node_is_set_aside),
        cmocka_unit_test(a_closed_file_of_a_crashed_node_is_published),
        cmocka_unit_test(an_explicit_commit_takes_an_abandoned_file),
        cmocka_unit_test(an_abandoned_file_never_replaces_a_retry_that_its_node_has_missed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
