/* The voters enforce a volume's quota (replica/quota.h). Simulated views have no accounts, so every refusal is theirs. */
#include "change_support.h"

#include "peer/peer.h"
#include "replica/merkle.h"
#include "replica/quota.h"
#include "replica/view_leftover.h"
#include "volume/quorum/quorum.h"

#include <stdio.h>

enum { VOTERS = 3, WRITER = 3, OTHER = 4, NODES = 5 }; /* The last two are caches. */
enum { PASS, DROP };

#define ENTRY ((size_t)REPLICA_QUOTA_ENTRY_MIN)
#define LARGE ((size_t)100000) /* too large to travel in a proposal */
#define QUOTA (3 * LARGE)

#define PATH(text) ((struct replica_path){text, strlen(text)})

static struct test_three three;
static uint8_t bytes[QUOTA + 1];
static uint64_t fills;

/* Makes a request to the control log, and waits until all nodes know its effect. */
static int control(size_t node, struct gossip_control_request request)
{
    const int rv = world_call_wait(three.world, world_cluster_control(three.world, node, &request));
    world_run_for(three.world, 5000);
    return rv;
}

static int set(size_t node, const char *name, struct gossip_settings settings)
{
    return control(node, (struct gossip_control_request){
                             .kind = GOSSIP_CONTROL_SET, .name = name, .settings = settings});
}

static int set_quota(size_t node, uint64_t quota)
{
    return set(node, "models", (struct gossip_settings){.has_quota = true, .quota = quota});
}

static void begin_with(void (*configure)(void *context, size_t node, struct gossip_peer_options *options))
{
    struct world_options options;
    world_options_default(&options);
    options.nodes = NODES;
    options.commit_timeout_ms = 30000;
    options.configure = configure;
    test_three_begin(&three, &options);
}

static void begin(void)
{
    begin_with(NULL);
    assert_int_equal(set_quota(0, QUOTA), 0);
}

static void end(void)
{
    test_converge(three.world, 120000);
    test_three_end(&three);
}

/* Each file has bytes of its own. */
static struct replica_content_id put(size_t node, const char *path, size_t n)
{
    struct replica_content_id content;
    test_fill(bytes, n, ++fills);
    replica_merkle_content(bytes, n, &content);
    assert_int_equal(world_edit_put(three.world, node, &three.views[node], path, bytes, n), 0);
    return content;
}

static void remove_file(size_t node, const char *path)
{
    assert_int_equal(world_edit_remove(three.world, node, &three.views[node], path), 0);
}

static void rename_file(size_t node, const char *from, const char *to)
{
    struct world_call *call = world_edit_rename_start(three.world, node, &three.views[node], from, to);
    assert_int_equal(world_call_wait(three.world, call), 0);
}

static int commit(size_t node)
{
    return world_view_commit(three.world, node, &three.views[node]);
}

static int commit_in_background(size_t node)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_COMMIT,
                                                .view = three.views[node],
                                                .is_automatic = true,
                                                .cause = REPLICA_COMMIT_TIMER};
    return world_call_wait(three.world, world_call_request(three.world, node, &request));
}

static void reload(size_t node)
{
    assert_int_equal(world_view_reload(three.world, node, &three.views[node]), 0);
}

static struct replica_view *view_of(size_t node)
{
    return world_view_find(three.world, node, &three.views[node]);
}

static bool shows(size_t node, const char *path)
{
    struct replica_version version = {0};
    const int rv = replica_view_lookup(view_of(node), PATH(path), &version);
    replica_version_close(&version);
    return rv == 0;
}

static bool is_published(const char *path)
{
    reload(0);
    return shows(0, path);
}

static uint64_t usage(void)
{
    reload(0);
    return replica_quota_usage(world_volume(three.world, 0, &three.volume));
}

static size_t copies_on_voters(const struct replica_content_id *content)
{
    size_t n = 0;
    for (size_t i = 0; i < VOTERS; i++)
        n += replica_contents_state(world_peer(three.world, i)->contents, content) >= REPLICA_CONTENTS_FILLED;
    return n;
}

/* Fills the quota with the files a, b and c. */
static void fill(void)
{
    put(WRITER, "a", LARGE);
    put(WRITER, "b", LARGE);
    put(WRITER, "c", LARGE);
    assert_int_equal(commit(WRITER), 0);
}

