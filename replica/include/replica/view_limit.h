/* view_limit: a view refuses the edit that would take its volume over a limit (replica/limit.h), so that the voters need
 * not refuse the whole commit.
 *
 * The view counts what this replica has applied, plus its own changes that are not applied yet. It cannot know the
 * uncommitted changes of other views, so the voters still check each commit. Pure. */
#ifndef REPLICA_VIEW_LIMIT_H
#define REPLICA_VIEW_LIMIT_H

#include "replica/limit.h"
#include "replica/view.h"

/* Returns the replica of a volume (borrowed for one edit) and its limits. NULL: nothing is checked. */
typedef const struct replica_volume *(*replica_view_limit_fn)(void *context, const struct replica_id *volume,
                                                              struct replica_limits *ret_limits);
/* From now on, an edit that adds a name can fail with LIMIT. */
void replica_view_limit_attach(struct replica_views *views, replica_view_limit_fn find, void *context);

#endif
