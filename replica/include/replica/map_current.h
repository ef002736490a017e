/* map_current: tells a pass over many files whether any current file or tag has their data.
 *
 * Finding that out means visiting each path that has had the content. Thousands of identical files would each visit all the
 * others, so a search takes bounded steps, and remembers the answers that were costly. Those answers can be as old as the pass.
 * Pure. */
#ifndef REPLICA_MAP_CURRENT_H
#define REPLICA_MAP_CURRENT_H

#include "replica/map.h"
#include "replica/set.h"

/* It starts zeroed, and serves one pass over one volume. */
struct replica_map_current {
    struct replica_set answers;
    struct replica_content_id content; /* whose search was interrupted … */
    struct replica_buffer position;    /* … at this reference; empty: none was */
};

/* AGAIN until 0. *reads grows. Errors: CORRUPT, IO, NOMEM. */
int replica_map_current_has(struct replica_map_current *current, const struct replica_map *map,
                            const struct replica_content_id *content, size_t *reads, bool *ret_has);
/* Forgets all answers. The struct can then serve another pass. */
void replica_map_current_close(struct replica_map_current *current);

#endif
