/* Eviction on a node of a simulated cluster, with the real store. tests/unit/gossip/retention/test_cache.c tests the policy itself. */
#include "world_support.h"

#include "gossip/cache.h"
#include "peer/peer.h"
#include "replica/contents_store.h"
#include "replica/error.h"
#include "replica/merkle.h"

#include <stdio.h>

#define SIZE      100000 /* a content of its own, which does not travel in the delta */
#define FILES_MAX 400
#define CACHE     1 /* the node beside the only voter */

struct fixture {
    struct test_three three;
    struct world *world;
    struct replica_content_id contents[FILES_MAX];
    unsigned files_n;
};

static struct gossip_peer *peer_of(const struct fixture *f)
{
    return world_peer(f->world, CACHE);
}

/* Commits so many files of that size to a directory, and returns the number of the first. */
static unsigned commit_files(struct fixture *f, const char *directory, unsigned n, size_t size)
{
    uint8_t *bytes = malloc(size);
    assert_non_null(bytes);
    for (unsigned i = 0; i < n; i++) {
        char path[32];
        snprintf(path, sizeof path, "%s/%u", directory, i);
        test_fill(bytes, size, 100 + f->files_n);
        assert_true(f->files_n < FILES_MAX);
        replica_merkle_content(bytes, size, &f->contents[f->files_n++]);
        assert_int_equal(world_edit_put(f->world, 0, &f->three.views[0], path, bytes, size), 0);
    }
    free(bytes);
    assert_int_equal(world_view_commit(f->world, 0, &f->three.views[0]), 0);
    assert_int_equal(world_view_reload(f->world, CACHE, &f->three.views[CACHE]), 0);
    return f->files_n - n;
}

static void begin_with(struct fixture *f, uint64_t cache_bytes, bool has_short_history)
{
    struct world_options options;
    world_options_default(&options);
    if (has_short_history)
        options.configure = test_forget_soon;
    options.nodes = 2;
    options.founders = 1;
    test_three_begin(&f->three, &options);
    f->world = f->three.world;
    f->files_n = 0;
    world_disk_set_cache_size(f->world, CACHE, cache_bytes);
    world_node_crash(f->world, CACHE, true);
    world_node_boot(f->world, CACHE);
    world_run_for(f->world, 3000);
}

static void begin(struct fixture *f, uint64_t cache_bytes)
{
    begin_with(f, cache_bytes, false);
}

static int ask(struct fixture *f, struct gossip_peer_request request)
{
    request.volume = f->three.volume;
    return world_call_wait(f->world, world_call_request(f->world, CACHE, &request));
}

static int fetch_file(struct fixture *f, unsigned file, bool is_warm, bool is_prefetch)
{
    const int rv = ask(f, (struct gossip_peer_request){.kind = GOSSIP_PEER_FETCH,
                                                       .content = f->contents[file],
                                                       .is_warm = is_warm,
                                                       .is_prefetch = is_prefetch});
    assert_int_equal(replica_contents_sync(peer_of(f)->contents), 0); /* Only then can the file be evicted. */
    return rv;
}

static void note_read(struct fixture *f, unsigned file, bool is_open)
{
    const struct gossip_cache_read read = {
        .content = f->contents[file], .n = f->contents[file].length, .is_open = is_open};
    gossip_cache_note_read(peer_of(f), &read, world_time(f->world, CACHE).now_ms);
}

static void read_files(struct fixture *f, unsigned first, unsigned n)
{
    for (unsigned file = first; file < first + n; file++) {
        assert_int_equal(fetch_file(f, file, false, false), 0);
        note_read(f, file, false);
    }
    cache_table_check_invariants(&peer_of(f)->retention.usage.cache.table);
}

static unsigned count_stored(const struct fixture *f, unsigned first, unsigned n)
{
    unsigned stored = 0;
    for (unsigned file = first; file < first + n; file++)
        stored += replica_contents_state(peer_of(f)->contents, &f->contents[file]) >= REPLICA_CONTENTS_FILLED;
    return stored;
}

