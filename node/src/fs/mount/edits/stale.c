/* Files that leave the view while they are open for writing.
 *
 * An application on this node that removes or replaces such a file does what unlink(2) and rename(2) do, so writes go on
 * and end with the file. A reload is different: the writer cannot know that another node has renamed, replaced or removed
 * its file, and what it writes would never be published. Those writes fail with ESTALE, as on NFS. A file with uncommitted
 * changes is not affected, because the view's own version hides the snapshot's. */
#include "fs/mount/calls/opened.h"
#include "fs/mount/snapshot/shown.h"

#include "platform/process/log.h"
#include "replica/error.h"

void mount_stale_find(struct node_mount *mount, bool is_local)
{
    struct mount_writable files;
    if (mount_inodes_hold_writable(&mount->inodes, &files) != 0)
        return; /* The next draft of such a file finds no name, and its write fails then. */
    for (size_t i = 0; i < files.n; i++) {
        struct mount_inode *inode = files.inodes[i];
        if (mount_lookup_at(mount, inode, NULL) != REPLICA_E_STALE || inode->standing != MOUNT_LINKED)
            continue;
        if (is_local)
            mount_inodes_names_unlink(&mount->inodes, inode);
        else
            mount_inodes_names_make_stale(&mount->inodes, inode, false);
    }
    mount_inodes_leave_writable(&mount->inodes, &files);
}

void mount_stale_report(const struct node_mount *mount, struct mount_inode *inode)
{
    if (!atomic_exchange(&inode->is_reported, true))
        node_log(NODE_LOG_WARNING, "write_stale",
                 "path=\"%s\" inode=%llu text=\"a write failed with ESTALE because a reload has replaced or "
                 "removed the open file; the program must open the file again\"",
                 mount->path, (unsigned long long)inode->number);
}
