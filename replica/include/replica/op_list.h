/* op_list: builds the op list of a commit (replica/delta.h) from ops that are added in any order.
 *
 * Add ops, call replica_op_list_finish, and commit the result with gossip_peer_request.ops. Pure. */
#ifndef REPLICA_OP_LIST_H
#define REPLICA_OP_LIST_H

#include "replica/delta.h"

/* Caller-owned. A zeroed struct is an empty list. */
struct replica_op_list {
    struct replica_buffer bytes; /* the packed ops; sorted after replica_op_list_finish */
    uint64_t op_count;
    uint64_t byte_count;           /* the total size of the files that the ops write */
    struct replica_tag_change tag; /* for the commit's record */
    /* Set before the first op is added, if the ops reference the file data of another volume. */
    struct replica_id origin;
    struct replica_buffer contents; /* With an origin: the encoded ids of that data; sorted like the ops. */
    /* How many purges the source of the file data had undergone when it was read (gossip_purge_count_in_view). */
    uint64_t purges_n;
};

/* Frees the memory and leaves an empty list. */
void replica_op_list_close(struct replica_op_list *list);

/* Copies an op. Its path is relative to the root of the volume.
 * Errors: INVALID (replica_op_is_sound rejects the op), TOOBIG (the list exceeds one commit), NOMEM. */
int replica_op_list_add(struct replica_op_list *list, const struct replica_op *op);

/* Whether `contents` of a finished list, or a copy of it, has that content. */
bool replica_op_list_references(const struct replica_buffer *contents,
                                const struct replica_content_id *content);

/* Sorts the list. This takes tens of milliseconds for 100,000 ops, so a node calls it on a worker.
 * Identical ops for a directory count once, as when several copies add their common parent.
 * Errors: EXISTS (other ops have the same target), NOMEM. */
int replica_op_list_finish(struct replica_op_list *list);

#endif