/* Asks for one byte until the answer is certain. */
static int make_space(struct fixture *f)
{
    int rv = REPLICA_E_BUSY;
    for (int i = 0; i < 20 && rv == REPLICA_E_BUSY; i++)
        rv = ask(f, (struct gossip_peer_request){.kind = GOSSIP_PEER_MAKE_SPACE, .bytes = 1});
    return rv;
}

static void pin(struct fixture *f, enum gossip_peer_request_kind kind, const char *path)
{
    assert_int_equal(ask(f, (struct gossip_peer_request){.kind = kind, .path = {path, strlen(path)}}), 0);
}

/* Files that were read twice, opened again or warmed survive a scan, also after a crash. The others do not. */
static void reused_files_survive_scans_and_a_crash(void **state)
{
    struct fixture f;
    unsigned hot, scan;
    (void)state;
    begin(&f, 32 * SIZE);
    hot = commit_files(&f, "hot", 12, SIZE);
    scan = commit_files(&f, "scan", 128, SIZE);
    read_files(&f, hot, 11);
    read_files(&f, hot, 4);
    for (unsigned file = hot + 4; file < hot + 8; file++)
        note_read(&f, file, true);
    assert_int_equal(fetch_file(&f, hot + 11, true, false), 0);
    read_files(&f, scan, 64);
    assert_int_equal(count_stored(&f, hot, 8), 8);
    assert_int_equal(count_stored(&f, hot + 8, 3), 0);
    assert_int_equal(gossip_cache_status(peer_of(&f)).evicted_bytes,
                     (12 + 64 - count_stored(&f, 0, f.files_n)) * SIZE);
    world_run_for(f.world, 12000); /* until the filter is saved */
    world_node_crash(f.world, CACHE, false);
    world_node_boot(f.world, CACHE);
    world_run_for(f.world, 3000);
    read_files(&f, scan + 64, 64);
    assert_int_equal(count_stored(&f, hot, 12), 9);
    assert_int_equal(count_stored(&f, scan, 64), 0);
    test_three_end(&f.three);
}

/* More files are pinned than one batch examines, and they are older than the few that can be evicted. */
static void a_cache_is_full_only_when_everything_was_examined(void **state)
{
    struct fixture f;
    unsigned pinned, loose;
    (void)state;
    begin(&f, 123 * SIZE);
    pinned = commit_files(&f, "pinned", 120, SIZE);
    loose = commit_files(&f, "loose", 3, SIZE);
    pin(&f, GOSSIP_PEER_PIN, "pinned");
    read_files(&f, pinned, 123);
    while (count_stored(&f, loose, 3) > 0)
        assert_int_equal(make_space(&f), 0);
    assert_int_equal(make_space(&f), REPLICA_E_NOSPACE);
    assert_int_equal(count_stored(&f, pinned, 120), 120);
    pin(&f, GOSSIP_PEER_UNPIN, "pinned");
    assert_int_equal(make_space(&f), 0);
    test_three_end(&f.three);
}

/* A range that a reader holds is worth waiting for. The rest of its content is evicted meanwhile. */
static void a_held_range_is_busy(void **state)
{
    struct fixture f;
    struct replica_contents_hold *hold;
    const struct replica_content_id *content = &f.contents[0];
    (void)state;
    begin(&f, 8 * REPLICA_CHUNK_SIZE);
    read_files(&f, commit_files(&f, "large", 1, 3 * REPLICA_CHUNK_SIZE), 1);
    assert_int_equal(
        replica_contents_hold(peer_of(&f)->contents, content, (struct replica_range){1, 1}, &hold), 0);
    while (replica_contents_stored(peer_of(&f)->contents, content, REPLICA_RANGE_ALL) > REPLICA_CHUNK_SIZE)
        assert_int_equal(make_space(&f), 0);
    note_read(&f, 0, true);
    assert_int_equal(peer_of(&f)->retention.usage.cache.table.n,
                     1); /* An open counts only for what is stored. */
    assert_int_equal(make_space(&f), REPLICA_E_BUSY);
    replica_contents_unhold(&hold);
    assert_int_equal(make_space(&f), 0);
    assert_int_equal(make_space(&f), REPLICA_E_NOSPACE);
    test_three_end(&f.three);
}

