/* mount: volumes as directories of this machine, for programs that know nothing of Remora.
 *
 * A mount is a view of its own with a FUSE session in front of it. Its threads answer the kernel from a picture of
 * the view (replica/view_reader.h), and never wait for the loop; what changes the view is asked of the loop, and
 * answered from there.
 *
 *   life/      how a mount begins and ends, its mount point, and the mounts that the node makes by itself
 *   kernel/    the FUSE session and its threads; what the kernel may cache, and how that is invalidated
 *   calls/     the kernel's requests, and the handles of open files and directories
 *   inodes/    what the kernel knows: numbers, names and open files
 *   snapshot/  the picture that the threads read; reloads, following mounts, and earlier versions of a tag
 *   edits/     changes to the view and to drafts, also through the API, and what a commit waits for
 *   shared/    mounts with close-to-open consistency
 *   locks/     flock(2) and fcntl(2) locks, within a mount and across nodes
 *   resume/    the journal with which the next node resumes a mount
 *   mounts.c   all mounts of a node; service.c has the shell's hooks
 *
 * Loop thread only, but for what says otherwise. Built without libfuse3, nothing can be mounted, and the rest
 * says so (mounts.c). */
#ifndef NODE_MOUNT_H
#define NODE_MOUNT_H

#include "platform/config/mount_words.h"
#include "replica/ids.h"
#include "replica/kv.h"
#include "replica/list.h"
#include "replica/view.h"

#include <string.h>
#include <sys/types.h>

struct gossip_peer_request;
struct node;
struct node_file;
struct node_file_tracker;
struct node_mounts;

/* The view of a mount is found again by its label, which begins with this and ends with the path
 * (life/stored.h). */
#define NODE_MOUNT_LABEL    "mount:"
#define NODE_MOUNT_PATH_MAX (REPLICA_VIEW_LABEL_MAX - 6 - 22 /* "4294967295:4294967295:" */)
/* The label of a view that keeps an earlier version of a mounted tag. The ids of the mount's view and of the tree follow, in hex. */
#define NODE_MOUNT_VERSION_LABEL "version:"

/* Every file and directory of a mount says by this extended attribute which view it belongs to, as 32 hex digits:
 * so its path need not be known to the node, which may see other paths. It is not listed. */
#define NODE_MOUNT_VIEW_XATTR "user.remora.view"

/* The entry of a file that a shared mount has written holds its inode number in this attribute (shared.h). Programs neither
 * see nor set it. */
#define NODE_MOUNT_INODE_XATTR "user.remora.inode"
static inline bool node_mounts_is_inode_xattr(const char *name, size_t n)
{
    return n == strlen(NODE_MOUNT_INODE_XATTR) && memcmp(name, NODE_MOUNT_INODE_XATTR, n) == 0;
}

/* Mounting or unmounting has made progress. context is that of `done`. committing is the view whose last commit begins, or NULL. */
typedef void (*node_mount_progress_fn)(void *context, const struct replica_id *committing);

struct node_mount_request {
    const char *path; /* absolute, without symbolic links or a slash at the end */
    struct replica_id volume;
    struct replica_id view; /* of somebody who needs a mount for it, has opened it, and commits and closes it:
                             * then fd is given, and path is for people only. Zero: the mount has its own */
    struct node_mount_options options; /* They have passed mount_options_check. Their fd is taken. */
    uint64_t client;                   /* the API connection that has lent the view; 0: it is not lent */
    pid_t lender;                      /* the process of that connection; 0: unknown */
    uint64_t device;                   /* the st_dev of the mount that fd belongs to; 0: unknown */
    uint64_t setting;                  /* a hash of the --mount setting that asks for it, or 0 */
    uint32_t timeout_ms;               /* for a majority of the volume's voters; 0: as for any reload */
    node_mount_progress_fn progress;   /* may be NULL */
    const int *
        waiting; /* the descriptor of the mount that waits at path (life/waiting.h), borrowed until done; or NULL */
    bool only_joins; /* The caller may share its own temporary mount, but not have the node mount. */
};

/* message: what is wrong and what to do; borrowed. With code 0 it is a warning, or "". */
typedef void (*node_mount_done_fn)(void *context, int code, const char *message);

/* Takes over the mounts that the last node has left; they are served once the loop runs. log: the store's, borrowed.
 * Errors: NOMEM, those of replica_kv_get. */
int node_mounts_new(struct node *node, struct replica_kv *log, struct node_mounts **ret_mounts);
/* The node is asked to end: unmounts all, so that the kernel sends what programs wrote, then calls left. Their
 * views are committed by whoever ends the node. */
