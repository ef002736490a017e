/* calendar: dates in UTC, without the C library's clock and time zone. Pure. */
#ifndef REPLICA_CALENDAR_H
#define REPLICA_CALENDAR_H

#include <stdint.h>

struct replica_calendar {
    unsigned year, month, day, hour, minute, second;
};

/* ms: since 1970. The calendar is counted from March 1 of the year 0, so that leap days come last. */
static inline struct replica_calendar replica_calendar_of(uint64_t ms)
{
    const uint64_t seconds = ms / 1000, days = seconds / 86400 + 719468, of_era = days % 146097;
    const uint64_t year = (of_era - of_era / 1460 + of_era / 36524 - of_era / 146096) / 365;
    const uint64_t of_year = of_era - (365 * year + year / 4 - year / 100), month = (5 * of_year + 2) / 153;
    return (struct replica_calendar){.year = (unsigned)(days / 146097 * 400 + year + (month >= 10)),
                                     .month = (unsigned)((month + 2) % 12 + 1),
                                     .day = (unsigned)((of_year - (153 * month + 2) / 5) % 31 + 1),
                                     .hour = (unsigned)(seconds / 3600 % 24),
                                     .minute = (unsigned)(seconds / 60 % 60),
                                     .second = (unsigned)(seconds % 60)};
}

#endif
