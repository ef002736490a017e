/* A READ either fills the kernel's pages, or is *direct*. The two differ in how they keep later appends out:
 *
 *   - A direct READ may be short, so it ends where the committed bytes do.
 *   - A short reply for pages would end the file. But the kernel has locked these pages, and an append to their range waits for
 *     that before it is sent (fuse_direct_io), so the READ only has to outwait the one that is under way. */
#include "fs/mount/shared/shared_appends.h"

#include "fs/mount/calls/opened.h"
#include "fs/mount/calls/operations.h"
#include "fs/mount/kernel/interrupt.h"
#include "fs/mount/kernel/notifier.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/shared/shared_files.h"
#include "fs/mount/shared/shared_pages.h"
#include "fs/mount/snapshot/shown.h"

#include "fs/mountd/wire.h"
#include "replica/error.h"
#include "replica/number.h"

#include <errno.h>
#include <stdlib.h>

/* Commits for one READ of pages. Before Linux 6.6 appends do not wait for it, and a busy writer must not starve it. */
#define COMMITS_MAX 8

bool mount_shared_appends_bypass_cache(const struct node_mount *mount, const struct fuse_file_info *info)
{
    if (!mount->options.shared || !(info->flags & O_APPEND))
        return false;

    const int access = info->flags & O_ACCMODE;
    if (access != O_RDWR)
        return access == O_WRONLY;
    return wire_offers(&mount->saved.init.body, WIRE_DIRECT_IO_ALLOW_MMAP);
}

/* The ranges of a file. Bytes from `placed` to `size` have been appended here, and may still move. */
struct extent {
    uint64_t placed, size;
};

/* The size is read first, so an append that it includes is in the record by now, or still being made. */
static struct extent measure_file(struct node_mount *mount, const struct mount_inode *inode)
{
    const uint64_t size = mount_shared_update_open_size(mount, inode);
    uint64_t placed = size;

    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_unpublished *file = inode->unpublished;
    if (file != NULL && file->has_appends)
        placed = replica_min(placed, replica_writes_first_append(&file->writes));
    if (file != NULL && file->is_appending)
        placed = replica_min(placed, file->appending_at);
    pthread_mutex_unlock(&mount->inodes.lock);

    return (struct extent){.placed = placed, .size = size};
}

static bool reaches_appends(struct extent extent, uint64_t offset, size_t n)
{
    return extent.placed < extent.size && offset + n > extent.placed && offset < extent.size;
}

static size_t count_below(uint64_t end, uint64_t offset, size_t n)
{
    return offset >= end ? 0 : (size_t)replica_min(n, end - offset);
}

/* Replies to appends */

struct append_reply {
    struct node_job job;      /* first */
    struct node_mount *mount; /* kept */
    fuse_req_t req;
    uint64_t inode, offset;
    size_t n;
};

static void drop_old_end(struct node_job *job)
{
    const struct append_reply *reply = (struct append_reply *)job;
    struct replica_buffer notices = {0};

    mount_notifier_add_range(&notices, reply->inode, reply->offset, reply->n);
    mount_session_notify(reply->mount, &notices);
    replica_buffer_close(&notices);
}

static void send_append_reply(struct node_job *job)
{
    struct append_reply *reply = (struct append_reply *)job;

    fuse_reply_write(reply->req, reply->n);
    mounts_let_go(reply->mount);
    free(reply);
}

static void submit_append_reply(void *context)
{
    struct append_reply *reply = context;
    struct node_workers *droppers = node_get_page_droppers(reply->mount->node);

    if (droppers == NULL) /* The node is stopping. */
        send_append_reply(&reply->job);
    else
        node_workers_submit(droppers, &reply->job);
}

void mount_shared_appends_reply(fuse_req_t req, const struct mount_inode *inode, uint64_t offset, size_t n)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct append_reply *reply = inode->size.has_pages ? malloc(sizeof *reply) : NULL;
    if (reply == NULL) {
        fuse_reply_write(req, n);
        return;
    }

    *reply = (struct append_reply){.job = {.run = drop_old_end,
                                           .done = send_append_reply,
                                           .post = {.call = submit_append_reply, .context = reply}},
                                   .mount = mount,
                                   .req = req,
                                   .inode = inode->number,
                                   .offset = offset,
                                   .n = n};
    mounts_keep(mount);
    node_loop_post(node_get_loop(mount->node), &reply->job.post);
}

/* Reads that wait */

struct waiting_read {
    struct mount_wait wait; /* first */
    struct mount_shared_waiter waiter;
    struct mount_inode *inode; /* held */
    bool is_direct;
    unsigned commits;
    fuse_req_t req; /* after the wait */
    struct mount_interrupt interrupt;
    struct node_file_reading reading;
    char data[];
};

