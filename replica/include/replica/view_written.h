/* view_written: from a content to the view in which it was written. Pure. */
#ifndef REPLICA_VIEW_WRITTEN_H
#define REPLICA_VIEW_WRITTEN_H

#include "replica/view.h"

/* Finds a view of that volume (NULL: of any) whose overlay has the content, and the content's path in the volume. ret_text has
 * REPLICA_PATH_MAX + 1 bytes. Returns NULL if there is none, or if the kv fails. */
struct replica_view *replica_view_written_find(struct replica_views *views, const struct replica_id *volume,
                                               const struct replica_content_id *content, char *ret_text,
                                               struct replica_path *ret_path);

#endif
