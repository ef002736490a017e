/* The usage of a volume, and the check of a proposal against a quota. Numbered files are small. */
#include "image_fixture.h"
#include "metadata/volume/log_key.h"
#include "replica/nameless.h"
#include "replica/quota.h"

#define ENTRY ((uint64_t)REPLICA_QUOTA_ENTRY_MIN)

static size_t reads;

static int check(struct store *store, uint64_t quota, bool is_current, unsigned from, unsigned to,
                 bool remove)
{
    struct replica_quota_check checking = {0};
    struct replica_buffer ops = {0};
    uint64_t count = 0;
    int rv;

    reads = 0;
    pack_ops(&ops, "a", from, to, remove, &count);
    do
        rv = replica_quota_check(&checking, store->volume, quota, is_current, ops.data, ops.size, 7, &reads);
    while (rv == REPLICA_E_AGAIN);
    replica_buffer_close(&ops);
    return rv;
}

static void restart(struct store *store, bool has_record)
{
    const struct replica_log_key key = replica_log_key_usage(&replica_volume_state(store->volume)->id);

    replica_volume_checkpoint_take(store->volume);
    assert_int_equal(replica_volume_checkpoint_write(store->volume, &store->log), 0);
    if (!has_record)
        replica_kv_batch_delete(&store->log, key.bytes, key.size);
    store_flush(store);
    store_load(store);
}

static void count(struct store *store)
{
    int rv;
    while ((rv = replica_quota_count(store->volume, &reads)) == REPLICA_E_AGAIN)
        ;
    assert_int_equal(rv, 0);
}

static void a_check_reads_at_most_the_targets_of_its_list(void **state)
{
    struct store store;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 100, false);
    assert_int_equal(replica_quota_usage(store.volume), 101 * ENTRY); /* with their directory */

    assert_int_equal(check(&store, 121 * ENTRY, true, 100, 120, false), 0);
    assert_int_equal(reads, 0);
    assert_int_equal(check(&store, 121 * ENTRY, true, 90, 120, false), 0); /* Ten are there already. */
    assert_true(reads <= 30 * 3); /* A target takes a read, and two to see that nothing is below it. */
    assert_int_equal(check(&store, 121 * ENTRY, true, 90, 121, false), REPLICA_E_QUOTA);
    store_close(&store);
}

static void only_a_list_that_writes_waits_for_earlier_commits(void **state)
{
    struct store store;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 100, false);

    assert_int_equal(check(&store, ENTRY, false, 0, 10, true), 0);
    assert_int_equal(check(&store, ENTRY, false, 0, 10, false), REPLICA_E_BUSY);
    assert_int_equal(check(&store, ENTRY, true, 0, 10, false), 0);
    store_close(&store);
}

static void the_usage_survives_a_restart(void **state)
{
    struct store store;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 100, false);
    commit(&store, "a", 0, 30, true);

    restart(&store, true);
    assert_false(replica_volume_state(store.volume)->totals.is_uncounted);
    assert_int_equal(replica_quota_usage(store.volume), 71 * ENTRY);
    store_close(&store);
}

static void a_store_of_an_earlier_release_is_counted_beside_commits(void **state)
{
    struct store store;
    (void)state;
    store_open(&store);
    commit(&store, "a", 0, 1000, false);
    restart(&store, false);
    commit(&store, "a", 0, 10, true);

    /* A checkpoint of uncounted totals must not pass for a counted one. */
    restart(&store, true);
    assert_true(replica_quota_usage(store.volume) < 990 * ENTRY);

    /* These commits change entries on both sides of the count's position. */
    assert_int_equal(replica_quota_count(store.volume, &reads), REPLICA_E_AGAIN);
    commit(&store, "a", 10, 20, true);
    commit(&store, "a", 900, 1000, true);
    commit(&store, "b", 0, 5, false);

    count(&store);
    assert_int_equal(replica_quota_usage(store.volume), 887 * ENTRY);
    store_close(&store);
}

/* Merged states */

enum { OBJECTS = 3, COMMITS = 80 };

struct tree {
    struct store *store;
    const char *dir;
    bool *is_seen; /* for each object */
    uint64_t *usage;
};

static void add_directory(struct tree *tree);

static int add_name(void *context, struct replica_path name, const struct replica_version *version)
{
    struct tree below = *(struct tree *)context;
    uint64_t size = version->entry.kind == REPLICA_KIND_FILE ? version->entry.size : 0;
    char path[64];

    if (!replica_id_is_zero(&version->object)) {
        bool *is_seen = &below.is_seen[replica_u64_decode(version->object.bytes)];
        size = *is_seen ? 0 : size;
        *is_seen = true;
    }
    *below.usage += size > ENTRY ? size : ENTRY;

    snprintf(path, sizeof path, "%s%s%.*s", below.dir, *below.dir == '\0' ? "" : "/", (int)name.size,
             name.text);
    below.dir = path;
    if (version->entry.kind == REPLICA_KIND_DIRECTORY)
        add_directory(&below);
    return 0;
}

static void add_directory(struct tree *tree)
{
    const struct replica_volume *volume = tree->store->volume;
    bool has_more;

    assert_int_equal(replica_map_list(replica_volume_map(volume), support_path(tree->dir), support_path(""),
                                      replica_volume_state(volume)->applied_seq, SIZE_MAX, &reads, &has_more,
                                      add_name, tree),
                     0);
}

/* The usage by the rule of the manual. */
static uint64_t list_usage(struct store *store)
{
    bool is_seen[OBJECTS] = {false};
    uint64_t usage = 0;

    add_directory(&(struct tree){.store = store, .dir = "", .is_seen = is_seen, .usage = &usage});
    return usage;
}

