/* tree: lets a call compare or copy trees (replica/tree.h) on a worker, and commit the resulting op list.
 * Loop thread only, except for the reading function and what it calls. */
#ifndef NODE_API_TREE_H
#define NODE_API_TREE_H

#include "replica/tree.h"
#include "services/api/call.h"

/* Runs on a worker, with readers of the two views. source is NULL if there is none. It touches only the call's state,
 * and returns 0 or an error code. */
typedef int (*api_tree_read_fn)(struct api_call *call, struct replica_view *source,
                                struct replica_view *target);

/* The first member of the call's state, zeroed at first. The state's free_state calls api_tree_close. */
struct api_tree {
    struct replica_id source, target; /* open views; source may be zero or equal to target */
    struct replica_op_list ops;       /* filled by the reading function */
    struct replica_message message;   /* of the commit */
    struct replica_buffer conditions; /* of the commit; may be empty */
    struct api_path failed;           /* the path in the trees at which api_tree_add_copy failed */

    /* private */
    struct replica_view_picture *pictures[2];
    api_tree_read_fn read;
    struct node_api *api; /* whose op_list_bytes include counted_bytes */
    size_t counted_bytes;
    unsigned rebuilds;
    struct replica_space_wait space_wait;
};
void api_tree_close(struct api_tree *tree);

/* Operation: runs `read` on a worker and finishes the op list. If one of the views
 * has been closed, or the op lists of all calls take too much memory, the call is answered instead. */
void api_tree_read(struct api_call *call, api_tree_read_fn read);

/* Checks that a view has the path, from within the reading function. Errors: NOTFOUND, CORRUPT, IO, NOMEM. */
int api_tree_find(struct replica_view *view, struct replica_path path);

/* Adds all ops of a copy to the op list, from within the reading function. The seed is drawn here.
 * Errors: CANCELLED (the client has gone), and those of replica_tree_copy_new and replica_tree_copy_step. */
int api_tree_add_copy(struct api_call *call, struct replica_tree_copy_options options);

/* Answers the call with an error of api_tree_read. root is the path of the target, for the message. */
void api_tree_fail(struct api_call *call, struct replica_path root, int code);

/* A task that commits the op list atomically through the target view, which has no uncommitted changes and does not show the
 * result before a reload. The source view must stay open meanwhile. The outcome is the peer's answer. */
void api_tree_commit(struct api_call *call);
/* After that task: whether a purge has overtaken the commit, so that the caller should build the op list again. It returns
 * false once that has happened for about a minute. */
bool api_tree_is_overtaken(const struct api_call *call);
/* Operation: empties the op list, and pauses while this node erases the purged versions. */
void api_tree_reset(struct api_call *call);

#endif