/* A prefetch displaces data that was read once, but no data that waits for its reader. A read displaces either. */
static void a_prefetch_displaces_no_unread_data(void **state)
{
    struct fixture f;
    (void)state;
    begin(&f, 16 * SIZE);
    commit_files(&f, "files", 33, SIZE);
    read_files(&f, 0, 16);
    for (unsigned file = 16; file < 28; file++) /* The last quarter of the cache was just read. */
        assert_int_equal(fetch_file(&f, file, false, true), 0);
    assert_int_equal(fetch_file(&f, 32, false, true), REPLICA_E_NOSPACE);
    assert_int_equal(count_stored(&f, 16, 12), 12);
    assert_int_equal(fetch_file(&f, 32, false, false), 0);
    test_three_end(&f.three);
}

/* The store has less space than the peer was told: what it refuses takes the place of cached data. */
static void what_the_disk_refuses_makes_room(void **state)
{
    struct fixture f;
    (void)state;
    begin(&f, 100 * SIZE);
    commit_files(&f, "files", 2, SIZE);
    read_files(&f, 0, 1);
    replica_contents_set_capacity(peer_of(&f)->contents, SIZE + SIZE / 2);
    read_files(&f, 1, 1);
    assert_int_equal(count_stored(&f, 0, 1), 0);
    test_three_end(&f.three);
}

/* A refused put leaves what it had written. That is collected soon, and others wait for it. What another put has just
 * written, and not referenced yet, stays. */
static void what_a_refused_put_left_goes_soon(void **state)
{
    static uint8_t bytes[SIZE];
    struct replica_content_id left, fresh;
    struct replica_contents *contents;
    struct fixture f;
    (void)state;
    begin(&f, SIZE + SIZE / 2);
    commit_files(&f, "files", 1, SIZE);
    contents = peer_of(&f)->contents;
    test_fill(bytes, SIZE, 3);
    world_run_for(f.world, 70000); /* between two passes */
    assert_int_equal(replica_contents_ingest(contents, bytes, SIZE, &left), 0);
    assert_int_equal(replica_contents_sync(contents), 0);
    assert_int_equal(make_space(&f), REPLICA_E_BUSY);
    assert_int_equal(fetch_file(&f, 0, false, false), REPLICA_E_BUSY);
    world_run_for(f.world, 7000);
    assert_int_equal(replica_contents_state(contents, &left), REPLICA_CONTENTS_COMPLETE);
    assert_int_equal(replica_contents_ingest(contents, bytes, SIZE / 4, &fresh), 0);
    assert_int_equal(replica_contents_sync(contents), 0);
    world_run_for(f.world, 9000);
    assert_int_equal(replica_contents_state(contents, &left), REPLICA_CONTENTS_ABSENT);
    assert_int_equal(replica_contents_state(contents, &fresh), REPLICA_CONTENTS_COMPLETE);
    assert_int_equal(fetch_file(&f, 0, false, false), 0);
    test_three_end(&f.three);
}

/* A cache that shrinks evicts in the background, and then needs no more timers for it. */
static void a_cache_shrinks_and_then_sleeps(void **state)
{
    struct gossip_update update;
    struct fixture f;
    (void)state;
    begin(&f, 16 * SIZE);
    read_files(&f, commit_files(&f, "files", 16, SIZE), 16);
    world_disk_set_cache_size(f.world, CACHE, 8 * SIZE);
    world_run_for(f.world, 1000);
    assert_in_range(count_stored(&f, 8, 8), 7, 8);
    assert_int_equal(count_stored(&f, 0, 8), 0);
    gossip_update_init(&update);
    retention_evict(&peer_of(&f)->retention, world_time(f.world, CACHE), &update);
    assert_true(update.wake_ms == UINT64_MAX);
    gossip_update_close(&update);
    test_three_end(&f.three);
}

/* With more files than the policy may track, the size limit holds and every read finds space. */
static void untracked_files_are_evicted_too(void **state)
{
    struct fixture f;
    (void)state;
    begin(&f, 64 * SIZE);
    commit_files(&f, "files", 160, SIZE);
    peer_of(&f)->retention.usage.cache.entries_max = 32;
    read_files(&f, 0, 160);
    assert_in_range(count_stored(&f, 0, 160), 60, 64);
    assert_in_range(peer_of(&f)->retention.usage.cache.table.n, 1, 34);
    test_three_end(&f.three);
}

