/* Purges on voters, caches and nodes that were away. */
#include "change_support.h"

#include "gossip/purge.h"
#include "peer/peer.h"
#include "replica/merkle.h"
#include "replica/purge.h"
#include "retention/purge.h"
#include "sim/purge.h"
#include "sim/shared.h"
#include "volume/quorum/quorum.h"

#include <stdio.h>

#define ROOMY 120000

enum { VOTERS = 3, CACHE = VOTERS, OTHER_CACHE, NODES };

/* The data lies in its entry, in its delta, or only in a content. */
static const size_t SIZES[] = {100, 5000, 100000};
#define SIZES_N (sizeof SIZES / sizeof *SIZES)

static const uint8_t *data_of(size_t size)
{
    static uint8_t bytes[100000];
    test_fill(bytes, size, size);
    return bytes;
}

static void put(struct test_three *three, size_t node, const char *path, size_t size)
{
    assert_int_equal(world_edit_put(three->world, node, &three->views[node], path, data_of(size), size), 0);
}

static void commit(struct test_three *three, size_t node)
{
    assert_int_equal(world_view_commit(three->world, node, &three->views[node]), 0);
}

static void reload(struct test_three *three, size_t node)
{
    assert_int_equal(world_view_reload(three->world, node, &three->views[node]), 0);
}

static int read_file(struct test_three *three, size_t node, const char *path)
{
    struct replica_buffer bytes = {.size = 0};
    const int code = world_view_read(three->world, node, &three->views[node], path, &bytes);
    replica_buffer_close(&bytes);
    return code;
}

/* OTHER_CACHE writes a version and never reloads. CACHE reads it. */
static void spread(struct test_three *three, size_t size)
{
    put(three, OTHER_CACHE, WORLD_SECRET, size);
    commit(three, OTHER_CACHE);
    reload(three, CACHE);
    assert_int_equal(read_file(three, CACHE, WORLD_SECRET), 0);
    assert_true(world_purge_finds(three->world, CACHE, data_of(size), size));
}

static int purge_on(struct test_three *three, size_t node, const char *path)
{
    reload(three, node);
    return world_call_wait(three->world, world_purge_start(three->world, node, &three->views[node], path));
}

static void purge(struct test_three *three)
{
    assert_int_equal(purge_on(three, 0, WORLD_SECRET), 0);
    world_run_for(three->world, 15000);
}

static void expect_gone(struct test_three *three, size_t node)
{
    assert_int_equal(gossip_purge_progress(world_peer(three->world, node), &three->volume),
                     GOSSIP_PURGE_DONE);
    assert_int_equal(replica_purge_state(world_volume(three->world, node, &three->volume))->copies_n, 0);
    for (size_t i = 0; i < SIZES_N; i++)
        assert_false(world_purge_finds(three->world, node, data_of(SIZES[i]), SIZES[i]));
}

static void end(struct test_three *three)
{
    test_converge(three->world, ROOMY);
    for (size_t node = 0; node < NODES; node++)
        expect_gone(three, node);
    test_three_end(three);
}

static void all_versions_go_and_other_history_stays(void **state)
{
    struct test_many many = {.n = 3000};
    struct test_three three;
    (void)state;
    test_three_default(&three, 1, NODES);
    test_publish(&three, 1, "other", "old");
    assert_int_equal(world_edit(three.world, OTHER_CACHE, &three.views[OTHER_CACHE], test_put_many, &many),
                     0);
    for (size_t i = 0; i < SIZES_N; i++)
        spread(&three, SIZES[i]);
    test_publish(&three, 1, "other", "new");
    purge(&three);
    assert_int_equal(read_file(&three, CACHE, WORLD_SECRET), REPLICA_E_NOTFOUND);
    assert_int_equal(read_file(&three, OTHER_CACHE, WORLD_SECRET), REPLICA_E_NOTFOUND);
    test_expect_text(three.world, CACHE, &three.views[CACHE], "other", "old");
    assert_int_equal(replica_volume_state(world_volume(three.world, 0, &three.volume))->totals.history_bytes,
                     strlen("old"));
    end(&three);
}

static int link_secret(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    return replica_view_link(view, (struct replica_path){WORLD_SECRET, strlen(WORLD_SECRET)},
                             (struct replica_path){context, strlen(context)}, &(struct replica_id){{7}}, log);
}

