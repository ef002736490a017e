/* message: the two control messages of a link test (docs/internals/protocol.md, "The link test"). Pure. */
#ifndef NODE_BENCH_MESSAGE_H
#define NODE_BENCH_MESSAGE_H

#include "replica/codec.h"
#include "replica/pack.h"

enum bench_message_type { BENCH_MESSAGE_ASK = 1, BENCH_MESSAGE_ANSWER = 2 };

/* In the order of a test. The directions are those of the node that asks. */
enum bench_phase { BENCH_PHASE_PING, BENCH_PHASE_RECEIVE, BENCH_PHASE_SEND, BENCH_PHASE_END };

enum bench_refusal { BENCH_ACCEPTED, BENCH_REFUSED_BUSY, BENCH_REFUSED_BUDGET };

enum bench_sender_state {
    BENCH_SENDER_RUNNING,
    BENCH_SENDER_DONE,
    BENCH_SENDER_UNREACHABLE, /* No bulk connection could be opened. */
    BENCH_SENDER_BROKEN,      /* A connection failed after it had carried filler. */
};

/* What a receiver has counted since the warm-up. */
struct bench_reading {
    uint64_t bytes, elapsed_us, pieces, connections;
};

struct bench_ask {
    uint64_t test;    /* Random; never 0. */
    uint64_t sent_us; /* The asking node's clock, which the answer echoes. */
    enum bench_phase phase;
    uint32_t duration_ms;
};

struct bench_answer {
    uint64_t test, sent_us;
    enum bench_phase phase;
    enum bench_refusal refusal;
    uint64_t upload_limit, download_limit;
    enum bench_sender_state sender;
    struct bench_reading reading;
};

void bench_message_code_ask(struct replica_codec *c, struct bench_ask *ask);
void bench_message_code_answer(struct replica_codec *c, struct bench_answer *answer);

#endif
