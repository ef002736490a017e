/* Timers, syncs and arriving contents concern all volumes. If each of them visited every volume, work on n volumes would take n² visits.
 * So on a node with many volumes, they visit only the *active* ones, and a *sweep* visits the others a few times a second.
 * With hundreds of volumes each sweep takes only a slice of them, so the cost of an idle node grows slowly too.
 *
 * A volume becomes active by a message or a note about it, and a module keeps it active while it has work there.
 *
 * Invariant: a step that skips a volume asks for the next sweep. So work that a timer finds in the volume's state is late at
 * worst. A sweep does not repeat the skipped event: a VERDICT that a volume has missed is recovered only by the writer's retry. */
#ifndef GOSSIP_SRC_ACTIVITY_H
#define GOSSIP_SRC_ACTIVITY_H

#include "volume/replication/attached_volume.h"

#define ACTIVITY_VOLUMES_MIN 16 /* With fewer volumes, every step visits all. */
#define ACTIVITY_SWEEP_MS    200
#define ACTIVITY_SLICE_MIN   50 /* volumes */
#define ACTIVITY_SLICES_MAX  10 /* So every volume is visited within 2 s. */

/* Decides whether the step is a sweep. Only a step that runs the timers of all modules can be one. */
void activity_begin_step(struct attached_volume_table *table);
void activity_begin_timers(struct attached_volume_table *table, uint64_t now_ms);
/* attached may be NULL. */
void activity_mark(struct attached_volume *attached);
/* Marks the volume that a message of quorum or replication begins with. */
void activity_mark_by_message(struct attached_volume_table *table, const struct gossip_message *message);

/* For a caller that visits all volumes periodically on its own. */
static inline bool activity_is_due(const struct attached_volume_table *table,
                                   const struct attached_volume *attached)
{
    return table->n < ACTIVITY_VOLUMES_MIN || attached->activity > 0 ||
           (table->is_sweep && attached->is_swept);
}

/* Whether an event that concerns all volumes has to visit this one. */
static inline bool activity_visits(struct attached_volume_table *table,
                                   const struct attached_volume *attached, struct gossip_update *update)
{
    if (activity_is_due(table, attached)) {
        table->visits++;
        return true;
    }
    if (table->sweep_ms < update->wake_ms)
        gossip_update_wake(update, table->sweep_ms);
    return false;
}

#endif
