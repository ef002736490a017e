/* The changes of a writer that is gone never replace newer work (replica/view_leftover.h). Most tests run for both kinds of view. */
#include "world_support.h"

#include "peer/peer.h"
#include "replica/contents_draft.h"
#include "replica/merkle.h"
#include "replica/view_group.h"
#include "replica/view_intent.h"
#include "replica/view_leftover.h"
#include "sim/shared.h"
#include "volume/quorum/writer/quorum_writer.h"

#include <stdio.h>

enum { GONE = 3, NEXT = 0, NODES = 4 }; /* a cache, and the first of three voters */

#define PATH(text) ((struct replica_path){text, strlen(text)})

static struct test_three three;

static struct replica_view *view_of(size_t node)
{
    return world_view_find(three.world, node, &three.views[node]);
}

static void begin(bool is_shared)
{
    test_three_default(&three, 1 /* seed */, NODES);
    test_publish(&three, NEXT, "run/model", "first");
    struct world_call *call = is_shared ? world_shared_open_start(three.world, GONE, &three.volume)
                                        : world_view_open_start(three.world, GONE, &three.volume);
    assert_int_equal(world_call_wait(three.world, call), 0);
    three.views[GONE] = world_view_opened(call);
}

static void end(void)
{
    test_converge(three.world, 120000);
    test_three_end(&three);
}

static void leave(const char *path, const char *text)
{
    test_put_text(three.world, GONE, &three.views[GONE], path, text);
}

static void mark(void)
{
    replica_view_leftover_mark(view_of(GONE), false);
}

static struct world_call *start_automatic_commit(void)
{
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = three.views[GONE], .is_automatic = true};
    return world_call_request(three.world, GONE, &request);
}

static int commit_automatically(void)
{
    return world_call_wait(three.world, start_automatic_commit());
}

static bool exists(const char *path)
{
    struct replica_version version = {0};
    const int rv = replica_view_lookup(view_of(NEXT), PATH(path), &version);
    replica_version_close(&version);
    return rv == 0;
}

static int note_aside(void *context, struct replica_path name, const struct replica_version *version)
{
    struct replica_view_aside_name *found = context;
    (void)version;
    if (name.size > 10 && memcmp(name.text, "lost+found", 10) == 0) {
        assert_string_equal(found->text, "");
        memcpy(found->text, name.text, name.size);
    }
    return 0;
}

/* The only such directory has that file. */
static void see_aside(const char *path, const char *text)
{
    struct replica_view_aside_name found = {""};
    char whole[128];
    assert_int_equal(world_view_reload(three.world, NEXT, &three.views[NEXT]), 0);
    assert_int_equal(replica_view_list(view_of(NEXT), PATH(""), PATH(""), 100, &(size_t){0}, &(bool){false},
                                       note_aside, &found),
                     0);
    assert_string_not_equal(found.text, "");
    snprintf(whole, sizeof whole, "%s/%s", found.text, path);
    test_see(&three, NEXT, whole, text);
}

static void begin_conflict(bool is_shared)
{
    begin(is_shared);
    leave("run/model", "torn");
    leave("run/log", "step 200");
    test_publish(&three, NEXT, "run/model", "complete");
}

static void end_set_aside(void)
{
    test_see(&three, NEXT, "run/model", "complete");
    assert_false(exists("run/log"));
    see_aside("run/model", "torn");
    see_aside("run/log", "step 200");
    end();
}

static void leftovers_without_a_conflict_are_published_and_end_the_rule(void **state)
{
    (void)state;
    for (int is_shared = 0; is_shared < 2; is_shared++) {
        begin(is_shared);
        leave("run/model", "second");
        mark();
        test_publish(&three, NEXT, "run/other", "unrelated");
        assert_int_equal(commit_automatically(), 0);
        test_see(&three, NEXT, "run/model", "second");
        leave("run/model", "of a new writer");
        assert_false(replica_view_leftover_exists(view_of(GONE)));
        end();
    }
}

