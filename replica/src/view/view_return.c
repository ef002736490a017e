/* A rename saves its target, unless it brings back the file that was there. That file is recognized by its data and its mtime, so it
 * does not matter which other names it has had meanwhile, or whether it has moved with its directory.
 *
 * The op then stands for whatever the view had done to the file before it left: nothing, an edit, or an append. */
#include "view/view_reconcile.h"

#include "replica/error.h"
#include "replica/number.h"

#include <assert.h>

/* Each rename onto a path that was removed pays for this search, so it is shorter than the others. */
#define DEPARTURE_VERSIONS_MAX 32

static bool is_draft(const struct replica_entry *entry)
{
    return entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_DRAFT;
}

bool view_return_is_same(const struct replica_entry *ours, const struct replica_entry *before)
{
    if (before == NULL)
        return false;
    if (is_draft(ours) || is_draft(before))
        return is_draft(ours) && is_draft(before) && ours->blob.draft == before->blob.draft;

    /* A program that saves the same data again gives it another mtime. */
    return before->mtime_ns == ours->mtime_ns && view_sides_have_same_data(ours, before);
}

int view_return_find_left(const struct replica_view *view, const struct replica_target_name *name,
                          uint64_t generation, const struct replica_entry *ours, struct view_record *ret_left)
{
    struct map_key overlay;
    assert(generation > 0);

    view_record_key(view, name, &overlay);
    for (size_t i = 0; i < DEPARTURE_VERSIONS_MAX; i++) {
        const int rv = view_record_newest(view, &overlay, view->generations.floor, generation - 1, ret_left);
        if (rv != 0)
            return rv;
        if (!ret_left->tombstone)
            return view_return_is_same(ours, &ret_left->entry) ? 0 : REPLICA_E_NOTFOUND;
        generation = ret_left->generation;
    }
    return REPLICA_E_NOTFOUND;
}

/* What the view showed at the end of a generation. A name that it lacked is a tombstone. */
static int read_shown(struct replica_view *view, const struct replica_target_name *name, uint64_t generation,
                      struct replica_version *ret_version)
{
    struct replica_view past;
    bool is_overlaid;

    view_lookup_past(view, generation, &past);
    const int rv = view_record_merged(&past, name, ret_version, &is_overlaid);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;

    replica_version_close(ret_version);
    *ret_version = (struct replica_version){.tombstone = true};
    return 0;
}

