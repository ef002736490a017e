/* Commits of an op list that the caller supplies (gossip_peer_request.ops).
 *
 * The view freezes an empty generation, so that the commit is journalled and resumed after a restart like any other.
 * The list itself is never stored in the view: if the commit is thawed, nothing of it remains.
 * An empty list is committed only as the confirmation of a background commit (replica/view_confirm.h).
 *
 * The ops may reference the file data of another volume, their *origin*. A voter that may read the origin fetches what
 * it lacks from the origin's nodes (quorum_prepare.c). Any other voter asks the writer, as for every commit. The writer
 * serves exactly the data that the ops reference, and fetches it from the origin first if it must. */
#include "volume/quorum/writer/quorum_writer.h"

#include "replica/error.h"
#include "replica/view_confirm.h"
#include "volume/quorum/quorum_purge.h"

#include <assert.h>

static bool is_in_progress(const struct commit *commit)
{
    return commit != NULL && (!commit->again || commit->callers_n + commit->later_n > 0);
}

bool quorum_writer_given_refuses(const struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                 const struct replica_view_info *view, struct gossip_update *update)
{
    if (event->ops == NULL)
        return false;
    if (view->dirty > 0 || is_in_progress(quorum_writer_find(quorum, &event->view)))
        quorum_answer_code(update, event->token, REPLICA_E_BUSY,
                           "the view has uncommitted changes or a commit in progress; use a new view", false);
    else if (event->ops->bytes.size > REPLICA_OPS_SIZE_MAX)
        quorum_answer_code(update, event->token, REPLICA_E_TOOBIG, GOSSIP_COMMIT_TOO_LARGE, false);
    else if (quorum_purge_is_list_stale(quorum, &view->options.volume, event->ops))
        quorum_answer_code(update, event->token, REPLICA_E_STALE, QUORUM_PURGE_OVERTAKEN, false);
    else
        return false;
    return true;
}

static int copy_list(struct commit *commit, const struct replica_op_list *ops)
{
    assert(commit->ops.size == 0);
    if (replica_buffer_append(&commit->ops, ops->bytes.data, ops->bytes.size) != 0 ||
        replica_buffer_append(&commit->origin_contents, ops->contents.data, ops->contents.size) != 0)
        return REPLICA_E_NOMEM;
    commit->origin = ops->origin;
    commit->list_purges_n = ops->purges_n;
    commit->op_count = ops->op_count;
    commit->byte_count = ops->byte_count;
    commit->tag = ops->tag;
    commit->listed = commit->is_given = true;
    return 0;
}

int quorum_writer_given_freeze(const struct gossip_quorum *quorum, struct commit *commit,
                               struct replica_view *view, const struct replica_id *id,
                               const struct replica_op_list *ops, struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    if (ops->op_count == 0 && (attached == NULL || !replica_view_confirm_is_due(view, attached->volume)))
        return REPLICA_E_NOTFOUND;

    const int rv = copy_list(commit, ops);
    if (rv == 0)
        replica_view_commit_freeze_empty(view, id, commit->time_ms, &update->log);
    return rv;
}

int quorum_writer_given_without_view(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                     struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &event->volume);
    struct replica_id id;
    struct commit *commit;
    int rv;
    gossip_random_id(&quorum->random, &id);
    commit = attached == NULL ? NULL : quorum_writer_add(quorum, &id, &event->volume, COMMIT_PLAIN);
    if (commit == NULL) {
        quorum_answer_code(update, event->token, REPLICA_E_BUSY, "too many commits at once", false);
        return 0;
    }
    commit->id = id;
    commit->has_no_view = true;
    replica_delta_merge_message(&commit->message, event->commit_message);
    commit->deps = replica_volume_state(attached->volume)->applied;
    quorum_writer_enter(commit, COMMIT_BUILDING);
    commit->callers[commit->callers_n++] = (struct commit_caller){
        .token = event->token, .came_ms = event->time.now_ms, .timeout_ms = quorum->options.deadline_ms};
    rv = copy_list(commit, event->ops);
    if (rv == 0 && event->conditions != NULL)
        rv = replica_buffer_append(&commit->conditions, event->conditions->data, event->conditions->size);
    commit->byte_count = 0;
    update->again = true;
    return rv;
}

void quorum_writer_given_take(struct commit *commit, struct replica_op_list *ret_list)
{
    *ret_list = (struct replica_op_list){.bytes = commit->ops,
                                         .op_count = commit->op_count,
                                         .byte_count = commit->byte_count,
                                         .tag = commit->tag,
                                         .origin = commit->origin,
                                         .contents = commit->origin_contents,
                                         .purges_n = commit->list_purges_n};
    replica_buffer_init(&commit->ops);
    replica_buffer_init(&commit->origin_contents);
    commit->is_given = false;
}

void quorum_writer_given_end(struct commit *commit, struct gossip_update *update)
{
    if (commit->is_given)
        quorum_writer_answer_code(commit, REPLICA_E_STALE,
                                  "the volume's storage nodes replaced this node's history during the "
                                  "commit, so nothing was committed; try again",
                                  true, update);
    commit->is_given = false;
    commit->origin = (struct replica_id){{0}};
    replica_buffer_close(&commit->origin_contents);
}

int quorum_writer_given_fail_gone(struct gossip_quorum *quorum, struct commit *commit,
                                  struct gossip_update *update)
{
    return quorum_writer_end_fail(
        quorum, commit, REPLICA_E_UNAVAILABLE,
        "the storage nodes could not fetch some of the file data, so nothing was committed; those of the "
        "source may be offline, or may have deleted the data of that version",
        update);
}

const struct replica_id *quorum_writer_given_origin(const struct gossip_quorum *quorum,
                                                    const struct replica_id *volume,
                                                    const struct replica_content_id *content)
{
    for (size_t i = 0; i < quorum->commits_n; i++) {
        const struct commit *commit = quorum->commits[i];
        if (commit->is_given && replica_id_equal(&commit->volume, volume) &&
            replica_op_list_references(&commit->origin_contents, content))
            return &commit->origin;
    }
    return NULL;
}
