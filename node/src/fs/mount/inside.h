/* What a mount is, for the files of this folder. What they do for each other is said in narrower headers:
 *
 *   life.h        how mounts begin and end
 *   session.h     the session with the kernel; threads.h: who answers it; cache.h: what it may cache
 *   shown.h       what a view shows, and how the kernel is told
 *   opened.h      open files and directories; open_drafts.h: their limit; passthrough.h: those that the kernel reads itself
 *   edit.h        changes to the view; draft.h: to a file's bytes; saves.h: files that must not be published yet
 *   follow.h      mounts that reload by themselves; grow.h: their open files
 *   shared.h      mounts with close-to-open consistency
 *   state.h       what outlives the node; handles.h, requests.h and intent.h: parts of that
 *   operations.h  what the kernel asks */
#ifndef NODE_MOUNT_INSIDE_H
#define NODE_MOUNT_INSIDE_H

#define FUSE_USE_VERSION 314

#include "daemon/shell/node.h"
#include "fs/mount/edits/writers.h"
#include "fs/mount/inodes/inodes.h"
#include "fs/mount/life/point.h"
#include "fs/mount/locks/locks.h"
#include "fs/mount/mount.h"
#include "fs/mount/resume/intent.h"
#include "fs/mountd/wire.h"
#include "platform/process/loop.h"
#include "replica/list.h"
#include "replica/set.h"
#include "replica/table.h"
#include "replica/view_reader.h"
#include "replica/view_unfinished.h"
#include "replica/view_writes.h"

#include <fuse3/fuse_lowlevel.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#define MOUNT_THREADS_MAX 8          /* more than any disk or any view needs */
#define MOUNT_DATA_MAX    (1u << 20) /* of one read or write: what the kernel sends at most */

/* A sentence that names a file */
#define MOUNT_REASON_MAX (REPLICA_PATH_MAX + 512)
/* A path, a label, and a sentence about them */
#define MOUNT_MESSAGE_MAX (MOUNT_REASON_MAX + 512)

/* What the view and its volume are now. Any thread reads it; the last who does frees it. */
#define MOUNT_READERS_IDLE MOUNT_THREADS_MAX
struct mount_picture {
    atomic_uint users;
    struct replica_view_picture *of;
    struct mount_trees *trees; /* versions.h; NULL unless the view shows a tag */
    _Atomic(struct replica_view *) idle[MOUNT_READERS_IDLE]; /* readers between two uses */
    uint64_t taken_ms;
    uint64_t number; /* of this mount's pictures, from 1 on */
};

/* The state of cache.c. All but `term` is for the loop only. */
struct mount_cache {
    _Atomic uint64_t term;
    unsigned changing;             /* callers between mount_cache_begin_change and mount_cache_end_change */
    struct replica_buffer pending; /* numbers of inodes for the next invalidation … */
    bool is_everything;            /* … or all of them */
    struct replica_buffer
        linked; /* Under inodes.lock: numbers of hard-linked files whose attributes are cached. */
    bool is_running;
    struct replica_list running_waiters, pending_waiters;
};

/* The state of follow.c. Loop only. */
struct mount_follow {
    enum { FOLLOW_IDLE, FOLLOW_WARMING, FOLLOW_RELOADING, FOLLOW_FILLING } phase;
    uint64_t request;              /* the token of the subscription; 0: there is none */
    struct gossip_snapshot target; /* of the warming */
    struct mount_warming *warming;
    uint64_t began_ms, from_seq; /* when the reload began, and at which snapshot */
    uint64_t next_ms;            /* No round starts before this time … */
    uint64_t grow_ms;            /* … or before this one, if it would only let open files grow. */
    uint64_t failed_ms, retry_ms;
    struct replica_id tree,
        failed_tree;   /* that the mount's tag named in this round, and in the last that failed */
    bool is_held;      /* It waits for the view to be released. */
    char problem[512]; /* why the last round failed, or "" */
    struct {
        bool has_ended; /* All files of the snapshot `seq` have been fetched. */
        uint64_t seq;
        bool is_carried; /* The reload in progress leads from that snapshot to one that has been warmed. */
        uint64_t next_ms, retry_ms;
        char problem[512];
    } fill;
};