static void copies_and_hard_links_go_too(void **state)
{
    (void)state;
    for (size_t i = 0; i < SIZES_N; i++) {
        struct test_three three;
        test_three_default(&three, 2, NODES);
        spread(&three, SIZES[i]);
        put(&three, CACHE, "copy/" WORLD_SECRET, SIZES[i]);
        assert_int_equal(world_edit(three.world, CACHE, &three.views[CACHE], link_secret, "link"), 0);
        commit(&three, CACHE);
        assert_int_equal(purge_on(&three, 0, i == 0 ? "copy" : WORLD_SECRET), 0);
        world_run_for(three.world, 15000);
        assert_int_equal(read_file(&three, CACHE, "link"), REPLICA_E_NOTFOUND);
        end(&three);
    }
}

/* The version that they have missed has left the voters' logs, so they get an image. */
static void nodes_that_were_away_purge_when_they_return(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 3, NODES);
    spread(&three, SIZES[0]);
    spread(&three, SIZES[2]);
    world_run_for(three.world, 3000);
    world_link_isolate(three.world, 2);
    world_link_isolate(three.world, CACHE);
    put(&three, 1, WORLD_SECRET, SIZES[1]);
    commit(&three, 1);
    purge(&three);
    expect_gone(&three, 0);
    assert_true(world_purge_finds(three.world, 2, data_of(SIZES[2]), SIZES[2]));
    end(&three);
}

static int hide_commits_from_voter_2(void *context, size_t from, size_t to, enum gossip_module module,
                                     uint8_t type)
{
    (void)context;
    (void)from;
    (void)type;
    return to == 2 && (module == GOSSIP_MODULE_QUORUM || module == GOSSIP_MODULE_REPLICATION);
}

/* The request stands for a job that chose the version before the purge. Voter 2 would still serve it. */
static void a_purged_version_is_not_fetched_again(void **state)
{
    struct gossip_peer_request fetch = {.kind = GOSSIP_PEER_FETCH};
    struct test_three three;
    (void)state;
    test_three_default(&three, 12, NODES);
    spread(&three, SIZES[2]);
    world_run_for(three.world, 3000);
    world_network_set_filter(three.world, hide_commits_from_voter_2, NULL);
    purge(&three);
    assert_true(world_purge_finds(three.world, 2, data_of(SIZES[2]), SIZES[2]));
    fetch.volume = three.volume;
    replica_merkle_content(data_of(SIZES[2]), SIZES[2], &fetch.content);
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, 0, &fetch)),
                     REPLICA_E_ABSENT);
    expect_gone(&three, 0);
    world_network_set_filter(three.world, NULL, NULL);
    end(&three);
}

static int hide_the_purge_from_the_cache(void *context, size_t from, size_t to, enum gossip_module module,
                                         uint8_t type)
{
    (void)context;
    (void)from;
    (void)type;
    return to == CACHE && module == GOSSIP_MODULE_REPLICATION;
}

static void offer_from_the_cache(struct test_three *three, size_t size)
{
    struct replica_content_id content;
    const struct gossip_peer_request offer = {
        .kind = GOSSIP_PEER_OFFER, .volume = three->volume, .offered = &content, .offered_n = 1};
    replica_merkle_content(data_of(size), size, &content);
    assert_int_equal(world_call_wait(three->world, world_call_request(three->world, CACHE, &offer)), 0);
    world_run_for(three->world, 1000);
}

static void an_offer_that_has_missed_the_purge_is_ignored(void **state)
{
    const size_t other_size = SIZES[2] - 1;
    struct test_three three;
    (void)state;
    test_three_default(&three, 13, NODES);
    spread(&three, SIZES[2]);
    put(&three, CACHE, WORLD_SECRET, SIZES[2]);
    world_network_set_filter(three.world, hide_the_purge_from_the_cache, NULL);
    purge(&three);
    offer_from_the_cache(&three, SIZES[2]);
    for (size_t voter = 0; voter < VOTERS; voter++)
        expect_gone(&three, voter);

    world_network_set_filter(three.world, NULL, NULL);
    reload(&three, CACHE);
    world_run_for(three.world, 15000);
    put(&three, CACHE, "other", other_size);
    offer_from_the_cache(&three, other_size);
    assert_true(world_purge_finds(three.world, 0, data_of(other_size), other_size));
    commit(&three, CACHE);
    end(&three);
}

