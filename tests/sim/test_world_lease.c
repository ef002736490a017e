/* What voters keep for a writer is a lease (gossip/src/volume/quorum/voter/quorum_lease.c). */
#include "change_support.h"
#include "group_support.h"
#include "tag_support.h"

#include "replica/merkle.h"
#include "sim/purge.h"
#include "sim/shared.h"

#define VOTERS 3
#define WRITER 3 /* the two caches */
#define RIVAL  4
#define SIZE   300000 /* too large to travel in the delta */

#define MINUTE_MS      ((uint64_t)60000)
#define SHORT_LEASE_MS 40000

enum { PASS, DROP };

static uint8_t bytes[SIZE];

static void shorten_lease(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->quorum.lease_ms = SHORT_LEASE_MS;
}

static void shorten_lease_and_history(void *context, size_t node, struct gossip_peer_options *options)
{
    shorten_lease(context, node, options);
    test_forget_soon(context, node, options);
}

static void begin(struct test_three *three, void (*configure)(void *, size_t, struct gossip_peer_options *))
{
    struct world_options options;
    world_options_default(&options);
    options.nodes = 5;
    options.configure = configure;
    test_three_begin(three, &options);
    test_publish(three, 0, "file", "first");
}

static void end(struct test_three *three)
{
    test_converge(three->world, 2 * MINUTE_MS);
    test_three_end(three);
}

static int drop_mints(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)to;
    return from == WRITER && module == GOSSIP_MODULE_QUORUM && type == QUORUM_MINT ? DROP : PASS;
}

static size_t count_proposals(const struct test_three *three, size_t voter)
{
    return gossip_peer_proposals(world_peer(three->world, voter), &three->volume).n;
}

static void expect_proposals(const struct test_three *three, size_t n)
{
    for (size_t voter = 0; voter < VOTERS; voter++)
        assert_int_equal(count_proposals(three, voter), n);
}

static bool has(const struct test_three *three, size_t node, const struct replica_content_id *content)
{
    return replica_contents_state(world_peer(three->world, node)->contents, content) !=
           REPLICA_CONTENTS_ABSENT;
}

static struct replica_content_id put(struct test_three *three, size_t node, const char *path, uint64_t fill)
{
    struct replica_content_id content;
    test_fill(bytes, sizeof bytes, fill);
    replica_merkle_content(bytes, sizeof bytes, &content);
    assert_int_equal(world_edit_put(three->world, node, &three->views[node], path, bytes, sizeof bytes), 0);
    return content;
}

static void expect_file(struct test_three *three, size_t node, const char *path, uint64_t fill)
{
    struct replica_buffer read = {0};
    test_fill(bytes, sizeof bytes, fill);
    assert_int_equal(world_view_reload(three->world, node, &three->views[node]), 0);
    assert_int_equal(world_view_read(three->world, node, &three->views[node], path, &read), 0);
    assert_int_equal(read.size, sizeof bytes);
    assert_memory_equal(read.data, bytes, sizeof bytes);
    replica_buffer_close(&read);
}

static enum replica_commit_state state_of(const struct test_three *three, const struct replica_id *view)
{
    return replica_view_info(world_view_find(three->world, WRITER, view))->commit;
}

/* The writer's commit is prepared everywhere and has its stamp, but no voter hears of that. */
static void stamp_in_private(struct test_three *three, const struct replica_id *view)
{
    world_network_set_filter(three->world, drop_mints, NULL);
    world_run_for(three->world, 2000);
    assert_int_equal(state_of(three, view), REPLICA_COMMIT_STAMPED);
    expect_proposals(three, 1);
}

static struct replica_content_id die_in_commit(struct test_three *three)
{
    const struct replica_content_id content = put(three, WRITER, "shard", 1);
    (void)world_view_commit_start(three->world, WRITER, &three->views[WRITER]);
    stamp_in_private(three, &three->views[WRITER]);
    world_node_crash(three->world, WRITER, false);
    world_network_set_filter(three->world, NULL, NULL);
    return content;
}

