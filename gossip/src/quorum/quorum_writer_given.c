/* Commits of an op list that the caller supplies (gossip_peer_request.ops), and atomic commits.
 *
 * The view freezes an empty generation, so that the commit is journalled and resumed after a restart like any other.
 * The list itself is never stored in the view: if the commit is thawed, nothing of it remains. */
#include "quorum/quorum_writer.h"

#include "replica/error.h"

#include <assert.h>

bool quorum_writer_given_refuses(const struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                 const struct replica_view_info *view, struct gossip_update *update)
{
    if (event->ops == NULL)
        return false;
    if (view->dirty > 0 || quorum_writer_find(quorum, &event->view) != NULL)
        quorum_answer_code(update, event->token, REPLICA_E_BUSY,
                           "the view has uncommitted changes or a commit in progress; use a new view", false);
    else if (event->ops->bytes.size > REPLICA_OPS_SIZE_MAX)
        quorum_answer_code(update, event->token, REPLICA_E_TOOBIG, GOSSIP_COMMIT_TOO_LARGE, false);
    else
        return false;
    return true;
}

int quorum_writer_given_freeze(struct commit *commit, struct replica_view *view, const struct replica_id *id,
                               const struct replica_op_list *ops, struct gossip_update *update)
{
    assert(commit->ops.size == 0);
    if (ops->op_count == 0)
        return REPLICA_E_NOTFOUND;
    if (replica_buffer_append(&commit->ops, ops->bytes.data, ops->bytes.size) != 0)
        return REPLICA_E_NOMEM;
    commit->op_count = ops->op_count;
    commit->byte_count = ops->byte_count;
    commit->tag = ops->tag;
    commit->listed = commit->is_given = true;
    replica_view_commit_freeze_empty(view, id, commit->time_ms, &update->log);
    return 0;
}

void quorum_writer_given_end(struct commit *commit, struct gossip_update *update)
{
    if (commit->is_given)
        quorum_writer_answer_code(
            commit, REPLICA_E_STALE,
            "the volume's voters replaced this node's history during the commit, so nothing "
            "was committed; try again",
            true, update);
    commit->is_given = false;
}

bool quorum_writer_given_is_atomic(const struct commit *commit)
{
    for (size_t i = 0; i < commit->callers_n; i++)
        if (commit->callers[i].is_atomic)
            return true;
    return false;
}
