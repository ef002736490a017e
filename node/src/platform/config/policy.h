/* policy: which users of this machine may do what through the API socket, by the kernel's word for who they
 * are (SO_PEERCRED).
 *
 * Without a rule, the node's own user and root may do everything, and nobody else anything. The node's group counts
 * only if it is the service's group, because on many clusters all users have one primary group. Rules let others in,
 * each to some volumes:
 *
 *     uid:1000=weights:ro,logs gid:100=*:ro      user 1000 reads weights, reads and writes logs; group 100 reads every volume
 *     all=hf://org/model                         every user reads the volumes of that URL (grant_word.h)
 *     all=*                                      every user reads and writes every volume
 *
 * In a user namespace the kernel calls everybody 65534 whom the namespace does not map (unmapped.h). If that is
 * the node's own number, too, it makes nobody the node's own. A rule for that number is one for all of them.
 *
 * Rules add up. Whoever has one that may write a volume may create it; renaming, deleting and `cluster init`
 * stay with the node's own. */
#ifndef NODE_POLICY_H
#define NODE_POLICY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define NODE_RULES_MAX        64 /* a bit each of node_caller; more people belong into a group */
#define NODE_RULE_VOLUMES_MAX 16 /* as many as a credential names */

#define NODE_SERVICE_GROUP "remora" /* as in remora.service and the container image */

enum node_right { NODE_RIGHT_NONE, NODE_RIGHT_READ, NODE_RIGHT_WRITE, NODE_RIGHT_ALL };

struct node_policy;

/* Who is at the other end, as worked out once for a connection. */
struct node_caller {
    bool own;       /* everything, whatever the rules say */
    uint64_t rules; /* those that fit */
    /* It is not he himself, but who has a link of his (dashboard/dashboard.h): to volumes, and to nothing else. */
    bool lent;
    bool reads; /* of a link: it changes nothing */
};

/* A connection that the node makes for itself is somebody's, too. */
struct node_visitor {
    uid_t uid;
    gid_t gid;
    struct node_caller caller;
};

/* text "": no rules. Errors: INVALID (ret_message malloc'ed, names the rule), NOMEM (ret_message NULL). */
int node_policy_parse(const char *text, struct node_policy **ret_policy, char **ret_message);
void node_policy_destroy(struct node_policy **policy);
/* Others than the node's own can be let in: the socket is for everybody to connect to. */
bool node_policy_has_rules(const struct node_policy *policy);
/* Whether the node runs with the service's group, whose members then may do everything. */
bool node_policy_trusts_group(const struct node_policy *policy);

/* groups: primary and supplementary ones. vouched: the kernel let nobody connect but the node's own, by the mode of
 * the socket: then a number that others have, too, can only be theirs. */
struct node_caller node_policy_match(const struct node_policy *policy, uid_t uid, const gid_t *groups,
                                     size_t groups_n, bool vouched);
bool node_policy_admits(const struct node_caller *caller);
/* What the caller may do with the volume of this name, which need not exist. `origin` is its URL, or "". */
enum node_right node_policy_right(const struct node_policy *policy, const struct node_caller *caller,
                                  const char *volume, const char *origin);

#endif
