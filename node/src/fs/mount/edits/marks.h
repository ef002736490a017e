/* marks: keeps the marks in the view (replica/view_unfinished.h) up to date with the state of each file's save.
 *
 * A mount's threads change these states, and only the loop edits the view. A file whose mark has to change
 * therefore joins a queue, which the next edit or the next commit empties. */
#ifndef NODE_MOUNT_MARKS_H
#define NODE_MOUNT_MARKS_H

#include "fs/mount/inside.h"

/* Any thread, without the lock of inodes, and outside of steps. The file's state may have changed. Requests an
 * edit if its mark has to follow, and replies to req after that, unless req is NULL. */
void mount_marks_update(struct node_mount *mount, struct mount_inode *inode, fuse_req_t req);

/* Lock of inodes held. The first half of that, for a caller that has the lock anyway. Returns whether the second
 * half is due, which mount_marks_update then does. */
bool mount_marks_is_due(struct node_mount *mount, struct mount_inode *inode);
/* Lock of inodes held. Brings the save's outcome in the mount's journal up to date. Both functions above do that too. */
void mount_marks_save_outcome(struct node_mount *mount, struct mount_inode *inode);
/* Lock of inodes held. A finished change has passed the file's save, or the saves of all other files. The next edit writes
 * their marks. */
void mount_marks_pass(struct node_mount *mount, struct mount_inode *inode);
void mount_marks_pass_others(struct node_mount *mount, const struct mount_inode *changed);
/* In a step. Tells the view if a program has finished a change since the last call (replica/view_removals.h). */
void mount_marks_release_removals(struct node_mount *mount, struct replica_view *view,
                                  struct replica_kv_batch *log);

/* Loop only. Applies the time, and the commits that have taken files, to all open files. Returns whether marks
 * are queued. */
bool mount_marks_review(struct node_mount *mount, uint64_t now_ms);
/* Loop only. The same for one file and its last commit. */
void mount_marks_note_commit(struct node_mount *mount, struct mount_inode *inode);
/* Loop only. Requests the edit that writes the queued marks. */
void mount_marks_request(struct node_mount *mount);
/* In a step. Writes them. Errors: CORRUPT, IO, NOMEM. */
int mount_marks_write(struct node_mount *mount, struct replica_view *view, struct replica_kv_batch *log);
/* After each step; log may be NULL. Returns whether it has only removed a mark that no reader of the picture
 * needs to know about. Each small file causes such a step, and a new picture would be most of its cost. */
bool mount_marks_end_step(struct node_mount *mount, const struct replica_kv_batch *log);

/* Loop only. What the view shows of an inode, and its path. ret_text has room for REPLICA_PATH_MAX + 1 bytes.
 * Errors: NOTFOUND (the view is gone), and those of mount_inodes_path and replica_view_unfinished_state. */
int mount_marks_find_state(struct node_mount *mount, const struct mount_inode *inode, char *ret_text,
                           struct replica_path *ret_path, enum replica_view_file_state *ret_state);

#endif
