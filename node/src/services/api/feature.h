/* Features of volumes and nodes (GOSSIP_FEATURE_*), for the methods that need or show them. Loop thread only. */
#ifndef NODE_API_FEATURE_H
#define NODE_API_FEATURE_H

#include "services/api/call.h"

/* Operation: has the control log enable the feature for the call's volume, unless it is enabled. If that fails, the call is
 * answered, with the name of the node to upgrade if there is one. */
void api_feature_require(struct api_call *call, uint32_t feature);

/* Packs the key "features" and the list of their names. Features of newer versions are left out. */
void api_feature_pack(struct api_pack *out, uint32_t features);
/* The features that a new volume gets unless its creator decides otherwise. */
#define API_FEATURE_DEFAULTS (GOSSIP_FEATURE_VERSIONS | GOSSIP_FEATURE_SHARED_TAGS)

#endif
