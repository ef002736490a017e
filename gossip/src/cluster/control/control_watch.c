/* Who has been here, and who has been gone, for how long: as the leader sees it, from when it began to lead.
 *
 * Seats follow from this and never from a suspicion: somebody is a candidate once it has been here for a
 * while, and its seat is given to another once it has been gone for long. A node that starts again keeps its
 * seats; a new leader begins to count anew. Who says that it leaves is gone at once, for as long as it says
 * so. */
#include "cluster/control/control_drive.h"
#include "replica/array.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* looks within the time that a store must be here to become a candidate */
#define LOOKS      10
#define LEAVING_MS 10000 /* without another word it stays */

static size_t place_of(const struct control_watch *watch, const struct replica_id *store)
{
    return replica_array_lower_bound(watch->items, watch->n, sizeof *watch->items, store,
                                     replica_array_by_id);
}

static struct control_watched *find_watched(const struct control_watch *watch, const struct replica_id *store)
{
    size_t at = place_of(watch, store);
    return at < watch->n && replica_id_equal(&watch->items[at].store, store) ? &watch->items[at] : NULL;
}

/* NULL: no memory, or too many. */
static struct control_watched *find_or_add(struct control_watch *watch, const struct replica_id *store)
{
    size_t at = place_of(watch, store);
    struct control_watched *known = find_watched(watch, store);
    if (known != NULL || watch->n == GOSSIP_MEMBERS_MAX)
        return known;
    if (replica_array_insert(&watch->items, &watch->n, &watch->capacity, sizeof *watch->items, at,
                             &(struct control_watched){.store = *store}) != 0)
        return NULL;
    return &watch->items[at];
}

void control_watch_close(struct control_watch *watch)
{
    free(watch->items);
    memset(watch, 0, sizeof *watch);
}

/* Looking */

static void note_liveness(struct gossip_control *control, const struct replica_id *store, bool candidate)
{
    struct control_watched *watched = find_or_add(&control->watch, store);
    bool here = replica_id_equal(store, &control->self) || gossip_member_is_alive(control->member, store);
    if (watched == NULL)
        return;
    if (watched->since_ms == 0 || watched->here != here)
        watched->since_ms = control->now_ms;
    watched->here = here;
    watched->candidate = candidate;
    watched->looked_ms = control->now_ms;
}

/* Forgets stores that were gone for long and have no seat. */
static void forget(struct gossip_control *control)
{
    struct control_watch *watch = &control->watch;
    size_t kept = 0;
    for (size_t i = 0; i < watch->n; i++)
        if (watch->items[i].looked_ms == control->now_ms)
            watch->items[kept++] = watch->items[i];
    watch->n = kept;
}

/* Candidates are seen wherever they are; others only where they have a seat. */
bool control_watch_look(struct gossip_control *control, struct gossip_update *update)
{
    struct gossip_member_record record;
    size_t cursor = 0;
    assert(control->role == CONTROL_LEADING);
    gossip_update_wake(update, control->watch.next_ms);
    if (control->now_ms < control->watch.next_ms)
        return false;
    control->watch.next_ms = control->now_ms + control->options.settle_ms / LOOKS + 1;
    gossip_update_wake(update, control->watch.next_ms);
    for (size_t i = 0; i < control->registry.n; i++) {
        const struct gossip_configuration *configuration = &control->registry.by_id[i]->configuration;
        for (size_t v = 0; v < configuration->voters_n; v++)
            note_liveness(control, &configuration->voters[v], false);
    }
    while (gossip_member_next(control->member, &cursor, &record))
        if ((record.roles & GOSSIP_MEMBER_VOTE) != 0)
            note_liveness(control, &record.store, true);
    for (size_t i = 0; i < control->seats.n; i++)
        note_liveness(control, &control->seats.stores[i], true);
    forget(control);
    return true;
}

static bool is_leaving(const struct gossip_control *control, const struct control_watched *watched)
{
    return watched->ended || (watched->leaving_ms != 0 && control->now_ms - watched->leaving_ms < LEAVING_MS);
}

bool control_watch_waits_to_leave(const struct gossip_control *control, const struct replica_id *store)
{
    const struct control_watched *watched = find_watched(&control->watch, store);
    return watched != NULL && is_leaving(control, watched) &&
           control->now_ms - watched->leaves_since_ms >= (uint64_t)control->options.settle_ms * 2;
}

bool control_watch_is_candidate(const struct gossip_control *control, const struct replica_id *store)
{
    const struct control_watched *watched = find_watched(&control->watch, store);
    return watched != NULL && watched->candidate && watched->here && !is_leaving(control, watched) &&
           control->now_ms - watched->since_ms >= control->options.settle_ms &&
           control->now_ms >= watched->shunned_ms;
}

bool control_watch_is_gone(const struct gossip_control *control, const struct replica_id *store)
{
    const struct control_watched *watched = find_watched(&control->watch, store);
    return watched != NULL &&
           (is_leaving(control, watched) ||
            (!watched->here && control->now_ms - watched->since_ms >= control->options.replace_ms));
}

void control_watch_shun(struct gossip_control *control, const struct replica_id *store)
{
    struct control_watched *watched = find_watched(&control->watch, store);
    if (watched != NULL)
        watched->shunned_ms = control->now_ms + control->options.replace_ms;
}

void control_watch_leaves(struct gossip_control *control, const struct replica_id *store, bool ends)
{
    struct control_watched *watched = find_or_add(&control->watch, store);
    if (watched == NULL)
        return;
    if (!is_leaving(control, watched))
        watched->leaves_since_ms = control->now_ms;
    watched->leaving_ms = control->now_ms;
    watched->ended = watched->ended || ends;
}