static void a_commit_fits_up_to_the_last_byte(void **state)
{
    (void)state;
    begin();

    /* The directory and the empty file count too. */
    put(WRITER, "dir/empty", 0);
    const struct replica_content_id refused = put(WRITER, "large", QUOTA - 2 * ENTRY + 1);
    assert_int_equal(commit(WRITER), REPLICA_E_QUOTA);
    world_run_for(three.world, 5000);
    assert_int_equal(copies_on_voters(&refused), 0);
    assert_false(is_published("dir"));
    assert_true(shows(WRITER, "large"));

    put(WRITER, "large", QUOTA - 2 * ENTRY);
    assert_int_equal(commit(WRITER), 0);
    assert_int_equal(usage(), QUOTA);

    /* A refused commit passes unchanged once there is space. */
    put(OTHER, "more", 1);
    assert_int_equal(commit(OTHER), REPLICA_E_QUOTA);
    assert_int_equal(set_quota(0, 0 /* none */), 0);
    assert_int_equal(commit(OTHER), 0);
    assert_true(is_published("more"));
    end();
}

static void commits_that_do_not_grow_pass_over_the_quota(void **state)
{
    (void)state;
    begin();
    fill();
    assert_int_equal(set_quota(0, ENTRY), 0);

    put(WRITER, "a", LARGE);
    assert_int_equal(commit(WRITER), 0);
    rename_file(WRITER, "b", "moved");
    assert_int_equal(commit(WRITER), 0);
    put(WRITER, "next", LARGE);
    remove_file(WRITER, "c");
    assert_int_equal(commit(WRITER), 0);
    remove_file(WRITER, "a");
    assert_int_equal(commit(WRITER), 0);

    put(WRITER, "next", LARGE + 1);
    assert_int_equal(commit(WRITER), REPLICA_E_QUOTA);
    assert_int_equal(usage(), 2 * LARGE);
    end();
}

static int link_names(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const char *const *names = context;
    return replica_view_link(view, PATH(names[0]), PATH(names[1]), &(struct replica_id){{7}}, log);
}

/* Both writers then see the file under the names a and b. */
static struct replica_content_id put_linked(void)
{
    static const char *const NAMES[] = {"a", "b"};
    const struct replica_content_id content = put(WRITER, "a", LARGE);

    assert_int_equal(world_edit(three.world, WRITER, &three.views[WRITER], link_names, (void *)NAMES), 0);
    assert_int_equal(commit(WRITER), 0);
    assert_int_equal(usage(), LARGE + ENTRY);
    reload(WRITER);
    reload(OTHER);
    return content;
}

static void a_file_is_freed_if_two_writers_remove_its_names(void **state)
{
    (void)state;
    for (uint64_t quota = 0; quota <= QUOTA; quota += QUOTA) {
        begin_with(test_forget_soon);
        assert_int_equal(set_quota(0, QUOTA), 0);
        const struct replica_content_id content = put_linked();
        assert_int_equal(set_quota(0, quota), 0);

        remove_file(WRITER, "a");
        remove_file(OTHER, "b");
        assert_int_equal(commit(WRITER), 0);
        assert_int_equal(commit(OTHER), 0);
        assert_true(quota == 0 || usage() == 0);

        world_run_for(three.world, 5000);
        for (size_t node = 0; node < NODES; node++)
            reload(node);
        world_run_for(three.world, 300000);
        assert_int_equal(copies_on_voters(&content), 0);
        end();
    }
}

static void a_name_that_its_remover_missed_still_counts(void **state)
{
    (void)state;
    begin();
    put_linked();

    remove_file(WRITER, "a");
    remove_file(WRITER, "b");
    rename_file(OTHER, "b", "c");
    assert_int_equal(commit(OTHER), 0);
    assert_int_equal(commit(WRITER), 0);
    assert_true(is_published("c"));
    assert_int_equal(usage(), LARGE);

    put(WRITER, "more", 2 * LARGE + 1);
    assert_int_equal(commit(WRITER), REPLICA_E_QUOTA);
    end();
}

static void a_tag_uses_nothing_of_the_quota(void **state)
{
    (void)state;
    begin();
    fill();
    reload(0);

    struct world_call *call =
        world_tag_start(three.world, 0, &three.views[0], "full", REPLICA_TAG_MOVE, 1 /* tree */);
    assert_int_equal(world_call_wait(three.world, call), 0);
    assert_int_equal(usage(), QUOTA);
    end();
}

