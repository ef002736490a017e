/* What view_select.c and view_merge.c share. */
#ifndef REPLICA_SRC_VIEW_SELECT_H
#define REPLICA_SRC_VIEW_SELECT_H

#include "replica/view_select.h"
#include "view/view.h"

/* The dirty records of one target, taken together. */
struct view_change {
    struct replica_view *view;
    const struct replica_view_selection *selection;
    struct replica_kv_batch *log;
    struct replica_target_name name;
    struct view_record newest;
    struct view_record settled; /* the newest one that is no draft; of generation 0: there is none */
    struct replica_stamp base;
    bool has_base;        /* Otherwise a graft has the base. */
    bool is_write;        /* All records are writes. */
    uint64_t write_since; /* of the oldest write; 0: there is none */
    bool appends;
};

/* Merges a change that the commit takes with the snapshot, and writes missing directories into generation `high`.
 * *ret_stays: the change has diverged, and must stay out of the commit. */
int view_merge(struct view_change *change, uint64_t high, bool *ret_stays);
/* The version on which the change is based. Its entry has kind 0 if that is unknown. */
int view_merge_find_ancestor(const struct view_change *change, struct replica_version *ancestor);
/* 0: the entry has none. */
uint64_t view_merge_identity(const struct replica_entry *entry);
/* theirs: the newer version of the change's target. Errors: NOTFOUND (the change is no displaced write). */
int view_merge_check_displaced(const struct view_change *change, const struct replica_version *theirs);
/* Gives a write the attributes that only `theirs` has changed since the ancestor. */
void view_merge_attributes(struct replica_entry *ours, const struct replica_entry *ancestor,
                           const struct replica_entry *theirs);

#endif
