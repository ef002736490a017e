/* Snapshots of LevelDB stay frozen for many threads, and do not make it revive deleted records. */
/* Labels: threaded */
#include "kv_fixture.h"
#include "replica/scan.h"

#include <leveldb/c.h>

#define KEYS 100000 /* So many deletions make a compaction due. */
#define KEY_SIZE                                                                                             \
    80 /* A deletion is much larger than the value that shares its key, so most tables end with one. */
#define READERS 6 /* more than a snapshot has pins */
#define FEW     50

/* Keys contain the separators of LevelDB's list of tables, and unprintable bytes. */
static void make_key(uint64_t i, char key[KEY_SIZE])
{
    memset(key, 0xff, KEY_SIZE);
    strcpy(key, "k' @ 1 .. '\\x41");
    replica_u64_encode(i, (uint8_t *)key + 16);
}

static void reopen(struct fixture *fixture)
{
    const struct replica_kv_leveldb_options options = {.path = fixture->path,
                                                       .write_buffer_size = 64 << 20,
                                                       .cache_size = 1 << 20,
                                                       .open_files_max = 64,
                                                       .short_lived = true};
    replica_kv_destroy(&fixture->kv);
    assert_int_equal(replica_kv_leveldb_open(&options, &fixture->kv, NULL), 0);
}

/* A value of NULL deletes. */
static void write_keys(struct fixture *fixture, uint64_t n, const char *value)
{
    char key[KEY_SIZE];
    for (uint64_t i = 0; i < n; i++) {
        make_key(i, key);
        if (value != NULL)
            replica_kv_batch_put(&fixture->batch, key, sizeof key, value, strlen(value));
        else
            replica_kv_batch_delete(&fixture->batch, key, sizeof key);
    }
    apply(fixture);
}

static void fill(struct fixture *fixture)
{
    reopen(fixture);
    write_keys(fixture, KEYS, "stale");
    reopen(fixture);
}

static leveldb_t *open_directly(struct fixture *fixture)
{
    leveldb_options_t *options = leveldb_options_create();
    char *error = NULL;
    replica_kv_destroy(&fixture->kv);
    leveldb_options_set_compression(options, leveldb_no_compression);
    leveldb_options_set_write_buffer_size(options, 64 << 20);
    leveldb_t *db = leveldb_open(options, fixture->path, &error);
    leveldb_options_destroy(options);
    assert_null(error);
    return db;
}

static void delete_directly(leveldb_t *db, const char key[KEY_SIZE])
{
    leveldb_writeoptions_t *options = leveldb_writeoptions_create();
    char *error = NULL;
    leveldb_delete(db, options, key, KEY_SIZE, &error);
    leveldb_writeoptions_destroy(options);
    assert_null(error);
}

/* Compacts the tables one by one, which drops the deletion of a split key, and counts the records. */
static size_t count_revived(struct fixture *fixture)
{
    leveldb_t *db = open_directly(fixture);
    char key[KEY_SIZE];
    for (uint64_t i = 0; i < KEYS; i += KEYS / 10) {
        make_key(i, key);
        delete_directly(db, key);
        leveldb_compact_range(db, key, sizeof key, key, sizeof key);
    }
    leveldb_close(db);
    reopen(fixture);
    return support_count(fixture->kv, "", 0);
}

static void records_that_are_deleted_under_a_snapshot_stay_deleted(void **state)
{
    struct fixture *fixture = *state;
    struct replica_kv *snapshot;
    fill(fixture);
    assert_int_equal(replica_kv_snapshot(fixture->kv, &snapshot), 0);
    write_keys(fixture, KEYS, NULL);
    replica_kv_compact(fixture->kv);
    assert_int_equal(support_count(snapshot, "", 0), KEYS);
    replica_kv_destroy(&snapshot);
    replica_kv_compact(fixture->kv);
    const bool has_old_tables = scratch_contains(fixture->path, "stale", 5);
    assert_int_equal(count_revived(fixture), 0);
    assert_false(has_old_tables);
}