/* In a very large cache a segment has many chunks. Reading on within a segment is no reuse. */
static void segments_of_several_chunks_are_evicted_by_use(void **state)
{
    struct fixture f;
    (void)state;
    begin(&f, (uint64_t)32 << 30);
    assert_int_equal(cache_segment_chunks(&peer_of(&f)->retention.usage.cache), 2);
    commit_files(&f, "large", 2, 3 * REPLICA_CHUNK_SIZE);
    world_disk_set_cache_size(f.world, CACHE, 7 * REPLICA_CHUNK_SIZE);
    read_files(&f, 0, 1);
    assert_int_equal(fetch_file(&f, 1, false, false), 0);
    for (uint64_t at = 0; at < 3 * REPLICA_CHUNK_SIZE; at += REPLICA_CHUNK_SIZE / 4) {
        const struct gossip_cache_read read = {
            .content = f.contents[1], .offset = at, .n = REPLICA_CHUNK_SIZE / 4};
        gossip_cache_note_read(peer_of(&f), &read, world_time(f.world, CACHE).now_ms);
    }
    read_files(&f, 0, 1);
    assert_int_equal(make_space(&f), 0);
    assert_int_equal(count_stored(&f, 0, 1), 1);
    assert_int_equal(replica_contents_stored(peer_of(&f)->contents, &f.contents[1], REPLICA_RANGE_ALL),
                     REPLICA_CHUNK_SIZE);
    test_three_end(&f.three);
}

/* A hot set also survives a scan in the little space that pins leave. */
static void pins_do_not_disturb_the_order(void **state)
{
    struct fixture f;
    unsigned hot;
    (void)state;
    begin(&f, 100 * SIZE);
    commit_files(&f, "pinned", 80, SIZE);
    hot = commit_files(&f, "others", 80, SIZE);
    pin(&f, GOSSIP_PEER_PIN, "pinned");
    read_files(&f, 0, 110);
    for (int round = 0; round < 3; round++)
        read_files(&f, hot, 10);
    read_files(&f, 110, 50);
    assert_int_equal(count_stored(&f, hot, 10), 10);
    test_three_end(&f.three);
}

/* A file that cannot fit beside the pins is refused, and nothing is evicted for it. One that just fits is fetched. */
static void a_hopeless_fetch_evicts_nothing(void **state)
{
    struct fixture f;
    unsigned cached, fitting, hopeless;
    (void)state;
    begin(&f, 20 * SIZE);
    commit_files(&f, "pinned", 12, SIZE);
    cached = commit_files(&f, "cached", 8, SIZE);
    fitting = commit_files(&f, "fitting", 1, 8 * SIZE);
    hopeless = commit_files(&f, "hopeless", 1, 8 * SIZE + 1);
    pin(&f, GOSSIP_PEER_PIN, "pinned");
    read_files(&f, 0, 20);
    assert_int_equal(fetch_file(&f, hopeless, true, false), REPLICA_E_NOSPACE);
    assert_int_equal(count_stored(&f, cached, 8), 8);
    assert_int_equal(fetch_file(&f, fitting, false, false), 0);
    test_three_end(&f.three);
}

/* Puts files as the API does: their contents are stored before the commit. */
static int put_checkpoint(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    static uint8_t bytes[SIZE];
    int rv = 0;
    for (unsigned i = 0; rv == 0 && i < 30; i++) {
        struct replica_entry entry = {
            .kind = REPLICA_KIND_FILE, .mode = 0644, .size = SIZE, .blob.kind = REPLICA_BLOB_CONTENT};
        char path[32];
        snprintf(path, sizeof path, "checkpoint-%u", i);
        test_fill(bytes, SIZE, 1000 + i);
        rv = replica_contents_ingest(context, bytes, SIZE, &entry.blob.content);
        if (rv == 0)
            rv = replica_view_put(view, (struct replica_path){path, strlen(path)}, &entry, log);
    }
    return rv;
}

