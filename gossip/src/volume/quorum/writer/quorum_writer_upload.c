/* The phase UPLOADING of a commit to a volume with a bucket: its new data goes there (bucket/write/bucket_stage.h), and the
 * commits of the locations become part of its deps. The voters fetch whatever the bucket did not get.
 * Afterwards each op gets its supply, which tells the voters what they may count (voter/quorum_cover.h). */
#include "replica/merkle.h"
#include "replica/mutant.h"
#include "replica/view_uncommitted.h"
#include "volume/quorum/writer/quorum_bucket.h"
#include "volume/quorum/writer/quorum_writer.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define REPORT_MS     500   /* between progress answers */
#define CROWD_WAIT_MS 10000 /* for the deltas of a crowd, by a commit that has conflicts */
#define REASON_MAX    (BUCKET_REASON_MAX + GOSSIP_BUCKET_ADDRESS_MAX + 256)

bool quorum_writer_upload_is_due(const struct gossip_quorum *quorum, const struct commit *commit)
{
    return commit->role != COMMIT_MERGED && !commit->has_no_view &&
           quorum->bucket_ops->find(quorum->bucket, &commit->volume) != NULL;
}

int quorum_writer_upload_note_written(const struct gossip_quorum *quorum, const struct commit *commit,
                                      const struct replica_content_id *content)
{
    struct bucket_volume *volume = quorum->bucket_ops->find(quorum->bucket, &commit->volume);
    return volume == NULL ? 0 : quorum->bucket_ops->stage_note_written(volume, content);
}

struct recalling {
    const struct quorum_bucket_ops *ops;
    struct bucket_volume *volume;
};

static int recall_content(void *context, const struct replica_content_id *content)
{
    const struct recalling *recalling = context;
    return recalling->ops->stage_note_written(recalling->volume, content);
}

int quorum_writer_upload_recall_written(const struct gossip_quorum *quorum, struct replica_view *view)
{
    struct recalling recalling = {
        quorum->bucket_ops,
        quorum->bucket_ops->find(quorum->bucket, &replica_view_info(view)->options.volume)};
    if (recalling.volume == NULL || REPLICA_MUTANT(BUCKET_FORGET_WRITTEN))
        return 0;
    return replica_view_uncommitted_each(view, recall_content, &recalling);
}

int quorum_writer_upload_refusal(const struct gossip_volume *volume, const char **ret_reason)
{
    return REPLICA_MUTANT(BUCKET_COMMIT_WHEN_FENCED) && !volume->deleted
               ? 0
               : quorum_bucket_refusal(volume, ret_reason);
}

static bool has_content(const struct replica_entry *entry)
{
    return entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_CONTENT &&
           entry->blob.content.length > 0;
}

/* The snapshot of the view may be older than its own last commit, so the newest applied version is taken. A file of one
 * chunk can reuse only a version that it extends. */
static int add_op(struct gossip_quorum *quorum, const struct commit *commit, struct bucket_volume *volume,
                  const struct replica_op *op, struct gossip_update *update)
{
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    const struct replica_content_id *content = &op->entry.blob.content;
    struct replica_version previous;
    int rv = REPLICA_E_NOTFOUND;
    replica_version_init(&previous);
    if (content->length > REPLICA_CHUNK_SIZE || op->extends) {
        struct replica_volume *replica = attached_volume_find(quorum->table, &commit->volume)->volume;
        rv = replica_map_get(replica_volume_map(replica), &name, replica_volume_state(replica)->applied_seq,
                             &previous);
        update->reads++;
    }
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        rv = quorum->bucket_ops->stage_add(volume, &commit->id, content,
                                           rv == 0 && !previous.tombstone && has_content(&previous.entry)
                                               ? &previous.entry.blob.content
                                               : NULL);
    replica_version_close(&previous);
    return rv;
}

/* AGAIN until the stage has all contents, and has started. */
static int add_ops(struct gossip_quorum *quorum, struct commit *commit, struct bucket_volume *volume,
                   struct gossip_update *update)
{
    struct replica_pack_reader reader;
    int rv = 0;
    replica_pack_reader_init(&reader, commit->ops.data, commit->ops.size);
    reader.offset = commit->upload.offset;
    for (size_t n = 0; rv == 0 && reader.offset < reader.size && n < BUILD_OPS_MAX; n++) {
        struct replica_op op;
        if (replica_op_read(&reader, &op) != 0)
            return REPLICA_E_CORRUPT;
        if (!op.tombstone && has_content(&op.entry))
            rv = add_op(quorum, commit, volume, &op, update);
    }
    commit->upload.offset = reader.offset;
    if (rv != 0 || reader.offset < reader.size)
        return rv != 0 ? rv : REPLICA_E_AGAIN;
    return quorum->bucket_ops->stage_start(quorum->bucket, volume, &commit->id, &commit->origin);
}