/* With the shipped lease. One voter restarts meanwhile, and the writer returns in the end. */
static void the_proposal_of_a_lost_writer_expires(void **state)
{
    struct replica_content_id content;
    struct test_three three;
    (void)state;
    begin(&three, NULL);
    content = die_in_commit(&three);
    world_run_for(three.world, MINUTE_MS);
    world_node_crash(three.world, 0, false);
    world_node_boot(three.world, 0);
    world_run_for(three.world, 8 * MINUTE_MS);
    expect_proposals(&three, 1);
    assert_int_equal(gossip_peer_proposals(world_peer(three.world, 0), &three.volume).orphans_n, 1);
    assert_true(has(&three, 0, &content));
    world_run_for(three.world, 3 * MINUTE_MS);
    expect_proposals(&three, 0);
    for (size_t voter = 0; voter < VOTERS; voter++)
        assert_false(has(&three, voter, &content));
    world_node_boot(three.world, WRITER);
    test_converge(three.world, MINUTE_MS);
    expect_file(&three, RIVAL, "shard", 1);
    end(&three);
}

/* No later commit raises the floor. The writer's copy is lost while the voters have released theirs. */
static void a_stamped_commit_without_data_expires_in_an_idle_volume(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, shorten_lease_and_history);
    const struct replica_content_id content = die_in_commit(&three);
    world_run_for(three.world, 3 * MINUTE_MS);
    expect_proposals(&three, 0);
    world_node_boot(three.world, WRITER);
    assert_int_equal(replica_contents_remove(world_peer(three.world, WRITER)->contents, &content), 0);
    world_run_for(three.world, 5 * MINUTE_MS);
    assert_int_equal(state_of(&three, &three.views[WRITER]), REPLICA_COMMIT_NONE);
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), REPLICA_E_STALE);
    test_publish(&three, WRITER, "file", "second");
    end(&three);
}

/* One voter is ready at once, and the writer cannot reach the others for three leases. */
static void a_live_writer_renews_its_lease(void **state)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_COMMIT, .timeout_ms = 10 * SHORT_LEASE_MS};
    struct test_three three;
    struct world_call *call;
    (void)state;
    begin(&three, shorten_lease);
    (void)put(&three, WRITER, "shard", 1);
    world_link_cut(three.world, WRITER, 1);
    world_link_cut(three.world, WRITER, 2);
    request.view = three.views[WRITER];
    call = world_call_request(three.world, WRITER, &request);
    for (uint64_t ms = 0; ms < 3 * SHORT_LEASE_MS; ms += 200) {
        world_run_for(three.world, 200);
        assert_int_equal(count_proposals(&three, 0), 1);
    }
    world_link_heal(three.world);
    assert_int_equal(world_call_wait(three.world, call), 0);
    expect_file(&three, RIVAL, "shard", 1);
    end(&three);
}

static void a_commit_gets_the_space_of_a_dead_writer(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, NULL);
    for (size_t voter = 0; voter < VOTERS; voter++)
        world_disk_set_cache_size(three.world, voter, 3 * SIZE / 2);
    (void)die_in_commit(&three);
    world_disk_wipe(three.world, WRITER);
    world_run_for(three.world, MINUTE_MS / 2);
    expect_proposals(&three, 1);
    (void)put(&three, RIVAL, "other", 2);
    assert_int_equal(world_view_commit(three.world, RIVAL, &three.views[RIVAL]), 0);
    expect_file(&three, 0, "other", 2);
    end(&three);
}

static int drop_replication(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    if (module == GOSSIP_MODULE_QUORUM && type == QUORUM_MINT)
        return to == 0 ? PASS : DROP;
    return from == 0 && (module == GOSSIP_MODULE_REPLICATION ||
                         (module == GOSSIP_MODULE_QUORUM && type == QUORUM_REPLICATE))
               ? DROP
               : PASS;
}

