/* Verdicts, and the outcomes that copies receive.
 *
 * A verdict is the outcome of a DECIDE proposal whose id is the attempt. The log applies each id once, so the first
 * verdict wins. A copy keeps the same ring of outcomes as the members, and receives the new ones with each pull.
 * Verdicts change no volume and start no rumour: they cost an uninvolved node about 50 bytes in its next pull. */
#include "cluster/control/control.h"

uint64_t gossip_control_index(const struct gossip_control *control)
{
    return control->registry.complete;
}

int gossip_control_verdict(const struct gossip_control *control, const struct replica_id *attempt,
                           uint64_t base, uint64_t *ret_verdict)
{
    const struct control_outcome *outcome = control_registry_outcome(&control->registry, attempt);
    if (base < control->registry.forgotten && (outcome == NULL || !control_record_is_verdict(outcome)))
        return REPLICA_E_EXPIRED;
    if (outcome == NULL)
        return REPLICA_E_NOTFOUND;
    *ret_verdict = outcome->verdict; /* If another kind of proposal took the id, that is an abort. */
    return 0;
}

void control_verdict_announce(struct gossip_update *update)
{
    gossip_update_note(update, GOSSIP_NOTE_VERDICT, NULL, NULL, NULL);
}

struct control_outcomes control_verdict_list(const struct control_registry *registry, uint64_t since,
                                             struct replica_buffer *encoded)
{
    size_t first = registry->outcomes_n;
    while (first > 0 && control_registry_outcome_at(registry, first - 1)->index > since)
        first--;
    for (size_t i = first; i < registry->outcomes_n; i++)
        REPLICA_ENCODE(encoded, control_record_code_outcome, control_registry_outcome_at(registry, i));
    return (struct control_outcomes){.since = since,
                                     .forgotten = since == CONTROL_SINCE_NONE ? 0 : registry->forgotten,
                                     .items = record_items_of(encoded, registry->outcomes_n - first)};
}

bool control_verdict_are_valid(struct control_outcomes outcomes, uint64_t index)
{
    struct control_outcome outcome;
    for (size_t i = 0; i < outcomes.items.n; i++)
        if (REPLICA_READ(&outcomes.items.reader, control_record_code_outcome, &outcome) != 0 ||
            !control_record_code_valid(outcome.code) || outcome.index > index)
            return false;
    return true;
}

static uint64_t newest_index(const struct control_registry *registry)
{
    return registry->outcomes_n == 0 ? 0
                                     : control_registry_outcome_at(registry, registry->outcomes_n - 1)->index;
}

size_t control_verdict_copy(struct gossip_control *control, const struct control_outcomes *outcomes,
                            struct gossip_update *update)
{
    struct control_registry *registry = &control->registry;
    struct replica_pack_reader reader = outcomes->items.reader;
    struct control_outcome outcome;
    size_t verdicts = 0, slot;
    for (size_t i = 0;
         i < outcomes->items.n && REPLICA_READ(&reader, control_record_code_outcome, &outcome) == 0; i++) {
        if (outcome.index <= newest_index(registry))
            continue;
        if (control_registry_remember(registry, &outcome, &slot) != 0) {
            update->failed = true;
            break;
        }
        control_registry_write_outcome(registry, slot, update);
        verdicts += control_record_is_verdict(&outcome);
    }
    if (outcomes->forgotten > registry->forgotten)
        registry->forgotten = outcomes->forgotten;
    if (verdicts > 0)
        control_verdict_announce(update);
    return verdicts;
}
