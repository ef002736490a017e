#include "fs/mount/edits/saves.h"

#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/edits/closer.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/journal.h"
#include "replica/view_unfinished.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A file that is created this soon after a removal takes the place of the removed one. */
#define VACANCY_MS 10000

static struct mount_save read_save(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_save save = inode->save;
    pthread_mutex_unlock(&mount->inodes.lock);
    return save;
}

/* A file that has been closed meanwhile keeps its empty state. */
static void begin_save(struct node_mount *mount, struct mount_inode *inode, enum mount_save_kind kind,
                       pid_t thread)
{
    pthread_mutex_lock(&mount->inodes.lock);
    if (inode->writers > 0)
        mount_save_begin(&inode->save, kind, thread, node_now_ms());
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Returns the state from before. */
static struct mount_save end_save(struct node_mount *mount, struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_save before = inode->save;
    mount_save_end(&inode->save);
    pthread_mutex_unlock(&mount->inodes.lock);
    return before;
}

/* Removing the mark */

struct unmarking {
    struct node_post post;
    struct node_mount *mount;  /* kept */
    struct mount_inode *inode; /* held */
    fuse_req_t req;            /* a FLUSH that waits; may be NULL */
    bool seals;
};

static int run_unmarking(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct unmarking *unmarking = context;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    /* The next rewrite may have begun already. */
    if (read_save(unmarking->mount, unmarking->inode).kind == MOUNT_SAVE_REWRITE)
        return 0;
    if (mount_inodes_path(&unmarking->mount->inodes, unmarking->inode, NULL, text, &path) != 0)
        return 0;

    const int rv = replica_view_unfinished_mark(view, path, false, log);
    if (rv == 0 && unmarking->seals)
        replica_view_unfinished_seal(view, log);
    return rv;
}

/* A mark that stays does no harm while the mount lives, so the close succeeds in any case. */
static void on_unmarked(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct unmarking *unmarking = context;
    (void)code;
    (void)result;
    (void)n;
    if (!final)
        return;

    if (unmarking->req != NULL)
        fuse_reply_err(unmarking->req, 0);
    mount_inodes_leave(&unmarking->mount->inodes, unmarking->inode);
    mounts_let_go(unmarking->mount);
    free(unmarking);
}

static void request_unmarking(void *context)
{
    struct unmarking *unmarking = context;
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_EDIT,
                                                .view = unmarking->mount->origin.view,
                                                .edit = run_unmarking,
                                                .context = unmarking};

    if (unmarking->mount->mounts->is_stopped)
        on_unmarked(unmarking, REPLICA_E_CANCELLED, NULL, 0, true);
    else
        node_request(unmarking->mount->node, &request, on_unmarked, unmarking);
}

/* Removes the mark if the save that has just ended had one, and then replies to req, unless that is NULL. */
static void unmark(struct node_mount *mount, const struct mount_inode *inode, const struct mount_save *ended,
                   fuse_req_t req)
{
    struct unmarking *unmarking = ended->kind == MOUNT_SAVE_REWRITE ? malloc(sizeof *unmarking) : NULL;
    if (unmarking == NULL) {
        if (req != NULL)
            fuse_reply_err(req, 0);
        return;
    }

    mounts_keep(mount);
    *unmarking = (struct unmarking){.post = {.call = request_unmarking, .context = unmarking},
                                    .mount = mount,
                                    .inode = mount_inodes_use(&mount->inodes, inode->number),
                                    .req = req,
                                    .seals = ended->was_withheld};
    assert(unmarking->inode == inode);
    node_loop_post(node_get_loop(mount->node), &unmarking->post);
}

static void finish_save(struct node_mount *mount, struct mount_inode *inode, fuse_req_t req)
{
    const struct mount_save ended = end_save(mount, inode);
    unmark(mount, inode, &ended, req);
}

/* Databases */

/* SQLite truncates and recreates its journals, but they and their database count as written in place. */
static void finish_database(struct node_mount *mount, struct replica_path path)
{
    struct mount_inode *database = mount_inodes_find(&mount->inodes, path);
    if (database == NULL)
        return;

    finish_save(mount, database, NULL);
    mount_inodes_leave(&mount->inodes, database);
}

/* Truncations */

bool mount_saves_note_truncation(struct node_mount *mount, struct mount_inode *inode, pid_t thread)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    struct node_file_times times;

    if (inode->file == NULL || mount_inodes_path(&mount->inodes, inode, NULL, text, &path) != 0 ||
        replica_journal_database_size(path) > 0)
        return false;

    /* Without a writer, the truncation is all that happens. A log stays a log when logrotate empties it. */
    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_save = inode->writers > 0 && !inode->save.is_log;
    const bool has_draft = inode->found.draft;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (!is_save)
        return false;

    node_files_look(inode->file, &times);
    if (times.size > 0 || has_draft)
        return true;

    /* An empty file has nothing to protect. */
    begin_save(mount, inode, MOUNT_SAVE_NEW, thread);
    return false;
}

