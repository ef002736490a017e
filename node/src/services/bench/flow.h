/* flow: filler on the bulk channel. A sender posts it like an upload, so it uses the same connections, cipher and rate
 * limits. A meter counts it at the receiver, where no socket buffer can inflate the result.
 *
 * The first quarter of the duration is a warm-up, in which connections open and TCP leaves slow start. The sender marks
 * the pieces after it, and the meter counts from the first marked piece on. Loop thread only, unless noted. */
#ifndef NODE_BENCH_FLOW_H
#define NODE_BENCH_FLOW_H

#include "daemon/shell/node.h"
#include "services/bench/message.h"

#include <pthread.h>

/* A node gives up when its peer has been silent, or no bulk connection has opened, for this long. */
#define BENCH_TIMEOUT_MS 10000
/* A reading of fewer pieces is not used. A sender sends twice as many marked ones, even if the duration is over. */
#define BENCH_PIECES_MIN  4
#define BENCH_THREADS_MAX 64 /* More than a peer's bulk connections. */

struct bench_sender;
/* It sends nothing before the first bench_flow_sender_poll. Returns NULL if there is no memory. */
struct bench_sender *bench_flow_sender_new(struct node *node, const struct replica_id *to, uint64_t test,
                                           uint32_t duration_ms);
/* Lets it continue for up to BENCH_TIMEOUT_MS. */
enum bench_sender_state bench_flow_sender_poll(struct bench_sender *sender);
/* Stops it. Its memory is freed once the transport has returned all of its parcels. */
void bench_flow_sender_destroy(struct bench_sender **sender);

struct bench_meter {
    pthread_mutex_t lock; /* Everything below. */
    struct replica_id from;
    uint64_t test;
    uint64_t began_us; /* 0: no marked piece has arrived. */
    struct bench_reading reading;
    pthread_t threads[BENCH_THREADS_MAX]; /* One for each connection in the reading. */
};
/* From now on, it counts only the filler of that test. */
void bench_flow_meter_reset(struct bench_meter *meter, const struct replica_id *from, uint64_t test);
/* Any thread. Returns whether the piece is filler, of whichever test. */
bool bench_flow_meter_count(struct bench_meter *meter, const struct replica_id *from,
                            const uint8_t head[NODE_PIECE_HEAD_SIZE], size_t n);
struct bench_reading bench_flow_meter_read(struct bench_meter *meter);

#endif
