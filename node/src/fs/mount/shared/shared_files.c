/* The files of a shared mount.
 *
 * From its first write until a commit that began after its last one, a file has a mount_unpublished. A file has one commit
 * under way at a time, and callers that come meanwhile share the next one. */
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/locks/shared_locks.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/shared/shared_follow.h"
#include "fs/mount/shared/shared_pages.h"
#include "fs/mount/shared/shared_ranges.h"
#include "fs/mount/snapshot/shown.h"

#include "platform/process/log.h"
#include "replica/error.h"
#include "replica/view_select.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define IDLE_MS 5000 /* after which an open log, or an open file whose writer has paused, is committed */

#define RETRY_MS (2 * IDLE_MS) /* within which a commit counts as the retry of one that found no quorum */
#define CLOSE_MS 1000          /* for which a close waits for such a retry */

#define MERGES_MAX  1000 /* for one commit. Each lost race is another node's progress. */
#define REPEATS_MAX 8    /* commits in a row for attributes, so that a loop of chmod cannot block a close */

struct mount_unpublished {
    struct replica_link link;
    struct node_mount *mount;  /* kept while a commit is under way */
    struct mount_inode *inode; /* held */
    /* Under the lock of inodes */
    uint64_t writes_begun, writes_ended;
    uint64_t attributes_begun;     /* writes_begun at the last MOUNT_WRITE_ATTRIBUTES */
    uint64_t since_ms, written_ms; /* of the last commit or else the first write, and of the last write */
    struct mount_shared_ranges ranges;
    bool has_other_writes; /* than those in `ranges` */
    bool has_overlap;      /* mount_shared_files_note_overlap */
    /* Loop only */
    bool is_committing;
    unsigned repeats;
    bool
        must_merge; /* A part of it was locked, so it may not replace another version, until a commit succeeds. */
    uint64_t failed_ms;    /* when the last commit ended without a quorum; 0: it did not */
    uint64_t writes_taken; /* that had ended when the commit began */
    struct replica_list waiters, next_waiters;
    char *text;      /* of the path, during a commit */
    unsigned merges; /* for that commit */
    struct replica_path path;
    bool is_located; /* The picture shows the file at that path. */
    struct mount_shared_waiter merge;
    struct mount_shared_follow follow;
};

/* Writes */

/* Lock held. NULL: no memory. */
static struct mount_unpublished *add_file(struct node_mount *mount, struct mount_inode *inode)
{
    struct mount_unpublished *file = malloc(sizeof *file);
    if (file == NULL)
        return NULL;
    *file = (struct mount_unpublished){
        .mount = mount, .inode = inode, .since_ms = node_now_ms(), .follow.inode = inode};
    replica_list_append(&mount->shared.unpublished, &file->link);
    inode->unpublished = file;
    inode->users++;
    return file;
}

