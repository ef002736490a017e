/* Small calls on a shared view do not wait for the data of large files. The tests hold that data back, and check the order. */
#include "bucket_support.h"

#include "gossip/answer.h"
#include "peer/peer.h"
#include "replica/view_writes.h"
#include "sim/purge.h"
#include "sim/shared.h"
#include "volume/quorum/writer/quorum_writer.h"

#include <stdio.h>

enum { A = 3, B = 4, NODES = 5 }; /* two caches beside three voters */
enum { SMALL = 1000, LARGE = 300000, FILES = 8 };

static struct test_bucket test;
static struct world *world;
static struct replica_id views[NODES];
static bool has_bucket;
static uint8_t data[3 * LARGE]; /* Each file is a prefix of this. */

static int drop_transfers(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)from, (void)type;
    return to == A && module == GOSSIP_MODULE_SWARM;
}

static int hold_requests(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context, (void)order;
    return node == A ? WORLD_BUCKET_HOLD : WORLD_BUCKET_PASS;
}

static void hold_data(bool holds)
{
    world_network_set_filter(world, holds ? drop_transfers : NULL, NULL);
    world_bucket_set_filter(world, holds ? hold_requests : NULL, NULL);
    if (!holds)
        world_bucket_release(world);
}

static int await(struct world_call *call)
{
    const int code = world_call_wait(world, call);
    test_sound(world);
    return code;
}

static void begin(void **state)
{
    struct world_options options;
    (void)state;
    world_options_default(&options);
    options.nodes = NODES;
    options.commit_timeout_ms = 30000;
    (has_bucket ? test_bucket_begin : test_bucket_begin_without)(&test, &options);
    world = test.three.world;
    for (size_t node = A; node < NODES; node++) {
        struct world_call *call = world_shared_open_start(world, node, &test.three.volume);
        assert_int_equal(await(call), 0);
        views[node] = world_view_opened(call);
    }
    hold_data(true);
}

static void end(void)
{
    hold_data(false);
    test_converge(world, 120000);
    assert_int_equal(world_peer(world, A)->quorum.commits_n, 0);
    test_bucket_end(&test);
}

static void write_file(size_t node, const char *path, size_t size)
{
    assert_int_equal(await(world_shared_write_start(world, node, &views[node], path, data, size, NULL)), 0);
}

static struct world_call *publish(size_t node, const char *path)
{
    return world_shared_publish_start(world, node, &views[node], path, false);
}

static struct world_call *change(size_t node, enum world_change kind, const char *path, const char *to)
{
    return world_shared_change_start(world, node, &views[node], kind, path, to);
}

/* size 0: there is no such file. */
static void see(size_t node, const char *path, size_t size)
{
    struct replica_buffer bytes = {0};
    assert_int_equal(await(world_shared_refresh_start(world, node, &views[node])), 0);
    assert_int_equal(world_view_read(world, node, &views[node], path, &bytes),
                     size > 0 ? 0 : REPLICA_E_NOTFOUND);
    assert_int_equal(bytes.size, size);
    assert_true(size == 0 || memcmp(bytes.data, data, size) == 0);
    replica_buffer_close(&bytes);
}

/* A close, a change and a refresh all end before that call. */
static struct world_call *overtake(struct world_call *slow)
{
    static size_t size = SMALL;
    world_run_for(world, 500);
    write_file(A, "log", ++size);
    assert_int_equal(await(publish(A, "log")), 0);
    assert_int_equal(await(change(A, WORLD_CHMOD, "log", NULL)), 0);
    see(A, "log", size);
    assert_int_equal(world_call_code(slow), WORLD_PENDING);
    return slow;
}

static struct world_call *begin_upload(size_t size)
{
    write_file(A, "model", size);
    return overtake(publish(A, "model"));
}

static int finish(struct world_call *slow)
{
    hold_data(false);
    return await(slow);
}

static void small_calls_overtake_an_upload(void **state)
{
    begin(state);
    struct world_call *slow = begin_upload(LARGE);
    see(B, "model", 0);
    assert_int_equal(finish(slow), 0);
    see(B, "model", LARGE);
    assert_int_equal(world_bucket_traffic(world, A).sent_bytes / LARGE, has_bucket);
    end();
}

/* All closes arrive during the mkdir, so they form one batch. */
static void a_small_file_leaves_a_batch_of_medium_files(void **state)
{
    struct world_call *calls[FILES];
    char paths[FILES][16];
    begin(state);
    for (unsigned i = 0; i < FILES; i++) {
        snprintf(paths[i], sizeof paths[i], "%u", i);
        write_file(A, paths[i], i == 0 ? SMALL : LARGE / 3 + i);
    }
    (void)change(A, WORLD_MKDIR, "directory", NULL);
    for (size_t i = 0; i < FILES; i++)
        calls[i] = publish(A, paths[i]);
    assert_int_equal(await(calls[0]), 0);
    overtake(calls[1]);
    for (size_t i = 1; i < FILES; i++) {
        assert_int_equal(finish(calls[i]), 0);
        see(B, paths[i], LARGE / 3 + i);
    }
    end();
}

