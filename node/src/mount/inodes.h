/* inodes: what the kernel knows of a mount, and for how long.
 *
 * An inode stands for one version of a file's bytes, or for a directory. Its number is a hash of the volume, the
 * file and those bytes, so that it is the same after a restart and after a commit, and its cached pages never go
 * stale. What is written through the mount changes the bytes of its inode; what a reload brings is another
 * inode, while who has the old one open keeps it.
 *
 * The kernel counts its lookups and forgets them again; an inode lives while it has any, or users here. Names are
 * kept for what was looked up, because the kernel asks by inode and a view is asked by path.
 *
 * What a thread has read in a picture of the view may be outdated before it comes here: others have changed a name or
 * begun to write meanwhile. Each thing that was found therefore has the number of its picture, and never replaces what
 * is known from a later one: an open file would lose its name, and with it all that is written from then on.
 *
 * Any thread; one lock, held for microseconds. */
#ifndef NODE_MOUNT_INODES_H
#define NODE_MOUNT_INODES_H

#include "files/files.h"
#include "mount/inodes_memory.h"
#include "replica/entry.h"
#include "replica/map.h"

#include <pthread.h>

#define MOUNT_ROOT 1 /* the number of the root, as FUSE has it */

/* What was looked up, without pointers. */
struct mount_found {
    enum replica_kind kind;
    uint32_t mode, uid, gid, links, major, minor;
    int64_t mtime_ns;
    uint64_t size;
    uint64_t bytes;  /* a hash of what the file's bytes are named by */
    uint64_t number; /* that it would have as an inode */
    uint64_t object; /* a hash of what all names of a linked file have in common; 0: it never had several */
    bool has_xattrs;
    bool gives_acl; /* a directory, to what is made in it */
    bool draft;     /* the bytes are being written here, and will have another name once they are committed */
    uint64_t seen;  /* the number of the picture that shows it */
};

struct mount_inode;

struct mount_name {
    struct mount_name *next; /* in its bucket */
    struct mount_name *next_of_inode;
    struct mount_inode *parent, *inode;
    size_t size;
    char text[];
};

struct mount_inode {
    struct mount_inode *next;        /* in its bucket */
    struct mount_inode *next_draft;  /* of those whose bytes are drafts, in the bucket of found.bytes */
    struct mount_inode *next_object; /* of linked files, in the bucket of found.object */
    uint64_t number;
    uint64_t lookups; /* that the kernel has not forgotten */
    /* mount_session_epoch when the kernel was told of its name and attributes, which have not changed since; 0: they have */
    _Atomic uint64_t told;
    uint64_t users;           /* names below it, and whoever holds it here */
    struct mount_name *names; /* the last confirmed first; none: it was removed, or replaced */
    struct mount_found found; /* as last seen */
    bool is_dead; /* a directory that was removed through the mount: nothing can ever be made in it again */
    uint64_t bytes_before;    /* found.bytes before a commit gave them another name */
    unsigned beginning;       /* changes that have a draft made for its file: which one is not known yet */
    int64_t atime_ns;         /* 0: as mtime */
    _Atomic int64_t ctime_ns; /* 0: as mtime, since it was written after all else */
    /* Of a directory: when a name in it last came or went through the mount, and the first picture that shows it */
    int64_t changed_ns;
    uint64_t changed;
    /* … and when one last came or went by a reload, and the time that the directory's own entry had then. Once that has
     * another time, it says itself how new the directory is */
    int64_t reloaded_ns, reloaded_from_ns;
    struct node_file *file; /* while anybody has it open */
    /* An app has changed its bytes through the API. Until all are closed that were opened since, each open has the kernel
     * drop its pages: nobody tells when it has done so. */
    enum { PAGES_CURRENT, PAGES_OLD, PAGES_DROPPED } pages;
    bool is_being_told; /* a job tells who has it open (edited.c); loop only */
    bool is_told_again; /* … and once more, because it has changed since; loop only */
    int32_t copy;       /* that the kernel reads then (passthrough.h); 0: the file comes through the node */
    uint64_t opens, writers;     /* writers: those that may write to it */
    _Atomic uint64_t written_ms; /* when one of them last did */
    _Atomic bool is_published;   /* by a background commit, while it was open (defer.c) */
    struct mount_inode *next_writable, **at_writable; /* of those that have any */
};

