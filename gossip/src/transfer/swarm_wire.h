/* The wire. All are MessagePack; a piece is the number index · 4 + kind.
 *
 *   CONNECT  [volume, content, bitmap, features, ids]
 *                                                   "I fetch this and have these chunks; and you?"
 *   MAP      [content, holding, bitmap, [store…], features, ids, [base…], matched, sketch]
 *                                                   the answer; stores: others that fetch or have it. Unasked: so
 *                                                   much is left, as others needed the space
 *   HAVE     [content, whole, [chunk…], ids]        what arrived since, to those connected
 *   ASK      [[volume, content, [piece…], following, answers, run, news, urgent, through, [base…], matched]…]
 *                                                   bytes, please: over the bulk or the data channel. following: a
 *                                                   byte for each piece, the further chunks of its run. answers: it
 *                                                   answers a TURN. run: as in WISH. through: the owner in a cache
 *                                                   group is to fetch what it lacks
 *   REFUSE   [[[content, piece, code]…], [store…]]  ABSENT, or BUSY and who else may have it. Without pieces: the
 *                                                   sender is still fetching what it relays from a bucket
 *   CANCEL   [[content, piece]…]                    no longer needed
 *   WISH     [volume, content, run, news, urgent, position]
 *                                                   "I would take runs of this length"; 0: "give me no turns"
 *   TURN     [content, runs, first, usual, run, news]
 *                                                   "ASK now for so many runs of at most this length; best from the
 *                                                   first on": answered by ASK or WISH; usual: ms for each chunk
 *   WAIT     []                                     the sender is still fetching what it was asked to read through
 *   BATCH    type, payload, type, payload…          other messages, without an array around them
 *
 * Features and ids are left out by older nodes. WISH and TURN go only to who has said SWARM_FEATURE_TURNS.
 * Urgent: a reader waits for the content. News are the chunks of a HAVE. Older nodes leave out the last fields of an ASK.
 * Ids: of so many pages, from the first on, the sender has the ids of all chunks, and gives them to others.
 * Older nodes leave out the bases (swarm_bases.h), and so does an ASK that has none.
 * A bitmap has chunk i in byte i / 8, bit i % 8, and ends where only zeros follow. */
#ifndef GOSSIP_SRC_SWARM_WIRE_H
#define GOSSIP_SRC_SWARM_WIRE_H

#include "replica/codec.h"
#include "replica/sketch.h"
#include "transfer/swarm.h"

/* The chunks that have arrived at a message's sender. */
struct swarm_news {
    size_t n;
    uint32_t chunks[SWARM_HAVE_MAX];
};

struct swarm_others {
    size_t n;
    struct replica_id stores[SWARM_OTHERS_MAX];
};

/* CONNECT and MAP */
struct swarm_holdings {
    struct replica_id volume; /* CONNECT */
    struct replica_content_id content;
    enum swarm_holding state; /* MAP */
    const uint8_t *bitmap;
    size_t bitmap_n;
    struct swarm_others others; /* MAP */
    uint64_t features;
    uint32_t ids;
    struct replica_bases bases;   /* MAP */
    struct replica_sketch sketch; /* MAP */
    uint32_t pause_ms;            /* MAP: until the importer's turn in a crowd (swarm_crowd.h) */
    bool is_older;                /* MAP: it ends before the bases. */
};
void swarm_wire_connect(struct replica_codec *c, struct swarm_holdings *connect);
void swarm_wire_map(struct replica_codec *c, struct swarm_holdings *map);

struct swarm_have {
    struct replica_content_id content;
    bool is_whole;
    struct swarm_news news;
    uint32_t ids;
};
void swarm_wire_have(struct replica_codec *c, struct swarm_have *have);

/* A WISH, or one element of an ASK */
struct swarm_ask {
    struct swarm_item common; /* what all its pieces share */
    struct swarm_news news;
    bool has_runs; /* The element has the fields from `following` on. */
    size_t runs_n;
    struct swarm_run runs[SWARM_ASK_MAX];
};
void swarm_wire_ask(struct replica_codec *c, struct swarm_ask *ask);
void swarm_wire_wish(struct replica_codec *c, struct swarm_ask *wish);

struct swarm_refusal {
    struct swarm_item *items; /* borrowed; decoding needs room for SWARM_ASK_MAX */
    size_t n;
    struct swarm_others others;
};
void swarm_wire_refuse(struct replica_codec *c, struct swarm_refusal *refusal);
void swarm_wire_cancel(struct replica_codec *c, struct swarm_item *item); /* one element */

struct swarm_given {
    struct swarm_turn turn;
    struct swarm_news news;
};
void swarm_wire_turn(struct replica_codec *c, struct swarm_given *given);
void swarm_wire_wait(struct replica_codec *c);

/* A BATCH causes about as much work as the largest ASK. */
#define SWARM_BATCH_PARTS_MAX 64
#define SWARM_BATCH_SIZE_MAX  16384
#define SWARM_PART_OVERHEAD   4 /* bytes */
struct swarm_part {
    enum swarm_message type;
    const uint8_t *payload; /* borrowed */
    size_t size;
};
void swarm_wire_part(struct replica_codec *c, struct swarm_part *part);

/* swarm_news.c */

/* The chunks that the store has not been told of. They count as told afterwards. */
void swarm_news_take(struct gossip_swarm *swarm, const struct replica_id *store,
                     const struct replica_content_id *content, struct swarm_news *ret_news);

#endif
