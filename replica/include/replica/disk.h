/* disk: the file operations that the store of contents and its drafts use, so that the same code runs on a file system and in the
 * simulator.
 *
 * Paths are relative to the disk's root, which is ".". A file is a handle that open returns. Every operation may fail
 * with IO or NOSPACE, and may be called from any thread.
 *
 * After a loss of power, a file's bytes and size are certain only as of its last sync, and a name only as of the last
 * sync of its directory. Later changes may survive in any order, and a write may survive in part. */
#ifndef REPLICA_DISK_H
#define REPLICA_DISK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum replica_disk_mode {
    REPLICA_DISK_READ, /* This also opens a directory, which can then be synced. */
    REPLICA_DISK_WRITE,
    /* Reading and writing. A write of a whole chunk may also allocate the blocks next to it. */
    REPLICA_DISK_UPDATE,
    REPLICA_DISK_CREATE,        /* Creates an empty file for writing. */
    REPLICA_DISK_CREATE_UPDATE, /* Creates an empty file, and opens it as UPDATE does. */
};

struct replica_disk_status {
    uint64_t size, allocated;
    uint64_t inode, mtime_ns; /* Together they change whenever the file is written, punched or replaced. */
    uint32_t links;
    bool is_protected;
};

struct replica_disk;
struct replica_space_reserve;

struct replica_disk_ops {
    /* Errors: NOTFOUND; EXISTS (CREATE); DENIED (a protected file is opened for writing). */
    int (*open)(struct replica_disk *disk, const char *path, enum replica_disk_mode mode, int *ret_file);
    void (*close)(struct replica_disk *disk, int file);
    /* Errors: CORRUPT (the file ends before offset + n). */
    int (*read)(struct replica_disk *disk, int file, void *data, size_t n, uint64_t offset);
    /* Reads up to n bytes. *ret_n is less than n only at the end of the file. */
    int (*read_some)(struct replica_disk *disk, int file, void *data, size_t n, uint64_t offset,
                     size_t *ret_n);
    /* Turns read-ahead off for the handle. */
    void (*expect_random_reads)(struct replica_disk *disk, int file);
    /* After an error, the range may be written in part. */
    int (*write)(struct replica_disk *disk, int file, const void *data, size_t n, uint64_t offset);
    /* Starts the writeback of a range. It promises nothing. */
    void (*write_back)(struct replica_disk *disk, int file, uint64_t offset, size_t n);
    /* Waits for the writeback that is in progress in a range, and reports a writeback error of the file once, as sync
     * does. n: 0 means up to the end. Errors: REFUSED (only sync can tell). */
    int (*await_write_back)(struct replica_disk *disk, int file, uint64_t offset, uint64_t n);
    /* Gives a range its blocks. Errors: REFUSED (the file system cannot). */
    int (*allocate)(struct replica_disk *disk, int file, uint64_t offset, uint64_t n, bool keeps_size);
    /* Makes `file` a reflink of `from`. Returns false if that is not possible. */
    bool (*clone)(struct replica_disk *disk, int file, int from);
    int (*set_mtime)(struct replica_disk *disk, int file, int64_t mtime_ns);
    int (*resize)(struct replica_disk *disk, int file, uint64_t size);
    /* Zeroes a range and frees its whole blocks. The size stays. Errors: REFUSED (the file system cannot). */
    int (*punch)(struct replica_disk *disk, int file, uint64_t offset, uint64_t n);
    /* Returns false only if the whole range is a hole. */
    bool (*has_data)(struct replica_disk *disk, int file, uint64_t offset, uint64_t n);
    /* Finds the next hole or the next data, from `offset` on. The end of the file counts as a hole. Errors: NOTFOUND. */
    int (*seek)(struct replica_disk *disk, int file, uint64_t offset, bool finds_hole, uint64_t *ret_offset);
    /* After an error, the bytes may be readable without being durable, even if a later sync succeeds. */
    int (*sync)(struct replica_disk *disk, int file);
    /* Makes later reads of a synced file return what is durable. */
    void (*drop_cache)(struct replica_disk *disk, int file);
    /* Removes the file's write permission. */
    int (*protect)(struct replica_disk *disk, int file);
    /* Errors: CORRUPT (it is not a regular file). */
    int (*status)(struct replica_disk *disk, int file, struct replica_disk_status *ret_status);
    /* The same by name. Errors: NOTFOUND, CORRUPT. */
    int (*path_status)(struct replica_disk *disk, const char *path, struct replica_disk_status *ret_status);
    /* Errors: NOTFOUND (`from`, or the directory of `to`), EXISTS. */
    int (*link)(struct replica_disk *disk, const char *from, const char *to);
    /* Renames a file, and atomically replaces the file `to` if that exists. Errors: NOTFOUND. */
    int (*rename)(struct replica_disk *disk, const char *from, const char *to);
    /* Removes the name of a file, or an empty directory. Open files stay usable. Errors: NOTFOUND, NOTEMPTY. */
    int (*remove)(struct replica_disk *disk, const char *path);
    /* Errors: EXISTS, NOTFOUND (its parent). */
    int (*make_directory)(struct replica_disk *disk, const char *path);
    /* Visits the names in a directory until visit returns something else than 0, and returns that. visit may remove the
     * name that it is given. Errors: NOTFOUND. */
    int (*list)(struct replica_disk *disk, const char *path, int (*visit)(void *context, const char *name),
                void *context);
    int (*free_bytes)(struct replica_disk *disk, uint64_t *ret_bytes);
    /* How many handles the process may have open. */
    uint64_t (*handles_max)(struct replica_disk *disk);
    void (*destroy)(struct replica_disk *disk);
};

/* An implementation embeds this as its first member. */
struct replica_disk {
    const struct replica_disk_ops *ops;
    const struct replica_space_reserve *reserve; /* borrowed; may be NULL */
    bool is_single_threaded;                     /* Its users must not start threads of their own. */
};

/* With fewer free inodes, a local file system reports no free bytes. The databases need the last inodes. */
#define REPLICA_DISK_INODES_MIN 8

/* A directory of the local file system, which is created if it is missing. Its handles are file descriptors. Not pure.
 * Errors: IO, NOSPACE, NOMEM. */
int replica_disk_posix_open(const char *path, struct replica_disk **ret_disk);
/* The descriptor of its root, borrowed. */
int replica_disk_posix_root(const struct replica_disk *disk);

#endif
