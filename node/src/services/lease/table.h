/* The leases that one arbiter keeps. The table has no clock, and checks no permissions. */
#ifndef NODE_LEASE_TABLE_H
#define NODE_LEASE_TABLE_H

#include "services/lease/message.h"

/* Limits on held leases, beyond which ACQUIRE answers FULL. The two smaller ones keep a single node, or the writers of a single
 * volume, from filling the table. The notes of released leases are dropped when their room is needed. */
#define NODE_LEASE_TABLE_MAX      4096
#define NODE_LEASE_PER_VOLUME_MAX 1024
#define NODE_LEASE_PER_STORE_MAX  256

/* Starts zeroed. */
struct node_lease_table {
    struct node_lease_record *records;
    size_t n, capacity;
};

void node_lease_table_close(struct node_lease_table *table);
/* Carries out a request of the node `store`. Repeating a request is harmless. */
void node_lease_table_apply(struct node_lease_table *table, uint64_t now_ms, const struct replica_id *store,
                            const struct node_lease_request *request, struct node_lease_answer *ret_answer);

#endif
