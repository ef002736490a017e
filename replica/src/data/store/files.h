/* A store with drafts, and the file operations that drafts use. All of them go through the store's disk. */
#ifndef REPLICA_SRC_CONTENTS_FILES_H
#define REPLICA_SRC_CONTENTS_FILES_H

#include "data/store/store.h"
#include "replica/contents_files.h"
#include "replica/contents_files_hash.h"

#include <time.h>

#define FILES_NAME_MAX 100

struct draft_backlog;
struct replica_derived;
struct draft_slab;

struct files {
    struct store store;
    struct replica_contents_ops ops;
    int draft, quarantine, data, temporary; /* handles of directories */
    bool is_local; /* The disk is a directory of the local file system, and belongs to the store. */
    struct timespec data_changed; /* when the directories in data/ were last found complete */
    _Atomic uint64_t hashed;      /* chunks of drafts that became contents */
    uint64_t kept_draft;          /* the newest of earlier lives */
    pthread_mutex_t drafts_lock;  /* the drafts that are open */
    struct replica_table drafts;  /* A draft's number is its hash. */
    pthread_mutex_t slabs_lock;   /* protects the next two; no other lock is taken under it */
    struct draft_slab *slab;      /* the slab that new drafts go into, or NULL */
    unsigned slabs_n;
    struct replica_derived *derived; /* sorted by draft, and guarded by drafts_lock */
    size_t derived_n, derived_capacity;
    struct streams *streams;
    struct replica_leaf_memo *leaf_memo;
    struct draft_backlog *backlog; /* NULL: drafts are hashed only when they are committed */
};

/* The contents must come from replica_contents_files_open or replica_draft_store_open. */
struct files *files_of(const struct replica_contents *contents);

/* For assertions: whether somebody holds the lock, which should be the caller. */
static inline bool files_is_held(pthread_mutex_t *lock)
{
    if (pthread_mutex_trylock(lock) != 0)
        return true;
    pthread_mutex_unlock(lock);
    return false;
}

/* The operations of replica/disk.h */

static inline struct replica_disk *files_disk(const struct files *files)
{
    return files->store.disk;
}

static inline int files_read(const struct files *files, int file, void *data, size_t n, uint64_t offset)
{
    return files_disk(files)->ops->read(files_disk(files), file, data, n, offset);
}

static inline int files_write(const struct files *files, int file, const void *data, size_t n,
                              uint64_t offset)
{
    return files_disk(files)->ops->write(files_disk(files), file, data, n, offset);
}

static inline int files_resize(const struct files *files, int file, uint64_t size)
{
    return files_disk(files)->ops->resize(files_disk(files), file, size);
}

static inline int files_set_mtime(const struct files *files, int file, int64_t mtime_ns)
{
    return files_disk(files)->ops->set_mtime(files_disk(files), file, mtime_ns);
}

static inline int files_sync(const struct files *files, int file)
{
    return files_disk(files)->ops->sync(files_disk(files), file);
}

static inline void files_close(const struct files *files, int file)
{
    files_disk(files)->ops->close(files_disk(files), file);
}

/* Errors: NOTFOUND, NOSPACE, IO. */
int files_open(const struct files *files, const char *path, enum replica_disk_mode mode, int *ret_file);
/* Errors of the rest: NOSPACE, IO. */
/* Creates a file for reading and writing, in place of any other of that name. */
int files_create(const struct files *files, const char *path, int *ret_file);
int files_rename(const struct files *files, const char *from, const char *to);
int files_remove(const struct files *files, const char *path); /* A file that does not exist is no error. */
/* Creates a file in tmp/ for reading and writing. The caller removes it. */
int files_make_temporary(struct files *files, char ret_path[STORE_PATH_MAX], int *ret_file);

#endif
