/* inodes: what the kernel knows of a mount, and for how long.
 *
 * An inode stands for one version of a file's bytes, or for a directory. Its number is a hash of the volume, the
 * file and those bytes, so that it is the same after a restart and after a commit, and its cached pages never go
 * stale. What is written through the mount changes the bytes of its inode; what a reload brings is another
 * inode, while who has the old one open keeps it. The exceptions are a file that grows in a following mount (grow.h),
 * and the files of a shared mount (shared.h).
 *
 * The kernel counts its lookups and forgets them again; an inode lives while it has any, or users here. Names are
 * kept for what was looked up, because the kernel asks by inode and a view is asked by path.
 *
 * What a thread has read in a picture of the view may be outdated before it comes here: others have changed a name or
 * begun to write meanwhile. Each thing that was found therefore has the number of its picture, and never replaces what
 * is known from a later one: an open file would lose its name, and with it all that is written from then on.
 *
 * An edit changes the names here at the instant at which its picture is published (picture.c), so a path from this
 * table always belongs to the picture that was read with it. A reload does not update names: an inode whose name
 * shows another file afterwards is stale, and every change to it fails. A shared mount updates them (shared_follow.h).
 *
 * Any thread; one lock, held for microseconds. */
#ifndef NODE_MOUNT_INODES_H
#define NODE_MOUNT_INODES_H

#include "fs/files/files.h"
#include "fs/mount/inodes/inodes_memory.h"
#include "fs/mount/resume/journal.h"
#include "replica/entry.h"
#include "replica/list.h"
#include "replica/map.h"
#include "replica/save.h"
#include "replica/table.h"

#include <pthread.h>

#define MOUNT_ROOT 1 /* the number of the root, as FUSE has it */

/* What was looked up, without pointers. */
struct mount_found {
    enum replica_kind kind;
    uint32_t mode, uid, gid, links, major, minor;
    int64_t mtime_ns;
    uint64_t size, data_bytes; /* data_bytes: those that are not known to be holes */
    uint64_t bytes;            /* a hash of what the file's bytes are named by */
    uint64_t number;           /* that it would have as an inode */
    uint64_t object; /* a hash of what all names of a linked file have in common; 0: it never had several */
    struct replica_id object_id;
    uint64_t identity;  /* NODE_MOUNT_INODE_XATTR in a shared mount, or 0 */
    uint64_t xattrs;    /* a hash of the extended attributes; 0: there are none */
    uint64_t apply_seq; /* of the commit that wrote this version; 0: the view itself wrote it */
    uint64_t name_seq;  /* the same for this name, if the file has hard links */
    union {
        uint64_t commit_ms; /* the writer's wall clock at that commit */
        int64_t ctime_ns;   /* with MOUNT_SEQ_OF_TAG */
    };
    bool has_acl;
    bool gives_acl; /* a directory, to what is made in it */
    bool draft;     /* the bytes are being written here, and will have another name once they are committed */
    uint64_t seen;  /* the number of the picture that shows it */
};

/* Whether several trees of a tag may share the inode (twins.h). */
static inline bool mount_found_is_twin(const struct mount_found *found)
{
    return found->object != 0 && replica_id_is_zero(&found->object_id);
}

/* Files of this size are taken for weights or shards. Passthrough matters more for them than growth. */
#define MOUNT_LARGE_MIN ((uint64_t)16 << 20)
static inline bool mount_found_is_large(const struct mount_found *found)
{
    return found->kind == REPLICA_KIND_FILE && !found->draft && found->size >= MOUNT_LARGE_MIN;
}

/* Converts the number of a large file to its alias (passthrough.h), and back. */
static inline uint64_t mount_inodes_alias(uint64_t id)
{
    return id ^ (uint64_t)1 << 63;
}
enum { MOUNT_ID_FIRST = 1, MOUNT_ID_ALIAS = 2 };

/* What has become of the names of an inode. */
enum mount_standing {
    MOUNT_LINKED, /* The inode has a name, or may have one. */
    MOUNT_UNLINKED, /* Its last name was removed in this view. As in POSIX, it accepts writes and ends with its last user. */
    MOUNT_STALE, /* It was replaced or removed without the kernel. It refuses changes, and never gets a name again. */
};

