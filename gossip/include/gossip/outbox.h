/* outbox: what leaves a node only once it is durable.
 *
 * A step marks sends and answers as durable if they reveal state. Were they to leave before everything that
 * was written until then is synced, a loss of power could make them lies. So the shell gives each update to
 * its outbox: what need not wait leaves at once, the rest in its order as the syncs come back.
 *
 * The node and the simulator use the same outbox, so that what is tested is what is shipped. Pure; one
 * thread. */
#ifndef GOSSIP_OUTBOX_H
#define GOSSIP_OUTBOX_H

#include "gossip/step.h"
#include "replica/list.h"

/* Of sends that wait for a sync: a disk that stands still must not eat the memory. Peers ask again. */
#define GOSSIP_OUTBOX_BYTES_MAX ((size_t)64 << 20)

/* Where things leave to. Payloads are borrowed. */
struct gossip_outbox_handler {
    void *context;
    void (*send)(void *context, const struct gossip_send *send, const uint8_t *payload);
    void (*answer)(void *context, const struct gossip_answer *answer, const uint8_t *payload);
    /* The answer was to wait for a sync that will not come, or there was no memory to keep it until then:
     * whether what it says is so, nobody knows. */
    void (*lost)(void *context, const struct gossip_answer *answer);
};

struct gossip_outbox {
    struct gossip_outbox_handler handler;
    struct replica_list waiting; /* in the order of their batches */
    size_t bytes;                /* that wait */
    uint64_t dropped;            /* sends, because of GOSSIP_OUTBOX_BYTES_MAX */
    bool failed;
};

void gossip_outbox_init(struct gossip_outbox *outbox, const struct gossip_outbox_handler *handler);
/* Drops what waits; it can be used again. */
void gossip_outbox_close(struct gossip_outbox *outbox);

/* The update of a step that was written as this batch; batches up to synced are durable. True: something
 * waits for a sync of this batch. */
bool gossip_outbox_take(struct gossip_outbox *outbox, const struct gossip_update *update, uint64_t batch,
                        uint64_t synced);
/* Batches up to synced are durable by now. */
void gossip_outbox_synced(struct gossip_outbox *outbox, uint64_t synced);
/* No sync will come any more: what waits is lost, and so is whatever would have to wait from now on. */
void gossip_outbox_fail(struct gossip_outbox *outbox);

/* Asserts what must hold between steps, while batches up to synced are durable; for tests and simulations. */
void gossip_outbox_check_invariants(const struct gossip_outbox *outbox, uint64_t synced);

#endif
