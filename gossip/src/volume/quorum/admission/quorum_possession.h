/* The second part of an admission (quorum_admission.h) for a content of several chunks. Its top piece shows only
 * that the writer knows the chunk ids. Any store would fill in the chunks from any volume, now or later. So the
 * writer *owes* a proof for every chunk, except for zeros and for chunks of a content that it may read.
 *
 * Each page goes through these steps:
 *
 *   its ids are requested ──▶ it is compared with the store ──▶ [it is compared with the base] ──▶ halves are
 *   requested ──▶ the remaining chunks are requested ──▶ the store shares the others
 *
 * The proof of a chunk is its halves (quorum_halves.h). It is the chunk itself if this store has it already, if it
 * has no halves, or if the writer does not send them. A writer that has changed a file without downloading it
 * names that file as its *base*, and sends the base's ids, since the voters of a bucket have usually evicted it. */
#ifndef GOSSIP_SRC_QUORUM_POSSESSION_H
#define GOSSIP_SRC_QUORUM_POSSESSION_H

#include "gossip/swarm.h"
#include "replica/contents_unproven.h"
#include "volume/quorum/admission/quorum_halves.h"

/* Begins as zeros with a content. */
struct possession {
    struct replica_content_id content;
    struct replica_content_id base; /* that the writer has named first; length 0: none */
    enum { BASE_UNCHECKED, BASE_READABLE, BASE_USELESS } base_state;
    struct possession_page {
        uint32_t number;
        bool awaits_ids, is_compared, is_compared_with_base;
        unsigned base_requests;
        /* The owed chunks by the kind of their proof, and those of them that have been requested. */
        struct replica_chunk_set by_halves, by_bytes, requested;
    } page;
};

struct possession_claim {
    struct replica_contents *contents;
    struct replica_id writer, volume;
    /* Returns 1 if the writer may read the content, 0 if not, or an error. */
    int (*may_read)(const void *context, const struct replica_content_id *content,
                    struct gossip_update *update);
    const void *context;
};

/* Returns AGAIN until all pages are proven. The caller ends the content with replica_contents_unproven_end.
 * Errors: those of may_read. */
int quorum_possession_advance(struct possession *possession, const struct possession_claim *claim,
                              struct gossip_update *update);
/* Takes a PIECE event from the writer. Returns whether it is a verified piece of this content or its base. */
bool quorum_possession_on_piece(struct possession *possession, const struct gossip_swarm_event *event);
/* Takes the writer's HALVES. Returns whether it answers an open request. */
bool quorum_possession_on_halves(struct possession *possession, struct replica_contents *contents,
                                 const struct quorum_halves *halves);
/* Treats the open requests as lost. */
void quorum_possession_repeat(struct possession *possession);
/* Leaves it as zeros. */
void quorum_possession_close(struct possession *possession, struct replica_contents *contents);

#endif
