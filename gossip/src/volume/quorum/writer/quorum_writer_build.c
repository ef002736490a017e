/* A commit's local half: frozen drafts become contents, the overlay becomes an op list, and both a
 * proposal. */
#include "volume/quorum/group/quorum_group.h"

#include "cluster/control/control.h"
#include "gossip/space.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/origin.h"
#include "replica/rewind.h"
#include "replica/view_shared.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A list of changes that does not fit is tried again while this node makes space. */
#define SPACE_AGAIN_MS 10
#define SPACE_WAIT_MS  25000
#define REASON_MAX     (REPLICA_PATH_MAX + 512 + GOSSIP_SPACE_ADVICE_SIZE)
#define MIB            ((uint64_t)1 << 20)

/* SETTLING */

int quorum_writer_build_settle_next(struct commit *commit, struct replica_view *view,
                                    struct gossip_update *update)
{
    int rv;
    assert(commit->phase == COMMIT_SETTLING);
    assert(commit->draft == 0); /* the shell settles one at a time */
    rv = replica_view_settle_next(view, commit->settled, &commit->draft);
    if (rv == 0) {
        gossip_update_settle(update, &commit->view, commit->draft);
        return 0;
    }
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    quorum_writer_enter(commit, COMMIT_BUILDING);
    update->again = true;
    return 0;
}

/* Also where only this file stands in the way: a commit appears in one piece. */
static const char *why_unsettled(int code)
{
    switch (code) {
    case REPLICA_E_NOSPACE:
        return "there is no space on this node for this changed file; nothing was committed: free disk "
               "space, release pinned data (`remora pin` lists it), or on a storage node raise --capacity";
    case REPLICA_E_ABSENT:
        return "no node has the unchanged part of this changed file any more, because it is damaged or its "
               "version was deleted; nothing was committed: write the whole file again, or remove it, and "
               "commit again";
    case REPLICA_E_UNAVAILABLE:
        return "the commit needs an unchanged part of this changed file, and no node that has it can be "
               "reached now; nothing was committed: commit again";
    default:
        return "this changed file could not be read while committing; nothing was committed";
    }
}

static void describe_unsettled(struct replica_view *view, const struct gossip_quorum_event *event, int code,
                               const char *advice, char ret_text[REASON_MAX])
{
    char text[REPLICA_PATH_MAX + 1], name[REPLICA_PATH_MAX + 2] = "a file with several hard links";
    struct replica_path path;
    if (replica_view_draft_path(view, event->draft, text, &path) == 0 && path.size > 0)
        snprintf(name, sizeof name, "/%s", path.text);
    snprintf(ret_text, REASON_MAX, "%s (%llu MiB): %s%s", name,
             (unsigned long long)((event->size + MIB - 1) / MIB), why_unsettled(code), advice);
}

static int end_draft(struct commit *commit, struct gossip_update *update)
{
    commit->settled = commit->draft;
    commit->draft = 0;
    update->again = true;
    return 0;
}

int quorum_writer_build_settled(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                struct gossip_update *update)
{
    struct commit *commit = quorum_writer_find(quorum, &event->view);
    struct replica_view *view = replica_view_find(quorum->views, &event->view);
    int rv;
    if (view == NULL || commit == NULL || commit->phase != COMMIT_SETTLING || commit->draft != event->draft)
        return 0;
    if (event->code == REPLICA_E_NOTFOUND) { /* lost with the power before it was synced */
        size_t lost;
        rv = quorum_writer_end_revert(
            quorum, commit, REPLICA_E_IO,
            "uncommitted writes to a file were lost in a power failure; the file was "
            "reverted, and the other changes are kept: commit again",
            update);
        return rv != 0 ? rv : replica_view_lost_forget_draft(view, event->draft, &update->log, &lost);
    }
    if (event->code == REPLICA_E_ABSENT) {
        rv = quorum_writer_leftover_drop_draft(commit, view, update);
        if (rv != REPLICA_E_NOTFOUND)
            return rv != 0 ? rv : end_draft(commit, update);
    }
    if (event->code != 0) {
        const int code = event->code;
        char reason[REASON_MAX], advice[GOSSIP_SPACE_ADVICE_SIZE] = "";
        if (code == REPLICA_E_NOSPACE) {
            const struct gossip_space_status space = quorum_space_status(quorum);
            quorum->space_refusals++;
            gossip_space_advise(quorum->member, space.history_bytes, &space.holders, "this node", advice);
        }
        describe_unsettled(view, event, code, advice, reason);
        return quorum_writer_end_fail(quorum, commit, code, reason, update);
    }
    rv = replica_view_settle(view, event->draft, &event->blob, event->size, event->mtime_ns,
                             event->written_ms, &update->log);
    if (rv == 0 && event->blob.kind == REPLICA_BLOB_CONTENT)
        rv = quorum_writer_upload_note_written(quorum, commit, &event->blob.content);
    return rv != 0 ? rv : end_draft(commit, update);
}

