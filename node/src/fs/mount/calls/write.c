/* Writing to open files, and making it durable. */
#include "fs/mount/calls/database.h"
#include "fs/mount/calls/direct.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/calls/operations.h"
#include "fs/mount/edits/draft.h"
#include "fs/mount/edits/edit.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/kernel/size.h"
#include "fs/mount/resume/requests.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/shared/shared_appends.h"
#include "fs/mount/shared/shared_pages.h"
#include "fs/mount/shared/shared_writes.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <string.h>

struct syncing {
    struct mount_wait wait;
    struct node_file_syncing syncing;
    size_t written; /* by the request; 0: it is an FSYNC. */
};

static void synced(struct node_file_syncing *done, int code)
{
    struct syncing *syncing = done->context;
    if (code == 0 && syncing->written > 0 && syncing->wait.req != NULL) {
        fuse_reply_write(syncing->wait.req, syncing->written);
        syncing->wait.req = NULL;
    }
    mount_wait_end(&syncing->wait, mount_attributes_errno(code));
    free(syncing);
}

static void start_sync(struct mount_wait *wait)
{
    struct syncing *syncing = (struct syncing *)wait;
    struct node_file *file = syncing->syncing.file;
    node_file_sync(&syncing->syncing);
    node_files_release(&file);
}

static void sync_file(fuse_req_t req, struct node_file *file, size_t written)
{
    struct syncing *syncing = file == NULL ? NULL : malloc(sizeof *syncing);
    if (syncing == NULL) {
        fuse_reply_err(req, file == NULL ? ESTALE : ENOMEM);
        return;
    }
    node_files_keep(file); /* until start_sync: the mount may be left to the next node before */
    syncing->syncing = (struct node_file_syncing){.file = file, .done = synced, .context = syncing};
    syncing->written = written;
    mount_wait_begin(&syncing->wait, req, start_sync);
}

static void begin_change(const struct mount_change *change, const struct fuse_file_info *info)
{
    mount_saves_note_write(change, info);
    if (change->mount->options.shared && mount_shared_writes_need_commit(change))
        mount_shared_update_commit_before(change, mount_draft_change);
    else
        mount_draft_change(change);
}

static int write_data(struct mount_change *change)
{
    return node_file_write(change->file, change->data, (size_t)change->n, change->offset);
}

/* Whether the last node has made this write. The data alone does not tell, because other nodes may append the same bytes. It
 * decides only if that node died between its two notes in the journal. The second note follows the record of the write. */
static bool is_appended(struct mount_change *change)
{
    bool is_applied;
    const uint64_t end = mount_requests_append_end(change->mount, change->request, &is_applied);
    if (is_applied)
        change->kind = 0;
    if (is_applied || end == 0 || end < change->n)
        return is_applied;
    char *found = malloc((size_t)change->n);
    size_t n = 0;
    is_applied = found != NULL &&
                 node_file_read(change->file, found, (size_t)change->n, end - change->n, &n) == 0 &&
                 n == change->n && memcmp(found, change->data, n) == 0;
    free(found);
    if (is_applied)
        change->offset = end - change->n;
    return is_applied;
}

/* The kernel does not know what other nodes have appended, so its offset may be behind. */
static int append_data(struct mount_change *change)
{
    const uint64_t expected = change->offset;
    struct node_file_times times;
    if (is_appended(change)) {
        change->is_moved = true;
        mount_size_note_change(change->mount, change->inode, true);
        return 0;
    }
    node_files_look(change->file, &times);
    mount_requests_set_append(change->mount, change->request, times.size + change->n, false);

    if (change->is_direct)
        mount_size_begin_append(change->mount, change->inode, times.size);
    const int rv = node_file_append(change->file, change->data, (size_t)change->n, &change->offset);
    if (change->is_direct)
        mount_size_end_append(change->mount, change->inode);

    if (change->offset != expected) {
        change->is_moved = true;
        mount_size_note_change(change->mount, change->inode, change->offset < expected);
    }
    return rv;
}

static void written(struct mount_change *change, int code)
{
    if (change->is_moved && !change->is_direct)
        mount_pages_drop(change->mount, change->inode);
    else if (change->is_moved)
        mount_file_outdate(change->mount, change->inode);
    if (code == 0 && change->syncs)
        sync_file(change->req, change->inode->file, (size_t)change->n);
    else if (code == 0 && change->is_direct)
        mount_shared_appends_reply(change->req, change->inode, change->offset, (size_t)change->n);
    else if (code == 0)
        fuse_reply_write(change->req, (size_t)change->n);
    else
        fuse_reply_err(change->req, mount_attributes_errno(code));
}

