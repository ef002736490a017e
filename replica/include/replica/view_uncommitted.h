/* The file data that a view's uncommitted changes reference. Pure. */
#ifndef REPLICA_VIEW_UNCOMMITTED_H
#define REPLICA_VIEW_UNCOMMITTED_H

#include "replica/view.h"

/* Visits those contents, some of them repeatedly. A visitor's non-zero result ends the walk, and is returned.
 * Errors: CORRUPT, IO, NOMEM. */
int replica_view_uncommitted_each(struct replica_view *view,
                                  int (*visit)(void *context, const struct replica_content_id *content),
                                  void *context);

#endif
