/* The inside of struct node_bench_link, shared by link*.c. */
#ifndef NODE_BENCH_LINK_INTERNAL_H
#define NODE_BENCH_LINK_INTERNAL_H

#include "gossip/rpc.h"
#include "services/bench/flow.h"
#include "services/bench/link.h"

#define BENCH_PINGS 15

/* What only the asking node has. */
struct bench_asker {
    struct node_bench_report *report; /* NULL: this node is not asking. */
    uint32_t duration_ms;
    struct gossip_rpc_call call;     /* It ends when the peer falls silent. */
    uint64_t phase_us, phase_cpu_us; /* The clock and the process's CPU time when the phase began. */
    struct bench_answer answer;      /* The latest of this phase; zeros before the first. */
    uint64_t round_trips_us[BENCH_PINGS];
    unsigned round_trips_n;
};

struct node_bench_link {
    struct node *node;
    /* The current test, in either role. */
    uint64_t test; /* 0: none. */
    struct replica_id peer;
    enum bench_phase phase; /* Only the asking node advances it. */
    uint64_t heard_ms;      /* The latest ASK of a peer's test. */
    struct bench_sender *sender;
    struct bench_meter meter;
    struct bench_asker asker;
    uint64_t budget_full_ms; /* When the budget for sending to peers will have been replenished. */
    uint64_t occupied_ms;    /* How long tests of peers have kept this node busy since its last pause. */
    uint64_t accepted_ms;    /* When this node last accepted an ASK. */
};

/* link.c */
/* Whether a test is under way that another one may not replace. */
bool bench_link_is_busy(const struct node_bench_link *link);
/* Ends the current test and starts that one; test 0: none. */
void bench_link_reset(struct node_bench_link *link, const struct replica_id *peer, uint64_t test);

void bench_link_ask_on_answer(struct node_bench_link *link, const struct replica_id *from,
                              const struct bench_answer *answer);
void bench_link_answer_on_ask(struct node_bench_link *link, const struct replica_id *from,
                              const struct bench_ask *ask);

#endif
