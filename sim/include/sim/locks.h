/* Programs that take file locks (gossip/lock.h), each in its node's shared view of one volume. The world acts as the mount.
 *
 * The lock file has WORLD_LOCK_SLOTS bytes, and each byte protects a counter in a file of its own. A program locks a range, reads
 * the counter of its first byte, waits, increments the counter if its lock is exclusive, and releases the lock. As in a resumed
 * mount, a program that has its lock can outlive a restart of the node. */
#ifndef SIM_LOCKS_H
#define SIM_LOCKS_H

#include "gossip/peer_locks.h"
#include "sim/world.h"

#define WORLD_LOCK_SLOTS 4

struct world_lock_program {
    uint64_t path, id; /* of the lock file; all lock files protect the same counters */
    bool is_id_final;
    uint64_t owner; /* 0: the program's number, which counts from 1 */
    uint64_t first, last;
    enum gossip_lock_mode mode;
    bool is_exclusive;
    bool closes;       /* It publishes the counter before it releases the lock. */
    bool writes_early; /* It writes before it waits. */
    bool survives;     /* a restart */
    bool has_journal;  /* From now on, its mount resumes its session after a restart that loses no data. */
    bool
        has_closed; /* It closes the lock file before it waits, which the mount notices only if it is asked. */
    uint32_t hold_ms;
    uint32_t patience_ms; /* It is interrupted after waiting so long for the lock; 0: never. */

    /* Set by the world */
    int code;            /* WORLD_PENDING until it has ended; then 0, WORLD_GONE, or its first error */
    uint64_t granted_ms; /* 0: it has not got the lock */
    uint64_t value;      /* that it has read */
};

/* All programs of a world use the same volume. The result belongs to the world. */
const struct world_lock_program *world_locks_start(struct world *world, size_t node,
                                                   const struct replica_id *volume,
                                                   struct world_lock_program program);
/* Runs until the program has ended, and returns its code. */
int world_locks_wait(struct world *world, const struct world_lock_program *program);
/* Files that lost locks have made the nodes set aside. */
uint64_t world_locks_aside(const struct world *world);
/* After world_converge: no increment was lost or made twice. */
void world_locks_check(struct world *world);

#endif
