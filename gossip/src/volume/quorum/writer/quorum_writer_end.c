/* How a commit ends: thawed, or committed and shown. */
#include "volume/quorum/group/quorum_group.h"

#include "gossip/answer.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/view_confirm.h"

#include <assert.h>
#include <string.h>

#define APPLY_WAIT_MS  1000 /* how long a committed commit's answer waits to be shown here */
#define BESIDE_WAIT_MS 300  /* … and those that went on beside it, which a slow voter may hold up */
#define LOST_PATHS_MAX 1000 /* named in an answer; the rest is in the history */

/* It certainly did not happen. */
int quorum_writer_end_fail(struct gossip_quorum *quorum, struct commit *commit, int code, const char *reason,
                           struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    int rv = 0;
    assert(commit->phase != COMMIT_APPLYING);
    /* With a stamp somebody may have minted it. That nobody ever will is known only once it has expired, or
     * once its volume is gone for good, or the sequencer has refused it. A merged commit has no view to thaw, and its group finds out its fate. */
    assert(replica_stamp_is_zero(&commit->stamp) || code == REPLICA_E_EXPIRED || code == REPLICA_E_DELETED ||
           commit->role == COMMIT_MERGED || commit->phase == COMMIT_LOSING);
    if (view != NULL && replica_view_info(view)->commit != REPLICA_COMMIT_NONE) /* A part may be empty. */
        rv = replica_view_commit_thaw(view, &update->log);
    if (rv != 0)
        return rv;
    quorum_writer_prepare_abandon(quorum, commit, update);
    quorum_group_failed(quorum, commit, code, reason, update);
    if (quorum_writer_leftover_has_lost(commit, view, code))
        rv = quorum_writer_leftover_set_aside(quorum, commit, view, update);
    else if ((rv = quorum_writer_abandoned_set_aside(quorum, commit, view, code, update)) ==
             REPLICA_E_NOTFOUND) {
        quorum_writer_answer_code(commit, code, reason, true, update);
        rv = 0;
    }
    commit->again = true; /* later callers start once the thaw is applied */
    update->again = true;
    return rv;
}

int quorum_writer_end_revert(struct gossip_quorum *quorum, struct commit *commit, int code,
                             const char *reason, struct gossip_update *update)
{
    const int rv = quorum_writer_end_fail(quorum, commit, code, reason, update);
    if (rv != 0 || REPLICA_MUTANT(QUEUE_OUTLIVES_REVERT))
        return rv;
    for (size_t i = 0; i < commit->later_n; i++)
        quorum_answer_code(update, commit->later[i].token, code, reason, true);
    commit->later_n = 0;
    return 0;
}

struct lost_context {
    struct replica_buffer *paths;
    size_t n;
};

static int collect_lost(void *context, struct replica_path path, const struct replica_version *version)
{
    struct lost_context *lost = context;
    (void)version;
    if (lost->n == LOST_PATHS_MAX)
        return 1;
    replica_pack_str(lost->paths, path.text, path.size);
    lost->n++;
    return 0;
}

static void collect_lost_of(const struct gossip_quorum *quorum, const struct commit *commit,
                            struct lost_context *lost)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    if (attached != NULL && !replica_id_is_zero(&commit->id))
        (void)replica_map_history_lost_by(replica_volume_map(attached->volume), &commit->id, collect_lost,
                                          lost);
}

/* A part of what the callers wait for is committed: they are not answered yet. */
static void note_part(const struct gossip_quorum *quorum, struct commit *commit)
{
    struct parts *done = &commit->done;
    struct lost_context lost = {.paths = &done->lost, .n = done->lost_n};
    assert(commit->dot.seq > 0);
    collect_lost_of(quorum, commit, &lost);
    done->lost_n = lost.n;
    done->id = commit->id;
    done->dot = commit->dot;
    done->op_count += commit->op_count;
    done->byte_count += commit->byte_count;
}

