/* Limits are checked against what is applied. */
#include "image_fixture.h"
#include "replica/catalog.h"
#include "replica/limit.h"

static int check(struct store *store, const struct replica_limits *limits, const char *dir, unsigned from,
                 unsigned to, bool remove)
{
    struct replica_limit_check *checking = calloc(1, sizeof *checking);
    struct replica_buffer ops;
    uint64_t count = 0;
    size_t reads = 0;
    int rv;
    assert_non_null(checking);
    replica_buffer_init(&ops);
    pack_ops(&ops, dir, from, to, remove, &count);
    do
        rv = replica_limit_check(checking, limits, store->volume, ops.data, ops.size, 7, &reads);
    while (rv == REPLICA_E_AGAIN);
    replica_buffer_close(&ops);
    free(checking);
    return rv;
}

static void limits_count_what_would_be_added(void **state)
{
    struct store store;
    struct replica_limits inodes = {.inodes_max = 120}, children = {.children_max = 110}, none = {0};
    struct replica_limit_check checking = {.offset = 0};
    size_t reads = 0;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 100, false);
    assert_true(replica_limit_may_exceed(&inodes, store.volume, 21));
    assert_false(replica_limit_may_exceed(&inodes, store.volume, 20));
    assert_true(replica_limit_may_exceed(&children, store.volume, 1));
    assert_false(replica_limit_may_exceed(&none, store.volume, 1000000));
    assert_int_equal(check(&store, &inodes, "a", 90, 120, false), 0); /* ten are there already */
    assert_int_equal(check(&store, &inodes, "a", 90, 121, false), REPLICA_E_LIMIT);
    assert_int_equal(check(&store, &inodes, "b", 0, 21, false), REPLICA_E_LIMIT);
    assert_int_equal(check(&store, &inodes, "a", 0, 100, true), 0);
    assert_int_equal(check(&store, &children, "a", 100, 110, false), 0);
    assert_int_equal(check(&store, &children, "a", 100, 111, false), REPLICA_E_LIMIT);
    assert_int_equal(check(&store, &children, "b", 0, 110, false), 0); /* of another directory */
    assert_int_equal(check(&store, &none, "a", 100, 400, false), 0);
    assert_int_equal(
        replica_limit_check(&checking, &inodes, store.volume, (const uint8_t *)"\xc1", 1, 7, &reads),
        REPLICA_E_MALFORMED);
    store_close(&store);
}

/* The entries of the catalog use up no inodes. */
static void the_catalog_does_not_count(void **state)
{
    const struct replica_limits inodes = {.inodes_max = 120};
    struct store store;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 100, false);
    commit(&store, REPLICA_CATALOG_HOME "/locations", 0, 50, false);
    assert_int_equal(check(&store, &inodes, "b", 0, 20, false), 0);
    assert_int_equal(check(&store, &inodes, "b", 0, 21, false), REPLICA_E_LIMIT);
    store_close(&store);
}

/* A directory's count, and so its limit, follows creates, deletes and renames, and is the same after the
 * log's tail was applied again. */
static void limits_follow_what_happens_in_a_directory(void **state)
{
    struct replica_limits children = {.children_max = 110};
    struct store store;
    struct replica_buffer ops;
    uint64_t n;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 100, false);
    commit(&store, "a", 0, 30, true); /* 70 are left */
    assert_int_equal(check(&store, &children, "a", 100, 140, false), 0);
    assert_int_equal(check(&store, &children, "a", 100, 141, false), REPLICA_E_LIMIT);
    assert_int_equal(check(&store, &children, "a", 0, 40, false), 0);   /* deleted ones count anew … */
    assert_int_equal(check(&store, &children, "a", 30, 100, false), 0); /* … and present ones not at all */
    replica_buffer_init(&ops); /* 40 renamed from a to b, in one commit */
    n = 0;
    pack_ops(&ops, "a", 30, 70, true, &n);
    pack_ops(&ops, "b", 30, 70, false, &n);
    commit_ops(&store, &ops, n);
    for (int life = 0; life < 3; life++) {
        assert_int_equal(
            replica_map_children(replica_volume_map(store.volume), support_path("a"), UINT64_MAX - 1, &n), 0);
        assert_int_equal(n, 30);
        assert_int_equal(check(&store, &children, "a", 100, 180, false), 0);
        assert_int_equal(check(&store, &children, "a", 100, 181, false), REPLICA_E_LIMIT);
        assert_int_equal(check(&store, &children, "b", 100, 170, false), 0);
        assert_int_equal(check(&store, &children, "b", 100, 171, false), REPLICA_E_LIMIT);
        store_load(
            &store); /* there is no checkpoint: everything is applied again, over the map that is there */
        assert_int_equal(replica_volume_state(store.volume)->applied_seq, 0);
        store_commit_all(&store);
        store_apply_all(&store);
    }
    replica_buffer_clear(&ops); /* a rename within one directory adds nothing */
    n = 0;
    pack_ops(&ops, "b", 30, 40, true, &n);
    pack_ops(&ops, "b", 80, 90, false, &n);
    commit_ops(&store, &ops, n);
    assert_int_equal(check(&store, &children, "b", 100, 170, false), 0);
    assert_int_equal(check(&store, &children, "b", 100, 171, false), REPLICA_E_LIMIT);
    replica_buffer_close(&ops);
    store_close(&store);
}

/* A commit that loses to another adds nothing to the directory, and nothing to the inodes. */
static void conflicts_count_once(void **state)
{
    struct replica_limits children = {.children_max = 11}, inodes = {.inodes_max = 11};
    struct store store;
    uint64_t n;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 10, false);
    commit(&store, "a", 0, 10, false); /* over it, without having seen it */
    store.back = 50;
    commit(&store, "a", 0, 10, false); /* loses to both */
    commit(&store, "a", 0, 10, true);
    store.back = 0;
    assert_int_equal(
        replica_map_children(replica_volume_map(store.volume), support_path("a"), UINT64_MAX - 1, &n), 0);
    assert_int_equal(n, 10);
    assert_int_equal(replica_volume_state(store.volume)->totals.inodes, 10);
    assert_int_equal(check(&store, &children, "a", 10, 11, false), 0);
    assert_int_equal(check(&store, &children, "a", 10, 12, false), REPLICA_E_LIMIT);
    assert_int_equal(check(&store, &inodes, "a", 10, 11, false), 0);
    assert_int_equal(check(&store, &inodes, "a", 10, 12, false), REPLICA_E_LIMIT);
    store_close(&store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(limits_count_what_would_be_added),
        cmocka_unit_test(the_catalog_does_not_count),
        cmocka_unit_test(limits_follow_what_happens_in_a_directory),
        cmocka_unit_test(conflicts_count_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
