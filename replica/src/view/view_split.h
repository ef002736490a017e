/* view_split: divides the dirty changes of a view between the next commit and later ones.
 *
 * A commit takes the lowest dirty generations. A split therefore begins new ones, and a *rule* moves the changes there that have to
 * stay behind:
 *
 *   view_select.c     the writes of a shared view that no request has picked
 *   view_withhold.c   unfinished saves, and the removals that wait for them
 *
 * The log kv must show the pending batch. Errors: CORRUPT, IO, NOMEM, and those of the rule. */
#ifndef REPLICA_SRC_VIEW_SPLIT_H
#define REPLICA_SRC_VIEW_SPLIT_H

#include "view/view_change.h"

struct view_split {
    /* The caller sets these, and zeroes the rest. */
    struct replica_view *view;
    uint64_t high;          /* the last generation that the commit takes */
    uint64_t generations_n; /* how many the rule needs above that */
    /* Calls view_split_leave for each change that stays behind. A rule that has no list of them uses view_change_each. */
    int (*rule)(struct view_split *split);
    void *context;

    struct replica_kv_batch *log; /* NULL during a trial, in which the rule must change nothing */
    uint64_t left_n;              /* changes */
    uint64_t objects_n;           /* link objects among them */
};

/* Writes the change into the new generations. */
typedef int (*view_split_move_fn)(struct view_change *change);
/* The change stays behind. A trial only counts it. */
int view_split_leave(struct view_split *split, struct view_change *change, view_split_move_fn move);

/* Applies the rule, and selects what is left for the next freeze. */
int view_split_apply(struct view_split *split, struct replica_kv_batch *log);
/* Freezes what the rule does not leave behind. A trial comes first, so that changes which wait for days cost no write while nothing
 * else changes. Errors: also NOTFOUND (all stays behind). */
int view_split_freeze(struct view_split *split, const struct replica_id *commit, uint64_t time_ms,
                      struct replica_kv_batch *log);

#endif
