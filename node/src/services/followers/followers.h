/* followers: asks all members whether their mounts that follow a tag have switched to its current tree.
 *
 * A poll is one call of the rpc module, and the nodes that answer keep no state. The question goes to members that may not read
 * the volume too, so it names the tag only by a hash. Loop only. */
#ifndef NODE_FOLLOWERS_H
#define NODE_FOLLOWERS_H

#include "daemon/shell/node.h"
#include "fs/mount/mount.h"
#include "gossip/rpc.h"
#include "replica/merkle.h"

#define NODE_MODULE_FOLLOWERS 72
#define FOLLOWERS_PROBLEM_MAX 255

/* In ascending order of an operator's concern. */
enum followers_state {
    FOLLOWERS_SWITCHED,
    FOLLOWERS_WARMING,
    FOLLOWERS_BEHIND,
    FOLLOWERS_HELD,
    FOLLOWERS_STALLED
};

struct followers_question {
    struct replica_id id;
    struct replica_hash tag; /* of the volume's id and the tag's name */
    struct replica_id tree;
};

/* What one node reports of its mounts of the tag. The last three fields describe the mount in the worst state. */
struct followers_report {
    struct replica_id id;
    uint32_t switched, pending;
    enum followers_state state;
    char path[NODE_MOUNT_PATH_MAX + 1];
    char problem[FOLLOWERS_PROBLEM_MAX + 1];
};

void followers_code_question(struct replica_codec *c, struct followers_question *question);
void followers_code_report(struct replica_codec *c, struct followers_report *report);

/* Caller-owned. Once the call has ended, each target that has answered has a struct followers_report. */
struct followers_poll {
    struct gossip_rpc_call call;
    struct followers_question question;
};

/* The poll must be zeroed, and is ended by gossip_rpc_close. Errors: NOMEM. */
int followers_poll_start(struct node *node, struct followers_poll *poll, const struct replica_id *volume,
                         const char *tag, const struct replica_id *tree);

extern const struct node_service NODE_FOLLOWERS_SERVICE; /* Its object is the node. */

#endif
