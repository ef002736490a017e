/* Actors that ended (gossip/configuration.h): what the log has of them beyond their last dots never was.
 *
 * Such a delta leaves the log, and its id means nothing any more: whoever wants it committed asks anew. Here
 * it is a proposal again, which needs its contents, until its writer has said what becomes of it. */
#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

static int propose_again(struct replica_volume *volume, struct replica_delta *delta,
                         const struct replica_volume_ended *ended, struct replica_kv_batch *log)
{
    struct replica_buffer proposal;
    int rv;
    delta->stamp_hlc = 0;
    memset(&delta->dot, 0, sizeof delta->dot);
    replica_buffer_init(&proposal);
    replica_delta_pack(&proposal, delta);
    rv = proposal.failed ? REPLICA_E_NOMEM
                         : replica_volume_proposal_add(volume, proposal.data, proposal.size, log);
    if (rv == 0 && ended->discarded != NULL)
        rv = ended->discarded(ended->context, proposal.data, proposal.size);
    replica_buffer_close(&proposal);
    return rv == REPLICA_E_MISMATCH ? 0 : rv; /* another one is kept under that id already */
}

static int discard(struct replica_volume *volume, const struct replica_dot *dot,
                   const struct replica_volume_ended *ended, struct replica_kv_batch *log)
{
    struct replica_log_key key = replica_log_key_delta(&volume->state.id, dot);
    struct replica_buffer record;
    struct replica_delta delta;
    struct volume_known known = {.n = 0};
    int rv;
    replica_buffer_init(&record);
    rv = replica_volume_read(volume, dot, &record);
    if (rv == 0)
        rv = replica_delta_decode(record.data, record.size, &delta);
    if (rv != 0) {
        replica_buffer_close(&record);
        return rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM ? rv : REPLICA_E_CORRUPT;
    }
    volume_count_out(volume, replica_volume_bytes_of(&delta, record.size));
    replica_kv_batch_delete(log, key.bytes, key.size);
    if (!REPLICA_MUTANT(KNOW_WHAT_NEVER_WAS))
        rv = volume_ids_remove(volume, &delta.commit, dot, log);
    if (rv == 0)
        rv = volume_ids_read(volume, &delta.commit, &known);
    if (rv == REPLICA_E_NOTFOUND)
        rv = propose_again(volume, &delta, ended, log);
    replica_buffer_close(&record);
    return rv;
}

/* The last dot that an ended actor is left with. The configuration names it for actors of the last change; of
 * those that ended earlier, only what is known here to be committed is sure */
static uint64_t last_of(const struct replica_volume *volume, const struct replica_volume_ended *ended,
                        const struct replica_actor *actor)
{
    if (REPLICA_MUTANT(KEEP_BEYOND_CUT))
        return REPLICA_SEQ_ALL;
    return replica_vector_get(actor->epoch >= ended->cut.since ? &ended->cut : &volume->state.committed,
                              actor);
}

static void lower(struct replica_vector *vector, const struct replica_actor *actor, uint64_t last)
{
    if (actor->epoch >= vector->since && replica_vector_get(vector, actor) > last)
        (void)replica_vector_set(vector, actor, last);
}

static int end_actor(struct replica_volume *volume, const struct replica_actor *actor, uint64_t stored,
                     const struct replica_volume_ended *ended, size_t *reads, struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    struct replica_dot dot = {.actor = *actor, .seq = stored};
    uint64_t last = last_of(volume, ended, actor);
    assert(actor->epoch < ended->since);
    if (actor->epoch >= state->ordered.since && replica_vector_get(&state->ordered, actor) > last)
        /* it was applied, so it was committed, and yet it did not make the cut: several voters have lost what
         * they had synced */
        return REPLICA_E_CORRUPT;
    for (; dot.seq > last; dot.seq--, *reads += 2) {
        int rv = discard(volume, &dot, ended, log);
        if (rv != 0)
            return rv;
    }
    lower(&state->stored, actor, last);
    lower(&state->held, actor, last);
    lower(&volume->durable, actor, last);
    return 0;
}

void replica_volume_settle(struct replica_volume *volume)
{
    struct replica_volume_state *state = &volume->state;
    const struct replica_volume_ended *ended = &volume->ended;
    if (state->stored.since >= ended->since)
        return; /* it is the last to be shortened */
    replica_vector_cut(&state->held, ended->since, &ended->cut);
    replica_vector_cut(&volume->durable, ended->since, &ended->cut);
    replica_vector_cut(&state->ordered, ended->since, &ended->cut);
    if (state->applied_seq == state->ordered_seq)
        state->applied = state->ordered;
    if (state->applied.since < ended->since && state->applied.since > state->stored.since)
        (void)replica_vector_join(&state->stored, &state->applied); /* it was behind when the last end came */
    /* Its entries say what is left to be held, and to be applied: an image takes the places of what is not,
     * and may never come. */
    if (state->applied.since >= ended->since && (!ended->holds || state->held.since >= ended->since))
        replica_vector_cut(&state->stored, ended->since, &ended->cut);
}

void replica_volume_stored(const struct replica_volume *volume, struct replica_vector *ret_stored)
{
    const struct replica_vector *stored = &volume->state.stored;
    /* Nearly every step gets here, and most of a vector is unused. */
    memcpy(ret_stored, stored,
           offsetof(struct replica_vector, entries) + stored->n * sizeof stored->entries[0]);
    replica_vector_cut(ret_stored, volume->ended.since, &volume->ended.cut);
}

bool replica_volume_has_stored(const struct replica_volume *volume, const struct replica_vector *vector)
{
    const struct replica_vector *cut = &volume->ended.cut;
    struct replica_vector stored, whole = {.since = volume->ended.since};
    replica_volume_stored(volume, &stored);
    for (size_t i = 0; i < cut->n; i++)
        if (cut->entries[i].actor.epoch < whole.since &&
            replica_vector_get(&stored, &cut->entries[i].actor) < cut->entries[i].seq)
            whole.since = cut->entries[i].actor.epoch;
    if (stored.since >= cut->since && !REPLICA_MUTANT(FORGET_EARLIER_CUT))
        (void)replica_vector_join(&stored, &whole);
    return replica_vector_covers(&stored, vector);
}

int replica_volume_end(struct replica_volume *volume, const struct replica_volume_ended *ended, size_t *reads,
                       struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    const struct replica_vector before = state->stored, now = {.since = ended->since};
    bool news = ended->since > 1 && state->committed.since < ended->since;
    int rv = 0;
    if (news &&
        state->applied.since >= volume->ended.since) /* what was only to be held is found by its bytes */
        replica_vector_cut(&state->stored, volume->ended.since, &volume->ended.cut);
    for (size_t i = 0; news && rv == 0 && i < before.n; i++)
        if (before.entries[i].actor.epoch < ended->since)
            rv = end_actor(volume, &before.entries[i].actor, before.entries[i].seq, ended, reads, log);
    if (rv != 0)
        return rv;
    if (news)
        rv = replica_vector_join(&state->committed, &now);
    volume->ended = *ended;
    if (ended->since <= 1)
        volume->ended.since = 0; /* nobody ended before the first epoch */
    replica_vector_cut(&state->floor_vector, volume->ended.since, &volume->ended.cut);
    replica_volume_settle(volume);
    if (news)
        replica_volume_write_head(volume, log);
    return rv;
}
