/* The writer's part in a conditional commit. It is prepared like any other, and then only the sequencer
 * (quorum_sequencer.c) is asked to mint it.
 *
 *   PREPARING ─▶ MINTING ─▶ APPLYING
 *                 │   ▲ └─▶ LOSING ─▶ thawed with CONFLICT, once the state that refused it is applied here
 *                 └───┘ with a higher ticket
 *
 * The hlc that the writer journals is only a *ticket*: the sequencer chooses the stamp. Tickets only rise, and so do
 * epochs. A refusal counts only for the latest of both, because an earlier one says nothing about later requests. */
#include "volume/quorum/voter/quorum_sequencer.h"
#include "volume/quorum/voter/quorum_turns.h"
#include "volume/quorum/writer/quorum_writer.h"

#include "cluster/control/control.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/tag.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SILENCE_MS       4000 /* after which a sequencer that seems alive is deposed; it doubles with each one */
#define DEPOSE_MS        500 /* between complaints */
#define CHECK_OPS_PER_MS 20  /* The sequencer of a large commit gets 5 s more for each 100,000 ops. */
#define DOUBLINGS_MAX    8
#define REASON_MAX       600
#define PATH_SHOWN_MAX   400

int quorum_writer_sequence_propose(struct commit *commit, struct replica_delta *proposal)
{
    int rv = 0;
    if (proposal->tag.action == REPLICA_TAG_CREATE && commit->conditions.size == 0 &&
        !REPLICA_MUTANT(TAG_WITHOUT_CONDITION)) {
        const struct replica_tag_path path = replica_tag_pointer_path(proposal->tag.name);
        rv = replica_condition_add(&commit->conditions,
                                   &(struct replica_condition){.kind = REPLICA_CONDITION_ABSENT,
                                                               .name.path = replica_tag_path_of(&path)});
    }
    proposal->conditions = commit->conditions.data;
    proposal->conditions_size = commit->conditions.size;
    return rv;
}

void quorum_writer_sequence_send(const struct gossip_quorum *quorum, const struct commit *commit,
                                 const struct replica_id *voter, bool is_probe, struct gossip_update *update)
{
    struct quorum_sequence sequence = {.commit = commit->id,
                                       .epoch = commit->epoch,
                                       .phase = commit->config_phase,
                                       .ticket = commit->stamp.hlc,
                                       .is_probe = is_probe,
                                       .awaits_turns = commit->sequence.delayed_since_ms != 0,
                                       .voids_ticket =
                                           is_probe && quorum_writer_gone_is_stuck(quorum, commit)};
    assert(commit->conditions.size > 0);
    if (!is_probe)
        sequence.seen = commit->sequence.seen;
    QUORUM_SEND(update, voter, QUORUM_SEQUENCE, &commit->volume, quorum_wire_sequence, &sequence,
                !replica_id_equal(voter, &quorum->table->self));
}

/* Waiting for another writer's turn */

void quorum_writer_sequence_hear_delay(const struct gossip_quorum *quorum, struct commit *commit,
                                       const struct gossip_configuration *configuration,
                                       const struct replica_id *from, struct gossip_update *update)
{
    struct commit_sequence *sequence = &commit->sequence;
    const uint64_t now_ms = quorum->time.now_ms;
    uint64_t bytes, total;
    assert(commit->phase == COMMIT_MINTING);

    if (!gossip_configuration_is_sequencer(configuration, from) || REPLICA_MUTANT(TURN_WITHOUT_NOTICE))
        return;

    /* The sequencer has to learn at once that this writer is willing to wait. */
    if (sequence->delayed_since_ms == 0) {
        sequence->delayed_since_ms = now_ms;
        quorum_writer_mint_send(quorum, commit, update);
    }

    /* A faulty sequencer must not keep the commit from its deadline for ever. */
    if (now_ms > sequence->delayed_since_ms + QUORUM_TURN_WAIT_MS_MAX)
        return;

    sequence->delayed_until_ms = now_ms + 2 * (uint64_t)QUORUM_TURN_NOTICE_MS;
    commit->progress_at_ms = now_ms;
    quorum_writer_prepare_progress(commit, configuration, &bytes, &total);
    quorum_writer_tell_progress(commit, bytes, total, update);
}

/* A silent sequencer */

/* The seats with which the commit could end under another sequencer. No voter gets ready for a stuck commit,
 * but any sequencer can void its ticket. Its lack of progress says nothing against a live sequencer. */