static void files_that_were_set_aside_use_nothing(void **state)
{
    const struct replica_view_aside_name aside =
        replica_view_aside_name(&three.views[WRITER], 0 /* wall_ms */);
    char path[100];
    (void)state;
    begin();

    snprintf(path, sizeof path, "run/%s/model", aside.text);
    put(WRITER, path, QUOTA);
    put(WRITER, "run/model", QUOTA - ENTRY);
    assert_int_equal(commit(WRITER), 0);
    assert_int_equal(usage(), QUOTA);

    /* It counts again as soon as it leaves, and so does a directory with a similar name. */
    rename_file(WRITER, path, "rescued");
    assert_int_equal(commit(WRITER), REPLICA_E_QUOTA);
    put(OTHER, "lost+found-mine/small", 1);
    assert_int_equal(commit(OTHER), REPLICA_E_QUOTA);
    end();
}

/* The voters 1 and 2 hold the commits of voter 0, but do not learn that these are committed. */
static int keep_behind(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const bool tells_commits =
        module == GOSSIP_MODULE_REPLICATION || (module == GOSSIP_MODULE_QUORUM && type == QUORUM_HELD);
    (void)context;
    (void)from;
    return tells_commits && (to == 1 || to == 2) ? DROP : PASS;
}

/* Voter 0 commits, and then a writer that has not seen that commit. Returns the writer's result. */
static int commit_after_voter(void)
{
    world_network_set_filter(three.world, keep_behind, NULL);
    assert_int_equal(commit(0), 0);

    struct world_call *call = world_view_commit_start(three.world, WRITER, &three.views[WRITER]);
    world_run_for(three.world, 3000);
    world_network_set_filter(three.world, NULL, NULL);
    return world_call_wait(three.world, call);
}

static void a_voter_that_is_behind_counts_earlier_commits(void **state)
{
    (void)state;
    begin();

    put(0, "first", 2 * LARGE);
    put(WRITER, "second", 2 * LARGE);
    assert_int_equal(commit_after_voter(), REPLICA_E_QUOTA);

    /* Space that a commit has freed is there for the next one. */
    world_run_for(three.world, 5000);
    remove_file(0, "first");
    assert_int_equal(commit_after_voter(), 0);
    end();
}

static void concurrent_commits_overshoot_only_by_their_own_growth(void **state)
{
    struct world_call *calls[NODES];
    size_t passed = 0;
    (void)state;
    begin();

    for (size_t i = 0; i < NODES; i++)
        put(i, (char[]){(char)('a' + i), '\0'}, 2 * LARGE);
    for (size_t i = 0; i < NODES; i++)
        calls[i] = world_view_commit_start(three.world, i, &three.views[i]);
    for (size_t i = 0; i < NODES; i++) {
        const int rv = world_call_wait(three.world, calls[i]);
        assert_true(rv == 0 || rv == REPLICA_E_QUOTA);
        passed += rv == 0;
    }
    assert_true(passed > 0);
    assert_int_equal(usage(), passed * 2 * LARGE);

    for (size_t i = 0; i < NODES; i++) {
        put(i, "later", 2 * LARGE);
        assert_int_equal(commit(i), REPLICA_E_QUOTA);
    }
    end();
}

static void a_refused_explicit_commit_publishes_nothing(void **state)
{
    (void)state;
    begin();
    fill();

    remove_file(WRITER, "a");
    put(WRITER, "a2", 2 * LARGE);
    for (int attempt = 0; attempt < 3; attempt++)
        assert_int_equal(commit(WRITER), REPLICA_E_QUOTA);
    assert_true(is_published("a"));

    /* A later removal makes space for all of it. */
    remove_file(WRITER, "b");
    assert_int_equal(commit(WRITER), 0);
    assert_false(is_published("a"));
    assert_true(is_published("a2"));
    end();
}

static void a_removal_never_overtakes_a_refused_save(void **state)
{
    (void)state;
    for (int is_background = 0; is_background < 2; is_background++) {
        int (*publish)(size_t node) = is_background ? commit_in_background : commit;
        begin();
        fill();

        put(WRITER, "refused", 2 * LARGE);
        assert_int_equal(publish(WRITER), REPLICA_E_QUOTA);
        remove_file(WRITER, "a");
        assert_int_equal(publish(WRITER), REPLICA_E_QUOTA);

        world_node_crash(three.world, WRITER, false);
        world_node_boot(three.world, WRITER);
        world_run_for(three.world, 5000);
        assert_int_equal(publish(WRITER), REPLICA_E_QUOTA);
        assert_true(is_published("a"));

        /* Another view frees space, as `remora rm` does. */
        reload(OTHER);
        remove_file(OTHER, "b");
        assert_int_equal(commit(OTHER), 0);
        assert_int_equal(publish(WRITER), 0);
        assert_true(is_published("refused"));
        assert_false(is_published("a"));
        end();
    }
}

