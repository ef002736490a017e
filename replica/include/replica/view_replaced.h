/* view_replaced: finds the data that a view shows, and that no current file or tag of its volume has any more. Only the
 * history keeps such data, so it would expire while the view still lists its files.
 *
 * The walk reads the view as a program does. It therefore covers the snapshot, the view's own commits, the files that it has
 * renamed, and the tree of a tag or of a time alike. Pure. */
#ifndef REPLICA_VIEW_REPLACED_H
#define REPLICA_VIEW_REPLACED_H

#include "replica/map_current.h"
#include "replica/view.h"

/* A position in a depth-first walk. It starts zeroed, at the view's root. */
struct replica_view_replaced_walk {
    struct replica_buffer directory; /* that is being listed */
    struct replica_buffer after;     /* the last name that was passed there */
    bool is_alias_passed;            /* That name's alias, which follows it, was passed too. */
    struct replica_map_current current;
};

/* Continues the walk until *reads reaches reads_max: AGAIN until 0. A content may be visited several times. The view may
 * change between calls. A directory that is gone, or that a new cache cannot list yet, is skipped. Errors: CORRUPT, IO,
 * NOMEM. */
int replica_view_replaced_walk(struct replica_view_replaced_walk *walk, struct replica_view *view,
                               const struct replica_map *map, size_t reads_max, size_t *reads,
                               void (*visit)(void *context, const struct replica_content_id *content),
                               void *context);
/* Frees the position, which is then at the root again. */
void replica_view_replaced_close(struct replica_view_replaced_walk *walk);

#endif