struct mount_inode;
struct mount_lineage;

struct mount_name {
    struct mount_name *next; /* in its bucket */
    struct mount_name *next_of_inode;
    struct mount_inode *parent, *inode;
    uint16_t size;
    bool is_gone;         /* After the last reload, it did not lead to the inode (inodes_ctime.c). */
    uint32_t looked_up_s; /* of a twin, by the monotonic clock; 0: before a restart */
    char text[];
};

/* An open file that reads from a longer version already, but still reports its old size (grow.h). */
struct mount_inode_growth {
    uint64_t bytes; /* mount_found.bytes of that version; 0: the file is not growing */
    uint64_t old_size;
};

/* What the kernel lacks of a file's size (size.h). */
struct mount_inode_size {
    uint32_t changes;     /* counts those that the kernel has not made */
    uint32_t permissions; /* a hash of those in the last reply that the kernel could store */
    uint32_t extensions;  /* that are under way */
    bool is_due, may_have_shrunk;
    bool is_final;     /* A program's thread may be changing the kernel's size, so the file must not grow. */
    bool is_appending; /* An append that bypasses the kernel's pages is being made. */
    _Atomic bool has_pages; /* In a shared mount, a READ has filled some. */
    bool has_stale_end;     /* After such appends, the kernel may have zeros from page `stale_page` on. */
    uint32_t stale_page;
};

/* How programs write to a file (saves.h). */
struct mount_inode_save {
    struct replica_save rules;
    uint64_t handle; /* of the writes of this save; 0: there are none; UINT64_MAX: several */
    uint64_t open;   /* the handle to which its hold belongs; 0: unknown */
    /* inodes->saves_begun when this save began, and when the file was last locked exclusively; 0: unknown */
    uint64_t number, locked_at;
    pid_t thread;      /* that has begun it; 0: unknown */
    uint8_t outcome;   /* the enum replica_save_outcome that the journal has */
    bool is_unlocked;  /* The release of a lock has to commit it. */
    bool has_original; /* The truncation has emptied a committed version. */
    bool is_queued;    /* The view lacks its mark (marks.h). */
    struct replica_link among_unmarked;
};

/* The data of a file, as its last open has found it. */
struct mount_opened {
    uint64_t term; /* mount_cache_term before that lookup */
    struct replica_content_id content;
};

/* What the kernel has cached of a directory's listing (listings.h). */
struct mount_listed {
    uint64_t term;                  /* in which its pages are valid; 0: they are not. */
    struct replica_buffer position; /* their names, as in struct mount_handle */
    uint64_t listers;
};

