/* The rules of the ledger of disk space, and the adapters that release its reserve. */
#include "replica/disk_memory.h"
#include "replica/kv_leveldb.h"
#include "replica/space_queue.h"
#include "replica_support.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>

static void each_class_has_its_limits(void **state)
{
    struct replica_space space = {
        .capacity = 1000, .floor = 100, .reserve = 40, .stored = 900, .available = 150};
    (void)state;
    assert_int_equal(replica_space_lacking_disk(&space, REPLICA_SPACE_LOG, 130), 0);
    assert_int_equal(replica_space_lacking_disk(&space, REPLICA_SPACE_LOG, 131), 1);
    for (enum replica_space_class class = REPLICA_SPACE_DRAFT; class <= REPLICA_SPACE_CACHE; class ++) {
        assert_int_equal(replica_space_lacking_disk(&space, class, 50), 0);
        assert_int_equal(replica_space_lacking_disk(&space, class, 51), 1);
        assert_int_equal(replica_space_lacking_capacity(&space, class, 101), class != REPLICA_SPACE_DRAFT);
    }
    space.is_cache = true;
    assert_int_equal(replica_space_lacking_capacity(&space, REPLICA_SPACE_COMMIT, 101), 0);
    assert_int_equal(replica_space_lacking_capacity(&space, REPLICA_SPACE_CACHE, 101), 1);
}

static void a_reservation_leaves_what_is_promised(void **state)
{
    const struct replica_space space = {
        .floor = 100, .reserved = 30, .copying = 20, .releasing = 10, .available = 200};
    (void)state;
    assert_int_equal(replica_space_lacking_to_reserve(&space, 60), 0);
    assert_int_equal(replica_space_lacking_to_reserve(&space, 61), 1);
}

static void the_critical_level_lasts_until_the_reserve_fits_twice(void **state)
{
    struct replica_space space = {.floor = 50, .reserve = 40, .available = 50};
    (void)state;
    assert_int_equal(replica_space_next_level(&space, false), REPLICA_SPACE_NORMAL);
    assert_int_equal(replica_space_next_level(&space, true), REPLICA_SPACE_CRITICAL);
    space.available = 20;
    assert_int_equal(replica_space_next_level(&space, false), REPLICA_SPACE_LOW);
    space.available = 19;
    space.level = replica_space_next_level(&space, false);
    space.available = 79;
    assert_int_equal(replica_space_next_level(&space, false), REPLICA_SPACE_CRITICAL);
    space.available = 80;
    assert_int_equal(replica_space_next_level(&space, false), REPLICA_SPACE_NORMAL);
}

static void a_refusal_is_final_when_the_ledger_is_unchanged(void **state)
{
    struct replica_space space = {.stored = 100};
    struct replica_space_wait wait = {0};
    unsigned attempts = 0;
    (void)state;
    for (; space.progress < 5; space.progress++)
        assert_true(replica_space_queue_may_retry(&wait, &space, REPLICA_E_NOSPACE, 1, 1000));
    space.progress--;
    assert_false(replica_space_queue_may_retry(&wait, &space, REPLICA_E_NOSPACE, 1, 1000));

    /* Constant traffic does not keep a hopeless request alive. */
    for (wait = (struct replica_space_wait){0};
         replica_space_queue_may_retry(&wait, &space, REPLICA_E_NOSPACE, 1, 1000); space.progress++)
        assert_true(++attempts < 100);

    wait = (struct replica_space_wait){0};
    assert_true(replica_space_queue_may_retry(&wait, &space, REPLICA_E_BUSY, 1, 1000));
    assert_true(replica_space_queue_may_retry(&wait, &space, REPLICA_E_BUSY, 1000, 1000));
    assert_false(replica_space_queue_may_retry(&wait, &space, REPLICA_E_BUSY, 1001, 1000));
}

