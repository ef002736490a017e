/* A peer's windows of requests to buckets, for diagnoses between steps. */
#ifndef GOSSIP_PEER_WINDOW_H
#define GOSSIP_PEER_WINDOW_H

#include "gossip/bucket_window.h"

struct gossip_peer;
struct gossip_bucket_window gossip_peer_bucket_window(const struct gossip_peer *peer, bool is_upload,
                                                      uint64_t now_ms);

#endif
