/* origin_petition: how a cache gets the volume of a new URL. The control log takes an origin only from a full credential, so the
 * cache asks a storage node, which decides and creates the volume (gossip/origin_petition.h). Loop thread only.
 *
 *   origin_petition.c        the cache's side
 *   origin_petition_voter.c  the storage node's side */
#ifndef NODE_API_ORIGIN_PETITION_H
#define NODE_API_ORIGIN_PETITION_H

#include "gossip/origin_petition.h"
#include "gossip/rpc.h"
#include "services/api/call.h"

/* Caller-owned, and zeroed at first. The caller fills in the petition, apart from its id, and has the ruling once `rpc` no longer
 * runs. It is ended by gossip_rpc_close. */
struct api_origin_petition {
    struct gossip_rpc_call rpc;
    struct gossip_origin_petition petition;
    struct gossip_origin_ruling ruling;
};

/* Whether the caller is this node's own user, and the node a cache for all volumes. */
bool api_origin_petition_may_ask(const struct api_call *call);
/* The question may end at once. */
void api_origin_petition_ask(struct api_call *call, struct api_origin_petition *asking);

/* From now on the node takes rulings and petitions. */
void api_origin_petition_serve(struct node_api *api);
int api_origin_petition_receive(void *api, const struct gossip_message *message,
                                struct gossip_update *update);

#endif
