/* A transaction is a kv whose point reads and cursors merge a pending batch over another kv, so that a step reads its own
 * writes. The owner of the batch applies it to the underlying kv after replica_transaction_end.
 *
 * A cursor sees the operations that the batch had when the cursor was opened, so a scan may add to the batch. Snapshots,
 * writes and syncs go to the underlying kv, and ignore the batch.
 *
 * Thread rule: one thread at a time uses a transaction. Other threads read snapshots, or the underlying kv. Pure. */
#ifndef REPLICA_TRANSACTION_H
#define REPLICA_TRANSACTION_H

#include "replica/kv.h"

/* Caller-owned, and needs no closing. */
struct replica_transaction {
    struct replica_kv kv;
    struct replica_kv *base;        /* borrowed */
    struct replica_kv_batch *batch; /* borrowed; NULL: reads go straight to the base */
    size_t cursors_n;               /* open cursors that read the batch */
};

void replica_transaction_init(struct replica_transaction *transaction, struct replica_kv *base);

/* Reads merge the batch from now on. The batch may be cleared whenever no cursor is open. */
void replica_transaction_begin(struct replica_transaction *transaction, struct replica_kv_batch *batch);

/* Every cursor that was opened since replica_transaction_begin must be closed. */
void replica_transaction_end(struct replica_transaction *transaction);

/* The kv under a transaction, which other threads may read. `kv` must be the member of a transaction. */
struct replica_kv *replica_transaction_base(struct replica_kv *kv);

#endif