static void an_uncommitted_rename_does_not_bring_the_data_back(void **state)
{
    (void)state;
    for (size_t i = 0; i < SIZES_N; i++) {
        struct test_three three;
        test_three_default(&three, 4, NODES);
        spread(&three, SIZES[i]);
        assert_int_equal(
            world_call_wait(three.world, world_edit_rename_start(three.world, CACHE, &three.views[CACHE],
                                                                 WORLD_SECRET, "moved")),
            0);
        test_put_text(three.world, CACHE, &three.views[CACHE], "other", "kept");
        world_link_isolate(three.world, CACHE);
        assert_int_equal(purge_on(&three, 0, WORLD_SECRET), 0);
        world_run_for(three.world, 1000);
        world_link_rejoin(three.world, CACHE);
        assert_int_equal(world_view_commit(three.world, CACHE, &three.views[CACHE]), REPLICA_E_STALE);
        commit(&three, CACHE);
        test_see(&three, 1, "other", "kept");
        end(&three);
    }
}

#define ORIGINAL "old/" WORLD_SECRET

struct move {
    enum { RENAME, RENAME_WHOLE, EXCHANGE, LINK } how;
    const char *from, *to;
    const char *moved; /* where the file is afterwards */
};

static int run_move(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct move *move = context;
    const struct replica_path from = {move->from, strlen(move->from)}, to = {move->to, strlen(move->to)};
    if (move->how == LINK)
        return replica_view_link(view, from, to, &(struct replica_id){{7}}, log);
    return move->how == EXCHANGE ? replica_view_exchange(view, from, to, 100, log)
                                 : replica_view_rename(view, from, to, move->how == RENAME ? 100 : 0, log);
}

static void move_on_cache(struct test_three *three, struct move move)
{
    assert_int_equal(world_edit(three->world, CACHE, &three->views[CACHE], run_move, &move), 0);
}

static int write_in_place(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_entry entry = {
        .kind = REPLICA_KIND_FILE,
        .size = SIZES[0],
        .blob = {.kind = REPLICA_BLOB_INLINE, .data = data_of(SIZES[0]), .size = SIZES[0]}};
    return replica_view_write(view, (struct replica_path){context, strlen(context)}, &entry, log);
}

static void share_original(struct test_three *three)
{
    test_three_default(three, 17, NODES);
    put(three, OTHER_CACHE, ORIGINAL, SIZES[1]);
    test_put_text(three->world, OTHER_CACHE, &three->views[OTHER_CACHE], "other/" WORLD_SECRET, "unrelated");
    commit(three, OTHER_CACHE);
    reload(three, CACHE);
}

static void purge_original_during_a_crash(struct test_three *three)
{
    world_run_for(three->world, 15000);
    world_node_crash(three->world, CACHE, true);
    assert_int_equal(purge_on(three, 0, ORIGINAL), 0);
    world_node_boot(three->world, CACHE);
    world_run_for(three->world, 15000);
}

static void an_edited_and_moved_file_is_discarded(void **state)
{
    const struct move moves[] = {
        {RENAME, ORIGINAL, WORLD_SECRET, WORLD_SECRET},
        {RENAME, "old", "new", "new/" WORLD_SECRET},
        {RENAME_WHOLE, "old", "new", "new/" WORLD_SECRET},
        {EXCHANGE, ORIGINAL, "other/" WORLD_SECRET, "other/" WORLD_SECRET},
        {EXCHANGE, "old", "other", "other/" WORLD_SECRET},
        {LINK, ORIGINAL, WORLD_SECRET, WORLD_SECRET},
    };
    (void)state;
    for (size_t i = 0; i < 2 * sizeof moves / sizeof *moves; i++) {
        const struct move move = moves[i / 2];
        const bool edits_first = i % 2 == 1;
        struct test_three three;
        share_original(&three);
        if (edits_first)
            put(&three, CACHE, ORIGINAL, SIZES[2]);
        move_on_cache(&three, move);
        if (!edits_first && move.how == LINK) /* A put would replace the link with a new file. */
            assert_int_equal(
                world_edit(three.world, CACHE, &three.views[CACHE], write_in_place, WORLD_SECRET), 0);
        else if (!edits_first)
            put(&three, CACHE, move.moved, SIZES[2]);
        test_put_text(three.world, CACHE, &three.views[CACHE], "unrelated", "kept");
        purge_original_during_a_crash(&three);
        assert_true(gossip_purge_take_discarded(world_peer(three.world, CACHE)));
        assert_int_equal(read_file(&three, CACHE, move.moved), REPLICA_E_NOTFOUND);
        commit(&three, CACHE);
        test_see(&three, 1, "unrelated", "kept");
        end(&three);
    }
}