static void one_conflict_sets_all_leftovers_aside(void **state)
{
    (void)state;
    for (int is_shared = 0; is_shared < 2; is_shared++) {
        begin_conflict(is_shared);
        mark();
        assert_int_equal(commit_automatically(), 0);
        assert_int_equal(replica_view_leftover_state(view_of(GONE))->files_n, 2);
        end_set_aside();
    }
}

static void leftovers_do_not_revive_a_renamed_directory(void **state)
{
    (void)state;
    for (int is_shared = 0; is_shared < 2; is_shared++) {
        begin(is_shared);
        leave("run/shard", "torn");
        mark();
        assert_int_equal(
            world_call_wait(three.world,
                            world_edit_rename_start(three.world, NEXT, &three.views[NEXT], "run", "done")),
            0);
        assert_int_equal(world_view_commit(three.world, NEXT, &three.views[NEXT]), 0);
        assert_int_equal(world_view_reload(three.world, GONE, &three.views[GONE]), 0);
        assert_int_equal(commit_automatically(), 0);
        see_aside("run/shard", "torn");
        assert_false(exists("run") || exists("done/shard"));
        end();
    }
}

static void a_removal_spares_a_newer_version(void **state)
{
    (void)state;
    begin(false);
    assert_int_equal(world_edit_remove(three.world, GONE, &three.views[GONE], "run/model"), 0);
    mark();
    test_publish(&three, NEXT, "run/model", "complete");
    assert_int_equal(commit_automatically(), 0);
    test_see(&three, NEXT, "run/model", "complete");
    end();
}

static void an_explicit_commit_wins(void **state)
{
    (void)state;
    for (int is_shared = 0; is_shared < 2; is_shared++) {
        begin_conflict(is_shared);
        mark();
        assert_int_equal(world_view_commit(three.world, GONE, &three.views[GONE]), 0);
        test_see(&three, NEXT, "run/model", "torn");
        end();
    }
}

static void the_last_commit_of_a_mount_wins_but_its_retry_does_not(void **state)
{
    (void)state;
    begin_conflict(false);
    replica_view_leftover_mark(view_of(GONE), true);
    assert_int_equal(commit_automatically(), 0);
    test_see(&three, NEXT, "run/model", "torn");
    end();
    for (int is_shared = 0; is_shared < 2; is_shared++) {
        begin_conflict(is_shared);
        replica_view_leftover_mark(view_of(GONE), true);
        world_link_isolate(three.world, GONE);
        assert_int_equal(commit_automatically(), REPLICA_E_UNAVAILABLE);
        world_link_rejoin(three.world, GONE);
        world_run_for(three.world, 30000);
        assert_int_equal(commit_automatically(), 0);
        end_set_aside();
    }
}

static int inherit_edit(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    replica_view_leftover_inherit(view, log);
    return 0;
}

static void inherit(void)
{
    assert_int_equal(world_edit(three.world, GONE, &three.views[GONE], inherit_edit, NULL), 0);
}

static void a_saved_mark_survives_a_restart(void **state)
{
    (void)state;
    for (int is_shared = 0; is_shared < 2; is_shared++) {
        begin_conflict(is_shared);
        mark();
        inherit();
        world_node_crash(three.world, GONE, true);
        world_node_boot(three.world, GONE);
        assert_int_equal(commit_automatically(), 0);
        end_set_aside();
    }
}

static int move_whole(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    return replica_view_rename(view, PATH("run"), PATH("done"), 0 /* by a graft */, log);
}

static void files_in_a_moved_directory_are_kept(void **state)
{
    (void)state;
    begin_conflict(false);
    assert_int_equal(world_edit(three.world, GONE, &three.views[GONE], move_whole, NULL), 0);
    mark();
    assert_int_equal(commit_automatically(), 0);
    test_see(&three, NEXT, "run/model", "complete");
    see_aside("done/log", "step 200");
    end();
}