/* Only the coordinator has the delta when the lease ends, so the other voters release the data and fetch it again. */
static void a_stored_delta_keeps_its_data(void **state)
{
    struct replica_content_id content;
    struct test_three three;
    (void)state;
    begin(&three, shorten_lease);
    world_run_for(three.world, 2000);
    content = put(&three, WRITER, "shard", 1);
    world_network_set_filter(three.world, drop_replication, NULL);
    (void)world_view_commit_start(three.world, WRITER, &three.views[WRITER]);
    while (count_proposals(&three, 1) == 0 || count_proposals(&three, 0) > 0 ||
           state_of(&three, &three.views[WRITER]) != REPLICA_COMMIT_STAMPED)
        world_run_for(three.world, 100);
    world_node_crash(three.world, WRITER, false);
    world_disk_wipe(three.world, WRITER);
    world_run_for(three.world, SHORT_LEASE_MS + MINUTE_MS);
    assert_true(has(&three, 0, &content));
    assert_false(has(&three, 1, &content));
    test_converge(three.world, MINUTE_MS);
    expect_file(&three, RIVAL, "shard", 1);
    end(&three);
}

static int drop_outcomes(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    return to == WRITER && (module == GOSSIP_MODULE_REPLICATION ||
                            (module == GOSSIP_MODULE_QUORUM && type == QUORUM_OUTCOME))
               ? DROP
               : PASS;
}

/* The writer dies before it hears that its commit of "old" has succeeded, and the voters then forget the id. */
static void crash_and_be_forgotten(struct test_three *three)
{
    world_run_for(three->world, 400);
    world_node_crash(three->world, WRITER, false);
    world_network_set_filter(three->world, NULL, NULL);
    test_see(three, 0, "old", "kept");
    assert_int_equal(world_edit_remove(three->world, 0, &three->views[0], "old"), 0);
    for (unsigned round = 0; round < 4; round++) {
        test_publish(three, 0, "file", round % 2 == 0 ? "even" : "odd");
        for (size_t node = 0; node < VOTERS; node++)
            assert_int_equal(world_view_reload(three->world, node, &three->views[node]), 0);
        world_run_for(three->world, 5 * TEST_SHORT_MS);
    }
}

/* Returns the writer's view. */
static struct replica_id commit_and_be_forgotten(struct test_three *three)
{
    struct gossip_peer_request open = {
        .kind = GOSSIP_PEER_VIEW_OPEN,
        .view_options = {.sub = {"", 0}, .flags = REPLICA_VIEW_AUTO, .label = "auto"}};
    struct replica_id view;
    open.view_options.volume = three->volume;
    assert_int_equal(world_call_wait(three->world, world_call_request(three->world, WRITER, &open)), 0);
    view = replica_view_info(replica_view_find_label(gossip_peer_views(world_peer(three->world, WRITER)),
                                                     &three->volume, "auto"))
               ->options.id;
    test_put_text(three->world, WRITER, &view, "old", "kept");
    world_network_set_filter(three->world, drop_outcomes, NULL);
    (void)world_view_commit_start(three->world, WRITER, &view);
    crash_and_be_forgotten(three);
    return view;
}

static void return_in_doubt(struct test_three *three, struct replica_id view)
{
    struct replica_buffer read = {0};
    world_node_boot(three->world, WRITER);
    test_converge(three->world, MINUTE_MS);
    assert_true(replica_view_info(world_view_find(three->world, WRITER, &view))->options.flags &
                REPLICA_VIEW_HELD);
    test_expect_text(three->world, WRITER, &view, "old", "kept");
    assert_int_equal(world_view_commit(three->world, WRITER, &view), REPLICA_E_INDETERMINATE);
    world_run_for(three->world, 2000);
    assert_int_equal(world_view_reload(three->world, 0, &three->views[0]), 0);
    assert_int_equal(world_view_read(three->world, 0, &three->views[0], "old", &read), REPLICA_E_NOTFOUND);
    assert_int_equal(world_view_commit(three->world, WRITER, &view), 0); /* The user has been told. */
    test_see(three, 0, "old", "kept");
    end(three);
}

