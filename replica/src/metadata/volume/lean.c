/* The records that say whether a replica is lean, and which share of its totals the trees have. */
#include "replica/lean.h"

#include "metadata/map/lean.h"
#include "metadata/volume/volume.h"

#include <assert.h>

static void code_lean(struct replica_codec *c, struct replica_volume *volume)
{
    replica_codec_begin(c);
    replica_codec_bool(c, &volume->state.is_lean);
    replica_codec_uint(c, &volume->fill_seq, UINT64_MAX);
    replica_codec_bool(c, &volume->has_missed_trees);
    replica_codec_end_exact(c);
}

static void save_lean(const struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_lean(&volume->state.id);
    REPLICA_RECORD_PUT(log, key.bytes, key.size, code_lean, volume);
}

int lean_load(struct replica_volume *volume, const struct replica_buffer *value)
{
    return REPLICA_RECORD_DECODE(value->data, value->size, code_lean, volume);
}

void replica_lean_begin(struct replica_volume *volume, struct replica_kv_batch *log)
{
    if (volume->state.is_lean)
        return;
    volume->state.is_lean = true;
    save_lean(volume, log);
}

void lean_end(struct replica_volume *volume, bool has_missed_trees, struct replica_kv_batch *log)
{
    assert(volume->state.is_lean);
    volume->state.is_lean = false;
    volume->has_missed_trees = has_missed_trees;
    volume->fill_seq = volume->state.applied_seq;
    save_lean(volume, log);
}

static void code_trees(struct replica_codec *c, struct replica_volume_mark *mark)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &mark->seq, UINT64_MAX);
    replica_codec_uint(c, &mark->totals.trees.inodes, UINT64_MAX);
    replica_codec_bytes(c, mark->totals.trees.state_hash, REPLICA_HASH_SIZE);
    replica_codec_end_exact(c);
}

void lean_save_totals(const struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_trees(&volume->state.id);
    if (replica_lean_finds_trees(&volume->map))
        REPLICA_RECORD_PUT(log, key.bytes, key.size, code_trees, &volume->mark);
}

/* The record is missing or older if the map has no trees, or if an earlier release wrote the checkpoint. */
int lean_load_totals(struct replica_volume *volume)
{
    const struct replica_log_key key = replica_log_key_trees(&volume->state.id);
    struct replica_volume_state *state = &volume->state;
    struct replica_volume_mark mark = {0};
    struct replica_buffer value = {0};
    int rv = replica_kv_get(volume->log, key.bytes, key.size, &value);
    if (rv == 0)
        rv = REPLICA_RECORD_DECODE(value.data, value.size, code_trees, &mark);
    replica_buffer_close(&value);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    state->totals.trees = mark.totals.trees;
    return mark.seq == state->applied_seq
               ? 0
               : lean_count_trees(&volume->map, state->applied_seq, &state->totals);
}
