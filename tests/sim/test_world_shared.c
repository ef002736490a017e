/* Shared views: one safeguard or promise of docs/internals/protocol-shared.md in each test. */
#include "world_support.h"

#include "gossip/answer.h"
#include "peer/peer.h"
#include "replica/view_aside.h"
#include "replica/view_shared.h"
#include "sim/shared.h"

#include <stdio.h>

enum { A = 3, B = 4, NODES = 5 }; /* two caches beside three voters */

static struct test_three three;

static void begin_with(const struct world_options *options)
{
    three = (struct test_three){.world = test_world(options)};
    assert_true(world_cluster_begin(three.world, 60000));
    assert_int_equal(world_cluster_create(three.world, 0, "jobs", &three.volume), 0);
    for (size_t i = 0; i < options->nodes; i++) {
        struct world_call *call = world_shared_open_start(three.world, i, &three.volume);
        assert_int_equal(world_call_wait(three.world, call), 0);
        three.views[i] = world_view_opened(call);
    }
}

static void begin(uint64_t seed)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = NODES;
    begin_with(&options);
}

static void end(void)
{
    test_converge(three.world, 120000);
    test_three_end(&three);
}

static int await(struct world_call *call)
{
    const int code = world_call_wait(three.world, call);
    test_sound(three.world);
    return code;
}

static struct replica_view *view_of(size_t node)
{
    return world_view_find(three.world, node, &three.views[node]);
}

static struct world_call *change(size_t node, enum world_change kind, const char *path, const char *to)
{
    return world_shared_change_start(three.world, node, &three.views[node], kind, path, to);
}

static struct world_call *publish(size_t node, const char *path)
{
    return world_shared_publish_start(three.world, node, &three.views[node], path, false);
}

static struct world_call *refresh(size_t node)
{
    return world_shared_refresh_start(three.world, node, &three.views[node]);
}

static struct world_call *start_write(size_t node, const char *path, const char *text)
{
    return world_shared_write_start(three.world, node, &three.views[node], path, text, strlen(text), NULL);
}

static void write_text(size_t node, const char *path, const char *text)
{
    assert_int_equal(await(start_write(node, path, text)), 0);
}

static void save(size_t node, const char *path, const char *text)
{
    write_text(node, path, text);
    assert_int_equal(await(publish(node, path)), 0);
}

/* The mode that the view shows now; 0: there is no such path. */
static uint32_t mode_of(size_t node, const char *path)
{
    struct replica_version version = {0};
    const int rv = replica_view_lookup(view_of(node), (struct replica_path){path, strlen(path)}, &version);
    const uint32_t mode = rv == 0 ? version.entry.mode : 0;
    replica_version_close(&version);
    return mode;
}

/* text NULL: there is no such path. */
static void see(size_t node, const char *path, const char *text)
{
    assert_int_equal(await(refresh(node)), 0);
    if (text == NULL)
        assert_int_equal(mode_of(node, path), 0);
    else
        test_expect_text(three.world, node, &three.views[node], path, text);
}

static struct gossip_committed result_of(const struct world_call *call)
{
    return GOSSIP_ANSWER(struct gossip_committed, world_call_answer(call)->data,
                         world_call_answer(call)->size);
}

/* Publishing */

static void a_close_publishes_only_its_file(void **state)
{
    (void)state;
    begin(1);
    write_text(A, "large", "still being written");
    for (int i = 0; i < 3; i++) {
        save(A, "small", i < 2 ? "early" : "closed");
        assert_int_equal(await(change(A, WORLD_CHMOD, "small", NULL)), 0);
    }
    see(B, "small", "closed");
    see(B, "large", NULL);
    world_node_crash(three.world, A, true);
    world_node_boot(three.world, A);
    assert_int_equal(await(publish(A, "large")), 0);
    see(B, "large", "still being written");
    end();
}

static void a_clean_close_needs_no_quorum(void **state)
{
    (void)state;
    begin(1);
    save(A, "file", "closed");
    write_text(A, "other", "open");
    world_link_isolate(three.world, A);
    struct world_call *call = publish(A, "file");
    assert_int_equal(world_call_code(call), 0);
    assert_int_equal(result_of(call).ops, 0);
    end();
}