int mount_shared_files_begin_write(struct node_mount *mount, struct mount_inode *inode, enum mount_write kind)
{
    struct mount_unpublished *file;
    int rv = 0;
    pthread_mutex_lock(&mount->inodes.lock);
    file = inode->unpublished;
    if (kind == MOUNT_WRITE_ATTRIBUTES && (file == NULL || inode->writers == 0))
        rv = REPLICA_E_NOTFOUND;
    else if (file == NULL && (file = add_file(mount, inode)) == NULL)
        rv = REPLICA_E_NOMEM;
    if (rv == 0)
        file->writes_begun++;
    if (rv == 0 && kind == MOUNT_WRITE_ATTRIBUTES)
        file->attributes_begun = file->writes_begun;
    if (rv == 0 && (kind == MOUNT_WRITE_DATA || kind == MOUNT_WRITE_APPEND))
        file->has_other_writes = true;
    if (rv == 0 && (kind == MOUNT_WRITE_DATA || kind == MOUNT_WRITE_RANGE) && !inode->is_overwritten) {
        inode->is_overwritten = true;
        mount_inodes_saved_update(&mount->inodes, inode);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    return rv;
}

void mount_shared_files_end_write(struct node_mount *mount, struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    assert(inode->unpublished->writes_ended < inode->unpublished->writes_begun);
    inode->unpublished->writes_ended++;
    inode->unpublished->written_ms = node_now_ms();
    pthread_mutex_unlock(&mount->inodes.lock);
}

int mount_shared_files_begin_range(struct node_mount *mount, struct mount_inode *inode,
                                   struct mount_shared_range range)
{
    const int rv = mount_shared_files_begin_write(mount, inode, MOUNT_WRITE_RANGE);
    if (rv != 0)
        return rv;
    pthread_mutex_lock(&mount->inodes.lock);
    struct mount_unpublished *file = inode->unpublished;
    if (!file->has_other_writes && !mount_shared_ranges_begin_write(&file->ranges, range))
        file->has_other_writes = true;
    pthread_mutex_unlock(&mount->inodes.lock);
    return 0;
}

void mount_shared_files_end_range(struct node_mount *mount, struct mount_inode *inode,
                                  struct mount_shared_range range)
{
    pthread_mutex_lock(&mount->inodes.lock);
    if (!inode->unpublished->has_other_writes)
        mount_shared_ranges_end_write(&inode->unpublished->ranges, range);
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_shared_files_end_write(mount, inode);
}

void mount_shared_files_note_overlap(struct node_mount *mount, struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    inode->unpublished->has_overlap = true;
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Lock held. */
static bool has_only_ranges(const struct mount_unpublished *file)
{
    return file != NULL && !file->has_other_writes && file->inode->is_overwritten;
}

int mount_shared_files_copy_ranges(struct node_mount *mount, const struct mount_inode *inode,
                                   struct mount_shared_ranges *copy)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const int rv = has_only_ranges(inode->unpublished)
                       ? mount_shared_ranges_copy(&inode->unpublished->ranges, copy)
                       : REPLICA_E_NOTFOUND;
    pthread_mutex_unlock(&mount->inodes.lock);
    return rv;
}

/* Without memory, a sweep commits the file. */
void mount_shared_files_adopt(struct node_mount *mount, struct mount_inode *inode, enum mount_write kind)
{
    if (mount_shared_files_begin_write(mount, inode, kind) != 0)
        return;
    pthread_mutex_lock(&mount->inodes.lock);
    inode->may_merge = inode->found.draft || inode->found.apply_seq == 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_shared_files_end_write(mount, inode);
}

static bool only_appends(struct node_mount *mount, const struct mount_inode *inode)
{
    bool appends;
    pthread_mutex_lock(&mount->inodes.lock);
    appends = inode->unpublished != NULL && !inode->is_overwritten;
    pthread_mutex_unlock(&mount->inodes.lock);
    return appends;
}

bool mount_shared_files_can_merge(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const bool can =
        inode->unpublished != NULL && (!inode->is_overwritten || has_only_ranges(inode->unpublished));
    pthread_mutex_unlock(&mount->inodes.lock);
    return can;
}

bool mount_shared_files_must_merge(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_unpublished *file = inode->unpublished;
    pthread_mutex_unlock(&mount->inodes.lock);
    return file != NULL && (file->must_merge || mount_shared_locks_has_part(mount, inode));
}

/* Other writes hide nothing that will last, because they win when the file is closed. */
bool mount_shared_files_is_hiding(struct node_mount *mount, struct mount_inode *inode)
{
    struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    if (view == NULL || !only_appends(mount, inode) ||
        mount_lookup_locate(mount, inode, NULL, text, &path) != 0)
        return false;
    const int rv = replica_view_select_base(view, path, NULL);
    return rv == 0 || rv == REPLICA_E_BUSY;
}

bool mount_shared_files_is_due(struct node_mount *mount, const struct mount_inode *inode, bool is_urgent)
{
    bool is_due;
    pthread_mutex_lock(&mount->inodes.lock);
    is_due = inode->unpublished != NULL && (is_urgent || inode->writers == 0);
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_due;
}

/* Commits */

static void begin_commit(struct mount_unpublished *file);
static void request_commit(struct mount_unpublished *file, bool may_merge);

static void free_file(struct mount_unpublished *file)
{
    free(file->ranges.items);
    free(file->follow.last_path);
    free(file);
}

/* Returns true if the file has been freed. */
static bool forget_if_clean(struct mount_unpublished *file)
{
    struct mount_inodes *inodes = &file->mount->inodes;
    bool is_clean;
    pthread_mutex_lock(&inodes->lock);
    mount_shared_ranges_committed(&file->ranges);
    is_clean = file->writes_begun == file->writes_taken;
    if (is_clean) {
        replica_list_remove(&file->mount->shared.unpublished, &file->link);
        file->inode->unpublished = NULL;
        file->inode->is_overwritten = file->inode->may_merge = false;
        mount_inodes_saved_update(inodes, file->inode);
    }
    pthread_mutex_unlock(&inodes->lock);
    if (is_clean) {
        mount_inodes_leave(inodes, file->inode);
        free_file(file);
    }
    return is_clean;
}

static void wake_all(struct replica_list *waiters, int code)
{
    struct mount_shared_waiter *waiter;
    while ((waiter = REPLICA_ITEM(replica_list_pop(waiters), struct mount_shared_waiter, link)) != NULL)
        waiter->done(waiter, code);
}

/* The lookup lets the inode take the identity of a file that it was merged with. */
static void end_commit(struct mount_unpublished *file, int code)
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
        file->follow.base.entry.kind = 0;
        (void)mount_lookup_at(mount, file->inode, NULL);
    }
    if (code == 0 && forget_if_clean(file))
        wake_all(&next_waiters, 0);
    else if (next_waiters.n > 0)
        begin_commit(file);
    wake_all(&waiters, code);
    mounts_let_go(mount);
}

