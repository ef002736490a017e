/* Commits the removals of a view without the changes that a quota has refused.
 *
 * A commit takes the lowest dirty generations. The removals therefore stay where they are, and all other records move
 * up by the number of dirty generations. Their order is kept, and so are the finished versions beneath unfinished ones,
 * and the border between leftovers and the changes of their heir. */
#include "replica/view_quota.h"

#include "replica/error.h"
#include "replica/journal.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/set.h"
#include "replica/table.h"
#include "view/view.h"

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

enum pass_action { PASS_FIND_RENAMES, PASS_FIND_REMOVAL, PASS_MOVE };

struct pass {
    struct replica_view *view;
    enum pass_action action;
    uint64_t high;     /* the last generation before the move */
    uint64_t distance; /* by which records move */
    struct replica_kv_batch *log;
    struct replica_set old_names; /* the hashes of the paths from which files were renamed */
    bool has_removal;
};

static uint64_t hash_path(struct replica_path path)
{
    return replica_table_hash(0, path.text, path.size);
}

static int note_rename(struct pass *pass, const struct view_record *newest)
{
    if (newest->tombstone || newest->origin.path.size == 0)
        return 0;

    const uint64_t hash = hash_path(newest->origin.path);
    return REPLICA_SET_ADD(&pass->old_names, uint64_t, &hash) == NULL ? REPLICA_E_NOMEM : 0;
}

/* `newest` is the newest record of the target. */
static bool goes_ahead(const struct pass *pass, const struct replica_target_name *name,
                       const struct view_record *newest)
{
    const struct view_refusal *refusal = &pass->view->refusal;

    if (!newest->tombstone || newest->generation < refusal->low || newest->generation > refusal->high)
        return false;

    /* The bytes of a file with hard links belong to its object. A name that stays behind still shows them
     * (replica/map.h). */
    if (name->target == REPLICA_TARGET_OBJECT)
        return true;

    /* The old name of a renamed file stays with its new name, and a journal with its database. */
    const uint64_t hash = hash_path(name->path);
    return replica_set_find(&pass->old_names, &hash) == NULL &&
           replica_journal_database_size(name->path) == 0;
}

static int move_record(const struct pass *pass, const struct replica_target_name *name,
                       struct view_record *record)
{
    view_record_delete(pass->view, name, record, pass->log);
    record->generation += pass->distance;
    if (record->base_generation >= pass->view->generations.dirty_low)
        record->base_generation += pass->distance;
    return view_record_write(pass->view, name, record, pass->log);
}

/* The scan is at a key of the generations' index. It meets the newest record of a target last, so that one has not
 * moved yet. */
static int visit_record(struct pass *pass, const struct replica_scan *scan)
{
    const struct replica_view *view = pass->view;
    const uint64_t generation = replica_u64_decode(scan->rest);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct view_record record = {0};
    struct map_key overlay;

    int rv = map_key_parse_target(scan->rest + 8, scan->rest_n - 8, text, &name);
    if (rv != 0)
        return rv;

    view_record_key(view, &name, &overlay);
    rv = view_record_newest(view, &overlay, generation - 1, pass->high, &record);
    if (rv == 0 && pass->action == PASS_FIND_RENAMES) {
        rv = note_rename(pass, &record);
    } else if (rv == 0 && goes_ahead(pass, &name, &record)) {
        pass->has_removal = pass->has_removal || name.target == REPLICA_TARGET_PATH;
    } else if (rv == 0 && pass->action == PASS_MOVE) {
        rv = view_record_indexed(view, &overlay, generation, &record);
        if (rv == 0)
            rv = move_record(pass, &name, &record);
    }

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_CORRUPT : rv;
}

static int run_pass(struct pass *pass, enum pass_action action)
{
    const struct replica_view *view = pass->view;
    struct map_key first;

    pass->action = action;
    view_index_generation_key(view, view->generations.dirty_low, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, first.size - 8, 8);
    while (replica_scan_next(&scan) && replica_u64_decode(scan.rest) <= pass->high)
        scan.rv = visit_record(pass, &scan);
    return replica_scan_end(&scan);
}

/* A graft or a staged move relies on the generations of the records beneath it. A rank's share of a group commit is never
 * published in part. */
static bool can_move(struct replica_view *view)
{
    return view->generations.stage == 0 &&
           view_graft_first(view, view->generations.dirty_low, UINT64_MAX, NULL) == NULL &&
           (view->info.options.flags & REPLICA_VIEW_FRAGMENT) == 0;
}

/* Errors: also NOTFOUND. */
static int separate_removals(struct pass *pass)
{
    /* The timer repeats a refused commit for as long as its changes are kept. That must cost no writes. */
    int rv = run_pass(pass, PASS_FIND_RENAMES);
    if (rv == 0)
        rv = run_pass(pass, PASS_FIND_REMOVAL);
    if (rv != 0)
        return rv;
    if (!pass->has_removal)
        return REPLICA_E_NOTFOUND;

    rv = run_pass(pass, PASS_MOVE);
    view_generation_begin(pass->view, pass->distance + 1);
    view_generation_shift(pass->view, pass->high, pass->distance, pass->log);
    view_lookup_forget_all(pass->view);
    view_save(pass->view, pass->log);
    return rv;
}

int replica_view_quota_freeze_removals(struct replica_view *view, const struct replica_id *commit,
                                       uint64_t time_ms, struct replica_kv_batch *log)
{
    struct pass pass = {.view = view,
                        .high = view->generations.newest,
                        .distance = view->generations.newest - view->generations.dirty_low + 1,
                        .log = log};
    assert(view->info.commit == REPLICA_COMMIT_NONE);
    assert(view->generations.selected == 0); /* A shared view commits each removal by itself. */

    if (!can_move(view) || view->refusal.low > view->refusal.high)
        return REPLICA_E_NOTFOUND;

    int rv = separate_removals(&pass);
    replica_set_close(&pass.old_names);

    /* After a commit in parts, the number of dirty records is only an estimate. */
    if (rv == 0)
        rv = view_index_count(view, view->generations.dirty_low, &view->info.dirty);
    if (rv != 0)
        return rv;

    view_generation_select(view, pass.high);
    rv = replica_view_commit_freeze(view, commit, time_ms, log);
    view_generation_select(view, 0);
    return rv;
}