static void a_rotated_file_is_discarded_and_other_moved_files_stay(void **state)
{
    struct test_three three;
    (void)state;
    share_original(&three);
    move_on_cache(&three, (struct move){RENAME, ORIGINAL, .to = "first"});
    move_on_cache(&three, (struct move){RENAME, "first", .to = WORLD_SECRET});
    put(&three, CACHE, WORLD_SECRET, SIZES[2]);
    put(&three, CACHE, ORIGINAL, SIZES[0]);
    move_on_cache(&three, (struct move){RENAME, "other/" WORLD_SECRET, .to = "moved"});
    test_put_text(three.world, CACHE, &three.views[CACHE], "moved", "edited");
    purge_original_during_a_crash(&three);
    commit(&three, CACHE);
    test_see(&three, 1, "moved", "edited");
    end(&three);
}

static void a_new_file_that_passed_through_the_purged_path_stays(void **state)
{
    (void)state;
    for (int is_renamed = 0; is_renamed < 2; is_renamed++) {
        struct test_three three;
        share_original(&three);
        if (!is_renamed)
            assert_int_equal(world_edit_remove(three.world, CACHE, &three.views[CACHE], ORIGINAL), 0);
        test_put_text(three.world, CACHE, &three.views[CACHE], is_renamed ? WORLD_SECRET : ORIGINAL, "new");
        if (is_renamed)
            move_on_cache(&three, (struct move){RENAME, WORLD_SECRET, .to = ORIGINAL});
        test_put_text(three.world, CACHE, &three.views[CACHE], ORIGINAL, "edited");
        move_on_cache(&three, (struct move){RENAME, ORIGINAL, .to = "work"});
        purge_original_during_a_crash(&three);
        commit(&three, CACHE);
        test_see(&three, 1, "work", "edited");
        end(&three);
    }
}

static int find_alias(void *context, struct replica_path name, const struct replica_version *version)
{
    if (version->entry.kind == REPLICA_KIND_FILE)
        snprintf(context, REPLICA_NAME_MAX + 1, "%.*s", (int)name.size, name.text);
    return 0;
}

static int list_root(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_path root = {"", 0};
    size_t reads = 0;
    bool has_more;
    (void)log;
    return replica_view_list(view, root, root, 10, &reads, &has_more, find_alias, context);
}

static void an_edited_file_that_was_moved_from_its_alias_is_discarded(void **state)
{
    char alias[REPLICA_NAME_MAX + 1] = "";
    struct test_three three;
    (void)state;
    test_three_default(&three, 17, NODES);
    test_publish(&three, 1, WORLD_SECRET "/" WORLD_SECRET, "in a directory");
    put(&three, OTHER_CACHE, WORLD_SECRET, SIZES[1]);
    commit(&three, OTHER_CACHE);
    reload(&three, CACHE);
    assert_int_equal(world_edit(three.world, CACHE, &three.views[CACHE], list_root, alias), 0);
    assert_non_null(strstr(alias, ".remora-"));
    move_on_cache(&three, (struct move){RENAME, alias, .to = "other"});
    assert_int_equal(world_edit(three.world, CACHE, &three.views[CACHE], write_in_place, "other"), 0);
    purge(&three);
    assert_int_equal(read_file(&three, CACHE, "other"), REPLICA_E_NOTFOUND);
    commit(&three, CACHE);
    end(&three);
}

static void a_moved_file_that_was_written_after_the_purge_stays(void **state)
{
    struct test_three three;
    (void)state;
    share_original(&three);
    assert_int_equal(purge_on(&three, 0, ORIGINAL), 0);
    test_publish(&three, 1, ORIGINAL, "later");
    reload(&three, CACHE);
    move_on_cache(&three, (struct move){RENAME, ORIGINAL, .to = "moved"});
    test_put_text(three.world, CACHE, &three.views[CACHE], "moved", "edited");
    assert_int_equal(purge_on(&three, 0, "other"), 0);
    world_run_for(three.world, 15000);
    commit(&three, CACHE);
    test_see(&three, 1, "moved", "edited");
    end(&three);
}

