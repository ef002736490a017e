/* view_settled: the uncommitted files of a view that are no longer drafts. A commit turns drafts into contents before it
 * asks the voters, so the files of a commit that failed are in this state. Pure. */
#ifndef REPLICA_VIEW_SETTLED_H
#define REPLICA_VIEW_SETTLED_H

#include "replica/view.h"

/* Visits those among the first changes_max uncommitted changes. Left out are versions that the view has replaced since,
 * and files whose content the volume already had (after a rename, for example). The entry is borrowed for the call.
 * A non-zero result ends the walk and is returned. Errors: CORRUPT, IO, NOMEM. */
int replica_view_settled_each(const struct replica_view *view, size_t changes_max,
                              int (*visit)(void *context, const struct replica_entry *entry), void *context);

#endif
