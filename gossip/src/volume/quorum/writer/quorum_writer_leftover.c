/* An automatic commit of leftovers (replica/view_leftover.h) is conditional. If it loses, or if they are incomplete, they are set
 * aside, and are committed there for the same callers. The module shared applies this rule to its own views. */
#include "volume/quorum/writer/quorum_writer.h"

#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/view_leftover.h"
#include "replica/view_shared.h"
#include "replica/view_snapshot.h"

#include <assert.h>

static bool are_for_leftovers(const struct commit_caller *callers, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (callers[i].leftover_generation == 0)
            return false;
    return true;
}

/* The newest generation that the commit treats as leftovers, or 0. */
static uint64_t find_generation(const struct commit *commit, const struct replica_view *view)
{
    uint64_t generation = 0;

    if (!replica_view_leftover_exists(view) || !are_for_leftovers(commit->callers, commit->callers_n))
        return 0;

    for (size_t i = 0; i < commit->callers_n; i++)
        generation = replica_max(generation, commit->callers[i].leftover_generation);
    return replica_min(generation, replica_view_leftover_generation(view));
}

/* TREE also keeps the leftovers out of a directory that another writer has created, renamed or removed. */
int quorum_writer_leftover_begin(struct commit *commit, struct replica_view *view)
{
    commit->leftover_generation = find_generation(commit, view);
    if (commit->leftover_generation != 0)
        replica_view_leftover_note_commit(view);

    commit->has_leftovers = commit->leftover_generation != 0 && !replica_view_shared_is_enabled(view) &&
                            !REPLICA_MUTANT(LEFTOVER_WITHOUT_CONDITION);
    if (!commit->has_leftovers)
        return 0;

    replica_buffer_clear(&commit->conditions);
    return replica_condition_add(&commit->conditions,
                                 &(struct replica_condition){.kind = REPLICA_CONDITION_TREE});
}

/* An explicit commit that waits for this one is meant to publish the changes at their paths, or to hear why it cannot. */
static bool is_unattended(const struct commit *commit)
{
    return commit->leftover_generation != 0 && are_for_leftovers(commit->later, commit->later_n);
}

/* No program is left that could write the file again, so the commit would fail for ever. */
int quorum_writer_leftover_drop_draft(struct commit *commit, struct replica_view *view,
                                      struct gossip_update *update)
{
    bool is_leftover = false;
    assert(commit->phase == COMMIT_SETTLING);

    if (!is_unattended(commit) || REPLICA_MUTANT(LEFTOVER_AWAIT_LOST_BASE))
        return REPLICA_E_NOTFOUND;

    int rv = replica_view_leftover_has_draft(view, commit->draft, commit->leftover_generation, &is_leftover);
    if (rv != 0)
        return rv;
    if (!is_leftover)
        return REPLICA_E_NOTFOUND;

    return replica_view_leftover_drop_draft(view, commit->draft, &update->log);
}

bool quorum_writer_leftover_is_incomplete(const struct commit *commit, const struct replica_view *view)
{
    return commit->leftover_generation != 0 && replica_view_leftover_is_incomplete(view);
}

int quorum_writer_leftover_note_ops(const struct commit *commit, struct replica_view *view, size_t offset)
{
    if (commit->leftover_generation == 0 || offset == commit->ops.size)
        return 0;
    return replica_view_leftover_note_ops(view, commit->ops.data + offset, commit->ops.size - offset);
}

int quorum_writer_leftover_add_condition(struct commit *commit, struct replica_view *view)
{
    if (commit->leftover_generation == 0 || commit->conditions.size == 0)
        return 0;

    /* Jobs that start together all run `mkdir -p`. Their logs should still merge. */
    if (commit->has_leftovers) {
        const int rv = replica_view_leftover_share_directories(view, &commit->ops, &commit->conditions);
        if (rv != 0)
            return rv;
    }

    if (REPLICA_MUTANT(LEFTOVER_REVIVE_NAME))
        return 0;

    const struct replica_condition condition = replica_view_leftover_condition(view);
    return replica_condition_add(&commit->conditions, &condition);
}

bool quorum_writer_leftover_has_lost(const struct commit *commit, const struct replica_view *view, int code)
{
    return commit->has_leftovers && (code == REPLICA_E_CONFLICT || code == REPLICA_E_TOOBIG) &&
           view != NULL && is_unattended(commit) && replica_view_snapshot_check(view) == 0;
}

/* What is left are the copies, and the changes of a writer that was alive when the callers asked. */
int quorum_writer_leftover_set_aside(const struct gossip_quorum *quorum, struct commit *commit,
                                     struct replica_view *view, struct gossip_update *update)
{
    /* Without these logs, the others get another conditional commit. */
    const int rv =
        replica_view_leftover_set_logs_aside(view, quorum->table->contents, commit->leftover_generation,
                                             commit->conflict.path, quorum->time.wall_ms, &update->log);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;

    for (size_t i = 0; i < commit->callers_n; i++) {
        struct commit_caller *caller = &commit->callers[i];
        caller->leftover_generation = 0;

        /* The next commit must still spare the unfinished files of that writer. */
        if (caller->cause != REPLICA_COMMIT_TIMER)
            caller->cause = REPLICA_COMMIT_END;
    }

    return replica_view_leftover_set_aside(view, commit->leftover_generation, quorum->time.wall_ms,
                                           &update->log);
}