/* BUILDING */

/* Small contents travel in the commit's record, as long as they fit into it: their voters need not ask for
 * them. */
struct carry_context {
    struct gossip_quorum *quorum;
    struct replica_delta *delta;
    struct replica_buffer *bytes; /* one per carried content */
    size_t left;                  /* bytes of the record */
    bool is_link_busy;            /* A voter's requests could queue behind those for an upload. */
};

static int carry(void *context, const struct replica_op *op)
{
    struct carry_context *c = context;
    const struct replica_content_id *id = &op->entry.blob.content;
    struct replica_buffer *bytes;
    struct replica_piece piece = {.kind = REPLICA_PIECE_CHUNK, .index = 0};
    if (op->tombstone || op->entry.kind != REPLICA_KIND_FILE || op->entry.blob.kind != REPLICA_BLOB_CONTENT)
        return 0;
    if (id->length > (op->extends && !c->is_link_busy ? CARRIED_EXTENDED_MAX : GOSSIP_CARRIED_MAX) ||
        id->length + REPLICA_CONTENT_ID_SIZE + 16 > c->left || c->delta->carried_n == REPLICA_CARRIED_MAX)
        return 0;
    for (size_t i = 0; i < c->delta->carried_n; i++)
        if (replica_content_id_equal(&c->delta->carried[i].id, id))
            return 0;
    bytes = &c->bytes[c->delta->carried_n];
    if (id->length == 0 || replica_contents_origin_is(id) ||
        replica_contents_read_piece(c->quorum->table->contents, id, piece, bytes) != 0)
        return 0;
    c->delta->carried[c->delta->carried_n].id = *id;
    c->delta->carried[c->delta->carried_n++].data = bytes->data;
    c->left -= (size_t)id->length + REPLICA_CONTENT_ID_SIZE + 16;
    return 0;
}

/* What the delta carries is packed at once, so these buffers live only here. */
static int pack_proposal(struct gossip_quorum *quorum, struct commit *commit, struct replica_delta *delta)
{
    struct replica_buffer *bytes = calloc(REPLICA_CARRIED_MAX, sizeof *bytes);
    struct carry_context context = {.quorum = quorum, .delta = delta, .bytes = bytes};
    assert(delta->ops_size <= REPLICA_DELTA_INLINE_MAX);
    if (bytes == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < REPLICA_CARRIED_MAX; i++)
        replica_buffer_init(&bytes[i]);
    /* The voters usually have the data of a copy, and would upload what they get a second time. */
    if (delta->ops != NULL && !commit->is_given && !commit->upload.is_complete) {
        context.left = REPLICA_DELTA_INLINE_MAX - delta->ops_size;
        context.is_link_busy = quorum_writer_detach_find(quorum, &commit->view) != NULL;
        (void)replica_ops_each(delta->ops, delta->ops_size, carry, &context);
    }
    replica_buffer_clear(&commit->proposal);
    replica_delta_pack(&commit->proposal, delta);
    for (size_t i = 0; i < REPLICA_CARRIED_MAX; i++)
        replica_buffer_close(&bytes[i]);
    free(bytes);
    return commit->proposal.failed ? REPLICA_E_NOMEM : 0;
}

