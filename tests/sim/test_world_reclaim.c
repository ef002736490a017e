/* Retention per volume, and voters that free history when they are full. */
/* Labels: slow */
#include "bucket_support.h"

#include "peer/peer.h"
#include "replica/history.h"
#include "replica/merkle.h"

#include <stdio.h>

#define SIZE     100000 /* too large to travel in a delta */
#define CAPACITY (17 * SIZE / 2)
#define KEEP     3
#define ROOMY    120000
#define VOTERS   3

enum { WRITER = VOTERS, SERVER, NODES };

static const struct gossip_principal FULL = {.role = GOSSIP_ROLE_VOTER, .every_volume = true};

static uint8_t bytes[SIZE];

static void set_volume(struct test_three *three, struct gossip_settings settings)
{
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET, .name = "models", .settings = settings};
    assert_int_equal(world_call_wait(three->world, world_cluster_control(three->world, 0, &request)), 0);
    world_run_for(three->world, 10000); /* until all nodes have the setting */
}

static void limit_voters(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    options->contents_limit = node < VOTERS ? CAPACITY : 0;
}

/* Every node has a view of the empty volume. */
static void begin(struct test_three *three, uint64_t seed, size_t nodes, size_t voters)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = nodes;
    options.founders = voters;
    options.commit_timeout_ms = 30000;
    options.configure = limit_voters;
    test_three_begin(three, &options);
    for (size_t i = 0; i < voters; i++)
        world_disk_set_cache_size(three->world, i, CAPACITY);
    set_volume(three, (struct gossip_settings){.has_frees_history = true, .frees_history = true});
}

static const char *path_of(unsigned step)
{
    static char path[32];
    snprintf(path, sizeof path, "step%u", step);
    return path;
}

static void put(struct test_three *three, size_t node, const char *path, unsigned fill)
{
    test_fill(bytes, sizeof bytes, fill + 1);
    assert_int_equal(world_edit_put(three->world, node, &three->views[node], path, bytes, sizeof bytes), 0);
}

/* The writer never reloads. */
static int save(struct test_three *three, unsigned step)
{
    put(three, WRITER, path_of(step), step);
    if (step >= KEEP)
        assert_int_equal(world_edit_remove(three->world, WRITER, &three->views[WRITER], path_of(step - KEEP)),
                         0);
    return world_view_commit(three->world, WRITER, &three->views[WRITER]);
}

static void rotate(struct test_three *three, unsigned from, unsigned to)
{
    for (unsigned step = from; step < to; step++)
        assert_int_equal(save(three, step), 0);
    test_sound(three->world);
}

static void reload(struct test_three *three, size_t node)
{
    assert_int_equal(world_view_reload(three->world, node, &three->views[node]), 0);
}

static bool has(const struct test_three *three, size_t node, unsigned fill)
{
    struct replica_content_id content;
    test_fill(bytes, sizeof bytes, fill + 1);
    replica_merkle_content(bytes, sizeof bytes, &content);
    return replica_contents_state(world_peer(three->world, node)->contents, &content) >=
           REPLICA_CONTENTS_FILLED;
}

static size_t copies(const struct test_three *three, unsigned fill)
{
    size_t n = 0;
    for (size_t i = 0; i < VOTERS; i++)
        n += has(three, i, fill);
    return n;
}

static void request(struct test_three *three, size_t node, enum gossip_peer_request_kind kind)
{
    const struct gossip_peer_request request = {.kind = kind, .volume = three->volume};
    if (kind == GOSSIP_PEER_FREE_HISTORY)
        world_set_principal(three->world, node, &FULL);
    assert_int_equal(world_call_wait(three->world, world_call_request(three->world, node, &request)), 0);
}

static void end(struct test_three *three)
{
    test_converge(three->world, ROOMY);
    test_three_end(three);
}

