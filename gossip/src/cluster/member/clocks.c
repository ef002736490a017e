#include "gossip/clocks.h"

#include <stdlib.h>

void gossip_clocks_note(struct gossip_clocks *clocks, const struct replica_id *store, uint64_t clock_ms,
                        uint64_t now_ms)
{
    const int64_t offset_ms = (int64_t)(clock_ms - now_ms);
    struct gossip_clocks_reading *oldest = &clocks->readings[0];
    for (struct gossip_clocks_reading *at = clocks->readings; at < clocks->readings + clocks->n; at++) {
        if (replica_id_equal(&at->store, store)) {
            *at = (struct gossip_clocks_reading){*store, now_ms, offset_ms, at->offset_ms};
            return;
        }
        oldest = at->at_ms < oldest->at_ms ? at : oldest;
    }
    if (clocks->n < GOSSIP_CLOCKS_MAX)
        oldest = &clocks->readings[clocks->n++];
    *oldest = (struct gossip_clocks_reading){*store, now_ms, offset_ms, offset_ms};
}

/* A delayed answer makes a clock seem slow, so a single small step back does not count. */
static int64_t best_offset(const struct gossip_clocks_reading *reading)
{
    const int64_t back_ms = reading->previous_ms - reading->offset_ms;
    return back_ms > 0 && back_ms < GOSSIP_CLOCKS_WRONG_MS ? reading->previous_ms : reading->offset_ms;
}

static int compare_ms(const void *a, const void *b)
{
    const int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

/* ahead_ms: of this node's clock, which is among the n. Of two middle values, the one nearer to this node's counts. */
static int64_t find_median(int64_t *ahead_ms, size_t n)
{
    qsort(ahead_ms, n, sizeof *ahead_ms, compare_ms);
    return llabs(ahead_ms[n / 2]) < llabs(ahead_ms[(n - 1) / 2]) ? ahead_ms[n / 2] : ahead_ms[(n - 1) / 2];
}

void gossip_clocks_compare(const struct gossip_clocks *clocks, const struct gossip_member *member,
                           struct gossip_time time, struct gossip_clocks_report *ret_report)
{
    int64_t ahead_ms[GOSSIP_CLOCKS_MAX + 1] = {0}, median_ms;
    size_t n = 0;
    for (const struct gossip_clocks_reading *at = clocks->readings; at < clocks->readings + clocks->n; at++) {
        if (!gossip_member_is_alive(member, &at->store))
            continue;
        ret_report->voters[n].store = at->store;
        ret_report->voters[n].ahead_ms = ahead_ms[n] =
            best_offset(at) - (int64_t)(time.wall_ms - time.now_ms);
        n++;
    }
    median_ms = n == 1 ? ahead_ms[0] : find_median(ahead_ms, n + 1);
    for (size_t i = 0; i < n; i++)
        ret_report->voters[i].ahead_ms -= median_ms;
    ret_report->own_ahead_ms = -median_ms;
    ret_report->n = n;
}