void node_mounts_leave(struct node_mounts *mounts, void (*left)(void *context), void *context);
/* Before node_mounts_leave: the mounts are served until the loop stops, and then wait for the next node. */
void node_mounts_keep(struct node_mounts *mounts);
/* After `left`: has the kernel send the dirty pages of kept mounts, because their holder may end before the next node
 * starts. Then calls done, unless the loop has stopped by then. */
void node_mounts_write_back(struct node_mounts *mounts, void (*done)(void *context), void *context);
/* The node ends: whoever still has files open is cut off. The loop does not run any more, the workers do. */
void node_mounts_stop(struct node_mounts *mounts);
void node_mounts_destroy(struct node_mounts **mounts); /* after the workers have ended */

/* The request is copied. ret_view: of the mount, once done is called without an error; it lives until then. Errors:
 * EXISTS (something is mounted there by this node), REFUSED (an earlier mount there was another one, and left
 * changes), UNAVAILABLE, DENIED, IO, and those of opening a view. */
void node_mounts_add(struct node_mounts *mounts, const struct node_mount_request *request,
                     struct replica_id *ret_view, node_mount_done_fn done, void *context);
/* Whoever called node_mounts_add with that context, and has no answer yet, has gone: nothing is mounted for him, and done is
 * not called. False: he has nothing under way there. */
bool node_mounts_give_up(struct node_mounts *mounts, const void *context);
/* Unmounts, then commits what was written, unless that is manual. Who has files open there goes on reading them
 * until the path is mounted again or the node ends. By its path, or by its view if that was opened by somebody
 * else (path NULL): then the session ends, and all else is his affair. Errors: NOTFOUND; BUSY (it is being
 * mounted or unmounted); DENIED, IO (it could not be unmounted, and stays); those of the commit: then it is
 * unmounted all the same, and the view keeps the changes. timeout_ms: of the commit, as in the request.
 * device: selects one of several mounts at the path, or is 0. */
void node_mounts_remove(struct node_mounts *mounts, const char *path, uint64_t device,
                        const struct replica_id *view, uint32_t timeout_ms, node_mount_progress_fn progress,
                        node_mount_done_fn done, void *context);

struct node_mount_info {
    const char *path;
    struct replica_id view, volume;
    const struct node_mount_options *options; /* borrowed until the next step */
    uint64_t closed_ms;                       /* how long closed files have waited for an explicit commit */
    bool is_warming;          /* It fetches the files of a version that has not stalled it before. */
    bool lacks_data;          /* It follows with `warm`, and has not yet fetched the version that it shows. */
    const char *follow_state; /* as docs/reference/api.md lists them; "" unless it follows */
    const char *follow_problem; /* why it is stalled, or ""; borrowed until the next step */
    size_t outdated_files;      /* that are open in a version which a reload has replaced */
    const char *outdated_path;  /* of one of them, or ""; borrowed until the next step */
    const char *database;       /* whose transactions each make a commit, or ""; likewise */
    bool is_lent;               /* A client has opened the view, and makes its last commit. */
    uint64_t device;            /* its st_dev; 0: unknown */
    uint64_t since_ms;          /* the wall time at which this node began or resumed it */
};
/* Visits those that are mounted, newest first. *cursor starts at 0. The cursor is opaque. Do not keep it beyond this step of
 * the loop. False: there are no more. */
bool node_mounts_next(const struct node_mounts *mounts, size_t *cursor, struct node_mount_info *ret_info);
/* Whether the node is about to make a mount of its own accord. One that has failed, or has no volume, does not count. */
bool node_mounts_are_pending(const struct node_mounts *mounts);
/* source: the volume's name or URL. reason: of the last failure, or "". */
typedef void (*node_mount_missing_fn)(void *context, const char *source, const char *path,
                                      const char *reason);
/* Calls `found` for each mount of the setting --mount that has not been made yet. */
void node_mounts_each_missing(const struct node_mounts *mounts, node_mount_missing_fn found, void *context);
/* Where a view is mounted: then it may not be closed, as the mount would go on without it. NULL: nowhere, or only files
 * of it are open still. */
const char *node_mounts_path(const struct node_mounts *mounts, const struct replica_id *view);

/* Before the batch of a step is written: adds what the next node needs to tell that it was (intent.h). */
void node_mounts_stamp(struct node_mounts *mounts, struct replica_kv_batch *log);
/* Appends the numbers (uint64_t) of the drafts that programs have open. These must not be deleted, even if no view names
 * them. */
