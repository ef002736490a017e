/* catalog_lock: the durable state of a volume's file locks (gossip/lock.h). It lies in the catalog, which only voters write
 * and no user sees.
 *
 *   REPLICA_CATALOG_LOCKS/arbiter   the voter that grants the locks; every commit of these records rewrites it
 *   REPLICA_CATALOG_LOCKS/ID        a session. The path and its stamp are the session's fencing token
 *
 * Pure. */
#ifndef REPLICA_CATALOG_LOCK_H
#define REPLICA_CATALOG_LOCK_H

#include "replica/catalog.h"

#define REPLICA_CATALOG_LOCKS REPLICA_CATALOG_HOME "/locks"

struct replica_lock_record {
    struct replica_id store;
    /* A session has the id of its view. The arbiter has a random id, which no restart repeats. */
    struct replica_id origin;
    uint64_t generation;        /* of the arbiter, from 1 on; 0 in a session */
    struct replica_stamp stamp; /* Set by reads. */
};

/* In all functions, the session NULL stands for the arbiter. */
struct replica_tag_path replica_catalog_lock_path(const struct replica_id *session);

/* A missing, removed or malformed record reads as zeros; a malformed one keeps its stamp. Errors: CORRUPT, IO, NOMEM. */
int replica_catalog_lock_read(const struct replica_map *map, uint64_t seq, const struct replica_id *session,
                              struct replica_lock_record *ret_record);

/* Visits all sessions. A non-zero result ends the walk and is returned. Errors: as above. */
typedef int replica_catalog_lock_fn(void *context, const struct replica_id *session,
                                    const struct replica_lock_record *record);
int replica_catalog_lock_each(const struct replica_map *map, uint64_t seq, size_t *reads,
                              replica_catalog_lock_fn *visit, void *context);

/* Adds an op that replaces the version `base`. The record NULL removes it. Errors: TOOBIG, NOMEM. */
int replica_catalog_lock_write(struct replica_op_list *list, const struct replica_id *session,
                               const struct replica_stamp *base, const struct replica_lock_record *record);

#endif