/* Eight files fit: the three current ones, and five of the history. */
static void only_the_oldest_history_goes_and_without_delay(void **state)
{
    struct gossip_space_freed freed;
    struct test_three three;
    (void)state;
    begin(&three, 1, NODES, VOTERS);
    rotate(&three, 0, 8);
    assert_int_equal(gossip_space_status(world_peer(three.world, 0)).freed_bytes, 0);
    for (unsigned step = 8; step < 30; step++) {
        const uint64_t began_ms = world_now(three.world);
        rotate(&three, step, step + 1);
        assert_in_range(world_now(three.world) - began_ms, 0, 499); /* less than any retry */
        world_run_for(three.world, 1000);
        assert_int_equal(copies(&three, step - 8), 0);
        assert_int_equal(copies(&three, step - 6), VOTERS);
    }
    assert_true(gossip_space_take_freed(world_peer(three.world, 0), &freed));
    assert_int_equal(freed.bytes, gossip_space_status(world_peer(three.world, 0)).freed_bytes);
    assert_false(gossip_space_take_freed(world_peer(three.world, 0), &freed));
    assert_int_equal(gossip_space_status(world_peer(three.world, 0)).refusals, 0);
    end(&three);
}

static void an_old_view_keeps_what_it_shows_and_nothing_else(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 2, NODES, VOTERS);
    rotate(&three, 0, 2);
    reload(&three, SERVER);
    rotate(&three, 2, 20);
    assert_int_equal(copies(&three, 0), VOTERS);
    assert_int_equal(copies(&three, 1), VOTERS);
    assert_int_equal(copies(&three, 2), 0);
    reload(&three, SERVER);
    rotate(&three, 20, 24);
    assert_int_equal(copies(&three, 0), 0);
    end(&three);
}

static int name_commit(void *context, uint64_t apply_seq, bool committed, const struct replica_delta *delta)
{
    (void)apply_seq;
    (void)committed;
    replica_id_format(&delta->commit, ((struct replica_view_version *)context)->text);
    return 1;
}

/* The second commit is opened when it is already history, and the view survives a restart. */
static void a_view_of_a_commit_keeps_what_it_shows_and_nothing_else(void **state)
{
    struct gossip_peer_request open = {.kind = GOSSIP_PEER_VIEW_OPEN};
    struct test_three three;
    (void)state;
    begin(&three, 2, NODES, VOTERS);
    rotate(&three, 0, 6);
    test_converge(three.world, ROOMY);
    open.view_options = (struct replica_view_options){.volume = three.volume,
                                                      .sub = {"", 0},
                                                      .flags = REPLICA_VIEW_READ_ONLY,
                                                      .version.kind = REPLICA_VIEW_COMMIT};
    assert_true(replica_volume_commits(world_volume(three.world, 0, &three.volume), 3, 1, name_commit,
                                       &open.view_options.version) >= 0);
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, SERVER, &open)), 0);
    world_run_for(three.world, 1000);
    world_node_crash(three.world, SERVER, true);
    world_node_boot(three.world, SERVER);
    rotate(&three, 6, 20);
    assert_int_equal(copies(&three, 0), VOTERS);
    assert_int_equal(copies(&three, 1), VOTERS);
    assert_int_equal(copies(&three, 2), 0);
    end(&three);
}

static void a_refusal_names_the_views_that_hold_the_space(void **state)
{
    const struct replica_id *viewer;
    struct test_three three;
    struct gossip_space_status status;
    (void)state;
    begin(&three, 3, NODES, VOTERS);
    rotate(&three, 0, 3);
    reload(&three, SERVER);
    rotate(&three, 3, 6);
    reload(&three, 1);
    rotate(&three, 6, 8);
    assert_int_equal(save(&three, 8), REPLICA_E_NOSPACE);
    world_run_for(three.world, 1000);
    status = gossip_space_status(world_peer(three.world, 0));
    viewer = &status.holders.viewer;
    assert_int_equal(status.holders.shown_bytes, 5 * SIZE);
    assert_true(replica_id_equal(viewer, &world_peer(three.world, SERVER)->self) ||
                replica_id_equal(viewer, &world_peer(three.world, 1)->self));
    reload(&three, SERVER);
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
    end(&three);
}

