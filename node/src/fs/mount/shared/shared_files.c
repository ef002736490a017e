/* Commits a written file, and resolves its conflicts. */
#include "fs/mount/shared/shared_files.h"

#include "fs/mount/edits/marks.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/locks/shared_locks.h"
#include "fs/mount/snapshot/shown.h"

#include "platform/process/log.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

#define REPEATS_MAX 8 /* commits in a row for attributes, so that a loop of chmod cannot block a close */

/* Returns true if the file has been freed. */
static bool forget_if_clean(struct mount_unpublished *file)
{
    struct mount_inodes *inodes = &file->mount->inodes;
    struct mount_inode *inode = file->inode;
    pthread_mutex_lock(&inodes->lock);
    const bool awaits_stores = file->copy != NULL && inode->writers > 0;
    const bool is_clean = file->writes_begun == file->writes_taken && !awaits_stores;
    if (is_clean)
        mount_shared_writes_forget(file);
    else
        mount_shared_writes_settle(file);
    pthread_mutex_unlock(&inodes->lock);
    if (is_clean)
        mount_inodes_leave(inodes, inode);
    return is_clean;
}

void mount_shared_files_wake_all(struct replica_list *waiters, int code)
{
    struct mount_shared_waiter *waiter;
    while ((waiter = REPLICA_ITEM(replica_list_pop(waiters), struct mount_shared_waiter, link)) != NULL)
        waiter->done(waiter, code);
}

/* The lookup lets the inode take the identity of a file that it was merged with. */
void mount_shared_files_end_commit(struct mount_unpublished *file, int code)
{
    struct node_mount *mount = file->mount;
    struct replica_list waiters = file->waiters, next_waiters = file->next_waiters;
    file->waiters = (struct replica_list){0};
    file->is_committing = false;
    file->must_merge = file->must_merge && code != 0;
    file->failed_ms = code == REPLICA_E_UNAVAILABLE || code == REPLICA_E_INDETERMINATE ? node_now_ms() : 0;
    free(file->text);
    file->text = NULL;
    if (code == 0) {
        (void)mount_lookup_at(mount, file->inode, NULL);
        mount_marks_note_commit(mount, file->inode);
        mount_saves_note_published(mount, file->inode);
    }
    if (code == 0 && forget_if_clean(file))
        mount_shared_files_wake_all(&next_waiters, 0);
    else if (next_waiters.n > 0)
        mount_shared_files_begin_commit(file);
    mount_shared_files_wake_all(&waiters, code);
    mounts_let_go(mount);
}

static void fail_commit(struct mount_unpublished *file, int code, const uint8_t *result, size_t n)
{
    mount_shared_report(file->mount, file->path, code, result, n);
    mount_shared_files_end_commit(file, code);
}

/* The release of the lock fails too, and its recovery keeps the file. */
static void refuse_commit(struct mount_unpublished *file)
{
    node_log(NODE_LOG_WARNING, "shared_commit_failed",
             "path=\"%s\" file=\"%.*s\" error=CONFLICT text=\"another node has changed the file while a part "
             "of it was "
             "locked here, and the changes cannot be merged; lock the whole file, or call fsync more often\"",
             file->mount->path, (int)file->path.size, file->path.text);
    mount_shared_files_end_commit(file, REPLICA_E_IO);
}

/* If the writes cannot be merged, they yield, because only their program can still get an error. */
static void on_merged(struct mount_shared_waiter *waiter, int code)
{
    struct mount_unpublished *file = waiter->context;
    if (code == REPLICA_E_MISMATCH && file->must_merge)
        refuse_commit(file);
    else if (code == REPLICA_E_MISMATCH)
        mount_shared_aside_begin(file);
    else if (code == 0 || code == REPLICA_E_AGAIN)
        mount_shared_files_request_commit(file);
    else
        fail_commit(file, code, NULL, 0);
}

static void report_overlap(struct mount_unpublished *file)
{
    struct node_mount *mount = file->mount;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    pthread_mutex_lock(&mount->inodes.lock);
    const bool has_overlap = file->has_overlap;
    file->has_overlap = false;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (has_overlap && replica_path_join(mount->options.sub, file->path, text, &path) == 0)
        node_lost_note_overlap(mount->node, &mount->origin.view, path);
}

