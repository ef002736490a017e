/* Making, removing and renaming: what changes which names there are. */
#include "fs/mount/calls/direct.h"
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/calls/operations.h"
#include "fs/mount/edits/edit.h"
#include "fs/mount/edits/marks.h"
#include "fs/mount/edits/open_drafts.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/shared/shared_writes.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/view_intent.h"
#include "replica/view_removals.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/sysmacros.h>

#define RENAME_STEP 250 /* entries a step, of a directory that moves entry by entry */

/* Making */

static enum replica_kind kind_of(mode_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFDIR:
        return REPLICA_KIND_DIRECTORY;
    case S_IFLNK:
        return REPLICA_KIND_SYMLINK;
    case S_IFIFO:
        return REPLICA_KIND_FIFO;
    case S_IFSOCK:
        return REPLICA_KIND_SOCKET;
    case S_IFCHR:
        return REPLICA_KIND_CHARACTER_DEVICE;
    case S_IFBLK:
        return REPLICA_KIND_BLOCK_DEVICE;
    default:
        return REPLICA_KIND_FILE;
    }
}

/* In a directory with the set-group-id bit things get its group, and directories the bit, too. */
static void describe(struct mount_edit *edit, mode_t mode)
{
    const struct fuse_ctx *caller = fuse_req_ctx(edit->req);
    struct mount_found parent;
    assert(edit->parent != NULL);
    pthread_mutex_lock(&edit->mount->inodes.lock);
    parent = edit->parent->found;
    pthread_mutex_unlock(&edit->mount->inodes.lock);
    if (!S_ISLNK(mode) && !parent.gives_acl)
        mode &= ~caller->umask | (edit->mount->options.group_writes ? S_IRWXG : 0u);
    edit->takes_acl = !S_ISLNK(mode) && parent.gives_acl;
    edit->entry = (struct replica_entry){.kind = kind_of(mode),
                                         .mode = mode & 07777,
                                         .uid = caller->uid,
                                         .gid = caller->gid,
                                         .mtime_ns = mount_inodes_now_ns()};
    if (!(parent.mode & S_ISGID))
        return;
    edit->entry.gid = parent.gid;
    if (S_ISDIR(mode))
        edit->entry.mode |= S_ISGID;
}

static int take_acl(struct mount_edit *edit, struct replica_view *view)
{
    struct replica_version directory;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    int rv = mount_inodes_path(&edit->mount->inodes, edit->parent, NULL, text, &path);
    replica_version_init(&directory);
    if (rv == 0)
        rv = replica_view_lookup(view, path, &directory);
    if (rv == 0)
        rv = mount_xattr_inherit_acl(edit, &directory.entry);
    replica_version_close(&directory);
    return rv;
}

/* mknod(2) has no flags. A file that is opened with O_APPEND is a log. */
static bool begins_save(const struct mount_edit *edit)
{
    return (edit->info.flags & O_ACCMODE) != O_RDONLY && !(edit->info.flags & O_APPEND);
}

static int make(struct mount_edit *edit, struct replica_view *view, struct replica_kv_batch *log)
{
    struct replica_version there;
    struct replica_path path;
    int rv = mount_edit_path(edit, &path);
    if (rv != 0)
        return rv == REPLICA_E_TOOBIG ? ENAMETOOLONG : rv;
    replica_version_init(&there);
    rv = replica_view_lookup(view, path, &there); /* the kernel had none; a reload may have brought it */
    replica_version_close(&there);
    if (rv == 0)
        return REPLICA_E_EXISTS;
    if (rv != REPLICA_E_NOTFOUND) /* NOTDIR: a reload has put a file in the place of the directory. */
        return rv == REPLICA_E_NOTDIR ? REPLICA_E_NOTFOUND : rv;
    rv = edit->takes_acl ? take_acl(edit, view) : 0;
    if (rv == 0 && !begins_save(edit) && !(edit->info.flags & O_APPEND))
        rv = mount_saves_pass(edit->mount, path, view, log);
    if (rv == 0 && edit->identity != 0)
        mount_xattr_set_identity(&edit->entry, edit->identity, &edit->xattrs);
    if (rv == 0)
        rv = replica_view_put(view, path, &edit->entry, log);
    if (rv == 0 && begins_save(edit))
        rv = mount_saves_mark_created(view, path, log, &edit->save);
    else if (rv == 0 && edit->file != NULL && !(edit->info.flags & O_APPEND))
        replica_view_removals_release(view, log); /* Nobody will write to it, so it is finished. */
    if (rv == 0 && (edit->info.flags & O_APPEND))
        rv = replica_view_intent_note_append(view, path, true /* is_created */, log);
    else if (rv == 0 && edit->file != NULL && !(edit->info.flags & (O_TRUNC | O_EXCL)))
        rv = replica_view_intent_note_create(view, path, log);
    if (rv == 0 && edit->file != NULL)
        node_file_named(edit->file, view);
    return rv;
}

