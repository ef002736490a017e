/* Questions about the membership that several methods ask. */
#ifndef NODE_API_MEMBERS_H
#define NODE_API_MEMBERS_H

#include "services/api/methods.h"

/* Whether a member, in any state, has this name or store id. */
bool api_members_has(const struct api_call *call, const char *name);
bool api_members_has_live_majority(const struct api_call *call,
                                   const struct gossip_configuration *configuration);
/* Chooses the mode for a read that asks for this node's state. A node that has never received the volume's metadata has no
 * such state, and must ask the voters. Returns 0, or answers the call if no majority of them is alive. */
int api_members_choose_local_mode(struct api_call *call, const struct gossip_volume *volume,
                                  enum gossip_reload_mode *ret_mode);

#endif
