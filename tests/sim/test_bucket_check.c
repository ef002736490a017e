/* The check of a bucket (gossip/bucket_check.h). */
#include "bucket_support.h"

#include "gossip/bucket_check.h"

#include <stdio.h>

#define VOTERS 3
#define WRITER 3
#define ASKER  4
#define NODES  5
#define SMALL  5000
#define LARGE  (2 * 1024 * 1024 + 12345) /* It has a PAGE, and lies in two objects. */

struct outcome {
    int code;
    struct gossip_bucket_check_page totals;
    char findings[256]; /* for each: D, R or L by its kind, the path, a ~ for history, and a space */
};

static void add_findings(struct outcome *outcome, const struct replica_buffer *page)
{
    struct replica_pack_reader reader;
    replica_pack_reader_init(&reader, page->data, page->size);
    assert_int_equal(gossip_bucket_check_read_page(&reader, &outcome->totals), 0);
    for (size_t i = 0; i < outcome->totals.findings_n; i++) {
        const size_t at = strlen(outcome->findings);
        struct gossip_bucket_finding finding;
        assert_int_equal(gossip_bucket_check_read_finding(&reader, &finding), 0);
        assert_true(finding.reason.size > 0);
        snprintf(outcome->findings + at, sizeof outcome->findings - at, "%c%.*s%s ", "DRL"[finding.kind],
                 (int)finding.path.size, finding.path.text, finding.is_history ? "~" : "");
    }
}

static struct world_call *ask_page(struct test_bucket *test, const struct gossip_bucket_check *check)
{
    const struct gossip_bucket_request bucket = {.kind = GOSSIP_BUCKET_CHECK, .check = check};
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_BUCKET, .volume = test->three.volume, .bucket = &bucket};
    struct world_call *call = world_call_request(test->three.world, ASKER, &request);
    (void)world_call_wait(test->three.world, call);
    return call;
}

static struct outcome run_check(struct test_bucket *test, bool repairs, const char *path)
{
    static uint8_t checks_n;
    struct gossip_bucket_check check = {
        .id = {{1, ++checks_n}}, .repairs = repairs, .path = {path, strlen(path)}};
    struct outcome outcome = {.code = 0};
    assert_int_equal(world_view_reload(test->three.world, ASKER, &test->three.views[ASKER]), 0);
    for (; outcome.code == 0 && !outcome.totals.is_last; check.page++) {
        const struct world_call *call = ask_page(test, &check);
        outcome.code = world_call_code(call);
        if (outcome.code == 0)
            add_findings(&outcome, world_call_answer(call));
        assert_true(check.page < 1000);
    }
    test_sound(test->three.world);
    return outcome;
}

static struct outcome expect_findings(struct test_bucket *test, bool repairs, const char *findings)
{
    const struct outcome outcome = run_check(test, repairs, "");
    assert_int_equal(outcome.code, 0);
    assert_string_equal(outcome.findings, findings);
    return outcome;
}

static int remember_last(void *context, const struct replica_location *location)
{
    *(struct replica_location *)context = *location;
    return 0;
}

/* The object with the last slots of a content, and their offset. */
static uint64_t find_object(struct test_bucket *test, const struct replica_content_id *content,
                            char ret_path[WORLD_BUCKET_PATH_SIZE])
{
    const struct replica_volume *replica = world_volume(test->three.world, 0, &test->three.volume);
    struct replica_location location = {.extent.count = 0};
    char key[REPLICA_CATALOG_KEY_SIZE];
    size_t reads = 0;
    world_run_for(test->three.world, 2 * TEST_BUCKET_ARCHIVE_MS);
    assert_int_equal(replica_catalog_locations(replica_volume_map(replica),
                                               replica_volume_state(replica)->applied_seq, content, &reads,
                                               remember_last, &location),
                     0);
    assert_true(location.extent.count > 0);
    replica_catalog_object_key(&location.object, key);
    snprintf(ret_path, WORLD_BUCKET_PATH_SIZE, "%s/%s", TEST_BUCKET, key);
    return location.extent.offset;
}