/* Files that were parked while they were uncommitted are evicted before the hot set once they are committed. */
static void a_committed_checkpoint_goes_before_the_hot_set(void **state)
{
    struct fixture f;
    (void)state;
    begin(&f, 80 * SIZE);
    commit_files(&f, "files", 80, SIZE);
    read_files(&f, 0, 20);
    read_files(&f, 0, 20);
    assert_int_equal(world_edit(f.world, CACHE, &f.three.views[CACHE], put_checkpoint, peer_of(&f)->contents),
                     0);
    assert_int_equal(replica_contents_sync(peer_of(&f)->contents), 0);
    read_files(&f, 20, 60);
    assert_int_equal(peer_of(&f)->retention.usage.cache.table.lists[CACHE_KEPT].n, 30);
    assert_int_equal(count_stored(&f, 0, 20), 20);
    assert_int_equal(world_view_commit(f.world, CACHE, &f.three.views[CACHE]), 0);
    assert_int_equal(world_view_reload(f.world, CACHE, &f.three.views[CACHE]), 0);
    world_run_for(f.world, 5000);
    world_disk_set_cache_size(f.world, CACHE, 40 * SIZE);
    world_run_for(f.world, 1000);
    assert_int_equal(count_stored(&f, 0, 20), 20);
    test_three_end(&f.three);
}

/* A written file that exceeds the cache is evicted before older files. One that fits is evicted after them. */
static void an_oversize_file_is_evicted_first(void **state)
{
    (void)state;
    for (unsigned is_oversize = 0; is_oversize <= 1; is_oversize++) {
        struct fixture f;
        unsigned written;
        begin(&f, 40 * SIZE);
        commit_files(&f, "older", 8, SIZE);
        written = commit_files(&f, "written", 1, (is_oversize ? 16 : 15) * SIZE);
        read_files(&f, 0, 8);
        assert_int_equal(fetch_file(&f, written, false, false), 0);
        gossip_cache_set_limit(peer_of(&f), 40 * SIZE, 16 * SIZE);
        retention_usage_write(&peer_of(&f)->retention, &f.three.volume, &f.contents[written]);
        assert_false(gossip_cache_is_committing(peer_of(&f), &f.three.views[CACHE]));
        assert_int_equal(make_space(&f), 0);
        assert_int_equal(count_stored(&f, written, 1), !is_oversize);
        assert_int_equal(count_stored(&f, 0, 8) == 8, is_oversize);
        test_three_end(&f.three);
    }
}

/* One request is enough to get past more pinned files than a batch examines, and the caller sees progress. */
static void a_long_search_continues_by_itself(void **state)
{
    struct fixture f;
    (void)state;
    begin(&f, 1000 * SIZE);
    commit_files(&f, "pinned", FILES_MAX - 1, 70000);
    commit_files(&f, "loose", 1, SIZE);
    pin(&f, GOSSIP_PEER_PIN, "pinned");
    read_files(&f, 0, FILES_MAX);
    assert_int_equal(ask(&f, (struct gossip_peer_request){.kind = GOSSIP_PEER_MAKE_SPACE, .bytes = 1}),
                     REPLICA_E_BUSY);
    assert_true(gossip_cache_status(peer_of(&f)).progress > 0);
    world_run_for(f.world, 40 /* less than a node waits before it asks again */);
    test_sound(f.world);
    assert_int_equal(count_stored(&f, 0, FILES_MAX), FILES_MAX - 1);
    test_three_end(&f.three);
}

/* Lets the quota's eviction follow each read. */
static void read_files_slowly(struct fixture *f, unsigned first, unsigned n)
{
    for (unsigned file = first; file < first + n; file++) {
        read_files(f, file, 1);
        world_run_for(f->world, 50);
    }
}

