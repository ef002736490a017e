/* The bucket of a volume in the API: choosing its address, and checking it before the volume gets it. Loop thread only. */
#ifndef NODE_API_VOLUME_BUCKET_H
#define NODE_API_VOLUME_BUCKET_H

#include "gossip/bucket.h"
#include "gossip/bucket_status.h"
#include "services/api/call.h"

/* All functions that return a code return 0, or answer the call. */

struct api_bucket_choice {
    char address[GOSSIP_BUCKET_ADDRESS_MAX + 1]; /* "": no bucket */
    bool is_explicit;                            /* The caller has named the address. */
    bool encrypts;
    bool
        requires_encryption; /* The new volume requires encrypted storage, so a new bucket is encrypted too. */
    struct gossip_bucket_request probe; /* private */
};

/* Reads the URL in a parameter. ret_address is untouched if an optional one is missing. */
int api_volume_bucket_read_address(struct api_call *call, const char *key, bool required,
                                   char ret_address[GOSSIP_BUCKET_ADDRESS_MAX + 1]);
/* The caller must be one of the node's own users. The peer checks the node's credential. */
int api_volume_bucket_need_operator(struct api_call *call);
/* Reads the parameter `bucket` for a new volume: a URL, or false for none. Without it, the volume gets a new prefix beside
 * that of `source`, which may be NULL, or else below the node's default bucket. The bucket is encrypted if the
 * parameter `encrypt` is true, or if the source's bucket is encrypted. */
int api_volume_bucket_choose(struct api_call *call, const char *name, const struct gossip_volume *source,
                             struct api_bucket_choice *ret_choice);

/* Operation: has the voters check the address for the volume, which is NULL if it is new. An explicit address needs an operator. choice
 * must be part of the call's state. */
void api_volume_bucket_probe(struct api_call *call, const struct replica_id *volume,
                             struct api_bucket_choice *choice);
/* The volume's bucket, from the result of a probe that has succeeded. An encrypted one gets a new salt. */
struct gossip_volume_bucket api_volume_bucket_probed(const struct api_bucket_choice *choice,
                                                     const uint8_t *result, size_t n);
/* An existing volume must be encrypted if the caller has asked for that. */
int api_volume_bucket_need_encryption(struct api_call *call, const struct api_bucket_choice *choice,
                                      const struct gossip_volume *volume);

/* One key of a volume's map. */
void api_volume_bucket_pack(struct api_pack *out, const struct gossip_volume *volume);
/* The keys that this map shares with the status. */
void api_volume_bucket_pack_keys(struct api_pack *out, const struct gossip_volume_bucket *bucket);

/* volume_bucket_status.c */
/* Asks the archiver, and waits only briefly. done gets a code, or else a result for the next function. */
void api_volume_bucket_ask_status(struct api_call *call, const struct replica_id *volume, api_done_fn done,
                                  void *context);
bool api_volume_bucket_read_status(const uint8_t *result, size_t n, struct gossip_bucket_status *ret_status);
/* The keys of the status, as docs/reference/api.md has them. */
void api_volume_bucket_pack_status(struct api_call *call, const struct gossip_volume *volume,
                                   const struct gossip_bucket_status *status, struct api_pack *out);

#endif