static void a_volume_without_the_setting_keeps_its_history(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 4, NODES, VOTERS);
    set_volume(&three, (struct gossip_settings){.has_frees_history = true, .frees_history = false});
    rotate(&three, 0, 8);
    assert_int_equal(save(&three, 8), REPLICA_E_NOSPACE);
    assert_int_equal(copies(&three, 0), VOTERS);
    request(&three, SERVER, GOSSIP_PEER_FREE_HISTORY);
    assert_int_equal(copies(&three, 4), 0);
    assert_int_equal(copies(&three, 5), VOTERS);
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
    end(&three);
}

/* The cache sends the request, as one of 0.7 does. */
static void voters_free_no_history_for_a_cache(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 4, NODES, VOTERS);
    rotate(&three, 0, 5);

    const struct gossip_peer_request freeing = {.kind = GOSSIP_PEER_FREE_HISTORY, .volume = three.volume};
    (void)world_call_wait(three.world, world_call_request(three.world, WRITER, &freeing));
    assert_int_equal(copies(&three, 0), VOTERS);

    request(&three, WRITER, GOSSIP_PEER_FREE_HISTORY);
    assert_int_equal(copies(&three, 0), 0);
    end(&three);
}

static void a_lost_version_stays(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 5, NODES, VOTERS);
    put(&three, SERVER, "contested", 100);
    assert_int_equal(world_view_commit(three.world, SERVER, &three.views[SERVER]), 0);
    test_publish(&three, WRITER, "contested", "written without having seen it");
    reload(&three, SERVER);
    rotate(&three, 0, 15);
    assert_int_equal(copies(&three, 100), VOTERS);
    assert_int_equal(copies(&three, 0), 0);
    end(&three);
}

/* The server shows a file that it has committed itself, and that the writer has deleted. */
static void what_a_view_has_committed_itself_goes_last(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 6, NODES, VOTERS);
    put(&three, SERVER, "own", 100);
    assert_int_equal(world_view_commit(three.world, SERVER, &three.views[SERVER]), 0);
    reload(&three, WRITER);
    assert_int_equal(world_edit_remove(three.world, WRITER, &three.views[WRITER], "own"), 0);
    rotate(&three, 0, 1);
    reload(&three, WRITER);
    rotate(&three, 1, 15);
    request(&three, WRITER, GOSSIP_PEER_FREE_HISTORY);
    assert_int_equal(copies(&three, 100), VOTERS);
    for (unsigned i = 0; i < 4;
         i++) /* With these and the first checkpoint, the voters have nothing else to free. */
        put(&three, WRITER, path_of(200 + i), 200 + i);
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
    assert_in_range(copies(&three, 100), 0, 1);
    end(&three);
}

/* The server renames a file that it has never read, and reloads after the writer has deleted that file. */
static void an_uncommitted_rename_keeps_its_data_across_reloads(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 12, NODES, VOTERS);
    rotate(&three, 0, 1);
    reload(&three, SERVER);
    assert_int_equal(
        world_call_wait(three.world, world_edit_rename_start(three.world, SERVER, &three.views[SERVER],
                                                             "step0", "renamed")),
        0);
    for (unsigned step = 1; step < 20; step++) {
        rotate(&three, step, step + 1);
        reload(&three, SERVER);
    }
    assert_int_equal(copies(&three, 0), VOTERS);
    assert_int_equal(copies(&three, 1), 0);

    world_run_for(three.world, 1000);
    world_node_crash(three.world, SERVER, true);
    world_node_boot(three.world, SERVER);
    request(&three, WRITER, GOSSIP_PEER_FREE_HISTORY);
    assert_int_equal(copies(&three, 0), VOTERS);

    assert_int_equal(world_view_commit(three.world, SERVER, &three.views[SERVER]), 0);
    assert_int_equal(world_edit_remove(three.world, SERVER, &three.views[SERVER], "renamed"), 0);
    assert_int_equal(world_view_commit(three.world, SERVER, &three.views[SERVER]), 0);
    reload(&three, SERVER);
    request(&three, SERVER, GOSSIP_PEER_FREE_HISTORY);
    assert_int_equal(copies(&three, 0), 0);
    end(&three);
}

