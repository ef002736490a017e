/* shared_files: the written files of a shared mount. This header is private to the folder.
 *
 * From its first write until a commit that began after its last one, a file has a mount_unpublished. A file has one commit
 * under way at a time, and callers that come meanwhile share the next one. */
#ifndef NODE_MOUNT_SHARED_FILES_H
#define NODE_MOUNT_SHARED_FILES_H

#include "fs/mount/shared/shared_follow.h"
#include "fs/mount/shared/shared_ranges.h"

#define MERGES_MAX 1000 /* for one commit. Each lost race is another node's progress. */

struct mount_unpublished {
    struct replica_link link;
    struct node_mount *mount;  /* kept while a commit is under way */
    struct mount_inode *inode; /* held */
    /* Under the lock of inodes */
    uint64_t writes_begun, writes_ended;
    uint64_t attributes_begun;     /* writes_begun at the last MOUNT_WRITE_ATTRIBUTES */
    uint64_t since_ms, written_ms; /* of the last commit or else the first write, and of the last write */
    struct mount_shared_ranges ranges;
    bool has_other_writes; /* than those in `ranges` */
    bool has_overlap;      /* mount_shared_files_note_overlap */
    /* Loop only */
    bool is_committing;
    unsigned repeats;
    bool
        must_merge; /* A part of it was locked, so it may not replace another version, until a commit succeeds. */
    uint64_t failed_ms;    /* when the last commit ended without a quorum; 0: it did not */
    uint64_t writes_taken; /* that had ended when the commit began */
    struct replica_list waiters, next_waiters;
    char *text;      /* of the path, during a commit */
    unsigned merges; /* for that commit */
    struct replica_path path;
    struct mount_shared_waiter merge;
    bool is_lost; /* Its writes have been discarded. */
};

/* shared_files.c; loop only. Each of the first three may free the file. */
void mount_shared_files_begin_commit(struct mount_unpublished *file);
/* With may_merge, the commit replaces nothing that it has not seen, and ends with CONFLICT instead. */
void mount_shared_files_request_commit(struct mount_unpublished *file, bool may_merge);
void mount_shared_files_end_commit(struct mount_unpublished *file, int code);
void mount_shared_files_wake_all(struct replica_list *waiters, int code);

/* shared_follow_commit.c; loop only */
/* Finds the file's path in file->text. Errors: NOTFOUND (there is nothing to commit), STALE (it sets is_lost), CANCELLED. */
int mount_shared_follow_locate(struct mount_unpublished *file, struct replica_path *ret_path);
/* Whether the answer to a publication is void, because the file is no longer at file->path. */
bool mount_shared_follow_must_repeat(const struct mount_unpublished *file, int code, const uint8_t *result,
                                     size_t n);

#endif