/* Another node has removed the name between its commit and the reply. The call has succeeded all the same. */
static int bind_removed(const struct mount_edit *edit, struct mount_inode **ret_inode)
{
    const struct replica_version version = {.entry = edit->entry};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    struct mount_found found;
    if (mount_inodes_path(&edit->mount->inodes, edit->parent, edit->name, text, &path) != 0)
        return ENOENT;
    mount_attributes_of_version(edit->mount, path, &version, &found);
    found.seen = edit->mount->pictures;
    return mount_attributes_errno(mount_inodes_bind(&edit->mount->inodes, edit->parent, edit->name,
                                                    strlen(edit->name), &found, ret_inode));
}

/* Whether another node has replaced the new entry since its commit. A resent request does not know the id that it has given. */
static bool is_replaced(const struct mount_edit *edit, const struct mount_inode *inode)
{
    pthread_mutex_lock(&edit->mount->inodes.lock);
    const bool is_other = inode->found.kind != edit->entry.kind ||
                          (edit->info.flags & O_EXCL && !edit->is_resent &&
                           inode->found.identity != mount_xattr_identity(&edit->entry));
    pthread_mutex_unlock(&edit->mount->inodes.lock);
    return is_other;
}

/* What the kernel is told of what was made, or of why it was not. Errors: an errno. */
static int show(const struct mount_edit *edit, int code, struct mount_inode **ret_inode,
                struct fuse_entry_param *ret_entry)
{
    int error = mount_edit_errno(code);
    if (error != 0)
        return error;
    error = mount_lookup_in(edit->mount, edit->parent, edit->name, ret_inode);
    if (error == 0 && edit->mount->options.shared && is_replaced(edit, *ret_inode)) {
        mount_inodes_forget(&edit->mount->inodes, (*ret_inode)->number, 1);
        error = edit->info.flags & O_EXCL ? ENOENT : ESTALE;
    }
    if (error == ENOENT && edit->mount->options.shared)
        error = bind_removed(edit, ret_inode);
    if (error == 0)
        mount_attributes_entry(edit->mount, *ret_inode, edit->name, mount_cache_term(edit->mount), ret_entry);
    return error;
}

static void made(struct mount_edit *edit, int code)
{
    struct fuse_entry_param entry;
    struct mount_inode *inode;
    int error = show(edit, code, &inode, &entry);
    if (error != 0)
        fuse_reply_err(edit->req, error);
    else if (fuse_reply_entry(edit->req, &entry) != 0)
        mount_inodes_forget(&edit->mount->inodes, entry.ino, 1);
}

static void begin_making(struct mount_edit *edit)
{
    edit->grows = true;
    edit->event = "create";
    edit->run = make;
    edit->intent =
        MOUNT_INTENT_REPLACE; /* The name may still belong to an inode that a reload has removed. */
    edit->done = made;
    mount_edit_begin(edit);
}

void mount_names_on_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    struct mount_edit *edit = mount_edit_new(req, parent, name);
    if (edit == NULL)
        return;
    describe(edit, S_IFDIR | (mode & 07777));
    if (edit->mount->options.shared)
        edit->identity = mount_attributes_new_identity(edit->mount, edit->request);
    begin_making(edit);
}

void mount_names_on_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    struct mount_edit *edit = mount_edit_new(req, parent, name);
    if (edit == NULL)
        return;
    describe(edit, S_IFLNK | 0777);
    if (replica_buffer_append(&edit->bytes, target, strlen(target)) != 0) {
        fuse_reply_err(req, ENOMEM);
        mount_edit_free(edit);
        return;
    }
    edit->entry.target = (const char *)edit->bytes.data;
    edit->entry.target_size = edit->bytes.size;
    begin_making(edit);
}

