/* socket: the sockets at which the node accepts local clients. Loop thread only.
 *
 * A node at a default path also listens at its alternative (client/socket_path.h), if that is free. It binds
 * both again after they were removed, as a logout or a cleanup of /tmp does. */
#ifndef NODE_API_SOCKET_H
#define NODE_API_SOCKET_H

#include <stdbool.h>

#define API_SOCKET_ACCEPTS_PER_TURN 64

struct api_sockets;
struct node_api;

/* `welcome` takes the descriptor of each new connection. Errors: those of node_api_new. */
int api_socket_new(struct node_api *api, const char *path, void (*welcome)(struct node_api *api, int fd),
                   struct api_sockets **ret_sockets, char **ret_message);
/* Also removes the files. */
void api_socket_destroy(struct api_sockets **sockets);

/* Replaces removed sockets, and resumes accepting after a shortage of descriptors. */
void api_socket_tick(struct api_sockets *sockets);
/* Accepts the connections that are waiting. */
void api_socket_accept(struct api_sockets *sockets);
/* Whether the kernel admits only callers that the policy trusts without a rule. */
bool api_socket_is_private(const struct api_sockets *sockets);

#endif
