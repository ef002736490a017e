/* Checkpoints: how far the map was applied when it was last synced, so that a restart applies only the rest
 * again. */
#include "metadata/volume/volume.h"
#include "replica/error.h"

#include <assert.h>

static void code_mark(struct replica_codec *c, struct replica_volume_mark *mark)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &mark->seq, UINT64_MAX);
    replica_codec_vector(c, &mark->applied);
    replica_totals_code(c, &mark->totals);
    replica_codec_uint(c, &mark->last_commit_ms, UINT64_MAX);
    replica_codec_end_exact(c);
}

int volume_checkpoint_read(struct replica_volume *volume, const struct replica_buffer *value)
{
    struct replica_volume_state *state = &volume->state;
    struct replica_volume_mark mark = {0};
    if (REPLICA_DECODE(value->data, value->size, code_mark, &mark) != 0)
        return REPLICA_E_CORRUPT;
    state->checkpoint_seq = state->applied_seq = mark.seq;
    volume->checkpoint = state->applied = mark.applied;
    state->totals = mark.totals;
    state->last_commit_ms = mark.last_commit_ms;
    return 0;
}

void replica_volume_checkpoint_take(struct replica_volume *volume)
{
    assert(volume->state.applied_seq >= volume->state.checkpoint_seq);
    volume->mark.taken = true;
    volume->mark.seq = volume->state.applied_seq;
    volume->mark.applied = volume->state.applied;
    volume->mark.totals = volume->state.totals;
    volume->mark.last_commit_ms = volume->state.last_commit_ms;
}

int replica_volume_checkpoint_write(struct replica_volume *volume, struct replica_kv_batch *log)
{
    struct replica_log_key key = replica_log_key_checkpoint(&volume->state.id);
    if (!volume->mark.taken)
        return 0;
    assert(volume->mark.seq >= volume->state.checkpoint_seq);
    assert(volume->mark.seq <= volume->state.applied_seq);
    volume->mark.taken = false;
    REPLICA_RECORD_PUT(log, key.bytes, key.size, code_mark, &volume->mark);
    lean_save_totals(volume, log);
    quota_save_usage(volume, log);
    volume->state.checkpoint_seq = volume->mark.seq;
    volume->checkpoint = volume->mark.applied;
    volume->checkpoint_totals = volume->mark.totals;
    volume->checkpoint_commit_ms = volume->mark.last_commit_ms;
    return log->failed ? REPLICA_E_NOMEM : 0;
}
