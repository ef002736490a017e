/* records: the format of a mount's journal (state.h).
 *
 * The next release reads what this one has written, so a change to a record needs a new MOUNT_JOURNAL_VERSION and a
 * reader for the old one. So does a change to the values of the enums that are stored, to the hashes in attributes.c, or to a
 * feature of INIT on which the handlers rely. Integers have the machine's byte order. No structure has implicit padding. */
#ifndef NODE_MOUNT_RECORDS_H
#define NODE_MOUNT_RECORDS_H

#include "replica/ids.h"

/* Each comment gives the body. A later record about the same object replaces an earlier one. */
enum mount_record_kind {
    RECORD_MOUNT = 1,      /* record_mount, path; the first record */
    RECORD_INIT = 2,       /* the kernel's INIT request, uint64 device */
    RECORD_REFUSAL = 3,    /* int32 code, message; code 0: it has been reported (refused.c) */
    RECORD_DETACHED = 4,   /* empty: the mount outlives its path (temporary.h) */
    RECORD_OPTIONS = 8,    /* as mount_options_encode */
    RECORD_CACHE_TIME = 9, /* uint32 milliseconds; only release 0.7 writes it */
    RECORD_INODE = 10,     /* record_inode */
    RECORD_LOOKUPS = 11,   /* record_lookups, and perhaps record_save_order; or record_missing, name */
    RECORD_NAME = 12,      /* record_name, name */
    RECORD_RELOAD = 13,    /* record_reload */
    RECORD_MOVE = 14,      /* record_move; only in the mount of a tag that has moved */
    RECORD_CHANGED = 15,   /* record_changed, after a RECORD_MOVE */
    RECORD_OPEN = 20,      /* record_open */
    RECORD_CLOSE = 21,     /* uint64 handle */
    RECORD_SOURCE = 22,    /* record_source, inline bytes */
    RECORD_POSITION = 23,  /* uint64 handle, then a position as handles.h describes it */
    RECORD_MODES = 24,     /* record_modes, after a RECORD_SOURCE that does not imply them */
    RECORD_LOCK = 30,      /* record_lock, for mount_locks_set */
    RECORD_FLUSH = 31,     /* record_lock, for mount_locks_flush */
    RECORD_RELEASE = 32,   /* record_lock, for mount_locks_release */
    RECORD_SESSION = 33,   /* record_session; only in shared mounts */
    RECORD_LOSS = 34,      /* a zeroed record_lock, for mount_locks_lose */
    RECORD_REQUEST = 40,   /* record_request, and the request itself if the next node must replay it */
    RECORD_REPLY = 41,     /* uint64 request */
    RECORD_STRIKES = 42,   /* record_strikes, after the RECORD_REQUEST */
    RECORD_COMMIT = 43,    /* record_commit, after the RECORD_REQUEST; only in shared mounts */
    RECORD_APPEND = 44,    /* record_append, likewise */
    RECORD_INTENT = 50,    /* record_intent, name, 0, new name, 0 */
    RECORD_RESOLVED = 51,  /* empty: the last intent was applied or abandoned */

    RECORD_WRITES = 60,    /* record_writes, and each struct replica_write from `first` on */
    RECORD_PUBLISHED = 61, /* uint64 inode, which has no uncommitted writes any more */
};

enum record_mount_flag {
    RECORD_IS_FOREIGN = 1, /* Another process has mounted it, and unmounts it. */
    RECORD_GROUP_WRITES = 2,
    RECORD_PRELOADS = 4,
    RECORD_MAPS_DIRECT = 8, /* The answer to INIT accepts WIRE_DIRECT_IO_ALLOW_MMAP, if it is offered. */
    RECORD_SHARED_MAPS_DIRECT = 16, /* The same for a shared mount. Only release 0.7 reads these two. */
};

struct record_mount {
    uint64_t client, setting;
    uint32_t uid, gid, user;
    uint8_t follow, is_read_only, is_manual, has_no_links, is_lent;
    uint8_t flags; /* enum record_mount_flag */
    uint8_t verifies;
    uint8_t is_shared;
    uint32_t read_timeout_ms;
};