/* Replaces the op list by one with supplies. Returns AGAIN until that is complete. */
static int add_supplies(const struct gossip_quorum *quorum, struct commit *commit,
                        const struct bucket_volume *volume)
{
    struct commit_upload *upload = &commit->upload;
    struct replica_pack_reader reader = {
        .data = commit->ops.data, .size = commit->ops.size, .offset = upload->supplied_offset};

    /* A tag brings no data. */
    if (commit->is_given && commit->tag.action != REPLICA_TAG_NONE)
        return 0;

    for (size_t n = 0; reader.offset < reader.size && n < BUILD_OPS_MAX; n++) {
        struct replica_op op;
        if (replica_op_read(&reader, &op) != 0)
            return REPLICA_E_CORRUPT;
        if (!op.tombstone && has_content(&op.entry))
            op.supply = quorum->bucket_ops->stage_supply(volume, &commit->id, &op.entry.blob.content);
        replica_op_pack(&upload->supplied, &op);
    }
    upload->supplied_offset = reader.offset;
    if (upload->supplied.failed)
        return REPLICA_E_NOMEM;
    if (reader.offset < reader.size)
        return REPLICA_E_AGAIN;

    replica_buffer_close(&commit->ops);
    commit->ops = upload->supplied;
    replica_buffer_init(&upload->supplied);
    return 0;
}

static void report(struct gossip_quorum *quorum, struct commit *commit,
                   const struct bucket_upload_progress *progress, struct gossip_update *update)
{
    const uint64_t now_ms = quorum->time.now_ms;
    if (progress->is_moving || progress->bytes != commit->upload.bytes)
        commit->progress_at_ms = now_ms;
    commit->upload.bytes = progress->bytes;
    commit->upload.total_bytes = progress->total;
    if (now_ms >= commit->retry_at_ms) {
        commit->retry_at_ms = now_ms + REPORT_MS;
        quorum_writer_tell_progress(commit, progress->bytes, progress->total, update);
    }
    gossip_update_wake(update, commit->retry_at_ms);
}

static int note_result(struct gossip_quorum *quorum, struct commit *commit, const struct gossip_volume *entry,
                       const struct bucket_stage_status *status, struct gossip_update *update)
{
    commit->deps = status->deps;
    commit->upload.is_complete = !status->has_rest;
    commit->upload.may_insist = !status->has_insisted && status->code == 0;
    if (status->code == 0)
        return 0;
    if (status->code == REPLICA_E_READONLY || status->code == REPLICA_E_DELETED)
        return quorum_writer_end_fail(quorum, commit, status->code, status->reason, update);
    commit->upload.failure = malloc(REASON_MAX);
    if (commit->upload.failure == NULL)
        return REPLICA_E_NOMEM;
    snprintf(commit->upload.failure, REASON_MAX, "the upload to the bucket %s failed: %s",
             entry->bucket.address, status->reason);
    if (!status->is_fatal && !REPLICA_MUTANT(BUCKET_FAIL_WITH_UPLOAD))
        return 0;
    return quorum_writer_upload_fail(
        quorum, commit, REPLICA_E_UNAVAILABLE,
        "some of the data was uploaded before, but that copy is unverified or lost", update);
}

int quorum_writer_upload_fail(struct gossip_quorum *quorum, struct commit *commit, int code,
                              const char *cause, struct gossip_update *update)
{
    char reason[REASON_MAX + 256];
    snprintf(reason, sizeof reason, "%s, and %s; %s: commit again when the bucket is available", cause,
             commit->upload.failure, quorum_writer_prepare_describe_outcome(quorum, commit));
    return quorum_writer_end_fail(quorum, commit, code, reason, update);
}

/* Gives the stage its contents. Errors: AGAIN. */
static int fill_stage(struct gossip_quorum *quorum, struct commit *commit, struct bucket_volume *volume,
                      struct gossip_update *update)
{
    if (commit->upload.offset >= commit->ops.size)
        return 0;

    const int rv = add_ops(quorum, commit, volume, update);
    if (rv == REPLICA_E_AGAIN) {
        commit->progress_at_ms = quorum->time.now_ms;
        update->again = true;
    }
    return rv;
}

/* Takes the result of a stage that is done. Errors: AGAIN. */
static int finish_stage(struct gossip_quorum *quorum, struct commit *commit,
                        const struct gossip_volume *entry, struct bucket_volume *volume,
                        const struct bucket_stage_status *status, struct gossip_update *update)
{
    int rv = add_supplies(quorum, commit, volume);
    if (rv == REPLICA_E_AGAIN) {
        commit->progress_at_ms = quorum->time.now_ms;
        update->again = true;
    }
    if (rv != 0)
        return rv;

    commit->upload.is_done = true;
    if (commit->ops.size > REPLICA_OPS_SIZE_MAX) /* Only a given list has no room reserved for supplies. */
        rv = quorum_writer_end_fail(quorum, commit, REPLICA_E_TOOBIG, GOSSIP_COMMIT_TOO_LARGE, update);
    else
        rv = note_result(quorum, commit, entry, status, update);
    quorum->bucket_ops->stage_end(quorum->bucket, volume, &commit->id);
    return rv;
}

