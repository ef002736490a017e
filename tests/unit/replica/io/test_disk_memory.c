/* The memory disk's crash model and faults. test_disk_differential.c compares its operations with a file system's. */
#include "replica/disk_memory.h"
#include "replica_support.h"

#define BLOCK  REPLICA_DISK_MEMORY_BLOCK
#define SECTOR REPLICA_DISK_MEMORY_SECTOR
#define SEEDS  300

static struct replica_disk *new_disk(void)
{
    struct replica_disk *disk = NULL;
    assert_int_equal(replica_disk_memory_new(&disk), 0);
    return disk;
}

static struct replica_disk *crashed_copy(const struct replica_disk *disk, enum replica_disk_memory_loss loss,
                                         uint64_t seed)
{
    struct replica_disk *copy = NULL;
    assert_int_equal(replica_disk_memory_copy(disk, &copy), 0);
    replica_disk_memory_crash(copy, loss, seed);
    return copy;
}

static int open_file(struct replica_disk *disk, const char *path, enum replica_disk_mode mode)
{
    int file = -1;
    assert_int_equal(disk->ops->open(disk, path, mode, &file), 0);
    return file;
}

static bool exists(struct replica_disk *disk, const char *path)
{
    int file = -1;
    if (disk->ops->open(disk, path, REPLICA_DISK_READ, &file) != 0)
        return false;
    disk->ops->close(disk, file);
    return true;
}

static void sync_path(struct replica_disk *disk, const char *path)
{
    int file = open_file(disk, path, REPLICA_DISK_READ);
    assert_int_equal(disk->ops->sync(disk, file), 0);
    disk->ops->close(disk, file);
}

static int write_block(struct replica_disk *disk, int file, uint64_t index, uint8_t value)
{
    uint8_t block[BLOCK];
    memset(block, value, sizeof block);
    return disk->ops->write(disk, file, block, sizeof block, index * BLOCK);
}

static uint8_t read_byte(struct replica_disk *disk, int file, uint64_t offset)
{
    uint8_t byte = 0;
    assert_int_equal(disk->ops->read(disk, file, &byte, 1, offset), 0);
    return byte;
}

static uint64_t size_of(struct replica_disk *disk, int file)
{
    struct replica_disk_status status;
    assert_int_equal(disk->ops->status(disk, file, &status), 0);
    return status.size;
}

/* Creates the durable file "f" with two blocks of ones, and opens it for update. */
static int durable_file(struct replica_disk *disk)
{
    disk->ops->close(disk, open_file(disk, "f", REPLICA_DISK_CREATE));
    int file = open_file(disk, "f", REPLICA_DISK_UPDATE);
    assert_int_equal(write_block(disk, file, 0, 1), 0);
    assert_int_equal(write_block(disk, file, 1, 1), 0);
    sync_path(disk, "f");
    sync_path(disk, ".");
    return file;
}

static void unsynced_changes_survive_in_any_combination(void **state)
{
    (void)state;
    struct replica_disk *disk = new_disk();
    int file = durable_file(disk);
    assert_int_equal(write_block(disk, file, 0, 2), 0);
    assert_int_equal(write_block(disk, file, 0, 3), 0);
    assert_int_equal(disk->ops->punch(disk, file, BLOCK, BLOCK), 0);
    assert_int_equal(write_block(disk, file, 2, 4), 0);
    bool versions[4] = {false}, torn = false, punch_alone = false, write_alone = false, size_alone = false;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct replica_disk *copy = crashed_copy(disk, REPLICA_DISK_MEMORY_LOSE_SOME, seed);
        int copied = open_file(copy, "f", REPLICA_DISK_READ);
        uint8_t first = read_byte(copy, copied, 0), second = read_byte(copy, copied, BLOCK);
        assert_in_range(first, 1, 3);
        assert_int_equal(read_byte(copy, copied, SECTOR - 1), first);
        assert_in_range(size_of(copy, copied), 2 * BLOCK, 3 * BLOCK);
        versions[first] = true;
        torn |= read_byte(copy, copied, SECTOR) != first;
        punch_alone |= first == 1 && second == 0;
        write_alone |= first == 3 && second == 1;
        size_alone |= size_of(copy, copied) == 3 * BLOCK && read_byte(copy, copied, 2 * BLOCK) == 0;
        copy->ops->destroy(copy);
    }
    assert_true(versions[1] && versions[2] && versions[3] && torn && punch_alone && write_alone &&
                size_alone);
    replica_disk_memory_crash(disk, REPLICA_DISK_MEMORY_LOSE_ALL, 0);
    file = open_file(disk, "f", REPLICA_DISK_READ);
    assert_int_equal(size_of(disk, file), 2 * BLOCK);
    assert_int_equal(read_byte(disk, file, 0) + read_byte(disk, file, BLOCK), 2);
    assert_int_equal(replica_disk_memory_stats(disk)->allocated_bytes, 2 * BLOCK);
    disk->ops->destroy(disk);
}

