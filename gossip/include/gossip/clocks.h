/* clocks: finds out whose wall clock is wrong, from the times that voters report to a writer. The median of all clocks,
 * including the writer's own, counts as correct. The result is only for people. Pure. */
#ifndef GOSSIP_CLOCKS_H
#define GOSSIP_CLOCKS_H

#include "gossip/member.h"

#define GOSSIP_CLOCKS_MAX      9     /* as many as a volume may have voters; the oldest reading is replaced */
#define GOSSIP_CLOCKS_WRONG_MS 10000 /* far beyond what NTP leaves, and the delay of a busy machine */

/* Zero is an empty table. */
struct gossip_clocks {
    struct gossip_clocks_reading {
        struct replica_id store;
        uint64_t at_ms;
        /* The voter's wall clock minus this node's monotonic one, so a step of this node's wall clock shows at once. */
        int64_t offset_ms, previous_ms;
    } readings[GOSSIP_CLOCKS_MAX];
    size_t n;
};

struct gossip_clocks_report {
    size_t n; /* 0: no live voter has answered. With 1, either of the two clocks may be the wrong one. */
    int64_t own_ahead_ms; /* of the median; with one voter, of that voter */
    struct {
        struct replica_id store;
        int64_t ahead_ms; /* of the median */
    } voters[GOSSIP_CLOCKS_MAX];
};

/* Another node has reported the time clock_ms, which is at most 2^48. */
void gossip_clocks_note(struct gossip_clocks *clocks, const struct replica_id *store, uint64_t clock_ms,
                        uint64_t now_ms);
void gossip_clocks_compare(const struct gossip_clocks *clocks, const struct gossip_member *member,
                           struct gossip_time time, struct gossip_clocks_report *ret_report);

#endif