/* The commit is published and its file removed, but the writer has heard of neither. Its view commits in the background. */
static void a_forgotten_commit_is_not_published_again(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, shorten_lease_and_history);
    return_in_doubt(&three, commit_and_be_forgotten(&three));
}

static void purge(struct test_three *three, const char *path)
{
    assert_int_equal(world_view_reload(three->world, 0, &three->views[0]), 0);
    assert_int_equal(
        world_call_wait(three->world, world_purge_start(three->world, 0, &three->views[0], path)), 0);
    world_run_for(three->world, 15000);
}

/* Neither the view nor its next commit has the file. */
static void expect_purged(struct test_three *three, struct replica_id view)
{
    struct replica_buffer read = {0};

    assert_int_equal(world_view_read(three->world, WRITER, &view, "old", &read), REPLICA_E_NOTFOUND);
    assert_int_equal(world_view_commit(three->world, WRITER, &view), REPLICA_E_INDETERMINATE);
    assert_int_equal(world_view_commit(three->world, WRITER, &view), 0);
    assert_int_equal(world_view_reload(three->world, 0, &three->views[0]), 0);
    assert_int_equal(world_view_read(three->world, 0, &three->views[0], "old", &read), REPLICA_E_NOTFOUND);
}

static void a_purge_erases_a_forgotten_commit_when_its_writer_returns(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, shorten_lease_and_history);
    const struct replica_id view = commit_and_be_forgotten(&three);

    purge(&three, "old");
    world_node_boot(three.world, WRITER);
    test_converge(three.world, MINUTE_MS);
    world_run_for(three.world, 15000);

    expect_purged(&three, view);
    end(&three);
}

/* The writer is restarted between the thaw and the purges. The file that it has written since was in no commit. */
static void a_purge_erases_a_forgotten_commit_but_no_later_file(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, shorten_lease_and_history);
    const struct replica_id view = commit_and_be_forgotten(&three);

    world_node_boot(three.world, WRITER);
    test_converge(three.world, MINUTE_MS);
    world_node_crash(three.world, WRITER, false);
    world_node_boot(three.world, WRITER);
    test_converge(three.world, MINUTE_MS);
    test_put_text(three.world, WRITER, &view, "new", "later");
    purge(&three, "old");
    purge(&three, "new");

    expect_purged(&three, view);
    test_see(&three, 0, "new", "later");
    end(&three);
}

/* The writer changes the file after the thaw, and then perhaps renames it. It may still have the purged bytes. */
static void a_purge_erases_later_changes_of_a_forgotten_commit(void **state)
{
    (void)state;
    for (int is_renamed = 0; is_renamed <= 1; is_renamed++) {
        struct replica_buffer read = {0};
        struct test_three three;
        begin(&three, shorten_lease_and_history);
        const struct replica_id view = commit_and_be_forgotten(&three);

        world_node_boot(three.world, WRITER);
        test_converge(three.world, MINUTE_MS);
        test_put_text(three.world, WRITER, &view, "old", "kept, and more");
        if (is_renamed)
            assert_int_equal(world_call_wait(three.world, world_edit_rename_start(three.world, WRITER, &view,
                                                                                  "old", "moved")),
                             0);
        purge(&three, "old");

        assert_int_equal(world_view_read(three.world, WRITER, &view, "moved", &read), REPLICA_E_NOTFOUND);
        assert_int_equal(world_view_read(three.world, WRITER, &view, "old", &read), REPLICA_E_NOTFOUND);
        end(&three);
    }
}

/* A file that takes the place of a removed one has nothing of the forgotten commit. */
static void a_purge_spares_a_new_file_at_the_path_of_a_forgotten_commit(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, shorten_lease_and_history);
    const struct replica_id view = commit_and_be_forgotten(&three);

    world_node_boot(three.world, WRITER);
    test_converge(three.world, MINUTE_MS);
    assert_int_equal(world_edit_remove(three.world, WRITER, &view, "old"), 0);
    test_put_text(three.world, WRITER, &view, "old", "another");
    purge(&three, "old");

    test_expect_text(three.world, WRITER, &view, "old", "another");
    end(&three);
}