/* 0, or the kernel was told why not and the edit is freed. A file that is committed at once needs no draft yet. */
static int make_file(struct mount_edit *edit)
{
    struct node_mount *mount = edit->mount;
    int rv = 0;
    if (mount->options.shared)
        edit->identity = mount_attributes_new_identity(mount, edit->request);
    if (mount->options.shared && !edit->is_data)
        edit->entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_INLINE};
    else
        rv = node_files_create(node_get_files(mount->node), &mount->origin, &edit->entry, &edit->file);
    if (rv == 0)
        return 0;
    fuse_reply_err(edit->req, mount_attributes_errno(rv));
    mount_edit_free(edit);
    return rv;
}

void mount_names_on_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t device)
{
    struct mount_edit *edit = mount_edit_new(req, parent, name);
    if (edit == NULL)
        return;
    describe(edit, mode);
    edit->entry.major = major(device);
    edit->entry.minor = minor(device);
    if (edit->entry.kind != REPLICA_KIND_CHARACTER_DEVICE && edit->entry.kind != REPLICA_KIND_BLOCK_DEVICE)
        edit->entry.major = edit->entry.minor = 0;
    if (edit->entry.kind != REPLICA_KIND_FILE || make_file(edit) == 0)
        begin_making(edit);
}

/* If the last node has created the file, edit->file is not that file. */
static int open_created(struct mount_edit *edit, struct mount_inode *inode)
{
    const bool is_writer = mount_file_may_write(&edit->info);
    int rv = 0;
    if (edit->is_repeated || edit->file == NULL)
        rv = mount_file_open(edit->mount, inode, is_writer);
    else
        mount_file_adopt(edit->mount, inode, &edit->file, is_writer);
    if (rv == REPLICA_E_STALE && edit->file == NULL /* bind_removed */ &&
        (rv = node_files_open(node_get_files(edit->mount->node), &edit->mount->origin, &edit->entry,
                              &edit->file)) == 0)
        mount_file_adopt(edit->mount, inode, &edit->file, is_writer);
    if (rv == 0)
        mount_open_drafts_add(edit->mount, inode, is_writer, fuse_req_ctx(edit->req)->pid);
    if (rv == 0 && begins_save(edit) && edit->is_repeated)
        mount_saves_restore(edit->mount, inode);
    else if (rv == 0 && begins_save(edit))
        mount_saves_note_creation(edit->mount, inode, &edit->save, fuse_req_ctx(edit->req)->pid,
                                  edit->request);
    else if (rv == 0)
        mount_saves_note_open(edit->mount, inode, &edit->info);
    edit->info.fh = edit->request;
    edit->info.keep_cache = 1;
    edit->info.direct_io = mount_direct_suits(edit->mount, inode, &edit->info);
    if (rv == 0 && edit->mount->options.shared && edit->is_data)
        mount_shared_writes_create(edit->mount, inode);
    return rv == 0 ? mount_handles_open(edit->mount, edit->request, inode, is_writer,
                                        mount_opening_of(edit->req, &edit->info))
                   : rv;
}

/* Shows the lock file that another node has just created. The kernel neither truncates the result of a create nor checks its
 * permissions, so it must be empty and the caller's own. Errors: ESTALE. */
static int show_lock_file(struct mount_edit *edit, struct mount_inode **ret_inode,
                          struct fuse_entry_param *ret_entry)
{
    const struct stat *status = &ret_entry->attr;
    edit->entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_INLINE}; /* in case it has gone again */
    if (!edit->mount->options.shared || show(edit, 0, ret_inode, ret_entry) != 0)
        return ESTALE;
    if (!mount_shared_recent_tolerates_race(edit->req, *ret_inode) ||
        status->st_uid != fuse_req_ctx(edit->req)->uid ||
        (status->st_mode & (S_IRUSR | S_IWUSR)) != (S_IRUSR | S_IWUSR)) {
        mount_inodes_forget(&edit->mount->inodes, ret_entry->ino, 1);
        return ESTALE;
    }
    if (edit->file != NULL)
        node_files_release(&edit->file);
    edit->is_data = false;
    return 0;
}

