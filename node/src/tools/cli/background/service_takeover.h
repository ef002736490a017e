/* service_takeover: `remora up --system --from-user USER`, which makes a user's stopped background node the service.
 *
 *   check ──▸ save the options, key and tokens ──▸ move the store ──▸ forget the user's node ──▸ as `up --system`
 *
 * The node keeps its identity, and so its cluster and its volumes. Once the store has moved, the node is the
 * service's, also if the start then fails. */
#ifndef CLI_BACKGROUND_SERVICE_TAKEOVER_H
#define CLI_BACKGROUND_SERVICE_TAKEOVER_H

#include "tools/cli/background/state.h"

/* `state` is the service's, and locked. It remembers the node's options afterwards. */
int background_service_takeover(struct cli *cli, struct background_state *state);

#endif
