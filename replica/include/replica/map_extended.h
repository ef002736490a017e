/* The versions in a map whose successors *extend* them (struct replica_op). They add nothing to the size of the history, and
 * wait in a queue until the store has folded them (replica/contents_fold.h). Images and archives do not carry these records.
 * Errors: CORRUPT, IO, NOMEM. */
#ifndef REPLICA_MAP_EXTENDED_H
#define REPLICA_MAP_EXTENDED_H

#include "replica/map.h"

#define REPLICA_EXTENDED_EARLIER_MAX 8 /* A store may lack some versions, or may not have folded them yet. */

struct replica_extended {
    struct replica_content_id content;
    struct replica_content_id
        earlier[REPLICA_EXTENDED_EARLIER_MAX]; /* that it extends in turn, the newest first */
    size_t earlier_n;
};

int replica_map_extended_any(const struct replica_map *map, bool *ret_any);

/* Visits at most `max` of the queued versions that were replaced up to apply_seq, the oldest first, and removes them from the
 * queue. After BUSY from the visitor a version stays, and does not count. It may run on any thread that the kv allows.
 * Further errors: AGAIN (more are queued), and the visitor's. */
typedef int replica_extended_fn(void *context, const struct replica_extended *extended);
int replica_map_extended_take(const struct replica_map *map, uint64_t apply_seq, size_t max,
                              replica_extended_fn *visit, void *context);

#endif