static void a_name_is_durable_only_with_its_directories(void **state)
{
    (void)state;
    struct replica_disk *disk = new_disk();
    disk->ops->close(disk, durable_file(disk));
    assert_int_equal(disk->ops->make_directory(disk, "d"), 0);
    assert_int_equal(disk->ops->link(disk, "f", "d/g"), 0);
    assert_int_equal(disk->ops->remove(disk, "f"), 0);
    sync_path(disk, "d");
    bool seen[2][2] = {{false}};
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct replica_disk *copy = crashed_copy(disk, REPLICA_DISK_MEMORY_LOSE_SOME, seed);
        bool has_old = exists(copy, "f"), has_new = exists(copy, "d/g");
        seen[has_old][has_new] = true;
        assert_int_equal(has_new, exists(copy, "d"));
        assert_int_equal(replica_disk_memory_stats(copy)->allocated_bytes,
                         has_old || has_new ? 2 * BLOCK : 0);
        copy->ops->destroy(copy);
    }
    assert_true(seen[0][0] && seen[0][1] && seen[1][0] && seen[1][1]);
    sync_path(disk, ".");
    replica_disk_memory_crash(disk, REPLICA_DISK_MEMORY_LOSE_ALL, 0);
    assert_true(exists(disk, "d/g"));
    assert_false(exists(disk, "f"));
    disk->ops->destroy(disk);
}

static void a_failed_sync_loses_data_that_reads_still_return(void **state)
{
    (void)state;
    struct replica_disk *disk = new_disk();
    int file = durable_file(disk);
    for (uint64_t i = 0; i < 64; i++)
        assert_int_equal(write_block(disk, file, i, 2), 0);
    replica_disk_memory_fail(disk, 0, 1, REPLICA_E_IO);
    assert_int_equal(disk->ops->sync(disk, file), REPLICA_E_IO);
    assert_int_equal(disk->ops->sync(disk, file), 0);
    for (uint64_t i = 0; i < 64; i++)
        assert_int_equal(read_byte(disk, file, i * BLOCK), 2);
    disk->ops->drop_cache(disk, file);
    size_t lost = 0;
    for (uint64_t i = 0; i < 64; i++)
        lost += read_byte(disk, file, i * BLOCK) != 2;
    assert_true(lost > 0);
    disk->ops->destroy(disk);
}

static void a_fault_hits_the_chosen_operations(void **state)
{
    (void)state;
    struct replica_disk *disk = new_disk();
    int file = durable_file(disk);
    replica_disk_memory_fail(disk, 1 /* succeeds */, 2 /* fail */, REPLICA_E_NOSPACE);
    assert_int_equal(write_block(disk, file, 0, 2), 0);
    assert_int_equal(disk->ops->remove(disk, "f"), REPLICA_E_NOSPACE);
    assert_int_equal(write_block(disk, file, 1, 2), REPLICA_E_NOSPACE);
    assert_int_equal(read_byte(disk, file, BLOCK), 1);
    assert_true(exists(disk, "f"));
    replica_disk_memory_set_can_punch(disk, false);
    assert_int_equal(disk->ops->punch(disk, file, 0, BLOCK), REPLICA_E_REFUSED);
    disk->ops->destroy(disk);
}