static void a_power_loss_at_any_write_changes_nothing(void **state)
{
    (void)state;
    for (int is_shared = 0; is_shared < 2; is_shared++) {
        bool has_crashed = true;
        for (uint64_t write = 1; has_crashed; write++) {
            begin_conflict(is_shared);
            world_run_for(three.world, 2000); /* The changes become durable. */
            mark();
            world_node_crash_at_write(three.world, GONE, write);
            has_crashed = commit_automatically() != 0;
            if (world_node_is_up(three.world, GONE))
                world_node_crash(three.world, GONE, false);
            world_node_boot(three.world, GONE);
            mark();
            assert_int_equal(commit_automatically(), 0);
            end_set_aside();
        }
    }
}

/* Logs */

#define LONG_LINE 300 /* bytes: too many for an inline file */

/* `n` copies of a letter, and then the suffix. The result is valid until the fourth next call. */
static const char *repeat(size_t n, const char *suffix)
{
    static char texts[4][2 * LONG_LINE];
    static unsigned next;
    char *text = texts[next++ % 4];

    memset(text, 'x', n);
    strcpy(text + n, suffix);
    return text;
}

/* Both writers change the committed run/log, and the one that is gone has also saved the model. */
static void begin_shared_log(bool is_shared, const char *base, const char *ours)
{
    begin(is_shared);
    test_publish(&three, NEXT, "run/log", base);
    assert_int_equal(world_view_reload(three.world, GONE, &three.views[GONE]), 0);

    leave("run/log", ours);
    leave("run/model", "last");
    test_publish(&three, NEXT, "run/log", "of the other job");
}

static void a_conflict_in_a_log_sets_only_that_log_aside(void **state)
{
    (void)state;
    static const size_t SIZES[][2] = {{0, 0}, {10, 10}, {10, LONG_LINE}, {LONG_LINE, LONG_LINE}};

    for (size_t i = 0; i < 2 * sizeof SIZES / sizeof *SIZES; i++) {
        const char *ours = repeat(SIZES[i / 2][1], "preempted\n");
        begin_shared_log(i % 2 /* shared */, repeat(SIZES[i / 2][0], ""), ours);
        mark();

        assert_int_equal(commit_automatically(), 0);
        test_see(&three, NEXT, "run/model", "last");
        test_see(&three, NEXT, "run/log", "of the other job");
        see_aside("run/log", ours);
        assert_int_equal(replica_view_leftover_state(view_of(GONE))->files_n, 1);
        end();
    }
}

/* A write-ahead log is binary, and a rewritten text does not begin with its old version. */
static void a_file_that_is_no_log_is_never_set_aside_alone(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        const size_t size = i & 1 ? LONG_LINE : 10;
        const char *ours = repeat(size, i & 2 ? "old\x01\x02" : "new text\n");
        begin_shared_log(false, repeat(size, "old"), ours);
        mark();

        assert_int_equal(commit_automatically(), 0);
        test_see(&three, NEXT, "run/model", "first");
        see_aside("run/model", "last");
        see_aside("run/log", ours);
        end();
    }
}

static void a_log_does_not_hide_another_conflict(void **state)
{
    (void)state;
    begin_shared_log(false, "one\n", "one\ntwo\n");
    leave("run/notes", "of the writer that is gone");
    test_publish(&three, NEXT, "run/model", "complete");
    mark();

    assert_int_equal(commit_automatically(), 0);
    test_see(&three, NEXT, "run/model", "complete");
    assert_false(exists("run/notes"));
    see_aside("run/log", "one\ntwo\n");
    end();
}

static int note_append(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    return replica_view_intent_note_append(view, PATH("run/log"), true /* is_created */, log);
}

static void a_new_file_is_a_log_only_if_it_was_created_for_appending(void **state)
{
    (void)state;
    for (int appends = 0; appends < 2; appends++) {
        begin(false);
        leave("run/log", "ours\n");
        if (appends)
            assert_int_equal(world_edit(three.world, GONE, &three.views[GONE], note_append, NULL), 0);
        leave("run/model", "last");
        test_publish(&three, NEXT, "run/log", "theirs\n");
        mark();

        assert_int_equal(commit_automatically(), 0);
        test_see(&three, NEXT, "run/model", appends ? "last" : "first");
        if (appends)
            test_see(&three, NEXT, "run/log", "theirs\nours\n");
        else
            see_aside("run/log", "ours\n");
        end();
    }
}