/* Pinned data takes nothing from a quota, whether it is warmed, read again, or pinned when already cached. */
static void pins_do_not_count_toward_a_quota(void **state)
{
    enum { QUOTA = 16, PINNED = 6, LOOSE = 40 }; /* files */
    struct fixture f;

    (void)state;
    begin(&f, 1000 * SIZE);
    gossip_cache_set_quota(peer_of(&f), QUOTA * SIZE);
    const unsigned cached = commit_files(&f, "cached", PINNED, SIZE);
    const unsigned warmed = commit_files(&f, "warmed", PINNED, SIZE);
    const unsigned loose = commit_files(&f, "loose", LOOSE, SIZE);

    read_files(&f, cached, PINNED);
    read_files(&f, cached, PINNED);
    pin(&f, GOSSIP_PEER_PIN, "cached");
    read_files_slowly(&f, loose, LOOSE);
    const unsigned stored = count_stored(&f, loose, LOOSE);
    assert_in_range(stored, QUOTA - 1, QUOTA);

    pin(&f, GOSSIP_PEER_PIN, "warmed");
    for (unsigned file = warmed; file < warmed + PINNED; file++)
        assert_int_equal(fetch_file(&f, file, true, false), 0);
    read_files_slowly(&f, cached, 2 * PINNED);
    world_run_for(f.world, 5000);
    assert_int_equal(count_stored(&f, 0, f.files_n), stored + 2 * PINNED);

    pin(&f, GOSSIP_PEER_UNPIN, "warmed");
    world_run_for(f.world, 5000);
    assert_int_equal(count_stored(&f, cached, PINNED), PINNED);
    assert_in_range(count_stored(&f, warmed, PINNED + LOOSE), QUOTA - 1, QUOTA);
    test_three_end(&f.three);
}

/* A training job's view is never reloaded, so its overlay still names each checkpoint that it has replaced. */
static void expired_versions_of_a_view_that_never_reloads_are_evicted(void **state)
{
    enum { SAVES = 8, UNCOMMITTED = SAVES };
    static uint8_t bytes[SIZE];
    struct fixture f;
    (void)state;
    begin_with(&f, 10 * SIZE, true /* short history */);

    for (unsigned i = 0; i <= SAVES; i++) {
        test_fill(bytes, SIZE, 100 + f.files_n);
        replica_merkle_content(bytes, SIZE, &f.contents[f.files_n++]);
        assert_int_equal(world_edit_put(f.world, CACHE, &f.three.views[CACHE], "last.pt", bytes, SIZE), 0);
        if (i != UNCOMMITTED)
            assert_int_equal(world_view_commit(f.world, CACHE, &f.three.views[CACHE]), 0);
    }
    assert_int_equal(count_stored(&f, 0, SAVES), SAVES);

    /* Another view of the cache reads the files of the voter. */
    const struct replica_id writer = f.three.views[CACHE];
    assert_int_equal(world_view_open(f.world, CACHE, &f.three.volume, &f.three.views[CACHE]), 0);
    for (int i = 0; i < 10; i++) {
        test_publish(&f.three, 0, "other", "moves the floor");
        assert_int_equal(world_view_reload(f.world, 0, &f.three.views[0]), 0);
        assert_int_equal(world_view_reload(f.world, CACHE, &f.three.views[CACHE]), 0);
        world_run_for(f.world, 3 * TEST_SHORT_MS);
    }

    read_files(&f, commit_files(&f, "data", 1, 8 * SIZE), 1);
    assert_int_equal(world_view_commit(f.world, CACHE, &writer), 0);
    assert_int_equal(count_stored(&f, UNCOMMITTED, 1), 1);
    test_three_end(&f.three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reused_files_survive_scans_and_a_crash),
        cmocka_unit_test(a_cache_is_full_only_when_everything_was_examined),
        cmocka_unit_test(a_held_range_is_busy),
        cmocka_unit_test(a_prefetch_displaces_no_unread_data),
        cmocka_unit_test(what_the_disk_refuses_makes_room),
        cmocka_unit_test(what_a_refused_put_left_goes_soon),
        cmocka_unit_test(a_cache_shrinks_and_then_sleeps),
        cmocka_unit_test(untracked_files_are_evicted_too),
        cmocka_unit_test(segments_of_several_chunks_are_evicted_by_use),
        cmocka_unit_test(pins_do_not_disturb_the_order),
        cmocka_unit_test(a_hopeless_fetch_evicts_nothing),
        cmocka_unit_test(a_committed_checkpoint_goes_before_the_hot_set),
        cmocka_unit_test(an_oversize_file_is_evicted_first),
        cmocka_unit_test(a_long_search_continues_by_itself),
        cmocka_unit_test(pins_do_not_count_toward_a_quota),
        cmocka_unit_test(expired_versions_of_a_view_that_never_reloads_are_evicted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