/* The server renames each file, and reloads, without ever committing. */
static void a_view_with_many_bases_keeps_them_all(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 15, NODES);
    for (unsigned step = 0; step < 16; step++) {
        char name[32];
        rotate(&three, step, step + 1);
        reload(&three, SERVER);
        snprintf(name, sizeof name, "renamed%u", step);
        if (step >= KEEP)
            assert_int_equal(world_call_wait(three.world, world_edit_rename_start(three.world, SERVER,
                                                                                  &three.views[SERVER],
                                                                                  path_of(step - 2), name)),
                             0);
    }
    request(&three, SERVER, GOSSIP_PEER_FREE_HISTORY);
    for (unsigned step = 0; step < 16; step++)
        assert_int_equal(copies(&three, step), step == 0 ? 0 : VOTERS);
    end(&three);
}

/* The writer has an uncommitted change at every reload, but never the same one. */
static void a_view_that_always_has_changes_does_not_stop_rotation(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 13, NODES, VOTERS);
    for (unsigned step = 0; step < 30; step++) {
        rotate(&three, step, step + 1);
        test_put_text(three.world, WRITER, &three.views[WRITER], "log", path_of(step));
        reload(&three, WRITER);
    }
    end(&three);
}

/* The first view shows the file that it has committed, although a second view on its node has deleted it. */
static void own_commits_are_those_of_a_view_and_not_of_its_node(void **state)
{
    struct test_three three;
    struct replica_id second;
    (void)state;
    begin(&three, 14, NODES, VOTERS);
    put(&three, WRITER, "own", 100);
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
    assert_int_equal(world_view_open(three.world, WRITER, &three.volume, &second), 0);
    assert_int_equal(world_edit_remove(three.world, WRITER, &second, "own"), 0);
    assert_int_equal(world_view_commit(three.world, WRITER, &second), 0);
    assert_int_equal(world_view_reload(three.world, WRITER, &second), 0);
    rotate(&three, 0, 15);
    request(&three, WRITER, GOSSIP_PEER_FREE_HISTORY);
    assert_int_equal(copies(&three, 100), VOTERS);
    assert_int_equal(copies(&three, 11), 0); /* The first view has deleted this one itself. */
    reload(&three, WRITER);
    request(&three, WRITER, GOSSIP_PEER_FREE_HISTORY);
    assert_int_equal(copies(&three, 100), 0);
    end(&three);
}

/* After the restart, the only voter hears of the writer before it hears of the server. */
static void a_restarted_voter_waits_until_it_knows_the_live_nodes(void **state)
{
    struct test_three three;
    struct world_call *commit;
    (void)state;
    begin(&three, 7, NODES, 1 /* voter */);
    rotate(&three, 0, 1);
    reload(&three, SERVER);
    rotate(&three, 1, 8);
    world_run_for(three.world, 1000);
    for (size_t node = 0; node < NODES; node++)
        if (node != SERVER)
            world_node_crash(three.world, node, true);
    world_link_isolate(three.world, SERVER);
    world_node_boot(three.world, 0);
    world_node_boot(three.world, WRITER);
    put(&three, WRITER, path_of(8), 8);
    commit = world_view_commit_start(three.world, WRITER, &three.views[WRITER]);
    world_run_for(three.world, 4000);
    world_link_rejoin(three.world, SERVER);
    assert_int_equal(world_call_wait(three.world, commit), 0);
    assert_true(has(&three, 0, 0));
    assert_false(has(&three, 0, 1));
    world_node_boot(three.world, 1);
    world_node_boot(three.world, 2);
    end(&three);
}

static int drop_views_of_server(void *context, size_t from, size_t to, enum gossip_module module,
                                uint8_t type)
{
    (void)context;
    (void)to;
    return from == SERVER && module == GOSSIP_MODULE_REPLICATION && type == MESSAGE_VIEWS;
}

static void a_silent_node_counts_with_its_last_answer_until_it_is_dead(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 8, NODES, VOTERS);
    rotate(&three, 0, 1);
    reload(&three, SERVER);
    rotate(&three, 1, 9);
    world_run_for(three.world, 1000);
    world_network_set_filter(three.world, drop_views_of_server, NULL);
    rotate(&three, 9, 11);
    assert_int_equal(copies(&three, 0), VOTERS);
    world_node_crash(three.world, SERVER, true);
    world_run_for(three.world, 60000);
    rotate(&three, 11, 20);
    assert_int_equal(copies(&three, 0), 0);
    world_network_set_filter(three.world, NULL, NULL);
    world_node_boot(three.world, SERVER);
    end(&three);
}

