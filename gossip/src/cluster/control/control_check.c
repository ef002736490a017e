/* What must hold between any two steps of the control log. */
#include "cluster/control/control.h"

#include <assert.h>
#include <string.h>

#define VOLUMES_CHECKED_MAX 16 /* as of members: looking through more would take longer than the steps */

/* What a leader believes of its followers. */
static void check_followers(const struct gossip_control *control)
{
    for (size_t i = 0; i < control->peers_n; i++) {
        const struct control_peer *peer = &control->peers[i];
        assert(peer->match <= control_log_last(&control->log));
        assert(peer->next == 0 || peer->next > peer->match);
    }
}

/* Both lists are searched by halves. */
static void check_registry(const struct control_registry *registry)
{
    const size_t unfreed_n = control_registry_count_unfreed(registry);

    assert(registry->outcomes_n <= CONTROL_OUTCOMES_MAX);
    for (size_t i = 0; i < registry->n && registry->n <= VOLUMES_CHECKED_MAX; i++) {
        assert(i == 0 || replica_id_compare(&registry->by_id[i - 1]->id, &registry->by_id[i]->id) < 0);
        assert(control_record_is_freed(registry->by_name[i]) == (i >= unfreed_n));
        assert(i == 0 || i == unfreed_n ||
               strcmp(registry->by_name[i - 1]->name, registry->by_name[i]->name) <= 0);
    }
}

void control_check_invariants(const struct gossip_control *control)
{
    const struct control_log *log = &control->log;
    assert(control->fresh_n <= CONTROL_FRESH_MAX);
    assert(control->peers_n <= CONTROL_PEERS_MAX);
    assert(control->pending_n <= CONTROL_PENDING_MAX);
    assert(control->waiters_n <= CONTROL_WAITERS_MAX);
    assert(control->courses_n <= CONTROL_COURSES_MAX);
    check_registry(&control->registry);
    assert(control->role == CONTROL_FOLLOWER || control->keeps_log);
    /* a leader that loses its seat leads until the others have committed that */
    assert(control->role == CONTROL_FOLLOWER || control->role == CONTROL_LEADING || control->self_index >= 0);
    assert(control->role == CONTROL_FOLLOWER || !control->is_checking);
    assert(control->peers_n >= control->seats.n);
    for (size_t i = 0; i < control->seats.n; i++) /* a member has the same index in both */
        assert(replica_id_equal(&control->peers[i].store, &control->seats.stores[i]));
    if (!control->keeps_log)
        return;
    /* The log begins no later than what was applied, which was committed, and no more is committed than there
     * is */
    assert(log->base_index <= control->registry.index);
    assert(control->registry.index <= control->commit);
    assert(control->commit <= control_log_last(log));
    assert(log->durable <= control_log_last(log));
    assert(log->n == 0 || log->entries[log->n - 1].term <= control->term);
    for (size_t i = 1; i < log->marks_n; i++)
        assert(log->marks[i].batch > log->marks[i - 1].batch);
    if (control->role != CONTROL_LEADING)
        return;
    assert(replica_id_equal(&control->leader, &control->self));
    check_followers(control);
}
