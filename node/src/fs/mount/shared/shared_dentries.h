/* shared_dentries: what the kernel caches of a shared mount with a cache time.
 *
 * The kernel walks cached names by itself, and a request names only the inode at the end. This table mirrors the kernel's
 * dentries, so it knows all names by which a request may have come: the request's *walk*. shared_revalidate.c compares them with
 * the picture. The inode table cannot do this job, because it follows other nodes' renames.
 *
 * A dentry is *live* until shortly after the kernel has stopped using it, and the node has read the requests of that time.
 *
 * A *volatile* name or inode is not cached, and each lookup of it refreshes. Whatever has caused ESTALE is volatile for a while,
 * so that the repeated call succeeds even if the file keeps changing. Files with uncommitted writes are volatile too. So are
 * symbolic links, because a walk cannot be traced back through them.
 *
 * Any thread, unless a comment says otherwise. The lock of inodes guards the table, and the functions take it. */
#ifndef NODE_MOUNT_SHARED_DENTRIES_H
#define NODE_MOUNT_SHARED_DENTRIES_H

#include "fs/mount/inside.h"

#define MOUNT_VOLATILE_NAMES_MAX 1024 /* A collision only makes another name volatile. */

/* Times are those of node_now_us. */
struct mount_dentries {
    struct replica_table names, inodes; /* Both shrink when the kernel forgets inodes. */
    struct replica_list outdated;       /* live dentries that the kernel must stop using */
    uint64_t volatile_until[MOUNT_VOLATILE_NAMES_MAX];
    _Atomic uint64_t fresh_until;       /* one cache time after the last successful refresh began */
    atomic_bool has_news;               /* This node has commits that the picture lacks. */
    _Atomic uint64_t drained_us;        /* All requests that were sent before this time have been traced. */
    uint64_t scanned_seq;               /* Loop only, like the next three lines. */
    uint64_t probed_us, probed_request; /* when the queue of requests last counted as empty */
    bool is_expiring;
    struct replica_list delayed;       /* shared_revalidate.c */
    struct fuse_lowlevel_ops handlers; /* likewise */
};

/* A resumed mount assumes that the kernel has cached all known names. Errors: NOMEM. */
int mount_shared_dentries_open(struct node_mount *mount);
void mount_shared_dentries_close(struct node_mount *mount);

/* These record a reply, and return for how many seconds the kernel may cache it. */
double mount_shared_dentries_grant_name(struct node_mount *mount, const struct mount_inode *inode,
                                        const char *name);
double mount_shared_dentries_grant_attributes(struct node_mount *mount, const struct mount_inode *inode);
/* The kernel is asking for the attributes. */
void mount_shared_dentries_note_getattr(struct node_mount *mount, uint64_t number);
/* Call this after the inode's lookups have been reduced. */
void mount_shared_dentries_forget(struct node_mount *mount, uint64_t number);
/* The kernel is about to learn that its request has succeeded. */
void mount_shared_dentries_apply(struct node_mount *mount, const struct record_intent *intent,
                                 const char *name, const char *new_name);

enum mount_caching {
    MOUNT_UNCACHED, /* The kernel has no valid copy, and the picture is fresh enough to answer. */
    MOUNT_CACHED,   /* The kernel should have a valid copy. */
    MOUNT_EXPIRED,  /* An answer needs a refresh. */
    MOUNT_VOLATILE, /* The inode has no live dentry either, so each path to it has just had a refresh. */
};
/* Describes `name` in a directory, or the inode's attributes if name is NULL. */
enum mount_caching mount_shared_dentries_caching(struct node_mount *mount, uint64_t number, const char *name);

/* It begins zeroed, except for `thread`. */
struct mount_walk {
    pid_t thread; /* 0: it is outside the mount's PID namespace */
    struct replica_buffer inodes, dentries;
    struct mount_dentry *last[2]; /* the names in the request itself, if the kernel has them */
};
/* When a request arrives: adds the live dentries that lead to the inode, and `name` in it unless that is NULL. is_changing: the
 * request removes or renames that name. Errors: NOMEM. */
int mount_shared_dentries_trace(struct node_mount *mount, struct mount_walk *walk, uint64_t number,
                                const char *name, bool is_changing);
void mount_shared_dentries_release(struct node_mount *mount, struct mount_walk *walk);

enum {
    MOUNT_WALK_PATH = 1,
    MOUNT_WALK_LAST = 2,
    MOUNT_WALK_PERMISSIONS = 4,
    MOUNT_WALK_DATA = 8,
    MOUNT_WALK_DROPPED = 16, /* The kernel has already dropped an outdated name of the path. */
};
/* Returns the parts of the walk that differ from the picture, and makes the kernel ask for outdated attributes again. */
unsigned mount_shared_dentries_check(struct node_mount *mount, const struct mount_walk *walk);
/* The system call continues on an outdated path, so its next request must still find the walk. */
void mount_shared_dentries_prolong(struct node_mount *mount, const struct mount_walk *walk);
/* The system call fails instead, so its thread leaves that path. */
void mount_shared_dentries_end_walk(struct node_mount *mount, const struct mount_walk *walk);
/* The kernel is about to drop the name of a lookup. */
void mount_shared_dentries_drop_last(struct node_mount *mount, const struct mount_walk *walk);

/* On a worker. Returns when the kernel has expired the attributes of the inode, and the outdated names that lead to it. */
void mount_shared_dentries_expire_paths(struct node_mount *mount, uint64_t number);
/* Loop only. Asks the kernel to expire the outdated dentries. Returns true if none that was found by `found_us` still leads to
 * an existing object. */
bool mount_shared_dentries_expire(struct node_mount *mount, uint64_t found_us);
/* Loop only, before and after a step's picture is taken. Expires what new commits have touched, without waiting for a refresh. */
void mount_shared_dentries_stepped(struct node_mount *mount);

/* shared_revalidate.c */
void mount_shared_revalidate_install(struct node_mount *mount, struct fuse_lowlevel_ops *operations);
void mount_shared_revalidate_setxattr(fuse_req_t req, fuse_ino_t number, const char *name, const char *value,
                                      size_t n, int flags);
/* Loop only. The node stops, and the session has ended. */
void mount_shared_revalidate_stop(struct node_mount *mount);

/* shared_calls.c. Answers a GETATTR from the picture. */
void mount_shared_calls_stat(fuse_req_t req, fuse_ino_t number);

#endif