int quorum_writer_upload(struct gossip_quorum *quorum, struct commit *commit, struct gossip_update *update)
{
    const struct gossip_volume *entry = gossip_control_volume(quorum->control, &commit->volume);
    struct bucket_volume *volume = quorum->bucket_ops->find(quorum->bucket, &commit->volume);
    struct bucket_stage_status status;
    const char *reason;

    assert(commit->phase == COMMIT_UPLOADING);
    if (volume == NULL || commit->upload.is_done)
        return 0;

    int rv = quorum_writer_upload_refusal(entry, &reason);
    if (rv != 0)
        return quorum_writer_end_fail(quorum, commit, rv, reason, update);

    rv = fill_stage(quorum, commit, volume, update);
    if (rv != 0)
        return rv;

    /* A commit without file data has no stage. */
    if (!quorum->bucket_ops->stage_status(volume, &commit->id, &status)) {
        commit->upload.is_done = true;
        return 0;
    }
    if (!status.is_done) {
        report(quorum, commit, &status.progress, update);
        return REPLICA_E_AGAIN;
    }
    return finish_stage(quorum, commit, entry, volume, &status, update);
}

static int on_conflicts(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct commit *commit = context;
    const struct gossip_quorum *quorum = commit->upload.asker;
    const struct gossip_running *running = quorum->bucket_ops->running(bucket);
    struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    running->update->again = true;
    if (answer->code == 0 || attached == NULL) {
        commit->beside_until_ms = running->time.now_ms;
        if (commit->upload.is_quiet)
            commit->retry_at_ms = running->time.now_ms;
        return 0;
    }
    attached->quiet_until_ms = 0;
    gossip_update_note(running->update, GOSSIP_NOTE_PULL, &commit->volume, &answer->from, NULL);
    return 0;
}

int quorum_writer_upload_ask_conflicts(const struct gossip_quorum *quorum, struct commit *commit,
                                       const struct attached_volume *attached)
{
    struct replica_vector concurrent = {.n = 0};

    /* A writer that is not quiet pulls its own commit. But the concurrent ones may be committed only after that
     * pull, and the ranks of a checkpoint would each wait for them in vain. */
    commit->upload.is_quiet = quorum->time.now_ms < attached->quiet_until_ms;
    if (commit->upload.is_quiet)
        commit->retry_at_ms = commit->beside_until_ms = quorum->time.now_ms + CROWD_WAIT_MS;
    else if (commit->beside_n == 0 || commit->upload.total_bytes == 0)
        return 0;

    (void)replica_vector_raise(&concurrent, &commit->dot.actor, commit->dot.seq);
    for (size_t i = 0; i < commit->beside_n; i++)
        (void)replica_vector_raise(&concurrent, &commit->beside[i].actor, commit->beside[i].seq);
    commit->upload.asker = quorum;
    return quorum->bucket_ops->conflicts_ask(quorum->bucket, &commit->volume, &commit->dot.actor.store,
                                             &commit->id, &concurrent, on_conflicts, commit);
}

void quorum_writer_upload_end(const struct gossip_quorum *quorum, struct commit *commit)
{
    struct bucket_volume *volume = NULL;

    if (commit->upload.offset > 0)
        volume = quorum->bucket_ops->find(quorum->bucket, &commit->volume);
    if (volume != NULL) {
        quorum->bucket_ops->stage_end(quorum->bucket, volume, &commit->id);
        if (commit->phase != COMMIT_APPLYING)
            quorum->bucket_ops->stage_take_back(volume, &commit->id);
    }

    if (commit->upload.asker != NULL)
        quorum->bucket_ops->call_forget(quorum->bucket, commit);
    free(commit->upload.failure);
    replica_buffer_close(&commit->upload.supplied);
    commit->upload = (struct commit_upload){.failure = NULL};
}

/* A proposal's deps cannot change, so the commit starts again under a new id. */
int quorum_writer_upload_insist(struct gossip_quorum *quorum, struct commit *commit,
                                struct gossip_update *update)
{
    struct bucket_volume *volume = quorum->bucket_ops->find(quorum->bucket, &commit->volume);
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    if (!commit->upload.may_insist || volume == NULL || view == NULL)
        return REPLICA_E_REFUSED;
    quorum->bucket_ops->stage_insist(quorum->bucket, volume);
    if (commit->role == COMMIT_PART)
        return quorum_writer_end_fail(quorum, commit, REPLICA_E_AGAIN,
                                      "the storage nodes have no space for the data", update);
    quorum_writer_prepare_abandon(quorum, commit, update);
    commit->upload.is_repeating = commit->again = update->again = true;
    return replica_view_commit_thaw(view, &update->log);
}