static void an_uncommitted_edit_is_discarded(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 11, NODES);
    spread(&three, SIZES[0]);
    put(&three, CACHE, WORLD_SECRET, SIZES[1]);
    put(&three, OTHER_CACHE, WORLD_SECRET, SIZES[2]);
    purge(&three);
    for (size_t node = CACHE; node <= OTHER_CACHE; node++) {
        assert_true(gossip_purge_take_discarded(world_peer(three.world, node)));
        commit(&three, node);
    }
    assert_false(gossip_purge_take_discarded(world_peer(three.world, 0)));
    end(&three);
}

/* The reload is the node's first contact with the voters after the purge. */
static void a_reload_does_not_save_an_uncommitted_edit(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 14, NODES);
    spread(&three, SIZES[0]);
    put(&three, CACHE, WORLD_SECRET, SIZES[1]);
    world_link_isolate(three.world, CACHE);
    purge(&three);
    world_link_rejoin(three.world, CACHE);
    reload(&three, CACHE);
    assert_int_equal(read_file(&three, CACHE, WORLD_SECRET), REPLICA_E_NOTFOUND);
    commit(&three, CACHE);
    end(&three);
}

static void a_refresh_does_not_save_an_uncommitted_edit(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 15, NODES);
    spread(&three, SIZES[0]);
    struct world_call *opening = world_shared_open_start(three.world, CACHE, &three.volume);
    assert_int_equal(world_call_wait(three.world, opening), 0);
    const struct replica_id *view = &three.views[CACHE];
    three.views[CACHE] = world_view_opened(opening);
    assert_int_equal(
        world_call_wait(three.world, world_shared_write_start(three.world, CACHE, view, WORLD_SECRET,
                                                              data_of(SIZES[1]), SIZES[1], NULL)),
        0);
    world_link_isolate(three.world, CACHE);
    purge(&three);
    world_link_rejoin(three.world, CACHE);
    assert_int_equal(world_call_wait(three.world, world_shared_refresh_start(three.world, CACHE, view)), 0);
    world_run_for(three.world, 15000);
    assert_true(gossip_purge_take_discarded(world_peer(three.world, CACHE)));
    assert_int_equal(read_file(&three, CACHE, WORLD_SECRET), REPLICA_E_NOTFOUND);
    end(&three);
}

static int drop_mints(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)to;
    return from == CACHE && module == GOSSIP_MODULE_QUORUM && type == QUORUM_MINT;
}

/* CACHE does not hear of the purge, which would overtake its commit. */
static int drop_news(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    (void)type;
    return to == CACHE && module == GOSSIP_MODULE_REPLICATION;
}

static int drop_mints_and_news(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    return drop_mints(context, from, to, module, type) || drop_news(context, from, to, module, type);
}

static void purge_beside_a_stamped_commit(struct test_three *three, size_t size)
{
    test_three_default(three, 5, NODES);
    put(three, CACHE, WORLD_SECRET, size);
    world_network_set_filter(three->world, drop_mints_and_news, NULL);
    assert_int_equal(world_view_commit(three->world, CACHE, &three->views[CACHE]), REPLICA_E_INDETERMINATE);

    purge(three);
    assert_int_equal(gossip_purge_progress(world_peer(three->world, 1), &three->volume),
                     GOSSIP_PURGE_AWAITING_COMMIT);
}

static bool has_late_commit(void *context)
{
    const struct test_three *three = context;
    return gossip_purge_progress(world_peer(three->world, 1), &three->volume) != GOSSIP_PURGE_AWAITING_COMMIT;
}

/* The voters wait for the stamped proposal. OTHER_CACHE has finished its pass when it gets that commit, and needs another. */
static void a_commit_with_an_earlier_stamp_arrives_late(void **state)
{
    (void)state;
    for (size_t i = 0; i < SIZES_N; i++) {
        struct test_three three;
        purge_beside_a_stamped_commit(&three, SIZES[i]);
        reload(&three, OTHER_CACHE);
        world_run_for(three.world, 15000);
        expect_gone(&three, OTHER_CACHE);

        world_network_set_filter(three.world, drop_news, NULL);
        assert_true(world_run_until(three.world, has_late_commit, &three, ROOMY));
        reload(&three, OTHER_CACHE);
        world_network_set_filter(three.world, NULL, NULL);
        world_run_for(three.world, 15000);
        end(&three);
    }
}

