/* The answers to local requests. They never leave the process, so they are copied as structs and have no stable
 * format. Further bytes may follow a struct. The answer of a failure is its reason as text, or is empty. */
#ifndef GOSSIP_ANSWER_H
#define GOSSIP_ANSWER_H

#include "gossip/step.h"
#include "replica/error.h"
#include "replica/pack.h"

#include <stdio.h>

/* A progress answer, unless it is only a sign of life and therefore empty. */
struct gossip_progress {
    uint64_t bytes, total; /* A total of 0 is not known. */
    uint64_t
        received_bytes; /* of a FETCH: from peers, during this request. Its final answer has this struct too. */
    uint64_t arrived;   /* of a group commit: ranks */
};

/* A buffer that borrows n bytes, and must be neither changed nor closed. */
#define GOSSIP_ANSWER_BYTES(bytes, n)                                                                        \
    (&(const struct replica_buffer){.data = (uint8_t *)(uintptr_t)(bytes), .size = (n)})

static inline void gossip_answer_progress(struct gossip_update *update, uint64_t token,
                                          struct gossip_progress progress)
{
    gossip_update_progress(update, token, GOSSIP_ANSWER_BYTES(&progress, sizeof progress));
}

static inline void gossip_answer_fail(struct gossip_update *update, uint64_t token, int code,
                                      const char *reason, bool durable)
{
    gossip_update_answer(update, token, code, GOSSIP_ANSWER_BYTES(reason, strlen(reason)), durable);
}

/* Copies the reason of a failure, or the text of its code if there is no reason or it does not fit. */
static inline void gossip_answer_reason(int code, const uint8_t *bytes, size_t n, char *ret_text, size_t size)
{
    if (n == 0 || n >= size)
        snprintf(ret_text, size, "%s", replica_error_text(code));
    else
        snprintf(ret_text, size, "%.*s", (int)n, (const char *)bytes);
}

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
