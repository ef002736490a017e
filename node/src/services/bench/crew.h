/* crew: runs one function on several threads at once, for a limited time, and adds up what they did. */
#ifndef NODE_BENCH_CREW_H
#define NODE_BENCH_CREW_H

#include "services/bench/bench.h"

#include <pthread.h>
#include <stdatomic.h>

/* What one thread of a crew works with. */
struct bench_thread {
    struct bench_crew *crew;
    unsigned index;
    uint8_t *buffer; /* buffer_size random bytes, aligned for O_DIRECT. */
    uint64_t bytes;  /* The thread adds what it has processed. */
    /* private */
    pthread_t thread;
    uint64_t cpu_us, ended_us;
    int code;
};

struct bench_crew {
    unsigned threads;
    uint32_t duration_ms;
    size_t buffer_size;
    /* Works in short steps, at least one, until bench_crew_is_over. An error ends the other threads too. */
    int (*work)(struct bench_thread *thread);
    void *context;
    /* Results */
    uint64_t bytes, rate;
    double busy_cpus;
    /* private */
    atomic_bool stopped;
    uint64_t until_us;
};

/* Blocks until all threads have ended. Errors: NOMEM, CANCELLED, and those of `work`. */
int bench_crew_run(struct bench_crew *crew, const struct node_bench_options *options);
bool bench_crew_is_over(const struct bench_crew *crew);

#endif
