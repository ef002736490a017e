/* keeper: the private holder of a node that has no helper. It is the node's own program, running the server of server.h without
 * its privileged requests. Its abstract socket is named after the user and the data directory. Any thread. */
#ifndef NODE_MOUNTD_KEEPER_H
#define NODE_MOUNTD_KEEPER_H

#include <stdbool.h>

/* To be called first by a main function; only such a program starts keepers. In a keeper it does not return. */
void mountd_keeper_enter(int argc, char **argv);

/* Returns a connection to the keeper of a data directory (borrowed), or -1 and errno. may_start: if none is running. */
int mountd_keeper_connect(int store, bool may_start);

#endif