static void concurrent_calls_share_commits(void **state)
{
    struct world_call *calls[40];
    char path[16];
    (void)state;
    begin(1);
    for (size_t i = 0; i < 40; i++) {
        snprintf(path, sizeof path, "n%zu", i);
        if (i % 2 == 0)
            write_text(A, path, path);
    }
    for (size_t i = 0; i < 40; i++) {
        snprintf(path, sizeof path, "n%zu", i);
        calls[i] = i % 2 == 0 ? publish(A, path) : change(A, WORLD_MKDIR, path, NULL);
    }
    for (size_t i = 0; i < 40; i++)
        assert_int_equal(await(calls[i]), 0);
    assert_int_equal(replica_volume_state(world_volume(three.world, A, &three.volume))->applied_seq,
                     3 /* the first call, the changes, the other files */);
    end();
}

static void a_close_does_not_join_a_commit_that_lacks_its_data(void **state)
{
    (void)state;
    begin(1);
    write_text(A, "file", "first");
    struct world_call *first = publish(A, "file");
    struct world_call *waiting = publish(A, "file");
    assert_int_equal(world_call_code(waiting), WORLD_PENDING);
    write_text(A, "file", "second");
    assert_int_equal(await(publish(A, "file")), 0);
    see(B, "file", "second");
    assert_int_equal(await(first), 0);
    assert_int_equal(world_shared_lost(waiting), 0);
    end();
}

/* Refreshing */

static int count_asks(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    *(size_t *)context += from == A && to == 0 && module == GOSSIP_MODULE_QUORUM && type == QUORUM_ASK;
    return 0;
}

static void refreshes_share_rounds(void **state)
{
    struct world_call *last = NULL;
    size_t asks = 0;
    (void)state;
    begin(1);
    world_network_set_filter(three.world, count_asks, &asks);
    for (size_t i = 0; i < 100; i++)
        last = refresh(A);
    assert_int_equal(await(last), 0);
    assert_int_equal(asks, 2);
    end();
}

static int hold_answers(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    if (to == A && module == GOSSIP_MODULE_REPLICATION)
        return 1;
    return to == A && module == GOSSIP_MODULE_QUORUM && type == QUORUM_HELD ? 2 : 0;
}

static void a_refresh_does_not_join_an_earlier_round(void **state)
{
    (void)state;
    begin(1);
    world_network_set_filter(three.world, hold_answers, NULL);
    (void)refresh(A);
    world_run_for(three.world, 60);
    save(B, "file", "closed");
    struct world_call *later = refresh(A);
    world_network_set_filter(three.world, NULL, NULL);
    world_network_release(three.world);
    assert_int_equal(await(later), 0);
    assert_int_not_equal(mode_of(A, "file"), 0);
    end();
}

/* Syncs take a second here, so a refresh that waited for one would show. */
static void an_idle_refresh_takes_one_round_trip_and_writes_nothing(void **state)
{
    const struct world_disk slow = {.sync = {1000, 1000}};
    uint64_t writes[NODES];
    (void)state;
    begin(1);
    save(B, "file", "closed");
    see(A, "file", "closed");
    see(0, "file", "closed");
    world_run_for(three.world, 20000);
    for (size_t node = 0; node < NODES; node++) {
        world_disk_set(three.world, node, &slow);
        writes[node] = world_node_writes(three.world, node);
    }
    for (size_t i = 0; i < 20; i++) {
        const uint64_t began_ms = world_now(three.world);
        assert_int_equal(await(refresh(i % 2 == 0 ? A : 0)), 0);
        assert_true(world_now(three.world) - began_ms <= 2 * 10 /* ms of a message at most */);
    }
    for (size_t node = 0; node < NODES; node++) {
        world_disk_set(three.world, node, NULL);
        assert_int_equal(world_node_writes(three.world, node), writes[node]);
    }
    end();
}

/* The sequencer has minted a commit, and its sync takes long. If it told a refresh of that dot, the power loss would break
 * its word. */
static void lose_power_while_refreshing(uint64_t seed)
{
    const struct world_disk slow = {.sync = {2000, 2000}};
    begin(seed);
    see(B, "file", NULL);
    see(B, "file", NULL);
    write_text(A, "file", "closed");
    world_run_for(three.world, 1000);
    (void)publish(A, "file");
    while (replica_view_info(view_of(A))->commit != REPLICA_COMMIT_STAMPED)
        world_run_for(three.world, 1);
    for (size_t voter = 0; voter < 3; voter++)
        world_disk_set(three.world, voter, &slow);
    struct world_call *call = NULL;
    for (int i = 0; i < 60; i++) {
        call = call == NULL || world_call_code(call) != WORLD_PENDING ? refresh(B) : call;
        world_run_for(three.world, 25);
        assert_int_equal(mode_of(B, "file"), 0);
    }
    for (size_t voter = 0; voter < 3; voter++) {
        world_node_crash(three.world, voter, false);
        world_disk_set(three.world, voter, NULL);
        world_node_boot(three.world, voter);
    }
    end();
}