/* With the paths at which this commit met another writer's; known once both are applied here. */
void quorum_writer_end_answer(struct gossip_quorum *quorum, struct commit *commit,
                              struct gossip_update *update)
{
    const bool last = commit->dot.seq == 0 && commit->done.dot.seq > 0; /* nothing was left for this one */
    const struct replica_dot *dot = last ? &commit->done.dot : &commit->dot;
    struct gossip_committed committed = {
        .token = {.volume = commit->volume, .epoch = dot->actor.epoch, .dot = *dot},
        .commit = last ? commit->done.id : commit->id,
        .ops = commit->done.op_count + commit->op_count,
        .bytes = commit->done.byte_count + commit->byte_count};
    struct replica_buffer paths;
    struct lost_context lost = {.paths = &paths, .n = commit->done.lost_n};
    assert(commit->dot.seq > 0 || commit->op_count == 0); /* without a dot there was nothing to publish */
    replica_buffer_init(&paths);
    replica_buffer_append(&paths, commit->done.lost.data, commit->done.lost.size);
    collect_lost_of(quorum, commit, &lost);
    committed.lost_n = lost.n;
    committed.saved_bytes = quorum_saved_take(&quorum->saved, &commit->view);
    if (quorum->saved.explain != NULL)
        quorum->saved.explain(quorum->saved.context, &commit->view, &committed);
    for (size_t i = 0; i < commit->callers_n; i++)
        gossip_answer_give(update, commit->callers[i].token, &committed, sizeof committed, &paths, false);
    commit->callers_n = 0;
    replica_buffer_close(&paths);
}

void quorum_writer_end_empty(struct gossip_quorum *quorum, struct commit *commit,
                             struct gossip_update *update)
{
    memset(&commit->id, 0, sizeof commit->id);
    if (!commit->parted)
        quorum_writer_end_answer(quorum, commit, update);
    commit->again = true;
    update->again = true;
}

/* It is committed; the callers are answered once this node shows it, or soon anyway. */
void quorum_writer_end_finish(struct gossip_quorum *quorum, struct commit *commit, struct gossip_time time,
                              struct gossip_update *update)
{
    struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    bool applied = attached == NULL ||
                   replica_vector_covers_dot(&replica_volume_state(attached->volume)->applied, &commit->dot);
    const bool waits = applied && attached != NULL && quorum_writer_beside_awaits(commit, attached);
    const uint64_t until_ms = waits ? commit->beside_until_ms : commit->retry_at_ms;
    assert(commit->phase == COMMIT_APPLYING);
    assert(!commit->again);
    if ((!applied || waits) && time.now_ms < until_ms) {
        gossip_update_wake(update, until_ms);
        return;
    }
    if (commit->parted)
        note_part(quorum, commit);
    else
        quorum_writer_end_answer(quorum, commit, update);
    commit->again = true;
    update->again = true;
}

int quorum_writer_end_succeed(struct gossip_quorum *quorum, struct commit *commit,
                              const struct replica_dot *dot, const struct replica_vector *held,
                              struct gossip_time time, struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    struct replica_vector committed = {.n = 0}, beside;
    bool rose = false;
    int rv = 0;
    assert(commit->phase == COMMIT_MINTING);
    assert(!commit->again);
    assert(!replica_stamp_is_zero(&commit->stamp));
    assert(dot->seq > 0);
    if (view != NULL)
        rv = replica_view_commit_done(view, &commit->stamp, dot, &update->log);
    if (rv == 0)
        rv = replica_vector_set(&committed, &dot->actor, dot->seq);
    if (rv == 0 && attached != NULL)
        rv = replica_volume_commit(attached->volume, &committed, &update->log, &rose);
    if (rv != 0)
        return rv;
    if (view != NULL && !commit->is_background)
        replica_view_confirm_note_explicit(view);
    commit->dot = *dot;
    if (commit->role == COMMIT_MERGED)
        quorum_group_attempt_committed(quorum, commit, update);
    if (attached != NULL && replica_vector_join(&attached->target, &committed) == 0)
        gossip_update_note(update, GOSSIP_NOTE_PULL, &commit->volume, &dot->actor.store, NULL);
    if (rose)
        gossip_update_note(update, GOSSIP_NOTE_COMMITTED, &commit->volume, NULL, NULL);
    quorum_writer_enter(commit, COMMIT_APPLYING);
    commit->beside_n = 0;
    if (attached != NULL && commit->callers_n > 0) {
        quorum_count_all_held(attached, &beside);
        (void)replica_vector_join(&beside, held);
        quorum_writer_beside_note(commit, attached, &beside, update);
    }
    commit->beside_until_ms = time.now_ms + BESIDE_WAIT_MS;
    commit->retry_at_ms = time.now_ms + APPLY_WAIT_MS;
    if (commit->is_given && commit->tag.action != REPLICA_TAG_NONE &&
        commit->tag.action != REPLICA_TAG_CATALOG && commit->ops_content.length > 0)
        commit->retry_at_ms =
            time.now_ms; /* A large tag takes long to apply, and has no lost paths to report. */
    else if (attached != NULL)
        rv = quorum_writer_upload_ask_conflicts(quorum, commit, attached);
    gossip_update_wake(update, commit->retry_at_ms);
    quorum_writer_end_finish(quorum, commit, time, update);
    return rv;
}
