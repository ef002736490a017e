/* An earlier write never replaces a later one (replica/view_reconcile.h). STALE never reloads unless a test says so. */
#include "world_support.h"

#include "peer/peer.h"
#include "replica/merkle.h"
#include "replica/view_copies.h"
#include "replica/view_intent.h"
#include "sim/shared.h"

#include <stdio.h>

enum { OTHER = 0, THIRD = 1, STALE = 3, NODES = 4 }; /* two of three voters, and a cache */

#define PATH(text) ((struct replica_path){text, strlen(text)})
#define PAUSE_MS   2000 /* between two writes, so that their order is beyond doubt */
#define PAGE       512

static struct test_three three;

static struct replica_view *view_of(size_t node)
{
    return world_view_find(three.world, node, &three.views[node]);
}

static void reload(size_t node)
{
    assert_int_equal(world_view_reload(three.world, node, &three.views[node]), 0);
}

static void begin(const char *path, const char *text)
{
    test_three_default(&three, 1 /* seed */, NODES);
    test_publish(&three, OTHER, path, text);
    for (size_t node = 0; node < NODES; node++)
        reload(node);
}

static void end(void)
{
    test_converge(three.world, 120000);
    test_three_end(&three);
}

/* Changes. Each is followed by a pause. */

struct change {
    const char *path, *to;
    uint32_t mode;
    bool is_created;
};

static void edit(size_t node, int (*function)(void *, struct replica_view *, struct replica_kv_batch *),
                 struct change change)
{
    assert_int_equal(world_edit(three.world, node, &three.views[node], function, &change), 0);
    world_run_for(three.world, PAUSE_MS);
}

static int note_save(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    return replica_view_intent_note_save(view, PATH(((struct change *)context)->path), log);
}

static int note_append(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    return replica_view_intent_note_append(view, PATH(change->path), change->is_created, log);
}

static void write_bytes(size_t node, const char *path, const void *bytes, size_t n)
{
    struct world_call *call =
        world_shared_write_start(three.world, node, &three.views[node], path, bytes, n, NULL);
    assert_int_equal(world_call_wait(three.world, call), 0);
}

static void save(size_t node, const char *path, const char *text)
{
    write_bytes(node, path, text, strlen(text));
    edit(node, note_save, (struct change){.path = path});
}

static void append(size_t node, const char *path, const char *text)
{
    struct replica_buffer bytes = {0};

    const int rv = world_view_read(three.world, node, &three.views[node], path, &bytes);
    assert_true(rv == 0 || rv == REPLICA_E_NOTFOUND);
    replica_buffer_append(&bytes, text, strlen(text));
    write_bytes(node, path, bytes.data, bytes.size);
    edit(node, note_append, (struct change){.path = path, .is_created = rv != 0});
    replica_buffer_close(&bytes);
}

/* A database of one page. The result is valid until the fourth next call. */
static const char *page_of(char letter)
{
    static char pages[4][PAGE + 1];
    static unsigned next;

    return memset(pages[next++ % 4], letter, PAGE);
}

static void change_in_place(size_t node, const char *path, const char *text)
{
    write_bytes(node, path, text, strlen(text));
    world_run_for(three.world, PAUSE_MS);
}

static int set_mode(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    struct replica_version version = {0};

    int rv = replica_view_lookup(view, PATH(change->path), &version);
    version.entry.mode = change->mode;
    if (rv == 0)
        rv = replica_view_write(view, PATH(change->path), &version.entry, log);
    replica_version_close(&version);
    return rv;
}

static int remove_path(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    return replica_view_remove(view, PATH(((struct change *)context)->path), log);
}

static int rename_by_name(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    return replica_view_rename(view, PATH(change->path), PATH(change->to), 100 /* names at once */, log);
}

static int rename_whole(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    return replica_view_rename(view, PATH(change->path), PATH(change->to), 0 /* by a graft */, log);
}

static int link_path(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    return replica_view_link(view, PATH(change->path), PATH(change->to), &(struct replica_id){{7}}, log);
}

/* Commits */

static struct world_call *start_commit(size_t node, enum replica_commit_cause cause)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_COMMIT,
                                          .view = three.views[node],
                                          .is_automatic = cause != REPLICA_COMMIT_REQUESTED,
                                          .cause = cause};
    return world_call_request(three.world, node, &request);
}

static void commit_with(size_t node, enum replica_commit_cause cause)
{
    assert_int_equal(world_call_wait(three.world, start_commit(node, cause)), 0);
    world_run_for(three.world, 200); /* All nodes that are connected apply it. */
}

static void commit(size_t node)
{
    commit_with(node, REPLICA_COMMIT_TIMER);
}