/* A power loss keeps a drawn part of what was not synced. */
static void a_refresh_shows_nothing_that_a_power_loss_can_take(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 8; seed++)
        lose_power_while_refreshing(seed);
}

/* The close waits for the sequencer's sync of the dot and for that of another voter, but not for a third one. */
static void a_close_is_durable_after_two_syncs_of_the_voters(void **state)
{
    enum { SYNC_MS = 100 };
    const struct world_disk slow = {.sync = {SYNC_MS, SYNC_MS}};
    size_t fast_n = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 8; seed++) {
        begin(seed);
        save(A, "file", "first");
        write_text(A, "file", "closed");
        world_run_for(three.world, 1000);
        struct world_call *call = publish(A, "file");
        while (replica_view_info(view_of(A))->commit != REPLICA_COMMIT_STAMPED)
            world_run_for(three.world, 1);
        for (size_t voter = 0; voter < 3; voter++)
            world_disk_set(three.world, voter, &slow);
        const uint64_t began_ms = world_now(three.world);
        assert_int_equal(await(call), 0);
        fast_n += world_now(three.world) - began_ms < 3 * SYNC_MS;
        for (size_t node = 0; node <= A; node++) {
            world_node_crash(three.world, node, false);
            world_disk_set(three.world, node, NULL);
        }
        for (size_t voter = 0; voter < 3; voter++)
            world_node_boot(three.world, voter);
        see(B, "file", "closed");
        world_node_boot(three.world, A);
        see(A, "file", "closed");
        end();
    }
    assert_true(fast_n >= 4); /* The others found an unrelated sync in progress. */
}

/* One winner */

static void race(enum world_change kind, const char *path_format, const char *to_format, int lost_with)
{
    struct world_call *calls[2 * NODES];
    size_t winners = 0;
    for (size_t i = 0; i < 2 * NODES; i++) {
        char path[32], to[32];
        snprintf(path, sizeof path, "%s%.*zu", path_format, path_format[0] == '.',
                 i * (path_format[0] == '.'));
        snprintf(to, sizeof to, "%s%.*zu", to_format, to_format[0] == '.', i * (to_format[0] == '.'));
        calls[i] = change(i % NODES, kind, path, kind >= WORLD_LINK ? to : NULL);
    }
    for (size_t i = 0; i < 2 * NODES; i++) {
        const int code = await(calls[i]);
        assert_true(code == 0 || code == lost_with);
        winners += code == 0;
    }
    assert_int_equal(winners, 1);
}

/* In a race, a name that begins with a dot gets the rival's number. */
static void rivals_have_one_winner(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        begin(seed);
        for (size_t i = 0; i < 2 * NODES; i++) {
            char path[32];
            snprintf(path, sizeof path, ".own%zu", i);
            save(i % NODES, path, path);
        }
        race(WORLD_MKDIR, "directory", "", REPLICA_E_EXISTS);
        race(WORLD_CREATE, "directory/file", "", REPLICA_E_EXISTS);
        race(WORLD_LINK, ".own", "link", REPLICA_E_EXISTS);
        race(WORLD_RENAME_NOREPLACE, ".own", "taken", REPLICA_E_EXISTS);
        race(WORLD_RENAME, "directory/file", ".renamed", REPLICA_E_NOTFOUND);
        race(seed == 1 ? WORLD_RENAME : WORLD_RENAME_WHOLE, "directory", ".moved", REPLICA_E_NOTFOUND);
        race(WORLD_REMOVE, "taken", "", REPLICA_E_NOTFOUND);
        end();
    }
}

static int drop_news(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    (void)type;
    return to == A && module == GOSSIP_MODULE_REPLICATION;
}

/* Until the next call of world_network_set_filter, A does not learn what B commits. */
static void isolate_from_news(void)
{
    assert_int_equal(await(refresh(A)), 0);
    assert_int_equal(await(refresh(B)), 0);
    world_network_set_filter(three.world, drop_news, NULL);
}