/* Another node's chmod makes the commit merge. Later versions must build on it without a conflict, also after a restart. */
static void a_growing_file_is_committed_as_it_was_uploaded(void **state)
{
    begin(state);
    write_file(A, "model", SMALL);
    assert_int_equal(await(publish(A, "model")), 0);
    for (size_t size = LARGE; size < sizeof data; size += LARGE) {
        hold_data(true);
        struct world_call *slow = begin_upload(size);
        write_file(A, "model", size + 1);
        assert_int_equal(await(change(B, WORLD_CHMOD, "model", NULL)), 0);
        overtake(slow);
        write_file(A, "model", size + LARGE);
        assert_int_equal(finish(slow), 0);
        assert_int_equal(world_shared_lost(slow), 0);
        see(B, "model", size);
    }
    world_run_for(world, 1000);
    world_node_crash(world, A, false);
    world_node_boot(world, A);
    assert_int_equal(await(world_shared_publish_start(world, A, &views[A], "model", true)), 0);
    see(B, "model", sizeof data);
    end();
}

struct record {
    struct replica_view_writes_hook hook;
    struct replica_writes writes;
};

static void take_writes(struct replica_view_writes_hook *hook, struct replica_view *view,
                        const struct replica_op *op, struct replica_buffer *out)
{
    if (op->entry.size >= LARGE)
        replica_view_writes_take(view, op, &((struct record *)hook)->writes, out);
}

/* A merge would lose the writes that wrongly count as committed. Each write has a draft of its own. */
static void writes_during_an_upload_stay_in_the_record(void **state)
{
    struct replica_write items[3];
    struct record record = {.hook.take = take_writes, .writes = {.items = items, .capacity = 3}};
    struct world_call *slow = NULL;
    begin(state);
    replica_view_writes_set_hook(gossip_peer_views(world_peer(world, A)), &record.hook);
    for (size_t size = LARGE; size < LARGE + 3; size++) {
        struct replica_version version = {0};
        write_file(A, "model", size);
        assert_int_equal(replica_view_lookup(world_view_find(world, A, &views[A]),
                                             (struct replica_path){"model", 5}, &version),
                         0);
        items[record.writes.n++] = (struct replica_write){
            .kind = REPLICA_WRITE_DATA, .end = size, .draft = version.entry.blob.draft};
        replica_version_close(&version);
        slow = overtake(slow != NULL ? slow : publish(A, "model"));
    }
    assert_int_equal(finish(slow), 0);
    assert_int_equal(record.writes.taken, 1);
    end();
}

static void a_later_call_publishes_the_later_writes(void **state)
{
    begin(state);
    struct world_call *first = begin_upload(LARGE);
    write_file(A, "model", 2 * LARGE);
    assert_int_equal(finish(overtake(publish(A, ""))), 0);
    see(B, "model", 2 * LARGE);
    assert_int_equal(await(first), 0);
    end();
}

static int hold_sequence(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)to;
    return from == A && module == GOSSIP_MODULE_QUORUM && type == QUORUM_SEQUENCE ? 2 : 0;
}

/* Both uploads end while a mkdir has the slot. */
static void uploads_share_no_commit(void **state)
{
    begin(state);
    struct world_call *first = begin_upload(LARGE);
    write_file(A, "other", LARGE + 1);
    struct world_call *second = overtake(publish(A, "other"));
    hold_data(false);
    world_network_set_filter(world, hold_sequence, NULL);
    (void)change(A, WORLD_MKDIR, "directory", NULL);
    world_run_for(world, 3500);
    world_network_set_filter(world, NULL, NULL);
    world_network_release(world);
    assert_int_equal(await(first), 0);
    assert_int_equal(await(second), 0);
    const struct replica_buffer *answer = world_call_answer(first);
    assert_int_equal(GOSSIP_ANSWER(struct gossip_committed, answer->data, answer->size).ops, 1);
    end();
}

/* The rename and the mkdir form one batch. */
static void small_calls_overtake_the_rename_of_an_open_file(void **state)
{
    begin(state);
    write_file(A, "temporary", LARGE);
    write_file(A, "small", SMALL);
    (void)publish(A, "small");
    struct world_call *slow = change(A, WORLD_RENAME, "temporary", "model");
    assert_int_equal(await(change(A, WORLD_MKDIR, "directory", NULL)), 0);
    assert_int_equal(finish(overtake(slow)), 0);
    see(B, "model", LARGE);
    see(B, "temporary", 0);
    end();
}

