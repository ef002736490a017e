#include "services/bench/crew.h"

#include "platform/process/loop.h"
#include "platform/process/thread.h"
#include "replica/error.h"

#include <sodium.h>
#include <stdlib.h>
#include <time.h>

#define ALIGNMENT 4096
#define TICK_NS   100000000L

bool bench_crew_is_over(const struct bench_crew *crew)
{
    return atomic_load(&crew->stopped) || node_now_us() >= crew->until_us;
}

static void *run_thread(void *context)
{
    struct bench_thread *thread = context;
    struct timespec cpu;
    thread->code = thread->crew->work(thread);
    if (thread->code != 0)
        atomic_store(&thread->crew->stopped, true);
    thread->ended_us = node_now_us();
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu);
    thread->cpu_us = (uint64_t)cpu.tv_sec * 1000000 + (uint64_t)cpu.tv_nsec / 1000;
    return NULL;
}

/* The buffers are filled before the clock starts, so that page faults are not measured. The data is random, because
 * a file system may compress. */
static int make_buffers(struct bench_crew *crew, struct bench_thread *threads)
{
    uint8_t seed[randombytes_SEEDBYTES];
    for (unsigned i = 0; i < crew->threads; i++) {
        threads[i] = (struct bench_thread){
            .crew = crew, .index = i, .buffer = aligned_alloc(ALIGNMENT, crew->buffer_size)};
        if (threads[i].buffer == NULL)
            return REPLICA_E_NOMEM;
        randombytes_buf(seed, sizeof seed);
        randombytes_buf_deterministic(threads[i].buffer, crew->buffer_size, seed);
    }
    return 0;
}

/* False: the part was cancelled. */
static bool join_thread(struct bench_thread *thread, const struct node_bench_options *options)
{
    bool wanted = true;
    struct timespec until;
    do {
        if (!options->tick(options->context)) {
            wanted = false;
            atomic_store(&thread->crew->stopped, true);
        }
        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_sec += (until.tv_nsec + TICK_NS) / 1000000000L;
        until.tv_nsec = (until.tv_nsec + TICK_NS) % 1000000000L;
    } while (pthread_timedjoin_np(thread->thread, NULL, &until) != 0);
    return wanted;
}

static void add_up(struct bench_crew *crew, const struct bench_thread *threads, uint64_t began_us)
{
    uint64_t cpu_us = 0, took_us = 1;
    crew->bytes = 0;
    for (unsigned i = 0; i < crew->threads; i++) {
        crew->bytes += threads[i].bytes;
        cpu_us += threads[i].cpu_us;
        if (threads[i].ended_us - began_us > took_us)
            took_us = threads[i].ended_us - began_us;
    }
    crew->rate = (uint64_t)((double)crew->bytes * 1e6 / (double)took_us);
    crew->busy_cpus = (double)cpu_us / (double)took_us;
}

static int run_threads(struct bench_crew *crew, struct bench_thread *threads,
                       const struct node_bench_options *options)
{
    const uint64_t began_us = node_now_us();
    unsigned started = 0;
    int code = 0;
    crew->until_us = began_us + (uint64_t)crew->duration_ms * 1000;
    while (code == 0 && started < crew->threads) {
        code = node_thread_start("bench", run_thread, &threads[started], &threads[started].thread);
        started += code == 0;
    }
    if (code != 0)
        atomic_store(&crew->stopped, true);
    for (unsigned i = 0; i < started; i++) {
        if (!join_thread(&threads[i], options))
            code = REPLICA_E_CANCELLED;
        if (code == 0)
            code = threads[i].code;
    }
    if (code == 0)
        add_up(crew, threads, began_us);
    return code;
}

int bench_crew_run(struct bench_crew *crew, const struct node_bench_options *options)
{
    struct bench_thread *threads = calloc(crew->threads, sizeof *threads);
    int code = threads == NULL ? REPLICA_E_NOMEM : make_buffers(crew, threads);
    if (code == 0)
        code = run_threads(crew, threads, options);
    for (unsigned i = 0; threads != NULL && i < crew->threads; i++)
        free(threads[i].buffer);
    free(threads);
    return code;
}