/* Another program's chmod relies on the file's close. If it came during that commit, the close waits for the next one. */
static void await_attributes(struct mount_unpublished *file)
{
    pthread_mutex_lock(&file->mount->inodes.lock);
    const bool are_left = file->attributes_begun > file->writes_taken;
    pthread_mutex_unlock(&file->mount->inodes.lock);
    file->repeats = are_left && file->repeats < REPEATS_MAX ? file->repeats + 1 : 0;
    while (file->repeats > 0 && file->waiters.n > 0)
        replica_list_append(&file->next_waiters, replica_list_pop(&file->waiters));
}

static void on_committed(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct mount_unpublished *file = context;

    /* Closes fail early only while a retry is as stuck as the commit before it (shared_idle.c). */
    if (!final) {
        file->failed_ms = 0;
        mount_shared_locks_unmount_note_progress(file->mount);
        return;
    }

    if (mount_shared_follow_must_repeat(file, code, result, n)) {
        mount_shared_files_request_commit(file);
    } else if (code == 0) {
        report_overlap(file);
        await_attributes(file);
        mount_shared_files_end_commit(file, 0);
    } else if (code == REPLICA_E_CONFLICT && file->merges++ < MERGES_MAX) {
        file->merge = (struct mount_shared_waiter){.done = on_merged, .context = file};
        mount_shared_merge_begin(file);
    } else {
        fail_commit(file, code, result, n);
    }
}

void mount_shared_files_request_commit(struct mount_unpublished *file)
{
    struct node_mount *mount = file->mount;
    if (file->copy != NULL) {
        mount_shared_aside_commit(file);
        return;
    }

    /* All nodes must see the same file, so this mount cannot go on showing one that others never get. */
    if (mount_saves_is_abandoned(mount, file->inode)) {
        file->merge = (struct mount_shared_waiter){.done = on_merged, .context = file};
        mount_shared_aside_begin(file);
        return;
    }

    struct gossip_peer_request request = {.kind = GOSSIP_PEER_PUBLISH,
                                          .appends = true,
                                          .view = mount->origin.view,
                                          .timeout_ms = mounts_read_timeout_ms(mount)};
    const int rv = mount_shared_follow_locate(file, &request.path);
    file->must_merge = mount_shared_files_must_merge(mount, file->inode);
    file->path = request.path;
    if (rv == 0)
        node_request(mount->node, &request, on_committed, file);
    else
        mount_shared_files_end_commit(file,
                                      rv == REPLICA_E_NOTFOUND /* There is nothing to commit. */ ? 0 : rv);
}

void mount_shared_files_begin_commit(struct mount_unpublished *file)
{
    struct node_mount *mount = file->mount;
    assert(!file->is_committing);
    file->is_committing = file->was_tried = true;
    file->merges = 0;
    file->waiters = file->next_waiters;
    file->next_waiters = (struct replica_list){0};
    pthread_mutex_lock(&mount->inodes.lock);
    file->writes_taken = file->writes_ended;
    file->since_ms = node_now_ms();
    const bool has_writers = file->inode->writers > 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    mounts_keep(mount);
    file->text = malloc(REPLICA_PATH_MAX + 1);
    if (file->text == NULL)
        mount_shared_files_end_commit(file, REPLICA_E_NOMEM);
    else if (file->is_lost) /* Each writer learns of it. */
        mount_shared_files_end_commit(file, has_writers ? REPLICA_E_STALE : 0);
    else
        mount_shared_files_request_commit(file);
}

void mount_shared_files_publish(struct node_mount *mount, struct mount_inode *inode,
                                struct mount_shared_waiter *waiter)
{
    struct mount_unpublished *file;
    assert(mounts_is_on_loop(mount)); /* Only the loop frees a mount_unpublished. */
    pthread_mutex_lock(&mount->inodes.lock);
    file = inode->unpublished;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (file == NULL) {
        waiter->done(waiter, 0);
        return;
    }
    replica_list_append(&file->next_waiters, &waiter->link);
    if (!file->is_committing)
        mount_shared_files_begin_commit(file);
}

int mount_shared_files_hold(struct node_mount *mount, struct mount_writable *ret_files)
{
    pthread_mutex_lock(&mount->inodes.lock);
    struct mount_writable files = {.inodes =
                                       calloc(mount->shared.unpublished.n + 1, sizeof(struct mount_inode *))};
    REPLICA_LIST_EACH (struct mount_unpublished, file, &mount->shared.unpublished, link)
        if (files.inodes != NULL && !file->is_lost) {
            files.inodes[files.n++] = file->inode;
            file->inode->users++;
        }
    pthread_mutex_unlock(&mount->inodes.lock);
    *ret_files = files;
    return files.inodes == NULL ? REPLICA_E_NOMEM : 0;
}
