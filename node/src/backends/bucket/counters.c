#include "backends/bucket/counters.h"

static uint64_t sum_of(const uint64_t *values, size_t n)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < n; i++)
        sum += values[i];
    return sum;
}

uint64_t node_bucket_counters_requests(const struct node_bucket_counters *counters)
{
    return sum_of(counters->requests, NODE_BUCKET_OPERATIONS_N);
}

uint64_t node_bucket_counters_errors(const struct node_bucket_counters *counters)
{
    return sum_of(counters->errors, S3_CAUSES_N);
}

const char *node_bucket_counters_operation_name(enum node_bucket_operation operation)
{
    static const char *const NAMES[NODE_BUCKET_OPERATIONS_N] = {"get",  "put",    "head",
                                                                "list", "delete", "copy"};
    return NAMES[operation];
}