/* The voters drop the proposal once its writer is dead, and do not take it again when the writer returns. */
static void the_writer_of_an_earlier_stamp_dies(void **state)
{
    (void)state;
    for (size_t i = 0; i < SIZES_N; i++) {
        struct test_three three;
        purge_beside_a_stamped_commit(&three, SIZES[i]);
        world_node_crash(three.world, CACHE, true);
        world_run_for(three.world, 60000);
        expect_gone(&three, 1);
        world_network_set_filter(three.world, NULL, NULL);
        world_node_boot(three.world, CACHE);
        end(&three);
    }
}

static bool has_awaited_fetches(void *context)
{
    const struct gossip_peer *peer = context;
    REPLICA_LIST_EACH (const struct purge_job, job, &peer->retention.purges.jobs, link)
        if (job->stage == PURGE_SYNC_CONTENTS)
            return true;
    return false;
}

/* A fetch ends just before the scan of the contents, which lists only the synced ones. */
static void data_that_is_not_synced_yet_goes_too(void **state)
{
    struct replica_content_id content;
    struct test_three three;
    (void)state;
    test_three_default(&three, 18, NODES);
    put(&three, 1, WORLD_SECRET, SIZES[2]);
    commit(&three, 1);
    struct gossip_peer *peer = world_peer(three.world, CACHE);
    reload(&three, 0);
    assert_non_null(world_purge_start(three.world, 0, &three.views[0], WORLD_SECRET));
    assert_true(world_run_until(three.world, has_awaited_fetches, peer, 15000));
    assert_int_equal(replica_contents_ingest(peer->table.contents, data_of(SIZES[2]), SIZES[2], &content), 0);
    end(&three);
}

static void power_is_lost_at_any_write(void **state)
{
    (void)state;
    for (uint64_t write = 1; write <= 24; write++) {
        struct test_three three;
        test_three_default(&three, write, NODES);
        for (size_t i = 0; i < SIZES_N; i++)
            spread(&three, SIZES[i]);
        world_node_crash_at_write(three.world, 1, write);
        world_node_crash_at_write(three.world, OTHER_CACHE, write);
        purge(&three);
        end(&three);
    }
}

static void the_same_data_can_be_written_again(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 6, NODES);
    spread(&three, SIZES[2]);
    purge(&three);
    spread(&three, SIZES[2]);
    test_publish(&three, 1, WORLD_SECRET, "newer");
    assert_int_equal(purge_on(&three, 0, "unrelated"), 0);
    world_run_for(three.world, 15000);
    assert_int_equal(read_file(&three, CACHE, WORLD_SECRET), 0);
    purge(&three);
    end(&three);
}

static void data_that_another_volume_has_is_reported_until_it_goes(void **state)
{
    struct replica_id volume, view;
    struct test_three three;
    (void)state;
    test_three_default(&three, 7, NODES);
    spread(&three, SIZES[2]);
    assert_int_equal(world_cluster_create(three.world, 0, "clone", &volume), 0);
    assert_int_equal(world_view_open(three.world, 0, &volume, &view), 0);
    assert_int_equal(world_edit_put(three.world, 0, &view, WORLD_SECRET, data_of(SIZES[2]), SIZES[2]), 0);
    assert_int_equal(world_view_commit(three.world, 0, &view), 0);
    purge(&three);
    assert_int_equal(replica_purge_state(world_volume(three.world, 1, &three.volume))->copies_n, 1);
    assert_int_equal(purge_on(&three, 0, "unrelated"), 0);
    world_run_for(three.world, 15000);
    assert_int_equal(replica_purge_state(world_volume(three.world, 1, &three.volume))->copies_n, 1);
    assert_int_equal(world_call_wait(three.world, world_purge_start(three.world, 0, &view, WORLD_SECRET)), 0);
    world_run_for(three.world, 15000);
    end(&three);
}