struct mount_inode {
    struct mount_inode *next;        /* in its bucket */
    struct mount_inode *next_draft;  /* of those whose bytes are drafts, in the bucket of found.bytes */
    struct mount_inode *next_object; /* of linked files, in the bucket of found.object */
    uint64_t number;
    uint64_t lookups; /* that the kernel has not forgotten */
    /* mount_cache_term when the kernel was told of its name and attributes, which have not changed since; 0: they have */
    _Atomic uint64_t told;
    uint64_t users;           /* names below it, and whoever holds it here */
    struct mount_name *names; /* the last confirmed first; none: it was removed, or replaced */
    struct mount_found found; /* as last seen */
    _Atomic enum mount_standing standing;
    _Atomic bool is_reported;         /* A refused write to the stale inode has been logged. */
    _Atomic uint16_t page_reads_left; /* until declined pages are dropped (read_around.h); 0: none is */
    bool is_retained;
    bool is_probed;            /* The kernel has not forgotten it since it was asked to (versions.c). */
    bool is_followed;          /* It may be between two names (shared_follow.h). */
    _Atomic bool is_misplaced; /* The kernel has the directory under a former name (shared_walk.c). */
    bool has_lost_creation;    /* It became stale before its first commit. */
    bool may_merge;            /* In a shared mount: the view has its uncommitted version. */
    _Atomic bool is_set_aside; /* Its writes were made under a lost lock (shared_locks.h). */
    _Atomic bool is_behind; /* Another node has changed the file, and `file` is the old version (shared.h). */
    bool has_switched;      /* The kernel may have pages of an earlier version (shared_pages.h). */
    bool saved_parity;      /* equal to mount_inodes.saved_parity once a rewrite has saved it */
    uint16_t restored_flags;  /* of its record in the journal of the last node */
    bool is_anchor;           /* a directory that stays, whatever the pictures show (anchor.c) */
    bool is_mtime_moving;     /* Writes to a draft may have outdated found.mtime_ns and found.size. */
    uint8_t uncached_replies; /* that are still due after a change in place (cache.h) */
    bool must_expire_names;   /* at the next invalidation, for the same reason */
    uint64_t bytes_before;    /* found.bytes before a commit gave them another name */
    int64_t atime_ns;         /* 0: as mtime */
    _Atomic int64_t ctime_ns; /* inodes_ctime.c */
    uint64_t changed; /* of a directory: the first picture that shows the mount's last change of its names */
    /* Not 0: a reload has changed its names. It shows this mtime for as long as the view shows reloaded_from_ns. */
    int64_t reloaded_ns, reloaded_from_ns;
    uint64_t mtime_move; /* mount_inodes.move when found.mtime_ns last changed */
    uint64_t lock_key;   /* Locks with the same key conflict (inodes_lineage.c). */
    struct mount_lineage *elder_of, *newest_of;
    struct node_file *file;                /* while anybody has it open */
    struct mount_tail *tail;               /* the same, in a following mount */
    struct mount_unpublished *unpublished; /* in a shared mount, until its writes are committed */
    struct mount_source *source;           /* while it has handles (handles.h) */
    struct mount_opened *opened;           /* only in read-only mounts; in `memory` */
    struct mount_listed *listed;           /* only in read-only mounts */
    uint64_t saved_hash;                   /* of its last record in the journal */
    struct mount_inode_growth growth;
    struct mount_inode_size size;
    /* Its bytes have changed without the kernel. Each open then has the kernel drop its pages, and only the close of such
     * a handle proves that it has done so. */
    enum { PAGES_CURRENT, PAGES_OLD, PAGES_DROPPED } pages;
    uint32_t permissions; /* a hash of the mode and owner that the kernel last got (direct.c) */
    uint64_t dropper;     /* the newest of those handles */
    /* found.bytes and the replica_contents_copy at the last open or close (repair.h) */
    struct {
        uint32_t bytes, stamp; /* their low bits */
        uint64_t evictions;    /* UINT64_MAX: that was before the node restarted. */
    } paged;
    _Atomic bool was_filled; /* mount_pages_fill has been called. */
    uint8_t cached_ids;      /* a bit for each node id that is open without passthrough */
    bool has_place;          /* open_drafts.h */
    _Atomic unsigned drops;  /* of its pages, that are due or under way (pages.c) */
    unsigned writebacks;     /* that are under way (shared_pages.h) */
    int32_t copy; /* that the kernel reads then (passthrough.h); 0: the file comes through the node */
    struct mount_direct *direct;  /* while it has direct writers (direct.h) */
    uint64_t opens, writers;      /* writers: those that may write to it */
    struct mount_inode_save save; /* how they do that */
    pid_t opener;                 /* the thread that took the place */
    uint32_t pages_expiry_s;      /* when the first check of a cached page expires; 0: unknown (repair.h) */
    struct replica_link among_writable; /* of those that have any */
};
_Static_assert(sizeof(struct mount_inode) <= INODES_MEMORY_MAX, "inodes_memory can allocate an inode");

#define MOUNT_RETAINED_MAX 4096 /* inodes, of some 300 bytes each */
#define MOUNT_RELOADS_MAX  256  /* whose times are remembered; older ones are merged */

/* The apply_seq of a version in a tag, whose ctime comes from changes.h. */
#define MOUNT_SEQ_OF_TAG UINT64_MAX

/* Commits up to apply_seq became visible in the mount at that time, or before. */
struct mount_reloaded {
    uint64_t apply_seq;
    int64_t at_ns;
};