int mount_saves_mark(struct node_mount *mount, struct mount_inode *inode, pid_t thread,
                     struct replica_view *view, struct replica_path path, struct replica_kv_batch *log)
{
    enum replica_view_file_state state;
    assert(mounts_is_on_loop(mount));

    const int rv = replica_view_unfinished_state(view, path, &state);
    if (rv != 0)
        return rv;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool has_original = state == REPLICA_VIEW_FILE_CHANGED ||
                              (state == REPLICA_VIEW_FILE_UNFINISHED && inode->save.has_original);
    if (inode->writers > 0) {
        mount_save_begin(&inode->save, MOUNT_SAVE_REWRITE, thread, node_now_ms());
        inode->save.has_original = has_original;
    }
    pthread_mutex_unlock(&mount->inodes.lock);

    return replica_view_unfinished_mark(view, path, true, log);
}

/* Creations */

static uint64_t hash_path(struct replica_path path)
{
    return replica_table_hash(0, path.text, path.size);
}

/* While the removal is uncommitted, the view itself knows what a new file replaces. This list covers the time
 * after that. The draft of a temporary file needs no entry. */
void mount_saves_note_vacancy(struct node_mount *mount, struct replica_path path,
                              const struct replica_version *version)
{
    struct mount_saves *saves = &mount->saves;
    const struct replica_entry *entry = &version->entry;
    assert(mounts_is_on_loop(mount));

    if (entry->kind != REPLICA_KIND_FILE || entry->blob.kind == REPLICA_BLOB_DRAFT || entry->size == 0)
        return;

    saves->vacated_ms = node_now_ms();
    saves->vacancies[saves->next_vacancy] = (struct mount_vacancy){hash_path(path), saves->vacated_ms};
    saves->next_vacancy = (saves->next_vacancy + 1) % MOUNT_VACANCIES_MAX;
}

static bool is_vacancy(const struct mount_saves *saves, struct replica_path path)
{
    const uint64_t now_ms = node_now_ms();
    if (saves->vacated_ms == 0 || now_ms >= saves->vacated_ms + VACANCY_MS)
        return false;

    const uint64_t hash = hash_path(path);
    for (size_t i = 0; i < MOUNT_VACANCIES_MAX; i++)
        if (saves->vacancies[i].hash == hash && now_ms < saves->vacancies[i].at_ms + VACANCY_MS)
            return true;
    return false;
}

int mount_saves_mark_created(struct node_mount *mount, struct replica_view *view, struct replica_path path,
                             struct replica_kv_batch *log, bool *ret_is_rewrite)
{
    enum replica_view_file_state state;
    assert(mounts_is_on_loop(mount));

    const int rv = replica_view_unfinished_state(view, path, &state);
    if (rv != 0)
        return rv;

    const bool replaces = state == REPLICA_VIEW_FILE_CHANGED ||
                          (state == REPLICA_VIEW_FILE_NEW && is_vacancy(&mount->saves, path));
    *ret_is_rewrite = replaces && replica_journal_database_size(path) == 0;
    return *ret_is_rewrite ? replica_view_unfinished_mark(view, path, true, log) : 0;
}

void mount_saves_note_creation(struct node_mount *mount, struct mount_inode *inode, bool is_rewrite,
                               pid_t thread)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    if (mount_inodes_path(&mount->inodes, inode, NULL, text, &path) != 0)
        return;

    const size_t database_size = replica_journal_database_size(path);
    if (database_size > 0)
        finish_database(mount, (struct replica_path){path.text, database_size});
    else
        begin_save(mount, inode, is_rewrite ? MOUNT_SAVE_REWRITE : MOUNT_SAVE_NEW, thread);
}

/* Restarts and time */

/* Errors: those of mount_inodes_path and replica_view_unfinished_state; NOTFOUND (the view is gone). */
static int find_state(struct node_mount *mount, const struct mount_inode *inode, char *ret_text,
                      struct replica_path *ret_path, enum replica_view_file_state *ret_state)
{
    struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    if (view == NULL)
        return REPLICA_E_NOTFOUND;

    const int rv = mount_inodes_path(&mount->inodes, inode, NULL, ret_text, ret_path);
    return rv != 0 ? rv : replica_view_unfinished_state(view, *ret_path, ret_state);
}