void mount_write_on_write(fuse_req_t req, fuse_ino_t number, const char *data, size_t n, off_t offset,
                          struct fuse_file_info *info)
{
    struct mount_inode *inode = mount_file_inode(req, number);
    struct node_mount *mount = fuse_req_userdata(req);
    const bool appends = mount->options.shared && info->flags & O_APPEND && !info->writepage;
    struct mount_change change = {.mount = mount,
                                  .req = req,
                                  .inode = inode,
                                  .kind = appends           ? REPLICA_WRITE_APPEND
                                          : info->writepage ? REPLICA_WRITE_MAPPED
                                                            : REPLICA_WRITE_DATA,
                                  .is_direct = appends && info->lock_owner != 0,
                                  .request = mount_request,
                                  .act = appends ? append_data : write_data,
                                  .done = written,
                                  .keep = UINT64_MAX,
                                  .data = data,
                                  .appends = info->flags & O_APPEND && !info->writepage,
                                  .is_writeback = info->writepage,
                                  .n = n,
                                  .offset = (uint64_t)offset,
                                  .takes_privileges =
                                      mount_takes_privileges && mount_change_has_privileges(mount, inode)};
    if (mount_direct_note_write(&change, info)) {
        change.act = mount_direct_write;
        change.syncs = info->flags & O_DSYNC;
        change.takes_privileges |= mount_xattr_has_capabilities(mount, inode);
    }
    if (!info->writepage)
        mount_shared_pages_renew(mount, number, (uint64_t)offset, n);
    begin_change(&change, info);
}

/* fallocate(2) */

static int allocate(struct mount_change *change)
{
    struct node_file *file = change->file;
    bool keep_size = change->mode & FALLOC_FL_KEEP_SIZE;
    int rv = 0;
    if (change->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE))
        rv = node_file_punch(file, change->offset, change->n);
    if (rv == 0 && !(change->mode & FALLOC_FL_PUNCH_HOLE))
        rv = node_file_allocate(file, change->offset, change->n, keep_size);
    /* The call may change nothing in this version but a newer one. Only the mtime then makes the commit merge. */
    if (rv == 0 && change->mount->options.shared)
        rv = node_file_set_mtime(file, mount_inodes_now_ns());
    return rv;
}

static void answer(struct mount_change *change, int code)
{
    fuse_reply_err(change->req, mount_attributes_errno(code));
}

void mount_write_on_fallocate(fuse_req_t req, fuse_ino_t number, int mode, off_t offset, off_t n,
                              struct fuse_file_info *info)
{
    struct mount_inode *inode = mount_file_inode(req, number);
    const struct mount_change change = {.mount = fuse_req_userdata(req),
                                        .req = req,
                                        .inode = inode,
                                        .act = allocate,
                                        .done = answer,
                                        .keep = UINT64_MAX,
                                        .mode = mode,
                                        .kind = mode == 0                     ? REPLICA_WRITE_EXTEND
                                                : mode == FALLOC_FL_KEEP_SIZE ? 0
                                                                              : REPLICA_WRITE_ZERO,
                                        .n = (uint64_t)n,
                                        .offset = (uint64_t)offset,
                                        /* the kernel does not say who may keep them */
                                        .takes_privileges =
                                            fuse_req_ctx(req)->uid != 0 &&
                                            mount_change_has_privileges(fuse_req_userdata(req), inode)};
    if (mode & ~(FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE))
        fuse_reply_err(req, EOPNOTSUPP);
    else
        begin_change(&change, info);
}

/* fsync(2) */

void mount_write_on_fsync(fuse_req_t req, fuse_ino_t number, int data_only, struct fuse_file_info *info)
{
    struct mount_inode *inode = mount_file_inode(req, number);
    (void)data_only;
    (void)info;

    mount_saves_note_fsync(fuse_req_userdata(req), inode);
    sync_file(req, inode->file, 0);
}

/* Of a directory: the names in it survive a loss of power. Of the root: the volume is committed. If another process has
 * mounted the volume, any directory may be the root that a container sees, and the kernel does not say which.
 * A supervised mount is the machine's own, where databases must not commit at each transaction. */
void mount_write_on_fsyncdir(fuse_req_t req, fuse_ino_t number, int data_only, struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    const bool is_foreign =
        mount->options.fd >= 0 && !mount->is_lent && !mount->is_displaced && !mount->options.supervised;
    (void)data_only;
    (void)info;
    if (number == MOUNT_ROOT || is_foreign)
        mount_database_note_sync(mount, number);
    mount_flush_directory(req, number == MOUNT_ROOT || is_foreign);
}