static void a_crash_at_any_write_loses_no_refused_file(void **state)
{
    bool has_crashed = true;
    (void)state;
    for (uint64_t k = 1; has_crashed; k++) {
        begin();
        fill();
        put(WRITER, "refused", QUOTA);
        assert_int_equal(commit(WRITER), REPLICA_E_QUOTA);
        remove_file(WRITER, "a");
        world_run_for(three.world, 1000);

        world_node_crash_at_write(three.world, WRITER, k);
        has_crashed = commit(WRITER) == WORLD_GONE;
        world_node_crash_at_write(three.world, WRITER, 0);
        if (!world_node_is_up(three.world, WRITER))
            world_node_boot(three.world, WRITER);

        assert_int_equal(set_quota(0, 2 * QUOTA), 0);
        assert_int_equal(commit(WRITER), 0);
        assert_true(is_published("refused"));
        end();
    }
}

static void refused_leftovers_keep_their_condition(void **state)
{
    (void)state;
    begin();
    fill();

    put(WRITER, "model", QUOTA);
    remove_file(WRITER, "a");
    replica_view_leftover_mark(view_of(WRITER), false);
    assert_int_equal(commit_in_background(WRITER), REPLICA_E_QUOTA);
    assert_true(is_published("a"));

    remove_file(WRITER, "b");
    assert_int_equal(commit_in_background(WRITER), REPLICA_E_QUOTA);
    assert_true(is_published("b"));

    assert_int_equal(set_quota(0, 2 * QUOTA), 0);
    test_publish(&three, OTHER, "model", "newer");
    assert_int_equal(commit_in_background(WRITER), 0);
    test_see(&three, 0, "model", "newer");
    assert_false(is_published("b"));
    assert_true(is_published("a"));
    end();
}

static int drop_mints(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    (void)to;
    return module == GOSSIP_MODULE_QUORUM && type == QUORUM_MINT ? DROP : PASS;
}

static bool is_stamped(void *context)
{
    (void)context;
    return replica_view_info(view_of(WRITER))->commit == REPLICA_COMMIT_STAMPED;
}

static void a_stamped_commit_ends_although_the_quota_was_lowered(void **state)
{
    (void)state;
    begin();

    world_network_set_filter(three.world, drop_mints, NULL);
    put(WRITER, "model", LARGE);
    (void)world_view_commit_start(three.world, WRITER, &three.views[WRITER]);
    assert_true(world_run_until(three.world, is_stamped, NULL, 10000));
    assert_int_equal(set_quota(0, ENTRY), 0);

    /* Restarted voters have to be prepared again. */
    for (size_t i = 0; i < VOTERS; i++) {
        world_node_crash(three.world, i, true);
        world_node_boot(three.world, i);
    }
    world_network_set_filter(three.world, NULL, NULL);
    world_run_for(three.world, 30000);
    assert_true(is_published("model"));
    end();
}

static void commit_as_group(const char *name, int expected)
{
    struct world_call *calls[2];
    for (uint32_t rank = 0; rank < 2; rank++) {
        const struct gossip_group_call group = {.name = name, .size = 2, .rank = rank};
        calls[rank] =
            world_view_group_commit_start(three.world, WRITER + rank, &three.views[WRITER + rank], &group, 0);
    }
    for (size_t rank = 0; rank < 2; rank++)
        assert_int_equal(world_call_wait(three.world, calls[rank]), expected);
}

static void a_group_commit_counts_as_a_whole(void **state)
{
    (void)state;
    begin();
    fill();

    remove_file(WRITER, "a");
    put(OTHER, "shard1", LARGE);
    commit_as_group("step1", 0);

    remove_file(WRITER, "b");
    put(WRITER, "shard2", LARGE);
    put(OTHER, "shard3", LARGE);
    commit_as_group("step2", REPLICA_E_QUOTA);
    assert_true(is_published("b"));
    assert_true(shows(OTHER, "shard3"));
    end();
}

static void new_voters_enforce_the_quota(void **state)
{
    (void)state;
    test_change_begin(&three, 1 /* seed */, 6 /* nodes */);
    const struct test_roles roles = test_roles_of(&three, 6);
    assert_int_equal(set_quota(0, QUOTA), 0);
    put(0, "first", 2 * LARGE);
    assert_int_equal(commit(0), 0);

    const uint64_t epoch = test_configuration(&three, 0)->epoch;
    test_change_ask(&three, 0, roles.others, 3);
    test_change_await(&three, 0, epoch + 1, GOSSIP_PHASE_FINAL);

    put(1, "second", LARGE + 1);
    assert_int_equal(commit(1), REPLICA_E_QUOTA);
    put(1, "second", LARGE);
    assert_int_equal(commit(1), 0);
    end();
}

