/* view_times: the mtimes of directories in a view (replica/map_time.h).
 *
 * A view keeps a *note* for each directory in which it has changed a name, or whose mtime it has set. A directory shows the later of
 * its note and its time in the snapshot, and the ops of a commit carry the notes of their directories. Reporting a time twice changes
 * nothing, so a note belongs to no commit, and it does not matter how the overlay is split, frozen or thawed.
 *
 * All paths are whole. Errors: CORRUPT, IO, NOMEM. */
#ifndef REPLICA_SRC_VIEW_TIMES_H
#define REPLICA_SRC_VIEW_TIMES_H

#include "view/view.h"

/* A record that is being written. All pointers are borrowed. */
struct view_times_change {
    const struct replica_target_name *name;
    const struct view_record *record;
    const struct replica_version *source; /* not NULL: this entry moves here … */
    struct replica_path from;             /* … from that path */
    bool existed;                         /* The name was there before. */
    bool continues;                       /* Only attributes of the entry at the target change. */
};
int view_times_note(struct replica_view *view, const struct view_times_change *change,
                    struct replica_kv_batch *log);

/* Gives a version that is shown at `full` its mtime, if it is a directory. */
int view_times_show(struct replica_view *view, struct replica_path full, struct replica_version *version);

/* Sets the times of an op of the commit in flight. */
int view_times_add_to_op(struct replica_view *view, struct replica_op *op);

/* Deletes at most `max` notes, if none is needed any more. */
int view_times_forget(struct replica_view *view, size_t max, struct replica_kv_batch *log,
                      bool *ret_has_more);

#endif
