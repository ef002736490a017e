/* pin_keeper: fetches what is pinned on this node, also after later commits, and knows how far it is. The peer knows which
 * paths are pinned (gossip/src/retention/pins.c). Loop thread only. */
#ifndef NODE_API_PIN_KEEPER_H
#define NODE_API_PIN_KEEPER_H

#include "gossip/pool.h"
#include "services/api/api.h"
#include "services/api/selection.h"

#define API_PIN_PROBLEM_TEXT 512

/* Every second: checks the pins of the volumes that have changed, and fetches what is missing. */
void api_pin_keeper_look(struct node_api *api);
/* Paths of the volume were pinned on this node just now: what is missing of them is fetched at once. */
void api_pin_keeper_pinned(struct node_api *api, const struct replica_id *volume);
/* Pins of the volume have ended just now: only what others keep is fetched any further. */
void api_pin_keeper_unpinned(struct node_api *api, const struct replica_id *volume);
/* No pin counts as ready until it has been checked against what the voters have now. */
void api_pin_keeper_renew(struct node_api *api);
void api_pin_keeper_close(struct node_api *api);

/* These add a pin's progress to *total, which is zero at first. */

/* A pin from the volume's record. It is refused unless this node is in its pool. */
void api_pin_keeper_count_pool_pin(const struct node_api *api, const struct gossip_volume *volume,
                                   const struct gossip_pool_pin *pin, struct gossip_pool_progress *total);
/* All pins of the volume on this node: its own, and those of its pools. */
void api_pin_keeper_count_volume(const struct node_api *api, const struct gossip_volume *volume,
                                 struct gossip_pool_progress *total);
const char *api_pin_keeper_state_name(enum gossip_pool_state state); /* "ready" */

/* Why this node's own pins of the volume do not fit; otherwise "". Borrowed for this turn of the loop. */
const char *api_pin_keeper_problem(const struct node_api *api, const struct replica_id *volume);
/* Whether a view was opened to pin or warm a commit or a time (replica/pin_path.h), and is no longer needed. */
bool api_pin_keeper_is_unused(const struct node_api *api, const struct replica_view_options *view);

/* For volume.warm, whose calls do the keepers' checks. A keeper outlives its call, unless that is answered. */

struct api_pin_keeper;

/* NULL: the call is not a keeper's. */
struct api_pin_keeper *api_pin_keeper_of(const struct api_call *call);
bool api_pin_keeper_is_of_pool(const struct api_pin_keeper *keeper);
/* The call's metadata is up to date. Gives the pinned paths. Errors: NOMEM. */
int api_pin_keeper_select(const struct api_call *call, struct api_selection *ret_selection);
/* The call knows what is missing. Returns false if it must not fetch that now, and the call is then ended. */
bool api_pin_keeper_searched(struct api_call *call, uint64_t bytes, uint64_t missing);
void api_pin_keeper_fetched(struct api_pin_keeper *keeper, uint64_t missing);
/* All that is pinned is here. */
void api_pin_keeper_found_all(struct api_pin_keeper *keeper);
/* The call is about to fail for lack of space. text says why, and is borrowed. */
void api_pin_keeper_set_full(struct api_pin_keeper *keeper, const char *text);

#endif