#define CAPACITY (12 * LARGE)

static void limit_voters(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    options->contents_limit = node < VOTERS ? CAPACITY : 0;
}

/* OTHER writes to a second volume. Both have the default retention. */
static void begin_with_small_voters(void)
{
    const struct gossip_settings frees = {.has_frees_history = true, .frees_history = true};
    struct replica_id other;

    begin_with(limit_voters);
    for (size_t i = 0; i < VOTERS; i++)
        world_disk_set_cache_size(three.world, i, CAPACITY);
    assert_int_equal(world_cluster_create(three.world, 0, "other", &other), 0);
    assert_int_equal(world_view_open(three.world, OTHER, &other, &three.views[OTHER]), 0);
    assert_int_equal(set_quota(0, QUOTA), 0);
    assert_int_equal(set(0, "models", frees), 0);
    assert_int_equal(set(0, "other", frees), 0);
}

/* The loop writes several times what the voters can hold. */
static void a_loop_of_checkpoints_spares_another_volume(void **state)
{
    (void)state;
    begin_with_small_voters();

    const struct replica_content_id oldest = put(OTHER, "report", LARGE);
    assert_int_equal(commit(OTHER), 0);

    for (unsigned step = 0; step < 30; step++) {
        if (step % 10 == 0) {
            put(OTHER, "report", LARGE);
            assert_int_equal(commit(OTHER), 0);
            reload(OTHER);
        }
        put(WRITER, "checkpoint", LARGE);
        assert_int_equal(commit(WRITER), 0);
    }

    assert_int_equal(copies_on_voters(&oldest), VOTERS);
    test_three_end(&three);
}

static void offer(const struct replica_content_id *content)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_OFFER, .volume = three.volume, .offered = content, .offered_n = 1};

    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, WRITER, &request)), 0);
    world_run_for(three.world, 30000);
}

/* A put offers its data to the voters before they see its commit. */
static void a_refused_commit_frees_no_history(void **state)
{
    (void)state;
    begin_with_small_voters();

    const struct replica_content_id oldest = put(OTHER, "report", LARGE);
    for (size_t stored = LARGE; stored + 2 * LARGE <= CAPACITY; stored += LARGE) {
        assert_int_equal(commit(OTHER), 0);
        put(OTHER, "report", LARGE);
    }
    assert_int_equal(commit(OTHER), 0);
    reload(OTHER);

    const struct replica_content_id refused = put(WRITER, "large", QUOTA + 1);
    offer(&refused);
    assert_int_equal(commit(WRITER), REPLICA_E_QUOTA);
    assert_int_equal(copies_on_voters(&oldest), VOTERS);

    /* The same data gets the space once the quota admits it. */
    assert_int_equal(set_quota(0, 2 * QUOTA), 0);
    assert_int_equal(commit(WRITER), 0);
    assert_true(copies_on_voters(&oldest) < VOTERS);
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_commit_fits_up_to_the_last_byte),
        cmocka_unit_test(commits_that_do_not_grow_pass_over_the_quota),
        cmocka_unit_test(a_file_is_freed_if_two_writers_remove_its_names),
        cmocka_unit_test(a_name_that_its_remover_missed_still_counts),
        cmocka_unit_test(a_tag_uses_nothing_of_the_quota),
        cmocka_unit_test(files_that_were_set_aside_use_nothing),
        cmocka_unit_test(a_voter_that_is_behind_counts_earlier_commits),
        cmocka_unit_test(concurrent_commits_overshoot_only_by_their_own_growth),
        cmocka_unit_test(a_refused_explicit_commit_publishes_nothing),
        cmocka_unit_test(a_removal_never_overtakes_a_refused_save),
        cmocka_unit_test(a_crash_at_any_write_loses_no_refused_file),
        cmocka_unit_test(refused_leftovers_keep_their_condition),
        cmocka_unit_test(a_stamped_commit_ends_although_the_quota_was_lowered),
        cmocka_unit_test(a_group_commit_counts_as_a_whole),
        cmocka_unit_test(new_voters_enforce_the_quota),
        cmocka_unit_test(a_loop_of_checkpoints_spares_another_volume),
        cmocka_unit_test(a_refused_commit_frees_no_history),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
