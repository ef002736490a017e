#include "view/view_split.h"

#include "replica/error.h"

#include <assert.h>

int view_split_leave(struct view_split *split, struct view_change *change, view_split_move_fn move)
{
    assert(change->oldest != 0);
    assert(change->log == split->log);

    split->left_n++;
    if (change->name.target == REPLICA_TARGET_OBJECT)
        split->objects_n++;
    return split->log == NULL ? 0 : move(change);
}

int view_split_apply(struct view_split *split, struct replica_kv_batch *log)
{
    struct replica_view *view = split->view;
    assert(view->info.commit == REPLICA_COMMIT_NONE);

    if (view->move != NULL)
        view->move->stale = true; /* It has staged records as they are now. */
    view_generation_begin(view, split->generations_n);
    view_generation_select(view, split->high);

    split->log = log;
    const int rv = split->rule(split);
    view_lookup_forget_all(view);
    view_save(view, log);
    return rv;
}

/* Freezes the selected generations, or the first of them if they are too many for one commit. */
static int freeze_selected(struct replica_view *view, const struct replica_id *commit, uint64_t time_ms,
                           struct replica_kv_batch *log)
{
    uint64_t part_high;

    const int rv = view_part_find_high(view, &part_high);
    if (rv != 0)
        return rv;

    if (part_high < view->generations.selected)
        view_generation_select(view, 0);
    return replica_view_commit_freeze(view, commit, time_ms, log);
}

int view_split_freeze(struct view_split *split, const struct replica_id *commit, uint64_t time_ms,
                      struct replica_kv_batch *log)
{
    struct replica_view *view = split->view;
    assert(view->info.commit == REPLICA_COMMIT_NONE);
    assert(view->generations.selected == 0);
    assert(split->high == view->generations.newest);
    assert(split->log == NULL);

    int rv = split->rule(split);
    if (rv != 0)
        return rv;
    if (split->left_n == 0)
        return replica_view_commit_freeze(view, commit, time_ms, log);

    /* After a commit in parts, the number is only an estimate. */
    rv = view_index_count(view, view->generations.dirty_low, &view->info.dirty);
    if (rv != 0)
        return rv;

    /* The trial may have met an object twice, under two of its names. The freeze then finds out what is left. */
    if (view->info.dirty <= split->left_n && split->objects_n < 2)
        return REPLICA_E_NOTFOUND;

    rv = view_split_apply(split, log);
    if (rv == 0)
        rv = freeze_selected(view, commit, time_ms, log);
    view_generation_select(view, 0);
    return rv;
}
