/* The number of concurrent requests to buckets, in one direction.
 *
 * An object store limits each request, so throughput grows with their number until the link or the CPUs are saturated.
 * From there on, further requests only make each one slower. As in TCP Vegas, the window therefore follows the ratio of a
 * request's duration to the shortest mean duration, and settles at 1.5 to 2 times the bandwidth-delay product.
 * That rule applies above GOSSIP_WINDOW_USUAL. Throttling shrinks a window of any size.
 *
 * Invariant: 1 <= size <= limit. */
#ifndef GOSSIP_SRC_REQUEST_WINDOW_H
#define GOSSIP_SRC_REQUEST_WINDOW_H

#include "gossip/bucket_window.h"

struct request_window {
    uint32_t size, limit;
    uint32_t samples;         /* that `cost` averages */
    uint32_t successes;       /* since the window last grew */
    uint64_t cost, base_cost; /* a request's duration relative to its size: the mean, and its minimum */
    uint64_t base_ms, sample_ms, throttled_until_ms;
    enum gossip_window_state state; /* at sample_ms */
};

/* A request that has succeeded. */
struct request_sample {
    uint64_t took_ms;
    uint64_t bytes;     /* 0: it was too short to be compared with others */
    uint32_t in_flight; /* including this one */
};

void request_window_init(struct request_window *window, uint32_t size, uint32_t limit);
void request_window_note(struct request_window *window, struct request_sample sample, uint64_t now_ms);
/* The server has answered so many requests with 429 or 503. */
void request_window_throttle(struct request_window *window, uint32_t requests, uint64_t now_ms);
struct gossip_bucket_window request_window_get(const struct request_window *window, uint64_t now_ms);

#endif
