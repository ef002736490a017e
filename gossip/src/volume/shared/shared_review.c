/* Estimates how much data each call of a batch has to send, before any of it leaves. A call is *heavy* unless another one has
 * far more. The estimate only decides which calls wait for which: a file that was changed in place counts whole. */
#include "volume/shared/shared_upload.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/view_select.h"
#include "replica/view_shared.h"
#include "volume/quorum/writer/quorum_writer.h"

#include <stdlib.h>

#define SMALL_BYTES GOSSIP_CARRIED_MAX /* A commit with no more new data always keeps the slot. */
#define LARGE_BYTES (256 << 10)        /* With more, it never holds up a light call or a tentative view. */
#define LIGHT_RATIO 8
#define OPS_MAX     512 /* Each takes up to two reads. A longer commit keeps the slot. */

/* An op whose content the volume does not have. */
struct new_file {
    struct replica_op op;
    bool is_picked; /* Otherwise every commit would take it, so it counts for all calls. */
};

struct review {
    struct shared_view *state;
    struct replica_volume *volume;
    struct new_file *files;
    size_t files_n;
    uint64_t bytes, largest_bytes;
};

static struct replica_target_name name_of(const struct replica_op *op)
{
    return (struct replica_target_name){.target = op->target, .path = op->path, .object = op->object};
}

static bool picks(const struct shared_view *state, const struct shared_call *call,
                  const struct replica_op *op)
{
    const struct replica_view_pick pick = {.path = {call->path, call->path_size}, .object = call->object};
    const struct replica_target_name name = name_of(op);
    return replica_view_select_matches(state->view, &pick, &name);
}

static uint64_t count_new_bytes(const struct review *review, const struct replica_op *op)
{
    const struct shared_upload *upload = shared_upload_find(review->state, &op->entry.blob.content);
    const struct replica_target_name name = name_of(op);
    struct replica_version base = {0};
    uint64_t bytes = upload != NULL && upload->is_ready ? 0 : op->entry.size;
    if (op->extends && replica_map_get(replica_volume_map(review->volume), &name,
                                       replica_volume_state(review->volume)->applied_seq, &base) == 0)
        bytes = replica_excess(bytes, base.entry.size);
    replica_version_close(&base);
    return bytes;
}

static int weigh_op(void *context, const struct replica_op *op)
{
    struct review *review = context;
    struct shared_view *state = review->state;
    const struct replica_content_id *content = &op->entry.blob.content;
    bool is_in_volume, is_picked = false;
    if (op->tombstone || op->entry.kind != REPLICA_KIND_FILE || op->entry.blob.kind != REPLICA_BLOB_CONTENT)
        return 0;
    state->shared->running->update->reads += 2;
    const int rv =
        replica_map_refers(state->shared->quorum->table->map, &replica_view_info(state->view)->options.volume,
                           content, &is_in_volume);
    if (rv != 0 || is_in_volume)
        return rv;
    const uint64_t bytes = count_new_bytes(review, op);
    REPLICA_LIST_EACH (const struct shared_call, call, &state->batch, link)
        is_picked = is_picked || picks(state, call, op);
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link)
        if (call->uploads < SHARED_UPLOADS_MAX && (!is_picked || picks(state, call, op)))
            call->new_bytes += bytes;
    review->files[review->files_n++] = (struct new_file){*op, is_picked};
    review->bytes += bytes;
    review->largest_bytes = replica_max(review->largest_bytes, bytes);
    return op->extends && bytes > 0 && bytes <= SMALL_BYTES
               ? replica_buffer_append(&state->small_appends, content, sizeof *content)
               : 0;
}

/* Returns their number. */
static size_t mark_heavy_calls(struct shared_view *state)
{
    uint64_t most = 0;
    size_t n = 0;
    REPLICA_LIST_EACH (const struct shared_call, call, &state->batch, link)
        most = replica_max(most, call->new_bytes);
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link) {
        call->is_heavy = call->new_bytes > most / LIGHT_RATIO;
        n += call->is_heavy;
    }
    return n;
}

static bool is_of_heavy_call(const struct shared_view *state, const struct new_file *file)
{
    REPLICA_LIST_EACH (const struct shared_call, call, &state->batch, link)
        if (call->is_heavy && (!file->is_picked || picks(state, call, &file->op)))
            return true;
    return false;
}

static int note_content(struct shared_view *state, const struct replica_op *op)
{
    return replica_buffer_append(&state->new_contents, &op->entry.blob.content,
                                 sizeof op->entry.blob.content);
}

/* The upload must not have the files of light calls, because their own commit would wait for it in a bucket's stage. */
static int upload_heavy_files(const struct review *review, struct commit *commit)
{
    struct replica_buffer ops = {0};
    int rv = 0;
    commit->op_count = commit->byte_count = 0;
    for (const struct new_file *file = review->files; rv == 0 && file < review->files + review->files_n;
         file++)
        if (is_of_heavy_call(review->state, file)) {
            replica_op_pack(&ops, &file->op);
            commit->op_count++;
            commit->byte_count += file->op.entry.size;
            rv = ops.failed ? REPLICA_E_NOMEM : note_content(review->state, &file->op);
        }
    replica_buffer_close(&commit->ops);
    commit->ops = ops;
    return rv != 0 ? rv : shared_upload_begin(review->state, commit);
}

static int decide(const struct review *review, struct commit *commit)
{
    struct shared_view *state = review->state;
    const size_t heavy_n = mark_heavy_calls(state);
    int rv = 0;
    if (heavy_n == 0 || review->bytes <= SMALL_BYTES || REPLICA_MUTANT(SHARED_UPLOAD_IN_SLOT) ||
        !quorum_writer_detach_is_possible(state->shared->quorum, commit))
        return 0;
    if (review->bytes > LARGE_BYTES && review->largest_bytes > SMALL_BYTES &&
        (heavy_n < state->batch.n || replica_view_shared_is_tentative(state->view)))
        return upload_heavy_files(review, commit);
    state->reviewed_ms = state->shared->running->time.now_ms;
    for (size_t i = 0; rv == 0 && i < review->files_n; i++)
        rv = note_content(state, &review->files[i].op);
    return rv;
}

int shared_review(void *context, struct replica_view *view, struct commit *commit)
{
    const struct gossip_shared *shared = context;
    struct shared_view *state = shared_find(shared, &commit->view);
    if (state == NULL)
        return 0;
    struct review review = {.state = state,
                            .volume = attached_volume_replica(shared->quorum->table, &commit->volume)};
    commit->wants_turn =
        state->batch.n == 1 && REPLICA_ITEM(state->batch.first, struct shared_call, link)->is_alone;
    replica_buffer_clear(&state->new_contents);
    replica_buffer_clear(&state->small_appends);
    if (commit->byte_count <= CARRIED_EXTENDED_MAX || commit->op_count > OPS_MAX || review.volume == NULL)
        return 0;
    state->view = view;
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link)
        call->new_bytes = 0;
    review.files = malloc((size_t)commit->op_count * sizeof *review.files);
    int rv = review.files == NULL ? REPLICA_E_NOMEM
                                  : replica_ops_each(commit->ops.data, commit->ops.size, weigh_op, &review);
    if (rv == 0)
        rv = decide(&review, commit);
    free(review.files);
    return rv == REPLICA_E_MALFORMED ? 0 : rv; /* The voters refuse such a list, and give their reason. */
}
