/* copy_file_range(2) within a mount. A large file is shared, so that none of its data is read or fetched
 * (fs/files/file_share.c), and a small one is copied inside the node.
 *
 * For any other request the reply is EOPNOTSUPP, and the kernel then copies the range by reads and writes. Before it asks, it
 * writes back the dirty pages of both ranges and locks the target. Afterwards it drops the target's pages of that
 * range (__fuse_copy_file_range in fs/fuse/file.c). */
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/calls/operations.h"
#include "fs/mount/edits/draft.h"
#include "fs/mount/edits/edit.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/kernel/threads.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/number.h"

#include <errno.h>

/* The count in a reply has 32 bits, and older kernels ask for any length. Programs repeat the call for the rest. */
#define COPY_SIZE_MAX ((size_t)1 << 30)

/* The new draft has the bytes from its start, so nothing is left to do once the file has it. */
static int await_draft(struct mount_change *change)
{
    return change->beginning.source == NULL ? REPLICA_E_AGAIN : 0;
}

static void on_shared(struct mount_change *change, int code)
{
    node_files_release(&change->source);

    if (code == 0)
        fuse_reply_write(change->req, (size_t)change->n);
    else if (code == REPLICA_E_REFUSED)
        fuse_reply_err(change->req, EOPNOTSUPP);
    else
        fuse_reply_err(change->req, mount_attributes_errno(code));
}

static void share_range(fuse_req_t req, struct node_file *source, struct mount_inode *target, uint64_t offset,
                        size_t n, const struct fuse_file_info *info)
{
    const struct mount_change change = {.mount = fuse_req_userdata(req),
                                        .req = req,
                                        .inode = target,
                                        .source = source,
                                        .act = await_draft,
                                        .done = on_shared,
                                        .keep = UINT64_MAX,
                                        .offset = offset,
                                        .n = n};

    node_files_keep(source);
    mount_saves_note_write(&change, info);
    mount_draft_change(&change);
}

/* A draft costs more than the copy of a chunk. The end of a file is shared all the same, or the file would get a new content. */
static bool is_worth_sharing(struct node_file *source, uint64_t offset, size_t n)
{
    struct node_file_times times;

    node_files_look(source, &times);
    return offset + n > REPLICA_CHUNK_SIZE && (n >= REPLICA_CHUNK_SIZE || offset + n == times.size);
}

/* The kernel neither syncs a file after a copy, nor asks for the removal of its privileges, as it does for a write. */
static bool needs_plain_writes(struct node_mount *mount, struct mount_inode *target, uint64_t handle)
{
    return !mount_handles_opening(mount, handle).is_buffered || mount_change_has_privileges(mount, target) ||
           mount_xattr_has_capabilities(mount, target);
}

void mount_copy_on_copy_file_range(fuse_req_t req, fuse_ino_t source_number, off_t source_offset,
                                   struct fuse_file_info *source_info, fuse_ino_t target_number,
                                   off_t target_offset, struct fuse_file_info *target_info, size_t n,
                                   int flags)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *source = mount_file_inode(req, source_number);
    struct mount_inode *target = mount_file_inode(req, target_number);
    size_t read_n;
    (void)source_info;
    (void)flags;
    n = replica_min(n, COPY_SIZE_MAX);

    /* A shared mount merges the writes of several nodes, so it needs their bytes. After ENOSYS the kernel no longer asks. */
    if (mount->options.shared) {
        fuse_reply_err(req, ENOSYS);
        return;
    }
    if (source->file == NULL || source == target || needs_plain_writes(mount, target, target_info->fh)) {
        fuse_reply_err(req, EOPNOTSUPP);
        return;
    }

    /* The voters keep the data of a file that has left the view only until it is closed. */
    if (source_offset == target_offset && source->standing == MOUNT_LINKED &&
        is_worth_sharing(source->file, (uint64_t)source_offset, n)) {
        share_range(req, source->file, target, (uint64_t)target_offset, n, target_info);
        return;
    }

    if (n <= MOUNT_DATA_MAX && !mount->options.verifies &&
        node_file_read(source->file, mount_buffer, n, (uint64_t)source_offset, &read_n) == 0 && read_n > 0)
        mount_write_on_write(req, target_number, mount_buffer, read_n, target_offset, target_info);
    else
        fuse_reply_err(req, EOPNOTSUPP);
}
