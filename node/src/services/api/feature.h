/* Features of volumes and nodes (GOSSIP_FEATURE_*), for the methods that need or show them. Loop thread only. */
#ifndef NODE_API_FEATURE_H
#define NODE_API_FEATURE_H

#include "services/api/call.h"

/* Calls `then` once the feature is enabled for the volume: at once if it already is, and otherwise after the
 * control log has enabled it. If that fails, the call is answered, with the name of the node to upgrade if there is
 * one. The call's state is kept, but `then` must look up volumes and views again. volume is borrowed. */
void api_feature_require(struct api_call *call, const struct gossip_volume *volume, uint32_t feature,
                         void (*then)(struct api_call *call));

/* Packs the key "features" and the list of their names. Features of newer versions are left out. */
void api_feature_pack(struct replica_buffer *out, uint32_t features);

#endif