/* Each run waits 20 s for the server, which has never answered. */
static void waiting_requests_share_one_run(void **state)
{
    struct test_three three;
    struct world_call *calls[8];
    (void)state;
    begin(&three, 8, NODES, VOTERS);
    world_network_set_filter(three.world, drop_views_of_server, NULL);
    rotate(&three, 0, 5);
    const struct gossip_peer_request freeing = {.kind = GOSSIP_PEER_FREE_HISTORY, .volume = three.volume};
    const uint64_t began_ms = world_now(three.world);
    world_set_principal(three.world, WRITER, &FULL);
    for (size_t i = 0; i < 8; i++)
        calls[i] = world_call_request(three.world, WRITER, &freeing);
    for (size_t i = 0; i < 8; i++)
        assert_int_equal(world_call_wait(three.world, calls[i]), 0);
    assert_in_range(world_now(three.world) - began_ms, 20000, 45000);
    world_network_set_filter(three.world, NULL, NULL);
    end(&three);
}

/* Their logs name data that no voter has any more. */
static void nodes_that_were_away_catch_up(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 9, NODES, VOTERS);
    rotate(&three, 0, 4);
    world_node_crash(three.world, 2, false);
    world_node_crash(three.world, SERVER, false);
    world_run_for(three.world, 30000);
    rotate(&three, 4, 30);
    world_node_boot(three.world, 2);
    world_node_boot(three.world, SERVER);
    test_converge(three.world, ROOMY);
    assert_int_equal(copies(&three, 29), VOTERS);
    world_node_crash(three.world, 0, false);
    world_run_for(three.world, 30000);
    rotate(&three, 30, 45);
    world_node_boot(three.world, 0);
    end(&three);
}

static void voters_lose_power_while_they_free_history(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct test_three three;
        begin(&three, seed, NODES, VOTERS);
        rotate(&three, 0, 1);
        reload(&three, SERVER);
        rotate(&three, 1, 8);
        world_node_crash_at_write(three.world, 1, seed);
        rotate(&three, 8, 14);
        assert_false(world_node_is_up(three.world, 1));
        world_node_boot(three.world, 1);
        rotate(&three, 14, 20);
        test_converge(three.world, ROOMY);
        assert_int_equal(copies(&three, 0), VOTERS);
        test_three_end(&three);
    }
}

struct listing {
    const struct replica_volume *volume;
    size_t n;
};

static int count_restorable(void *context, const struct replica_version *version)
{
    struct listing *listing = context;
    bool keeps;
    assert_int_equal(replica_volume_horizon_keeps(listing->volume, version, &keeps), 0);
    listing->n += keeps && !version->tombstone;
    return 0;
}

static bool lists(struct test_three *three, size_t node, unsigned step)
{
    struct listing listing = {.volume = world_volume(three->world, node, &three->volume)};
    const struct replica_path path = {path_of(step), strlen(path_of(step))};
    request(three, node, GOSSIP_PEER_HORIZON);
    assert_int_equal(
        replica_map_history(replica_volume_map(listing.volume), path, count_restorable, &listing), 0);
    return listing.n > 0;
}

static void every_node_lists_exactly_what_the_voters_have(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 10, NODES, VOTERS);
    rotate(&three, 0, 12);
    test_converge(three.world, ROOMY);
    for (size_t node = 0; node < NODES; node++) {
        unsigned gone = 0;
        for (unsigned step = 0; step < 12; step++) {
            assert_int_equal(lists(&three, node, step), copies(&three, step) > 0);
            gone += copies(&three, step) == 0;
        }
        /* Step s is commit s + 1, and is deleted by commit s + 1 + KEEP. */
        assert_int_equal(replica_volume_whole_from(world_volume(three.world, node, &three.volume)),
                         gone + KEEP);
    }
    end(&three);
}

static void forget_soon_on_voters(void *context, size_t node, struct gossip_peer_options *options)
{
    if (node < VOTERS)
        test_forget_soon(context, node, options);
}