struct mount_inodes {
    pthread_mutex_t lock; /* everything below */
    struct inodes_memory memory;
    struct mount_inode **numbers;
    struct mount_name **names;
    struct mount_inode **drafts;
    struct mount_inode **objects;
    size_t buckets; /* of each; a power of two */
    size_t n, names_n;
    uint64_t newest;              /* picture */
    struct mount_inode *writable; /* open for writing */
    size_t writable_n;
    struct mount_inode root;
};

int64_t mount_inodes_now_ns(void); /* since 1970 */

/* Errors: NOMEM. */
int mount_inodes_init(struct mount_inodes *inodes);
void mount_inodes_close(struct mount_inodes *inodes);

/* One user more. NULL: the kernel was never told of it, or has forgotten it. */
struct mount_inode *mount_inodes_use(struct mount_inodes *inodes, uint64_t number);
void mount_inodes_leave(struct mount_inodes *inodes, struct mount_inode *inode);

/* The same of what the kernel knows at a path. */
struct mount_inode *mount_inodes_find(struct mount_inodes *inodes, struct replica_path path);

/* Where an inode is, or what is called `name` in it (NULL: itself). text: REPLICA_PATH_MAX + 1 bytes. Errors:
 * STALE (it has no name any more), TOOBIG. */
int mount_inodes_path(struct mount_inodes *inodes, const struct mount_inode *inode, const char *name,
                      char *ret_text, struct replica_path *ret_path);

/* A reload may have taken away the name that mount_inodes_path tells, and left others: the next one takes its turn.
 * tried: how many there were so far. False: there are no more. */
bool mount_inodes_names_next(struct mount_inodes *inodes, struct mount_inode *inode, size_t tried);

/* What the kernel is told: under that name of parent is this. One lookup more; the inode is borrowed until the
 * kernel is answered. Errors: AGAIN (names have changed there since: look it up again), NOMEM. */
int mount_inodes_bind(struct mount_inodes *inodes, struct mount_inode *parent, const char *name,
                      size_t name_n, const struct mount_found *found, struct mount_inode **ret_inode);
/* As looked up anew: the same bytes, perhaps with another mode or owner. Errors: STALE (it is another version of its
 * file), AGAIN (more is known already: look it up again). */
int mount_inodes_bind_anew(struct mount_inodes *inodes, struct mount_inode *inode,
                           const struct mount_found *found);
/* Others have changed what is at path, as a reload tells: the directory that it is in is as new as that, unless its own entry
 * says when it was changed. path NULL: it may have been anything. The directory's number; 0: the kernel does not know it. */
uint64_t mount_inodes_names_reloaded(struct mount_inodes *inodes, const struct replica_path *path);
/* A picture is there for all to read, before anybody is told of the change that it shows. */
void mount_inodes_published(struct mount_inodes *inodes, uint64_t picture);
void mount_inodes_forget(struct mount_inodes *inodes, uint64_t number, uint64_t lookups);
/* After many were forgotten: gives back the room of their tables. */
void mount_inodes_tables_shrink(struct mount_inodes *inodes);

/* The name is gone. */
void mount_inodes_names_remove(struct mount_inodes *inodes, struct mount_inode *parent, const char *name);
/* link(2): the inode gets one more name there. Without memory the kernel looks it up anew. */
void mount_inodes_names_link(struct mount_inodes *inodes, struct mount_inode *inode,
                             struct mount_inode *parent, const char *name);
/* rename(2): the inode goes on under another name, in the place of what was there; exchange: both do. Errors:
 * NOMEM: then the old name is gone, and the kernel looks it up anew. */
int mount_inodes_names_move(struct mount_inodes *inodes, struct mount_inode *from, const char *name,
                            struct mount_inode *to, const char *new_name, bool exchange);

/* Calls visit for each that anybody has open, without the lock: nobody else may use inodes meanwhile. */
void mount_inodes_each_open(struct mount_inodes *inodes,
                            void (*visit)(void *context, struct mount_inode *inode), void *context);

/* The same bytes have another name from now on. */
void mount_inodes_settled(struct mount_inodes *inodes, uint64_t before, uint64_t bytes);

#endif