static void a_file_that_the_plan_has_missed_is_reported(void **state)
{
    struct test_three three;
    struct world_call *call;
    (void)state;
    test_three_default(&three, 10, NODES);
    test_publish(&three, 0, "d/" WORLD_SECRET, "known");
    world_link_isolate(three.world, 0);
    put(&three, 1, "d/new/" WORLD_SECRET, SIZES[0]);
    commit(&three, 1);
    call = world_purge_start(three.world, 0, &three.views[0], "d");
    world_link_rejoin(three.world, 0);
    assert_int_equal(world_call_wait(three.world, call), 0);
    world_run_for(three.world, 15000);
    assert_int_equal(replica_purge_state(world_volume(three.world, 2, &three.volume))->copies_n, 1);
    assert_int_equal(purge_on(&three, 0, "d"), 0);
    end(&three);
}

/* The purge's tombstone wins like any later write, but the version that it replaces is not erased. */
static void a_copy_that_is_overwritten_after_the_plan_keeps_its_new_version(void **state)
{
    struct test_three three;
    struct world_call *call;
    (void)state;
    test_three_default(&three, 13, NODES);
    put(&three, 0, WORLD_SECRET, SIZES[1]);
    put(&three, 0, "copy/" WORLD_SECRET, SIZES[1]);
    commit(&three, 0);
    reload(&three, 0);
    world_link_isolate(three.world, 0);
    test_publish(&three, 1, "copy/" WORLD_SECRET, "unrelated");
    reload(&three, 2);
    call = world_purge_start(three.world, 0, &three.views[0], WORLD_SECRET);
    world_link_rejoin(three.world, 0);
    assert_int_equal(world_call_wait(three.world, call), 0);
    world_run_for(three.world, 15000);
    test_expect_text(three.world, 2, &three.views[2], "copy/" WORLD_SECRET, "unrelated");
    reload(&three, 2);
    assert_int_equal(read_file(&three, 2, "copy/" WORLD_SECRET), REPLICA_E_NOTFOUND);
    end(&three);
}

static void the_credential_of_a_cache_cannot_purge(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 8, NODES);
    test_publish(&three, 1, WORLD_SECRET, "stays");
    assert_int_equal(purge_on(&three, CACHE, WORLD_SECRET), REPLICA_E_READONLY);
    test_see(&three, 2, WORLD_SECRET, "stays");
    end(&three);
}

/* A map without the record of its position counts as lost. */
static void lose_map(struct test_three *three, size_t node)
{
    uint8_t key[1 + REPLICA_ID_SIZE] = {'m'};
    struct replica_kv_batch batch;
    memcpy(key + 1, three->volume.bytes, REPLICA_ID_SIZE);
    replica_kv_batch_init(&batch);
    replica_kv_batch_delete(&batch, key, sizeof key);
    assert_int_equal(replica_kv_write(world_peer(three->world, node)->map, &batch), 0);
    replica_kv_batch_close(&batch);
    world_node_crash(three->world, node, true);
    world_node_boot(three->world, node);
}

/* The first purge truncates the cache's log, so only an image can replace its map. */
static void a_lost_map_does_not_save_an_uncommitted_rename(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 16, NODES);
    spread(&three, SIZES[1]);
    purge(&three);
    spread(&three, SIZES[0]);
    assert_int_equal(
        world_call_wait(three.world, world_edit_rename_start(three.world, CACHE, &three.views[CACHE],
                                                             WORLD_SECRET, "moved")),
        0);
    world_link_isolate(three.world, CACHE);
    purge(&three);
    lose_map(&three, CACHE);
    world_link_rejoin(three.world, CACHE);
    world_run_for(three.world, 30000);
    commit(&three, CACHE);
    end(&three);
}

static void a_single_voter_rebuilds_its_map_after_purges(void **state)
{
    (void)state;
    for (uint64_t write = 0; write <= 8; write++) {
        struct test_many many = {.n = 500};
        struct world_options options;
        struct test_three three;
        world_options_default(&options);
        options.nodes = NODES;
        options.founders = 1;
        test_three_begin(&three, &options);
        assert_int_equal(world_edit(three.world, 1, &three.views[1], test_put_many, &many), 0);
        put(&three, 1, "later/" WORLD_SECRET, SIZES[0]);
        test_publish(&three, 1, "before", "1");
        spread(&three, SIZES[2]);
        purge(&three);
        assert_int_equal(purge_on(&three, 0, "later"), 0);
        world_run_for(three.world, 15000);
        test_publish(&three, 1, "after", "2");
        lose_map(&three, 0);
        assert_true(replica_volume_state(world_volume(three.world, 0, &three.volume))->map_lost);
        world_node_crash_at_write(three.world, 0, write);
        world_run_for(three.world, 5000);
        test_converge(three.world, ROOMY);
        test_see(&three, 0, "before", "1");
        test_see(&three, 0, "after", "2");
        end(&three);
    }
}

