/* From log to map: applying the deltas in their order, each in pieces (struct replica_volume_job). */
#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/lean.h"
#include "replica/mutant.h"
#include "replica/origin.h"
#include "replica/quota.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Ops applied in one call: with a few reads each, a step stays near its bound. */
#define APPLY_OPS_MAX 250

static int job_start(struct replica_volume *volume, struct replica_content_id *ret_wanted)
{
    struct replica_volume_job *job = &volume->job;
    struct replica_dot dot;
    int rv;
    assert(!job->active);
    assert(volume->state.applied_seq < volume->order_synced); /* else a crash may give the place to another */
    if (job->work == NULL && (job->work = calloc(1, sizeof *job->work)) == NULL)
        return REPLICA_E_NOMEM;
    rv = replica_volume_at(volume, volume->state.applied_seq + 1, &dot);
    if (rv == 0)
        rv = replica_volume_read(volume, &dot, &job->record);
    if (rv == 0)
        rv = replica_delta_decode(job->record.data, job->record.size, &job->work->delta);
    if (rv != 0)
        return rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM ? rv : REPLICA_E_CORRUPT;
    rv = volume_ids_look_up(volume, &job->work->delta, &job->done);
    if (!replica_content_id_equal(&job->reading, &job->work->delta.ops_content)) {
        replica_buffer_close(&job->ops);
        job->reading = job->work->delta.ops_content;
    }
    if (rv == 0)
        rv = replica_delta_ops_some(&job->work->delta, volume->contents, &job->ops, &job->list,
                                    &job->list_size);
    if (rv == REPLICA_E_ABSENT)
        replica_buffer_close(&job->ops);
    if (rv == REPLICA_E_ABSENT &&
        job->done != VOLUME_NEW) { /* not fetched for this: it never needed anything here */
        job->list = job->record.data;
        job->list_size = 0;
        rv = 0;
    }
    if (rv == REPLICA_E_ABSENT)
        *ret_wanted = job->work->delta.ops_content;
    if (rv != 0)
        return rv;
    job->offset = 0;
    job->totals = volume->state.totals;
    job->work->run.any = false;
    job->work->run.gap_seq = 0;
    job->work->review.targets.seed = quota_hash_seed(volume);
    job->work->review.skips_directories = job->totals.is_uncounted && volume->count == NULL;
    job->is_purge = false;
    job->active = true;
    return 0;
}

void volume_free_work(struct replica_volume *volume)
{
    if (volume->job.work != NULL)
        map_usage_targets_close(&volume->job.work->review.targets);
    free(volume->job.work);
    volume->job.work = NULL;
}

static int job_finish(struct replica_volume *volume, struct replica_kv_batch *log,
                      struct replica_kv_batch *map)
{
    struct replica_volume_job *job = &volume->job;
    struct replica_volume_state *state = &volume->state;
    assert(job->active);
    assert(job->offset == job->list_size);
    /* The applied vector must cover what earlier epochs were left with: all of that has an earlier place in
     * the order. It is said as the order says it, which may still name their dots */
    const uint64_t epoch = job->work->delta.dot.actor.epoch,
                   since = epoch < state->ordered.since ? epoch : state->ordered.since;
    const struct replica_vector before = {.since = since > 1 ? since : 0};
    int rv = replica_vector_join(&state->applied, &before);
    if (rv == 0)
        rv = replica_vector_set(&state->applied, &job->work->delta.dot.actor, job->work->delta.dot.seq);
    if (rv != 0)
        return rv;
    state->applied_seq++;
    assert(state->applied_seq <= state->ordered_seq);
    if (state->applied_seq == state->ordered_seq)
        state->applied = state->ordered;
    replica_volume_settle(volume);
    replica_volume_mark_map(volume, state->applied_seq, map);
    state->totals = job->totals;
    if (job->work->review.needs_count)
        replica_quota_forget(volume);
    if (job->work->review.has_nameless)
        volume->nameless.is_searched = false;
    volume_bookkeeping_note(volume, &job->work->delta);
    purge_note_commit(volume, job->work->delta.stamp_hlc, job->is_purge, log);
    replica_volume_proposal_remove(volume, &job->work->delta.commit, log);
    /* The op list is needed as long as the delta is in the log: by others who pull the delta, and by this
     * store if its map should fall behind */
    if (job->work->delta.ops == NULL && job->list_size > 0)
        replica_volume_need(volume, &job->work->delta.commit, &job->work->delta.ops_content, log);
    job->active = false;
    volume_free_work(volume);
    replica_buffer_close(&job->ops);
    return 0;
}

