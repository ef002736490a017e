/* Decides what a commit that no program has asked for may take of a mount's open files (save.h).
 *
 * Files that are being saved are withheld, and the others are committed. A file that is written in place
 * cannot be left out, because it is only consistent with the other files of the same instant. So the whole
 * background commit waits for its writer, but only once and for a limited time. It waits for new files in the
 * same way, because they often belong together. */
#include "fs/mount/edits/defer.h"

#include "fs/mount/edits/saves.h"

#include "platform/process/log.h"
#include "replica/error.h"
#include "replica/view_unfinished.h"

#include <assert.h>
#include <string.h>

#define RECREATED_WITHIN_MS 1000 /* A commit right after a removal could come before the file's successor. */

/* Waiting as a whole */

/* Lock held. */
static bool has_busy_writer(const struct mount_inodes *inodes, uint64_t now_ms)
{
    REPLICA_LIST_EACH (const struct mount_inode, inode, &inodes->writable, among_writable)
        if (mount_save_is_busy(&inode->save, now_ms))
            return true;
    return false;
}

static bool waits_for_writers(struct node_mount *mount, uint64_t now_ms)
{
    struct mount_saves *saves = &mount->saves;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_busy = has_busy_writer(&mount->inodes, now_ms);
    pthread_mutex_unlock(&mount->inodes.lock);

    if (saves->deferred_ms == 0)
        saves->deferred_ms = now_ms;
    return is_busy && now_ms < saves->deferred_ms + MOUNT_SAVE_GRACE_MS;
}

/* It waits for one round at most, because a program may remove files all the time. A stopping node has no
 * further round. */
static bool waits_for_successor(struct node_mount *mount, uint64_t now_ms)
{
    struct mount_saves *saves = &mount->saves;
    const bool is_recent = saves->vacated_ms != 0 && now_ms < saves->vacated_ms + RECREATED_WITHIN_MS;

    saves->has_awaited_successor = is_recent && !saves->has_awaited_successor && !mount->mounts->leaving;
    return saves->has_awaited_successor;
}

bool node_mounts_defer(struct node_mounts *mounts, const struct replica_id *view)
{
    struct node_mount *mount = mounts_find_view(mounts, view);
    const uint64_t now_ms = node_now_ms();
    if (mount == NULL)
        return false;
    if (mount->options.shared) /* Closed files are committed already, and the others must stay out. */
        return true;
    if (mount->is_restored && mount->resumed_ms == 0) /* The kernel cannot send its dirty pages yet. */
        return mount->inodes.writable.n > 0;

    mount_saves_tick(mount, now_ms);
    if (waits_for_writers(mount, now_ms) || waits_for_successor(mount, now_ms))
        return true;

    mount->saves.deferred_ms = 0;
    return false;
}

/* Withholding files */

/* The last commit of a mount gives no grace, because no later one is certain to come. A file that is open but
 * unchanged is not part of the commit, so its writer is still waited for later. */
static bool decide_file(struct node_mount *mount, struct mount_inode *inode, enum replica_commit_cause cause,
                        struct replica_view_writers *writers)
{
    const uint64_t now_ms = node_now_ms();
    struct mount_save *save = &inode->save;

    pthread_mutex_lock(&mount->inodes.lock);
    bool is_withheld = save->kind == MOUNT_SAVE_REWRITE;
    if (cause == REPLICA_COMMIT_TIMER) {
        is_withheld = mount_save_is_withheld(save, now_ms);
        if (inode->standing == MOUNT_LINKED && mount_save_delays_removals(save, now_ms))
            writers->are_saving = true;
    }

    if (is_withheld)
        save->was_withheld = true;
    else if (inode->found.draft)
        mount_save_publish(save);
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_withheld;
}

/* A mount outlives a final commit if the next node takes it over, or if only one of its programs leaves. */
static bool will_commit_again(const struct node_mount *mount)
{
    if (mount->state != MOUNT_LIVE)
        return false;
    return mount->mounts->leaving ? mount->mounts->keeps : mount->options.temporary;
}

/* Errors: LIMIT, NOMEM. */
static int add_writers(struct node_mount *mount, enum replica_commit_cause cause,
                       struct replica_view_writers *writers)
{
    /* Until a restored mount is resumed, nothing is known about its writers. */
    const bool is_waiting = mount->is_restored && mount->resumed_ms == 0;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    struct mount_writable files;

