/* Commits that went on beside this one, and may have written the same names.
 *
 * Two commits of which neither writer had seen the other's have a majority each, and some voter is in both.
 * It held one of them first, and said so when it acked the other: whose coordinator tells its writer. That
 * writer waits a little until the first is applied here, too, and then finds in the map which names they both
 * wrote. */
#include "volume/quorum/writer/quorum_writer.h"

#include <assert.h>

/* Deltas of one actor that are looked at; of more it is taken for granted that one writes the same name. */
#define BESIDE_LOOKS_MAX 16

/* Whether a delta writes a name that this commit writes, too: so it seems if its list of changes is not here,
 * or is too long to be looked through now. */
static bool may_meet(const struct attached_volume *attached, const struct replica_delta *own,
                     const struct replica_dot *dot, struct gossip_update *update)
{
    struct replica_buffer record;
    struct replica_delta other;
    bool may = true;
    replica_buffer_init(&record);
    update->reads++;
    if (own->ops != NULL && replica_volume_read(attached->volume, dot, &record) == 0 &&
        replica_delta_decode(record.data, record.size, &other) == 0 && other.ops != NULL)
        may = replica_ops_meet(own->ops, own->ops_size, other.ops, other.ops_size);
    replica_buffer_close(&record);
    return may;
}

/* The last delta of that actor, up to seq, for which this commit's answer should wait; seq 0: none. */
static struct replica_dot last_met(const struct commit *commit, const struct attached_volume *attached,
                                   const struct replica_delta *own, const struct replica_actor *actor,
                                   uint64_t seq, struct gossip_update *update)
{
    const uint64_t applied = replica_vector_get(&replica_volume_state(attached->volume)->applied, actor);
    struct replica_dot dot = {.actor = *actor, .seq = seq};
    for (size_t looks = 0; dot.seq > applied; dot.seq--, looks++)
        if ((dot.seq != commit->dot.seq || replica_actor_compare(actor, &commit->dot.actor) != 0) &&
            (looks >= BESIDE_LOOKS_MAX || may_meet(attached, own, &dot, update)))
            return dot;
    dot.seq = 0;
    return dot;
}

void quorum_writer_beside_note(struct commit *commit, const struct attached_volume *attached,
                               const struct replica_vector *held, struct gossip_update *update)
{
    struct replica_delta own;
    assert(commit->dot.seq > 0); /* by which it knows itself among those that are held */
    commit->beside_n = 0;
    if (replica_delta_decode(commit->proposal.data, commit->proposal.size, &own) != 0)
        return;
    for (size_t i = 0; i < held->n; i++) {
        const struct replica_dot dot =
            last_met(commit, attached, &own, &held->entries[i].actor, held->entries[i].seq, update);
        if (dot.seq > 0)
            commit->beside[commit->beside_n++] = dot;
    }
}

bool quorum_writer_beside_awaits(const struct commit *commit, const struct attached_volume *attached)
{
    for (size_t i = 0; i < commit->beside_n; i++)
        if (!replica_vector_covers_dot(&replica_volume_state(attached->volume)->applied, &commit->beside[i]))
            return true;
    return false;
}
