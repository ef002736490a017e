/* The messages of enum quorum_message, from the field after the volume on. Earlier releases leave out the last fields,
 * so decode into a zeroed struct. All pointers are borrowed. */
#ifndef GOSSIP_SRC_QUORUM_WIRE_H
#define GOSSIP_SRC_QUORUM_WIRE_H

#include "replica/condition.h"
#include "replica/cut.h"
#include "replica/span.h"
#include "volume/quorum/quorum.h"
#include "volume/quorum/writer/quorum_bucket.h"
#include "volume/replication/replication_wire.h"

#define QUORUM_FIELDS_MAX 32 /* of a message of a newer version */

/* The remaining arguments are those of VOLUME_SEND, from the type on. */
#define QUORUM_SEND(update, to, ...) QUORUM_SEND_EACH(update, to, 1, __VA_ARGS__)
#define QUORUM_SEND_EACH(update, stores, which, ...)                                                         \
    VOLUME_SEND(update, stores, which, GOSSIP_MODULE_QUORUM, __VA_ARGS__)
#define QUORUM_FIRST_SEATS(n) (((gossip_seat_set)1 << (n)) - 1)
gossip_seat_set quorum_wire_other_seats(const struct gossip_quorum *quorum, const struct gossip_seats *seats);

/* A field with 0, or with an error code of at least min. */
void quorum_wire_error(struct replica_codec *c, int *code, int min);

struct quorum_prepare {
    uint64_t epoch, phase, role;
    const uint8_t *record;
    size_t record_n;
    bool has_stamp;
    struct replica_id origin;
    bool has_purges;
    uint64_t purges_n; /* the purges that the writer has applied to its changes */
    bool has_seen;
    uint64_t seen_purges_n; /* the purges in the snapshot of a commit without purges_n */
};
void quorum_wire_prepare(struct replica_codec *c, struct quorum_prepare *prepare);

struct quorum_prepared {
    struct replica_id commit;
    uint64_t epoch, phase, verdict, hlc, clock_ms, missing, arrived, history_bytes;
    int code;
    struct replica_dot dot;
    /* Contents that the voter lacks while nothing comes in. If enough voters to decide lack the same one,
     * its bytes are gone everywhere, and the writer undoes the change that names them (quorum_writer_gone.c). */
    struct replica_content_id lacking[QUORUM_LACKING_MAX];
    size_t lacking_n;
    struct gossip_space_holders holders;
    bool has_held; /* The voter is ready for a conditional commit. */
    struct replica_vector held;
};
void quorum_wire_prepared(struct replica_codec *c, struct quorum_prepared *prepared);

struct quorum_mint {
    struct replica_id commit;
    uint64_t epoch, phase, hlc;
    bool is_stuck; /* Its data is gone or purged, so it should expire even if no other commit follows. */
};
void quorum_wire_mint(struct replica_codec *c, struct quorum_mint *mint);

struct quorum_outcome {
    struct replica_id commit;
    int64_t code;
    struct replica_dot dot;
    struct replica_vector held;
    bool may_be_forgotten; /* With EXPIRED: the voter may have known the id, and forgotten it. */
    uint64_t hlc; /* Of a conditional commit: its stamp, or the ticket that is refused. Otherwise 0. */
};
void quorum_wire_outcome(struct replica_codec *c, struct quorum_outcome *outcome);

struct quorum_sequence {
    struct replica_id commit;
    uint64_t epoch, phase, ticket;
    struct replica_vector seen; /* what the ready voters held */
    bool is_probe;              /* It only asks whether the commit has a dot, or has expired. */
    struct replica_id writer;   /* It is sent as zero. The receiver sets it to the sender. */
    bool voids_ticket; /* of a probe: unless the commit has a dot, this ticket must never be minted */
    bool awaits_turns; /* The writer has heard that it waits for a turn, and accepts that (quorum_turns.h). */
};
void quorum_wire_sequence(struct replica_codec *c, struct quorum_sequence *sequence);

