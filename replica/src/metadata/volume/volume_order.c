/* The order of application: each committed delta gets its place once what it depends on has one. */
#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>

static int next_to_order(struct replica_volume *volume, const struct replica_actor *actor,
                         struct replica_dot *ret_dot)
{
    struct replica_volume_state *state = &volume->state;
    struct replica_buffer record;
    struct replica_delta delta;
    struct replica_dot dot = {.actor = *actor, .seq = replica_vector_get(&state->ordered, actor) + 1};
    int rv;
    if (dot.seq == 0 || !replica_vector_covers_dot(&state->stored, &dot) ||
        !(REPLICA_MUTANT(APPLY_UNCOMMITTED) || replica_vector_covers_dot(&state->committed, &dot)))
        return REPLICA_E_NOTFOUND;
    replica_buffer_init(&record);
    rv = replica_volume_read(volume, &dot, &record);
    if (rv == 0)
        rv = replica_delta_decode(record.data, record.size, &delta);
    if (rv != 0)
        rv = REPLICA_E_CORRUPT;
    else if (!REPLICA_MUTANT(APPLY_WITHOUT_CAUSES) &&
             !replica_vector_covers_causes(&state->ordered, actor->epoch, &delta.deps, &volume->ended.cut))
        rv = REPLICA_E_NOTFOUND;
    else
        *ret_dot = dot;
    replica_buffer_close(&record);
    return rv;
}

static int order_one(struct replica_volume *volume, const struct replica_dot *dot,
                     struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    struct replica_log_key key = replica_log_key_order(&state->id, state->ordered_seq + 1);
    uint8_t value[REPLICA_LOG_DOT_SIZE];
    int rv = replica_vector_set(&state->ordered, &dot->actor, dot->seq);
    assert(volume->image_seq == 0); /* an image gives its own place to what it brings */
    assert(replica_vector_covers_dot(&state->stored, dot)); /* applying reads it */
    if (rv != 0)
        return rv;
    state->ordered_seq++;
    replica_volume_settle(volume);
    replica_log_key_dot_encode(dot, value);
    replica_kv_batch_put(log, key.bytes, key.size, value, sizeof value);
    return 0;
}

int replica_volume_order(struct replica_volume *volume, size_t max, struct replica_kv_batch *log,
                         size_t *ret_n)
{
    bool progress = volume->image_seq == 0 && !volume->state.map_lost; /* an image comes first */
    size_t n = 0;
    while (progress && n < max) {
        progress = false;
        for (size_t i = 0; i < volume->state.stored.n && n < max; i++) {
            struct replica_dot dot;
            int rv = next_to_order(volume, &volume->state.stored.entries[i].actor, &dot);
            if (rv == REPLICA_E_NOTFOUND)
                continue;
            if (rv == 0)
                rv = order_one(volume, &dot, log);
            if (rv != 0)
                return rv;
            progress = true;
            n++;
        }
    }
    if (n > 0)
        replica_volume_write_head(volume, log);
    *ret_n = n;
    return 0;
}

void replica_volume_order_undo(struct replica_volume *volume, struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    assert(!volume->job.active);
    for (; state->ordered_seq > state->applied_seq; state->ordered_seq--) {
        const struct replica_log_key key = replica_log_key_order(&state->id, state->ordered_seq);
        replica_kv_batch_delete(log, key.bytes, key.size);
    }
    state->ordered = state->applied;
    if (volume->order_synced > state->ordered_seq)
        volume->order_synced = state->ordered_seq;
    replica_volume_write_head(volume, log);
}

void replica_volume_order_synced(struct replica_volume *volume, uint64_t ordered_seq)
{
    if (REPLICA_MUTANT(APPLY_BEFORE_ORDER_SYNCED))
        volume->order_synced = UINT64_MAX;
    if (ordered_seq > volume->state.ordered_seq) /* an image took the place of what was not applied */
        ordered_seq = volume->state.ordered_seq;
    if (ordered_seq > volume->order_synced)
        volume->order_synced = ordered_seq;
}
