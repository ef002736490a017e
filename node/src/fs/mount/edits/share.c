/* A file of a mounted view whose bytes an app changes. It does so through the file that programs there have open, or open
 * meanwhile: with a file of its own it would give the name a draft that they know nothing of, and what they write from then on
 * would be lost. So the inode goes on with the new bytes, as after a program's own write (draft.c). */
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/edits/tracker.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"

#include <stdlib.h>

struct node_mounts_share {
    struct mount_tracker tracker; /* Its mount is kept, and its inode is open. */
};

int node_mounts_share_open(const struct node_mounts *mounts, const struct replica_id *view,
                           struct replica_path path, struct node_mounts_share **ret_share,
                           struct node_file **ret_file)
{
    struct node_mount *mount = mounts == NULL ? NULL : mounts_find_view(mounts, view);
    struct node_mounts_share *share;
    struct mount_inode *inode;
    int rv;
    if (mount == NULL || mount->picture == NULL || mount->options.read_only)
        return 0;
    share = calloc(1, sizeof *share);
    if (share == NULL)
        return REPLICA_E_NOMEM;
    inode = mount_lookup_path(mount, path);
    rv = inode == NULL ? REPLICA_E_STALE : mount_file_open(mount, inode, false);
    if (rv == 0) {
        mounts_keep(mount);
        mount_tracker_init(&share->tracker, mount, inode);
        *ret_share = share;
        *ret_file = inode->file;
        node_files_keep(inode->file);
    } else {
        free(share);
    }
    if (inode != NULL)
        mount_inodes_leave(&mount->inodes, inode);
    return rv == REPLICA_E_STALE ? REPLICA_E_BUSY : rv;
}

struct node_file_tracker *node_mounts_share_tracker(struct node_mounts_share *share)
{
    return share == NULL ? NULL : &share->tracker.base;
}

uint64_t node_mounts_share_inode(const struct node_mounts_share *share)
{
    return share == NULL ? 0 : share->tracker.inode->number;
}

void node_mounts_share_close(struct node_mounts_share **share)
{
    struct node_mounts_share *gone = *share;
    *share = NULL;
    if (gone == NULL)
        return;
    mount_handles_update_source(gone->tracker.mount, gone->tracker.inode);
    mount_file_close(gone->tracker.mount, gone->tracker.inode, false);
    mounts_let_go(gone->tracker.mount);
    free(gone);
}
