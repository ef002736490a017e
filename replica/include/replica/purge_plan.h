/* purge_plan: finds all versions of a path and everything that shares their data, and builds the commits that purge them
 * (replica/purge.h).
 *
 * Each function scans a whole map, so a node calls it on a worker, with a reader (replica/view_reader.h) of a view of the
 * latest state. Pure. */
#ifndef REPLICA_PURGE_PLAN_H
#define REPLICA_PURGE_PLAN_H

#include "replica/op_list.h"
#include "replica/view.h"

/* Of all purges of a volume together. A pass keeps them in memory, with up to 128 bytes for each. */
#define REPLICA_PURGE_DIGESTS_MAX 2000000

/* Commits that race with a purge can copy its data, so it is repeated until a round finds nothing, at most so many times. */
#define REPLICA_PURGE_ROUNDS_MAX 8

struct replica_purge_plan;
struct replica_volume;

/* Collects the retained versions at path and below it, also those in tags. path is not the root, and is copied.
 *
 * Another file with the same bytes is purged too if it derives from one of them: if it has the same mtime, if it is at the path
 * in another volume, or if it is not inline and shares a volume with a purged file that has these bytes.
 * With includes_equal, the bytes are enough.
 * Errors: TOOBIG, CORRUPT, IO, NOMEM. */
int replica_purge_plan_new(struct replica_view *view, struct replica_path path, bool includes_equal,
                           struct replica_purge_plan **ret_plan);
/* Prepares a further round, after the plan's purge has been committed and this node has erased its versions. From now on, the plan
 * purges only the versions that are left, and its op list is empty if there are none. view is of the plan's own volume.
 *
 * Only the second round adds the new versions at the path, so that a program that keeps writing there cannot prolong the purge.
 * Errors: the same. */
int replica_purge_plan_repeat(struct replica_purge_plan *plan, struct replica_view *view);
/* Lets further rounds find the copies of versions that were written during the purge, and that the replica of the plan's volume has
 * erased. It scans nothing, and runs on the replica's thread. Errors: TOOBIG, NOMEM. */
int replica_purge_plan_add_erased(struct replica_purge_plan *plan, const struct replica_volume *volume);
void replica_purge_plan_destroy(struct replica_purge_plan **plan);

struct replica_purge_totals {
    uint64_t versions; /* outside tags */
    uint64_t bytes;    /* of distinct file data */
    bool is_known;     /* The volume has a trace of the path, perhaps only of its removal. */
    bool is_directory; /* It is one, or was one. */
};
struct replica_purge_totals replica_purge_plan_totals(const struct replica_purge_plan *plan);

/* Another name of the data. Its texts are borrowed. */
struct replica_purge_sharer {
    struct replica_path path;
    const char *tag; /* empty: the path is in the volume's own tree */
    bool is_current; /* Otherwise only the path's history has the data. */
    bool
        stays; /* It is not purged: its bytes may be equal by coincidence, or it is a clone's later version. */
};
typedef void replica_purge_sharer_fn(void *context, const struct replica_purge_sharer *sharer);

/* Adds the purge of the view's volume to an empty op list, and visits each sharer in it. In another volume than the plan's, it
 * purges only the versions with the same data, and adds nothing if there are none. id is random.
 * Errors: TOOBIG (for one commit), LIMIT (REPLICA_PURGE_DIGESTS_MAX), CORRUPT, IO, NOMEM. */
int replica_purge_plan_build(const struct replica_purge_plan *plan, struct replica_view *view,
                             const struct replica_id *id, replica_purge_sharer_fn *visit, void *context,
                             struct replica_op_list *ops);
/* Appends the conditions (replica/condition.h) of that list, once it is finished. After a CONFLICT, a shared tag has been
 * removed, and the list has to be built again from a new snapshot. Errors: CORRUPT, IO, NOMEM. */
int replica_purge_plan_add_conditions(const struct replica_view *view, const struct replica_op_list *ops,
                                      struct replica_buffer *conditions);

#endif