struct mount_inodes {
    pthread_mutex_t lock; /* everything below */
    struct inodes_memory memory;
    struct mount_journal journal; /* of the whole mount (state.h) */
    bool saved_parity;            /* flips with each rewrite of the journal */
    struct mount_inode **numbers;
    struct mount_name **names;
    struct mount_inode **drafts;
    struct mount_inode **objects;
    size_t buckets; /* of each; a power of two */
    size_t n, names_n;
    uint64_t newest;    /* picture */
    uint64_t opened_in; /* the newest picture in which an open has found its file */
    uint64_t followed;  /* Names from pictures before this one would miss a rename (shared_follow.h). */
    struct replica_list writable; /* open for writing */
    struct mount_reloaded
        reloads[MOUNT_RELOADS_MAX]; /* oldest first; the first is the mount's initial snapshot */
    size_t reloads_n;
    uint64_t move;         /* While a reload moves the view: the last picture before that. Otherwise 0. */
    bool records_outdated; /* inodes_cached.c */
    struct replica_buffer outdated;
    struct {
        struct replica_table table;
        struct replica_list by_age;     /* oldest first */
    } missing;                          /* inodes_missing.h */
    _Atomic uint64_t moved_directories; /* counts their renames */
    /* Inodes with times that exist only here. Each has one user more, until a newer one takes its place. */
    struct mount_inode *retained[MOUNT_RETAINED_MAX];
    size_t retained_next;
    uint64_t lock_keys;        /* given out so far */
    uint64_t saves_begun;      /* saves.c */
    _Atomic int64_t edited_ns; /* when the view was last changed on this node */
    _Atomic uint64_t damages;  /* counts the searches for damaged files (repair.h) */
    struct mount_inode root;
};

int64_t mount_inodes_now_ns(void); /* since 1970 */

/* Errors: NOMEM. */
int mount_inodes_init(struct mount_inodes *inodes);
void mount_inodes_close(struct mount_inodes *inodes);

/* One user more. NULL: the kernel was never told of it, or has forgotten it. */
struct mount_inode *mount_inodes_use(struct mount_inodes *inodes, uint64_t number);
void mount_inodes_leave(struct mount_inodes *inodes, struct mount_inode *inode);
/* Lock held. As mount_inodes_use, but the inode is only borrowed. */
struct mount_inode *mount_inodes_peek(struct mount_inodes *inodes, uint64_t number);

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
/* Others have changed path (NULL: any path). needs_new_mtime: its directory has to show another mtime, even if the view does not. */
void mount_inodes_names_reloaded(struct mount_inodes *inodes, const struct replica_path *path,
                                 bool needs_new_mtime);
/* The mtime that the inode shows. The caller holds the lock. */
int64_t mount_inodes_names_mtime(const struct mount_inode *inode);
/* Brackets a reload, from before its view moves until its paths have been reported with the function above. A directory whose
 * mtime the reload itself has set keeps that time, even if a thread finds it before the report. */
void mount_inodes_names_reloading(struct mount_inodes *inodes, bool is_moving);
/* A picture is there for all to read, before anybody is told of the change that it shows. */
void mount_inodes_published(struct mount_inodes *inodes, uint64_t picture);
/* Lock held. Whether the inode stands for the bytes with that hash. */
bool mount_inodes_bind_has_bytes(const struct mount_inode *inode, uint64_t bytes);
/* From the newest picture on, the inode's bytes are those of a new draft, whose hash is `bytes`. */
void mount_inodes_bind_draft(struct mount_inodes *inodes, struct mount_inode *inode, uint64_t bytes);

/* The pictures show this snapshot from now on. */
void mount_inodes_ctime_snapshot(struct mount_inodes *inodes, uint64_t apply_seq, bool is_same_tree);
/* Other writers' commits up to apply_seq have given names to these link objects (an array of mount_found.object; borrowed).
 * This has no effect unless the pictures show that snapshot. */
void mount_inodes_ctime_linked(struct mount_inodes *inodes, const struct replica_buffer *objects,
                               uint64_t apply_seq);
