/* A node that joins a volume's voters copies their leases, one at a time, and then fetches the leased data that it lacks.
 * Until then it does not report that it is current, so the change of voters waits (quorum_report.c).
 *
 * The holders could not do this themselves: they may be offline, and the new voter cannot verify a file whose version has
 * expired. It asks all voters (cluster/rpc/lists.h) until each has listed its leases or is silent, and repeats that *pass*
 * until the complete lists are enough. */
#include "retention/handover.h"

#include "cluster/readers/readers.h"
#include "cluster/rpc/lists.h"
#include "replica/mutant.h"

#include <stdlib.h>

#define REPEAT_MS 250
#define SILENT_MS 2000
#define CHECK_MS  100

struct handover {
    struct gossip_rpc_call call; /* Its volume is the handover's. */
    struct replica_link link;
    uint64_t epoch, check_ms, pass_ms;
    struct handover_position {
        struct lease_key after;
        size_t leases_n;
    } positions[GOSSIP_VOTERS_MAX]; /* by target */
    struct replica_vector goal;     /* what the voters with leases had applied */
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
    struct handover_question question = {
        gossip_rpc_number(call), ((const struct handover *)call)->positions[lists_index(call, to)].after};
    question.after.volume = call->volume;
    REPLICA_ENCODE(out, leased_wire_handover_question, &question);
    return true;
}

static const struct gossip_rpc_kind QUESTION = {.module = GOSSIP_MODULE_REPLICATION,
                                                .type = MESSAGE_HANDOVER_ASK,
                                                .skips_offline = true,
                                                .first_repeat_ms =
                                                    50, /* The voter may not know of the change yet. */
                                                .repeat_ms = REPEAT_MS,
                                                .encode = encode_handover_question};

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
    handover->call =
        (struct gossip_rpc_call){.kind = &QUESTION,
                                 .id = gossip_rpc_id(retention->leased.seed + ++retention->leased.rounds),
                                 .volume = *id,
                                 .silence_ms = SILENT_MS};
    handover->epoch = volume->configuration.epoch;
    replica_list_append(&retention->leased.handovers, &handover->link);
    retention->running->update->again = true;
    return lists_add_voters(&handover->call, &volume->configuration, &retention->self);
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

static int continue_handover(struct gossip_retention *retention, struct handover *handover, uint64_t now_ms,
                             struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(retention->control, &handover->call.volume);
    struct attached_volume *attached = attached_volume_find(retention->table, &handover->call.volume);
    if (attached == NULL || !is_joining(retention, volume)) {
        drop_handover(&retention->leased, handover);
        return 0;
    }
    if (handover->check_ms == 0 && !REPLICA_MUTANT(LEASES_NOT_HANDED_OVER) &&
        (handover->pass_ms == 0 || !lists_are_majority(&handover->call, &volume->configuration))) {
        if (now_ms < handover->pass_ms) {
            gossip_update_wake(update, handover->pass_ms);
            return 0;
        }
        handover->pass_ms = now_ms + REPEAT_MS;
        return gossip_rpc_start(retention->rpc, &handover->call);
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
    struct handover_position *position = &handover->positions[lists_index(&handover->call, from)];
    if (!answer.has_lease || position->leases_n >= LEASES_MAX) {
        (void)gossip_rpc_accept(&handover->call, from);
        return 0;
    }
    /* An answer to an earlier question is as good as any if it passes the position, because it skips no lease. */
    const struct lease_key key = {position->after.volume, answer.lease.owner.store, answer.lease.list.id};
    if (volume == NULL || answer.purges_n < replica_purge_state(volume)->records_n ||
        retention_leased_compare(&key, &position->after) <= 0)
        return 0;
    *position = (struct handover_position){key, position->leases_n + 1};
    if (replica_vector_join(&handover->goal, &answer.applied) != 0)
        handover->goal = answer.applied;
    lists_ask_next(&handover->call, from);
    return retention_leased_import(retention, &answer, update);
}

void retention_handover_close(struct retention_leased *leased)
{
    REPLICA_LIST_EACH (struct handover, handover, &leased->handovers, link)
        drop_handover(leased, handover);
}
