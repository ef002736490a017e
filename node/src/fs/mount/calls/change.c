/* Changing what a file or directory is: its size, mode, owner, times and extended attributes. */
#include "fs/mount/calls/audited.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/calls/operations.h"
#include "fs/mount/edits/draft.h"
#include "fs/mount/edits/edit.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/shared/shared_writes.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/timespec.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* An edit of the entry: looked up, changed, put back under all names of the file. */

/* What an edit ends with if it was to set the time of a file that is being written. Then the size and the time of its entry do
 * not count, but those of its draft, which is changed instead (begin_dating). */
#define NEEDS_DRAFT EINPROGRESS

static int put_back(struct mount_edit *edit, struct replica_view *view, struct replica_path path,
                    struct replica_entry *entry, struct replica_kv_batch *log)
{
    if (edit->sets_mtime && entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_DRAFT)
        return NEEDS_DRAFT;
    if (edit->sets_mtime && entry->kind == REPLICA_KIND_DIRECTORY)
        return replica_view_put(view, path, entry, log);
    return replica_view_write(view, path, entry, log);
}

int mount_change_entry(struct mount_edit *edit, struct replica_view *view, struct replica_kv_batch *log,
                       int (*change)(struct mount_edit *edit, struct replica_entry *entry))
{
    struct replica_version version;
    struct replica_path path;
    int rv;
    replica_version_init(&version);
    rv = mount_edit_locate(edit, &version, &path);
    if (rv == REPLICA_E_NOTFOUND)
        rv = REPLICA_E_STALE;
    if (rv == 0 && edit->mount->options.shared) /* The picture lacks the other changes of this commit. */
        rv = replica_view_lookup(view, path, &version);
    if (rv == 0)
        rv = change(edit, &version.entry);
    if (rv == 0)
        rv = put_back(edit, view, path, &version.entry, log);
    replica_version_close(&version);
    return rv;
}

/* Privileges that a write takes away */

/* Of setattr, beside FUSE_SET_ATTR_* */
#define TAKE_PRIVILEGES (1 << 20)
#define BY_PATH         (1 << 21) /* a truncation without a descriptor, so that no close follows */
#define IS_REMOVED      (1 << 22) /* by another node, so only the inode keeps the attributes */

static uint32_t without_privileges(uint32_t mode)
{
    mode &= ~(uint32_t)S_ISUID;
    return mode & S_IXGRP ? mode & ~(uint32_t)S_ISGID : mode;
}

bool mount_change_has_privileges(struct node_mount *mount, const struct mount_inode *inode)
{
    bool has;
    pthread_mutex_lock(&mount->inodes.lock);
    has = inode->found.kind != REPLICA_KIND_DIRECTORY &&
          without_privileges(inode->found.mode) != inode->found.mode;
    pthread_mutex_unlock(&mount->inodes.lock);
    return has;
}

/* setattr */

static int64_t new_time(unsigned what, unsigned now, const struct timespec *given)
{
    return what & now ? mount_inodes_now_ns() : replica_timespec_to_ns(given);
}

static int set_attributes(struct mount_edit *edit, struct replica_entry *entry)
{
    int rv = 0;
    if (edit->flags & FUSE_SET_ATTR_MODE) {
        entry->mode = edit->status.st_mode & 07777;
        rv = mount_xattr_follow_mode(edit, entry);
    }
    if (edit->flags & TAKE_PRIVILEGES)
        entry->mode = without_privileges(entry->mode);
    if (edit->flags == TAKE_PRIVILEGES)
        rv = mount_xattr_remove_capabilities(edit, entry);
    if (edit->flags & FUSE_SET_ATTR_UID)
        entry->uid = edit->status.st_uid;
    if (edit->flags & FUSE_SET_ATTR_GID)
        entry->gid = edit->status.st_gid;
    edit->sets_mtime = edit->flags & FUSE_SET_ATTR_MTIME;
    if (edit->sets_mtime)
        entry->mtime_ns = new_time(edit->flags, FUSE_SET_ATTR_MTIME_NOW, &edit->status.st_mtim);
    return rv;
}