static void created(struct mount_edit *edit, int code)
{
    struct node_mount *mount = edit->mount;
    struct fuse_entry_param entry;
    struct mount_inode *inode;
    int error = show(edit, code, &inode, &entry);
    /* The name has come by the API or a reload since the kernel looked it up. Of ESTALE it does so again, and opens what is
     * there, if the program may do that. */
    if (error == EEXIST && !(edit->info.flags & O_EXCL))
        error = show_lock_file(edit, &inode, &entry);
    if (error != 0) {
        fuse_reply_err(edit->req, error);
        return;
    }
    error = mount_attributes_errno(open_created(edit, inode));
    if (error != 0)
        fuse_reply_err(edit->req, error);
    else if (fuse_reply_create(edit->req, &entry, &edit->info) == 0)
        return;
    mount_handles_close(mount, edit->request);
    mount_inodes_forget(&mount->inodes, entry.ino, 1);
}

void mount_names_on_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
                           struct fuse_file_info *info)
{
    /* The last node may have created the file of a resent request. */
    const int error =
        mount_is_resent ? 0
                        : mount_open_drafts_admit(fuse_req_userdata(req), NULL, true, fuse_req_ctx(req)->pid);
    if (error != 0) {
        fuse_reply_err(req, error);
        return;
    }
    struct mount_edit *edit = mount_edit_new(req, parent, name);
    if (edit == NULL)
        return;
    describe(edit, S_IFREG | (mode & 07777));
    edit->info = *info;
    edit->is_resent = mount_is_resent;
    edit->is_data = !(info->flags & O_EXCL) && mount_file_may_write(info);
    if (make_file(edit) != 0)
        return;
    edit->grows = true;
    edit->event = "create";
    edit->run = make;
    edit->intent = MOUNT_INTENT_REPLACE;
    edit->done = created;
    mount_edit_begin(edit);
}

/* Removing */

/* The table may still have the name for a file that a reload has taken it from, and that lives on under other names. */
static bool is_last_name(const struct mount_edit *edit, const struct mount_inode *parent, const char *name,
                         struct replica_path path, const struct replica_version *there)
{
    struct mount_found found;
    mount_attributes_of_version(edit->mount, path, there, &found);
    return there->links <= 1 && mount_inodes_names_denotes(&edit->mount->inodes, parent, name, &found);
}

static int take_away(struct mount_edit *edit, struct replica_view *view, struct replica_kv_batch *log)
{
    struct replica_version there;
    struct replica_path path;
    bool is_directory;
    int rv = mount_edit_path(edit, &path);
    if (rv != 0)
        return rv;
    replica_version_init(&there);
    rv = replica_view_lookup(view, path, &there);
    is_directory = rv == 0 && there.entry.kind == REPLICA_KIND_DIRECTORY;
    edit->argument = rv == 0 && is_last_name(edit, edit->parent, edit->name, path, &there);
    replica_version_close(&there);
    if (rv != 0)
        return rv;
    if (is_directory != (edit->flags != 0))
        return is_directory ? REPLICA_E_ISDIR : REPLICA_E_NOTDIR;

    /* The changes that came before this removal must not seem to follow it. */
    mount_marks_release_removals(edit->mount, view, log);
    rv = mount_saves_pass(edit->mount, path, view, log);
    return rv != 0 ? rv : replica_view_remove(view, path, log);
}

static void reply_status(struct mount_edit *edit, int code)
{
    fuse_reply_err(edit->req, mount_edit_errno(code));
}

static void begin_removing(fuse_req_t req, fuse_ino_t parent, const char *name, bool directory)
{
    struct mount_edit *edit = mount_edit_new(req, parent, name);
    if (edit == NULL)
        return;
    edit->flags = directory;
    edit->event = "delete";
    edit->run = take_away;
    edit->intent = MOUNT_INTENT_REPLACE;
    edit->done = reply_status;
    mount_edit_begin(edit);
}

void mount_names_on_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    begin_removing(req, parent, name, false);
}

void mount_names_on_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    begin_removing(req, parent, name, true);
}

/* Renaming */

