/* The second part of an admission (quorum_admission.h) for a content of several chunks. Its top piece shows only that the writer
 * knows the chunk ids, and the store would fill in the chunks from any volume. So each page goes through these steps:
 *
 *   its ids are requested ──▶ it is compared with the store ──▶ the owed chunks are requested ──▶ the store shares the others
 *
 * The writer *owes* a chunk that this store has, unless it lies in a content that the writer may read. Chunks that the store
 * lacks need no proof, because the prepare has to fetch them. */
#ifndef GOSSIP_SRC_QUORUM_POSSESSION_H
#define GOSSIP_SRC_QUORUM_POSSESSION_H

#include "gossip/swarm.h"
#include "replica/contents_unproven.h"

/* Begins as zeros with a content. */
struct possession {
    struct replica_content_id content;
    uint32_t page;
    bool awaits_ids, is_compared;
    struct replica_chunk_set owed;
    uint32_t next;        /* The owed chunks below it have been requested. */
    uint32_t requested_n; /* how many they are */
};

struct possession_claim {
    struct replica_contents *contents;
    struct replica_id writer, volume;
    /* Returns 1 if the writer may read the content, 0 if not, or an error. */
    int (*may_read)(const void *context, const struct replica_content_id *content,
                    struct gossip_update *update);
    const void *context;
};

/* Returns AGAIN until all pages are proven. The caller ends with replica_contents_unproven_end. Errors: those of may_read. */
int quorum_possession_advance(struct possession *possession, const struct possession_claim *claim,
                              struct gossip_update *update);
/* Takes a PIECE event from the writer. Returns whether it is a verified piece of this content. */
bool quorum_possession_on_piece(struct possession *possession, const struct gossip_swarm_event *event);
/* Treats the open requests as lost. */
void quorum_possession_repeat(struct possession *possession);

#endif
