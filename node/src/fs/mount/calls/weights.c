#include "fs/mount/calls/weights.h"

#include "fs/files/file_preload.h"
#include "fs/files/file_source.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/calls/shards.h"
#include "fs/mount/kernel/interrupt.h"
#include "fs/mount/kernel/passthrough.h"
#include "fs/mount/kernel/session.h"
#include "gossip/planner.h"

#include <stdlib.h>

/* Direct I/O makes reads of 8 KiB three times as costly, and an open does not tell how the program will read. So
 * the file's name has to. */
bool mount_weights_is_model(struct node_mount *mount, struct mount_inode *inode)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    if (mount_inodes_path(&mount->inodes, inode, NULL, text, &path) != 0)
        return false;
    return gossip_planner_is_model(path);
}

/* The load of such a file brings it into the page cache of the node's copy, from the network or for a check. */
static bool is_cold(struct node_file *file)
{
    return !node_file_source_is_local(file) || node_file_source_unchecked(file) > 0;
}

/* Each mmap of a direct descriptor drops the inode's pages (fuse_file_mmap in fs/fuse/file.c), so only a sole open gets one.
 * A direct read waits for its request, so the node must be able to tell a fatal signal from a harmless one. */
bool mount_weights_bypass_cache(fuse_req_t req, struct mount_inode *inode)
{
    struct node_mount *mount = fuse_req_userdata(req);
    if (!mount->options.read_only || mount->options.shared || mount->options.verifies)
        return false;
    pthread_mutex_lock(&mount->inodes.lock);
    const bool may_bypass = mount_found_is_large(&inode->found) && inode->opens == 1 &&
                            wire_offers(&mount->saved.init.body, WIRE_DIRECT_IO_ALLOW_MMAP);
    pthread_mutex_unlock(&mount->inodes.lock);
    return may_bypass && is_cold(inode->file) && mount_weights_is_model(mount, inode) &&
           mount_interrupt_sees_signals(req);
}

struct waiting_open {
    struct node_job job;
    struct node_file_preloading preloading;
    struct node_mount *mount;  /* kept */
    struct mount_inode *inode; /* held by the handle */
    fuse_req_t req;            /* NULL: it has been answered */
    uint64_t id;
    struct fuse_file_info info;
    bool is_required; /* The open fails if it does not wait. */
    struct mount_interrupt interrupt;
};

/* If the session is being left to the next node, that node gets the open again. */
static void run_reply(struct node_job *job)
{
    struct waiting_open *open = (struct waiting_open *)job;
    if (!mount_session_enter(open->mount))
        return;
    mount_file_finish_open(open->req, open->inode, open->id, &open->info);
    open->req = NULL;
    mount_session_leave(open->mount);
}

static void free_open(struct node_job *job)
{
    struct waiting_open *open = (struct waiting_open *)job;
    if (open->req != NULL)
        fuse_reply_none(open->req);
    node_file_preload_end(&open->preloading);
    mounts_let_go(open->mount);
    free(open);
}

static void on_preloaded(void *context)
{
    struct waiting_open *open = context;
    struct node_workers *movers = node_get_movers(open->mount->node);
    if (movers != NULL)
        node_workers_submit(movers, &open->job);
    else
        free_open(&open->job);
}

static bool is_abandoned(void *context)
{
    struct waiting_open *open = context;

    if (atomic_load(&open->mount->is_closed))
        return true;
    if (open->is_required)
        return mount_interrupt_poll(&open->interrupt, open->req);
    return mount_interrupt_may_be_stopping(open->req);
}

static bool wants_preload(struct node_mount *mount, const struct mount_inode *inode)
{
    if (!mount->options.preloads)
        return false;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool wants = mount_found_is_large(&inode->found) && inode->copy == 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    return wants;
}

bool mount_weights_preload(fuse_req_t req, struct mount_inode *inode, uint64_t id,
                           const struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    const bool is_required = passthrough_awaits_check(mount, inode, id);
    if (!is_required && !wants_preload(mount, inode))
        return false;

    struct waiting_open *open = malloc(sizeof *open);
    if (open == NULL)
        return false;
    *open =
        (struct waiting_open){.job = {.run = run_reply, .done = free_open},
                              .preloading = {.file = inode->file,
                                             .needs_descriptor = is_required || atomic_load(&mount->passes),
                                             .done = on_preloaded,
                                             .is_abandoned = is_abandoned,
                                             .context = open},
                              .mount = mount,
                              .inode = inode,
                              .req = req,
                              .id = id,
                              .is_required = is_required,
                              .info = *info};
    if (!is_required)
        open->preloading.shards = mount_shards_find(mount, inode);

    mounts_keep(mount);
    node_file_preload(&open->preloading);
    return true;
}
