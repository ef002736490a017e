/* handles: the files and directories that the kernel has open.
 *
 * A handle is the id of the request that opened it. An open that is sent again therefore finds its handle, and a release
 * that is sent again finds none, so neither is counted twice. The kernel limits their number (fs.file-max).
 *
 * Each file with handles has a *source*: the inline bytes, content or draft that it reads. The next node opens a file by
 * its source if the file has been unlinked or replaced.
 *
 * Any thread. The lock of inodes guards all of this; the functions take it unless a comment says otherwise. */
#ifndef NODE_MOUNT_HANDLES_H
#define NODE_MOUNT_HANDLES_H

#include "fs/mount/inside.h"

#include <fcntl.h>

enum mount_access { MOUNT_ACCESS_UNKNOWN, MOUNT_ACCESS_READS, MOUNT_ACCESS_WRITES_ONLY };

/* Who has opened a file, and how. It is zero if a node of 0.6 has served that call. */
struct mount_opening {
    pid_t thread;
    enum mount_access access;
    bool begins_save; /* It has created or truncated the file. */
    bool appends;
    bool is_buffered; /* It is known to lack O_SYNC and O_DSYNC. The next node does not know that. */
};

static inline struct mount_opening mount_opening_of(fuse_req_t req, const struct fuse_file_info *info)
{
    const bool writes_only = (info->flags & O_ACCMODE) == O_WRONLY;

    /* The kernel passes O_CREAT only with the request that creates the file, and O_TRUNC only to a shared mount. */
    return (struct mount_opening){.thread = fuse_req_ctx(req)->pid,
                                  .access = writes_only ? MOUNT_ACCESS_WRITES_ONLY : MOUNT_ACCESS_READS,
                                  .begins_save = (info->flags & (O_CREAT | O_TRUNC)) != 0,
                                  .appends = (info->flags & O_APPEND) != 0,
                                  .is_buffered = (info->flags & O_DSYNC) == 0};
}

struct mount_handle {
    struct replica_slot slot;
    uint64_t id;
    struct mount_inode
        *inode; /* A file's handle owns one of its opens, and a directory's handle one of its users. */
    bool is_directory, is_writer;
    bool was_flushed; /* This node has seen the writer's own process close a descriptor. */
    bool is_lister;   /* listings.h … */
    uint64_t term;    /* … and mount_cache_term at its open */
    struct mount_opening opening;
    uint32_t looked_up_s;        /* of the first name of its inode, at the open */
    struct replica_buffer trees; /* the ids of those in which a twin may have been opened (twins.h) */
    struct listing *listing;     /* directory.c; NULL until the directory is read */
    /* How far a directory has been read: the uint64 number of names before the page, the last of those names, and the
     * page's names. Each name follows a byte with its length. */
    struct replica_buffer position;
};

/* The handle takes over the caller's open of a file, or use of a directory, also on failure. Errors: NOMEM. */
int mount_handles_open(struct node_mount *mount, uint64_t id, struct mount_inode *inode, bool is_writer,
                       struct mount_opening opening);
/* Releases the handle's locks and closes it. An unknown handle is ignored. */
void mount_handles_close(struct node_mount *mount, uint64_t id);
/* Nothing uses the mount any more. The kernel does not release each handle when a mount ends. */
void mount_handles_free_all(struct node_mount *mount);
/* The result is borrowed until the request is answered. NULL: the handle is unknown. */
struct mount_handle *mount_handles_find(struct node_mount *mount, uint64_t id);
/* How the handle was opened. It may be closed meanwhile. */
struct mount_opening mount_handles_opening(struct node_mount *mount, uint64_t id);
/* Lock held. The thread truncates the file without naming a handle, as the kernel does for O_TRUNC. Returns the
 * handle that this thread has opened last for writing, or 0. `likely` is tried first. */
uint64_t mount_handles_note_truncation(struct node_mount *mount, const struct mount_inode *inode,
                                       pid_t thread, uint64_t likely);
/* Whether the thread has opened a file that is still open. */
bool mount_handles_has_opener(struct node_mount *mount, pid_t thread);
/* Lists the known threads that have opened files, each once. Returns their number, or `max` if there may be more. */
size_t mount_handles_list_openers(struct node_mount *mount, pid_t *ret_threads, size_t max);
/* Sets was_flushed, which the next node does not inherit. An unknown handle is ignored. */
void mount_handles_note_flush(struct node_mount *mount, uint64_t id);
/* A *sibling* of a writer is another open of its file, with the same access, that is not marked as was_flushed.
 * Lists the thread that has opened each of them, and returns their number, up to `max`. */
size_t mount_handles_list_siblings(struct node_mount *mount, uint64_t id, pid_t *ret_threads, size_t max);
/* position is taken. */
void mount_handles_set_position(struct node_mount *mount, struct mount_handle *handle,
                                struct replica_buffer *position);

/* The inode's file may have a new source. */
void mount_handles_update_source(struct node_mount *mount, struct mount_inode *inode);
/* The same, with the lock held. */
void mount_handles_read_source(struct node_mount *mount, const struct mount_inode *inode);
/* Lock held. The backing id or the cached_ids of an inode with handles have changed. */
void mount_handles_save_modes(struct node_mount *mount, const struct mount_inode *inode);
/* A commit has turned the draft into `blob`. */
void mount_handles_settled(struct node_mount *mount, uint64_t draft, const struct replica_blob *blob);

/* Before the threads start: opens the files of the restored handles. A file whose data is gone fails with ESTALE. */
void mount_handles_reopen(struct node_mount *mount);
/* After the threads have stopped: the drafts of unlinked files stay on the disk for the next node. */
void mount_handles_disown(struct node_mount *mount);

/* For state.c, which holds the lock. Errors: CORRUPT, NOMEM. */
void mount_handles_write_all(struct node_mount *mount);
int mount_handles_restore(struct node_mount *mount, struct mount_record *record);
int mount_handles_check_restored(struct node_mount *mount);
void mount_handles_count_restored(struct node_mount *mount);

#endif