static void snapshot_voters(struct test_three *three)
{
    world_run_for(three->world, 5000);
    for (size_t node = 0; node < VOTERS; node++)
        world_disk_keep(three->world, node);
}

static void restore_voters(struct test_three *three)
{
    world_expect_lost_history(three->world);
    for (size_t node = 0; node < VOTERS; node++) {
        world_node_crash(three->world, node, false);
        world_disk_roll_back(three->world, node);
        world_node_boot(three->world, node);
    }
    world_run_for(three->world, 60000);
    assert_true(replica_volume_state(world_volume(three->world, CACHE, &three->volume))->rewound);
}

/* All voters go back to a snapshot without the file, so only the caches' rescues have it. */
static void a_rescue_loses_the_file(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 9, NODES);
    test_publish(&three, 1, "other", "1");
    snapshot_voters(&three);
    for (size_t i = 0; i < SIZES_N; i++)
        spread(&three, SIZES[i]);
    restore_voters(&three);
    assert_true(world_purge_finds(three.world, CACHE, data_of(SIZES[2]), SIZES[2]));
    purge(&three);
    for (size_t node = 0; node < NODES; node++)
        expect_gone(&three, node);
    test_sound(three.world);
    test_three_end(&three);
}

static void restored_voters_bring_the_file_back_until_it_is_purged_again(void **state)
{
    (void)state;
    for (size_t i = 0; i < SIZES_N; i++) {
        struct test_three three;
        test_three_default(&three, 12, NODES);
        spread(&three, SIZES[i]);
        snapshot_voters(&three);
        purge(&three);
        expect_gone(&three, CACHE);
        restore_voters(&three);
        for (size_t node = 0; node < NODES; node++) {
            reload(&three, node);
            assert_int_equal(read_file(&three, node, WORLD_SECRET), 0);
        }
        purge(&three);
        for (size_t node = 0; node < NODES; node++)
            expect_gone(&three, node);
        test_sound(three.world);
        test_three_end(&three);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_versions_go_and_other_history_stays),
        cmocka_unit_test(copies_and_hard_links_go_too),
        cmocka_unit_test(nodes_that_were_away_purge_when_they_return),
        cmocka_unit_test(a_purged_version_is_not_fetched_again),
        cmocka_unit_test(an_offer_that_has_missed_the_purge_is_ignored),
        cmocka_unit_test(an_uncommitted_rename_does_not_bring_the_data_back),
        cmocka_unit_test(an_edited_and_moved_file_is_discarded),
        cmocka_unit_test(a_rotated_file_is_discarded_and_other_moved_files_stay),
        cmocka_unit_test(a_new_file_that_passed_through_the_purged_path_stays),
        cmocka_unit_test(an_edited_file_that_was_moved_from_its_alias_is_discarded),
        cmocka_unit_test(a_moved_file_that_was_written_after_the_purge_stays),
        cmocka_unit_test(an_uncommitted_edit_is_discarded),
        cmocka_unit_test(a_reload_does_not_save_an_uncommitted_edit),
        cmocka_unit_test(a_refresh_does_not_save_an_uncommitted_edit),
        cmocka_unit_test(a_commit_with_an_earlier_stamp_arrives_late),
        cmocka_unit_test(the_writer_of_an_earlier_stamp_dies),
        cmocka_unit_test(data_that_is_not_synced_yet_goes_too),
        cmocka_unit_test(power_is_lost_at_any_write),
        cmocka_unit_test(the_same_data_can_be_written_again),
        cmocka_unit_test(data_that_another_volume_has_is_reported_until_it_goes),
        cmocka_unit_test(a_file_that_the_plan_has_missed_is_reported),
        cmocka_unit_test(a_copy_that_is_overwritten_after_the_plan_keeps_its_new_version),
        cmocka_unit_test(the_credential_of_a_cache_cannot_purge),
        cmocka_unit_test(a_lost_map_does_not_save_an_uncommitted_rename),
        cmocka_unit_test(a_single_voter_rebuilds_its_map_after_purges),
        cmocka_unit_test(a_rescue_loses_the_file),
        cmocka_unit_test(restored_voters_bring_the_file_back_until_it_is_purged_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