static void an_upload_publishes_nothing(void **state)
{
    begin(state);
    write_file(A, "temporary", LARGE);
    struct world_call *slow = overtake(change(A, WORLD_RENAME_NOREPLACE, "temporary", "model"));
    write_file(B, "model", SMALL);
    assert_int_equal(await(publish(B, "model")), 0);
    assert_int_equal(finish(slow), REPLICA_E_EXISTS);
    see(B, "model", SMALL);
    end();
}

static void a_removal_ends_the_upload(void **state)
{
    begin(state);
    struct world_call *slow = begin_upload(LARGE);
    assert_int_equal(await(change(A, WORLD_REMOVE, "model", NULL)), 0);
    world_run_for(world, 5000);
    assert_int_equal(world_call_code(slow), 0);
    see(B, "model", 0);
    end();
}

static void lost_locks_fail_a_waiting_rename(void **state)
{
    const struct replica_condition never = {
        .kind = REPLICA_CONDITION_VERSION, .name.path = {"session", 7}, .stamp.hlc = 1};
    begin(state);
    write_file(A, "temporary", LARGE);
    struct world_call *slow = overtake(change(A, WORLD_RENAME, "temporary", "model"));
    assert_int_equal(shared_set_fence(&world_peer(world, A)->shared, &views[A], &never), 0);
    see(A, "model", 0);
    assert_int_equal(shared_set_fence(&world_peer(world, A)->shared, &views[A], NULL), 0);
    assert_int_equal(finish(slow), REPLICA_E_EXPIRED);
    see(B, "model", 0);
    end();
}

/* The old proposal would pass the voters' fence with ops from before the purge. */
static void a_purge_restarts_the_upload(void **state)
{
    begin(state);
    test_publish(&test.three, 0, "secret", "a password");
    test_see(&test.three, 0, "secret", "a password");
    struct world_call *slow = begin_upload(LARGE);
    const struct gossip_quorum *quorum = &world_peer(world, A)->quorum;
    const struct replica_id before = quorum_writer_detach_find(quorum, &views[A])->id;
    assert_int_equal(await(world_purge_start(world, 0, &test.three.views[0], "secret")), 0);
    see(A, "secret", 0);
    overtake(slow);
    assert_null(quorum_writer_detach_find(quorum, &before));
    assert_int_equal(finish(slow), 0);
    see(B, "model", LARGE);
    end();
}

static void an_interrupted_upload_keeps_the_data(void **state)
{
    begin(state);
    const struct gossip_peer_request withdrawal = {.kind = GOSSIP_PEER_WITHDRAW, .view = views[A]};
    struct world_call *slow = begin_upload(LARGE);
    world_run_for(world, 100);
    assert_int_equal(await(world_call_request(world, A, &withdrawal)), 0);
    assert_int_equal(await(slow), REPLICA_E_REFUSED);
    slow = overtake(publish(A, "model"));
    world_link_isolate(world, A);
    assert_int_equal(finish(slow), REPLICA_E_UNAVAILABLE);
    world_link_rejoin(world, A);
    world_run_for(world, 10000);
    hold_data(true);
    begin_upload(2 * LARGE);
    world_node_crash(world, A, true);
    world_node_boot(world, A);
    see(B, "model", 0);
    assert_int_equal(finish(publish(A, "model")), 0);
    see(B, "model", 2 * LARGE);
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(small_calls_overtake_an_upload),
        cmocka_unit_test(a_small_file_leaves_a_batch_of_medium_files),
        cmocka_unit_test(a_growing_file_is_committed_as_it_was_uploaded),
        cmocka_unit_test(writes_during_an_upload_stay_in_the_record),
        cmocka_unit_test(a_later_call_publishes_the_later_writes),
        cmocka_unit_test(small_calls_overtake_the_rename_of_an_open_file),
        cmocka_unit_test(an_upload_publishes_nothing),
        cmocka_unit_test(uploads_share_no_commit),
        cmocka_unit_test(a_removal_ends_the_upload),
        cmocka_unit_test(lost_locks_fail_a_waiting_rename),
        cmocka_unit_test(a_purge_restarts_the_upload),
        cmocka_unit_test(an_interrupted_upload_keeps_the_data),
    };
    test_fill(data, sizeof data, 1);
    const int failed = cmocka_run_group_tests_name("to the voters", tests, NULL, NULL);
    has_bucket = true;
    return failed + cmocka_run_group_tests_name("to a bucket", tests, NULL, NULL);
}