static void on_read(struct node_file_reading *reading, int code, size_t n)
{
    struct waiting_read *read = reading->context;
    struct node_mount *mount = read->wait.mount;

    if (code == 0)
        fuse_reply_buf(read->req, read->data, n);
    else if (read->interrupt.is_due)
        fuse_reply_err(read->req, EINTR);
    else
        fuse_reply_err(read->req, mount_attributes_errno(code));

    mount_inodes_leave(&mount->inodes, read->inode);
    free(read);
    mounts_let_go(mount);
}

static bool is_interrupted(struct node_file_reading *reading)
{
    struct waiting_read *read = reading->context;
    return mount_interrupt_poll(&read->interrupt, read->req);
}

/* An interrupted request has had its reply. */
static void fail_read(struct waiting_read *read, int code)
{
    mount_inodes_leave(&read->wait.mount->inodes, read->inode);
    mount_wait_end(&read->wait, mount_attributes_errno(code));
    free(read);
}

static void begin_reading(struct waiting_read *read, bool is_committed)
{
    struct node_mount *mount = read->wait.mount;
    struct node_file_reading *reading = &read->reading;

    /* A file that another node has removed keeps its bytes. */
    const int rv = mount_shared_files_catch_up(mount, read->inode);
    if (rv != 0 && rv != REPLICA_E_STALE) {
        fail_read(read, rv);
        return;
    }

    if (!read->is_direct)
        mount_shared_pages_renew(mount, read->inode->number, reading->offset, reading->n);
    else if (is_committed)
        reading->n = count_below(measure_file(mount, read->inode).placed, reading->offset, reading->n);

    read->req = mount_wait_take(&read->wait);
    mounts_keep(mount);
    mount_wait_end(&read->wait, 0);

    reading->file = read->inode->file;
    node_file_read_later(reading);
}

static bool needs_commit(const struct waiting_read *read)
{
    const unsigned commits_max = read->is_direct ? 1 : COMMITS_MAX;

    return read->commits < commits_max && reaches_appends(measure_file(read->wait.mount, read->inode),
                                                          read->reading.offset, read->reading.n);
}

/* STALE: another node has removed the file, so the appends will never move. */
static void continue_read(struct mount_shared_waiter *waiter, int code)
{
    struct waiting_read *read = waiter->context;
    struct node_mount *mount = read->wait.mount;

    if (mount->mounts->is_stopped || read->wait.req == NULL) {
        fail_read(read, REPLICA_E_CANCELLED);
    } else if (code == REPLICA_E_STALE) {
        begin_reading(read, false);
    } else if (code != 0) {
        fail_read(read, code);
    } else if (needs_commit(read)) {
        read->commits++;
        mount_shared_files_publish(mount, read->inode, waiter);
    } else {
        begin_reading(read, true);
    }
}

static void start_read(struct mount_wait *wait)
{
    struct waiting_read *read = (struct waiting_read *)wait;

    continue_read(&read->waiter, 0);
}

static void delay_read(fuse_req_t req, const struct mount_inode *inode, size_t n, uint64_t offset,
                       bool is_direct)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct waiting_read *read = malloc(sizeof *read + n);
    if (read == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }

    *read = (struct waiting_read){.waiter = {.done = continue_read, .context = read},
                                  .inode = mount_inodes_use(&mount->inodes, inode->number),
                                  .is_direct = is_direct,
                                  .reading = {.data = read->data,
                                              .n = n,
                                              .offset = offset,
                                              .timeout_ms = mounts_read_timeout_ms(mount),
                                              .verifies = mount->options.verifies,
                                              .done = on_read,
                                              .is_abandoned = is_interrupted,
                                              .context = read}};
    mount_wait_begin(&read->wait, req, start_read);
}

/* At the end of a file, the kernel asks for its size before it reads pages, but not before a direct READ. */
static bool has_news(struct node_mount *mount, struct mount_inode *inode)
{
    mount_shared_poll(mount);
    return mount_lookup_at(mount, inode, NULL) == 0 && inode->is_behind;
}

void mount_shared_appends_on_read(fuse_req_t req, fuse_ino_t number, size_t size, off_t offset,
                                  struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *inode = mount_file_inode(req, number);
    const bool is_direct = info->lock_owner != 0; /* The kernel names the owner only then. */
    const uint64_t first = (uint64_t)offset;
    size_t n = (size_t)replica_min(size, MOUNT_DATA_MAX);

    if (!is_direct)
        inode->size.has_pages = true;

    const struct extent extent = measure_file(mount, inode);
    const bool is_at_end = is_direct && first + n > extent.size && inode->file != NULL;
    if (reaches_appends(extent, first, n) || (is_at_end && has_news(mount, inode))) {
        delay_read(req, inode, n, first, is_direct);
        return;
    }

    if (is_direct)
        n = count_below(extent.placed, first, n);
    mount_file_on_read(req, number, n, offset, info);
}
