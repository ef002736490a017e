/* A member with a valid key that keeps to no rule: a process of its own, on the transport that nodes use,
 * driven by a table of attacks. tests/integration/test_hostile.py runs it beside real nodes. */
#ifndef TESTS_HOSTILE_H
#define TESTS_HOSTILE_H

#include "backends/transport/transport.h"
#include "cluster/control/control.h"
#include "cluster/member/member.h"
#include "transfer/swarm.h"
#include "volume/quorum/quorum.h"
#include "volume/replication/image.h"

#include <pthread.h>
#include <stdatomic.h>

#define PEERS_MAX 8
#define HEARD_MAX 256 /* messages remembered, to be said again */

struct peer {
    struct replica_id store;
    const char *endpoint;
};

struct heard {
    uint8_t *bytes; /* room, type, payload */
    size_t n;
};

struct hostile;
/* What an attack does with a message of an honest node; on the transport's thread. */
typedef void (*answer_fn)(struct hostile *hostile, const struct peer *to, uint8_t module, uint8_t type,
                          struct replica_pack_reader *reader);

struct hostile {
    struct node_transport *transport;
    struct replica_id self;
    struct peer peers[PEERS_MAX]; /* honest nodes; the first ones vote for the volume */
    size_t peers_n;
    struct replica_id volume;
    uint64_t epoch;
    struct replica_content_id content; /* of a file in the volume */
    _Atomic uint32_t turns;            /* so far: also this member's incarnation */
    pthread_mutex_t lock; /* held by who makes the transport, too: its threads speak through it */
    struct heard heard[HEARD_MAX];
    size_t heard_n;
    answer_fn answer;
    bool deaf;          /* reads nothing that comes over the bulk channel */
    atomic_bool ending; /* but for the last moment */
};

struct attack {
    const char *name;
    /* Called again and again, pause_ms apart (0: a flood) */
    void (*turn)(struct hostile *hostile);
    unsigned pause_ms;
    answer_fn answer; /* NULL: it does nothing */
    bool deaf;
};
extern const struct attack ATTACKS[]; /* ends with name NULL */

/* Both take the payload: it is closed. */
void hostile_say(struct hostile *hostile, const struct peer *to, enum gossip_module module, uint8_t type,
                 struct replica_buffer *payload);
void hostile_say_to_all(struct hostile *hostile, enum gossip_module module, uint8_t type,
                        struct replica_buffer *payload);
/* One frame on the data channel. */
void hostile_send_piece(struct hostile *hostile, const struct peer *to,
                        const struct replica_content_id *content, uint64_t piece, const void *bytes,
                        size_t n);
/* Wrong bytes over the bulk channel, or, where that leads nowhere yet, as above. */
void hostile_post_garbage(struct hostile *hostile, const struct peer *to,
                          const struct replica_content_id *content, uint64_t piece, size_t n);
/* A message of membership. self NULL: truly its own record; about NULL: nothing about others. */
void hostile_pack_member(struct hostile *hostile, uint64_t number, const struct gossip_member_record *self,
                         const struct gossip_member_record *about, struct replica_buffer *out);

/* Initialises out with the head of a message. */
void hostile_begin(struct replica_buffer *out, size_t fields, const struct replica_id *volume);
/* Proposes one op to that peer, and asks it to mint. */
void hostile_commit(struct hostile *hostile, size_t to, const struct replica_id *commit,
                    const struct replica_op *op);

/* theft.c */
void hostile_theft(struct hostile *hostile);
void hostile_report_marks(const uint8_t *bytes, size_t n);
void hostile_report_urls(struct hostile *hostile, const struct peer *to, uint8_t module, uint8_t type,
                         struct replica_pack_reader *reader);

#endif
