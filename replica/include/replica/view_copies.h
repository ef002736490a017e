/* view_copies: the files that a view has committed to lost+found-…, because they conflict with another writer's
 * (replica/view_reconcile.h). A view remembers a copy until the copy is removed, or the view is closed. Pure. */
#ifndef REPLICA_VIEW_COPIES_H
#define REPLICA_VIEW_COPIES_H

#include "replica/view.h"

#define REPLICA_VIEW_COPIES_NAMED_MAX 100 /* files in one report, which a user has to read */

struct replica_view_copy {
    struct replica_path path, copy; /* from the root of the volume; borrowed for the visit */
    bool is_in_place;               /* Otherwise it is a save that has lost to a later write. */
};

typedef void (*replica_view_copies_fn)(void *context, const struct replica_view_copy *copy);
/* Visits the first copies that were written from that generation on. Files that were changed in place come first. Errors: CORRUPT,
 * IO, NOMEM. */
int replica_view_copies_each(const struct replica_view *view, uint64_t generation,
                             replica_view_copies_fn visit, void *context);

/* Returns the generation from which the last commit has written its copies. */
uint64_t replica_view_copies_of_last_commit(const struct replica_view *view);
/* Returns the generation from which no caller has been told of the copies, and counts all committed ones as told. */
uint64_t replica_view_copies_tell(struct replica_view *view);

#endif
