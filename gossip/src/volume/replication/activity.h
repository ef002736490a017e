/* Timers, syncs and arriving contents concern all volumes. If each of them visited every volume, work on n volumes would take n² visits.
 * So on a node with many volumes, such a step visits only those that are *due*:
 *
 *   fresh    A message or a note has *marked* it since the previous timer step began. Every step visits it.
 *   active   It was marked during the last two sweeps. Every step visits it if few are, and otherwise a *round* does, whose
 *            period grows with their number.
 *   idle     A *sweep* visits it. Sweeps run a few times a second, and with hundreds of volumes each takes only a slice.
 *
 * Invariant: a volume that must not miss an event is fresh, because each module marks it again while it has such work there.
 * Each timer step asks for the next round and sweep, so other work that a timer finds in the volume's state is late at worst.
 * A sweep does not repeat a skipped event: a VERDICT that a volume has missed is recovered only by the writer's retry. */
#ifndef GOSSIP_SRC_ACTIVITY_H
#define GOSSIP_SRC_ACTIVITY_H

#include "volume/replication/attached_volume.h"

#define ACTIVITY_VOLUMES_MIN 16 /* With fewer volumes, or fewer active ones, every step visits them all. */
#define ACTIVITY_ROUND_RATE  2  /* visits per millisecond */
#define ACTIVITY_SWEEP_MS    200
#define ACTIVITY_SLICE_MIN   50 /* volumes */
#define ACTIVITY_SLICES_MAX  10 /* So every volume is visited within 2 s. */

/* These decide which volumes are due. Only a step that runs the timers of all modules can be a round or a sweep. */
void activity_begin_step(struct attached_volume_table *table);
void activity_begin_timers(struct attached_volume_table *table, uint64_t now_ms,
                           struct gossip_update *update);
/* attached may be NULL. */
void activity_mark(struct attached_volume *attached);
/* Marks the volume that a message of quorum or replication begins with. */
void activity_mark_by_message(struct attached_volume_table *table, const struct gossip_message *message);
/* For invariants: whether the next timer step will find the volume fresh. */
bool activity_is_marked(const struct attached_volume *attached);
bool activity_is_idle(const struct attached_volume *attached);

/* The index of the first due volume from `from` on, or table->n. */
size_t activity_next(const struct attached_volume_table *table, size_t from);
#define ACTIVITY_EACH(i, table)                                                                              \
    for (size_t i = activity_next((table), 0); i < (table)->n; i = activity_next((table), i + 1))

/* The table has just got a volume at that index, or lost it. */
void activity_insert(struct attached_volume_table *table, size_t index);
void activity_remove(struct attached_volume_table *table, size_t index);

#endif
