/* The system's clocks, for programs without the node's loop. Any thread. */
#ifndef CLIENT_CLOCK_H
#define CLIENT_CLOCK_H

#include "replica/timespec.h"

static inline int64_t client_clock_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return replica_timespec_to_ns(&now) / 1000000;
}

static inline int64_t client_clock_wall_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return replica_timespec_to_ns(&now);
}

#endif
