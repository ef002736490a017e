/* bases: the contents on this node that probably resemble a file of the same volume (replica/sketch.h, replica/map_bases.h). */
#ifndef GOSSIP_BASES_H
#define GOSSIP_BASES_H

#include "gossip/peer.h"
#include "replica/sketch.h"

/* A file with a temporary name and an unknown length may be any shard of the previous checkpoint. */
#define GOSSIP_BASES_PROBED_MAX 96

/* Writes at most max candidates for the file at that path of the volume, and returns their number. length is 0 if it is
 * not known. Between steps. */
size_t gossip_bases_find(const struct gossip_peer *peer, const struct replica_id *volume,
                         struct replica_path path, uint64_t length, struct replica_content_id *ret_ids,
                         size_t max);

/* The best base for a file with that sketch, if all of it is here. Length 0: there is none. Between steps. */
struct replica_content_id gossip_bases_match(const struct gossip_peer *peer, const struct replica_id *volume,
                                             const struct replica_sketch *sketch);

/* The name in the API and the metrics. */
const char *gossip_bases_reason_name(enum replica_whole_reason reason);

#endif