static int run_setattr(struct mount_edit *edit, struct replica_view *view, struct replica_kv_batch *log)
{
    if (edit->inode->standing != MOUNT_UNLINKED)
        return mount_change_entry(edit, view, log, set_attributes);
    /* Only the inode keeps the attributes of an unlinked file, and its draft keeps the time. */
    return edit->flags & FUSE_SET_ATTR_MTIME && mount_file_is_open(edit->mount, edit->inode) ? NEEDS_DRAFT
                                                                                             : 0;
}

/* What only this mount knows, and what the entry does not tell of a file without a name. */
void mount_change_remember(struct node_mount *mount, struct mount_inode *inode, unsigned what,
                           const struct stat *status)
{
    const bool is_unlinked = inode->standing == MOUNT_UNLINKED || what & IS_REMOVED;
    pthread_mutex_lock(&mount->inodes.lock);
    mount_inodes_ctime_touch(&mount->inodes, inode);
    if (what & FUSE_SET_ATTR_ATIME)
        inode->atime_ns = new_time(what, FUSE_SET_ATTR_ATIME_NOW, &status->st_atim);
    if (what & FUSE_SET_ATTR_MTIME)
        inode->reloaded_ns = 0;
    if (is_unlinked && what & FUSE_SET_ATTR_MTIME)
        inode->found.mtime_ns = new_time(what, FUSE_SET_ATTR_MTIME_NOW, &status->st_mtim);
    if (is_unlinked && what & FUSE_SET_ATTR_MODE)
        inode->found.mode = status->st_mode & 07777;
    if (is_unlinked && what & TAKE_PRIVILEGES)
        inode->found.mode = without_privileges(inode->found.mode);
    if (is_unlinked && what & FUSE_SET_ATTR_UID)
        inode->found.uid = status->st_uid;
    if (is_unlinked && what & FUSE_SET_ATTR_GID)
        inode->found.gid = status->st_gid;
    pthread_mutex_unlock(&mount->inodes.lock);
}

static void reply_attributes(struct node_mount *mount, fuse_req_t req, struct mount_inode *inode)
{
    const uint64_t term = mount_cache_term(mount);
    struct stat status;
    (void)mount_lookup_at(mount, inode, NULL);
    mount_attributes_stat(mount, inode, &status);
    fuse_reply_attr(req, &status, mount_cache_attributes_s(mount, term, inode));
}

static void finish_setattr(struct node_mount *mount, fuse_req_t req, struct mount_inode *inode, unsigned what,
                           const struct stat *status)
{
    mount_change_remember(mount, inode, what, status);
    if (mount->options.shared && mount_shared_files_is_due(mount, inode, what & BY_PATH))
        mount_shared_calls_publish(req, inode, reply_attributes);
    else
        reply_attributes(mount, req, inode);
}

static void begin_dating(struct node_mount *mount, fuse_req_t req, struct mount_inode *inode, unsigned what,
                         const struct stat *status);

/* Whether another node has removed an open file of a shared mount. A file that is not known by its identity may only have
 * been renamed, but lock files, which are empty, are often created by two nodes at once. */
static bool is_removed(struct node_mount *mount, struct mount_inode *inode)
{
    if (!mount->options.shared || !mount_file_is_open(mount, inode) ||
        mount_lookup_at(mount, inode, NULL) != REPLICA_E_STALE)
        return false;
    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_known = inode->found.identity == inode->number || inode->found.size == 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_known;
}

static void attributes_set(struct mount_edit *edit, int code)
{
    if (code == NEEDS_DRAFT) {
        begin_dating(edit->mount, edit->req, edit->inode, edit->flags, &edit->status);
        return;
    }
    if ((code == REPLICA_E_STALE || code == REPLICA_E_NOTFOUND) && is_removed(edit->mount, edit->inode)) {
        edit->flags |= IS_REMOVED;
    } else if (code != 0) {
        fuse_reply_err(edit->req, mount_edit_errno(code));
        return;
    }
    finish_setattr(edit->mount, edit->req, edit->inode, edit->flags, &edit->status);
}