static bool was_conditional(size_t node)
{
    const struct replica_volume *volume = gossip_peer_volume(world_peer(three.world, OTHER), &three.volume);
    const struct replica_vector *own = &replica_view_info(view_of(node))->own;
    struct replica_buffer record = {0};
    struct replica_delta delta;
    struct replica_stamp newest = {0};
    bool is_conditional = false;

    for (size_t i = 0; i < own->n; i++) {
        const struct replica_dot dot = {own->entries[i].actor, own->entries[i].seq};
        assert_int_equal(replica_volume_read(volume, &dot, &record), 0);
        assert_int_equal(replica_delta_decode(record.data, record.size, &delta), 0);
        if (delta.stamp_hlc > newest.hlc) {
            newest.hlc = delta.stamp_hlc;
            is_conditional = delta.conditions_size > 0;
        }
    }
    replica_buffer_close(&record);
    return is_conditional;
}

/* Results, as a node sees them that has no changes */

enum { JUDGE = 2 };

static void see(const char *path, const char *text)
{
    test_see(&three, JUDGE, path, text);
}

/* 0: the path does not exist. */
static uint32_t mode_of(const char *path)
{
    struct replica_version version = {0};

    reload(JUDGE);
    const uint32_t mode =
        replica_view_lookup(view_of(JUDGE), PATH(path), &version) == 0 ? version.entry.mode : 0;
    replica_version_close(&version);
    return mode;
}

struct copies {
    size_t n;
    char last[128];
    bool is_in_place;
};

static void note_copy(void *context, const struct replica_view_copy *copy)
{
    struct copies *copies = context;

    copies->n++;
    copies->is_in_place = copy->is_in_place;
    snprintf(copies->last, sizeof copies->last, "%.*s", (int)copy->copy.size, copy->copy.text);
}

static struct copies copies_of(size_t node)
{
    struct copies copies = {.n = 0};

    assert_int_equal(replica_view_copies_each(view_of(node), 0, note_copy, &copies), 0);
    return copies;
}

/* STALE has one copy. suffix: of a journal beside it. */
static void see_copy(const char *suffix, const char *text, bool is_in_place)
{
    const struct copies copies = copies_of(STALE);
    char path[160];

    assert_int_equal(copies.n, 1);
    assert_int_equal(copies.is_in_place, is_in_place);
    snprintf(path, sizeof path, "%s%s", copies.last, suffix);
    if (text != NULL)
        see(path, text);
    else
        assert_int_equal(mode_of(path), 0);
}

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

/* Attributes, links and renames */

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

static int note_other_name(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    return replica_view_intent_note_other_name(view, PATH(change->path), PATH(change->to), log);
}

static int count_lost(void *context, struct replica_path path, const struct replica_version *version)
{
    (void)path;
    (void)version;
    ++*(size_t *)context;
    return 0;
}

