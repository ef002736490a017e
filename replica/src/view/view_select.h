/* What view_select.c, view_merge.c, view_unfinished.h and identity_writes.c share. */
#ifndef REPLICA_SRC_VIEW_SELECT_H
#define REPLICA_SRC_VIEW_SELECT_H

#include "replica/view_select.h"
#include "view/view.h"

/* The dirty records of one target, taken together. */
struct view_change {
    struct replica_view *view;
    const struct replica_view_selection *selection;
    const struct replica_path_set *held; /* with a selection: the files that are being saved */
    struct replica_kv_batch *log;
    struct replica_target_name name;
    struct view_record newest;
    struct view_record settled; /* the newest one that is no draft; of generation 0: there is none */
    struct replica_stamp base;
    bool has_base;        /* Otherwise a graft has the base. */
    bool is_write;        /* All records are writes. */
    uint64_t write_since; /* of the oldest write; 0: there is none */
    bool appends;
    bool needs_newest; /* Some pick is not content with the uploaded version. */
};

/* Reads the records of change->name. *ret_oldest: the generation of the oldest one; 0: there is none. */
int view_select_read_change(struct view_change *change, uint64_t *ret_oldest);
/* Whether the change is a write on which no other record depends. */
bool view_select_may_stay(const struct view_change *change);
/* Replaces the target's records by one in the newest generation. */
int view_select_leave_out(struct view_change *change);
/* Writes the newest record into the newest generation, with the base of all. The caller has deleted them. */
int view_select_put_later(struct view_change *change);

/* Merges a change that the commit takes with the snapshot, and writes missing directories into generation `high`.
 * *ret_stays: the change has diverged, and must stay out of the commit. */
int view_merge(struct view_change *change, uint64_t high, bool *ret_stays);
/* The version on which the change is based. Its entry has kind 0 if that is unknown. */
int view_merge_find_ancestor(const struct view_change *change, struct replica_version *ancestor);

#endif