static int propose(struct gossip_quorum *quorum, struct commit *commit, struct replica_view *view,
                   struct gossip_update *update)
{
    const struct replica_view_info *info = view == NULL ? NULL : replica_view_info(view);
    const struct gossip_volume *entry = gossip_control_volume(quorum->control, &commit->volume);
    struct replica_delta *delta = calloc(1, sizeof *delta);
    int rv = 0;
    assert(commit->listed);
    assert(commit->ops.size <= REPLICA_DELTA_INLINE_MAX || commit->ops_content.length == commit->ops.size);
    if (delta == NULL)
        return REPLICA_E_NOMEM;
    delta->volume = commit->volume;
    delta->commit = commit->id;
    delta->deps = info == NULL ? commit->deps : info->options.vector;
    delta->node = quorum->table->self;
    delta->time_ms = commit->time_ms;
    delta->message = commit->message.text;
    delta->message_size = strlen(commit->message.text);
    delta->user = commit->message.user;
    delta->is_background = commit->is_background;
    if (commit->is_given)
        delta->tag = commit->tag;
    delta->op_count = commit->op_count;
    delta->byte_count = commit->byte_count;
    /* What former voters had minted is named by one number, `since`, however many they were. It says that the
     * commit builds on all of that, which is more than it needs. */
    if (entry != NULL && entry->configuration.minting > 1)
        (void)replica_vector_join(&delta->deps,
                                  &(struct replica_vector){.since = entry->configuration.minting});
    if (info != NULL && !REPLICA_MUTANT(FORGET_OWN_COMMITS) &&
        replica_vector_join(&delta->deps, &info->own) != 0)
        rv = REPLICA_E_TOOBIG;
    if (info != NULL) /* Without them, the voters fetch the data. */
        (void)replica_vector_join(&delta->deps, &commit->deps);
    if (rv == 0 && commit->ops.size <= REPLICA_DELTA_INLINE_MAX) {
        delta->ops =
            commit->ops.size > 0 ? commit->ops.data : (const uint8_t *)""; /* NULL means a content. */
        delta->ops_size = commit->ops.size;
    } else if (rv == 0) {
        delta->ops_content = commit->ops_content;
    }
    if (rv == 0)
        rv = quorum_writer_sequence_propose(commit, delta);
    if (rv == 0)
        rv = pack_proposal(quorum, commit, delta);
    free(delta);
    if (rv == REPLICA_E_TOOBIG)
        return quorum_writer_end_fail(quorum, commit, rv, "the commit depends on too many other commits",
                                      update);
    if (rv == 0 && commit->role == COMMIT_PLAIN && view != NULL)
        rv = replica_view_commit_journal(view, commit->proposal.data, commit->proposal.size, &update->log);
    if (!commit->is_given || !commit->upload.may_insist)
        replica_buffer_close(&commit->ops);
    replica_rewind_completion_close(&commit->completion);
    replica_buffer_close(&commit->position);
    return rv;
}

/* What was made has been removed again: there is as little to publish as if nothing had been dirty. */
static int end_empty(struct gossip_quorum *quorum, struct commit *commit, struct replica_view *view,
                     struct gossip_update *update)
{
    int rv = replica_view_commit_pass(view, &update->log);
    if (rv != 0)
        return rv;
    if (commit->role == COMMIT_PART)
        return quorum_group_member_prepared(quorum, commit, update);
    quorum_writer_end_empty(quorum, commit, update);
    return 0;
}

/* The changes are too many for one commit. The drafts are thawed, and the next commit takes fewer: its
 * callers wait for all parts. */
static int begin_parts(struct gossip_quorum *quorum, struct commit *commit, struct replica_view *view,
                       struct gossip_update *update)
{
    int rv = replica_view_part(view, &update->log);
    if (rv == REPLICA_E_TOOBIG)
        return quorum_writer_end_fail(quorum, commit, rv,
                                      "the commit changes too many files at once; commit in parts", update);
    commit->again = update->again = true;
    return rv;
}

/* The size that the op list may have once its upload has added the supplies. */
static size_t final_size(const struct gossip_quorum *quorum, const struct commit *commit)
{
    if (!quorum_writer_upload_is_due(quorum, commit))
        return commit->ops.size;
    return commit->ops.size + (size_t)commit->op_count * REPLICA_SUPPLY_SIZE_MAX;
}

/* Errors: AGAIN until the last piece. */
static int list_piece(struct commit *commit, struct replica_view *view)
{
    const size_t offset = commit->ops.size;
    const int listed = replica_view_commit_ops(view, &commit->position, BUILD_OPS_MAX, &commit->ops,
                                               &commit->op_count, &commit->byte_count);
    if (listed != 0 && listed != REPLICA_E_AGAIN)
        return listed;

    const int rv = quorum_writer_leftover_note_ops(commit, view, offset);
    return rv != 0 ? rv : listed;
}

/* The op list, piece by piece. AGAIN until it is there, or until the commit has ended or left its view. */
static int list_changes(struct gossip_quorum *quorum, struct commit *commit, struct replica_view *view,
                        struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    int rv = 0;
    if (!commit->has_view_ops) {
        rv = list_piece(commit, view);
        commit->has_view_ops = rv == 0;
    }
    update->reads += BUILD_OPS_MAX / 2;
    if (rv == 0)
        rv = quorum_writer_reconcile(quorum, commit, view, update);
    if (rv == 0 && attached != NULL && commit->op_count > 0 && commit->marking.offset == 0)
        rv = replica_rewind_complete_ops(attached->volume, &commit->completion, &commit->ops,
                                         &commit->op_count);
    if (rv == 0 && attached != NULL)
        rv = quorum_writer_extends_mark(quorum, commit, attached->volume, update);
    if (rv != 0 && rv != REPLICA_E_AGAIN)
        return rv;
    const bool is_too_long = final_size(quorum, commit) > REPLICA_OPS_SIZE_MAX;
    if ((is_too_long || commit->parted) &&
        (commit->role != COMMIT_PLAIN || commit->conditions.size > 0 || replica_view_shared_is_enabled(view)))
        rv = quorum_writer_end_fail(quorum, commit, REPLICA_E_TOOBIG, GOSSIP_COMMIT_TOO_LARGE, update);
    else if (is_too_long)
        rv = begin_parts(quorum, commit, view, update);
    /* If all ops have yielded, the view still shows them, and needs a commit on which its next changes can build. */
    else if (rv == 0 && commit->op_count == 0 && !commit->reconcile.is_done)
        rv = end_empty(quorum, commit, view, update);
    else
        commit->listed = rv == 0;
    if (commit->listed && replica_view_shared_is_enabled(view))
        rv = quorum->review(quorum->add_conditions_context, view, commit);
    return rv == 0 && (!commit->listed || commit->is_detached) ? REPLICA_E_AGAIN : rv;
}

