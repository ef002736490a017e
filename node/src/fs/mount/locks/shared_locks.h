/* shared_locks: the locks of a shared mount, which exclude programs on all nodes (gossip/lock.h).
 *
 * The mount's table (locks.h) has what its programs hold, so that ranges, closes and restarts work as in any mount. A lock enters
 * the table once the volume's arbiter has granted it, and the core hears of each change to the table. The journal has the table
 * and the session, so the next node keeps the locks.
 *
 *   shared_locks.c           the kernel's requests
 *   shared_locks_table.c     the table as the core and the journal see it
 *   shared_locks_publish.c   the commit that ends an exclusive lock
 *   shared_locks_parts.c     locks on parts of a file
 *   shared_locks_wal.c       SQLite's WAL mode, which only one mount may use at a time
 *   shared_locks_holder.c    which views are holders
 *   shared_locks_unmount.c   the wait for releases before an unmount
 *   shared_locks_recovery.c  the orders after a loss, after a restart, and for a probe
 *
 * Loop only, unless a comment says otherwise. */
#ifndef NODE_MOUNT_SHARED_LOCKS_H
#define NODE_MOUNT_SHARED_LOCKS_H

#include "fs/mount/shared/shared.h"

#include "gossip/peer_locks.h"

enum mount_lock_action {
    MOUNT_LOCK_WAIT, /* takes, changes or releases a lock */
    MOUNT_LOCK_TRY,
    MOUNT_LOCK_TEST,
    MOUNT_LOCK_FLUSH,
    MOUNT_LOCK_RELEASED, /* The table has lost the locks of a handle. The caller counts it in locks.releases. */
};

/* An unmount that waits for releases. */
struct mount_shared_unmount {
    struct node_timer *timer; /* NULL: none waits */
    uint64_t began_ms, timeout_ms;
    uint64_t progress_ms; /* when a commit of the mount last reported progress */
    bool is_for_stop;     /* The node was stopping when the unmount began. */
    void (*proceed)(struct node_mount *mount);
};

/* The holder of a view. An *orphan* recovers a view whose mount has ended with locks, so that the view can commit again. */
struct mount_shared_locks {
    struct gossip_lock_call recovery;
    bool is_serving; /* One of its orders is being carried out. */
    bool is_closed;  /* The end of that order frees it. */
    struct node_mounts *mounts;
    struct replica_id view;
    struct node_mount *mount; /* NULL: an orphan */
    struct replica_link link; /* among the orphans */
    /* At most one for each waiting thread of a program, and for each released handle */
    struct replica_list requests;
    bool is_lost;  /* from the loss of an exclusive lock until its recovery has ended */
    bool was_lost; /* at any time since the node started */
    struct mount_shared_waiter waiter;
    struct mount_shared_unmount unmount;
    struct node_job job;
    char aside[64];            /* the directory for the changes of the last loss */
    size_t aside_n;            /* its files */
    uint64_t wal_report_at_ms; /* before which no further refusal of WAL mode is logged */
};

static inline struct gossip_locks *mount_shared_locks_core(const struct node_mount *mount)
{
    return gossip_peer_locks(node_get_peer(mount->node));
}

/* Any thread, in any mount. The key of the inode's locks in the table. */
static inline uint64_t mount_lock_key(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const uint64_t key = inode->lock_key;
    pthread_mutex_unlock(&mount->inodes.lock);
    return key;
}

/* shared_locks.c */
/* Any thread. Answers the request later. The key of `lock` is used only by RELEASED. */
void mount_shared_locks_request(struct node_mount *mount, fuse_req_t req, fuse_ino_t number,
                                enum mount_lock_action action, const struct mount_lock *lock);
/* Whether a part of the file is locked exclusively in this mount, or such a lock is being released. Other nodes may then write
 * to the rest. */
bool mount_shared_locks_has_part(struct node_mount *mount, const struct mount_inode *inode);
/* Forgets the requests without a reply, so that the next node gets them again. The core must have
 * forgotten their calls. */
void mount_shared_locks_abandon(struct node_mount *mount);

