/* view_aside: keeps the changes of a shared view that must not be published at their paths (gossip/lock.h). Pure. */
#ifndef REPLICA_VIEW_ASIDE_H
#define REPLICA_VIEW_ASIDE_H

#include "replica/view.h"

/* Sets or clears REPLICA_VIEW_LOCKED. */
void replica_view_aside_mark(struct replica_view *view, bool is_locked, struct replica_kv_batch *log);

/* False while a commit is in flight, or a change is tentative. */
bool replica_view_aside_is_possible(const struct replica_view *view);
/* Undoes all uncommitted changes. The files that they had written keep their paths below `directory`, a name that is not in use, or are
 * numbered if that is too long. They lose their extended attributes. *ret_n: how many there are. Errors: BUSY (it is not possible), CORRUPT, IO, NOMEM. */
int replica_view_aside_move(struct replica_view *view, struct replica_path directory,
                            struct replica_kv_batch *log, size_t *ret_n);

#endif