static void release_caches(struct test_bucket *test)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELEASE};
    for (size_t node = 0; node < NODES; node++) {
        assert_int_equal(world_view_reload(test->three.world, node, &test->three.views[node]), 0);
        assert_int_equal(
            world_call_wait(test->three.world, world_call_request(test->three.world, node, &request)), 0);
    }
}

/* A sound bucket is listed in several pages, and data in the backlog is no finding. Only a repair reads data. */
static void a_sound_bucket_has_no_findings(void **state)
{
    struct world_bucket_options bucket_options;
    struct world_options options;
    struct test_bucket test;
    struct outcome outcome;
    (void)state;
    world_bucket_options_default(&bucket_options);
    bucket_options.page_keys = 2;
    world_options_default(&options);
    options.nodes = NODES;
    options.bucket = world_bucket_new(&bucket_options);
    test_bucket_begin(&test, &options);
    for (uint64_t seed = 0; seed < 3; seed++)
        test_bucket_publish(&test, WRITER, "a", LARGE, seed);
    test_bucket_publish(&test, WRITER, "b", SMALL, 4 /* seed */);
    outcome = expect_findings(&test, false, "");
    assert_true(outcome.totals.objects > bucket_options.page_keys);
    assert_int_equal(outcome.totals.bad_objects + outcome.totals.read_bytes, 0);
    assert_in_range(expect_findings(&test, true, "").totals.read_bytes, 3 * LARGE, 3 * LARGE + 2 * SMALL);
    assert_in_range(run_check(&test, true, "a").totals.read_bytes, LARGE, LARGE + SMALL);
    test_bucket_end(&test);
}

/* While a claimant's URL is valid, it could still replace the object. */
static void old_claims_are_verified(void **state)
{
    struct test_bucket test;
    struct replica_content_id content;
    (void)state;
    test_bucket_default(&test, 2 /* seed */, NODES);
    content = test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    assert_int_equal(expect_findings(&test, true, "").totals.verified_claims, 0);
    world_run_for(test.three.world, 2 * TEST_BUCKET_URL_MS);
    assert_true(expect_findings(&test, true, "").totals.verified_claims > 0);
    world_run_for(test.three.world, 500);
    assert_true(test_bucket_covers(&test, 0, &content, replica_catalog_is_verified));
    assert_int_equal(expect_findings(&test, true, "").totals.verified_claims, 0);
    test_bucket_end(&test);
}

/* A missing object is named by its files, and restored from the writer's cache. */
static void a_missing_object_is_uploaded_again(void **state)
{
    struct test_bucket test;
    struct replica_content_id content;
    char path[WORLD_BUCKET_PATH_SIZE];
    (void)state;
    test_bucket_default(&test, 3 /* seed */, NODES);
    content = test_bucket_publish(&test, WRITER, "d/a", LARGE, 1 /* seed */);
    world_run_for(test.three.world, 2 * TEST_BUCKET_URL_MS);
    expect_findings(&test, true, ""); /* From now on, no location names the writer. */
    find_object(&test, &content, path);
    assert_true(world_bucket_remove(test.bucket, path));
    assert_int_equal(expect_findings(&test, true, "Rd/a ").totals.bad_objects, 1);
    content = test_bucket_publish(&test, WRITER, "d/b", LARGE, 2 /* seed */);
    find_object(&test, &content, path);
    assert_true(world_bucket_remove(test.bucket, path));
    assert_int_equal(expect_findings(&test, false, "Dd/b ").totals.bad_objects, 1);
    world_run_for(test.three.world,
                  10 * TEST_BUCKET_ARCHIVE_MS); /* The archiver repairs what that check has found. */
    assert_int_equal(expect_findings(&test, false, "").totals.bad_objects, 0);
    assert_int_equal(expect_findings(&test, true, "").totals.bad_objects, 0);
    release_caches(&test);
    test_bucket_see(&test, ASKER, "d/a", LARGE, 1 /* seed */);
    test_bucket_end(&test);
}

