/* An upgrade resumes the mounts of the previous release. If a test here fails, records.h says what to do. */
/* Labels: threaded */
#include "replica_support.h"

#include "fs/mount/resume/state.h"
#include "fs/mount/snapshot/shown.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <unistd.h>

static struct node_mount *restore_file(const char *path)
{
    const int fds[] = {memfd_create("journal", 0), memfd_create("journal", 0)}, file = open(path, O_RDONLY);
    struct node_mount *mount = calloc(1, sizeof *mount);
    mount->options.fd = -1;
    mount->users = 1;
    pthread_mutex_init(&mount->lock, NULL);
    mount_locks_init(&mount->locks);
    assert_int_equal(mount_inodes_init(&mount->inodes), 0);
    assert_true(sendfile(fds[0], file, NULL, 1 << 20) > 0);
    close(file);
    assert_int_equal(mount_state_restore(mount, fds, 0 /* ticket */), 0);
    return mount;
}

/* In a manual mount, a program has renamed d/a to d/f and locked its bytes 10 to 19. It has that file, an unlinked file
 * and d open. */
static void a_previous_journal_is_restored(void **state)
{
    struct node_mount *mount = restore_file(PREVIOUS_JOURNAL);
    const struct mount_inode *file = mount_inodes_find(&mount->inodes, (struct replica_path){"d/f", 3}),
                             *other;
    const struct mount_lock *lock;
    (void)state;
    assert_true(mount->options.manual && !mount->options.read_only);
    assert_int_equal(mount->saved.init.header.opcode, FUSE_INIT);
    assert_null(mount_inodes_find(&mount->inodes, (struct replica_path){"d/a", 3}));
    assert_non_null(file);
    assert_true(file->found.kind == REPLICA_KIND_FILE && file->found.draft && file->standing == MOUNT_LINKED);
    assert_int_equal(mount->handles.n, 3);
    assert_int_equal(mount->inodes.writable.n, 2);
    struct node_mounts mounts = {0};
    struct replica_buffer drafts = {0};
    replica_list_append(&mounts.all, &mount->link);
    node_mounts_list_drafts(&mounts, &drafts);
    replica_list_remove(&mounts.all, &mount->link);
    assert_int_equal(drafts.size / sizeof(uint64_t), mount->sources.n); /* Both files are drafts. */
    replica_buffer_close(&drafts);
    other = REPLICA_ITEM(file->among_writable.prev, struct mount_inode, among_writable); /* of two */
    assert_int_equal(other->standing, MOUNT_UNLINKED);
    lock = mount_locks_conflict(&mount->locks,
                                &(struct mount_lock){.key = file->lock_key, .last = 99, .type = F_RDLCK});
    assert_true(lock != NULL && lock->first == 10 && lock->last == 19);
    mounts_let_go(mount);
}

static void the_saved_hashes_do_not_change(void **state)
{
    const struct replica_id volume = {{1}}, object = {{2}};
    const struct replica_blob blobs[] = {
        {.kind = REPLICA_BLOB_INLINE, .data = (const uint8_t *)"x", .size = 1},
        {.kind = REPLICA_BLOB_CONTENT, .content = {{3}, 1000}},
        {.kind = REPLICA_BLOB_DRAFT, .draft = 4}};
    uint64_t sum = mount_attributes_hash_object(&volume, &object);
    (void)state;
    for (size_t i = 0; i < sizeof blobs / sizeof blobs[0]; i++)
        sum += mount_attributes_hash_blob(&volume, &blobs[i]);
    assert_int_equal(sum, 0x7c6be218ff0bbbf4u);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_previous_journal_is_restored),
                                       cmocka_unit_test(the_saved_hashes_do_not_change)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