static gossip_seat_set find_usable_seats(const struct gossip_quorum *quorum, const struct commit *commit,
                                         const struct gossip_configuration *configuration)
{
    const struct replica_id *sequencer = gossip_configuration_sequencer(configuration);
    const bool needs_voiding = !replica_stamp_is_zero(&commit->stamp) &&
                               !gossip_member_is_alive(quorum->member, sequencer) &&
                               quorum_writer_gone_is_stuck(quorum, commit);
    gossip_seat_set usable = 0;

    for (size_t i = 0; i < GOSSIP_SEATS_MAX; i++)
        if (commit->answers[i].ready || (needs_voiding && commit->answers[i].any))
            usable |= (gossip_seat_set)1 << i;
    return usable;
}

/* Returns a usable voter other than the sequencer if a majority is usable, and otherwise NULL. */
static const struct replica_id *find_successor(struct gossip_quorum *quorum, const struct commit *commit,
                                               const struct gossip_configuration *configuration)
{
    const struct replica_id *successor = NULL;
    const gossip_seat_set usable = find_usable_seats(quorum, commit, configuration);

    if (!quorum_decides(quorum, configuration, usable))
        return NULL;
    for (size_t i = 0, n = 0; i < configuration->voters_n; i++)
        if ((usable >> i & 1) != 0 &&
            !gossip_configuration_is_sequencer(configuration, &configuration->voters[i]) &&
            gossip_random_below(&quorum->random, ++n) == 0)
            successor = &configuration->voters[i];
    return successor;
}

void quorum_writer_sequence_watch(struct gossip_quorum *quorum, struct commit *commit,
                                  struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    struct commit_sequence *sequence = &commit->sequence;
    const uint64_t now_ms = quorum->time.now_ms;
    if (commit->conditions.size == 0 || volume == NULL || !quorum_writer_prepare_is_current(commit, volume) ||
        (commit->phase != COMMIT_PREPARING && commit->phase != COMMIT_MINTING))
        return;
    const struct gossip_configuration *configuration = &volume->configuration;
    if (sequence->deposed_minting != 0 && sequence->deposed_minting != configuration->minting) {
        sequence->doublings += sequence->doublings < DOUBLINGS_MAX;
        sequence->deposed_minting = 0;
    }
    const uint64_t silence_ms = (SILENCE_MS + commit->op_count / CHECK_OPS_PER_MS) << sequence->doublings;
    const bool is_silent =
        now_ms >= commit->progress_at_ms + silence_ms ||
        !gossip_member_is_alive(quorum->member, gossip_configuration_sequencer(configuration));
    const struct replica_id *successor =
        is_silent && now_ms >= sequence->depose_at_ms ? find_successor(quorum, commit, configuration) : NULL;
    if (successor != NULL) {
        const struct quorum_depose depose = {.epoch = configuration->epoch};
        QUORUM_SEND(update, successor, QUORUM_DEPOSE, &commit->volume, quorum_wire_depose, &depose, false);
        sequence->deposed_minting = configuration->minting;
        sequence->depose_at_ms = now_ms + DEPOSE_MS;
    }
    gossip_update_wake(update, now_ms < sequence->depose_at_ms ? sequence->depose_at_ms : now_ms + DEPOSE_MS);
}

/* Losing */

static void describe_conflict(const struct gossip_quorum *quorum, const struct commit *commit,
                              char ret_reason[REASON_MAX])
{
    const struct replica_path path = {commit->conflict.path, strlen(commit->conflict.path)};
    const char *outcome = quorum_writer_prepare_describe_outcome(quorum, commit);
    struct replica_path tag;
    if (replica_tag_of_pointer(path, &tag))
        snprintf(ret_reason, REASON_MAX, "another commit has changed the tag %.*s; %s", (int)tag.size,
                 tag.text, outcome);
    else if (path.size == 0 || replica_tag_is_reserved(path))
        snprintf(ret_reason, REASON_MAX, "another commit has changed %s; %s",
                 path.size == 0 ? "a file with several hard links" : "a record that this commit depends on",
                 outcome);
    else
        snprintf(ret_reason, REASON_MAX, "another commit has changed /%.*s; %s", PATH_SHOWN_MAX, path.text,
                 outcome);
}