/* Nothing is known about the earlier writes, so the next ones decide whether the file is a log. */
void mount_saves_restore(struct node_mount *mount, struct mount_inode *inode)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    struct node_file_times times;
    enum replica_view_file_state state;
    const uint64_t now_ms = node_now_ms();
    assert(mounts_is_on_loop(mount));

    if (inode->file == NULL || find_state(mount, inode, text, &path, &state) != 0 ||
        state == REPLICA_VIEW_FILE_CLEAN)
        return;
    node_files_look(inode->file, &times);

    pthread_mutex_lock(&mount->inodes.lock);
    if (state == REPLICA_VIEW_FILE_UNFINISHED)
        mount_save_begin(&inode->save, MOUNT_SAVE_REWRITE, 0, now_ms);
    else if (state == REPLICA_VIEW_FILE_NEW && replica_journal_database_size(path) == 0)
        mount_save_begin(&inode->save, MOUNT_SAVE_NEW, 0, now_ms);
    inode->save.end = times.size;
    mount_save_write(&inode->save, "", 0, times.size, now_ms);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Only the loop begins a rewrite, so the view and the state cannot be those of two different ones. */
static void tick_file(struct node_mount *mount, struct mount_inode *inode, uint64_t now_ms)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    enum replica_view_file_state state;

    const bool is_taken = read_save(mount, inode).kind == MOUNT_SAVE_REWRITE &&
                          find_state(mount, inode, text, &path, &state) == 0 &&
                          state != REPLICA_VIEW_FILE_UNFINISHED;

    pthread_mutex_lock(&mount->inodes.lock);
    if (is_taken)
        mount_save_publish(&inode->save);
    const struct mount_save before = inode->save;
    mount_save_tick(&inode->save, now_ms);
    const bool has_ended = inode->save.kind != before.kind;
    pthread_mutex_unlock(&mount->inodes.lock);

    if (has_ended)
        unmark(mount, inode, &(struct mount_save){.kind = before.kind}, NULL);
}

void mount_saves_tick(struct node_mount *mount, uint64_t now_ms)
{
    struct mount_writable files;
    assert(mounts_is_on_loop(mount));

    if (mount_inodes_hold_writable(&mount->inodes, &files) != 0)
        return;
    for (size_t i = 0; i < files.n; i++)
        tick_file(mount, files.inodes[i], now_ms);
    mount_inodes_leave_writable(&mount->inodes, &files);
}

/* The view is asked too, because the state learns of a commit only at the next tick. */
bool mount_saves_has_original(struct node_mount *mount, const struct mount_inode *inode)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    enum replica_view_file_state state;
    assert(mounts_is_on_loop(mount));

    const struct mount_save save = read_save(mount, inode);
    if (save.kind != MOUNT_SAVE_REWRITE || !save.has_original)
        return false;
    return find_state(mount, inode, text, &path, &state) == 0 && state == REPLICA_VIEW_FILE_UNFINISHED;
}

/* Opens and writes */

