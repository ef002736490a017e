/* counters: what this node has requested from buckets since it started, in all and for each volume. shell/node.h
 * has the node's counters. */
#ifndef NODE_BUCKET_COUNTERS_H
#define NODE_BUCKET_COUNTERS_H

#include "platform/s3/error.h"
#include "replica/ids.h"

/* Volumes with counters of their own. Beyond that, the volume that has been idle longest loses them. */
#define NODE_BUCKET_COUNTERS_VOLUMES_MAX 1024

enum node_bucket_operation {
    NODE_BUCKET_GET,
    NODE_BUCKET_PUT,
    NODE_BUCKET_HEAD,
    NODE_BUCKET_LIST,
    NODE_BUCKET_DELETE,
    NODE_BUCKET_COPY,
    NODE_BUCKET_OPERATIONS_N
};

struct node_bucket_counters {
    uint64_t requests[NODE_BUCKET_OPERATIONS_N]; /* HTTP requests, including retries */
    uint64_t retries;
    /* Operations that failed after their retries, by cause (s3_error_name). Cancellations do not count, and neither do
     * lookups of objects that need not exist. */
    uint64_t errors[S3_CAUSES_N];
    uint64_t bytes_sent, bytes_received;
    uint64_t last_success_ms, last_error_ms; /* wall clock; 0: never */
    enum s3_cause last_cause;
    char last_error[S3_MESSAGE_MAX]; /* for users, and without secrets; "": there was none */
    bool is_failing;                 /* No operation of the kind that failed last has succeeded since. */
};

uint64_t node_bucket_counters_requests(const struct node_bucket_counters *counters);
uint64_t node_bucket_counters_errors(const struct node_bucket_counters *counters);
/* "get", "put" and so on, as in JSON and metrics. */
const char *node_bucket_counters_operation_name(enum node_bucket_operation operation);

#endif