/* The next change of the list. False: the list ends here, or is not sound from here on, which every replica
 * sees at the same place. No voter acks such a list, so somebody has lied that it is committed */
static bool next_op(struct replica_volume_job *job, struct replica_pack_reader *reader,
                    struct replica_op *ret_op)
{
    bool first = reader->offset == 0;
    if (replica_op_read(reader, ret_op) != 0 || (!first && replica_op_compare(&job->last, ret_op) >= 0))
        return false;
    job->last = *ret_op;
    return true;
}

/* One piece of the job; REPLICA_E_AGAIN while ops remain. */
static int job_piece(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log,
                     struct replica_kv_batch *map)
{
    struct replica_volume_job *job = &volume->job;
    struct replica_apply apply = {
        .apply_seq = volume->state.applied_seq +
                     (REPLICA_MUTANT(SHOW_HALF_A_COMMIT) && volume->state.applied_seq > 0 ? 0 : 1),
        .stamp = replica_delta_stamp(&job->work->delta),
        .node = job->work->delta.node,
        .time_ms = job->work->delta.time_ms,
        /* Perhaps done already, under another dot: then what was removed since must not come back. */
        .image = job->done == VOLUME_MAYBE_DONE,
        .floor = volume->state.swept_floor,
    };
    struct replica_pack_reader reader;
    int rv;
    assert(job->active);
    assert(volume->image_seq == 0); /* an unfinished image has the map for itself */
    assert(job->offset <= job->list_size);
    replica_pack_reader_init(&reader, job->list, job->list_size);
    reader.offset = job->offset;
    for (size_t i = 0; i < APPLY_OPS_MAX && reader.offset < reader.size; i++) {
        struct replica_op op;
        if (!next_op(job, &reader, &op)) {
            reader.offset = reader.size;
            break;
        }
        const bool is_omitted =
            volume->state.is_lean &&
            replica_lean_omits(&(struct replica_target_name){op.target, op.path, op.object});
        rv = job->done == VOLUME_DONE || is_omitted
                 ? 0
                 : map_apply_reviewed(&volume->map, volume->imported, &job->work->review, &apply, &op, map,
                                      &job->totals, &job->work->run, reads);
        if (rv != 0)
            return rv;
        job->is_purge = job->is_purge || replica_purge_has_path(op.path);
        /* An imported commit was never prepared here, so its files have no need records. */
        if (volume->imported == NULL && !op.tombstone && op.entry.blob.kind == REPLICA_BLOB_CONTENT &&
            !replica_origin_is_entry(&op.entry))
            replica_volume_need_remove(volume, &job->work->delta.commit, &op.entry.blob.content, log);
    }
    job->offset = reader.offset;
    if (reader.offset < reader.size)
        return REPLICA_E_AGAIN;
    rv = replica_map_apply_end(&volume->map, &apply, &job->work->run, map, reads);
    if (rv != 0)
        return rv;

    /* A review reads what this piece has written, so it needs a call of its own. */
    job->work->is_in_map = true;
    if (job->work->review.targets.waiting.n > 0)
        return REPLICA_E_AGAIN;
    return job_finish(volume, log, map);
}

/* One piece of the review; REPLICA_E_AGAIN while targets remain. */
static int job_review(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log,
                      struct replica_kv_batch *map)
{
    struct replica_volume_job *job = &volume->job;

    const int rv = map_usage_review_some(&job->work->review, &volume->map, volume->state.applied_seq + 1,
                                         reads, &job->totals.usage);
    if (rv != 0)
        return rv;
    return job_finish(volume, log, map);
}

bool replica_volume_is_applying(const struct replica_volume *volume)
{
    return volume->job.active || volume->image_seq != 0;
}

int replica_volume_apply(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log,
                         struct replica_kv_batch *map, struct replica_content_id *ret_wanted)
{
    struct replica_volume_state *state = &volume->state;
    int rv;
    memset(ret_wanted, 0, sizeof *ret_wanted);
    if (!volume->job.active) {
        if (state->applied_seq >= state->ordered_seq || state->applied_seq >= volume->order_synced ||
            volume->image_seq != 0 || state->map_lost)
            return 0;
        rv = job_start(volume, ret_wanted);
        *reads += 2;
        if (rv == REPLICA_E_ABSENT)
            return 0;
        if (rv != 0)
            return rv;
    }
    if (volume->job.work->is_in_map)
        rv = job_review(volume, reads, log, map);
    else
        rv = job_piece(volume, reads, log, map);
    if (rv != 0)
        return rv;
    return state->applied_seq < state->ordered_seq && state->applied_seq < volume->order_synced
               ? REPLICA_E_AGAIN
               : 0;
}