    if (mount->state == MOUNT_OPENING || mount->has_ended || (atomic_load(&mount->is_closed) && !is_waiting))
        return 0;
    writers->are_alive = true;

    if (will_commit_again(mount))
        cause = REPLICA_COMMIT_TIMER;

    mount_saves_tick(mount, node_now_ms());
    int rv = mount_inodes_hold_writable(&mount->inodes, &files);
    if (rv != 0)
        return rv;

    for (size_t i = 0; i < files.n && rv == 0; i++) {
        struct mount_inode *inode = files.inodes[i];
        if (!is_waiting && !decide_file(mount, inode, cause, writers))
            continue;
        if (inode->standing == MOUNT_LINKED &&
            mount_inodes_path(&mount->inodes, inode, NULL, text, &path) == 0)
            rv = replica_path_set_add(&writers->files, path);
    }

    mount_inodes_leave_writable(&mount->inodes, &files);
    return rv;
}

/* A detached mount and its successor can have the same view. */
static int find_writers(struct replica_view_writers_hook *hook, struct replica_view *view,
                        enum replica_commit_cause cause, struct replica_view_writers *writers)
{
    const struct node_mounts *mounts =
        (struct node_mounts *)((char *)hook - offsetof(struct node_mounts, writers_hook));
    assert(cause != REPLICA_COMMIT_REQUESTED);

    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        if (!replica_id_equal(&mount->origin.view, &replica_view_info(view)->options.id))
            continue;

        const int rv = add_writers(mount, cause, writers);
        if (rv != 0)
            return rv;
    }
    return 0;
}

void mount_defer_watch(struct node_mounts *mounts)
{
    mounts->writers_hook.find = find_writers;
    replica_view_unfinished_set_hook(mounts_views(mounts), &mounts->writers_hook);
}

/* Reporting */

uint64_t node_mounts_find_rewrite(struct node_mounts *mounts, const struct replica_id *view,
                                  char ret_path[REPLICA_PATH_MAX + 1])
{
    struct node_mount *mount = mounts_find_view(mounts, view);
    const uint64_t now_ms = node_now_ms();
    struct mount_writable files;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    uint64_t longest_ms = 0;

    ret_path[0] = '\0';
    if (mount == NULL || mount->options.scratch) /* No commit waits for the files of a scratch mount. */
        return 0;

    mount_saves_tick(mount, now_ms);
    if (mount_inodes_hold_writable(&mount->inodes, &files) != 0)
        return 0;

    for (size_t i = 0; i < files.n; i++) {
        pthread_mutex_lock(&mount->inodes.lock);
        const struct mount_save save = files.inodes[i]->save;
        pthread_mutex_unlock(&mount->inodes.lock);

        if (save.kind == MOUNT_SAVE_REWRITE && now_ms >= save.began_ms + longest_ms &&
            mount_inodes_path(&mount->inodes, files.inodes[i], NULL, text, &path) == 0) {
            longest_ms = now_ms - save.began_ms + 1; /* never 0 */
            memcpy(ret_path, path.text, path.size + 1);
        }
    }

    mount_inodes_leave_writable(&mount->inodes, &files);
    return longest_ms;
}

static void log_unfinished(const struct node_mounts *mounts, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct replica_view_unfinished_report *report = replica_view_unfinished_report(view);
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(node_get_peer(mounts->node)), &options->volume);

    node_log(NODE_LOG_WARNING, "leftovers_set_aside",
             "volume=%s view=\"%s\" files=%zu directory=\"%.*s%s%s\" text=\"a program was creating or "
             "rewriting %s%s when its mount ended; any committed version stays, and the unfinished data is "
             "kept in that directory: delete it unless you need that data\"",
             volume == NULL ? "-" : volume->name, options->label, report->files_n, (int)options->sub.size,
             options->sub.text, options->sub.size > 0 ? "/" : "", report->directory.text, report->first,
             report->files_n > 1 ? " and other files" : "");
}

void mount_defer_report(struct node_mounts *mounts)
{
    struct replica_views *views = mounts_views(mounts);
    const struct replica_view *view;

    while (views != NULL && (view = replica_view_unfinished_next_report(views)) != NULL) {
        mounts->asides++;
        log_unfinished(mounts, view);
    }
}
