/* Checkpoints: how far the map was applied when it was last synced, so that a restart applies only the rest
 * again. */
#include "metadata/volume/volume.h"
#include "replica/error.h"

#include <assert.h>

int volume_checkpoint_read(struct replica_volume *volume, const struct replica_buffer *value)
{
    struct replica_volume_state *state = &volume->state;
    struct replica_pack_reader reader;
    size_t n;
    replica_pack_reader_init(&reader, value->data, value->size);
    replica_pack_read_array(&reader, 64, &n);
    replica_pack_read_uint(&reader, UINT64_MAX, &state->applied_seq);
    replica_vector_read(&reader, &state->applied);
    replica_totals_read(&reader, &state->totals);
    replica_pack_read_uint(&reader, UINT64_MAX, &state->last_commit_ms);
    if (replica_pack_reader_finish(&reader) != 0 || n != 4)
        return REPLICA_E_CORRUPT;
    state->checkpoint_seq = state->applied_seq;
    volume->checkpoint = state->applied;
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
    struct replica_buffer value;
    if (!volume->mark.taken)
        return 0;
    assert(volume->mark.seq >= volume->state.checkpoint_seq);
    assert(volume->mark.seq <= volume->state.applied_seq);
    volume->mark.taken = false;
    replica_buffer_init(&value);
    replica_pack_array(&value, 4);
    replica_pack_uint(&value, volume->mark.seq);
    replica_vector_pack(&value, &volume->mark.applied);
    replica_totals_pack(&value, &volume->mark.totals);
    replica_pack_uint(&value, volume->mark.last_commit_ms);
    replica_kv_batch_put(log, key.bytes, key.size, value.data, value.size);
    volume->state.checkpoint_seq = volume->mark.seq;
    volume->checkpoint = volume->mark.applied;
    replica_buffer_close(&value);
    return log->failed ? REPLICA_E_NOMEM : 0;
}
