/* view_leftover: the uncommitted changes of a writer that is gone must not replace newer work.
 *
 *   none ──mark──▸ leftovers ──a commit has taken them all──▸ none
 *                      └──────their conditional commit has lost: they are set aside──▸ none
 *
 * An automatic commit of a view with leftovers is conditional (gossip/request.h). The shell marks a view when its mount ends, and
 * at each start if the mount is not resumed. The mark therefore needs a record only once the view is mounted again. Pure. */
#ifndef REPLICA_VIEW_LEFTOVER_H
#define REPLICA_VIEW_LEFTOVER_H

#include "replica/view_aside.h"

struct replica_view_leftover {
    uint64_t generation;      /* the newest one with leftovers; 0: the view is not marked */
    bool has_last_commit;     /* The next commit that is requested still counts as the writer's own. */
    struct replica_id commit; /* their last automatic commit */
    /* The last leftovers that were set aside since the view was loaded */
    struct replica_view_aside_name directory;
    size_t files_n;
    bool is_unreported;
};

/* Declares the view's present changes to be leftovers, also between steps. With has_last_commit the writer has ended gracefully, and
 * its last commit follows. That has no effect if the view is shared or has leftovers already. */
void replica_view_leftover_mark(struct replica_view *view, bool has_last_commit);
/* Makes the mark survive a restart. */
void replica_view_leftover_save(const struct replica_view *view, struct replica_kv_batch *log);
void replica_view_leftover_clear(struct replica_view *view, struct replica_kv_batch *log);

/* view may be NULL. */
bool replica_view_leftover_exists(const struct replica_view *view);
/* Call this for each request of a commit. Returns whether the request finds leftovers, and is not the writer's last commit. */
bool replica_view_leftover_note_request(struct replica_view *view);
/* The frozen commit is their automatic one. Its ops say so, and a rewrite that is open on another node then replaces the file. */
void replica_view_leftover_note_commit(struct replica_view *view);

/* Moves all changes into a new directory. Errors: as replica_view_aside_move. */
int replica_view_leftover_set_aside(struct replica_view *view, uint64_t wall_ms,
                                    struct replica_kv_batch *log);
/* Borrowed. */
const struct replica_view_leftover *replica_view_leftover_state(const struct replica_view *view);
/* Returns each view once whose leftovers were set aside, and then NULL. */
const struct replica_view *replica_view_leftover_next_report(struct replica_views *views);

#endif