void mount_saves_note_open(struct node_mount *mount, struct mount_inode *inode,
                           const struct fuse_file_info *info)
{
    if (!mount_file_may_write(info))
        return;

    pthread_mutex_lock(&mount->inodes.lock);
    mount_save_open(&inode->save, info->flags & O_APPEND);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Lock held. The kernel chooses any handle for the pages of a mapping. */
static void note_handle(struct mount_save *save, uint64_t handle, bool is_writeback)
{
    if (is_writeback || (save->handle != 0 && save->handle != handle))
        save->handle = MOUNT_SAVE_ANY_HANDLE;
    else
        save->handle = handle;
}

/* The kernel sends the descriptor's current flags with each write. */
void mount_saves_note_write(const struct mount_change *change, const struct fuse_file_info *info)
{
    struct node_mount *mount = change->mount;
    struct mount_save *save = &change->inode->save;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool was_rewrite = save->kind == MOUNT_SAVE_REWRITE;
    if (was_rewrite)
        note_handle(save, info->fh, change->is_writeback);

    /* No FSYNC follows such a write, but its data must stay under the new file's name all the same. */
    if (change->syncs && save->kind == MOUNT_SAVE_NEW)
        mount_save_end(save);

    if (info->flags & O_APPEND)
        mount_save_append(save);
    else if (change->inode->writers > 0)
        mount_save_write(save, change->is_writeback ? NULL : change->data, change->n, change->offset,
                         node_now_ms());
    pthread_mutex_unlock(&mount->inodes.lock);

    if (was_rewrite && info->flags & O_APPEND)
        unmark(mount, change->inode, &(struct mount_save){.kind = MOUNT_SAVE_REWRITE}, NULL);
}

/* The edit is queued before the one that makes the file durable. */
void mount_saves_note_fsync(struct node_mount *mount, struct mount_inode *inode)
{
    finish_save(mount, inode, NULL);
}

/* Closes */

static uint64_t count_writers(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const uint64_t writers = inode->writers;
    pthread_mutex_unlock(&mount->inodes.lock);
    return writers;
}

/* A shell closes a copy of the descriptor after each redirection, and NumPy after each array. */
static enum mount_copy find_copy(struct node_mount *mount, const struct mount_inode *inode, pid_t closer)
{
    char text[REPLICA_PATH_MAX + 1];
    char whole[REPLICA_PATH_MAX + 2];
    struct replica_path path;
    if (mount_inodes_path(&mount->inodes, inode, NULL, text, &path) != 0)
        return MOUNT_COPY_NONE;

    /* A program may see the mount, or one of its directories, under any path. */
    snprintf(whole, sizeof whole, "/%.*s", (int)path.size, path.text);
    const struct mount_closed_file file = {
        .device = mount->saved.device, .number = inode->number, .suffix = strrchr(whole, '/')};
    return mount_closer_find_copy(closer, &file);
}

/* In doubt the rewrite continues, because the RELEASE of the last copy ends it in any case. */
static bool ends_rewrite(struct node_mount *mount, const struct mount_inode *inode, pid_t closer)
{
    const struct mount_save save = read_save(mount, inode);
    if (save.kind != MOUNT_SAVE_REWRITE || mount_closer_identify(closer, save.thread) != MOUNT_CLOSER_OPENER)
        return false;

    /* The process may have opened the file for a child. */
    if (save.written_ms == 0 && count_writers(mount, inode) == 1)
        return false;
    return find_copy(mount, inode, closer) == MOUNT_COPY_NONE;
}

void mount_saves_flush(fuse_req_t req, struct mount_inode *inode, const struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    const struct mount_handle *handle = mount_handles_find(mount, info->fh);
    assert(!mount->options.shared);

    if (handle != NULL && handle->is_writer && ends_rewrite(mount, inode, fuse_req_ctx(req)->pid))
        finish_save(mount, inode, req);
    else
        fuse_reply_err(req, 0);
}

/* Whether this descriptor was opened for writing, but has added nothing to a rewrite that goes on. It belongs
 * to another program, such as touch(1), or the rewriting program has opened the file twice. */
static bool is_bystander(const struct mount_handle *handle, struct node_mount *mount,
                         const struct mount_save *save, pid_t thread)
{
    if (save->kind != MOUNT_SAVE_REWRITE || save->handle == handle->id ||
        save->handle == MOUNT_SAVE_ANY_HANDLE)
        return false;

    const enum mount_closer closer = mount_closer_identify(thread, save->thread);
    if (closer == MOUNT_CLOSER_OPENER)
        return find_copy(mount, handle->inode, thread) == MOUNT_COPY_CERTAIN;
    return closer == MOUNT_CLOSER_OTHER;
}

/* In doubt the close commits, because other nodes must see the file once it has returned. With several
 * writers, it is unknown whose handle this is. */
bool mount_saves_note_shared_flush(fuse_req_t req, const struct mount_handle *handle)
{
    struct mount_inode *inode = handle->inode;
    struct node_mount *mount = fuse_req_userdata(req);
    const struct mount_save save = read_save(mount, inode);
    const pid_t thread = fuse_req_ctx(req)->pid;
    assert(mount->options.shared);

    if (save.kind == MOUNT_SAVE_IN_PLACE)
        return true;

    if (count_writers(mount, inode) == 1) {
        const enum mount_closer closer = mount_closer_identify(thread, save.thread);
        if (closer == MOUNT_CLOSER_OTHER)
            return false;

        /* A new file has no version to protect, so its writer may publish it by closing a copy. */
        if (closer == MOUNT_CLOSER_OPENER && save.kind == MOUNT_SAVE_REWRITE &&
            find_copy(mount, inode, thread) == MOUNT_COPY_CERTAIN)
            return false;
    } else if (is_bystander(handle, mount, &save, thread)) {
        return false;
    }

    finish_save(mount, inode, NULL);
    return true;
}

void mount_saves_release(struct node_mount *mount, fuse_ino_t number, const struct fuse_file_info *info)
{
    struct mount_inode *inode = mount_file_may_write(info) ? mount_inodes_use(&mount->inodes, number) : NULL;
    if (inode == NULL) {
        mount_handles_close(mount, info->fh);
        return;
    }

    /* The close of the last writer clears the state. */
    const struct mount_save before = read_save(mount, inode);
    mount_handles_close(mount, info->fh);
    unmark(mount, inode, &before, NULL);
    mount_inodes_leave(&mount->inodes, inode);
}