static void a_long_search_of_the_history_is_awaited_and_its_refusal_believed(void **state)
{
    struct replica_space space = {.stored = 100};
    struct replica_space_wait wait = {0};
    uint64_t now_ms = 1;
    (void)state;

    assert_true(replica_space_queue_may_retry(&wait, &space, REPLICA_E_NOSPACE, now_ms, 1000));
    for (; now_ms < 10000; now_ms += 500, space.freeing_steps++)
        assert_true(replica_space_queue_may_retry(&wait, &space, REPLICA_E_BUSY, now_ms, 1000));
    assert_false(replica_space_queue_may_retry(&wait, &space, REPLICA_E_NOSPACE, now_ms, 1000));
}

/* Adapters */

struct fake_disk {
    uint64_t available;
    bool is_released;
};

static uint64_t get_available(void *disk)
{
    return ((struct fake_disk *)disk)->available;
}

static void note_release(void *disk)
{
    ((struct fake_disk *)disk)->is_released = true;
}

static void a_full_disk_releases_the_reserve(void **state)
{
    struct fake_disk fake = {.available = 1000};
    const struct replica_space_reserve reserve = {
        .size = 100, .available = get_available, .release = note_release, .context = &fake};
    struct replica_disk *disk;
    int file;
    (void)state;
    assert_int_equal(replica_disk_memory_new(&disk), 0);
    disk->reserve = &reserve;
    replica_disk_memory_set_limit(disk, 0);
    assert_int_equal(disk->ops->open(disk, "file", REPLICA_DISK_CREATE, &file), 0);
    assert_int_equal(disk->ops->write(disk, file, "x", 1, 0), REPLICA_E_NOSPACE);
    assert_false(fake.is_released); /* Bytes are not what is lacking. */
    fake.available = 0;
    assert_int_equal(disk->ops->write(disk, file, "x", 1, 0), REPLICA_E_NOSPACE);
    assert_true(fake.is_released);
    disk->ops->close(disk, file);
    disk->ops->destroy(disk);
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status, (void)type, (void)walk;
    return remove(path);
}

static void leveldb_claims_the_space_of_each_write_and_sync(void **state)
{
    static const uint8_t value[1000];
    char path[] = "/dev/shm/remora-space-XXXXXX";
    struct fake_disk fake = {.available = 500};
    const struct replica_space_reserve reserve = {
        .size = 100, .available = get_available, .release = note_release, .context = &fake};
    const struct replica_kv_leveldb_options options = {
        .path = mkdtemp(path), .write_buffer_size = 1 << 20, .open_files_max = 100, .reserve = &reserve};
    struct replica_kv_batch batch = {0};
    struct replica_kv *kv;
    (void)state;
    assert_int_equal(replica_kv_leveldb_open(&options, &kv, NULL), 0);
    replica_kv_batch_put(&batch, "a", 1, value, 10);
    support_apply(kv, &batch);
    assert_int_equal(replica_kv_sync(kv), 0);
    assert_false(fake.is_released);
    replica_kv_batch_put(&batch, "a", 1, value, sizeof value);
    support_apply(kv, &batch);
    assert_true(fake.is_released);
    fake = (struct fake_disk){.available = 0};
    assert_int_equal(replica_kv_sync(kv), 0);
    assert_true(fake.is_released);
    replica_kv_batch_close(&batch);
    replica_kv_destroy(&kv);
    assert_int_equal(nftw(path, remove_entry, 4, FTW_DEPTH | FTW_PHYS), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_class_has_its_limits),
        cmocka_unit_test(a_reservation_leaves_what_is_promised),
        cmocka_unit_test(the_critical_level_lasts_until_the_reserve_fits_twice),
        cmocka_unit_test(a_refusal_is_final_when_the_ledger_is_unchanged),
        cmocka_unit_test(a_long_search_of_the_history_is_awaited_and_its_refusal_believed),
        cmocka_unit_test(a_full_disk_releases_the_reserve),
        cmocka_unit_test(leveldb_claims_the_space_of_each_write_and_sync),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
