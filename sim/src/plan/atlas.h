/* The fault atlas: what a cluster survives by promise. A plan may hold any fault at any time; one that goes
 * further than this when its time comes does not take place.
 *
 * Survived, by any number of nodes, in any order, at once: ends of processes, losses of power, pauses, cuts,
 * lost, doubled and late messages, slow and full disks, small caches, failed syncs and file operations, wrong clocks. While such faults last a
 * cluster may refuse, never lie, and once they are over it recovers by itself.
 *
 * Survived by a minority: the loss of what was synced. In each configuration (a volume's voters, with the
 * next ones while they change; the members of the control log) those whose disks are whole must be able to
 * decide without the others, or nothing could bring back what only the others had. A seat stays lost until
 * another store has taken it. The same holds for damaged contents, maps and logs: a majority must have them
 * whole. A damaged log counts from when it is damaged, not from when its disk is replaced. Who has no seat
 * may lose everything at any time.
 *
 * A disk that goes back in time is lost likewise, until its store is another one. It happens only while
 * enough others to decide without it can be asked, and for three seconds nobody else is silenced: they tell
 * it what it has forgotten.
 *
 * Not survived: a disk that goes back to when its store was the only voter of something; the loss of all
 * founders' disks at once, even if the cluster has long moved on to others.
 * Neither is damage to what a view has written and not yet published. Nobody else has it; so a node whose
 * disk lies is written to no more. */
#ifndef SIM_PLAN_ATLAS_H
#define SIM_PLAN_ATLAS_H

#include "plan/inside.h"

/* Whether every configuration can decide without these nodes (a bit for each): then they may lose their
 * disks, or stay away for good. */
bool atlas_decides_without(const struct run *run, int64_t nodes);
/* Whether a founder other than this node is still in the cluster: if all begin anew at once, with empty
 * disks, they found another one. */
bool atlas_keeps_a_founder(const struct run *run, size_t node);
/* Whether a copy of the disk of `of` may run at another node: the store is one of those that may be lost,
 * since both may have spoken as it. */
bool atlas_may_clone(const struct run *run, size_t of, size_t node);
/* Whether the store there decides something alone, as far as it knows: on an older disk it would not know
 * whom to ask what it has forgotten. */
bool atlas_is_alone(const struct run *run, size_t node);
/* Whether the node may lose its disk, or get a damaged log. If seats are assigned automatically, a store with a damaged log can
 * get one at any time, so no other store is lost until it has been replaced. */
bool atlas_may_lose(const struct run *run, size_t node);
/* Whether contents may be damaged there, in silence; they count as damaged from now on. */
bool atlas_may_damage(struct run *run, size_t node);
/* Whether these stores may become a volume's voters: most of them are whole. */
bool atlas_may_vote(const struct run *run, const struct replica_id *stores, size_t n);
bool atlas_may_get_seat(const struct run *run, size_t node);
/* Whether work may write there. */
bool atlas_may_write(const struct run *run, size_t node);

#endif
