/* The two messages about leaves. They belong to the module of contents. */
#ifndef GOSSIP_SRC_LEAVES_WIRE_H
#define GOSSIP_SRC_LEAVES_WIRE_H

#include "gossip/leaves.h"
#include "replica/codec.h"
#include "replica/merkle_proof.h"

#define LEAVES_RANGE_MAX  4 /* leaves that fit into a message */
#define LEAVES_OTHERS_MAX 2 /* Each may cost the reader a round trip. */

enum leaves_message { LEAVES_ASK = 11, LEAVES_ANSWER = 12 }; /* after enum swarm_message */

struct leaves_question {
    uint64_t number;
    struct replica_id volume;
    struct replica_content_id content;
    struct gossip_leaves_range range; /* Decoding checks it against the content. */
    bool fits;                        /* The asker could cache the whole content. */
    bool wants_relay;                 /* The asker cannot read the origin. */
};
void leaves_wire_question(struct replica_codec *c, struct leaves_question *question);

enum leaves_outcome {
    LEAVES_GIVEN,
    LEAVES_ABSENT, /* It also stands for every refusal. */
    LEAVES_SHARED, /* Other nodes read the content too, so chunks cost the cluster less. */
};

struct leaves_answer {
    uint64_t number;
    enum leaves_outcome outcome;
    const uint8_t *bytes; /* borrowed */
    size_t size;
    struct replica_merkle_proof proof; /* empty for the content of an origin */
    struct replica_id others[LEAVES_OTHERS_MAX];
    size_t others_n;
};
void leaves_wire_answer(struct replica_codec *c, struct leaves_answer *answer);

/* The bytes of a valid range. */
size_t leaves_wire_size(const struct replica_content_id *content, struct gossip_leaves_range range);

#endif
