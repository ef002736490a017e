#include "replica/coverage.h"

int replica_coverage_add(void *context, const struct replica_location *location)
{
    struct replica_coverage *walk = context;
    const uint32_t first = location->extent.first, end = first + location->extent.count;
    int rv = 0;
    if (first >= walk->end || (first > walk->next && walk->visit_gap == NULL))
        return 1;
    if (end <= walk->next || !walk->counts(walk->context, location))
        return 0;
    if (first > walk->next)
        rv = walk->visit_gap(walk->context, walk->next, first - walk->next);
    walk->next = end < walk->end ? end : walk->end;
    return rv != 0 ? rv : walk->next == walk->end;
}
