/* A node that joins a volume's voters copies their leases, one at a time, and then fetches the leased data that it lacks.
 * Until then it does not report that it is current, so the change of voters waits (quorum_report.c).
 *
 * The holders could not do this themselves: they may be offline, and the new voter cannot verify a file whose version has
 * expired. It asks the voters in turn, and repeats that *pass* until a majority has listed all its leases. */
#include "retention/handover.h"

#include "cluster/readers/readers.h"
#include "replica/mutant.h"

#include <stdlib.h>

#define REPEAT_MS 250
#define SILENT_MS 2000
#define CHECK_MS  100

struct handover {
    struct gossip_rpc_call call; /* to the voter in hand; its volume is the handover's */
    struct replica_link link;
    uint64_t epoch, check_ms, pass_ms;
    size_t voters_asked, leases_n; /* in this pass; from the voter in hand */
    gossip_seat_set finished;      /* the voters that have listed all their leases */
    struct lease_key after;
    struct replica_vector goal; /* what the voters with leases had applied */
};

static bool is_joining(const struct gossip_retention *retention, const struct gossip_volume *volume)
{
    return volume != NULL && volume->configuration.phase == GOSSIP_PHASE_LEARNING &&
           gossip_configuration_has_seat(&volume->configuration, &retention->self) &&
           !gossip_configuration_is_voter(&volume->configuration, &retention->self);
}

bool retention_handover_can_answer(const struct gossip_retention *retention, const struct replica_id *voter)
{
    struct gossip_member_record record;
    return gossip_member_is_alive(retention->rpc->member, voter) &&
           gossip_member_find(retention->rpc->member, voter, &record) &&
           record.store_state != GOSSIP_STORE_FAILED;
}

static struct handover *find_handover(const struct gossip_retention *retention,
                                      const struct replica_id *volume)
{
    REPLICA_LIST_EACH (struct handover, handover, &retention->leased.handovers, link)
        if (replica_id_equal(&handover->call.volume, volume))
            return handover;
    return NULL;
}

static void drop_handover(struct retention_leased *leased, struct handover *handover)
{
    replica_list_remove(&leased->handovers, &handover->link);
    gossip_rpc_close(&handover->call);
    free(handover);
}

static bool encode_handover_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                                     struct replica_buffer *out)
{
    const struct handover_question question = {gossip_rpc_number(call),
                                               ((const struct handover *)call)->after};
    (void)to;
    REPLICA_ENCODE(out, leased_wire_handover_question, &question);
    return true;
}

static const struct gossip_rpc_kind QUESTION = {.module = GOSSIP_MODULE_REPLICATION,
                                                .type = MESSAGE_HANDOVER_ASK,
                                                .features = GOSSIP_FEATURE_LIFETIMES,
                                                .first_repeat_ms =
                                                    50, /* The voter may not know of the change yet. */
                                                .repeat_ms = REPEAT_MS,
                                                .encode = encode_handover_question};

static int ask_voter(struct gossip_retention *retention, struct handover *handover, struct replica_id voter)
{
    gossip_rpc_close(&handover->call);
    handover->call.id = gossip_rpc_id(retention->leased.seed + ++retention->leased.rounds);
    return gossip_rpc_add(&handover->call, &voter) == NULL
               ? REPLICA_E_NOMEM
               : gossip_rpc_start(retention->rpc, &handover->call);
}

int retention_handover_notify(struct gossip_retention *retention, const struct replica_id *id)
{
    const struct gossip_volume *volume = gossip_control_volume(retention->control, id);
    const struct attached_volume *attached = attached_volume_find(retention->table, id);
    if (!is_joining(retention, volume) || attached == NULL ||
        attached->trim.handover_epoch == volume->configuration.epoch)
        return 0;
    struct handover *handover = find_handover(retention, id);
    if (handover != NULL && handover->epoch == volume->configuration.epoch)
        return 0;
    if (handover != NULL)
        drop_handover(&retention->leased, handover);
    handover = calloc(1, sizeof *handover);
    if (handover == NULL)
        return REPLICA_E_NOMEM;
    handover->call = (struct gossip_rpc_call){.kind = &QUESTION, .volume = *id, .silence_ms = SILENT_MS};
    handover->epoch = volume->configuration.epoch;
    replica_list_append(&retention->leased.handovers, &handover->link);
    retention->running->update->again = true;
    return 0;
}

bool retention_handover_is_behind(const struct gossip_retention *retention, const struct replica_id *volume)
{
    const struct handover *handover = find_handover(retention, volume);
    const struct replica_volume *replica = attached_volume_replica(retention->table, volume);
    return handover != NULL && replica != NULL &&
           (handover->check_ms == 0 ||
            !replica_vector_covers(&replica_volume_state(replica)->held, &handover->goal) ||
            !replica_vector_covers(&replica_volume_state(replica)->applied, &handover->goal));
}

/* Older voters have no leases, and count as finished. The others need a majority of their own, unless the rest of them cannot
 * answer: it must remain possible to replace these. */
static bool has_enough_lists(const struct gossip_retention *retention, const struct handover *handover,
                             const struct gossip_configuration *configuration)
{
    const gossip_seat_set older = readers_older_seats(retention->control, configuration);
    size_t finished_n = 0, older_n = 0, awaited_n = 0;
    for (size_t i = 0; i < configuration->voters_n; i++) {
        if ((handover->finished >> i & 1) != 0)
            finished_n++;
        else if ((older >> i & 1) != 0)
            older_n++;
        else
            awaited_n += retention_handover_can_answer(retention, &configuration->voters[i]);
    }
    return finished_n + older_n > configuration->voters_n / 2 &&
           (finished_n > (configuration->voters_n - older_n) / 2 || awaited_n == 0);
}