static void privileges_taken(struct mount_edit *edit, int code)
{
    if (code == 0) {
        mount_change_remember(edit->mount, edit->inode, TAKE_PRIVILEGES, &edit->status);
        (void)mount_lookup_at(edit->mount, edit->inode, NULL);
        /* After a write the kernel asks for the size and the time again, but not for the mode. */
        (void)mount_session_expire(edit->mount, edit->inode->number);
    }
    edit->then(edit->context, code);
}

void mount_change_drop_privileges(fuse_req_t req, const struct mount_inode *inode,
                                  void (*then)(void *context, int code), void *context)
{
    struct mount_edit *edit;
    int error = mount_edit_make(req, inode->number, NULL, &edit);
    if (error != 0) {
        then(context, error == ENOMEM ? REPLICA_E_NOMEM : REPLICA_E_STALE);
        return;
    }
    edit->flags = TAKE_PRIVILEGES;
    edit->is_data = true;
    edit->then = then;
    edit->context = context;
    edit->run = run_setattr;
    edit->done = privileges_taken;
    mount_edit_begin(edit);
}

#define IN_ENTRY                                                                                             \
    (FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID | FUSE_SET_ATTR_MTIME | TAKE_PRIVILEGES)

static void set_rest(struct node_mount *mount, fuse_req_t req, struct mount_inode *inode, unsigned what,
                     const struct stat *status)
{
    struct mount_edit *edit;
    assert(!(what & FUSE_SET_ATTR_SIZE)); /* the file has been truncated by now */
    if (!(what & IN_ENTRY)) {
        finish_setattr(mount, req, inode, what, status);
        return;
    }
    edit = mount_edit_new(req, inode->number, NULL);
    if (edit == NULL)
        return;
    edit->flags = what;
    edit->status = *status;
    edit->run = run_setattr;
    edit->done = attributes_set;
    mount_edit_begin(edit);
}

/* The time of a draft */

static int set_time(struct mount_change *change)
{
    int64_t mtime_ns = new_time((unsigned)change->what, FUSE_SET_ATTR_MTIME_NOW, &change->status.st_mtim);
    return node_file_set_mtime(change->file, mtime_ns);
}

static void dated(struct mount_change *change, int code)
{
    unsigned rest = (unsigned)change->what & ~(unsigned)(FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_MTIME_NOW);
    if (code == 0)
        set_rest(change->mount, change->req, change->inode, rest, &change->status);
    else
        fuse_reply_err(change->req, mount_attributes_errno(code));
    mount_file_close(change->mount, change->inode, false);
}

static void begin_dating(struct node_mount *mount, fuse_req_t req, struct mount_inode *inode, unsigned what,
                         const struct stat *status)
{
    const struct mount_change change = {.mount = mount,
                                        .req = req,
                                        .inode = inode,
                                        .act = set_time,
                                        .kind = REPLICA_WRITE_TIME,
                                        .done = dated,
                                        .keep = UINT64_MAX,
                                        .what = (int)what,
                                        .status = *status};
    int rv;
    assert(what & FUSE_SET_ATTR_MTIME);
    rv = mount_file_open(mount, inode, false);
    if (rv != 0)
        fuse_reply_err(req, mount_attributes_errno(rv));
    else
        mount_draft_change(&change);
}

/* truncate */

static int truncate_file(struct mount_change *change)
{
    if (change->needs_mark)
        return REPLICA_E_AGAIN;
    return node_file_truncate(change->file, change->offset);
}

static void truncated(struct mount_change *change, int code)
{
    if (code == 0)
        set_rest(change->mount, change->req, change->inode, (unsigned)change->what, &change->status);
    else if (code == REPLICA_E_STALE && change->offset == 0 && change->what & BY_PATH &&
             mount_shared_recent_tolerates_race(change->req, change->inode))
        reply_attributes(change->mount, change->req, change->inode);
    else
        fuse_reply_err(change->req, mount_attributes_errno(code));
    mount_file_close(change->mount, change->inode, false);
}

