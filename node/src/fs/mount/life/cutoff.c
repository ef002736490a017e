#include "fs/mount/life/cutoff.h"

#include "fs/mount/kernel/session.h"

#include "platform/process/log.h"
#include "replica/view_unfinished.h"

#include <assert.h>
#include <stdlib.h>

struct cutoff {
    struct node_mounts *mounts;
    struct replica_path_set paths;
    void (*done)(struct node_mounts *mounts);
};

/* Adds the incomplete new files that no commit has taken, and returns whether any file is incomplete. A file
 * that other nodes already see gains nothing by losing its end, and may be a log in a binary format. */
static bool find_incomplete(struct node_mount *mount, struct replica_path_set *paths)
{
    struct mount_writable files;
    bool is_found = false;

    if (mount_inodes_hold_writable(&mount->inodes, &files) != 0)
        return false;

    for (size_t i = 0; i < files.n; i++) {
        const struct mount_inode *inode = files.inodes[i];
        char text[REPLICA_PATH_MAX + 1];
        struct replica_path path;

        pthread_mutex_lock(&mount->inodes.lock);
        const struct mount_save save = inode->save;
        pthread_mutex_unlock(&mount->inodes.lock);
        if (inode->standing != MOUNT_LINKED || !mount_save_is_incomplete(&save, node_now_ms()))
            continue;

        is_found = true;
        const bool needs_mark = save.kind == MOUNT_SAVE_NEW && !save.is_published;
        if (needs_mark && mount_inodes_path(&mount->inodes, inode, NULL, text, &path) == 0)
            (void)replica_path_set_add(paths, path); /* Without memory, the file is committed as it is. */
    }

    mount_inodes_leave_writable(&mount->inodes, &files);
    return is_found;
}

static int interrupt_saves(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct cutoff *cutoff = context;
    uint64_t removals_n;

    const int rv = replica_view_unfinished_interrupt(view, &cutoff->paths, log, &removals_n);
    if (rv == 0 && removals_n > 0)
        node_log(NODE_LOG_WARNING, "removals_undone",
                 "view=\"%s\" paths=%llu text=\"the node stopped while a program was saving a file, so the "
                 "files whose removal was waiting for that save stay\"",
                 replica_view_info(view)->options.label, (unsigned long long)removals_n);
    return rv;
}

static void on_interrupted(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct cutoff *cutoff = context;
    (void)code;
    (void)result;
    (void)n;
    if (!final)
        return;

    cutoff->done(cutoff->mounts);
    replica_path_set_close(&cutoff->paths);
    free(cutoff);
}

/* Other views wait for an explicit commit, which takes every change as it is. */
static bool gets_last_commit(const struct node_mount *mount)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    if (view == NULL)
        return false;

    const struct replica_view_info *info = replica_view_info(view);
    return node_publishes(mount->node, info) && !(info->options.flags & REPLICA_VIEW_HELD);
}

bool mount_cutoff_end_session(struct node_mount *mount, void (*done)(struct node_mounts *mounts))
{
    assert(mounts_is_on_loop(mount));
    assert(mount->state == MOUNT_DETACHED);

    const bool may_interrupt = !atomic_load(&mount->is_closed) && gets_last_commit(mount);

    /* The kernel reports a close after that call has returned, and such a file is complete. */
    if (may_interrupt)
        (void)mount_barrier_drain(mount);
    mount_session_end(mount);

    struct cutoff *cutoff = may_interrupt ? calloc(1, sizeof *cutoff) : NULL;
    if (cutoff == NULL || !find_incomplete(mount, &cutoff->paths)) {
        free(cutoff);
        done(mount->mounts);
        return false;
    }

    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_EDIT,
                                                .view = mount->origin.view,
                                                .edit = interrupt_saves,
                                                .context = cutoff};
    cutoff->mounts = mount->mounts;
    cutoff->done = done;
    node_request(mount->node, &request, on_interrupted, cutoff);
    return true;
}
