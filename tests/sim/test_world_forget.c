/* What was deleted for good leaves nothing behind: neither records nor bytes, on no node, however often nodes end
 * meanwhile. Nor does it take the place of others. */
/* Labels: slow */
#include "world_support.h"

#include "peer/peer.h"
#include "replica/contents.h"
#include "replica/error.h"
#include "volume/quorum/writer/quorum_writer.h"

#define SIZE    100000        /* lies in a content of its own */
#define HOUR_MS (3600 * 1000) /* until they go */

/* Deleted, and a day later gone from the registry, as this node sees it. */
static void delete_for_good(struct test_three *three, size_t node)
{
    const struct gossip_control *control = world_peer(three->world, node)->control;
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_DELETE, .name = gossip_control_volume(control, &three->volume)->name};
    assert_int_equal(world_call_wait(three->world, world_cluster_control(three->world, node, &request)), 0);
    for (size_t i = 0; i <= node; i++)
        world_clock_set(three->world, i, (int64_t)GOSSIP_DELETED_KEPT_MS + 1000);
    while (gossip_control_volume(control, &three->volume) != NULL)
        world_run_for(three->world, 1000);
}

static void close_view(struct test_three *three, size_t node)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_CLOSE, .view = three->views[node]};
    assert_int_equal(world_call_wait(three->world, world_call_request(three->world, node, &request)), 0);
    assert_int_equal(replica_view_table_count(gossip_peer_views(world_peer(three->world, node))), 0);
}

/* Records of a kv whose key names the volume anywhere. */
static size_t records_of(struct replica_kv *kv, const struct replica_id *volume)
{
    struct replica_kv_cursor *cursor;
    size_t found = 0;
    assert_int_equal(replica_kv_cursor_open(kv, &cursor), 0);
    for (replica_kv_cursor_seek(cursor, "", 0); replica_kv_cursor_valid(cursor);
         replica_kv_cursor_next(cursor)) {
        const uint8_t *key;
        size_t n;
        replica_kv_cursor_key(cursor, &key, &n);
        found += memmem(key, n, volume->bytes, sizeof volume->bytes) != NULL;
    }
    assert_int_equal(replica_kv_cursor_close(&cursor), 0);
    return found;
}

static size_t left_of(const struct world *world, size_t node, const struct replica_id *volume)
{
    const struct gossip_peer *peer = world_peer(world, node);
    return records_of(peer->log, volume) + records_of(peer->map, volume);
}

static size_t contents_of(const struct world *world, size_t node)
{
    struct replica_contents_totals totals;
    replica_contents_totals(world_peer(world, node)->contents, &totals);
    return totals.count;
}

/* Three founders and a cache, which has read; overwritten, lost and removed versions, and many files. */
static void begin(struct test_three *three, uint64_t seed)
{
    struct test_many many = {.n = 1000};
    uint8_t bytes[SIZE];
    test_three_default(three, seed, 4);
    test_fill(bytes, sizeof bytes, seed);
    assert_int_equal(world_edit_put(three->world, 0, &three->views[0], "model", bytes, sizeof bytes), 0);
    assert_int_equal(world_edit(three->world, 0, &three->views[0], test_put_many, &many), 0);
    assert_int_equal(world_view_commit(three->world, 0, &three->views[0]), 0);
    test_publish(three, 1, "model", "shorter");
    test_publish(three, 2, "model", "lost, perhaps");
    test_see(three, 3, "model", "lost, perhaps");
}

static void end_amid_it(struct world *world, size_t node, struct gossip_random *random)
{
    const struct attached_volume_table *table = &world_peer(world, node)->table;
    while (table->n > 0)
        world_run_for(world, 10);
    world_run_for(world, gossip_random_below(random, 400));
    world_node_crash(world, node, gossip_random_below(random, 2) == 0);
    world_node_boot(world, node);
}

static void what_was_deleted_leaves_nothing(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct test_three three;
        struct gossip_random random;
        begin(&three, seed);
        gossip_random_init(&random, seed, 1);
        for (size_t node = 0; node < 4; node++)
            close_view(&three, node);
        delete_for_good(&three, 3);
        world_run_for(three.world, HOUR_MS - 60000);
        for (size_t node = 0; node < 4; node++)
            assert_true(left_of(three.world, node, &three.volume) > 1000); /* not at once */
        world_run_for(three.world, 60000);
        for (size_t node = 0; node < 4 && seed > 1; node++)
            end_amid_it(three.world, node, &random);
        world_run_for(three.world, 5 * 60000);
        for (size_t node = 0; node < 4; node++) {
            assert_int_equal(world_peer(three.world, node)->table.n, 0);
            assert_int_equal(left_of(three.world, node, &three.volume), 0);
            assert_int_equal(contents_of(three.world, node), 0);
        }
        test_sound(three.world);
        world_destroy(&three.world);
    }
}

/* … but what a view shows stays for as long as it is open. */
static void what_a_view_shows_stays(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 5);
    close_view(&three, 0);
    close_view(&three, 2);
    close_view(&three, 3);
    delete_for_good(&three, 3);
    world_run_for(three.world, HOUR_MS + 5 * 60000);
    assert_int_equal(left_of(three.world, 0, &three.volume), 0);
    test_expect_text(three.world, 1, &three.views[1], "model", "shorter");
    close_view(&three, 1);
    world_run_for(three.world, HOUR_MS + 5 * 60000);
    assert_int_equal(left_of(three.world, 1, &three.volume), 0);
    test_sound(three.world);
    world_destroy(&three.world);
}