static int rename_in(struct mount_edit *edit, struct replica_view *view, struct replica_kv_batch *log)
{
    struct replica_version there;
    struct replica_path from, to;
    int rv = mount_edit_path(edit, &from);
    if (rv == 0)
        rv = mount_edit_target_path(edit, &to);
    if (rv == 0)
        rv = mount_saves_pass(edit->mount, from, view, log);
    if (rv != 0)
        return rv == REPLICA_E_TOOBIG ? ENAMETOOLONG : rv;
    if (edit->flags & RENAME_EXCHANGE) {
        edit->argument = MOUNT_TARGET_EXCHANGED;
        rv = replica_view_exchange(view, from, to, RENAME_STEP, log);
        return rv == REPLICA_E_TOOBIG ? ENAMETOOLONG : rv;
    }
    replica_version_init(&there);
    rv = replica_view_lookup(view, to, &there);
    edit->argument = rv == 0 && is_last_name(edit, edit->target, edit->new_name, to, &there)
                         ? MOUNT_TARGET_UNLINKED
                         : MOUNT_TARGET_LINKED;
    replica_version_close(&there);
    if (edit->flags & RENAME_NOREPLACE && rv != REPLICA_E_NOTFOUND)
        return rv == 0 ? REPLICA_E_EXISTS : rv;
    rv = replica_view_rename(view, from, to, RENAME_STEP, log);
    return rv == REPLICA_E_TOOBIG ? ENAMETOOLONG : rv;
}

void mount_names_on_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
                           const char *new_name, unsigned flags)
{
    struct mount_edit *edit;
    if (flags & ~(unsigned)(RENAME_NOREPLACE | RENAME_EXCHANGE)) {
        fuse_reply_err(req, EINVAL);
        return;
    }
    edit = mount_edit_new(req, parent, name);
    if (edit == NULL || !mount_edit_target(edit, new_parent, new_name))
        return;
    mount_saves_note_move(req, edit->parent, name);
    if (flags & RENAME_EXCHANGE)
        mount_saves_note_move(req, edit->target, new_name);
    edit->flags = flags;
    edit->event = "rename";
    edit->run = rename_in;
    edit->intent = MOUNT_INTENT_RENAME;
    edit->done = reply_status;
    mount_edit_begin(edit);
}

/* Linking: edit->inode gets the name new_name in edit->target. */

static int link_in(struct mount_edit *edit, struct replica_view *view, struct replica_kv_batch *log)
{
    struct replica_path from, to;
    struct replica_id object;
    int rv = mount_edit_locate(edit, NULL, &from);
    if (rv == 0)
        rv = mount_edit_target_path(edit, &to);
    if (rv == 0)
        rv = mount_saves_pass(edit->mount, from, view, log);
    if (rv != 0)
        return rv == REPLICA_E_TOOBIG ? ENAMETOOLONG : rv;
    if (getrandom(object.bytes, sizeof object.bytes, 0) != (ssize_t)sizeof object.bytes)
        return REPLICA_E_IO;
    return replica_view_link(view, from, to, &object, log);
}

/* The file has become an object, whose inode it was already. */
static void linked(struct mount_edit *edit, int code)
{
    struct node_mount *mount = edit->mount;
    struct fuse_entry_param entry;
    struct mount_inode *inode;
    int error = mount_edit_errno(code);
    if (error == 0)
        error = mount_lookup_in(mount, edit->target, edit->new_name, &inode);
    if (error == 0)
        mount_attributes_entry(mount, inode, edit->new_name, mount_cache_term(mount), &entry);
    if (error != 0)
        fuse_reply_err(edit->req, error);
    else if (fuse_reply_entry(edit->req, &entry) != 0)
        mount_inodes_forget(&mount->inodes, entry.ino, 1);
}

void mount_names_on_link(fuse_req_t req, fuse_ino_t number, fuse_ino_t parent, const char *name)
{
    struct mount_edit *edit = mount_edit_new(req, number, NULL);
    if (edit == NULL || !mount_edit_target(edit, parent, name))
        return;
    mount_saves_note_move(req, edit->inode, NULL);
    edit->grows = true;
    edit->event = "link";
    edit->run = link_in;
    edit->intent = MOUNT_INTENT_LINK;
    edit->done = linked;
    mount_edit_begin(edit);
}
