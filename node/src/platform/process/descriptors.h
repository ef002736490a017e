/* descriptors: how many files and connections the process may have open, and who goes without when they run
 * short: first peers that want in, then apps; what is left is for the store, and for links of our own. Any
 * thread.
 *
 * The kernel gives the lowest number that is free: so the number of a new descriptor tells how many are
 * taken, whoever has them. */
#ifndef NODE_DESCRIPTORS_H
#define NODE_DESCRIPTORS_H

#include <stdbool.h>

/* A node without any peer or app has 60 open; and libzmq ends the process where it finds none for itself. */
#define NODE_DESCRIPTORS_MIN 256
/* 1024 links out and as many in, on two channels, 1200 apps, and files, with room. More would only be memory
 * for strangers: 40 KB each. */
#define NODE_DESCRIPTORS_MAX 16384

/* Raises the process's limit as far as it may. Errors: NOSPACE, with a message (malloc'ed, returned to the
 * caller). */
int node_descriptors_init(char **ret_message);

/* Whether somebody new may have the descriptor of that number, which he has just been given. */
bool node_descriptors_for_peers(int fd);
bool node_descriptors_for_apps(int fd);
/* How many peers may wait to be let in: they are, whatever happens meanwhile. A thousand nodes may start at
 * once; with libzmq's default of 100 they would take seconds. */
int node_descriptors_backlog(void);
/* Whether so many are free again that peers may come in. */
bool node_descriptors_are_free(void);
/* Whether any is: else no file can be opened, and no connection. */
bool node_descriptors_are_left(void);

#endif