static void the_split_keys_of_an_earlier_release_are_repaired(void **state)
{
    struct fixture *fixture = *state;
    char key[KEY_SIZE];
    fill(fixture);
    leveldb_t *db = open_directly(fixture);
    const leveldb_snapshot_t *snapshot = leveldb_create_snapshot(db);
    for (uint64_t i = 0; i < KEYS; i++) {
        make_key(i, key);
        delete_directly(db, key);
    }
    leveldb_compact_range(db, NULL, 0, NULL, 0);
    leveldb_release_snapshot(db, snapshot);
    leveldb_close(db);
    reopen(fixture);
    assert_int_equal(count_revived(fixture), 0);
}

static void interleaved_cursors_keep_their_positions(void **state)
{
    struct fixture *fixture = *state;
    struct replica_scan scans[READERS];
    struct replica_kv *snapshot;
    char key[KEY_SIZE];
    write_keys(fixture, FEW, "0");
    assert_int_equal(replica_kv_snapshot(fixture->kv, &snapshot), 0);
    write_keys(fixture, FEW, NULL);
    for (size_t k = 0; k < READERS; k++)
        scans[k] = (struct replica_scan)REPLICA_SCAN(snapshot, "k", 1);
    for (uint64_t i = 0; i < FEW; i++)
        for (size_t k = 0; k < READERS; k++) {
            make_key(i, key);
            assert_true(replica_scan_next(&scans[k]));
            assert_memory_equal(scans[k].key, key, sizeof key);
        }
    for (size_t k = 0; k < READERS; k++) {
        assert_false(replica_scan_next(&scans[k]));
        assert_int_equal(replica_scan_end(&scans[k]), 0);
    }
    replica_kv_destroy(&snapshot);
}

static atomic_int finished, inconsistent;
static atomic_size_t rounds; /* that all readers together have begun */

/* Each write gives all keys the same value, or deletes them all. */
static void *read_snapshots(void *kv)
{
    struct replica_buffer value = {0};
    struct replica_kv *snapshot;
    char key[KEY_SIZE];
    make_key(0, key);
    for (int round = 0; round < 100 && replica_kv_snapshot(kv, &snapshot) == 0; round++) {
        struct replica_scan scan = REPLICA_SCAN(snapshot, "k", 1);
        size_t equal = 0;
        const bool is_empty = replica_kv_get(snapshot, key, sizeof key, &value) == REPLICA_E_NOTFOUND;
        rounds++;
        if (round % 10 == 0)
            sched_yield();
        while (replica_scan_next(&scan)) {
            scan.rv = replica_kv_get(snapshot, key, sizeof key, &value);
            equal += scan.rv == 0 && value.data[0] == scan.value[0];
        }
        inconsistent += replica_scan_end(&scan) != 0 || equal != (is_empty ? 0 : FEW);
        replica_kv_destroy(&snapshot);
    }
    replica_buffer_close(&value);
    finished++;
    return NULL;
}

/* A scan steps over all overwritten versions. A writer that outran the readers would slow them without bound. */
static void threads_read_frozen_states_during_writes(void **state)
{
    static const char *const VALUES[] = {"1", "2", NULL};
    struct fixture *fixture = *state;
    pthread_t readers[READERS];
    write_keys(fixture, FEW, "0");
    for (size_t i = 0; i < READERS; i++)
        assert_int_equal(pthread_create(&readers[i], NULL, read_snapshots, fixture->kv), 0);
    for (size_t i = 0; finished < READERS;)
        if (i < rounds)
            write_keys(fixture, FEW, VALUES[i++ % 3]);
        else
            sched_yield();
    for (size_t i = 0; i < READERS; i++)
        pthread_join(readers[i], NULL);
    assert_int_equal(inconsistent, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(records_that_are_deleted_under_a_snapshot_stay_deleted, setup_leveldb,
                                        teardown),
        cmocka_unit_test_setup_teardown(the_split_keys_of_an_earlier_release_are_repaired, setup_leveldb,
                                        teardown),
        cmocka_unit_test_setup_teardown(interleaved_cursors_keep_their_positions, setup_leveldb, teardown),
        cmocka_unit_test_setup_teardown(threads_read_frozen_states_during_writes, setup_leveldb, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