/* Appends that lose races */

#define ATTEMPT_MS 200 /* enough to hear of a loss, and to ask the sequencer again */

static int note_later_append(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    return replica_view_intent_note_append(view, PATH("run/log"), false /* is_created */, log);
}

static void append(size_t node, const char *line)
{
    struct replica_buffer text = {0};

    assert_int_equal(world_view_read(three.world, node, &three.views[node], "run/log", &text), 0);
    replica_buffer_append(&text, line, strlen(line));
    struct world_call *write = world_shared_write_start(three.world, node, &three.views[node], "run/log",
                                                        text.data, text.size, NULL);
    assert_int_equal(world_call_wait(three.world, write), 0);
    assert_int_equal(world_edit(three.world, node, &three.views[node], note_later_append, NULL), 0);
    replica_buffer_close(&text);
}

static void append_as_rival(void)
{
    append(NEXT, "rival\n");
    assert_int_equal(world_view_commit(three.world, NEXT, &three.views[NEXT]), 0);
}

static void begin_append(void)
{
    begin(false);
    test_publish(&three, NEXT, "run/log", "head\n");
    assert_int_equal(world_view_reload(three.world, GONE, &three.views[GONE]), 0);
    append(GONE, "ours\n");
}

static int hold_attempts(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)to;
    return from == GONE && module == GOSSIP_MODULE_QUORUM && type == QUORUM_SEQUENCE ? 2 /* hold */ : 0;
}

/* The commit is reconciled, and each of its attempts reaches the sequencer only when the test releases it. */
static struct world_call *start_held_commit(void)
{
    mark();
    world_network_set_filter(three.world, hold_attempts, NULL);
    struct world_call *commit = start_automatic_commit();
    world_run_for(three.world, ATTEMPT_MS);
    return commit;
}

static void release_attempt(void)
{
    world_network_release(three.world);
    world_run_for(three.world, ATTEMPT_MS);
}

static void finish_held_commit(struct world_call *commit)
{
    world_network_set_filter(three.world, NULL, NULL);
    world_network_release(three.world);
    assert_int_equal(world_call_wait(three.world, commit), 0);
}

static void an_append_merges_after_each_lost_race(void **state)
{
    (void)state;
    begin_append();
    leave("run/model", "last");

    struct world_call *commit = start_held_commit();
    for (int i = 0; i < 4 /* races */; i++) {
        append_as_rival();
        release_attempt();
    }
    finish_held_commit(commit);

    test_see(&three, NEXT, "run/log", "head\nrival\nrival\nrival\nrival\nours\n");
    test_see(&three, NEXT, "run/model", "last");
    assert_int_equal(replica_view_leftover_state(view_of(GONE))->files_n, 0);
    end();
}

static void a_rival_that_keeps_appending_does_not_starve_a_distant_node(void **state)
{
    (void)state;
    const struct world_link slow = {.delay = {.min_ms = 100, .max_ms = 100}};

    begin_append();
    for (size_t voter = 0; voter < GONE; voter++)
        world_link_set(three.world, GONE, voter, &slow);
    mark();

    struct world_call *commit = start_automatic_commit();
    for (int i = 0; i < 300 /* commits */ && replica_view_leftover_exists(view_of(GONE)); i++)
        append_as_rival();

    assert_false(replica_view_leftover_exists(view_of(GONE)));
    assert_int_equal(world_call_wait(three.world, commit), 0);
    assert_int_equal(replica_view_leftover_state(view_of(GONE))->files_n, 0);
    end();
}