/* The majority of a volume's voters is cut off right when one of them is asked to mint: that commit's outcome is
 * not known, and never will be. It ends with the volume. */
static void an_open_commit_ends_with_its_volume(void **state)
{
    struct world_options options;
    struct test_three three;
    struct gossip_quorum *quorum;
    struct world_call *commit;
    const size_t writer = 5;
    (void)state;
    world_options_default(&options);
    options.seed = 6;
    options.nodes = 6;
    options.founders = 5; /* the log goes on without two */
    options.commit_timeout_ms = 5000;
    test_three_begin(&three, &options);
    quorum = &world_peer(three.world, writer)->quorum;
    test_put_text(three.world, writer, &three.views[writer], "file", "text");
    commit = world_view_commit_start(three.world, writer, &three.views[writer]);
    while (quorum->commits_n == 0 || quorum->commits[0]->phase != COMMIT_MINTING)
        world_run_for(three.world, 1);
    for (size_t node = 0, cut = 0; node < 5 && cut < 2; node++) {
        struct replica_id store = world_store(three.world, node);
        if (gossip_control_has_seat(world_peer(three.world, writer)->control, &three.volume, &store)) {
            world_link_isolate(three.world, node);
            cut++;
        }
    }
    assert_int_equal(world_call_wait(three.world, commit), REPLICA_E_INDETERMINATE);
    delete_for_good(&three, writer);
    world_run_for(three.world, 60000);
    assert_int_equal(quorum->commits_n, 0);
    close_view(&three, writer);
    world_run_for(three.world, HOUR_MS + 5 * 60000);
    assert_int_equal(left_of(three.world, writer, &three.volume), 0);
    test_sound(three.world);
    world_destroy(&three.world);
}

/* Freeing a deleted volume */

static int ask(struct test_three *three, enum gossip_control_request_kind kind, const char *name)
{
    const struct gossip_control_request request = {.kind = kind, .name = name, .erased = three->volume};
    return world_call_wait(three->world, world_cluster_control(three->world, 0, &request));
}

static void copy_name(const struct test_three *three, char ret_name[GOSSIP_VOLUME_NAME_MAX + 1])
{
    strcpy(ret_name, gossip_control_volume(world_peer(three->world, 0)->control, &three->volume)->name);
}

/* Only a deleted volume can be freed, only under its own name, and only once. Its name is then available. */
static void only_a_deleted_volume_is_freed(void **state)
{
    struct test_three three;
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    (void)state;
    test_three_default(&three, 7, 3 /* nodes */);
    copy_name(&three, name);

    assert_int_equal(ask(&three, GOSSIP_CONTROL_FREE, name), REPLICA_E_NOTFOUND);
    assert_int_equal(ask(&three, GOSSIP_CONTROL_DELETE, name), 0);
    assert_int_equal(ask(&three, GOSSIP_CONTROL_FREE, "other"), REPLICA_E_NOTFOUND);
    assert_int_equal(ask(&three, GOSSIP_CONTROL_FREE, name), 0);
    assert_int_equal(ask(&three, GOSSIP_CONTROL_FREE, name), REPLICA_E_NOTFOUND);
    assert_int_equal(ask(&three, GOSSIP_CONTROL_UNDELETE, name), REPLICA_E_NOTFOUND);

    assert_int_equal(ask(&three, GOSSIP_CONTROL_CREATE, name), 0);
    assert_int_equal(gossip_control_volumes(world_peer(three.world, 0)->control), 1);
    test_sound(three.world);
    world_destroy(&three.world);
}

/* A voter and the cache are down during the deletion and the freeing. The oracle fails if they take the volume for lost. Another
 * voter crashes amid its work. */
static void a_freed_volume_leaves_nothing_within_a_minute(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct test_three three;
        struct gossip_random random;
        char name[GOSSIP_VOLUME_NAME_MAX + 1];
        begin(&three, seed);
        copy_name(&three, name);
        gossip_random_init(&random, seed, 1);
        for (size_t node = 0; node < 4; node++)
            close_view(&three, node);
        world_run_for(three.world, 5000);

        world_node_crash(three.world, 2, true);
        world_node_crash(three.world, 3, true);
        assert_int_equal(ask(&three, GOSSIP_CONTROL_DELETE, name), 0);
        assert_int_equal(ask(&three, GOSSIP_CONTROL_FREE, name), 0);
        end_amid_it(three.world, 1, &random);
        world_node_boot(three.world, 2);
        world_node_boot(three.world, 3);

        world_run_for(three.world, 60000);
        for (size_t node = 0; node < 4; node++) {
            assert_int_equal(world_peer(three.world, node)->table.n, 0);
            assert_int_equal(contents_of(three.world, node), 0);
        }

        /* The record of the volume goes with its day. */
        for (size_t node = 0; node < 4; node++)
            world_clock_set(three.world, node, (int64_t)GOSSIP_DELETED_KEPT_MS + 1000);
        world_run_for(three.world, 2 * 60000);
        for (size_t node = 0; node < 4; node++)
            assert_int_equal(left_of(three.world, node, &three.volume), 0);
        test_sound(three.world);
        world_destroy(&three.world);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_was_deleted_leaves_nothing),
        cmocka_unit_test(what_a_view_shows_stays),
        cmocka_unit_test(an_open_commit_ends_with_its_volume),
        cmocka_unit_test(only_a_deleted_volume_is_freed),
        cmocka_unit_test(a_freed_volume_leaves_nothing_within_a_minute),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