static void write_shared(struct test_three *three, const struct replica_id *view, const char *path)
{
    struct world_call *call = world_shared_write_start(three->world, WRITER, view, path, "kept", 4, NULL);
    assert_int_equal(world_call_wait(three->world, call), 0);
}

static int publish_shared(struct test_three *three, const struct replica_id *view, const char *path)
{
    return world_call_wait(three->world, world_shared_publish_start(three->world, WRITER, view, path, false));
}

/* The commit of another file moves the thawed one into a later generation. */
static void a_purge_erases_a_forgotten_commit_of_a_shared_view(void **state)
{
    struct replica_buffer read = {0};
    struct test_three three;
    (void)state;
    begin(&three, shorten_lease_and_history);
    struct world_call *open = world_shared_open_start(three.world, WRITER, &three.volume);
    assert_int_equal(world_call_wait(three.world, open), 0);
    const struct replica_id view = world_view_opened(open);

    write_shared(&three, &view, "old");
    world_network_set_filter(three.world, drop_outcomes, NULL);
    (void)world_shared_publish_start(three.world, WRITER, &view, "old", false);
    crash_and_be_forgotten(&three);

    world_node_boot(three.world, WRITER);
    test_converge(three.world, MINUTE_MS);
    write_shared(&three, &view, "other");
    if (publish_shared(&three, &view, "other") != 0) /* The first call reports the forgotten commit. */
        assert_int_equal(publish_shared(&three, &view, "other"), 0);
    test_expect_text(three.world, WRITER, &view, "old", "kept");
    purge(&three, "old");

    assert_int_equal(world_view_read(three.world, WRITER, &view, "old", &read), REPLICA_E_NOTFOUND);
    test_see(&three, 0, "other", "kept");
    end(&three);
}

static void raise_retention(struct test_three *three)
{
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET,
        .name = "models",
        .settings = {.has_history = true, .history_ms = 1000 * MINUTE_MS}};
    assert_int_equal(world_call_wait(three->world, world_cluster_control(three->world, 0, &request)), 0);
    world_run_for(three->world, 10000); /* until all nodes have the setting */
}

static void a_longer_retention_brings_no_forgotten_commit_back(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, shorten_lease_and_history);
    const struct replica_id view = commit_and_be_forgotten(&three);
    raise_retention(&three);
    for (size_t voter = 0; voter < VOTERS; voter++) {
        world_node_crash(three.world, voter, false);
        world_node_boot(three.world, voter);
    }
    return_in_doubt(&three, view);
}

/* The new voter gets an image, because the log has been truncated. */
static void new_voters_know_what_was_forgotten(void **state)
{
    enum { SPARE = 5 };
    struct world_options options;
    struct test_three three;
    (void)state;
    world_options_default(&options);
    options.nodes = options.candidates = SPARE + 1;
    options.configure = shorten_lease_and_history;
    test_three_begin(&three, &options);
    world_node_crash(three.world, SPARE, true);
    uint64_t epoch = test_configuration(&three, 0)->epoch;
    const struct test_roles roles = test_roles_of(&three, options.nodes);
    if (roles.voters[0] >= VOTERS || roles.voters[1] >= VOTERS || roles.voters[2] >= VOTERS) {
        test_change_ask(&three, 0, (const size_t[]){0, 1, 2}, VOTERS);
        test_change_await(&three, 0, ++epoch, GOSSIP_PHASE_FINAL);
    }
    const struct replica_id view = commit_and_be_forgotten(&three);
    raise_retention(&three);
    world_node_boot(three.world, SPARE);
    world_run_for(three.world, 20000);
    test_change_ask(&three, 0, (const size_t[]){SPARE}, 1);
    test_change_await(&three, 0, ++epoch, GOSSIP_PHASE_FINAL);
    test_publish(&three, 0, "file", "later");
    world_run_for(three.world, 5 * TEST_SHORT_MS);
    return_in_doubt(&three, view);
}