/* shared_locks_table.c */
struct gossip_lock mount_shared_locks_table_convert(const struct mount_lock *lock);
/* Appends the locks of a file as struct gossip_lock. The caller holds locks.mutex. */
void mount_shared_locks_table_list(struct node_mount *mount, uint64_t key, struct replica_buffer *held);
/* Sets the key, path_key, id and is_lost of a lock on the inode. is_committed: the file has been committed since its creation.
 * Returns whether the file has locks in this mount. */
bool mount_shared_locks_table_name(struct node_mount *mount, struct mount_inode *inode, bool is_committed,
                                   struct mount_lock *lock);
/* Whether the file was locked by its path, and has since got an id at another name. The locks of other nodes miss such a lock. */
bool mount_shared_locks_table_is_left_behind(struct node_mount *mount, struct mount_inode *inode);
/* Before an open file switches to another node's version. If its lock was left behind, that node's writer has not met the lock.
 * The inode then keeps its version, as if the file had been replaced. Errors: STALE (that has happened). */
int mount_shared_locks_table_guard_switch(struct node_mount *mount, struct mount_inode *inode);
/* Adds to locks.releases, and saves the core's session in the journal. */
void mount_shared_locks_table_save(struct node_mount *mount, int releases);
void mount_shared_locks_table_mark_lost(struct node_mount *mount);
/* Any thread, in any mount. Whether the file has a lost shared lock. Writes under a lost exclusive lock are set aside instead. */
bool mount_shared_locks_table_refuses_writes(struct node_mount *mount, const struct mount_inode *inode);

/* shared_locks_publish.c */
/* Ends when all that was written or changed in the view before this call is committed, except the saves that no
 * release has meant (saves.h). The caller keeps the mount. */
void mount_shared_locks_publish_all(struct node_mount *mount, struct mount_shared_waiter *waiter);

/* shared_locks_parts.c; any thread */
/* Whether an exclusive fcntl lock in the table leaves a part of the file to others. */
bool mount_shared_locks_parts_exist(struct node_mount *mount, const struct mount_inode *inode);

/* shared_locks_wal.c */
/* Whether the request must fail with EAGAIN, because it could join an index that another mount uses or has left behind. */
bool mount_shared_locks_wal_refuses(struct node_mount *mount, const struct mount_inode *inode,
                                    const struct mount_lock *wanted);
/* A request has met a conflict. Logs the cause and the remedy if another mount uses the database. */
void mount_shared_locks_wal_report(struct node_mount *mount, const struct mount_inode *inode,
                                   const struct mount_lock *wanted, const struct gossip_lock *conflict);
/* As mount_shared_files_update, for a granted lock. If the file is an index that this mount does not use yet, it also updates the
 * database and its log: SQLite has opened them earlier, and another mount may have written to them since. */
void mount_shared_locks_wal_update(struct node_mount *mount, struct mount_inode *inode,
                                   struct mount_shared_waiter *waiter);

/* shared_locks_holder.c */
/* Before a mount serves its first request; does nothing unless it is shared. Without memory, its locks fail with ENOLCK. */
void mount_shared_locks_holder_open(struct node_mount *mount);
/* No thread answers any more. It may be called again. */
void mount_shared_locks_holder_close(struct node_mount *mount);
/* Every second after the kept mounts have been resumed, and when the node stops: begins and ends the orphans. */
void mount_shared_locks_holder_tick(struct node_mounts *mounts);

/* shared_locks_unmount.c */
/* A commit of the mount has reported progress. */
void mount_shared_locks_unmount_note_progress(struct node_mount *mount);
/* Waits until the locks of closed files are released, or make no progress, and then calls `proceed`, unless the
 * node has stopped. It uses mount->job. False: there is nothing to wait for, or no memory. */
bool mount_shared_locks_unmount_wait(struct node_mount *mount, void (*proceed)(struct node_mount *mount));

/* shared_locks_recovery.c */
void mount_shared_locks_recovery_serve(struct gossip_lock_call *call, enum gossip_lock_order order);

#endif
