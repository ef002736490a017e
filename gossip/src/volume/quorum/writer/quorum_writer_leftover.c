/* An automatic commit of leftovers (replica/view_leftover.h) is conditional. If it loses, the changes are set aside, and are
 * committed there for the same callers. The module shared applies this rule to its own views. */
#include "volume/quorum/writer/quorum_writer.h"

#include "replica/mutant.h"
#include "replica/view_leftover.h"
#include "replica/view_shared.h"
#include "replica/view_snapshot.h"

static bool are_for_leftovers(const struct commit_caller *callers, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (!callers[i].is_for_leftovers)
            return false;
    return true;
}

/* TREE also keeps the leftovers out of a directory that another writer has created, renamed or removed. */
int quorum_writer_leftover_begin(struct commit *commit, struct replica_view *view)
{
    const bool has_leftovers =
        replica_view_leftover_exists(view) && are_for_leftovers(commit->callers, commit->callers_n);
    if (has_leftovers)
        replica_view_leftover_note_commit(view);
    commit->has_leftovers =
        has_leftovers && !replica_view_shared_is_enabled(view) && !REPLICA_MUTANT(LEFTOVER_WITHOUT_CONDITION);
    if (!commit->has_leftovers)
        return 0;
    replica_buffer_clear(&commit->conditions);
    return replica_condition_add(&commit->conditions,
                                 &(struct replica_condition){.kind = REPLICA_CONDITION_TREE});
}

/* An explicit commit that waits for this one is meant to publish the changes at their paths. */
bool quorum_writer_leftover_has_lost(const struct commit *commit, const struct replica_view *view, int code)
{
    return commit->has_leftovers && (code == REPLICA_E_CONFLICT || code == REPLICA_E_TOOBIG) &&
           view != NULL && are_for_leftovers(commit->later, commit->later_n) &&
           replica_view_snapshot_check(view) == 0;
}