static int await_informed(struct world_call *call)
{
    world_network_set_filter(three.world, NULL, NULL);
    return await(call);
}

static void a_change_does_not_fail_on_an_old_snapshot(void **state)
{
    (void)state;
    begin(1);
    save(B, "lock", "");
    isolate_from_news();
    assert_int_equal(await(change(B, WORLD_REMOVE, "lock", NULL)), 0);
    assert_int_equal(await_informed(change(A, WORLD_CREATE, "lock", NULL)), 0);
    end();
}

static void a_loser_does_not_fail_its_batch(void **state)
{
    (void)state;
    begin(1);
    isolate_from_news();
    assert_int_equal(await(change(B, WORLD_MKDIR, "taken", NULL)), 0);
    (void)change(A, WORLD_MKDIR, "first", NULL);
    struct world_call *loser = change(A, WORLD_MKDIR, "taken", NULL);
    struct world_call *other = change(A, WORLD_MKDIR, "free", NULL);
    assert_int_equal(await_informed(loser), REPLICA_E_EXISTS);
    assert_int_equal(await(other), 0);
    end();
}

/* Merging */

static void a_chmod_does_not_erase_closed_data(void **state)
{
    (void)state;
    begin(1);
    save(B, "file", "old");
    isolate_from_news();
    save(B, "file", "new");
    assert_int_equal(await_informed(change(A, WORLD_CHMOD, "file", NULL)), 0);
    see(B, "file", "new");
    assert_int_equal(mode_of(B, "file"), WORLD_SHARED_MODE ^ 0100);

    write_text(A, "file", "newer");
    assert_int_equal(await(change(B, WORLD_CHMOD, "file", NULL)), 0);
    struct world_call *call = publish(A, "file");
    assert_int_equal(await(call), 0);
    assert_int_equal(world_shared_lost(call), 0);
    see(B, "file", "newer");
    assert_int_equal(mode_of(B, "file"), WORLD_SHARED_MODE);
    end();
}

static void a_creation_does_not_erase_closed_data(void **state)
{
    (void)state;
    begin(1);
    write_text(A, "file", "");
    save(B, "file", "closed");
    assert_int_equal(await(refresh(A)), 0);
    assert_int_equal(await(publish(A, "file")), 0);
    see(A, "file", "closed");
    see(B, "file", "closed");
    end();
}

static int count_lost(void *context, struct replica_path path, const struct replica_version *version)
{
    (void)path;
    (void)version;
    ++*(size_t *)context;
    return 0;
}

static void an_overwrite_is_reported(void **state)
{
    size_t lost = 0;
    (void)state;
    begin(1);
    write_text(A, "file", "closed last");
    save(B, "file", "closed first");
    struct world_call *call = publish(A, "file");
    assert_int_equal(await(call), 0);
    assert_int_equal(world_shared_lost(call), 1);
    see(B, "file", "closed last");
    assert_int_equal(replica_map_history_lost(replica_volume_map(world_volume(three.world, B, &three.volume)),
                                              count_lost, &lost),
                     0);
    assert_int_equal(lost, 1);
    end();
}

static void an_append_does_not_overwrite(void **state)
{
    (void)state;
    begin(1);
    save(B, "log", "0");
    see(A, "log", "0");
    write_text(A, "log", "0a");
    save(B, "log", "0b");
    assert_int_equal(await(world_shared_publish_start(three.world, A, &three.views[A], "log", true)),
                     REPLICA_E_CONFLICT);
    see(A, "log", "0a");
    assert_int_equal(await(world_shared_write_start(three.world, A, &three.views[A], "log", "0ba", 3,
                                                    &(size_t){2} /* the size of theirs */)),
                     0);
    assert_int_equal(await(world_shared_publish_start(three.world, A, &three.views[A], "log", true)), 0);
    see(B, "log", "0ba");
    end();
}

static void a_write_follows_a_new_hard_link(void **state)
{
    (void)state;
    begin(1);
    save(A, "file", "old");
    write_text(A, "file", "new");
    assert_int_equal(await(change(B, WORLD_LINK, "file", "link")), 0);
    assert_int_equal(await(publish(A, "file")), 0);
    see(B, "link", "new");
    write_text(A, "file", "newer");
    assert_int_equal(await(change(B, WORLD_REMOVE, "file", NULL)), 0);
    assert_int_equal(await(publish(A, "file")), 0);
    see(B, "link", "newer");
    see(B, "file", NULL);
    end();
}

