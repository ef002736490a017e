/* Chunks travel as real differences. Unlike a real node, a simulated one encodes each chunk again for each receiver. */
#ifndef SIM_WORLD_DIFFERENCES_H
#define SIM_WORLD_DIFFERENCES_H

#include "world/inside.h"

/* Replaces the bytes of a piece by their difference, if there is one. */
void differences_encode(struct node *node, const struct gossip_upload *upload, struct replica_piece piece,
                        struct replica_buffer *bytes);
/* Stores the piece of an EVENT_PIECE, and sets the code and the sizes of its step. */
void differences_write(struct node *node, const struct event *event, struct gossip_peer_event *step);

#endif