static void a_suspended_fault_neither_hits_nor_counts_operations(void **state)
{
    (void)state;
    struct replica_disk *disk = new_disk();
    int file = durable_file(disk);
    replica_disk_memory_fail(disk, 1 /* succeeds */, 1 /* fails */, REPLICA_E_IO);
    replica_disk_memory_suspend_fault(disk, true);
    for (int i = 0; i < 3; i++)
        assert_int_equal(read_byte(disk, file, 0), 1);
    replica_disk_memory_suspend_fault(disk, false);
    assert_int_equal(write_block(disk, file, 0, 2), 0);
    assert_int_equal(write_block(disk, file, 0, 2), REPLICA_E_IO);
    disk->ops->destroy(disk);
}

static void only_allocated_blocks_count_against_the_limit(void **state)
{
    (void)state;
    struct replica_disk *disk = new_disk();
    int file = durable_file(disk);
    uint64_t last = (UINT64_C(1) << 40) / BLOCK - 1, free_bytes = 0;
    replica_disk_memory_set_limit(disk, 3 * BLOCK);
    assert_int_equal(write_block(disk, file, last, 2), 0);
    assert_int_equal(write_block(disk, file, 2, 2), REPLICA_E_NOSPACE);
    assert_int_equal(write_block(disk, file, 1, 2), 0);
    assert_int_equal(disk->ops->punch(disk, file, 0, BLOCK + 1), 0);
    assert_int_equal(disk->ops->remove(disk, "f"), 0);
    assert_int_equal(disk->ops->free_bytes(disk, &free_bytes), 0);
    assert_int_equal(free_bytes, BLOCK);
    disk->ops->close(disk, file);
    assert_int_equal(disk->ops->free_bytes(disk, &free_bytes), 0);
    assert_int_equal(free_bytes, 3 * BLOCK);
    disk->ops->destroy(disk);
}

static void damage_is_durable_and_spares_copies(void **state)
{
    (void)state;
    struct replica_disk *disk = new_disk();
    assert_false(replica_disk_memory_flip_any(disk, 1));
    assert_false(replica_disk_memory_misdirect(disk, 1));
    int file = durable_file(disk);
    struct replica_disk *before = crashed_copy(disk, REPLICA_DISK_MEMORY_LOSE_NOTHING, 0);
    assert_int_equal(replica_disk_memory_flip(disk, "f", 2 * BLOCK, 1), REPLICA_E_NOTFOUND);
    assert_int_equal(replica_disk_memory_flip(disk, "f", 7, 1 /* bit */), 0);
    disk->ops->drop_cache(disk, file);
    assert_int_equal(read_byte(disk, file, 7), 3);
    assert_int_equal(read_byte(before, open_file(before, "f", REPLICA_DISK_READ), 7), 1);
    assert_true(replica_disk_memory_misdirect(disk, 1));
    assert_int_equal(read_byte(disk, file, 7), read_byte(disk, file, BLOCK + 7));
    assert_true(replica_disk_memory_flip_any(disk, 1));
    size_t differences = 0;
    for (uint64_t i = 0; i < BLOCK; i++)
        differences += read_byte(disk, file, i) != read_byte(disk, file, BLOCK + i);
    assert_int_equal(differences, 1);
    before->ops->destroy(before);
    disk->ops->destroy(disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(unsynced_changes_survive_in_any_combination),
        cmocka_unit_test(a_name_is_durable_only_with_its_directories),
        cmocka_unit_test(a_failed_sync_loses_data_that_reads_still_return),
        cmocka_unit_test(a_fault_hits_the_chosen_operations),
        cmocka_unit_test(a_suspended_fault_neither_hits_nor_counts_operations),
        cmocka_unit_test(only_allocated_blocks_count_against_the_limit),
        cmocka_unit_test(damage_is_durable_and_spares_copies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
