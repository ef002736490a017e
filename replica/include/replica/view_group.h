/* What a view remembers of its group commits across restarts.
 *
 * A rank's changes are a fragment of a checkpoint until their group is published. REPLICA_VIEW_FRAGMENT records that, so that
 * nothing publishes them by accident. The last published group is recorded too, so that a rank whose node has restarted can
 * learn the outcome. */
#ifndef REPLICA_VIEW_GROUP_H
#define REPLICA_VIEW_GROUP_H

#include "replica/view.h"

struct replica_view_group {
    uint64_t
        published; /* the number of group commits that this view has completed; the other fields describe the last */
    struct replica_id commit;
    struct replica_dot dot;
    uint64_t ops, bytes;
};

/* A rank waits on the view, or its conditional commit has failed. Sets REPLICA_VIEW_FRAGMENT if the view has changes.
 * The next commit that is published clears it. */
void replica_view_group_wait(struct replica_view *view, struct replica_kv_batch *log);
/* Records a published group, whose field `published` is ignored. Errors: CORRUPT, IO, NOMEM. */
int replica_view_group_record(struct replica_view *view, struct replica_view_group group,
                              struct replica_kv_batch *log);
/* The result is all zero if the view has completed no group commit. Errors: CORRUPT, IO, NOMEM. */
int replica_view_group_read(const struct replica_view *view, struct replica_view_group *ret_group);

#endif
