#include "fs/mount/edits/holds.h"

#include "fs/mount/edits/marks.h"

#include "platform/process/log.h"
#include "replica/error.h"
#include "replica/journal.h"

#include <assert.h>
#include <string.h>

static bool awaits_resuming(const struct node_mount *mount)
{
    return mount->is_restored && mount->resumed_ms == 0;
}

bool node_mounts_defer(struct node_mounts *mounts, const struct replica_id *view)
{
    const struct node_mount *mount = mounts_find_view(mounts, view);
    if (mount == NULL)
        return false;

    /* Closed files are committed already, and the others must stay out. */
    if (mount->options.shared)
        return true;

    /* The kernel cannot send its dirty pages yet. */
    return awaits_resuming(mount) && mount->inodes.writable.n > 0;
}

/* Writers */

/* A mount outlives a final commit if the next node takes it over, or if only one of its programs leaves. */
static bool will_commit_again(const struct node_mount *mount)
{
    if (mount->state != MOUNT_LIVE)
        return false;
    return mount->mounts->leaving ? mount->mounts->keeps : mount->options.temporary;
}

/* Another thread may close the file meanwhile. */
static bool is_void_journal(struct node_mount *mount, const struct mount_inode *inode,
                            struct replica_path path)
{
    struct node_file_times times;

    if (replica_journal_owner_size(path) == 0)
        return false;

    pthread_mutex_lock(&mount->inodes.lock);
    struct node_file *file = inode->file;
    if (file != NULL)
        node_files_keep(file);
    pthread_mutex_unlock(&mount->inodes.lock);
    if (file == NULL)
        return false;

    node_files_look(file, &times);
    node_files_release(&file);
    return times.size == 0 || replica_journal_is_index(path);
}

/* Errors: LIMIT, NOMEM. */
static int add_writer(struct node_mount *mount, struct mount_inode *inode, enum replica_commit_cause cause,
                      struct replica_view_writers *writers)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    if (inode->standing != MOUNT_LINKED || mount_inodes_path(&mount->inodes, inode, NULL, text, &path) != 0)
        return 0;

    if (is_void_journal(mount, inode, path)) {
        const int rv = replica_path_set_add(&writers->journals, path);
        if (rv != 0)
            return rv;
    }

    /* Until a restored mount is resumed, nothing is known about its writers. */
    if (awaits_resuming(mount))
        return replica_path_set_add(&writers->files, path);

    pthread_mutex_lock(&mount->inodes.lock);
    const int rv = replica_save_add_writer(&inode->save.rules, path, cause, writers);
    pthread_mutex_unlock(&mount->inodes.lock);
    return rv;
}

/* Errors: LIMIT, NOMEM. */
static int add_writers(struct node_mount *mount, enum replica_commit_cause cause,
                       struct replica_view_writers *writers)
{
    struct mount_writable files;

    const bool is_served = !mount->has_ended && (!atomic_load(&mount->is_closed) || awaits_resuming(mount));
    if (!is_served)
        return 0;

    writers->are_alive = true;
    if (mount->state != MOUNT_LIVE || (cause == REPLICA_COMMIT_END && !will_commit_again(mount)))
        writers->are_leaving = true;

    int rv = mount_inodes_hold_writable(&mount->inodes, &files);
    if (rv != 0)
        return rv;
    for (size_t i = 0; i < files.n && rv == 0; i++)
        rv = add_writer(mount, files.inodes[i], cause, writers);

    mount_inodes_leave_writable(&mount->inodes, &files);
    return rv;
}

/* A detached mount and its successor can have the same view. */
static int find_writers(struct replica_view_writers_hook *hook, struct replica_view *view,
                        enum replica_commit_cause cause, struct replica_kv_batch *log,
                        struct replica_view_writers *writers)
{
    const struct node_mounts *mounts =
        (struct node_mounts *)((char *)hook - offsetof(struct node_mounts, writers_hook));

    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        if (mount->state == MOUNT_OPENING ||
            !replica_id_equal(&mount->origin.view, &replica_view_info(view)->options.id))
            continue;

        /* The edit for a close or a kill may be queued behind this commit. */
        (void)mount_marks_review(mount, node_now_ms());
        int rv = mount_marks_write(mount, view, log);
        if (rv == 0)
            rv = add_writers(mount, cause, writers);
        if (rv != 0)
            return rv;
    }
    return 0;
}

void mount_holds_watch(struct node_mounts *mounts)
{
    mounts->writers_hook.find = find_writers;
    replica_view_unfinished_set_hook(mounts_views(mounts), &mounts->writers_hook);
}

/* Reporting */

uint64_t node_mounts_find_hold(struct node_mounts *mounts, const struct replica_id *view,
                               char ret_path[REPLICA_PATH_MAX + 1])
{
    struct node_mount *mount = mounts_find_view(mounts, view);
    struct mount_writable files;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    uint64_t longest_ms = 0;

    ret_path[0] = '\0';
    if (mount == NULL || mount->options.scratch) /* No commit waits for the files of a scratch mount. */
        return 0;

    if (mount_inodes_hold_writable(&mount->inodes, &files) != 0)
        return 0;

    for (size_t i = 0; i < files.n; i++) {
        pthread_mutex_lock(&mount->inodes.lock);
        const struct replica_save save = files.inodes[i]->save.rules;
        const uint64_t now_ms = node_now_ms();
        pthread_mutex_unlock(&mount->inodes.lock);

        if (save.state == REPLICA_SAVE_HELD && now_ms >= save.began_ms + longest_ms &&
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
             "rewriting %s%s when it was killed or its mount ended; any committed version stays, and the "
             "unfinished data is "
             "kept in that directory: delete it unless you need that data\"",
             volume == NULL ? "-" : volume->name, options->label, report->files_n, (int)options->sub.size,
             options->sub.text, options->sub.size > 0 ? "/" : "", report->directory.text, report->first,
             report->files_n > 1 ? " and other files" : "");

    if (report->removals_n > 0)
        node_log(NODE_LOG_WARNING, "removals_undone",
                 "view=\"%s\" paths=%llu text=\"a program has not finished saving a file, so the files whose "
                 "removal was waiting for that save stay\"",
                 options->label, (unsigned long long)report->removals_n);
}

void mount_holds_report(struct node_mounts *mounts)
{
    struct replica_views *views = mounts_views(mounts);
    const struct replica_view *view;

    while (views != NULL && (view = replica_view_unfinished_next_report(views)) != NULL) {
        mounts->asides++;
        log_unfinished(mounts, view);
    }
}
