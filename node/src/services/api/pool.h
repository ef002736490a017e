/* pool: the methods about the pins of pools (gossip/pool.h). Loop thread only. */
#ifndef NODE_API_POOL_H
#define NODE_API_POOL_H

#include "gossip/fleet.h"
#include "services/api/call.h"

/* pool.c */
void api_pool_pin(struct api_call *call);
void api_pool_unpin(struct api_call *call);
/* Reads the pins that `pool`, `paths` and the call's version name. Returns 0, or answers the call. */
int api_pool_read_pins(struct api_call *call, struct gossip_pool_pins *ret_pins);
/* The pool of the pins that api_pool_read_pins has read. It is borrowed from them. */
const char *api_pool_name(const struct gossip_pool_pins *pins);
/* Answers the call: the pool has no such pin. */
void api_pool_fail_not_pinned(struct api_call *call, const char *pool);
/* Adds "pool_pins" to the result, for the volumes that the caller may read. */
void api_pool_pack_pins(struct api_call *call);
/* Adds "state", "bytes", "present" and "problem" to a map. */
void api_pool_pack_progress(struct api_pack *out, const char *state,
                            const struct gossip_pool_progress *progress);

/* pool_status.c */
void api_pool_status(struct api_call *call);
/* This node's answer to its survey. volume: that of the question, or NULL if this node does not know it. */
void api_pool_status_answer(const struct node_api *api, const struct gossip_volume *volume,
                            const struct fleet_question *question, struct gossip_pool_progress *ret_progress);

/* pool_wait.c: node.await_pins */
void api_pool_wait_for_node(struct api_call *call);

#endif