/* Gives the op the kind of the change that the file had when it left, if that was made in the generation `low` or later. */
static int adopt_change(const struct replica_view *view, struct view_sides *sides,
                        const struct replica_entry *file, uint64_t low, uint64_t departure)
{
    const struct replica_target_name name = view_name_of_op(&sides->op);
    struct view_record left = {0};

    const int rv = view_return_find_left(view, &name, departure, file, &left);
    if (rv == 0 && left.generation >= low && entry_intent_continues(&left.trace.intent))
        sides->intent.kind = left.trace.intent.kind;

    view_record_close(&left);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A commit drops the removal at a rename's old path if another writer has changed the file. Only the history says whether it has. */
static int check_displaced(const struct replica_reconciliation *reconciliation, struct view_sides *sides,
                           const struct replica_stamp *removal)
{
    const struct replica_target_name name = view_name_of_op(&sides->op);
    struct replica_version version = {.stamp = sides->theirs.stamp, .apply_seq = sides->theirs.apply_seq};
    int rv = 0;

    for (size_t i = 0; i < VIEW_VERSIONS_MAX && rv == 0 && replica_stamp_compare(&version.stamp, removal) > 0;
         i++)
        rv = view_sides_read_earlier(reconciliation, &name, version.apply_seq - (version.apply_seq > 0),
                                     &version);

    /* If the history does not reach back that far, a needless copy is better than a loss. */
    sides->is_displaced =
        replica_stamp_is_zero(&version.stamp) || replica_stamp_compare(&version.stamp, removal) >= 0;
    replica_version_close(&version);
    return rv;
}

/* The file may have been changed, have left and have returned, all in the frozen commit. Errors: NOTFOUND (the op has no record). */
static int resolve_in_commit(struct replica_view *view, struct view_sides *sides)
{
    const struct replica_target_name name = view_name_of_op(&sides->op);
    struct view_record arrival = {0};

    const int rv = view_record_find_at(view, &name, view->frozen.high, &arrival);
    view_record_close(&arrival);
    return rv != 0 ? rv : adopt_change(view, sides, &sides->op.entry, view->frozen.low, arrival.generation);
}

/* Finds this view's commit that has taken the name away. It is zeroed if it had no ops. Errors: NOTFOUND (the overlay has none). */
static int find_departure(struct replica_view *view, const struct replica_target_name *name,
                          uint64_t *ret_generation, struct view_commit *ret_commit)
{
    struct view_record removal = {0};

    const int rv = view_record_find_at(view, name, view->frozen.low - 1, &removal);
    view_record_close(&removal);
    if (rv != 0)
        return rv;
    if (!removal.tombstone || removal.generation <= view->generations.floor)
        return REPLICA_E_NOTFOUND;

    *ret_generation = removal.generation;
    return view_own_find(view, removal.generation, ret_commit);
}

/* The op stays a save unless `file` is the one that an earlier commit has taken away. Errors: as for find_departure. */
static int resolve_in_overlay(struct replica_reconciliation *reconciliation, struct view_sides *sides,
                              const struct replica_entry *file)
{
    struct replica_view *view = reconciliation->step->view;
    const struct replica_target_name name = view_name_of_op(&sides->op);
    struct replica_version before = {0};
    struct view_commit commit;
    uint64_t departure;

    int rv = find_departure(view, &name, &departure, &commit);
    if (rv != 0)
        return rv;

    /* That commit has published no change of the file at this path, so other writers know the file as it was before. Its mtime does
     * not count here, because a `touch` under the other name writes nothing. */
    const uint64_t low = replica_max(commit.low, view->generations.floor + 1);
    rv = read_shown(view, &name, low - 1, &before);
    if (rv == 0 && view_sides_have_same_data(file, view_sides_entry(&before)))
        sides->intent.kind = ENTRY_EDIT;
    else if (rv == 0)
        rv = adopt_change(view, sides, file, low, departure);

    if (rv != 0 || sides->intent.kind == ENTRY_SAVE) {
        replica_version_close(&before);
        return rv;
    }

    replica_version_close(&sides->seen);
    sides->seen = before;
    return before.tombstone ? 0 : check_displaced(reconciliation, sides, &commit.stamp);
}

/* The same after a reload has taken that commit out of the overlay: the path's history has the file. */
static int resolve_in_history(const struct replica_reconciliation *reconciliation, struct view_sides *sides,
                              const struct replica_entry *file)
{
    const struct replica_target_name name = view_name_of_op(&sides->op);
    struct replica_version version = {.apply_seq = sides->theirs.apply_seq};
    bool was_removed = false;
    int rv = 0;

    for (size_t i = 0; i < DEPARTURE_VERSIONS_MAX && rv == 0 && version.apply_seq > 0; i++) {
        rv = view_sides_read_earlier(reconciliation, &name, version.apply_seq - 1, &version);
        if (rv == 0 && view_return_is_same(file, view_sides_entry(&version))) {
            replica_version_close(&sides->seen);
            sides->seen = version;
            sides->intent.kind = ENTRY_EDIT;
            sides->is_displaced = was_removed;
            return 0;
        }
        was_removed |= version.tombstone;
    }

    replica_version_close(&version);
    return rv;
}

/* The view's last commit had nothing at the path. The file may have been changed since its return, so it is compared as that commit
 * had it under its other name. */
static int resolve_after_commit(struct replica_reconciliation *reconciliation, struct view_sides *sides)
{
    struct replica_view *view = reconciliation->step->view;
    const struct replica_target_name name = view_name_of_op(&sides->op);
    struct replica_version away = {.tombstone = true};
    struct view_origin_copy copy;

    int rv = view_origin_of_commit(view, &name, &copy);
    if (rv == 0 && copy.origin.path.size > 0) {
        const struct replica_target_name other = view_name_of(copy.origin.path);
        rv = read_shown(view, &other, view->frozen.low - 1, &away);
    }

    const struct replica_entry *file = away.tombstone ? &sides->op.entry : &away.entry;
    if (rv == 0)
        rv = resolve_in_overlay(reconciliation, sides, file);
    if (rv == REPLICA_E_NOTFOUND)
        rv = resolve_in_history(reconciliation, sides, file);

    /* A save since the return would have replaced the intent, so this is an append or a change in place. The verdict
     * believes ENTRY_APPEND only if the data confirms it. */
    if (sides->intent.kind == ENTRY_EDIT && !view_sides_have_same_data(&sides->op.entry, file))
        sides->intent.kind = ENTRY_APPEND;

    replica_version_close(&away);
    return rv;
}

int view_return_resolve(struct replica_reconciliation *reconciliation, struct view_sides *sides)
{
    const struct replica_op *op = &sides->op;
    assert(sides->intent.kind == ENTRY_MOVE);

    /* A file has come by one rename, and has left by another. Neither has removed a version that the view has not seen. */
    if (op->tombstone) {
        sides->intent.kind = ENTRY_EDIT;
        return 0;
    }

    sides->intent.kind = ENTRY_SAVE;
    if (op->entry.kind == REPLICA_KIND_DIRECTORY)
        return 0;

    if (view_return_is_same(&op->entry, view_sides_entry(&sides->seen))) {
        sides->intent.kind = ENTRY_EDIT;
        return 0;
    }

    int rv = resolve_in_commit(reconciliation->step->view, sides);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    if (sides->intent.kind != ENTRY_SAVE || !sides->seen.tombstone || !sides->intent.follows_commit)
        return 0;

    return resolve_after_commit(reconciliation, sides);
}
