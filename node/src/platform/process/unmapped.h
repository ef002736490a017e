/* unmapped: users and groups that this user namespace has no number for.
 *
 * The kernel gives all of them the same one, wherever it names an owner or a peer: 65534 ("nobody"), unless the
 * system says otherwise. So that number tells who somebody is only where every user is mapped, as outside of
 * containers. Any thread. */
#ifndef NODE_UNMAPPED_H
#define NODE_UNMAPPED_H

#include <stdbool.h>
#include <sys/types.h>

/* Whether that number can only mean this one user or group. */
bool node_user_is_certain(uid_t uid);
bool node_group_is_certain(gid_t gid);

#endif
