/* pin_keeper: sees to it that what is pinned is here, also after later commits. Which paths are pinned is
 * known to the peer (gossip/src/retention/pins.c). Loop only. */
#ifndef NODE_API_PIN_KEEPER_H
#define NODE_API_PIN_KEEPER_H

#include "replica/ids.h"
#include "services/api/api.h"

#define API_PIN_PROBLEM_TEXT 512

/* Every second: whatever is pinned of a volume that has changed is looked through, and what is missing is
 * fetched. */
void api_pin_keeper_look(struct node_api *api);
/* Paths of the volume were pinned just now: what is missing of them is fetched at once. */
void api_pin_keeper_pinned(struct node_api *api, const struct replica_id *volume);
/* Pins of the volume have ended just now: only what others keep is fetched any further. */
void api_pin_keeper_unpinned(struct node_api *api, const struct replica_id *volume);
/* The keeper's look knows what is missing of volume, and only fetches from now on. */
void api_pin_keeper_searched(struct node_api *api, const struct replica_id *volume);
/* All that is pinned of volume is here, as of that place in its order. */
void api_pin_keeper_found_all(struct node_api *api, const struct replica_id *volume, uint64_t seq);
/* The keeper's check has found no space for the pinned files of volume. text says why, and is borrowed. */
void api_pin_keeper_set_problem(struct node_api *api, const struct replica_id *volume, const char *text);
/* That text, until a check succeeds or the volume's pins change; otherwise "". Borrowed for this turn of the loop. */
const char *api_pin_keeper_problem(const struct node_api *api, const struct replica_id *volume);
void api_pin_keeper_close(struct node_api *api);

/* Whether a view was opened to pin or warm a commit or a time (replica/pin_path.h), and is no longer needed. */
bool api_pin_keeper_is_unused(const struct node_api *api, const struct replica_view_options *view);

#endif