/* Only reading finds wrong bytes. The other files of that object move too, and are not reported. */
static void wrong_bytes_are_repaired(void **state)
{
    struct test_bucket test;
    struct replica_content_id content, neighbour;
    char path[WORLD_BUCKET_PATH_SIZE];
    uint64_t offset;
    (void)state;
    test_bucket_default(&test, 4 /* seed */, NODES);
    neighbour = test_bucket_put(&test, WRITER, "b", SMALL, 2 /* seed */);
    content = test_bucket_publish(&test, WRITER, "a", SMALL, 1 /* seed */);
    offset = find_object(&test, &content, path);
    assert_true(world_bucket_flip(test.bucket, path, offset));
    expect_findings(&test, false, "");
    assert_int_equal(expect_findings(&test, true, "Ra ").totals.bad_objects, 1);
    expect_findings(&test, true, "");
    assert_true(test_bucket_covers(&test, ASKER, &neighbour, replica_catalog_is_verified));
    test_bucket_end(&test);
}

/* A liar's claim is replaced, as long as some node has the data. */
static void a_false_claim_is_replaced(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 5 /* seed */, NODES);
    world_bucket_set_liar(test.three.world, WRITER, true);
    test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    world_run_for(test.three.world, 2 * TEST_BUCKET_URL_MS);
    assert_int_equal(expect_findings(&test, true, "Ra ").totals.verified_claims, 0);
    expect_findings(&test, true, "");
    test_bucket_end(&test);
}

/* Data that no node has is named, also in the history. Writing the file again repairs it. */
static void lost_data_is_named(void **state)
{
    struct test_bucket test;
    struct replica_content_id old, current;
    char path[WORLD_BUCKET_PATH_SIZE];
    (void)state;
    test_bucket_default(&test, 6 /* seed */, NODES);
    world_expect_lost_history(test.three.world);
    old = test_bucket_publish(&test, WRITER, "a", 20 * SMALL, 1 /* seed */);
    current = test_bucket_publish(&test, WRITER, "a", 20 * SMALL, 2 /* seed */);
    find_object(&test, &old, path);
    release_caches(&test);
    assert_true(world_bucket_remove(test.bucket, path));
    find_object(&test, &current, path);
    assert_true(world_bucket_remove(test.bucket, path));
    expect_findings(&test, true, "La La~ ");
    expect_findings(&test, false, "Da Da~ ");
    test_bucket_publish(&test, WRITER, "a", 20 * SMALL, 2 /* seed */);
    expect_findings(&test, false, "Da~ ");
    world_destroy(&test.three.world);
    world_bucket_destroy(&test.bucket);
}

/* An outage is an error, not a finding. Pages come in order, and the last one can be repeated. */
static void failures_end_a_check(void **state)
{
    struct gossip_bucket_check check = {.id = {{2}}, .page = 1};
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 7 /* seed */, NODES);
    assert_int_equal(world_call_code(ask_page(&test, &check)), REPLICA_E_UNAVAILABLE);
    check.page = 0;
    assert_int_equal(world_call_code(ask_page(&test, &check)), 0);
    assert_int_equal(world_call_code(ask_page(&test, &check)), 0);
    check.page = 5;
    assert_int_equal(world_call_code(ask_page(&test, &check)), REPLICA_E_INVALID);
    world_bucket_faults(test.bucket)->is_down = true;
    assert_int_equal(run_check(&test, false, "").code, REPLICA_E_UNAVAILABLE);
    world_bucket_faults(test.bucket)->is_down = false;
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_sound_bucket_has_no_findings),
        cmocka_unit_test(old_claims_are_verified),
        cmocka_unit_test(a_missing_object_is_uploaded_again),
        cmocka_unit_test(wrong_bytes_are_repaired),
        cmocka_unit_test(a_false_claim_is_replaced),
        cmocka_unit_test(lost_data_is_named),
        cmocka_unit_test(failures_end_a_check),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
