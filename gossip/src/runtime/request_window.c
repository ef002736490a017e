#include "runtime/request_window.h"

#include "replica/number.h"

#include <assert.h>

#define LATENCY_BYTES ((uint64_t)4 << 20) /* S3's latency costs about as much time as these. */
/* Durations vary widely, so only the mean of many is compared, and a straggler counts as this multiple of it at most. */
#define SAMPLES_MIN      8
#define SAMPLES_MAX      32
#define STRAGGLER_FACTOR 3
#define GROW_PERCENT     150
#define SHRINK_PERCENT   200
/* Durations lag by a round trip, so one step down for each request would close the whole window. */
#define SHRINK_SUCCESSES 4
/* Requests that are slower than this (in µs per MiB) share a slow link, which was saturated before they were measured. */
#define COST_MAX  125000
#define MEMORY_MS 5000 /* for which a measurement holds */
/* With one step down for each throttled request, 3 % of them are throttled. A stray 503 costs almost nothing. */
#define THROTTLED_SUCCESSES 32

void request_window_init(struct request_window *window, uint32_t size, uint32_t limit)
{
    assert(size > 0);
    assert(limit > 0);
    *window = (struct request_window){.size = (uint32_t)replica_min(size, limit), .limit = limit};
}

struct gossip_bucket_window request_window_get(const struct request_window *window, uint64_t now_ms)
{
    struct gossip_bucket_window current = {window->size, window->limit, window->state};
    if (now_ms >= window->sample_ms + MEMORY_MS) {
        current.size = (uint32_t)replica_min(window->size, GOSSIP_WINDOW_USUAL);
        current.state = GOSSIP_WINDOW_AMPLE;
    }
    if (now_ms < window->throttled_until_ms)
        current.state = GOSSIP_WINDOW_THROTTLED;
    return current;
}

void request_window_throttle(struct request_window *window, uint32_t requests, uint64_t now_ms)
{
    window->size =
        (uint32_t)replica_max(1, replica_excess(request_window_get(window, now_ms).size, requests));
    window->throttled_until_ms = now_ms + MEMORY_MS;
}

/* The bucket itself may have become slower. The base is measured again only in a small window, whose own queue is short. */
static void measure(struct request_window *window, struct request_sample sample, uint64_t now_ms)
{
    uint64_t cost = ((sample.took_ms + 1) * 1000 << 20) / (sample.bytes + LATENCY_BYTES) + 1;
    if (window->size <= GOSSIP_WINDOW_USUAL && now_ms >= window->base_ms + MEMORY_MS)
        window->samples = 0;
    if (window->samples >= SAMPLES_MIN)
        cost = replica_min(cost, STRAGGLER_FACTOR * window->cost);
    window->samples += window->samples < SAMPLES_MAX;
    window->cost = (window->cost * (window->samples - 1) + cost) / window->samples;
    if (window->samples <= SAMPLES_MIN || window->cost < window->base_cost) {
        window->base_cost = window->cost;
        window->base_ms = now_ms;
    }
    window->sample_ms = now_ms;
}

static bool is_bottleneck(const struct request_window *window, uint32_t in_flight)
{
    return 2 * in_flight >= window->size && window->cost < COST_MAX &&
           100 * window->cost < GROW_PERCENT * window->base_cost;
}

/* One step for each request doubles the window in each round trip. */
static void grow(struct request_window *window, uint64_t now_ms)
{
    if (now_ms < window->throttled_until_ms && ++window->successes < THROTTLED_SUCCESSES)
        return;
    window->successes = 0;
    window->size += window->size < window->limit;
}

void request_window_note(struct request_window *window, struct request_sample sample, uint64_t now_ms)
{
    window->size = request_window_get(window, now_ms).size;
    if (sample.bytes > 0) {
        measure(window, sample, now_ms);
        window->state = !is_bottleneck(window, sample.in_flight) ? GOSSIP_WINDOW_AMPLE
                        : window->size < window->limit           ? GOSSIP_WINDOW_GROWING
                                                                 : GOSSIP_WINDOW_AT_LIMIT;
    }
    if (window->size < GOSSIP_WINDOW_USUAL || (sample.bytes > 0 && window->state == GOSSIP_WINDOW_GROWING))
        grow(window, now_ms);
    else if (window->size > GOSSIP_WINDOW_USUAL && 100 * window->cost > SHRINK_PERCENT * window->base_cost)
        window->size -= ++window->successes % SHRINK_SUCCESSES == 0;
    assert(window->size <= window->limit);
}
