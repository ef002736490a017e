/* The threads that wait for the disk in place of the receiving threads (replica/contents_behind.h). */
#include "daemon/shell/node_internal.h"

#include "platform/process/disk_space.h"
#include "platform/process/thread.h"
#include "replica/contents_behind.h"

#include <stdlib.h>
#include <time.h>

#define THREADS_MIN  3                    /* Two may be waiting for writeback. */
#define FIRST_WINDOW ((uint64_t)32 << 20) /* that of a cloud boot disk */
#define PROMPT_BYTES ((uint64_t)1 << 20)  /* Less delays a sync no more than its own writes do. */

struct report {
    struct node_post post;
    struct node *node;
    struct replica_written written;
};

static uint64_t read_clock_us(void *context)
{
    struct timespec now;
    (void)context;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* A sync is a series of small writes, and each of them would wait behind another batch. Meanwhile the journal
 * would also block writes to the log. */
static void yield_to_sync(void *context, uint64_t most_us)
{
    const struct node *node = context;
    const uint64_t sync = node_syncer_current(node->syncer), until_ms = node_now_ms() + most_us / 1000;
    while (((sync != 0 && node_syncer_current(node->syncer) == sync) || node->flush.is_running) &&
           node_now_ms() < until_ms)
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
}

static void report_written(void *context)
{
    struct report *report = context;
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_WRITTEN,
                                      .content = report->written.chunk.content,
                                      .code = report->written.code};
    if (report->written.is_deferred) {
        event.kind = GOSSIP_PEER_EVENT_FLUSHED;
        event.bytes = report->written.bytes;
    }
    report->node->contents_dirty |= report->written.is_filled;
    node_step(report->node, &event);
    free(report);
}

static void *write_behind(void *context)
{
    struct node *node = context;
    struct replica_written written;
    while (replica_contents_behind_is_due(node->store->contents, true)) {
        if (!replica_contents_behind_work(node->store->contents, &written))
            continue;
        struct report *report = malloc(sizeof *report);
        if (report == NULL)
            abort(); /* Callers would wait for this event for ever. */
        *report = (struct report){{.call = report_written, .context = report}, node, written};
        node_loop_post(node->loop, &report->post);
    }
    return NULL;
}

int node_behind_start(struct node *node)
{
    struct disk_space disk;
    (void)disk_space_of_path(node_get_config(node)->data, &disk);

    const struct replica_behind_options options = {.limit = node->budget.buffer_bytes,
                                                   .window = FIRST_WINDOW,
                                                   .now_us = read_clock_us,
                                                   .yield = yield_to_sync,
                                                   .is_in_memory = disk.is_memory,
                                                   .defers = true,
                                                   .prompt_bytes_max = PROMPT_BYTES,
                                                   .context = node};
    const uint64_t threads =
        node_resources_clamp(node_resources_cpus() / 2, THREADS_MIN, NODE_BEHIND_THREADS_MAX);
    struct node_behind *behind = &node->behind;
    int rv = 0;
    replica_contents_behind_start(node->store->contents, &options);
    while (behind->n < threads &&
           (rv = node_thread_start("write-behind", write_behind, node, &behind->threads[behind->n])) == 0)
        behind->n++;
    return rv;
}

void node_behind_stop(struct node *node)
{
    if (node->behind.n > 0)
        replica_contents_behind_stop(node->store->contents);
    while (node->behind.n > 0)
        pthread_join(node->behind.threads[--node->behind.n], NULL);
}

void node_behind_write_metrics(struct replica_buffer *page, const struct node *node)
{
    const struct replica_buffer_status buffer = replica_contents_buffer_status(node->store->contents);
    node_metrics_gauge(page, "remora_write_behind_bytes", "Fetched data that waits in memory for the disk.",
                       buffer.bytes);
    node_metrics_counter(page, "remora_write_behind_written_bytes_total",
                         "Data that was cached after waiting in memory.", buffer.written);
    node_metrics_counter(page, "remora_write_behind_dropped_bytes_total",
                         "Data that left memory without being cached.", buffer.dropped);
}