/* Directories */

static void a_directory_moves_with_all_closed_files(void **state)
{
    static const enum world_change kinds[] = {WORLD_RENAME, WORLD_RENAME_WHOLE, WORLD_EXCHANGE};
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        begin(1);
        assert_int_equal(await(change(A, WORLD_MKDIR, "tmp", NULL)), 0);
        assert_int_equal(await(change(A, WORLD_MKDIR, "final", NULL)), 0);
        write_text(A, "tmp/open", "of A");
        isolate_from_news();
        save(B, "tmp/shard", "of B");
        assert_int_equal(await_informed(change(A, kinds[i], "tmp", "final")), 0);
        see(B, "final/shard", "of B");
        see(B, "final/open", "of A");
        see(B, "tmp/shard", NULL);
        end();
    }
}

static void a_directory_with_a_closed_file_is_not_empty(void **state)
{
    (void)state;
    for (int replaces = 0; replaces <= 1; replaces++) {
        begin(1);
        assert_int_equal(await(change(A, WORLD_MKDIR, "directory", NULL)), 0);
        assert_int_equal(await(change(A, WORLD_MKDIR, "other", NULL)), 0);
        isolate_from_news();
        save(B, "directory/file", "closed");
        assert_int_equal(await_informed(replaces ? change(A, WORLD_RENAME, "other", "directory")
                                                 : change(A, WORLD_REMOVE, "directory", NULL)),
                         REPLICA_E_NOTEMPTY);
        end();
    }
}

static void a_stranded_file_is_kept_and_reported(void **state)
{
    (void)state;
    for (int successor = 0; successor < 3; successor++) {
        begin(1);
        assert_int_equal(await(change(A, WORLD_MKDIR, "tmp", NULL)), 0);
        write_text(A, "tmp/one", "1");
        write_text(A, "tmp/two", "2");
        isolate_from_news();
        assert_int_equal(await(change(B, WORLD_RENAME, "tmp", "final")), 0);
        if (successor > 0)
            assert_int_equal(await(change(B, successor == 1 ? WORLD_MKDIR : WORLD_CREATE, "tmp", NULL)), 0);
        assert_int_equal(await_informed(publish(A, "tmp/one")), REPLICA_E_STALE);
        assert_int_equal(await(publish(A, "tmp/two")), REPLICA_E_STALE);
        see(B, "tmp/one", "1");
        see(B, "tmp/two", "2");
        end();
    }
}

/* Failures */

static void without_a_quorum_calls_fail_and_data_is_kept(void **state)
{
    (void)state;
    for (int is_whole = 0; is_whole <= 1; is_whole++) {
        begin(1);
        assert_int_equal(await(change(A, WORLD_MKDIR, "directory", NULL)), 0);
        write_text(A, "directory/file", "written");
        world_link_isolate(three.world, A);
        struct world_call *calls[] = {
            change(A, is_whole ? WORLD_RENAME_WHOLE : WORLD_RENAME, "directory", "moved"),
            publish(A, "directory/file"), refresh(A)};
        for (size_t i = 0; i < 3; i++)
            assert_int_equal(await(calls[i]), REPLICA_E_UNAVAILABLE);
        world_link_rejoin(three.world, A);
        world_run_for(three.world, 30000);
        see(A, "moved", NULL);
        assert_int_equal(await(publish(A, "directory/file")), 0);
        see(B, "directory/file", "written");
        end();
    }
}

static int drop_outcomes(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    return drop_news(context, from, to, module, type) ||
           (from == A && module == GOSSIP_MODULE_QUORUM && type == QUORUM_SEQUENCE);
}

/* The commit has its stamp, so it goes on: it happens, or is undone if a rival has come first. */
static void an_unknown_outcome_is_settled_later(void **state)
{
    (void)state;
    for (int has_rival = 0; has_rival <= 1; has_rival++) {
        begin(1);
        save(A, "file", "closed");
        world_network_set_filter(three.world, drop_outcomes, NULL);
        assert_int_equal(await(change(A, WORLD_RENAME, "file", "mine")), REPLICA_E_INDETERMINATE);
        assert_int_equal(await(refresh(A)), REPLICA_E_UNAVAILABLE);
        assert_int_equal(await(start_write(A, "other", "")), REPLICA_E_UNAVAILABLE);
        if (has_rival)
            assert_int_equal(await(change(B, WORLD_RENAME, "file", "theirs")), 0);
        world_network_set_filter(three.world, NULL, NULL);
        world_run_for(three.world, 30000);
        see(A, "mine", has_rival ? NULL : "closed");
        see(A, "theirs", has_rival ? "closed" : NULL);
        end();
    }
}