static void the_retention_of_a_volume_replaces_that_of_the_nodes(void **state)
{
    struct world_options options;
    struct test_three three;
    (void)state;
    world_options_default(&options);
    options.nodes = NODES;
    options.configure = forget_soon_on_voters;
    test_three_begin(&three, &options);
    set_volume(&three, (struct gossip_settings){.has_history = true, .history_ms = 100000});
    rotate(&three, 0, 6); /* The history is as large as the volume, ten times its share. */
    world_run_for(three.world, 90000);
    assert_true(lists(&three, 0, 0));
    world_run_for(three.world, 20000);
    assert_false(lists(&three, 0, 0));

    set_volume(&three, (struct gossip_settings){.has_history = true, .history_ms = GOSSIP_HISTORY_DEFAULT});
    rotate(&three, 6, 7);
    world_run_for(three.world, 3 * TEST_SHORT_MS);
    assert_false(lists(&three, SERVER, 3)); /* although this cache keeps a week of history */
    assert_true(lists(&three, SERVER, 4));
    end(&three);
}

#define SAFE_MS 100000 /* in place of the day */

/* context: the history that a bucket keeps for SAFE_MS, in bytes. */
static void keep_safe(void *context, size_t node, struct gossip_peer_options *options)
{
    test_bucket_configure(NULL, node, options);
    options->replication.history_min_ms = SAFE_MS / 10;
    options->replication.history_safe_ms = SAFE_MS;
    options->replication.bucket_history_bytes = *(const uint64_t *)context;
}

/* Returns how many of the oldest checkpoints have expired shortly before SAFE_MS. The volume has KEEP checkpoints, and its history
 * `replaced` more, each of which was noted at a time of its own. */
static unsigned count_expired_early(bool frees, bool has_bucket, uint64_t bucket_bytes, unsigned replaced)
{
    struct world_options options;
    struct test_bucket test;
    unsigned expired = 0;
    world_options_default(&options);
    options.nodes = NODES;
    options.configure = keep_safe;
    options.context = &bucket_bytes;
    test_bucket_begin_without(&test, &options);
    if (has_bucket)
        test_bucket_attach(test.three.world, "models", TEST_BUCKET);
    set_volume(&test.three, (struct gossip_settings){.has_frees_history = true, .frees_history = frees});
    rotate(&test.three, 0, KEEP);
    const uint64_t began_ms = world_now(test.three.world);
    for (unsigned step = KEEP; step < KEEP + replaced; step++) {
        rotate(&test.three, step, step + 1);
        world_run_for(test.three.world, SAFE_MS / 25);
    }
    for (size_t node = 0; node < NODES; node++)
        reload(&test.three, node); /* The share spares what a view shows. */
    world_run_for(test.three.world, began_ms + SAFE_MS * 9 / 10 - world_now(test.three.world));
    while (expired < replaced && !lists(&test.three, 0, expired))
        expired++;
    world_run_for(test.three.world, SAFE_MS);
    assert_false(lists(&test.three, 0, replaced - 1));
    test_bucket_end(&test);
    return expired;
}

static void a_volume_that_frees_history_keeps_every_version_for_the_safe_period(void **state)
{
    (void)state;
    assert_int_equal(count_expired_early(true, false, 0, 4 * KEEP), 0);
    assert_int_equal(count_expired_early(false, false, 0, 4 * KEEP), 4 * KEEP);
}

static void a_bucket_bounds_the_history_of_the_safe_period(void **state)
{
    (void)state;
    assert_int_equal(count_expired_early(true, true, 0, 4 * KEEP), KEEP); /* Three times the volume stay. */
    assert_int_equal(count_expired_early(true, true, 21 * SIZE / 2, 4 * KEEP), 4 * KEEP - 10);
}

static void expired_data_is_deleted_as_soon_as_space_is_needed(void **state)
{
    struct test_three three;
    uint64_t began_ms;
    (void)state;
    begin(&three, 11, NODES, VOTERS);
    set_volume(&three, (struct gossip_settings){.has_history = true, .has_frees_history = true});
    rotate(&three, 0, 8);
    while (lists(&three, 0, 4) || lists(&three, 1, 4) || lists(&three, 2, 4))
        world_run_for(three.world, 1000);
    assert_int_equal(copies(&three, 4), VOTERS);
    began_ms = world_now(three.world);
    rotate(&three, 8, 9);
    assert_in_range(world_now(three.world) - began_ms, 0, 499);
    end(&three);
}