static void fail_commit(struct mount_unpublished *file, int code, const uint8_t *result, size_t n)
{
    mount_shared_report(file->mount, file->path, code, result, n);
    end_commit(file, code);
}

/* The release of the lock fails too, and its recovery keeps the file. */
static void refuse_commit(struct mount_unpublished *file)
{
    node_log(
        NODE_LOG_WARNING, "shared_commit_failed",
        "path=\"%s\" file=\"%.*s\" error=CONFLICT text=\"another node has changed the file while a part "
        "of it was "
        "locked here, and the changes cannot be merged; lock the whole file to truncate it or append to it\"",
        file->mount->path, (int)file->path.size, file->path.text);
    end_commit(file, REPLICA_E_IO);
}

/* Writes that cannot be merged win, unless they must merge, and the commit reports the other version as lost. */
static void on_merged(struct mount_shared_waiter *waiter, int code)
{
    struct mount_unpublished *file = waiter->context;
    if (code == 0)
        file->follow.base.entry.kind = 0;
    if (code == REPLICA_E_MISMATCH && file->must_merge)
        refuse_commit(file);
    else if (code == 0 || code == REPLICA_E_AGAIN || code == REPLICA_E_MISMATCH)
        request_commit(file, code != REPLICA_E_MISMATCH);
    else
        fail_commit(file, code, NULL, 0);
}

/* Two inodes can stand for one file. This prefers one that is not being committed. */
static struct mount_unpublished *find_identity(struct node_mount *mount, uint64_t identity)
{
    struct mount_unpublished *found = NULL;
    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_LIST_EACH (struct mount_unpublished, file, &mount->shared.unpublished, link)
        if (mount_shared_follow_identity(file->inode) == identity && !file->follow.is_lost &&
            (found == NULL || found->is_committing))
            found = file;
    pthread_mutex_unlock(&mount->inodes.lock);
    return found;
}

struct mount_shared_follow *mount_shared_files_find_follow(struct node_mount *mount, uint64_t identity)
{
    struct mount_unpublished *file = find_identity(mount, identity);
    return file == NULL ? NULL : &file->follow;
}

/* Waiting for the other file's commit could deadlock, so the caller tries again after a round trip. */
static bool commit_blocker(struct mount_unpublished *file)
{
    struct mount_unpublished *blocker = find_identity(file->mount, file->follow.blocker);
    if (blocker == NULL || file->merges >= MERGES_MAX)
        return false;
    file->follow.blocker = 0;
    if (!blocker->is_committing)
        begin_commit(blocker);
    return true;
}

static void on_followed(struct mount_shared_waiter *waiter, int code)
{
    struct mount_unpublished *file = waiter->context;
    if (code == 0 || code == REPLICA_E_AGAIN) {
        request_commit(file, true);
        return;
    }
    if (code == REPLICA_E_BUSY && commit_blocker(file)) {
        mount_shared_refresh(file->mount, waiter);
        return;
    }
    if (file->follow.is_lost)
        node_log(
            NODE_LOG_WARNING, "write_stale",
            "path=\"%s\" file=\"%.*s\" text=\"another node has removed or replaced the open file, so its "
            "uncommitted writes were discarded; its close fails with ESTALE\"",
            file->mount->path, (int)file->path.size, file->path.text);
    else
        mount_shared_report(file->mount, file->path, code, NULL, 0);
    end_commit(file, code);
}