static void a_crash_at_any_write_keeps_or_undoes_a_rename(void **state)
{
    int code = WORLD_GONE;
    (void)state;
    for (uint64_t k = 1; code == WORLD_GONE; k++) {
        begin(k);
        assert_int_equal(await(change(A, WORLD_MKDIR, "tmp", NULL)), 0);
        save(A, "tmp/closed", "1");
        write_text(A, "tmp/open", "2");
        write_text(A, "elsewhere", "3");
        world_run_for(three.world, 1000);
        world_node_crash_at_write(three.world, A, k);
        code = await(change(A, k % 2 == 0 ? WORLD_RENAME : WORLD_RENAME_WHOLE, "tmp", "final"));
        world_node_crash_at_write(three.world, A, 0);
        if (!world_node_is_up(three.world, A))
            world_node_boot(three.world, A);
        world_run_for(three.world, 5000);
        see(B, "elsewhere", NULL);
        const bool has_moved = mode_of(B, "final") != 0;
        assert_true(has_moved || code != 0);
        assert_int_equal(await(publish(A, "")), 0);
        see(B, has_moved ? "final/closed" : "tmp/closed", "1");
        see(B, has_moved ? "final/open" : "tmp/open", "2");
        see(B, has_moved ? "tmp" : "final", NULL);
        see(B, "elsewhere", "3");
        end();
    }
}

static void a_failed_fence_is_not_retried(void **state)
{
    struct replica_condition fence = {.kind = REPLICA_CONDITION_VERSION, .name.path = {"session", 7}};
    struct replica_version version = {0};
    (void)state;
    begin(1);
    save(A, "session", "");
    assert_int_equal(replica_view_lookup(view_of(A), fence.name.path, &version), 0);
    fence.stamp = version.stamp;
    replica_version_close(&version);
    assert_int_equal(shared_set_fence(&world_peer(three.world, A)->shared, &three.views[A], &fence), 0);
    save(A, "counter", "1");
    assert_int_equal(await(change(B, WORLD_REMOVE, "session", NULL)), 0);
    write_text(A, "counter", "2");
    assert_int_equal(await(publish(A, "counter")), REPLICA_E_EXPIRED);
    assert_int_equal(await(change(A, WORLD_MKDIR, "directory", NULL)), REPLICA_E_EXPIRED);
    see(A, "counter", "2");
    see(B, "counter", "1");
    end();
}

static void a_group_commit_is_refused(void **state)
{
    (void)state;
    begin(1);
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = three.views[A], .group = {.name = "step", .size = 1}};
    assert_int_equal(await(world_call_request(three.world, A, &request)), REPLICA_E_REFUSED);
    end();
}

static int unshare(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    replica_view_follow(view, 0, log);
    return 0;
}

static void shut_fence(size_t node, bool is_shut)
{
    const struct replica_condition never = {
        .kind = REPLICA_CONDITION_VERSION, .name.path = {"session", 7}, .stamp.hlc = 1};
    assert_int_equal(
        shared_set_fence(&world_peer(three.world, node)->shared, &three.views[node], is_shut ? &never : NULL),
        0);
}

static int mark_locked(void *is_locked, struct replica_view *view, struct replica_kv_batch *log)
{
    replica_view_aside_mark(view, *(bool *)is_locked, log);
    return 0;
}

static int set_aside(void *files_n, struct replica_view *view, struct replica_kv_batch *log)
{
    return replica_view_aside_move(view, (struct replica_path){"aside", 5}, log, files_n);
}

/* Sets aside one file, and publishes it. */
static void recover(size_t node)
{
    size_t files_n = 0;
    assert_int_equal(world_edit(three.world, node, &three.views[node], set_aside, &files_n), 0);
    assert_int_equal(files_n, 1);
    shut_fence(node, false);
    assert_int_equal(await(publish(node, "")), 0);
}