/* A long op list becomes a content. Returns AGAIN until it has, or if the commit has failed. */
static int store_list(struct gossip_quorum *quorum, struct commit *commit, struct gossip_time time,
                      struct gossip_update *update)
{
    if (commit->ops.size <= REPLICA_DELTA_INLINE_MAX)
        return 0;

    int rv = quorum_writer_store_list(quorum, commit);
    if (rv == REPLICA_E_AGAIN)
        update->again = true;

    if (rv == REPLICA_E_NOSPACE && time.now_ms < commit->progress_at_ms + SPACE_WAIT_MS) {
        rv = quorum->make_space(quorum->make_space_context, commit->ops.size, update);
        if (rv == 0 || rv == REPLICA_E_BUSY) {
            gossip_update_wake(update, time.now_ms + SPACE_AGAIN_MS);
            return REPLICA_E_AGAIN;
        }
    }
    if (rv != REPLICA_E_NOSPACE)
        return rv;

    rv = quorum_writer_end_fail(quorum, commit, rv, "no space left on this node for the list of changes",
                                update);
    return rv != 0 ? rv : REPLICA_E_AGAIN;
}

static int start_preparing(struct gossip_quorum *quorum, struct commit *commit, struct replica_view *view,
                           const struct gossip_quorum_event *event, struct gossip_update *update)
{
    int rv = store_list(quorum, commit, event->time, update);
    if (rv != 0)
        return rv == REPLICA_E_AGAIN ? 0 : rv;

    if (replica_view_shared_is_enabled(view)) {
        replica_buffer_clear(&commit->conditions);
        rv = quorum->add_conditions(quorum->add_conditions_context, view, &commit->ops, &commit->conditions);
    }
    if (rv == 0)
        rv = quorum_writer_leftover_add_condition(commit, view);
    if (rv == 0)
        rv = quorum_writer_reconcile_add_conditions(quorum, commit);
    if (rv == REPLICA_E_TOOBIG)
        return quorum_writer_end_fail(quorum, commit, rv, "the commit has too many conditions", update);
    if (rv == 0)
        rv = propose(quorum, commit, view, update);
    return rv != 0 || commit->again ? rv : quorum_writer_prepare_start(quorum, commit, event, update);
}

int quorum_writer_build_upload(struct gossip_quorum *quorum, struct commit *commit, struct replica_view *view,
                               const struct gossip_quorum_event *event, struct gossip_update *update)
{
    const int rv = quorum_writer_upload(quorum, commit, update);
    if (rv != 0 || commit->again)
        return rv == REPLICA_E_AGAIN ? 0 : rv;
    return start_preparing(quorum, commit, view, event, update);
}

int quorum_writer_build(struct gossip_quorum *quorum, struct commit *commit, struct replica_view *view,
                        const struct gossip_quorum_event *event, struct gossip_update *update)
{
    int rv;
    assert(commit->phase == COMMIT_BUILDING);
    assert(commit->draft == 0); /* the list names what each draft has become */
    if (quorum_writer_leftover_is_incomplete(commit, view))
        return quorum_writer_end_fail(quorum, commit, REPLICA_E_CONFLICT,
                                      "the changes of an earlier mount are incomplete; nothing was committed",
                                      update);
    rv = commit->listed ? 0 : list_changes(quorum, commit, view, update);
    if (rv == REPLICA_E_AGAIN)
        update->again = true;
    if (rv != 0)
        return rv == REPLICA_E_AGAIN || rv == REPLICA_E_BUSY ? 0 : rv;

    /* An upload rewrites the op list. If the volume gets its bucket while the list is being stored, it is too
     * late for that, and the voters fetch the data. */
    if (!quorum_writer_upload_is_due(quorum, commit) || quorum_writer_store_has_begun(commit))
        return start_preparing(quorum, commit, view, event, update);
    quorum_writer_enter(commit, COMMIT_UPLOADING);
    commit->progress_at_ms = event->time.now_ms;
    quorum_writer_set_retry(quorum, commit, event->time, update);
    return quorum_writer_build_upload(quorum, commit, view, event, update);
}
