/* What the store of a node has beyond store.h, because it lies on a file system: files that programs hand in, and drafts. */
#ifndef REPLICA_SRC_CONTENTS_FILES_H
#define REPLICA_SRC_CONTENTS_FILES_H

#include "data/store/store.h"
#include "replica/contents_files.h"
#include "replica/contents_files_hash.h"
#include "replica/contents_files_write.h"

#include <sys/stat.h>

#define FILES_NAME_MAX 100

struct draft_backlog;
struct replica_derived;
struct draft_slab;

struct files {
    struct store store;
    struct replica_contents_ops ops;
    int directory, draft, quarantine, data,
        temporary;                /* descriptors of directories; the first is the disk's */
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
    struct draft_backlog *backlog; /* NULL: drafts are hashed only when they are committed */
};

/* The contents must come from replica_contents_files_open. */
struct files *files_of(const struct replica_contents *contents);

/* For assertions: whether somebody holds the lock, which should be the caller. */
static inline bool files_is_held(pthread_mutex_t *lock)
{
    if (pthread_mutex_trylock(lock) != 0)
        return true;
    pthread_mutex_unlock(lock);
    return false;
}

int files_errno(void);
/* Creates a file in tmp/ for reading and writing. The caller removes the path, which is relative to files->directory. */
int files_make_temporary(struct files *files, char ret_path[STORE_PATH_MAX], int *ret_fd);

#endif
