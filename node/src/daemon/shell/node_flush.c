/* Flushes partly fetched contents every few seconds, which bounds what a start after a crash has to verify. */
#include "daemon/shell/node_internal.h"

#include "replica/contents_store.h"

#define FLUSH_MS 5000

static void run_flush(struct node_job *job)
{
    struct node_flush *flush = (struct node_flush *)job;
    flush->is_running = true;
    flush->code = replica_contents_flush(flush->node->store->contents);
    flush->is_running = false;
}

/* A failure is final, so the next sync reports it like one of its own. */
static void flushed(struct node_job *job)
{
    struct node_flush *flush = (struct node_flush *)job;
    flush->at_ms = node_now_ms() + FLUSH_MS;
    if (flush->code != 0 && !flush->node->ending)
        node_step_contents_filled(flush->node);
}

void node_flush_look(struct node *node)
{
    struct node_flush *flush = &node->flush;
    /* At the start of a transfer, a slow disk has not been measured, and a flush would fill its queue. */
    if (flush->at_ms != UINT64_MAX && !replica_contents_status(node->store->contents).needs_flush)
        flush->at_ms = node_now_ms() + FLUSH_MS;
    if (node_now_ms() < flush->at_ms || node->failed != 0 || node->workers == NULL)
        return;
    flush->job = (struct node_job){.run = run_flush, .done = flushed};
    flush->node = node;
    flush->at_ms = UINT64_MAX;
    node_workers_submit(node->workers, &flush->job);
}
