/* Routing inside the module, and what its parts share. */
#include "volume/quorum/admission/quorum_admission.h"
#include "volume/quorum/admission/quorum_halves.h"
#include "volume/quorum/group/quorum_group.h"
#include "volume/quorum/reader/quorum_cut.h"

#include "cluster/control/control.h"
#include "gossip/answer.h"
#include "gossip/scope.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/quorum/early/quorum_early.h"
#include "volume/quorum/partial/quorum_partial.h"
#include "volume/quorum/partial/quorum_release.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void gossip_quorum_options_default(struct gossip_quorum_options *options)
{
    options->retry_ms = 500;
    options->deadline_ms = 30000;
    options->away_ms = 2000;
    options->lease_ms = GOSSIP_LEASE_MS;
    options->partial_inodes_min = 2000;
    options->slice_size_max = REPLICA_SLICE_SIZE_MAX;
    options->learn_bytes_per_s = (uint64_t)64
                                 << 20; /* half of what 1 Gbit/s carries: readers want the rest */
}

void gossip_quorum_init(struct gossip_quorum *quorum, const struct gossip_quorum_options *options,
                        struct attached_volume_table *table, struct gossip_replication *replication,
                        const struct gossip_member *member, const struct gossip_control *control,
                        struct replica_views *views, const struct gossip_principal *self, uint64_t seed)
{
    memset(quorum, 0, sizeof *quorum);
    quorum->options = *options;
    quorum->table = table;
    quorum->replication = replication;
    quorum->member = member;
    quorum->control = control;
    quorum->views = views;
    quorum->self = *self;
    gossip_random_init(&quorum->random, seed, GOSSIP_STREAM_QUORUM);
    quorum->rounds = gossip_random_next(&quorum->random) >>
                     16; /* a late answer to an earlier life fits no round of this one */
    quorum->rounds_before = quorum->rounds;
}

void gossip_quorum_close(struct gossip_quorum *quorum)
{
    for (size_t i = 0; i < quorum->commits_n; i++)
        quorum_writer_free(quorum->commits[i]);
    while (quorum->reloads_n > 0)
        quorum_reader_end_remove(quorum, quorum->reloads[0]);
    quorum_partial_close(quorum);
    quorum_release_close(quorum);
    quorum_group_close(quorum);
    quorum_admission_close(quorum);
    quorum_early_close(quorum);
    free(quorum->commits);
    free(quorum->reloads);
    replica_buffer_close(&quorum->layers.position);
    free(quorum->offers);
    free(quorum->offered);
    memset(quorum, 0, sizeof *quorum);
}

int quorum_seat(const struct gossip_configuration *configuration, const struct replica_id *store)
{
    struct gossip_seats seats;
    gossip_configuration_seats(configuration, &seats);
    return gossip_seats_index(&seats, store);
}

size_t quorum_asked(const struct gossip_configuration *configuration, struct gossip_seats *ret_seats)
{
    gossip_configuration_seats(configuration, ret_seats);
    if (configuration->phase == GOSSIP_PHASE_SEALED)
        return 0;
    return configuration->phase == GOSSIP_PHASE_JOINT ? ret_seats->n : configuration->voters_n;
}

/* Voters that seem dead count among those of whom a majority is needed: two sides of a partition, each of
 * which takes the other for dead, would otherwise both decide. */
bool quorum_decides(const struct gossip_quorum *quorum, const struct gossip_configuration *configuration,
                    gossip_seat_set seats)
{
    if (REPLICA_MUTANT(SUSPICION_SHRINKS_QUORUM))
        for (size_t i = 0; i < configuration->voters_n; i++)
            if (!replica_id_equal(&configuration->voters[i], &quorum->table->self) &&
                !gossip_member_is_alive(quorum->member, &configuration->voters[i]))
                seats |= (gossip_seat_set)1 << i;
    return (configuration->phase != GOSSIP_PHASE_SEALED || REPLICA_MUTANT(COUNT_WHILE_SEALED)) &&
           gossip_configuration_decides(configuration, seats);
}

