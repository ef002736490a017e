/* draft: doing something to a file that needs a draft of its own for it. Most writes find one; the first, and the
 * first after a commit, have it made by the loop, and are carried out by a worker then. */
#ifndef NODE_MOUNT_DRAFT_H
#define NODE_MOUNT_DRAFT_H

#include "daemon/shell/node.h"
#include "fs/mount/edits/tracker.h"
#include "fs/mount/inside.h"
#include "fs/mount/kernel/interrupt.h"

struct mount_change {
    struct node_mount *mount;
    fuse_req_t req;
    struct mount_inode *inode; /* held, and open */
    /* What is to be done, to `file`. Errors: those of node_file_write; AGAIN while there is no draft. */
    int (*act)(struct mount_change *change);
    /* Answers the kernel; on the thread that took the request, or a worker. change is freed after it. */
    void (*done)(struct mount_change *change, int code);
    uint64_t keep; /* of what the file is now (node_file_beginning) */
    uint64_t offset, n;
    int mode;
    const char *data;         /* of the request; copied if it has to wait */
    struct node_file *source; /* of a copy (node_file_beginning) */
    struct stat status;
    int what;
    /* First the file loses its privileges (edit.h). If they cannot be taken, nothing is done: whoever hears of an
     * error may rely on what the file was. */
    bool takes_privileges;
    enum replica_write_kind kind; /* what a shared mount records; 0: nothing */
    uint64_t seen, old_size;      /* of a truncation there: its snapshot, and a size that the file has had */
    struct fuse_file_info info;   /* of an open with O_TRUNC; of ftruncate(2), only the handle */
    bool appends;                 /* O_APPEND */
    bool is_writeback;            /* of a mapping: no program waits for the result */
    bool is_moved;                /* An append has landed at another offset than the kernel had expected. */
    bool is_direct;               /* It has bypassed the pages: the kernel names the lock owner only then. */
    bool drops_pages;             /* act waits for the kernel (direct.h). */
    bool syncs;       /* a direct write with O_DSYNC, which the kernel does not follow with an FSYNC */
    uint64_t request; /* mount_request, of an append */
    /* A truncation by that thread begins a rewrite (saves.h). act returns AGAIN until the draft has the mark. */
    bool begins_rewrite, needs_mark;
    bool had_data, was_finished; /* Before that truncation, the file was not empty; and not being saved. */
    pid_t thread;
    /* The inode's, for act; set here. */
    struct node_file *file;

    /* private */
    struct node_file_beginning beginning;
    struct mount_interrupt interrupt;
    struct node_job job;
    struct replica_space_waiter space_waiter;
    struct mount_tracker tracker;
    int attempts, code;
    bool copied;
    bool begins_log; /* It is the first append to an empty file, of which the view has yet to hear. */
    uint64_t began;  /* of a writeback in a shared mount (shared_pages.h) … */
    struct node_file_fetching missing; /* … and the bytes that it needs of another version */
};

/* change is copied. The inode stays held and open until done has returned. */
void mount_draft_change(const struct mount_change *change);
/* change.c: completes `change` as a truncation, and does the same. */
void mount_change_truncate(struct mount_change *change, uint64_t size);

#endif