/* Lock held. The inode has a time that its entry lacks, so it outlives the kernel's memory of it. */
void mount_inodes_ctime_retain(struct mount_inodes *inodes, struct mount_inode *inode);
/* A local change has modified the inode just now; NULL: inodes that are not known yet. The lock may be held. */
void mount_inodes_ctime_touch(struct mount_inodes *inodes, struct mount_inode *inode);

void mount_inodes_forget(struct mount_inodes *inodes, uint64_t number, uint64_t lookups);
/* After many were forgotten: gives back the room of their tables. */
void mount_inodes_tables_shrink(struct mount_inodes *inodes);
/* Lock held. Prepares the tables for about n inodes. */
void mount_inodes_tables_reserve(struct mount_inodes *inodes, size_t n);

/* The name is gone. was_last: the file had no other name in the volume. */
void mount_inodes_names_remove(struct mount_inodes *inodes, struct mount_inode *parent, const char *name,
                               bool was_last);
/* An application has removed or replaced the last name of the inode. */
void mount_inodes_names_unlink(struct mount_inodes *inodes, struct mount_inode *inode);
/* The inode is not at its names any more, but may be found under another one. */
void mount_inodes_names_drop(struct mount_inodes *inodes, struct mount_inode *inode);
/* The same, while a picture is published that has the inode elsewhere. */
void mount_inodes_names_lift(struct mount_inodes *inodes, struct mount_inode *inode);
/* The inode is not in the newest picture. unless_written: leaves it alone if it is open for writing. A file keeps its names,
 * which pass its locks on to the next version. */
void mount_inodes_names_make_stale(struct mount_inodes *inodes, struct mount_inode *inode,
                                   bool unless_written);
/* link(2): the inode gets one more name there. Without memory the kernel looks it up anew. */
void mount_inodes_names_link(struct mount_inodes *inodes, struct mount_inode *inode,
                             struct mount_inode *parent, const char *name);
/* Whether the table has that name, and its inode is the file that was found. */
bool mount_inodes_names_denotes(struct mount_inodes *inodes, const struct mount_inode *parent,
                                const char *name, const struct mount_found *found);
/* What a rename does with the file that had the new name. */
enum mount_target {
    MOUNT_TARGET_UNLINKED, /* That was its last name. */
    MOUNT_TARGET_LINKED,   /* It may have other names in the volume. */
    MOUNT_TARGET_EXCHANGED,
};
/* rename(2): the inode goes on under another name. Errors: NOMEM: then the old name is gone, and the kernel looks it
 * up again. */
int mount_inodes_names_move(struct mount_inodes *inodes, struct mount_inode *from, const char *name,
                            struct mount_inode *to, const char *new_name, enum mount_target target);

/* Lock held. The last descriptor of the inode has been closed. */
void mount_inodes_lineage_leave(struct mount_inodes *inodes, struct mount_inode *inode);

/* What the kernel may have cached (inodes_cached.c). Lists of numbers are arrays of uint64_t in a buffer. */

/* Appends the numbers of the known inodes along a path, from the root to the path itself, and of its missing names. */
void mount_inodes_cached_path(struct mount_inodes *inodes, struct replica_path path,
                              struct replica_buffer *numbers);
/* Appends those of a link object (mount_found.object). */
void mount_inodes_cached_object(struct mount_inodes *inodes, uint64_t object, struct replica_buffer *numbers);
/* Appends those of the files whose found.bytes is among the sorted hashes, and of all drafts, whose bases may be. */
void mount_inodes_cached_bytes(struct mount_inodes *inodes, const uint64_t *hashes, size_t n,
                               struct replica_buffer *numbers);
void mount_inodes_cached_all(struct mount_inodes *inodes, struct replica_buffer *numbers);

/* Lock held. The attributes of the inode have changed in place (cache.h). */
void mount_inodes_cached_suspend(struct mount_inode *inode);
/* Returns must_expire_names, and resets it. */
bool mount_inodes_cached_take_expiry(struct mount_inodes *inodes, struct mount_inode *inode);

/* Moves the mark of an anchor from the directories in `before` to those in `after`. */
void mount_inodes_cached_anchor(struct mount_inodes *inodes, const struct replica_buffer *before,
                                const struct replica_buffer *after);
