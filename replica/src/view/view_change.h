/* view_change: the dirty records of one target, taken together. Errors: CORRUPT, IO, NOMEM. */
#ifndef REPLICA_SRC_VIEW_CHANGE_H
#define REPLICA_SRC_VIEW_CHANGE_H

#include "replica/view_select.h"
#include "view/view.h"

struct view_change {
    /* The caller sets these, and zeroes the rest. */
    struct replica_view *view;
    struct replica_kv_batch *log; /* may be NULL if the change is only read */
    struct replica_target_name name;

    uint64_t oldest; /* the generation of the first record; 0: the target has none */
    struct view_record newest;
    struct view_record settled; /* the newest one that is no draft; of generation 0: there is none */
    struct replica_stamp base;
    bool has_base;        /* Otherwise a graft has the base. */
    bool is_write;        /* All records are writes (replica/view_shared.h). */
    uint64_t write_since; /* of the oldest write; 0: there is none */

    /* For view_merge.c */
    const struct replica_view_selection *selection;
    bool appends;
};

/* Reads the records of change->name. The caller closes the change also after an error. */
int view_change_read(struct view_change *change);
void view_change_close(struct view_change *change);

typedef int (*view_change_visit_fn)(struct view_change *change, void *context);
/* Visits each change that began in a generation up to `high`, the oldest first. The visitor may rewrite the change's records, or
 * move them above `high`. A non-zero result ends the walk and is returned. */
int view_change_each(struct replica_view *view, uint64_t high, struct replica_kv_batch *log,
                     view_change_visit_fn visit, void *context);

/* Whether the records can move into a later generation. */
bool view_change_is_movable(const struct view_change *change);
/* Writes the newest record into that generation, with the base of all. The caller has deleted them. */
int view_change_put(struct view_change *change, uint64_t generation);
/* Replaces the target's records by that one. */
int view_change_move(struct view_change *change, uint64_t generation);

#endif