bool quorum_heard_of(const struct gossip_volume *volume, uint64_t epoch, uint64_t phase,
                     const struct replica_id *from, struct gossip_update *update)
{
    const struct gossip_configuration *here = &volume->configuration;
    if (epoch < here->epoch || (epoch == here->epoch && phase <= (uint64_t)here->phase))
        return false;
    gossip_update_note(update, GOSSIP_NOTE_BEHIND, &volume->id, from, NULL);
    return true;
}

void quorum_answer_code(struct gossip_update *update, uint64_t token, int code, const char *reason,
                        bool durable)
{
    assert(code < 0);
    if (token != 0)
        gossip_answer_fail(update, token, code, reason, durable);
}

bool quorum_may(const struct gossip_quorum *quorum, const struct replica_id *volume, bool write,
                uint64_t token, struct gossip_update *update)
{
    const struct gossip_volume *entry = gossip_control_volume(quorum->control, volume);
    char reason[192 + GOSSIP_VOLUME_NAME_MAX];
    if (entry == NULL || gossip_scope_allows(&quorum->self, entry, write))
        return true;
    if (gossip_scope_covers(&quorum->self, entry, write))
        snprintf(reason, sizeof reason, "volume %s " GOSSIP_SCOPE_NOT_ENCRYPTED, entry->name);
    else
        snprintf(reason, sizeof reason, "this node's credential may not %s the volume \"%s\"",
                 write ? "write to" : "read", entry->name);
    quorum_answer_code(
        update, token, REPLICA_E_DENIED,
        gossip_scope_is_masked(entry) ? "this node's credential no longer covers the volume" : reason, false);
    return false;
}

static bool commit_refers(const struct commit *commit, const struct replica_content_id *content)
{
    return (commit->ops_content.length > 0 && replica_content_id_equal(&commit->ops_content, content)) ||
           quorum_writer_reconcile_refers(commit, content);
}

bool gossip_quorum_refers(const struct gossip_quorum *quorum, const struct replica_id *volume,
                          const struct replica_content_id *content)
{
    for (size_t i = 0; i < quorum->commits_n; i++)
        if ((volume == NULL || replica_id_equal(&quorum->commits[i]->volume, volume)) &&
            commit_refers(quorum->commits[i], content))
            return true;
    return quorum_offer_refers(quorum, volume, content) || quorum_admission_refers(quorum, volume, content);
}

/* Messages that count only from a volume's voters, whose credential must allow that still. */
static bool says_what_voters_say(uint8_t type)
{
    return type == QUORUM_PREPARED || type == QUORUM_OUTCOME || type == QUORUM_REPLICATE ||
           type == QUORUM_HELD || type == QUORUM_CUT_PART || type == QUORUM_RETURN || type == QUORUM_HEARD ||
           type == QUORUM_GROUP_NEWS || type == QUORUM_CONFLICT || type == QUORUM_SNAPSHOT ||
           type == QUORUM_SLICE;
}

