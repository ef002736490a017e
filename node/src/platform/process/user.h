/* The names of this machine's users. Any thread. */
#ifndef NODE_PROCESS_USER_H
#define NODE_PROCESS_USER_H

#include "replica/user.h"

/* The name comes from /etc/passwd alone, and is empty for other accounts: getpwuid(3) can wait for a directory server, which
 * would stall the node. */
struct replica_user node_user_find(uint32_t uid);

#endif