/* The anchor under that name, with one lookup more. NULL: there is none. */
struct mount_inode *mount_inodes_cached_find_anchor(struct mount_inodes *inodes,
                                                    const struct mount_inode *parent, const char *name);

struct mount_cached_name {
    uint64_t parent;
    char text[REPLICA_NAME_MAX + 1];
};
/* Lock held. Whether the kernel may have an inode under that name. */
bool mount_inodes_cached_has_name(struct mount_inodes *inodes, const struct mount_cached_name *name);
/* Appends the inode's names, as struct mount_cached_name. */
void mount_inodes_cached_names(struct mount_inodes *inodes, const struct mount_inode *inode,
                               struct replica_buffer *names);
/* Compares a known name with what a picture shows there; found->kind is 0 if it shows nothing. Errors: STALE (the name
 * leads to another inode than the picture's), AGAIN (the table is newer than the picture). is_ahead: the picture is the target
 * of a reload, so an inode that is growing into `found` stays. If only attributes differ, notes a change in place. */
int mount_inodes_cached_check(struct mount_inodes *inodes, const struct mount_inode *parent, const char *name,
                              const struct mount_found *found, bool is_ahead);
/* While recording is on, the table notes each name that it gives to another inode, or drops, without the kernel's
 * doing. Switching it off discards the notes. */
void mount_inodes_cached_record(struct mount_inodes *inodes, bool on);
/* Notes such a name. */
void mount_inodes_cached_outdate(struct mount_inodes *inodes, const struct mount_inode *parent,
                                 const char *name);
/* Moves the notes into `names`, which must be empty, as struct mount_cached_name. */
void mount_inodes_cached_take(struct mount_inodes *inodes, struct replica_buffer *names);

/* The table in the journal (inodes_saved.c). The lock is held. */

/* Saves the inode if it has changed. A caller that changes an inode's fields directly must call this. */
void mount_inodes_saved_update(struct mount_inodes *inodes, struct mount_inode *inode);
/* Saves its lookup count, and save.number and save.locked_at. */
void mount_inodes_saved_counts(struct mount_inodes *inodes, const struct mount_inode *inode);
void mount_inodes_saved_write_all(struct mount_inodes *inodes);
/* Applies a record. Each inode that it creates gets one user, and is appended to `held`. Errors: CORRUPT, NOMEM. */
int mount_inodes_saved_restore(struct mount_inodes *inodes, struct mount_record *record,
                               struct replica_buffer *held);
/* Loads the bucket that restoring the record will need into the CPU's cache. The record may be of any kind, or corrupt. */
void mount_inodes_saved_prefetch(struct mount_inodes *inodes, struct mount_record record);
/* After the last record, when the opens have been counted: releases those users. */
void mount_inodes_saved_release(struct mount_inodes *inodes, struct replica_buffer *held);

/* Calls visit for each that anybody has open, without the lock: nobody else may use inodes meanwhile. */
void mount_inodes_each_open(struct mount_inodes *inodes,
                            void (*visit)(void *context, struct mount_inode *inode), void *context);

/* The inodes that are open for writing, each with one user more. Errors: NOMEM. */
struct mount_writable {
    struct mount_inode **inodes;
    size_t n;
};
int mount_inodes_hold_writable(struct mount_inodes *inodes, struct mount_writable *ret_files);
void mount_inodes_leave_writable(struct mount_inodes *inodes, struct mount_writable *files);

/* Takes the lock. In a shared mount, the key is the same on all nodes (shared_locks.h). */
void mount_inodes_lineage_set_key(struct mount_inodes *inodes, struct mount_inode *inode, uint64_t key);

/* A draft's bytes have another name from now on. Its size and mtime are final, so any later difference is a new change.
 * mtime_ns is borrowed; NULL: the draft has no time of its own (REPLICA_DRAFT_DATED). */
void mount_inodes_settled(struct mount_inodes *inodes, uint64_t before, uint64_t bytes, uint64_t size,
                          const int64_t *mtime_ns);

#endif
