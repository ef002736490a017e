/* What a change of voters does to a volume here (gossip/configuration.h): actors end, and with them whatever
 * waits for a delta that never was; and who has no seat any more lets go of what it kept for writers. */
#include "volume/quorum/voter/quorum_voter.h"

#include "replica/mutant.h"
#include "volume/replication/image.h"

static int keep_discarded(void *context, const uint8_t *proposal, size_t n)
{
    return quorum_proposals_keep_again(context, proposal, n);
}

/* Scans of what is no delta any more. */
static void drop_aheads(struct attached_voting *voting, const struct gossip_configuration *configuration)
{
    for (size_t i = voting->aheads_n; i > 0; i--)
        if (!gossip_configuration_admits(configuration, &voting->aheads[i - 1].dot)) {
            replica_closure_close(&voting->aheads[i - 1].closure);
            voting->aheads[i - 1] = voting->aheads[--voting->aheads_n];
        }
}

/* What others wait for, as far as it can still come. */
static void cut_targets(struct attached_voting *voting, const struct gossip_configuration *configuration)
{
    for (size_t i = 0; i < voting->followers_n; i++)
        (void)gossip_configuration_take(configuration, &voting->followers[i].target);
}

/* This store has no seat any more. Its contents may be evicted like any cache's, so it must not say that it
 * holds them if it gets a seat again. */
static void hold_nothing(struct attached_volume *attached, struct gossip_update *update)
{
    const struct replica_vector *held = &replica_volume_state(attached->volume)->held;
    if (held->n == 0 && held->since == 0)
        return;
    replica_volume_hold_nothing(attached->volume, &update->log);
    replica_vector_clear(&attached->durable);
    for (size_t i = 0; i < attached->marks_n; i++)
        replica_vector_clear(&attached->marks[i].held);
    if (attached->voting != NULL)
        quorum_learn_stop(attached->voting);
}

/* A store without a seat is sent committed deltas only, and would keep others for ever: those that were on
 * their way when it lost its seat, or that it minted itself with amnesia. What counts of them the voters
 * have. */
static int forget_uncommitted(struct attached_volume *attached, struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    const struct replica_vector stored = state->stored;
    int rv = 0;
    for (size_t i = 0; i < stored.n && rv == 0 && !image_is_coming(attached); i++) {
        const struct replica_actor *actor = &stored.entries[i].actor;
        uint64_t committed = replica_vector_get(&state->committed, actor);
        for (uint64_t seq = stored.entries[i].seq; seq > committed && rv == 0; seq--, update->reads++)
            rv = replica_volume_forget(attached->volume, actor, &update->log);
    }
    return rv;
}

int quorum_change_follow(struct gossip_quorum *quorum, struct attached_volume *attached,
                         const struct gossip_volume *volume, struct gossip_update *update)
{
    const struct gossip_configuration *configuration = &volume->configuration;
    struct attached_voting *voting = attached->voting;
    struct replica_vector before = replica_volume_state(attached->volume)->committed;
    int rv;
    audit_follow_change(attached, configuration, &quorum->table->self, update);
    if (attached->audit.foreign) { /* this configuration says nothing about the deltas that are here */
        hold_nothing(attached, update);
        return 0;
    }
    rv = attached_volume_end(attached, configuration, &quorum->table->self,
                             voting == NULL ? NULL : keep_discarded, voting, &update->reads, &update->log);
    if (rv != 0)
        return rv;
    if (!gossip_configuration_has_seat(configuration, &quorum->table->self)) {
        hold_nothing(attached, update);
        rv = forget_uncommitted(attached, update);
        if (rv != 0)
            return rv;
    }
    if (!replica_vector_equal(&before, &replica_volume_state(attached->volume)->committed))
        gossip_update_note(update, GOSSIP_NOTE_COMMITTED, &attached->id, NULL, NULL);
    if (voting == NULL)
        return 0;
    /* A second dot of an applied commit may have been cut off. */
    attached->may_have_strays |= before.since < replica_volume_state(attached->volume)->committed.since &&
                                 !REPLICA_MUTANT(CUT_WITHOUT_PROPOSALS);
    drop_aheads(voting, configuration);
    cut_targets(voting, configuration);
    quorum_mint_tell_ended(attached, configuration, update);
    return 0;
}

int quorum_change_open(struct gossip_quorum *quorum, const struct gossip_volume *volume,
                       struct gossip_update *update, struct attached_volume **ret_attached)
{
    bool fresh = attached_volume_find(quorum->table, &volume->id) == NULL;
    int rv = attached_volume_open(quorum->table, &volume->id, &update->log, ret_attached);
    return rv != 0 || !fresh ? rv : quorum_change_follow(quorum, *ret_attached, volume, update);
}