enum record_inode_flag {
    RECORD_HAS_ACL = 1,
    RECORD_GIVES_ACL = 2,
    RECORD_IS_DRAFT = 4,
    RECORD_IS_MTIME_MOVING = 8,
    RECORD_HAS_OLD_PAGES = 16,
    RECORD_IS_RETAINED = 32,
    RECORD_IS_NEWEST = 64, /* of a lineage */
    RECORD_IS_MISPLACED = 512,
    RECORD_IS_SET_ASIDE = 1024,
    RECORD_HAS_SWITCHED = 2048,
    RECORD_NUMBER_IS_ID = 4096, /* of a directory in a shared mount (replica/identity.h) */
    RECORD_IS_FINISHED = 8192,  /* This and the next are an enum replica_save_outcome. */
    RECORD_IS_LOG = 16384,
};

/* The fields are those of struct mount_inode. The record omits trailing zero words, so rare fields come last. */
struct record_inode {
    uint64_t number;
    uint8_t kind, standing;
    uint16_t flags;
    uint32_t links, uid, gid;
    uint64_t mode, size, bytes, lock_key;
    int64_t mtime_ns, ctime_ns;
    uint64_t bytes_before;
    int64_t atime_ns, unused, reloaded_ns, reloaded_from_ns;
    uint64_t xattrs, object;
    struct replica_id object_id;
    uint32_t major, minor;
};

struct record_lookups {
    uint64_t inode, lookups;
};

/* It follows a record_lookups if the file has been saved or locked (struct mount_inode_save). */
struct record_save_order {
    uint64_t number, locked_at;
};

/* A name that the kernel may have cached as missing (inodes_missing.h). It extends a RECORD_LOOKUPS of its directory, because
 * release 0.7 refuses a journal with a new kind of record. */
struct record_missing {
    struct record_lookups directory;
    struct record_save_order unused;
    int64_t granted_ns; /* 0: the kernel no longer has it. */
};

struct record_name {
    uint64_t parent, inode; /* inode 0: the name is gone */
};

struct record_reload {
    uint64_t apply_seq;
    int64_t at_ns;
};

/* The fields are those of struct mount_changes. */
struct record_move {
    struct replica_id tree;
    int64_t others_ns;
    uint64_t keeps_times; /* 0: the earlier RECORD_CHANGED no longer count. */
};

/* When a move of the tag last changed a path (changes.c). */
struct record_changed {
    uint64_t key;
    int64_t at_ns;
};

struct record_open {
    uint64_t handle, inode, is_writer;
};

/* It follows a record_open (struct mount_opening). */
struct record_opening {
    int32_t thread;
    uint16_t access;
    uint8_t begins_save, appends;
};

/* Where the data of an open file is, which matters once no name leads to it. */
struct record_source {
    uint64_t inode, draft;
    struct replica_content_id content;
    uint32_t blob_kind;
    int32_t backing_id; /* passthrough.h */
};

struct record_modes {
    uint64_t inode, cached_ids;
};

struct record_lock {
    uint64_t key, owner, handle, first, last;
    int32_t pid;
    uint16_t type;
    uint8_t is_flock, may_be_released;
    uint64_t path_key, id, is_lost;
};

/* The fields are those of struct gossip_lock_session. */
struct record_session {
    struct replica_id id;
    struct replica_stamp token;
    uint32_t restarts, is_releasing;
};

struct record_request {
    uint64_t id, is_applied;
};

/* crash.h */
struct record_strikes {
    uint64_t id, strikes;
};

/* The commit that has a request's change, and the argument of its intent (shared_change.c). */
struct record_commit {
    uint64_t id, argument;
    struct replica_id commit;
};

/* An O_APPEND write that is about to be made, and the size that the file will have then (write.c). */
struct record_append {
    uint64_t id, end;
};

/* The uncommitted writes of a file in a shared mount (shared_writes_saved.c). */
struct record_writes {
    uint64_t inode, ticket, first, taken;
    struct replica_id commit, committed;
};

/* intent.h. Inodes that a kind does not use are 0. */
struct record_intent {
    uint64_t ticket;
    uint64_t request; /* 0: no request must be protected from being applied twice */
    uint64_t inode, parent, target;
    uint64_t kind, argument;
};

_Static_assert(sizeof(struct record_mount) == 40 && sizeof(struct record_inode) == 152 &&
                   sizeof(struct record_source) == 64 && sizeof(struct record_lock) == 72 &&
                   sizeof(struct record_session) == 48 && sizeof(struct record_intent) == 56,
               "the format is fixed");

/* A record's description is a macro that lists X(field of `record`, where its value lives). These two X apply it. */
#define RECORD_SAVE(field, live)    record.field = (__typeof__(record.field))(live);
#define RECORD_RESTORE(field, live) (live) = (__typeof__((void)0, live))record.field;

#endif
