/* api: the unix socket that apps speak to (docs/reference/api.md). Loop thread only.
 *
 * Layers: connection (bytes, frames, descriptors) → call (one request and its answer) → methods (what each
 * does, by node_request, the read-only accessors of the peer, and jobs on the workers). */
#ifndef NODE_API_API_H
#define NODE_API_API_H

#include "daemon/shell/node.h"
#include "platform/config/policy.h"

/* All the programs of a host's containers; each costs descriptors and buffers. */
#define NODE_API_CONNECTIONS_MAX 1200

struct node_api;

/* Listens at socket_path (its directory is made, mode 0755). A socket left by a node that died
 * is replaced. Errors: BUSY (somebody answers there), IO, NOMEM; ret_message malloc'ed, returned to the
 * caller. */
int node_api_new(struct node *node, const char *socket_path, struct node_api **ret_api, char **ret_message);

/* Whether node_api_new would find a place for its socket, asked before anything else is made. Errors: those
 * of node_api_new. */
int node_api_socket_check(const char *path, char **ret_message);

/* A connection of the node with itself, with the rights of somebody who has lent them (config/policy.h).
 * *ret_fd: its other end, returned to the caller; it does not block. Errors: UNAVAILABLE (the node stops),
 * IO, NOMEM. */
int node_api_connect(struct node_api *api, const struct node_visitor *visitor, int *ret_fd);

/* At shutdown: no new connections and no new calls, no background commits; calls in course go on. */
void node_api_stop_accepting(struct node_api *api);

/* As node_api_stop_accepting; and all who are connected, or about to be, are told why, and hung up on. */
void node_api_refuse(struct node_api *api, int code, const char *text);

size_t node_api_connections(const struct node_api *api);

/* The node ends now: jobs of calls stop as soon as they look. */
void node_api_give_up(struct node_api *api);

/* Closes every connection. The workers have ended before, and the loop ran once more after that: no job of a
 * call is under way. Answers to requests that are still open are not to be delivered any more. */
void node_api_destroy(struct node_api **api);

extern const struct node_service NODE_API_SERVICE;

#endif