static void a_locked_view_stays_shared_and_fenced(void **state)
{
    (void)state;
    begin(1);
    assert_int_equal(world_edit(three.world, A, &three.views[A], mark_locked, &(bool){true}), 0);
    write_text(A, "counter", "stale");
    shut_fence(A, true);
    assert_int_equal(world_edit(three.world, A, &three.views[A], unshare, NULL), 0);
    assert_int_equal(world_view_commit(three.world, A, &three.views[A]), REPLICA_E_EXPIRED);
    recover(A);
    see(B, "counter", NULL);
    end();
}

static void a_write_that_has_followed_a_hard_link_is_set_aside(void **state)
{
    (void)state;
    begin(1);
    save(A, "file", "old");
    write_text(A, "file", "new");
    assert_int_equal(await(change(B, WORLD_LINK, "file", "link")), 0);
    assert_int_equal(await(refresh(A)), 0);
    shut_fence(A, true);
    assert_int_equal(await(publish(A, "file")), REPLICA_E_EXPIRED);
    recover(A);
    see(B, "file", "old");
    see(B, mode_of(B, "aside/file") != 0 ? "aside/file" : "aside/link", "new");
    end();
}

/* The rename fails on the old snapshot, and waits for a quorum round while the view is clean. */
static void a_publication_of_all_waits_for_earlier_changes(void **state)
{
    (void)state;
    begin(1);
    world_link_isolate(three.world, A);
    save(B, "tmp", "new");
    struct world_call *rename = change(A, WORLD_RENAME, "tmp", "state"), *all = publish(A, "");
    world_link_rejoin(three.world, A);
    assert_int_equal(await(all), 0);
    assert_false(replica_view_shared_is_tentative(view_of(A)));
    assert_int_not_equal(mode_of(A, "state"), 0);
    assert_int_equal(await(rename), 0);
    end();
}

static void waiting_calls_fail_once_the_view_is_not_shared(void **state)
{
    (void)state;
    begin(1);
    write_text(A, "file", "closed");
    struct world_call *first = publish(A, "file"), *second = change(A, WORLD_MKDIR, "directory", NULL);
    assert_int_equal(world_edit(three.world, A, &three.views[A], unshare, NULL), 0);
    assert_int_equal(await(first), 0);
    assert_int_equal(await(second), REPLICA_E_REFUSED);
    end();
}

static void a_cancelled_rename_is_undone(void **state)
{
    (void)state;
    begin(1);
    assert_int_equal(await(change(A, WORLD_MKDIR, "tmp", NULL)), 0);
    for (char path[] = "tmp/0"; path[4] <= '9'; path[4]++)
        write_text(A, path, "written");
    world_run_for(three.world, 100);
    struct world_call *call = change(A, WORLD_RENAME, "tmp", "final");
    assert_true(replica_view_shared_is_tentative(view_of(A)));
    world_call_cancel(three.world, call);
    assert_int_equal(await(publish(A, "tmp/9")), 0);
    see(B, "tmp/9", "written");
    see(B, "tmp/0", NULL);
    see(A, "final", NULL);
    end();
}

/* Scale */

#define RANKS 512

enum rank_phase { MAKING, WRITING, CLOSING, WAITING, LISTING, DONE };

static struct rank {
    enum rank_phase phase;
    struct world_call *call;
} ranks[RANKS];

static bool is_rank_due(const struct rank *rank)
{
    return rank->phase != WAITING && rank->phase != DONE && world_call_code(rank->call) != WORLD_PENDING;
}

static bool is_any_rank_due(void *context)
{
    (void)context;
    for (size_t i = 0; i < RANKS; i++)
        if (is_rank_due(&ranks[i]))
            return true;
    return false;
}

static int count_name(void *context, struct replica_path name, const struct replica_version *version)
{
    (void)name;
    *(size_t *)context += version->entry.size > 0;
    return 0;
}

static size_t count_shards(size_t node)
{
    struct replica_path step = {"step", 4}, none = {"", 0};
    size_t n = 0, reads = 0;
    bool more;
    assert_int_equal(replica_view_list(view_of(node), step, none, RANKS + 1, &reads, &more, count_name, &n),
                     0);
    return n;
}

