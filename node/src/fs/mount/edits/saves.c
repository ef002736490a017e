#include "fs/mount/edits/saves.h"

#include "fs/mount/calls/opened.h"
#include "fs/mount/edits/closer.h"
#include "fs/mount/edits/marks.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/journal.h"
#include "replica/view_removals.h"
#include "replica/view_shared.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>

#define ANY_HANDLE UINT64_MAX /* Several have written, or a mapping has. */

/* A save that was shorter than this is not worth a search at its close (may_defer_search). */
#define BRIEF_SAVE_MS 2

static struct mount_inode_save read_save(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_inode_save save = inode->save;
    pthread_mutex_unlock(&mount->inodes.lock);
    return save;
}

static void end_save(struct node_mount *mount, struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    replica_save_end(&inode->save.rules);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* The decision was made without the lock, for the save with that number. Another may have begun meanwhile. */
static void end_judged_save(struct node_mount *mount, struct mount_inode *inode, uint64_t number)
{
    pthread_mutex_lock(&mount->inodes.lock);
    if (inode->save.number == number)
        replica_save_end(&inode->save.rules);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Lock held. A new save has begun. */
static void set_writer(struct node_mount *mount, struct mount_inode *inode, pid_t thread, uint64_t open)
{
    struct mount_inode_save *save = &inode->save;
    save->thread = thread;
    save->open = open;
    save->handle = 0;
    save->number = ++mount->inodes.saves_begun;
    save->is_unlocked = false;
    mount_marks_save_outcome(mount, inode);

    /* The next node must know which locks were held at this point (mount_saves_note_release). */
    if (mount->options.shared)
        mount_inodes_saved_counts(&mount->inodes, inode);
}

/* A save has begun. A replacement delays the trailing removals from its start, since the old data is gone. Returns
 * whether it does. The view only adds to the batch here, so the lock may be held. */
static bool follow_removals(struct replica_save *save, struct replica_view *view, struct replica_path path,
                            struct replica_kv_batch *log)
{
    if (save->state != REPLICA_SAVE_HELD)
        return false;

    save->follows_removals = replica_view_removals_begin_save(view, path, log);
    if (!replica_save_delays_removals(save))
        return false;

    save->is_awaited = replica_view_removals_await(view, path, log);
    save->has_asked = true;
    return save->is_awaited;
}

/* Truncations */

bool mount_saves_note_truncation(struct mount_change *change)
{
    struct node_mount *mount = change->mount;
    const struct mount_inode *inode = change->inode;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    struct node_file_times times;

    /* Without a writer, the truncation is all that happens. */
    pthread_mutex_lock(&mount->inodes.lock);
    const bool has_writer = inode->file != NULL && inode->writers > 0;
    const bool is_log = inode->save.rules.is_log;
    const bool is_marked = replica_save_mark(&inode->save.rules) != REPLICA_VIEW_MARK_NONE;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (!has_writer || is_log)
        return false;

    /* These would not be held either, and SQLite may truncate its journal in each transaction. */
    if (mount_inodes_path(&mount->inodes, inode, NULL, text, &path) != 0 ||
        replica_journal_database_size(path) > 0)
        return false;

    node_files_look(inode->file, &times);
    change->had_data = times.size > 0;
    change->was_finished = change->had_data && !is_marked;
    return true;
}

int mount_saves_mark(const struct mount_change *change, struct replica_view *view, struct replica_path path,
                     struct replica_kv_batch *log)
{
    struct node_mount *mount = change->mount;
    struct mount_inode_save *save = &change->inode->save;
    enum replica_view_file_state state;
    assert(mounts_is_on_loop(mount));

    int rv = replica_view_unfinished_state(view, path, &state);
    if (rv != 0)
        return rv;

    pthread_mutex_lock(&mount->inodes.lock);
    replica_save_begin(&save->rules, path, change->had_data, node_now_ms());
    uint64_t open = change->info.fh;
    if (open == 0)
        open = mount_handles_note_truncation(mount, change->inode, change->thread, save->open);
    set_writer(mount, change->inode, change->thread, open);
    if (state != REPLICA_VIEW_FILE_UNFINISHED)
        save->has_original = state == REPLICA_VIEW_FILE_CHANGED && save->rules.replaces;

    /* The file may have been closed meanwhile. */
    if (change->inode->writers == 0)
        replica_save_end(&save->rules);
    const enum replica_view_mark mark = replica_save_mark(&save->rules);
    save->rules.recorded = (uint8_t)mark;

    if (follow_removals(&save->rules, view, path, log))
        mount->saves.has_waiting_removals = true;
    pthread_mutex_unlock(&mount->inodes.lock);

    rv = replica_view_unfinished_mark(view, path, mark, log);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int mount_saves_keep_finished(const struct mount_change *change, struct replica_view *view,
                              struct replica_path path, struct replica_kv_batch *log)
{
    /* The edit for the last close may still be queued. */
    const int rv = mount_marks_write(change->mount, view, log);
    return rv != 0 ? rv : replica_view_unfinished_keep_finished(view, path, log);
}

/* Creations */

int mount_saves_mark_created(struct replica_view *view, struct replica_path path,
                             struct replica_kv_batch *log, struct replica_save *ret_save)
{
    struct replica_save save = {0};
    enum replica_view_file_state state;

    /* The file takes the place of one whose removal or rename is not committed yet. */
    int rv = replica_view_unfinished_state(view, path, &state);
    if (rv != 0)
        return rv;
    replica_save_begin(&save, path, state == REPLICA_VIEW_FILE_CHANGED, node_now_ms());
    (void)follow_removals(&save, view, path, log);

    /* The commit of a tentative creation would take the mark along, and that would end the hold. */
    if (save.state == REPLICA_SAVE_HELD && !replica_view_shared_is_tentative(view)) {
        save.recorded = (uint8_t)replica_save_mark(&save);
        rv = replica_view_unfinished_mark(view, path, save.recorded, log);
    }

    *ret_save = save;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A database is consistent with its journal only as of one instant, so it is not held either. */
static void end_save_of_database(struct node_mount *mount, const struct mount_inode *journal)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    if (mount_inodes_path(&mount->inodes, journal, NULL, text, &path) != 0)
        return;

    path.size = replica_journal_database_size(path);
    struct mount_inode *database = path.size == 0 ? NULL : mount_inodes_find(&mount->inodes, path);
    if (database == NULL)
        return;

    end_save(mount, database);
    mount_marks_update(mount, database, NULL);
    mount_inodes_leave(&mount->inodes, database);
}

void mount_saves_note_creation(struct node_mount *mount, struct mount_inode *inode,
                               const struct replica_save *save, pid_t thread, uint64_t open)
{
    pthread_mutex_lock(&mount->inodes.lock);
    inode->save.rules = *save;
    inode->save.has_original = false;
    set_writer(mount, inode, thread, open);
    if (save->is_awaited)
        mount->saves.has_waiting_removals = true;
    pthread_mutex_unlock(&mount->inodes.lock);

    if (save->state != REPLICA_SAVE_HELD)
        end_save_of_database(mount, inode);
}

void mount_saves_restore(struct node_mount *mount, struct mount_inode *inode)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    struct node_file_times times;
    enum replica_view_file_state state;
    char sample[REPLICA_SAVE_SAMPLE_MAX] = "";
    size_t sample_n;
    assert(mounts_is_on_loop(mount));

    if (inode->file == NULL || mount_marks_find_state(mount, inode, text, &path, &state) != 0)
        return;
    node_files_look(inode->file, &times);
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);

    /* Only a draft can be held, and its data is on this disk. */
    const bool has_sample = state != REPLICA_VIEW_FILE_CLEAN &&
                            node_file_read(inode->file, sample, sizeof sample, 0, &sample_n) == 0;

    pthread_mutex_lock(&mount->inodes.lock);
    replica_save_restore(&inode->save.rules, path, state, has_sample ? sample : NULL, times.size,
                         node_now_ms());
    replica_save_restore_outcome(&inode->save.rules, inode->save.outcome);

    /* A save without a number counts as the newest, so that an unlock does not leave it out. */
    if (inode->save.number == 0)
        set_writer(mount, inode, 0 /* thread */, 0 /* open */);
    inode->save.rules.follows_removals = replica_view_removals_are_before(view, path);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* A handle is the id of its request, and the kernel numbers these in ascending order. */
void mount_saves_restore_writer(struct node_mount *mount, const struct mount_handle *handle)
{
    struct mount_inode_save *save = &handle->inode->save;
    assert(handle->is_writer);

    pthread_mutex_lock(&mount->inodes.lock);
    if (save->rules.state == REPLICA_SAVE_HELD && handle->id > save->open) {
        save->open = handle->id;
        save->thread = handle->opening.thread;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* If another open has the hold, this one may never have written, as that of a shell's `exec 9>>file`. */
void mount_saves_restore_appender(struct node_mount *mount, const struct mount_handle *handle)
{
    struct mount_inode_save *save = &handle->inode->save;
    assert(handle->is_writer && handle->opening.appends);

    pthread_mutex_lock(&mount->inodes.lock);
    if (save->open == 0 || save->open == handle->id)
        replica_save_restore_appender(&save->rules);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Opens and writes */

/* An abandoned file can outlast its inode, so the view has to be asked. */
static enum replica_view_file_state read_state(struct node_mount *mount, const struct mount_inode *inode)
{
    enum replica_view_file_state state = REPLICA_VIEW_FILE_CLEAN;
    struct mount_reader reader;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_own = inode->found.apply_seq == 0;
    pthread_mutex_unlock(&mount->inodes.lock);

    if (is_own && mount_picture_read_at(mount, inode, NULL, false /* is_ahead */, &reader) == 0) {
        (void)replica_view_unfinished_state(reader.view, reader.path, &state);
        mount_picture_read_end(&reader);
    }
    return state;
}

void mount_saves_note_open(struct node_mount *mount, struct mount_inode *inode,
                           const struct fuse_file_info *info)
{
    struct replica_save *save = &inode->save.rules;
    if (!mount_file_may_write(info))
        return;

    enum replica_view_file_state state = read_state(mount, inode);

    pthread_mutex_lock(&mount->inodes.lock);
    /* The picture lags behind a mark that is on its way. */
    const bool is_being_abandoned = save->state == REPLICA_SAVE_ABANDONED &&
                                    (inode->save.is_queued || state == REPLICA_VIEW_FILE_UNFINISHED ||
                                     state == REPLICA_VIEW_FILE_UNFINISHED_NEW);
    if (save->state == REPLICA_SAVE_IN_PLACE && inode->save.is_queued)
        state = REPLICA_VIEW_FILE_CHANGED;

    if (save->state != REPLICA_SAVE_HELD && !is_being_abandoned)
        replica_save_open(save, state, info->flags & O_APPEND);

    /* A truncation may follow, for which this spares a search. */
    if (save->state != REPLICA_SAVE_HELD)
        inode->save.open = info->fh;
    mount_marks_save_outcome(mount, inode);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Lock held. The kernel chooses any handle for the pages of a mapping. */
static void note_handle(struct mount_inode_save *save, uint64_t handle, bool is_writeback)
{
    if (is_writeback || (save->handle != 0 && save->handle != handle))
        save->handle = ANY_HANDLE;
    else
        save->handle = handle;
}

/* Lock held. */
static bool is_sqlite_index(const struct mount_inode *inode)
{
    const struct mount_name *name = inode->names;
    return name != NULL && replica_journal_is_index((struct replica_path){name->text, name->size});
}

/* The kernel sends the descriptor's current flags with each write. */
void mount_saves_note_write(const struct mount_change *change, const struct fuse_file_info *info)
{
    struct node_mount *mount = change->mount;
    struct mount_inode_save *save = &change->inode->save;
    const struct replica_save_write write = {.data = change->is_writeback ? NULL : change->data,
                                             .n = change->n,
                                             .offset = change->offset,
                                             .appends = info->flags & O_APPEND,
                                             .syncs = change->syncs,
                                             .is_mapped = change->is_writeback};

    pthread_mutex_lock(&mount->inodes.lock);
    /* The pages of a mapping arrive late, often only for a commit. They may be those of the killed writer. Those of
     * SQLite's index belong to a transaction that has counted already, and must not release a later removal. */
    const bool is_abandoned = save->rules.state == REPLICA_SAVE_ABANDONED;
    const bool is_late = change->is_writeback && (is_abandoned || is_sqlite_index(change->inode));
    const bool counts = change->inode->writers > 0 && !is_late;
    if (counts && is_abandoned)
        set_writer(mount, change->inode, fuse_req_ctx(change->req)->pid, info->fh);
    if (counts) {
        note_handle(save, info->fh, change->is_writeback);
        replica_save_write(&save->rules, &write, node_now_ms());
    }
    const bool is_due = mount_marks_is_due(mount, change->inode);
    pthread_mutex_unlock(&mount->inodes.lock);

    if (is_due)
        mount_marks_update(mount, change->inode, NULL);
}

void mount_saves_note_refusal(const struct mount_change *change)
{
    struct node_mount *mount = change->mount;

    pthread_mutex_lock(&mount->inodes.lock);
    replica_save_refuse(&change->inode->save.rules, change->data != NULL, node_now_ms());
    pthread_mutex_unlock(&mount->inodes.lock);

    mount_marks_update(mount, change->inode, NULL);
}

void mount_saves_note_resize(struct node_mount *mount, struct mount_inode *inode)
{
    struct replica_save *save = &inode->save.rules;

    pthread_mutex_lock(&mount->inodes.lock);
    if (save->state == REPLICA_SAVE_IN_PLACE && !save->is_log)
        save->has_finished = true;
    const bool is_due = mount_marks_is_due(mount, inode);
    pthread_mutex_unlock(&mount->inodes.lock);

    if (is_due)
        mount_marks_update(mount, inode, NULL);
}

/* The edit is queued before the one that makes the file durable. */
void mount_saves_note_fsync(struct node_mount *mount, struct mount_inode *inode)
{
    end_save(mount, inode);
    mount_marks_update(mount, inode, NULL);
}

/* Calls by which a program means some of the saves */

static bool is_at_or_below(struct node_mount *mount, const struct mount_inode *inode, struct replica_path top)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    if (mount_inodes_path(&mount->inodes, inode, NULL, text, &path) != 0)
        return false;
    return replica_path_is_below(path, top) ||
           replica_bytes_compare(path.text, path.size, top.text, top.size) == 0;
}

/* The hold ends before the call is carried out. If that fails, the program has still declared the file complete. */
void mount_saves_note_move(fuse_req_t req, const struct mount_inode *inode, const char *name)
{
    struct node_mount *mount = fuse_req_userdata(req);
    const pid_t thread = fuse_req_ctx(req)->pid;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path moved;
    struct mount_writable files;

    if (mount_inodes_path(&mount->inodes, inode, name, text, &moved) != 0 ||
        mount_inodes_hold_writable(&mount->inodes, &files) != 0)
        return;

    for (size_t i = 0; i < files.n; i++) {
        const struct mount_inode_save save = read_save(mount, files.inodes[i]);
        if (save.rules.state != REPLICA_SAVE_HELD || !is_at_or_below(mount, files.inodes[i], moved))
            continue;
        if (!mount_closer_is_opener(mount, thread, save.thread))
            continue;

        end_judged_save(mount, files.inodes[i], save.number);
        mount_marks_update(mount, files.inodes[i], NULL);
    }

    mount_inodes_leave_writable(&mount->inodes, &files);
}

int mount_saves_pass(struct node_mount *mount, struct replica_path path, struct replica_view *view,
                     struct replica_kv_batch *log)
{
    struct mount_writable files;
    bool has_passed = false;

    if (mount_inodes_hold_writable(&mount->inodes, &files) != 0)
        return REPLICA_E_NOMEM;

    for (size_t i = 0; i < files.n; i++) {
        struct mount_inode_save save = read_save(mount, files.inodes[i]);

        /* Most saves have been passed before, which the copy tells. A rename of the file itself passes nothing. */
        if (!replica_save_pass(&save.rules) || is_at_or_below(mount, files.inodes[i], path))
            continue;

        pthread_mutex_lock(&mount->inodes.lock);
        mount_marks_pass(mount, files.inodes[i]);
        pthread_mutex_unlock(&mount->inodes.lock);
        has_passed = true;
    }

    mount_inodes_leave_writable(&mount->inodes, &files);
    return has_passed ? mount_marks_write(mount, view, log) : 0;
}

/* The commit writes the marks. A file without data is not saved yet, so its hold goes on, as after any commit. */
void mount_saves_note_own_sync(struct node_mount *mount, pid_t thread)
{
    assert(mounts_is_on_loop(mount));
    assert(thread != 0);

    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_LIST_EACH (struct mount_inode, inode, &mount->inodes.writable, among_writable)
        if (inode->save.thread == thread && inode->save.rules.end > 0)
            replica_save_end(&inode->save.rules);
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_saves_note_lock(struct node_mount *mount, struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    inode->save.locked_at = mount->inodes.saves_begun;
    mount_inodes_saved_counts(&mount->inodes, inode);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* The next holder must see what the lock has guarded. That cannot be a save which began without the lock. */
void mount_saves_note_release(struct node_mount *mount, const struct mount_inode *locked)
{
    assert(mounts_is_on_loop(mount));

    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_LIST_EACH (struct mount_inode, inode, &mount->inodes.writable, among_writable)
        if (inode == locked || inode->save.number > locked->save.locked_at)
            inode->save.is_unlocked = true;
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_saves_note_published(struct node_mount *mount, struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    inode->save.is_unlocked = false;
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Closes */

/* If that is unknown, any open may be the one that has begun the save. */
static bool has_hold(const struct mount_inode_save *save, uint64_t handle)
{
    return save->open == 0 || save->open == handle;
}

static uint64_t count_writers(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const uint64_t writers = inode->writers;
    pthread_mutex_unlock(&mount->inodes.lock);
    return writers;
}

/* An empty file can be a note too, as touch(1) makes it. Its hold may end only after the close has returned. */
static void pass_by_empty_file(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    mount_marks_pass_others(mount, inode);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Abandons the file if the closer is its killed writer, and returns whether it was. */
static bool note_kill(struct node_mount *mount, struct mount_inode *inode, uint64_t number,
                      struct mountd_closer closer)
{
    struct replica_save *save = &inode->save.rules;
    if (closer.fate != MOUNTD_CLOSER_KILLED)
        return false;

    /* The opening thread may have exited, and the closer is unknown then. It counts as the writer, so that no
     * partial file is published, unless the writer has closed the file already. */
    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_writer = closer.identity == MOUNTD_CLOSER_OPENER || !save->may_be_closed;
    if (is_writer && inode->save.number == number)
        replica_save_kill(save, node_now_ms());
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_writer;
}

/* The search for a copy reads all of the process's descriptors, which would double the cost of a small new file. Its
 * RELEASE comes at once, unless a child has inherited it, and mount_saves_tick searches for the few that have not.
 * Until then commits leave the file out, so any other file must be decided before its close returns. */
static bool may_defer_search(struct node_mount *mount, const struct mount_inode *inode,
                             const struct replica_save *save)
{
    return !save->replaces && !save->follows_removals && node_now_ms() - save->began_ms < BRIEF_SAVE_MS &&
           count_writers(mount, inode) == 1;
}

/* In doubt the hold continues, because the RELEASE of the last copy ends it in any case. */
static void note_close(struct node_mount *mount, const struct mount_handle *handle, pid_t thread)
{
    struct mount_inode *inode = handle->inode;
    const struct mount_inode_save save = read_save(mount, inode);
    if (save.rules.state != REPLICA_SAVE_HELD || !has_hold(&save, handle->id))
        return;

    const struct mountd_closer closer = mount_closer_examine(mount, thread, save.thread);
    if (note_kill(mount, inode, save.number, closer) || closer.identity != MOUNTD_CLOSER_OPENER)
        return;

    /* The process may have opened the file for a child, or for the program that it executes. */
    const bool is_unwritten = save.handle == 0 && save.rules.end == 0;
    if (is_unwritten && closer.fate != MOUNTD_CLOSER_EXECUTES)
        pass_by_empty_file(mount, inode);
    if (closer.fate == MOUNTD_CLOSER_EXECUTES ||
        (is_unwritten && (save.open != 0 || count_writers(mount, inode) == 1)))
        return;

    if (may_defer_search(mount, inode, &save.rules)) {
        pthread_mutex_lock(&mount->inodes.lock);
        if (inode->save.number == save.number)
            replica_save_close(&inode->save.rules);
        pthread_mutex_unlock(&mount->inodes.lock);
    } else if (mount_closer_find_copy(mount, inode, save.open, thread) == MOUNT_COPY_NONE) {
        end_judged_save(mount, inode, save.number);
    }
}

void mount_saves_flush(fuse_req_t req, struct mount_inode *inode, const struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    const struct mount_handle *handle = mount_handles_find(mount, info->fh);
    assert(!mount->options.shared);

    if (handle == NULL || !handle->is_writer) {
        fuse_reply_err(req, 0);
        return;
    }

    note_close(mount, handle, fuse_req_ctx(req)->pid);
    mount_marks_update(mount, inode, req);
}

void mount_saves_note_unlock(struct node_mount *mount, pid_t thread)
{
    struct mount_writable files;
    if (mount_inodes_hold_writable(&mount->inodes, &files) != 0)
        return;

    for (size_t i = 0; i < files.n; i++) {
        const struct mount_inode_save save = read_save(mount, files.inodes[i]);
        if (save.rules.state != REPLICA_SAVE_HELD)
            continue;

        /* Nothing else connects this file with the process, so there must be no doubt. */
        const struct mountd_closer closer = mount_closer_examine(mount, thread, save.thread);
        if (closer.identity == MOUNTD_CLOSER_OPENER && note_kill(mount, files.inodes[i], save.number, closer))
            mount_marks_update(mount, files.inodes[i], NULL);
    }

    mount_inodes_leave_writable(&mount->inodes, &files);
}

enum shared_close { CLOSE_IS_IGNORED, CLOSE_COMMITS, CLOSE_ENDS_SAVE };

/* In doubt the close commits, because other nodes must see the file once it has returned. */
static enum shared_close judge_shared_close(struct node_mount *mount, const struct mount_handle *handle,
                                            const struct mount_inode_save *save, struct mountd_closer closer,
                                            pid_t thread)
{
    const bool has_written = save->handle == handle->id || save->handle == ANY_HANDLE;
    const bool is_new_and_empty = !save->rules.replaces && save->rules.end == 0;

    /* Another open that has written speaks for the file, as the rank of a job does. One that has not may be that
     * of touch(1), or the one that mkstemp(3) has left. */
    if (!has_hold(save, handle->id) && has_written)
        return CLOSE_ENDS_SAVE;
    if (!has_hold(save, handle->id))
        return is_new_and_empty ? CLOSE_COMMITS : CLOSE_IS_IGNORED;

    /* The node does not know which open has the hold, so this may be another program's. */
    if (save->open == 0 && count_writers(mount, handle->inode) > 1 && (has_written || !save->rules.replaces))
        return CLOSE_ENDS_SAVE;

    if (closer.identity == MOUNTD_CLOSER_OTHER)
        return CLOSE_IS_IGNORED;
    if (closer.identity == MOUNTD_CLOSER_UNKNOWN ||
        mount_closer_find_copy(mount, handle->inode, save->open, thread) != MOUNT_COPY_CERTAIN)
        return CLOSE_ENDS_SAVE;

    /* A shell has redirected an output into a new file. Another rank may open that before its first line. */
    return is_new_and_empty ? CLOSE_COMMITS : CLOSE_IS_IGNORED;
}

bool mount_saves_note_shared_flush(fuse_req_t req, const struct mount_handle *handle)
{
    struct mount_inode *inode = handle->inode;
    struct node_mount *mount = fuse_req_userdata(req);
    const struct mount_inode_save save = read_save(mount, inode);
    const pid_t thread = fuse_req_ctx(req)->pid;
    assert(mount->options.shared);

    if (save.rules.state != REPLICA_SAVE_HELD)
        return true;

    /* The commit of an abandoned file sets it aside (shared_files.c). */
    const struct mountd_closer closer = mount_closer_examine(mount, thread, save.thread);
    enum shared_close outcome = CLOSE_COMMITS;
    if (!note_kill(mount, inode, save.number, closer)) {
        outcome = judge_shared_close(mount, handle, &save, closer, thread);
        if (outcome != CLOSE_IS_IGNORED && save.rules.end == 0)
            pass_by_empty_file(mount, inode);
    }

    if (outcome == CLOSE_ENDS_SAVE)
        end_judged_save(mount, inode, save.number);
    mount_marks_update(mount, inode, NULL);
    return outcome != CLOSE_IS_IGNORED;
}

void mount_saves_release(struct node_mount *mount, fuse_ino_t number, const struct fuse_file_info *info)
{
    struct mount_inode *inode = mount_file_may_write(info) ? mount_inodes_use(&mount->inodes, number) : NULL;

    /* The close of the last writer ends the save too. */
    mount_handles_close(mount, info->fh);
    if (inode == NULL)
        return;

    pthread_mutex_lock(&mount->inodes.lock);
    if (inode->save.open == info->fh)
        replica_save_end(&inode->save.rules);
    pthread_mutex_unlock(&mount->inodes.lock);

    mount_marks_update(mount, inode, NULL);
    mount_inodes_leave(&mount->inodes, inode);
}

/* Files that a child keeps open after their writer has closed them */

struct search {
    struct node_job job;
    struct node_mount *mount; /* kept */
    struct mount_writable files;
};

static void search_copies(struct node_mount *mount, const struct mount_writable *files)
{
    for (size_t i = 0; i < files->n; i++) {
        struct mount_inode *inode = files->inodes[i];
        const struct mount_inode_save before = read_save(mount, inode);
        if (before.rules.state != REPLICA_SAVE_HELD || !before.rules.may_be_closed)
            continue;

        const enum mount_copy copy = mount_closer_find_copy(mount, inode, before.open, before.thread);

        /* A write or a truncation meanwhile has answered the question. With a copy, the save goes on. */
        pthread_mutex_lock(&mount->inodes.lock);
        if (inode->save.rules.may_be_closed && copy == MOUNT_COPY_NONE)
            replica_save_end(&inode->save.rules);
        else if (copy == MOUNT_COPY_CERTAIN)
            replica_save_keep_open(&inode->save.rules);
        pthread_mutex_unlock(&mount->inodes.lock);
    }
}

static void run_search(struct node_job *job)
{
    const struct search *search = (struct search *)job;
    search_copies(search->mount, &search->files);
}

static void end_search(struct node_job *job)
{
    struct search *search = (struct search *)job;
    struct node_mount *mount = search->mount;

    mount->is_searching_copies = false;
    mount_inodes_leave_writable(&mount->inodes, &search->files);
    mounts_let_go(mount);
    free(search);
}

static bool has_doubtful_close(struct node_mount *mount)
{
    bool is_found = false;

    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_LIST_EACH (const struct mount_inode, inode, &mount->inodes.writable, among_writable)
        if (inode->save.rules.state == REPLICA_SAVE_HELD && inode->save.rules.may_be_closed)
            is_found = true;
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_found;
}

static void begin_search(struct node_mount *mount)
{
    struct search *search = malloc(sizeof *search);
    if (search == NULL || mount_inodes_hold_writable(&mount->inodes, &search->files) != 0) {
        free(search);
        return;
    }

    search->job = (struct node_job){.run = run_search, .done = end_search};
    search->mount = mount;
    mounts_keep(mount);
    mount->is_searching_copies = true;
    node_workers_submit(node_get_app_workers(mount->node), &search->job);
}

void mount_saves_settle_closes(struct node_mount *mount)
{
    struct mount_writable files;
    assert(mounts_is_on_loop(mount));

    if (mount_inodes_hold_writable(&mount->inodes, &files) != 0)
        return;
    search_copies(mount, &files);
    mount_inodes_leave_writable(&mount->inodes, &files);
}

void mount_saves_tick(struct node_mount *mount, uint64_t now_ms)
{
    assert(mounts_is_on_loop(mount));
    if (mount->picture == NULL || mount->state == MOUNT_OPENING || mount->mounts->is_stopped)
        return;

    if (mount_marks_review(mount, now_ms))
        mount_marks_request(mount);
    if (!mount->is_searching_copies && has_doubtful_close(mount))
        begin_search(mount);
}

/* Questions */

bool mount_saves_is_spared(struct node_mount *mount, const struct mount_inode *inode)
{
    const struct mount_inode_save save = read_save(mount, inode);
    return save.rules.state == REPLICA_SAVE_HELD && !save.is_unlocked;
}

bool mount_saves_is_movable(struct node_mount *mount, const struct mount_inode *inode)
{
    const struct mount_inode_save save = read_save(mount, inode);
    const bool is_marked = save.rules.recorded == REPLICA_VIEW_MARK_UNFINISHED ||
                           save.rules.recorded == REPLICA_VIEW_MARK_PASSED;
    return save.rules.state == REPLICA_SAVE_HELD && is_marked && !save.rules.is_resumed && save.thread != 0;
}

bool mount_saves_is_abandoned(struct node_mount *mount, const struct mount_inode *inode)
{
    return read_save(mount, inode).rules.state == REPLICA_SAVE_ABANDONED;
}

/* The view is asked too, because the state learns of a commit only at the next tick. */
bool mount_saves_has_original(struct node_mount *mount, const struct mount_inode *inode)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    enum replica_view_file_state state;
    assert(mounts_is_on_loop(mount));

    const struct mount_inode_save save = read_save(mount, inode);
    if (save.rules.state != REPLICA_SAVE_HELD || !save.has_original)
        return false;
    return mount_marks_find_state(mount, inode, text, &path, &state) == 0 &&
           state == REPLICA_VIEW_FILE_UNFINISHED;
}
