/* The bucket of a volume in the API: choosing its address, and checking it before the volume gets it. Loop thread only. */
#ifndef NODE_API_VOLUME_BUCKET_H
#define NODE_API_VOLUME_BUCKET_H

#include "api/call.h"

/* All functions that return a code return 0, or answer the call. */

struct api_bucket_choice {
    char address[GOSSIP_BUCKET_ADDRESS_MAX + 1]; /* "": no bucket */
    bool is_explicit;                            /* The caller has named the address. */
};

/* Reads the URL in a parameter. ret_address is untouched if an optional one is missing. */
int api_volume_bucket_read_address(struct api_call *call, const char *key, bool required,
                                   char ret_address[GOSSIP_BUCKET_ADDRESS_MAX + 1]);
/* The caller must be one of the node's own users. The peer checks the node's credential. */
int api_volume_bucket_need_operator(struct api_call *call);
/* Reads the parameter `bucket` for a new volume: a URL, or false for none. Without it, the volume gets a new prefix beside
 * that of `source`, which may be NULL, or else below the node's default bucket. */
int api_volume_bucket_choose(struct api_call *call, const char *name, const struct gossip_volume *source,
                             struct api_bucket_choice *ret_choice);

/* One key of a volume's map. */
void api_volume_bucket_pack(struct replica_buffer *out, const struct gossip_volume *volume);

#endif