static int continue_pass(struct gossip_retention *retention, struct handover *handover,
                         const struct gossip_volume *volume, struct gossip_update *update)
{
    const size_t i = handover->voters_asked++;
    update->again = true;
    if ((handover->finished >> i & 1) != 0)
        return 0;
    handover->after = (struct lease_key){.volume = volume->id};
    handover->leases_n = 0;
    return ask_voter(retention, handover, volume->configuration.voters[i]);
}

static int continue_handover(struct gossip_retention *retention, struct handover *handover, uint64_t now_ms,
                             struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(retention->control, &handover->call.volume);
    struct attached_volume *attached = attached_volume_find(retention->table, &handover->call.volume);
    if (attached == NULL || !is_joining(retention, volume)) {
        drop_handover(&retention->leased, handover);
        return 0;
    }
    if (handover->check_ms == 0 && !REPLICA_MUTANT(LEASES_NOT_HANDED_OVER)) {
        if (now_ms < handover->pass_ms) {
            gossip_update_wake(update, handover->pass_ms);
            return 0;
        }
        if (handover->voters_asked < volume->configuration.voters_n)
            return continue_pass(retention, handover, volume, update);
        if (!has_enough_lists(retention, handover, &volume->configuration)) {
            handover->voters_asked = 0;
            handover->pass_ms = now_ms + REPEAT_MS;
            gossip_update_wake(update, handover->pass_ms);
            return 0;
        }
    }
    if (now_ms >= handover->check_ms) {
        handover->check_ms = now_ms + CHECK_MS;
        attached->trim.handover_lacking = retention_leased_files_lacking(retention, &volume->id);
    }
    if (attached->trim.handover_lacking > 0) {
        gossip_update_wake(update, handover->check_ms);
        return 0;
    }
    attached->trim.handover_epoch = handover->epoch;
    drop_handover(&retention->leased, handover);
    return 0;
}

int retention_handover_continue(struct gossip_retention *retention, uint64_t now_ms,
                                struct gossip_update *update)
{
    int rv = 0;
    REPLICA_LIST_EACH (struct handover, handover, &retention->leased.handovers, link)
        if (rv == 0 && !gossip_rpc_is_running(&handover->call))
            rv = continue_handover(retention, handover, now_ms, update);
    return rv;
}

/* A voter that is carrying out a purge may still have leases on purged files, so it does not answer. */
int retention_handover_receive_question(void *context, const struct gossip_message *message,
                                        struct gossip_update *update)
{
    const struct gossip_retention *retention = context;
    struct handover_question question;
    if (REPLICA_DECODE(message->payload, message->size, leased_wire_handover_question, &question) != 0)
        return REPLICA_E_MALFORMED;
    const struct replica_volume *volume = attached_volume_replica(retention->table, &question.after.volume);
    if (volume == NULL ||
        !gossip_rpc_permits(retention->rpc, message->from, &question.after.volume, GOSSIP_RPC_HAS_SEAT))
        return 0;
    struct handover_answer answer = {.round = question.round,
                                     .purges_n = replica_purge_state(volume)->records_n,
                                     .applied = replica_volume_state(volume)->applied};
    retention_leased_export(retention, &question.after, &answer);
    if (!answer.has_lease || !replica_purge_state(volume)->is_due)
        GOSSIP_RPC_SEND(update, &message->from->store, GOSSIP_MODULE_REPLICATION, MESSAGE_HANDOVER,
                        leased_wire_handover_answer, &answer, false);
    return 0;
}

int retention_handover_receive_answer(void *context, const struct gossip_message *message,
                                      struct gossip_update *update)
{
    struct gossip_retention *retention = context;
    const struct replica_id *from = &message->from->store;
    struct handover_answer answer;
    if (REPLICA_DECODE(message->payload, message->size, leased_wire_handover_answer, &answer) != 0)
        return REPLICA_E_MALFORMED;
    struct handover *handover =
        (struct handover *)gossip_rpc_match(retention->rpc, &QUESTION, gossip_rpc_id(answer.round), from);
    if (handover == NULL)
        return 0;
    const struct replica_volume *volume = attached_volume_replica(retention->table, &handover->call.volume);
    if (answer.has_lease && !replica_id_equal(&answer.lease.list.volume, &handover->call.volume))
        return REPLICA_E_MALFORMED;
    const bool is_finished = !answer.has_lease || ++handover->leases_n > LEASES_MAX;
    if (is_finished || volume == NULL || answer.purges_n < replica_purge_state(volume)->records_n) {
        handover->finished |= (gossip_seat_set)is_finished << (handover->voters_asked - 1);
        (void)gossip_rpc_accept(&handover->call, from);
        return 0;
    }
    handover->goal = answer.applied;
    handover->after.holder = answer.lease.owner.store;
    handover->after.id = answer.lease.list.id;
    const int rv = retention_leased_import(retention, &answer, update);
    return rv != 0 ? rv : ask_voter(retention, handover, *from);
}

void retention_handover_close(struct retention_leased *leased)
{
    REPLICA_LIST_EACH (struct handover, handover, &leased->handovers, link)
        drop_handover(leased, handover);
}
