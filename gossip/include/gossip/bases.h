/* bases: the contents on this node that probably resemble a file of the same volume (replica/map_bases.h). */
#ifndef GOSSIP_BASES_H
#define GOSSIP_BASES_H

#include "gossip/peer.h"

/* A file with a temporary name and an unknown length may be any shard of the previous checkpoint. */
#define GOSSIP_BASES_PROBED_MAX 96

/* Writes at most max candidates for the file at that path of the volume, and returns their number. length is 0 if it is
 * not known. Between steps. */
size_t gossip_bases_find(const struct gossip_peer *peer, const struct replica_id *volume,
                         struct replica_path path, uint64_t length, struct replica_content_id *ret_ids,
                         size_t max);

#endif