static struct replica_entry draw_entry(struct support_random *random, bool is_object)
{
    const uint64_t choice = support_random_below(random, is_object ? 1 : 4);

    if (choice == 0)
        return support_content_file(1, 1000 + support_random_below(random, 20000));
    if (choice == 1)
        return support_directory(0755);
    return (struct replica_entry){.kind = REPLICA_KIND_LINK,
                                  .object = support_id(7, support_random_below(random, OBJECTS))};
}

/* The ops ignore the state, as those of a writer who has seen nothing of it. Some lose to earlier commits. */
static void commit_at_random(struct store *store, struct support_random *random)
{
    static const char *const PATHS[] = {"a", "a!", "e", "a/b", "a/d", "a!/x", "a/b/c", "e/f/g/h", "e/f/g/i"};
    struct replica_op_list list = {0};

    for (size_t i = 0; i < OBJECTS + sizeof PATHS / sizeof PATHS[0]; i++) {
        struct replica_op op = {.tombstone = support_random_below(random, 5) < 3};

        if (i < OBJECTS) {
            op.target = REPLICA_TARGET_OBJECT;
            op.object = support_id(7, i);
        } else {
            op.path = support_path(PATHS[i - OBJECTS]);
        }
        if (!op.tombstone)
            op.entry = draw_entry(random, i < OBJECTS);
        if (support_random_below(random, 4) == 0)
            assert_int_equal(replica_op_list_add(&list, &op), 0);
    }

    assert_int_equal(replica_op_list_finish(&list), 0);
    store->back = support_random_below(random, 3);
    if (list.op_count > 0)
        commit_ops(store, &list.bytes, list.op_count);
    replica_op_list_close(&list);
}

static void the_usage_is_that_of_the_listed_tree(void **state)
{
    size_t kept_n = 0;
    (void)state;

    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct support_random random = {.state = seed * 0x9e3779b97f4a7c15u};
        struct store store;
        store_open(&store);

        for (size_t i = 0; i < COMMITS; i++) {
            commit_at_random(&store, &random);
            kept_n += !replica_volume_state(store.volume)->totals.is_uncounted;
            if (i % 10 == 9)
                replica_quota_forget(store.volume);

            count(&store);
            assert_int_equal(replica_quota_usage(store.volume), list_usage(&store));
        }
        store_close(&store);
    }

    /* Only a link to an object without an entry needs a new count. */
    assert_true(kept_n > 20 * COMMITS * 3 / 4);
}

static uint64_t search(struct store *store, uint64_t now_ms, bool removes)
{
    struct replica_op_list ops;
    int rv;

    assert_true(replica_nameless_is_due(store->volume, now_ms));
    while ((rv = replica_nameless_search(store->volume, now_ms, &reads, &ops)) == REPLICA_E_AGAIN)
        ;
    assert_int_equal(rv, 0);

    const uint64_t n = ops.op_count;
    if (removes)
        commit_ops(store, &ops.bytes, n);
    replica_op_list_close(&ops);
    return n;
}

static void nameless_objects_are_found_until_they_are_removed(void **state)
{
    enum { MANY = 500, SIZE = 10000 };
    struct replica_op_list list = {0};
    struct store store;
    (void)state;
    store_open(&store);

    for (uint64_t i = 0; i < MANY; i++) {
        char path[32];
        snprintf(path, sizeof path, "a/%05u", (unsigned)i);
        const struct replica_op object = {.target = REPLICA_TARGET_OBJECT,
                                          .object = support_id(7, i),
                                          .entry = support_content_file(1, SIZE)};
        const struct replica_op name = {.path = support_path(path),
                                        .entry = {.kind = REPLICA_KIND_LINK, .object = object.object}};
        assert_int_equal(replica_op_list_add(&list, &object), 0);
        assert_int_equal(replica_op_list_add(&list, &name), 0);
    }
    assert_int_equal(replica_op_list_finish(&list), 0);
    commit_ops(&store, &list.bytes, list.op_count);
    replica_op_list_close(&list);

    assert_int_equal(search(&store, 0, false /* removes */), 0);
    assert_false(replica_nameless_is_due(store.volume, UINT64_MAX));

    commit(&store, "a", 100, MANY, true);
    assert_int_equal(replica_quota_usage(store.volume), ENTRY + 100 * SIZE);
    assert_int_equal(search(&store, 0, false), MANY - 100);
    assert_false(replica_nameless_is_due(store.volume, REPLICA_NAMELESS_PAUSE_MS - 1));
    assert_int_equal(search(&store, REPLICA_NAMELESS_PAUSE_MS, false), MANY - 100);

    /* A store of an earlier release may have had them for long. */
    restart(&store, false);
    assert_int_equal(search(&store, 0, true), MANY - 100);
    assert_int_equal(search(&store, REPLICA_NAMELESS_PAUSE_MS, false), 0);
    assert_int_equal(replica_volume_state(store.volume)->totals.bytes, 100 * SIZE);
    store_close(&store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_check_reads_at_most_the_targets_of_its_list),
        cmocka_unit_test(only_a_list_that_writes_waits_for_earlier_commits),
        cmocka_unit_test(the_usage_survives_a_restart),
        cmocka_unit_test(a_store_of_an_earlier_release_is_counted_beside_commits),
        cmocka_unit_test(the_usage_is_that_of_the_listed_tree),
        cmocka_unit_test(nameless_objects_are_found_until_they_are_removed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
