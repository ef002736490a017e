/* Whether a file that is being written has a good base, so that it will travel as small differences (replica/difference.h). */
#ifndef NODE_NODE_BASE_H
#define NODE_NODE_BASE_H

#include "gossip/bases.h"

/* `bases` are from gossip_bases_find. `bytes` are n > 0 bytes of the file, at most a chunk, from an offset at which a chunk
 * begins. Any thread; it reads from the disk. */
bool node_base_is_among(struct replica_contents *contents, const struct replica_content_id *bases,
                        size_t bases_n, uint64_t offset, const uint8_t *bytes, size_t n);

#endif