static bool is_collection_hurried(void *world)
{
    return world_peer(world, 0)->retention.collect.hurried > 0;
}

static void the_offer_of_committed_data_lapses_without_a_collection(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, NULL);
    const struct replica_content_id content = put(&three, WRITER, "shard", 1);
    const struct gossip_peer_request offer = {
        .kind = GOSSIP_PEER_OFFER, .volume = three.volume, .offered = &content, .offered_n = 1};
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, WRITER, &offer)), 0);
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
    world_run_for(three.world, 5 * MINUTE_MS);
    assert_true(quorum_offer_refers(&world_peer(three.world, 0)->quorum, &three.volume, &content));
    assert_false(world_run_until(three.world, is_collection_hurried, three.world, 6 * MINUTE_MS));
    assert_false(quorum_offer_refers(&world_peer(three.world, 0)->quorum, &three.volume, &content));
    end(&three);
}

/* Tags */

/* Groups */

/* No node is left to ask for a verdict, and a restart has made one voter forget the roles of its proposals. */
static void a_whole_job_is_lost_with_its_gatherer(void **state)
{
    struct world_options options;
    struct test_job job;
    size_t gatherer, restarted;
    (void)state;
    test_job_options(&options, 1);
    options.configure = shorten_lease;
    test_job_begin_with(&job, &options);
    test_job_start(&job);
    gatherer = test_job_await_phase(&job, GROUP_PHASE_PREPARING);
    restarted = gatherer == JOB_VOTER ? JOB_VOTER + 1 : JOB_VOTER;
    for (size_t node = 0; node < JOB_VOTER; node++)
        world_link_cut(job.world, gatherer, node);
    while (test_job_proposals(&job, restarted) <= JOB_RANKS)
        world_run_for(job.world, 1);
    world_node_crash(job.world, gatherer, false);
    for (size_t node = JOB_MEMBER; node < JOB_NODES; node++) {
        world_node_crash(job.world, node, false);
        world_disk_wipe(job.world, node);
    }
    world_node_crash(job.world, restarted, true);
    world_node_boot(job.world, restarted);
    world_run_for(job.world, 2 * SHORT_LEASE_MS);
    for (size_t node = JOB_VOTER; node < JOB_MEMBER; node++)
        assert_true(node == gatherer || test_job_proposals(&job, node) == 0);
    assert_false(test_job_is_published(&job));
    test_job_end(&job);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_proposal_of_a_lost_writer_expires),
        cmocka_unit_test(a_stamped_commit_without_data_expires_in_an_idle_volume),
        cmocka_unit_test(a_live_writer_renews_its_lease),
        cmocka_unit_test(a_commit_gets_the_space_of_a_dead_writer),
        cmocka_unit_test(a_stored_delta_keeps_its_data),
        cmocka_unit_test(a_forgotten_commit_is_not_published_again),
        cmocka_unit_test(a_purge_erases_a_forgotten_commit_when_its_writer_returns),
        cmocka_unit_test(a_purge_erases_a_forgotten_commit_but_no_later_file),
        cmocka_unit_test(a_purge_erases_later_changes_of_a_forgotten_commit),
        cmocka_unit_test(a_purge_spares_a_new_file_at_the_path_of_a_forgotten_commit),
        cmocka_unit_test(a_purge_erases_a_forgotten_commit_of_a_shared_view),
        cmocka_unit_test(a_longer_retention_brings_no_forgotten_commit_back),
        cmocka_unit_test(new_voters_know_what_was_forgotten),
        cmocka_unit_test(a_whole_job_is_lost_with_its_gatherer),
        cmocka_unit_test(the_offer_of_committed_data_lapses_without_a_collection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