struct quorum_conflict {
    struct replica_id commit;
    uint64_t epoch, ticket;
    uint64_t void_hlc;             /* Not 0: nothing was checked, and the writer needs a ticket above this. */
    struct replica_vector applied; /* the state in which the condition does not hold */
    struct replica_conflict conflict;
};
void quorum_wire_conflict(struct replica_codec *c, struct quorum_conflict *conflict);

struct quorum_depose {
    uint64_t epoch;
    uint64_t contended; /* Not 0: the writer only asks for a turn at this path (quorum_turns.h). */
};
void quorum_wire_depose(struct replica_codec *c, struct quorum_depose *depose);

struct quorum_replicate {
    uint64_t epoch, phase;
    const uint8_t *record;
    size_t record_n;
};
void quorum_wire_replicate(struct replica_codec *c, struct quorum_replicate *replicate);

struct quorum_ask {
    uint64_t round;
    struct replica_vector target;
    struct replica_id holder;
    bool is_refresh; /* of a shared view, which asks far more often than the volume changes */
};
void quorum_wire_ask(struct replica_codec *c, struct quorum_ask *ask);

/* What an OFFER says about a file that is still being written (quorum_early.h). */
struct quorum_stream {
    struct replica_id salt;            /* It identifies the stream. Zero: the offer has none. */
    uint64_t purges_n;                 /* that the writer had applied when the stream began */
    struct replica_span span;          /* a new one; length 0: none */
    struct replica_content_id content; /* that the file has become; length 0: none yet */
    bool is_abandoned;
};

struct quorum_offer {
    uint64_t epoch, phase;
    size_t offered_n, back_n;
    struct replica_content_id *offered, *back; /* Decoding needs room for OFFER_CONTENTS_MAX in each. */
    struct quorum_stream stream;
    bool is_older;     /* The message ends before the stream, which is otherwise nil if there is none. */
    uint64_t purges_n; /* that the writer has applied to its changes */
    bool has_purges;
};
void quorum_wire_offer(struct replica_codec *c, struct quorum_offer *offer);

struct quorum_held {
    uint64_t round, epoch, phase;
    struct replica_vector held, committed;
    struct replica_proof proof;
    struct audit_fingerprint fingerprint;
    bool has_fingerprint; /* an ack has none, nor has the answer of an earlier version */
};
void quorum_wire_held(struct replica_codec *c, struct quorum_held *held);

struct quorum_refused {
    uint64_t round;
    int64_t code;
};
void quorum_wire_refused(struct replica_codec *c, struct quorum_refused *refused);

/* A store's question what others have heard it say (quorum_amnesia.c). The answer hands it back, marked as it
 * came: so a store notices an answer to a question that it never asked, and that another node must be running
 * under its identity. */
struct quorum_question {
    uint64_t round; /* 0: nobody asked */
    uint64_t wall_ms;
    struct replica_proof proof;
};
void quorum_wire_return(struct replica_codec *c, struct quorum_question *question);

/* A seat's answer. */
struct quorum_heard {
    struct quorum_question question;
    struct replica_vector known;
    bool contradicted;
    /* This store's own words, if they are */
    struct attached_word word;
    struct replica_minted minted;
    struct replica_vector held; /* by who tells it */
    uint64_t epoch, phase;      /* in which he answers; 0: an earlier version does not tell */
};
void quorum_wire_heard(struct replica_codec *c, struct quorum_heard *heard);

struct cut_request {
    struct replica_id volume;
    uint64_t round;
    struct replica_vector applied;
    struct replica_cut cut;
};
void quorum_wire_cut_ask(struct replica_codec *c, struct cut_request *ask);

struct cut_answer {
    struct replica_id volume;
    uint64_t round;
    int code;
    struct replica_cut cut;
    const uint8_t *part;
    size_t part_n;
};
void quorum_wire_cut_part(struct replica_codec *c, struct cut_answer *part);

struct quorum_vouch {
    struct replica_content_id *contents; /* Decoding needs room for QUORUM_CHALLENGES_MAX. */
    size_t n;
};
void quorum_wire_vouch(struct replica_codec *c, struct quorum_vouch *vouch);

#endif