/* The state of a shared mount (shared.h). All but the first seven fields are for the loop only. */
struct mount_shared {
    struct replica_list unpublished; /* under the lock of inodes */
    _Atomic uint64_t refreshed_ms;   /* when the last refresh was requested */
    struct mount_dentries *dentries; /* NULL unless the mount has a cache time */
    struct mount_recent *recent;
    pthread_mutex_t pages_lock; /* the next two (shared_pages.h) */
    struct replica_list switches;
    uint64_t pages_clock;
    struct replica_list tentative; /* changes that the view has, but the picture lacks */
    uint64_t kept;                 /* replica_view_shared_kept, as of the last step */
    uint64_t swept_ms;             /* when changes that belong to no open file were last published */
    uint64_t failed_ms;            /* when a failed refresh was last logged */
    bool is_sweeping;
    bool is_snapshot_lost;          /* in the last picture */
    struct mount_walks *walks;      /* shared_walk.c; any thread */
    struct replica_set own_commits; /* the ids of those that the picture's snapshot may lack */
    struct replica_id unfollowed;   /* the last commit of a change with an unknown outcome */
};

/* The state of closed.c. Loop only. */
struct mount_closed {
    uint64_t generation; /* of the view; a commit raises it */
    uint64_t since_ms;   /* when a closed file was first seen in that generation; 0: never */
    bool exists;         /* at the last tick */
};

/* The state of database.c; under the lock of inodes. */
struct mount_database {
    char name[REPLICA_NAME_MAX + 1]; /* of the last one whose transaction has made a commit */
    bool is_confirmed;               /* It has done so twice in a row. */
};

/* The state of versions.c. */
struct mount_versions {
    atomic_bool is_used;        /* A program has looked up one of its paths. */
    struct replica_buffer kept; /* when each earlier tree was last used; under the lock of inodes */
};

/* The state of changes.c. The first two fields are for the loop only, and the others are under the mount's lock. */
struct mount_changes {
    struct replica_id tree;              /* that the picture shows */
    struct mount_comparison *comparison; /* for the next move */
    struct replica_set times;            /* of the paths that have changed */
    int64_t others_ns;                   /* the ctime of all other paths; 0: the time of each one's version */
};

/* A rename by an app, during its step (edited.c). The directories are held. */
struct mount_renaming {
    struct mount_inode *from, *to;
    char name[REPLICA_NAME_MAX + 1], new_name[REPLICA_NAME_MAX + 1];
};

/* The place of a thread that answers the kernel (threads.h). */
struct mount_slot {
    struct node_mount *mount;
    struct replica_link link;
    char *buffers;            /* NULL: the slot is free. */
    _Atomic pid_t thread;     /* 0: it cannot be woken yet. */
    _Atomic uint64_t phase;   /* odd while the thread may have a release in hand (barrier.c) */
    _Atomic uint64_t used_ms; /* when it last finished a request */
    atomic_bool is_retired;
};

/* The state of threads.c; it changes under that file's lock. */
struct mount_threads {
    bool (*serve)(struct mount_slot *slot, struct fuse_buf *request);
    unsigned n;
    atomic_bool stops;
    atomic_bool has_ended; /* The kernel has closed the connection, and the last thread has said so. */
};

/* The state of open_drafts.c; under the lock of inodes. */
struct mount_open_drafts {
    size_t places;
    struct mount_opener *openers; /* the threads that took them */
    size_t openers_n, openers_capacity;
    uint64_t quiet_until_ms; /* No warning is logged before this time. */
};

/* The state of state.c; under the lock of inodes. */
struct mount_saved {
    struct {
        struct fuse_in_header header;
        struct wire_init_request body;
    } init;               /* zero until the kernel has sent it */
    uint64_t device;      /* the mount's st_dev, set before it is served; 0: unknown */
    int32_t refusal_code; /* refused.c; 0: there is nothing to report */
    char refusal[MOUNT_MESSAGE_MAX];
    size_t excess;   /* bytes by which the last rewrite exceeded its estimate */
    bool has_failed; /* the last rewrite */
    bool is_foreign; /* as restored (records.h) */
};

struct node_mounts {
    struct node *node;
    struct replica_list all;      /* newest first */
    struct replica_table by_view; /* the same mounts */
    uint64_t added;               /* mounts so far */
    struct mount_wanted *wanted;  /* wanted.c */
    struct node_timer *tick, *follow_timer;
    uint64_t follow_at_ms; /* when follow_timer expires */
    size_t follow_next;    /* the position in `all` at which follow_timer continues */
    size_t inodes_most;    /* of all mounts, since memory was last given back */
    struct node_job trim;
    struct replica_view_writes_hook writes_hook;
    struct replica_view_writers_hook writers_hook;
    struct replica_list refusals; /* refused.c */
    struct replica_list orphans;  /* shared_locks_holder.c */
    uint64_t ticket, stamped;     /* the newest ticket (intent.h), and the newest in a batch */
    uint64_t asides;              /* leftover.c */
    bool follows_crash;           /* The last node crashed (crash.h). */
    atomic_bool is_retrying;      /* A request with a strike has its turn. */
    bool is_trimming;
    bool trims_again;   /* some were still on their way out */
    bool has_run;       /* the loop */
    bool leaving;       /* the node ends */
    bool keeps;         /* … and leaves its mounts to the next node */
    bool has_forgotten; /* what was mounted when the last node ended (remembered.c) */
    bool is_stopped;    /* … and so do its threads: nothing more is begun */
    size_t to_leave;
    void (*left)(void *context);
    void *left_context;
};