static size_t lost_versions(void)
{
    const struct replica_volume *volume = gossip_peer_volume(world_peer(three.world, JUDGE), &three.volume);
    size_t n = 0;

    assert_int_equal(replica_map_history_lost(replica_volume_map(volume), count_lost, &n), 0);
    return n;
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

/* Appends */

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

/* Changes in place */

static void a_change_in_place_gets_a_copy_that_follows_it(void **state)
{
    (void)state;
    for (int is_explicit = 0; is_explicit < 2; is_explicit++) {
        begin("run/table", "rows: 0");
        change_in_place(OTHER, "run/table", "rows: a");
        commit(OTHER);

        for (const char *row = "bc"; *row != '\0'; row++) {
            const char text[] = {'r', 'o', 'w', 's', ':', ' ', *row, '\0'};
            change_in_place(STALE, "run/table", text);
            save(STALE, "run/result", text);
            commit_with(STALE, is_explicit ? REPLICA_COMMIT_REQUESTED : REPLICA_COMMIT_TIMER);

            see("run/table", "rows: a");
            see("run/result", text);
            see_copy("", text, true);
        }
        end();
    }
}

static void equal_data_is_no_conflict(void **state)
{
    (void)state;
    begin("table", "rows: 0");
    edit(OTHER, set_mode, (struct change){.path = "table", .mode = 0600});
    commit(OTHER);

    change_in_place(STALE, "table", "rows: b");
    commit(STALE);
    see("table", "rows: b");
    assert_int_equal(mode_of("table"), 0600);
    end();
}

static void a_file_that_the_view_has_saved_stays_a_save(void **state)
{
    (void)state;
    begin("other", "");
    save(STALE, "out", "rank 1");
    commit(STALE);
    save(OTHER, "out", "rank 0");
    commit(OTHER);

    change_in_place(STALE, "out", "rank 1 goes on");
    commit(STALE);
    see("out", "rank 1 goes on");
    assert_int_equal(copies_of(STALE).n, 0);
    end();
}

static void a_database_and_its_journal_conflict_as_one(void **state)
{
    (void)state;
    for (int changes_journal = 0; changes_journal < 2; changes_journal++) {
        begin("db", page_of('0'));
        if (changes_journal) {
            change_in_place(OTHER, "db", page_of('a'));
            save(STALE, "db-wal", "row b");
        } else {
            save(OTHER, "db-wal", "row a");
            change_in_place(STALE, "db", page_of('b'));
        }
        commit(OTHER);
        commit(STALE);

        see("db", page_of(changes_journal ? 'a' : '0'));
        assert_int_equal(mode_of("db-wal") == 0, changes_journal);
        see_copy("", page_of(changes_journal ? '0' : 'b'), true);
        see_copy("-wal", changes_journal ? "row b" : NULL, true);
        end();
    }
}

static void a_database_is_removed_with_its_journal_or_not_at_all(void **state)
{
    (void)state;
    for (int is_removal_later = 0; is_removal_later < 2; is_removal_later++) {
        begin("db", page_of('0'));
        test_publish(&three, OTHER, "db-wal", "row 0");
        reload(STALE);

        if (is_removal_later)
            change_in_place(OTHER, "db-wal", "row 0, row a");
        edit(STALE, remove_path, (struct change){.path = "db"});
        edit(STALE, remove_path, (struct change){.path = "db-wal"});
        if (!is_removal_later)
            change_in_place(OTHER, "db-wal", "row 0, row a");
        commit(OTHER);
        commit(STALE);

        assert_int_equal(mode_of("db") == 0, is_removal_later);
        assert_int_equal(mode_of("db-wal") == 0, is_removal_later);
        end();
    }
}

static void two_jobs_that_create_one_database_conflict(void **state)
{
    (void)state;
    begin("other", "");
    for (size_t node = OTHER; node <= STALE; node += STALE) {
        save(node, "db", page_of((char)('a' + node)));
        save(node, "db-journal", "old pages");
        edit(node, remove_path, (struct change){.path = "db-journal"});
        commit(node);
    }

    see("db", page_of('a' + OTHER));
    see_copy("", page_of('a' + STALE), true);
    end();
}

static void a_reader_leaves_the_journal_of_a_writer_alone(void **state)
{
    (void)state;
    for (int is_first = 0; is_first < 2; is_first++) {
        begin("db", page_of('0'));
        save(OTHER, "db-wal", "row a");
        save(STALE, "db-wal", "");
        save(STALE, "db-shm", "index");
        commit(is_first ? STALE : OTHER);
        commit(is_first ? OTHER : STALE);
        see("db-wal", "row a");
        assert_int_equal(mode_of("db-shm"), 0);

        edit(STALE, remove_path, (struct change){.path = "db-wal"});
        edit(STALE, remove_path, (struct change){.path = "db-shm"});
        commit(STALE);
        see("db-wal", "row a");
        assert_int_equal(copies_of(STALE).n + copies_of(OTHER).n, 0);
        end();
    }
}

/* The reader's name may have been committed as nothing, or be part of a commit in flight. */
static void a_name_that_came_and_went_hides_no_file_after_a_reload(void **state)
{
    enum { DIRTY, RESTARTED, IN_FLIGHT, COMMITTED, CASES };
    (void)state;

    for (int stage = DIRTY; stage < CASES; stage++) {
        struct world_call *call = NULL;
        begin("db", page_of('0'));
        save(STALE, "db-wal", "");
        edit(STALE, remove_path, (struct change){.path = "db-wal"});
        test_put_text(three.world, STALE, &three.views[STALE], "tmp/result", "best");
        edit(STALE, rename_by_name, (struct change){.path = "tmp", .to = "done"});

        save(OTHER, "db-wal", "row a");
        test_put_text(three.world, OTHER, &three.views[OTHER], "tmp/result", "theirs");
        commit(OTHER);

        if (stage == RESTARTED) {
            world_node_crash(three.world, STALE, true);
            world_node_boot(three.world, STALE);
        } else if (stage == IN_FLIGHT) {
            call = start_commit(STALE, REPLICA_COMMIT_TIMER);
        } else if (stage == COMMITTED) {
            commit(STALE);
        }
        reload(STALE);
        test_expect_text(three.world, STALE, &three.views[STALE], "db-wal", "row a");
        test_expect_text(three.world, STALE, &three.views[STALE], "tmp/result", "theirs");
        if (call != NULL)
            assert_int_equal(world_call_wait(three.world, call), 0);

        change_in_place(STALE, "db-wal", "row a, row b");
        commit(STALE);
        see("db-wal", "row a, row b");
        see("done/result", "best");
        see("tmp/result", "theirs");
        assert_int_equal(copies_of(STALE).n, 0);
        end();
    }
}

static void a_reload_puts_no_other_journal_beside_a_changed_database(void **state)
{
    struct replica_version version = {0};
    (void)state;
    begin("db", page_of('0'));
    save(STALE, "db-wal", "row b");
    change_in_place(STALE, "db", page_of('b'));
    edit(STALE, remove_path, (struct change){.path = "db-wal"});
    save(OTHER, "db-wal", "row a");
    commit(OTHER);

    reload(STALE);
    assert_int_equal(replica_view_lookup(view_of(STALE), PATH("db-wal"), &version), REPLICA_E_NOTFOUND);
    commit(STALE);
    see_copy("", page_of('b'), true);
    see_copy("-wal", NULL, true);

    replica_version_close(&version);
    end();
}

/* The second removal has no base either. */
static void a_reload_brings_back_no_file_that_the_view_has_removed(void **state)
{
    (void)state;
    for (int has_commit_between = 0; has_commit_between < 2; has_commit_between++) {
        struct replica_version version = {0};
        begin("model", "step 50");

        edit(STALE, remove_path, (struct change){.path = "model"});
        if (has_commit_between)
            commit(STALE);
        save(STALE, "model", "step 100");
        edit(STALE, remove_path, (struct change){.path = "model"});
        test_publish(&three, OTHER, "other", "moves the snapshot");
        reload(STALE);

        assert_int_equal(replica_view_lookup(view_of(STALE), PATH("model"), &version), REPLICA_E_NOTFOUND);
        replica_version_close(&version);
        commit(STALE);
        assert_int_equal(mode_of("model"), 0);
        end();
    }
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
        cmocka_unit_test(a_rename_away_and_back_is_no_save),
        cmocka_unit_test(a_rename_after_a_rename_back_is_no_removal),
        cmocka_unit_test(a_directory_that_goes_away_back_and_away_again_removes_no_save),
        cmocka_unit_test(a_commit_during_a_rename_back_loses_no_file),
        cmocka_unit_test(a_change_after_a_graft_back_is_no_save),
        cmocka_unit_test(a_save_through_either_name_conflicts_with_a_file_that_replaces_it),
        cmocka_unit_test(a_commit_around_a_graft_back_loses_no_file),
        cmocka_unit_test(attributes_apply_to_the_newer_data),
        cmocka_unit_test(attributes_revert_nothing_that_this_node_has_not_heard_of),
        cmocka_unit_test(attributes_revive_no_file_and_outdate_no_save),
        cmocka_unit_test(a_new_name_has_the_old_version_and_the_old_name_the_new_one),
        cmocka_unit_test(appended_lines_merge_at_any_size),
        cmocka_unit_test(writers_that_create_one_log_at_the_same_time_keep_all_lines),
        cmocka_unit_test(a_merged_log_survives_reloads_and_restarts),
        cmocka_unit_test(the_writer_keeps_its_own_version_of_a_merged_log),
        cmocka_unit_test(a_save_over_a_merged_log_reports_the_other_lines),
        cmocka_unit_test(a_removal_that_this_node_has_forgotten_blocks_no_append),
        cmocka_unit_test(appended_lines_merge_after_their_base_has_expired),
        cmocka_unit_test(attributes_revert_nothing_after_their_base_has_expired),
        cmocka_unit_test(links_and_renames_keep_no_appended_line_from_merging),
        cmocka_unit_test(links_and_renames_hide_no_conflict_of_a_change_in_place),
        cmocka_unit_test(lines_reach_the_file_that_has_replaced_a_hard_link),
        cmocka_unit_test(a_binary_append_is_a_save),
        cmocka_unit_test(a_change_in_place_gets_a_copy_that_follows_it),
        cmocka_unit_test(equal_data_is_no_conflict),
        cmocka_unit_test(a_file_that_the_view_has_saved_stays_a_save),
        cmocka_unit_test(a_database_and_its_journal_conflict_as_one),
        cmocka_unit_test(a_database_is_removed_with_its_journal_or_not_at_all),
        cmocka_unit_test(two_jobs_that_create_one_database_conflict),
        cmocka_unit_test(a_reader_leaves_the_journal_of_a_writer_alone),
        cmocka_unit_test(a_name_that_came_and_went_hides_no_file_after_a_reload),
        cmocka_unit_test(a_reload_puts_no_other_journal_beside_a_changed_database),
        cmocka_unit_test(a_reload_brings_back_no_file_that_the_view_has_removed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