/* REMORA_CACHES=1000 runs it at full size. */
static void a_poll_costs_one_message_per_node(void **state)
{
    const char *given = getenv("REMORA_CACHES");
    const size_t nodes = VOTERS + (given != NULL ? strtoul(given, NULL, 10) : 60);
    struct world_options options;
    struct test_three three = {0};
    struct replica_id view;
    uint64_t began_ms, before;
    (void)state;
    world_options_default(&options);
    options.nodes = nodes;
    options.configure = limit_voters;
    three.world = test_world(&options);
    for (size_t i = 0; i < VOTERS; i++)
        world_disk_set_cache_size(three.world, i, CAPACITY);
    assert_true(world_cluster_begin(three.world, ROOMY));
    assert_int_equal(world_cluster_create(three.world, 0, "models", &three.volume), 0);
    set_volume(&three, (struct gossip_settings){.has_frees_history = true, .frees_history = true});
    assert_int_equal(world_view_open(three.world, WRITER, &three.volume, &three.views[WRITER]), 0);
    rotate(&three, 0, 1);
    for (size_t node = SERVER; node < nodes - 1; node++)
        (void)world_view_open_start(three.world, node, &three.volume);
    assert_int_equal(world_view_open(three.world, nodes - 1, &three.volume, &view), 0);
    world_run_for(three.world, 2000);
    rotate(&three, 1, 8);
    world_run_for(three.world, 3000);
    began_ms = world_now(three.world);
    before = world_network_traffic(three.world, 0)->sent[GOSSIP_MODULE_REPLICATION].messages;
    rotate(&three, 8, 9);
    assert_in_range(world_now(three.world) - began_ms, 0, 499);
    assert_in_range(world_network_traffic(three.world, 0)->sent[GOSSIP_MODULE_REPLICATION].messages - before,
                    nodes - 1, 2 * nodes - 1);
    rotate(&three, 9, 20);
    assert_int_equal(copies(&three, 0), VOTERS);
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_oldest_history_goes_and_without_delay),
        cmocka_unit_test(an_old_view_keeps_what_it_shows_and_nothing_else),
        cmocka_unit_test(a_view_of_a_commit_keeps_what_it_shows_and_nothing_else),
        cmocka_unit_test(a_refusal_names_the_views_that_hold_the_space),
        cmocka_unit_test(a_volume_without_the_setting_keeps_its_history),
        cmocka_unit_test(voters_free_no_history_for_a_cache),
        cmocka_unit_test(a_lost_version_stays),
        cmocka_unit_test(what_a_view_has_committed_itself_goes_last),
        cmocka_unit_test(an_uncommitted_rename_keeps_its_data_across_reloads),
        cmocka_unit_test(a_view_with_many_bases_keeps_them_all),
        cmocka_unit_test(a_view_that_always_has_changes_does_not_stop_rotation),
        cmocka_unit_test(own_commits_are_those_of_a_view_and_not_of_its_node),
        cmocka_unit_test(a_restarted_voter_waits_until_it_knows_the_live_nodes),
        cmocka_unit_test(a_silent_node_counts_with_its_last_answer_until_it_is_dead),
        cmocka_unit_test(waiting_requests_share_one_run),
        cmocka_unit_test(nodes_that_were_away_catch_up),
        cmocka_unit_test(voters_lose_power_while_they_free_history),
        cmocka_unit_test(every_node_lists_exactly_what_the_voters_have),
        cmocka_unit_test(the_retention_of_a_volume_replaces_that_of_the_nodes),
        cmocka_unit_test(a_volume_that_frees_history_keeps_every_version_for_the_safe_period),
        cmocka_unit_test(a_bucket_bounds_the_history_of_the_safe_period),
        cmocka_unit_test(expired_data_is_deleted_as_soon_as_space_is_needed),
        cmocka_unit_test(a_poll_costs_one_message_per_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
