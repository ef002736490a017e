/* Pages in the kernel that no longer match their file: an app has changed the file, or a write to it has failed.
 *
 * The next open drops them. If the file is open already, a worker has the kernel drop them at once. That waits for the reads
 * and writes of the file that are under way, so nobody waits for the worker, and a file has only one at a time. */
#include "mount/notifier.h"
#include "mount/opened.h"
#include "mount/session.h"

#include <stdlib.h>

struct page_drop {
    struct node_job job;
    struct node_mount *mount;  /* kept */
    struct mount_inode *inode; /* held */
};

static void run_drop(struct node_job *job)
{
    const struct page_drop *drop = (struct page_drop *)job;
    struct replica_buffer notices;
    unsigned due;
    replica_buffer_init(&notices);
    do {
        due = atomic_load(&drop->inode->drops);
        mount_notifier_add_inode(&notices, drop->inode->number, true);
        mount_session_notify(drop->mount, &notices);
    } while (atomic_fetch_sub(&drop->inode->drops, due) != due);
    replica_buffer_close(&notices);
}

static void end_drop(struct node_job *job)
{
    struct page_drop *drop = (struct page_drop *)job;
    mount_inodes_leave(&drop->mount->inodes, drop->inode);
    mounts_let_go(drop->mount);
    free(drop);
}

static void submit_drop(void *context)
{
    struct page_drop *drop = context;
    struct node_workers *notifier = node_get_notifier(drop->mount->node);
    if (notifier != NULL) {
        node_workers_submit(notifier, &drop->job);
        return;
    }
    atomic_store(&drop->inode->drops, 0); /* The node is stopping. */
    end_drop(&drop->job);
}

/* Without memory, a program that has the file open goes on with the pages that the kernel has. */
void mount_pages_drop(struct node_mount *mount, struct mount_inode *inode)
{
    struct page_drop *drop;
    mount_file_outdate(mount, inode);
    if (atomic_load(&mount->is_closed) || !mount_file_is_open(mount, inode) ||
        (drop = malloc(sizeof *drop)) == NULL)
        return;
    if (atomic_fetch_add(&inode->drops, 1) > 0) {
        free(drop);
        return;
    }
    *drop = (struct page_drop){
        .job = {.run = run_drop, .done = end_drop, .post = {.call = submit_drop, .context = drop}},
        .mount = mount,
        .inode = mount_inodes_use(&mount->inodes, inode->number)};
    mounts_keep(mount);
    node_loop_post(node_get_loop(mount->node), &drop->job.post);
}
