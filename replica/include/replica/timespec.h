/* Conversions between the system's file times and those of entries, which are nanoseconds since 1970. */
#ifndef REPLICA_TIMESPEC_H
#define REPLICA_TIMESPEC_H

#include <stdint.h>
#include <time.h>

#define REPLICA_NS_PER_S 1000000000

/* 64 bits reach from 1677-09-21 to 2262-04-11. Any other time becomes the nearer of these limits. */
static inline int64_t replica_timespec_to_ns(const struct timespec *time)
{
    const __int128 ns = (__int128)time->tv_sec * REPLICA_NS_PER_S + time->tv_nsec;
    return ns < INT64_MIN ? INT64_MIN : ns > INT64_MAX ? INT64_MAX : (int64_t)ns;
}

/* tv_nsec is not negative, even before 1970. */
static inline struct timespec replica_timespec_from_ns(int64_t ns)
{
    const int64_t rest = ns % REPLICA_NS_PER_S;
    return (struct timespec){.tv_sec = ns / REPLICA_NS_PER_S - (rest < 0),
                             .tv_nsec = rest < 0 ? rest + REPLICA_NS_PER_S : rest};
}

#endif
