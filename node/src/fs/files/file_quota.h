/* file_quota: refuses the write that would take a volume over its quota, so that the voters need not refuse the commit.
 *
 * Each view of a volume with a quota has an *account*: an upper bound of the usage that the volume will have with the
 * view's changes. Any thread adds to it. If a change does not fit, the loop counts the view's changes, and only that
 * count refuses it. The node cannot know the changes of other views, so the voters still check each commit. */
#ifndef NODE_FILE_QUOTA_H
#define NODE_FILE_QUOTA_H

#include "fs/files/files.h"
#include "replica/list.h"
#include "replica/view_quota.h"

#include <pthread.h>
#include <stdatomic.h>

struct file_quotas {
    struct replica_view_quota_hook hook;
    struct node_files *files;
    atomic_bool has_accounts; /* Without any, a write takes no lock. */
    pthread_mutex_t lock;     /* both lists; only the loop adds and removes accounts */
    struct replica_list accounts;
    struct replica_list writes; /* that are admitted, and that their drafts may not show yet */
};

/* Loop only. */
void file_quota_init(struct node_files *files);
void file_quota_close(struct node_files *files);
/* Loop only. Gives a view whose files are being written an account, if it needs one. */
void file_quota_watch(struct node_files *files, const struct replica_id *view);
/* Loop only, after each step. Brings the accounts up to date with commits and quotas. */
void file_quota_follow(struct node_files *files);

/* A change that may grow a draft. It lives on its thread's stack. */
struct file_quota_write {
    struct replica_link link;
    uint64_t draft, size; /* 0: it needs no space. */
};
/* Any thread. The file's draft is about to have at least that size. Call file_quota_end after the change, and also after
 * an error. Errors: AGAIN (call node_file_begin, which decides). */
struct file_version;
int file_quota_begin(struct node_file *file, const struct file_version *version, uint64_t size,
                     struct file_quota_write *ret_write);
void file_quota_end(struct node_file *file, struct file_quota_write *write);
/* Any thread. The file's draft may have become smaller. */
void file_quota_note_truncation(struct node_file *file);
/* Loop only. Decides on the change for which file_quota_begin has returned AGAIN, if there was one. Errors: QUOTA,
 * CORRUPT, IO, NOMEM. */
int file_quota_decide(struct node_file *file);

/* Loop only, in the edit that gives the file a draft of that size. Errors: as file_quota_decide. */
int file_quota_admit(struct node_file *file, struct replica_view *view, uint64_t size);

/* Loop only. Checks whether edits that add so many bytes would be admitted now. Errors: as file_quota_decide. */
int file_quota_check(struct node_files *files, struct replica_view *view, uint64_t growth);

/* Loop only. The usage of the view's volume with the view's changes, for `df`. It is an upper bound while these are many.
 * False: no quota applies. */
bool file_quota_estimate(struct node_files *files, const struct replica_id *view, uint64_t *ret_usage);
/* Loop only. Whether the quota has refused a change of the view, and there is still no room for it. */
bool file_quota_is_exhausted(struct node_files *files, const struct replica_id *view);

#endif
