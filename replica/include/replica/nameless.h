/* nameless: link objects that are live, but have no name.
 *
 * A view removes an object with the last name that it sees. If two writers each remove one of two names, neither removes
 * the object, and its data would be kept forever. A replica cannot drop it alone, because all replicas must have the same
 * state. So one voter commits the removal.
 *
 * That is safe at any time: a removed object keeps its entry for the names that its remover has not seen (replica/map.h).
 * Pure. */
#ifndef REPLICA_NAMELESS_H
#define REPLICA_NAMELESS_H

#include "replica/op_list.h"
#include "replica/volume.h"

#define REPLICA_NAMELESS_MAX 10000 /* of one search; sorting their ops takes a few milliseconds */
/* A commit usually ends within this time, and voters that refuse it are not asked more often. */
#define REPLICA_NAMELESS_PAUSE_MS 10000

/* Whether a search should begin or go on. That is so after a start, after an image, and after a commit that has left a
 * nameless object. */
bool replica_nameless_is_due(const struct replica_volume *volume, uint64_t now_ms);
/* Continues a search through the volume's objects: AGAIN until 0. Then ret_ops has the finished list of the removals, and
 * the caller closes it. Unless it is empty, another search is due after REPLICA_NAMELESS_PAUSE_MS.
 * Errors: CORRUPT, IO, NOMEM. */
int replica_nameless_search(struct replica_volume *volume, uint64_t now_ms, size_t *reads,
                            struct replica_op_list *ret_ops);

#endif
