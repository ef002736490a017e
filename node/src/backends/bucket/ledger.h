/* ledger: keeps the counters (counters.h), and logs when a volume's bucket begins and ceases to fail. For the loop's
 * thread. */
#ifndef NODE_BUCKET_LEDGER_H
#define NODE_BUCKET_LEDGER_H

#include "backends/bucket/counters.h"
#include "gossip/bucket.h"
#include "platform/http/client.h"

/* Starts zeroed. */
struct node_bucket_ledger {
    struct node_bucket_account {
        struct replica_id volume;
        struct node_bucket_counters counters;
        enum gossip_bucket_operation failed_operation;
        uint64_t used_ms, log_at_ms;
        bool is_logged; /* The log has a failure, and no recovery from it yet. */
    } total, *volumes;
    size_t volumes_n, volumes_capacity;
};

void node_bucket_ledger_close(struct node_bucket_ledger *ledger);

void node_bucket_ledger_add_traffic(struct node_bucket_ledger *ledger, const struct replica_id *volume,
                                    enum node_bucket_operation operation,
                                    const struct http_counters *traffic);
/* Records how an order has ended: with S3_OK, or with a cause and its reason. */
void node_bucket_ledger_add_outcome(struct node_bucket_ledger *ledger,
                                    const struct gossip_bucket_order *order, enum s3_cause cause,
                                    const char *reason);
/* Those of a volume, or the totals if volume is NULL; zeros if there are none, or if ledger is NULL. */
const struct node_bucket_counters *node_bucket_ledger_find(const struct node_bucket_ledger *ledger,
                                                           const struct replica_id *volume);

#endif