/* The path has changed since the writes began. */
static void resolve_conflict(struct mount_unpublished *file)
{
    file->merge = (struct mount_shared_waiter){.done = on_merged, .context = file};
    if (mount_shared_follow_is_due(file->mount, file->inode, file->path)) {
        file->merge.done = on_followed;
        mount_shared_follow_begin(&file->follow, file->mount, file->inode, file->path, &file->merge);
    } else if (file->is_located && mount_shared_files_can_merge(file->mount, file->inode)) {
        mount_shared_append_merge(file->mount, file->inode, &file->merge);
    } else if (file->must_merge) {
        refuse_commit(file);
    } else {
        request_commit(file, false);
    }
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
    if (!final)
        return;
    mount_shared_follow_finish_move(file->mount, &file->follow);
    if (file->follow.has_moved && (code == 0 || code == REPLICA_E_CONFLICT)) {
        request_commit(file, true);
    } else if (code == 0) {
        report_overlap(file);
        await_attributes(file);
        end_commit(file, 0);
    } else if (code == REPLICA_E_CONFLICT && file->merges++ < MERGES_MAX) {
        resolve_conflict(file);
    } else {
        fail_commit(file, code, result, n);
    }
}

static bool has_version(struct mount_unpublished *file)
{
    pthread_mutex_lock(&file->mount->inodes.lock);
    const bool has = file->inode->may_merge;
    pthread_mutex_unlock(&file->mount->inodes.lock);
    return has;
}

/* With may_merge, the commit replaces nothing that it has not seen, and ends with CONFLICT instead.
 *
 * If another node has removed the file or its directory, the view has the writes under the last name. If even that is
 * unknown, all files are committed. */
static void request_commit(struct mount_unpublished *file, bool may_merge)
{
    struct node_mount *mount = file->mount;
    mount_shared_follow_finish_move(mount, &file->follow);
    file->follow.has_moved = false;
    file->must_merge = mount_shared_files_must_merge(mount, file->inode);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_PUBLISH,
                                          .view = mount->origin.view,
                                          .timeout_ms = mounts_read_timeout_ms(mount),
                                          .appends = may_merge};
    int rv = mount->mounts->is_stopped
                 ? REPLICA_E_CANCELLED
                 : mount_lookup_locate(mount, file->inode, NULL, file->text, &request.path);
    file->is_located = rv == 0;
    if (rv == REPLICA_E_STALE && !has_version(file)) /* Its name may be another file's by now. */
        rv = REPLICA_E_NOTFOUND;
    if (rv == REPLICA_E_STALE)
        rv = mount_shared_follow_find(mount, file->inode, file->text, &request.path);
    if (rv == REPLICA_E_STALE)
        rv = mount_inodes_path(&mount->inodes, file->inode, NULL, file->text, &request.path);
    if (rv == REPLICA_E_STALE) {
        request.appends = false;
        request.path = (struct replica_path){"", 0};
        rv = 0;
    }
    file->path = request.path;
    if (rv == 0)
        node_request(mount->node, &request, on_committed, file);
    else
        end_commit(file, rv == REPLICA_E_NOTFOUND /* There is nothing to commit. */ ? 0 : rv);
}

static void begin_commit(struct mount_unpublished *file)
{
    struct node_mount *mount = file->mount;
    assert(!file->is_committing);
    file->is_committing = true;
    file->merges = 0;
    file->waiters = file->next_waiters;
    file->next_waiters = (struct replica_list){0};
    pthread_mutex_lock(&mount->inodes.lock);
    file->writes_taken = file->writes_ended;
    mount_shared_ranges_begin_commit(&file->ranges);
    file->since_ms = node_now_ms();
    const bool has_writers = file->inode->writers > 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    mounts_keep(mount);
    file->text = malloc(REPLICA_PATH_MAX + 1);
    if (file->text == NULL)
        end_commit(file, REPLICA_E_NOMEM);
    else if (file->follow.is_lost) /* Each writer learns of it. */
        end_commit(file, has_writers ? REPLICA_E_STALE : 0);
    else
        request_commit(file, true);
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
        begin_commit(file);
}

bool mount_shared_files_commits_all(struct node_mount *mount, const struct mount_inode *inode)
{
    const struct mount_unpublished *file;
    pthread_mutex_lock(&mount->inodes.lock);
    file = inode->unpublished;
    pthread_mutex_unlock(&mount->inodes.lock);
    return file != NULL && file->is_committing && file->path.size == 0;
}