/* In a busy volume, each attempt would be refused in a state that is new to the node. */
static void commits_to_other_paths_do_not_prolong_a_real_conflict(void **state)
{
    (void)state;
    begin_append();
    leave("run/model", "torn");
    test_publish(&three, NEXT, "run/model", "complete");
    assert_int_equal(world_view_reload(three.world, GONE, &three.views[GONE]),
                     0); /* The node has the rival. */

    struct world_call *commit = start_held_commit();
    for (size_t i = 1; i <= 4 /* commits */; i++) {
        test_publish(&three, NEXT, "run/other", repeat(i, ""));
        release_attempt();
    }
    assert_int_equal(replica_view_leftover_state(view_of(GONE))->files_n, 2);

    finish_held_commit(commit);
    see_aside("run/model", "torn");
    end();
}

static void an_append_merges_although_another_log_is_set_aside(void **state)
{
    (void)state;
    begin_append();
    test_publish(&three, NEXT, "run/out", "one\n");
    assert_int_equal(world_view_reload(three.world, GONE, &three.views[GONE]), 0);
    leave("run/out", "one\ntwo\n"); /* without O_APPEND */
    test_publish(&three, NEXT, "run/out", "of the other job");
    append_as_rival();
    mark();

    assert_int_equal(commit_automatically(), 0);
    test_see(&three, NEXT, "run/log", "head\nrival\nours\n");
    see_aside("run/out", "one\ntwo\n");
    end();
}

static void an_append_that_cannot_merge_is_set_aside_alone(void **state)
{
    (void)state;
    begin_append();
    leave("run/model", "last");
    assert_int_equal(world_edit_remove(three.world, NEXT, &three.views[NEXT], "run/log"), 0);
    test_publish(&three, NEXT, "run/log/first", "in a directory");
    mark();

    assert_int_equal(commit_automatically(), 0);
    test_see(&three, NEXT, "run/model", "last");
    see_aside("run/log", "head\nours\n");
    end();
}

/* Directories that two writers create */

static int write_directory(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_op *op = context;
    return replica_view_write(view, op->path, &op->entry, log);
}

static void make_directory(size_t node, const char *path, uint32_t mode)
{
    struct replica_op op = {.path = PATH(path), .entry = {.kind = REPLICA_KIND_DIRECTORY, .mode = mode}};
    assert_int_equal(world_edit(three.world, node, &three.views[node], write_directory, &op), 0);
}

static int note_new_rows(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    return replica_view_intent_note_append(view, PATH("d/rows"), true /* is_created */, log);
}

static void leave_rows(const char *text)
{
    make_directory(GONE, "d", 0755);
    leave("d/rows", text);
    assert_int_equal(world_edit(three.world, GONE, &three.views[GONE], note_new_rows, NULL), 0);
}

static void appends_merge_in_a_directory_that_both_have_created(void **state)
{
    (void)state;
    begin(false);
    leave_rows("ours\n");
    make_directory(NEXT, "d", 0755);
    test_publish(&three, NEXT, "d/rows", "theirs\n");
    mark();

    assert_int_equal(commit_automatically(), 0);
    assert_int_equal(replica_view_leftover_state(view_of(GONE))->files_n, 0);
    test_see(&three, NEXT, "d/rows", "theirs\nours\n");
    end();
}

static void a_directory_is_shared_after_each_lost_race(void **state)
{
    (void)state;
    begin(false);
    leave_rows("ours\n");

    struct world_call *commit = start_held_commit();
    for (size_t i = 1; i <= 3 /* races */; i++) {
        make_directory(NEXT, "d", 0755);
        test_publish(&three, NEXT, "d/theirs", repeat(i, ""));
        release_attempt();
    }
    finish_held_commit(commit);

    assert_int_equal(replica_view_leftover_state(view_of(GONE))->files_n, 0);
    test_see(&three, NEXT, "d/rows", "ours\n");
    end();
}

static void a_log_in_such_a_directory_is_set_aside_alone(void **state)
{
    (void)state;
    begin(false);
    leave_rows("ours\n");
    leave("run/model", "last");
    make_directory(NEXT, "d", 0755);
    test_publish(&three, NEXT, "d/rows/first", "in a directory");
    mark();

    assert_int_equal(commit_automatically(), 0);
    test_see(&three, NEXT, "run/model", "last");
    see_aside("d/rows", "ours\n");
    end();
}

