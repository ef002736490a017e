/* A view's uncommitted changes: the file data that they reference, and their paths. Pure. */
#ifndef REPLICA_VIEW_UNCOMMITTED_H
#define REPLICA_VIEW_UNCOMMITTED_H

#include "replica/view.h"

/* Visits those contents, some of them repeatedly. A visitor's non-zero result ends the walk, and is returned.
 * Errors: CORRUPT, IO, NOMEM. */
int replica_view_uncommitted_each(struct replica_view *view,
                                  int (*visit)(void *context, const struct replica_content_id *content),
                                  void *context);

/* Visits each whole path that is changed or removed, also by the commit in flight. It reads at most `max` records.
 * A visitor's non-zero result ends the walk, and is returned. Errors: AGAIN (there are more), CORRUPT, IO, NOMEM. */
int replica_view_uncommitted_each_path(struct replica_view *view, size_t max,
                                       int (*visit)(void *context, struct replica_path path,
                                                    bool is_directory),
                                       void *context);

#endif
