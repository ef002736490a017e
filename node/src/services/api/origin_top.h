/* origin_top: lists the top level of a bucket for one caller. A volume would give every node all objects of the bucket, so this
 * node lists with its own credentials, and keeps nothing. Loop thread only. */
#ifndef NODE_API_ORIGIN_TOP_H
#define NODE_API_ORIGIN_TOP_H

#include "backends/origin/lister.h"
#include "services/api/call.h"

/* Caller-owned, and zeroed at first. Once lister.is_done, the caller replies. */
struct api_origin_top {
    struct node_origin_lister lister; /* first */
    struct api_origin_top_name *names;
    size_t n, capacity;
};

/* Whether the canonical URL names a whole bucket or container. */
bool api_origin_top_is_bucket(const char *url);

void api_origin_top_start(struct api_origin_top *top, const struct gossip_origin *origin);
/* Answers the call with the key "entries", or with the listing's error. */
void api_origin_top_reply(struct api_call *call, struct api_origin_top *top, const char *url);
void api_origin_top_close(struct api_origin_top *top);

#endif