static void leftovers_do_not_change_the_permissions_of_a_new_directory(void **state)
{
    (void)state;
    begin(false);
    leave_rows("ours\n");
    make_directory(NEXT, "d", 0700);
    test_publish(&three, NEXT, "d/secret", "theirs");
    mark();

    assert_int_equal(commit_automatically(), 0);
    see_aside("d/rows", "ours\n");
    end();
}

static void parts_are_not_added_to_the_directory_of_a_successor(void **state)
{
    (void)state;
    begin(false);
    leave_rows("ours\n");
    leave("d/part-1", "ours");
    make_directory(NEXT, "d", 0755);
    test_publish(&three, NEXT, "d/part-0", "theirs");
    mark();

    assert_int_equal(commit_automatically(), 0);
    see_aside("d/part-1", "ours");
    assert_false(exists("d/part-1"));
    end();
}

static void a_renamed_checkpoint_is_not_mixed_with_that_of_a_successor(void **state)
{
    (void)state;
    begin(false);
    make_directory(GONE, "tmp", 0755);
    leave("tmp/shard-1", "ours");
    assert_int_equal(world_call_wait(three.world, world_edit_rename_start(three.world, GONE,
                                                                          &three.views[GONE], "tmp", "d")),
                     0);
    make_directory(NEXT, "d", 0755);
    test_publish(&three, NEXT, "d/shard-0", "theirs");
    mark();

    assert_int_equal(commit_automatically(), 0);
    see_aside("d/shard-1", "ours");
    assert_false(exists("d/shard-1"));
    end();
}

/* Names that another writer has removed */

static void remove_and_commit(size_t node, const char *path)
{
    assert_int_equal(world_edit_remove(three.world, node, &three.views[node], path), 0);
    assert_int_equal(world_view_commit(three.world, node, &three.views[node]), 0);
}

/* A new mount reloads the view before it commits the leftovers, and its node may restart in between. */
static void leftovers_do_not_revive_a_name_that_was_created_and_removed(void **state)
{
    (void)state;
    enum { PLAIN, SHARED, RELOADED, RESTARTED, CASES };
    for (int i = 0; i < CASES; i++) {
        begin(i == SHARED);
        leave("run/model.tmp", "torn");
        mark();
        test_publish(&three, NEXT, "run/model.tmp", "complete");
        remove_and_commit(NEXT, "run/model.tmp");

        if (i >= RELOADED)
            assert_int_equal(world_view_reload(three.world, GONE, &three.views[GONE]), 0);
        if (i == RESTARTED) {
            world_node_crash(three.world, GONE, true);
            world_node_boot(three.world, GONE);
            mark();
        }

        assert_int_equal(commit_automatically(), 0);
        see_aside("run/model.tmp", "torn");
        assert_false(exists("run/model.tmp"));
        end();
    }
}

static void a_removal_that_the_writer_has_seen_or_made_is_no_conflict(void **state)
{
    (void)state;
    for (int is_own = 0; is_own < 2; is_own++) {
        begin(false);
        remove_and_commit(is_own ? GONE : NEXT, "run/model");
        if (!is_own)
            assert_int_equal(world_view_reload(three.world, GONE, &three.views[GONE]), 0);

        leave("run/model", "second");
        mark();
        assert_int_equal(commit_automatically(), 0);
        test_see(&three, NEXT, "run/model", "second");
        end();
    }
}

/* The view's root */

static void open_below(const char *sub, bool is_shared)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN,
                                          .view_options = {.id = {{1}},
                                                           .volume = three.volume,
                                                           .sub = PATH(sub),
                                                           .flags = is_shared ? REPLICA_VIEW_SHARED : 0}};
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, GONE, &request)), 0);
    three.views[GONE] = request.view_options.id;
}

static int put_torn(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_entry entry = {
        .kind = REPLICA_KIND_FILE,
        .size = 4,
        .blob = {.kind = REPLICA_BLOB_INLINE, .data = (const uint8_t *)"torn", .size = 4}};
    (void)context;
    return replica_view_put(view, PATH("model"), &entry, log);
}

