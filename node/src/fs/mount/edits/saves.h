/* saves: tells the state of each open file (replica/save.h) about the calls of a mount's programs. marks.h takes
 * the results to the view, from which the next node restores the states.
 *
 * The lock of inodes guards the states, and the functions take it. Any thread, unless a comment says otherwise. */
#ifndef NODE_MOUNT_SAVES_H
#define NODE_MOUNT_SAVES_H

#include "fs/mount/calls/handles.h"
#include "fs/mount/edits/draft.h"
#include "fs/mount/inside.h"

/* How a save begins */

/* Whether a truncation to zero begins a save. The draft then needs mount_saves_mark before it loses its data. */
bool mount_saves_note_truncation(struct mount_change *change);
/* In the step that names a new draft for it, before that. Errors: CORRUPT, IO, NOMEM. */
int mount_saves_keep_finished(const struct mount_change *change, struct replica_view *view,
                              struct replica_path path, struct replica_kv_batch *log);
/* In a step. Begins that save, and marks the file's dirty draft. Errors: CORRUPT, IO, NOMEM. */
int mount_saves_mark(const struct mount_change *change, struct replica_view *view, struct replica_path path,
                     struct replica_kv_batch *log);

/* In the step that creates a file for a writer. Begins its save, and marks it. Errors: CORRUPT, IO, NOMEM. */
int mount_saves_mark_created(struct replica_view *view, struct replica_path path,
                             struct replica_kv_batch *log, struct replica_save *ret_save);
/* Loop only. That file is open now. */
void mount_saves_note_creation(struct node_mount *mount, struct mount_inode *inode,
                               const struct replica_save *save, pid_t thread, uint64_t open);
/* Loop only. The last node had the file open for writing. */
void mount_saves_restore(struct node_mount *mount, struct mount_inode *inode);
/* After that, for its only writer, or for each open that has created or truncated it. The hold belongs to the last of them. */
void mount_saves_restore_writer(struct node_mount *mount, const struct mount_handle *handle);
/* Finally, for each writer that has opened it with O_APPEND. */
void mount_saves_restore_appender(struct node_mount *mount, const struct mount_handle *handle);

/* How it continues and ends */

void mount_saves_note_open(struct node_mount *mount, struct mount_inode *inode,
                           const struct fuse_file_info *info);
void mount_saves_note_write(const struct mount_change *change, const struct fuse_file_info *info);
/* The change has failed for lack of space. */
void mount_saves_note_refusal(const struct mount_change *change);
/* A truncation that begins no save. */
void mount_saves_note_resize(struct node_mount *mount, struct mount_inode *inode);
void mount_saves_note_fsync(struct node_mount *mount, struct mount_inode *inode);
/* Not on the loop. The request renames or links `name` in that directory, or that file if name is NULL. This ends
 * the saves at or below it whose writer is the caller. */
void mount_saves_note_move(fuse_req_t req, const struct mount_inode *inode, const char *name);
/* In a step, before a name is made, moved or removed. That passes the saves elsewhere. Errors: CORRUPT, IO, NOMEM. */
int mount_saves_pass(struct node_mount *mount, struct replica_path path, struct replica_view *view,
                     struct replica_kv_batch *log);
/* Loop only. The thread syncs the mount's root for its own files, which ends the saves that it has begun. */
void mount_saves_note_own_sync(struct node_mount *mount, pid_t thread);
/* In a shared mount: the file gets its first exclusive lock; and that lock is being released. The second is for the
 * loop, and chooses the saves that the release commits. */
void mount_saves_note_lock(struct node_mount *mount, struct mount_inode *inode);
void mount_saves_note_release(struct node_mount *mount, const struct mount_inode *locked);
/* That commit has succeeded. If the save goes on, later releases do not mean it. */
void mount_saves_note_published(struct node_mount *mount, struct mount_inode *inode);
/* Replies to a FLUSH in a mount that is not shared. */
void mount_saves_flush(fuse_req_t req, struct mount_inode *inode, const struct fuse_file_info *info);
/* Before a FLUSH in a shared mount releases locks, which commits all files. If the process has been killed, it
 * abandons those that it has not come to yet. */
void mount_saves_note_unlock(struct node_mount *mount, pid_t thread);
/* A writer's FLUSH in a shared mount. Returns false if it must not commit the file. */
bool mount_saves_note_shared_flush(fuse_req_t req, const struct mount_handle *handle);
/* Closes the handle, for a RELEASE. */
void mount_saves_release(struct node_mount *mount, fuse_ino_t number, const struct fuse_file_info *info);
/* Loop only, before the session ends. A writer that has closed only a duplicate must not count as finished, and no tick
 * will find that out any more. */
void mount_saves_settle_closes(struct node_mount *mount);
/* Loop only, every second. Ends the holds that no call ends. */
void mount_saves_tick(struct node_mount *mount, uint64_t now_ms);

/* Whether a commit that does not mean the file must leave it out. */
bool mount_saves_is_spared(struct node_mount *mount, const struct mount_inode *inode);
/* Whether it has a mark that protects it through a rename in a shared mount, and a known writer. */
bool mount_saves_is_movable(struct node_mount *mount, const struct mount_inode *inode);
bool mount_saves_is_abandoned(struct node_mount *mount, const struct mount_inode *inode);
/* Loop only. Whether a commit would replace a committed version of this very file with an unfinished rewrite. */
bool mount_saves_has_original(struct node_mount *mount, const struct mount_inode *inode);

#endif
