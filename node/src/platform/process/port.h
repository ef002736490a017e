/* port: TCP ports that a node took without having been told to, and lets go of once somebody on this machine is told to listen there.
 * A setting that names a port works so whichever of the two starts first.
 *
 * The kernel lets nobody ask who has a port. So its borrower also listens on an abstract unix socket that is named after the
 * port, and seen wherever the port is: in one network namespace. Whoever finds the port taken connects there, which is all that he has to
 * say; the borrower closes the port, and then that connection.
 *
 * Only root and the borrower's own user are given it. Others could drive a node from a port that firewalls let through, to one that they do
 * not: they find the port in use, as any that another program has. Any thread. */
#ifndef NODE_PORT_H
#define NODE_PORT_H

#include <stdbool.h>
#include <stdint.h>

/* Borrowers of ports with one number, each at another address of the machine. */
#define NODE_PORT_BORROWERS_MAX 16

/* The port is listened on already. ret_fd can be read once somebody wants it. Errors: BUSY (too many borrow that number), IO. */
int node_port_borrow(uint16_t port, int *ret_fd);
/* Who wants it, once fd can be read: a connection to be closed after the port is, or to be refused. Errors: DENIED, he may not have it, and
 * was told; IO, nobody can be heard now. */
int node_port_hear(int fd, int *ret_asker);
void node_port_refuse(int asker); /* taken */
/* Asks for a port that is taken. True: somebody has let go of one with that number, so it is worth another try. */
bool node_port_claim(uint16_t port);

#endif
