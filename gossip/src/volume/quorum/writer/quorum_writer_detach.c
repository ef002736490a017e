/* A *detached* commit has given its changes back to its view, and only delivers their data (volume/shared/shared_upload.c).
 *
 *   BUILDING ─▶ UPLOADING ─▶ PREPARING ─▶ AWAITING ─▶ abandoned
 *
 * Its caller is answered once the voters are ready. They see an ordinary proposal, and keep its data until it is abandoned.
 * It is never stamped and has no journal, so a restart forgets it. */
#include "volume/quorum/writer/quorum_writer.h"

#include "replica/error.h"

#include <assert.h>

#define DETACHED_MAX (COMMITS_MAX / 2) /* The other places are left to the views. */

bool quorum_writer_detach_is_possible(const struct gossip_quorum *quorum, const struct commit *commit)
{
    return !commit->again && !commit->withdrawn && commit->listed && commit->later_n == 0 &&
           replica_stamp_is_zero(&commit->stamp) && quorum->commits_n < DETACHED_MAX;
}

int quorum_writer_detach(struct commit *commit, struct replica_view *view, struct gossip_update *update)
{
    /* With a condition, the commit waits for the sequencer too, as the view's commit will. */
    const struct replica_condition ordered = {.kind = REPLICA_CONDITION_ORDERED};
    assert(commit->role == COMMIT_PLAIN);
    assert(commit->phase <= COMMIT_PREPARING);
    commit->is_detached = update->again = true;
    commit->former_view = commit->view;
    commit->view = commit->id;
    commit->deps = replica_view_info(view)->options.vector;
    const int rv = commit->conditions.size > 0 ? 0 : replica_condition_add(&commit->conditions, &ordered);
    return rv != 0 ? rv : replica_view_commit_thaw(view, &update->log);
}

void quorum_writer_detach_prepared(struct commit *commit, struct gossip_update *update)
{
    quorum_writer_enter(commit, COMMIT_AWAITING);
    for (; commit->callers_n > 0; commit->callers_n--)
        gossip_update_answer(update, commit->callers[commit->callers_n - 1].token, 0, NULL, false);
}

struct commit *quorum_writer_detach_find(const struct gossip_quorum *quorum, const struct replica_id *id)
{
    for (size_t i = 0; i < quorum->commits_n; i++) {
        struct commit *commit = quorum->commits[i];
        if (commit->is_detached && !commit->again &&
            (replica_id_equal(&commit->id, id) || replica_id_equal(&commit->former_view, id) ||
             replica_id_equal(&commit->volume, id)))
            return commit;
    }
    return NULL;
}

void quorum_writer_detach_end(const struct gossip_quorum *quorum, const struct replica_id *id, int code,
                              const char *reason, struct gossip_update *update)
{
    struct commit *commit;
    while ((commit = quorum_writer_detach_find(quorum, id)) != NULL) {
        quorum_writer_prepare_abandon(quorum, commit, update);
        quorum_writer_answer_code(commit, code, reason, false, update);
        commit->again = update->again = true;
    }
}
