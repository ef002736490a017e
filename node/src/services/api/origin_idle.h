/* origin_idle: the shell's side of gossip/idle.h. Loop thread only.
 *
 * Clients resolve a URL, and then use the volume's name. So a use is *by URL* if the same connection has got
 * the volume from a volume.resolve that would have created it. Any other client would fail once the volume
 * has expired, so its use keeps the volume for good. */
#ifndef NODE_API_ORIGIN_IDLE_H
#define NODE_API_ORIGIN_IDLE_H

#include "services/api/call.h"

#define API_ORIGIN_IDLE_POLL_MS 5 /* between the attempts of a call that has to wait */

/* Errors: NOMEM. */
int api_origin_idle_start(struct node_api *api);
void api_origin_idle_tick(struct node_api *api);

/* The call has named the volume. False: the call has to wait, and to look the name up again. */
bool api_origin_idle_admit_name(const struct api_call *call, const struct gossip_volume *volume);
/* The same for a URL. The volume may be NULL. */
bool api_origin_idle_admit_url(const struct api_call *call, const struct gossip_volume *volume);
/* The caller has resolved the volume's URL, and would have created the volume. */
void api_origin_idle_note_url(const struct api_call *call, const struct gossip_volume *volume);

/* The features that let a new implicit volume with this origin expire, or 0. */
uint32_t api_origin_idle_features(const struct api_call *call, const struct gossip_origin *origin);

#endif