int mount_shared_files_hold(struct node_mount *mount, struct mount_writable *ret_files)
{
    pthread_mutex_lock(&mount->inodes.lock);
    struct mount_writable files = {.inodes =
                                       calloc(mount->shared.unpublished.n + 1, sizeof(struct mount_inode *))};
    REPLICA_LIST_EACH (struct mount_unpublished, file, &mount->shared.unpublished, link)
        if (files.inodes != NULL && !file->follow.is_lost) {
            files.inodes[files.n++] = file->inode;
            file->inode->users++;
        }
    pthread_mutex_unlock(&mount->inodes.lock);
    *ret_files = files;
    return files.inodes == NULL ? REPLICA_E_NOMEM : 0;
}

void mount_shared_files_note_path(struct node_mount *mount, uint64_t identity, struct replica_path path)
{
    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_LIST_EACH (struct mount_unpublished, file, &mount->shared.unpublished, link)
        if (identity != 0 && mount_shared_follow_identity(file->inode) == identity) {
            free(file->follow.last_path);
            file->follow.last_path = strndup(path.text, path.size);
        }
    pthread_mutex_unlock(&mount->inodes.lock);
}

bool mount_shared_files_is_lost(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_unpublished *file = inode->unpublished;
    pthread_mutex_unlock(&mount->inodes.lock);
    return file != NULL && file->follow.is_lost;
}

struct replica_view_base mount_shared_files_moved_base(struct node_mount *mount,
                                                       const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_unpublished *file = inode->unpublished;
    pthread_mutex_unlock(&mount->inodes.lock);
    return file != NULL ? file->follow.base : (struct replica_view_base){0};
}

/* Without a close */

/* Lock held. A file without writers has had a store into a mapping after its close, or a failed commit. */
static bool is_idle(const struct mount_unpublished *file, uint64_t now_ms)
{
    if (file->is_committing ||
        file->since_ms + (file->inode->writers > 0 || file->writes_taken > 0 ? IDLE_MS : 0) >= now_ms)
        return false;
    return file->inode->writers == 0 || !file->inode->is_overwritten || file->written_ms + IDLE_MS < now_ms;
}

static struct mount_unpublished *find_idle(struct node_mount *mount, uint64_t now_ms)
{
    struct mount_unpublished *idle = NULL;
    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_LIST_EACH (struct mount_unpublished, file, &mount->shared.unpublished, link)
        if (is_idle(file, now_ms)) {
            idle = file;
            replica_list_remove(&mount->shared.unpublished, &file->link); /* The next search is short. */
            replica_list_append(&mount->shared.unpublished, &file->link);
            break;
        }
    pthread_mutex_unlock(&mount->inodes.lock);
    return idle;
}

static void on_swept(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_mount *mount = context;
    if (!final)
        return;
    mount_shared_report(mount, (struct replica_path){"", 0}, code, result, n);
    mount->shared.is_sweeping = false;
    mount->shared.swept_ms = node_now_ms();
    mounts_let_go(mount);
}

/* Changes through the API, and those that an earlier mount has left, would hide what other nodes commit at their paths. */
static void sweep(struct node_mount *mount, uint64_t now_ms)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_PUBLISH, .view = mount->origin.view};
    bool has_writers;
    pthread_mutex_lock(&mount->inodes.lock);
    has_writers = mount->shared.unpublished.n > 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (has_writers || mount->shared.is_sweeping || now_ms < mount->shared.swept_ms + IDLE_MS ||
        view == NULL || replica_view_info(view)->dirty == 0 ||
        replica_view_info(view)->commit != REPLICA_COMMIT_NONE)
        return;
    mount->shared.is_sweeping = true;
    mounts_keep(mount);
    node_request(mount->node, &request, on_swept, mount);
}

static void take_closes(struct replica_list *waiters, uint64_t now_ms, struct replica_list *closes)
{
    REPLICA_LIST_EACH (struct mount_shared_waiter, waiter, waiters, link)
        if (waiter->close_ms != 0 && waiter->close_ms + CLOSE_MS <= now_ms) {
            replica_list_remove(waiters, &waiter->link);
            replica_list_append(closes, &waiter->link);
        }
}

/* Every process that inherits a descriptor closes it, and no signal ends the close of a process that exits. They must not
 * each wait for a whole timeout. The commit continues without them. */
