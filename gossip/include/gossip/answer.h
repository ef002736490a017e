/* The successful answers to local requests. They never leave the process, so they are copied as structs and have no stable
 * format. Further bytes may follow a struct. */
#ifndef GOSSIP_ANSWER_H
#define GOSSIP_ANSWER_H

#include "gossip/quorum.h"
#include "gossip/step.h"
#include "replica/pack.h"

struct gossip_opened {
    struct replica_id view;
    uint64_t snapshot;
};

/* The paths that have lost a version follow, as MessagePack strings. */
struct gossip_committed {
    struct gossip_token token;
    struct replica_id commit;
    uint64_t ops, bytes; /* ops is 0 if nothing was to be committed. */
    uint64_t lost_n;
};

/* The changed paths follow, as MessagePack strings. */
struct gossip_reloaded {
    uint64_t before, after; /* the view's snapshots */
    size_t changed_n;
    bool is_complete; /* No other path has changed. */
};

/* Answers with a struct of `size` bytes, and `tail`, which may be NULL. Both are borrowed. */
static inline void gossip_answer_give(struct gossip_update *update, uint64_t token, const void *head,
                                      size_t size, const struct replica_buffer *tail, bool durable)
{
    struct replica_buffer payload = {0};
    replica_buffer_append(&payload, head, size);
    if (tail != NULL) {
        replica_buffer_append(&payload, tail->data, tail->size);
        payload.failed |= tail->failed;
    }
    gossip_update_answer(update, token, 0, &payload, durable);
    replica_buffer_close(&payload);
}

/* A copy of the struct at the start of n bytes, which need not be aligned. It is all zeros if the answer is too short. */
#define GOSSIP_ANSWER(type, bytes, n) (*(type *)gossip_answer_copy(&(type){0}, sizeof(type), bytes, n))
/* A reader of what follows that struct. */
#define GOSSIP_ANSWER_TAIL(type, bytes, n)                                                                   \
    ((struct replica_pack_reader){                                                                           \
        .data = (bytes), .size = (n), .offset = (n) < sizeof(type) ? (n) : sizeof(type)})

static inline void *gossip_answer_copy(void *ret_head, size_t size, const uint8_t *bytes, size_t n)
{
    return n < size ? ret_head : memcpy(ret_head, bytes, size);
}

#endif
