/* Commits the removals of a view without the changes that a quota has refused.
 *
 * The removals stay where they are, and all other records move up by the number of dirty generations. Their order is kept, and so
 * are the finished versions beneath unfinished ones, and the border between leftovers and the changes of their heir. */
#include "replica/view_quota.h"

#include "replica/error.h"
#include "replica/journal.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/set.h"
#include "replica/table.h"
#include "view/view_split.h"

#include <assert.h>

void replica_view_quota_note_refusal(struct replica_view *view, bool is_atomic)
{
    struct view_refusal *refusal = &view->refusal;
    assert(view->info.commit == REPLICA_COMMIT_FROZEN);

    if (view->generations.last[VIEW_REFUSED] < view->frozen.low)
        view_generation_set_last(view, VIEW_REFUSED, view->frozen.high);

    refusal->high = view->frozen.high;
    refusal->low = view->frozen.low;
    if (is_atomic && !REPLICA_MUTANT(QUOTA_SPLITS_COMMITS))
        refusal->low = view->generations.last[VIEW_REFUSED] + 1;

    /* The removals of a writer that is gone need the condition of its leftovers. */
    if (replica_view_leftover_exists(view))
        refusal->low =
            replica_max(refusal->low, replica_min(view->generations.last[VIEW_LEFTOVER], refusal->high) + 1);
}

struct separation {
    struct replica_set old_names; /* the hashes of the paths from which files were renamed */
    bool has_removal;
};

static uint64_t hash_path(struct replica_path path)
{
    return replica_table_hash(0, path.text, path.size);
}

static int note_rename(struct view_change *change, void *old_names)
{
    if (change->newest.tombstone || change->newest.origin.path.size == 0)
        return 0;

    const uint64_t hash = hash_path(change->newest.origin.path);
    return REPLICA_SET_ADD(old_names, uint64_t, &hash) == NULL ? REPLICA_E_NOMEM : 0;
}

static bool goes_ahead(const struct view_change *change, const struct replica_set *old_names)
{
    const struct view_refusal *refusal = &change->view->refusal;
    const struct view_record *newest = &change->newest;

    if (!newest->tombstone || newest->generation < refusal->low || newest->generation > refusal->high)
        return false;

    /* The bytes of a file with hard links belong to its object. A name that stays behind still shows them
     * (replica/map.h). */
    if (change->name.target == REPLICA_TARGET_OBJECT)
        return true;

    /* The old name of a renamed file stays with its new name, and a journal with its database. */
    const uint64_t hash = hash_path(change->name.path);
    return replica_set_find(old_names, &hash) == NULL &&
           replica_journal_database_size(change->name.path) == 0;
}

/* The number of generations that the split divides. */
static uint64_t distance_of(const struct replica_view *view)
{
    return view->generations.selected - view->generations.dirty_low + 1;
}

static int move_up(struct view_change *change)
{
    const struct replica_view *view = change->view;
    const uint64_t dirty_low = view->generations.dirty_low;
    struct view_record record = {0};
    struct map_key overlay;
    int rv = 0;

    view_record_key(view, &change->name, &overlay);
    for (uint64_t high = change->newest.generation; rv == 0;) {
        rv = view_record_newest(view, &overlay, dirty_low - 1, high, &record);
        if (rv != 0)
            break;

        high = record.generation - 1;
        view_record_delete(view, &change->name, &record, change->log);
        record.generation += distance_of(view);
        if (record.base_generation >= dirty_low)
            record.base_generation += distance_of(view);
        rv = view_record_write(view, &change->name, &record, change->log);
    }

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int leave_unless_removal(struct view_change *change, void *context)
{
    struct view_split *split = context;
    struct separation *separation = split->context;

    if (!goes_ahead(change, &separation->old_names))
        return view_split_leave(split, change, move_up);

    if (change->name.target == REPLICA_TARGET_PATH)
        separation->has_removal = true;
    return 0;
}

static int leave_all_but_removals(struct view_split *split)
{
    const struct separation *separation = split->context;
    struct replica_view *view = split->view;

    const int rv = view_change_each(view, split->high, split->log, leave_unless_removal, split);
    if (split->log != NULL)
        view_generation_shift(view, split->high, distance_of(view), split->log);
    return rv == 0 && !separation->has_removal ? REPLICA_E_NOTFOUND : rv;
}

/* A graft or a staged move relies on the generations of the records beneath it. A rank's share of a group commit is never
 * published in part. */
static bool can_move(struct replica_view *view)
{
    return view->generations.stage == 0 &&
           view_graft_first(view, view->generations.dirty_low, UINT64_MAX, NULL) == NULL &&
           (view->info.options.flags & REPLICA_VIEW_FRAGMENT) == 0;
}

int replica_view_quota_freeze_removals(struct replica_view *view, const struct replica_id *commit,
                                       uint64_t time_ms, struct replica_kv_batch *log)
{
    const uint64_t high = view->generations.newest;
    struct separation separation = {0};
    struct view_split split = {
        .view = view, .high = high, .rule = leave_all_but_removals, .context = &separation};

    if (!can_move(view) || view->refusal.low > view->refusal.high)
        return REPLICA_E_NOTFOUND;

    /* Each dirty generation gets a counterpart, and later writes get one of their own. */
    split.generations_n = high - view->generations.dirty_low + 2;

    int rv = view_change_each(view, high, NULL, note_rename, &separation.old_names);
    if (rv == 0)
        rv = view_split_freeze(&split, commit, time_ms, log);

    replica_set_close(&separation.old_names);
    return rv;
}