static int route_message(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                         struct gossip_update *update)
{
    if (says_what_voters_say(event->message.type) && event->message.from->role != GOSSIP_ROLE_VOTER &&
        !REPLICA_MUTANT(BELIEVE_ANY_VOTER))
        return REPLICA_E_DENIED;
    if (event->message.type == QUORUM_PREPARE) /* A writer has data without having read any. */
        replication_note_sender(quorum->replication, &event->message);
    switch (event->message.type) {
    case QUORUM_PREPARE:
    case QUORUM_MINT:
    case QUORUM_REPLICATE:
    case QUORUM_ASK:
    case QUORUM_OFFER:
    case QUORUM_ABANDON:
    case QUORUM_RETURN:
    case QUORUM_HEARD:
    case QUORUM_GROUP_JOIN:
    case QUORUM_SEQUENCE:
    case QUORUM_DEPOSE:
        return quorum_voter_message(quorum, event, update);
    case QUORUM_PREPARED:
    case QUORUM_OUTCOME:
    case QUORUM_CONFLICT:
        return quorum_writer_message(quorum, event, update);
    case QUORUM_GROUP_NEWS:
        return quorum_group_member_receive(quorum, event, update);
    case QUORUM_HELD:
        return quorum_reader_receive_held(quorum, event, update);
    case QUORUM_CUT_ASK:
        return quorum_cut_serve(quorum, event, update);
    case QUORUM_CUT_PART:
        return quorum_cut_receive_part(quorum, event, update);
    case QUORUM_SNAPSHOT_ASK:
    case QUORUM_SLICE_ASK:
        return quorum_partial_serve(quorum, &event->message, update);
    case QUORUM_SNAPSHOT:
    case QUORUM_SLICE:
        return quorum_partial_ask_receive(quorum, &event->message, update);
    case QUORUM_VOUCH_ASK:
    case QUORUM_VOUCH:
        return quorum_challenge_receive(quorum, &event->message, update);
    case QUORUM_HALVES_ASK:
        return quorum_halves_serve(quorum, &event->message, update);
    case QUORUM_HALVES:
        return quorum_admission_receive_halves(quorum, &event->message, update);
    case QUORUM_REFUSED:
        return quorum_reader_receive_refusal(quorum, event, update);
    default:
        return REPLICA_E_MALFORMED;
    }
}

static int step(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                struct gossip_update *update)
{
    int rv;
    quorum->batch = event->batch;
    quorum->time = event->time;
    if (event->kind == GOSSIP_QUORUM_EVENT_START) {
        quorum_amnesia_begin_life(quorum, event->time);
        quorum->layers.is_due = true;
    }
    switch (event->kind) {
    case GOSSIP_QUORUM_EVENT_MESSAGE:
        return route_message(quorum, event, update);
    case GOSSIP_QUORUM_EVENT_FAILED:
        quorum->failed = event->code != 0 ? event->code : REPLICA_E_IO;
        return 0;
    default:
        break;
    }
    /* After a failure of the store only those go on who read what is here (peer_failed.c): all others would
     * write. */
    assert(quorum->failed == 0 || event->kind == GOSSIP_QUORUM_EVENT_OPEN ||
           event->kind == GOSSIP_QUORUM_EVENT_CANCEL);
    rv = quorum_offer_event(quorum, event, update);
    if (rv == 0)
        rv = quorum_early_event(quorum, event, update);
    if (rv != 0)
        return rv;
    if (event->kind == GOSSIP_QUORUM_EVENT_TIMER && !quorum->lost)
        quorum_amnesia_look_for_twin(quorum, event->time, update);
    if (event->kind == GOSSIP_QUORUM_EVENT_TIMER)
        quorum_audit_tick(quorum, event->time, update);
    rv = quorum_voter_event(quorum, event, update);
    if (rv == 0)
        rv = quorum_admission_event(quorum, event, update);
    if (rv == 0)
        rv = quorum_writer_event(quorum, event, update);
    if (rv == 0)
        rv = quorum_group_event(quorum, event, update);
    if (rv == 0)
        rv = quorum_partial_event(quorum, event, update);
    if (rv == 0)
        rv = quorum_release_event(quorum, event, update);
    if (rv == 0)
        rv = quorum_reader_event(quorum, event, update);
    if (rv == 0 && event->kind == GOSSIP_QUORUM_EVENT_START)
        rv = quorum_cut_erase_lost(quorum, update);
    if (rv == 0 && event->kind == GOSSIP_QUORUM_EVENT_TIMER)
        rv = quorum_cut_erase_unused(quorum, update);
    return rv;
}

int gossip_quorum_step(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                       struct gossip_update *update)
{
    int rv = step(quorum, event, update);
    update->renew = update->renew || quorum->lost;
    return rv;
}
