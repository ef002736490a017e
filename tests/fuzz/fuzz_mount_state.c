/* The journal of a mount. The input's first byte selects its meaning: the bytes of a journal file, or a series of records, each
 * with a byte for its kind and one for its size. A state that is accepted must be accepted again after a rewrite, unchanged. */
#include "fs/mount/calls/handles.h"
#include "fs/mount/resume/requests.h"
#include "fs/mount/resume/state.h"

#include <assert.h>
#include <stdlib.h>
#include <unistd.h>

static struct node_mount *new_mount(void)
{
    struct node_mount *mount = calloc(1, sizeof *mount);
    assert(mount != NULL);
    mount->options.fd = -1;
    mount->users = 1;
    pthread_mutex_init(&mount->lock, NULL);
    mount_locks_init(&mount->locks);
    if (mount_inodes_init(&mount->inodes) != 0)
        abort();
    return mount;
}

/* Most records need an inode, so the journal starts with a directory (2) and an open file (3) in it. */
static void write_start(void *journal)
{
    const struct record_inode inodes[] = {{.number = 2, .kind = REPLICA_KIND_DIRECTORY},
                                          {.number = 3, .kind = REPLICA_KIND_FILE}};
    for (uint64_t i = 0; i < 2; i++) {
        const struct record_name name = {.parent = i + 1, .inode = i + 2};
        const struct record_open open = {.handle = i, .inode = i + 2};
        mount_journal_append(journal, RECORD_INODE, &inodes[i], sizeof inodes[i], NULL, 0);
        mount_journal_append(journal, RECORD_NAME, &name, sizeof name, "a", 1);
        mount_journal_append(journal, RECORD_OPEN, &open, sizeof open, NULL, 0);
    }
}

static void make_journal(struct mount_record input, int ret_fds[MOUNT_JOURNAL_FILES])
{
    struct mount_journal journal;
    uint8_t mode = 0, head[2], body[UINT8_MAX];
    if (mount_journal_create(&journal) != 0 || mount_journal_rewrite(&journal, write_start, &journal) != 0)
        abort();
    (void)mount_journal_shift(&input, &mode, 1);
    while (mode != 'F' && mount_journal_shift(&input, head, sizeof head) &&
           mount_journal_shift(&input, body, head[1]))
        mount_journal_append(&journal, head[0], body, head[1], NULL, 0);
    mount_journal_commit(&journal);
    if (mode == 'F' && pwrite(journal.fds[1 - journal.current], input.body, input.size, 0) < 0)
        abort();
    for (size_t i = 0; i < MOUNT_JOURNAL_FILES; i++)
        ret_fds[i] = dup(journal.fds[i]);
    mount_journal_close(&journal);
}

static void check_rewrite(struct node_mount *mount)
{
    struct node_mount *next = new_mount();
    int fds[MOUNT_JOURNAL_FILES];
    mount_journal_close(&mount->inodes.journal);
    if (mount_state_create(mount) != 0 || mount_state_seal(mount, fds) != 0 ||
        mount_state_restore(next, fds, 0) != 0)
        abort();
    assert(next->inodes.n == mount->inodes.n && next->inodes.names_n == mount->inodes.names_n);
    assert(next->handles.n == mount->handles.n && next->sources.n == mount->sources.n);
    assert(next->inodes.writable.n == mount->inodes.writable.n);
    assert(next->locks.n == mount->locks.n && next->requests.n == mount->requests.n);
    mounts_let_go(next);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct node_mount *mount = new_mount();
    int fds[MOUNT_JOURNAL_FILES];
    make_journal((struct mount_record){.body = data, .size = n}, fds);
    if (mount_state_restore(mount, fds, 0 /* ticket */) == 0)
        check_rewrite(mount);
    mounts_let_go(mount);
    return 0;
}
