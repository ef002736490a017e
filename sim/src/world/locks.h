/* The programs of sim/locks.h: locks.c runs them, and ../oracle/locks.c judges them. */
#ifndef SIM_SRC_WORLD_LOCKS_H
#define SIM_SRC_WORLD_LOCKS_H

#include "sim/locks.h"
#include "world/inside.h"

#define LOCKS_COUNTER_FORMAT "counter%u"

/* What a counter's file contains. */
struct locks_counter {
    uint64_t value, writer;
};

/* A call of the lock module, with the order that it is carrying out. */
struct locks_call {
    struct gossip_lock_call call;
    struct locks_mount *mount;
    bool has_order;
    enum gossip_lock_order order;
    struct world_call *request; /* NULL: none is in flight */
};

struct locks_program {
    struct locks_call call;
    struct world_lock_program is;
    enum {
        PROGRAM_NEW,
        PROGRAM_ASKING,
        PROGRAM_HOLDING, /* until wake_ms */
        PROGRAM_WRITING,
        PROGRAM_CLOSING,
        PROGRAM_RELEASING,
        PROGRAM_ENDED
    } state;
    uint64_t number, wake_ms;
    bool has_written;
    int error;
    struct replica_id session; /* that has got the lock */
    uint64_t floor;            /* the counter's highest acknowledged value when the lock was granted */
};

struct locks_mount {
    struct locks_call recovery;
    struct world *world;
    size_t node;
    uint64_t life; /* in which the holder was opened; 0: it is not open */
    struct replica_id view;
    struct world_call *opening;
    bool has_journal;
    struct gossip_lock_session saved;
    uint64_t planned_life; /* The life of the node that has an immediate event queued; 0: there is none. */
};

struct world_locks {
    struct replica_id volume;
    struct locks_mount *mounts; /* one for each node */
    struct locks_program **programs;
    size_t programs_n, programs_capacity;
    uint64_t acknowledged[WORLD_LOCK_SLOTS];
    uint64_t losses_n, aside_n;
};

static inline bool locks_is_holding(const struct locks_program *program)
{
    return program->state >= PROGRAM_HOLDING && program->state < PROGRAM_RELEASING;
}

void locks_after_step(struct world *world, size_t node);
/* The node has lost data, so its mount cannot be resumed. */
void locks_lose_journal(struct world *world, size_t node);
void locks_event(struct world *world, const struct event *event);
/* Why a node's locks are not at rest, or NULL. */
const char *locks_at_rest(const struct world *world, size_t node);
void locks_close(struct world *world);

void oracle_locks_granted(struct world *world, const struct locks_program *program);
void oracle_locks_acknowledged(struct world *world, const struct locks_program *program);

#endif
