/* differences: encodes the chunks that a node sends, and rebuilds those that it receives (replica/difference.h). Both kinds of
 * differences are cached, so that a chunk is encoded once and then forwarded. Any thread. */
#ifndef NODE_DIFFERENCE_DIFFERENCES_H
#define NODE_DIFFERENCE_DIFFERENCES_H

#include "gossip/step.h"

struct node_differences;

/* cpus and memory are those that the process may use. Errors: NOMEM. */
int node_differences_new(unsigned cpus, uint64_t memory, struct node_differences **ret_differences);
void node_differences_destroy(struct node_differences **differences);
/* Frees what has not been used lately. It is called every second. */
void node_differences_expire(struct node_differences *differences, uint64_t now_ms);

/* Sending */

/* Writes the difference for one chunk of an upload to `bytes`, which has room for a chunk. Returns its size, or 0 if the chunk
 * has to be sent whole. */
size_t node_differences_encode(struct node_differences *differences, struct replica_contents *contents,
                               const struct gossip_upload *order, uint32_t index, uint8_t *bytes);
/* Whether the upload gets whole chunks because its link is faster than the encoder. */
bool node_differences_is_link_faster(struct node_differences *differences, const struct gossip_upload *order);
/* Reading and sending whole chunks to that peer took this long on one connection. */
void node_differences_note_link(struct node_differences *differences, const struct replica_id *peer,
                                uint32_t chunks, uint64_t us);
/* A receiver could not use the chunk, so its cached difference may be wrong. */
void node_differences_forget(struct node_differences *differences, const struct replica_content_id *content,
                             uint32_t index);
/* The chunks that this node has encoded itself. */
uint64_t node_differences_encoded(const struct node_differences *differences);

/* Receiving */

void node_differences_permit(struct node_differences *differences, const struct gossip_update *update);

struct node_differences_piece {
    struct replica_id source;
    struct replica_content_id content;
    struct replica_piece piece;
    const uint8_t *bytes; /* borrowed; the piece, or its difference */
    size_t n;
};
/* Verifies and stores a piece. Errors: STALE (it is a difference whose base is not permitted, is missing, or gives other bytes),
 * those of replica_contents_write. */
int node_differences_write(struct node_differences *differences, struct replica_contents *contents,
                           const struct node_differences_piece *piece);
/* The same for a piece of an origin content, which is never a difference. Errors: DENIED (gossip_permits_supply), those of
 * replica_contents_origin_write. */
int node_differences_write_origin(struct node_differences *differences, struct replica_contents *contents,
                                  const struct gossip_principal *from,
                                  const struct node_differences_piece *piece);

#endif
