/* view_quota: a view's changes and the quota of its volume (replica/quota.h).
 *
 * Drafts grow on other threads, without an edit of the view. The node therefore keeps the account of a view, through a
 * hook, and the view counts its changes when the node asks for that. Without a hook, only the voters check the quota.
 *
 * A commit that the voters refuse keeps all its changes. Its removals wait too, because a program may remove the previous
 * checkpoint in the belief that the next one is saved. Pure. */
#ifndef REPLICA_VIEW_QUOTA_H
#define REPLICA_VIEW_QUOTA_H

#include "replica/view.h"

struct replica_view_quota_hook {
    /* An edit is about to add so many bytes to the usage. Errors: QUOTA, which refuses it; CORRUPT, IO, NOMEM. */
    int (*admit)(struct replica_view_quota_hook *hook, struct replica_view *view, uint64_t growth);
    /* The present size of a draft, which its entry does not know. */
    uint64_t (*measure)(struct replica_view_quota_hook *hook, uint64_t draft);
};
/* The hook is borrowed, and may be NULL. */
void replica_view_quota_set_hook(struct replica_views *views, struct replica_view_quota_hook *hook);

struct replica_view_quota {
    uint64_t quota;
    uint64_t usage;   /* of what this replica has applied */
    uint64_t changes; /* It rises whenever an edit or a commit may have changed the result of a count. */
};
/* Reads nothing. False: no quota applies to the view's changes. */
bool replica_view_quota_find(const struct replica_view *view, struct replica_view_quota *ret_quota);
/* The usage that the volume will have with the view's changes. It reads each of them that the replica has not applied.
 * The view has a quota and a hook. Errors: CORRUPT, IO, NOMEM. */
int replica_view_quota_count(struct replica_view *view, uint64_t *ret_usage);
/* Checks whether a commit of the view's present changes, with that much further growth, would pass. It reads as much as a
 * count. Errors: QUOTA, CORRUPT, IO, NOMEM. */
int replica_view_quota_foresee(struct replica_view *view, uint64_t growth);

#endif