struct node_mount {
    struct node_mounts *mounts;
    struct replica_link link;
    struct replica_slot slot;
    uint64_t serial; /* A newer mount has a higher one. */
    struct node *node;
    atomic_uint users; /* the list of mounts, and answers that come later: the last frees it */
    char path[NODE_MOUNT_PATH_MAX + 1];
    struct node_mount_options options; /* Their sub-path points into this struct. */
    uint64_t client, setting;          /* as in node_mount_request */
    uint32_t timeout_ms;               /* of the request that begins or ends the mount */
    int64_t since_ns;                  /* the wall time at which this node began or resumed it */
    char sub[REPLICA_PATH_MAX + 1];
    char volume_name[GOSSIP_VOLUME_NAME_MAX + 1]; /* when it was mounted */
    bool is_lent;                                 /* the view is somebody else's */
    struct node_file_origin origin;               /* the view, and the volume */

    pthread_mutex_t lock; /* picture; taken before the lock of inodes */
    struct mount_picture *picture;
    struct mount_picture
        *ahead; /* the same view after the first of `reloads`, while that is being prepared */
    struct replica_list reloads; /* that wait for their turn to move the snapshot, oldest first; loop only */
    uint64_t pictures;           /* taken so far; loop only */
    struct mount_intent intent;  /* of the step in hand; loop only */
    struct statvfs figures;      /* what df shows; also under the lock */
    struct replica_buffer unclosed; /* backing ids that wait for the helper to return; also under the lock */
    struct mount_inodes inodes;
    struct replica_table handles, sources; /* handles.h; under the lock of inodes */
    struct replica_table requests;         /* requests.h; likewise */
    atomic_size_t requests_n;              /* Any thread may read this. */
    struct mount_saved saved;
    struct mount_open_drafts open_drafts;
    struct mount_locks locks;
    struct {                       /* under the lock of inodes */
        bool has_finished_change;  /* marks.c; The view has not heard of it yet. */
        bool has_waiting_removals; /* marks.c; So it should hear at once. */
        bool has_passed; /* marks.c; The view lacks the mark of a save that another change has passed. */
        uint64_t passed; /* marks.c; All saves up to this number have been passed. */
    } saves;
    struct replica_list unmarked; /* marks.c; under the lock of inodes */
    size_t unseen_records;        /* marks.c; loop only */
    bool is_searching_copies;     /* saves.c; loop only */
    _Atomic uint64_t last_closer; /* closer.c */
    int pid_namespace;            /* closer.c; -1: the node's own */
    _Atomic uint64_t snapshot;    /* that the picture shows; set after the picture */
    uint64_t undone;              /* replica_view_reader_undone, as of the picture; loop only */
    bool is_edited;               /* by an app, in the step in hand; loop only */
    struct mount_renaming renaming;
    struct mount_follow follow;
    struct mount_changes changes;
    struct mount_closed closed;
    struct mount_shared shared;
    struct mount_versions versions;
    struct replica_table outdated; /* outdated.c; loop only */
    struct mount_database database;
    struct replica_list tails;               /* grow.c; under the lock of inodes */
    struct mount_growth *growth;             /* grow.c; loop only */
    struct mount_shared_locks *shared_locks; /* NULL unless a shared mount is served; loop only */
    struct replica_buffer anchors; /* numbers of the directories that anchor.c has marked; loop only */

    struct fuse_session *session;
    struct mount_cache cache;
    _Atomic uint64_t
        last_request; /* the id of the newest request that was read, or of one shortly before it */
    /* Calls of the node's own into the kernel that may wait for answers to programs: how many there are, and whether no more
     * may come. Then … */
    atomic_uint visits;
    atomic_bool is_closed;
    atomic_bool is_pausing; /* … because the next node takes the mount over */
    atomic_bool refuses;    /* … all that the kernel asks is answered by an error, so that they return */
    atomic_bool passes;     /* files may be read by the kernel itself (passthrough.h) */
    _Atomic uint64_t init;  /* the INIT request, until it is answered */
    atomic_bool is_initialized; /* INIT has been answered. */
    atomic_bool is_opening;     /* A worker mounts it, so requests other than INIT wait. */
    atomic_bool can_resend;     /* The kernel can send requests again (requests.h). */
    atomic_bool has_holder;     /* Another process keeps the mount if the node ends (carry.c). */
    atomic_bool is_served;      /* Requests get a thread. */
    uint64_t resume_by_ms;      /* the deadline of a restored mount that has to wait; loop only */
    uint64_t resumed_ms;        /* when this node resumed the session; 0: it has begun it */
    struct mount_threads threads;
    struct mount_slot slots[MOUNT_THREADS_MAX];
    atomic_bool outlives_path; /* It is temporary, and was in use when it was detached (temporary.h). */
    struct node_post ended;
    struct mount_writers writers;