void node_mounts_list_drafts(struct node_mounts *mounts, struct replica_buffer *drafts);
/* After each step, and before anybody is answered: whoever wrote reads it. log NULL: the batch could not be written. */
void node_mounts_stepped(struct node_mounts *mounts, const struct replica_kv_batch *log);
/* Takes over a reload (copied) of a mounted view, so that programs see the new snapshot at one instant, and answers it
 * by node_request_answer. False: the view is not mounted. */
bool node_mounts_reload(struct node_mounts *mounts, const struct gossip_peer_request *request);

/* Waits until the kernel has dropped whatever the view's changes so far have made outdated. */
struct node_mounts_waiter {
    void (*done)(void *context);
    void *context;
    struct replica_link link; /* private; linked while it is waiting */
    struct replica_list *list;
};
/* waiter is borrowed until done. False: there is nothing to wait for, and done is not called. mounts may be NULL. */
bool node_mounts_wait(struct node_mounts *mounts, const struct replica_id *view,
                      struct node_mounts_waiter *waiter);
void node_mounts_wait_cancel(struct node_mounts_waiter *waiter); /* without effect unless it is waiting */

/* A view was reloaded, with this answer of the peer. The directories in which names have changed get a new time, for programs
 * that cache listings. */
void node_mounts_reloaded(struct node_mounts *mounts, const struct replica_id *view, const uint8_t *answer,
                          size_t n);
/* Within a step: what it writes into the view is an app's doing, and not that of a program in the mount. */
void node_mounts_edited(struct node_mounts *mounts, const struct replica_id *view);
/* In such a step, which gives what is at `from` another name: before anybody can open it by that. */
void node_mounts_renamed(struct node_mounts *mounts, const struct replica_id *view, struct replica_path from,
                         struct replica_path to);
/* An app is about to change the bytes of the file at path, which is there: it and the programs in the mount share one
 * node_file from then on. *ret_share stays NULL if nobody can write to the file there; else *ret_file is returned to the
 * caller. Errors: BUSY (others are changing it), those of node_files_open. */
struct node_mounts_share;
int node_mounts_share_open(const struct node_mounts *mounts, const struct replica_id *view,
                           struct replica_path path, struct node_mounts_share **ret_share,
                           struct node_file **ret_file);
/* For a node_file_beginning of that file; borrowed from the share. NULL if share is NULL. */
struct node_file_tracker *node_mounts_share_tracker(struct node_mounts_share *share);
/* A beginning that uses the tracker must have ended or been cancelled. *share may be NULL. */
void node_mounts_share_close(struct node_mounts_share **share);
/* The number of the shared file's inode, which follows renames; 0 if share is NULL. */
uint64_t node_mounts_share_inode(const struct node_mounts_share *share);
/* An app has changed the bytes of the file with that inode number, or, if that is 0, of the file at path. */
void node_mounts_written(struct node_mounts *mounts, const struct replica_id *view, struct replica_path path,
                         uint64_t number);
/* Before the step that puts blob in the place of a draft: the bytes are the same. mtime_ns is borrowed, and is as
 * in replica_view_settle. */
void node_mounts_settled(struct node_mounts *mounts, const struct replica_id *view, uint64_t draft,
                         const struct replica_blob *blob, const int64_t *mtime_ns);

/* Returns true if the view's mount rules out a background commit now. */
bool node_mounts_defer(struct node_mounts *mounts, const struct replica_id *view);

#define NODE_MOUNT_LONG_HOLD_MS 60000 /* Users are told of a save that takes this long. */
/* For how many milliseconds a program has been saving a file in the view's mount, and that file's path. Returns the longest
 * such time, or 0. */
uint64_t node_mounts_find_hold(struct node_mounts *mounts, const struct replica_id *view,
                               char ret_path[REPLICA_PATH_MAX + 1]);

/* Returns the error of a store into a mapped file that the view's mount has refused since the last call, with a message
 * of at most `size` bytes, or else 0. An explicit commit must report it, because the program may never learn of it. */
int node_mounts_refused(struct node_mounts *mounts, const struct replica_id *view, char *ret_message,
                        size_t size);

/* Before a view is committed: has the kernel send what programs wrote into mapped files, then calls done. False:
 * there is nothing to wait for, and done is not called. */
bool node_mounts_flush(struct node_mounts *mounts, const struct replica_id *view, void (*done)(void *context),
                       void *context);

extern const struct node_service NODE_MOUNTS_SERVICE;
struct node_mounts *node_get_mounts(struct node *node); /* NULL in a build without FUSE */

#endif