static void lost_and_found_does_not_revive_the_root_of_the_view(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        const bool is_shared = i & 1, is_replaced = i & 2;
        begin(false);
        open_below("run", is_shared);
        assert_int_equal(world_edit(three.world, GONE, &three.views[GONE], put_torn, NULL), 0);
        mark();

        remove_and_commit(NEXT, "run/model");
        remove_and_commit(NEXT, "run");
        if (is_replaced)
            test_publish(&three, NEXT, "run", "a file");

        assert_int_equal(commit_automatically(), 0);
        see_aside("model", "torn");
        if (is_replaced)
            test_see(&three, NEXT, "run", "a file");
        else
            assert_false(exists("run"));
        end();
    }
}

/* A new writer in the same view */

static void a_conflict_spares_the_files_of_an_heir(void **state)
{
    (void)state;
    enum { ALIVE, RESTARTED, ENDED_GRACEFULLY, CASES };
    for (int i = 0; i < CASES; i++) {
        begin_conflict(false);
        leave("logs/first", "of the writer that is gone");
        mark();
        inherit();
        leave("logs/second", "of the heir");

        if (i == RESTARTED) {
            world_node_crash(three.world, GONE, true);
            world_node_boot(three.world, GONE);
        }
        if (i == ENDED_GRACEFULLY)
            replica_view_leftover_mark(view_of(GONE), true);

        assert_int_equal(commit_automatically(), 0);
        test_see(&three, NEXT, "logs/second", "of the heir");
        assert_false(exists("logs/first"));
        assert_int_equal(replica_view_leftover_state(view_of(GONE))->files_n, 3);
        end_set_aside();
    }
}

static void an_heir_keeps_what_it_has_made_of_leftovers(void **state)
{
    (void)state;
    begin_conflict(false);
    leave("notes", "first");
    leave("draft", "moved by the heir");
    mark();
    inherit();

    leave("notes", "second");
    struct world_call *rename =
        world_edit_rename_start(three.world, GONE, &three.views[GONE], "draft", "final");
    assert_int_equal(world_call_wait(three.world, rename), 0);
    assert_int_equal(world_edit(three.world, GONE, &three.views[GONE], move_whole, NULL), 0);

    assert_int_equal(commit_automatically(), 0);
    test_see(&three, NEXT, "notes", "second");
    test_see(&three, NEXT, "final", "moved by the heir");
    test_see(&three, NEXT, "done/model", "first");
    assert_false(exists("draft") || exists("done/log"));
    see_aside("run/model", "torn");
    end();
}

static void the_files_of_an_heir_that_dies_are_leftovers_too(void **state)
{
    (void)state;
    begin_conflict(false);
    mark();
    inherit();
    leave("second", "of the heir");
    mark();

    assert_int_equal(commit_automatically(), 0);
    see_aside("second", "of the heir");
    end_set_aside();
}

/* Leftovers that can never be published as they are */

static int fail_group(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    replica_view_group_wait(view, log);
    return 0;
}

static void the_share_of_a_failed_group_commit_is_set_aside(void **state)
{
    (void)state;
    for (int is_graceful = 0; is_graceful < 2; is_graceful++) {
        begin(false);
        leave("run/shard", "of one rank");
        assert_int_equal(world_edit(three.world, GONE, &three.views[GONE], fail_group, NULL), 0);
        replica_view_leftover_mark(view_of(GONE), is_graceful);

        assert_int_equal(commit_automatically(), 0);
        see_aside("run/shard", "of one rank");
        assert_false(exists("run/shard"));
        end();
    }
}

/* Changes one byte of a file whose other data no node has. */
static int patch_lost_file(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const uint64_t size = 3 * REPLICA_CHUNK_SIZE;
    const struct replica_draft_base base = {
        .kind = REPLICA_DRAFT_CONTENT, .content = {.length = size, .root = {1}}, .keep = size};
    struct replica_entry entry = {.kind = REPLICA_KIND_FILE, .size = size, .blob.kind = REPLICA_BLOB_DRAFT};
    struct replica_draft *draft;

    assert_int_equal(replica_draft_new(world_peer(three.world, GONE)->contents, &base, &draft), 0);
    assert_int_equal(replica_draft_write(draft, "x", 1, size), 0);
    entry.blob.draft = replica_draft_number(draft);
    replica_draft_close(&draft);
    return replica_view_put(view, PATH(context), &entry, log);
}

