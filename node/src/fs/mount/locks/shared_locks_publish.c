/* The commit of the written files. Each is published as its close would do it, so that its appends are merged; the core puts
 * them into one commit. A publication of the whole view follows, which waits for changes of names whose programs have been
 * interrupted, and takes the edits that were made through the API. */
#include "fs/mount/locks/shared_locks.h"

#include "fs/mount/edits/saves.h"
#include "fs/mount/shared/shared_follow.h"

#include <stdlib.h>

struct publication {
    struct mount_shared_waiter *waiter;
    struct mount_writable files;
    size_t left;
    int code; /* the first failure */
    struct mount_shared_waiter parts[];
};

static void on_view_published(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct mount_shared_waiter *waiter = context;
    if (!final)
        return;
    mount_shared_report(waiter->mount, (struct replica_path){"", 0}, code, result, n);
    waiter->done(waiter, code);
}

static void publish_view(struct mount_shared_waiter *waiter)
{
    struct node_mount *mount = waiter->mount;
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_PUBLISH,
                                                .view = mount->origin.view,
                                                .path = {"", 0},
                                                .timeout_ms = mounts_read_timeout_ms(mount)};
    if (mount->options.read_only || mount->mounts->is_stopped)
        waiter->done(waiter, mount->options.read_only ? 0 : REPLICA_E_CANCELLED);
    else
        node_request(mount->node, &request, on_view_published, waiter);
}

static void end_part(struct publication *all, int code)
{
    struct mount_shared_waiter *waiter = all->waiter;
    all->code = all->code != 0 ? all->code : code;
    if (--all->left > 0)
        return;
    code = all->code;
    mount_inodes_leave_writable(&waiter->mount->inodes, &all->files);
    free(all);
    if (code == 0)
        publish_view(waiter);
    else
        waiter->done(waiter, code);
}

/* Writes that were discarded cannot outlast the lock, and the close of their file reports them. */
static void on_published(struct mount_shared_waiter *part, int code)
{
    const struct publication *all = part->context;
    const bool is_lost = mount_shared_files_is_lost(all->waiter->mount, all->files.inodes[part - all->parts]);
    end_part(part->context, is_lost ? 0 : code);
}

static void publish_files(void *context)
{
    struct mount_shared_waiter *waiter = context;
    struct mount_writable files = {0};
    const int rv = mount_shared_files_hold(waiter->mount, &files);
    struct publication *all = rv != 0 ? NULL : malloc(sizeof *all + files.n * sizeof *all->parts);
    if (all == NULL) {
        mount_inodes_leave_writable(&waiter->mount->inodes, &files);
        waiter->done(waiter, REPLICA_E_NOMEM);
        return;
    }
    *all = (struct publication){.waiter = waiter, .files = files, .left = files.n + 1};
    for (size_t i = 0; i < files.n; i++) {
        all->parts[i] = (struct mount_shared_waiter){.done = on_published, .context = all};
        if (mount_saves_is_spared(waiter->mount, files.inodes[i]))
            end_part(all, 0);
        else
            mount_shared_files_publish(waiter->mount, files.inodes[i], &all->parts[i]);
    }
    end_part(all, 0);
}

void mount_shared_locks_publish_all(struct node_mount *mount, struct mount_shared_waiter *waiter)
{
    waiter->mount = mount;
    if (!node_mounts_flush(mount->mounts, &mount->origin.view, publish_files, waiter))
        publish_files(waiter);
}