void mount_change_truncate(struct mount_change *change, uint64_t size)
{
    change->act = truncate_file;
    change->kind = REPLICA_WRITE_TRUNCATE;
    change->keep = change->offset = size;
    change->thread = fuse_req_ctx(change->req)->pid;
    change->begins_rewrite = size == 0 && mount_saves_note_truncation(change);
    change->needs_mark = change->begins_rewrite;
    if (!change->begins_rewrite)
        mount_saves_note_resize(change->mount, change->inode);
    mount_draft_change(change);
}

static void begin_truncating(struct mount_change change)
{
    const int rv = mount_file_open(change.mount, change.inode, false);
    change.done = truncated;
    change.takes_privileges = change.what & TAKE_PRIVILEGES;
    change.what &= ~(FUSE_SET_ATTR_SIZE | TAKE_PRIVILEGES);
    if (rv != 0)
        fuse_reply_err(change.req, mount_attributes_errno(rv));
    else
        mount_change_truncate(&change, (uint64_t)change.status.st_size);
}

/* Archivers set the times, owner and mode of each file that they write. That rarely needs an edit: the draft keeps the time,
 * and the rest is usually right already. */
static bool leaves_entry_of_draft(struct node_mount *mount, struct mount_inode *inode, int what,
                                  const struct stat *status)
{
    const struct mount_found *found = &inode->found;
    bool leaves;
    if (what & TAKE_PRIVILEGES || mount_lookup_at(mount, inode, NULL) != 0)
        return false;
    pthread_mutex_lock(&mount->inodes.lock);
    leaves = found->draft && (!(what & FUSE_SET_ATTR_MODE) || found->mode == (status->st_mode & 07777)) &&
             (!(what & FUSE_SET_ATTR_UID) || found->uid == status->st_uid) &&
             (!(what & FUSE_SET_ATTR_GID) || found->gid == status->st_gid);
    pthread_mutex_unlock(&mount->inodes.lock);
    return leaves;
}

static void begin_setattr(const struct mount_change *call)
{
    const unsigned what = (unsigned)call->what;
    if (what & FUSE_SET_ATTR_SIZE)
        begin_truncating(*call);
    else if (!leaves_entry_of_draft(call->mount, call->inode, call->what, &call->status))
        set_rest(call->mount, call->req, call->inode, what, &call->status);
    else if (what & FUSE_SET_ATTR_MTIME)
        begin_dating(call->mount, call->req, call->inode, what, &call->status);
    else
        set_rest(call->mount, call->req, call->inode, what & ~(unsigned)IN_ENTRY, &call->status);
}

/* A truncation removes only what it sees. A mode or owner that joins uncommitted writes counts only if it differs from their base. */
static bool needs_update(const struct mount_change *call)
{
    if (!call->mount->options.shared || call->inode->standing != MOUNT_LINKED)
        return false;
    return call->what & FUSE_SET_ATTR_SIZE ||
           (call->what & (FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID) &&
            mount_shared_files_is_due(call->mount, call->inode, true) &&
            !mount_shared_writes_are_fresh(call->mount, call->inode));
}

void mount_change_on_setattr(fuse_req_t req, fuse_ino_t number, struct stat *status, int what,
                             struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *inode = mount_inodes_use(&mount->inodes, number);
    int rv = 0;
    if (inode == NULL) {
        fuse_reply_err(req, ESTALE);
        return;
    }
    /* With a handle, the open has been recorded. */
    if (info == NULL &&
        (what & (FUSE_SET_ATTR_SIZE | FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)))
        rv = mount_audited_inode(req, inode, "set", NULL);
    if (mount_takes_privileges && mount_change_has_privileges(mount, inode))
        what |= TAKE_PRIVILEGES;
    if (info == NULL && what & FUSE_SET_ATTR_SIZE)
        what |= BY_PATH;
    const struct mount_change call = {.mount = mount,
                                      .req = req,
                                      .inode = inode,
                                      .what = what,
                                      .status = *status,
                                      .info.fh = info != NULL ? info->fh : 0,
                                      .old_size = mount_is_resent ? UINT64_MAX : 0};
    if (rv != 0)
        fuse_reply_err(req, mount_attributes_errno(rv));
    else if (needs_update(&call))
        mount_shared_update_before(&call, begin_setattr);
    else
        begin_setattr(&call);
    mount_inodes_leave(&mount->inodes, inode);
}
