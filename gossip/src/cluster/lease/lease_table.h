/* The leases that one arbiter keeps. The table has no clock, and checks no permissions. */
#ifndef GOSSIP_LEASE_TABLE_H
#define GOSSIP_LEASE_TABLE_H

#include "gossip/lease.h"

/* Limits on held leases, beyond which ACQUIRE answers FULL. The two smaller ones keep a single node, or the writers of a single
 * volume, from filling the table. The notes of released leases are dropped when their room is needed. */
#define GOSSIP_LEASE_TABLE_MAX      4096
#define GOSSIP_LEASE_PER_VOLUME_MAX 1024
#define GOSSIP_LEASE_PER_STORE_MAX  256

/* Starts zeroed. */
struct lease_table {
    struct lease_record *records;
    size_t n, capacity;
};

void lease_table_close(struct lease_table *table);
/* Carries out a request of the node `store`. Repeating a request is harmless. */
void lease_table_apply(struct lease_table *table, uint64_t now_ms, const struct replica_id *store,
                       const struct gossip_lease_request *request, struct gossip_lease_answer *ret_answer);

#endif