static void fail_closes(struct node_mount *mount, uint64_t now_ms)
{
    struct replica_list closes = {0};
    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_LIST_EACH (struct mount_unpublished, file, &mount->shared.unpublished, link)
        if (file->failed_ms != 0 && file->since_ms < file->failed_ms + RETRY_MS) {
            take_closes(&file->waiters, now_ms, &closes);
            take_closes(&file->next_waiters, now_ms, &closes);
        }
    pthread_mutex_unlock(&mount->inodes.lock);
    wake_all(&closes, REPLICA_E_UNAVAILABLE);
}

void mount_shared_files_tick(struct node_mount *mount)
{
    const uint64_t now_ms = node_now_ms();
    struct mount_unpublished *file;
    if (mount->picture == NULL || mount->state == MOUNT_OPENING || mount->mounts->leaving)
        return;
    fail_closes(mount, now_ms);
    while ((file = find_idle(mount, now_ms)) != NULL)
        begin_commit(file);
    sweep(mount, now_ms);
}

void mount_shared_files_close(struct node_mount *mount)
{
    REPLICA_LIST_EACH (struct mount_unpublished, file, &mount->shared.unpublished, link)
        free_file(file);
}

/* What other nodes have written */

/* The file is returned to the caller. NULL: it is not open. */
static struct node_file *keep_open_file(struct node_mount *mount, const struct mount_inode *inode)
{
    struct node_file *file;
    pthread_mutex_lock(&mount->inodes.lock);
    file = inode->file;
    if (file != NULL)
        node_files_keep(file);
    pthread_mutex_unlock(&mount->inodes.lock);
    return file;
}

int mount_shared_files_catch_up(struct node_mount *mount, struct mount_inode *inode)
{
    struct replica_version version;
    struct node_file *file;
    int rv;
    replica_version_init(&version);
    rv = mount_lookup_at(mount, inode, &version);
    file = rv == 0 && inode->is_behind ? keep_open_file(mount, inode) : NULL;
    if (file != NULL) {
        rv = mount_shared_pages_switch(mount, inode, file, &version.entry);
        inode->is_behind = rv != 0 && rv != REPLICA_E_EXISTS;
        if (rv == 0) {
            mount_handles_update_source(mount, inode);
            mount_pages_drop(mount, inode);
        }
        node_files_release(&file);
    }
    replica_version_close(&version);
    return rv == REPLICA_E_EXISTS ? 0 : rv;
}

static struct mount_shared_waiter *waiter_of_job(struct node_job *job)
{
    return (struct mount_shared_waiter *)((char *)job - offsetof(struct mount_shared_waiter, job));
}

static void follow_page_drop(struct node_job *job)
{
    (void)job;
}

static void end_page_drop(struct node_job *job)
{
    struct mount_shared_waiter *waiter = waiter_of_job(job);
    waiter->done(waiter, 0);
}

/* The empty job takes the same way as the one of mount_pages_drop, so it ends after it. The kernel discards the size in a GETATTR
 * reply that crosses a drop, so no drop may be under way when the program continues. */
static void await_page_drop(void *context)
{
    struct mount_shared_waiter *waiter = context;
    struct node_workers *notifier = node_get_notifier(waiter->mount->node);
    if (notifier == NULL)
        waiter->done(waiter, REPLICA_E_CANCELLED);
    else
        node_workers_submit(notifier, &waiter->job);
}

/* A file that was removed keeps its bytes. */
static void on_own_changes(struct mount_shared_waiter *first, int code)
{
    struct mount_shared_waiter *waiter = first->context;
    free(first);
    if (code == 0 && (code = mount_shared_files_catch_up(waiter->mount, waiter->inode)) == REPLICA_E_STALE)
        code = 0;
    if (code != 0 || waiter->inode->drops == 0) {
        waiter->done(waiter, code);
        return;
    }
    waiter->job = (struct node_job){
        .run = follow_page_drop, .done = end_page_drop, .post = {.call = await_page_drop, .context = waiter}};
    node_loop_post(node_get_loop(waiter->mount->node), &waiter->job.post);
}

void mount_shared_files_update(struct node_mount *mount, struct mount_inode *inode,
                               struct mount_shared_waiter *waiter)
{
    struct mount_shared_waiter *first = malloc(sizeof *first);
    if (first == NULL) {
        waiter->done(waiter, REPLICA_E_NOMEM);
        return;
    }
    waiter->mount = mount;
    waiter->inode = inode;
    *first = (struct mount_shared_waiter){.done = on_own_changes, .context = waiter};
    mount_shared_files_publish(mount, inode, first);
}