static void files_whose_other_data_is_gone_do_not_block_the_rest(void **state)
{
    (void)state;
    for (int is_shared = 0; is_shared < 2; is_shared++) {
        begin(is_shared);
        assert_int_equal(world_edit(three.world, GONE, &three.views[GONE], patch_lost_file, "run/model"), 0);
        assert_int_equal(world_edit(three.world, GONE, &three.views[GONE], patch_lost_file, "run/index"), 0);
        leave("run/log", "step 200");
        if (!is_shared) /* A writer that is alive can still repair them. */
            assert_int_equal(commit_automatically(), REPLICA_E_ABSENT);
        mark();

        assert_int_equal(commit_automatically(), 0);
        assert_int_equal(replica_view_leftover_state(view_of(GONE))->dropped_n, 2);
        test_see(&three, NEXT, "run/model", "first");
        assert_false(exists("run/log") || exists("run/index"));
        see_aside("run/log", "step 200");
        end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(leftovers_without_a_conflict_are_published_and_end_the_rule),
        cmocka_unit_test(one_conflict_sets_all_leftovers_aside),
        cmocka_unit_test(a_conflict_in_a_log_sets_only_that_log_aside),
        cmocka_unit_test(a_file_that_is_no_log_is_never_set_aside_alone),
        cmocka_unit_test(a_log_does_not_hide_another_conflict),
        cmocka_unit_test(a_new_file_is_a_log_only_if_it_was_created_for_appending),
        cmocka_unit_test(an_append_merges_after_each_lost_race),
        cmocka_unit_test(a_rival_that_keeps_appending_does_not_starve_a_distant_node),
        cmocka_unit_test(commits_to_other_paths_do_not_prolong_a_real_conflict),
        cmocka_unit_test(an_append_merges_although_another_log_is_set_aside),
        cmocka_unit_test(an_append_that_cannot_merge_is_set_aside_alone),
        cmocka_unit_test(appends_merge_in_a_directory_that_both_have_created),
        cmocka_unit_test(a_directory_is_shared_after_each_lost_race),
        cmocka_unit_test(a_log_in_such_a_directory_is_set_aside_alone),
        cmocka_unit_test(leftovers_do_not_change_the_permissions_of_a_new_directory),
        cmocka_unit_test(parts_are_not_added_to_the_directory_of_a_successor),
        cmocka_unit_test(a_renamed_checkpoint_is_not_mixed_with_that_of_a_successor),
        cmocka_unit_test(leftovers_do_not_revive_a_renamed_directory),
        cmocka_unit_test(a_removal_spares_a_newer_version),
        cmocka_unit_test(an_explicit_commit_wins),
        cmocka_unit_test(the_last_commit_of_a_mount_wins_but_its_retry_does_not),
        cmocka_unit_test(a_saved_mark_survives_a_restart),
        cmocka_unit_test(files_in_a_moved_directory_are_kept),
        cmocka_unit_test(a_power_loss_at_any_write_changes_nothing),
        cmocka_unit_test(leftovers_do_not_revive_a_name_that_was_created_and_removed),
        cmocka_unit_test(a_removal_that_the_writer_has_seen_or_made_is_no_conflict),
        cmocka_unit_test(lost_and_found_does_not_revive_the_root_of_the_view),
        cmocka_unit_test(a_conflict_spares_the_files_of_an_heir),
        cmocka_unit_test(an_heir_keeps_what_it_has_made_of_leftovers),
        cmocka_unit_test(the_files_of_an_heir_that_dies_are_leftovers_too),
        cmocka_unit_test(the_share_of_a_failed_group_commit_is_set_aside),
        cmocka_unit_test(files_whose_other_data_is_gone_do_not_block_the_rest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