/* Returns 1 if the rank has made the directory. */
static size_t continue_rank(size_t i)
{
    struct rank *rank = &ranks[i];
    const size_t node = i % TEST_NODES_MAX;
    const int code = world_call_code(rank->call);
    char path[32];
    snprintf(path, sizeof path, "step/shard%zu", i);
    assert_true(code == 0 || (rank->phase == MAKING && code == REPLICA_E_EXISTS));
    if (rank->phase == MAKING)
        rank->call = start_write(node, path, path);
    else if (rank->phase == WRITING)
        rank->call = publish(node, path);
    else if (rank->phase == LISTING)
        assert_int_equal(count_shards(node), RANKS);
    return rank->phase++ == MAKING && code == 0;
}

static size_t run_ranks_to(enum rank_phase phase)
{
    size_t winners = 0, arrived = 0;
    while (arrived < RANKS) {
        assert_true(world_run_until(three.world, is_any_rank_due, NULL, 60000));
        arrived = 0;
        for (size_t i = 0; i < RANKS; i++) {
            winners += is_rank_due(&ranks[i]) ? continue_rank(i) : 0;
            arrived += ranks[i].phase == phase;
        }
    }
    return winners;
}

/* Messages take 1 to 10 ms and syncs 1 to 15 ms, far longer than in a data center. */
static void ranks_on_64_nodes_save_a_checkpoint_within_two_seconds(void **state)
{
    struct world_options options;
    (void)state;
    world_options_default(&options);
    options.nodes = TEST_NODES_MAX;
    begin_with(&options);
    const uint64_t began_ms = world_now(three.world);
    for (size_t i = 0; i < RANKS; i++)
        ranks[i] = (struct rank){MAKING, change(i % TEST_NODES_MAX, WORLD_MKDIR, "step", NULL)};
    assert_int_equal(run_ranks_to(WAITING), 1);
    for (size_t i = 0; i < RANKS; i++)
        ranks[i] = (struct rank){LISTING, refresh(i % TEST_NODES_MAX)};
    (void)run_ranks_to(DONE);
    print_message("%d ranks took %llu ms\n", RANKS, (unsigned long long)(world_now(three.world) - began_ms));
    assert_true(world_now(three.world) - began_ms <= 2000);
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_close_publishes_only_its_file),
        cmocka_unit_test(a_clean_close_needs_no_quorum),
        cmocka_unit_test(concurrent_calls_share_commits),
        cmocka_unit_test(a_close_does_not_join_a_commit_that_lacks_its_data),
        cmocka_unit_test(refreshes_share_rounds),
        cmocka_unit_test(a_refresh_does_not_join_an_earlier_round),
        cmocka_unit_test(an_idle_refresh_takes_one_round_trip_and_writes_nothing),
        cmocka_unit_test(a_refresh_shows_nothing_that_a_power_loss_can_take),
        cmocka_unit_test(a_close_is_durable_after_two_syncs_of_the_voters),
        cmocka_unit_test(rivals_have_one_winner),
        cmocka_unit_test(a_change_does_not_fail_on_an_old_snapshot),
        cmocka_unit_test(a_loser_does_not_fail_its_batch),
        cmocka_unit_test(a_chmod_does_not_erase_closed_data),
        cmocka_unit_test(a_creation_does_not_erase_closed_data),
        cmocka_unit_test(an_overwrite_is_reported),
        cmocka_unit_test(an_append_does_not_overwrite),
        cmocka_unit_test(a_write_follows_a_new_hard_link),
        cmocka_unit_test(a_directory_moves_with_all_closed_files),
        cmocka_unit_test(a_directory_with_a_closed_file_is_not_empty),
        cmocka_unit_test(a_stranded_file_is_kept_and_reported),
        cmocka_unit_test(without_a_quorum_calls_fail_and_data_is_kept),
        cmocka_unit_test(an_unknown_outcome_is_settled_later),
        cmocka_unit_test(a_crash_at_any_write_keeps_or_undoes_a_rename),
        cmocka_unit_test(a_failed_fence_is_not_retried),
        cmocka_unit_test(a_group_commit_is_refused),
        cmocka_unit_test(a_locked_view_stays_shared_and_fenced),
        cmocka_unit_test(a_write_that_has_followed_a_hard_link_is_set_aside),
        cmocka_unit_test(a_publication_of_all_waits_for_earlier_changes),
        cmocka_unit_test(waiting_calls_fail_once_the_view_is_not_shared),
        cmocka_unit_test(a_cancelled_rename_is_undone),
        cmocka_unit_test(ranks_on_64_nodes_save_a_checkpoint_within_two_seconds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