    /* loop only: how it begins and ends (begin.c, end.c) */
    enum {
        MOUNT_OPENING, /* its view is opened, or it is being mounted */
        MOUNT_LIVE,
        MOUNT_LEAVING,  /* it is being unmounted */
        MOUNT_DETACHED, /* it has no path any more, but files of it may be open */
        MOUNT_GONE,     /* only late answers hold it */
    } state;
    uint64_t
        request; /* while it is OPENING: what was asked of the peer for its view; 0: a worker mounts it */
    bool is_given_up;          /* while a worker mounts it: nobody wants it any more */
    bool has_ended;            /* the kernel has closed the session */
    const int *waiting;        /* while it is OPENING: as in node_mount_request */
    struct node_mount *former; /* at the same path, detached: it ends before this one begins */
    struct mount_asker {
        struct replica_id *ret_view;
        node_mount_done_fn done; /* NULL: nobody */
        void *context;
        node_mount_progress_fn progress; /* may be NULL */
    } asker, joined;                     /* joined: asked for what the node is making by itself (is_again) */
    bool is_again;                       /* the node has made it by itself, as it was before the last end */
    bool is_restored;                    /* … from the last node's journal */
    bool is_displaced; /* … but it has been moved, or only bind mounts or open files are left */
    struct node_job job;
    int code;
    char message[MOUNT_MESSAGE_MAX];
};

/* For assertions: whether this is the loop's thread, or no loop runs. */
static inline bool mounts_is_on_loop(const struct node_mount *mount)
{
    return node_loop_is_here(node_get_loop(mount->node));
}

/* Any thread. For a node_file_fetching, which then also waits for peers that are unreachable. */
static inline uint32_t mounts_read_timeout_ms(const struct node_mount *mount)
{
    return mount_options_timeout_ms(&mount->options);
}

/* Whose job it is: mount->job. */
static inline struct node_mount *mounts_of_job(struct node_job *job)
{
    return (struct node_mount *)((char *)job - offsetof(struct node_mount, job));
}

/* mounts.c */
/* Any thread. A request that is answered later keeps the mount. */
void mounts_keep(struct node_mount *mount);
void mounts_let_go(struct node_mount *mount);
/* All below: loop only. */
void mounts_show_as_own(struct node_mount_options *options);
struct node_mount *mounts_add_new(struct node_mounts *mounts, const struct node_mount_request *request);
/* Sets origin.view, by which the mount is found. */
void mounts_set_view(struct node_mount *mount, const struct replica_id *view);
void mounts_unlist(struct node_mount *mount); /* it is gone, but for answers that come later */
struct replica_views *mounts_views(const struct node_mounts *mounts);
/* What df shows of it. */
void mounts_count_space(struct node_mount *mount);
/* With a path of its own here. detached: one that has been unmounted, but has files open. */
struct node_mount *mounts_find(const struct node_mounts *mounts, const char *path, bool detached);
/* Whether it has that path, and is neither lent nor detached. Several supervised mounts can have one path. */
bool mounts_is_at(const struct node_mount *mount, const char *path);
/* NULL: none shows that view. */
struct node_mount *mounts_find_view(const struct node_mounts *mounts, const struct replica_id *view);
/* To whoever began or ended it. */
void mounts_answer(struct node_mount *mount, int code);
void mounts_tell_progress(const struct node_mount *mount, const struct replica_id *committing);
/* Into mount->message: what the peer said of a failure, or the code's text. */
void mounts_take_reason(struct node_mount *mount, int code, const uint8_t *result, size_t n);
void mounts_ignore_answer(void *context, int code, const uint8_t *result, size_t n, bool final);
/* It has neither changes that could be committed, nor a commit that is under way. */
bool mounts_view_is_idle(const struct replica_view_info *info);
/* Requests the close of an idle view that was made for a mount, unless a mount has it. Returns whether it did. */
bool mounts_close_view_if_idle(const struct node_mounts *mounts, const struct replica_view *view);

#endif
