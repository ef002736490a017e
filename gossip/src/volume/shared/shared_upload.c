/* A commit with much new data becomes an upload as soon as it would delay another call. Its heavy calls wait in the queue:
 *
 *   batch ──detach──▶ queue, awaiting ──the voters are ready──▶ queue ─▶ batch, which has no data left to send
 *
 * Invariant: an upload publishes nothing. The later commit is selected, merged and checked like any other, and sends whatever the
 * voters lack. An upload may therefore end at any time. */
#include "volume/shared/shared_upload.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/quorum/writer/quorum_writer.h"

#include <stdlib.h>

#define YIELD_MS 100 /* A faster commit keeps the slot, which saves a round of PREPARE. */

static bool has_content(const struct replica_buffer *list, const struct replica_content_id *content)
{
    const struct replica_content_id *contents = (const void *)list->data;
    for (size_t i = 0; i < list->size / sizeof *contents; i++)
        if (replica_content_id_equal(&contents[i], content))
            return true;
    return false;
}

const struct shared_upload *shared_upload_find(const struct shared_view *state,
                                               const struct replica_content_id *content)
{
    const struct shared_upload *found = NULL;
    REPLICA_LIST_EACH (const struct shared_upload, upload, &state->uploads, link)
        if ((found == NULL || upload->is_ready) && has_content(&upload->contents, content))
            found = upload;
    return found;
}

bool shared_upload_is_small_append(const struct gossip_shared *shared,
                                   const struct replica_content_id *content)
{
    REPLICA_LIST_EACH (const struct shared_view, state, &shared->views, link)
        if (has_content(&state->small_appends, content))
            return true;
    return false;
}

static void set_upload(struct shared_call *call, struct shared_upload *upload)
{
    if (call->upload != NULL)
        call->upload->calls_n--;
    call->upload = upload;
    if (upload != NULL)
        upload->calls_n++;
}

int shared_upload_begin(struct shared_view *state, struct commit *commit)
{
    struct shared_upload *upload = malloc(sizeof *upload);
    if (upload == NULL)
        return REPLICA_E_NOMEM;
    *upload = (struct shared_upload){
        .commit = commit->id, .answer = state->commit, .contents = state->new_contents};
    state->commit = (struct shared_answer){0};
    state->new_contents = (struct replica_buffer){0};
    replica_list_append(&state->uploads, &upload->link);
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link) {
        if (call->kind == GOSSIP_PEER_CHANGE && state->batch.n > 1) {
            call->is_alone = true; /* The ops do not tell which change has moved the data. */
        } else if (call->is_heavy) {
            set_upload(call, upload);
            call->uploads++;
        }
    }
    shared_batch_requeue(state);
    return quorum_writer_detach(commit, state->view, state->shared->running->update);
}

static int yield_if_due(struct shared_view *state)
{
    const struct gossip_running *running = state->shared->running;
    if (state->new_contents.size == 0 || state->batch.n == 0 ||
        !(state->is_move_held || shared_batch_has_ready(state)))
        return 0;
    struct commit *commit = quorum_writer_find(state->shared->quorum, &state->id);
    if (commit == NULL || !quorum_writer_detach_is_possible(state->shared->quorum, commit))
        return 0;
    if (running->time.now_ms >= state->reviewed_ms + YIELD_MS)
        return shared_upload_begin(state, commit);
    gossip_update_wake(running->update, state->reviewed_ms + YIELD_MS);
    return 0;
}

/* Errors: AGAIN (a file has been removed or replaced, so this node may stop serving its data). */
static int check_contents(const struct shared_view *state, const struct shared_upload *upload)
{
    const struct replica_content_id *contents = (const void *)upload->contents.data;
    const struct gossip_quorum *quorum = state->shared->quorum;
    for (size_t i = 0; i < upload->contents.size / sizeof *contents; i++) {
        bool is_used = false;
        int rv = replica_view_table_needs(quorum->views, &contents[i], &is_used);
        if (rv == 0 && !is_used)
            rv = replica_map_refers(quorum->table->map, &replica_view_info(state->view)->options.volume,
                                    &contents[i], &is_used);
        if (rv != 0 || !is_used)
            return rv != 0 ? rv : REPLICA_E_AGAIN;
    }
    return 0;
}

/* The view's own commit handles most errors better: it can revert a lost file, split its batch, or insist on the bucket. */
static void end_waiting(struct shared_view *state, struct shared_upload *upload, int code)
{
    REPLICA_LIST_EACH (struct shared_call, call, &state->queue, link) {
        if (call->upload != upload)
            continue;
        call->came_ms = state->shared->running->time.now_ms;
        if (code != 0)
            set_upload(call, NULL);
        if (code == REPLICA_E_EXPIRED)
            shared_fail_call(state, &state->queue, call, code, SHARED_FENCED);
        else if (code == REPLICA_E_UNAVAILABLE || code == REPLICA_E_REFUSED)
            shared_pass_failure(state, &state->queue, call, &upload->answer);
        else if (code != 0 && code != REPLICA_E_AGAIN)
            call->uploads = SHARED_UPLOADS_MAX;
    }
    upload->is_ready = code == 0;
}

int shared_upload_continue(struct shared_view *state)
{
    REPLICA_LIST_EACH (struct shared_upload, upload, &state->uploads, link) {
        if (upload->is_ready)
            continue;
        const int rv = upload->has_reported && !REPLICA_MUTANT(SHARED_UPLOAD_OUTLIVES_FILE)
                           ? check_contents(state, upload)
                           : 0;
        upload->has_reported = false;
        /* The view's recovery lifts the fence, and does not wait for uploads. */
        if (state->has_lost_locks && !REPLICA_MUTANT(SHARED_UPLOAD_OUTLIVES_LOCKS))
            end_waiting(state, upload, REPLICA_E_EXPIRED);
        else if (rv != 0 && rv != REPLICA_E_AGAIN)
            return rv;
        else if (rv != 0 || upload->answer.has_come)
            end_waiting(state, upload, rv != 0 ? rv : upload->answer.code);
    }
    return yield_if_due(state);
}

static void free_upload(struct shared_view *state, struct shared_upload *upload)
{
    replica_list_remove(&state->uploads, &upload->link);
    shared_forget_answer(&upload->answer);
    replica_buffer_close(&upload->contents);
    free(upload);
}

void shared_upload_sweep(struct shared_view *state)
{
    REPLICA_LIST_EACH (struct shared_upload, upload, &state->uploads, link)
        if (upload->calls_n == 0) {
            quorum_writer_detach_end(state->shared->quorum, &upload->commit, REPLICA_E_CANCELLED, "",
                                     state->shared->running->update);
            free_upload(state, upload);
        }
}

void shared_upload_close(struct shared_view *state)
{
    REPLICA_LIST_EACH (struct shared_upload, upload, &state->uploads, link)
        free_upload(state, upload);
    replica_buffer_close(&state->new_contents);
    replica_buffer_close(&state->small_appends);
}