int quorum_writer_sequence_lose(struct gossip_quorum *quorum, struct commit *commit, uint64_t deadline_ms,
                                struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    char reason[REASON_MAX];
    assert(commit->phase == COMMIT_LOSING);
    if (volume != NULL)
        (void)gossip_configuration_take(&volume->configuration, &commit->sequence.refused_at);
    if (attached == NULL || REPLICA_MUTANT(CONFLICT_BEFORE_VISIBLE) ||
        replica_vector_covers(&replica_volume_state(attached->volume)->applied,
                              &commit->sequence.refused_at)) {
        if (quorum_writer_reconcile_may_repeat(quorum, commit))
            return quorum_writer_reconcile_repeat(quorum, commit, update);
        describe_conflict(quorum, commit, reason);
        return quorum_writer_end_fail(quorum, commit, REPLICA_E_CONFLICT, reason, update);
    }
    if (quorum->time.now_ms >= deadline_ms)
        return quorum_writer_end_fail(
            quorum, commit, REPLICA_E_UNAVAILABLE,
            "a condition of the commit does not hold, and this node could not fetch "
            "the conflicting commit in time; nothing was committed",
            update);
    gossip_update_wake(update, deadline_ms);
    return 0;
}

static int begin_losing(struct gossip_quorum *quorum, struct commit *commit,
                        const struct quorum_conflict *answer,
                        const struct gossip_configuration *configuration, struct gossip_update *update)
{
    struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    struct replica_vector *applied = &commit->sequence.refused_at;
    bool rose = false;
    *applied = answer->applied;
    if (!gossip_configuration_take(configuration, applied))
        return REPLICA_E_MALFORMED;
    commit->conflict = answer->conflict;
    if (commit->wants_turn)
        quorum_turns_ask(quorum, &commit->volume,
                         (struct replica_path){commit->conflict.path, strlen(commit->conflict.path)}, update);
    quorum_writer_enter(commit, COMMIT_LOSING);
    commit->progress_at_ms = quorum->time.now_ms;
    update->again = true;
    if (attached == NULL)
        return 0;
    if (replica_volume_commit(attached->volume, applied, &update->log, &rose) != 0 ||
        replica_vector_join(&attached->target, applied) != 0)
        return REPLICA_E_MALFORMED;
    if (rose)
        gossip_update_note(update, GOSSIP_NOTE_COMMITTED, &commit->volume, NULL, NULL);
    attached->quiet_until_ms = 0;
    gossip_update_note(update, GOSSIP_NOTE_PULL, &commit->volume,
                       gossip_configuration_sequencer(configuration), NULL);
    return 0;
}

static int raise_ticket(struct gossip_quorum *quorum, struct commit *commit, uint64_t void_hlc,
                        struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    commit->stamp.hlc = void_hlc + 1;
    const int rv = view == NULL ? 0 : replica_view_commit_stamp(view, &commit->stamp, &update->log);
    if (rv == 0)
        quorum_writer_mint_send(quorum, commit, update);
    return rv;
}

int quorum_writer_sequence_receive(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                   struct replica_pack_reader *reader, struct commit *commit,
                                   const struct gossip_volume *volume, struct gossip_update *update)
{
    struct quorum_conflict answer = {.epoch = 0};
    if (REPLICA_READ(reader, quorum_wire_conflict, &answer) != 0)
        return REPLICA_E_MALFORMED;
    if (!gossip_configuration_has_seat(&volume->configuration, &event->message.from->store))
        return REPLICA_E_DENIED;
    if (commit->conditions.size == 0 ||
        ((answer.epoch != commit->epoch || answer.ticket != commit->stamp.hlc ||
          !gossip_configuration_is_sequencer(&volume->configuration, &event->message.from->store)) &&
         !REPLICA_MUTANT(CONFLICT_OF_ANY_TICKET)))
        return 0;
    /* Nobody may be listening, so the view's next commit reverts and names the files. */
    if (answer.void_hlc != 0 && quorum_writer_gone_is_stuck(quorum, commit))
        return quorum_writer_end_fail(quorum, commit, REPLICA_E_EXPIRED, QUORUM_DATA_LOST, update);
    if (commit->phase != COMMIT_MINTING)
        return 0;
    return answer.void_hlc != 0 ? raise_ticket(quorum, commit, answer.void_hlc, update)
                                : begin_losing(quorum, commit, &answer, &volume->configuration, update);
}
